//! The counters of finished statements. Threads have shards of their own, so a known shape costs no allocation and no shared lock.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::summary::{Group, Summary, Totals};

pub(super) const SHARDS: usize = 16;
/// Shapes that a shard remembers.
pub(super) const SLOTS: usize = 256;

/// How a statement ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Without an error.
    Done,
    /// With one.
    Failed,
    /// It was killed, or its client left.
    Cancelled,
}

impl Ending {
    /// All of them.
    pub const ALL: [Ending; 3] = [Ending::Done, Ending::Failed, Ending::Cancelled];

    pub(crate) fn of_error(kind: stoa_error::FailureKind) -> Ending {
        if kind == stoa_error::FailureKind::Cancelled { Ending::Cancelled } else { Ending::Failed }
    }

    /// Its name in logs and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Ending::Done => "done",
            Ending::Failed => "failed",
            Ending::Cancelled => "cancelled",
        }
    }
}

/// The statements of a process since it started.
#[derive(Clone, Copy, Debug, Default)]
pub struct StatementMetrics {
    /// In the order of [`Ending::ALL`].
    pub endings: [u64; 3],
    /// Those that took no longer than each of [`StatementMetrics::BOUNDS`], but longer than the one before.
    pub buckets: [u64; 12],
    /// Of all.
    pub time: Duration,
}

impl StatementMetrics {
    /// The bounds of the histogram, in seconds.
    pub const BOUNDS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 2.5, 10.0, 60.0];

    pub(super) fn count(&mut self, ending: Ending, time: Duration) {
        self.endings[ending as usize] += 1;
        self.time += time;
        if let Some(bucket) = Self::BOUNDS.iter().position(|bound| time.as_secs_f64() <= *bound) {
            self.buckets[bucket] += 1;
        }
    }

    pub(super) fn add(&mut self, other: &StatementMetrics) {
        self.endings.iter_mut().zip(other.endings).for_each(|(sum, count)| *sum += count);
        self.buckets.iter_mut().zip(other.buckets).for_each(|(sum, count)| *sum += count);
        self.time += other.time;
    }
}

/// The alignment keeps two shards out of one cache line.
#[derive(Default)]
#[repr(align(128))]
pub(super) struct Shard(pub Mutex<Counters>);

#[derive(Default)]
pub(super) struct Counters {
    pub metrics: StatementMetrics,
    /// The start of the period of the totals.
    pub period: u64,
    /// By a keyed hash of the user, the database and the shape.
    pub slots: HashMap<u64, (Arc<Group>, Totals)>,
}

impl Counters {
    /// Moves the totals to the summary.
    pub fn drain(&mut self, summary: &Mutex<Summary>) {
        let mut summary = summary.lock();
        for (group, totals) in self.slots.values_mut().filter(|(_, totals)| totals.calls > 0) {
            summary.add(self.period, group, &std::mem::take(totals));
        }
    }
}

/// The shard of the calling thread.
pub(super) fn own_shard() -> usize {
    static THREADS: AtomicUsize = AtomicUsize::new(0);
    thread_local!(static OWN: usize = THREADS.fetch_add(1, Ordering::Relaxed) % SHARDS);
    OWN.with(|own| *own)
}
