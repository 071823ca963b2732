//! Texts of clients: what they are for, and how they run.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use arrow::datatypes::{Schema, SchemaRef};
use stoa_engine::{Error, Outcome, Session};
use stoa_exec::{CancelToken, Progress};
use stoa_plan::Literal;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightReply, FlightResult};
use stoa_sql::{Parameter, Statement};

use crate::columns::{client_schema, for_client};
use crate::logins::Login;

/// Estimated bytes of a result in a transaction that are kept before any are sent: other statements of it wait for the rest.
const KEPT: usize = 256 << 20;

/// What a statement is for, as far as that matters to transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It reads, or is about the session.
    Read,
    /// It changes rows.
    Change,
    /// It changes definitions.
    Define,
}

/// A text, read.
#[derive(Debug)]
pub(crate) struct Text {
    /// With `?` for each parameter.
    pub sql: String,
    pub parameters: Vec<Parameter>,
    pub kind: Kind,
    /// Whether it has rows to fetch.
    pub gives_rows: bool,
}

impl Text {
    pub fn read(sql: &str) -> FlightResult<Text> {
        let failed = |error| Error::from(error).into_failure();
        let (text, parameters) = stoa_sql::parameters(sql).map_err(failed)?;
        let statements = stoa_sql::parse(&text).map_err(failed)?;
        let gives_rows = statements.iter().any(gives_rows);
        if gives_rows && statements.len() > 1 {
            let what = "the text has several statements, of which one gives rows: send them one by one";
            return Err(Failure::new(FailureKind::User, what).into());
        }
        let kinds: Vec<Kind> = statements.iter().map(kind).collect();
        let kind = [Kind::Define, Kind::Change].into_iter().find(|kind| kinds.contains(kind)).unwrap_or(Kind::Read);
        Ok(Text { sql: text.into_owned(), parameters, kind, gives_rows })
    }
}

fn kind(statement: &Statement) -> Kind {
    match statement {
        Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Merge(_) => Kind::Change,
        Statement::Optimize { .. } => Kind::Define,
        statement if statement.changes_catalog() => Kind::Define,
        _ => Kind::Read,
    }
}

fn gives_rows(statement: &Statement) -> bool {
    match statement {
        Statement::Insert(insert) => insert.returning,
        Statement::Update(update) => update.returning,
        Statement::Delete(delete) => delete.returning,
        Statement::Merge(merge) => merge.returning,
        Statement::Query(_) | Statement::Explain { .. } | Statement::Describe { .. } => true,
        Statement::DescribeFile(_) | Statement::DescribeQuery(_) => true,
        Statement::ShowTables | Statement::Show(_) | Statement::ShowMergeStatus { .. } | Statement::Admin(_) => true,
        _ => false,
    }
}

/// Why a statement ended early.
#[derive(Debug)]
pub(crate) struct Stop(pub Failure);

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop(error.into_failure())
    }
}

impl Login {
    /// Runs a text with values for its parameters, and hands on what it gives.
    pub fn run(
        &self,
        session: &Session,
        sql: &str,
        values: &[Literal],
        cancelled: &Cancelled,
        each: &mut dyn FnMut(Outcome) -> Result<(), Failure>,
    ) -> FlightResult<()> {
        let (cancel, progress) = (CancelToken::from(cancelled.clone()), Progress::default());
        self.inner.run(sql, cancelled, &mut || {
            let mut each = |outcome| each(outcome).map_err(Stop);
            let ran = match values {
                [] => session.run(sql, &cancel, &progress, &mut each),
                values => {
                    let prepared = session.prepare(sql).map_err(Error::into_failure)?;
                    session.run_prepared(&prepared, values, &cancel, &progress, &mut each)
                }
            };
            ran.map_err(|Stop(failure)| failure)
        })?;
        Ok(())
    }

    /// Runs a text without rows; how many it changed.
    pub fn change(&self, session: &Session, sql: &str, values: &[Literal], cancelled: &Cancelled) -> FlightResult<i64> {
        self.run(session, sql, values, cancelled, &mut |_| Ok(()))?;
        Ok(i64::try_from(session.affected_rows().unwrap_or(0)).unwrap_or(i64::MAX))
    }

    /// Runs a text and sends its rows.
    pub fn send(
        &self,
        session: &Session,
        sql: &str,
        values: &[Literal],
        reply: &mut FlightReply,
        cancelled: &Cancelled,
    ) -> FlightResult<()> {
        // A statement holds the open transaction until its rows are made, and the client may run another one before it reads them.
        let keep = if session.in_transaction() { KEPT } else { 0 };
        let mut rows = RowsOut { reply, columns: None, kept: vec![], room: keep };
        self.run(session, sql, values, cancelled, &mut |outcome| rows.take(outcome))?;
        Ok(rows.finish()?)
    }
}

/// The rows of a statement on their way to a client.
struct RowsOut<'a> {
    reply: &'a mut FlightReply,
    columns: Option<SchemaRef>,
    kept: Vec<RecordBatch>,
    /// Bytes that may be kept.
    room: usize,
}

impl RowsOut<'_> {
    fn take(&mut self, outcome: Outcome) -> Result<(), Failure> {
        match outcome {
            Outcome::Rows { schema, batches } => {
                let schema = client_schema(&schema);
                self.reply.columns(&schema)?;
                self.columns = Some(schema);
                self.add(&batches)
            }
            Outcome::More(batches) => self.add(&batches),
            Outcome::Plan(text) => {
                let lines: ArrayRef = Arc::new(StringArray::from_iter_values(text.lines()));
                let batch = RecordBatch::try_from_iter([("plan", lines)]).map_err(internal)?;
                self.take(Outcome::Rows { schema: batch.schema(), batches: vec![batch] })
            }
            Outcome::Done(_) => Ok(()),
        }
    }

    fn add(&mut self, batches: &[RecordBatch]) -> Result<(), Failure> {
        let Some(schema) = self.columns.clone() else { return Ok(()) };
        for_client(batches, &schema, &mut |rows| {
            if self.room == 0 {
                return self.reply.rows(&rows);
            }
            self.room = self.room.saturating_sub(rows.get_array_memory_size());
            self.kept.push(rows);
            if self.room == 0 { self.flush() } else { Ok(()) }
        })
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.kept.drain(..).try_for_each(|rows| self.reply.rows(&rows))
    }

    /// Sends the rest. What gave no rows has no columns.
    fn finish(mut self) -> Result<(), Failure> {
        if self.columns.is_none() {
            self.reply.columns(&Arc::new(Schema::empty()))?;
        }
        self.flush()
    }
}

#[allow(clippy::needless_pass_by_value, reason = "it is what map_err hands over")]
pub(crate) fn internal(error: arrow::error::ArrowError) -> Failure {
    Failure::new(FailureKind::Fatal, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_for_what_they_do() {
        let read = |sql| Text::read(sql).map(|text| (text.kind, text.gives_rows, text.parameters.len()));
        assert_eq!(read("SELECT a FROM t WHERE b = ? AND c = $1"), Ok((Kind::Read, true, 2)));
        assert_eq!(read("WITH x AS (SELECT 1) INSERT INTO t SELECT * FROM x"), Ok((Kind::Change, false, 0)));
        assert_eq!(read("DELETE FROM t RETURNING a"), Ok((Kind::Change, true, 0)));
        assert_eq!(read("CREATE TABLE t (a INT); INSERT INTO t VALUES (1)"), Ok((Kind::Define, false, 0)));
        assert_eq!(read("SHOW TABLES"), Ok((Kind::Read, true, 0)));
        assert_eq!(read("USE shop"), Ok((Kind::Read, false, 0)));
        assert!(read("SELECT 1; SELECT 2").unwrap_err().to_string().contains("one by one"));
        assert!(read("SELEC 1").is_err());
    }
}
