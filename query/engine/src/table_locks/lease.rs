//! A session's set of table locks, in its own process and on all other coordinators.
//!
//! A coordinator that does not answer is skipped, so that one failed node does not stop dumps and restores. The session is ended
//! if a coordinator answers that it does not have the locks, or if the lease runs out because a majority has become unreachable.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_admin::{LockStep, TableLock};
use stoa_exec::CancelToken;
use stoa_replication::internal::Periods;

use super::lost;
use super::renewal::{Renewal, Round, Validity};
use super::waiters::back_off;
use crate::{Activity, Result, Store};

/// Holds the locks until it is dropped.
pub(crate) struct Lease {
    store: Arc<dyn Store>,
    id: u64,
    renewal: Option<Renewal>,
}

pub(crate) fn random() -> u64 {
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
        session: &Arc<Activity>,
        locks: &[TableLock],
        timeout: Duration,
        cancel: &CancelToken,
    ) -> Result<(Lease, Vec<String>)> {
        let (id, began) = (random(), Instant::now());
        let mut lease = Lease { store: store.clone(), id, renewal: None };
        let local = |step| store.table_locks().apply(Some(session.key()), id, step, locks);
        let mut asked = began;
        let acquired = store.table_locks().wait(timeout, cancel, || {
            asked = Instant::now();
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
            let round = if store.deployment().has_other_coordinators() { Round::Confirmed } else { Round::Alone };
            lease.start_renewal(Validity::new(session, Periods::current().table_lease, asked, round), skipped.clone())?;
        }
        Ok((lease, skipped))
    }

    fn start_renewal(&mut self, validity: Validity, skipped: Vec<String>) -> Result<()> {
        let (store, releasing, id) = (self.store.clone(), self.store.clone(), self.id);
        let renew = move || {
            let all = store.deployment().request_table_locks(id, LockStep::Renew, &[]);
            let replies: Vec<_> = all.iter().map(|(_, reply)| *reply).collect();
            match Round::of(&replies) {
                _ if replies.contains(&Some(false)) => Round::Refused,
                // The session was warned that its locks do not cover these.
                Round::Unconfirmed if all.iter().all(|(address, reply)| reply.is_some() || skipped.contains(address)) => {
                    Round::Confirmed
                }
                round => round,
            }
        };
        self.renewal = Some(Renewal::start(validity, renew, move || drop(broadcast(&*releasing, id, LockStep::Release, &[])))?);
        Ok(())
    }

    /// Releases the locks, and fails if they were lost. Returns the coordinators that did not answer.
    pub fn release(mut self) -> Result<Vec<String>> {
        // A renewal that overlaps the release is refused.
        self.renewal.iter_mut().for_each(Renewal::disarm);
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
