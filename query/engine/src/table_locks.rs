//! The locks of LOCK TABLES and FLUSH TABLES WITH READ LOCK in one process, and the writes that they wait for.
//!
//! A write registers an *intent* in its own process only. A lock is taken on every coordinator ([`lease`]), so writes send no messages.
//!
//! - A set of locks is granted as a whole, so two sets cannot deadlock.
//! - A pending set holds back only sessions without intents and locks. It may be waiting for the others.
//! - As in MySQL, a table lock waits for transactions, and the global lock only for running statements and commits.

mod barriers;
mod lease;
mod names;
mod renewal;
mod waiters;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use stoa_admin::{LockScope, LockStep, TableLock};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_replication::internal::Periods;

use crate::sessions::report::{Lock, LockKind};
use crate::{Error, Result};
pub(crate) use barriers::{Admission, LIFETIME as BARRIER_LIFETIME};
pub(crate) use lease::{Lease, random};
pub(crate) use names::NameLease;
use waiters::Waiters;

/// Identifies a session of this process.
pub(crate) type SessionId = usize;

/// See the module.
#[derive(Default)]
pub struct TableLocks {
    state: Mutex<State>,
    /// Lets queries skip the mutex while there are no locks.
    in_use: AtomicBool,
    waiters: Waiters,
    pub(crate) names: names::NamedLocks,
}

#[derive(Default)]
struct State {
    sets: BTreeMap<u64, LockSet>,
    intents: BTreeMap<u64, Intent>,
    barriers: BTreeMap<u64, barriers::Raised>,
    transactions: BTreeMap<u64, Arc<barriers::Usage>>,
    last_id: u64,
}

struct LockSet {
    /// `None` for a session on another coordinator.
    session: Option<SessionId>,
    locks: Vec<TableLock>,
    is_granted: bool,
    renewed: Instant,
}

struct Intent {
    session: SessionId,
    scopes: Arc<[LockScope]>,
    is_running: bool,
    /// `None` for DDL.
    writes_since: Option<Instant>,
}

/// Keeps conflicting locks from being granted until it is dropped.
pub(crate) struct WriteIntent {
    all: Arc<TableLocks>,
    id: u64,
    pub scopes: Arc<[LockScope]>,
}

impl WriteIntent {
    /// Turns it into the intent of an open transaction.
    pub fn suspended(self) -> WriteIntent {
        self.relax(|state| state.intents.get_mut(&self.id).into_iter().for_each(|intent| intent.is_running = false));
        self
    }

    /// Turns it into the intent of a DDL statement, which barriers ignore: it may be waiting for the names that their statement holds.
    pub fn of_ddl(self) -> WriteIntent {
        self.relax(|state| state.intents.get_mut(&self.id).into_iter().for_each(|intent| intent.writes_since = None));
        self
    }

    /// Weakens it, and wakes the waiters if a pending lock may have waited for that.
    fn relax(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.all.state.lock();
        change(&mut state);
        if state.sets.values().any(|set| !set.is_granted && self.scopes.iter().any(|scope| set.covering(scope).next().is_some()))
        {
            self.all.waiters.wake_all();
        }
    }
}

impl Drop for WriteIntent {
    fn drop(&mut self) {
        self.relax(|state| drop(state.intents.remove(&self.id)));
    }
}

impl LockSet {
    fn covering<'a>(&'a self, scope: &'a LockScope) -> impl Iterator<Item = &'a TableLock> {
        self.locks.iter().filter(move |lock| lock.scope.overlaps(scope))
    }
}

impl State {
    fn can_grant(&self, session: Option<SessionId>, lock: &TableLock) -> bool {
        let mut sets = self.sets.values().filter(|set| set.is_granted);
        let mut intents = self.intents.values().filter(|intent| intent.is_running || !lock.scope.is_global());
        !sets.any(|set| set.covering(&lock.scope).any(|held| held.exclusive || lock.exclusive))
            && !intents
                .any(|intent| Some(intent.session) != session && intent.scopes.iter().any(|scope| scope.overlaps(&lock.scope)))
    }

    fn sets_of(&self, session: SessionId) -> impl Iterator<Item = &LockSet> {
        self.sets.values().filter(move |set| set.session == Some(session))
    }

    fn can_write(&self, session: SessionId, scope: &LockScope) -> Result<bool> {
        if self.sets_of(session).flat_map(|set| set.covering(scope)).map(|lock| lock.exclusive).max() == Some(false) {
            return Err(read_locked(scope));
        }
        let is_new = || self.sets_of(session).next().is_none() && self.intents.values().all(|intent| intent.session != session);
        let mut others = self.sets.values().filter(|set| set.session != Some(session));
        Ok(!others.any(|set| set.covering(scope).next().is_some() && (set.is_granted || is_new())))
    }
}

impl TableLocks {
    /// Applies the request of another coordinator. Returns whether the locks are granted, or were until their release.
    pub fn serve(&self, id: u64, step: LockStep, locks: &[TableLock]) -> bool {
        self.apply(None, id, step, locks)
    }

    fn apply(&self, session: Option<SessionId>, id: u64, step: LockStep, locks: &[TableLock]) -> bool {
        let mut state = self.unexpired();
        let known = state.sets.remove(&id);
        if known.as_ref().is_some_and(|set| step == LockStep::Release || set.is_granted && step != LockStep::Renew) {
            self.waiters.wake_all();
        }
        let set = match (step, known) {
            (LockStep::Release, set) => return set.is_some_and(|set| set.is_granted),
            (LockStep::AcquireName, _) => {
                return locks.iter().all(|lock| self.names.grant(&lock.scope.table, id, names::Holder::Remote(Instant::now())));
            }
            (LockStep::ReleaseName, _) => return locks.iter().all(|lock| self.names.remove(&lock.scope.table, id)),
            (LockStep::Renew, None) => return false,
            (LockStep::Renew, Some(set)) => LockSet { renewed: Instant::now(), ..set },
            (LockStep::Queue | LockStep::Acquire, _) => {
                let is_granted = step == LockStep::Acquire && locks.iter().all(|lock| state.can_grant(session, lock));
                LockSet { session, locks: locks.to_vec(), is_granted, renewed: Instant::now() }
            }
        };
        self.in_use.store(true, Ordering::Release);
        state.sets.entry(id).or_insert(set).is_granted
    }

    fn unexpired(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        if self.is_in_use() {
            state.sets.retain(|_, set| set.session.is_some() || set.renewed.elapsed() < Periods::current().table_lease);
            self.in_use.store(!state.sets.is_empty(), Ordering::Release);
        }
        state
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.in_use.load(Ordering::Acquire)
    }

    /// Repeats an attempt whenever a lock or an intent in its way may be gone, until it yields a value.
    pub(crate) fn wait<T>(
        &self,
        timeout: Duration,
        cancel: &CancelToken,
        attempt: impl FnMut() -> Result<Option<T>>,
    ) -> Result<T> {
        self.waiters.wait(timeout, cancel, attempt)?.ok_or_else(|| {
            let message =
                format!("lock wait timeout exceeded after {timeout:?}: another session has locked or is changing the table");
            Error::Known(Cause::LockTimeout, message)
        })
    }

    /// Registers a write; `None` if it must wait.
    pub(crate) fn try_write(self: &Arc<Self>, session: SessionId, scopes: &Arc<[LockScope]>) -> Result<Option<WriteIntent>> {
        let mut state = self.unexpired();
        if state.is_held_back(session, scopes) {
            return Ok(None);
        }
        for scope in scopes.iter() {
            if !state.can_write(session, scope)? {
                return Ok(None);
            }
        }
        state.last_id += 1;
        let id = state.last_id;
        state
            .intents
            .insert(id, Intent { session, scopes: scopes.clone(), is_running: true, writes_since: Some(Instant::now()) });
        Ok(Some(WriteIntent { all: self.clone(), id, scopes: scopes.clone() }))
    }

    /// Whether no other session has a WRITE lock on these tables.
    pub(crate) fn can_read(&self, session: SessionId, scopes: &[LockScope]) -> bool {
        let state = self.unexpired();
        let mut others = state.sets.values().filter(|set| set.is_granted && set.session != Some(session));
        !others.any(|set| scopes.iter().any(|scope| set.covering(scope).any(|lock| lock.exclusive)))
    }

    /// The locks and intents that the sessions of this process hold.
    pub(crate) fn by_session(&self) -> BTreeMap<SessionId, Vec<Lock>> {
        let (mut held, state) = (self.names.local(), self.state.lock());
        for set in state.sets.values().filter(|set| set.is_granted) {
            held.extend(set.locks.iter().filter_map(|lock| Some((set.session?, Lock::of_table(lock)))));
        }
        for intent in state.intents.values() {
            held.extend(intent.scopes.iter().map(|scope| (intent.session, Lock::new(LockKind::WriteIntent, scope))));
        }
        let mut all = BTreeMap::<_, Vec<_>>::new();
        held.into_iter().for_each(|(session, lock)| all.entry(session).or_default().push(lock));
        all
    }
}

fn lost() -> Error {
    let why = "a coordinator joined, restarted or was unreachable, so other sessions may have written";
    Error::Invalid(format!("the table locks of this session were lost: {why}"))
}

pub(crate) fn read_locked(scope: &LockScope) -> Error {
    Error::Known(Cause::ReadLocked, format!("Table '{}' was locked with a READ lock and can't be updated", scope.table))
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn scope(table: &str) -> LockScope {
        LockScope { database: "d".into(), table: table.into() }
    }

    pub(super) fn write(all: &Arc<TableLocks>, session: SessionId, table: &str) -> Option<WriteIntent> {
        all.try_write(session, &Arc::from([scope(table)])).unwrap()
    }

    #[test]
    fn a_pending_lock_lets_open_transactions_finish() {
        let (all, locks) = (Arc::<TableLocks>::default(), [TableLock { scope: scope("t"), exclusive: false }]);
        let open = write(&all, 1, "t").unwrap().suspended();
        assert!(!all.serve(7, LockStep::Acquire, &locks));
        assert!(write(&all, 1, "t").is_some() && write(&all, 2, "t").is_none() && write(&all, 2, "u").is_some());
        drop(open);
        assert!(all.serve(7, LockStep::Acquire, &locks) && all.serve(8, LockStep::Acquire, &locks));
        assert!(!all.serve(9, LockStep::Acquire, &[TableLock { scope: scope("t"), exclusive: true }]));
    }

    #[test]
    fn the_locks_of_a_silent_coordinator_expire() {
        let all = Arc::<TableLocks>::default();
        assert!(all.serve(7, LockStep::Acquire, &[TableLock::default()]) && all.serve(7, LockStep::Renew, &[]));
        assert!(write(&all, 1, "t").is_none());
        all.state.lock().sets.get_mut(&7).unwrap().renewed -= Periods::current().table_lease;
        assert!(write(&all, 1, "t").is_some() && !all.serve(7, LockStep::Renew, &[]) && !all.is_in_use());
    }
}
