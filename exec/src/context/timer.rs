//! One timer thread per process, so that running queries never read the clock to find their deadline.
//!
//! It also wakes parked statements that are cancelled. Their flags are plain atomics, whose writers know no waiter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::{Error, Result};

/// How often the thread looks at the watched flags, while there are any.
const WATCH_INTERVAL: Duration = Duration::from_millis(10);

type Action = Box<dyn FnOnce() + Send>;

struct Timers {
    pending: BTreeMap<(Instant, u64), Action>,
    watched: BTreeMap<u64, (Arc<AtomicBool>, Waker)>,
    last: u64,
    /// When the thread wakes up by itself.
    wakes: Option<Instant>,
    /// The process that started the thread. A forked child needs its own.
    process: u32,
}

static TIMERS: Mutex<Timers> =
    Mutex::new(Timers { pending: BTreeMap::new(), watched: BTreeMap::new(), last: 0, wakes: None, process: 0 });
static CHANGED: Condvar = Condvar::new();

/// A scheduled action. Once this is dropped, the action has either finished or will never run.
#[derive(Debug)]
pub struct Timer((Instant, u64));

impl Timer {
    /// Schedules an action, which must neither block nor use timers.
    ///
    /// # Errors
    /// If the timer thread cannot be started.
    pub fn start(at: Instant, action: impl FnOnce() + Send + 'static) -> Result<Timer> {
        let mut timers = add_entry(at)?;
        let key = (at, timers.last);
        timers.pending.insert(key, Box::new(action));
        Ok(Timer(key))
    }
}

/// Takes the number `last` for a new entry, and has the thread wake up by this time.
fn add_entry(at: Instant) -> Result<MutexGuard<'static, Timers>> {
    let (process, mut timers) = (std::process::id(), TIMERS.lock());
    if timers.process != process {
        let spawned = std::thread::Builder::new().name("stoa-timer".to_owned()).spawn(run);
        spawned.map_err(|error| Error::Overloaded(format!("cannot start the timer thread ({error})")))?;
        timers.process = process;
    }
    timers.last += 1;
    if timers.wakes.is_none_or(|wakes| at < wakes) {
        timers.wakes = Some(at);
        CHANGED.notify_all();
    }
    Ok(timers)
}

/// Wakes a waiter while a flag is set, until this is dropped.
pub(super) struct Watch(u64);

impl Watch {
    pub fn start(flag: &Arc<AtomicBool>, waker: &Waker) -> Result<Watch> {
        let mut timers = add_entry(Instant::now() + WATCH_INTERVAL)?;
        let key = timers.last;
        timers.watched.insert(key, (flag.clone(), waker.clone()));
        Ok(Watch(key))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        TIMERS.lock().watched.remove(&self.0);
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        TIMERS.lock().pending.remove(&self.0);
    }
}

fn run() {
    let mut timers = TIMERS.lock();
    loop {
        if let Some(wakes) = timers.wakes {
            CHANGED.wait_until(&mut timers, wakes);
        } else {
            CHANGED.wait(&mut timers);
        }
        let now = Instant::now();
        while let Some(due) = timers.pending.first_entry().filter(|first| first.key().0 <= now) {
            due.remove()();
        }
        timers.watched.values().filter(|(flag, _)| flag.load(Ordering::Relaxed)).for_each(|(_, waker)| waker.wake_by_ref());
        let next = timers.pending.keys().next().map(|(at, _)| *at);
        let next = next.into_iter().chain((!timers.watched.is_empty()).then(|| now + WATCH_INTERVAL)).min();
        // Keeping the time of a dropped timer spares the next statements a wake-up each.
        timers.wakes = timers.wakes.filter(|wakes| *wakes > now).or(next);
    }
}
