//! Compiles the plan of a stream: batches from a client, a file reader or a pipeline.
//!
//! Each batch has its own source types, so the stream applies the assignment cast before the plan.

use std::sync::Arc;

use stoa_columnstore::TableDef;
use stoa_sql::OnDuplicate;

use super::steps::{Clause, SetList, insert_kind};
use super::{Compiler, Draft};
use crate::Result;
use crate::statements::Queries;
use crate::write_plan::{Source, Verb, WritePlan};

/// The plan for batches with all columns of a table, which need not be in the catalog yet. Those at the ordinals `omitted` get their
/// computed defaults. The caller checks privileges.
pub(crate) fn compile_stream(
    queries: &Queries,
    def: Arc<TableDef>,
    omitted: &[usize],
    on_duplicate: OnDuplicate,
    set_list: Option<SetList>,
) -> Result<WritePlan> {
    let given = def.columns.iter().enumerate().filter(|(ordinal, _)| !omitted.contains(ordinal));
    // An empty list would stand for all columns.
    let named = Vec::from_iter(given.map(|(_, column)| column.name.clone()).chain(["$row".to_owned()]));
    let clause = Clause { kind: insert_kind(&def, on_duplicate, None)?, columns: &named };
    let draft = Draft { set_list, ..Draft::new(Verb::Insert(on_duplicate), vec![clause]) };
    Ok(Compiler::new(queries, def).without_query(draft, Source::Stream)?.plan)
}
