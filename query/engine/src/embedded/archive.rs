//! The continuous archive of a data directory. `archive.json` has its target, and the steps of the clock that it still lacks.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use stoa_backup::MANIFEST;
use stoa_backup::internal::{
    Anchor, Archiver, ClockSampler, ClockSteps, Cut, Demand, Head, LogCut, Round, Source, Target, fetch_archived, upload,
};
use stoa_columnstore::internal::{ArchivedLog, replace_file};
use stoa_columnstore::{Database, FileFingerprint, RepairSource};
use stoa_error::{Failure, FailureKind};

use crate::archives::Archives;
use crate::{Error, Result};

const FILE: &str = "archive.json";
/// Has the name of [`Archives::last_timeline`].
const LAST_FILE: &str = "last-archive";
/// The folders of a data directory whose unknown files may be deleted.
const OWN_FOLDERS: [&str; 5] = ["tables", "states", "log", "spool", "history"];
const CLOCK_TOLERANCE: Duration = Duration::from_millis(1);
/// How long closing the directory waits for the last upload.
const LAST_UPLOAD: Duration = Duration::from_secs(5);

/// See the module.
pub(super) struct DirectoryArchive {
    log: ArchivedLog,
    running: Mutex<Option<(Arc<Archiver>, Arc<DirectorySource>)>>,
    location: Arc<Location>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    target: Target,
    directory: Identity,
    steps: ClockSteps,
}

/// Differs in a copy of the directory, which must not write to the archive of the original.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Identity {
    inode: u64,
    created: Option<SystemTime>,
}

impl Identity {
    fn of(root: &Path) -> Result<Identity> {
        let found =
            std::fs::metadata(root).map_err(|error| Error::Invalid(format!("cannot read {}: {error}", root.display())))?;
        Ok(Identity { inode: std::os::unix::fs::MetadataExt::ino(&found), created: found.created().ok() })
    }

    /// Whether a file system reports creation times may depend on the kernel.
    fn matches(&self, other: &Identity) -> bool {
        self.inode == other.inode && self.created.zip(other.created).is_none_or(|(own, other)| own == other)
    }
}

/// The source of repairs. It does not hold the database, whose options hold it.
#[derive(Default)]
struct Location(Mutex<Weak<DirectorySource>>);

impl RepairSource for Location {
    fn fetch(
        &self,
        path: &Path,
        file: FileFingerprint,
        accept: &mut dyn FnMut(&[u8]) -> bool,
    ) -> std::result::Result<(), Failure> {
        let location = self.0.lock().upgrade().map(|source| source.state.lock().0.target.location.clone());
        fetch_archived(&location.ok_or_else(|| Failure::new(FailureKind::Fatal, "there is no archive"))?, path, file, accept)
    }

    fn advice(&self) -> &'static str {
        "the archive has no healthy copy, or cannot be reached: restore a backup"
    }
}

struct DirectorySource {
    log: ArchivedLog,
    file: PathBuf,
    is_copy: bool,
    state: Mutex<(Stored, ClockSampler)>,
}

impl DirectoryArchive {
    /// Uploads the last commits, and stops until the directory is opened again.
    pub fn finish(&self) {
        let (Some((archiver, _)), began) = (self.running.lock().take(), Instant::now()) else { return };
        if let Err(failure) = archiver.flush(Demand::Head, &|| began.elapsed() > LAST_UPLOAD) {
            tracing::warn!(%failure, "the last commits will be archived after the next start");
        }
        archiver.stop();
    }

    /// Resumes archiving, if it was on.
    pub fn open(database: &Arc<Database>) -> Result<DirectoryArchive> {
        let archive =
            DirectoryArchive { log: ArchivedLog(database.clone()), running: Mutex::default(), location: Arc::default() };
        let path = database.root().join(FILE);
        match std::fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(stored) => *archive.running.lock() = Some(archive.start(stored)?),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => archive.log.end(),
            Err(error) => {
                return Err(Error::Invalid(format!("cannot read {}: {error}; remove it to turn archiving off", path.display())));
            }
        }
        Ok(archive)
    }

    fn start(&self, stored: Stored) -> Result<(Arc<Archiver>, Arc<DirectorySource>)> {
        let (root, target) = (self.log.0.root(), stored.target.clone());
        self.log.clock().observe(stored.steps.last().map_or(0, |last| last.time));
        let is_copy = !stored.directory.matches(&Identity::of(root)?);
        let state = Mutex::new((stored, ClockSampler::new(self.log.clock().clone(), CLOCK_TOLERANCE)));
        let source = Arc::new(DirectorySource { log: self.log.clone(), file: root.join(FILE), is_copy, state });
        if is_copy {
            self.log.end();
        } else if let Err(error) = self.log.begin() {
            tracing::warn!(%error, "cannot create the archive's spool");
        }
        source.watch_clock();
        *self.location.0.lock() = Arc::downgrade(&source);
        self.log.0.options().integrity.set_source(self.location.clone());
        Ok((Arc::new(Archiver::start(target, source.clone())?), source))
    }
}

impl Archives for DirectoryArchive {
    fn subject(&self, database: &str) -> Result<String> {
        if database.is_empty() {
            return Ok(String::new());
        }
        Err(Error::Invalid(format!("a data directory is archived as a whole: omit '{database}'")))
    }

    fn set_target(&self, _: &str, target: Option<Target>) -> Result<()> {
        let (mut running, root) = (self.running.lock(), self.log.0.root());
        if let (Some((archiver, source)), Some(target)) = (&*running, &target)
            && archiver.status().target.timeline == target.timeline
        {
            let mut state = source.state.lock();
            state.0.target = target.clone();
            archiver.set_keep(target.keep);
            return store(&source.file, &state.0);
        }
        let stop = |running: &mut Option<(Arc<Archiver>, _)>| running.take().inspect(|(archiver, _)| archiver.stop());
        if stop(&mut running).is_none() && target.is_none() && !root.join(FILE).exists() {
            return Ok(());
        }
        let Some(target) = target else {
            let removed = std::fs::remove_file(root.join(FILE)).and_then(|()| std::fs::File::open(root)?.sync_all());
            removed.map_err(|error| Error::Invalid(format!("cannot remove {}: {error}", root.join(FILE).display())))?;
            self.log.end();
            return Ok(());
        };
        let stored = Stored { target, directory: Identity::of(root)?, steps: ClockSteps::default() };
        store(&root.join(FILE), &stored)?;
        *running = Some(self.start(stored)?);
        Ok(())
    }

    fn last_timeline(&self, _: &str) -> Option<String> {
        std::fs::read_to_string(self.log.0.root().join(LAST_FILE)).ok()
    }

    fn set_last_timeline(&self, _: &str, timeline: &str) -> Result<()> {
        let file = self.log.0.root().join(LAST_FILE);
        replace_file(&file, timeline.as_bytes(), true).map_err(|error| unwritable(&file, &error))
    }

    fn check_location(&self, location: &str) -> Result<()> {
        let paths = std::fs::canonicalize(location).ok().zip(self.log.0.root().canonicalize().ok());
        if paths.is_some_and(|(location, root)| OWN_FOLDERS.iter().any(|own| location.starts_with(root.join(own)))) {
            return Err(Error::Invalid(format!("backup location '{location}' is part of the data directory")));
        }
        Ok(())
    }

    fn archivers(&self) -> Vec<(String, Arc<Archiver>)> {
        self.running.lock().iter().map(|(archiver, _)| (String::new(), archiver.clone())).collect()
    }
}

impl Drop for DirectoryArchive {
    fn drop(&mut self) {
        self.finish();
    }
}

fn store(file: &Path, stored: &Stored) -> Result<()> {
    let write = || replace_file(file, &serde_json::to_vec_pretty(stored)?, true);
    write().map_err(|error| unwritable(file, &error))
}

fn unwritable(file: &Path, error: &std::io::Error) -> Error {
    Error::Invalid(format!("cannot write {}: {error}", file.display()))
}

impl DirectorySource {
    /// The present, and all steps up to it. A step that cannot be stored is only lost in a crash.
    fn sample(&self) -> (Anchor, ClockSteps) {
        let (stored, sampler) = &mut *self.state.lock();
        let (now, found) = sampler.sample(stored.steps.last());
        if !found.is_empty() && !self.is_copy {
            stored.steps.extend(found);
            let _ = store(&self.file, stored);
        }
        (now, stored.steps.clone())
    }
}

impl Source for DirectorySource {
    fn cut(&self, round: &Round<'_>) -> std::result::Result<Option<Cut>, Failure> {
        self.log.begin()?;
        round.previous.inspect(|head| self.log.clock().observe(head.end.time));
        let (state, (end, steps)) = (self.log.state(), self.sample());
        let (position, previous) = (self.log.cut(end.time)?, round.previous.and_then(|head| head.streams.first()).cloned());
        if !round.is_forced && previous.as_ref().is_some_and(|previous| previous.position() == position) {
            return Ok(None);
        }
        self.log.store_clock()?;
        let log = LogCut { name: MANIFEST.to_owned(), log: self.log.clone(), state, end: position, previous, origin: None };
        Ok(Some(Cut { end, steps, streams: upload(round.place, &round.assignment, &[log])?, layout: None, schema: None }))
    }

    fn archived(&self, head: &Head) {
        head.streams.iter().for_each(|stream| self.log.trim(stream.position().lsn));
        self.state.lock().0.steps.trim(head.end.time);
    }

    fn is_single(&self) -> bool {
        true
    }

    fn refusal(&self) -> Option<&str> {
        self.is_copy.then_some("this data directory is a copy of the archived one")
    }

    fn watch_clock(&self) {
        self.sample();
    }
}
