//! The damaged files of a node, and the source of their replacements.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use stoa_error::{Failure, count};

use crate::Error;

/// How long a repair is listed among the warnings.
const REPAIR_NOTICE: Duration = Duration::from_secs(30);
/// How long a failed read counts as a reason to fail over.
const FAILOVER_NOTICE: Duration = Duration::from_secs(2);
/// Total size of the replacements that are kept in memory because the disk does not take them.
const MAX_HELD_BYTES: u64 = 256 << 20;

/// Ends the message of an error about a file that cannot be repaired.
pub const NO_HEALTHY_COPY: &str = "no online leaf has a healthy copy: bring one online, or restore a backup";

/// The length and checksum that identify the content of a segment file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileFingerprint {
    /// Bytes of the file.
    pub length: u64,
    /// Checksum of the footer, which has the checksums of all blobs.
    pub footer_checksum: u64,
}

/// Other copies of segment files.
pub trait RepairSource: Send + Sync {
    /// Offers copies of the file at `path` until `accept` returns true. The caller may hold any lock of its data directory.
    ///
    /// # Errors
    /// If none was accepted; retryable if a later attempt is likely to succeed.
    fn fetch(&self, path: &Path, file: FileFingerprint, accept: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), Failure>;

    /// Ends the message of an error about a file that it could not provide.
    #[doc(hidden)]
    fn advice(&self) -> &'static str {
        NO_HEALTHY_COPY
    }
}

/// Figures of an [`Integrity`].
#[derive(Clone, Copy, Debug, Default)]
pub struct IntegrityCounts {
    /// Files that are damaged or unreadable now.
    pub damaged: u64,
    /// Files that were found to be so.
    pub detected: u64,
    /// Files that were replaced.
    pub repaired: u64,
    /// Bytes that the scrubber has verified.
    pub scrubbed_bytes: u64,
}

/// Tracks damaged files. Clones share their state.
#[derive(Clone, Default)]
pub struct Integrity(Arc<Shared>);

#[derive(Default)]
struct Shared {
    source: OnceLock<Arc<dyn RepairSource>>,
    state: Mutex<State>,
    repair_requested: Mutex<bool>,
    on_request: Condvar,
}

#[derive(Default)]
struct State {
    /// The error of each damaged file.
    damaged: BTreeMap<PathBuf, String>,
    /// When a read of a file last failed for a local reason that no repair removes.
    stranded: BTreeMap<PathBuf, Instant>,
    last_repair: Option<(Instant, String)>,
    held_bytes: u64,
    counts: IntegrityCounts,
}

impl fmt::Debug for Integrity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.counts().fmt(f)
    }
}

impl Integrity {
    /// For data directories that have other copies.
    #[must_use]
    pub fn with_source(source: Arc<dyn RepairSource>) -> Integrity {
        Integrity(Arc::new(Shared { source: source.into(), ..Shared::default() }))
    }

    /// Sets the source, unless there is one.
    #[doc(hidden)]
    pub fn set_source(&self, source: Arc<dyn RepairSource>) {
        self.0.source.get_or_init(|| source);
    }

    /// The current figures.
    #[must_use]
    pub fn counts(&self) -> IntegrityCounts {
        let state = self.0.state.lock();
        IntegrityCounts { damaged: state.damaged.len() as u64, ..state.counts }
    }

    /// Lines for operators about damaged files and a recent repair.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let state = self.0.state.lock();
        let damaged = |first| format!("{}: {first}", count(state.damaged.len(), "damaged or unreadable file"));
        let recent = state.last_repair.iter().filter(|(at, _)| at.elapsed() < REPAIR_NOTICE);
        let repaired = recent.map(|(_, what)| what.clone());
        state.damaged.values().take(1).map(damaged).chain(repaired).collect()
    }

    /// Files that a statement has just failed to read although other nodes may be able to.
    #[must_use]
    pub fn stranded(&self) -> Vec<PathBuf> {
        let mut state = self.0.state.lock();
        state.stranded.retain(|_, at| at.elapsed() < FAILOVER_NOTICE);
        state.stranded.keys().cloned().collect()
    }

    pub(crate) fn source(&self) -> Option<&dyn RepairSource> {
        self.0.source.get().map(Arc::as_ref)
    }

    pub(crate) fn note_damaged(&self, path: &Path, error: &Error) {
        if self.0.state.lock().damaged.insert(path.to_path_buf(), error.to_string()).is_none() {
            tracing::warn!(%error, "found a damaged or unreadable file");
            self.0.state.lock().counts.detected += 1;
            self.request_repair();
        }
    }

    pub(crate) fn is_damaged(&self, path: &Path) -> bool {
        self.0.state.lock().damaged.contains_key(path)
    }

    pub(crate) fn note_repaired(&self, path: &Path, how: &str) {
        tracing::warn!(path = %path.display(), "repaired a damaged file {how}");
        let mut state = self.0.state.lock();
        state.last_repair = state.damaged.remove(path).map(|what| (Instant::now(), format!("repaired a file {how}: {what}")));
        state.counts.repaired += 1;
    }

    /// A damaged file is readable again, or no longer needed.
    pub(crate) fn forget(&self, path: &Path) {
        self.0.state.lock().damaged.remove(path);
    }

    pub(crate) fn note_stranded(&self, path: &Path) {
        self.0.state.lock().stranded.insert(path.to_path_buf(), Instant::now());
    }

    pub(crate) fn note_scrubbed(&self, bytes: u64) {
        self.0.state.lock().counts.scrubbed_bytes += bytes;
    }

    /// Ends the backoff of the scrubber's repairs.
    pub(crate) fn request_repair(&self) {
        *self.0.repair_requested.lock() = true;
        self.0.on_request.notify_all();
    }

    pub(crate) fn wait_for_repair_request(&self, limit: Duration) {
        self.0.on_request.wait_while_for(&mut self.0.repair_requested.lock(), |requested| !*requested, limit);
    }

    pub(crate) fn take_repair_request(&self) -> bool {
        std::mem::take(&mut *self.0.repair_requested.lock())
    }

    /// Reserves memory for a replacement, if the limit allows.
    pub(crate) fn hold(&self, bytes: u64) -> bool {
        let mut state = self.0.state.lock();
        let fits = state.held_bytes + bytes <= MAX_HELD_BYTES;
        state.held_bytes += if fits { bytes } else { 0 };
        fits
    }

    pub(crate) fn release(&self, bytes: u64) {
        self.0.state.lock().held_bytes -= bytes;
    }
}
