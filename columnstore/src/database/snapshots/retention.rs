//! Superseded states. All are retained for a while, and after that those that transactions hold.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::thread::JoinHandle;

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
    /// Whether it may be the last state with a table, whose files are deleted with it.
    pub is_redefined: bool,
}

/// Both lists are ascending, and `held` precedes `recent`.
#[derive(Default)]
pub(super) struct OldStates {
    held: Vec<OldState>,
    recent: VecDeque<OldState>,
    /// The newest of the threads that drop redefined states. Each waits for its predecessor.
    deleter: Option<JoinHandle<()>>,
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
            if state.is_redefined {
                self.held.iter_mut().for_each(|earlier| earlier.is_redefined = true);
            }
            self.keep_if_held(state, holds);
        }
    }

    /// Drops the expired states that are no longer held.
    pub fn release(&mut self, holds: Option<&SnapshotHolds>) {
        std::mem::take(&mut self.held).into_iter().for_each(|state| self.keep_if_held(state, holds));
    }

    /// Commits and reads wait for the caller, so it leaves the deletion of a whole table to a thread.
    fn keep_if_held(&mut self, state: OldState, holds: Option<&SnapshotHolds>) {
        if holds.is_some_and(|holds| holds.any_in(&state.timestamps)) {
            self.held.push(state);
        } else if state.is_redefined {
            let earlier = self.deleter.take();
            let delete = move || {
                drop(state);
                let _ = earlier.map(JoinHandle::join);
            };
            self.deleter = std::thread::Builder::new().name("stoa-delete".into()).spawn(delete).ok();
        }
    }
}

impl Drop for OldStates {
    /// The paths may be used again after the directory is closed.
    fn drop(&mut self) {
        let _ = self.deleter.take().map(JoinHandle::join);
    }
}
