//! Full copy of a data directory for a new replica: the segment files of a state first, its manifest last.

pub(crate) mod resync;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Database;
use super::log_tail::LogRecord;
use crate::catalog::directory::sync_above;
use crate::catalog::{Catalog, Files};
use crate::disk::reserve::Purpose;
use crate::disk::{Disk, DiskFile, LocalDisk};
use crate::error::{corrupt, io_error};
use crate::segment::{FileFingerprint, Segment, VerifiedFile, check_fingerprint, relative_name};
use crate::{Error, Result};

/// A segment's file, kept while this exists.
pub struct SegmentFile {
    /// Its name in the data directory.
    pub name: String,
    /// Where it is.
    pub path: PathBuf,
    /// Its bytes.
    pub length: u64,
    segment: Arc<Segment>,
}

impl SegmentFile {
    /// Opens and verifies the file, and repairs it if necessary.
    ///
    /// # Errors
    /// If it is damaged or unreadable and cannot be repaired.
    pub fn open(&self) -> Result<VerifiedFile> {
        self.segment.file().check().map(|(file, _)| file)
    }

    /// Identifies its content.
    #[doc(hidden)]
    #[must_use]
    pub fn fingerprint(&self) -> FileFingerprint {
        self.segment.fingerprint()
    }

    fn of(segment: &Arc<Segment>) -> SegmentFile {
        let path = segment.path().to_path_buf();
        let name = relative_name(&path);
        SegmentFile { name, path, length: segment.fingerprint().length, segment: Arc::clone(segment) }
    }
}

impl LogRecord {
    /// The files of the segments that it adds.
    #[must_use]
    pub fn files(&self) -> Vec<SegmentFile> {
        let mut seen = BTreeSet::new();
        self.segments.iter().filter(|part| seen.insert(part.id())).map(SegmentFile::of).collect()
    }
}

/// The state that a copy is made from.
pub struct CopySource(Arc<Catalog>);

impl CopySource {
    /// Its LSN.
    #[must_use]
    pub fn lsn(&self) -> u64 {
        self.0.sequence
    }

    /// Its manifest.
    ///
    /// # Errors
    /// If rows in memory cannot be encoded.
    pub fn manifest(&self) -> Result<Vec<u8>> {
        self.0.encode(1)
    }

    /// The files that the manifest names.
    #[must_use]
    pub fn files(&self) -> Vec<SegmentFile> {
        self.0.segment_files().map(SegmentFile::of).collect()
    }
}

impl Database {
    /// The newest published state, to copy from.
    #[must_use]
    pub fn copy_source(&self) -> CopySource {
        CopySource(self.catalog())
    }

    /// Receives the file of a segment that a later record adds.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the name is not that of a segment file, [`Error::Unreadable`] while this copy still writes a
    /// file of that name, [`Error::Io`].
    pub fn receive_file(&self, name: &str) -> Result<FileReceiver> {
        if let Some((_, _, segment)) = parse(name) {
            // This copy may become the master before the record arrives, and must not reuse the file's name then.
            self.next_segment_id.fetch_max(segment.saturating_add(1), Ordering::Relaxed);
            let (mut head, path) = (self.head.lock(), self.files.root.join(name));
            self.files.claims.revoke(&path)?;
            head.received.insert(path);
        }
        let mut receiver = FileReceiver::begin(&self.files, name, Purpose::Accepted, self.options.fsync)?;
        receiver.directory = Some(Arc::clone(&self.files));
        if let Some((table, partition, _)) = parse(name) {
            receiver.folders = unsynced_folders(self, table, partition);
        }
        Ok(receiver)
    }
}

/// The folders to sync for a file that was just created. A committed segment beside it proves that their own folder is durable.
pub(super) fn unsynced_folders(database: &Database, table: u64, partition: usize) -> Vec<PathBuf> {
    let catalog = database.catalog();
    let committed = catalog.table_of(table).and_then(|table| table.partitions.get(partition)?.segments.last());
    // The folder may have been lost and created again.
    let is_durable = committed.is_some_and(|stored| database.files.disk.length(stored.segment.path()).is_ok());
    let folder = database.files.partition_folder(table, partition);
    folder.ancestors().take(if is_durable { 1 } else { 3 }).map(PathBuf::from).collect()
}

/// A file that is being received. It gets its name when it is complete.
pub struct FileReceiver {
    disk: Arc<dyn Disk>,
    file: Box<dyn DiskFile>,
    temporary: PathBuf,
    path: PathBuf,
    /// Folders to sync with the file.
    folders: Vec<PathBuf>,
    /// The open directory, whose version may have to be raised. An incomplete copy has no version yet.
    directory: Option<Arc<Files>>,
    /// The folder of the incomplete copy, which is useless without this file.
    copy: Option<PathBuf>,
    fsync: bool,
}

impl FileReceiver {
    fn begin(files: &Files, name: &str, purpose: Purpose, fsync: bool) -> Result<FileReceiver> {
        let (table, partition, segment) =
            parse(name).ok_or_else(|| Error::Invalid(format!("invalid segment file name '{name}'")))?;
        let (path, folder) = (files.segment_path(table, partition, segment), files.partition_folder(table, partition));
        let temporary = path.with_extension("part");
        files.disk.create_folder(&folder).map_err(io_error(&folder))?;
        // An earlier attempt may have left one.
        let _ = files.disk.remove(&temporary);
        let file = files.disk_for(purpose).create(&temporary).map_err(io_error(&temporary))?;
        let tables = files.tables();
        let folders = vec![folder, tables.join(table.to_string()), tables];
        Ok(FileReceiver { disk: Arc::clone(&files.disk), file, temporary, path, folders, directory: None, copy: None, fsync })
    }

    /// Appends bytes.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        // A partial file or copy would keep a full disk full.
        self.file.append(bytes).map_err(io_error(&self.temporary)).inspect_err(|_| match &self.copy {
            Some(folder) => drop(self.disk.remove_folder(folder)),
            None => drop(self.disk.remove(&self.temporary)),
        })
    }

    /// Verifies and completes the file, durable when this returns.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if it does not match its checksums, [`Error::Io`].
    pub fn finish(self) -> Result<()> {
        let verified = self.verify();
        self.install(verified)
    }

    /// The slow half of [`Self::finish`], which changes no folder.
    ///
    /// # Errors
    /// As [`Self::finish`].
    #[doc(hidden)]
    pub fn verify(&self) -> Result<VerifiedFile> {
        if self.fsync {
            self.file.sync().map_err(io_error(&self.temporary))?;
        }
        VerifiedFile::open(&*self.disk, &self.temporary)
    }

    /// Renames or deletes the file, depending on the result of [`Self::verify`].
    ///
    /// # Errors
    /// As [`Self::finish`].
    #[doc(hidden)]
    pub fn install(self, verified: Result<VerifiedFile>) -> Result<()> {
        let verified = verified.inspect_err(|_| drop(self.disk.remove(&self.temporary)))?;
        if let Some(directory) = self.directory {
            directory.upgrade_to(verified.version(), self.fsync)?;
        }
        self.disk.rename(&self.temporary, &self.path).map_err(io_error(&self.path))?;
        for folder in self.folders.iter().filter(|_| self.fsync) {
            self.disk.sync_folder(folder).map_err(io_error(folder))?;
        }
        Ok(())
    }
}

/// Parses a file name into table, partition and segment. Only the canonical form is accepted, so that no other file can be named.
fn parse(name: &str) -> Option<(u64, usize, u64)> {
    let mut parts = name.strip_prefix("tables/")?.strip_suffix(".segment")?.split('/');
    let mut number = || parts.next()?.parse::<u64>().ok();
    let (table, partition, segment) = (number()?, number()?, number()?);
    (name == format!("tables/{table}/{partition}/{segment}.segment")).then_some((
        table,
        usize::try_from(partition).ok()?,
        segment,
    ))
}

/// A new data directory that is being received.
pub struct CopyReceiver {
    files: Arc<Files>,
    purpose: Purpose,
    fsync: bool,
}

impl CopyReceiver {
    /// Begins with an empty folder, removing what an earlier attempt left.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn begin(root: &Path, fsync: bool) -> Result<CopyReceiver> {
        let disk: Arc<dyn Disk> = Arc::new(LocalDisk);
        if root.exists() {
            disk.remove_folder(root).map_err(io_error(root))?;
        }
        let files = Arc::new(Files::local(root.to_path_buf()));
        for folder in [root, &files.tables()] {
            files.disk.create_folder(folder).map_err(io_error(folder))?;
        }
        Ok(CopyReceiver { files, purpose: Purpose::Growth, fsync })
    }

    /// Receives a segment's file.
    ///
    /// # Errors
    /// As [`Database::receive_file`].
    pub fn file(&self, name: &str) -> Result<FileReceiver> {
        Ok(FileReceiver {
            copy: Some(self.files.root.clone()),
            ..FileReceiver::begin(&self.files, name, self.purpose, self.fsync)?
        })
    }

    /// Writes the manifest, which makes this a valid data directory, durable when this returns.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if the manifest is invalid or a file that it names is incomplete, [`Error::Io`].
    pub fn finish(self, manifest: &[u8]) -> Result<()> {
        let Files { disk, root, .. } = &*self.files;
        let (catalog, _) = Catalog::decode(manifest, &self.files).map_err(|what| corrupt(root, &what))?;
        let native = catalog.tables.values().any(|table| table.def.uses_native_types());
        let mut version = if native { crate::version::NATIVE_VERSION } else { crate::version::BASE_VERSION };
        for segment in catalog.segment_files() {
            check_fingerprint(&**disk, segment.path(), segment.fingerprint())?;
            version = version.max(segment.version()?);
        }
        if catalog.tables.values().any(|table| table.def.needs_version_5()) {
            version = version.max(crate::version::VERSION_5);
        }
        *self.files.version.lock() = version;
        catalog.store(1, self.fsync)?;
        self.files.store_version(self.fsync)?;
        if self.fsync { sync_above(&**disk, root) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_segments_are_taken() {
        assert_eq!(parse("tables/3/0/17.segment"), Some((3, 0, 17)));
        for name in ["tables/3/0/017.segment", "tables/../0/1.segment", "tables/3/0/1", "manifest", "/tables/3/0/1.segment"] {
            assert_eq!(parse(name), None, "{name}");
        }
    }
}
