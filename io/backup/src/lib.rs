//! Where backups are: a folder, or an object store.
//!
//! ```text
//! PLACE/segments/<name>                    segment files of all backups in this place
//! PLACE/written/<file>                     how the store listed those segments when backups with such a file wrote them
//! PLACE/encryption                         optional: all other objects are encrypted
//! PLACE/archive/, PLACE/pins/              continuous archives, which share the segments
//! PLACE/removing/<time>                    backups are being removed
//! PLACE/backups/<time>-<lsn>/begun         the name of the database; by it the leaves of a cluster know the place for the same
//! PLACE/backups/<time>-<lsn>/<ordinal>     of a cluster: the manifest of a partition; `reference`: that of the REFERENCE tables
//! PLACE/backups/<time>-<lsn>/accounts      optional: a manifest whose only entry has the accounts
//! PLACE/backups/<time>-<lsn>/cluster       of a cluster: its definitions
//! PLACE/backups/<time>-<lsn>/manifest      of a data directory
//! ```
//!
//! The last of `cluster` and `manifest` is written when all else is there: a backup that has it is whole. A segment never changes, and
//! its name identifies its content: one that is there, and was not touched since it was written, is not copied again.

#![forbid(unsafe_code)]

mod archive;
mod check;
mod cipher;
mod connection;
mod credentials;
mod location;
mod objects;
mod progress;
mod remote;
mod remove;
mod segment_uploads;
mod table;
mod tls;
mod transfer;
mod written;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore};
use stoa_columnstore::{BackupContents, BackupSegment, BackupSource, Database, FetchFile};
use stoa_error::{Failure, FailureKind};

use archive::point::Point;
use progress::RestoreProgress;
use segment_uploads::SegmentUploads;

pub use check::Damage;
pub use remote::document::get_document;
pub use remote::{RemoteFile, bucket, list as list_files, list_cancellable as list_files_cancellable};
pub use remove::Removed;

/// Items for the other crates of Stoa. They may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::archive::archiver::{ArchiveStatus, Archiver, Target};
    pub use crate::archive::check::check_archives;
    pub use crate::archive::clock::{Anchor, ClockSampler, ClockSteps};
    pub use crate::archive::head::{Head, Layout, Stream, Window};
    pub use crate::archive::pins::{Milestone, RestorePin, create_milestone, drop_milestone, milestones};
    pub use crate::archive::point::{Moment, Point, find_point, shown_time};
    pub use crate::archive::protocol::{Capture, Captured, CapturedReference, Followed, LeafRequest, Upload, reference_stream};
    pub use crate::archive::repair::fetch_archived;
    pub use crate::archive::schema::{Schema, SchemaHistory, SchemaItem, schema_at};
    pub use crate::archive::timeline::{TimelineSummary, begin_timeline, drop_timeline, timelines};
    pub use crate::archive::upload::{Assignment, LogCut, upload};
    pub use crate::archive::writer::{Cut, Demand, Round, Source, Writer};
    pub use crate::cipher::KEY_FILE_VARIABLE;
    pub use crate::connection::Connection;
    pub use crate::progress::RestoreProgress;
    pub use crate::remote::iceberg::{CatalogError, RestCatalog};
    pub use crate::remote::oauth::{ClientLogin, TokenError, request_token};
    pub use crate::table::OpenManifest;
}

/// The file that makes a backup of a data directory whole.
pub const MANIFEST: &str = "manifest";
/// The file that makes a backup of a cluster whole.
pub const CLUSTER: &str = "cluster";
/// The manifest of the REFERENCE tables in a backup of a cluster.
const REFERENCE_FILE: &str = "reference";
/// The file that a backup begins with; by it the nodes of a cluster know that they see the same place.
pub const BEGUN: &str = "begun";

/// How often a backup shows that it is being made.
const SHOW: Duration = Duration::from_secs(600);

/// Why a backup cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The place, or what is in it, is the reason.
    #[error("backup location '{place}': {why}")]
    Place {
        /// As it was named.
        place: String,
        /// The reason.
        why: String,
    },
    /// The data directory is.
    #[error(transparent)]
    Storage(#[from] stoa_columnstore::Error),
    /// It was cancelled.
    #[error("the copy was cancelled")]
    Cancelled,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Place { .. } => Failure::new(FailureKind::User, error.to_string()),
            Error::Storage(error) => error.into(),
            Error::Cancelled => Failure::new(FailureKind::Cancelled, error.to_string()),
        }
    }
}

/// What a call gives that may fail so.
pub type Result<T> = std::result::Result<T, Error>;

/// What was copied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Copied {
    /// Segment files.
    pub files: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Segment files that were there from earlier backups.
    pub kept: u64,
    /// Their bytes.
    pub kept_bytes: u64,
}

impl std::ops::AddAssign for Copied {
    fn add_assign(&mut self, other: Copied) {
        self.files += other.files;
        self.bytes += other.bytes;
        self.kept += other.kept;
        self.kept_bytes += other.kept_bytes;
    }
}

/// A backup as its place lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// Its name.
    pub name: String,
    /// Its files, with their lengths.
    pub files: BTreeMap<String, u64>,
    /// When the last of them was written, by the clock of the place: microseconds.
    changed: i64,
}

impl Backup {
    /// Whether it has a file.
    #[must_use]
    pub fn has(&self, file: &str) -> bool {
        self.files.contains_key(file)
    }

    /// Whether everything of it is there.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.has(MANIFEST) || self.has(CLUSTER)
    }
}

/// A place for backups: `s3://bucket/prefix`, whose access the environment describes, or a folder.
pub struct Place<'a> {
    client: Client,
    cancelled: &'a dyn Fn() -> bool,
    progress: RestoreProgress,
}

/// The part of a [`Place`] that can outlive a statement.
struct Client {
    name: String,
    store: Box<dyn ObjectStore>,
    prefix: Path,
    /// If it is one.
    folder: Option<PathBuf>,
    runtime: tokio::runtime::Runtime,
    /// Known after the first request.
    cipher: OnceLock<Option<cipher::Cipher>>,
}

impl Client {
    fn open(place: &str, create: bool) -> Result<Client> {
        let failed = |why: String| Error::Place { place: place.to_owned(), why };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| failed(e.to_string()))?;
        let location::Opened { store, prefix, folder } = location::open(place, create).map_err(failed)?;
        Ok(Client { name: place.to_owned(), store, prefix, folder, runtime, cipher: OnceLock::new() })
    }
}

impl<'a> Place<'a> {
    /// Opens a place; `create`: a folder that is not there is made. What is done with it ends early once it is `cancelled`.
    ///
    /// # Errors
    /// If it is no place, or cannot be reached.
    pub fn open(place: &str, create: bool, cancelled: &'a dyn Fn() -> bool) -> Result<Place<'a>> {
        Ok(Place::over(Client::open(place, create)?, cancelled))
    }

    fn over(client: Client, cancelled: &'a dyn Fn() -> bool) -> Place<'a> {
        Place { client, cancelled, progress: RestoreProgress::default() }
    }

    /// Counts what is read from it.
    #[doc(hidden)]
    #[must_use]
    pub fn with_progress(self, progress: &RestoreProgress) -> Place<'a> {
        Place { progress: progress.clone(), ..self }
    }

    /// A name that means the same from any working directory, and with or without a final slash.
    #[doc(hidden)]
    #[must_use]
    pub fn absolute_name(&self) -> String {
        let folder = self.client.folder.as_ref().and_then(|folder| std::path::absolute(folder).ok());
        let folder = folder.and_then(|folder| PathBuf::from_iter(folder.components()).into_os_string().into_string().ok());
        folder.unwrap_or_else(|| self.client.name.trim_end_matches('/').to_owned())
    }

    fn failed(&self, why: impl std::fmt::Display) -> Error {
        Error::Place { place: self.client.name.clone(), why: why.to_string() }
    }

    fn path(&self, parts: &[&str]) -> Path {
        parts.iter().fold(self.client.prefix.clone(), |path, part| path.join(*part))
    }

    /// What is below a folder.
    fn list(&self, folder: &str) -> Result<Vec<ObjectMeta>> {
        self.list_below(&self.path(&[folder]))
    }

    /// The backups in it, whole or not, the newest first.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn backups(&self) -> Result<Vec<Backup>> {
        let mut found: BTreeMap<String, Backup> = BTreeMap::new();
        for object in self.list("backups")? {
            let mut parts = object.location.parts().rev().map(|part| part.as_ref().to_owned());
            if let (Some(file), Some(name)) = (parts.next(), parts.next()) {
                let new = Backup { name: name.clone(), files: BTreeMap::new(), changed: 0 };
                let backup = found.entry(name).or_insert(new);
                backup.files.insert(file, object.size);
                backup.changed = backup.changed.max(object.last_modified.timestamp_micros());
            }
        }
        found.remove(archive::GUARD);
        Ok(found.into_values().rev().collect())
    }

    /// The backup of a name, which may be that of a point in an archive.
    ///
    /// # Errors
    /// If it cannot be read.
    #[doc(hidden)]
    pub fn backup(&self, name: &str) -> Result<Option<Backup>> {
        let Some(point) = Point::decode(name) else { return Ok(self.backups()?.into_iter().find(|backup| backup.name == name)) };
        let file = if point.read_head(self)?.layout.is_some() { CLUSTER } else { MANIFEST };
        Ok(Some(Backup { name: name.to_owned(), files: BTreeMap::from([(file.to_owned(), 0)]), changed: 0 }))
    }

    /// Writes a file of a backup.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write(&self, backup: &str, file: &str, bytes: &[u8]) -> Result<()> {
        self.put(&self.path(&["backups", backup, file]), bytes)
    }

    /// Reads a file of a backup; `None` if there is none. The manifests of a point in an archive are computed from its log.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn read(&self, backup: &str, file: &str) -> Result<Option<Vec<u8>>> {
        match Point::decode(backup) {
            Some(point) => archive::replay::manifest_at(self, &point, file),
            None => self.get(&self.path(&["backups", backup, file])),
        }
    }

    /// Begins a backup of a database: from now on nothing goes that it may need.
    ///
    /// # Errors
    /// If the place cannot be written to; [`Error::Cancelled`].
    pub fn begin(&self, backup: &str, database: &str) -> Result<()> {
        self.prepare_for_writing()?;
        self.write(backup, BEGUN, database.as_bytes())?;
        self.wait_for_removals(&self.path(&["backups", backup, BEGUN]), &|_| Ok(true))
    }

    /// Writes the file that makes a backup whole.
    ///
    /// # Errors
    /// If it cannot be written, or the backup was removed while it was made.
    pub fn finish(&self, backup: &str, file: &str, bytes: &[u8]) -> Result<()> {
        self.still_begun(backup)?;
        self.write(backup, file, bytes)
    }

    /// What a backup was begun with.
    fn still_begun(&self, backup: &str) -> Result<Vec<u8>> {
        let gone = || self.failed(format!("backup {backup} was removed while it was in progress"));
        self.read(backup, BEGUN)?.ok_or_else(gone)
    }

    /// Copies a state into a backup that has begun: its segments, unless they are there already or all are to be copied `full`, and its
    /// manifest last, as `file`.
    ///
    /// # Errors
    /// If it cannot be read, or written here; [`Error::Cancelled`].
    pub fn copy(&self, source: &BackupSource, (backup, file): (&str, &str), full: bool) -> Result<Copied> {
        let (there, known) = (self.segments()?, self.written(file)?);
        let (mut copied, mut uploads) = (Copied::default(), SegmentUploads::new(self));
        let mut shown = Instant::now();
        for segment in source.files() {
            let found = there.get(&segment.name).filter(|found| found.length == segment.length);
            if !full && found.is_some_and(|found| known.get(&segment.name) == Some(&found.mark)) {
                copied.kept += 1;
                copied.kept_bytes += segment.length;
                continue;
            }
            if shown.elapsed() > SHOW {
                self.write(backup, BEGUN, &self.still_begun(backup)?)?;
                shown = Instant::now();
            }
            uploads.push(&segment.name, &segment.open()?)?;
            copied.files += 1;
            copied.bytes += segment.length;
        }
        uploads.flush()?;
        if copied.files > 0 {
            self.note_written(file, &known, source)?;
        }
        self.finish(backup, file, &source.manifest()?)?;
        Ok(copied)
    }

    /// Makes an empty data directory what it was in a backup; how many tables it has.
    ///
    /// # Errors
    /// If it is not empty, or the backup cannot be read: nothing has changed then; [`Error::Cancelled`].
    pub fn restore(&self, database: &Arc<Database>, (backup, file): (&str, &str)) -> Result<usize> {
        let missing = || self.failed(format!("backup {backup}: file '{file}' was not found by this node"));
        let manifest = self.read(backup, file)?.ok_or_else(missing)?;
        if let Ok(contents) = BackupContents::read(&manifest, std::path::Path::new("")) {
            self.progress.add_total(contents.segments.iter().map(BackupSegment::length).sum());
        }
        self.with_segments((backup, file), |fetch| database.restore(&manifest, fetch))
    }

    /// Runs what fetches segments; a failure of this place comes out as what it is.
    fn fetching<T>(
        &self,
        run: impl FnOnce(&mut FetchFile<'_>) -> stoa_columnstore::Result<T>,
    ) -> Result<stoa_columnstore::Result<T>> {
        let mut failed = None;
        let ran = run(&mut |segment, length, take| {
            self.fetch(segment, length, take).map_err(|error| match error {
                Error::Storage(error) => error,
                other => {
                    let what = stoa_columnstore::Error::Invalid(other.to_string());
                    failed = Some(other);
                    what
                }
            })
        });
        failed.map_or(Ok(ran), Err)
    }

    /// Hands the bytes of a segment file on.
    fn fetch(&self, segment: &str, length: u64, take: &mut dyn FnMut(&[u8]) -> stoa_columnstore::Result<()>) -> Result<()> {
        let fetched = self.download(&self.path(&["segments", segment]), length, take)?;
        fetched.map_err(|error| match error {
            object_store::Error::NotFound { .. } => self.failed(format!("segments/{segment} is missing")),
            other => self.failed(format!("segments/{segment}: {other}")),
        })
    }

    /// An error of storage about a file of a backup: it names the file in this place, and a segment is copied again by the next backup.
    fn in_place(&self, error: stoa_columnstore::Error, (backup, file): (&str, &str)) -> Error {
        match error {
            stoa_columnstore::Error::Corrupt { path, what } if path.is_relative() => {
                let segment = path.to_string_lossy();
                if segment == MANIFEST {
                    return self.failed(format!("backups/{backup}/{file} is damaged: {what}"));
                }
                // The error that led here is more precise than one about this.
                let _ = self.forget_written(&segment);
                self.failed(format!("segments/{segment} is damaged: {what}"))
            }
            other => other.into(),
        }
    }
}

/// The name of a backup that is made now, of a state of this LSN: a later one sorts behind an earlier one.
#[must_use]
pub fn new_name(lsn: u64) -> String {
    format!("{:015}-{lsn}", now())
}

/// When a backup was made, by its name: milliseconds since 1970.
#[must_use]
pub fn made_at(name: &str) -> Option<u64> {
    name.split_once('-')?.0.parse().ok()
}

/// Milliseconds since 1970.
#[must_use]
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

#[cfg(test)]
mod tests;
