//! Runs pipelines: plans their batches, and commits each together with its offsets.
//!
//! A pipeline is a hidden table, whose rows [`state`] reads and writes. The [`runner`] loads one batch at a time, for a [`foreground`] statement
//! or for a [`worker`] thread of the [`scheduler`]. Any number of runners may race: only one can commit a batch on a given state.

mod backoff;
mod definition;
pub(crate) mod foreground;
pub(crate) mod mirror;
pub(crate) mod offsets;
mod planner;
mod runner;
mod scheduler;
pub(crate) mod state;
mod status;
mod worker;

pub(crate) use definition::Pipeline;
pub(crate) use foreground::next_slices;
pub use scheduler::PipelineScheduler;
pub use status::pipeline_statuses;
pub(crate) use status::statuses;

/// Microseconds since the Unix epoch.
fn now() -> i64 {
    crate::recycle_bin::wall_clock() as i64
}
