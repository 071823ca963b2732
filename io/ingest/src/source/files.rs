//! Sources of files. All bytes that a reader sees belong to the version of the file that was listed.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use stoa_files::{Cancel, RemoteFile};

use super::folder::Folder;
use super::{SourceAccess, settings};
use crate::{Error, FileVersion, Result, SourceSpec};

/// A file of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedFile {
    /// Its name and version.
    pub file: FileVersion,
    /// Its modification time, by the clock of the source.
    pub modified: SystemTime,
}

/// A folder or a bucket.
#[derive(Clone, Debug)]
pub struct FileSource {
    location: Location,
    /// If there are any, a file must end in one of them.
    suffixes: Vec<String>,
}

#[derive(Clone, Debug)]
enum Location {
    Folder(Arc<Folder>),
    #[cfg(feature = "remote")]
    S3(Arc<super::s3::Objects>),
}

/// One version of a file.
pub(super) trait OpenFile: Send + Sync {
    /// Reads all of a non-empty range within the listed size.
    fn read(&self, from: u64, length: usize, cancel: &Cancel) -> Result<Vec<u8>>;

    /// Fails if earlier reads may have seen another version.
    fn verify(&self) -> Result<()>;
}

impl FileSource {
    pub(super) fn folder(spec: &SourceSpec, access: &SourceAccess) -> Result<FileSource> {
        let location = Location::Folder(Arc::new(Folder::new(spec, access)?));
        Ok(FileSource { location, suffixes: settings::suffixes(&spec.config)? })
    }

    #[cfg(feature = "remote")]
    pub(super) fn s3(spec: &SourceSpec, access: &SourceAccess) -> Result<FileSource> {
        let location = Location::S3(Arc::new(super::s3::Objects::new(spec, access)?));
        Ok(FileSource { location, suffixes: settings::suffixes(&spec.config)? })
    }

    #[cfg(not(feature = "remote"))]
    pub(super) fn s3(_: &SourceSpec, _: &SourceAccess) -> Result<FileSource> {
        Err(Error::Invalid("this build does not support S3 pipelines".into()))
    }

    pub(super) fn probe(&self, cancel: &Cancel) -> Result<()> {
        check_cancel(cancel)?;
        match &self.location {
            Location::Folder(folder) => folder.probe().map(drop),
            #[cfg(feature = "remote")]
            Location::S3(objects) => objects.probe(cancel),
        }
    }

    /// Whether a listing can show files that are still being written.
    #[must_use]
    pub fn files_can_grow(&self) -> bool {
        matches!(self.location, Location::Folder(_))
    }

    /// The location of an FS source, up to its first component with a wildcard.
    #[must_use]
    pub fn root(&self) -> Option<&std::path::Path> {
        match &self.location {
            Location::Folder(folder) => Some(&folder.root),
            #[cfg(feature = "remote")]
            Location::S3(_) => None,
        }
    }

    /// The files that match, sorted by name.
    ///
    /// # Errors
    /// If any part of the source cannot be listed.
    pub fn list(&self, cancel: &Cancel) -> Result<Vec<ListedFile>> {
        let mut files = match &self.location {
            Location::Folder(folder) => folder.list(cancel)?,
            #[cfg(feature = "remote")]
            Location::S3(objects) => objects.list(cancel)?,
        };
        if !self.suffixes.is_empty() {
            files.retain(|listed| self.suffixes.iter().any(|suffix| listed.file.name.ends_with(suffix.as_str())));
        }
        files.sort_unstable_by(|a, b| a.file.name.cmp(&b.file.name));
        // A file that is replaced during the listing can appear twice.
        files.dedup_by(|a, b| a.file.name == b.file.name);
        Ok(files)
    }

    /// Passes a file to `read`, and returns the position at which that stops.
    pub(crate) fn read_slice(
        &self,
        slice: &crate::internal::FileSlice,
        cancel: &Cancel,
        read: impl FnOnce(Arc<dyn RemoteFile>) -> Result<Option<crate::position::Stop>>,
    ) -> Result<Option<crate::position::FilePosition>> {
        use crate::position::{FilePosition, Fingerprint, Resume};
        let prefix = |bytes| Fingerprint { bytes, ..Fingerprint::default() };
        Ok(self
            .read(&slice.file, cancel, read)?
            .map(|stop| FilePosition { prefix: prefix(stop.bytes), resume: Resume::At(stop.next) }))
    }

    /// Passes a listed file to `read`.
    ///
    /// # Errors
    /// A failure of the source, such as [`Error::Changed`], replaces the result of `read`, which may have mistaken it for bad data.
    pub fn read<T>(&self, file: &FileVersion, cancel: &Cancel, read: impl FnOnce(Arc<dyn RemoteFile>) -> Result<T>) -> Result<T> {
        let opened = match &self.location {
            Location::Folder(folder) => folder.open(file)?,
            #[cfg(feature = "remote")]
            Location::S3(objects) => objects.open(file)?,
        };
        let input = Arc::new(Input { file: opened, size: file.size, cancel: cancel.clone(), failure: OnceLock::new() });
        let result = read(input.clone());
        match input.failure.get() {
            // A reader may cancel its own read-ahead after an error.
            Some(Error::Cancelled) if result.is_err() => {}
            Some(failure) => return Err(failure.clone()),
            None => {}
        }
        input.file.verify()?;
        result
    }
}

/// An open file that remembers its first failure.
struct Input {
    file: Box<dyn OpenFile>,
    size: u64,
    cancel: Cancel,
    failure: OnceLock<Error>,
}

impl RemoteFile for Input {
    fn size(&self) -> u64 {
        self.size
    }

    fn read(&self, from: u64, length: usize) -> io::Result<Vec<u8>> {
        let length = self.size.saturating_sub(from).min(length as u64) as usize;
        if length == 0 {
            return Ok(vec![]);
        }
        let bytes = check_cancel(&self.cancel).and_then(|()| self.file.read(from, length, &self.cancel));
        bytes.map_err(|error| io::Error::other(self.failure.get_or_init(|| error).clone()))
    }
}

pub(super) fn check_cancel(cancel: &Cancel) -> Result<()> {
    if cancel.0.load(Ordering::Relaxed) { Err(Error::Cancelled) } else { Ok(()) }
}

pub(super) fn changed(file: &FileVersion) -> Error {
    Error::Changed(format!("file '{}' was modified or removed after it was listed", file.name))
}
