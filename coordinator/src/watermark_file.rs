//! Keeps a coordinator's [`stoa_catalog::decisions::Watermarks`] in `DIR/watermarks`, so that it still recognizes a rolled-back leaf after a
//! restart. The file is a lower bound: it is not synced, and an unreadable one counts as empty.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use stoa_catalog::LeafState;
use stoa_columnstore::internal::replace_file;
use stoa_engine::Result;

use crate::cluster::{Shared, in_parallel};
use crate::supervision::thread;

/// How often changes are written.
const PERIOD: Duration = Duration::from_millis(500);
/// How long a shutdown waits for the final positions.
const SHUTDOWN: Duration = Duration::from_secs(1);

/// Writes the file periodically, and once more when it is dropped.
pub struct WatermarkFile(Sender<Sender<()>>);

impl WatermarkFile {
    /// Loads the file of a data directory. Call it before supervision starts.
    ///
    /// # Errors
    /// If a thread cannot be started.
    pub fn open(shared: &Shared, directory: &Path) -> Result<WatermarkFile> {
        let (shared, path, (stop, stopped)) = (shared.clone(), directory.join("watermarks"), channel());
        let mut stored = fs::read(&path).unwrap_or_default();
        *shared.admin.watermarks.lock() = serde_json::from_slice(&stored).unwrap_or_default();
        thread("stoa-watermarks", move || {
            // Dropping the message ends the wait of the shutdown.
            let _waiter = loop {
                match stopped.recv_timeout(PERIOD) {
                    Err(RecvTimeoutError::Timeout) => store(&shared, &path, &mut stored),
                    waiter => break waiter,
                }
            };
            sample(&shared);
            store(&shared, &path, &mut stored);
        })?;
        Ok(WatermarkFile(stop))
    }
}

impl Drop for WatermarkFile {
    fn drop(&mut self) {
        let (waiter, done) = channel();
        let _ = self.0.send(waiter);
        let _ = done.recv_timeout(SHUTDOWN);
    }
}

/// Notes the positions of the leaves that answer.
fn sample(shared: &Shared) {
    let catalog = shared.admin.catalog();
    let online: Vec<_> = catalog.leaves.iter().filter(|(_, leaf)| leaf.state == LeafState::Online).collect();
    let _ = in_parallel(&online, |&(id, leaf)| {
        let report = shared.leaves.leaf(&leaf.address)?.heartbeat(&Arc::default())?;
        shared.admin.note_progress(*id, &report);
        Ok(())
    });
}

fn store(shared: &Shared, path: &Path, stored: &mut Vec<u8>) {
    let bytes = serde_json::to_vec(&*shared.admin.watermarks.lock()).unwrap_or_default();
    if bytes != *stored {
        match replace_file(path, &bytes, false) {
            Ok(()) => *stored = bytes,
            Err(error) => tracing::debug!(%error, "could not write {}", path.display()),
        }
    }
}
