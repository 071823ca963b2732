//! Copies the rows of a table, in their new form, into a staged table.
//!
//! For an online rebuild, the staged table has an extra column with the address of each row's source. Later rounds find outdated copies
//! by it, and the commit drops it from the definition.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use stoa_columnstore::{AlterTable, BitmapIndex, ColumnDef, RowNames, TableDef};
use stoa_error::Cause;
use stoa_exec::write::internal::Piece;
use stoa_plan::names::LocalName;
use stoa_plan::{DataType, Literal, Value};
use stoa_sql::internal::without_session_functions;
use stoa_sql::{Catalog, RowSelection, RowValue};

use super::addresses::{self, Copies};
use super::draft::{Draft, Source};
use super::rounds::{Delta, Job, Round};
use super::scan::{Scan, has_nulls};
use crate::names::view::table_info;
use crate::statements::expressions;
use crate::write_plan::{self, WritePlan};
use crate::writes::Writes;
use crate::writes::compile::compile_insert;
use crate::writes::host::SessionHost;
use crate::writes::streamed::Take;
use crate::writes::target::table_batch;
use crate::{Error, Result, existing};

/// See the module.
pub(super) struct Rebuild<'a> {
    draft: &'a Draft<'a>,
    staged: Arc<TableDef>,
    plan: WritePlan,
    /// The new NOT NULL columns, which get an error of their own.
    not_null: Vec<usize>,
    /// `None` without the extra column.
    copies: Option<Copies>,
}

/// The staged definition of an online rebuild; `None` if the table has no room for another column.
pub(super) fn with_source_column(draft: &Draft<'_>) -> Option<TableDef> {
    let column = ColumnDef {
        name: LocalName::Displaced("source").encode(),
        ty: DataType::UInt64.to_arrow(),
        nullable: true,
        bitmap_index: BitmapIndex::None,
        sql_type: "BIGINT UNSIGNED".to_owned(),
    };
    // New sequences are created under the lock, when the largest values are known.
    let def = new_sequences(draft).fold(draft.def.clone(), |def, ordinal| def.with_computed(ordinal, None));
    def.altered(&AlterTable::AddColumn { column, default: None, computed: None }).ok()
}

/// The inverse of [`with_source_column`].
pub(super) fn published(draft: &Draft<'_>, staged: &TableDef) -> Result<TableDef> {
    let Some(extra) = staged.columns.get(draft.columns.len()) else { return Ok(staged.clone()) };
    let def = staged.altered(&AlterTable::DropColumn(extra.name.clone()))?;
    Ok(new_sequences(draft).fold(def, |def, ordinal| def.with_computed(ordinal, draft.def.computed(ordinal).cloned())))
}

fn new_sequences(draft: &Draft<'_>) -> impl Iterator<Item = usize> {
    (0..draft.columns.len()).filter(|ordinal| draft.columns[*ordinal].sequence.is_some())
}

impl<'a> Rebuild<'a> {
    pub fn plan(scan: &Scan<'_>, draft: &'a Draft<'a>, staged: &str) -> Result<Rebuild<'a>> {
        let (writes, staged) = (scan.writes, existing(scan.writes.store(), staged)?);
        let mut pending = pending_rules(writes, draft, &published(draft, &staged)?)?;
        let (mut query, mut output) = (draft.query.clone().evaluated_once(), vec![]);
        for (ordinal, (source, column)) in draft.columns.iter().zip(&pending.columns).enumerate() {
            let null = || RowValue::Literal(Literal { ty: column.logical_type(), value: Value::Null });
            let value = if pending.computed(ordinal).is_some() { null() } else { source.value.clone() };
            // Intervals that are stored as text were parsed by the scan.
            let is_text = column.is_interval() || column.logical_type() == DataType::Utf8;
            output.push(query.push(if is_text { value.cast(DataType::Utf8) } else { value }));
        }
        let converted = output.iter().copied().enumerate().filter(|(_, slot)| *slot >= scan.table.columns.len());
        expressions::declare_columns(&mut query, &draft.def, converted);
        let not_null: Vec<usize> = draft.new_not_null().filter(|ordinal| pending.computed(*ordinal).is_none()).collect();
        not_null.iter().for_each(|ordinal| pending.columns[*ordinal].nullable = true);
        let plan = compile_insert(writes.queries(), Arc::new(pending), scan.plan(&query, RowSelection::All, &output)?, &[])?;
        let copies = (staged.columns.len() > draft.columns.len()).then(|| Copies::plan(writes, &staged)).transpose()?;
        Ok(Rebuild { draft, staged, plan, not_null, copies })
    }

    /// Passes the added rows of a round through the write plan.
    fn convert(&self, round: &Round<'_>, take: &mut Take<'_>) -> Result<()> {
        let Scan { writes, table, cancel } = *round.scan;
        let write_plan::Source::Query(query) = &self.plan.source else {
            return Err(Error::Invalid("the write plan has no query".into()));
        };
        let host = SessionHost { writes, def: self.plan.def(), values: &[], ctx: &writes.store().write_context(cancel) };
        let (mut names, mut count) = (RowNames::default(), 0);
        round.read(query.plan(), &mut |batch| {
            cancel.check()?;
            let mut columns = batch.columns().to_vec();
            let source = round.delta.and_then(|_| columns.pop());
            let Some(mut rows) = self.plan.program.new_rows(Piece { columns, names }, &host)? else { return Ok(()) };
            names.first += batch.num_rows() as u64;
            count += batch.num_rows() as u64;
            self.check_not_null(table, &rows.columns)?;
            rows.columns.extend(source);
            take(table_batch(&self.staged, rows.columns)?)
        })?;
        round.delta.map_or(Ok(()), |delta| check_count(table, count, delta.added))
    }

    fn check_not_null(&self, table: &TableDef, columns: &[ArrayRef]) -> Result<()> {
        let Some(&ordinal) = self.not_null.iter().find(|at| columns[**at].logical_null_count() > 0) else { return Ok(()) };
        let def = &self.draft.def;
        if self.draft.columns[ordinal].slot < table.columns.len() {
            return Err(has_nulls(def, ordinal));
        }
        let what = format!("column '{}' is NOT NULL and needs a DEFAULT other than NULL", def.columns[ordinal].name);
        Err(Error::Known(Cause::NullValue, format!("table '{}': {what}", def.name)))
    }

    /// Deletes the outdated copies, which frees their unique keys. With `inserts`, the same transaction adds the new ones.
    fn update(&self, round: &Round<'_>, delta: &Delta, inserts: bool) -> Result<()> {
        let (Scan { writes, table, cancel }, name) = (*round.scan, &self.staged.name);
        let mut transaction = addresses::snapshot(writes, name)?;
        if let Some(copies) = self.copies.as_ref().filter(|_| !delta.removed.is_empty()) {
            let outdated = copies.find(&*transaction, &self.staged, &delta.removed, cancel)?;
            check_count(table, outdated.len(), delta.removed.len())?;
            transaction.delete_set(name, &outdated)?;
        }
        if inserts {
            self.convert(round, &mut |rows| transaction.insert(name, &rows).map(drop))?;
        }
        transaction.commit(cancel)?;
        delta.is_removal_done.set(true);
        Ok(())
    }
}

impl Job for Rebuild<'_> {
    fn apply(&self, round: &Round<'_>) -> Result<()> {
        let store = round.scan.writes.store();
        match round.delta {
            Some(delta) if delta.earlier > 0 && delta.added < store.insert_rows() as u64 => {
                return self.update(round, delta, true);
            }
            Some(delta) if !delta.removed.is_empty() => self.update(round, delta, false)?,
            _ => {}
        }
        let mut load = store.rows(&self.staged.name)?;
        load.set_cancel_token(round.scan.cancel);
        self.convert(round, &mut |rows| load.push(&rows))?;
        load.finish().map(drop)
    }

    fn staged(&self) -> Option<&TableDef> {
        Some(&self.staged)
    }
}

/// Guards against publishing a table with missing or repeated rows.
fn check_count(table: &TableDef, found: u64, expected: u64) -> Result<()> {
    if found == expected {
        return Ok(());
    }
    Err(Error::retryable(format!("could not rebuild table '{}': found {found} of {expected} changed rows", table.name)))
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
