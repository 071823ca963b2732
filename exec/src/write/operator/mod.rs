//! One execution of a write program: it stages changes, and then applies them to a table.
//!
//! It consumes its whole input before it changes the table, so a statement never reads its own changes (the Halloween problem).
//! Old rows are collected in a bitmap, and new ones in spools that overflow to disk.

mod apply;
mod update;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::compute::kernels::cmp::eq;
use parking_lot::Mutex;
use stoa_columnstore::{RowNames, RowSet};
pub use stoa_plan::types::internal::WriteCounts;
use stoa_plan::write::WriteKind;
use stoa_plan::write::internal::step_columns;

use super::bad_row::Piece;
use super::host::{WriteError, WriteHost};
use super::program::WriteProgram;
use super::spool::{Spool, Spooled};
use super::{add_address_column, equal_rows, merged_twice_message, unnamed};
use crate::{Error, QueryContext, Reservation};

pub(super) use apply::Targets;

/// What the caller wants to know about the changed rows.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reports {
    /// How many rows an update left as they were, which MySQL does not count as affected.
    pub unchanged: bool,
    /// The values of all changed rows as the table stores them, for RETURNING.
    pub rows: bool,
}

/// Receives the rows that the step with a number has written and, if [`Reports::rows`] asks for them, deleted.
pub type Returns<'a, E> = dyn FnMut(usize, &RecordBatch) -> Result<(), E> + 'a;

/// See the module. Several threads may stage rows at once.
pub struct Operator {
    program: Arc<WriteProgram>,
    reports: Reports,
    ctx: QueryContext,
    memory: Mutex<Reservation>,
    /// `None` once it is closed.
    staged: Mutex<Option<Staged>>,
    /// The rows that [`Operator::push`] has passed to each step.
    pushed: Vec<u64>,
}

#[derive(Default)]
struct Staged {
    deleted: RowSet,
    /// For RETURNING, those of each step that deletes, if others do not.
    deleted_by_step: BTreeMap<usize, RowSet>,
    /// By partition and step.
    rows: BTreeMap<(u32, u32), Spool>,
    /// The updates that kept all values, if the source had the old ones.
    unchanged: Option<u64>,
}

impl Operator {
    /// An operator without changes.
    #[must_use]
    pub fn new(program: Arc<WriteProgram>, reports: Reports, ctx: QueryContext) -> Operator {
        let (memory, pushed) = (Mutex::new(ctx.memory.reserve("changed rows")), vec![0; program.steps.len()]);
        Operator { program, reports, ctx, memory, staged: Mutex::new(Some(Staged::default())), pushed }
    }

    pub(super) fn program(&self) -> &WriteProgram {
        &self.program
    }

    pub(super) fn context(&self) -> &QueryContext {
        &self.ctx
    }

    /// Consumes the next batch of a source for a whole table. Its rows are tagged if there are several steps.
    ///
    /// # Errors
    /// For a bad row; those of the host; if temporary space runs out.
    pub fn push<E: WriteError>(&mut self, batch: &RecordBatch, host: &dyn WriteHost<E>) -> Result<(), E> {
        let (source, old) = batch.columns().split_at(batch.num_columns().saturating_sub(self.program.old_columns.len()));
        let names = RowNames { first: 1 + self.pushed.iter().sum::<u64>(), ..RowNames::default() };
        let Some(rows) = self.program.convert(Piece { columns: source.to_vec(), names }, host)? else { return Ok(()) };
        if self.pushed.len() == 1 {
            return self.push_step(0, rows.columns, old, host);
        }
        let tagged = unnamed(rows.columns)?;
        let steps = self.program.steps.iter().enumerate().map(|(at, step)| Ok((at, rows_of_step(&tagged, at, &step.kind)?)));
        let mut steps = steps.collect::<crate::Result<Vec<_>>>()?;
        // As among the rows of an INSERT, explicit ids advance the sequence before any is generated.
        steps.sort_by_key(|(at, own)| self.program.steps[*at].ids.iter().any(|(id, _)| own.column(*id).logical_null_count() > 0));
        for (at, own) in steps.into_iter().filter(|(_, own)| own.num_rows() > 0) {
            self.push_step(at, own.columns().to_vec(), &[], host)?;
        }
        Ok(())
    }

    fn push_step<E: WriteError>(
        &mut self,
        at: usize,
        columns: Vec<ArrayRef>,
        old: &[ArrayRef],
        host: &dyn WriteHost<E>,
    ) -> Result<(), E> {
        let (program, names) = (&*self.program, RowNames { first: 1 + self.pushed[at], ..RowNames::default() });
        let (step, rows) = (&program.steps[at], Piece { columns, names });
        self.pushed[at] += rows.rows() as u64;
        if step.prefix() > 0 {
            let addresses = &rows.columns[0];
            self.with_staged(|staged| {
                let expected = if program.affects_once { staged.deleted.len() + rows.rows() as u64 } else { 0 };
                add_address_column(&mut staged.deleted, addresses)?;
                if step.kind == WriteKind::Delete && self.reports.rows && !self.only_deletes() {
                    add_address_column(staged.deleted_by_step.entry(at).or_default(), addresses)?;
                }
                self.check_once(&staged.deleted, expected)
            })?;
        }
        if step.kind == WriteKind::Delete {
            return Ok(());
        }
        let mut rows = program.complete(step, rows, host)?;
        // Targets and upserts conform their own input.
        let compares = self.reports.unchanged && step.prefix() > 0;
        if (compares && old.is_empty()) || (self.reports.rows && !matches!(step.kind, WriteKind::Upsert(_))) {
            rows = program.conform::<E>(&rows)?;
        }
        if compares && !old.is_empty() {
            let new = self.changed_columns::<E>(&rows)?;
            self.with_staged(|staged| equal_rows(old, &new).map(|equal| *staged.unchanged.get_or_insert(0) += equal))?;
        }
        Ok(self.stage(0, at as u32, &rows.columns)?)
    }

    /// The new values of the columns that an UPDATE may change, as the table stores them.
    fn changed_columns<E: WriteError>(&self, rows: &Piece) -> Result<Vec<ArrayRef>, E> {
        let WriteProgram { def, old_columns, .. } = &*self.program;
        let stored = old_columns.iter().map(|(ordinal, rules)| rules.conform(&def.columns[*ordinal], &rows.columns[1 + ordinal]));
        stored.collect::<Result<_, _>>().or_else(|why| {
            // This names the row and the column.
            self.program.conform::<E>(rows)?;
            Err(Error::User(why).into())
        })
    }

    /// Stages complete rows of a step for a partition, which is 0 for a whole table. Those of an update begin with their old address.
    ///
    /// # Errors
    /// If temporary space runs out, or the statement has ended.
    pub fn stage(&self, partition: u32, step: u32, columns: &[ArrayRef]) -> crate::Result<()> {
        self.ctx.cancel.check()?;
        let rows = Spooled::new(columns, &self.ctx, &self.memory)?;
        self.with_staged(|staged| {
            staged.rows.entry((partition, step)).or_default().push(rows);
            Ok(())
        })
    }

    /// The staged rows of a single step, unless they exceed one batch of `limit` rows.
    ///
    /// # Errors
    /// If a temporary file cannot be read, or the statement has ended.
    pub fn only_batch(&self, limit: u64) -> crate::Result<Option<RecordBatch>> {
        self.with_staged(|staged| {
            let Some(spool) = staged.rows.get(&(0, 0)).filter(|spool| (1..=limit).contains(&spool.count())) else {
                return Ok(None);
            };
            Ok(spool.batches(&self.ctx).next().transpose()?.filter(|rows| rows.num_rows() as u64 == spool.count()))
        })
    }

    /// Visits the staged rows of a single step, in order.
    ///
    /// # Errors
    /// Those of `visit`; if a temporary file cannot be read, or the statement has ended.
    pub fn each_batch(&self, mut visit: impl FnMut(RecordBatch) -> crate::Result<()>) -> crate::Result<()> {
        self.with_staged(|staged| {
            staged.rows.values().flat_map(|spool| spool.batches(&self.ctx)).try_for_each(|rows| visit(rows?))
        })
    }

    pub(super) fn stage_deleted(&self, rows: &RowSet) -> crate::Result<()> {
        self.with_staged(|staged| self.union(&mut staged.deleted, rows))
    }

    /// Adds deleted rows to others. It is an error if the sets overlap in a MERGE.
    pub(super) fn union(&self, all: &mut RowSet, more: &RowSet) -> crate::Result<()> {
        let expected = if self.program.affects_once { all.len() + more.len() } else { 0 };
        all.add(more);
        self.check_once(all, expected)
    }

    pub(super) fn check_once(&self, rows: &RowSet, expected: u64) -> crate::Result<()> {
        if self.program.affects_once && rows.len() < expected {
            return Err(Error::User(merged_twice_message(&self.program.def)));
        }
        Ok(())
    }

    fn only_deletes(&self) -> bool {
        self.program.kinds().all(|kind| *kind == WriteKind::Delete)
    }

    fn with_staged<T>(&self, work: impl FnOnce(&mut Staged) -> crate::Result<T>) -> crate::Result<T> {
        work(self.staged.lock().as_mut().ok_or(Error::Cancelled)?)
    }
}

/// The part of some tagged rows that belongs to a step.
fn rows_of_step(rows: &RecordBatch, step: usize, kind: &WriteKind) -> crate::Result<RecordBatch> {
    let columns = rows.project(&Vec::from_iter(step_columns(kind, rows.num_columns())))?;
    Ok(filter_record_batch(&columns, &eq(rows.column(0), &Int64Array::new_scalar(step as i64))?)?)
}
