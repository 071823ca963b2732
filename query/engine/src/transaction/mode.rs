//! Autocommit and read-only, enforced for every statement and load before it writes.
//!
//! `Statement::access` classifies the statement.

use std::sync::atomic::Ordering;

use stoa_admin::AdminCommand;
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_sql::{Access, IsolationLevel, Savepoint, Statement};

use super::{Transactions, open};
use crate::names::temporary::is_temporary;
use crate::{Error, Result};

impl Transactions {
    /// Whether [`Session::run_one`] adds nothing to a query.
    pub(crate) fn has_default_modes(&self) -> bool {
        let mode = *self.mode.lock();
        let is_pending = mode.has_overrides() && !mode.manual_commit && !self.may_be_in_transaction();
        !is_pending && self.cx().variables.effective().select_limit.is_none()
    }

    /// Whether a statement outside BEGIN and COMMIT is a transaction of its own.
    pub(crate) fn autocommit(&self) -> bool {
        !self.mode.lock().manual_commit
    }

    /// Turns autocommit on or off. Turning it on commits the open transaction.
    pub(crate) fn set_autocommit(&self, on: bool, cancel: &CancelToken) -> Result<()> {
        if on && !self.autocommit() {
            self.commit_if_open(cancel)?;
        }
        self.mode.lock().manual_commit = !on;
        Ok(())
    }

    /// Whether a write would be part of a transaction that the client ends.
    pub(crate) fn writes_in_transaction(&self) -> bool {
        !self.autocommit() || self.in_transaction()
    }

    /// Checks that the session is not read-only, unless `name` is one of its temporary tables.
    pub(crate) fn check_writable(&self, name: &str) -> Result<()> {
        self.check_read_write()
            .or_else(|error| if is_temporary(name) || self.names().temporary_name(name).is_some() { Ok(()) } else { Err(error) })
    }

    fn check_read_write(&self) -> Result<()> {
        let mode = *self.mode.lock();
        let message = match mode.read_only.unwrap_or(self.cx().variables.effective().read_only) {
            _ if self.forced_read_only.load(Ordering::Relaxed) => "cannot write: the connection is read-only",
            true if self.cx().client.mysql => "Cannot execute statement in a READ ONLY transaction.",
            true => "cannot write: the transaction is READ ONLY",
            false => return Ok(()),
        };
        Err(Error::Known(Cause::ReadOnly, message.to_owned()))
    }

    /// Whether DDL commits the open transaction and begins no other, as in MySQL.
    pub(crate) fn ddl_commits(&self) -> bool {
        let mode = *self.mode.lock();
        self.cx().client.mysql || mode.manual_commit && !mode.explicit
    }

    /// Applies the transaction mode to a statement that is about to run. DDL has the stored names of temporary tables by now.
    pub(crate) fn admit(&self, statement: &Statement, cancel: &CancelToken) -> Result<()> {
        let targets = || statement.clone().names_mut().into_iter().try_for_each(|name| self.check_writable(name));
        match statement.access() {
            Access::Read | Access::Session => Ok(()),
            // Each data-modifying CTE is admitted as a statement of its own.
            Access::Write => self.check_read_write().or_else(|_| targets()).and_then(|()| self.begin_implicitly()),
            Access::Ddl => match statement {
                Statement::CreateTemporaryView { .. } => Ok(()),
                Statement::Pipeline(_) | Statement::SkipPipelineFile { .. } | Statement::Mirror(_) => self.check_read_write(),
                Statement::Optimize { .. } if self.ddl_commits() => targets().and_then(|()| self.commit_if_open(cancel)),
                Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } if is_temporary(&table.name) => Ok(()),
                _ if statement.clone().names_mut().iter().all(|name| is_temporary(name)) => Ok(()),
                _ => self.check_read_write(),
            },
            Access::Admin => match statement {
                Statement::Kill { .. }
                | Statement::Admin(AdminCommand::KillQuery { .. } | AdminCommand::Backup { .. })
                | Statement::WithUsers(AdminCommand::Backup { .. }) => Ok(()),
                _ => self.check_read_write(),
            },
            Access::Transaction => match statement {
                Statement::Begin { .. } | Statement::BeginIsolated { .. } if self.cx().client.mysql => {
                    self.commit_if_open(cancel)
                }
                Statement::Savepoint(Savepoint::Set(_)) => self.begin_implicitly(),
                _ => Ok(()),
            },
        }
    }

    /// A client's COMMIT or ROLLBACK. If `completion_type` is CHAIN, a transaction with the same modes follows.
    pub(crate) fn complete_transaction(&self, statement: &Statement, cancel: &CancelToken) -> Result<String> {
        let (mode, chains) = (*self.mode.lock(), || self.cx().variables.effective().chains);
        let message = open::statement(self, statement, cancel)?;
        if chains() {
            let read_only = mode.read_only == Some(true);
            open::statement(self, &Statement::BeginIsolated { read_only, level: mode.isolation, snapshot: false }, cancel)?;
        }
        Ok(message)
    }

    /// Begins a transaction if autocommit is off.
    pub(crate) fn begin_implicitly(&self) -> Result<()> {
        let mut open = self.open.lock();
        if open.is_none() && !self.autocommit() {
            *open = Some(self.begin_transaction()?);
        }
        Ok(())
    }

    /// Ends the effect of SET TRANSACTION after a statement that was a transaction of its own.
    pub(crate) fn end_autocommit_statement(&self, access: Access) {
        let is_set = self.mode.lock().has_overrides();
        if is_set && !self.writes_in_transaction() {
            let mut mode = self.mode.lock();
            mode.read_only = None;
            if access != Access::Read || mode.has_read {
                mode.isolation = None;
            }
        }
    }

    pub(crate) fn commit_if_open(&self, cancel: &CancelToken) -> Result<()> {
        if self.in_transaction() { open::statement(self, &Statement::Commit, cancel).map(drop) } else { Ok(()) }
    }

    /// `SET TRANSACTION READ ONLY` and `READ WRITE`.
    pub(crate) fn set_transaction_read_only(&self, read_only: bool) -> Result<()> {
        if !read_only && self.in_transaction() && self.check_read_write().is_err() {
            return Err(Error::Invalid("a READ ONLY transaction cannot become READ WRITE: COMMIT or ROLLBACK first".into()));
        }
        self.mode.lock().read_only = Some(read_only);
        Ok(())
    }
}

/// How transactions begin. Flight SQL runs several transactions in one session, and each has a mode of its own.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TransactionMode {
    /// Autocommit is off: the first write begins a transaction.
    pub manual_commit: bool,
    /// BEGIN opened the current transaction.
    pub explicit: bool,
    /// Overrides the session's `transaction_read_only` until the current or next transaction ends.
    pub read_only: Option<bool>,
    /// The level of the current transaction, or the one that SET TRANSACTION chose for the next.
    pub isolation: Option<IsolationLevel>,
    /// A query has read a table since SET TRANSACTION chose a level.
    pub has_read: bool,
    /// The transaction is a snapshot in place of LOCK TABLES ... READ. It ends with UNLOCK TABLES or the next write.
    pub replaces_locks: bool,
}

impl TransactionMode {
    pub fn end_transaction(&mut self) {
        *self = TransactionMode { manual_commit: self.manual_commit, ..TransactionMode::default() };
    }

    /// Whether anything overrides the session's defaults.
    pub fn has_overrides(self) -> bool {
        self.read_only.is_some() || self.isolation.is_some()
    }
}
