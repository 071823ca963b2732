//! Applies an update that keeps its keys, and writes only the columns that it changes.
//!
//! The rows of a segment in which many change become a patch of that segment. The others are inserted whole, so the columns that the
//! source lacks are read first.

use std::collections::BTreeMap;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::buffer::ScalarBuffer;
use arrow::compute::take_record_batch;
use stoa_columnstore::internal::{Replaced, segment_of_address};
use stoa_columnstore::{address_in_partition, partition_of_address};

use super::Operator;
use super::apply::Target;
use crate::Reservation;
use crate::write::host::WriteError;
use crate::write::spool::{GROUP_ROWS, Spool, Spooled, concatenated, group_bytes};
use crate::write::{address_buffer, without_address};

/// The new values of a patch are held as they were staged, as one array and in the types of the table.
const VALUE_COPIES: usize = 3;
/// An array of binary values has 32-bit offsets.
const MAX_PATCH_BYTES: usize = 1 << 30;
/// The rows of the first read of unchanged columns, and the factor by which the next may have more.
const FIRST_READ_ROWS: usize = 16;
const READ_GROWTH: usize = 16;

/// The staged rows of an update in one partition, by the way in which they are written.
pub(super) struct Update {
    /// On a leaf, the partition. Its target has addresses with ordinal 0.
    partition: Option<u32>,
    /// By segment.
    patches: BTreeMap<u64, Spool>,
    /// Complete rows after their old addresses.
    rows: Spool,
    /// Of the largest patch.
    memory: Reservation,
}

/// The rows of a segment that an update changes.
struct Share {
    address: u64,
    rows: u64,
    bytes: usize,
}

/// `positions` are those of the address and the changed columns in the batches.
fn shares(spool: &Spool, positions: &[usize]) -> crate::Result<BTreeMap<u64, Share>> {
    let mut shares = BTreeMap::new();
    for batch in &spool.0 {
        let (addresses, bytes) = (batch.addresses()?, batch.bytes_at(positions));
        for run in addresses.chunk_by(|a, b| segment_of_address(*a) == segment_of_address(*b)) {
            let share = shares.entry(segment_of_address(run[0])).or_insert(Share { address: run[0], rows: 0, bytes: 0 });
            share.rows += run.len() as u64;
            share.bytes += bytes.div_ceil(addresses.len()) * run.len();
        }
    }
    Ok(shares)
}

impl Update {
    /// Divides the rows. It must precede the deletes of the statement.
    pub fn plan<E: WriteError>(
        operator: &Operator,
        target: &Target<'_, E>,
        partition: Option<u32>,
        spool: &Spool,
    ) -> Result<Update, E> {
        let (changed, memory) = (&operator.program.changed, operator.ctx.memory.reserve("updated columns"));
        let mut update = Update { partition, patches: BTreeMap::new(), rows: Spool::default(), memory };
        for (segment, Share { address, rows, bytes }) in shares(spool, &operator.program.changed_positions())? {
            let Some(address) = update.local(address).filter(|_| bytes <= MAX_PATCH_BYTES) else { continue };
            let Some(needed) = target.patch_memory(address, rows, &changed.ordinals)? else { continue };
            if update.memory.resize(update.memory.bytes().max(needed + VALUE_COPIES * bytes)).is_ok() {
                update.patches.insert(segment, Spool::default());
            }
        }
        spool.0.iter().try_for_each(|batch| update.divide(operator, batch))?;
        if changed.is_projected {
            update.rows = update.completed(operator, target)?;
        }
        Ok(update)
    }

    /// An address as the target has it; `None` for a row that comes from another partition.
    fn local(&self, address: u64) -> Option<u64> {
        let Some(own) = self.partition else { return Some(address) };
        (partition_of_address(address) == own).then(|| address_in_partition(address, 0))
    }

    fn local_addresses(&self, rows: &RecordBatch) -> crate::Result<ScalarBuffer<u64>> {
        let addresses = address_buffer(rows.column(0))?;
        Ok(if self.partition.is_none() { addresses } else { addresses.iter().map(|at| address_in_partition(*at, 0)).collect() })
    }

    fn spool_of(&mut self, segment: Option<u64>) -> &mut Spool {
        segment.and_then(|segment| self.patches.get_mut(&segment)).unwrap_or(&mut self.rows)
    }

    fn divide(&mut self, operator: &Operator, batch: &Spooled) -> crate::Result<()> {
        if self.patches.is_empty() {
            self.rows.push(batch.clone());
            return Ok(());
        }
        let (addresses, mut groups, mut first) = (batch.addresses()?, BTreeMap::<Option<u64>, Vec<u32>>::new(), 0);
        for run in addresses.chunk_by(|a, b| segment_of_address(*a) == segment_of_address(*b)) {
            let segment = Some(segment_of_address(run[0])).filter(|segment| self.patches.contains_key(segment));
            groups.entry(segment).or_default().extend(first..first + run.len() as u32);
            first += run.len() as u32;
        }
        if let (1, Some(segment)) = (groups.len(), groups.keys().next()) {
            self.spool_of(*segment).push(batch.clone());
            return Ok(());
        }
        let all = batch.load(&operator.ctx)?;
        for (segment, rows) in groups {
            let rows = take_record_batch(&all, &UInt32Array::from(rows))?;
            self.spool_of(segment).push(Spooled::new(rows.columns(), &operator.ctx, &operator.memory)?);
        }
        Ok(())
    }

    /// Its projected rows with the stored values of the other columns. These may be large, so each read is sized by the previous one.
    fn completed<E: WriteError>(&self, operator: &Operator, target: &Target<'_, E>) -> Result<Spool, E> {
        let (changed, width) = (&operator.program.changed.ordinals, operator.program.def.columns.len() as u32);
        let kept = Vec::from_iter((0..width).filter(|at| !changed.contains(at)));
        let (mut complete, mut most_rows) = (Spool::default(), FIRST_READ_ROWS);
        for rows in self.rows.batches(&operator.ctx) {
            let mut rest = rows?;
            while rest.num_rows() > 0 {
                let rows = rest.slice(0, most_rows.min(rest.num_rows()));
                rest = rest.slice(rows.num_rows(), rest.num_rows() - rows.num_rows());
                let mut stored = target.read_columns(&self.local_addresses(&rows)?, &kept)?.into_iter();
                let column =
                    |at: u32| changed.binary_search(&at).map_or_else(|_| stored.next(), |new| Some(rows.column(1 + new).clone()));
                let columns: Vec<ArrayRef> = [rows.column(0).clone()].into_iter().chain((0..width).filter_map(column)).collect();
                let batch = Spooled::new(&columns, &operator.ctx, &operator.memory)?;
                most_rows =
                    (group_bytes(&operator.ctx) / batch.bytes().div_ceil(rows.num_rows())).clamp(1, most_rows * READ_GROWTH);
                most_rows = most_rows.min(GROUP_ROWS);
                complete.push(batch);
            }
        }
        Ok(complete)
    }

    /// Writes the patches, after all deletes. It must precede the inserts, which may spill and then drop a segment without live rows.
    pub fn patch<E: WriteError>(&mut self, operator: &Operator, target: &mut Target<'_, E>) -> Result<(), E> {
        let (changed, positions) = (&operator.program.changed, operator.program.changed_positions());
        for spool in std::mem::take(&mut self.patches).into_values() {
            let rows = concatenated(
                spool.0.iter().map(|batch| batch.load_at(&positions, &operator.ctx)).collect::<crate::Result<_>>()?,
            )?;
            target.patch(&self.local_addresses(&rows)?, &changed.ordinals, &rows.columns()[1..])?;
        }
        Ok(self.memory.resize(0)?)
    }

    /// Inserts the other rows.
    pub fn insert<E: WriteError>(&self, operator: &Operator, target: &mut Target<'_, E>) -> Result<(), E> {
        for rows in self.rows.batches(&operator.ctx).filter(|rows| !rows.as_ref().is_ok_and(|rows| rows.num_rows() == 0)) {
            let rows = rows?;
            let older = address_buffer(rows.column(0))?;
            let older = Vec::from_iter(older.iter().enumerate().filter_map(|(row, at)| Some((row, self.local(*at)?))));
            target.reinsert_versions(
                &without_address(&rows),
                Replaced { rows: &older, changed: &operator.program.changed.ordinals },
            )?;
        }
        Ok(())
    }
}
