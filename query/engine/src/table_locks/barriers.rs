//! The DDL barriers that are raised in one process, and the transactions and loads that they wait for.
//!
//! A transaction fails if it uses a table that was altered after its snapshot, unless the change carries over. So a barrier waits for the
//! transactions that have used its tables, and for the young ones and the writers of their database, which may be about to. Meanwhile it
//! holds back new transactions of that database and new writes to the tables.
//!
//! Correctness does not depend on barriers, since storage refuses rows of another definition. They can therefore simply expire.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_admin::LockScope;
use stoa_admin::internal::BarrierRequest;
use stoa_exec::CancelToken;

use super::{Intent, SessionId, State, TableLocks};
use crate::Result;

/// A barrier is lifted this long after its last request, in case its coordinator has failed.
pub(crate) const LIFETIME: Duration = Duration::from_secs(2);
/// How often a session that is held back checks for that.
const EXPIRY_CHECK: Duration = Duration::from_millis(50);
/// Older transactions are waited for only if they have written, or used one of the tables.
const YOUNG: Duration = Duration::from_millis(500);

pub(super) struct Raised {
    tables: Vec<LockScope>,
    /// It waits for no transaction of this process, so it can also hold back the writes of open ones.
    is_drained: bool,
    renewed: Instant,
}

/// What barriers know about an open transaction or load.
pub(super) struct Usage {
    session: SessionId,
    /// All tables of the database in which a transaction began; `None` for a load.
    database: Option<LockScope>,
    began: Instant,
    tables: Mutex<Vec<LockScope>>,
    /// When a statement or batch last began or ended.
    active: Mutex<Instant>,
    is_writing: AtomicBool,
}

/// Makes barriers wait for a transaction or load until it is dropped.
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
    fn is_active(&self, request: &BarrierRequest) -> bool {
        self.is_writing.load(Ordering::Relaxed) || self.active.lock().elapsed() < request.max_idle
    }
}

impl State {
    /// The sessions of the transactions, loads and running writes that a barrier waits for, and when each began.
    fn obstacles(&self, request: &BarrierRequest) -> Vec<(SessionId, Instant)> {
        let is_on_tables = |intent: &&Intent| overlap(&intent.scopes, &request.tables);
        let session = |intent: &Intent| intent.session;
        let writers = BTreeSet::from_iter(self.intents.values().filter(|intent| !intent.is_running).map(session));
        let writers_of_tables = BTreeSet::from_iter(self.intents.values().filter(is_on_tables).map(session));
        let delays = |usage: &Usage| {
            let (has_used, age) = (overlap(&usage.tables.lock(), &request.tables), usage.began.elapsed());
            let Some(database) = &usage.database else { return has_used };
            let may_use =
                (age < YOUNG || writers.contains(&usage.session)) && overlap(std::slice::from_ref(database), &request.tables);
            writers_of_tables.contains(&usage.session) || (has_used || may_use) && age <= request.max_age
        };
        let (active, idle): (Vec<_>, Vec<_>) = self.transactions.values().partition(|usage| usage.is_active(request));
        // The statement of an idle load waits for its client.
        let stalled = BTreeSet::from_iter(idle.iter().filter(|usage| usage.database.is_none()).map(|usage| usage.session));
        let writes =
            self.intents.values().filter(is_on_tables).filter(|intent| intent.is_running && !stalled.contains(&intent.session));
        let transactions = active.into_iter().filter(|usage| delays(usage)).map(|usage| (usage.session, usage.began));
        transactions.chain(writes.filter_map(|intent| Some((intent.session, intent.writes_since?)))).collect()
    }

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
        let others = state.obstacles(request).into_iter().filter(|(session, _)| Some(*session) != owner);
        let oldest = others.map(|(_, began)| began.elapsed()).max();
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
        Ok(self.register(&mut state, session, Some(database)))
    }

    /// Registers a load that has the definition of its table.
    pub(crate) fn register_load(self: &Arc<Self>, session: SessionId, table: Option<LockScope>) -> Admission {
        let admission = self.register(&mut self.state.lock(), session, None);
        admission.note_tables(table);
        admission
    }

    fn register(self: &Arc<Self>, state: &mut State, session: SessionId, database: Option<LockScope>) -> Admission {
        let (began, (tables, is_writing)) = (Instant::now(), Default::default());
        let usage = Arc::new(Usage { session, database, began, tables, active: Mutex::new(began), is_writing });
        state.last_id += 1;
        let id = state.last_id;
        state.transactions.insert(id, usage.clone());
        Admission { all: self.clone(), id, usage }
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
    fn only_readers_and_idle_loads_give_way() {
        let (all, impatient) =
            (Arc::<TableLocks>::default(), BarrierRequest { max_age: Duration::ZERO, holds: false, ..raise() });
        let open = all.admit(1, "d", CancelToken::default).unwrap();
        open.note_tables([scope("t")]);
        assert!(all.serve_barrier(&impatient).is_none());
        let intent = write(&all, 1, "t").unwrap().suspended();
        assert!(all.serve_barrier(&impatient).is_some());
        drop((open, intent));
        let load = all.register_load(2, Some(scope("t")));
        assert!(all.serve_barrier(&impatient).is_some());
        let _statement = write(&all, 2, "t").unwrap();
        *load.usage.active.lock() -= MINUTE;
        assert!(all.serve_barrier(&impatient).is_none());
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
