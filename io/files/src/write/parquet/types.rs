//! Results in the types that Parquet has.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Schema};
use arrow::error::ArrowError;

use crate::interchange::{PARQUET_INTERVAL, interval_texts, is_native_interval, map_leaves};

/// All columns become nullable, since only the last batch shows that there is no NULL.
pub(super) fn storable(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let fields = batch.schema_ref().fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
    let batch = batch.clone().with_schema(Arc::new(Schema::new(fields.collect::<Vec<_>>())))?;
    map_leaves(&batch, &|field, array| {
        Ok(match field.data_type() {
            // Parquet's INTERVAL has no sign and only 32 bits of milliseconds, and the schema is fixed before any value is known.
            _ if is_native_interval(field) => {
                let metadata = [(PARQUET_INTERVAL.to_owned(), String::new())];
                (field.clone().with_metadata(metadata.into()), cast(&interval_texts(array)?, &DataType::Utf8)?)
            }
            DataType::Interval(_) | DataType::Null => (field.clone(), cast(array, &DataType::Utf8)?),
            _ => (field.clone(), array.clone()),
        })
    })
}
