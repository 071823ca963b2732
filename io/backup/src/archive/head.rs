//! The head of a round, as JSON. The newest one says what is restorable.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use stoa_columnstore::Position;

use super::clock::Anchor;
use crate::{MANIFEST, REFERENCE_FILE};

/// Of the format.
pub(super) const VERSION: u32 = 1;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub(super) version: u32,
    /// Heads are numbered from 1, without gaps.
    pub number: u64,
    /// A random number of the process that wrote it.
    pub(super) writer: u64,
    /// The timeline that its database was restored from, or was last archived in.
    pub(super) follows: Option<String>,
    /// The instant of the first head.
    pub(super) began: i64,
    /// The time of the cut.
    pub end: Anchor,
    /// From the end of the previous head on. Empty if only the end of this one is restorable.
    pub(super) anchors: Vec<Anchor>,
    /// Microseconds since the first head, for retention. Steps of the wall clock do not count while one process runs.
    pub(super) age: u64,
    /// The age at which old heads last expired.
    pub(super) expired_at: u64,
    /// The restorable times, oldest first.
    pub windows: Vec<Window>,
    /// How often records were lost.
    pub gaps: u64,
    /// `None` for a data directory.
    pub layout: Option<Layout>,
    /// One for each log.
    pub streams: Vec<Stream>,
    /// Archiving was turned off.
    pub is_closed: bool,
}

/// Times without a gap, in which the wall clock did not go back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The first instant, in microseconds since 1970.
    pub from: i64,
    /// The last one.
    pub to: i64,
    /// The numbers of the first and the last head.
    pub(super) heads: [u64; 2],
}

/// The database of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// Its storage name, which a split changes.
    pub storage: String,
    /// The number of its partitions.
    pub partitions: u32,
    /// A split replaced these partitions at the end of the head.
    pub is_split: bool,
    /// Whether it had a REFERENCE table at any time of the head.
    pub has_reference: bool,
    /// The object with its definitions.
    pub schema: String,
}

/// The archived log of a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    /// As its manifest in a backup. Copies of the REFERENCE tables have different logs, and a suffix.
    pub name: String,
    /// The LSN, term and checksum of its last record, which may be later than the cut.
    pub(super) end: [u64; 3],
    /// Leads to the end of the head, and to later times.
    pub(super) chain: Chain,
    /// Leads to the earlier times of the head, if the log continues from the previous one.
    pub(super) interior: Option<Chain>,
    /// The records of this head.
    pub(super) chunks: Vec<Chunk>,
    /// The segments that they add.
    pub(super) segments: Vec<String>,
}

/// A base and the records after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Chain {
    pub base: String,
    pub lsn: u64,
    pub base_bytes: u64,
    /// `None` while there are no records.
    pub log: Option<LogSpan>,
}

/// The heads with the records of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogSpan {
    pub first: u64,
    pub last: u64,
    /// That of the first head.
    pub age: u64,
    /// Uncompressed.
    pub bytes: u64,
}

/// Consecutive records: a zstd frame in a log object. Each record is a u32 length and a body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Chunk {
    pub object: String,
    pub bytes: Range<u64>,
    pub lsns: Range<u64>,
    /// The latest time of its records.
    pub time: u64,
}

impl Stream {
    /// Its last record.
    #[must_use]
    pub fn position(&self) -> Position {
        let [lsn, term, checksum] = self.end;
        Position { lsn, term, checksum }
    }

    /// Whether it is that of a copy of the REFERENCE tables.
    #[must_use]
    pub fn is_reference(&self) -> bool {
        self.name.starts_with(REFERENCE_FILE)
    }
}

impl Head {
    /// The stream for a file of a backup, with the chain that leads to a time in this head.
    pub(super) fn chain_at(&self, file: &str, time: u64) -> Option<(&Stream, &Chain)> {
        let mut streams =
            self.streams.iter().filter(|stream| stream.name == file || file == REFERENCE_FILE && stream.is_reference());
        streams.find_map(|stream| Some((stream, if time >= self.end.time { &stream.chain } else { stream.interior.as_ref()? })))
    }

    /// Whether an earlier head is within its windows.
    pub(super) fn covers(&self, number: u64) -> bool {
        self.windows.iter().any(|window| (window.heads[0]..=window.heads[1]).contains(&number))
    }

    /// Whether every log continues from the previous head.
    pub(super) fn has_interior(&self) -> bool {
        let mut files = match &self.layout {
            Some(layout) => (0..layout.partitions)
                .map(|ordinal| ordinal.to_string())
                .chain(layout.has_reference.then(|| REFERENCE_FILE.to_owned()))
                .collect(),
            None => vec![MANIFEST.to_owned()],
        };
        files.retain(|file| self.chain_at(file, 0).is_none());
        files.is_empty()
    }

    /// Consecutive anchors. A head without an interior has its end twice.
    pub(super) fn spans(&self) -> impl Iterator<Item = (Anchor, Anchor)> {
        let starts = self.anchors.iter().copied().chain(self.anchors.is_empty().then_some(self.end));
        starts.zip(self.anchors.iter().copied().skip(1).chain([self.end]))
    }

    /// Adds its own times to the windows of the previous head.
    pub(super) fn extend_windows(&mut self) {
        let number = self.number;
        for (from, to) in Vec::from_iter(self.spans()) {
            match self.windows.last_mut().filter(|_| !self.anchors.is_empty() && from.utc <= to.utc) {
                Some(window) => (window.to, window.heads[1]) = (to.utc, number),
                None => self.windows.push(Window { from: to.utc, to: to.utc, heads: [number; 2] }),
            }
        }
    }

    /// Gives up the times before the end of an earlier head.
    pub(super) fn expire_before(&mut self, oldest: &Head) {
        let Some(at) = self.windows.iter().rposition(|window| window.heads[0] <= oldest.number) else { return };
        self.windows.drain(..at);
        (self.windows[0].from, self.windows[0].heads[0]) = (oldest.end.utc, oldest.number);
    }
}
