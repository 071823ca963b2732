//! The barrier at which a schema change waits for open transactions and running writes, on all coordinators.
//!
//! New ones are held back only while the oldest one in the way is younger than a window. That one keeps ageing, so no pause outlasts the
//! window, and no queue forms after a long transaction. The window grows, so that overlapping transactions cannot starve the statement.
//!
//! An active writer of the tables is never overtaken: the statement fails with a lock wait timeout instead. Idle transactions and loads
//! give way, since the statement's own client may be the one that keeps them open, and so do transactions that have not written to the tables.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use stoa_admin::internal::BarrierRequest;
use stoa_exec::CancelToken;

use crate::context::Context;
use crate::lock_wait::lock_timeout;
use crate::sessions::report::Lock;
use crate::table_locks::{BARRIER_LIFETIME, SessionId, random};
use crate::transaction::lock_tables::scope_in;
use crate::{Error, Result, Store, wait};

const MIN_WINDOW: Duration = Duration::from_millis(100);
/// Or `ddl_wait_timeout`, if that is longer.
const MAX_WINDOW: Duration = Duration::from_secs(2);
/// The wait for active transactions that have not written to the tables, as a multiple of `ddl_wait_timeout`.
const ACTIVE_FACTOR: u32 = 4;
/// The pause between two requests, while sessions are held back and while they are not.
const SHORT_PAUSE: Duration = Duration::from_millis(1);
const LONG_PAUSE: Duration = Duration::from_millis(10);

/// What a schema change does to the transactions that use its table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Impact {
    /// They carry over, so the change does not wait.
    None,
    /// They carry over without their row locks. The change waits for `ddl_wait_timeout` at most.
    LosesLocks,
    /// They are rolled back.
    Aborts,
}

/// See the module. Dropping it lifts it.
pub(super) struct Barrier<'s> {
    cx: &'s Context,
    cancel: CancelToken,
    request: BarrierRequest,
    /// The coordinators that did not answer.
    silent: Vec<String>,
    /// The thread that keeps it raised, until the sender is dropped.
    renewal: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

impl<'s> Barrier<'s> {
    pub fn new(cx: &'s Context, names: &[&str], cancel: &CancelToken) -> Barrier<'s> {
        let tables = names.iter().filter_map(|name| scope_in(&*cx.store, name)).collect();
        let max_idle = cx.variables.effective().ddl_wait_timeout;
        let request = BarrierRequest { id: random(), tables, holds: false, max_idle, max_age: Duration::MAX };
        Barrier { cx, cancel: cancel.clone(), request, silent: vec![], renewal: None }
    }

    /// Waits until nothing is in the way, and leaves new transactions and writes held back. Does nothing if it is raised.
    pub fn raise(&mut self, impact: Impact) -> Result<()> {
        if impact == Impact::None || self.request.holds || self.request.tables.is_empty() || self.request.max_idle.is_zero() {
            return Ok(());
        }
        let lock = |scope| Lock::of_table(&stoa_admin::TableLock { scope, exclusive: false });
        let (cx, locks) = (self.cx, self.request.tables.clone().into_iter().map(lock));
        cx.waiter().for_locks(locks, || self.drain(impact)).and_then(|()| self.renew()).inspect_err(|_| self.lift())?;
        tracing::debug!(tables = ?self.request.tables, "raised a DDL barrier");
        Ok(())
    }

    fn drain(&mut self, impact: Impact) -> Result<()> {
        let (began, max_idle) = (Instant::now(), self.request.max_idle);
        let limit = max_idle.saturating_mul(ACTIVE_FACTOR);
        let timeout = self.cx.variables.lock_timeout().max(limit);
        loop {
            let waited = began.elapsed();
            let window = (waited / 2).clamp(MIN_WINDOW, MAX_WINDOW.max(max_idle));
            // After the limit, short transactions can still finish.
            self.request.max_age = if waited < limit { Duration::MAX } else { window };
            // The first request holds nothing back, because it may wait for a coordinator that hangs.
            let oldest = self.send().filter(|_| impact == Impact::Aborts || waited < max_idle);
            if self.request.holds && oldest.is_none() {
                return Ok(());
            }
            let holds = oldest.is_none_or(|age| age <= window);
            if !holds && waited >= timeout {
                return Err(lock_timeout(timeout));
            }
            if std::mem::replace(&mut self.request.holds, holds) == holds {
                wait(if holds { SHORT_PAUSE } else { LONG_PAUSE }, &self.cancel)?;
            }
        }
    }

    /// Keeps it raised during a long last round. A transaction that began meanwhile would see the old table, and fail.
    fn renew(&mut self) -> Result<()> {
        let (store, owner, request, mut silent) =
            (self.cx.store.clone(), self.cx.activity.key(), self.request.clone(), self.silent.clone());
        let (running, ended) = mpsc::channel();
        let repeat = move || {
            while ended.recv_timeout(BARRIER_LIFETIME / 4) == Err(RecvTimeoutError::Timeout) {
                send(&*store, owner, &request, &mut silent);
            }
        };
        let spawned = std::thread::Builder::new().name("stoa-barrier".to_owned()).spawn(repeat);
        let thread = spawned.map_err(|error| Error::retryable(format!("cannot start a thread for a schema change ({error})")))?;
        self.renewal = Some((running, thread));
        Ok(())
    }

    pub fn lift(&mut self) {
        if let Some((running, thread)) = self.renewal.take() {
            drop(running);
            let _ = thread.join();
        }
        if std::mem::take(&mut self.request.holds) {
            self.send();
            tracing::debug!(tables = ?self.request.tables, "lifted a DDL barrier");
        }
    }

    fn send(&mut self) -> Option<Duration> {
        send(&*self.cx.store, self.cx.activity.key(), &self.request, &mut self.silent)
    }
}

/// Returns the age of the oldest obstacle on any coordinator.
fn send(store: &dyn Store, owner: SessionId, request: &BarrierRequest, silent: &mut Vec<String>) -> Option<Duration> {
    store.table_locks().apply_barrier(Some(owner), request).max(store.deployment().request_barrier(request, silent))
}

impl Drop for Barrier<'_> {
    fn drop(&mut self) {
        self.lift();
    }
}
