//! Rows in memory that can be read again and again: a result that was read whole, or columns of Python.

use arrow::array::RecordBatch;
use arrow::datatypes::{Field, Schema, SchemaRef};
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use stoa_plan::DataType;

use crate::errors::interface_error;
use crate::export::{self, Texts};
use crate::flow::{Flow, Reader, Summary};
use crate::numpy::{self, Buffer};
use crate::rows::Rows;

/// See the module.
#[pyclass(frozen, module = "stoa._stoa")]
pub struct Table {
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
}

impl Table {
    pub fn new(schema: SchemaRef, batches: Vec<RecordBatch>) -> Table {
        Table { schema, batches }
    }
}

/// Names and SQL types of columns.
pub fn columns(schema: &Schema) -> Vec<(String, String)> {
    let ty = |field: &Field| if field.data_type().is_null() { DataType::Null } else { stoa_files::native_type(field) }.name();
    schema.fields().iter().map(|field| (field.name().clone(), ty(field))).collect()
}

#[pymethods]
impl Table {
    /// Columns of numpy arrays, whose values follow each other in memory, and of lists.
    #[staticmethod]
    fn of_columns(py: Python<'_>, names: Vec<String>, columns: Vec<Bound<'_, PyAny>>) -> PyResult<Table> {
        let arrays = columns.into_iter().map(|column| numpy::import(&column)).collect::<PyResult<Vec<_>>>()?;
        let columns = names.into_iter().zip(arrays).map(|(name, array)| (name, array, true));
        let batch = RecordBatch::try_from_iter_with_nullable(columns).map_err(|error| interface_error(py, &error.to_string()))?;
        Ok(Table::new(batch.schema(), vec![batch]))
    }

    fn __len__(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    /// Names and SQL types of the columns.
    #[getter]
    fn columns(&self) -> Vec<(String, String)> {
        columns(&self.schema)
    }

    /// One column as a table.
    fn select(&self, column: usize) -> PyResult<Table> {
        let selected = |batch: &RecordBatch| batch.project(&[column]);
        let batches = self.batches.iter().map(selected).collect::<Result<Vec<_>, _>>();
        let schema = self.schema.project(&[column]);
        match (schema, batches) {
            (Ok(schema), Ok(batches)) => Ok(Table::new(schema.into(), batches)),
            _ => Err(pyo3::exceptions::PyIndexError::new_err("column does not exist")),
        }
    }

    /// A column as numpy takes it, and which of its values are NULL; or as a list of objects.
    fn numpy<'py>(&self, py: Python<'py>, column: usize) -> PyResult<(Bound<'py, PyAny>, Option<Buffer>)> {
        let ty = self.schema.fields().get(column).map(|field| field.data_type());
        let ty = ty.ok_or_else(|| pyo3::exceptions::PyIndexError::new_err("column does not exist"))?;
        numpy::column(py, &self.batches, column, ty)
    }

    /// The rows, to be fetched from the first one on.
    fn rows(&self) -> Rows {
        let flow = Flow::of(self.schema.clone(), self.batches.clone());
        let summary = Summary { schema: Some(self.schema.clone()), message: None, changed: None };
        Rows::new(flow, summary, String::new())
    }

    /// The rows as a stream of batches. `views`: texts as Polars has them.
    #[pyo3(signature = (views=false))]
    fn stream<'py>(&self, py: Python<'py>, views: bool) -> PyResult<Bound<'py, PyCapsule>> {
        let flow = Reader::new(Flow::of(self.schema.clone(), self.batches.clone()));
        export::stream(py, &self.schema, flow, if views { Texts::Views } else { Texts::Plain })
    }

    /// The Arrow PyCapsule interface.
    #[pyo3(signature = (requested_schema=None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        // A producer may leave the cast to the consumer.
        let _ = requested_schema;
        self.stream(py, false)
    }

    fn __arrow_c_schema__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyCapsule>> {
        export::schema(py, &self.schema, Texts::Plain)
    }
}
