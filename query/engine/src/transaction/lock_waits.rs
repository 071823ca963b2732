//! Statements that write or lock rows: lock waits, restarts and autocommit retries.
//!
//! No call of a [`Transaction`] that touches rows waits. A statement that meets a lock is undone, waits on the session's thread, and
//! runs again. An autocommit statement takes locks after its first conflict at the latest, so that it cannot starve.

use std::time::{Duration, Instant};

use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_sql::{Access, Copy, Statement};

use super::Transactions;
use super::isolation::Setup;
use super::open::Purpose;
use crate::retry::{self, Tries};
use crate::{Error, Result, Transaction};

/// An autocommit statement that conflicted after changing more rows than this locks its table.
const MAX_ROW_LOCKS: u64 = 1000;

/// A statement locks its tables once concurrent changes have restarted it so often.
const MAX_RESTARTS: u32 = 4;

/// The same for lock waits. A row without a key gets another lock with each update, so a wait does not secure it.
const MAX_WAITS: u32 = 8;

/// The longest pause of a statement whose commits keep failing.
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// Runs `work`, which changes a table, in the open transaction or in one of its own. It may run several times.
pub(crate) fn within<T>(
    transactions: &Transactions,
    table: &str,
    cancel: &CancelToken,
    work: &dyn Fn(&mut dyn Transaction) -> Result<T>,
) -> Result<T> {
    transactions.check_writable(table)?;
    Restartable { transactions, table, escalates_to: &[table], writes: true, cancel, work }.run()
}

/// What a statement does when a row that it locks has changed since its snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnChange {
    /// Restarts on a snapshot of its own.
    Restart,
    /// Restarts on a new snapshot for the whole transaction, which has read nothing yet.
    MoveSnapshot,
    /// Fails but keeps its claim to the lock, since the enclosing statement restarts.
    RestartOuter,
    /// Fails, and the transaction is rolled back.
    Abort,
}

/// The part of a statement that runs again after a lock wait or a conflict.
pub(crate) struct Restartable<'a, T> {
    pub transactions: &'a Transactions,
    /// Empty for a FOR UPDATE that locks no table.
    pub table: &'a str,
    /// The tables to lock if it restarts repeatedly.
    pub escalates_to: &'a [&'a str],
    /// False for a query, which only locks rows.
    pub writes: bool,
    pub cancel: &'a CancelToken,
    pub work: &'a dyn Fn(&mut dyn Transaction) -> Result<T>,
}

impl<T> Restartable<'_, T> {
    pub fn run(&self) -> Result<T> {
        let mut guard = self.transactions.open.lock();
        let Some(open) = &mut *guard else {
            drop(guard);
            return self.autocommit();
        };
        open.going()?.keep_intent(self.transactions, self.table, self.cancel)?;
        let (on_change, restarts) = open.going().map(|going| (going.on_change(), going.restarts))?;
        let done = open.run_for(Purpose::Write, self.transactions.store(), self.cancel, &mut |transaction| {
            if !self.table.is_empty() {
                transaction.will_write(self.table)?;
            }
            let mut waited = false;
            let done = self.with_waits(transaction, on_change, restarts, &mut waited);
            if (waited || done.is_err()) && on_change != OnChange::RestartOuter {
                transaction.release_unused_locks();
            }
            done
        });
        done.inspect_err(|error| {
            if error.cause() == Cause::Deadlock || error.cause() == Cause::RowChanged && on_change == OnChange::Abort {
                self.transactions.abort_transaction(&mut guard);
            }
        })
    }

    fn autocommit(&self) -> Result<T> {
        let transactions = self.transactions;
        let mut retries = Retries::new(transactions);
        loop {
            transactions.cx().activity.check()?;
            let mut transaction = transactions.store().begin_on(self.table)?;
            let _listed = transactions.cx().activity.add_transaction(&*transaction, None);
            let done = retries.setup.apply(&mut *transaction, transactions.cx().waiter(), self.cancel).and_then(|()| {
                if retries.setup.locks_writes {
                    transaction.refresh()?;
                } else if self.writes {
                    transaction.see_files(&transactions.names().files);
                    return (self.work)(&mut *transaction);
                }
                self.with_waits(&mut *transaction, OnChange::Restart, 0, &mut false)
            });
            let (error, contended) = match done {
                Ok(done) => {
                    let mut tables = transaction.tables_read();
                    let Err(error) = transaction.commit(self.cancel) else { return Ok(done) };
                    // A locked row does not show that validation would fail.
                    if error.cause() == Cause::RowLocked {
                        tables.clear();
                    }
                    if transactions.cx().diagnostics.affected_rows() > Some(MAX_ROW_LOCKS) {
                        tables.push(self.table.to_owned());
                    }
                    (error, Some(tables))
                }
                Err(error) => {
                    transaction.rollback();
                    let contended = must_wait(&error).then(Vec::new);
                    (error, contended)
                }
            };
            retries.after(error, contended, self.cancel)?;
        }
    }

    /// Runs the work until it has all its locks. After an error, it has changed nothing. `restarts`: those of the enclosing statement.
    fn with_waits(
        &self,
        transaction: &mut dyn Transaction,
        on_change: OnChange,
        mut restarts: u32,
        waited: &mut bool,
    ) -> Result<T> {
        let mut waits = 0;
        loop {
            transaction.savepoint();
            transaction.see_files(&self.transactions.names().files);
            let error = match (self.work)(transaction).inspect_err(|_| transaction.undo()) {
                Err(error) if must_wait(&error) => error,
                done => return done,
            };
            let changed = error.cause() == Cause::RowChanged;
            if changed && on_change == OnChange::Abort {
                return Err(error);
            }
            (*waited, waits, restarts) = (true, waits + 1, restarts + u32::from(changed));
            self.cancel.while_locking(|| self.wait(transaction, on_change, restarts >= MAX_RESTARTS || waits >= MAX_WAITS))?;
            if changed && on_change == OnChange::RestartOuter {
                return Err(error);
            }
        }
    }

    fn wait(&self, transaction: &mut dyn Transaction, on_change: OnChange, locks_table: bool) -> Result<()> {
        let timeout = self.transactions.cx().variables.lock_timeout();
        self.cancel.check()?;
        let waiter = self.transactions.cx().waiter();
        waiter.for_rows(self.table, transaction, |waiting| waiting.wait_for_lock(timeout, self.cancel))?;
        for table in self.escalates_to.iter().filter(|_| locks_table) {
            waiter.for_rows(table, transaction, |waiting| waiting.lock_table(table, timeout, self.cancel))?;
        }
        self.transactions.cx().activity.check()?;
        match on_change {
            OnChange::Restart => transaction.refresh(),
            OnChange::MoveSnapshot => transaction.refresh().and_then(|()| transaction.look()),
            OnChange::RestartOuter | OnChange::Abort => Ok(()),
        }
    }
}

fn must_wait(error: &Error) -> bool {
    matches!(error.cause(), Cause::RowLocked | Cause::RowChanged)
}

/// The attempts of a statement that is a transaction of its own.
pub(crate) struct Retries {
    /// For the next attempt.
    pub setup: Setup,
    tries: Tries,
    timeout: Duration,
    /// When the first attempt conflicted.
    escalated: Option<Instant>,
}

impl Retries {
    pub fn new(transactions: &Transactions) -> Retries {
        let setup = Setup::of_autocommit(transactions.isolation());
        Retries {
            setup,
            tries: transactions.store().retry_limit().tries(),
            timeout: transactions.cx().variables.lock_timeout(),
            escalated: None,
        }
    }

    /// Prepares the next attempt, or returns the error for the client. `contended` is present if the attempt can have lost to another
    /// writer, and lists the tables to lock in that case.
    pub fn after(&mut self, error: Error, contended: Option<Vec<String>>, cancel: &CancelToken) -> Result<()> {
        let Some(tables) = contended.filter(|_| error.is_conflict()) else { return self.tries.after(error, cancel) };
        let had_locks = self.setup.locks_writes;
        self.setup.escalate(tables, self.timeout);
        match self.escalated {
            None => {
                self.escalated = Some(Instant::now());
                Ok(cancel.check()?)
            }
            Some(began) if had_locks => back_off(began, self.timeout, &error, cancel),
            Some(_) => self.tries.after(error, cancel),
        }
    }
}

/// Pauses after an attempt that had all its locks and still failed to commit, so that there is no lock to queue for.
fn back_off(began: Instant, timeout: Duration, conflict: &Error, cancel: &CancelToken) -> Result<()> {
    let waited = began.elapsed();
    if waited >= timeout {
        return Err(Error::Known(Cause::LockTimeout, format!("lock wait timeout exceeded: {conflict}")));
    }
    cancel.while_locking(|| retry::wait((waited / 8).clamp(Duration::from_millis(1), MAX_PAUSE), cancel))
}

impl Transactions {
    /// Whether a top-level statement must run again in a transaction, which can queue for a lock. Bulk loads take no locks, so their
    /// commit fails if one is in its way.
    pub(crate) fn must_queue(&self, statement: &Statement, error: &Error) -> bool {
        error.cause() == Cause::RowLocked
            && statement.access() == Access::Write
            && !matches!(statement, Statement::Copy(Copy::From(from)) if from.local)
            && !self.may_be_in_transaction()
    }
}
