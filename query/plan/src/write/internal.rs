//! The input of a write operator: its assignment cast, and tagged rows.
//!
//! Tagged rows are one input for several steps. Their columns are the number of the step as a BIGINT, the row address, and the columns of
//! the table unless all steps delete.

use std::ops::Range;

use super::WriteKind;

pub use super::casts::{Casts, split_casts};

/// The columns that the updates of an operator may change. Storage does not write the others again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedColumns {
    /// Ascending. Empty if they are not known.
    pub ordinals: Vec<u32>,
    /// The only step is an update without rules, and its input has just these columns after the address.
    pub is_projected: bool,
    /// All steps are upserts without rules, and their input ends with a boolean. If it is true, the row deletes the one with its primary
    /// key, and its other columns are NULL.
    pub has_deletions: bool,
}

/// The columns that a step reads of tagged rows with `width` columns.
#[must_use]
pub fn step_columns(kind: &WriteKind, width: usize) -> Range<usize> {
    match kind {
        WriteKind::Delete => 1..2,
        WriteKind::Update { .. } => 1..width,
        WriteKind::Insert | WriteKind::Upsert(_) => 2..width,
    }
}
