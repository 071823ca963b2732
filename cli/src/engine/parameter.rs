//! Parameter values behind an opaque type, so that callers do not depend on the engine's type system.

use stoa_plan::{DataType, Literal, Value};

/// The value of a `?` in a prepared statement. `None` converts to NULL.
#[derive(Clone, Debug)]
pub struct Parameter(pub(super) Literal);

macro_rules! conversions {
    ($($source:ty => $ty:ident, $variant:ident;)*) => {$(
        impl From<$source> for Parameter {
            fn from(value: $source) -> Parameter {
                Parameter(Literal { ty: DataType::$ty, value: Value::$variant(value.into()) })
            }
        }
    )*};
}

conversions! {
    bool => Bool, Bool;
    i32 => Int64, Int;
    i64 => Int64, Int;
    u64 => UInt64, UInt;
    f64 => Float64, Float;
    &str => Utf8, Str;
    String => Utf8, Str;
    &[u8] => Binary, Bytes;
}

impl<T: Into<Parameter>> From<Option<T>> for Parameter {
    fn from(value: Option<T>) -> Parameter {
        value.map_or(Parameter(Literal { ty: DataType::Null, value: Value::Null }), Into::into)
    }
}
