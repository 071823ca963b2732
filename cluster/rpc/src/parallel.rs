//! Runs blocking calls in parallel on cached threads.
//!
//! A job never queues, because calls may wait for each other across nodes: it gets the most recently used idle thread, or a new one.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::{Cause, Failure, FailureKind, Result};

/// A thread ends after this time without a job.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most recently used thread is last.
static IDLE: Mutex<Vec<Arc<Mailbox>>> = Mutex::new(Vec::new());

struct Job {
    run: Box<dyn FnOnce() + Send>,
    /// Counted down when the thread is idle again, so that the caller's next job finds it.
    latch: Arc<Latch>,
}

#[derive(Default)]
struct Mailbox {
    job: Mutex<Option<Job>>,
    filled: Condvar,
}

/// Counts unfinished jobs.
#[derive(Default)]
struct Latch {
    running: Mutex<usize>,
    finished: Condvar,
}

impl Latch {
    fn count_down(&self) {
        let mut running = self.running.lock();
        *running -= 1;
        if *running == 0 {
            self.finished.notify_all();
        }
    }
}

/// A group of background jobs.
#[derive(Default)]
pub struct Jobs(Arc<Latch>);

impl Jobs {
    /// Starts a job. It runs on the calling thread if no other can be started.
    pub fn spawn(&self, run: impl FnOnce() + Send + 'static) {
        let Some(mailbox) = take_thread() else { return run() };
        self.assign(&mailbox, Box::new(run));
    }

    fn assign(&self, mailbox: &Mailbox, run: Box<dyn FnOnce() + Send>) {
        *self.0.running.lock() += 1;
        *mailbox.job.lock() = Some(Job { run, latch: self.0.clone() });
        mailbox.filled.notify_one();
    }

    /// Waits up to `timeout` until no job is running.
    pub fn wait(&self, timeout: Duration) {
        self.0.finished.wait_while_for(&mut self.0.running.lock(), |running| *running > 0, timeout);
    }
}

/// Jobs that are joined on drop.
struct Scope(Jobs);

impl Drop for Scope {
    fn drop(&mut self) {
        let Jobs(latch) = &self.0;
        latch.finished.wait_while(&mut latch.running.lock(), |running| *running > 0);
    }
}

/// Starts a job that must not block the caller. Returns false if there is no thread for it.
pub fn detach(run: impl FnOnce() + Send + 'static) -> bool {
    let Some(mailbox) = take_thread() else { return false };
    Jobs::default().assign(&mailbox, Box::new(run));
    true
}

fn take_thread() -> Option<Arc<Mailbox>> {
    let idle = IDLE.lock().pop();
    idle.or_else(start_thread)
}

fn start_thread() -> Option<Arc<Mailbox>> {
    let mailbox = Arc::<Mailbox>::default();
    let own = mailbox.clone();
    std::thread::Builder::new().name("stoa-parallel".to_owned()).spawn(move || serve(&own)).ok().map(|_| mailbox)
}

fn serve(mailbox: &Arc<Mailbox>) {
    loop {
        let job = {
            let mut job = mailbox.job.lock();
            mailbox.filled.wait_while_for(&mut job, |job| job.is_none(), IDLE_TIMEOUT);
            job.take()
        };
        if let Some(Job { run, latch }) = job {
            let _ = catch_unwind(AssertUnwindSafe(run));
            IDLE.lock().push(mailbox.clone());
            latch.count_down();
            continue;
        }
        // A thread that is not listed is about to get a job.
        if IDLE.lock().extract_if(.., |idle| Arc::ptr_eq(idle, mailbox)).count() > 0 {
            return;
        }
    }
}

/// Calls `each` for all items, up to `width` at a time, starting them in order. Returns the results in that order. A panic fails its item.
pub fn map<T: Send, R: Send>(
    items: impl IntoIterator<Item = T>,
    width: usize,
    each: impl Fn(T) -> Result<R> + Sync,
) -> Vec<Result<R>> {
    let slots: Vec<_> = items.into_iter().map(|item| Mutex::new((Some(item), None))).collect();
    for_each_index(slots.len(), width, &|index| {
        let (item, result) = &mut *slots[index].lock();
        *result = item.take().map(&each);
    });
    let defect = || Err(Failure::new(FailureKind::Fatal, "internal error in a parallel call").because(Cause::Defect));
    slots.into_iter().map(|slot| slot.into_inner().1.unwrap_or_else(defect)).collect()
}

fn for_each_index(count: usize, width: usize, each: &(dyn Fn(usize) + Sync)) {
    let next = AtomicUsize::new(0);
    let work = || {
        for index in std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|index| *index < count) {
            let _ = catch_unwind(AssertUnwindSafe(|| each(index)));
        }
    };
    // SAFETY: only the jobs of `scope` use the reference. `scope` is dropped before `work` and what it borrows, also during unwinding, and
    // waits until those jobs have returned.
    let shared = unsafe { std::mem::transmute::<&(dyn Fn() + Sync), &'static (dyn Fn() + Sync)>(&work) };
    let scope = Scope(Jobs::default());
    for _ in 1..count.min(width) {
        scope.0.spawn(shared);
    }
    work();
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn calls_run_together_on_reused_threads_and_survive_panics() {
        let (barrier, mut threads) = (Barrier::new(4), HashSet::new());
        for _ in 0..50 {
            let meet = |_| {
                barrier.wait();
                Ok(std::thread::current().id())
            };
            threads.extend(map(0..4, 4, meet).into_iter().map(Result::unwrap));
        }
        assert_eq!(threads.len(), 4);
        let results = map(0..5, 2, |item| if item == 2 { panic!("a defect") } else { Ok(item) });
        assert_eq!(Vec::from_iter(results.into_iter().map(Result::ok)), [Some(0), Some(1), None, Some(3), Some(4)]);
    }
}
