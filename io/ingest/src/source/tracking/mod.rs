//! What a pipeline needs to follow files through renames, appends and rotations.

pub(super) mod fingerprint;
mod probe;
mod writers;

use std::path::{Path, PathBuf};
use std::time::SystemTime;

pub use probe::Probe;
use serde::{Deserialize, Serialize};
pub use writers::Writers;

use crate::FileVersion;

/// A file of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Its name and version.
    pub file: FileVersion,
    /// What it keeps when it is renamed.
    pub id: FileId,
    /// Its modification time, which a writer can set.
    pub modified: SystemTime,
    /// When it was last written, renamed or linked.
    pub touched: SystemTime,
}

/// A subfolder that a listing lacks, because the process may not read it.
#[derive(Clone, Debug)]
pub struct Unlisted {
    /// Its path.
    pub folder: PathBuf,
    /// The refusal.
    pub error: crate::Error,
}

impl Unlisted {
    /// Whether a file of this name would be in it.
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        Path::new(name).starts_with(&self.folder)
    }
}

/// Tells a file from others with the same name or contents. It omits the device number, which can change at a reboot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FileId {
    /// Objects have none.
    pub inode: Option<u64>,
    /// Its creation time in nanoseconds since the Unix epoch, if the source has one. Inode numbers are reused.
    pub born: Option<u64>,
}

impl FileId {
    pub(super) fn new(inode: Option<u64>, born: Option<SystemTime>) -> FileId {
        let born = born.and_then(|time| u64::try_from(time.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_nanos()).ok());
        FileId { inode, born: born.filter(|time| *time > 0) }
    }
}

/// What happens to other contents under the name of a processed file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnReplace {
    /// They are reported and count as lag.
    #[default]
    Ignore,
    /// They are a new file.
    Load,
    /// The pipeline stops.
    Stop,
}

/// The options of a source that concern its planner.
#[derive(Clone, Copy, Debug, Default)]
pub struct FilePolicy {
    /// `replaced_files`.
    pub on_replace: OnReplace,
    /// `listing`: new names sort after old ones.
    pub is_ordered: bool,
    /// Otherwise an empty file has not been written yet.
    pub takes_empty_files: bool,
}
