//! Statement timeouts and resource pools, applied once to each top-level statement.
//!
//! A statement that reports a timeout has changed nothing: only a cancellation becomes a timeout, and the timer of a write stops
//! before its result is sent.

use std::time::Duration;

use stoa_error::{Cause, FailureKind};
use stoa_exec::CancelToken;
use stoa_sql::{Access, OfSession, Show, Statement};

use super::Transactions;
use crate::consumer::Out;
use crate::{Error, Result};

/// Which limits apply to a statement.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Workload {
    /// All of them.
    Select,
    /// All except `max_execution_time`.
    Other,
    /// As `Other`, but it never waits in the pool's queue.
    Metadata,
}

impl Workload {
    /// For SET and SHOW, which drivers run when they connect: they only queue if a subquery reads a table.
    pub(crate) fn reading(tables: usize) -> Workload {
        if tables > 0 { Workload::Other } else { Workload::Metadata }
    }

    /// `None` for statements without limits. EXECUTE and SET apply them to the queries that they run.
    fn of(statement: &Statement) -> Option<Workload> {
        Some(match (statement, statement.access()) {
            (Statement::Query(_), Access::Read) => Workload::Select,
            (_, Access::Write)
            | (
                Statement::Explain { analyze: true, .. }
                | Statement::Copy(_)
                | Statement::CreateTableAs { .. }
                | Statement::Alter(_)
                | Statement::AlterKeys(..)
                | Statement::Optimize { .. }
                | Statement::CheckTable { .. },
                _,
            ) => Workload::Other,
            (Statement::Pipeline(statement), _) if matches!(**statement, stoa_sql::PipelineStatement::Test { .. }) => {
                Workload::Other
            }
            (Statement::Show(Show { filter: Some(filter), .. }), _) => Workload::reading(filter.table_references()),
            // One reference is the list itself.
            (Statement::Session(OfSession::Show { query, .. }), _) => {
                Workload::reading(query.table_references().saturating_sub(1))
            }
            (_, Access::Read | Access::Ddl) => Workload::Metadata,
            (_, Access::Admin | Access::Transaction | Access::Session) => return None,
        })
    }
}

/// See the module.
pub(crate) struct Limits<'a> {
    pub(super) transactions: &'a Transactions,
}

impl Limits<'_> {
    /// Runs a top-level statement within the limits that apply to it.
    pub(crate) fn limit_statement(
        &self,
        statement: &Statement,
        cancel: &CancelToken,
        out: &mut Out<'_>,
        run: impl FnOnce(&CancelToken, &mut Out<'_>) -> Result<()>,
    ) -> Result<()> {
        let ran = match Workload::of(statement).filter(|_| !cancel.has_limits()) {
            None => run(cancel, out),
            Some(workload) if statement.access() == Access::Read => self.limit(workload, cancel, |cancel| run(cancel, out)),
            Some(workload) => self.limit(workload, cancel, |cancel| {
                let mut send = |outcome| {
                    cancel.stop_timer();
                    out.send(outcome)
                };
                run(cancel, &mut Out::new(&mut send))
            }),
        };
        if !self.transactions.may_be_in_transaction() {
            self.transactions.set_has_written(false);
            if self.transactions.autocommit() || statement.access() == Access::Transaction {
                self.transactions.cx().variables.lock().restore_locals();
            }
        } else if statement.access() == Access::Write {
            self.transactions.set_has_written(true);
        }
        ran
    }

    /// Runs work in the session's pool and under its timeouts, unless it is part of a statement that has them already.
    pub(crate) fn limit<T>(
        &self,
        workload: Workload,
        cancel: &CancelToken,
        run: impl FnOnce(&CancelToken) -> Result<T>,
    ) -> Result<T> {
        self.limit_after(Duration::ZERO, workload, cancel, run)
    }

    /// The same for a step of a statement that began `elapsed` ago.
    pub(crate) fn limit_after<T>(
        &self,
        elapsed: Duration,
        workload: Workload,
        cancel: &CancelToken,
        run: impl FnOnce(&CancelToken) -> Result<T>,
    ) -> Result<T> {
        if cancel.has_limits() {
            return run(cancel);
        }
        self.transactions.cx().activity.check()?;
        let _busy = self.transactions.busy();
        let (pool, pool_timeout) = self.transactions.cx().pools().pool().unzip();
        let timeout = self.timeout(workload, pool_timeout.flatten());
        if let Some(timeout) = timeout.filter(|(limit, ..)| elapsed > *limit) {
            return Err(timed_out(timeout));
        }
        let cancel = cancel.with_limits(pool, timeout.map(|(limit, ..)| limit.saturating_sub(elapsed)));
        let task = cancel.new_task();
        let _scope = task.enter();
        cancel.start_timer()?;
        let ran = self.transactions.cx().activity.with_token(&cancel, || {
            // A forwarded statement has a slot on its own coordinator.
            let queues = || workload != Workload::Metadata && !self.transactions.store().deployment().is_forwarded();
            let pool = cancel.pool().filter(|_| queues());
            let _slot = pool
                .map(|pool| {
                    pool.enter(&cancel, self.transactions.may_block_others(), &|| drop(self.transactions.cx().pools().pool()))
                })
                .transpose()?;
            run(&cancel)
        });
        let expired = cancel.stop_timer();
        match (ran, timeout) {
            (Err(error), Some(timeout)) if error.is_timeout() || expired && is_cancellation(&error) => Err(timed_out(timeout)),
            (ran, _) => ran,
        }
    }

    /// The shortest timeout that applies, with the name of its setting.
    fn timeout(&self, workload: Workload, of_pool: Option<Duration>) -> Option<(Duration, &'static str, Cause)> {
        let timeouts = self.transactions.cx().variables.effective().timeouts;
        let of_select = self.transactions.cx().hint.or(timeouts.max_execution_time).filter(|_| workload == Workload::Select);
        let all = [
            (of_select, "max_execution_time", Cause::StatementTimeout),
            (timeouts.max_statement_time, "max_statement_time", Cause::MaxStatementTime),
            (timeouts.statement, "statement_timeout", Cause::StatementTimeout),
            (of_pool, "QUERY_TIMEOUT of the resource pool", Cause::StatementTimeout),
        ];
        all.into_iter().filter_map(|(limit, name, cause)| Some((limit?, name, cause))).min_by_key(|(limit, ..)| *limit)
    }

    /// The token of a batch in the session's pool. It has no timeout, since a file cannot be split.
    pub(crate) fn pooled(&self, cancel: &CancelToken) -> CancelToken {
        cancel.with_limits(self.transactions.cx().pools().pool().map(|(pool, _)| pool), None)
    }

    /// Runs a batch once LOCK TABLES allows this session to write the tables, and the pool of the token has a slot.
    pub(crate) fn admit_batch<T>(&self, tables: &[String], cancel: &CancelToken, run: impl FnOnce() -> Result<T>) -> Result<T> {
        let locks = self.transactions.locks();
        let _intent = locks.write_intent(tables.iter().filter_map(|table| locks.lock_scope(table)), cancel)?;
        let task = cancel.new_task();
        let _scope = task.enter();
        let _slot = cancel
            .pool()
            .map(|pool| pool.enter(cancel, self.transactions.may_block_others(), &|| drop(self.transactions.cx().pools().pool())))
            .transpose()?;
        run()
    }
}

fn timed_out((limit, name, cause): (Duration, &str, Cause)) -> Error {
    Error::Known(cause, format!("statement timeout: execution exceeded {limit:?} ({name})"))
}

fn is_cancellation(error: &Error) -> bool {
    match error {
        Error::Delivered(error) => is_cancellation(error),
        error => error.kind() == FailureKind::Cancelled,
    }
}
