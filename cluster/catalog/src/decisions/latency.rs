//! Finds the leaves that are much slower than the others, and delays the return of those that fail repeatedly.
//!
//! A sample is an outlier if it exceeds both a threshold and a multiple of the other leaves' median, so a cluster that is slow as a whole
//! has none. Samples are weighted by time and fill a leaky bucket. That finds constant delay, packet loss and repeated pauses alike, and
//! ignores a single stall. An offline leaf must meet stricter limits, for longer after each relapse.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use stoa_replication::internal::LatencyReport;

use crate::{Catalog, LeafState, NodeId};

/// The default of `--slow-leaf-latency`.
pub const SLOW_LEAF_LATENCY: Duration = Duration::from_millis(100);
/// An outlier takes so many times the median.
const RATIO: u32 = 4;
/// The factor on the threshold of a leaf that is catching up. Fencing it for the load of a copy would restart that copy forever.
const COPY_TOLERANCE: u32 = 5;
/// The bucket drains so many times slower than it fills: it overflows if a leaf is slow for more than a fifth of the time.
const LEAK: u32 = 4;
/// The most time that one sample stands for.
const MAX_WEIGHT: Duration = Duration::from_millis(1500);
/// The time constant of the moving averages.
const SMOOTHING: Duration = Duration::from_secs(3);
/// The level of the bucket at which a leaf is reported.
const WARNING: Duration = Duration::from_secs(3);
/// How long a slow leaf must be fast before it returns. Doubles with each relapse within `MEMORY`.
const RECOVERY: Duration = Duration::from_secs(6);
const MAX_DOUBLINGS: u32 = 4;
const MEMORY: Duration = Duration::from_secs(600);
/// A process that fails over again within this time of its return is on probation, for a time that doubles between the bounds.
const FLAPPING: Duration = Duration::from_secs(30);
const MIN_PROBATION: Duration = Duration::from_secs(3);
const MAX_PROBATION: Duration = Duration::from_secs(12);
/// The pause between two probes, and the pause for `ATTENTION` after a slow one. Only frequent probes measure packet loss.
const PAUSE: Duration = Duration::from_millis(400);
const SHORT_PAUSE: Duration = Duration::from_millis(25);
const ATTENTION: Duration = Duration::from_secs(5);
/// A heartbeat may wait for so many syncs, since it visits every copy, and for so many round trips, including a new connection.
const SYNCS_PER_HEARTBEAT: u32 = 64;
const ROUND_TRIPS_PER_HEARTBEAT: u32 = 8;

/// What is measured of a leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signal {
    /// The round trip from this coordinator.
    RoundTrip,
    /// A sync of its disk.
    Sync,
    /// The median round trip to the other leaves.
    Link,
}

#[derive(Clone, Copy, Debug)]
struct Gauge {
    last: Duration,
    mean: Duration,
}

#[derive(Clone, Debug, Default)]
struct History {
    /// The time of the last probe, unless it failed.
    answered: Option<Duration>,
    gauges: BTreeMap<Signal, Gauge>,
    links: BTreeMap<NodeId, Duration>,
    attention_until: Duration,
    /// The level of the bucket.
    slow_for: Duration,
    /// The progress of its recovery.
    fast_for: Duration,
    fault: Option<String>,
    relapses: u32,
    recovered: Duration,
    incarnation: u64,
    was_online: bool,
    /// This process has been failed over.
    has_failed: bool,
    flaps_until: Duration,
    probation: Duration,
}

impl History {
    fn record(&mut self, signal: Signal, sample: Option<Duration>, weight: Duration) {
        let (before, share) = (self.gauges.remove(&signal), weight.div_duration_f64(SMOOTHING));
        let mean = |last: Duration| before.map_or(last, |gauge| gauge.mean.mul_f64(1.0 - share) + last.mul_f64(share));
        self.gauges.extend(sample.map(|last| (signal, Gauge { last, mean: mean(last) })));
    }

    fn follow(&mut self, state: LeafState, now: Duration) {
        match (std::mem::replace(&mut self.was_online, state == LeafState::Online), state) {
            (true, LeafState::Offline) => {
                let doubled = (self.probation * 2).clamp(MIN_PROBATION, MAX_PROBATION);
                self.probation = if now < self.flaps_until { doubled } else { Duration::ZERO };
                (self.has_failed, self.fast_for) = (true, Duration::ZERO);
            }
            (false, LeafState::Online) if self.has_failed => self.flaps_until = now + FLAPPING,
            _ => {}
        }
        if self.fault.is_none() && now > self.recovered + MEMORY {
            self.relapses = 0;
        }
    }
}

/// The latencies of the leaves, as one coordinator measures them.
#[derive(Clone, Debug)]
pub struct Latencies {
    leaves: BTreeMap<NodeId, History>,
    threshold: Duration,
    /// The failover timeout of a silent leaf.
    silent: Duration,
}

/// Of an even number of values, the higher or the lower middle one.
fn median(values: impl Iterator<Item = Duration>, higher: bool) -> Option<Duration> {
    let mut values: Vec<Duration> = values.collect();
    values.sort_unstable();
    values.get(values.len().checked_sub(usize::from(!higher))? / 2).copied()
}

impl Latencies {
    pub(super) fn new(silent: Duration) -> Latencies {
        Latencies { leaves: BTreeMap::new(), threshold: SLOW_LEAF_LATENCY, silent: silent.max(Duration::from_secs(1)) }
    }

    /// Sets the latency below which no leaf is slow.
    pub fn set_threshold(&mut self, threshold: Duration) {
        self.threshold = threshold.min(self.silent);
    }

    /// Records the reply to a probe, and returns the pause before the next one.
    pub fn sample(
        &mut self,
        catalog: &Catalog,
        leaf: NodeId,
        round_trip: Duration,
        report: &LatencyReport,
        now: Duration,
    ) -> Duration {
        let links = catalog.leaves.iter().filter_map(|(id, other)| Some((*id, *report.links.get(&other.address)?)));
        self.leaves.entry(leaf).or_default().links = links.collect();
        let link = median(self.links(leaf).map(|(_, time)| time), false);
        let history = self.leaves.entry(leaf).or_default();
        let weight = history.answered.replace(now).map_or(round_trip, |last| now.saturating_sub(last)).min(MAX_WEIGHT);
        for (signal, sample) in [(Signal::RoundTrip, Some(round_trip)), (Signal::Sync, report.sync), (Signal::Link, link)] {
            history.record(signal, sample, weight);
        }
        if round_trip >= self.threshold {
            history.attention_until = now + ATTENTION;
        }
        let pause = if now < history.attention_until { SHORT_PAUSE } else { PAUSE };
        self.judge(catalog, leaf, weight, now);
        pause
    }

    fn judge(&mut self, catalog: &Catalog, leaf: NodeId, weight: Duration, now: Duration) {
        let (outlier, capacity) = (self.outlier(catalog, leaf), self.capacity());
        let history = self.leaves.entry(leaf).or_default();
        if outlier.is_some() {
            history.slow_for = (history.slow_for + weight).min(capacity);
            history.fast_for = history.fast_for.saturating_sub(weight * 2 * LEAK);
            if history.fault.is_none() && history.slow_for >= WARNING.min(capacity) {
                (history.fault, history.fast_for) = (outlier, Duration::ZERO);
            }
            return;
        }
        history.slow_for = history.slow_for.saturating_sub(weight / LEAK);
        history.fast_for += weight;
        if history.fault.is_some() && history.fast_for >= RECOVERY * (1 << history.relapses) {
            history.relapses = (history.relapses + u32::from(!catalog.is_online(leaf))).min(MAX_DOUBLINGS);
            (history.fault, history.slow_for, history.recovered) = (None, Duration::ZERO, now);
        }
    }

    /// Twice the timeout of a leaf, so that the failure of a leaf is noticed first.
    fn capacity(&self) -> Duration {
        self.silent.saturating_mul(2)
    }

    /// Whether the last probe of a leaf found any latency at the threshold.
    #[must_use]
    pub fn is_suspect(&self, leaf: NodeId) -> bool {
        let gauges = self.responsive(leaf).into_iter().flat_map(|history| history.gauges.values().map(|gauge| gauge.last));
        gauges.chain(self.links(leaf).map(|(_, time)| time)).any(|time| time >= self.threshold)
    }

    /// Whether a leaf answers and has no recent outlier, so that rare probes suffice.
    #[must_use]
    pub fn is_calm(&self, leaf: NodeId) -> bool {
        self.responsive(leaf).is_some_and(|history| history.fault.is_none() && history.slow_for.is_zero())
    }

    /// Records that a probe was postponed. That time is neither silence nor weight of the next sample.
    pub fn postponed(&mut self, leaf: NodeId, time: Duration) {
        if let Some(answered) = self.leaves.get_mut(&leaf).and_then(|history| history.answered.as_mut()) {
            *answered += time;
        }
    }

    /// Records a failed probe.
    pub fn missed(&mut self, leaf: NodeId) {
        let history = self.leaves.entry(leaf).or_default();
        (history.answered, history.fast_for) = (None, Duration::ZERO);
    }

    /// Records a heartbeat. A restart ends the probation, but not a verdict on the machine's disk or links.
    pub(super) fn heard(&mut self, leaf: NodeId, incarnation: u64) {
        if let Some(history) = self.leaves.get_mut(&leaf).filter(|history| history.incarnation != incarnation) {
            (history.incarnation, history.has_failed) = (incarnation, false);
            (history.probation, history.flaps_until) = (Duration::ZERO, Duration::ZERO);
        }
    }

    pub(super) fn update(&mut self, catalog: &Catalog, now: Duration) {
        self.leaves.retain(|id, history| catalog.leaves.get(id).inspect(|leaf| history.follow(leaf.state, now)).is_some());
    }

    /// Whether a probe of a leaf has ended. Until then, it may be one that an earlier leader has fenced.
    #[must_use]
    pub fn was_probed(&self, leaf: NodeId) -> bool {
        self.leaves.contains_key(&leaf)
    }

    fn responsive(&self, leaf: NodeId) -> Option<&History> {
        self.leaves.get(&leaf).filter(|history| history.answered.is_some())
    }

    /// The round trips to other leaves. The faster direction counts, because a probe can queue behind the rows of a shuffle.
    fn links(&self, leaf: NodeId) -> impl Iterator<Item = (NodeId, Duration)> {
        let own = self.leaves.get(&leaf).into_iter().flat_map(|history| &history.links);
        own.filter_map(move |(other, time)| Some((*other, *time.min(self.responsive(*other)?.links.get(&leaf)?))))
    }

    /// Why the last sample of a leaf is an outlier.
    pub(super) fn outlier(&self, catalog: &Catalog, leaf: NodeId) -> Option<String> {
        let history = self.responsive(leaf)?;
        let is_online = catalog.is_online(leaf);
        let is_fenced = !is_online && history.fault.is_some();
        let (threshold, ratio) = if is_fenced { (self.threshold / 2, RATIO / 2) } else { (self.threshold, RATIO) };
        let is_excused = |time: Duration| {
            let mut partitions = catalog.databases.values().flat_map(|database| &database.partitions);
            let is_moderate = time < (threshold * COPY_TOLERANCE).min(self.silent);
            time < threshold || is_online && is_moderate && partitions.any(|partition| partition.copies.spares.contains(&leaf))
        };
        let compare = |signal: Signal, own: Gauge| {
            if is_excused(own.last) {
                return None;
            }
            let others = self.leaves.keys().filter(|other| **other != leaf && catalog.is_online(**other));
            let usual = median(others.filter_map(|other| self.mean(*other, signal)), !is_fenced)?;
            let text = || format!("{} ms, against {} ms for other leaves", own.last.as_millis(), usual.as_millis());
            // One reply that an outage held back raises the mean for seconds.
            (own.mean.min(own.last) >= usual * ratio).then(text)
        };
        let of = |signal| compare(signal, *history.gauges.get(&signal)?);
        let network = of(Signal::RoundTrip).map(|times| format!("it is slow: a round trip takes {times}"));
        network.or_else(|| of(Signal::Sync).map(|times| format!("its disk is slow: a sync takes {times}"))).or_else(|| {
            let (other, time) = self.slowest_link(catalog, leaf, threshold)?;
            let times = compare(Signal::Link, Gauge { last: time, mean: time })?;
            Some(format!("its link to leaf {} is slow: a round trip takes {times}", catalog.leaves.get(&other)?.address))
        })
    }

    /// The slowest link to an online leaf that is this leaf's fault: it is offline, or the end with more slow links.
    fn slowest_link(&self, catalog: &Catalog, leaf: NodeId, threshold: Duration) -> Option<(NodeId, Duration)> {
        let slow = |end: NodeId| self.links(end).filter(move |(_, time)| *time >= threshold);
        let rank = |end: NodeId| {
            let is_fenced = !catalog.is_online(end) && self.fault(end).is_some();
            let is_far = self.mean(end, Signal::RoundTrip).is_some_and(|time| time >= threshold);
            (is_fenced, slow(end).count(), is_far, end)
        };
        let own = rank(leaf);
        slow(leaf).filter(|(other, _)| catalog.is_online(*other) && rank(*other) < own).max_by_key(|(_, time)| *time)
    }

    /// The moving average of a leaf that answers.
    #[must_use]
    pub fn mean(&self, leaf: NodeId, signal: Signal) -> Option<Duration> {
        Some(self.responsive(leaf)?.gauges.get(&signal)?.mean)
    }

    /// Why a leaf that answers counts as slow.
    #[must_use]
    pub fn fault(&self, leaf: NodeId) -> Option<&String> {
        self.responsive(leaf)?.fault.as_ref()
    }

    /// The time that its latency can add to a heartbeat; `None` if the leaf has stopped answering probes.
    #[must_use]
    pub fn heartbeat_delay(&self, leaf: NodeId, now: Duration) -> Option<Duration> {
        let history = self.leaves.get(&leaf)?;
        let of = |signal| history.gauges.get(&signal).map_or(Duration::ZERO, |gauge| gauge.last.max(gauge.mean));
        let delay = of(Signal::Sync) * SYNCS_PER_HEARTBEAT + of(Signal::RoundTrip) * ROUND_TRIPS_PER_HEARTBEAT;
        (now.saturating_sub(history.answered?) < self.silent).then_some(delay)
    }

    /// Whether a leaf has been slow for long enough to be failed over.
    pub(super) fn is_due(&self, leaf: NodeId) -> bool {
        // One fast sample after the overflow does not revoke it.
        self.responsive(leaf).is_some_and(|history| history.fault.is_some() && history.slow_for + SHORT_PAUSE >= self.capacity())
    }

    /// Why an offline leaf may not return yet.
    pub(super) fn keeps_out(&self, catalog: &Catalog, leaf: NodeId) -> Option<String> {
        let history = self.leaves.get(&leaf)?;
        let flaps = || format!("it has failed repeatedly, and returns after {} s without a fault", history.probation.as_secs());
        let suspicion = || self.outlier(catalog, leaf).map(|_| "it is slower than the other leaves".to_owned());
        history.fault.clone().or_else(|| (history.fast_for < history.probation).then(flaps)).or_else(suspicion)
    }
}
