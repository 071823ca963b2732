//! The barrier at which a schema change waits for open transactions and running writes, on all coordinators.
//!
//! New ones are held back only while the oldest one in the way is younger than a window. That one keeps ageing, so no pause outlasts the
//! window, and no queue forms after a long transaction. The window grows, so that overlapping transactions cannot starve the statement.
//!
//! The wait is bounded and never fails: the statement's own client may be the one that keeps a transaction open. Transactions that are still
//! open afterwards are rolled back when they next use the table.

use std::time::{Duration, Instant};

use stoa_admin::internal::BarrierRequest;
use stoa_exec::CancelToken;

use crate::context::Context;
use crate::sessions::report::Lock;
use crate::table_locks::random;
use crate::transaction::lock_tables::scope_in;
use crate::{Result, wait};

const MIN_WINDOW: Duration = Duration::from_millis(100);
const MAX_WINDOW: Duration = Duration::from_secs(2);
/// The wait for transactions that keep running statements, as a multiple of `ddl_wait_timeout`.
const ACTIVE_FACTOR: u32 = 4;
/// The pause between two requests, while sessions are held back and while they are not.
const SHORT_PAUSE: Duration = Duration::from_millis(1);
const LONG_PAUSE: Duration = Duration::from_millis(10);

/// See the module. Dropping it lifts it.
pub(super) struct Barrier<'s> {
    cx: &'s Context,
    cancel: CancelToken,
    request: BarrierRequest,
    /// The coordinators that did not answer.
    silent: Vec<String>,
}

impl<'s> Barrier<'s> {
    pub fn new(cx: &'s Context, names: &[&str], cancel: &CancelToken) -> Barrier<'s> {
        let tables = names.iter().filter_map(|name| scope_in(&*cx.store, name)).collect();
        let max_idle = cx.variables.effective().ddl_wait_timeout;
        let request = BarrierRequest { id: random(), tables, holds: false, max_idle, max_age: Duration::MAX };
        Barrier { cx, cancel: cancel.clone(), request, silent: vec![] }
    }

    /// Waits until nothing is in the way, and leaves new transactions and writes held back. Does nothing if it is raised.
    pub fn raise(&mut self) -> Result<()> {
        if self.request.holds || self.request.tables.is_empty() || self.request.max_idle.is_zero() {
            return Ok(());
        }
        let lock = |scope| Lock::of_table(&stoa_admin::TableLock { scope, exclusive: false });
        let (cx, locks) = (self.cx, self.request.tables.clone().into_iter().map(lock));
        cx.waiter().for_locks(locks, || self.drain())
    }

    fn drain(&mut self) -> Result<()> {
        let (began, limit) = (Instant::now(), self.request.max_idle.saturating_mul(ACTIVE_FACTOR));
        loop {
            let waited = began.elapsed();
            let window = (waited / 2).clamp(MIN_WINDOW, MAX_WINDOW);
            // After the limit, short transactions can still finish.
            self.request.max_age = if waited < limit { Duration::MAX } else { window };
            // The first request holds nothing back, because it may wait for a coordinator that hangs.
            let oldest = self.send();
            if self.request.holds && (oldest.is_none() || waited > limit.saturating_add(MAX_WINDOW)) {
                return Ok(());
            }
            let holds = oldest.is_none_or(|age| age <= window);
            if std::mem::replace(&mut self.request.holds, holds) == holds {
                wait(if holds { SHORT_PAUSE } else { LONG_PAUSE }, &self.cancel)?;
            }
        }
    }

    pub fn lift(&mut self) {
        if std::mem::take(&mut self.request.holds) {
            self.send();
        }
    }

    fn send(&mut self) -> Option<Duration> {
        let local = self.cx.store.table_locks().apply_barrier(Some(self.cx.activity.key()), &self.request);
        local.max(self.cx.store.deployment().request_barrier(&self.request, &mut self.silent))
    }
}

impl Drop for Barrier<'_> {
    fn drop(&mut self) {
        self.lift();
    }
}
