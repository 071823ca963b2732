//! Copies the rows of a table, in their new form, into a staged table.
//!
//! For an online rebuild, the staged table has an extra column with the address of each row's source. Later rounds find outdated copies
//! by it, and the commit drops it from the definition. On a cluster the leaves copy the rows, unless the write plan must run in the session.

use std::cell::RefCell;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use stoa_columnstore::{AlterTable, BitmapIndex, ColumnDef, RowNames, TableDef};
use stoa_error::{Cause, FailureKind};
use stoa_exec::write::id_columns;
use stoa_exec::write::internal::Piece;
use stoa_plan::names::LocalName;
use stoa_plan::{DataType, Literal, Query, Value};
use stoa_sql::internal::without_session_functions;
use stoa_sql::{Catalog, RowSelection, RowValue};

use super::addresses::{self, Copies};
use super::draft::{Draft, Source};
use super::recycled_ids::{FreeIds, RecyclingHost};
use super::rounds::{Delta, Job, Round};
use super::scan::{Scan, has_nulls};
use crate::names::view::table_info;
use crate::statements::expressions;
use crate::write_plan::{self, WritePlan};
use crate::writes::Writes;
use crate::writes::compile::compile_insert;
use crate::writes::host::SessionHost;
use crate::writes::leaf_write::LeafWrite;
use crate::writes::streamed::Take;
use crate::writes::target::table_batch;
use crate::{Error, Result, Transaction, existing};

/// See the module.
pub(super) struct Rebuild<'a> {
    draft: &'a Draft<'a>,
    staged: Arc<TableDef>,
    plan: WritePlan,
    /// The new NOT NULL columns, which get an error of their own.
    not_null: Vec<usize>,
    /// `None` without the extra column.
    copies: Option<Copies>,
    /// The pending rules with the extra column, and the query of the other columns. `None` if leaves cannot copy the rows.
    on_leaves: Option<(TableDef, Query)>,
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
    let def = kept_ids(draft).fold(draft.def.clone(), |def, ordinal| def.with_computed(ordinal, None));
    with_column(&def, column)
}

fn with_column(def: &TableDef, column: ColumnDef) -> Option<TableDef> {
    def.altered(&AlterTable::AddColumn { column, default: None, computed: None }).ok()
}

/// The inverse of [`with_source_column`].
pub(super) fn published(draft: &Draft<'_>, staged: &TableDef) -> Result<TableDef> {
    let Some(extra) = staged.columns.get(draft.columns.len()) else { return Ok(staged.clone()) };
    let def = staged.altered(&AlterTable::DropColumn(extra.name.clone()))?;
    Ok(kept_ids(draft).fold(def, |def, ordinal| def.with_computed(ordinal, draft.def.computed(ordinal).cloned())))
}

/// The auto-increment columns whose values are copied. Their sequences may not exist before the commit.
fn kept_ids(draft: &Draft<'_>) -> impl Iterator<Item = usize> {
    id_columns(&draft.def).filter(|ordinal| !draft.columns[*ordinal].computed)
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
        let rows = scan.plan(&query, RowSelection::All, &output)?;
        let extra = staged.columns.get(draft.columns.len());
        // Only the session can recycle ids, or give a generated column its old values.
        let is_copied = |ordinal: usize| expressions::is_generated(&staged, ordinal) && pending.computed(ordinal).is_none();
        let needs_session = id_columns(&pending).next().is_some() || (0..pending.columns.len()).any(is_copied);
        let on_leaves = extra.filter(|_| writes.store().has_leaf_writes() && !needs_session);
        let on_leaves = on_leaves.and_then(|column| Some((with_column(&pending, column.clone())?, rows.clone())));
        let not_null: Vec<usize> = draft.new_not_null().filter(|ordinal| pending.computed(*ordinal).is_none()).collect();
        not_null.iter().for_each(|ordinal| pending.columns[*ordinal].nullable = true);
        let plan = compile_insert(writes.queries(), Arc::new(pending), (rows, None), &[])?;
        let copies = extra.map(|_| Copies::plan(writes, &staged)).transpose()?;
        Ok(Rebuild { draft, staged, plan, not_null, copies, on_leaves })
    }

    /// Passes the added rows of a round through the write plan.
    fn convert(&self, round: &Round<'_>, free: FreeIds, take: &mut Take<'_>) -> Result<()> {
        let Scan { writes, table, cancel } = *round.scan;
        let write_plan::Source::Query(query) = &self.plan.source else {
            return Err(Error::Invalid("the write plan has no query".into()));
        };
        let session = SessionHost { writes, def: self.plan.def(), values: &[], ctx: &writes.store().write_context(cancel) };
        let host = RecyclingHost { session, free: RefCell::new(free) };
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

    /// Deletes the outdated copies, which frees their unique keys and generated values.
    fn delete_outdated(&self, scan: &Scan<'_>, delta: &Delta, transaction: &mut dyn Transaction) -> Result<FreeIds> {
        let Some(copies) = self.copies.as_ref().filter(|_| !delta.removed.is_empty()) else { return Ok(FreeIds::new()) };
        let (outdated, free) = copies.find(transaction, &self.staged, &delta.removed, scan.cancel)?;
        check_count(scan.table, outdated.len(), delta.removed.len())?;
        transaction.delete_set(&self.staged.name, &outdated)?;
        Ok(free)
    }

    /// Has the leaves apply a round in the transaction of its snapshot. False if they cannot.
    fn copy_on_leaves(&self, scan: &Scan<'_>, delta: &Delta) -> Result<bool> {
        let (Scan { writes, table, cancel }, Some((def, rows))) = (*scan, &self.on_leaves) else { return Ok(false) };
        let inserts: Option<Vec<_>> = delta.restricted(rows, table).map(|rows| LeafWrite::insert(writes, def, &rows)).collect();
        let Some(inserts) = inserts else { return Ok(false) };
        let (transaction, is_only) = (&mut **delta.snapshot.borrow_mut(), inserts.len() == 1 && delta.removed.is_empty());
        self.delete_outdated(scan, delta, transaction)?;
        let session = SessionHost { writes, def, values: &[], ctx: &writes.store().write_context(cancel) };
        let (progress, mut count) = (delta.report(writes, None), 0);
        for insert in inserts {
            match insert.insert_in(&session, transaction, is_only, &progress) {
                Ok(Some(rows)) => count += rows,
                Ok(None) => return Ok(false),
                // The session finds the bad row again, and describes it as a data directory does.
                Err(error) if matches!(error.kind(), FailureKind::User | FailureKind::DuplicateKey) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        check_count(table, count, delta.added)?;
        delta.has_writes.set(true);
        Ok(true)
    }

    /// Applies a round with the write plan in the session. Few rows share the transaction that deletes the outdated copies.
    fn copy_in_session(&self, round: &Round<'_>) -> Result<()> {
        let (Scan { writes, cancel, .. }, name) = (*round.scan, &self.staged.name);
        let is_small = |delta: &Delta| delta.earlier > 0 && delta.added < writes.store().insert_rows() as u64;
        let mut free = FreeIds::new();
        if let Some(delta) = round.delta.filter(|delta| is_small(delta) || !delta.removed.is_empty()) {
            let mut transaction = addresses::snapshot(writes, name)?;
            free = self.delete_outdated(round.scan, delta, &mut *transaction)?;
            if is_small(delta) {
                self.convert(round, free, &mut |rows| transaction.insert(name, &rows).map(drop))?;
                return transaction.commit(cancel);
            }
            transaction.commit(cancel)?;
            delta.is_removal_done.set(true);
        }
        let mut load = writes.store().rows(name)?;
        load.set_cancel_token(cancel);
        self.convert(round, free, &mut |rows| load.push(&rows))?;
        load.finish().map(drop)
    }
}

impl Job for Rebuild<'_> {
    fn apply(&self, round: &Round<'_>) -> Result<()> {
        match round.delta {
            Some(delta) if self.copy_on_leaves(round.scan, delta)? => Ok(()),
            _ => self.copy_in_session(round),
        }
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
    let may_differ = draft.regenerates || draft.columns.iter().any(Source::is_converted);
    let changes = |ordinal: usize| draft.columns[ordinal].is_converted() || draft.columns[ordinal].computed;
    let mut pending = expressions::zones::affected_rules(staged, changes, |name| draft.new_checks.iter().any(|new| new == name));
    // A leaf expects one condition for each constraint of the staged table.
    for check in pending.checks.iter_mut().filter(|check| !draft.new_checks.contains(&check.name)) {
        check.condition = if may_differ { condition_to_recheck(writes, draft, &check.condition)? } else { "TRUE".to_owned() };
    }
    let is_kept =
        |ordinal: &usize| !(draft.columns[*ordinal].computed || may_differ && expressions::is_generated(staged, *ordinal));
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
