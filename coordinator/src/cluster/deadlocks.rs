//! Finds the deadlocks that span partitions. Each partition breaks its own cycles as they form.
//!
//! One task per coordinator runs while its transactions wait for locks. It collects the wait-for graph from the leaves, and wakes those of
//! its waiters that have to act. The other coordinators find the same cycles and wake theirs.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_columnstore::LockWait;
use stoa_columnstore::internal::{Deadlock, Resolution};
use stoa_engine::{Error, Result};
use stoa_rpc::LeafPool;
use stoa_rpc::parallel::detach;

use super::fragments::in_parallel;
use super::lost_leaves::lost_leaves;
use super::{Database, Shared};
use crate::ClusterAdmin;

/// The time between two rounds. Shorter waits than half of it cause no calls.
const INTERVAL: Duration = Duration::from_millis(40);

#[derive(Default)]
pub(super) struct DeadlockDetector(Mutex<State>);

#[derive(Default)]
struct State {
    /// By the number of their registration.
    waiters: BTreeMap<u64, Waiter>,
    last: u64,
    is_running: bool,
}

struct Waiter {
    transaction: u64,
    database: Arc<Database>,
    since: Instant,
    waker: Option<Waker>,
    resolution: Option<Resolution>,
}

/// A wait, until this is dropped.
pub(super) struct Registration<'a>(&'a DeadlockDetector, u64);

impl Registration<'_> {
    /// What the transaction has to do about a deadlock, if anything. Otherwise it is woken for that.
    pub fn take_resolution(&self, waker: &Waker) -> Option<Resolution> {
        let mut state = self.0.0.lock();
        let waiter = state.waiters.get_mut(&self.1)?;
        waiter.waker = Some(waker.clone());
        waiter.resolution.take()
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.0.0.lock().waiters.remove(&self.1);
    }
}

/// The wait-for graph of a database. A transaction locks rows in one database only, so no cycle spans two.
pub(super) fn wait_for_graph(admin: &ClusterAdmin, pool: &LeafPool, database: &Database) -> Vec<LockWait> {
    let (all, lost) = (BTreeSet::from_iter(database.leaves.iter().chain(database.serving())), lost_leaves(admin));
    let leaves = Vec::from_iter(all.into_iter().filter(|leaf| !lost.contains_key(*leaf)));
    let waits = in_parallel(&leaves, |address| {
        Ok(pool.leaf(address).and_then(|leaf| leaf.lock_waits(&database.name)).unwrap_or_default())
    });
    let edges = waits.into_iter().flatten().flatten();
    edges.map(|edge| LockWait { waiter: edge.waiter, holder: edge.holder, reserved: edge.reserved }).collect()
}

impl DeadlockDetector {
    pub fn register(self: &Arc<Self>, transaction: u64, database: &Arc<Database>, shared: &Shared) -> Result<Registration<'_>> {
        let mut state = self.0.lock();
        if !state.is_running {
            let (detector, admin, pool) = (self.clone(), shared.admin.clone(), shared.leaves.clone());
            if !detach(move || detector.run(&admin, &pool)) {
                return Err(Error::retryable("could not start a thread for deadlock detection"));
            }
            state.is_running = true;
        }
        state.last += 1;
        let (number, database) = (state.last, database.clone());
        state.waiters.insert(number, Waiter { transaction, database, since: Instant::now(), waker: None, resolution: None });
        Ok(Registration(self, number))
    }

    fn run(&self, admin: &ClusterAdmin, pool: &LeafPool) {
        loop {
            std::thread::sleep(INTERVAL);
            let mut state = self.0.lock();
            if state.waiters.is_empty() {
                state.is_running = false;
                return;
            }
            let (mut databases, mut waits) = (BTreeMap::new(), BTreeMap::<String, Vec<(u64, u64)>>::new());
            for (number, waiter) in state.waiters.iter().filter(|(_, waiter)| waiter.since.elapsed() >= INTERVAL / 2) {
                // The latest waiter knows the latest leaves.
                databases.insert(waiter.database.name.clone(), waiter.database.clone());
                waits.entry(waiter.database.name.clone()).or_default().push((*number, waiter.transaction));
            }
            drop(state);
            databases.values().zip(waits.values()).for_each(|(database, waits)| self.resolve(admin, pool, database, waits));
        }
    }

    /// `waits` are pairs of a registration and its transaction.
    fn resolve(&self, admin: &ClusterAdmin, pool: &LeafPool, database: &Database, waits: &[(u64, u64)]) {
        let collect =
            || HashMap::<_, _>::from_iter(wait_for_graph(admin, pool, database).into_iter().map(|edge| (edge.waiter, edge)));
        let cycle = |graph: &HashMap<u64, LockWait>, start| Deadlock::through(start, |waiter| graph.get(&waiter).copied());
        let (graph, mut later) = (collect(), None);
        for &(number, transaction) in waits {
            let Some(deadlock) = cycle(&graph, transaction) else { continue };
            let (member, resolution) = deadlock.resolution();
            // Edges are collected at different times, so a cycle has a victim only if it persists.
            let acts = member == transaction
                && (resolution != Resolution::Abort || cycle(later.get_or_insert_with(collect), transaction) == Some(deadlock));
            if acts && let Some(waiter) = self.0.lock().waiters.get_mut(&number) {
                waiter.resolution = Some(resolution);
                waiter.waker.iter().for_each(Waker::wake_by_ref);
            }
        }
    }
}
