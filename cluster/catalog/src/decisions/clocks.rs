//! Finds the nodes whose wall clocks disagree with the majority.
//!
//! No clock is the reference, not even the leader's. A sample is an interval as wide as its round trip, so a slow reply can hide an offset
//! but never suggest one. Fencing needs samples taken after the suspicion arose, so clocks that jump together fence nobody.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::NodeId;

/// How long a clock must be wrong before its node is fenced.
const GRACE: Duration = Duration::from_secs(1);
/// How long a clock must be right before its node returns, or undisputed before it is trusted without a quorum.
const SETTLE: Duration = Duration::from_secs(2);
/// Older samples do not vote.
const SAMPLE_LIFETIME: Duration = Duration::from_secs(5);

/// Bounds of a node's wall clock minus the observer's monotonic clock, in microseconds.
#[derive(Clone, Copy, Debug)]
struct Sample {
    low: i128,
    high: i128,
    sent: Duration,
}

impl Sample {
    /// The smallest offset from another clock that explains both samples; positive if this one is ahead.
    fn offset_from(&self, other: &Sample) -> i128 {
        (self.low - other.high).max(0) + (self.high - other.low).min(0)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Verdict {
    unconfirmed_since: Option<Duration>,
    outvoted_since: Option<Duration>,
    /// When it was last too far off to return, and its offset when it was last outvoted.
    fenced: Option<(Duration, i128)>,
}

/// The wall clocks of a cluster, as one coordinator measures them.
#[derive(Clone, Debug, Default)]
pub(super) struct Clocks {
    max_offset: Duration,
    samples: BTreeMap<NodeId, Sample>,
    verdicts: BTreeMap<NodeId, Verdict>,
}

impl Clocks {
    pub fn new(max_offset: Duration) -> Clocks {
        Clocks { max_offset, ..Clocks::default() }
    }

    pub fn sample(&mut self, node: NodeId, wall: u64, sent: Duration, received: Duration) {
        if wall > 0 && self.samples.get(&node).is_none_or(|known| known.sent <= sent) {
            let [low, high] = [received, sent].map(|time| i128::from(wall) - time.as_micros() as i128);
            self.samples.insert(node, Sample { low, high, sent });
        }
    }

    pub fn update(&mut self, members: usize, now: Duration) {
        self.samples.retain(|_, sample| now <= sample.sent + SAMPLE_LIFETIME);
        self.verdicts.retain(|node, _| self.samples.contains_key(node));
        let (samples, limit) = (&self.samples, self.max_offset.as_micros() as i128);
        let latest = samples.values().map(|sample| sample.low).max().unwrap_or(0);
        let earliest = samples.values().map(|sample| sample.high).min().unwrap_or(0);
        let opponents = |own: &Sample, limit: i128, since: Duration| {
            // A clock that agrees with both extremes agrees with all, so a healthy cluster takes linear time.
            if (latest - own.high).max(own.low - earliest) <= limit {
                return 0;
            }
            samples.values().filter(|other| other.sent >= since && own.offset_from(other).abs() > limit).count()
        };
        let supporters = |own: &Sample| samples.len() - opponents(own, limit, Duration::ZERO);
        let is_majority = |votes: usize| 2 * votes > samples.len();
        // If all clocks differ, none is known to be right.
        let has_majority = samples.values().any(|sample| is_majority(supporters(sample)));
        for (node, own) in samples {
            let verdict = self.verdicts.entry(*node).or_default();
            let outvoted = |limit, since| has_majority && own.sent >= since && is_majority(opponents(own, limit, since));
            verdict.unconfirmed_since = (2 * supporters(own) < members).then(|| verdict.unconfirmed_since.unwrap_or(now));
            verdict.outvoted_since = outvoted(limit, Duration::ZERO).then(|| verdict.outvoted_since.unwrap_or(now));
            verdict.fenced = if verdict.outvoted_since.is_some_and(|since| outvoted(limit, since + GRACE)) {
                let mut offsets: Vec<i128> = samples.values().map(|other| own.offset_from(other)).collect();
                offsets.sort_unstable_by_key(|offset| offset.abs());
                Some((now, offsets[offsets.len() / 2]))
            } else if outvoted(limit / 10 * 9, Duration::ZERO) {
                // The margin keeps a clock at the limit from flapping.
                verdict.fenced.map(|(_, offset)| (now, offset))
            } else {
                verdict.fenced.filter(|(wrong, _)| own.sent < *wrong + SETTLE)
            };
        }
    }

    /// Why a node is fenced.
    pub fn fault(&self, node: NodeId) -> Option<String> {
        let (_, offset) = self.verdicts.get(&node)?.fenced?;
        let side = if offset > 0 { "ahead of" } else { "behind" };
        let (seconds, limit) = (offset.abs() as f64 / 1e6, self.max_offset.as_secs_f64());
        Some(format!("its clock is {seconds:.1} s {side} the majority (--max-clock-offset is {limit} s)"))
    }

    pub fn is_outvoted(&self, node: NodeId) -> bool {
        self.verdicts.get(&node).is_some_and(|verdict| verdict.outvoted_since.is_some())
    }

    /// Whether a node responds and no majority disputes its clock.
    pub fn is_undisputed(&self, node: NodeId) -> bool {
        self.verdicts.get(&node).is_some_and(|verdict| verdict.fenced.is_none() && verdict.outvoted_since.is_none())
    }

    pub fn is_trusted(&self, node: NodeId, now: Duration) -> bool {
        self.is_undisputed(node) && self.verdicts[&node].unconfirmed_since.is_none_or(|since| now >= since + SETTLE)
    }
}
