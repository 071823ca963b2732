//! The locks of `GET_LOCK`. Every coordinator has a copy of each.
//!
//! A lock is granted if a majority of the coordinators accept it and none refuses. The same request renews it, and restores it on a
//! coordinator that has restarted. The holder's session is ended before the copies of the majority expire.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use stoa_admin::{LockScope, LockStep, TableLock};
use stoa_exec::CancelToken;
use stoa_replication::internal::Periods;

use super::SessionId;
use super::lease::random;
use super::renewal::{Renewal, Round, Validity};
use super::waiters::{Waiters, back_off};
use crate::sessions::report::Lock;
use crate::{Activity, Error, Result, Store};

/// A lock expires after this time without a renewal. All coordinators must agree on it.
const LEASE_TIME: Duration = Periods::DEFAULT.table_lease;
/// Simultaneous requests on two coordinators refuse each other. They are repeated so often even after their timeout.
const MAX_COLLISIONS: u32 = 16;

/// The named locks that this process knows.
#[derive(Default)]
pub(crate) struct NamedLocks {
    grants: Mutex<BTreeMap<String, Grant>>,
    waiters: Waiters,
}

struct Grant {
    /// The upper half is the connection id of the holder.
    id: u64,
    holder: Holder,
}

#[derive(Clone, Copy)]
pub(super) enum Holder {
    Local(SessionId),
    /// A session of another coordinator, with the time of the last renewal.
    Remote(Instant),
}

impl NamedLocks {
    fn unexpired(&self) -> MutexGuard<'_, BTreeMap<String, Grant>> {
        let (mut all, now) = (self.grants.lock(), Instant::now());
        all.retain(|_, grant| !matches!(grant.holder, Holder::Remote(renewed) if now >= renewed + LEASE_TIME));
        all
    }

    pub(super) fn grant(&self, name: &str, id: u64, holder: Holder) -> bool {
        let mut all = self.unexpired();
        let is_granted = all.get(name).is_none_or(|grant| grant.id == id);
        if is_granted {
            all.insert(name.to_owned(), Grant { id, holder });
        }
        is_granted
    }

    pub(super) fn remove(&self, name: &str, id: u64) -> bool {
        let mut all = self.unexpired();
        all.get(name).is_some_and(|grant| grant.id == id) && all.remove(name).inspect(|_| self.waiters.wake_all()).is_some()
    }

    /// The locks of the sessions of this process.
    pub(super) fn local(&self) -> BTreeSet<(SessionId, Lock)> {
        let own = |(name, grant): (&String, &Grant)| match grant.holder {
            Holder::Local(session) => Some((session, Lock::named(name))),
            Holder::Remote(_) => None,
        };
        self.grants.lock().iter().filter_map(own).collect()
    }

    /// The connection that holds a lock.
    pub fn holder(&self, name: &str) -> Option<u32> {
        self.unexpired().get(name).map(|grant| (grant.id >> 32) as u32)
    }
}

#[derive(Clone)]
struct Request {
    store: Arc<dyn Store>,
    name: String,
    id: u64,
}

impl Request {
    fn local(&self) -> &NamedLocks {
        &self.store.table_locks().names
    }

    fn send(&self, step: LockStep) -> Vec<Option<bool>> {
        let lock = TableLock { scope: LockScope { database: String::new(), table: self.name.clone() }, exclusive: true };
        let replies = self.store.deployment().request_table_locks(self.id, step, &[lock]);
        replies.into_iter().map(|(_, reply)| reply).collect()
    }

    /// Whether the lock was taken; `None` if it is free here, but another coordinator refused.
    fn attempt(&self, session: SessionId) -> Result<Option<bool>> {
        if !self.local().grant(&self.name, self.id, Holder::Local(session)) {
            return Ok(Some(false));
        }
        let replies = self.send(LockStep::AcquireName);
        let is_refused = replies.contains(&Some(false));
        if !is_refused && Round::of(&replies) != Round::Unconfirmed {
            return Ok(Some(true));
        }
        self.local().remove(&self.name, self.id);
        self.send(LockStep::ReleaseName);
        if is_refused {
            Ok(None)
        } else {
            Err(Error::Invalid("GET_LOCK requires a majority of the coordinators, at feature level 1".into()))
        }
    }
}

/// Holds a named lock until it is dropped.
pub(crate) struct NameLease {
    request: Request,
    renewal: Option<Renewal>,
}

impl NameLease {
    /// Waits for a lock; `None` after the timeout.
    pub fn acquire(
        store: &Arc<dyn Store>,
        session: &Arc<Activity>,
        name: &str,
        connection: u32,
        timeout: Duration,
        cancel: &CancelToken,
    ) -> Result<Option<NameLease>> {
        let request =
            Request { store: store.clone(), name: name.to_owned(), id: (u64::from(connection) << 32) | (random() >> 32) };
        let (began, mut collisions) = (Instant::now(), 0);
        let mut asked = began;
        let attempt = || loop {
            asked = Instant::now();
            match request.attempt(session.key())? {
                Some(is_taken) => return Ok(is_taken.then_some(())),
                None if collisions >= MAX_COLLISIONS && began.elapsed() >= timeout => return Ok(None),
                None => back_off(began, cancel)?,
            }
            collisions += 1;
        };
        if request.local().waiters.wait(timeout, cancel, attempt)?.is_none() {
            return Ok(None);
        }
        let mut lease = NameLease { request: request.clone(), renewal: None };
        if store.deployment().has_leaves() {
            let releasing = request.clone();
            let round = if store.deployment().has_other_coordinators() { Round::Confirmed } else { Round::Alone };
            let validity = Validity::new(session, LEASE_TIME, asked, round);
            let renew = move || Round::of(&request.send(LockStep::AcquireName));
            lease.renewal = Some(Renewal::start(validity, renew, move || drop(releasing.send(LockStep::ReleaseName)))?);
        }
        Ok(Some(lease))
    }

    /// Unlike a drop, waits for the other coordinators.
    pub fn release(mut self) {
        if let Some(renewal) = self.renewal.take() {
            renewal.finish();
        }
    }
}

impl Drop for NameLease {
    fn drop(&mut self) {
        self.request.local().remove(&self.request.name, self.request.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_has_one_holder_until_it_expires() {
        let (all, now) = (NamedLocks::default(), Instant::now());
        assert!(all.grant("a", 7 << 32, Holder::Remote(now)) && !all.grant("a", 1, Holder::Local(1)) && !all.remove("a", 1));
        assert_eq!(all.holder("a"), Some(7));
        assert!(all.grant("a", 7 << 32, Holder::Remote(now - LEASE_TIME)) && all.grant("a", 1, Holder::Local(1)));
    }
}
