//! Items for the other crates of the workspace. They are not part of the Rust API.

mod latency;
mod periods;

pub use latency::LatencyReport;
pub use periods::Periods;
