//! What a pipeline needs to follow files through renames, appends and rotations.

mod writers;

pub use writers::Writers;
