//! Rows for other libraries by the Arrow PyCapsule interface: numbers without a copy, batch by batch.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, RecordBatchReader};
use arrow::compute::cast;
use arrow::datatypes::{DataType, DurationMicrosecondType, IntervalMonthDayNanoType, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ffi::FFI_ArrowSchema;
use arrow::ffi_stream::FFI_ArrowArrayStream;
use pyo3::prelude::*;
use pyo3::types::PyCapsule;

use crate::errors::data_error;
use crate::flow::Reader;
use crate::objects::{DAYS_A_MONTH, MICROS_A_DAY};

/// How texts are given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Texts {
    /// As the type that all libraries compute with.
    Plain,
    /// As the engine has them, and Polars too.
    Views,
}

/// The columns as they are exported: other libraries know fewer types.
fn exported(py: Python<'_>, schema: &Schema, texts: Texts) -> PyResult<SchemaRef> {
    let empty = convert(&RecordBatch::new_empty(Arc::new(schema.clone())), texts);
    Ok(empty.map_err(|error| data_error(py, &error.to_string()))?.schema())
}

fn convert(batch: &RecordBatch, texts: Texts) -> Result<RecordBatch, ArrowError> {
    stoa_files::map_leaves(batch, &|field, array| {
        let array = match field.data_type() {
            DataType::Utf8View if texts == Texts::Plain => cast(array, &DataType::Utf8)?,
            DataType::Decimal64(precision, scale) => cast(array, &DataType::Decimal128(*precision, *scale))?,
            // Polars has no interval type.
            DataType::Interval(_) if texts == Texts::Views => durations(array)?,
            _ => array.clone(),
        };
        Ok((field.clone(), array))
    })
}

fn durations(intervals: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let micros = intervals.as_primitive::<IntervalMonthDayNanoType>().try_unary::<_, DurationMicrosecondType, _>(|interval| {
        let days = i64::from(interval.months) * DAYS_A_MONTH + i64::from(interval.days);
        let micros = days.checked_mul(MICROS_A_DAY).and_then(|micros| micros.checked_add(interval.nanoseconds / 1000));
        micros.ok_or_else(|| ArrowError::CastError("INTERVAL is out of range for a duration".into()))
    });
    Ok(Arc::new(micros?))
}

/// The rows of a flow, as they are asked for.
struct Export {
    schema: SchemaRef,
    texts: Texts,
    flow: Reader,
}

impl Iterator for Export {
    type Item = Result<RecordBatch, ArrowError>;

    fn next(&mut self) -> Option<Self::Item> {
        // The reader may hold the interpreter, which the statement may need.
        let next = Python::attach(|py| self.flow.next(py).map_err(|error| ArrowError::ComputeError(error.to_string())));
        match next {
            Ok(Ok(batch)) => batch.map(|batch| convert(&batch, self.texts)),
            Ok(Err(failure)) => Some(Err(ArrowError::ComputeError(failure.message))),
            Err(error) => Some(Err(error)),
        }
    }
}

impl RecordBatchReader for Export {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
}

/// The capsule of a stream of rows.
pub fn stream<'py>(py: Python<'py>, schema: &Schema, flow: Reader, texts: Texts) -> PyResult<Bound<'py, PyCapsule>> {
    let export = Export { schema: exported(py, schema, texts)?, texts, flow };
    PyCapsule::new_with_value(py, FFI_ArrowArrayStream::new(Box::new(export)), c"arrow_array_stream")
}

/// The capsule of a schema.
pub fn schema<'py>(py: Python<'py>, schema: &Schema, texts: Texts) -> PyResult<Bound<'py, PyCapsule>> {
    let schema = FFI_ArrowSchema::try_from(&*exported(py, schema, texts)?);
    let schema = schema.map_err(|error| data_error(py, &error.to_string()))?;
    PyCapsule::new_with_value(py, schema, c"arrow_schema")
}
