//! Decides whether the operator of a plan runs on the leaves.
//!
//! Small writes that move no rows run there in one call, and large ones at the end of their fragments. The operator stays in the session for
//! other point writes, large writes to reference tables and most sequence functions, and if the coordinator computes its input.
//! It also stays there if it changes the entries of global keys, which the transaction maintains.

use arrow::datatypes::DataType;
use stoa_columnstore::internal::global_keys;
use stoa_columnstore::{ColumnDef, Computed, TableDef, TableKind, encode_definition};
use stoa_exec::write::internal::runs_in_stages;
use stoa_exec::write::{RowProgram, WriteCounts, id_columns};
use stoa_plan::Query;
use stoa_plan::internal::SmallWrite;
use stoa_plan::names::TableName;
use stoa_plan::write::internal::ChangedColumns;
use stoa_plan::write::{DistributedWrite, LeafOperator, WriteKind, WriteStep, defer_nextval, is_point_write, leaf_input};

use super::steps::{Clause, SetList};
use super::{Draft, is_named, may_change};
use crate::Store;
use crate::statements::Queries;
use crate::statements::expressions::is_generated;
use crate::store::small_write::SmallPlan;
use crate::stored_values::needs_cast;
use crate::write_plan::{LeafPlan, Placement, Returning, Source, Verb};

/// Whether all leaves can run a row program. Unlike a query, it cannot leave its new forms to the coordinator.
pub(crate) fn leaves_run(store: &dyn Store, program: &Query) -> bool {
    RowProgram::supports(program) && (store.deployment().leaves_run_whole_plans() || !stoa_plan::internal::needs_level_2(program))
}

/// Whether leaves can write to a table, and run the rules and SET lists of these steps.
pub(super) fn has_leaf_operator(store: &dyn Store, def: &TableDef, draft: &Draft<'_>, steps: &[WriteStep]) -> bool {
    !def.reference && def.kind() == TableKind::Table && keeps_entries(def, draft) && leaves_run_steps(store, def, steps)
}

/// Whether a statement leaves the key tables of all global keys as they are.
pub(super) fn keeps_entries(def: &TableDef, draft: &Draft<'_>) -> bool {
    let keeps = |key: &[u32], clause: &Clause<'_>| {
        matches!(clause.kind, WriteKind::Update { .. }) && is_in_place(def, clause) && !may_change(def, clause.columns, key)
    };
    global_keys(def).all(|global| draft.clauses.iter().all(|clause| keeps(&global.key.columns, clause)))
}

fn leaves_run_steps(store: &dyn Store, def: &TableDef, steps: &[WriteStep]) -> bool {
    let is_supported = |WriteStep { kind, rules, assignments, .. }: &WriteStep| {
        // Older leaves refuse the old value of a generated column.
        let keeps_generated = |rules: &stoa_plan::write::RowRules| {
            (0..def.columns.len()).any(|at| is_generated(def, at) && !rules.omitted.contains(&(at as u32)))
        };
        let of_update = if matches!(kind, WriteKind::Update { .. }) {
            rules.as_ref()
        } else {
            assignments.as_ref().and_then(|(_, rules)| rules.as_ref())
        };
        if of_update.is_some_and(keeps_generated) && !store.deployment().leaves_run_whole_plans() {
            return false;
        }
        let mut rules = rules.iter().chain(assignments.iter().flat_map(|(_, rules)| rules));
        // Older leaves have no stages, and do not name the row of an invalid INTERVAL.
        rules.all(|rules| {
            leaves_run(store, &rules.program)
                && (store.deployment().leaves_run_whole_plans() || !runs_in_stages(def, &rules.program))
                && !def.columns.iter().any(ColumnDef::is_interval)
        }) && assignments.iter().all(|(set_list, _)| leaves_run(store, set_list))
    };
    store.has_leaf_writes()
        && matches!(def.kind(), TableKind::Table | TableKind::Sequence { .. })
        && steps.iter().all(is_supported)
}

/// The plan for one call per leaf. A plain INSERT needs none, because the session completes its rows to route them.
pub(super) fn small_plan(
    store: &dyn Store,
    def: &TableDef,
    draft: &Draft<'_>,
    steps: &[WriteStep],
    source: &Source,
) -> Option<SmallPlan> {
    let ([clause], none) = (&draft.clauses[..], WriteCounts::default()) else { return None };
    let is_supported =
        keeps_entries(def, draft) && leaves_run_steps(store, def, steps) && store.deployment().leaves_run_whole_plans();
    // Leaves resolve the names of a plan in one database.
    let is_local = TableName::decode(&def.name).database.is_none();
    (is_supported && is_local && draft.verb != Verb::Merge && !needs_session(draft)).then_some(())?;
    let (source, counts) = match (&clause.kind, source) {
        (WriteKind::Upsert(_), Source::Literals(_) | Source::Query(_)) if def.reference || !def.shard_key.is_empty() => {
            (None, WriteCounts { proposed: 1, inserted: 1, ..none })
        }
        (kind, Source::Query(query)) if is_in_place(def, clause) && query.seems_small() => {
            (Some(query.plan().clone()), WriteCounts { removed: 1, updated: (*kind != WriteKind::Delete).into(), ..none })
        }
        _ => return None,
    };
    let write = SmallWrite {
        definition: encode_definition(def),
        operator: LeafOperator { steps: steps.to_vec(), ..LeafOperator::default() },
        changed: draft.options.changed.clone(),
        casts: draft.options.casts.clone().filter(|_| source.is_some()),
        old_columns: draft.options.old_columns.clone(),
        source,
    };
    Some(SmallPlan { encoded: write.encode().ok()?, last_counts: counts.into() })
}

/// Leaves do not report the ids that an update assigns.
fn needs_session(draft: &Draft<'_>) -> bool {
    !draft.options.assigned_ids.is_empty() || draft.set_list.as_ref().is_some_and(SetList::needs_session)
}

/// Whether a clause changes only the partitions that it reads.
fn is_in_place(def: &TableDef, clause: &Clause<'_>) -> bool {
    match clause.kind {
        WriteKind::Delete => true,
        WriteKind::Update { .. } => !may_change(def, clause.columns, &def.shard_key),
        WriteKind::Insert | WriteKind::Upsert(_) => false,
    }
}

pub(super) fn choose(queries: &Queries, def: &TableDef, draft: &Draft<'_>, steps: &[WriteStep], source: &Query) -> Placement {
    let leaves = has_leaf_operator(queries.store(), def, draft, steps).then(|| on_leaves(queries, def, draft, steps, source));
    leaves.flatten().map_or(Placement::Session, |leaves| Placement::Leaves(Box::new(leaves)))
}

fn on_leaves(queries: &Queries, def: &TableDef, draft: &Draft<'_>, steps: &[WriteStep], source: &Query) -> Option<LeafPlan> {
    let (clauses, returns) = (&draft.clauses, draft.returning.is_some());
    if needs_session(draft) {
        return None;
    }
    let deferred = matches!(draft.verb, Verb::Insert(_)).then(|| defer_nextval(source)).flatten();
    let (source, calls) = deferred.as_ref().map_or((source, &[][..]), |(query, calls)| (query, &calls[..]));
    if !calls.iter().all(|(ordinal, _)| takes_nextval(def, source, *ordinal as usize)) {
        return None;
    }
    // Upserts and RETURNING follow the order of a file's rows, which the leaves keep only until they have assigned ids.
    let is_unordered = draft.verb == Verb::Insert(stoa_sql::OnDuplicate::Refuse) && !returns;
    let lifted = is_unordered.then(|| source.with_files_on_leaves(&|name| queries.names().files.is_shared(name))).flatten();
    let source = Some(lifted.as_ref().unwrap_or(source)).filter(|source| !is_point_write(source))?;
    let (nextval, sequences) = calls.iter().cloned().unzip();
    let returned = draft.returning.as_ref().map(Returning::columns).unwrap_or_default();
    let affects_once = draft.options.affects_once;
    let operator = LeafOperator { steps: steps.to_vec(), affects_once, nextval, returned, ..LeafOperator::default() };
    // A leaf cannot tell the rows that a MERGE deletes from the old versions of those that it updates.
    let returns_deleted = returns && clauses.iter().any(|clause| clause.kind == WriteKind::Delete);
    if !operator.only_deletes() && (returns_deleted || !has_table_types(def, draft, source)) {
        return None;
    }
    let inputs = vec![leaf_input(source, clauses.iter().all(|clause| ignores_order(def, clause, returns)))?];
    let in_place = clauses.iter().all(|clause| is_in_place(def, clause));
    let writes_generated = clauses.iter().filter(|clause| clause.inserts()).any(|clause| {
        def.columns.iter().enumerate().any(|(ordinal, column)| is_generated(def, ordinal) && is_named(clause.columns, column))
    });
    Some(LeafPlan {
        write: DistributedWrite { table: def.name.clone(), operator, inputs, in_place },
        sequences,
        writes_generated,
    })
}

/// Whether the order of the rows has no effect. An insert stores them in that order unless the table has a sort key.
fn ignores_order(def: &TableDef, clause: &Clause<'_>, returns: bool) -> bool {
    match clause.kind {
        WriteKind::Insert => !def.sort_key.is_empty() && id_columns(def).next().is_none() && !returns,
        WriteKind::Update { joined, .. } => joined,
        WriteKind::Upsert(_) | WriteKind::Delete => false,
    }
}

/// Whether storage takes the values of a source as they are.
fn has_table_types(def: &TableDef, draft: &Draft<'_>, source: &Query) -> bool {
    let prefix = if let [only] = &draft.clauses[..] { usize::from(!only.inserts()) } else { 2 };
    let ChangedColumns { ordinals, is_projected, .. } = &draft.options.changed;
    let columns = (0..).zip(&def.columns).filter(|(at, _)| !is_projected || ordinals.contains(at)).map(|(_, column)| column);
    source.output.len() == prefix + columns.clone().count()
        && !columns.zip(&source.output[prefix..]).any(|(column, field)| needs_cast(column, &field.ty.to_arrow()))
}

/// Whether a column stores the result of `nextval` unchanged, and has no sequence of its own that must pass it.
fn takes_nextval(def: &TableDef, query: &Query, ordinal: usize) -> bool {
    let given = query.output[ordinal].ty.to_arrow();
    def.columns.get(ordinal).is_some_and(|column| column.ty.is_integer() && (given == column.ty || given == DataType::Int64))
        && matches!(def.computed(ordinal), None | Some(Computed::Default(_)))
}
