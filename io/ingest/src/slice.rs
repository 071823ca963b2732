//! The parts of a batch, and the result of reading them.

use std::fmt;
use std::ops::Range;

use crate::position::FilePosition;

/// A part of a batch that one reader reads in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Slice {
    /// The unread part of a file.
    File(FileSlice),
    /// Messages of one Kafka partition, and the leader epoch of the message before them, if it is known.
    Offsets(OffsetRange, Option<i32>),
}

/// The records of a file from a position up to its listed size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileSlice {
    /// The file.
    pub file: FileVersion,
    /// The inode number that the name must still have.
    pub inode: Option<u64>,
    /// The part that was read before.
    pub start: FilePosition,
    /// No writer is expected to continue, so the end of the file also ends a record.
    pub is_complete: bool,
}

impl FileSlice {
    /// All of a complete file.
    #[must_use]
    pub fn whole(file: FileVersion) -> FileSlice {
        FileSlice { file, inode: None, start: FilePosition::default(), is_complete: true }
    }

    /// Its size in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.file.size.saturating_sub(self.start.prefix.bytes)
    }
}

/// A file as it was listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileVersion {
    /// Its absolute path, or its key in the bucket.
    pub name: String,
    /// Its size in bytes.
    pub size: u64,
    /// Its ETag, or its modification time.
    pub version: String,
}

/// Messages of one Kafka partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    /// The partition.
    pub partition: i32,
    /// The offsets, which may have gaps.
    pub offsets: Range<i64>,
    /// The reader stops after the message that reaches this size.
    pub max_bytes: u64,
}

/// The position of a record in its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// In a file.
    File {
        /// As [`FileVersion::name`].
        name: String,
        /// The line, or the row of a binary format, from 1. `None`: the error concerns the whole file.
        line: Option<u64>,
    },
    /// In a Kafka message.
    Message {
        /// Its partition.
        partition: i32,
        /// Its offset.
        offset: i64,
    },
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::File { name, line: Some(line) } => write!(f, "file '{name}', line {line}"),
            Origin::File { name, line: None } => write!(f, "file '{name}'"),
            Origin::Message { partition, offset } => write!(f, "partition {partition}, offset {offset}"),
        }
    }
}

/// The class of a record's error, as in `SKIP ... ERRORS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectKind {
    /// The record is malformed, or lacks a field.
    Parser,
    /// A value does not fit its column, an expression fails, or a NOT NULL or CHECK constraint is violated.
    Constraint,
    /// A unique key already exists.
    DuplicateKey,
}

/// A record that was not loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected {
    /// Its position.
    pub origin: Origin,
    /// The class of the error.
    pub kind: RejectKind,
    /// The column, if one is at fault.
    pub column: Option<String>,
    /// The error.
    pub reason: String,
    /// The record as the source has it. A row of a Parquet or Avro file is given as JSON.
    pub bytes: Vec<u8>,
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let column = self.column.as_ref().map(|name| format!(", column '{name}'")).unwrap_or_default();
        write!(f, "{}{column}: {}", self.origin, self.reason)
    }
}

/// How much of a slice was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SliceProgress {
    /// The first offset that was not consumed; 0 for a file.
    pub next_offset: i64,
    /// Bytes of the source.
    pub bytes: u64,
    /// Rows that were passed on to the table.
    pub rows: u64,
    /// Those of them that delete.
    pub deletions: u64,
    /// Records that WHERE excluded.
    pub filtered: u64,
    /// Messages without a value.
    pub tombstones: u64,
    /// The position after the consumed part of a file; `None` if it has no complete record yet, or was rejected.
    pub end: Option<FilePosition>,
    /// The leader epoch of the last consumed message, if there was one and the broker reports it.
    pub epoch: Option<i32>,
}

/// The result of reading slices.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// One entry for each slice, in order.
    pub slices: Vec<SliceProgress>,
    /// The skipped records.
    pub rejected: Vec<Rejected>,
    /// Warnings that reject nothing, such as a field without a column. A pipeline reports each text once.
    pub notices: Vec<String>,
}
