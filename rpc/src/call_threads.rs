//! Threads for blocking calls, reused last in, first out.
//!
//! Tokio wakes the thread that has been idle longest, so that calls go round all threads that a burst once started. Each has cold caches,
//! and pages of its own in the allocator: tens of megabytes for a thread that has handled rows.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

type Job = Box<dyn FnOnce() + Send>;

/// Idle threads that an I/O thread keeps; others go back to Tokio.
const KEPT: usize = 8;
/// So do those that were idle for longer.
const IDLE_FOR: Duration = Duration::from_secs(1);

thread_local! {
    /// The queues of idle threads, and since when they are; the newest is last. A thread goes back to Tokio when its queue is dropped.
    static IDLE: RefCell<VecDeque<(Sender<Job>, Instant)>> = const { RefCell::new(VecDeque::new()) };
}

/// Runs a call beside this I/O thread; `None` if it panics.
pub(crate) async fn run<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let thread = IDLE.with_borrow_mut(VecDeque::pop_back).map_or_else(start, |(thread, _)| thread);
    let (done, result) = oneshot::channel();
    thread.send(Box::new(move || drop(done.send(call())))).ok()?;
    let result = result.await.ok()?;
    IDLE.with_borrow_mut(|idle| {
        idle.push_back((thread, Instant::now()));
        while idle.len() > KEPT || idle.front().is_some_and(|(_, since)| since.elapsed() > IDLE_FOR) {
            idle.pop_front();
        }
    });
    Some(result)
}

fn start() -> Sender<Job> {
    let (thread, jobs) = channel::<Job>();
    tokio::task::spawn_blocking(move || jobs.into_iter().for_each(|job| job()));
    thread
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
    fn a_panic_ends_its_own_call_alone() {
        let io = Io::start("test-io").unwrap();
        let both = io.call(|| async { Ok((run(|| -> u8 { panic!("a defect") }).await, run(|| 1).await)) });
        assert_eq!(both, Ok((None, Some(1))));
    }
}
