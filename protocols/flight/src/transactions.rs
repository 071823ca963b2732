//! Transactions of clients: each handle stands for the login's session with autocommit off. The engine decides when the transaction begins.

use arrow_flight::sql::EndTransaction;
use stoa_engine::{Error, Session};
use stoa_exec::{CancelToken, Progress};
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightResult, Result};
use stoa_sql::Statement;

use crate::logins::Login;

/// Transactions of a login at once.
const MOST: usize = 1024;

impl Login {
    /// Begins a transaction; its name for the client.
    pub fn begin(&self) -> FlightResult<Vec<u8>> {
        let name = rand::random::<[u8; 16]>().to_vec();
        let mut transactions = self.transactions.lock();
        if transactions.len() >= MOST {
            let what = format!("too many open transactions in this session (limit {MOST}): commit or roll back some");
            return Err(Failure::new(FailureKind::User, what).into());
        }
        let session = self.inner.session().with_own_transaction();
        session.set_autocommit(false, &CancelToken::default()).map_err(Error::into_failure)?;
        transactions.insert(name.clone(), session);
        Ok(name)
    }

    /// Ends a transaction.
    pub fn end(&self, name: &[u8], how: i32, cancelled: &Cancelled) -> FlightResult<()> {
        let session = self.transactions.lock().remove(name).ok_or_else(over)?;
        Ok(finish(&session, how == EndTransaction::Commit as i32, cancelled)?)
    }

    /// Rolls everything back that is open.
    pub fn end_transactions(&self, cancelled: &Cancelled) {
        let transactions = std::mem::take(&mut *self.transactions.lock());
        for session in transactions.into_values().chain([self.inner.session().clone()]) {
            if session.may_be_in_transaction() {
                // Nothing of it was promised to anybody.
                let _ = finish(&session, false, cancelled);
            }
        }
    }

    /// The session for a statement: that of a transaction, or the one that commits by itself.
    pub fn session_of(&self, transaction: &[u8]) -> FlightResult<Session> {
        match transaction {
            [] => Ok(self.inner.session().apart()),
            name => Ok(self.transactions.lock().get(name).ok_or_else(over)?.apart()),
        }
    }

    /// The session for an ingest. The ADBC driver omits the handle even with autocommit off, so an ingest joins the open transaction.
    pub fn session_for_ingest(&self, transaction: &[u8]) -> FlightResult<Session> {
        let open: Vec<Vec<u8>> = self.transactions.lock().keys().take(2).cloned().collect();
        match (transaction, &open[..]) {
            ([], [only]) => self.session_of(only),
            _ => self.session_of(transaction),
        }
    }
}

fn finish(session: &Session, commit: bool, cancelled: &Cancelled) -> Result<()> {
    let (statement, text) = if commit { (Statement::Commit, "COMMIT") } else { (Statement::Rollback, "ROLLBACK") };
    let cancel = CancelToken::from(cancelled.clone());
    session.run_statement(&statement, text, &cancel, &Progress::default(), &mut |_| Ok(())).map_err(Error::into_failure)
}

fn over() -> Failure {
    Failure::new(FailureKind::User, "this transaction has ended, or was rolled back when its client disconnected")
}
