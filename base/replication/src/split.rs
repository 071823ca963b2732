//! What the leader and the leaves exchange to split the partitions of a database.

use std::collections::BTreeMap;

use crate::Position;

/// An attempt to split a database that is running or has committed. Any other attempt up to the version of the orders has aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SplitOrder {
    /// The catalog version at which it began.
    pub attempt: u64,
    /// Whether the new partitions have replaced the old ones.
    pub committed: bool,
}

/// The steps of an attempt. All leaves complete one before any begins the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SplitStep {
    /// Hashes and links segments, while statements continue.
    Prepare,
    /// Refuses new prepares, and waits for the transactions in doubt.
    Drain,
    /// Refuses all commits, which fixes the end of each log.
    Seal,
    /// Writes the new partitions. From here on the old ones stay sealed through a restart.
    Build,
    /// Refuses reads.
    Close,
}

impl SplitStep {
    /// All steps, in order.
    pub const ALL: [SplitStep; 5] = [SplitStep::Prepare, SplitStep::Drain, SplitStep::Seal, SplitStep::Build, SplitStep::Close];
}

/// A step for one leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitRequest {
    /// The storage name of the database, in lower case.
    pub database: String,
    /// See [`SplitOrder::attempt`].
    pub attempt: u64,
    /// The number of partitions before the split.
    pub partitions: u32,
    /// The step.
    pub step: SplitStep,
    /// The leaf's copies by ordinal. After [`SplitStep::Seal`], each has the end of its master's log.
    pub copies: BTreeMap<u32, Position>,
}

/// The result of a step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SplitReply {
    /// The segments that [`SplitStep::Prepare`] has left for the next call.
    pub remaining: u64,
    /// After [`SplitStep::Seal`], the end of the log of each master on the leaf.
    pub sealed: BTreeMap<u32, Position>,
}

const MARK: &str = "__split";

/// The base name and the attempt in a result of [`split_name`].
#[must_use]
pub fn parse_split_name(name: &str) -> Option<(&str, u32)> {
    let (base, attempt) = name.rsplit_once(MARK).filter(|(base, _)| !base.is_empty())?;
    Some((base, attempt.parse().ok()?))
}

/// The storage name that a database has after an attempt.
#[must_use]
pub fn split_name(database: &str, attempt: u64) -> String {
    let base = database.rsplit_once(MARK).map_or(database, |(base, _)| base);
    format!("{base:.36}{MARK}{attempt}").to_lowercase()
}
