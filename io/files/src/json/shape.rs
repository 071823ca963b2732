//! Infers list and struct types from JSON values. Values that have no common type stay JSON.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use stoa_plan::DataType;

/// An object with more distinct keys is probably keyed by data.
const MAX_FIELDS: usize = 200;
/// Beyond this magnitude a DOUBLE does not hold every integer.
const EXACT: u64 = 1 << 53;

/// The narrowest type of the values seen so far.
#[derive(Debug, PartialEq)]
pub(crate) enum JsonShape {
    Null,
    Bool,
    /// `large`: a DOUBLE would lose digits.
    Integer {
        large: bool,
    },
    Float,
    Text,
    List(Box<JsonShape>),
    Struct(Vec<(String, JsonShape)>),
    Mixed,
}

impl JsonShape {
    pub fn of(ty: DataType) -> JsonShape {
        match ty {
            DataType::Bool => JsonShape::Bool,
            DataType::Int64 => JsonShape::Integer { large: true },
            DataType::Float64 => JsonShape::Float,
            DataType::Utf8 => JsonShape::Text,
            DataType::List(list) => JsonShape::List(Box::new(JsonShape::of(list.element()))),
            DataType::Struct(ty) => {
                JsonShape::Struct(ty.fields().iter().map(|(name, ty)| (name.clone(), JsonShape::of(*ty))).collect())
            }
            _ => JsonShape::Mixed,
        }
    }

    pub fn data_type(&self) -> DataType {
        match self {
            JsonShape::Bool => DataType::Bool,
            JsonShape::Integer { .. } => DataType::Int64,
            JsonShape::Float => DataType::Float64,
            JsonShape::Text => DataType::Utf8,
            JsonShape::List(element) => DataType::list(element.data_type()).check_limits().unwrap_or(DataType::Json),
            JsonShape::Struct(fields) => {
                let fields = fields.iter().map(|(name, shape)| (name.clone(), shape.data_type()));
                DataType::structure(fields.collect()).unwrap_or(DataType::Json)
            }
            JsonShape::Null | JsonShape::Mixed => DataType::Json,
        }
    }

    /// Includes a value. Returns whether that changed the shape.
    pub fn widen(&mut self, json: &[u8]) -> bool {
        Widen(self).deserialize(&mut serde_json::Deserializer::from_slice(json)).unwrap_or_else(|_| self.set(JsonShape::Mixed))
    }

    fn set(&mut self, shape: JsonShape) -> bool {
        std::mem::replace(self, shape) != *self
    }

    fn add_scalar(&mut self, value: JsonShape) -> bool {
        use JsonShape::{Float, Integer, Mixed, Null};
        match (&*self, &value) {
            (known, value) if known == value => false,
            (Integer { .. } | Float, Integer { large: false }) => false,
            (Null, _) | (Integer { large: false }, Integer { .. } | Float) => self.set(value),
            _ => self.set(Mixed),
        }
    }
}

struct Widen<'a>(&'a mut JsonShape);

impl<'de> DeserializeSeed<'de> for Widen<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<bool, D::Error> {
        value.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Widen<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<bool, E> {
        Ok(self.0.add_scalar(JsonShape::Bool))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<bool, E> {
        Ok(self.0.add_scalar(JsonShape::Integer { large: value.unsigned_abs() > EXACT }))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<bool, E> {
        match i64::try_from(value) {
            Ok(value) => self.visit_i64(value),
            Err(_) => Ok(self.0.set(JsonShape::Mixed)),
        }
    }

    /// Integers beyond 64 bits arrive here too, and keep their digits only as JSON.
    fn visit_f64<E: Error>(self, value: f64) -> Result<bool, E> {
        Ok(self.0.add_scalar(if value.abs() < i64::MAX as f64 { JsonShape::Float } else { JsonShape::Mixed }))
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<bool, E> {
        Ok(self.0.add_scalar(JsonShape::Text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut values: A) -> Result<bool, A::Error> {
        let mut changed = *self.0 == JsonShape::Null && self.0.set(JsonShape::List(Box::new(JsonShape::Null)));
        let JsonShape::List(element) = self.0 else { return IgnoredAny.visit_seq(values).map(|_| self.0.set(JsonShape::Mixed)) };
        while let Some(widened) = values.next_element_seed(Widen(element))? {
            changed |= widened;
        }
        Ok(changed)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<bool, A::Error> {
        let mut changed = *self.0 == JsonShape::Null && self.0.set(JsonShape::Struct(vec![]));
        while let JsonShape::Struct(fields) = self.0
            && let known @ ..=MAX_FIELDS = fields.len()
        {
            let Some(at) = members.next_key_seed(Position(fields))? else { return Ok(changed) };
            changed |= members.next_value_seed(Widen(&mut fields[at].1))? || at == known;
        }
        IgnoredAny.visit_map(members).map(|_| self.0.set(JsonShape::Mixed))
    }
}

/// Finds the field of a key, or appends one.
struct Position<'a>(&'a mut Vec<(String, JsonShape)>);

impl<'de> DeserializeSeed<'de> for Position<'_> {
    type Value = usize;

    fn deserialize<D: Deserializer<'de>>(self, key: D) -> Result<usize, D::Error> {
        key.deserialize_str(self)
    }
}

impl Visitor<'_> for Position<'_> {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E: Error>(self, key: &str) -> Result<usize, E> {
        Ok(self.0.iter().position(|(name, _)| name == key).unwrap_or_else(|| {
            self.0.push((key.to_owned(), JsonShape::Null));
            self.0.len() - 1
        }))
    }
}
