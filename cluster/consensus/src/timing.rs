//! Adapts the election timeout to the latency of links and disks.
//!
//! An election takes several round trips and syncs, and a fixed timeout below that would restart it forever. After each write, reply or
//! heartbeat, a node therefore starts no election for a random multiple of the highest recent latency. With fast links and disks, that ends
//! before the configured timeout does.

use std::future::Future;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::Raft;

/// The half-life of a latency peak.
const HALF_LIFE: Duration = Duration::from_secs(3);

pub(super) struct Timing {
    pub call_timeout: Duration,
    state: Mutex<State>,
    changed: Notify,
}

struct State {
    peak: Duration,
    observed: Instant,
    heartbeat: Option<Instant>,
    is_writing: bool,
    is_retired: bool,
    no_election_before: Instant,
}

impl Timing {
    pub fn new(call_timeout: Duration) -> Arc<Timing> {
        let now = Instant::now();
        let state = State {
            peak: Duration::ZERO,
            observed: now,
            heartbeat: None,
            is_writing: false,
            is_retired: false,
            no_election_before: now,
        };
        Arc::new(Timing { call_timeout, state: Mutex::new(state), changed: Notify::new() })
    }

    /// The highest latency that a call which starts now can prove. Replies that an outage held back must not suspend elections for long.
    pub fn plausible_latency(&self) -> Duration {
        self.state.lock().peak * 2 + Duration::from_millis(500)
    }

    /// Records an operation that has just ended.
    pub fn observe(&self, latency: Duration) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let decayed = state.peak.mul_f64(0.5f64.powf((now - state.observed).div_duration_f64(HALF_LIFE)));
        (state.peak, state.observed) = (decayed.max(latency.min(self.call_timeout)), now);
        let percent = 300 + (RandomState::new().hash_one(now) % 200) as u32;
        state.no_election_before = now + state.peak * percent / 100;
        self.changed.notify_one();
    }

    /// Records a message of the leader, which sends the next one only after the reply.
    pub fn heard_leader(&self) {
        let mut state = self.state.lock();
        let gap = state.heartbeat.replace(Instant::now()).map_or(Duration::ZERO, |last| last.elapsed());
        // A single long gap is an outage or a change of leader, so the estimate only grows gradually.
        let latency = gap.min(state.peak * 2 + Duration::from_millis(100));
        drop(state);
        self.observe(latency);
    }

    /// Measures a write. Raft reads no heartbeats while it waits for the disk.
    pub async fn write<T>(&self, write: impl Future<Output = T>) -> T {
        self.state.lock().is_writing = true;
        self.changed.notify_one();
        let began = Instant::now();
        let outcome = write.await;
        self.state.lock().is_writing = false;
        self.observe(began.elapsed());
        outcome
    }

    /// Disables elections permanently.
    pub fn retire(&self) {
        self.state.lock().is_retired = true;
        self.changed.notify_one();
    }

    /// Enables and disables elections until the runtime stops.
    pub async fn pace_elections(self: Arc<Self>, raft: Raft) {
        loop {
            let remaining = {
                let state = self.state.lock();
                if state.is_writing || state.is_retired {
                    Duration::MAX
                } else {
                    state.no_election_before.saturating_duration_since(Instant::now())
                }
            };
            raft.runtime_config().elect(remaining.is_zero());
            tokio::select! {
                () = self.changed.notified() => {}
                () = tokio::time::sleep(remaining), if !remaining.is_zero() => {}
            }
        }
    }
}
