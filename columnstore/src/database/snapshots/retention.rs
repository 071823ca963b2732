//! Superseded states. All are retained for a while, and after that those that transactions hold.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::thread::JoinHandle;

use parking_lot::Mutex;

use super::view::TimedCommit;
use crate::SnapshotHolds;
use crate::catalog::Catalog;

/// Maximum number of recent states, whatever their age.
const MAX_RECENT: usize = 4096;

pub(super) struct OldState {
    pub timestamps: Range<u64>,
    pub catalog: Arc<Catalog>,
    /// The commits that were pending when it was superseded. All others are in it, or later than `timestamps`.
    pub pending: Vec<Arc<TimedCommit>>,
    /// When that was ([`crate::Clock::elapsed`]).
    pub superseded: u64,
    /// Whether it may be the last state with some segments, whose files are deleted with it.
    pub may_own_files: bool,
}

/// Both lists are ascending, and `held` precedes `recent`.
#[derive(Default)]
pub(super) struct OldStates {
    held: Vec<OldState>,
    recent: VecDeque<OldState>,
    deleter: Deleter,
}

impl OldStates {
    pub fn push(&mut self, state: OldState) {
        self.recent.push_back(state);
    }

    /// The state at a timestamp, or else the next one.
    pub fn at_or_after(&self, timestamp: u64) -> Option<&OldState> {
        let is_before = |state: &OldState| state.timestamps.end <= timestamp;
        self.held.get(self.held.partition_point(is_before)).or_else(|| self.recent.get(self.recent.partition_point(is_before)))
    }

    /// Drops the states that were superseded before a time, unless they are held.
    pub fn expire(&mut self, before: u64, holds: Option<&SnapshotHolds>) {
        while let Some(first) = self.recent.front() {
            let may_be_pinned = || holds.is_some_and(|holds| first.timestamps.end > holds.horizon());
            if self.recent.len() <= MAX_RECENT && (first.superseded >= before || may_be_pinned()) {
                return;
            }
            let Some(state) = self.recent.pop_front() else { return };
            if state.may_own_files {
                self.held.iter_mut().for_each(|earlier| earlier.may_own_files = true);
            }
            self.keep_if_held(state, holds);
        }
    }

    /// Drops the expired states that are no longer held.
    pub fn release(&mut self, holds: Option<&SnapshotHolds>) {
        std::mem::take(&mut self.held).into_iter().for_each(|state| self.keep_if_held(state, holds));
    }

    fn keep_if_held(&mut self, state: OldState, holds: Option<&SnapshotHolds>) {
        if holds.is_some_and(|holds| holds.any_in(&state.timestamps)) {
            self.held.push(state);
        } else if state.may_own_files {
            self.deleter.add(state);
        }
    }
}

/// Deletes expired states in the background, so that commits and reads do not wait for the file system.
#[derive(Default)]
struct Deleter {
    /// `None` while no thread is at work.
    waiting: Arc<Mutex<Option<Vec<OldState>>>>,
    thread: Option<JoinHandle<()>>,
}

impl Deleter {
    fn add(&mut self, state: OldState) {
        let mut waiting = self.waiting.lock();
        if let Some(states) = &mut *waiting {
            return states.push(state);
        }
        let shared = Arc::clone(&self.waiting);
        let delete = move || {
            drop(state);
            while let Some(state) = next_or_end(&shared) {
                drop(state);
            }
        };
        self.thread = std::thread::Builder::new().name("stoa-delete".into()).spawn(delete).ok();
        *waiting = self.thread.is_some().then(Vec::new);
    }
}

fn next_or_end(waiting: &Mutex<Option<Vec<OldState>>>) -> Option<OldState> {
    let mut waiting = waiting.lock();
    let next = waiting.as_mut()?.pop();
    waiting.take_if(|_| next.is_none());
    next
}

impl Drop for Deleter {
    /// The paths may be used again after the directory is closed.
    fn drop(&mut self) {
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
