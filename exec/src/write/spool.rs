//! The staged rows of one step and partition, in memory or on disk.

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch};
use arrow::buffer::ScalarBuffer;
use arrow::compute::{concat_batches, filter_record_batch, sort_to_indices, take_record_batch};
use parking_lot::Mutex;
use stoa_columnstore::{RowSet, TableDef};

use super::repeats::Repeats;
use super::writer::SPOOL_SHARE;
use super::{address_buffer, addresses, unnamed};
use crate::batch::columns::own_bytes;
use crate::context::held::Held;
use crate::context::piece::compact;
use crate::{Batch, QueryContext, Reservation, Result};

/// Small batches are combined up to this many rows,
pub(super) const GROUP_ROWS: usize = 32 << 10;
/// or this fraction of the memory limit,
const GROUP_SHARE: usize = 64;
/// or this size.
const GROUP_BYTES: usize = 8 << 20;

pub(super) fn group_bytes(ctx: &QueryContext) -> usize {
    GROUP_BYTES.min(ctx.memory.limit() / GROUP_SHARE)
}

/// Splits batches into runs that are processed as one. `size` returns the rows and bytes of a batch.
pub fn in_groups<'a, T>(mut rest: &'a [T], ctx: &QueryContext, size: impl Fn(&T) -> (usize, usize)) -> Vec<&'a [T]> {
    let (mut groups, most_bytes) = (vec![], group_bytes(ctx));
    while !rest.is_empty() {
        let (mut rows, mut bytes) = (0, 0);
        let fitting = rest.iter().map(&size).take_while(|more| {
            (rows, bytes) = (rows + more.0, bytes + more.1);
            rows <= GROUP_ROWS && bytes <= most_bytes
        });
        let (group, later) = rest.split_at(fitting.count().max(1));
        groups.push(group);
        rest = later;
    }
    groups
}

/// One batch.
#[derive(Clone)]
pub(super) struct Spooled {
    rows: Held,
    /// Of each column.
    sizes: Vec<usize>,
}

impl Spooled {
    /// `memory` is shared by all spools of the statement.
    pub fn new(columns: &[ArrayRef], ctx: &QueryContext, memory: &Mutex<Reservation>) -> Result<Spooled> {
        let columns = columns.iter().map(compact).collect::<Result<Vec<_>>>()?;
        let sizes = Vec::from_iter(columns.iter().map(own_bytes));
        let batch = Batch { rows: columns.first().map_or(0, Array::len), columns };
        let mut memory = memory.lock();
        let all = memory.bytes() + sizes.iter().sum::<usize>();
        let fits = (all <= ctx.memory.limit() / SPOOL_SHARE || ctx.memory.space().is_none()) && ctx.hold(&mut memory, all)?;
        drop(memory);
        Ok(Spooled { rows: if fits { batch.into() } else { Held::store(&ctx.file()?, &batch)? }, sizes })
    }

    pub fn bytes(&self) -> usize {
        self.sizes.iter().sum()
    }

    /// The size of the columns at some positions.
    pub fn bytes_at(&self, positions: &[usize]) -> usize {
        positions.iter().map(|at| self.sizes[*at]).sum()
    }

    /// Loads only these.
    pub fn load_at(&self, positions: &[usize], ctx: &QueryContext) -> Result<RecordBatch> {
        ctx.cancel.check()?;
        unnamed(self.rows.columns_at(positions).load()?.columns)
    }

    /// Its first column, without reading the others.
    pub fn addresses(&self) -> Result<ScalarBuffer<u64>> {
        address_buffer(&self.rows.columns_at(&[0]).load()?.columns[0])
    }

    pub fn load(&self, ctx: &QueryContext) -> Result<RecordBatch> {
        self.load_from(0, ctx)
    }

    fn load_from(&self, first: usize, ctx: &QueryContext) -> Result<RecordBatch> {
        ctx.cancel.check()?;
        unnamed(self.rows.load()?.columns.into_iter().skip(first))
    }
}

/// A copy that does not keep the strings of other rows alive.
fn compacted(columns: &[ArrayRef]) -> Result<RecordBatch> {
    unnamed(columns.iter().map(compact).collect::<Result<Vec<_>>>()?)
}

/// There must be at least one batch.
pub(super) fn concatenated(mut batches: Vec<RecordBatch>) -> Result<RecordBatch> {
    Ok(if batches.len() == 1 { batches.remove(0) } else { concat_batches(batches[0].schema_ref(), &batches)? })
}

pub(super) fn with_address(rows: &RecordBatch, keep: impl Fn(u64) -> bool) -> Result<RecordBatch> {
    Ok(filter_record_batch(rows, &BooleanArray::from(addresses(rows)?.into_iter().map(keep).collect::<Vec<_>>()))?)
}

#[derive(Default)]
pub(super) struct Spool(pub Vec<Spooled>);

impl Spool {
    pub fn push(&mut self, rows: Spooled) {
        self.0.push(rows);
    }

    pub fn count(&self) -> u64 {
        self.0.iter().map(|batch| batch.rows.rows() as u64).sum()
    }

    /// The rows in the order of their arrival.
    pub fn batches<'a>(&'a self, ctx: &'a QueryContext) -> impl Iterator<Item = Result<RecordBatch>> + 'a {
        self.columns_from(0, ctx)
    }

    /// The same without the columns before `first`.
    pub fn columns_from<'a>(&'a self, first: usize, ctx: &'a QueryContext) -> impl Iterator<Item = Result<RecordBatch>> + 'a {
        let load =
            move |group: &[Spooled]| concatenated(group.iter().map(|batch| batch.load_from(first, ctx)).collect::<Result<_>>()?);
        in_groups(&self.0, ctx, |batch| (batch.rows.rows(), batch.bytes())).into_iter().map(load)
    }

    /// Keeps one row for each address, and fails if the others differ from it. Only repeated rows are sorted, in ranges that fit in memory.
    pub fn remove_repeats(&mut self, def: &TableDef, ctx: &QueryContext, memory: &Mutex<Reservation>) -> Result<()> {
        let (mut seen, mut repeated, mut ranges) = (RowSet::default(), RowSet::default(), vec![]);
        for batch in &self.0 {
            ctx.cancel.check()?;
            let addresses = batch.addresses()?;
            ranges.push((addresses.iter().copied().min(), addresses.iter().copied().max()));
            for &address in &addresses {
                if seen.contains(address) { &mut repeated } else { &mut seen }.extend([address]);
            }
        }
        if repeated.is_empty() {
            return Ok(());
        }
        let mut unique = Spool::default();
        let mut keep = |rows: RecordBatch| Spooled::new(rows.columns(), ctx, memory).map(|rows| unique.push(rows));
        self.batches(ctx).try_for_each(|rows| keep(with_address(&rows?, |address| !repeated.contains(address))?))?;
        let row_size = self.0.iter().map(Spooled::bytes).sum::<usize>() / self.count() as usize;
        for range in repeated.chunks((ctx.memory.limit() / GROUP_SHARE / row_size.max(1)).max(1)) {
            let (first, last, mut found, mut count) = (range[0], range[range.len() - 1], vec![], 0);
            for (batch, _) in self.0.iter().zip(&ranges).filter(|(_, (min, max))| *min <= Some(last) && *max >= Some(first)) {
                let rows = with_address(&batch.load(ctx)?, |at| (first..=last).contains(&at) && repeated.contains(at))?;
                count += rows.num_rows();
                found.push(compacted(rows.columns())?);
                if count > 2 * range.len() {
                    (found, count) = (vec![distinct(def, found)?], range.len());
                }
            }
            keep(distinct(def, found)?)?;
        }
        *self = unique;
        Ok(())
    }
}

fn distinct(def: &TableDef, batches: Vec<RecordBatch>) -> Result<RecordBatch> {
    let rows = concatenated(batches)?;
    let sorted = take_record_batch(&rows, &sort_to_indices(rows.column(0), None, None)?)?;
    compacted(Repeats::default().remove(def, &sorted)?.columns())
}
