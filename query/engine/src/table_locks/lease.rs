//! A session's set of table locks, in its own process and on all other coordinators.
//!
//! A coordinator that does not answer is skipped, so that one failed node does not stop dumps and restores. As soon as any coordinator
//! answers that it does not have the locks, they are lost and the session's statements fail.

use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_admin::{LockStep, TableLock};
use stoa_exec::CancelToken;

use super::renewal::Renewal;
use super::waiters::back_off;
use super::{SessionId, lost};
use crate::{Result, Store};

/// Holds the locks until it is dropped.
pub(crate) struct Lease {
    store: Arc<dyn Store>,
    id: u64,
    renewal: Option<Renewal>,
}

pub(super) fn random() -> u64 {
    RandomState::new().hash_one(0u8)
}

/// Sends a request to the other coordinators. Returns `None` if one does not grant the locks, or else those that did not answer.
fn broadcast(store: &dyn Store, id: u64, step: LockStep, locks: &[TableLock]) -> Option<Vec<String>> {
    let replies = store.deployment().request_table_locks(id, step, locks);
    replies
        .into_iter()
        .filter(|(_, reply)| *reply != Some(true))
        .map(|(address, reply)| reply.is_none().then_some(address))
        .collect()
}

impl Lease {
    /// Waits for the locks. Also returns the coordinators that were skipped.
    pub fn acquire(
        store: &Arc<dyn Store>,
        session: SessionId,
        locks: &[TableLock],
        timeout: Duration,
        cancel: &CancelToken,
    ) -> Result<(Lease, Vec<String>)> {
        let (id, began) = (random(), Instant::now());
        let mut lease = Lease { store: store.clone(), id, renewal: None };
        let local = |step| store.table_locks().apply(Some(session), id, step, locks);
        let acquired = store.table_locks().wait(timeout, cancel, || {
            let is_free_here = local(LockStep::Acquire);
            let skipped = if is_free_here { broadcast(&**store, id, LockStep::Acquire, locks) } else { None };
            if skipped.is_none() {
                // A partial grant could block a transaction that a writer on another coordinator waits for.
                local(LockStep::Queue);
                broadcast(&**store, id, LockStep::Queue, locks);
                // Giving up the local grant has woken this session too.
                if is_free_here {
                    back_off(began, cancel)?;
                }
            }
            Ok(skipped)
        });
        let skipped = acquired.inspect_err(|_| drop(broadcast(&**store, id, LockStep::Release, &[])))?;
        if store.deployment().has_leaves() {
            lease.start_renewal()?;
        }
        Ok((lease, skipped))
    }

    fn start_renewal(&mut self) -> Result<()> {
        let (store, releasing, id) = (self.store.clone(), self.store.clone(), self.id);
        let renew = move || {
            if broadcast(&*store, id, LockStep::Renew, &[]).is_none() {
                store.table_locks().state.lock().sets.entry(id).and_modify(|set| set.is_lost = true);
            }
            ControlFlow::Continue(())
        };
        self.renewal = Some(Renewal::start(renew, move || drop(broadcast(&*releasing, id, LockStep::Release, &[])))?);
        Ok(())
    }

    /// Releases the locks, and fails if they were lost. Returns the coordinators that did not answer.
    pub fn release(self) -> Result<Vec<String>> {
        let was_held = self.store.table_locks().serve(self.id, LockStep::Release, &[]);
        broadcast(&*self.store, self.id, LockStep::Release, &[]).filter(|_| was_held).ok_or_else(lost)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.store.table_locks().serve(self.id, LockStep::Release, &[]);
        drop(self.renewal.take());
    }
}
