//! The closed set of logical types.

use crate::{Collation, EnumType, ListType, MapType, StructType};

/// The logical type of a column or an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DataType {
    /// The type of a bare `NULL`.
    Null,
    /// `BOOL`.
    Bool,
    /// `TINYINT`.
    Int8,
    /// `SMALLINT`.
    Int16,
    /// `INT`.
    Int32,
    /// `BIGINT`.
    Int64,
    /// `TINYINT UNSIGNED`.
    UInt8,
    /// `SMALLINT UNSIGNED`.
    UInt16,
    /// `INT UNSIGNED`.
    UInt32,
    /// `BIGINT UNSIGNED`.
    UInt64,
    /// `FLOAT`, 32 bits.
    Float32,
    /// `DOUBLE`, 64 bits.
    Float64,
    /// `DECIMAL(precision, scale)`: `1 <= precision <= 38`, `0 <= scale <= precision`.
    Decimal {
        /// Digits in all.
        precision: u8,
        /// Digits after the point.
        scale: i8,
    },
    /// `DATE`: days since 1970-01-01.
    Date,
    /// `TIME`: microseconds since midnight.
    Time,
    /// `TIMESTAMP`: microseconds since 1970-01-01 00:00:00, no time zone.
    Timestamp,
    /// `TIMESTAMP WITH TIME ZONE`: a point in time, as the TIMESTAMP that clocks of UTC show then. In a plan it is that, see
    /// [`DataType::stored`].
    Instant,
    /// A span of months, days and nanoseconds.
    Interval,
    /// `CHAR`, `VARCHAR`, `TEXT`: UTF-8.
    Utf8,
    /// `JSON`: a text that is known to be valid. In a plan it is a text, see [`DataType::stored`].
    Json,
    /// `UUID`: a text of 32 lower-case digits with hyphens. In a plan it is a text, see [`DataType::stored`].
    Uuid,
    /// `BINARY`, `VARBINARY`, `BLOB`.
    Binary,
    /// `JSON[]`: a document whose subscripts start at 1. Earlier releases stored every array so.
    JsonArray,
    /// A member of a document, as in `j.name`. It converts to the type that its context needs.
    JsonMember,
    /// Text that is compared by a collation.
    Collated(Collation),
    /// `ENUM('a', 'b')` or `SET('a', 'b')`: text from a fixed set of labels.
    Enum(EnumType),
    /// `T[]`.
    List(ListType),
    /// `STRUCT(name T, ...)`.
    Struct(StructType),
    /// `MAP(K, V)`: entries in insertion order, with unique keys that are not NULL.
    Map(MapType),
    /// `VECTOR(n)`: exactly `n` values of type `FLOAT`.
    Vector(u32),
    /// `BIT(n)`, for `n` up to 64. In a plan it is a BIGINT UNSIGNED.
    Bit(u8),
}

/// Whether a type is FLOAT or DOUBLE.
#[must_use]
#[inline]
pub fn is_float(ty: DataType) -> bool {
    matches!(ty, DataType::Float32 | DataType::Float64)
}

impl DataType {
    /// Whether it is an integer, of any width and sign.
    #[must_use]
    pub fn is_integer(self) -> bool {
        use DataType::{Int8, Int16, Int32, Int64, UInt8, UInt16, UInt32, UInt64};
        matches!(self, Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64)
    }

    /// Whether it is an integer, a DECIMAL or a floating-point number.
    #[must_use]
    pub fn is_numeric(self) -> bool {
        self.is_integer() || matches!(self, DataType::Float32 | DataType::Float64 | DataType::Decimal { .. })
    }

    /// Whether its values are JSON documents.
    #[must_use]
    pub fn is_json(self) -> bool {
        matches!(self, DataType::Json | DataType::JsonArray | DataType::JsonMember)
    }

    /// The physical type of a scalar, which operators work on. Nested types keep the logical types of their children.
    #[must_use]
    pub fn stored(self) -> DataType {
        match self {
            DataType::Json
            | DataType::JsonArray
            | DataType::JsonMember
            | DataType::Uuid
            | DataType::Collated(_)
            | DataType::Enum(_) => DataType::Utf8,
            DataType::Instant => DataType::Timestamp,
            DataType::Bit(_) => DataType::UInt64,
            other => other,
        }
    }

    /// Its name in SQL.
    #[must_use]
    pub fn name(self) -> String {
        match self {
            DataType::Null => "NULL",
            DataType::Bool => "BOOL",
            DataType::Int8 => "TINYINT",
            DataType::Int16 => "SMALLINT",
            DataType::Int32 => "INT",
            DataType::Int64 => "BIGINT",
            DataType::UInt8 => "TINYINT UNSIGNED",
            DataType::UInt16 => "SMALLINT UNSIGNED",
            DataType::UInt32 => "INT UNSIGNED",
            DataType::UInt64 => "BIGINT UNSIGNED",
            DataType::Float32 => "FLOAT",
            DataType::Float64 => "DOUBLE",
            DataType::Decimal { precision, scale } => return format!("DECIMAL({precision},{scale})"),
            DataType::Date => "DATE",
            DataType::Time => "TIME",
            DataType::Timestamp => "TIMESTAMP",
            DataType::Instant => "TIMESTAMPTZ",
            DataType::Interval => "INTERVAL",
            DataType::Utf8 => "TEXT",
            DataType::Json | DataType::JsonMember => "JSON",
            DataType::JsonArray => "JSON[]",
            DataType::Uuid => "UUID",
            DataType::Binary => "BLOB",
            DataType::Collated(collation) => return format!("TEXT COLLATE {}", collation.name()),
            DataType::Enum(ty) => return ty.name(),
            DataType::Bit(width) => return format!("BIT({width})"),
            DataType::List(list) => return format!("{}[]", list.element().name()),
            DataType::Struct(ty) => {
                let fields: Vec<String> =
                    ty.fields().iter().map(|(name, ty)| format!("{} {}", field_name(name), ty.name())).collect();
                return format!("STRUCT({})", fields.join(", "));
            }
            DataType::Map(map) => return format!("MAP({}, {})", map.key().name(), map.value().name()),
            DataType::Vector(dimensions) => return format!("VECTOR({dimensions})"),
        }
        .to_owned()
    }
}

/// A field name, quoted unless it is a plain identifier.
fn field_name(name: &str) -> String {
    let plain = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}
