//! Results in the standard Arrow types, for sessions with `native_types`.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, FixedSizeBinaryArray, Int32Array, RecordBatch, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType as Arrow, Field, TimestampMicrosecondType};
use stoa_functions::Zone;
use stoa_plan::types::{DataType, EnumType, LOGICAL_TYPE_KEY, json_metadata};

use super::leaves::{map_array, map_columns};
use super::text::INTERVAL_STYLE_KEY;
use super::{POLARS_ENUM_KEY, Result, UUID_EXTENSION, map_metadata};

const NATIVE_JSON: &str = "json";

/// Whether a field is JSON from [`export`]. Without `native_types`, files get JSON as plain strings.
pub(crate) fn is_native_json(field: &Field) -> bool {
    field.metadata().get(LOGICAL_TYPE_KEY).is_some_and(|name| name == NATIVE_JSON)
}

/// Whether [`export`] may change a column.
#[must_use]
pub fn needs_export(field: &Field) -> bool {
    let ty = field.data_type();
    ty.is_nested() || matches!(ty, Arrow::Interval(_)) || !field.metadata().is_empty()
}

/// Converts a batch whose fields have their logical types. TIMESTAMPTZ values are labelled with `zone`.
///
/// # Errors
/// If a column is too large for its Arrow type.
pub fn export(batch: &RecordBatch, zone: Zone) -> Result<RecordBatch> {
    let element = |field: &Field, array: &ArrayRef| {
        let (field, array) = scalar(field, array, zone)?;
        // Few libraries support these types inside nested ones.
        match array.data_type() {
            Arrow::Utf8View => Ok((field, cast(&array, &Arrow::Utf8)?)),
            Arrow::Decimal64(precision, scale) => Ok((field, cast(&array, &Arrow::Decimal128(*precision, *scale))?)),
            _ => Ok((field, array)),
        }
    };
    map_columns(batch, &|field, array| {
        if !field.data_type().is_nested() {
            return scalar(field, array, zone);
        }
        let (field, array) = map_array(field, array, &element)?;
        Ok((map_metadata::save(field.with_data_type(array.data_type().clone())), array))
    })
}

pub(super) fn scalar(field: &Field, array: &ArrayRef, zone: Zone) -> Result<(Field, ArrayRef)> {
    let entry = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    let (metadata, array): (HashMap<_, _>, ArrayRef) = match DataType::from_field(field) {
        Some(DataType::Instant) => {
            (HashMap::new(), Arc::new(array.as_primitive::<TimestampMicrosecondType>().clone().with_timezone(zone.name())))
        }
        Some(DataType::Uuid) => {
            ([entry("ARROW:extension:name", UUID_EXTENSION), entry("ARROW:extension:metadata", "")].into(), uuids(array)?)
        }
        Some(DataType::Enum(ty)) => {
            let labels = ty.labels().iter().fold(String::new(), |all, label| all + &label.len().to_string() + ";" + label);
            (field.metadata().clone().into_iter().chain([entry(POLARS_ENUM_KEY, &labels)]).collect(), dictionary(array, ty)?)
        }
        Some(DataType::Interval) => ([entry(INTERVAL_STYLE_KEY, "postgres")].into(), array.clone()),
        Some(ty) if ty.is_json() => {
            (json_metadata().into_iter().chain([entry(LOGICAL_TYPE_KEY, NATIVE_JSON)]).collect(), array.clone())
        }
        _ => (HashMap::new(), array.clone()),
    };
    Ok((field.clone().with_metadata(metadata), array))
}

/// Only values below a NULL parent can be malformed, so none is an error.
fn uuids(array: &ArrayRef) -> Result<ArrayRef> {
    let parse = |text: &str| text.chars().filter_map(|c| c.to_digit(16)).fold(0u128, |all, digit| all << 4 | u128::from(digit));
    let bytes: Vec<u8> = array.as_string_view().iter().flat_map(|text| text.map_or(0, parse).to_be_bytes()).collect();
    Ok(Arc::new(FixedSizeBinaryArray::try_new(16, bytes.into(), array.nulls().cloned())?))
}

/// The dictionary has all labels, in their declared order.
fn dictionary(array: &ArrayRef, ty: EnumType) -> Result<ArrayRef> {
    let codes: Int32Array = array.as_string_view().iter().map(|label| Some(ty.position(label?)? as i32)).collect();
    Ok(Arc::new(DictionaryArray::try_new(codes, Arc::new(StringArray::from_iter_values(ty.labels())))?))
}
