//! Leaves the columns that an UPDATE keeps out of its source, so that a large one neither reads nor moves them.

use stoa_columnstore::TableDef;
use stoa_plan::Query;
use stoa_plan::write::internal::ChangedColumns;
use stoa_plan::write::{WriteKind, WriteStep};

use super::{Draft, may_change};
use crate::Store;

/// The columns that an update with these assignments may change. The list is empty if it would have all.
pub(super) fn changed_columns(def: &TableDef, assigned: &[String]) -> ChangedColumns {
    let mut ordinals = Vec::from_iter((0..def.columns.len() as u32).filter(|ordinal| may_change(def, assigned, &[*ordinal])));
    if ordinals.len() == def.columns.len() {
        ordinals.clear();
    }
    ChangedColumns { ordinals, ..ChangedColumns::default() }
}

/// Whether nothing after the source needs the other columns, unless rows are written whole.
pub(super) fn is_possible(store: &dyn Store, def: &TableDef, draft: &Draft<'_>, steps: &[WriteStep]) -> bool {
    let changed = &draft.options.changed.ordinals;
    // A coordinator would have to fetch them in a second pass.
    let is_beside_storage = store.cluster().is_none() || (store.deployment().leaves_run_whole_plans() && !def.reference);
    matches!(steps, [WriteStep { kind: WriteKind::Update { keeps_keys: true, .. }, rules: None, .. }])
        && is_beside_storage
        && draft.returning.is_none()
        && draft.options.assigned_ids.is_empty()
        && !changed.is_empty()
        && !def.shard_key.iter().chain(&def.sort_key).any(|ordinal| changed.contains(ordinal))
}

/// A bound source with only its address and these columns.
pub(super) fn projected(mut source: Query, ordinals: &[u32]) -> Query {
    let positions = std::iter::once(0).chain(ordinals.iter().map(|ordinal| 1 + *ordinal as usize));
    source.output = positions.map(|at| source.output[at].clone()).collect();
    source
}
