//! What a query did, per plan node: rows, batches, time, memory, scan counters, strategies. Workers count locally and merge once
//! at the end of a pipeline. Only small queries whose callers take no profile run without one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use stoa_plan::NodeId;

use super::adaptation::Adaptation;
pub use super::view_segments::ViewSegments;

/// How far a running query is; poll it from another thread.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<ProgressCounters>, Option<Arc<Adaptation>>);

/// Returns the progress of a part of a query: what is done, and of how much.
pub type HowFar = Arc<dyn Fn() -> (u64, u64) + Send + Sync>;

#[derive(Default)]
struct ProgressCounters {
    done: AtomicU64,
    total: AtomicU64,
    elsewhere: Mutex<Option<HowFar>>,
}

impl std::fmt::Debug for ProgressCounters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProgressCounters").field("done", &self.done).field("total", &self.total).finish_non_exhaustive()
    }
}

impl Progress {
    /// Morsels that are done, and morsels of the pipelines that have started; the latter grow while the query runs. What runs elsewhere
    /// counts as it was last heard of.
    #[must_use]
    pub fn now(&self) -> (u64, u64) {
        let elsewhere = self.0.elsewhere.lock().clone();
        let (done, total) = elsewhere.map_or((0, 0), |elsewhere| elsewhere());
        let [here_done, here_total] = [&self.0.done, &self.0.total].map(|counter| counter.load(Ordering::Relaxed));
        (done.saturating_add(here_done), total.saturating_add(here_total))
    }

    /// Counts what runs elsewhere for the query, in place of what was counted before.
    pub fn follow(&self, elsewhere: HowFar) {
        *self.0.elsewhere.lock() = Some(elsewhere);
    }

    /// The same counters, for a query that reports its row counts to this adaptation.
    #[doc(hidden)]
    #[must_use]
    pub fn with_adaptation(&self, adaptation: Option<Arc<Adaptation>>) -> Progress {
        Progress(self.0.clone(), adaptation)
    }

    /// The same adaptation, with counters that nobody else sees.
    #[doc(hidden)]
    #[must_use]
    pub fn hidden(&self) -> Progress {
        Progress(Arc::default(), self.1.clone())
    }

    /// See [`Progress::with_adaptation`].
    #[doc(hidden)]
    #[must_use]
    pub fn adaptation(&self) -> Option<&Adaptation> {
        self.1.as_deref()
    }

    pub(crate) fn add_total(&self, morsels: u64) {
        self.0.total.fetch_add(morsels, Ordering::Relaxed);
    }

    pub(crate) fn add_done(&self, morsels: u64) {
        self.0.done.fetch_add(morsels, Ordering::Relaxed);
    }
}

/// What scans count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScanCounters {
    /// Segments of the partitions that were read.
    pub segments: u64,
    /// Segments that a zone map or an empty run-time filter excluded whole.
    pub segments_skipped: u64,
    /// Blocks in all.
    pub blocks: u64,
    /// Blocks that were not read because no row could pass.
    pub blocks_skipped: u64,
    /// Blocks that a bitmap index decided, once for each predicate.
    pub blocks_by_index: u64,
    /// Rows in all.
    pub rows: u64,
    /// Rows that the predicates on encoded data let pass.
    pub rows_selected: u64,
    /// Values that were decoded for output.
    pub values_decoded: u64,
    /// Bytes of the columns that were read, as they are stored: what was skipped does not count.
    pub bytes: u64,
}

impl ScanCounters {
    /// The counters in the order of their fields, for the wire.
    #[must_use]
    pub fn to_array(&self) -> [u64; 9] {
        let ScanCounters {
            segments,
            segments_skipped,
            blocks,
            blocks_skipped,
            blocks_by_index,
            rows,
            rows_selected,
            values_decoded,
            bytes,
        } = *self;
        [segments, segments_skipped, blocks, blocks_skipped, blocks_by_index, rows, rows_selected, values_decoded, bytes]
    }

    /// The counters of [`ScanCounters::to_array`].
    #[must_use]
    pub fn from_array(all: [u64; 9]) -> ScanCounters {
        let [segments, segments_skipped, blocks, blocks_skipped, blocks_by_index, rows, rows_selected, values_decoded, bytes] =
            all;
        ScanCounters {
            segments,
            segments_skipped,
            blocks,
            blocks_skipped,
            blocks_by_index,
            rows,
            rows_selected,
            values_decoded,
            bytes,
        }
    }

    /// Adds the counts of another worker.
    pub fn add(&mut self, other: &ScanCounters) {
        let mut sums = self.to_array();
        sums.iter_mut().zip(other.to_array()).for_each(|(sum, more)| *sum += more);
        *self = ScanCounters::from_array(sums);
    }
}

/// What one plan node did.
#[derive(Clone, Debug, Default)]
pub struct NodeProfile {
    /// Rows that it produced.
    pub rows: u64,
    /// Batches that it produced.
    pub batches: u64,
    /// Time spent in it, summed over workers.
    pub cpu: Duration,
    /// Most bytes that it held.
    pub memory: u64,
    /// Scan counters, for scans.
    pub scan: Option<ScanCounters>,
    /// Groups that the workers of an aggregation found, by strategy; those of several workers count several times.
    pub groups: BTreeMap<String, u64>,
    /// Strategies and the like, each once, with a number where it is counted.
    pub notes: Vec<String>,
}

impl NodeProfile {
    /// Adds a note unless it is present. Notes of [`ViewSegments`] are summed.
    pub fn add_note(&mut self, note: String) {
        match ViewSegments::parse(&note) {
            Some(more) => self.add_view_segments(more),
            None if self.notes.contains(&note) => {}
            None => self.notes.push(note),
        }
    }

    fn add_view_segments(&mut self, more: ViewSegments) {
        match self.notes.iter_mut().find_map(|known| Some((ViewSegments::parse(known)?, known))) {
            Some((counts, known)) => *known = counts.plus(more).to_string(),
            None => self.notes.push(more.to_string()),
        }
    }

    /// Whether it read a stored state of a materialized view.
    #[must_use]
    pub fn read_view_states(&self) -> bool {
        self.notes.iter().filter_map(|note| ViewSegments::parse(note)).any(|read| read.from_states > 0 || read.corrected > 0)
    }

    /// Its groups by strategy and its notes, a line each.
    pub fn remarks(&self) -> impl Iterator<Item = String> {
        self.groups.iter().map(|(strategy, groups)| format!("{strategy}: groups={groups}")).chain(self.notes.iter().cloned())
    }
}

/// What a query did.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    /// Per node.
    pub nodes: BTreeMap<u32, NodeProfile>,
    /// Wall-clock time of the whole.
    pub wall: Duration,
    /// Most bytes that the query held.
    pub peak_memory: u64,
    /// The instruction set of the kernels that ran.
    pub kernels: &'static str,
}

impl Profile {
    /// The lines that EXPLAIN ANALYZE prints under a node.
    #[must_use]
    pub fn lines(&self, node: NodeId) -> Vec<String> {
        let Some(profile) = self.nodes.get(&node.0) else { return vec![] };
        let mut first = format!("rows={} batches={} time={:.3?}", profile.rows, profile.batches, profile.cpu);
        if profile.memory > 0 {
            first += &format!(" memory={}", bytes(profile.memory));
        }
        let mut lines = vec![first];
        if let Some(scan) = &profile.scan {
            lines.push(format!(
                "segments={} skipped={} blocks={} skipped={} by index={} rows={} selected={} values decoded={}",
                scan.segments,
                scan.segments_skipped,
                scan.blocks,
                scan.blocks_skipped,
                scan.blocks_by_index,
                scan.rows,
                scan.rows_selected,
                scan.values_decoded
            ));
        }
        lines.extend(profile.remarks());
        lines
    }

    /// Rows that all scans looked at or skipped.
    #[must_use]
    pub fn rows_scanned(&self) -> u64 {
        self.scans().map(|s| s.rows).sum()
    }

    /// Stored bytes that all scans read.
    #[must_use]
    pub fn bytes_read(&self) -> u64 {
        self.scans().map(|scan| scan.bytes).sum()
    }

    /// Segments and blocks that all scans skipped.
    #[must_use]
    pub fn skipped(&self) -> (u64, u64) {
        self.scans().fold((0, 0), |(s, b), scan| (s + scan.segments_skipped, b + scan.blocks_skipped))
    }

    fn scans(&self) -> impl Iterator<Item = &ScanCounters> {
        self.nodes.values().filter_map(|n| n.scan.as_ref())
    }
}

/// A size for people.
fn bytes(n: u64) -> String {
    match n {
        0..10_000 => format!("{n} B"),
        10_000..10_000_000 => format!("{} kB", n / 1000),
        _ => format!("{} MB", n / 1_000_000),
    }
}

/// Collects a [`Profile`] while the query runs.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    is_off: bool,
    nodes: Mutex<BTreeMap<u32, NodeProfile>>,
}

/// What a worker counted for one operator.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LocalCounts {
    pub rows: u64,
    pub batches: u64,
    pub nanos: u64,
}

impl Recorder {
    /// One that drops counts and notes.
    pub fn off() -> Recorder {
        Recorder { is_off: true, ..Recorder::default() }
    }

    /// Whether anybody reads the profile.
    pub fn is_on(&self) -> bool {
        !self.is_off
    }

    /// Adds a worker's counts.
    pub fn add(&self, node: NodeId, counts: &LocalCounts) {
        if self.is_off {
            return;
        }
        let mut nodes = self.nodes.lock();
        let entry = nodes.entry(node.0).or_default();
        entry.rows += counts.rows;
        entry.batches += counts.batches;
        entry.cpu += Duration::from_nanos(counts.nanos);
    }

    /// The rows that have been counted for a node.
    pub fn rows(&self, node: NodeId) -> Option<u64> {
        self.nodes.lock().get(&node.0).map(|profile| profile.rows)
    }

    /// Adds scan counters.
    pub fn add_scan(&self, node: NodeId, counters: &ScanCounters) {
        self.nodes.lock().entry(node.0).or_default().scan.get_or_insert_default().add(counters);
    }

    /// Notes that the node held this much memory.
    pub fn memory(&self, node: NodeId, held: usize) {
        let mut nodes = self.nodes.lock();
        let entry = nodes.entry(node.0).or_default();
        entry.memory = entry.memory.max(held as u64);
    }

    /// Adds the groups that a worker found by a strategy.
    pub fn groups(&self, node: NodeId, strategy: String, groups: u64) {
        *self.nodes.lock().entry(node.0).or_default().groups.entry(strategy).or_default() += groups;
    }

    /// Notes that the node wrote this much to disk, if anything.
    pub fn written(&self, node: NodeId, written: u64) {
        if written > 0 {
            self.note(node, format!("on disk: {}", bytes(written)));
        }
    }

    /// Notes a strategy, once.
    pub fn note(&self, node: NodeId, note: String) {
        /// A node that runs in many rounds has another time to note in each.
        const MOST: usize = 24;
        if self.is_off {
            return;
        }
        let mut nodes = self.nodes.lock();
        let entry = nodes.entry(node.0).or_default();
        if !note.is_empty() && (entry.notes.len() < MOST || ViewSegments::parse(&note).is_some()) {
            entry.add_note(note);
        }
    }

    /// Adds the segments that one run of an aggregation over a materialized view covered.
    pub fn view_segments(&self, node: NodeId, segments: ViewSegments) {
        self.nodes.lock().entry(node.0).or_default().add_view_segments(segments);
    }

    /// Takes the profile.
    pub fn finish(&self, wall: Duration, peak_memory: usize) -> Profile {
        Profile {
            nodes: std::mem::take(&mut *self.nodes.lock()),
            wall,
            peak_memory: peak_memory as u64,
            kernels: stoa_kernels::isa().name(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_view_counts_add_up_after_many_notes() {
        let (recorder, node) = (Recorder::default(), NodeId(1));
        (0..100).for_each(|round| recorder.note(node, format!("round {round}")));
        (0..2).for_each(|_| recorder.view_segments(node, ViewSegments { from_states: 1, corrected: 2, scanned: 3 }));
        let profile = recorder.finish(Duration::ZERO, 0);
        assert_eq!(profile.lines(node).last().unwrap(), "segments: 2 from states, 4 corrected, 6 scanned");
        assert!(profile.nodes[&1].read_view_states());
    }
}
