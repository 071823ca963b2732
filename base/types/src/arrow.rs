//! The Arrow representation of logical types.
//!
//! Every type has one canonical representation. Where several scalar types share it, field metadata tells them apart, so a nested
//! array describes its own type.

use std::collections::HashMap;
use std::sync::Arc;

use arrow_schema::extension::{EXTENSION_TYPE_METADATA_KEY, EXTENSION_TYPE_NAME_KEY};
use arrow_schema::{DataType as Arrow, Field, IntervalUnit, TimeUnit};

use crate::{Collation, DataType, MAX_TYPE_DEPTH};

/// The metadata key of a field's logical type. Its values are stored and sent, so they never change.
pub const LOGICAL_TYPE_KEY: &str = "stoa.type";

impl DataType {
    /// The canonical Arrow type: `Utf8View` for strings, `Binary` for bytes, `Decimal64(p, s)` for `p <= 18`, else `Decimal128`,
    /// `Time64(Microsecond)`, `Timestamp(Microsecond)`, `Interval(MonthDayNano)`, and the type of the same name otherwise.
    #[must_use]
    pub fn to_arrow(self) -> Arrow {
        match self {
            DataType::Null => Arrow::Null,
            DataType::Bool => Arrow::Boolean,
            DataType::Int8 => Arrow::Int8,
            DataType::Int16 => Arrow::Int16,
            DataType::Int32 => Arrow::Int32,
            DataType::Int64 => Arrow::Int64,
            DataType::UInt8 => Arrow::UInt8,
            DataType::UInt16 => Arrow::UInt16,
            DataType::UInt32 => Arrow::UInt32,
            DataType::UInt64 | DataType::Bit(_) => Arrow::UInt64,
            DataType::Float32 => Arrow::Float32,
            DataType::Float64 => Arrow::Float64,
            DataType::Decimal { precision, scale } if precision <= 18 => Arrow::Decimal64(precision, scale),
            DataType::Decimal { precision, scale } => Arrow::Decimal128(precision, scale),
            DataType::Date => Arrow::Date32,
            DataType::Time => Arrow::Time64(TimeUnit::Microsecond),
            DataType::Timestamp | DataType::Instant => Arrow::Timestamp(TimeUnit::Microsecond, None),
            DataType::Interval => Arrow::Interval(IntervalUnit::MonthDayNano),
            DataType::Utf8
            | DataType::Json
            | DataType::JsonArray
            | DataType::JsonMember
            | DataType::Uuid
            | DataType::Collated(_)
            | DataType::Enum(_) => Arrow::Utf8View,
            DataType::Binary => Arrow::Binary,
            DataType::List(list) => Arrow::List(list.arrow_field()),
            DataType::Struct(ty) => Arrow::Struct(ty.arrow_fields()),
            DataType::Map(map) => Arrow::Map(map.arrow_field(), false),
            DataType::Vector(dimensions) => {
                Arrow::FixedSizeList(Arc::new(DataType::Float32.to_field("item")), dimensions.cast_signed())
            }
        }
    }

    /// A nullable field of the canonical Arrow type, from which [`DataType::from_field`] recovers this type.
    #[must_use]
    pub fn to_field(self, name: &str) -> Field {
        let mut metadata = if self.is_json() { json_metadata() } else { HashMap::new() };
        metadata.extend(annotation(self).map(|text| (LOGICAL_TYPE_KEY.to_owned(), text)));
        Field::new(name, self.to_arrow(), true).with_metadata(metadata)
    }

    /// The logical type of a field, including what its metadata says.
    #[must_use]
    pub fn from_field(field: &Field) -> Option<DataType> {
        DataType::from_field_at(field, 0)
    }

    /// The logical type that an Arrow type stands for, or `None` if there is none or it exceeds a limit.
    #[must_use]
    pub fn from_arrow(ty: &Arrow) -> Option<DataType> {
        DataType::from_arrow_at(ty, 0)
    }

    fn from_field_at(field: &Field, depth: usize) -> Option<DataType> {
        let plain = DataType::from_arrow_at(field.data_type(), depth)?;
        let annotated = field.metadata().get(LOGICAL_TYPE_KEY).and_then(|text| parse_annotation(text));
        let json = (field.extension_type_name() == Some(JSON_EXTENSION)).then_some(DataType::Json);
        Some(annotated.or(json).filter(|ty| ty.stored() == plain).unwrap_or(plain))
    }

    fn from_arrow_at(ty: &Arrow, depth: usize) -> Option<DataType> {
        let child = |field: &Field| if depth < MAX_TYPE_DEPTH { DataType::from_field_at(field, depth + 1) } else { None };
        Some(match ty {
            Arrow::Null => DataType::Null,
            Arrow::Boolean => DataType::Bool,
            Arrow::Int8 => DataType::Int8,
            Arrow::Int16 => DataType::Int16,
            Arrow::Int32 => DataType::Int32,
            Arrow::Int64 => DataType::Int64,
            Arrow::UInt8 => DataType::UInt8,
            Arrow::UInt16 => DataType::UInt16,
            Arrow::UInt32 => DataType::UInt32,
            Arrow::UInt64 => DataType::UInt64,
            Arrow::Float32 => DataType::Float32,
            Arrow::Float64 => DataType::Float64,
            Arrow::Decimal32(precision, scale) | Arrow::Decimal64(precision, scale) | Arrow::Decimal128(precision, scale) => {
                DataType::Decimal { precision: *precision, scale: *scale }
            }
            Arrow::Date32 | Arrow::Date64 => DataType::Date,
            Arrow::Time32(_) | Arrow::Time64(_) => DataType::Time,
            Arrow::Timestamp(_, None) => DataType::Timestamp,
            Arrow::Interval(_) => DataType::Interval,
            Arrow::Utf8 | Arrow::LargeUtf8 | Arrow::Utf8View => DataType::Utf8,
            Arrow::Binary | Arrow::LargeBinary | Arrow::BinaryView | Arrow::FixedSizeBinary(_) => DataType::Binary,
            Arrow::Dictionary(_, values) => return DataType::from_arrow_at(values, depth),
            Arrow::FixedSizeList(item, length) if *item.data_type() == Arrow::Float32 => {
                DataType::vector(u64::try_from(*length).ok()?).unwrap_or_else(|_| DataType::list(DataType::Float32))
            }
            Arrow::List(item) | Arrow::LargeList(item) | Arrow::FixedSizeList(item, _) => DataType::list(child(item)?),
            Arrow::Struct(fields) => {
                let fields = fields.iter().map(|field| Some((field.name().clone(), child(field)?)));
                DataType::structure(fields.collect::<Option<_>>()?).ok()?
            }
            Arrow::Map(entries, _) => {
                let Arrow::Struct(fields) = entries.data_type() else { return None };
                DataType::map(child(fields.first()?)?, child(fields.get(1)?)?).ok()?
            }
            _ => return None,
        })
    }
}

/// The name of Arrow's extension type for JSON.
pub const JSON_EXTENSION: &str = "arrow.json";

/// What the field of a column of JSON has, for programs that know Arrow's extension types.
#[must_use]
pub fn json_metadata() -> HashMap<String, String> {
    let entry = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    [entry(EXTENSION_TYPE_NAME_KEY, JSON_EXTENSION), entry(EXTENSION_TYPE_METADATA_KEY, "")].into()
}

/// The value of [`LOGICAL_TYPE_KEY`]. Each ENUM label follows its length in bytes and a colon.
fn annotation(ty: DataType) -> Option<String> {
    Some(match ty {
        DataType::Instant => "timestamptz".to_owned(),
        DataType::Uuid => "uuid".to_owned(),
        DataType::JsonArray => "json_array".to_owned(),
        DataType::JsonMember => "json_member".to_owned(),
        DataType::Collated(collation) => format!("collated {}", collation.id()),
        DataType::Enum(ty) if !ty.is_set() => {
            ty.labels().iter().fold("enum ".to_owned(), |all, label| all + &label.len().to_string() + ":" + label)
        }
        _ => return None,
    })
}

fn parse_annotation(text: &str) -> Option<DataType> {
    let (name, mut rest) = text.split_once(' ').unwrap_or((text, ""));
    Some(match name {
        "timestamptz" => DataType::Instant,
        "uuid" => DataType::Uuid,
        "json_array" => DataType::JsonArray,
        "json_member" => DataType::JsonMember,
        "collated" => DataType::Collated(Collation::from_id(rest.parse().ok()?)?),
        "enum" => {
            let mut labels = Vec::new();
            while let Some((length, after)) = rest.split_once(':') {
                let (label, after) = after.split_at_checked(length.parse().ok()?)?;
                labels.push(label.to_owned());
                rest = after;
            }
            DataType::enumeration(labels).ok()?
        }
        _ => return None,
    })
}
