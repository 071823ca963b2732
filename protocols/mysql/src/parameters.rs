//! The values of a prepared statement's parameters.

use std::collections::BTreeMap;

use stoa_kernels::calendar::{ZERO_DAY, checked_days_of};
use stoa_types::Charset;

use crate::wire::{Reader, text};
use crate::{Error, Result};

/// A value as a client sends it.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// NULL.
    Null,
    /// A signed integer.
    Int(i64),
    /// An unsigned integer.
    UInt(u64),
    /// FLOAT or DOUBLE.
    Float(f64),
    /// A decimal number, as text.
    Decimal(String),
    /// A text.
    Text(String),
    /// Bytes, or a text that is not UTF-8.
    Bytes(Vec<u8>),
    /// Days since 1970.
    Date(i32),
    /// Microseconds since 1970.
    DateTime(i64),
    /// Microseconds of a duration.
    Time(i64),
}

/// The parameters of a prepared statement: their types come with the first execution, and hold until others come.
#[derive(Clone, Debug, Default)]
pub struct Parameters {
    count: usize,
    types: Vec<(u8, bool)>,
    /// Values that came in parts.
    long: BTreeMap<u16, Vec<u8>>,
    /// Why a part was refused. The protocol has no response to a part, so the next execution reports it.
    refused: Option<Error>,
}

impl Parameters {
    /// Those of a statement that has so many.
    #[must_use]
    pub fn new(count: usize) -> Parameters {
        Parameters { count, types: Vec::new(), long: BTreeMap::new(), refused: None }
    }

    /// Adds a part of a value; all of them together may have `limit` bytes.
    ///
    /// # Errors
    /// If there is no such parameter, or the values are longer.
    pub fn add(&mut self, parameter: u16, bytes: &[u8], limit: usize) -> Result<()> {
        if usize::from(parameter) >= self.count {
            let error = Error::Malformed("long data was sent for an unknown parameter");
            return Err(self.refused.insert(error).clone());
        }
        if self.long.values().map(Vec::len).sum::<usize>() + bytes.len() > limit {
            return Err(self.refused.insert(Error::TooLarge { limit }).clone());
        }
        self.long.entry(parameter).or_default().extend_from_slice(bytes);
        Ok(())
    }

    /// Forgets the values that came in parts.
    pub fn reset(&mut self) {
        self.long.clear();
        self.refused = None;
    }

    /// Whether parts were sent for the next execution, accepted or not.
    #[must_use]
    pub fn has_parts(&self) -> bool {
        !self.long.is_empty() || self.refused.is_some()
    }

    /// Bytes of the values that came in parts.
    #[must_use]
    pub fn held(&self) -> usize {
        self.long.values().map(Vec::len).sum()
    }

    /// The values of an execution. Those that came in parts are taken.
    ///
    /// # Errors
    /// If they cannot be read.
    pub fn read(&mut self, payload: &[u8]) -> Result<Vec<Value>> {
        let (long, refused) = (std::mem::take(&mut self.long), self.refused.take());
        if self.count == 0 {
            return refused.map_or(Ok(vec![]), Err);
        }
        let mut from = Reader(payload);
        let nulls = from.take(self.count.div_ceil(8))?;
        if from.u8()? == 1 {
            let types = from.take(self.count * 2)?;
            self.types = types.as_chunks::<2>().0.iter().map(|ty| (ty[0], ty[1] & 0x80 != 0)).collect();
        }
        if self.types.len() != self.count {
            return Err(Error::Malformed("parameter types were not sent"));
        }
        let value = |(at, (ty, unsigned)): (usize, &(u8, bool))| {
            if let Some(bytes) = u16::try_from(at).ok().and_then(|at| long.get(&at)) {
                return Ok(string(*ty, bytes));
            }
            if nulls[at / 8] >> (at % 8) & 1 == 1 {
                return Ok(Value::Null);
            }
            read(&mut from, *ty, *unsigned)?.ok_or(Error::ParameterType { number: at + 1, ty: *ty })
        };
        refused.map_or_else(|| self.types.iter().enumerate().map(value).collect(), Err)
    }

    /// As [`Parameters::read`], for a client whose strings are in a character set. BLOBs are not converted.
    ///
    /// # Errors
    /// As [`Parameters::read`].
    pub fn read_in(&mut self, charset: Charset, payload: &[u8]) -> Result<Vec<Value>> {
        let mut values = self.read(payload)?;
        for (value, (ty, _)) in values.iter_mut().zip(&self.types).filter(|_| charset != Charset::Utf8) {
            let bytes = match &*value {
                Value::Text(text) if !text.is_ascii() => text.as_bytes(),
                Value::Bytes(bytes) => bytes.as_slice(),
                _ => continue,
            };
            let converted =
                if (249..=252).contains(ty) { Value::Bytes(bytes.to_vec()) } else { string(*ty, &charset.decode(bytes)) };
            *value = converted;
        }
        Ok(values)
    }
}

/// A value of a type; `None` if there is no such type.
fn read(from: &mut Reader<'_>, ty: u8, unsigned: bool) -> Result<Option<Value>> {
    Ok(Some(match (ty, unsigned) {
        (1, false) => Value::Int((from.u8()? as i8).into()),
        (1, true) => Value::UInt(from.u8()?.into()),
        (2, false) => Value::Int((from.u16()? as i16).into()),
        (2 | 13, _) => Value::UInt(from.u16()?.into()),
        (3 | 9, false) => Value::Int((from.u32()? as i32).into()),
        (3 | 9, true) => Value::UInt(from.u32()?.into()),
        (8, false) => Value::Int(from.u64()? as i64),
        (8, true) => Value::UInt(from.u64()?),
        (4, _) => Value::Float(shortest(f32::from_bits(from.u32()?))),
        (5, _) => Value::Float(f64::from_bits(from.u64()?)),
        (6, _) => Value::Null,
        (10, _) => Value::Date(date_time(from)?.0),
        (7 | 12, _) => date_time(from).map(|(day, micros)| Value::DateTime(i64::from(day) * 86_400_000_000 + micros))?,
        (11, _) => Value::Time(time(from)?),
        (0 | 246, _) => Value::Decimal(text(from.bytes()?, "decimal number")?.to_owned()),
        (15 | 16 | 245 | 247..=255, _) => string(ty, from.bytes()?),
        _ => return Ok(None),
    }))
}

/// The DOUBLE that reads as a FLOAT does: 0.1, not 0.10000000149.
fn shortest(value: f32) -> f64 {
    value.to_string().parse().unwrap_or(value.into())
}

/// Types 249 to 252 are those of BLOBs, which clients use for texts too.
fn string(ty: u8, bytes: &[u8]) -> Value {
    match std::str::from_utf8(bytes) {
        Ok(text) if !(249..=252).contains(&ty) || !text.contains('\0') => Value::Text(text.to_owned()),
        _ => Value::Bytes(bytes.to_vec()),
    }
}

/// Day and microseconds of it.
fn date_time(from: &mut Reader<'_>) -> Result<(i32, i64)> {
    let mut from = Reader(from.bytes()?);
    if from.is_empty() {
        return Ok((ZERO_DAY as i32, 0));
    }
    let (year, month, day) = (from.u16()?, from.u8()?, from.u8()?);
    if (year, month, day) == (0, 0, 0) {
        return Ok((ZERO_DAY as i32, 0));
    }
    let date =
        checked_days_of(year.into(), month.into(), day.into()).ok_or(Error::Malformed("a parameter has an invalid date"))?;
    Ok((date, time_of_day(&mut from)?))
}

fn time_of_day(from: &mut Reader<'_>) -> Result<i64> {
    if from.is_empty() {
        return Ok(0);
    }
    let [hour, minute, second] = [from.u8()?, from.u8()?, from.u8()?];
    let micros = if from.is_empty() { 0 } else { from.u32()? };
    if hour > 23 || minute > 59 || second > 59 || micros > 999_999 {
        return Err(Error::Malformed("a parameter has an invalid time"));
    }
    Ok((i64::from(hour) * 3600 + i64::from(minute) * 60 + i64::from(second)) * 1_000_000 + i64::from(micros))
}

fn time(from: &mut Reader<'_>) -> Result<i64> {
    let mut from = Reader(from.bytes()?);
    if from.is_empty() {
        return Ok(0);
    }
    let (negative, days) = (from.u8()? != 0, i64::from(from.u32()?));
    let rest = time_of_day(&mut from)?;
    let micros = days.checked_mul(86_400_000_000).and_then(|micros| micros.checked_add(rest));
    let micros = micros.ok_or(Error::Malformed("a time parameter is out of range"))?;
    Ok(if negative { -micros } else { micros })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn values_have_their_types() {
        let mut parameters = Parameters::new(5);
        let mut payload = vec![0b0_0010, 1, 1, 0, 1, 0x80, 5, 0, 253, 0, 12, 0];
        payload.extend_from_slice(&[0xff]);
        payload.extend_from_slice(&1.5f64.to_le_bytes());
        payload.extend_from_slice(&[3, b'a', b'd', b'a', 7, 0xe8, 0x07, 2, 29, 1, 2, 3]);
        let day = 19_782;
        let expected = [
            Value::Int(-1),
            Value::Null,
            Value::Float(1.5),
            Value::Text("ada".into()),
            Value::DateTime((day * 86_400 + 3723) * 1_000_000),
        ];
        assert_eq!(parameters.read(&payload).unwrap(), expected);
        // The types hold for the next execution.
        payload.splice(1..12, [0]);
        assert_eq!(parameters.read(&payload).unwrap(), expected);
        assert!(Parameters::new(5).read(&payload).is_err());
    }

    #[test]
    fn long_values_come_in_parts_once() {
        let mut parameters = Parameters::new(1);
        parameters.add(0, b"he", 5).unwrap();
        parameters.add(0, b"llo", 5).unwrap();
        assert_eq!(parameters.read(&[0, 1, 252, 0]), Ok(vec![Value::Text("hello".into())]));
        assert_eq!(parameters.read(&[1, 0]), Ok(vec![Value::Null]));
        // The client gets no reply to a part, so a refused one fails the next execution.
        assert_eq!(parameters.add(0, b"hello!", 5), Err(Error::TooLarge { limit: 5 }));
        assert_eq!(parameters.read(&[1, 0]), Err(Error::TooLarge { limit: 5 }));
        assert!(parameters.add(1, b"", 5).is_err());
        assert!(parameters.read(&[1, 0]).is_err());
        assert_eq!(parameters.read(&[1, 0]), Ok(vec![Value::Null]));
    }

    #[test]
    fn a_time_of_more_days_than_microseconds_can_count_is_refused() {
        let time = |days: u32| Parameters::new(1).read(&[&[0, 1, 11, 0, 8, 1][..], &days.to_le_bytes(), &[1, 0, 0]].concat());
        assert_eq!(time(2), Ok(vec![Value::Time(-49 * 3_600_000_000)]));
        assert_eq!(time(u32::MAX), Err(Error::Malformed("a time parameter is out of range")));
    }

    proptest! {
        #[test]
        fn any_payload_gives_values_or_an_error(count in 0..20usize, payload in prop::collection::vec(any::<u8>(), 0..100)) {
            if let Ok(values) = Parameters::new(count).read(&payload) {
                prop_assert_eq!(values.len(), count);
            }
        }
    }
}
