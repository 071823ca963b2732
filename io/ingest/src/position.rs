//! How far a file has been read, and how to recognize the bytes up to there under any name.

use serde::{Deserialize, Serialize};

/// The consumed part of a file. The default is its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePosition {
    /// The consumed bytes.
    pub prefix: Fingerprint,
    /// Where the next record starts.
    pub resume: Resume,
}

/// Identifies the first bytes of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// Their number.
    pub bytes: u64,
    /// Checksums that can be verified in constant time. Objects have none, since they would cost requests.
    pub edges: Option<Edges>,
    /// The CRC-32 of all of them, unless computing it would have meant reading them again.
    pub whole: Option<u32>,
}

/// CRC-64 checksums of both ends of a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edges {
    /// The length of the head. It does not grow with the file, so that it also identifies an earlier, shorter copy.
    pub head_bytes: u32,
    /// The checksum of the head.
    pub head: u64,
    /// The checksum of the last bytes.
    pub tail: u64,
}

/// The first record after a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resume {
    /// As the decoder reported it.
    At(RecordPosition),
    /// The prefix was loaded as a whole file, by a release that stored no position.
    AfterLoaded,
    /// The prefix was skipped. A record that it cuts is loaded whole.
    AfterSkipped,
}

impl Default for Resume {
    fn default() -> Resume {
        Resume::At(RecordPosition::default())
    }
}

/// A position between two records. It refers to the decompressed UTF-8 text, so it also holds in a compressed copy of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordPosition {
    /// The bytes of text before it; 0 in a binary format.
    pub text: u64,
    /// The lines before it, or the records of a binary format.
    pub lines: u64,
    /// The state of the decoder.
    pub state: State,
    /// A CSV header gave the fields another order, so records without it cannot be loaded by position.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_header: bool,
}

/// What the meaning of a text depends on, apart from the text itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// Between records.
    #[default]
    Records,
    /// So many CSV lines are still to be ignored.
    Ignoring(u64),
    /// Within a top-level JSON array.
    InArray,
    /// The last CSV line ended with the file, without a terminator.
    Unterminated,
}

/// Where a decoder stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stop {
    /// The consumed bytes of the file. They are fewer than it has exactly if a part must be read again.
    pub bytes: u64,
    pub next: RecordPosition,
}
