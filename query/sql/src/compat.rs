//! Released items that the engine no longer uses.

use stoa_plan::Query;

use crate::bind::{BoundMerge, StepKind, bind_merge_steps};
use crate::{Catalog, Merge, SqlError};

/// What a clause of MERGE does.
#[derive(Clone, Debug, PartialEq)]
pub enum MergeStep {
    /// The plan yields what that of [`crate::bind_update`] does.
    Update(Query),
    /// The plan yields what that of [`crate::bind_delete`] does.
    Delete(Query),
    /// The plan yields what that of [`crate::bind_insert`] does.
    Insert(Query),
}

/// Binds each clause of a MERGE as a separate query. Each one evaluates the source, so they agree only if it is deterministic.
/// A row of the table that is in their results more than once has several partners.
///
/// # Errors
/// What is wrong with the statement, with the place where it is known.
pub fn bind_merge(merge: &Merge, catalog: &dyn Catalog) -> Result<Vec<MergeStep>, SqlError> {
    let mut all = vec![];
    while let Some(BoundMerge { steps, query }) = bind_merge_steps(merge, Some(all.len()), catalog)? {
        all.push(match steps[0] {
            StepKind::Update => MergeStep::Update(query),
            StepKind::Delete => MergeStep::Delete(query),
            StepKind::Insert => MergeStep::Insert(query),
        });
    }
    Ok(all)
}

/// The rows of an INSERT of plain literals, as [`crate::bind_insert`]'s plan would yield them; `None` if that has to decide.
#[must_use]
pub fn literal_rows(insert: &crate::Insert, catalog: &dyn Catalog) -> Option<arrow::array::RecordBatch> {
    Some(crate::literals::LiteralRows::of(insert, catalog)?.1)
}
