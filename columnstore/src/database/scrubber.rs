//! The scrubber: one thread per node that verifies segment files at a limited rate, and retries repairs that failed.
//!
//! A file is due if this process has not verified it yet, if its stamp has changed, or if its last verification is too old. Changed
//! files come first. The others come in random order, so that neither restarts nor a stream of new files starve any.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::Database;
use crate::options::integrity::Integrity;
use crate::segment::Segment;

/// The longest sleep, which bounds the delay of a requested repair.
const TICK: Duration = Duration::from_millis(200);
/// The shortest time between two searches for due files, and the time added per file, each of which costs a system call.
const SEARCH_INTERVAL: (Duration, Duration) = (Duration::from_secs(5), Duration::from_millis(1));
/// The first and the longest pause after a repair failed.
const REPAIR_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));
/// A small file costs a seek, and is charged as this many bytes.
const MIN_CHARGE: u64 = 64 << 10;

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
type Due = (Weak<Database>, Weak<Segment>);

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
        let (mut due, mut backoff) = (Vec::new(), REPAIR_BACKOFF.0);
        let [mut next_read, mut next_repair] = [Instant::now(); 2];
        let mut next_search = Instant::now() + SEARCH_INTERVAL.0.min(self.interval);
        while let Some(node) = node.upgrade() {
            if integrity.take_repair_request() {
                (next_repair, backoff) = (Instant::now(), REPAIR_BACKOFF.0);
            }
            if integrity.counts().damaged > 0 && Instant::now() >= next_repair {
                repair(&*node);
                (next_repair, backoff) = (Instant::now() + backoff, REPAIR_BACKOFF.1.min(backoff * 2));
            }
            if self.rate > 0 && Instant::now() >= next_search {
                let all = segments(&*node);
                next_search = Instant::now() + SEARCH_INTERVAL.0.min(self.interval) + SEARCH_INTERVAL.1 * all.len() as u32;
                due = self.due(all);
            }
            if let Some(bytes) = due.pop_if(|_| Instant::now() >= next_read).and_then(|file| scrub(&*node, &file)) {
                integrity.note_scrubbed(bytes);
                next_read = Instant::now() + Duration::from_secs_f64(bytes.max(MIN_CHARGE) as f64 / self.rate as f64);
            }
            drop(node);
            std::thread::sleep(if due.is_empty() { TICK } else { TICK.min(next_read.saturating_duration_since(Instant::now())) });
        }
    }

    /// The files that are due, the most urgent last.
    fn due(self, all: Vec<Due>) -> Vec<Due> {
        let random = RandomState::new();
        let ranked = |file: Due| {
            let segment = file.1.upgrade().filter(|segment| !segment.file().is_damaged())?;
            let (age, changed) = segment.file().last_verification().unwrap_or((self.interval, false));
            (changed || age >= self.interval).then(|| ((changed, random.hash_one(segment.path())), file))
        };
        let mut due: Vec<_> = all.into_iter().filter_map(ranked).collect();
        due.sort_unstable_by_key(|(rank, _)| *rank);
        due.into_iter().map(|(_, file)| file).collect()
    }
}

fn segments(node: &dyn Scrubbed) -> Vec<Due> {
    let mut all = Vec::new();
    for database in node.directories() {
        all.extend(database.catalog().segments().map(|segment| (Arc::downgrade(&database), Arc::downgrade(segment))));
    }
    all
}

/// Verifies and repairs a file that still exists; returns its size.
fn scrub(node: &dyn Scrubbed, (database, segment): &Due) -> Option<u64> {
    let segment = segment.upgrade()?;
    let is_suspect = segment.file().is_damaged() || segment.file().verify().is_err();
    // The directory may have been removed since the file was listed.
    if is_suspect
        && node.directories().iter().any(|open| Arc::as_ptr(open) == database.as_ptr())
        && let Err(error) = segment.file().check()
    {
        tracing::debug!(%error, "cannot repair a file");
    }
    Some(segment.bytes_on_disk())
}

fn repair(node: &dyn Scrubbed) {
    for file in segments(node).iter().filter(|(_, segment)| segment.upgrade().is_some_and(|s| s.file().is_damaged())) {
        scrub(node, file);
    }
    node.repair_tables();
}
