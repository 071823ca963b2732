//! The statements that only mirrors have. They are apart from [`crate::PipelineStatement`], which may not grow.

use std::time::Duration;

/// A statement about a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorStatement {
    /// The pipeline.
    pub name: String,
    /// What is done to it.
    pub action: MirrorAction,
}

/// The kinds of a [`MirrorStatement`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorAction {
    /// `SYNC PIPELINE`, with its timeout.
    Sync(Option<Duration>),
    /// `ALTER PIPELINE ... RESYNC`, of one table or all.
    Resync(Option<String>),
}
