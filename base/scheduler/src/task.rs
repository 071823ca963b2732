//! The accounts that CPU time is charged to.

use std::cell::RefCell;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::pools::Lease;
use crate::slots::Shared;
use crate::{Scheduler, Workers, thread};

/// The weight that all tasks without a group share.
pub const DEFAULT_WEIGHT: u32 = 100;

/// Tasks that share CPU time. Busy groups get time in proportion to their weights, and an idle group's share goes to the others.
#[derive(Clone, Debug)]
pub struct Group(pub(crate) Arc<AtomicU32>);

impl Group {
    /// A group with a weight. Zero counts as one.
    #[must_use]
    pub fn new(weight: u32) -> Group {
        Group(Arc::new(AtomicU32::new(weight)))
    }

    /// Changes the weight, also for running tasks.
    pub fn set_weight(&self, weight: u32) {
        self.0.store(weight, Ordering::Relaxed);
    }

    pub(crate) fn weight(&self) -> u32 {
        self.0.load(Ordering::Relaxed).max(1)
    }
}

/// A statement or a background job, whose priority decays with its CPU time. Clones are the same task.
#[derive(Clone, Debug, Default)]
pub struct Task(pub(crate) Arc<Account>);

#[derive(Debug, Default)]
pub(crate) struct Account {
    pub group: Option<Group>,
    pub cpu_nanos: AtomicU64,
    /// Its place in the round robin of its level; 0 until it first queues.
    pub ticket: AtomicU64,
    /// It has begun to run.
    pub started: AtomicBool,
    /// The first scheduler that it used.
    pub scheduler: OnceLock<Weak<Shared>>,
    /// The pool of its spawned jobs, while there are any.
    pub jobs: Mutex<Weak<Lease>>,
}

thread_local! {
    static ENTERED: RefCell<Option<Task>> = const { RefCell::new(None) };
}

impl Task {
    /// A task that has used no CPU time.
    #[must_use]
    pub fn new(group: Option<&Group>) -> Task {
        Task(Arc::new(Account { group: group.cloned(), ..Account::default() }))
    }

    /// The task that this thread has entered or works for, or else a new one.
    #[must_use]
    pub fn current() -> Task {
        ENTERED.with_borrow(Clone::clone).or_else(thread::task).unwrap_or_default()
    }

    /// Makes this the current task of the thread.
    pub fn enter(&self) -> TaskScope {
        TaskScope(ENTERED.replace(Some(self.clone())), PhantomData)
    }

    /// The CPU time of its workers so far.
    #[must_use]
    pub fn cpu_time(&self) -> Duration {
        Duration::from_nanos(self.0.cpu_nanos.load(Ordering::Relaxed))
    }

    /// [`Workers::run`] on the scheduler that the task uses, if any: for helper threads of code that knows no scheduler.
    pub fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        match self.0.scheduler.get().and_then(Weak::upgrade) {
            Some(shared) => Workers { scheduler: Scheduler(shared), task: self.clone() }.run(work),
            None => work(),
        }
    }
}

/// Restores the thread's previous task when dropped.
#[must_use]
pub struct TaskScope(Option<Task>, PhantomData<*const ()>);

impl Drop for TaskScope {
    fn drop(&mut self) {
        ENTERED.set(self.0.take());
    }
}
