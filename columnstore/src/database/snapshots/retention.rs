//! Superseded states. All are retained for a while, and after that those that transactions hold.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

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
}

/// Both lists are ascending, and `held` precedes `recent`.
#[derive(Default)]
pub(super) struct OldStates {
    held: Vec<OldState>,
    recent: VecDeque<OldState>,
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
            self.held.extend(self.recent.pop_front().filter(|state| is_held(state, holds)));
        }
    }

    /// Drops the expired states that are no longer held.
    pub fn release(&mut self, holds: Option<&SnapshotHolds>) {
        self.held.retain(|state| is_held(state, holds));
    }
}

fn is_held(state: &OldState, holds: Option<&SnapshotHolds>) -> bool {
    holds.is_some_and(|holds| holds.any_in(&state.timestamps))
}
