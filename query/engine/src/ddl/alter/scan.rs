//! Reads the rows of a locked table for ALTER TABLE: validates new constraints, or streams the rows into a staged table.

use std::sync::Arc;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_exec::write::check_violation_message;
use stoa_plan::{DataType, Literal, Query, Value};
use stoa_sql::internal::without_session_functions;
use stoa_sql::{Catalog, RowQuery, RowSelection, RowValue};

use super::draft::{Draft, Source};
use crate::names::view::table_info;
use crate::statements::expressions;
use crate::writes::compile::{compile_insert, condition};
use crate::writes::streamed::Run;
use crate::writes::{Writes, load};
use crate::{Error, Result, existing};

/// See the module.
pub(crate) struct Scan<'a> {
    pub writes: &'a Writes,
    pub table: &'a Arc<TableDef>,
    pub cancel: &'a CancelToken,
}

impl Scan<'_> {
    /// Checks the existing rows against the new NOT NULL and CHECK constraints.
    pub(crate) fn validate(&self, draft: &Draft<'_>) -> Result<()> {
        let slots: Vec<usize> = draft.columns.iter().map(|source| source.slot).collect();
        let find = |violation: RowValue, shown: &[usize]| {
            let mut query = draft.query.clone();
            expressions::declare_columns(&mut query, &draft.def, slots.iter().copied().enumerate());
            let violation = query.push(violation);
            self.first_row(&query, RowSelection::AnyWhere(violation), shown)
        };
        for ordinal in draft.new_not_null() {
            if find(RowValue::IsNull(Box::new(RowValue::Slot(slots[ordinal]))), &[slots[ordinal]])?.is_some() {
                return Err(has_nulls(&draft.def, ordinal));
            }
        }
        let scope = expressions::scope(&draft.def, |ordinal| Some(slots[ordinal]));
        for check in draft.def.checks.iter().filter(|check| draft.new_checks.contains(&check.name)) {
            if let Some(row) = find(expressions::violation(&check.condition, &scope), &slots)? {
                let message = check_violation_message(&draft.def, (&check.name, condition(check)), row.columns(), 0);
                return Err(Error::Known(Cause::FailedCheck, message));
            }
        }
        Ok(())
    }

    /// The maximum of an integer value over all rows.
    pub fn largest(&self, query: &RowQuery, value: &RowValue) -> Result<Option<i64>> {
        let mut query = query.clone();
        let slot = query.push(value.clone().cast(DataType::Int64));
        let row = self.first_row(&query, RowSelection::Largest(slot), &[slot])?;
        Ok(row.and_then(|row| row.column(0).as_primitive_opt::<Int64Type>()?.iter().next()?))
    }

    /// Writes every row, in its new form, into a staged table.
    pub(crate) fn copy(&self, draft: &Draft<'_>, staged: &str) -> Result<()> {
        let Scan { writes, cancel, .. } = *self;
        let mut pending = pending_rules(writes, draft, &*existing(writes.store(), staged)?)?;
        let (mut query, mut output) = (draft.query.clone().evaluated_once(), vec![]);
        for (ordinal, (source, column)) in draft.columns.iter().zip(&pending.columns).enumerate() {
            let null = || RowValue::Literal(Literal { ty: column.logical_type(), value: Value::Null });
            let value = if pending.computed(ordinal).is_some() { null() } else { source.value.clone() };
            // Intervals that are stored as text were parsed by the scan.
            let is_text = column.is_interval() || column.logical_type() == DataType::Utf8;
            output.push(query.push(if is_text { value.cast(DataType::Utf8) } else { value }));
        }
        let converted = output.iter().copied().enumerate().filter(|(_, slot)| *slot >= self.table.columns.len());
        expressions::declare_columns(&mut query, &draft.def, converted);
        let not_null: Vec<usize> = draft.new_not_null().filter(|ordinal| pending.computed(*ordinal).is_none()).collect();
        // These get an error of their own.
        not_null.iter().for_each(|ordinal| pending.columns[*ordinal].nullable = true);
        let source = writes.queries().physical(self.bind(&query, RowSelection::All, &output)?)?;
        let plan = compile_insert(writes.queries(), Arc::new(pending), source, &[])?;
        let copy = || {
            let mut rows = writes.store().rows(staged).map_err(Error::after_delivery)?;
            let mut take = |batch: RecordBatch| {
                if let Some(ordinal) = not_null.iter().find(|ordinal| batch.column(**ordinal).logical_null_count() > 0) {
                    if draft.columns[*ordinal].slot >= self.table.columns.len() {
                        let what = format!(
                            "column '{}' is NOT NULL and needs a DEFAULT other than NULL",
                            draft.def.columns[*ordinal].name
                        );
                        return Err(Error::Known(Cause::NullValue, format!("table '{}': {what}", draft.def.name)));
                    }
                    return Err(has_nulls(&draft.def, *ordinal));
                }
                rows.push(&batch).map_err(Error::after_delivery)
            };
            let run: &Run<'_> = &|plan, sink| writes.run_committed(plan, cancel, sink);
            load::fill(writes, &plan, run, cancel, &mut take)?;
            rows.finish().map(drop).map_err(Error::after_delivery)
        };
        self.retrying(|| writes.rewriting(cancel, copy))
    }

    fn bind(&self, query: &RowQuery, selection: RowSelection, output: &[usize]) -> Result<Query> {
        let (bound, _) = query.bind_in(&table_info(self.table), &self.writes.queries().view(), selection, output)?;
        Ok(bound)
    }

    fn first_row(&self, query: &RowQuery, selection: RowSelection, output: &[usize]) -> Result<Option<RecordBatch>> {
        let plan = self.writes.queries().physical(self.bind(query, selection, output)?)?;
        let result = self.retrying(|| self.writes.queries().collect_committed(&plan, self.cancel))?;
        Ok(result.batches.into_iter().find(|rows| rows.num_rows() > 0))
    }

    /// Retries a scan while a leaf does not show the locked version yet. If the lock was lost, the whole statement has to start again.
    fn retrying<T>(&self, scan: impl Fn() -> Result<T>) -> Result<T> {
        let attempt = || match existing(self.writes.store(), &self.table.name)?.check_revision(self.table.revision()) {
            Ok(()) => scan().map(Ok),
            Err(lost) => Ok(Err(lost)),
        };
        Ok(self.writes.cx().with_replan(self.cancel, attempt)??)
    }
}

/// The staged definition with only the rules that existing rows do not satisfy yet.
fn pending_rules(writes: &Writes, draft: &Draft<'_>, staged: &TableDef) -> Result<TableDef> {
    let converts = draft.columns.iter().any(Source::is_converted);
    let changes = |ordinal: usize| draft.columns[ordinal].is_converted() || draft.columns[ordinal].computed;
    let mut pending = expressions::zones::affected_rules(staged, changes, |name| draft.new_checks.iter().any(|new| new == name));
    pending.checks.retain(|check| converts || draft.regenerates || draft.new_checks.contains(&check.name));
    for check in pending.checks.iter_mut().filter(|check| !draft.new_checks.contains(&check.name)) {
        check.condition = condition_to_recheck(writes, draft, &check.condition)?;
    }
    let is_kept =
        |ordinal: &usize| !(draft.columns[*ordinal].computed || converts && expressions::is_generated(staged, *ordinal));
    Ok((0..draft.columns.len()).filter(is_kept).fold(pending, |pending, ordinal| pending.with_computed(ordinal, None)))
}

/// Existing rows passed a CHECK constraint in the sessions of their writers, so the results of its session functions are unknown.
fn condition_to_recheck(writes: &Writes, draft: &Draft<'_>, condition: &str) -> Result<String> {
    let (def, unknown) = (&draft.def, without_session_functions(condition)?);
    if unknown == condition {
        return Ok(unknown);
    }
    let read = stoa_sql::column_references(
        condition,
        &expressions::scope(def, Some),
        &table_info(def),
        &writes.queries().view().session(),
    );
    let may_change = |ordinal: usize| {
        draft.columns[ordinal].is_converted() || draft.columns[ordinal].computed || expressions::is_generated(def, ordinal)
    };
    let is_unaffected = read.is_ok_and(|read| !read.iter().any(|column| may_change(column.ordinal)));
    Ok(if is_unaffected { "TRUE".to_owned() } else { unknown })
}

fn has_nulls(def: &TableDef, ordinal: usize) -> Error {
    Error::Known(Cause::NullValue, format!("column '{}' of table '{}' contains NULL values", def.columns[ordinal].name, def.name))
}
