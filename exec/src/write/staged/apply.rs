//! Applies staged changes to the partitions of a leaf.
//!
//! An insert may spill the transaction's earlier rows in any partition, which changes their addresses. All reads and deletes therefore
//! come first, and partitions are written one at a time.

use std::collections::BTreeSet;
use std::ops::AddAssign;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::{RowNames, address_in_partition, partition_of_address};
use stoa_error::Failure;
use stoa_plan::write::{OnConflict, WriteKind};

use super::spool::{Spool, with_address};
use super::{Result, Staged, StagedWrite, Step, malformed};
use crate::write::{Upsert, UpsertCounts, WriteTarget, addresses, equal_rows, without_address};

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
    /// Applies the changes, once, and returns the changed partitions. `open` returns the table in a partition, where all addresses have
    /// ordinal 0. After an error the caller must roll the statement back.
    ///
    /// # Errors
    /// Those of the targets; if a join gives a row different values; if the statement is cancelled.
    pub fn apply<T: WriteTarget<Error = Failure>>(
        &self,
        open: impl Fn(u32) -> Result<T>,
    ) -> Result<(WriteCounts, BTreeSet<u32>)> {
        let Staged { mut deleted, rows } = self.staged.lock().take().ok_or_else(Failure::cancelled)?;
        let (mut counts, mut changed) = (WriteCounts { removed: deleted.len(), ..WriteCounts::default() }, BTreeSet::new());
        let mut spools = vec![];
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
            open(ordinal)?.delete(&rows.in_partition(0))?;
            changed.insert(ordinal);
        }
        // Unchecked rows go first, so that the other rows are checked against them.
        spools.sort_by_key(|(ordinal, step, _)| (*ordinal, !matches!(step.kind, WriteKind::Update { keeps_keys: true, .. })));
        for (ordinal, step, spool) in spools {
            let written = self.write(&mut open(ordinal)?, step, &spool)?;
            changed.extend((written.inserted + written.updated > 0).then_some(ordinal));
            counts += written;
        }
        self.memory.lock().resize(0)?;
        Ok((counts, changed))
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

    fn write(&self, target: &mut dyn WriteTarget<Error = Failure>, step: &Step, spool: &Spool) -> Result<WriteCounts> {
        let (count, none, mut numbers) = (spool.count(), WriteCounts::default(), 1..);
        let mut batches = spool.batches(&self.ctx).filter(|rows| !rows.as_ref().is_ok_and(|rows| rows.num_rows() == 0));
        match step.kind {
            WriteKind::Insert => {
                batches.try_for_each(|rows| target.insert(&rows?, &mut numbers))?;
                Ok(WriteCounts { proposed: count, inserted: count, ..none })
            }
            WriteKind::Update { keeps_keys, .. } => {
                for rows in batches {
                    let rows = without_address(&rows?);
                    if keeps_keys { target.reinsert(&rows) } else { target.insert(&rows, &mut numbers) }?;
                }
                Ok(WriteCounts { updated: count, ..none })
            }
            WriteKind::Upsert(on_conflict) => {
                let UpsertCounts { added, changed, unchanged } = self.upsert(target, step, on_conflict, &mut batches)?;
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
    ) -> Result<UpsertCounts> {
        let assign = |columns: Vec<ArrayRef>| {
            let (program, rules) = step.assignments.as_ref().ok_or_else(|| malformed("no SET list"))?;
            let rows = program.run(&columns)?;
            match rules {
                Some(rules) if rows.num_rows() > 0 => rules.apply(rows.columns(), RowNames::default()),
                _ => Ok(rows),
            }
        };
        Upsert { on_conflict, assign: &assign, ctx: &self.ctx }.run(target, &self.def, input, &mut |_| Ok(()))
    }
}
