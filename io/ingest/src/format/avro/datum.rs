//! Validates one encoded value and copies it in the normalized schema.
//!
//! `arrow-avro` decodes a stream and trusts its counts: a truncated message would run into the next one, and one bad string would fail a
//! whole batch. It therefore receives only values that have passed through here.

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::i256;

use super::json;
use super::schema::{Form, Kind, Type};

/// The estimated size of a decoded value, apart from its bytes.
const VALUE_BYTES: usize = 8;
/// A record may decode to this size plus [`MAX_EXPANSION`] times its own. Nulls take no space in the input.
const BASE_BYTES: usize = 1 << 20;
const MAX_EXPANSION: usize = 1024;
/// No memory limit admits a longer value.
const MAX_LENGTH: usize = 256 << 20;
/// The encoded branch numbers of `["null", T]`.
const ABSENT: u8 = 0;
const PRESENT: u8 = 2;

/// An error after which the end of the value is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Malformed {
    Truncated,
    Invalid(&'static str),
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Malformed::Truncated => f.write_str("the Avro data is truncated"),
            Malformed::Invalid(reason) => write!(f, "invalid Avro data: {reason}"),
        }
    }
}

/// A value whose end was found.
#[derive(Debug)]
pub(super) struct Datum {
    /// Its length in the input.
    pub length: usize,
    /// Its estimated size after decoding.
    pub decoded_bytes: usize,
    /// Why it cannot be loaded.
    pub defect: Option<String>,
}

/// Reads the value at the start of `input` and replaces the contents of `output` with it.
pub(super) fn normalize(schema: &Type, input: &[u8], output: &mut Vec<u8>, max_bytes: usize) -> Result<Datum, Malformed> {
    output.clear();
    let mut copier = Copier { input, input_bytes: input.len(), max_bytes, output, values: 0, defect: None };
    copier.value(schema, "%")?;
    Ok(Datum { length: input.len() - copier.input.len(), decoded_bytes: copier.decoded_bytes(), defect: copier.defect })
}

pub(super) fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], Malformed> {
    input.split_off(..length).ok_or(Malformed::Truncated)
}

/// Reads a zigzag varint.
pub(super) fn long(input: &mut &[u8]) -> Result<i64, Malformed> {
    let mut bits = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = take(input, 1)?[0];
        if shift == 63 && byte > 1 {
            break;
        }
        bits |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(((bits >> 1) as i64) ^ -((bits & 1) as i64));
        }
    }
    Err(Malformed::Invalid("an integer exceeds 64 bits"))
}

pub(super) fn bytes<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    let length = usize::try_from(long(input)?).ok().filter(|&length| length <= MAX_LENGTH);
    take(input, length.ok_or(Malformed::Invalid("a length is negative or too large"))?)
}

/// Reads `bytes`, or a `fixed` of some size.
pub(super) fn binary<'a>(input: &mut &'a [u8], size: Option<usize>) -> Result<&'a [u8], Malformed> {
    match size {
        Some(size) => take(input, size),
        None => bytes(input),
    }
}

pub(super) fn uuid(input: &mut &[u8]) -> Result<String, Malformed> {
    let bits = take(input, 16)?.iter().fold(0_u128, |bits, &byte| (bits << 8) | u128::from(byte));
    Ok(uuid::Uuid::from_u128(bits).to_string())
}

/// The size to which some bytes of input may decode.
pub(super) fn max_decoded_bytes(consumed: usize, max_bytes: usize) -> usize {
    max_bytes.min(BASE_BYTES + consumed * MAX_EXPANSION)
}

/// Reads the number of items in the next block of an array or a map; 0 at its end.
pub(super) fn item_count(input: &mut &[u8]) -> Result<i64, Malformed> {
    let count = long(input)?;
    if count < 0 {
        // The size of the block in bytes.
        long(input)?;
    }
    Ok(count.saturating_abs())
}

struct Copier<'a> {
    input: &'a [u8],
    input_bytes: usize,
    max_bytes: usize,
    output: &'a mut Vec<u8>,
    values: usize,
    defect: Option<String>,
}

impl Copier<'_> {
    fn decoded_bytes(&self) -> usize {
        self.output.len() + self.values * VALUE_BYTES
    }

    fn value(&mut self, schema: &Type, field: &str) -> Result<(), Malformed> {
        self.values += 1;
        match &schema.kind {
            Kind::Null => self.output.push(ABSENT),
            Kind::Boolean => {
                let byte = take(&mut self.input, 1)?[0];
                self.require(byte <= 1, field, "is not a boolean");
                self.output.push(byte);
            }
            Kind::Int | Kind::Long => {
                let number = long(&mut self.input)?;
                self.require(
                    matches!(schema.kind, Kind::Long) || i32::try_from(number).is_ok(),
                    field,
                    "is out of range for int",
                );
                self.put_long(number);
            }
            Kind::Float(size) => self.output.extend_from_slice(take(&mut self.input, *size)?),
            Kind::String => self.string(field)?,
            Kind::Bytes(size) => {
                let value = binary(&mut self.input, *size)?;
                self.put_bytes(value);
            }
            Kind::Decimal { size, limit, .. } => {
                let value = binary(&mut self.input, *size)?;
                self.decimal(value, *limit, field);
            }
            Kind::FixedUuid => uuid(&mut self.input).map(|text| self.put_bytes(text.as_bytes()))?,
            Kind::Recursive(_) => self.read_as(Form::Skipped, schema, field)?,
            Kind::Read(form, inner) => self.read_as(*form, inner, field)?,
            Kind::Enum(symbols) => {
                let symbol = usize::try_from(long(&mut self.input)?).ok().and_then(|index| symbols.get(index));
                self.require(symbol.is_some(), field, "is not a symbol of its enum");
                self.put_bytes(symbol.map_or("", String::as_str).as_bytes());
            }
            Kind::Array(item) => self.items(item, false, field)?,
            Kind::Map(item) => self.items(item, true, field)?,
            Kind::Record(fields) if fields.is_empty() => self.put_long(0),
            Kind::Record(fields) => fields.iter().try_for_each(|(name, member)| self.value(member, name))?,
            Kind::Union(branches) => {
                // Arrow stores nulls for the branches that are not selected.
                self.values += schema.width;
                self.union(branches, field)?;
            }
        }
        Ok(())
    }

    fn items(&mut self, item: &Type, has_keys: bool, field: &str) -> Result<(), Malformed> {
        loop {
            let count = item_count(&mut self.input)?;
            self.put_long(count);
            if count == 0 {
                return Ok(());
            }
            for _ in 0..count {
                if self.decoded_bytes() > max_decoded_bytes(self.input_bytes - self.input.len(), self.max_bytes) {
                    return Err(Malformed::Invalid("an array or a map is too large"));
                }
                if has_keys {
                    self.string(field)?;
                }
                self.value(item, field)?;
            }
        }
    }

    fn union(&mut self, branches: &[Arc<Type>], field: &str) -> Result<(), Malformed> {
        let selected = usize::try_from(long(&mut self.input)?).unwrap_or(usize::MAX);
        if branches.get(selected).ok_or(Malformed::Invalid("a union has no such branch"))?.is_null() {
            self.output.push(ABSENT);
            return Ok(());
        }
        let members = branches.iter().enumerate().filter(|(_, branch)| !branch.is_null());
        if members.clone().count() > 1 {
            self.output.push(PRESENT);
        }
        for (index, branch) in members {
            self.output.push(if index == selected { PRESENT } else { ABSENT });
            if index == selected {
                self.value(branch, field)?;
            }
        }
        Ok(())
    }

    fn read_as(&mut self, form: Form, schema: &Type, field: &str) -> Result<(), Malformed> {
        let (text, defect) = json::read(schema, &mut self.input, self.max_bytes)?;
        self.require(defect.is_none() || form == Form::Skipped, field, defect.unwrap_or_default());
        self.put_bytes(match form {
            Form::Skipped => b"",
            Form::Text => text.trim_matches('"').as_bytes(),
            Form::Json => text.as_bytes(),
        });
        Ok(())
    }

    fn string(&mut self, field: &str) -> Result<(), Malformed> {
        let text = bytes(&mut self.input)?;
        self.require(std::str::from_utf8(text).is_ok(), field, "is not valid UTF-8");
        self.put_bytes(text);
        Ok(())
    }

    /// `value` is a big-endian two's complement integer of any length.
    fn decimal(&mut self, value: &[u8], limit: i256, field: &str) {
        let is_negative = value.first().is_some_and(|&byte| byte >= 0x80);
        let sign = if is_negative { 0xff_u8 } else { 0 };
        let (padding, digits) = value.split_at(value.len().saturating_sub(32));
        let mut wide = [sign; 32];
        wide[32 - digits.len()..].copy_from_slice(digits);
        let number = i256::from_be_bytes(wide);
        let is_exact = padding.iter().all(|&byte| byte == sign) && number.is_negative() == is_negative;
        self.require(is_exact && number < limit && number > limit.wrapping_neg(), field, "exceeds the precision of its decimal");
        self.put_bytes(&wide[if number.to_i128().is_some() { 16 } else { 0 }..]);
    }

    fn require(&mut self, holds: bool, field: &str, problem: &str) {
        if !holds && self.defect.is_none() {
            self.defect = Some(format!("Avro field '{field}' {problem}"));
        }
    }

    fn put_long(&mut self, number: i64) {
        let mut bits = ((number << 1) ^ (number >> 63)) as u64;
        while bits >= 0x80 {
            self.output.push((bits as u8) | 0x80);
            bits >>= 7;
        }
        self.output.push(bits as u8);
    }

    fn put_bytes(&mut self, value: &[u8]) {
        self.put_long(value.len() as i64);
        self.output.extend_from_slice(value);
    }
}
