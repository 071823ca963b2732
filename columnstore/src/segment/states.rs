//! The states that a segment has for materialized views: `states/<segment>.<key>.state` in its data directory.
//!
//! Like index files they are derived data. Each copy builds its own, and they are not logged, synced, shipped or backed up. A damaged one is
//! discarded and built again. Until then queries scan the segment.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use roaring::RoaringBitmap;

use super::state_file::{NewState, StateFile, ViewState};
use super::stored::StoredSegment;
use super::{Segment, SegmentDisk};
use crate::Result;
use crate::checksum::digest;
use crate::definition::materialized::MaterializedView;
use crate::error::io_error;

/// The version of the file layout and of the aggregate states. It includes the release, since another one may evaluate an expression differently.
/// Releases can share a package version, so raise the number whenever the result of a kernel changes.
const STATE_VERSION: &str = concat!("2 ", env!("CARGO_PKG_VERSION"));

/// The folder with the state files of a data directory.
pub(crate) struct StateFolder {
    pub(crate) path: PathBuf,
    /// Requests a background pass, once the directory has a builder.
    pub(crate) waker: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl StateFolder {
    pub(crate) fn of(root: &Path) -> StateFolder {
        StateFolder { path: root.join("states"), waker: OnceLock::new() }
    }

    pub(crate) fn wake(&self) {
        if let Some(wake) = self.waker.get() {
            wake();
        }
    }
}

/// The state files of a segment, by [`Segment::state_key`]; `None`: not opened yet. Locked while one is opened, renamed or removed.
pub(super) type States = Mutex<BTreeMap<u64, Option<Arc<StateFile>>>>;

/// The errors of the states whose last build failed, by [`Segment::state_key`].
pub(super) type StateFailures = Mutex<BTreeMap<u64, String>>;

fn close(file: &mut Option<Arc<StateFile>>) {
    file.take().iter().for_each(StateFile::keep_for_readers);
}

impl StoredSegment {
    fn state_path(&self, home: &SegmentDisk, key: u64) -> PathBuf {
        home.states.path.join(format!("{}.{key:016x}.state", self.id))
    }

    pub(super) fn remove_states(&self, is_removed: impl Fn(u64) -> bool) {
        let Some(home) = self.home() else { return };
        self.state_failures.lock().retain(|key, _| !is_removed(*key));
        self.states.lock().retain(|key, file| {
            let removed = is_removed(*key);
            if removed {
                close(file);
                // Otherwise it is replaced, or removed when the directory is next opened.
                let _ = home.disk.remove(&self.state_path(home, *key));
            }
            !removed
        });
    }
}

impl Segment {
    /// A hash of everything that a state depends on, except for deleted rows. `None` if a column of the view does not exist.
    fn state_key(&self, view: &MaterializedView) -> Option<u64> {
        let mut hash = digest();
        let mut add = |bytes: &[u8]| {
            hash.update(&(bytes.len() as u64).to_le_bytes());
            hash.update(bytes);
        };
        add(STATE_VERSION.as_bytes());
        add([self.id(), self.fingerprint().length, self.fingerprint().footer_checksum].map(u64::to_le_bytes).as_flattened());
        add(&view.shape);
        add(view.zone.as_bytes());
        for (number, ordinal) in view.columns.iter().zip(self.def.view_ordinals(view)?) {
            add(&number.to_le_bytes());
            add(self.def.columns.get(ordinal as usize)?.ty.to_string().as_bytes());
            add(self.def.layout.columns.get(ordinal as usize).and_then(|column| column.initial.as_deref()).unwrap_or_default());
        }
        Some(hash.finalize())
    }

    /// Its state for a view, which may be older or newer than the caller's snapshot: see [`ViewState::deleted`].
    ///
    /// The first call opens and verifies the file. A damaged one is discarded and rebuilt in the background.
    #[must_use]
    pub fn view_state(&self, view: &MaterializedView) -> Option<Arc<ViewState>> {
        self.state_file(view)?.state.as_ref().ok().cloned()
    }

    /// Discards a state that a reader has found damaged. It is rebuilt in the background.
    pub fn discard_view_state(&self, view: &MaterializedView) {
        if let (Some(home), Some(key)) = (self.stored.home(), self.state_key(view)) {
            self.stored.remove_states(|other| other == key);
            home.states.wake();
        }
    }

    pub(crate) fn state_file(&self, view: &MaterializedView) -> Option<Arc<StateFile>> {
        let (home, key) = (self.stored.home()?, self.state_key(view)?);
        let path = || self.stored.state_path(home, key);
        let mut known = self.stored.states.lock();
        let slot = known.get_mut(&key)?;
        if slot.is_none() {
            *slot = StateFile::open(home, self.id(), &path(), key, None).ok().map(Arc::new);
        }
        let file = slot.clone().filter(|file| file.is_intact());
        if file.is_none() {
            tracing::warn!(file = %path().display(), "a state of a materialized view is unreadable and will be rebuilt");
            known.remove(&key);
            let _ = home.disk.remove(&path());
            home.states.wake();
        }
        file
    }

    /// Replaces a state atomically. Readers of the previous one keep its mapping. There is one writer at a time.
    pub(crate) fn store_state(
        &self,
        view: &MaterializedView,
        state: NewState,
        deleted: Option<&Arc<RoaringBitmap>>,
    ) -> Result<()> {
        let (Some(home), Some(key)) = (self.stored.home(), self.state_key(view)) else { return Ok(()) };
        let (disk, path) = (&*home.disk, self.stored.state_path(home, key));
        disk.create_folder(&home.states.path).map_err(io_error(&home.states.path))?;
        let temporary = path.with_extension("new");
        let _ = disk.remove(&temporary);
        let stored = state.write(disk, &temporary, key, deleted.map(Arc::as_ref)).and_then(|()| {
            let mut known = self.stored.states.lock();
            known.get_mut(&key).into_iter().for_each(close);
            disk.rename(&temporary, &path).map_err(io_error(&path))?;
            let file = StateFile::open(home, self.id(), &path, key, deleted).map(Arc::new);
            known.insert(key, file.as_ref().ok().cloned());
            file.map(drop)
        });
        stored.inspect_err(|_| drop(disk.remove(&temporary)))
    }

    /// Records the outcome of a build for [`Segment::state_failure`].
    pub(crate) fn note_state_build(&self, view: &MaterializedView, outcome: &Result<()>) {
        let Some(key) = self.state_key(view) else { return };
        let mut failures = self.stored.state_failures.lock();
        match outcome {
            Ok(()) => failures.remove(&key),
            Err(error) => failures.insert(key, error.to_string()),
        };
    }

    /// The error of the last build of a state, if it failed.
    pub(crate) fn state_failure(&self, view: &MaterializedView) -> Option<String> {
        self.stored.state_failures.lock().get(&self.state_key(view)?).cloned()
    }

    pub(crate) fn has_states(&self) -> bool {
        !self.stored.states.lock().is_empty()
    }

    /// Removes the states of all other views.
    pub(crate) fn retain_states(&self, views: &[MaterializedView]) {
        let keys: Vec<u64> = views.iter().filter_map(|view| self.state_key(view)).collect();
        self.stored.remove_states(|key| !keys.contains(&key));
    }

    /// Makes the next use of a state verify its file again, which finds damage that an open state does not show.
    pub(crate) fn close_states(&self) {
        self.stored.states.lock().values_mut().for_each(close);
    }

    /// Takes its own out of the state files that an earlier process left.
    pub(crate) fn adopt_states(&self, views: &[MaterializedView], files: &mut BTreeSet<PathBuf>) {
        let Some(home) = self.stored.home() else { return };
        for key in views.iter().filter_map(|view| self.state_key(view)) {
            if files.remove(&self.stored.state_path(home, key)) {
                self.stored.states.lock().insert(key, None);
            }
        }
    }
}
