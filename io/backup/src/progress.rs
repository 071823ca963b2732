//! How far a restore is.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes that a restore has read, and those that it knows it will read. Clones share the counts.
#[derive(Clone, Default)]
pub struct RestoreProgress(Arc<[AtomicU64; 2]>);

impl RestoreProgress {
    /// Counts finished work.
    pub fn add_done(&self, amount: u64) {
        self.0[0].fetch_add(amount, Ordering::Relaxed);
    }

    /// Counts work that was found.
    pub fn add_total(&self, amount: u64) {
        self.0[1].fetch_add(amount, Ordering::Relaxed);
    }

    /// What is done, and of how much.
    #[must_use]
    pub fn now(&self) -> (u64, u64) {
        let [done, total] = [0, 1].map(|at| self.0[at].load(Ordering::Relaxed));
        (done, total.max(done))
    }
}
