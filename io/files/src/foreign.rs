//! Columns of other libraries, of clients and of DataFrames for example: they have more types than SQL.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, RecordBatchOptions};
use arrow::compute::cast;
use arrow::datatypes::{DataType as Arrow, Field, Schema, TimeUnit, TimestampMicrosecondType};
use arrow::error::ArrowError;
use stoa_plan::{DataType, JSON_EXTENSION};

use crate::interchange::{read_as, to_json};
use crate::{ColumnRequest, fitted};

/// The type that a column has without `native_types`. Lists, structures and maps are JSON; numbers and others that have no type are texts.
#[must_use]
pub fn sql_type(field: &Field) -> DataType {
    match field.data_type() {
        // Without any value it can be compared and inserted as text.
        Arrow::Null => DataType::Utf8,
        Arrow::Float16 => DataType::Float32,
        Arrow::Duration(_) => DataType::Interval,
        Arrow::Timestamp(_, Some(_)) => DataType::Instant,
        Arrow::RunEndEncoded(_, values) => sql_type(values),
        ty if ty.is_nested() => DataType::Json,
        ty => match DataType::from_arrow(ty) {
            Some(DataType::Utf8) if field.extension_type_name() == Some(JSON_EXTENSION) => DataType::Json,
            ty => ty.unwrap_or(DataType::Utf8),
        },
    }
}

/// Whether a column has 256-bit decimals, for which SQL has no type.
pub(crate) fn is_wide_decimal(ty: &Arrow) -> bool {
    match ty {
        Arrow::Dictionary(_, values) => is_wide_decimal(values),
        Arrow::RunEndEncoded(_, values) => is_wide_decimal(values.data_type()),
        ty => matches!(ty, Arrow::Decimal256(..)),
    }
}

/// The positions of the columns that have such decimals.
#[must_use]
pub fn wide_decimals(schema: &Schema) -> Vec<usize> {
    (0..schema.fields().len()).filter(|at| is_wide_decimal(schema.field(*at).data_type())).collect()
}

/// The values as the engine reads them for a column of [`sql_type`]: instants are in UTC, and have no zone.
///
/// # Errors
/// If nested values have no form in JSON.
pub fn taken(array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    match array.data_type() {
        Arrow::Timestamp(unit, zone) if zone.is_some() || *unit == TimeUnit::Nanosecond => {
            let micros = fitted(array, &Arrow::Timestamp(TimeUnit::Microsecond, zone.clone()))?;
            Ok(Arc::new(micros.as_primitive::<TimestampMicrosecondType>().clone().with_timezone_opt::<Arc<str>>(None)))
        }
        Arrow::Float16 => cast(array, &Arrow::Float32),
        Arrow::RunEndEncoded(_, values) => taken(&cast(array, values.data_type())?),
        ty if ty.is_nested() => to_json(array),
        Arrow::Decimal256(..) => cast(array, &Arrow::Utf8),
        _ => Ok(array.clone()),
    }
}

/// The columns of a foreign batch that a scan requests.
///
/// # Errors
/// If a column does not exist, or as [`read_as`].
pub fn read_columns(batch: &RecordBatch, columns: &[ColumnRequest]) -> Result<RecordBatch, ArrowError> {
    let batch = batch.project(&columns.iter().map(|column| column.ordinal as usize).collect::<Vec<_>>())?;
    let arrays = batch.schema_ref().fields().iter().zip(batch.columns()).zip(columns);
    let arrays = arrays.map(|((field, array), column)| read_as(field, array, column.ty)).collect::<Result<Vec<_>, _>>()?;
    let fields: Vec<_> = arrays.iter().map(|array| Field::new("", array.data_type().clone(), true)).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Array, Decimal256Array, Int64Array, ListArray, StructArray, TimestampSecondArray};
    use arrow::datatypes::{Int32Type, i256};

    use super::*;

    #[test]
    fn values_without_a_type_of_sql_are_read() {
        let list = ListArray::from_iter_primitive::<Int32Type, _, _>([Some(vec![Some(1), None]), None]);
        let number: ArrayRef = Arc::new(Int64Array::from(vec![1, 2]));
        let structure = StructArray::from(vec![(Arc::new(Field::new("x", Arrow::Int64, true)), number)]);
        let large = Decimal256Array::from(vec![Some(i256::from(1234)), None]).with_precision_and_scale(50, 2).unwrap();
        let times = TimestampSecondArray::from(vec![Some(60), None]).with_timezone("Europe/Berlin");
        let cases: [(ArrayRef, DataType, [Option<&str>; 2]); 4] = [
            (Arc::new(list), DataType::Json, [Some("[1,null]"), None]),
            (Arc::new(structure), DataType::Json, [Some(r#"{"x":1}"#), Some(r#"{"x":2}"#)]),
            (Arc::new(large), DataType::Utf8, [Some("12.34"), None]),
            (Arc::new(times), DataType::Instant, [Some("1970-01-01T00:01:00"), None]),
        ];
        for (array, ty, values) in cases {
            assert_eq!(sql_type(&Field::new("a", array.data_type().clone(), true)), ty);
            let texts = cast(&taken(&array).unwrap(), &Arrow::Utf8).unwrap();
            assert_eq!(texts.as_string::<i32>().iter().collect::<Vec<_>>(), values);
        }
    }
}
