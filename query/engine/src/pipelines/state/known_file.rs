//! What a pipeline remembers of a file.

use serde::{Deserialize, Serialize};
use stoa_ingest::FileVersion;
use stoa_ingest::internal::{FileId, FilePosition, Fingerprint, Found, Resume};

/// Why a file is not pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FileState {
    Loaded,
    /// By SET OFFSETS LATEST or SKIP FILE, or because it cannot be decoded.
    Skipped,
    /// It has replaced a processed file, and is not loaded.
    Changed,
}

impl FileState {
    pub fn name(self) -> &'static str {
        match self {
            FileState::Loaded => "Loaded",
            FileState::Skipped => "Skipped",
            FileState::Changed => "Changed",
        }
    }
}

/// A file that a pipeline has processed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownFile {
    #[serde(with = "StoredFile")]
    pub file: FileVersion,
    pub state: FileState,
    pub rows: u64,
    /// The batch that read it, or 0.
    pub batch: u64,
    pub time: i64,
    /// `None` in the rows of release e199dac3, which knew files by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub track: Option<Track>,
}

/// The identity of a file, and how far it was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Track {
    pub id: FileId,
    pub position: FilePosition,
    pub writing: Writing,
    /// It was read while it was incomplete, or in several parts.
    pub is_log: bool,
    pub presence: Presence,
}

/// What was seen of the writers of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Writing {
    /// It was never seen without a writer.
    #[default]
    Open,
    Closed,
    /// It grew after that, so closing it does not end a record.
    Reopened,
    /// It is the copy of a log that was truncated within a record.
    Cut,
}

/// Where a known file was last seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Presence {
    #[default]
    Listed,
    /// It was rotated to a name that the source does not select.
    Followed,
    /// Later files with its contents are new deliveries.
    Gone,
}

impl KnownFile {
    /// A file of which nothing was read.
    pub fn new(found: &Found) -> KnownFile {
        let track = Some(Track { id: found.id, ..Track::default() });
        KnownFile { file: found.file.clone(), state: FileState::Loaded, rows: 0, batch: 0, time: super::now(), track }
    }

    /// For a row without one, a track that covers the whole file and has no checksums.
    pub fn track(&self) -> Track {
        self.track.unwrap_or_else(|| {
            let mut track = Track { writing: Writing::Closed, ..Track::default() };
            // A file that was skipped as damaged is read again when it changes.
            if self.state != FileState::Skipped || self.batch == 0 {
                track.position.prefix.bytes = self.file.size;
                track.position.resume = if self.batch == 0 { Resume::AfterSkipped } else { Resume::AfterLoaded };
            }
            track
        })
    }

    pub fn track_mut(&mut self) -> &mut Track {
        let track = self.track();
        self.track.insert(track)
    }

    pub fn prefix(&self) -> Fingerprint {
        self.track().position.prefix
    }

    pub fn is_gone(&self) -> bool {
        self.track().presence == Presence::Gone
    }

    /// The bytes of a version of it that were neither loaded nor skipped.
    pub fn unread(&self, file: &FileVersion) -> u64 {
        match self.state {
            FileState::Changed => file.size,
            FileState::Skipped if self.has_version(file) => 0,
            FileState::Skipped | FileState::Loaded => file.size.saturating_sub(self.prefix().bytes),
        }
    }

    /// Whether it has the size and the modification time or ETag of a file.
    pub fn has_version(&self, file: &FileVersion) -> bool {
        self.file.size == file.size && self.file.version == file.version
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "FileVersion")]
struct StoredFile {
    name: String,
    size: u64,
    version: String,
}
