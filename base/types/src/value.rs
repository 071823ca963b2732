//! Constants.

use crate::DataType;

/// A constant: a type and a value of it. Two are equal if one can replace the other, so -0 differs from 0 and NaN equals itself.
#[derive(Clone, Debug)]
pub struct Literal {
    /// The type; also of a NULL.
    pub ty: DataType,
    /// The value; its variant fits `ty`, or is [`Value::Null`].
    pub value: Value,
}

impl PartialEq for Literal {
    fn eq(&self, other: &Literal) -> bool {
        self.ty == other.ty && self.value.is_identical(&other.value)
    }
}

/// The value of a [`Literal`] or a statistic, in the widest form of its family.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// SQL NULL.
    Null,
    /// `Bool`.
    Bool(bool),
    /// Signed integers, `Date` (days), `Time` and `Timestamp` (microseconds).
    Int(i64),
    /// Unsigned integers.
    UInt(u64),
    /// `Float32` and `Float64`.
    Float(f64),
    /// The unscaled value of a `Decimal`: 1.50 with scale 2 is 150.
    Decimal(i128),
    /// `Utf8` and `Json`.
    Str(String),
    /// `Binary`.
    Bytes(Vec<u8>),
    /// `Interval`.
    Interval {
        /// Calendar months.
        months: i32,
        /// Calendar days.
        days: i32,
        /// Nanoseconds.
        nanos: i64,
    },
    /// `List` and `Vector`; a `Map` is a list of two-field structs.
    List(Vec<Value>),
    /// `Struct`: a value for each field.
    Struct(Vec<Value>),
}

impl Value {
    /// As `==`, but compares floating-point numbers by their bits.
    #[doc(hidden)]
    #[must_use]
    pub fn is_identical(&self, other: &Value) -> bool {
        match (self, other) {
            (Value::Float(a), Value::Float(b)) => a.to_bits() == b.to_bits(),
            (Value::List(a), Value::List(b)) | (Value::Struct(a), Value::Struct(b)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.is_identical(b))
            }
            _ => self == other,
        }
    }
}
