//! Admission control: how many queries run at once, how many wait, and which are rejected.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{Node, Plan, Query};

use crate::context::resource_pool::{PoolSlot, Turn};
use crate::scheduler::internal::release_permits;
use crate::{CancelToken, Error, MemoryBudget, PoolLimits, QueryContext, Relay, ResourcePool, Result, ResultSink};

/// How often a waiting query checks for cancellation and free memory.
const POLL: Duration = Duration::from_millis(20);
/// Above this number, unused resource pools are forgotten.
const CACHED_POOLS: usize = 256;
/// An operator is large if it is estimated to produce more rows.
const SMALL_ROWS: f64 = 65_536.0;
/// What a large aggregation, sort or join needs even if it spills. A burst of them would all be admitted while memory is still free.
const WORKING_MEMORY: usize = 64 << 20;
/// What a query over local tables uses without reserving it: batches in flight, small operator states and its threads' heaps.
const QUERY_OVERHEAD: usize = 12 << 20;
/// Estimates never hold back this many queries, so that a single long one does not block a node.
const MIN_CONCURRENCY: usize = 2;
/// How often a query runs again after others took its memory.
const RETRIES: usize = 2;
/// How long it first waits for the memory of queries that are sending their results.
const DRAIN: Duration = Duration::from_secs(1);

fn any_operator(query: &Query, test: impl Fn(&Plan) -> bool) -> bool {
    let mut found = false;
    for plan in query.plans() {
        plan.walk(&mut |plan| found |= test(plan));
    }
    found
}

fn is_memory_intensive(plan: &Plan) -> bool {
    match &plan.node {
        Node::Aggregate(aggregate) if aggregate.calls.iter().any(|(_, call)| call.distinct) => aggregate.input.rows > SMALL_ROWS,
        Node::Aggregate(_) | Node::Sort { .. } | Node::Window(_) => plan.rows > SMALL_ROWS,
        Node::AsofJoin(join) => join.right.rows > SMALL_ROWS,
        Node::Join(_) => plan.inputs().into_iter().all(|input| input.rows > SMALL_ROWS),
        _ => false,
    }
}

/// Whether a query is small. Admission takes over the others from the limit of their port, and those like `SELECT SLEEP(1)` need none.
fn is_small_or_released(query: &Query) -> bool {
    let is_small = Admission::is_small(query);
    let may_sleep = || query.scans().is_empty() && any_operator(query, |plan| plan.expressions().into_iter().any(is_volatile));
    if !is_small || may_sleep() {
        release_permits();
    }
    is_small
}

/// Limits of a node's queries.
#[derive(Clone, Copy, Debug)]
pub struct AdmissionLimits {
    /// Queries that run at once.
    pub running: usize,
    /// Maximum number of waiting queries; further ones are rejected.
    pub waiting: usize,
    /// How long a query waits before it is rejected.
    pub queue_timeout: Duration,
}

/// Admits queries in the order of their arrival: as many as may run at once, and the next one only while the node has memory left.
#[derive(Debug)]
pub struct Admission {
    /// Taken after `state`.
    limits: Mutex<AdmissionLimits>,
    memory: Arc<MemoryBudget>,
    /// The bytes that the percentages of resource pools refer to.
    pool_memory: AtomicUsize,
    /// The limit of `memory`, and `pool_memory`, at the start.
    initial_memory: (usize, usize),
    /// Replaces the limit per query that callers name, unless it is 0.
    query_limit: AtomicUsize,
    pools: Mutex<BTreeMap<String, Arc<ResourcePool>>>,
    /// The queue of memory-intensive queries.
    intensive: ResourcePool,
    state: Mutex<AdmissionQueue>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct AdmissionQueue {
    running: usize,
    /// The overhead of all permits, including those that wait for a client.
    overhead: usize,
    waiting: VecDeque<u64>,
    last: u64,
    closed: bool,
}

/// The right of a query to run; dropped, the next one may.
#[derive(Debug)]
pub struct AdmissionPermit {
    admission: Arc<Admission>,
    overhead: usize,
    /// Steps of the query that wait for others.
    waiting: Mutex<usize>,
    /// Calls of [`AdmissionPermit::hold_while`] in progress; `None` before the first.
    calls: Mutex<Option<usize>>,
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        let mut state = self.admission.state.lock();
        state.running -= usize::from(*self.waiting.get_mut() == 0);
        state.overhead -= self.overhead;
        self.admission.publish_overhead(&state);
        drop(state);
        self.admission.changed.notify_all();
    }
}

impl AdmissionPermit {
    fn new(admission: &Arc<Admission>, state: &mut AdmissionQueue, overhead: usize) -> AdmissionPermit {
        state.running += 1;
        state.overhead += overhead;
        admission.publish_overhead(state);
        AdmissionPermit { admission: admission.clone(), overhead, waiting: Mutex::default(), calls: Mutex::default() }
    }

    /// Runs what waits for other nodes or the client, and counts as not running meanwhile: another query may be admitted. Afterwards
    /// one more than the limit may run, until one ends. Several steps of a query may do so at once.
    pub fn release_while<T>(&self, wait: impl FnOnce() -> T) -> T {
        self.release();
        let _back = Returned(self);
        wait()
    }

    /// Runs a part of the query. After and between such parts it waits for its caller, and counts as not running.
    pub fn hold_while<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut calls = self.calls.lock();
        if *calls == Some(0) {
            drop(Returned(self));
        }
        *calls.get_or_insert(0) += 1;
        let done = MutexGuard::unlocked(&mut calls, work);
        *calls = calls.map(|calls| calls - 1);
        if *calls == Some(0) {
            self.release();
        }
        done
    }

    fn release(&self) {
        self.step(|waiting, running| {
            *running -= usize::from(*waiting == 0);
            *waiting += 1;
        });
        self.admission.changed.notify_all();
    }

    fn step(&self, change: impl FnOnce(&mut usize, &mut usize)) {
        change(&mut self.waiting.lock(), &mut self.admission.state.lock().running);
    }
}

/// Dropped, a query counts as running again.
struct Returned<'a>(&'a AdmissionPermit);

impl Drop for Returned<'_> {
    fn drop(&mut self) {
        self.0.step(|waiting, running| {
            *waiting -= 1;
            *running += usize::from(*waiting == 0);
        });
    }
}

impl Admission {
    /// Admission to a node whose queries share `memory`.
    #[must_use]
    pub fn new(limits: AdmissionLimits, memory: Arc<MemoryBudget>) -> Arc<Admission> {
        let pool_memory = memory.limit();
        Admission::with_pool_memory(limits, memory, pool_memory)
    }

    /// The same, where the percentages of resource pools refer to `pool_memory` bytes.
    #[must_use]
    pub fn with_pool_memory(limits: AdmissionLimits, memory: Arc<MemoryBudget>, pool_memory: usize) -> Arc<Admission> {
        memory.share_with_cache(pool_memory);
        let admission = Admission {
            intensive: ResourcePool::new("", memory.part(0)),
            limits: Mutex::new(limits),
            initial_memory: (memory.limit(), pool_memory),
            memory,
            pool_memory: pool_memory.into(),
            query_limit: 0.into(),
            pools: Mutex::default(),
            state: Mutex::default(),
            changed: Condvar::new(),
        };
        admission.size_intensive_queue();
        Arc::new(admission)
    }

    fn size_intensive_queue(&self) {
        let concurrency = u32::try_from((self.memory.limit() / WORKING_MEMORY).max(MIN_CONCURRENCY)).ok();
        self.intensive.configure(PoolLimits { concurrency, ..PoolLimits::default() }, 0);
    }

    /// The limits in effect.
    #[doc(hidden)]
    #[must_use]
    pub fn limits(&self) -> AdmissionLimits {
        *self.limits.lock()
    }

    /// Changes the limits, also for the queries that wait.
    #[doc(hidden)]
    pub fn change_limits(&self, change: impl FnOnce(&mut AdmissionLimits)) {
        change(&mut self.limits.lock());
        self.changed.notify_all();
    }

    /// The memory limit that the node started with. Its caches are sized for it.
    #[doc(hidden)]
    #[must_use]
    pub fn max_memory(&self) -> usize {
        self.initial_memory.1
    }

    /// Limits the memory of all queries together. At [`Admission::max_memory`] or above, the initial limits apply.
    #[doc(hidden)]
    pub fn set_memory_limit(&self, bytes: usize) {
        let (total, pool_memory) = if bytes < self.max_memory() { (bytes, bytes) } else { self.initial_memory };
        self.memory.set_limit(total);
        self.pool_memory.store(pool_memory, Ordering::Relaxed);
        self.size_intensive_queue();
    }

    /// Replaces the memory limit of each new query.
    #[doc(hidden)]
    pub fn set_query_limit(&self, bytes: usize) {
        self.query_limit.store(bytes, Ordering::Relaxed);
    }

    /// The memory limit of a new query, given the one that the node started with.
    #[doc(hidden)]
    #[must_use]
    pub fn query_limit(&self, initial: usize) -> usize {
        match self.query_limit.load(Ordering::Relaxed) {
            0 => initial,
            bytes => bytes.min(self.pool_memory.load(Ordering::Relaxed)),
        }
    }

    /// The node's resource pool of this name, which has these limits from now on.
    #[must_use]
    pub fn pool(&self, name: &str, limits: PoolLimits) -> Arc<ResourcePool> {
        let mut pools = self.pools.lock();
        if pools.len() > CACHED_POOLS {
            pools.retain(|_, pool| Arc::strong_count(pool) > 1);
        }
        let pool_memory = self.pool_memory.load(Ordering::Relaxed);
        let create = || Arc::new(ResourcePool::new(name, self.memory.part(pool_memory)));
        let pool = pools.entry(name.to_owned()).or_insert_with(create);
        pool.configure(limits, pool_memory);
        pool.clone()
    }

    /// The budget of a new query: at most `limit` bytes, within its resource pool and the node.
    #[must_use]
    pub fn query_memory(&self, cancel: &CancelToken, limit: usize) -> Arc<MemoryBudget> {
        let limit = self.query_limit(limit);
        cancel.pool().map_or_else(|| self.memory.part(limit), |pool| pool.query_memory(limit))
    }

    /// What all queries share.
    #[must_use]
    pub fn memory(&self) -> &Arc<MemoryBudget> {
        &self.memory
    }

    /// Queries that run, and that wait.
    #[must_use]
    pub fn load(&self) -> (usize, usize) {
        let state = self.state.lock();
        (state.running, state.waiting.len())
    }

    /// Rejects all queries from here on, those that wait too.
    pub fn close(&self) {
        self.state.lock().closed = true;
        self.changed.notify_all();
    }

    /// Whether a query is estimated to need too little to be worth queuing.
    #[must_use]
    pub fn is_small(query: &Query) -> bool {
        !any_operator(query, |plan| plan.rows > SMALL_ROWS || matches!(plan.node, Node::Recursive(_)))
    }

    /// Runs a whole query once it is admitted. It does not count as running while the sink takes rows.
    ///
    /// # Errors
    /// As [`Admission::enter`].
    pub fn run<T>(
        self: &Arc<Self>,
        query: &Query,
        cancel: &CancelToken,
        sink: &mut ResultSink<'_>,
        run: impl FnOnce(&mut ResultSink<'_>) -> T,
    ) -> Result<T> {
        // Sessions that wait in GET_LOCK must not take the slots that its holder needs.
        if is_small_or_released(query) && query.scans().is_empty() && query.uses_sequences() {
            return Ok(run(sink));
        }
        self.run_in(self.slot_for(query, cancel)?, 0, cancel, sink, run)
    }

    fn slot_for(&self, query: &Query, cancel: &CancelToken) -> Result<Option<PoolSlot<'_>>> {
        let is_intensive = !cancel.is_admitted() && any_operator(query, is_memory_intensive);
        is_intensive.then(|| self.intensive_slot(cancel, Turn::Ordinary)).transpose()
    }

    /// As [`Admission::run`], for a query over local tables. A small one does not wait. If other queries take the memory that it needs
    /// before it has returned rows, it runs again as the only memory-intensive query.
    ///
    /// # Errors
    /// As [`Admission::enter`], and those of `run`.
    pub fn run_local<T>(
        self: &Arc<Self>,
        query: &Query,
        context: impl Fn() -> QueryContext,
        sink: &mut ResultSink<'_>,
        run: impl Fn(&QueryContext, &mut ResultSink<'_>) -> Result<T>,
    ) -> Result<T> {
        let delivered = Cell::new(false);
        let mut take = |schema: &_, batches| {
            delivered.set(true);
            (sink.take)(schema, batches)
        };
        let sink = &mut ResultSink { take: &mut take, whole: sink.whole, complete: sink.complete, relay: None };
        let mut ctx = context();
        let mut ran = if is_small_or_released(query) {
            run(&ctx, sink)
        } else {
            self.run_in(self.slot_for(query, &ctx.cancel)?, QUERY_OVERHEAD, &ctx.cancel, sink, |sink| run(&ctx, sink))?
        };
        for _ in 0..RETRIES {
            let may_help = matches!(ran, Err(Error::Memory { .. })) && ctx.memory.was_crowded_out() && !delivered.get();
            // An internal query might wait for its own caller, and an external table might be readable only once.
            if !may_help || !ctx.cancel.has_limits() || query.scans().iter().any(|scan| scan.is_external()) {
                break;
            }
            ctx = context();
            match self
                .exclusive_slot(&ctx)
                .and_then(|slot| self.run_in(Some(slot), QUERY_OVERHEAD, &ctx.cancel, sink, |sink| run(&ctx, sink)))
            {
                Err(Error::Overloaded(_)) => break,
                again => ran = again?,
            }
        }
        ran
    }

    fn intensive_slot(&self, cancel: &CancelToken, turn: Turn) -> Result<PoolSlot<'_>> {
        let began = Instant::now();
        self.intensive.wait(cancel, turn, &|| self.may_wait(&self.state.lock(), cancel, began))
    }

    fn exclusive_slot(&self, ctx: &QueryContext) -> Result<PoolSlot<'_>> {
        let (slot, began) = (self.intensive_slot(&ctx.cancel, Turn::Exclusive)?, Instant::now());
        while ctx.memory.is_crowded() && began.elapsed() < DRAIN {
            self.may_wait(&self.state.lock(), &ctx.cancel, began)?;
            ctx.cancel.set_queued(true);
            std::thread::sleep(POLL);
            ctx.cancel.set_queued(false);
        }
        Ok(slot)
    }

    fn run_in<T>(
        self: &Arc<Self>,
        mut slot: Option<PoolSlot<'_>>,
        overhead: usize,
        cancel: &CancelToken,
        sink: &mut ResultSink<'_>,
        run: impl FnOnce(&mut ResultSink<'_>) -> T,
    ) -> Result<T> {
        let permit = self.enter_with(cancel, overhead)?;
        let mut take = |schema: &_, batches| {
            // By now the budget reflects the query's memory.
            drop(slot.take());
            permit.release_while(|| (sink.take)(schema, batches))
        };
        let relay = sink.relay.map(|relay| |chunk| permit.release_while(|| relay(chunk)));
        let relay = relay.as_ref().map(|relay| relay as Relay<'_>);
        Ok(run(&mut ResultSink { take: &mut take, whole: sink.whole, complete: sink.complete, relay }))
    }

    /// Admits a query, at once or when its turn comes. Only the first query of a statement waits: a nested one would wait for its own caller.
    ///
    /// # Errors
    /// [`Error::Overloaded`] if too many wait, it waited too long, or the node ends; [`Error::Cancelled`].
    pub fn enter(self: &Arc<Self>, cancel: &CancelToken) -> Result<AdmissionPermit> {
        self.enter_with(cancel, 0)
    }

    fn enter_with(self: &Arc<Self>, cancel: &CancelToken, overhead: usize) -> Result<AdmissionPermit> {
        let mut state = self.state.lock();
        if !state.closed && (cancel.is_admitted() || state.waiting.is_empty() && self.has_room(&state, overhead)) {
            cancel.set_admitted();
            return Ok(AdmissionPermit::new(self, &mut state, overhead));
        }
        if state.waiting.len() >= self.limits().waiting && !state.closed {
            let (running, waiting) = (state.running, state.waiting.len());
            return Err(Error::Overloaded(format!(
                "the limit of {running} running and {waiting} queued queries is reached (--queries, --queue)"
            )));
        }
        state.last += 1;
        let (ticket, began) = (state.last, Instant::now());
        state.waiting.push_back(ticket);
        cancel.set_queued(true);
        release_permits();
        let outcome = loop {
            if !state.closed && state.waiting.front() == Some(&ticket) && self.has_room(&state, overhead) {
                cancel.set_admitted();
                break Ok(AdmissionPermit::new(self, &mut state, overhead));
            }
            if let Err(error) = self.may_wait(&state, cancel, began) {
                break Err(error);
            }
            self.changed.wait_for(&mut state, POLL);
        };
        state.waiting.retain(|other| *other != ticket);
        drop(state);
        cancel.set_queued(false);
        self.changed.notify_all();
        outcome
    }

    /// Fails if a query that has waited since `began` must give up.
    fn may_wait(&self, state: &AdmissionQueue, cancel: &CancelToken, began: Instant) -> Result<()> {
        let timeout = self.limits().queue_timeout;
        if state.closed {
            return Err(Error::Overloaded("the node is shutting down".into()));
        }
        if began.elapsed() > timeout {
            return Err(Error::Overloaded(format!("the query timed out after {timeout:?} in the queue (--queue-timeout)")));
        }
        // `CancelToken::check` could park a worker under the queue's lock.
        if cancel.flag().load(Ordering::Relaxed) { Err(Error::Cancelled) } else { Ok(()) }
    }

    /// The spill threshold already leaves room for one query's overhead.
    fn publish_overhead(&self, state: &AdmissionQueue) {
        self.memory.set_overhead(state.overhead.saturating_sub(QUERY_OVERHEAD));
    }

    /// A query that is alone may always try.
    fn has_room(&self, state: &AdmissionQueue, overhead: usize) -> bool {
        let overhead = if state.running < MIN_CONCURRENCY { 0 } else { state.overhead + overhead };
        let memory_left = self.memory.used().saturating_add(overhead) < self.memory.limit() / 10 * 9;
        state.running < self.limits().running.max(1) && (state.running == 0 || memory_left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admission(running: usize, waiting: usize, queue_timeout: u64) -> Arc<Admission> {
        let limits = AdmissionLimits { running, waiting, queue_timeout: Duration::from_millis(queue_timeout) };
        Admission::new(limits, MemoryBudget::new(1000))
    }

    #[test]
    fn one_waits_until_another_ends_and_one_more_is_rejected() {
        let admission = admission(1, 1, 10_000);
        let first = admission.enter(&CancelToken::default()).unwrap();
        std::thread::scope(|scope| {
            let waits = scope.spawn(|| admission.enter(&CancelToken::default()).map(drop));
            stoa_testing::wait_until("the second query is queued", || admission.load() == (1, 1));
            let error = admission.enter(&CancelToken::default()).unwrap_err();
            assert!(matches!(&error, Error::Overloaded(why) if why.contains("1 running and 1 queued queries")), "{error}");
            drop(first);
            waits.join().unwrap().unwrap();
        });
        assert_eq!(admission.load(), (0, 0));
    }

    #[test]
    fn waiting_ends_by_time_by_cancelling_and_by_the_end_of_the_node() {
        let admission = admission(1, 9, 30);
        let _first = admission.enter(&CancelToken::default()).unwrap();
        assert!(admission.enter(&CancelToken::default()).unwrap_err().to_string().contains("timed out after 30ms"));
        let cancel = CancelToken::default();
        cancel.cancel();
        assert!(matches!(admission.enter(&cancel), Err(Error::Cancelled)));
        admission.close();
        assert!(admission.enter(&CancelToken::default()).unwrap_err().to_string().contains("shutting down"));
        assert_eq!(admission.load(), (1, 0));
    }

    #[test]
    fn steps_that_wait_at_once_make_room_for_one_query() {
        let admission = admission(1, 9, 20);
        let first = admission.enter(&CancelToken::default()).unwrap();
        first.release_while(|| {
            first.release_while(|| assert_eq!(admission.load(), (0, 0)));
            let second = admission.enter(&CancelToken::default()).unwrap();
            assert!(admission.enter(&CancelToken::default()).is_err());
            drop(second);
        });
        assert_eq!(admission.load(), (1, 0));
    }

    #[test]
    fn an_exclusive_turn_is_shared_with_nobody_and_waits_time_out() {
        let (admission, cancel) = (admission(9, 9, 1), CancelToken::default());
        for (first, second) in [(Turn::Ordinary, Turn::Exclusive), (Turn::Exclusive, Turn::Ordinary)] {
            let _first = admission.intensive_slot(&cancel, first).unwrap();
            assert!(admission.intensive_slot(&cancel, second).unwrap_err().to_string().contains("--queue-timeout"));
        }
        let _both = [(); 2].map(|()| admission.intensive_slot(&cancel, Turn::Ordinary).unwrap());
    }

    #[test]
    fn overhead_limits_concurrency_but_refuses_no_reservation() {
        for (limit, admitted) in [(1 << 20, 2), (64 << 20, 4), (1 << 30, 9)] {
            let limits = AdmissionLimits { running: 9, waiting: 0, queue_timeout: Duration::ZERO };
            let admission = Admission::new(limits, MemoryBudget::new(limit));
            let enter = || admission.enter_with(&CancelToken::default(), QUERY_OVERHEAD).ok();
            let mut permits: Vec<_> = std::iter::from_fn(enter).collect();
            assert_eq!(permits.len(), admitted);
            admission.memory().reserve("test").resize(limit).unwrap();
            permits.pop();
            assert!(enter().is_some());
        }
    }

    #[test]
    fn memory_holds_back_all_but_the_first() {
        let admission = admission(9, 9, 20);
        let mut held = admission.memory().part(2000).reserve("test");
        held.resize(950).unwrap();
        let first = admission.enter(&CancelToken::default()).unwrap();
        assert!(admission.enter(&CancelToken::default()).is_err());
        // A part is within the whole, whatever its own limit is.
        assert!(held.grow(100).is_err());
        assert_eq!(admission.memory().used(), 950);
        drop(held);
        admission.enter(&CancelToken::default()).unwrap();
        drop(first);
    }
}
