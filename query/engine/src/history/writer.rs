//! The thread that writes the history of a server to its directory. Nothing is synced, and no statement waits for it.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use stoa_columnstore::internal::{create_private_folder, replace_file};

use super::History;
use super::record::records;
use super::store::{FAST, HistoryStore, SLOW, TOP_DIGESTS, now};
use crate::{Error, Result};

const FOLDER: &str = "history";
/// The totals of the open period.
const OPEN: &str = "open.history";
/// More than the summary holds.
const MAX_OPEN: u64 = 32 << 20;
/// Statements that end within this time share a write.
const PAUSE: Duration = Duration::from_millis(20);
/// How often the open period is saved, and how much longer that takes for each KiB of it.
const SAVE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(5));

/// Writes a history until it is dropped, and then once more.
pub struct HistoryWriter {
    stops: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl History {
    /// Reads the history in a locked data directory, and continues it there while `has_room`. Set the options first.
    ///
    /// # Errors
    /// If there is no thread for it, or the history has a directory already.
    #[doc(hidden)]
    pub fn persist(&self, directory: &Path, has_room: impl Fn() -> bool + Send + 'static) -> Result<HistoryWriter> {
        let (store, folder) = (self.store().clone(), directory.join(FOLDER));
        store.folder.set(folder.clone()).map_err(|_| Error::Invalid("the statement history has a directory already".into()))?;
        store.logs.iter().for_each(|log| log.open(&folder));
        let newest = |log: usize, field: fn(super::record::Record<'_>) -> u64| {
            let mut segments = std::iter::successors(store.logs[log].read(Some(&folder), u64::MAX), |(number, _)| {
                store.logs[log].read(Some(&folder), number.checked_sub(1)?)
            });
            segments.find_map(|(_, bytes)| records(&bytes).map(field).max())
        };
        self.sessions().continue_after((FAST..=SLOW).filter_map(|log| newest(log, |record| record.sequence)).max().unwrap_or(0));
        // After a crash, the file may still have a period that was closed.
        let (closed, mut bytes) = (newest(TOP_DIGESTS, |record| record.time), vec![]);
        let _ = File::open(folder.join(OPEN)).and_then(|file| file.take(MAX_OPEN).read_to_end(&mut bytes));
        records(&bytes).filter(|record| Some(record.time) != closed).for_each(|record| store.summary.lock().restore(&record));

        let stops = Arc::new(AtomicBool::new(false));
        let stopped = stops.clone();
        let work = move || run(&store, &folder, &has_room, &stopped);
        let thread = thread::Builder::new().name("stoa-history".to_owned()).spawn(work);
        let thread = thread.map_err(|error| Error::Invalid(format!("cannot start a thread: {error}")))?;
        self.store().writer.get_or_init(|| thread.thread().clone());
        Ok(HistoryWriter { stops, thread: Some(thread) })
    }
}

impl Drop for HistoryWriter {
    fn drop(&mut self) {
        self.stops.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

fn run(store: &HistoryStore, folder: &Path, has_room: &dyn Fn() -> bool, stops: &AtomicBool) {
    let mut next_save = Instant::now();
    loop {
        let is_last = stops.load(Ordering::Acquire);
        let is_due = is_last || Instant::now() >= next_save;
        if is_due {
            store.settle(now());
            next_save = Instant::now() + SAVE.0;
        }
        store.logs.iter().for_each(|log| log.remove_obsolete(folder));
        if is_due || store.failure.lock().is_none() {
            let written = write(store, folder, has_room, is_due).map(|bytes| next_save += SAVE.1 * (bytes >> 10) as u32);
            let failure = written.err().map(|error| error.to_string());
            let earlier = std::mem::replace(&mut *store.failure.lock(), failure.clone());
            if let (None, Some(error)) = (earlier, failure) {
                tracing::warn!(error, folder = %folder.display(), "the statement history cannot be written");
            }
        }
        if is_last {
            return;
        }
        thread::sleep(PAUSE);
        // The sleep does not use up a wake-up, but a wait for a lock may have.
        if !stops.load(Ordering::Acquire) {
            thread::park_timeout(next_save.saturating_duration_since(Instant::now()).min(SAVE.0));
        }
    }
}

/// Returns the size of the open period, if it was saved.
fn write(store: &HistoryStore, folder: &Path, has_room: &dyn Fn() -> bool, saves_summary: bool) -> io::Result<usize> {
    let (limit, path) = (store.unit(0).bytes, folder.join(OPEN));
    if limit == 0 {
        let _ = fs::remove_file(path);
        return Ok(0);
    }
    // The last free space is for the deletions that free more.
    if !has_room() {
        return Err(io::ErrorKind::StorageFull.into());
    }
    if !folder.is_dir() && folder.parent().is_some_and(Path::is_dir) {
        create_private_folder(folder)?;
    }
    store.logs.iter().try_for_each(|log| log.write(folder))?;
    let mut summary = store.summary.lock();
    if !saves_summary || !std::mem::take(&mut summary.is_dirty) {
        return Ok(0);
    }
    let mut bytes = summary.encode();
    drop(summary);
    bytes.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
    replace_file(&path, &bytes, false).inspect_err(|_| store.summary.lock().is_dirty = true)?;
    Ok(bytes.len())
}
