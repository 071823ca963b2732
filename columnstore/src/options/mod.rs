//! The settings of a data directory, and their limits.

pub(crate) mod integrity;
pub(crate) mod merge_throttle;

use std::sync::Arc;
use std::time::Duration;

use stoa_scheduler::Scheduler;

use crate::clock::Clock;
use crate::definition::MAX_PARTITIONS;
use integrity::Integrity;
use merge_throttle::MergeThrottle;

/// Most rows that a segment may have.
pub const MAX_SEGMENT_ROWS: usize = 1 << 20;

/// Most bytes of a record of the log.
pub const MAX_RECORD_BYTES: usize = 1 << 30;

/// With less, the many tiny segments would cost more memory than the merge saves.
const MIN_MERGE_MEMORY: u64 = 4 << 20;

/// When a commit of rows counts as done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// When the log is on disk.
    #[default]
    Sync,
    /// When the operating system has it: a crash of the machine may lose the last tenth of a second, wholly and from the end.
    Async,
}

/// Settings of an open data directory. They do not change what is stored already.
#[derive(Clone, Debug)]
pub struct Options {
    /// Rows of a full segment, 1 to [`MAX_SEGMENT_ROWS`]. `STOA_SEGMENT_ROWS`.
    pub segment_rows: usize,
    /// Bytes of rows, before they are encoded, that make a segment full; a row that has more has a segment of its own.
    pub segment_bytes: usize,
    /// Largest log record of a commit, at most [`MAX_RECORD_BYTES`]; rows that do not fit are written as segments.
    pub record_bytes: usize,
    /// Partitions of a table without a clause for it. `STOA_PARTITIONS`; otherwise one per core.
    pub default_partitions: u32,
    /// Rows in memory of a partition that make the flusher seal them into a segment. `STOA_FLUSH_ROWS`.
    pub flush_rows: usize,
    /// Bytes of rows in memory of a partition that do so.
    pub flush_bytes: usize,
    /// Bytes of rows that one merge has in memory at most, as long as a single segment is not larger. `STOA_MERGE_BYTES`.
    pub merge_bytes: u64,
    /// The estimated peak memory of one merge, including its sorting and encoding. A segment that needs more is rewritten in pieces.
    pub merge_memory: u64,
    /// A segment with any deleted row is rewritten once its file is this old. `STOA_RECLAIM_SECONDS`.
    pub reclaim_age: Duration,
    /// The throttle of background merges, shared by all directories that are opened with a clone of these options.
    /// `STOA_MERGE_REST`.
    pub merge_throttle: MergeThrottle,
    /// Runs the loads, flushes and merges of all directories that are opened with a clone of these options, and their queries.
    pub scheduler: Scheduler,
    /// The damaged files of all directories that are opened with a clone of these options, and the source of their repair.
    pub integrity: Integrity,
    /// Whether segments have index files. Without them scans use zone maps, and unique keys are indexed in memory. `STOA_INDEXES=0`.
    pub indexes: bool,
    /// Size of the log that triggers a checkpoint. `STOA_CHECKPOINT_BYTES`.
    pub checkpoint_bytes: u64,
    /// Flushes, merges and writes a manifest after every commit, before it returns, and shreds JSON in segments of any size: for
    /// tests. `STOA_EAGER_MAINTENANCE=1`.
    pub eager_maintenance: bool,
    /// When commits of rows are acknowledged; all others are when they are on disk. `STOA_DURABILITY=async`.
    pub durability: Durability,
    /// Rows in memory are flushed after this time, however few they are.
    pub flush_age: Duration,
    /// How long superseded snapshots are retained, for queries that read several directories ([`crate::Database::snapshot_at`]).
    pub keep_snapshots: Duration,
    /// The clock of commit timestamps, if several directories share one.
    pub clock: Option<Arc<Clock>>,
    /// Whether commits wait for the disk. Only tests that open thousands of directories turn it off. `STOA_FSYNC=0`.
    pub fsync: bool,
}

impl Default for Options {
    fn default() -> Options {
        let cores = std::thread::available_parallelism().map_or(1, |n| n.get() as u32);
        Options {
            segment_rows: MAX_SEGMENT_ROWS,
            segment_bytes: 1 << 30,
            record_bytes: MAX_RECORD_BYTES,
            default_partitions: cores,
            flush_rows: 1 << 16,
            flush_bytes: 64 << 20,
            merge_bytes: 256 << 20,
            merge_memory: u64::MAX,
            reclaim_age: Duration::from_secs(24 * 3600),
            merge_throttle: MergeThrottle::resting(1.0),
            scheduler: Scheduler::default(),
            integrity: Integrity::default(),
            indexes: true,
            checkpoint_bytes: 256 << 20,
            eager_maintenance: false,
            durability: Durability::Sync,
            flush_age: Duration::from_secs(30),
            keep_snapshots: Duration::ZERO,
            clock: None,
            fsync: true,
        }
    }
}

impl Options {
    /// Limits merges to half of a process's memory limit.
    #[must_use]
    pub fn with_memory_limit(self, bytes: usize) -> Options {
        Options { merge_memory: self.merge_memory.min((bytes as u64 / 2).max(MIN_MERGE_MEMORY)), ..self }
    }

    /// The defaults, overridden by the environment.
    #[must_use]
    pub fn from_env() -> Options {
        let number = |name: &str| std::env::var(name).ok().and_then(|v| v.parse::<usize>().ok()).filter(|n| *n > 0);
        let defaults = Options::default();
        Options {
            segment_rows: number("STOA_SEGMENT_ROWS").map_or(defaults.segment_rows, |n| n.min(MAX_SEGMENT_ROWS)),
            default_partitions: number("STOA_PARTITIONS")
                .map_or(defaults.default_partitions, |n| n.min(MAX_PARTITIONS as usize) as u32),
            segment_bytes: defaults.segment_bytes,
            record_bytes: defaults.record_bytes,
            flush_rows: number("STOA_FLUSH_ROWS").unwrap_or(defaults.flush_rows),
            flush_bytes: defaults.flush_bytes,
            flush_age: defaults.flush_age,
            merge_bytes: number("STOA_MERGE_BYTES").map_or(defaults.merge_bytes, |n| n as u64),
            merge_memory: defaults.merge_memory,
            reclaim_age: number("STOA_RECLAIM_SECONDS").map_or(defaults.reclaim_age, |n| Duration::from_secs(n as u64)),
            merge_throttle: match std::env::var("STOA_MERGE_REST").ok().and_then(|v| v.parse().ok()) {
                Some(rest) => MergeThrottle::resting(rest),
                None => defaults.merge_throttle,
            },
            scheduler: defaults.scheduler,
            integrity: defaults.integrity,
            indexes: std::env::var("STOA_INDEXES").map_or(defaults.indexes, |v| v != "0"),
            checkpoint_bytes: number("STOA_CHECKPOINT_BYTES").map_or(defaults.checkpoint_bytes, |n| n as u64),
            eager_maintenance: std::env::var("STOA_EAGER_MAINTENANCE").is_ok_and(|v| v == "1"),
            durability: match std::env::var("STOA_DURABILITY") {
                Ok(word) if word.eq_ignore_ascii_case("async") => Durability::Async,
                _ => defaults.durability,
            },
            keep_snapshots: defaults.keep_snapshots,
            clock: None,
            fsync: std::env::var("STOA_FSYNC").map_or(defaults.fsync, |v| v != "0"),
        }
    }
}
