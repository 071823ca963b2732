//! The DDL barriers that are raised in one process, and the transactions that they wait for.
//!
//! A transaction fails if it uses a table that was altered after its snapshot. So a barrier waits for the transactions that have used its
//! tables, and for the young ones of their database, which may be about to. Meanwhile it holds back new transactions of that database and
//! new writes to the tables.
//!
//! Correctness does not depend on barriers, since storage refuses rows of another definition. They can therefore simply expire.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_admin::LockScope;
use stoa_admin::internal::BarrierRequest;
use stoa_exec::CancelToken;

use super::{SessionId, State, TableLocks};
use crate::Result;

/// A barrier is lifted this long after its last request. A statement that takes longer has locked its tables.
const LIFETIME: Duration = Duration::from_secs(2);
/// How often a session that is held back checks for that.
const EXPIRY_CHECK: Duration = Duration::from_millis(50);
/// Older transactions are waited for only if they have used one of the tables.
const YOUNG: Duration = Duration::from_millis(500);

pub(super) struct Raised {
    tables: Vec<LockScope>,
    /// It waits for no transaction of this process, so it can also hold back the writes of open ones.
    is_drained: bool,
    renewed: Instant,
}

/// What barriers know about an open transaction.
pub(super) struct Usage {
    session: SessionId,
    /// All tables of the database in which it began.
    database: LockScope,
    began: Instant,
    tables: Mutex<Vec<LockScope>>,
    /// When a statement last began or ended.
    active: Mutex<Instant>,
    is_writing: AtomicBool,
}

/// Makes barriers wait for a transaction until it is dropped.
pub(crate) struct Admission {
    all: Arc<TableLocks>,
    id: u64,
    usage: Arc<Usage>,
}

impl Admission {
    pub fn note_tables(&self, scopes: impl IntoIterator<Item = LockScope>) {
        let mut tables = self.usage.tables.lock();
        for scope in scopes {
            if !tables.contains(&scope) {
                tables.push(scope);
            }
        }
    }

    /// Notes the start or end of a statement. A running query counts as idle, since its client may have stopped fetching.
    pub fn note_activity(&self, is_writing: bool) {
        *self.usage.active.lock() = Instant::now();
        self.usage.is_writing.store(is_writing, Ordering::Relaxed);
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.all.state.lock().transactions.remove(&self.id);
    }
}

fn overlap(some: &[LockScope], others: &[LockScope]) -> bool {
    some.iter().any(|scope| others.iter().any(|other| scope.overlaps(other)))
}

impl Usage {
    fn delays(&self, request: &BarrierRequest) -> bool {
        let is_active = self.is_writing.load(Ordering::Relaxed) || self.active.lock().elapsed() < request.max_idle;
        let may_use = self.began.elapsed() < YOUNG && overlap(std::slice::from_ref(&self.database), &request.tables);
        is_active && (may_use || overlap(&self.tables.lock(), &request.tables))
    }
}

impl State {
    /// Whether a barrier on these tables holds a session back. It lets those pass that it may be waiting for, and its own.
    pub(super) fn is_held_back(&self, session: SessionId, scopes: &[LockScope]) -> bool {
        let passes = |barrier: &Raised| {
            self.intents.values().any(|intent| intent.session == session && overlap(&intent.scopes, &barrier.tables))
                || !barrier.is_drained && self.transactions.values().any(|usage| usage.session == session)
        };
        let mut raised = self.barriers.values().filter(|barrier| barrier.renewed.elapsed() < LIFETIME);
        raised.any(|barrier| overlap(scopes, &barrier.tables) && !passes(barrier))
    }
}

impl TableLocks {
    /// Applies the request of another coordinator.
    #[doc(hidden)]
    pub fn serve_barrier(&self, request: &BarrierRequest) -> Option<Duration> {
        self.apply_barrier(None, request)
    }

    /// Raises or lifts a barrier. Returns the age of the oldest transaction or write in its way, other than those of `owner`.
    pub(crate) fn apply_barrier(&self, owner: Option<SessionId>, request: &BarrierRequest) -> Option<Duration> {
        let mut state = self.state.lock();
        let transactions = state.transactions.values().filter(|usage| usage.delays(request));
        let writes = state.intents.values().filter(|intent| intent.is_running && overlap(&intent.scopes, &request.tables));
        let oldest = transactions
            .map(|usage| (usage.session, usage.began))
            .chain(writes.filter_map(|intent| Some((intent.session, intent.writes_since?))))
            .filter(|(session, _)| Some(*session) != owner)
            .map(|(_, began)| began.elapsed())
            .filter(|age| *age <= request.max_age)
            .max();
        state.barriers.retain(|_, barrier| barrier.renewed.elapsed() < LIFETIME);
        if request.holds {
            let raised = Raised { tables: request.tables.clone(), is_drained: oldest.is_none(), renewed: Instant::now() };
            state.barriers.insert(request.id, raised);
        } else if state.barriers.remove(&request.id).is_some() {
            self.waiters.wake_all();
        }
        oldest
    }

    /// Waits while a barrier holds a session back. Lock timeouts do not apply, because the wait is short.
    pub(crate) fn pass_barriers(&self, session: SessionId, scopes: &[LockScope], cancel: &CancelToken) -> Result<()> {
        let is_free = || !self.state.lock().is_held_back(session, scopes);
        while !is_free() {
            self.waiters.wait(EXPIRY_CHECK, cancel, || Ok(is_free().then_some(())))?;
        }
        Ok(())
    }

    /// Registers a transaction that is about to begin, as soon as no barrier in its database holds it back.
    pub(crate) fn admit(
        self: &Arc<Self>,
        session: SessionId,
        database: &str,
        cancel: impl Fn() -> CancelToken,
    ) -> Result<Admission> {
        let database = LockScope { database: database.to_lowercase(), table: String::new() };
        let mut state = self.state.lock();
        while state.is_held_back(session, std::slice::from_ref(&database)) {
            drop(state);
            self.pass_barriers(session, std::slice::from_ref(&database), &cancel())?;
            state = self.state.lock();
        }
        let (began, (tables, is_writing)) = (Instant::now(), Default::default());
        let usage = Arc::new(Usage { session, database, began, tables, active: Mutex::new(began), is_writing });
        state.last_id += 1;
        let id = state.last_id;
        state.transactions.insert(id, usage.clone());
        Ok(Admission { all: self.clone(), id, usage })
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{scope, write};
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn raise() -> BarrierRequest {
        BarrierRequest { id: 7, tables: vec![scope("t")], holds: true, max_idle: MINUTE, max_age: Duration::MAX }
    }

    #[test]
    fn a_barrier_lets_open_transactions_finish() {
        let all = Arc::<TableLocks>::default();
        let open = all.admit(1, "d", CancelToken::default).unwrap();
        open.note_tables([scope("t")]);
        assert!(all.serve_barrier(&raise()).is_some());
        assert!(write(&all, 1, "t").is_some() && write(&all, 2, "t").is_none() && write(&all, 2, "u").is_some());
        drop(open);
        assert!(all.serve_barrier(&raise()).is_none() && write(&all, 1, "t").is_none());
        all.state.lock().barriers.get_mut(&7).unwrap().renewed -= LIFETIME;
        assert!(write(&all, 1, "t").is_some());
    }

    #[test]
    fn a_barrier_ignores_idle_transactions_ddl_and_its_own_session() {
        let all = Arc::<TableLocks>::default();
        let idle = all.admit(1, "d", CancelToken::default).unwrap();
        idle.note_tables([scope("t")]);
        *idle.usage.active.lock() -= MINUTE;
        let _intents = [write(&all, 2, "t").unwrap().of_ddl(), write(&all, 3, "t").unwrap()];
        assert!(all.apply_barrier(Some(3), &raise()).is_none() && all.serve_barrier(&raise()).is_some());
    }
}
