//! The isolation level and lock wait timeout of a session.

use std::collections::BTreeSet;
use std::time::Duration;

use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::Query;
use stoa_sql::IsolationLevel;

use super::Transactions;
use super::open::Open;
use crate::sessions::waits::Waiter;
use crate::{Error, Result, Transaction};

/// How a transaction is configured before its first statement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Setup {
    pub level: IsolationLevel,
    /// Writes lock their rows, and statements restart on a new snapshot instead of failing.
    pub locks_writes: bool,
    /// Queries nevertheless share one snapshot, as in InnoDB.
    pub keeps_read_view: bool,
    /// Tables to lock first, in a fixed order.
    tables: BTreeSet<String>,
    timeout: Duration,
}

impl Setup {
    pub fn of(level: IsolationLevel) -> Setup {
        Setup { level, locks_writes: level == IsolationLevel::ReadCommitted, ..Setup::default() }
    }

    /// For the first attempt of an autocommit statement, which is optimistic. Under SERIALIZABLE it locks: an attempt that is bound to
    /// fail on a locked row would otherwise claim its tables, and could abort the holder of the lock.
    pub fn of_autocommit(level: IsolationLevel) -> Setup {
        Setup { level, locks_writes: level == IsolationLevel::Serializable, ..Setup::default() }
    }

    /// Switches to locking after an optimistic attempt has failed.
    pub fn escalate(&mut self, tables: Vec<String>, timeout: Duration) {
        (self.locks_writes, self.timeout) = (true, timeout);
        self.tables.extend(tables);
    }

    pub fn apply(&mut self, transaction: &mut dyn Transaction, waiter: Waiter<'_>, cancel: &CancelToken) -> Result<()> {
        if self.level == IsolationLevel::Serializable {
            transaction.validate_reads()?;
        }
        if !self.locks_writes {
            return Ok(());
        }
        match transaction.lock_writes() {
            // During a rolling upgrade, snapshot isolation stands in. It allows fewer anomalies.
            Err(error) if error.cause() == Cause::NotSupported => {
                self.locks_writes = false;
                return Ok(());
            }
            locking => locking?,
        }
        self.tables.iter().try_for_each(|table| {
            cancel
                .while_locking(|| waiter.for_rows(table, transaction, |waiting| waiting.lock_table(table, self.timeout, cancel)))
        })
    }
}

impl Transactions {
    /// The level of the current or next transaction.
    pub(crate) fn isolation(&self) -> IsolationLevel {
        let chosen = self.mode.lock().isolation;
        self.resolved(chosen)
    }

    /// A chosen level, or else the session's. With `innodb_snapshot_isolation = OFF`, AUTO is InnoDB's default level.
    pub(super) fn resolved(&self, chosen: Option<IsolationLevel>) -> IsolationLevel {
        let effective = self.cx().variables.effective();
        match chosen.unwrap_or(effective.isolation) {
            IsolationLevel::Auto if effective.writes_latest => IsolationLevel::RepeatableRead,
            level => level,
        }
    }

    /// The setup of a transaction that the client ends.
    pub(super) fn setup(&self, level: IsolationLevel, transaction: &dyn Transaction) -> Setup {
        if level != IsolationLevel::RepeatableRead || !self.cx().variables.effective().writes_latest {
            return Setup::of(level);
        }
        let Err(error) = transaction.check_read_view() else {
            return Setup { locks_writes: true, keeps_read_view: true, ..Setup::of(level) };
        };
        self.cx()
            .diagnostics
            .warn(format!("this transaction uses snapshot isolation, so concurrent writes can fail it: {error}"));
        Setup::of(level)
    }

    /// The value of `@@transaction_isolation`: the strongest standard level that the session's reads are guaranteed.
    pub(crate) fn reported_isolation(&self) -> IsolationLevel {
        let mode = *self.mode.lock();
        match self.isolation() {
            IsolationLevel::Auto if mode.manual_commit && !mode.explicit => IsolationLevel::ReadCommitted,
            IsolationLevel::Auto => IsolationLevel::RepeatableRead,
            level => level,
        }
    }

    /// `SET TRANSACTION ISOLATION LEVEL`.
    pub(crate) fn set_transaction_isolation(&self, level: IsolationLevel) -> Result<()> {
        let level = self.resolved(Some(level));
        if let Some(Open::Going(going)) = &mut *self.open.lock()
            && level != self.isolation()
            && !going.set_level(self, level)
        {
            let message =
                "the isolation level cannot be changed after the first query of a transaction: COMMIT or ROLLBACK first";
            return Err(Error::Invalid(message.into()));
        }
        let mut mode = self.mode.lock();
        (mode.isolation, mode.has_read) = (Some(level), false);
        Ok(())
    }

    /// Whether a query of a table begins a transaction if none is open.
    pub(crate) fn read_begins_transaction(&self) -> bool {
        !self.autocommit() && matches!(self.isolation(), IsolationLevel::RepeatableRead | IsolationLevel::Serializable)
    }

    /// Begins the transaction that a query needs. Returns false if the query should bypass the open one: at a chosen level, a driver's
    /// `SELECT 1` takes no snapshot.
    pub(crate) fn admit_read(&self, query: &Query) -> Result<bool> {
        if self.isolation() == IsolationLevel::Auto {
            return Ok(true);
        }
        let scans = !query.scans().is_empty();
        self.mode.lock().has_read |= scans;
        if scans && self.read_begins_transaction() {
            self.begin_implicitly()?;
        }
        Ok(scans)
    }

    /// Takes the transaction's snapshot now, as a query would.
    pub(crate) fn take_snapshot(&self, cancel: &CancelToken) -> Result<()> {
        if self.read_begins_transaction() {
            self.begin_implicitly()?;
        }
        self.open.lock().as_mut().map_or(Ok(()), |open| open.run(self.store(), cancel, &mut |_| Ok(())))
    }
}
