//! Sources of files. All bytes that a reader sees belong to the version of the file that was listed, although more may have been appended.

use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use stoa_files::{Cancel, RemoteFile};

use super::folder::Folder;
use super::tracking::fingerprint::{EDGE_BYTES, Summed, edges, has_edges};
use super::tracking::{FilePolicy, Found, Unlisted, Writers};
use super::{SourceAccess, settings};
use crate::internal::FileSlice;
use crate::position::{FilePosition, Fingerprint, Resume, Stop};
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
    policy: FilePolicy,
    /// The location looks like a pattern with alternatives, which are not expanded.
    has_braces: bool,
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

    /// Fails if earlier reads may have seen another file or, with `is_exact`, another version.
    fn verify(&self, is_exact: bool) -> Result<()>;

    fn writers(&self) -> Writers;

    /// The first offset from one on that was never written, if the source can tell.
    fn next_hole(&self, _from: u64) -> Option<u64> {
        None
    }
}

impl FileSource {
    fn new(location: Location, spec: &SourceSpec) -> Result<FileSource> {
        let (suffixes, policy) = (settings::suffixes(&spec.config)?, settings::policy(spec)?);
        Ok(FileSource { location, suffixes, policy, has_braces: super::pattern::has_braces(&spec.location) })
    }

    pub(super) fn folder(spec: &SourceSpec, access: &SourceAccess) -> Result<FileSource> {
        FileSource::new(Location::Folder(Arc::new(Folder::new(spec, access)?)), spec)
    }

    #[cfg(feature = "remote")]
    pub(super) fn s3(spec: &SourceSpec, access: &SourceAccess) -> Result<FileSource> {
        FileSource::new(Location::S3(Arc::new(super::s3::Objects::new(spec, access)?)), spec)
    }

    #[cfg(not(feature = "remote"))]
    pub(super) fn s3(_: &SourceSpec, _: &SourceAccess) -> Result<FileSource> {
        Err(Error::Invalid("this build does not support S3 pipelines".into()))
    }

    pub(super) fn probe(&self, cancel: &Cancel) -> Result<()> {
        check_cancel(cancel)?;
        let exists = match &self.location {
            Location::Folder(folder) => folder.probe()?.is_some(),
            #[cfg(feature = "remote")]
            Location::S3(objects) => objects.probe(cancel).map(|()| true)?,
        };
        if self.has_braces && (!exists || self.find("", cancel)?.is_empty()) {
            return Err(Error::Invalid(
                "braces in a location are not expanded, and no file has them in its name: use *, ? or [...]".into(),
            ));
        }
        Ok(())
    }

    /// The options that concern the planner.
    #[doc(hidden)]
    #[must_use]
    pub fn policy(&self) -> FilePolicy {
        self.policy
    }

    /// Whether a listing can show files that are still being written.
    #[must_use]
    pub fn files_can_grow(&self) -> bool {
        matches!(self.location, Location::Folder(_))
    }

    /// The location of an FS source, up to its first component with a wildcard.
    #[must_use]
    pub fn root(&self) -> Option<&Path> {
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
        let found = self.find("", cancel)?.into_iter().filter(|found| found.file.size > 0 || self.policy.takes_empty_files);
        Ok(found.map(|Found { file, modified, .. }| ListedFile { file, modified }).collect())
    }

    /// As [`FileSource::list`] for the names after one, including empty files.
    #[doc(hidden)]
    pub fn find(&self, after: &str, cancel: &Cancel) -> Result<Vec<Found>> {
        let (files, unlisted) = self.find_readable(after, cancel)?;
        unlisted.into_iter().next().map_or(Ok(files), |unlisted| Err(unlisted.error))
    }

    /// As [`FileSource::find`], but returns the subfolders that may not be read instead of failing.
    #[doc(hidden)]
    pub fn find_readable(&self, after: &str, cancel: &Cancel) -> Result<(Vec<Found>, Vec<Unlisted>)> {
        let (mut files, unlisted) = match &self.location {
            Location::Folder(folder) => folder.list(after, cancel)?,
            #[cfg(feature = "remote")]
            Location::S3(objects) => (objects.list(after, cancel)?, vec![]),
        };
        if !self.suffixes.is_empty() {
            files.retain(|listed| self.suffixes.iter().any(|suffix| listed.file.name.ends_with(suffix.as_str())));
        }
        files.retain(|found| found.file.name.as_str() > after);
        files.sort_unstable_by(|a, b| a.file.name.cmp(&b.file.name));
        // A file that is replaced during the listing can appear twice.
        files.dedup_by(|a, b| a.file.name == b.file.name);
        Ok((files, unlisted))
    }

    /// The files of a local folder of the source whose names pass a test, whether or not the source selects them.
    #[doc(hidden)]
    pub fn find_beside(&self, folder: &Path, is_wanted: &dyn Fn(&str) -> bool) -> Result<Vec<Found>> {
        match &self.location {
            Location::Folder(source) => source.list_beside(folder, is_wanted),
            #[cfg(feature = "remote")]
            Location::S3(_) => Ok(vec![]),
        }
    }

    pub(super) fn open(&self, file: &FileVersion, inode: Option<u64>, cancel: &Cancel) -> Result<Arc<Input>> {
        let opened = match &self.location {
            Location::Folder(folder) => folder.open(file, inode)?,
            #[cfg(feature = "remote")]
            Location::S3(objects) => objects.open(file)?,
        };
        Ok(Arc::new(Input { file: opened, size: file.size, cancel: cancel.clone(), failure: OnceLock::new() }))
    }

    /// Passes a file to `read`, and returns the position at which that stops. Errors are as for [`FileSource::read`].
    pub(crate) fn read_slice(
        &self,
        slice: &FileSlice,
        cancel: &Cancel,
        read: impl FnOnce(Arc<dyn RemoteFile>) -> Result<Option<Stop>>,
    ) -> Result<Option<FilePosition>> {
        self.read_verified(slice, cancel, |input| {
            let summed = Arc::new(Summed::new(input.clone(), &slice.start.prefix));
            let Some(Stop { bytes, next }) = read(summed.clone())? else { return Ok(None) };
            let whole = summed.sum().filter(|(length, _)| *length == bytes).map(|(_, sum)| sum);
            let head_bytes = match slice.start.prefix.edges {
                // The end of an object has just been read, whereas its head would cost a request.
                _ if !self.files_can_grow() => whole.is_none().then_some(0),
                Some(edges) if edges.head_bytes > 0 => Some(edges.head_bytes.into()),
                _ => Some(EDGE_BYTES),
            };
            let edges = head_bytes.filter(|_| bytes > 0).map(|head_bytes| input.checked(|_| edges(&*summed, bytes, head_bytes)));
            Ok(Some(FilePosition { prefix: Fingerprint { bytes, edges: edges.transpose()?, whole }, resume: Resume::At(next) }))
        })
    }

    /// Passes a listed file to `read`.
    ///
    /// # Errors
    /// A failure of the source, such as [`Error::Changed`], replaces the result of `read`, which may have mistaken it for bad data.
    pub fn read<T>(&self, file: &FileVersion, cancel: &Cancel, read: impl FnOnce(Arc<dyn RemoteFile>) -> Result<T>) -> Result<T> {
        self.read_verified(&FileSlice::whole(file.clone()), cancel, |input| read(input.clone()))
    }

    fn read_verified<T>(&self, slice: &FileSlice, cancel: &Cancel, read: impl FnOnce(&Arc<Input>) -> Result<T>) -> Result<T> {
        let input = self.open(&slice.file, slice.inode, cancel)?;
        // An incomplete file may grow meanwhile. It may also be truncated and grow again, which only its contents show.
        let observe = || {
            input.file.verify(slice.is_complete)?;
            (!slice.is_complete).then(|| input.checked(|file| edges(&**file, file.size, EDGE_BYTES))).transpose()
        };
        let before = observe()?;
        if !input.checked(|file| has_edges(&**file, &slice.start.prefix))? {
            return Err(changed(&slice.file));
        }
        let result = read(&input);
        match input.failure.get() {
            // A reader may cancel its own read-ahead after an error.
            Some(Error::Cancelled) if result.is_err() => {}
            Some(failure) => return Err(failure.clone()),
            None => {}
        }
        if observe()? == before { result } else { Err(changed(&slice.file)) }
    }
}

/// An open file that remembers its first failure.
pub(super) struct Input {
    pub file: Box<dyn OpenFile>,
    size: u64,
    cancel: Cancel,
    failure: OnceLock<Error>,
}

impl Input {
    /// Runs some reads. A failure of the source replaces their result.
    pub fn checked<T>(self: &Arc<Self>, reads: impl FnOnce(&Arc<Input>) -> io::Result<T>) -> Result<T> {
        let result = reads(self);
        check_cancel(&self.cancel)?;
        self.failure.get().cloned().map_or(Ok(()), Err)?;
        result.map_err(|error| Error::Unavailable(error.to_string()))
    }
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
