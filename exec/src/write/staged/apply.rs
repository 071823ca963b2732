//! Applies staged changes to the partitions of a leaf.
//!
//! An insert may spill the transaction's earlier rows in any partition, which changes their addresses. All reads and deletes therefore
//! come first, and partitions are written one at a time.

use std::collections::BTreeSet;
use std::ops::AddAssign;

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use stoa_columnstore::{RowNames, address_in_partition, partition_of_address};
use stoa_error::Failure;
use stoa_plan::write::{OnConflict, WriteKind};

use super::spool::{Spool, Spooled, with_address};
use super::{Result, Staged, StagedWrite, Step, malformed};
use crate::Error;
use crate::write::internal::{CheckedTarget, id_collision};
use crate::write::{Upsert, UpsertCounts, WriteTarget, addresses, equal_rows, id_columns, unnamed, without_address};

/// Deleted rows that are read at a time for RETURNING.
const READ_ROWS: usize = 8192;

/// The result of [`StagedWrite::apply`].
pub struct Applied {
    /// The changed rows.
    pub counts: WriteCounts,
    /// The changed partitions.
    pub changed: BTreeSet<u32>,
    /// The [`crate::write::IdRange::insert_id`] of the rows that an upsert wrote.
    pub insert_id: Option<i64>,
}

/// The effects of a write operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteCounts {
    /// Input rows of inserts and upserts.
    pub proposed: u64,
    /// Inserted rows.
    pub inserted: u64,
    /// New row versions, or rows that an upsert replaced.
    pub updated: u64,
    /// Deleted rows and the old versions of updated ones, except in upserts.
    pub removed: u64,
    /// Updates that kept all values.
    pub unchanged: u64,
}

impl AddAssign for WriteCounts {
    fn add_assign(&mut self, more: WriteCounts) {
        self.proposed += more.proposed;
        self.inserted += more.inserted;
        self.updated += more.updated;
        self.removed += more.removed;
        self.unchanged += more.unchanged;
    }
}

impl StagedWrite {
    /// Applies the changes, once. `open` returns the table in a partition, where all addresses have
    /// ordinal 0. After an error the caller must roll the statement back.
    ///
    /// # Errors
    /// Those of the targets; if a join gives a row different values; if the statement is cancelled.
    pub fn apply<T: WriteTarget<Error = Failure>>(&self, open: impl Fn(u32) -> Result<T>) -> Result<Applied> {
        let Staged { mut deleted, rows } = self.staged.lock().take().ok_or_else(Failure::cancelled)?;
        let (mut counts, mut changed) = (WriteCounts { removed: deleted.len(), ..WriteCounts::default() }, BTreeSet::new());
        let (mut spools, mut insert_id) = (vec![], None);
        self.waiting.memory.lock().resize(0)?;
        for ((ordinal, step), mut spool) in rows {
            let step = self.steps.get(step as usize).ok_or_else(|| malformed("an unknown step"))?;
            if let WriteKind::Update { joined, .. } = step.kind {
                if joined {
                    spool.remove_repeats(&self.def, &self.ctx, &self.memory)?;
                }
                if self.operator.counts_unchanged {
                    counts.unchanged += self.unchanged(&open(ordinal)?, ordinal, &spool)?;
                }
            }
            spools.push((ordinal, step, spool));
        }
        deleted.compress();
        for (ordinal, rows) in deleted.by_partition() {
            self.ctx.cancel.check()?;
            let (mut target, rows) = (open(ordinal)?, rows.in_partition(0));
            if self.operator.only_deletes() && !self.operator.returned.is_empty() {
                rows.chunks(READ_ROWS).try_for_each(|addresses| self.keep_returned(&unnamed(target.read(&addresses)?)?))?;
            }
            target.delete(&rows)?;
            changed.insert(ordinal);
        }
        // Unchecked rows go first, so that the other rows are checked against them.
        spools.sort_by_key(|(ordinal, step, _)| (*ordinal, !matches!(step.kind, WriteKind::Update { keeps_keys: true, .. })));
        for (ordinal, step, spool) in spools {
            let written = self.write(&mut open(ordinal)?, step, &spool, &mut insert_id)?;
            changed.extend((written.inserted + written.updated > 0).then_some(ordinal));
            counts += written;
        }
        self.memory.lock().resize(0)?;
        Ok(Applied { counts, changed, insert_id })
    }

    fn keep_returned(&self, rows: &RecordBatch) -> Result<()> {
        if !self.operator.returned.is_empty() && rows.num_rows() > 0 {
            self.ctx.cancel.check()?;
            let ((kept, memory), columns) =
                (&self.returned, Vec::from_iter(self.operator.returned.iter().map(|at| *at as usize)));
            kept.lock().push_back(Spooled::new(&rows.project(&columns).map_err(Error::from)?, &self.ctx, memory)?);
        }
        Ok(())
    }

    /// Takes the next batch of applied rows, with the columns that RETURNING reads.
    ///
    /// # Errors
    /// If a temporary file cannot be read, or the statement is cancelled.
    pub fn next_returned(&self) -> Result<Option<RecordBatch>> {
        Ok(self.returned.0.lock().pop_front().map(|rows| rows.load(&self.ctx)).transpose()?)
    }

    fn note_insert_id(&self, written: &RecordBatch, insert_id: &mut Option<i64>) -> Result<()> {
        if let Some(ordinal) = id_columns(&self.def).next() {
            let ids = cast(written.column(ordinal), &DataType::Int64).map_err(Error::from)?;
            let (range, _) = self.ids.get().and_then(|ranges| ranges.first().copied()).unwrap_or_default();
            *insert_id = range.insert_id(ids.as_primitive::<Int64Type>().iter().flatten().chain(*insert_id));
        }
        Ok(())
    }

    /// A row that comes from another partition has a new shard key, and needs no comparison.
    fn unchanged(&self, target: &dyn WriteTarget<Error = Failure>, ordinal: u32, spool: &Spool) -> Result<u64> {
        let count = |rows: crate::Result<RecordBatch>| -> Result<u64> {
            let rows = with_address(&rows?, |address| partition_of_address(address) == ordinal)?;
            let old: Vec<u64> = addresses(&rows)?.into_iter().map(|address| address_in_partition(address, 0)).collect();
            Ok(equal_rows(&target.read(&old)?, &rows.columns()[1..])?)
        };
        spool.batches(&self.ctx).map(count).sum()
    }

    fn write(
        &self,
        target: &mut dyn WriteTarget<Error = Failure>,
        step: &Step,
        spool: &Spool,
        insert_id: &mut Option<i64>,
    ) -> Result<WriteCounts> {
        let (count, none, mut numbers) = (spool.count(), WriteCounts::default(), 1..);
        let mut batches = spool.batches(&self.ctx).filter(|rows| !rows.as_ref().is_ok_and(|rows| rows.num_rows() == 0));
        match step.kind {
            WriteKind::Insert => {
                for rows in batches {
                    let rows = rows?;
                    target.insert(&rows, &mut numbers)?;
                    self.keep_returned(&rows)?;
                }
                Ok(WriteCounts { proposed: count, inserted: count, ..none })
            }
            WriteKind::Update { keeps_keys, .. } => {
                for rows in batches {
                    let rows = without_address(&rows?);
                    if keeps_keys { target.reinsert(&rows) } else { target.insert(&rows, &mut numbers) }?;
                    self.keep_returned(&rows)?;
                }
                Ok(WriteCounts { updated: count, ..none })
            }
            WriteKind::Upsert(on_conflict) => {
                let UpsertCounts { added, changed, unchanged } =
                    self.upsert(target, step, on_conflict, &mut batches, insert_id)?;
                Ok(WriteCounts { proposed: count, inserted: added, updated: changed, unchanged, ..none })
            }
            WriteKind::Delete => Err(malformed("new rows for a DELETE")),
        }
    }

    fn upsert(
        &self,
        target: &mut dyn WriteTarget<Error = Failure>,
        step: &Step,
        on_conflict: OnConflict,
        input: &mut dyn Iterator<Item = crate::Result<RecordBatch>>,
        insert_id: &mut Option<i64>,
    ) -> Result<UpsertCounts> {
        let assign = |columns: Vec<ArrayRef>| {
            let (program, rules) = step.assignments.as_ref().ok_or_else(|| malformed("no SET list"))?;
            let rows = program.run(&columns)?;
            match rules {
                Some(rules) if rows.num_rows() > 0 => rules.apply(rows.columns(), RowNames::default()),
                _ => Ok(rows),
            }
        };
        let mut written = |rows: RecordBatch| self.note_insert_id(&rows, insert_id).and_then(|()| self.keep_returned(&rows));
        let allocated =
            || Vec::from_iter(id_columns(&self.def).zip(self.ids.get().into_iter().flatten().map(|(range, _)| *range)));
        let collided = |ordinal: usize, id: i64| id_collision(&self.def, ordinal, id);
        let mut target = CheckedTarget::new(target, &allocated, &collided);
        Upsert { on_conflict, assign: &assign, ctx: &self.ctx }.run(&mut target, &self.def, input, &mut written)
    }
}
