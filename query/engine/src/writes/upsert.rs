//! Plans the upsert operator for REPLACE, INSERT IGNORE, ON DUPLICATE KEY UPDATE and ON CONFLICT.

use std::cell::LazyCell;
use std::collections::HashSet;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::DataType;
use stoa_columnstore::TableDef;
use stoa_exec::write::internal::CheckedTarget;
use stoa_exec::write::{RowProgram, Upsert, UpsertCounts};
use stoa_exec::{CancelToken, QueryContext};
use stoa_plan::write::{ConflictAction, OnConflict};
use stoa_plan::{ColumnId, Node, Plan, Query};
use stoa_sql::{Insert, OnDuplicate};

use super::cast_errors::CastQuery;
use super::change::check_assigned;
use super::returning::rows_table;
use super::rules::Rules;
use super::write::{Target, may_change};
use super::{Writes, numbers};
use crate::{Error, Result};

/// A planned upsert.
pub(crate) struct OnKey {
    pub on_conflict: OnConflict,
    /// The SET list may change the shard key.
    pub moves_rows: bool,
    /// The auto-increment columns to which the SET list may assign new values.
    pub assigned_ids: Vec<usize>,
    /// The SET list, and the rules for the rows that it produces.
    assignments: Option<(CastQuery, Option<Rules>)>,
}

impl OnKey {
    /// `None` if a duplicate key is an error. `text` is the key in the plan cache.
    pub fn plan(writes: &Writes, insert: &Insert, text: Option<&str>, def: &TableDef) -> Result<Option<OnKey>> {
        let mut planned = OnKey::of_rows(insert.on_duplicate);
        if insert.on_duplicate == OnDuplicate::Update {
            check_assigned(def, &insert.assigned)?;
            let bind = || Ok(stoa_sql::bind_duplicate_update(insert, &writes.queries().view())?);
            let query = match text {
                Some(text) => CastQuery::kept(writes, text, bind)?,
                None => CastQuery::plan(writes, bind()?.0)?,
            };
            let action = if insert.conflict_key.is_some() { ConflictAction::UpdateOnce } else { ConflictAction::Update };
            planned = Some(OnKey::updating(def, action, query, &insert.assigned));
        }
        if let (Some(planned), Some(names @ [_, ..])) = (&mut planned, insert.conflict_key.as_deref()) {
            planned.on_conflict.key = Some(unique_key(def, names)?);
        }
        Ok(planned)
    }

    /// ON DUPLICATE KEY UPDATE with a bound SET list.
    pub fn of_set_list(writes: &Writes, def: &TableDef, bound: Query, assigned: &[String]) -> Result<OnKey> {
        check_assigned(def, assigned)?;
        let query = CastQuery::plan(writes, bound)?;
        Ok(OnKey::updating(def, ConflictAction::Update, query, assigned))
    }

    fn updating(def: &TableDef, action: ConflictAction, query: CastQuery, assigned: &[String]) -> OnKey {
        let computed = computed_columns(def, assigned, query.physical());
        OnKey {
            on_conflict: OnConflict { action, key: None },
            moves_rows: may_change(def, &computed, &def.shard_key),
            assigned_ids: numbers::assigned_ids(def, &computed),
            assignments: Some((query, Rules::of(def))),
        }
    }

    /// An upsert without a SET list.
    pub fn of_rows(on_duplicate: OnDuplicate) -> Option<OnKey> {
        let action = match on_duplicate {
            OnDuplicate::Refuse | OnDuplicate::Update => return None,
            OnDuplicate::Replace => ConflictAction::Replace,
            OnDuplicate::Skip => ConflictAction::Skip,
        };
        Some(OnKey { on_conflict: OnConflict { action, key: None }, moves_rows: false, assigned_ids: vec![], assignments: None })
    }

    /// The plan of the SET list.
    pub fn set_list(&self) -> Option<&Query> {
        self.assignments.as_ref().map(|(query, _)| query.physical())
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
            let (query, rules) = self.assignments.as_ref().ok_or_else(|| Error::Invalid("the upsert has no SET list".into()))?;
            // After an error the query runs too, because it names the column that a value does not fit.
            let computed = program.as_ref().and_then(|program| program.run(&columns).ok());
            let rows = computed.map_or_else(|| run_assignments(writes, def, query, &columns, &ctx.cancel), Ok)?;
            let Some(rules) = rules.as_ref().filter(|_| rows.num_rows() > 0) else { return Ok(rows) };
            let rows = rules.keep_addressed(writes, &rows, &ctx.cancel)?;
            // The common `id = last_insert_id(id)` changes nothing.
            for &ordinal in self.assigned_ids.iter().filter(|at| rows.column(1 + **at) != &columns[1 + **at]) {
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

/// The assigned columns other than `k = k` and `k = excluded.k`. Those cannot change a shard key, which conflicting rows share.
fn computed_columns(def: &TableDef, assigned: &[String], set_list: &Query) -> Vec<String> {
    let is_kept = |ordinal: usize| {
        let source = set_list.output.get(1 + ordinal).and_then(|field| copied_column(&set_list.root, field.id));
        source == Some(1 + ordinal) || source == Some(1 + def.columns.len() + ordinal)
    };
    assigned.iter().filter(|name| !def.ordinal(name).is_some_and(is_kept)).cloned().collect()
}

/// The ordinal of the scanned column that a plan passes on unchanged.
fn copied_column(plan: &Plan, id: ColumnId) -> Option<usize> {
    match &plan.node {
        Node::Scan(scan) => scan.columns.iter().find(|column| column.field.id == id).map(|column| column.ordinal as usize),
        Node::Project { input, exprs } => copied_column(input, exprs.iter().find(|(field, _)| field.id == id)?.1.as_column()?),
        Node::Filter { input, .. } | Node::Exchange { input, .. } => copied_column(input, id),
        _ => None,
    }
}

/// The ordinal of the unique key that ON CONFLICT names.
fn unique_key(def: &TableDef, names: &[String]) -> Result<usize> {
    let named: Option<HashSet<u32>> = names.iter().map(|name| def.ordinal(name).map(|ordinal| ordinal as u32)).collect();
    let no_key = || Error::Invalid(format!("ON CONFLICT ({}) matches no unique key of table '{}'", names.join(", "), def.name));
    def.unique_keys.iter().position(|key| Some(key.columns.iter().copied().collect()) == named).ok_or_else(no_key)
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
