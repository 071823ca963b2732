//! A scheduled thread and its checkpoints. On other threads these functions do nothing.

use std::cell::RefCell;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::{Task, Workers};

/// A scheduled thread. Every checkpoint writes to it, so it has its own cache lines.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct Worker {
    /// It has a slot, and its quantum is not over.
    pub may_run: AtomicBool,
    /// It passed a checkpoint since the monitor's last tick.
    pub progressed: AtomicBool,
    pub turn: Condvar,
    owner: Mutex<Option<Workers>>,
    /// The thread's CPU clock when it was last charged; 0 after a release.
    charged_at: AtomicU64,
    /// It needs no slot before this time.
    exempt_until: Option<Instant>,
    thread_id: AtomicI32,
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Worker>>> = const { RefCell::new(None) };
}

impl Worker {
    /// Makes this the worker of the calling thread.
    pub fn register(self: Arc<Self>) {
        #[cfg(target_os = "linux")]
        // SAFETY: `gettid` has no arguments and cannot fail.
        self.thread_id.store(unsafe { libc::syscall(libc::SYS_gettid) } as i32, Relaxed);
        CURRENT.set(Some(self));
    }

    /// Changes the task of an idle worker. Returns whether it may still hold a slot.
    pub fn assign(&self, owner: Option<&Workers>) -> bool {
        *self.owner.lock() = owner.cloned();
        self.charged_at.swap(0, Relaxed) != 0
    }

    /// Whether the thread sleeps, as opposed to computing or waiting for a core. Without procfs it is assumed to.
    pub fn is_blocked(&self) -> bool {
        let stat = std::fs::read_to_string(format!("/proc/self/task/{}/stat", self.thread_id.load(Relaxed)));
        !stat.is_ok_and(|stat| stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with('R')))
    }

    /// The CPU time of the calling thread that is not charged yet.
    fn take_cpu_time(&self) -> Duration {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: `time` is valid for writes.
        unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
        let now = (time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64).max(1);
        match self.charged_at.swap(now, Relaxed) {
            0 => Duration::ZERO,
            before => Duration::from_nanos(now.saturating_sub(before)),
        }
    }
}

fn current() -> Option<(Arc<Worker>, Workers)> {
    let worker = CURRENT.with_borrow(Clone::clone)?;
    let owner = worker.owner.lock().clone()?;
    Some((worker, owner))
}

pub(crate) fn task() -> Option<Task> {
    current().map(|(_, owner)| owner.task)
}

/// Parks a worker until its next turn if its quantum is over. Long loops should call this about once per millisecond, and not under a lock
/// that other statements need.
#[inline]
pub fn checkpoint() {
    checkpoint_unless(&|| false);
}

/// A [`checkpoint`] that stops waiting when the work is cancelled.
#[inline]
pub fn checkpoint_unless(is_cancelled: &dyn Fn() -> bool) {
    let must_queue = |worker: &Arc<Worker>| {
        worker.progressed.store(true, Relaxed);
        !worker.may_run.load(Relaxed) && worker.exempt_until.is_none_or(|until| Instant::now() >= until)
    };
    if CURRENT.with_borrow(|worker| worker.as_ref().is_some_and(must_queue)) {
        queue(is_cancelled);
    }
}

#[cold]
fn queue(is_cancelled: &dyn Fn() -> bool) {
    if let Some((worker, owner)) = current() {
        owner.scheduler.0.acquire(&worker, &owner.task, worker.take_cpu_time(), is_cancelled);
    }
}

/// Gives up the worker's slot until its next checkpoint, because it is about to wait. Otherwise the slot idles for a millisecond or two.
pub fn release() {
    if let Some((worker, owner)) = current().filter(|(worker, _)| worker.charged_at.load(Relaxed) != 0) {
        owner.scheduler.0.release(&worker, &owner.task, worker.take_cpu_time());
        worker.charged_at.store(0, Relaxed);
    }
}

/// Runs one job of a parallel loop between a [`checkpoint`] and a [`release`].
pub fn step<T>(work: impl FnOnce() -> T) -> T {
    checkpoint();
    let result = work();
    release();
    result
}

/// Takes the thread out of scheduling while it mostly waits, so that polling for cancellation takes no slot.
pub fn blocking() -> Blocking {
    release();
    Blocking(CURRENT.take(), PhantomData)
}

/// Ends [`blocking`] when dropped.
#[must_use]
pub struct Blocking(Option<Arc<Worker>>, PhantomData<*const ()>);

impl Drop for Blocking {
    fn drop(&mut self) {
        release();
        CURRENT.set(self.0.take());
    }
}

/// Schedules the calling thread as a new worker until the result is dropped.
pub(crate) fn attach(owner: &Workers, exempt_until: Option<Instant>) -> Blocking {
    let previous = blocking();
    Arc::new(Worker { owner: Mutex::new(Some(owner.clone())), exempt_until, ..Worker::default() }).register();
    previous
}
