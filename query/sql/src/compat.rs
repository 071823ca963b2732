//! Released items that the engine no longer uses.

use std::sync::Arc;

use stoa_plan::Query;

use crate::bind::{BoundMerge, StepKind, bind_merge_steps, client_result, deleted_rows, updated_rows};
use crate::dialect::StoredSql;
pub use crate::dialect::stored::{NATIVE_TYPES_MARK, ON_UPDATE};
use crate::parameters::{Located, Parameters};
use crate::{Catalog, Delete, Merge, QueryText, ResultColumn, Shape, Sharing, SqlError, Update};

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

/// A text that records which of its literals become parameters.
fn recording(source: &QueryText, shape: &Shape, text: &str) -> QueryText {
    let (mut source, located) = (source.clone(), Arc::new(Located { shape: shape.clone(), locations: shape.locations(text) }));
    (source.parameters, source.located) = (Some(Parameters::new(located.clone())), Some(located));
    source
}

fn recorded(source: &QueryText) -> Sharing {
    source.parameters.as_ref().map(|parameters| parameters.record().sharing()).unwrap_or_default()
}

/// As [`crate::bind_query_once`], for all texts of a shape: the query has parameters in the place of literals, and [`Sharing`] their values.
/// `text` has the shape and is the query.
///
/// # Errors
/// As [`crate::bind_query`].
pub fn bind_shared(
    query: &QueryText,
    catalog: &dyn Catalog,
    shape: &Shape,
    text: &str,
) -> Result<(Query, bool, Sharing), SqlError> {
    bind_shared_result(query, catalog, shape, text).map(|(query, is_immutable, sharing, _)| (query, is_immutable, sharing))
}

/// As [`bind_shared`], with the columns of [`crate::bind_result`].
///
/// # Errors
/// As [`crate::bind_query`].
pub fn bind_shared_result(
    query: &QueryText,
    catalog: &dyn Catalog,
    shape: &Shape,
    text: &str,
) -> Result<(Query, bool, Sharing, Vec<ResultColumn>), SqlError> {
    let source = recording(query, shape, text);
    client_result(&source, catalog).map(|(query, is_immutable, columns)| (query, is_immutable, recorded(&source), columns))
}

/// As [`crate::bind_update`], for all statements of a shape, as [`bind_shared`] has it for queries.
///
/// # Errors
/// As [`crate::bind_update`].
pub fn bind_shared_update(
    update: &Update,
    catalog: &dyn Catalog,
    shape: Option<&(Shape, String)>,
) -> Result<(Query, bool, Sharing), SqlError> {
    let mut update = update.clone();
    if let Some((shape, text)) = shape {
        update.source = recording(&update.source, shape, text);
    }
    updated_rows(&update, catalog).map(|(query, is_immutable)| (query, is_immutable, recorded(&update.source)))
}

/// As [`crate::bind_delete`], for all statements of a shape, as [`bind_shared`] has it for queries.
///
/// # Errors
/// As [`crate::bind_delete`].
pub fn bind_shared_delete(
    delete: &Delete,
    catalog: &dyn Catalog,
    shape: Option<&(Shape, String)>,
) -> Result<(Query, bool, Sharing), SqlError> {
    let mut delete = delete.clone();
    if let Some((shape, text)) = shape {
        delete.source = recording(&delete.source, shape, text);
    }
    deleted_rows(&delete, catalog).map(|(query, is_immutable)| (query, is_immutable, recorded(&delete.source)))
}
