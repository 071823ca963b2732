//! Items for the other crates of the workspace. They are not part of the Rust API.

mod periods;

pub use periods::Periods;
