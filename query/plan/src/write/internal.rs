//! Tagged rows: one input for several steps of a write operator.
//!
//! Its columns are the number of the step as a BIGINT, the row address, and the columns of the table unless all steps delete.

use std::ops::Range;

use super::WriteKind;

/// The columns that a step reads of tagged rows with `width` columns.
#[must_use]
pub fn step_columns(kind: &WriteKind, width: usize) -> Range<usize> {
    match kind {
        WriteKind::Delete => 1..2,
        WriteKind::Update { .. } => 1..width,
        WriteKind::Insert | WriteKind::Upsert(_) => 2..width,
    }
}
