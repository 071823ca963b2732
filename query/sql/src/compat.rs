//! Released items that the engine no longer uses.

use stoa_plan::Query;

use crate::bind::{BoundMerge, StepKind, bind_merge_steps};
use crate::dialect::StoredSql;
pub use crate::dialect::stored::{NATIVE_TYPES_MARK, ON_UPDATE};
use crate::{Catalog, Merge, SqlError};

/// The stored text of a view without the comment, if the view reads with the privileges of its invoker.
#[must_use]
pub fn invoker_view(text: &str) -> Option<String> {
    let view = StoredSql::decode(text);
    view.as_invoker.then(|| StoredSql { as_invoker: false, ..view }.encode())
}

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
