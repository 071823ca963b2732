//! What a statement gave: its rows, as tuples or for other libraries, or a word for people.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use parking_lot::Mutex;
use pyo3::prelude::*;
use pyo3::types::{PyCapsule, PyList, PyTuple};

use crate::errors::{exception, interface_error};
use crate::export::{self, Texts};
use crate::flow::{Flow, Reader, Summary};
use crate::objects;
use crate::table::{Table, columns};

/// See the module.
#[pyclass(frozen, module = "stoa._stoa")]
pub struct Rows {
    flow: Reader,
    schema: Option<SchemaRef>,
    message: Option<String>,
    /// How many rows the statement changed.
    changed: Option<u64>,
    sql: String,
    /// The batch whose first rows were fetched, and how many. The lock is never held while anything waits.
    begun: Mutex<Option<(RecordBatch, usize)>>,
    /// The rows that follow those, as far as they were made ahead for `fetchone`.
    ahead: Mutex<VecDeque<Py<PyTuple>>>,
}

/// Rows that are made at once for `fetchone`.
const AHEAD: usize = 256;

impl Rows {
    pub fn new(flow: Arc<Flow>, summary: Summary, sql: String) -> Rows {
        Rows {
            flow: Reader::new(flow),
            schema: summary.schema,
            message: summary.message,
            changed: summary.changed,
            sql,
            begun: Mutex::default(),
            ahead: Mutex::default(),
        }
    }

    /// The next rows, at most so many.
    fn next(&self, py: Python<'_>, most: usize) -> PyResult<Option<RecordBatch>> {
        self.ahead.lock().clear();
        loop {
            let begun = self.begun.lock().take();
            if let Some((batch, at)) = begun {
                let rows = most.min(batch.num_rows() - at);
                if at + rows < batch.num_rows() {
                    *self.begun.lock() = Some((batch.clone(), at + rows));
                }
                return Ok(Some(batch.slice(at, rows)));
            }
            let next = self.flow.next(py)?.map_err(|failure| exception(py, &failure, &self.sql))?;
            let Some(batch) = next else { return Ok(None) };
            let other = self.begun.lock().replace((batch, 0));
            // Another thread fetches too.
            if let Some((batch, at)) = other {
                self.flow.put_back(batch.slice(at, batch.num_rows() - at));
            }
        }
    }

    fn schema(&self, py: Python<'_>) -> PyResult<&SchemaRef> {
        self.schema.as_ref().ok_or_else(|| interface_error(py, "the statement returned no result set"))
    }

    /// The flow with all rows that were not fetched.
    fn rest(&self) -> Reader {
        self.ahead.lock().clear();
        let begun = self.begun.lock().take();
        if let Some((batch, at)) = begun {
            self.flow.put_back(batch.slice(at, batch.num_rows() - at));
        }
        self.flow.clone()
    }
}

#[pymethods]
impl Rows {
    /// Names and SQL types of the columns; None: the statement gives no rows.
    #[getter]
    fn columns(&self) -> Option<Vec<(String, String)>> {
        self.schema.as_deref().map(columns)
    }

    /// The words of a statement without rows.
    #[getter]
    fn message(&self) -> Option<&str> {
        self.message.as_deref()
    }

    /// Rows of the result, or that the statement changed; -1: not known.
    #[getter]
    fn count(&self) -> i64 {
        let count = if self.schema.is_some() { self.flow.rows() } else { self.changed };
        count.and_then(|count| i64::try_from(count).ok()).unwrap_or(-1)
    }

    /// The next rows as tuples: so many, or all.
    #[pyo3(signature = (most=None))]
    fn fetch<'py>(&self, py: Python<'py>, most: Option<usize>) -> PyResult<Bound<'py, PyList>> {
        self.schema(py)?;
        let (mut rows, most): (Vec<Bound<'py, PyTuple>>, usize) = (Vec::new(), most.unwrap_or(usize::MAX));
        while rows.len() < most {
            let Some(batch) = self.next(py, most - rows.len())? else { break };
            objects::rows(py, &batch, &mut rows)?;
        }
        PyList::new(py, rows)
    }

    /// The next row.
    fn fetch_one<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyTuple>>> {
        let (mut begun, mut ahead) = (self.begun.lock(), self.ahead.lock());
        if let (Some((batch, at)), Some(row)) = (&mut *begun, ahead.pop_front()) {
            *at += 1;
            if *at == batch.num_rows() {
                *begun = None;
            }
            return Ok(Some(row.into_bound(py)));
        }
        drop((begun, ahead));
        self.schema(py)?;
        let Some(batch) = self.next(py, AHEAD)? else { return Ok(None) };
        let mut rows = Vec::new();
        objects::rows(py, &batch, &mut rows)?;
        let first = rows.first().cloned();
        // They count as fetched one by one.
        let (mut begun, mut ahead) = (self.begun.lock(), self.ahead.lock());
        if batch.num_rows() > 1 {
            if let Some((whole, at)) = begun.take() {
                self.flow.put_back(whole.slice(at, whole.num_rows() - at));
            }
            *begun = Some((batch, 1));
            *ahead = rows.into_iter().skip(1).map(Bound::unbind).collect();
        }
        Ok(first)
    }

    /// All rows that were not fetched.
    fn read_all(&self, py: Python<'_>) -> PyResult<Table> {
        let (schema, mut batches) = (self.schema(py)?.clone(), Vec::new());
        while let Some(batch) = self.next(py, usize::MAX)? {
            batches.push(batch);
        }
        Ok(Table::new(schema, batches))
    }

    /// The rows that have come, without taking them, and whether there are no others.
    fn peek(&self, py: Python<'_>) -> PyResult<(Table, bool)> {
        let (batches, is_all) = self.rest().waiting();
        Ok((Table::new(self.schema(py)?.clone(), batches), is_all))
    }

    /// The rows that were not fetched as a stream of batches. `views`: texts as Polars has them.
    #[pyo3(signature = (views=false))]
    fn stream<'py>(&self, py: Python<'py>, views: bool) -> PyResult<Bound<'py, PyCapsule>> {
        let texts = if views { Texts::Views } else { Texts::Plain };
        export::stream(py, self.schema(py)?, self.rest(), texts)
    }

    /// The statement ends; its rows are not read.
    fn close(&self) {
        self.flow.cancel();
    }
}
