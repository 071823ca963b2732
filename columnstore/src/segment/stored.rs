//! The file of a segment: opening, verification and read repair.
//!
//! A read that fails opens the file again. If that does not help, it fetches the file from the [`crate::RepairSource`], verifies it,
//! renames it over the damaged one and continues. If the disk does not take the replacement, it is read from memory.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, UNIX_EPOCH};

use arrow::buffer::Buffer;
use parking_lot::Mutex;
use stoa_error::Failure;

use super::FileFingerprint;
use super::cached_file::map;
use super::claim::Claim;
use super::indexes::{Indexes, WakeIndexer};
use super::opened::{Opened, Origin, ticks};
use super::states::{StateFailures, StateFolder, States};
use super::verified_file::VerifiedFile;
use crate::cache::Group;
use crate::disk::root::is_removed;
use crate::disk::waiting::ensure_may_repair;
use crate::disk::{Disk, FileBytes, FileStamp};
use crate::error::{corrupt, io_error};
use crate::options::integrity::Integrity;
use crate::spool::Spool;
use crate::{Error, Result};

/// Lookups compare the stamp of a file at most once in this many nanoseconds, since the system call would dominate their cost.
const LOOKUP_STAMP_INTERVAL: u64 = 1_000_000;
/// Reads share the outcome of a failed fetch for this long.
const FETCH_BACKOFF: Duration = Duration::from_millis(200);
/// The components of `tables/<table>/<partition>/<segment>.segment`.
const PATH_DEPTH: usize = 4;

/// The disk of segment files, and where their damage is reported.
#[derive(Clone)]
pub(crate) struct SegmentDisk {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) integrity: Integrity,
    /// `None`: index files are neither read nor written.
    pub(crate) indexer: Option<WakeIndexer>,
    pub(crate) states: Arc<StateFolder>,
    pub(crate) spool: Arc<Spool>,
}

/// Where the bytes of a segment are.
pub(super) enum SegmentSource {
    Disk(SegmentDisk),
    /// Rows in memory, which have no file.
    Memory,
}

/// The part of a segment that is independent of the table's definition: shared by the segments before and after an ALTER TABLE.
pub(crate) struct StoredSegment {
    pub(super) id: u64,
    pub(super) rows: usize,
    /// Columns of the file.
    columns: usize,
    pub(super) path: PathBuf,
    source: SegmentSource,
    pub(super) written: FileFingerprint,
    opened: OnceLock<Box<Opened>>,
    pub(super) cached: Group,
    pub(super) indexes: Indexes,
    pub(super) states: States,
    pub(super) state_failures: StateFailures,
    /// Deletes the file when this is dropped: it is not committed, or its table was dropped.
    pub(super) delete_on_drop: AtomicBool,
    pub(super) is_new: AtomicBool,
    pub(super) is_shared: AtomicBool,
    pub(super) claim: OnceLock<Claim>,
    health: Health,
}

#[derive(Default)]
struct Health {
    /// When the file was written, in seconds since the Unix epoch.
    written_at: OnceLock<Option<u64>>,
    /// A reader needs a comparison of the stamp that is at least this recent, in [`ticks`].
    stamp_needed: AtomicU64,
    /// The file is listed in the [`Integrity`].
    damaged: AtomicBool,
    /// When the file was last verified as a whole, in [`ticks`], and its stamp at that time.
    verified: Mutex<Option<(u64, Option<FileStamp>)>>,
    /// Locked during a repair.
    repair: Mutex<RepairState>,
}

#[derive(Default)]
struct RepairState {
    failed_fetch: Option<(Instant, Failure)>,
    /// The replacement that is read from memory.
    held: Option<Buffer>,
}

impl StoredSegment {
    pub(super) fn new(
        id: u64,
        rows: usize,
        columns: usize,
        path: PathBuf,
        source: SegmentSource,
        written: FileFingerprint,
    ) -> StoredSegment {
        let (opened, indexes, states, state_failures, delete_on_drop, health) = Default::default();
        StoredSegment {
            id,
            rows,
            columns,
            path,
            source,
            written,
            opened,
            indexes,
            states,
            state_failures,
            delete_on_drop,
            is_new: AtomicBool::new(false),
            is_shared: AtomicBool::new(false),
            claim: OnceLock::new(),
            cached: Group::default(),
            health,
        }
    }

    pub(super) fn home(&self) -> Option<&SegmentDisk> {
        if let SegmentSource::Disk(home) = &self.source { Some(home) } else { None }
    }

    fn stamp(&self) -> Option<FileStamp> {
        self.home()?.disk.stamp(&self.path)
    }

    /// The age of the file; zero if the disk has no stamps.
    pub(crate) fn age(&self) -> Duration {
        let written = self.health.written_at.get_or_init(|| self.stamp().map(|stamp| stamp.changed.0 as u64));
        written.and_then(|seconds| UNIX_EPOCH.elapsed().ok()?.checked_sub(Duration::from_secs(seconds))).unwrap_or_default()
    }

    /// Every opening of the file, the oldest first.
    pub(super) fn openings(&self) -> impl Iterator<Item = &Opened> {
        std::iter::successors(self.opened.get(), |opened| opened.successor.get()).map(|opened| &**opened)
    }

    pub(super) fn current(&self) -> Option<&Opened> {
        self.openings().last()
    }

    pub(super) fn push(&self, opened: Opened) -> &Opened {
        self.current().map_or(&self.opened, |last| &last.successor).get_or_init(|| Box::new(opened))
    }

    /// The open file, repaired if it cannot be opened.
    pub(super) fn opened(&self) -> Result<&Opened> {
        self.opened_without_repair().or_else(|error| self.recover(None, error))
    }

    pub(super) fn opened_without_repair(&self) -> Result<&Opened> {
        if let Some(opened) = self.current() {
            return Ok(opened);
        }
        let opened = self.open()?;
        Ok(self.opened.get_or_init(|| Box::new(opened)))
    }

    fn open(&self) -> Result<Opened> {
        let origin = self.home().map(|home| Origin { disk: &home.disk, stamp: self.stamp() });
        self.open_bytes(self.bytes()?, origin)
    }

    fn bytes(&self) -> Result<FileBytes> {
        match &self.source {
            SegmentSource::Disk(home) => map(&*home.disk, &self.path),
            SegmentSource::Memory => Err(Error::Invalid(format!("{} have no file", self.path.display()))),
        }
    }

    fn open_bytes(&self, bytes: FileBytes, origin: Option<Origin<'_>>) -> Result<Opened> {
        let opened = Opened::new(&self.path, bytes, self.written, origin)?;
        if opened.rows != self.rows as u64 {
            return Err(corrupt(&self.path, &format!("it has {} rows instead of {}", opened.rows, self.rows)));
        }
        if opened.columns() != self.columns {
            return Err(corrupt(&self.path, &format!("it has {} columns instead of {}", opened.columns(), self.columns)));
        }
        Ok(opened)
    }

    /// Up to `most` bytes of the file, unverified.
    pub(crate) fn read_part(&self, offset: u64, most: usize) -> Result<Vec<u8>> {
        let file = self.bytes()?;
        let rest = usize::try_from(offset).ok().and_then(|offset| file.bytes.get(offset..)).unwrap_or_default();
        Ok(rest[..rest.len().min(most)].to_vec())
    }
}

/// Changes under a mapping.
impl StoredSegment {
    /// Makes the next use of a column compare the stamp, for a scan that begins at this time. Pruned segments cost no system call.
    pub(crate) fn begin_scan(&self, began: u64) {
        self.health.stamp_needed.fetch_max(began, Ordering::Relaxed);
    }

    /// Compares the stamp for a lookup, unless that was just done. Returns whether the mapping has always been intact.
    pub(crate) fn begin_lookup(&self) -> bool {
        self.current().filter(|opened| opened.file.is_mapped()).is_none_or(|opened| {
            self.compare_stamp(opened, ticks().saturating_sub(LOOKUP_STAMP_INTERVAL).max(1));
            !opened.taints(1)
        })
    }

    pub(super) fn compare_stamp_if_needed(&self, opened: &Opened) {
        self.compare_stamp(opened, self.health.stamp_needed.load(Ordering::Relaxed));
    }

    fn compare_stamp(&self, opened: &Opened, needed: u64) {
        if let Some(home) = self.home().filter(|_| opened.compared() < needed && opened.file.is_mapped()) {
            opened.compare_stamp(&*home.disk, &self.path);
        }
    }

    /// Verifies the bytes that readers see. Columns that have changed are repaired on their next use.
    pub(crate) fn verify_mappings(&self) {
        self.openings().for_each(|opened| opened.verify_mapping(&self.path));
    }

    /// Fails if the disk could not read part of the file since that many pages had failed.
    pub(crate) fn check_reads(&self, since: u64) -> Result<()> {
        self.openings().try_for_each(|opened| opened.file.check_since(&self.path, since).map_err(|e| self.misread(opened, e)))
    }

    /// Fails if a scan may have read changed bytes. It began at this time, when `since` pages had failed.
    pub(crate) fn check_scan(&self, began: u64, since: u64) -> Result<()> {
        for opened in self.openings().filter(|opened| opened.compared() >= began) {
            self.compare_stamp(opened, u64::MAX);
            let unreadable = opened.file.check_since(&self.path, since).err().inspect(|_| opened.verify_mapping(&self.path));
            if opened.taints(began) {
                let error = unreadable.unwrap_or_else(|| corrupt(&self.path, "it changed while it was being read"));
                return Err(self.misread(opened, error));
            }
        }
        Ok(())
    }

    /// The error for a statement that has used bad bytes: retryable if the file can be repaired.
    fn misread(&self, opened: &Opened, error: Error) -> Error {
        let retry = Error::Unreadable(error.to_string());
        self.recover(Some(opened), error).err().unwrap_or(retry)
    }
}

/// Verification and repair.
impl StoredSegment {
    pub(crate) fn is_damaged(&self) -> bool {
        self.health.damaged.load(Ordering::Relaxed)
    }

    /// Time since the file was last verified, and whether its stamp has changed since. `None`: it never was.
    pub(crate) fn last_verification(&self) -> Option<(Duration, bool)> {
        let (at, stamp) = (*self.health.verified.lock())?;
        Some((Duration::from_nanos(ticks() - at), stamp != self.stamp()))
    }

    /// Whether a statement has read the file's mapping within this time.
    pub(crate) fn was_read_within(&self, time: Duration) -> bool {
        self.current().is_some_and(|opened| opened.compared() > ticks().saturating_sub(time.as_nanos() as u64))
    }

    /// Opens the file again and verifies every byte.
    pub(crate) fn verify(&self) -> Result<VerifiedFile> {
        *self.health.verified.lock() = Some((ticks(), self.stamp()));
        VerifiedFile::of(&self.path, self.open()?)
    }

    /// Verifies the file and repairs it if necessary. Also returns what was wrong with it.
    pub(crate) fn check(&self) -> Result<(VerifiedFile, Option<String>)> {
        let mut state = self.health.repair.lock();
        let error = match self.verify() {
            Ok(file) => {
                self.note_readable();
                return Ok((file, None));
            }
            Err(error) => error,
        };
        self.note_damaged(&error);
        if matches!(&error, Error::Io { source, .. } if matches!(source.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))) {
            return Err(error);
        }
        self.verify_mappings();
        state.failed_fetch = None;
        let what = error.to_string();
        let stored = self.store(&self.fetch(&mut state, error)?);
        let file = stored.map_err(|why| Error::Unreadable(format!("{what}; cannot store its replacement: {why}")))?;
        if self.current().is_some() {
            self.push(self.open()?);
        }
        Ok((file, Some(what)))
    }

    /// A successor for `failed`, after a read error.
    #[cold]
    pub(super) fn recover(&self, failed: Option<&Opened>, error: Error) -> Result<&Opened> {
        let Some(home) = self.home().filter(|_| matches!(error, Error::Io { .. } | Error::Corrupt { .. })) else {
            return Err(error);
        };
        drop(self.hold_path()?);
        let mut state = match self.health.repair.try_lock() {
            Some(state) => state,
            None => ensure_may_repair().map(|()| self.health.repair.lock())?,
        };
        if let Some(newer) = self.current().filter(|now| failed.is_none_or(|failed| !std::ptr::eq(*now, failed))) {
            return Ok(newer);
        }
        if let Some(file) = self.verify().ok().filter(|file| file.opened.is_usable(&self.path)) {
            tracing::warn!(%error, "a file is readable again after an error");
            self.note_readable();
            return Ok(self.push(file.opened));
        }
        let (what, is_io) = (error.to_string(), matches!(error, Error::Io { .. }));
        if home.integrity.source().is_some() && !self.is_damaged() && self.is_directory_removed(home) {
            return Err(Error::Unreadable(format!("{} was moved or dropped", self.path.display())));
        }
        self.note_damaged(&error);
        if state.held.is_none() {
            ensure_may_repair()?;
        }
        let bytes = self.fetch(&mut state, error).inspect_err(|error| {
            if error.is_retryable() {
                home.integrity.request_repair();
                if is_io {
                    home.integrity.note_stranded(&self.path);
                }
            }
        })?;
        // Once the file is replaced, an evicted mapping could no longer show what running scans have read.
        self.verify_mappings();
        match self.store(&bytes) {
            Ok(file) => Ok(self.push(file.opened)),
            Err(why) if state.held.is_some() || home.integrity.hold(self.written.length) => {
                tracing::warn!(%why, "cannot store the replacement of a file: reading it from memory");
                state.held = Some(bytes.clone());
                Ok(self.push(self.open_bytes(bytes.into(), None)?))
            }
            Err(why) => {
                home.integrity.note_stranded(&self.path);
                Err(Error::Unreadable(format!("{what}; cannot store its replacement: {why}")))
            }
        }
    }

    /// A verified copy of the file. Without one, `error` with a hint.
    fn fetch(&self, state: &mut RepairState, error: Error) -> Result<Buffer> {
        if let Some(bytes) = &state.held {
            return Ok(bytes.clone());
        }
        let Some(source) = self.home().and_then(|home| home.integrity.source()) else { return Err(error) };
        if state.failed_fetch.as_ref().is_none_or(|(at, _)| at.elapsed() >= FETCH_BACKOFF) {
            let mut found = None;
            let fetched = source.fetch(&self.path, self.written, &mut |bytes| {
                found = self.accept(bytes);
                found.is_some()
            });
            state.failed_fetch = fetched.err().map(|failure| (Instant::now(), failure));
            if let Some(bytes) = found {
                return Ok(bytes);
            }
        }
        let advice = source.advice();
        Err(match (state.failed_fetch.as_ref().filter(|(_, failure)| failure.kind.is_retryable()), error) {
            (Some((_, failure)), error) => Error::Unreadable(format!("{error}; it is not repaired yet: {failure}")),
            (None, Error::Corrupt { path, what }) => Error::Corrupt { path, what: format!("{what}; {advice}") },
            (None, Error::Io { path, source }) => {
                Error::Io { path, source: io::Error::new(source.kind(), format!("{source}; {advice}")) }
            }
            (None, error) => error,
        })
    }

    /// An aligned copy of the bytes, if they are those of this file.
    fn accept(&self, bytes: &[u8]) -> Option<Buffer> {
        let bytes = Buffer::from_slice_ref(bytes);
        let opened = self.open_bytes(bytes.clone().into(), None).ok()?;
        (opened.verify(&self.path).is_ok() && opened.is_usable(&self.path)).then_some(bytes)
    }

    /// Writes the file atomically and durably, and reads it back.
    pub(crate) fn store(&self, bytes: &[u8]) -> Result<VerifiedFile> {
        let _held = self.hold_path()?;
        let home = self.home().filter(|home| !self.is_directory_removed(home));
        let disk = &home.ok_or_else(|| corrupt(&self.path, "its data directory is missing"))?.disk;
        let (temporary, folders) = (self.path.with_extension("repair"), || self.path.ancestors().skip(1).take(PATH_DEPTH));
        let write = || {
            folders().take(1).try_for_each(|folder| disk.create_folder(folder))?;
            let file = disk.create(&temporary)?;
            file.append(bytes)?;
            file.sync()?;
            disk.rename(&temporary, &self.path)?;
            folders().try_for_each(|folder| disk.sync_folder(folder))
        };
        write().inspect_err(|_| drop(disk.remove(&temporary))).map_err(io_error(&temporary))?;
        self.verify().inspect(|_| self.note_repaired())
    }

    /// Queries may outlive a copy of a partition, whose files are then missing without being damaged.
    fn is_directory_removed(&self, home: &SegmentDisk) -> bool {
        let root = self.path.ancestors().nth(PATH_DEPTH);
        root.is_some_and(|root| is_removed(&*home.disk, root).unwrap_or(false))
    }

    pub(crate) fn note_damaged(&self, error: &Error) {
        if let Some(home) = self.home().filter(|_| !self.delete_on_drop.load(Ordering::Relaxed))
            && !self.health.damaged.swap(true, Ordering::Relaxed)
        {
            home.integrity.note_damaged(&self.path, error);
        }
    }

    pub(crate) fn note_repaired(&self) {
        if let Some(home) = self.home().filter(|_| self.health.damaged.swap(false, Ordering::Relaxed)) {
            home.integrity.note_repaired(&self.path, "from another copy");
        }
    }

    fn note_readable(&self) {
        if let Some(home) = self.home().filter(|_| self.health.damaged.swap(false, Ordering::Relaxed)) {
            home.integrity.forget(&self.path);
        }
    }
}

impl Drop for StoredSegment {
    fn drop(&mut self) {
        let Some(home) = self.home() else { return };
        self.note_readable();
        if self.health.repair.lock().held.is_some() {
            home.integrity.release(self.written.length);
        }
        if self.delete_on_drop.load(Ordering::Relaxed) {
            self.remove_indexes(|_| true);
            self.remove_states(|_| true);
            let Ok(_held) = self.hold_path() else { return };
            if !home.spool.keep_segment(&self.path) {
                // Files that cannot be removed are removed when the directory is next opened.
                let _ = home.disk.remove(&self.path);
            }
        }
    }
}
