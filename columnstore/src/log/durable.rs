//! How much of a log file is on disk. Threads that need the same bytes share a sync.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::sync_time::timed;
use crate::disk::DiskFile;
use crate::{Error, Result};

/// The durable prefix of a file. It does not keep the file open.
pub(super) struct DurablePrefix {
    pub path: PathBuf,
    file: Option<Weak<dyn DiskFile>>,
    /// Bytes of the records in the file.
    pub written: AtomicU64,
    state: Mutex<State>,
    sync_ended: Condvar,
}

#[derive(Default)]
struct State {
    length: u64,
    /// Syncs must not overlap, because the kernel reports a failure to only one of them.
    syncing: bool,
    /// It is permanent: a successful retry would prove nothing.
    failure: Option<(io::ErrorKind, String)>,
}

impl DurablePrefix {
    pub fn new(path: PathBuf, file: &Arc<dyn DiskFile>) -> DurablePrefix {
        let file = Some(Arc::downgrade(file));
        DurablePrefix { path, file, written: AtomicU64::new(0), state: Mutex::default(), sync_ended: Condvar::new() }
    }

    /// For a file that is durable as a whole, unless there is a failure.
    pub fn closed(path: PathBuf, failure: Option<io::Error>) -> DurablePrefix {
        let written = AtomicU64::new(if failure.is_some() { u64::MAX } else { 0 });
        let state = Mutex::new(State { failure: failure.map(|error| (error.kind(), error.to_string())), ..State::default() });
        DurablePrefix { path, file: None, written, state, sync_ended: Condvar::new() }
    }

    /// Whether it ends in a range, and can still grow.
    pub fn ends_in(&self, range: Range<u64>) -> bool {
        let state = self.state.lock();
        state.failure.is_none() && range.contains(&state.length)
    }

    /// Syncs the file, unless its first `length` bytes are durable.
    pub fn extend_to(&self, length: u64) -> Result<()> {
        let mut state = self.state.lock();
        self.sync_ended.wait_while(&mut state, |state| state.syncing && state.length < length);
        if state.length >= length {
            return Ok(());
        }
        if state.failure.is_none() {
            state.syncing = true;
            let written = self.written.load(Ordering::Acquire);
            let sync =
                || self.file.as_ref().and_then(Weak::upgrade).ok_or_else(|| io::Error::other("the file is closed"))?.sync();
            let bytes = written.saturating_sub(state.length);
            match MutexGuard::unlocked(&mut state, || timed(bytes, sync)) {
                Ok(()) => state.length = written,
                Err(error) => state.failure = Some((error.kind(), error.to_string())),
            }
            state.syncing = false;
            self.sync_ended.notify_all();
        }
        let Some((kind, why)) = state.failure.clone() else { return Ok(()) };
        Err(Error::Io { path: self.path.clone(), source: io::Error::new(kind, why) })
    }
}
