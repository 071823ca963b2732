//! Stops the optimizer when its statement is cancelled.
//!
//! Rules cannot fail, and all that they change is the plan, which is dropped. So cancellation unwinds to the driver, as in rust-analyzer.
//! It is polled where rows are estimated, which every expensive rule does.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use super::{OptimizeError, Result};
use crate::StatisticsSource;

/// Estimates between two polls.
const INTERVAL: u32 = 32;

struct Cancelled;

/// Counts estimates.
#[derive(Default)]
pub struct Poller(Cell<u32>);

impl Poller {
    /// Does not return if the statement is found cancelled.
    pub fn poll(&self, source: &dyn StatisticsSource) {
        self.0.set((self.0.get() + 1) % INTERVAL);
        if cfg!(panic = "unwind") && self.0.get() == 0 && source.is_cancelled() {
            resume_unwind(Box::new(Cancelled));
        }
    }
}

/// Runs rules that poll.
pub fn cancellable<T>(rules: impl FnOnce() -> Result<T>) -> Result<T> {
    match catch_unwind(AssertUnwindSafe(rules)) {
        Ok(done) => done,
        Err(payload) if payload.is::<Cancelled>() => Err(OptimizeError::Cancelled),
        Err(payload) => resume_unwind(payload),
    }
}
