//! Statement timeouts and resource pools, applied once to each top-level statement.
//!
//! A statement that reports a timeout has changed nothing: only a cancellation becomes a timeout, and the timer of a write stops
//! before its result is sent.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use stoa_admin::{DEFAULT_POOL, PoolSetting, ResourcePools};
use stoa_error::{Cause, FailureKind};
use stoa_exec::{CancelToken, PoolLimits, ResourcePool};
use stoa_sql::{Access, OfSession, Show, Statement};

use super::{Out, Session};
use crate::resource_pools::{is_administrator, user_name};
use crate::{Error, Result};

/// Which limits apply to a statement.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Workload {
    /// All of them.
    Select,
    /// All except `max_execution_time`.
    Other,
    /// As `Other`, but it never waits in the pool's queue.
    Metadata,
}

impl Workload {
    /// For SET and SHOW, which drivers run when they connect: they only queue if a subquery reads a table.
    pub(super) fn reading(tables: usize) -> Workload {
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

impl Session {
    /// The session for a statement with this `MAX_EXECUTION_TIME` hint.
    pub(super) fn hinted(&self, hint: Option<Duration>) -> Cow<'_, Session> {
        if hint.is_none() { Cow::Borrowed(self) } else { Cow::Owned(Session { hint, ..self.clone() }) }
    }

    /// Runs a top-level statement within the limits that apply to it.
    pub(super) fn limit_statement(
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
        if !self.may_be_in_transaction() {
            self.set_has_written(false);
            if self.autocommit() || statement.access() == Access::Transaction {
                self.state.lock().variables.restore_locals();
            }
        } else if statement.access() == Access::Write {
            self.set_has_written(true);
        }
        ran
    }

    /// Runs work in the session's pool and under its timeouts, unless it is part of a statement that has them already.
    pub(super) fn limit<T>(
        &self,
        workload: Workload,
        cancel: &CancelToken,
        run: impl FnOnce(&CancelToken) -> Result<T>,
    ) -> Result<T> {
        self.limit_after(Duration::ZERO, workload, cancel, run)
    }

    /// The same for a step of a statement that began `elapsed` ago.
    pub(super) fn limit_after<T>(
        &self,
        elapsed: Duration,
        workload: Workload,
        cancel: &CancelToken,
        run: impl FnOnce(&CancelToken) -> Result<T>,
    ) -> Result<T> {
        if cancel.has_limits() {
            return run(cancel);
        }
        let _busy = self.busy();
        let (pool, pool_timeout) = self.pool().unzip();
        let timeout = self.timeout(workload, pool_timeout.flatten());
        if let Some(timeout) = timeout.filter(|(limit, ..)| elapsed > *limit) {
            return Err(timed_out(timeout));
        }
        let cancel = cancel.with_limits(pool, timeout.map(|(limit, ..)| limit.saturating_sub(elapsed)));
        let task = cancel.new_task();
        let _scope = task.enter();
        cancel.start_timer()?;
        let ran = self.activity.with_token(&cancel, || {
            // A forwarded statement has a slot on its own coordinator.
            let queues =
                || workload != Workload::Metadata && !self.store.cluster().is_some_and(crate::ClusterStore::is_forwarded);
            let pool = cancel.pool().filter(|_| queues());
            let _slot = pool.map(|pool| pool.enter(&cancel, self.may_block_others(), &|| drop(self.pool()))).transpose()?;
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
        let timeouts = self.state.lock().variables.effective.timeouts;
        let of_select = self.hint.or(timeouts.max_execution_time).filter(|_| workload == Workload::Select);
        let all = [
            (of_select, "max_execution_time", Cause::StatementTimeout),
            (timeouts.max_statement_time, "max_statement_time", Cause::MaxStatementTime),
            (timeouts.statement, "statement_timeout", Cause::StatementTimeout),
            (of_pool, "QUERY_TIMEOUT of the resource pool", Cause::StatementTimeout),
        ];
        all.into_iter().filter_map(|(limit, name, cause)| Some((limit?, name, cause))).min_by_key(|(limit, ..)| *limit)
    }

    /// The session's pool with its current limits, and its timeout.
    pub(super) fn pool(&self) -> Option<(Arc<ResourcePool>, Option<Duration>)> {
        let stored = self.store.resource_pools();
        let pools = Some((*stored).as_ref()).filter(|pools| !pools.is_empty())?;
        let (name, settings) = pools.pools.get_key_value(&self.pool_name_in(pools))?;
        let get = |setting| settings.get(&setting).copied();
        let limits = PoolLimits {
            memory_percentage: get(PoolSetting::MemoryPercentage),
            query_memory_percentage: get(PoolSetting::QueryMemoryPercentage),
            cpu_percentage: get(PoolSetting::SoftCpuLimitPercentage),
            concurrency: get(PoolSetting::MaxConcurrency),
            queue_depth: get(PoolSetting::MaxQueueDepth),
        };
        let timeout = get(PoolSetting::QueryTimeout).map(|seconds| Duration::from_secs(seconds.into()));
        Some((self.store.admission()?.pool(name, limits), timeout))
    }

    /// The value of `@@resource_pool`.
    pub(super) fn pool_name(&self) -> String {
        self.pool_name_in((*self.store.resource_pools()).as_ref())
    }

    /// A chosen pool lapses when it is dropped, or when the user loses the right to it.
    fn pool_name_in(&self, pools: &ResourcePools) -> String {
        let chosen = self.state.lock().variables.get("resource_pool").unwrap_or(DEFAULT_POOL).to_lowercase();
        if !chosen.is_empty() && self.check_pool(pools, &chosen).is_ok() {
            chosen
        } else {
            pools.of_user(&user_name(&*self.store)).to_owned()
        }
    }

    /// Checks `SET resource_pool`.
    pub(super) fn check_pool_choice(&self, name: &str) -> Result<()> {
        let check = || self.check_pool((*self.store.resource_pools()).as_ref(), &name.to_lowercase());
        check()
            .or_else(|error| if self.store.cluster().is_some_and(|cluster| cluster.catch_up(0)) { check() } else { Err(error) })
    }

    fn check_pool(&self, pools: &ResourcePools, name: &str) -> Result<()> {
        pools.check_exists(name).map_err(|message| Error::Known(Cause::WrongSetting, message))?;
        let user = user_name(&*self.store);
        if pools.of_user(&user) == name || is_administrator(&*self.store) {
            return Ok(());
        }
        Err(Error::Denied(format!("user '{user}' cannot switch to resource pool '{name}': the CLUSTER privilege is required")))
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
