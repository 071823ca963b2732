//! Upserts of complete rows, for loads and pipelines.

use std::cell::LazyCell;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::DataType;
use stoa_columnstore::TableDef;
use stoa_exec::write::internal::CheckedTarget;
use stoa_exec::write::{RowProgram, Upsert, UpsertCounts};
use stoa_exec::{CancelToken, QueryContext};
use stoa_plan::Query;
use stoa_plan::write::{ConflictAction, OnConflict};
use stoa_sql::OnDuplicate;

use super::cast_errors::CastQuery;
use super::compile::{SetList, check_assigned};
use super::returning::rows_table;
use super::rules::Rules;
use super::target::Target;
use super::{Writes, numbers};
use crate::{Error, Result};

/// A planned upsert.
pub(crate) struct OnKey {
    pub on_conflict: OnConflict,
    /// The SET list, and the rules for the rows that it produces.
    assignments: Option<(CastQuery, Option<Rules>, SetList)>,
}

impl OnKey {
    /// ON DUPLICATE KEY UPDATE with a bound SET list.
    pub fn of_set_list(writes: &Writes, def: &TableDef, bound: Query, assigned: &[String]) -> Result<OnKey> {
        check_assigned(def, assigned)?;
        let query = CastQuery::plan(writes, bound)?;
        let set_list = SetList::new(def, query.physical().clone(), assigned);
        let on_conflict = OnConflict { action: ConflictAction::Update, key: None };
        Ok(OnKey { on_conflict, assignments: Some((query, Rules::of(def), set_list)) })
    }

    /// An upsert without a SET list.
    pub fn of_rows(on_duplicate: OnDuplicate) -> Option<OnKey> {
        let action = match on_duplicate {
            OnDuplicate::Refuse | OnDuplicate::Update => return None,
            OnDuplicate::Replace => ConflictAction::Replace,
            OnDuplicate::Skip => ConflictAction::Skip,
        };
        Some(OnKey { on_conflict: OnConflict { action, key: None }, assignments: None })
    }

    pub fn set_list(&self) -> Option<&SetList> {
        self.assignments.as_ref().map(|(.., set_list)| set_list)
    }

    /// As [`Upsert::run`].
    pub fn run(
        &self,
        writes: &Writes,
        mut target: Target<'_>,
        ctx: &QueryContext,
        input: &mut dyn Iterator<Item = stoa_exec::Result<RecordBatch>>,
        written: &mut dyn FnMut(RecordBatch) -> Result<()>,
    ) -> Result<UpsertCounts> {
        let def = target.def;
        let program = LazyCell::new(|| RowProgram::compile(self.assignments.as_ref()?.0.physical(), ctx).ok()?);
        let assign = |columns: Vec<ArrayRef>| -> Result<RecordBatch> {
            let (query, rules, set_list) =
                self.assignments.as_ref().ok_or_else(|| Error::Invalid("the upsert has no SET list".into()))?;
            // After an error the query runs too, because it names the column that a value does not fit.
            let computed = program.as_ref().and_then(|program| program.run(&columns).ok());
            let rows = computed.map_or_else(|| run_assignments(writes, def, query, &columns, &ctx.cancel), Ok)?;
            let Some(rules) = rules.as_ref().filter(|_| rows.num_rows() > 0) else { return Ok(rows) };
            let rows = rules.keep_addressed(writes, &rows, &ctx.cancel)?;
            // The common `id = last_insert_id(id)` changes nothing.
            for &ordinal in set_list.assigned_ids.iter().filter(|at| rows.column(1 + **at) != &columns[1 + **at]) {
                numbers::pass(writes, def, ordinal, rows.column(1 + ordinal), &ctx.cancel)?;
            }
            Ok(rows)
        };
        let allocated = || writes.cx().diagnostics.current().allocated.clone();
        let collided = |ordinal: usize, id: i64| numbers::restart(writes, def, ordinal, id);
        Upsert { on_conflict: self.on_conflict, assign: &assign, ctx }.run(
            &mut CheckedTarget::new(&mut target, &allocated, &collided),
            def,
            input,
            written,
        )
    }
}

/// Evaluates a SET list as a query over the existing and the proposed rows.
fn run_assignments(
    writes: &Writes,
    def: &TableDef,
    query: &CastQuery,
    rows: &[ArrayRef],
    cancel: &CancelToken,
) -> Result<RecordBatch> {
    let run = |plan: &Query| {
        let mut columns = vec![("$row".to_owned(), DataType::UInt64)];
        columns.extend(def.columns.iter().map(|c| (c.name.clone(), c.ty.clone())));
        columns.extend(def.columns.iter().map(|c| (format!("values${}", c.name), c.ty.clone())));
        writes.store().execute_over(plan, rows_table(def, stoa_sql::DUPLICATES, columns, rows.to_vec())?, cancel)
    };
    let result = query.run(writes, def, &run)?;
    Ok(concat_batches(&result.schema, &result.batches).map_err(stoa_exec::Error::from)?)
}
