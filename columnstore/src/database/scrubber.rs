//! The scrubber: one thread per node that verifies files at a limited rate, and retries repairs that failed.
//!
//! A file is due if this process has not verified it yet, if its stamp has changed, or if its last verification is too old. Changed
//! segments come first. The others come in random order, so that neither restarts nor a stream of new files starve any.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::Database;
use crate::disk::FileStamp;
use crate::options::integrity::Integrity;
use crate::segment::Segment;

/// The longest sleep while there is work, which bounds the delay of a requested repair.
const TICK: Duration = Duration::from_millis(200);
/// The shortest time between two searches for due files, and the time added per file, each of which costs a system call.
const SEARCH_INTERVAL: (Duration, Duration) = (Duration::from_secs(5), Duration::from_millis(1));
/// The first and the longest pause after a repair failed.
const REPAIR_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));
/// A small file costs a seek, and is charged as this many bytes.
const MIN_CHARGE: u64 = 64 << 10;
/// The longest interval for segments that statements read: silent damage in those gives wrong results until it is found.
const READ_INTERVAL: Duration = Duration::from_secs(60);
/// Bytes per second spent on one log that keeps changing.
const LOG_RATE: u64 = 64 << 10;

/// The data directories of a node.
pub trait Scrubbed: Send + Sync {
    /// The directories in use. One that is being removed is not listed.
    fn directories(&self) -> Vec<Arc<Database>>;

    /// Repairs what replacing single files has left damaged.
    fn repair_tables(&self) {}
}

impl Scrubbed for Arc<Database> {
    fn directories(&self) -> Vec<Arc<Database>> {
        vec![Arc::clone(self)]
    }
}

/// The settings of a scrubber.
#[derive(Clone, Copy, Debug)]
pub struct Scrubber {
    /// Bytes per second. With 0 it only retries repairs.
    pub rate: u64,
    /// Time after which an unchanged file is verified again.
    pub interval: Duration,
}

/// A file to verify. It keeps neither its directory open nor a merged segment on disk.
enum Due {
    Segment(Weak<Database>, Weak<Segment>),
    /// The manifest and the log.
    Log(Weak<Database>),
}

/// When the log of each directory was last verified, and its stamps at that time.
type VerifiedLogs = BTreeMap<PathBuf, (Instant, Vec<FileStamp>)>;

impl Scrubber {
    /// Starts the thread, which ends when `node` is dropped. `integrity` is that of the node's directories.
    ///
    /// # Errors
    /// If the thread cannot be started.
    pub fn start(self, node: &Arc<dyn Scrubbed>, integrity: Integrity) -> std::io::Result<()> {
        let node = Arc::downgrade(node);
        std::thread::Builder::new().name("stoa-scrubber".into()).spawn(move || self.run(&node, &integrity)).map(drop)
    }

    fn run(self, node: &Weak<dyn Scrubbed>, integrity: &Integrity) {
        let (mut due, mut logs, mut backoff) = (Vec::new(), VerifiedLogs::new(), REPAIR_BACKOFF.0);
        let [mut next_read, mut next_repair] = [Instant::now(); 2];
        let mut next_search = Instant::now() + SEARCH_INTERVAL.0.min(self.interval);
        while let Some(node) = node.upgrade() {
            if integrity.take_repair_request() {
                (next_repair, backoff) = (Instant::now(), REPAIR_BACKOFF.0);
            }
            if integrity.counts().damaged > 0 && Instant::now() >= next_repair {
                repair(&*node, integrity);
                (next_repair, backoff) = (Instant::now() + backoff, REPAIR_BACKOFF.1.min(backoff * 2));
            }
            if self.rate > 0 && Instant::now() >= next_search {
                let all = node.directories();
                let files: usize = all.iter().map(|database| database.catalog().segment_files().count()).sum();
                next_search = Instant::now() + SEARCH_INTERVAL.0.min(self.interval) + SEARCH_INTERVAL.1 * files as u32;
                due = self.due(&all, &mut logs);
            }
            if let Some(bytes) = due.pop_if(|_| Instant::now() >= next_read).and_then(|file| scrub(&*node, &file, &mut logs)) {
                integrity.note_scrubbed(bytes);
                next_read = Instant::now() + Duration::from_secs_f64(bytes.max(MIN_CHARGE) as f64 / self.rate as f64);
            }
            drop(node);
            if due.is_empty() && integrity.counts().damaged == 0 {
                let rest = if self.rate > 0 { next_search.saturating_duration_since(Instant::now()) } else { SEARCH_INTERVAL.0 };
                integrity.wait_for_repair_request(rest.saturating_sub(TICK));
            }
            std::thread::sleep(if due.is_empty() { TICK } else { TICK.min(next_read.saturating_duration_since(Instant::now())) });
        }
    }

    /// The files that are due, the most urgent last.
    fn due(self, directories: &[Arc<Database>], logs: &mut VerifiedLogs) -> Vec<Due> {
        let (random, mut known, mut due) = (RandomState::new(), std::mem::take(logs), Vec::new());
        for database in directories {
            logs.extend(known.remove_entry(database.root()));
            if logs.get(database.root()).is_none_or(|(at, stamps)| self.is_log_due(database, at.elapsed(), stamps)) {
                due.push(((false, random.hash_one(database.root())), Due::Log(Arc::downgrade(database))));
            }
            for segment in database.catalog().segment_files().filter(|segment| !segment.file().is_damaged()) {
                let (age, changed) = segment.file().last_verification().unwrap_or((self.interval, false));
                if changed || age >= self.interval || (age >= READ_INTERVAL && segment.file().was_read_within(age)) {
                    let file = Due::Segment(Arc::downgrade(database), Arc::downgrade(segment));
                    due.push(((changed, random.hash_one(segment.path())), file));
                }
            }
        }
        due.sort_unstable_by_key(|(rank, _)| *rank);
        due.into_iter().map(|(_, file)| file).collect()
    }

    fn is_log_due(self, database: &Database, age: Duration, verified: &[FileStamp]) -> bool {
        age >= self.interval || (age.as_secs() >= size(verified) / LOG_RATE && database.log_stamps() != verified)
    }
}

fn size(files: &[FileStamp]) -> u64 {
    files.iter().map(|file| file.length).sum()
}

/// A directory may have been removed since it was listed.
fn is_in_use(node: &dyn Scrubbed, database: &Arc<Database>) -> bool {
    node.directories().iter().any(|open| Arc::ptr_eq(open, database))
}

/// Verifies and repairs a file that still exists; returns its size.
fn scrub(node: &dyn Scrubbed, file: &Due, logs: &mut VerifiedLogs) -> Option<u64> {
    match file {
        Due::Segment(database, segment) => {
            let segment = segment.upgrade()?;
            if segment.file().verify().is_err() {
                repair_segment(node, &database.upgrade()?, &segment);
            }
            Some(segment.fingerprint().length)
        }
        Due::Log(database) => {
            let database = database.upgrade()?;
            let stamps = database.log_stamps();
            let bytes = size(&stamps);
            check_log(node, &database);
            logs.insert(database.root().to_path_buf(), (Instant::now(), stamps));
            Some(bytes)
        }
    }
}

fn repair_segment(node: &dyn Scrubbed, database: &Arc<Database>, segment: &Segment) {
    if is_in_use(node, database)
        && let Err(error) = segment.file().check()
    {
        tracing::debug!(%error, "cannot repair a file");
    }
}

fn check_log(node: &dyn Scrubbed, database: &Arc<Database>) {
    for error in database.check_log(|| is_in_use(node, database)).damaged {
        tracing::debug!(%error, "cannot repair a file");
    }
}

fn repair(node: &dyn Scrubbed, integrity: &Integrity) {
    for database in node.directories() {
        for segment in database.catalog().segment_files().filter(|segment| segment.file().is_damaged()) {
            repair_segment(node, &database, segment);
        }
        if integrity.is_damaged(database.root()) {
            check_log(node, &database);
        }
    }
    node.repair_tables();
}
