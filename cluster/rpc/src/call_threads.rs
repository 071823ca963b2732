//! Threads for blocking calls, reused last in, first out.
//!
//! Tokio wakes the thread that has been idle longest, so that calls go round all threads that a burst once started, each with cold caches.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

type Job = Box<dyn FnOnce() + Send>;

/// A thread that has been idle for so long goes back to Tokio.
const IDLE_FOR: Duration = Duration::from_millis(if cfg!(test) { 500 } else { 5000 });

thread_local! {
    /// The threads beside this I/O thread whose calls have ended; the newest is last.
    static IDLE: RefCell<Vec<CallThread>> = const { RefCell::new(Vec::new()) };
}

/// A thread for calls. Without this handle it goes back to Tokio when its job is done.
struct CallThread(Arc<Slot>);

#[derive(Default)]
struct Slot {
    next: Mutex<Next>,
    changed: Condvar,
}

#[derive(Default)]
struct Next {
    job: Option<Job>,
    /// The thread takes no further one.
    closed: bool,
}

/// Runs a call beside this I/O thread; `None` if it panics.
pub(crate) async fn run<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (done, result) = oneshot::channel();
    let thread = start(Box::new(move || drop(done.send(call()))));
    let result = result.await.ok()?;
    IDLE.with_borrow_mut(|idle| idle.push(thread));
    Some(result)
}

/// Gives a job to the thread that was idle last, or to a new one.
fn start(job: Job) -> CallThread {
    while let Some(thread) = IDLE.with_borrow_mut(Vec::pop) {
        let mut next = thread.0.next.lock();
        if !next.closed {
            next.job = Some(job);
            drop(next);
            thread.0.changed.notify_one();
            return thread;
        }
    }
    let slot = Arc::new(Slot::default());
    let own = slot.clone();
    tokio::task::spawn_blocking(move || std::iter::once(job).chain(std::iter::from_fn(|| own.wait())).for_each(|job| job()));
    CallThread(slot)
}

impl Slot {
    /// The next job; `None` if none comes in time.
    fn wait(&self) -> Option<Job> {
        let mut next = self.next.lock();
        self.changed.wait_while_for(&mut next, |next| next.job.is_none() && !next.closed, IDLE_FOR);
        next.closed |= next.job.is_none();
        next.job.take()
    }
}

impl Drop for CallThread {
    fn drop(&mut self) {
        self.0.next.lock().closed = true;
        self.0.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::{Arc, Barrier};

    use super::*;
    use crate::Io;

    #[test]
    fn calls_after_a_burst_have_one_thread() {
        let threads = Io::start("test-io").unwrap().call(|| async {
            let all = Arc::new(Barrier::new(4));
            let waits = |all: Arc<Barrier>| run(move || all.wait());
            futures_util::future::join_all((0..4).map(|_| waits(all.clone()))).await;
            let mut threads = HashSet::new();
            for _ in 0..20 {
                threads.insert(run(|| std::thread::current().id()).await);
            }
            Ok(threads)
        });
        assert_eq!(threads.unwrap().len(), 1);
    }

    #[test]
    fn calls_that_come_as_their_thread_leaves_are_run() {
        let io = Io::start("test-io").unwrap();
        for micros in [0, 200, 20_000] {
            assert_eq!(io.call(|| async { Ok(run(|| 1).await) }), Ok(Some(1)));
            stoa_testing::let_time_pass(
                "the next call races with the idle timeout",
                IDLE_FOR + Duration::from_micros(micros) - Duration::from_micros(200),
            );
        }
        assert_eq!(io.call(|| async { Ok((run(|| 2).await, IDLE.with_borrow(Vec::len))) }), Ok((Some(2), 1)));
    }

    #[test]
    fn a_panic_ends_its_own_call_alone() {
        let io = Io::start("test-io").unwrap();
        let both = io.call(|| async { Ok((run(|| -> u8 { panic!("a defect") }).await, run(|| 1).await)) });
        assert_eq!(both, Ok((None, Some(1))));
    }
}
