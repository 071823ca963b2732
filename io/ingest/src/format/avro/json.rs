//! Reads an encoded value as JSON, with logical types as [`crate::connect`] writes them. A union is the value of its branch.

use std::sync::Weak;

use stoa_json::quote;

use super::datum::{Malformed, binary, bytes, item_count, long, max_decoded_bytes, take, uuid};
use super::schema::{Kind, Meaning, Type};
use crate::connect::{bytes_text, decimal_text};

/// Of a value of a recursive type.
const MAX_DEPTH: usize = 512;

/// Consumes a value. Also returns what is wrong with it, if its end was found nevertheless.
pub(super) fn read(schema: &Type, input: &mut &[u8], max_bytes: usize) -> Result<(String, Option<&'static str>), Malformed> {
    let mut writer = Writer { input, input_bytes: input.len(), max_bytes, out: String::new(), defect: None };
    writer.value(schema, 0)?;
    *input = writer.input;
    Ok((writer.out, writer.defect))
}

struct Writer<'a> {
    input: &'a [u8],
    input_bytes: usize,
    max_bytes: usize,
    out: String,
    defect: Option<&'static str>,
}

impl Writer<'_> {
    fn value(&mut self, schema: &Type, depth: usize) -> Result<(), Malformed> {
        if depth > MAX_DEPTH || self.out.len() > max_decoded_bytes(self.input_bytes - self.input.len(), self.max_bytes) {
            return Err(Malformed::Invalid("a value is too large or too deeply nested"));
        }
        match &schema.kind {
            Kind::Array(item) => self.items(item, ['[', ']'], depth),
            Kind::Map(item) => self.items(item, ['{', '}'], depth),
            Kind::Record(fields) if schema.meaning.is_none() => {
                self.out.push('{');
                for (at, (name, field)) in fields.iter().enumerate() {
                    self.out.extend([if at > 0 { ",\"" } else { "\"" }, name, "\":"]);
                    self.value(field, depth + 1)?;
                }
                self.out.push('}');
                Ok(())
            }
            Kind::Union(branches) => {
                let branch = usize::try_from(long(&mut self.input)?).ok().and_then(|at| branches.get(at));
                self.value(branch.ok_or(Malformed::Invalid("a union has no such branch"))?, depth)
            }
            Kind::Recursive(definition) => {
                let defined = definition.get().and_then(Weak::upgrade);
                self.value(&*defined.ok_or(Malformed::Invalid("a recursive type is defined twice"))?, depth)
            }
            Kind::Read(_, inner) => self.value(inner, depth),
            _ => self.scalar(schema),
        }
    }

    fn items(&mut self, item: &Type, [open, close]: [char; 2], depth: usize) -> Result<(), Malformed> {
        self.out.push(open);
        let start = self.out.len();
        while let count @ 1.. = item_count(&mut self.input)? {
            for _ in 0..count {
                self.out.extend((self.out.len() > start).then_some(','));
                if open == '{' {
                    self.string()?;
                    self.out.push(':');
                }
                self.value(item, depth + 1)?;
            }
        }
        self.out.push(close);
        Ok(())
    }

    /// Not inlined, which keeps the frames of the recursion small.
    #[inline(never)]
    fn scalar(&mut self, schema: &Type) -> Result<(), Malformed> {
        let input = &mut self.input;
        let (text, is_string) = match (&schema.kind, schema.meaning) {
            (_, Some(Meaning::Temporal(temporal))) => (Some(temporal.text(long(input)?)), true),
            (_, Some(Meaning::VariableDecimal)) => {
                let scale = long(input)?;
                (decimal_text(bytes(input)?, scale), false)
            }
            (Kind::Bytes(size) | Kind::Decimal { size, .. }, Some(Meaning::Decimal(scale))) => {
                (decimal_text(binary(input, *size)?, scale), false)
            }
            (Kind::Bytes(size), _) => (Some(bytes_text(binary(input, *size)?)), true),
            (Kind::String, _) => return self.string(),
            (Kind::Boolean, _) => (["false", "true"].get(usize::from(take(input, 1)?[0])).map(ToString::to_string), false),
            (Kind::Int | Kind::Long, _) => (Some(long(input)?.to_string()), false),
            (Kind::Float(size), _) => {
                let bits = take(input, *size)?.iter().rfold(0_u64, |bits, byte| (bits << 8) | u64::from(*byte));
                // Widening would add digits that the JSON converter does not write.
                let (single, double) = (f32::from_bits(bits as u32), f64::from_bits(bits));
                if *size == 4 {
                    (Some(format!("{single:?}")), !single.is_finite())
                } else {
                    (Some(format!("{double:?}")), !double.is_finite())
                }
            }
            (Kind::FixedUuid, _) => (Some(uuid(input)?), true),
            (Kind::Enum(symbols), _) => (usize::try_from(long(input)?).ok().and_then(|at| symbols.get(at).cloned()), true),
            _ => (Some("null".to_owned()), false),
        };
        match text {
            Some(text) if is_string => quote(&text, &mut self.out),
            Some(text) => self.out.push_str(&text),
            None => self.fail("has an invalid boolean, decimal or enum"),
        }
        Ok(())
    }

    fn string(&mut self) -> Result<(), Malformed> {
        match str::from_utf8(bytes(&mut self.input)?) {
            Ok(text) => quote(text, &mut self.out),
            Err(_) => self.fail("is not valid UTF-8"),
        }
        Ok(())
    }

    /// Writes something, so that the size of the output still bounds the work.
    fn fail(&mut self, defect: &'static str) {
        self.defect = Some(defect);
        self.out.push_str("null");
    }
}
