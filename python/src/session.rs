//! A connection as Python has it: runs statements, and finds its place again when that has gone.

use std::path::PathBuf;
use std::sync::{Arc, Weak};

use arrow::array::RecordBatch;
use arrow::datatypes::{Field, Schema};
use parking_lot::Mutex;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyMapping, PyTuple};
use stoa_client::{Login, Options, Security, Tls, TlsFiles};
use stoa_error::{Failure, FailureKind};
use stoa_sql::Parameter;

use crate::errors::{exception, interface_error};
use crate::flow::Flow;
use crate::place::{Place, Registry, Setup, Target};
use crate::rows::Rows;
use crate::statement::Statement;
use crate::values::{Value, value};
use crate::{columns, frames, native, read_only, state};

/// The name of the table that has the rows of `executemany`.
const MANY: &str = "stoa rows";

/// A session of a data directory or a cluster.
#[pyclass(frozen, module = "stoa._stoa")]
pub struct Session {
    target: Arc<Target>,
    read_only: bool,
    /// The argument of `connect`; `None`: the server's default.
    native_types: Option<bool>,
    /// The current setting, cached because a server has to be asked.
    is_native: Mutex<Option<bool>>,
    /// Its place in the process that opened it; `None`: it is closed.
    place: Mutex<Option<(u32, Place)>>,
    /// Statements whose rows may still be read.
    running: Mutex<Vec<Weak<Flow>>>,
}

#[pymethods]
impl Session {
    /// Opens a data directory; without a path, a database in memory.
    #[staticmethod]
    #[pyo3(signature = (path, read_only, threads, memory_limit, native_types=None))]
    fn directory(
        py: Python<'_>,
        path: Option<PathBuf>,
        read_only: bool,
        threads: Option<usize>,
        memory_limit: Option<usize>,
        native_types: Option<bool>,
    ) -> PyResult<Session> {
        let setup = Setup::new(threads, memory_limit);
        if let Some(path) = path.as_ref().filter(|path| read_only && !path.exists()) {
            let what = format!("data directory {} does not exist: connect without read_only to create it", path.display());
            return Err(exception(py, &Failure::new(FailureKind::Retryable, what), ""));
        }
        let target = match path {
            Some(path) => Ok(Target::Directory { path, setup: Box::new(setup), _temporary: None }),
            None => py.detach(|| Target::memory(setup)),
        };
        Session::open(py, Arc::new(target.map_err(|failure| exception(py, &failure, ""))?), read_only, native_types)
    }

    /// Connects to a cluster, or to a server of a data directory.
    #[staticmethod]
    #[pyo3(signature = (addresses, user, password, database, secret, tls_ca, read_only, native_types=None))]
    #[allow(clippy::too_many_arguments)]
    fn cluster(
        py: Python<'_>,
        addresses: Vec<String>,
        user: String,
        password: String,
        database: String,
        secret: String,
        tls_ca: Option<PathBuf>,
        read_only: bool,
        native_types: Option<bool>,
    ) -> PyResult<Session> {
        let tls = Tls::load(&TlsFiles { ca: tls_ca, ..TlsFiles::default() }).map_err(|failure| exception(py, &failure, ""))?;
        let login = Login { user, password, database, ..Login::default() };
        let options = Options { addresses, login, security: Security::new(secret).with(tls) };
        Session::open(py, Arc::new(Target::Cluster(options)), read_only, native_types)
    }

    /// Another session at the same place.
    fn another(&self, py: Python<'_>) -> PyResult<Session> {
        self.place(py)?;
        Session::open(py, self.target.clone(), self.read_only, self.native_types)
    }

    /// Runs a text with values for its parameters and tables that it may read. `watch` is called with how far it is.
    #[pyo3(signature = (sql, values, tables, watch))]
    fn run(
        &self,
        py: Python<'_>,
        sql: &str,
        values: Option<&Bound<'_, PyAny>>,
        tables: &Bound<'_, PyDict>,
        watch: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<Rows> {
        let (text, values) = bind(py, sql, values, &|object| {
            let is_native = native::is_native(object, || self.is_native(py))?;
            if is_native { Ok(Value::Native(Box::new(native::literal(object)?))) } else { value(object) }
        })?;
        let tables = tables.iter().map(|(name, object)| frames::table(&name.extract::<String>()?, &object));
        let tables = tables.collect::<PyResult<_>>()?;
        self.start(py, Statement { sql: text, values, tables }, sql, watch)
    }

    /// Inserts rows by one statement: those of `INSERT ... VALUES (?, ...)`. None: it is another one.
    fn insert_rows(
        &self,
        py: Python<'_>,
        sql: &str,
        rows: &Bound<'_, PyList>,
        watch: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<Option<Rows>> {
        let (text, found) = stoa_sql::parameters(sql).map_err(|error| sql_error(py, error, sql))?;
        if found.is_empty() || found.iter().any(|parameter| *parameter != Parameter::Next) {
            return Ok(None);
        }
        let names: Vec<String> = (1..=found.len()).map(|number| format!("value {number}")).collect();
        let insert = stoa_sql::insert_from(&text, MANY, &names).map_err(|error| sql_error(py, error, sql))?;
        let Some(insert) = insert else { return Ok(None) };
        let mut columns: Vec<Vec<_>> = names.iter().map(|_| Vec::with_capacity(rows.len())).collect();
        for (at, row) in rows.iter().enumerate() {
            let tuple = match row.cast::<PyTuple>() {
                Ok(tuple) => tuple.clone(),
                Err(_) => row.try_iter()?.collect::<PyResult<Vec<_>>>().and_then(|row| PyTuple::new(py, row))?,
            };
            if tuple.len() != columns.len() {
                let what = format!("row {} has {} values, but the statement takes {}", at + 1, tuple.len(), columns.len());
                return Err(exception(py, &Failure::new(FailureKind::User, format!("{what} parameters")), ""));
            }
            for (column, object) in columns.iter_mut().zip(tuple.iter()) {
                column.push(object);
            }
        }
        let columns = names.iter().zip(&columns).map(|(name, objects)| {
            if let Some(first) = objects.iter().find(|object| !object.is_none())
                && native::is_native(first, || self.is_native(py))?
            {
                return native::column(py, name, objects, 0);
            }
            let values = objects.iter().map(value).collect::<PyResult<Vec<_>>>()?;
            let array = py.detach(|| columns::column(&values)).map_err(|what| interface_error(py, &format!("{name}: {what}")))?;
            Ok((Field::new(name, array.data_type().clone(), true), array))
        });
        let (fields, arrays): (Vec<_>, Vec<_>) = columns.collect::<PyResult<_>>()?;
        let table = RecordBatch::try_new(Arc::new(Schema::new(fields)), arrays).and_then(|batch| frames::of_batch(MANY, &batch));
        let table = table.map_err(|error| interface_error(py, &error.to_string()))?;
        self.start(py, Statement { sql: insert, values: vec![], tables: vec![table] }, sql, watch).map(Some)
    }

    /// Names of tables and views.
    fn names(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        let place = self.place(py)?;
        py.detach(|| place.names()).map_err(|failure| exception(py, &failure, ""))
    }

    /// Whether a transaction is open.
    #[getter]
    fn in_transaction(&self, py: Python<'_>) -> bool {
        let place = self.place.lock().clone().filter(|(process, _)| *process == std::process::id());
        place.is_some_and(|(_, place)| {
            self.lift(&place);
            py.detach(|| place.in_transaction())
        })
    }

    /// Ends what runs.
    fn interrupt(&self) {
        self.running.lock().iter().filter_map(Weak::upgrade).for_each(|flow| flow.cancel());
    }

    /// Ends what runs, rolls an open transaction back and leaves the place.
    fn close(&self, py: Python<'_>) {
        let Some((process, place)) = self.place.lock().take() else { return };
        if process != std::process::id() {
            // What a forked process has of it is a copy without threads.
            return std::mem::forget(place);
        }
        let running: Vec<Arc<Flow>> = self.running.lock().drain(..).filter_map(|flow| flow.upgrade()).collect();
        py.detach(|| {
            running.iter().for_each(|flow| flow.cancel());
            running.iter().for_each(|flow| flow.join());
            drop(place);
        });
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // Without an interpreter the process ends, and its threads with it.
        let _ = Python::try_attach(|py| self.close(py));
    }
}

impl Session {
    fn open(py: Python<'_>, target: Arc<Target>, read_only: bool, native_types: Option<bool>) -> PyResult<Session> {
        let place = open(py, &target, read_only, native_types)?;
        let place = Mutex::new(Some((std::process::id(), place)));
        Ok(Session { target, read_only, native_types, is_native: Mutex::default(), place, running: Mutex::default() })
    }

    fn is_native(&self, py: Python<'_>) -> PyResult<bool> {
        let place = self.place(py)?;
        if let (Place::There(_), Some(known)) = (&place, *self.is_native.lock()) {
            return Ok(known);
        }
        self.lift(&place);
        let is_native = py.detach(|| place.native_types()).map_err(|failure| exception(py, &failure, ""))?;
        Ok(*self.is_native.lock().insert(is_native))
    }

    /// Its place. After a fork, and when another process had the data directory open and has ended, it is looked for again.
    fn place(&self, py: Python<'_>) -> PyResult<Place> {
        let Some((process, place)) = self.place.lock().clone() else {
            return Err(interface_error(py, "the connection is closed"));
        };
        let forked = process != std::process::id();
        if !forked && !self.target.is_lost(&place) {
            return Ok(place);
        }
        *self.is_native.lock() = None;
        if forked {
            std::mem::forget(place);
        } else if place.in_transaction() {
            let what = "the process serving the data directory exited and the open transaction was rolled back: run it again";
            *self.place.lock() = Some((std::process::id(), open(py, &self.target, self.read_only, self.native_types)?));
            return Err(exception(py, &Failure::new(FailureKind::Retryable, what), ""));
        }
        let place = open(py, &self.target, self.read_only, self.native_types)?;
        let before = self.place.lock().replace((std::process::id(), place.clone()));
        if forked {
            std::mem::forget(before);
        }
        Ok(place)
    }

    fn start(&self, py: Python<'_>, mut statement: Statement, sql: &str, watch: Option<&Bound<'_, PyAny>>) -> PyResult<Rows> {
        let place = self.place(py)?;
        self.lift(&place);
        if self.read_only {
            read_only::check(&place, &statement.sql).map_err(|failure| exception(py, &failure, ""))?;
        }
        // A server gets a copy of each table, in the types of the setting.
        for table in statement.tables.iter_mut().filter(|_| matches!(place, Place::There(_))) {
            for ((_, ty), native) in table.columns.iter_mut().zip(table.rows.native_types().unwrap_or_default()) {
                if *ty != native {
                    *ty = stoa_sql::internal::external_type(*ty, native, self.is_native(py)?);
                }
            }
        }
        self.is_native.lock().take_if(|_| sql.to_ascii_lowercase().contains("native_types"));
        // Of several statements only the last one's rows are read.
        let several = statement.sql.trim_end().trim_end_matches(';').contains(';');
        let flow =
            Flow::start(several, move |flow| statement.run(&place, flow)).map_err(|failure| exception(py, &failure, sql))?;
        self.running.lock().push(Arc::downgrade(&flow));
        let watching = |flow: &Flow| match watch {
            Some(watch) => watch.call1(flow.progress.now()).map(drop),
            None => Ok(()),
        };
        let begun = flow.clone().begun(py, &mut || watching(&flow))?;
        let summary = begun.map_err(|failure| exception(py, &failure, sql))?;
        Ok(Rows::new(flow, summary, sql.to_owned()))
    }

    /// A transaction, and a connection to a server, do one thing at a time: what runs there ends, whether its rows are read or not.
    fn lift(&self, place: &Place) {
        let mut running = self.running.lock();
        running.retain(|flow| flow.strong_count() > 0);
        if place.does_one_thing() {
            running.iter().filter_map(Weak::upgrade).for_each(|flow| flow.lift());
        }
    }
}

fn open(py: Python<'_>, target: &Target, read_only: bool, native_types: Option<bool>) -> PyResult<Place> {
    let registry: Arc<Registry> = state::registry();
    let restrict = |place: Place| {
        native_types.map_or(Ok(()), |on| place.set_native_types(on))?;
        if read_only {
            read_only::enable(&place).map(|()| place)
        } else {
            place.start_expiry();
            Ok(place)
        }
    };
    py.detach(|| target.open(&registry).and_then(restrict)).map_err(|failure| exception(py, &failure, ""))
}

fn sql_error(py: Python<'_>, error: stoa_sql::SqlError, sql: &str) -> PyErr {
    exception(py, &stoa_engine::Error::from(error).into_failure(), sql)
}

/// The text with `?` for its parameters, and their values in that order.
fn bind(
    py: Python<'_>,
    sql: &str,
    given: Option<&Bound<'_, PyAny>>,
    value: &dyn Fn(&Bound<'_, PyAny>) -> PyResult<Value>,
) -> PyResult<(String, Vec<Value>)> {
    let wrong = |what: String| exception(py, &Failure::new(FailureKind::User, what), "");
    let Some(given) = given.filter(|given| !given.is_none()) else { return Ok((sql.to_owned(), vec![])) };
    let (text, found) = stoa_sql::parameters(sql).map_err(|error| sql_error(py, error, sql))?;
    if let Ok(named) = given.cast::<PyMapping>() {
        let value_of = |parameter: &Parameter| match parameter {
            Parameter::Name(name) => match named.get_item(name) {
                Ok(object) => value(&object),
                Err(_) => Err(wrong(format!("no value supplied for parameter ${name}"))),
            },
            Parameter::Number(number) => match named.get_item(number.to_string()) {
                Ok(object) => value(&object),
                Err(_) => Err(wrong(format!("no value supplied for parameter ${number}"))),
            },
            Parameter::Next => Err(wrong("named values require named parameters ($name), not ?".to_owned())),
        };
        return Ok((text.into_owned(), found.iter().map(value_of).collect::<PyResult<_>>()?));
    }
    if given.is_instance_of::<pyo3::types::PyString>() {
        return Err(wrong("parameters must be a list or a tuple, not a string: use [value]".to_owned()));
    }
    let values = given.try_iter()?.map(|object| value(&object?)).collect::<PyResult<Vec<_>>>()?;
    let (mut next, mut bound, mut most) = (0, Vec::with_capacity(found.len()), 0);
    for parameter in &found {
        let number = match parameter {
            Parameter::Next => {
                next += 1;
                next
            }
            Parameter::Number(number) => *number,
            Parameter::Name(name) => {
                return Err(wrong(format!("parameter ${name} must be passed by name: use {{\"{name}\": value}}")));
            }
        };
        most = most.max(number);
        bound.extend(number.checked_sub(1).and_then(|at| values.get(at)).cloned());
    }
    if bound.len() != found.len() || most != values.len() {
        let count = |n: usize, what: &str| format!("{n} {what}{}", if n == 1 { "" } else { "s" });
        return Err(wrong(format!("the statement has {}, but got {}", count(most, "parameter"), count(values.len(), "value"))));
    }
    Ok((text.into_owned(), bound))
}
