//! One timer thread per process, so that running queries never read the clock to find their deadline.

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::{Condvar, Mutex};

use crate::{Error, Result};

type Action = Box<dyn FnOnce() + Send>;

struct Timers {
    pending: BTreeMap<(Instant, u64), Action>,
    last: u64,
    /// When the thread wakes up by itself.
    wakes: Option<Instant>,
    /// The process that started the thread. A forked child needs its own.
    process: u32,
}

static TIMERS: Mutex<Timers> = Mutex::new(Timers { pending: BTreeMap::new(), last: 0, wakes: None, process: 0 });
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
        let (process, mut timers) = (std::process::id(), TIMERS.lock());
        if timers.process != process {
            let spawned = std::thread::Builder::new().name("stoa-timer".to_owned()).spawn(run);
            spawned.map_err(|error| Error::Overloaded(format!("cannot start the timer thread ({error})")))?;
            timers.process = process;
        }
        timers.last += 1;
        let key = (at, timers.last);
        timers.pending.insert(key, Box::new(action));
        if timers.wakes.is_none_or(|wakes| at < wakes) {
            timers.wakes = Some(at);
            CHANGED.notify_all();
        }
        Ok(Timer(key))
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
        // Keeping the time of a dropped timer spares the next statements a wake-up each.
        timers.wakes = timers.wakes.filter(|wakes| *wakes > now).or_else(|| timers.pending.keys().next().map(|(at, _)| *at));
    }
}
