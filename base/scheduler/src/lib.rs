//! Fair sharing of the CPU between statements.
//!
//! A rayon job cannot be suspended, and a worker that waits in `join` runs other jobs of its pool on its own stack. So statements never share
//! a pool: each leases one while it computes ([`Workers::install`]). A [`Scheduler`] has a fixed number of slots, and a worker needs one to
//! run. At a [`checkpoint`] after its quantum, a worker queues for a slot again and parks until its turn comes.
//!
//! Scheduling cannot deadlock. Leasing never waits, every queued worker gets a turn, and a worker that blocks or spins loses its slot.

#[doc(hidden)]
pub mod internal;
mod policy;
mod pools;
mod slots;
mod task;
mod thread;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

pub use task::{DEFAULT_WEIGHT, Group, Task, TaskScope};
pub use thread::{Blocking, blocking, checkpoint, checkpoint_unless, release, step};

use pools::Lease;
use slots::Shared;

/// The worker threads of a process. Clones share them. The default has one slot per core and starts threads on first use.
#[derive(Clone, Default)]
pub struct Scheduler(Arc<Shared>);

impl std::fmt::Debug for Scheduler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scheduler").field("threads", &self.threads()).finish()
    }
}

impl Scheduler {
    /// Sets the number of workers that run at once, with 0 for one per core, and starts the first pool.
    ///
    /// # Errors
    /// If threads cannot be started.
    pub fn start(&self, threads: usize) -> std::io::Result<()> {
        self.0.set_threads(threads);
        Lease::new(&Workers { scheduler: self.clone(), task: Task::default() }).map(drop)
    }

    /// The number of workers that run at once.
    #[must_use]
    pub fn threads(&self) -> usize {
        self.0.threads()
    }

    /// Workers for [`Task::current`].
    #[must_use]
    pub fn workers(&self) -> Workers {
        let task = Task::current();
        task.0.scheduler.get_or_init(|| Arc::downgrade(&self.0));
        Workers { scheduler: self.clone(), task }
    }

    /// A new task for background work. All such tasks form one group, whose share does not depend on the number of statements.
    #[must_use]
    pub fn maintenance_task(&self) -> Task {
        Task::new(Some(&self.0.maintenance))
    }
}

/// Runs work on a scheduler and charges it to one task. It holds no threads between calls.
#[derive(Clone, Debug)]
pub struct Workers {
    scheduler: Scheduler,
    task: Task,
}

impl Workers {
    /// The task that is charged.
    #[must_use]
    pub fn task(&self) -> &Task {
        &self.task
    }

    /// See [`Scheduler::threads`].
    #[must_use]
    pub fn threads(&self) -> usize {
        self.scheduler.threads()
    }

    /// Runs work in a leased rayon pool. A caller that is in a pool stays there. If no thread can be started, the caller does the work.
    pub fn install<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let (mut work, mut result) = (Some(work), None);
        self.install_dyn(&mut || result = work.take().map(|work| work()));
        result.expect("the work ran once")
    }

    /// Not generic, so that rayon's job code is compiled once.
    fn install_dyn(&self, work: &mut (dyn FnMut() + Send)) {
        if rayon::current_thread_index().is_some() {
            return work();
        }
        release();
        // The caller queues in place of the first worker, so that waiting tasks hold no pool.
        let (shared, placeholder) = (&self.scheduler.0, Arc::default());
        shared.acquire(&placeholder, &self.task, Duration::ZERO, &|| false);
        let begin = || {
            shared.release(&placeholder, &self.task, Duration::ZERO);
            step(work);
        };
        match Lease::new(self) {
            Ok(lease) => lease.pool().install(begin),
            Err(_) => self.run(begin),
        }
    }

    /// Runs sequential work on the calling thread, which is scheduled like a worker meanwhile.
    pub fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        let _attached = thread::attach(self, None);
        checkpoint();
        work()
    }

    /// As [`Workers::run`], for work that is expected to be tiny: it only queues if it takes longer than a quantum.
    pub fn run_small<T>(&self, work: impl FnOnce() -> T) -> T {
        self.task.0.started.store(true, Ordering::Relaxed);
        let _attached = thread::attach(self, Some(Instant::now() + policy::QUANTUM));
        work()
    }

    /// Starts a job, which must not panic or wait for another one. The jobs of a task share a pool.
    pub fn spawn(&self, job: Box<dyn FnOnce() + Send>) {
        let mut shared = self.task.0.jobs.lock();
        let lease = shared.upgrade().or_else(|| Lease::new(self).ok().map(Arc::new));
        *shared = lease.as_ref().map(Arc::downgrade).unwrap_or_default();
        drop(shared);
        let Some(lease) = lease else { return self.run(job) };
        let held = lease.clone();
        lease.pool().spawn(move || {
            step(job);
            drop(held);
        });
    }
}

#[cfg(test)]
mod tests;
