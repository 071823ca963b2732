//! Applies staged changes to a table, or to the partitions of a leaf.
//!
//! All deletes precede all inserts, so unique keys are checked against the state after the statement, as `SET id = id + 1` requires.
//! An insert may also spill the transaction's earlier rows in any partition, which changes their addresses.

use std::collections::BTreeSet;

use arrow::array::RecordBatch;
use stoa_columnstore::{RowSet, address_in_partition, partition_of_address};
use stoa_plan::write::WriteKind;

use super::update::Update;
use super::{Operator, Returns, Staged, WriteCounts};
use crate::Error;
use crate::write::host::{WriteError, WriteHost};
use crate::write::spool::{Spool, with_address};
use crate::write::{UpsertCounts, WriteTarget, addresses, equal_rows, malformed, unnamed};

/// Deleted rows that are read at a time for RETURNING.
const READ_ROWS: usize = 8192;

pub(super) type Target<'a, E> = dyn WriteTarget<Error = E> + 'a;

/// Where the changes go.
pub(in crate::write) enum Targets<'a, E> {
    /// The table of a session's transaction. On a coordinator, that routes the rows itself.
    Whole(&'a mut Target<'a, E>),
    /// Opens the table in a partition, where all addresses have ordinal 0.
    Partitions(&'a dyn Fn(u32) -> Result<Box<Target<'a, E>>, E>),
}

impl<E> Targets<'_, E> {
    fn with<T>(&mut self, partition: u32, work: impl FnOnce(&mut Target<'_, E>) -> Result<T, E>) -> Result<T, E> {
        match self {
            Targets::Whole(target) => work(&mut **target),
            Targets::Partitions(open) => work(&mut *open(partition)?),
        }
    }
}

/// The new rows of a step in a partition.
struct Input<'a> {
    partition: u32,
    step: usize,
    checks_keys: bool,
    spool: &'a Spool,
    /// It writes the rows instead, if they are those of an update that keeps some columns.
    update: Option<Update>,
}

impl Operator {
    /// Applies the changes to a whole table. After an error the caller must roll the statement back, and may then apply them again.
    ///
    /// # Errors
    /// Those of the target and the host; if a join gives a row different values; if the statement is cancelled.
    pub fn apply<E: WriteError>(
        &mut self,
        target: &mut dyn WriteTarget<Error = E>,
        host: &dyn WriteHost<E>,
        returns: &mut Returns<'_, E>,
    ) -> Result<WriteCounts, E> {
        let mut staged = self.staged.lock();
        let staged = staged.as_mut().ok_or(Error::Cancelled)?;
        Ok(self.apply_staged(staged, Targets::Whole(target), host, returns)?.0)
    }

    /// Applies the changes once, and refuses further ones. Also returns the changed partitions.
    pub(in crate::write) fn close<E: WriteError>(
        &self,
        targets: Targets<'_, E>,
        host: &dyn WriteHost<E>,
        returns: &mut Returns<'_, E>,
    ) -> Result<(WriteCounts, BTreeSet<u32>), E> {
        let mut staged = self.staged.lock().take().ok_or(Error::Cancelled)?;
        let applied = self.apply_staged(&mut staged, targets, host, returns)?;
        drop(staged);
        self.memory.lock().resize(0)?;
        Ok(applied)
    }

    fn apply_staged<E: WriteError>(
        &self,
        staged: &mut Staged,
        mut targets: Targets<'_, E>,
        host: &dyn WriteHost<E>,
        returns: &mut Returns<'_, E>,
    ) -> Result<(WriteCounts, BTreeSet<u32>), E> {
        let (unchanged, is_whole) = (staged.unchanged.unwrap_or(0), matches!(targets, Targets::Whole(_)));
        let mut counts = WriteCounts { removed: staged.deleted.len(), unchanged, ..WriteCounts::default() };
        let (mut inputs, mut changed) = (vec![], BTreeSet::new());
        for (&(partition, step), spool) in &mut staged.rows {
            let kind = &self.program.steps.get(step as usize).ok_or_else(|| malformed("an unknown step"))?.kind;
            let (own, mut update) = ((!is_whole).then_some(partition), None);
            if let WriteKind::Update { joined, keeps_keys } = kind {
                if *joined {
                    spool.remove_repeats(&self.program.shape, &self.ctx, &self.memory)?;
                }
                if self.reports.unchanged && staged.unchanged.is_none() {
                    counts.unchanged += targets.with(partition, |target| self.unchanged(target, own, spool))?;
                }
                if *keeps_keys && !self.program.changed.ordinals.is_empty() {
                    update = Some(targets.with(partition, |target| Update::plan(self, target, own, spool))?);
                }
            }
            let checks_keys = !matches!(kind, WriteKind::Update { keeps_keys: true, .. });
            inputs.push(Input { partition, step: step as usize, checks_keys, spool, update });
        }
        for (step, rows) in &staged.deleted_by_step {
            targets.with(0, |target| return_stored(target, *step, rows, returns))?;
        }
        staged.deleted.compress();
        let mut delete = |partition: u32, rows: &RowSet| {
            self.ctx.cancel.check()?;
            changed.insert(partition);
            targets.with(partition, |target| {
                if self.reports.rows && self.only_deletes() {
                    return_stored(target, 0, rows, returns)?;
                }
                target.delete(rows)
            })
        };
        if !is_whole {
            staged
                .deleted
                .by_partition()
                .into_iter()
                .try_for_each(|(partition, rows)| delete(partition, &rows.in_partition(0)))?;
        } else if self.program.steps.iter().any(|step| step.prefix() > 0) {
            delete(0, &staged.deleted)?;
        }
        for Input { partition, update, .. } in &mut inputs {
            update.iter_mut().try_for_each(|update| targets.with(*partition, |target| update.patch(self, target)))?;
        }
        // Unchecked rows go first, so that the other rows are checked against them.
        inputs.sort_by_key(|input| (input.partition, input.checks_keys));
        for input in inputs {
            let written = targets.with(input.partition, |target| self.write(target, &input, host, returns))?;
            changed.extend((written.inserted + written.updated > 0).then_some(input.partition));
            counts += written;
        }
        Ok((counts, changed))
    }

    /// A row that comes from another partition has a new shard key, and needs no comparison.
    fn unchanged<E: WriteError>(&self, target: &Target<'_, E>, partition: Option<u32>, spool: &Spool) -> Result<u64, E> {
        let (positions, changed) = (self.program.changed_positions(), &self.program.changed.ordinals);
        let count = |rows: crate::Result<RecordBatch>| -> Result<u64, E> {
            let mut rows = rows?.project(&positions).map_err(Error::from)?;
            if let Some(own) = partition {
                rows = with_address(&rows, |address| partition_of_address(address) == own)?;
            }
            let local = |address| if partition.is_some() { address_in_partition(address, 0) } else { address };
            let old: Vec<u64> = addresses(&rows)?.into_iter().map(local).collect();
            let old = if changed.is_empty() { target.read(&old) } else { target.read_columns(&old, changed) }?;
            Ok(equal_rows(&old, &rows.columns()[1..])?)
        };
        spool.batches(&self.ctx).map(count).sum()
    }

    fn write<E: WriteError>(
        &self,
        target: &mut Target<'_, E>,
        &Input { step: at, spool, ref update, .. }: &Input<'_>,
        host: &dyn WriteHost<E>,
        returns: &mut Returns<'_, E>,
    ) -> Result<WriteCounts, E> {
        let (step, count, none, mut numbers) = (&self.program.steps[at], spool.count(), WriteCounts::default(), 1..);
        let mut batches =
            spool.columns_from(step.prefix(), &self.ctx).filter(|rows| !rows.as_ref().is_ok_and(|rows| rows.num_rows() == 0));
        match step.kind {
            WriteKind::Insert => {
                for rows in batches {
                    let rows = rows?;
                    target.insert(&rows, &mut numbers)?;
                    returns(at, &rows)?;
                }
                Ok(WriteCounts { proposed: count, inserted: count, ..none })
            }
            WriteKind::Update { .. } if let Some(update) = update => {
                update.insert(self, target)?;
                if self.reports.rows {
                    batches.try_for_each(|rows| returns(at, &rows?))?;
                }
                Ok(WriteCounts { updated: count, ..none })
            }
            WriteKind::Update { keeps_keys, .. } => {
                for rows in batches {
                    let rows = rows?;
                    if keeps_keys { target.reinsert(&rows) } else { target.insert(&rows, &mut numbers) }?;
                    returns(at, &rows)?;
                }
                Ok(WriteCounts { updated: count, ..none })
            }
            WriteKind::Upsert(_) => {
                let UpsertCounts { added, changed, unchanged } =
                    self.program.upsert(at, target, host, &mut batches, &mut |rows| returns(at, &rows))?;
                Ok(WriteCounts { proposed: count, inserted: added, updated: changed, unchanged, ..none })
            }
            WriteKind::Delete => Err(malformed("new rows for a DELETE").into()),
        }
    }
}

/// Returns rows that are about to be deleted.
fn return_stored<E: WriteError>(
    target: &Target<'_, E>,
    step: usize,
    rows: &RowSet,
    returns: &mut Returns<'_, E>,
) -> Result<(), E> {
    rows.chunks(READ_ROWS).try_for_each(|addresses| returns(step, &unnamed(target.read(&addresses)?)?))
}
