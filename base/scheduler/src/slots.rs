//! Parks and wakes workers as the policy decides. A monitor thread ends quanta, so checkpoints read no clock.
//!
//! A woken worker takes its slot itself. A worker that releases its slot for a moment therefore gets it back if it still ranks first.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::thread::Thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::policy::Policy;
use crate::pools::{IDLE_TIMEOUT, Pools};
use crate::thread::Worker;
use crate::{DEFAULT_WEIGHT, Group, Task};

/// The monitor's period while workers wait.
const CONTENDED_TICK: Duration = Duration::from_millis(1);
/// Its period otherwise, which only keeps CPU times current.
const UNCONTENDED_TICK: Duration = Duration::from_millis(100);
/// It keeps ticking for this long after the last request, so that successive queries need not wake it.
const LINGER: Duration = Duration::from_secs(1);
/// How often a parked worker checks for cancellation.
const CANCEL_POLL: Duration = Duration::from_millis(25);

pub(crate) struct Shared {
    state: Mutex<State>,
    pub pools: Mutex<Pools>,
    pub maintenance: Group,
}

struct State {
    policy: Policy,
    monitor: Option<Thread>,
    tick: Duration,
    last_request: Instant,
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

impl Default for Shared {
    fn default() -> Shared {
        let state = State { policy: Policy::new(cores()), monitor: None, tick: IDLE_TIMEOUT, last_request: Instant::now() };
        Shared { state: Mutex::new(state), pools: Mutex::default(), maintenance: Group::new(DEFAULT_WEIGHT) }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.state.get_mut().tick_within(Duration::ZERO);
    }
}

impl State {
    fn tick_within(&mut self, period: Duration) {
        if let Some(monitor) = self.monitor.as_ref().filter(|_| self.tick > period) {
            self.tick = period;
            monitor.unpark();
        }
    }

    /// Wakes one worker, which wakes the next in turn.
    fn wake_next(&self, now: Instant) {
        if let Some(worker) = self.policy.next(now) {
            worker.turn.notify_one();
        }
    }
}

impl Shared {
    pub fn threads(&self) -> usize {
        self.state.lock().policy.slots
    }

    pub fn set_threads(&self, threads: usize) {
        self.state.lock().policy.slots = if threads == 0 { cores() } else { threads.min(rayon::max_num_threads()) };
    }

    /// Charges a worker's last quantum and waits for its next one.
    pub fn acquire(self: &Arc<Self>, worker: &Arc<Worker>, task: &Task, used: Duration, is_cancelled: &dyn Fn() -> bool) {
        let mut state = self.state.lock();
        if state.monitor.is_none() {
            let shared = Arc::downgrade(self);
            let spawned = std::thread::Builder::new().name("stoa-scheduler".into()).spawn(move || monitor(&shared));
            // Without a monitor, waiting could deadlock.
            let Ok(handle) = spawned else { return };
            state.monitor = Some(handle.thread().clone());
        }
        let mut now = Instant::now();
        state.last_request = now;
        state.policy.remove(worker);
        state.policy.charge(task, used);
        state.policy.enqueue(worker, task, now);
        'queued: while !state.policy.try_start(worker, now) {
            state.wake_next(now);
            state.tick_within(CONTENDED_TICK);
            loop {
                if is_cancelled() {
                    state.policy.remove(worker);
                    break 'queued;
                }
                if !worker.turn.wait_for(&mut state, CANCEL_POLL).timed_out() {
                    break;
                }
            }
            now = Instant::now();
        }
        state.wake_next(now);
        state.tick_within(UNCONTENDED_TICK);
    }

    pub fn release(&self, worker: &Arc<Worker>, task: &Task, used: Duration) {
        let mut state = self.state.lock();
        state.policy.remove(worker);
        state.policy.charge(task, used);
        state.wake_next(Instant::now());
    }

    /// Ends quanta, and frees the slots of blocked workers. Returns the time until the next tick.
    fn tick(&self) -> Duration {
        let now = Instant::now();
        self.pools.lock().retire(now);
        let mut silent = self.state.lock().policy.tick(now);
        silent.retain(|worker| worker.is_blocked());
        let mut state = self.state.lock();
        silent.iter().filter(|worker| !worker.progressed.load(Relaxed)).for_each(|worker| state.policy.revoke(worker));
        state.wake_next(now);
        state.tick = match state.policy.load() {
            (_, 1..) => CONTENDED_TICK,
            (0, 0) if now - state.last_request > LINGER => IDLE_TIMEOUT,
            _ => UNCONTENDED_TICK,
        };
        state.tick
    }
}

fn monitor(shared: &Weak<Shared>) {
    while let Some(period) = shared.upgrade().map(|shared| shared.tick()) {
        std::thread::park_timeout(period);
    }
}
