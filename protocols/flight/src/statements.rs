//! Statements of clients, run by the engine once per row of parameters.

use arrow::array::RecordBatch;
use stoa_engine::{Error, Outcome, Session};
use stoa_exec::{CancelToken, Progress};
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightReply, FlightResult};
use stoa_sql::{Access, Parameter, Statement};

use crate::logins::Login;
use crate::results::{Collected, RowsOut};

/// Estimated bytes of a result in a transaction that are kept before any are sent: other statements of it wait for the rest.
const KEPT: usize = 256 << 20;

/// A parsed text, with the session that it runs in.
pub(crate) struct Work {
    pub session: Session,
    /// With `?` for each parameter.
    pub sql: String,
    pub parameters: Vec<Parameter>,
    /// The values of the parameters; no batch is empty.
    pub bound: Vec<RecordBatch>,
    /// `None` unless the text is one statement.
    pub access: Option<Access>,
    pub returns_rows: bool,
}

impl Work {
    pub fn new(session: Session, sql: &str) -> stoa_engine::Result<Work> {
        let (sql, parameters) = stoa_sql::parameters(sql)?;
        let (access, returns_rows) = match &stoa_sql::parse(&sql)?[..] {
            // Only the session knows what EXECUTE runs.
            [Statement::Session(_)] => session.prepare(&sql).map(|one| (Some(one.access()), one.returns_rows()))?,
            [one] => (Some(one.access()), one.returns_rows()),
            several if several.iter().any(Statement::returns_rows) => {
                return Err(Error::Invalid(
                    "a multi-statement request cannot return rows: send the statements one by one".into(),
                ));
            }
            _ => (None, false),
        };
        Ok(Work { session, sql: sql.into_owned(), parameters, bound: vec![], access, returns_rows })
    }

    /// Whether it can wait until its rows are fetched, and run again if they are fetched again.
    pub fn is_deferred(&self) -> bool {
        self.returns_rows && self.access == Some(Access::Read)
    }

    pub fn has_several_rows(&self) -> bool {
        self.bound.iter().map(RecordBatch::num_rows).sum::<usize>() > 1
    }

    /// Runs it for each row of parameters, and returns the number of affected rows.
    fn run(
        &self,
        session: &Session,
        cancel: &CancelToken,
        each: &mut dyn FnMut(Outcome) -> Result<(), Failure>,
    ) -> stoa_engine::Result<u64> {
        let (progress, mut each) = (Progress::default(), |outcome| each(outcome).map_err(Error::from));
        if self.bound.is_empty() || self.parameters.is_empty() && !self.has_several_rows() {
            session.run(&self.sql, cancel, &progress, &mut each)?;
            return Ok(session.affected_rows().unwrap_or(0));
        }
        let (prepared, mut affected) = (session.prepare(&self.sql)?, 0);
        for batch in &self.bound {
            for row in 0..batch.num_rows() {
                cancel.check()?;
                session.run_prepared(&prepared, &self.values(batch, row)?, cancel, &progress, &mut each)?;
                affected += session.affected_rows().unwrap_or(0);
            }
        }
        Ok(affected)
    }
}

impl Login {
    /// Runs a statement to its end, for all rows of parameters or for none: the number of affected rows, and the result if it is wanted.
    pub fn complete(&self, work: &Work, wants_rows: bool, cancelled: &Cancelled) -> FlightResult<(i64, Collected)> {
        let cancel = CancelToken::from(cancelled.clone());
        let run = |session: &Session| {
            let mut result = Collected::new(work.has_several_rows());
            let affected = work.run(session, &cancel, &mut |outcome| if wants_rows { result.take(outcome) } else { Ok(()) })?;
            Ok((i64::try_from(affected).unwrap_or(i64::MAX), result))
        };
        let (is_batch, mut done) = (work.has_several_rows() && work.access == Some(Access::Write), Default::default());
        self.inner.run(&work.sql, cancelled, &mut || {
            done =
                if is_batch { work.session.atomically(&cancel, run) } else { run(&work.session) }.map_err(Error::into_failure)?;
            Ok(())
        })?;
        Ok(done)
    }

    /// Runs a query and sends its rows.
    pub fn send(&self, work: &Work, reply: &mut FlightReply, cancelled: &Cancelled) -> FlightResult<()> {
        if work.has_several_rows() {
            // The types of the result may depend on every row of parameters.
            return Ok(self.complete(work, true, cancelled)?.1.send(reply)?);
        }
        // A statement holds the open transaction until its rows are made, and the client may run another one before it reads them.
        let in_transaction = work.session.in_transaction() || work.session.read_begins_transaction();
        let mut rows = RowsOut::new(reply, if in_transaction { KEPT } else { 0 });
        let cancel = CancelToken::from(cancelled.clone());
        self.inner.run(&work.sql, cancelled, &mut || {
            work.run(&work.session, &cancel, &mut |outcome| rows.take(outcome)).map(drop).map_err(Error::into_failure)
        })?;
        Ok(rows.finish()?)
    }
}

#[allow(clippy::needless_pass_by_value, reason = "it is what map_err hands over")]
pub(crate) fn internal(error: arrow::error::ArrowError) -> Failure {
    Failure::new(FailureKind::Fatal, error.to_string())
}
