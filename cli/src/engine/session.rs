//! Sessions for programs that embed the engine. Statements take the same route as those of network clients.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_engine::{Outcome, Rows};
use stoa_exec::{CancelToken, Progress};

use super::Parameter;
use crate::{Error, Result};

/// A session of an [`Engine`](super::Engine). Dropping it rolls back its open transaction.
pub struct Session(pub(super) stoa_engine::Session);

/// A prepared statement of a [`Session`].
pub struct Prepared<'a> {
    session: &'a Session,
    statement: stoa_engine::Prepared,
}

/// The complete result of a statement.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ResultSet {
    /// The names and types of the columns.
    pub schema: SchemaRef,
    /// The rows.
    pub batches: Vec<RecordBatch>,
}

impl Session {
    /// Runs statements in order and passes their results to `each` as they are produced.
    ///
    /// # Errors
    /// The first error of a statement or of `each`. Earlier statements are not undone.
    pub fn stream(&self, sql: &str, cancel: &CancelToken, each: &mut dyn FnMut(Outcome) -> Result<()>) -> Result<()> {
        self.0.run(sql, cancel, &Progress::default(), each)
    }

    /// Runs statements and returns the number of rows that the last one changed.
    ///
    /// # Errors
    /// As [`Session::stream`].
    pub fn execute(&self, sql: &str) -> Result<u64> {
        self.stream(sql, &CancelToken::default(), &mut |_| Ok(()))?;
        Ok(self.0.changed_rows())
    }

    /// Runs statements and returns the last result set.
    ///
    /// # Errors
    /// If there is none, or as [`Session::stream`].
    pub fn query(&self, sql: &str) -> Result<ResultSet> {
        collect(|each| self.stream(sql, &CancelToken::default(), each))
    }

    /// Prepares a statement whose parameters are written as `?`.
    ///
    /// # Errors
    /// If the text is not exactly one statement.
    pub fn prepare(&self, sql: &str) -> Result<Prepared<'_>> {
        Ok(Prepared { session: self, statement: self.0.prepare(sql)? })
    }

    /// Starts an atomic load of Arrow batches into a table.
    ///
    /// # Errors
    /// If the table does not exist.
    pub fn load(&self, table: &str) -> Result<Box<dyn Rows>> {
        Ok(self.0.limit_load(|| self.0.load(table))?)
    }
}

impl Prepared<'_> {
    /// As [`Session::stream`], with a value for each parameter.
    ///
    /// # Errors
    /// If the number of values is wrong, or the statement or `each` fails.
    pub fn stream(&self, values: &[Parameter], cancel: &CancelToken, each: &mut dyn FnMut(Outcome) -> Result<()>) -> Result<()> {
        let values: Vec<_> = values.iter().map(|value| value.0.clone()).collect();
        self.session.0.run_prepared(&self.statement, &values, cancel, &Progress::default(), each)
    }

    /// Runs the statement and returns the number of rows that it changed.
    ///
    /// # Errors
    /// As [`Prepared::stream`].
    pub fn execute(&self, values: &[Parameter]) -> Result<u64> {
        self.stream(values, &CancelToken::default(), &mut |_| Ok(()))?;
        Ok(self.session.0.changed_rows())
    }

    /// Runs the statement and returns its result set.
    ///
    /// # Errors
    /// If it has none, or as [`Prepared::stream`].
    pub fn query(&self, values: &[Parameter]) -> Result<ResultSet> {
        collect(|each| self.stream(values, &CancelToken::default(), each))
    }
}

fn collect(run: impl FnOnce(&mut dyn FnMut(Outcome) -> Result<()>) -> Result<()>) -> Result<ResultSet> {
    let mut last = None;
    run(&mut |outcome| {
        match (outcome, &mut last) {
            (Outcome::Rows { schema, batches }, last) => *last = Some(ResultSet { schema, batches }),
            (Outcome::More(batches), Some(result)) => result.batches.extend(batches),
            _ => {}
        }
        Ok(())
    })?;
    last.ok_or_else(|| Error::Invalid("the statement does not return rows".into()))
}
