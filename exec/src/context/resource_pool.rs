//! A resource pool on one node: a part of its memory budget, a scheduler group and a queue of statements.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::{CancelToken, MemoryBudget};
use crate::scheduler::internal::release_permits;
use crate::scheduler::{DEFAULT_WEIGHT, Group};
use crate::{Error, Result};

/// How often a queued statement checks for cancellation and changed limits.
const POLL: Duration = Duration::from_millis(10);

/// The limits of a pool; `None` is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolLimits {
    /// The pool's share of the node's memory.
    pub memory_percentage: Option<u32>,
    /// One query's share of the pool's memory.
    pub query_memory_percentage: Option<u32>,
    /// Its CPU weight. All work without a weight shares 100.
    pub cpu_percentage: Option<u32>,
    /// Statements that run at once.
    pub concurrency: Option<u32>,
    /// Statements that wait.
    pub queue_depth: Option<u32>,
}

/// See the module.
#[derive(Debug)]
pub struct ResourcePool {
    name: String,
    memory: Arc<MemoryBudget>,
    group: Group,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    limits: PoolLimits,
    running: usize,
    /// Running statements that wait for locks.
    locking: usize,
    /// The running statement has the pool to itself.
    exclusive: bool,
    queue: VecDeque<u64>,
    last: u64,
}

/// What a statement waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Turn {
    Ordinary,
    /// It may hold the locks that the running statements wait for, so it can take their slots out of turn.
    InTransaction,
    /// No other statement runs beside it.
    Exclusive,
}

impl State {
    fn admits(&self, ticket: u64, turn: Turn) -> bool {
        if self.running > 0 && (self.exclusive || turn == Turn::Exclusive) {
            return false;
        }
        let has_room = |running: usize| self.limits.concurrency.is_none_or(|limit| running < limit as usize);
        self.queue.front() == Some(&ticket) && has_room(self.running)
            || turn == Turn::InTransaction && self.locking > 0 && has_room(self.running.saturating_sub(self.locking))
    }
}

/// Counts a statement in a pool until it is dropped.
#[derive(Debug)]
pub struct PoolSlot<'a>(&'a ResourcePool, fn(&mut State));

impl Drop for PoolSlot<'_> {
    fn drop(&mut self) {
        (self.1)(&mut self.0.state.lock());
        self.0.changed.notify_all();
    }
}

fn share(bytes: usize, percentage: Option<u32>) -> usize {
    percentage.map_or(bytes, |percentage| (bytes as u128 * u128::from(percentage.min(100)) / 100) as usize)
}

impl ResourcePool {
    pub(crate) fn new(name: &str, memory: Arc<MemoryBudget>) -> ResourcePool {
        let group = Group::new(DEFAULT_WEIGHT);
        ResourcePool { name: name.to_owned(), memory, group, state: Mutex::default(), changed: Condvar::new() }
    }

    /// Changes the limits, also for running statements.
    pub(crate) fn configure(&self, limits: PoolLimits, node_memory: usize) {
        let mut state = self.state.lock();
        self.memory.set_limit(share(node_memory, limits.memory_percentage));
        if std::mem::replace(&mut state.limits, limits) != limits {
            self.group.set_weight(limits.cpu_percentage.unwrap_or(DEFAULT_WEIGHT));
        }
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its limits.
    #[must_use]
    pub fn limits(&self) -> PoolLimits {
        self.state.lock().limits
    }

    pub(super) fn cpu_group(&self) -> Option<&Group> {
        self.limits().cpu_percentage.map(|_| &self.group)
    }

    /// The budget of a new query, of at most `limit` bytes.
    pub(crate) fn query_memory(&self, limit: usize) -> Arc<MemoryBudget> {
        self.memory.part(share(self.memory.limit(), self.limits().query_memory_percentage).min(limit))
    }

    /// Waits for a statement's turn. `refresh` is called meanwhile, to apply altered limits.
    ///
    /// # Errors
    /// [`Error::Overloaded`] if the queue is full; [`Error::Cancelled`].
    pub fn enter(&self, cancel: &CancelToken, in_transaction: bool, refresh: &dyn Fn()) -> Result<PoolSlot<'_>> {
        let turn = if in_transaction { Turn::InTransaction } else { Turn::Ordinary };
        self.wait(cancel, turn, &|| cancel.check().map(|()| refresh()))
    }

    /// Waits for a turn, or until `poll` fails.
    pub(crate) fn wait(&self, cancel: &CancelToken, turn: Turn, poll: &dyn Fn() -> Result<()>) -> Result<PoolSlot<'_>> {
        let mut state = self.state.lock();
        state.last += 1;
        // The queue may be full of statements that need the locks of this one.
        let limit = state.limits.queue_depth.filter(|_| turn != Turn::InTransaction || state.locking == 0);
        let (ticket, full) = (state.last, limit.filter(|depth| state.queue.len() >= *depth as usize));
        state.queue.push_back(ticket);
        let entered = loop {
            if state.admits(ticket, turn) {
                state.exclusive = turn == Turn::Exclusive;
                state.running += 1;
                break Ok(PoolSlot(self, |state| state.running -= 1));
            }
            if let Some(depth) = full {
                let name = &self.name;
                break Err(Error::Overloaded(format!("the queue of resource pool '{name}' is full (MAX_QUEUE_DEPTH = {depth})")));
            }
            cancel.set_queued(true);
            release_permits();
            self.changed.wait_for(&mut state, POLL);
            if let Err(error) = MutexGuard::unlocked(&mut state, poll) {
                break Err(error);
            }
        };
        state.queue.retain(|other| *other != ticket);
        cancel.set_queued(false);
        self.changed.notify_all();
        entered
    }

    pub(super) fn lend(&self) -> PoolSlot<'_> {
        self.state.lock().locking += 1;
        PoolSlot(self, |state| state.locking -= 1)
    }
}
