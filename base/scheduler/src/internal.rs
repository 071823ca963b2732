//! Threads that wait for other statements, and what they give up meanwhile.
//!
//! A port limits the calls that it runs at once, and hands each a *permit*. A call that turns out to be long gives it up for good, so that
//! it never keeps out the call that it waits for.

use std::any::Any;
use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Wake, Waker};
use std::thread::Thread;
use std::time::Instant;

/// So many waiting threads keep their allocator caches, which take about a megabyte each and 100 microseconds to refill.
const CACHED_WAITERS: usize = 16;

static WAITERS: AtomicUsize = AtomicUsize::new(0);
static RELEASE_CACHE: OnceLock<fn()> = OnceLock::new();

thread_local! {
    static PERMITS: RefCell<Vec<Box<dyn Any>>> = const { RefCell::new(Vec::new()) };
}

/// Runs a call, and drops its permit at the end or at [`release_permits`].
pub fn with_permit<T>(permit: impl Any, call: impl FnOnce() -> T) -> T {
    struct Release;
    impl Drop for Release {
        fn drop(&mut self) {
            drop(PERMITS.with_borrow_mut(Vec::pop));
        }
    }
    PERMITS.with_borrow_mut(|permits| permits.push(Box::new(permit)));
    let _release = Release;
    call()
}

/// Drops the permits of this thread, whose call is about to wait or to run for long.
pub fn release_permits() {
    drop(PERMITS.take());
}

/// Sets the function that frees the allocator cache of the calling thread.
pub fn set_cache_release(release: fn()) {
    RELEASE_CACHE.get_or_init(|| release);
}

/// Parks the thread that created it. Unlike the token of [`std::thread::park`], its wake-up cannot be consumed by other code.
pub struct Parker(Arc<Signal>);

struct Signal {
    thread: Thread,
    is_woken: AtomicBool,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.thread.unpark();
    }
}

impl Default for Parker {
    fn default() -> Parker {
        Parker(Arc::new(Signal { thread: std::thread::current(), is_woken: AtomicBool::new(false) }))
    }
}

impl Parker {
    /// Ends the current or the next [`Parker::park`].
    #[must_use]
    pub fn waker(&self) -> Waker {
        Waker::from(self.0.clone())
    }

    /// Waits for a wake-up or a deadline. The thread gives up its permits, its worker slot and, if many wait, its allocator cache.
    pub fn park(&self, deadline: Option<Instant>) {
        release_permits();
        crate::release();
        if WAITERS.fetch_add(1, Ordering::Relaxed) >= CACHED_WAITERS
            && let Some(release) = RELEASE_CACHE.get()
        {
            release();
        }
        while !self.0.is_woken.swap(false, Ordering::Acquire) {
            match deadline.map(|deadline| deadline.saturating_duration_since(Instant::now())) {
                None => std::thread::park(),
                Some(left) if left.is_zero() => break,
                Some(left) => std::thread::park_timeout(left),
            }
        }
        WAITERS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The waiters for one event.
#[derive(Debug, Default)]
pub struct Wakers(Vec<Waker>);

impl Wakers {
    /// Adds a waiter for the next [`Wakers::wake_all`].
    pub fn add(&mut self, waker: &Waker) {
        if !self.0.iter().any(|known| known.will_wake(waker)) {
            self.0.push(waker.clone());
        }
    }

    /// Wakes and forgets all waiters.
    pub fn wake_all(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }
}
