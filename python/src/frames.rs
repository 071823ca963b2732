//! DataFrames as tables: anything that exports itself by the Arrow PyCapsule interface is read in place, as the query needs it.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchIterator, RecordBatchReader, StructArray};
use arrow::datatypes::{DataType as Arrow, SchemaRef};
use arrow::error::ArrowError;
use arrow::ffi::{FFI_ArrowArray, FFI_ArrowSchema, from_ffi};
use arrow::ffi_stream::{ArrowArrayStreamReader, FFI_ArrowArrayStream};
use parking_lot::Mutex;
use pyo3::prelude::*;
use pyo3::types::{PyCapsule, PyCapsuleMethods, PyTuple};
use stoa_engine::GivenTable;
use stoa_exec::{Error, ExternalRows, ExternalTable};
use stoa_files::{ColumnRequest, native_type, read_columns, sql_type};
use stoa_plan::{DataType, Scan};

use crate::errors::interface_error;

/// Rows that a worker takes at once.
const MORSEL: usize = 1 << 16;

type Reader = Box<dyn RecordBatchReader + Send>;

/// The table of a name that an object is. It has `__arrow_c_stream__` or `__arrow_c_array__`.
pub fn table(name: &str, object: &Bound<'_, PyAny>) -> PyResult<GivenTable> {
    let reader = reader(object)?;
    let schema = reader.schema();
    let columns = schema.fields().iter().map(|field| (field.name().clone(), sql_type(field))).collect();
    let count = object.len().ok().map(|rows| rows as u64);
    // What is an iterator has its rows once.
    let again = if object.hasattr("__next__")? { Again::Never } else { Again::Object(object.clone().unbind()) };
    let rows = Arc::new(Frame { name: name.to_owned(), schema, first: Mutex::new(Some(reader)), again });
    Ok(GivenTable { name: name.to_owned(), columns, rows, count })
}

/// A table of rows that are here.
pub fn of_batch(name: &str, batch: &RecordBatch) -> Result<GivenTable, ArrowError> {
    let columns = batch.schema_ref().fields().iter().map(|field| (field.name().clone(), sql_type(field))).collect();
    GivenTable::of_rows(name.to_owned(), columns, std::slice::from_ref(batch))
}

/// The rows of an object.
pub fn reader(object: &Bound<'_, PyAny>) -> PyResult<Reader> {
    if object.hasattr("__arrow_c_stream__")? {
        let capsule = object.call_method0("__arrow_c_stream__")?.cast_into::<PyCapsule>()?;
        let pointer = capsule.pointer_checked(Some(c"arrow_array_stream"))?.cast::<FFI_ArrowArrayStream>();
        // SAFETY: by the interface a capsule of this name holds such a stream, which is moved out of it.
        let stream = unsafe { FFI_ArrowArrayStream::from_raw(pointer.as_ptr()) };
        return Ok(Box::new(ArrowArrayStreamReader::try_new(stream).map_err(|error| arrow_error(object, &error))?));
    }
    let capsules = object.call_method0("__arrow_c_array__")?.cast_into::<PyTuple>()?;
    let (schema, array) = (capsules.get_item(0)?.cast_into::<PyCapsule>()?, capsules.get_item(1)?.cast_into::<PyCapsule>()?);
    let schema = schema.pointer_checked(Some(c"arrow_schema"))?.cast::<FFI_ArrowSchema>();
    let array = array.pointer_checked(Some(c"arrow_array"))?.cast::<FFI_ArrowArray>();
    // SAFETY: as above; the schema stays in its capsule, which lives on.
    let data = unsafe {
        let array = FFI_ArrowArray::from_raw(array.as_ptr());
        from_ffi(array, schema.as_ref())
    };
    let data = data.map_err(|error| arrow_error(object, &error))?;
    if !matches!(data.data_type(), Arrow::Struct(_)) {
        return Err(interface_error(object.py(), "an array is not a table: wrap it in a DataFrame with a column name"));
    }
    if data.null_count() > 0 {
        return Err(interface_error(object.py(), "a table cannot contain top-level NULL rows"));
    }
    Ok(of_one(RecordBatch::from(StructArray::from(data))))
}

fn of_one(batch: RecordBatch) -> Reader {
    let schema = batch.schema();
    Box::new(RecordBatchIterator::new([Ok(batch)], schema))
}

fn arrow_error(object: &Bound<'_, PyAny>, error: &dyn std::fmt::Display) -> PyErr {
    interface_error(object.py(), &format!("the data of this object cannot be read: {error}"))
}

/// An object as a table.
struct Frame {
    name: String,
    schema: SchemaRef,
    /// The stream whose schema was read.
    first: Mutex<Option<Reader>>,
    again: Again,
}

/// What gives other streams of the same rows.
enum Again {
    Object(Py<PyAny>),
    Never,
}

impl ExternalTable for Frame {
    fn open(&self, columns: &[u32]) -> stoa_exec::Result<Box<dyn ExternalRows>> {
        let request = |at: &u32| Some(ColumnRequest::whole(*at, sql_type(self.schema.fields().get(*at as usize)?)));
        self.open_as(columns.iter().filter_map(request).collect(), None)
    }

    fn native_types(&self) -> Option<Vec<DataType>> {
        Some(self.schema.fields().iter().map(|field| native_type(field)).collect())
    }

    fn wide_decimals(&self) -> Vec<usize> {
        stoa_files::internal::wide_decimals(&self.schema)
    }

    fn open_as(&self, columns: Vec<ColumnRequest>, _: Option<&Scan>) -> stoa_exec::Result<Box<dyn ExternalRows>> {
        let first = self.first.lock().take();
        let reader = match (first, &self.again) {
            (Some(reader), _) => reader,
            (None, Again::Object(object)) => {
                Python::attach(|py| reader(object.bind(py))).map_err(|error| Error::User(format!("'{}': {error}", self.name)))?
            }
            (None, Again::Never) => {
                let way_out = "materialize it first, for example with read_all()";
                return Err(Error::User(format!(
                    "'{}' can be read only once, but this query reads it again: {way_out}",
                    self.name
                )));
            }
        };
        Ok(Box::new(FrameRows { name: self.name.clone(), columns, rest: Mutex::new(Rest { reader, batch: None, at: 0 }) }))
    }
}

/// The rows of a frame, which workers share.
struct FrameRows {
    name: String,
    columns: Vec<ColumnRequest>,
    rest: Mutex<Rest>,
}

struct Rest {
    reader: Reader,
    /// The batch of which workers take slices, and how many rows of it they have.
    batch: Option<RecordBatch>,
    at: usize,
}

impl ExternalRows for FrameRows {
    fn next(&self) -> stoa_exec::Result<Option<RecordBatch>> {
        let failed = |error: &dyn std::fmt::Display| Error::User(format!("'{}': {error}", self.name));
        let mut rest = self.rest.lock();
        loop {
            let (at, batch) = (rest.at, rest.batch.as_ref());
            if let Some(batch) = batch.filter(|batch| at < batch.num_rows()) {
                let rows = MORSEL.min(batch.num_rows() - at);
                let slice = batch.slice(at, rows);
                rest.at += rows;
                drop(rest);
                return read_columns(&slice, &self.columns).map(Some).map_err(|error| failed(&error));
            }
            match rest.reader.next() {
                Some(batch) => (rest.batch, rest.at) = (Some(batch.map_err(|error| failed(&error))?), 0),
                None => return Ok(None),
            }
        }
    }
}
