//! Checks of a segment file that is sent, received or backed up.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::FileFingerprint;
use super::cached_file::map;
use super::file::{SegmentFile, stated_fingerprint};
use super::opened::Opened;
use crate::Result;
use crate::disk::Disk;
use crate::error::io_error;

/// A segment file that matched its checksums when it was opened.
pub struct VerifiedFile {
    path: PathBuf,
    pub(super) opened: Opened,
    file: Arc<SegmentFile>,
}

impl VerifiedFile {
    /// Verifies a file against the checksums that it contains.
    pub(crate) fn open(disk: &dyn Disk, path: &Path) -> Result<VerifiedFile> {
        let bytes = map(disk, path)?;
        let stated = stated_fingerprint(&bytes.bytes);
        VerifiedFile::of(path, Opened::new(path, bytes, stated, None)?)
    }

    pub(super) fn of(path: &Path, opened: Opened) -> Result<VerifiedFile> {
        let file = VerifiedFile { path: path.to_path_buf(), file: opened.file.pin(path)?, opened };
        file.confirm().map(|()| file)
    }

    pub(crate) fn fingerprint(&self) -> FileFingerprint {
        stated_fingerprint(self.bytes())
    }

    /// The format version that it requires.
    pub(crate) fn version(&self) -> u32 {
        self.opened.version()
    }

    /// Its bytes, which may be mapped.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        self.file.bytes()
    }

    /// Verifies the bytes again, after they were copied.
    ///
    /// # Errors
    /// [`Error::Corrupt`] or [`Error::Io`] if the copy may be damaged.
    pub fn confirm(&self) -> Result<()> {
        self.opened.verify(&self.path)
    }
}

/// Checks that a file is the expected one, by its length and footer.
pub(crate) fn check_fingerprint(disk: &dyn Disk, path: &Path, expected: FileFingerprint) -> Result<()> {
    SegmentFile::open(path, disk.map(path).map_err(io_error(path))?, expected).map(drop)
}
