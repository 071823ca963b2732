//! Functions of sequences, user variables and named locks, which call back into the session.
//!
//! As in PostgreSQL, a query that uses them does not run in parallel. It gets one thread of its own, so numbers follow the order of the
//! rows, and no shared worker waits for the transaction that advances a sequence.
//!
//! Plan nodes that call these functions are placed in the merge fragment, which has the session.

use std::cell::RefCell;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use arrow::datatypes::Int64Type;
use rayon::{ThreadPool, ThreadPoolBuilder};
use stoa_functions::Argument;
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{DataType, Literal, Query, Value};

use crate::batch::columns::concat_arrays;
use crate::{Error, Result};

/// The sequences of a session.
pub trait SequenceSource: Send + Sync {
    /// `nextval` for `count` rows, at least one.
    ///
    /// # Errors
    /// If the sequence does not exist, is exhausted or may not be used.
    fn next_values(&self, sequence: &str, count: usize) -> Result<Vec<i64>>;

    /// `currval`, or `lastval` without a name.
    ///
    /// # Errors
    /// If the session has not called `nextval`.
    fn current_value(&self, sequence: Option<&str>) -> Result<i64>;

    /// `setval`.
    ///
    /// # Errors
    /// If the sequence does not exist or may not be changed.
    fn set_value(&self, sequence: &str, value: i64, called: bool) -> Result<i64>;

    /// Evaluates a function for which [`Function::uses_session_state`] holds, for one row. The result has the type `ty`.
    ///
    /// # Errors
    /// Those of the function.
    fn session_function(&self, function: Function, _arguments: &[Value], _ty: DataType) -> Result<Value> {
        Err(no_session(function))
    }

    /// Precedes each attempt to run a query.
    ///
    /// # Errors
    /// If the effects of an earlier attempt cannot be undone.
    fn begin_query(&self, _query: &Query) -> Result<()> {
        Ok(())
    }
}

thread_local! {
    static SOURCE: RefCell<Option<Arc<dyn SequenceSource>>> = const { RefCell::new(None) };
}

/// Provides sequences to the queries that this thread starts, until it is dropped.
#[must_use]
pub struct SequenceScope(Option<Arc<dyn SequenceSource>>);

impl SequenceScope {
    /// Begins the scope.
    pub fn enter(source: Arc<dyn SequenceSource>) -> SequenceScope {
        SequenceScope(SOURCE.replace(Some(source)))
    }
}

impl Drop for SequenceScope {
    fn drop(&mut self) {
        SOURCE.set(self.0.take());
    }
}

/// The thread of a query that uses sequences.
pub(crate) struct SerialPool(pub(crate) ThreadPool);

impl SerialPool {
    /// `None` if the query needs none.
    pub(crate) fn for_query(query: &Query) -> Result<Option<SerialPool>> {
        let Some(source) = SOURCE.with_borrow(Clone::clone).filter(|_| query.uses_sequences()) else { return Ok(None) };
        source.begin_query(query)?;
        let pool = ThreadPoolBuilder::new().num_threads(1).thread_name(|_| "stoa-serial".to_owned()).build();
        let pool = pool.map_err(no_thread)?;
        pool.install(|| SOURCE.set(Some(source)));
        Ok(Some(SerialPool(pool)))
    }
}

impl Drop for SerialPool {
    /// The thread ends in the background, and must not keep the session's store open meanwhile.
    fn drop(&mut self) {
        self.0.install(|| SOURCE.set(None));
    }
}

fn no_thread(error: impl std::fmt::Display) -> Error {
    Error::Overloaded(format!("cannot start a thread: {error}"))
}

/// Whether the function depends on the `nextval` of the same row, or affects it.
pub(crate) fn needs_row_order(function: Function) -> bool {
    function.uses_sequence() && function != Function::Operator(OperatorFunction::NextValue)
}

/// Calls a sequence function once per row.
pub(super) fn evaluate(function: Function, arguments: &[Argument], rows: usize) -> Result<ArrayRef> {
    let source = SOURCE.with_borrow(Clone::clone);
    let source = source.ok_or_else(|| no_session(function))?;
    let name = match arguments.first() {
        Some(Argument::Constant(name)) => Some(name.as_string_view().value(0)),
        Some(Argument::Column(_)) => return Err(Error::Unsupported("a sequence name that is not a constant".into())),
        None => None,
    };
    let values: Int64Array = match (function, name) {
        _ if rows == 0 => Int64Array::new_null(0),
        (Function::Operator(OperatorFunction::NextValue), Some(name)) => outside_pool(|| source.next_values(name, rows))?.into(),
        (Function::Operator(OperatorFunction::SetValue), Some(name)) => {
            let set =
                |row: usize| match (integer_at(&arguments[1], row), arguments.get(2).map_or(Some(1), |a| integer_at(a, row))) {
                    (Some(value), Some(called)) => source.set_value(name, value, called != 0).map(Some),
                    _ => Ok(None),
                };
            outside_pool(|| (0..rows).map(set).collect())?
        }
        _ => Int64Array::from_value(source.current_value(name)?, rows),
    };
    Ok(Arc::new(values))
}

fn no_session(function: Function) -> Error {
    Error::Unsupported(format!("{}() outside of a session's statement", function.name()))
}

/// Calls [`SequenceSource::session_function`] once per row.
pub(super) fn call_session(function: Function, arguments: &[Argument], rows: usize, ty: DataType) -> Result<ArrayRef> {
    let source = SOURCE.with_borrow(Clone::clone).ok_or_else(|| no_session(function))?;
    let _waiting = (function == Function::Operator(OperatorFunction::GetLock)).then(stoa_scheduler::blocking);
    let mut results = Vec::with_capacity(rows);
    for row in 0..rows {
        let mut values = Vec::with_capacity(arguments.len());
        for argument in arguments {
            let row = if matches!(argument, Argument::Column(_)) { row } else { 0 };
            values.push(stoa_functions::value_at(argument.array(), row)?);
        }
        results.push(super::literal(&Literal { ty, value: source.session_function(function, &values, ty)? })?);
    }
    concat_arrays(&results, ty)
}

fn integer_at(argument: &Argument, row: usize) -> Option<i64> {
    let row = if matches!(argument, Argument::Column(_)) { row } else { 0 };
    let values = argument.array().as_primitive::<Int64Type>();
    values.is_valid(row).then(|| values.value(row))
}

/// Updating a sequence runs a query under a lock. A pool thread would run other jobs while it waits, and these may need the same lock.
fn outside_pool<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    stoa_scheduler::release();
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, work).map_err(no_thread)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
