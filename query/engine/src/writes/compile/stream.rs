//! Compiles the plan of a stream: batches from a client, a file reader or a pipeline.
//!
//! Each batch has its own source types, so the stream applies the assignment cast before the plan.

use std::sync::Arc;

use stoa_columnstore::TableDef;
use stoa_plan::Query;
use stoa_plan::write::{DistributedWrite, LeafOperator};
use stoa_sql::OnDuplicate;

use super::placement::has_leaf_operator;
use super::steps::{Clause, SetList, check_assigned, insert_kind};
use super::{Compiler, Draft};
use crate::Result;
use crate::statements::Queries;
use crate::store::rows_name;
use crate::write_plan::{LeafPlan, Placement, Source, Verb, WritePlan};

/// The plan for batches with all columns of a table, which need not be in the catalog yet. Those at the ordinals `omitted` get their
/// computed defaults. The caller checks privileges.
pub(crate) fn compile_stream(
    queries: &Queries,
    def: Arc<TableDef>,
    omitted: &[usize],
    on_duplicate: OnDuplicate,
) -> Result<WritePlan> {
    let given = def.columns.iter().enumerate().filter(|(ordinal, _)| !omitted.contains(ordinal));
    // An empty list would stand for all columns, so it ends with a reserved name.
    let named = Vec::from_iter(given.map(|(_, column)| column.name.clone()).chain([rows_name(stoa_sql::CHANGED)]));
    let clause = Clause { kind: insert_kind(&def, on_duplicate, None)?, columns: &named };
    let draft = Draft::new(Verb::Insert(on_duplicate), vec![clause]);
    Ok(Compiler::new(queries, def).without_query(draft, Source::Stream)?.plan)
}

/// The plan for the batches of a pipeline. Their reader has applied the table's rules, while it could still reject a record.
/// `update` is the bound SET list of [`OnDuplicate::Update`], with the columns that it assigns.
pub(crate) fn compile_batches(
    queries: &Queries,
    def: Arc<TableDef>,
    on_duplicate: OnDuplicate,
    update: Option<(Query, Vec<String>)>,
    has_deletions: bool,
) -> Result<WritePlan> {
    update.iter().try_for_each(|(_, assigned)| check_assigned(&def, assigned))?;
    let (on_duplicate, update) = if def.unique_keys.is_empty() { (OnDuplicate::Refuse, None) } else { (on_duplicate, update) };
    let set_list =
        update.map(|(bound, assigned)| queries.physical_over_rows(bound).map(|query| SetList::new(&def, query, &assigned)));
    let clause = Clause { kind: insert_kind(&def, on_duplicate, None)?, columns: &[] };
    let mut draft = Draft { set_list: set_list.transpose()?, ..Draft::new(Verb::Insert(on_duplicate), vec![clause]) };
    draft.options.changed.has_deletions = has_deletions;
    let (table, compiler) = (def.name.clone(), Compiler::new(queries, def));
    let mut steps = compiler.steps(&draft)?;
    steps.iter_mut().for_each(|step| step.rules = None);
    let mut placement = Placement::Session;
    if has_leaf_operator(queries.store(), &compiler.def, &draft, &steps)
        && !draft.set_list.as_ref().is_some_and(SetList::needs_session)
    {
        let operator = LeafOperator { steps: steps.clone(), ..LeafOperator::default() };
        let write = DistributedWrite { table, operator, inputs: vec![], in_place: false };
        placement = Placement::Leaves(Box::new(LeafPlan { write, sequences: vec![], writes_generated: false }));
    }
    Ok(compiler.finish(draft, &steps, Source::Stream, placement)?.plan)
}
