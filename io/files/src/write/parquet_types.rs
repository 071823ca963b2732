//! Results in the types that Parquet has.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, FixedSizeBinaryBuilder, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, IntervalMonthDayNanoType, Schema};
use arrow::error::ArrowError;

use crate::interchange::{PARQUET_INTERVAL, is_native_interval, map_leaves};

/// All columns become nullable, since only the last batch shows that there is no NULL.
pub(super) fn storable(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let fields = batch.schema_ref().fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
    let batch = batch.clone().with_schema(Arc::new(Schema::new(fields.collect::<Vec<_>>())))?;
    map_leaves(&batch, &|field, array| {
        Ok(match field.data_type() {
            _ if is_native_interval(field) => {
                let metadata = [(PARQUET_INTERVAL.to_owned(), String::new())];
                (field.clone().with_metadata(metadata.into()), intervals(array, field.name())?)
            }
            DataType::Interval(_) | DataType::Null => (field.clone(), cast(array, &DataType::Utf8)?),
            _ => (field.clone(), array.clone()),
        })
    })
}

/// Parquet's INTERVAL has months, days and milliseconds, each as an unsigned 32-bit integer.
fn intervals(array: &ArrayRef, name: &str) -> Result<ArrayRef, ArrowError> {
    let mut bytes = FixedSizeBinaryBuilder::with_capacity(array.len(), 12);
    for interval in array.as_primitive::<IntervalMonthDayNanoType>() {
        let Some(interval) = interval else {
            bytes.append_null();
            continue;
        };
        let parts = [interval.months.into(), interval.days.into(), interval.nanoseconds / 1_000_000].map(u32::try_from);
        let ([Ok(months), Ok(days), Ok(millis)], 0) = (parts, interval.nanoseconds % 1_000_000) else {
            let why =
                "Parquet cannot store an INTERVAL with a negative part, a fraction of a millisecond or more than 1193 hours";
            return Err(ArrowError::CastError(format!("column '{name}': {why}; cast it to TEXT")));
        };
        bytes.append_value([months, days, millis].map(u32::to_le_bytes).as_flattened())?;
    }
    Ok(Arc::new(bytes.finish()))
}
