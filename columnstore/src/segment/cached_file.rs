//! The bytes of an open segment file, which the cache evicts once nothing refers to them. That bounds the mappings of a process, and
//! the memory of the files that are too small to be mapped.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use super::file::{FileEnds, SegmentFile};
use crate::cache::{Cached, Group};
use crate::disk::mapped::failed;
use crate::disk::waiting::ensure_may_wait;
use crate::disk::{Disk, FileBytes};
use crate::error::{corrupt, io_error};
use crate::{Error, Result};

/// See the module.
pub(super) struct CachedFile {
    cached: Cached<SegmentFile>,
    /// The pin of a file that cannot be opened again.
    kept: OnceLock<Arc<SegmentFile>>,
    disk: Option<Arc<dyn Disk>>,
    ends: FileEnds,
    is_mapped: bool,
}

/// The bytes of a segment's file, whose absence is damage.
pub(super) fn map(disk: &dyn Disk, path: &Path) -> Result<FileBytes> {
    disk.map(path).map_err(|e| match e.kind() {
        ErrorKind::NotFound => corrupt(path, "the file is missing"),
        _ => io_error(path)(e),
    })
}

impl CachedFile {
    /// Without a disk to open it from again, the file is never evicted.
    pub fn new(file: SegmentFile, disk: Option<&Arc<dyn Disk>>) -> CachedFile {
        let (ends, is_mapped) = (file.ends(), file.is_mapped());
        let new = CachedFile { cached: Cached::default(), kept: OnceLock::new(), disk: disk.cloned(), ends, is_mapped };
        let pinned = new.insert(file);
        if disk.is_none() {
            new.kept.get_or_init(|| pinned);
        }
        new
    }

    fn insert(&self, file: SegmentFile) -> Arc<SegmentFile> {
        let bytes = if file.is_mapped() { 0 } else { file.bytes().len() };
        self.cached.insert(file, bytes, &Group::default())
    }

    /// The file, which is opened again if it was evicted.
    pub fn pin(&self, path: &Path) -> Result<Arc<SegmentFile>> {
        if let Some(file) = self.cached.get() {
            return Ok(file);
        }
        ensure_may_wait()?;
        let disk = self.disk.as_deref().ok_or_else(|| Error::Invalid(format!("{} is closed", path.display())))?;
        Ok(self.insert(SegmentFile::reopen(path, map(disk, path)?, self.ends)?))
    }

    /// Pins it for as long as this exists.
    pub fn keep(&self, path: &Path) -> Result<()> {
        self.pin(path).map(|pinned| _ = self.kept.set(pinned))
    }

    /// Whether its bytes are mapped while it is open, and can therefore change under a reader.
    pub fn is_mapped(&self) -> bool {
        self.is_mapped
    }

    /// Whether the path has no file any more.
    pub fn is_unlinked(&self, path: &Path) -> bool {
        self.disk.as_ref().is_some_and(|disk| disk.length(path).is_err_and(|error| error.kind() == ErrorKind::NotFound))
    }

    /// [`Error::Io`] if the disk could not read some of these bytes.
    pub fn check(&self, path: &Path, extent: &Range<u64>) -> Result<()> {
        self.after_failure(0).map_or(Ok(()), |file| file.check(path, extent))
    }

    /// [`Error::Io`] if the disk could not read part of the file since that many pages had failed.
    pub fn check_since(&self, path: &Path, since: u64) -> Result<()> {
        self.after_failure(since).map_or(Ok(()), |file| file.check_since(path, since))
    }

    /// The file, if it may have had a read error. One that had is never evicted.
    fn after_failure(&self, since: u64) -> Option<Arc<SegmentFile>> {
        (failed() > since).then(|| self.cached.get())?
    }
}
