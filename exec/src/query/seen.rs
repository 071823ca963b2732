//! The set of rows that a recursive UNION has produced.
//!
//! Recent rows are in a hash table, which is written to disk when it is full. From then on, rows that the table does not have are
//! pending until one pass over the disk has checked them all. Keys are written in the order of their hashes, so a pass for few rows
//! reads few pieces.

use std::hash::BuildHasher;
use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::{AsArray, BinaryArray, BooleanArray};
use arrow::datatypes::DataType as Arrow;
use arrow::row::{RowConverter, Rows, SortField};
use hashbrown::{DefaultHashBuilder, HashTable};
use stoa_plan::Field;

use crate::batch::columns::{distinct_bytes, filter_batch};
use crate::context::disk::Stored;
use crate::operators::aggregate::FEW;
use crate::{Batch, QueryContext, Reservation, Result};

/// The bytes of keys that are read together.
const PIECE_BYTES: usize = 16 << 10;

/// Takes new rows.
type Keep<'a> = dyn FnMut(Batch) -> Result<()> + 'a;

/// See the module.
pub(super) struct Seen<'a> {
    ctx: &'a QueryContext,
    converter: RowConverter,
    keys: Rows,
    /// The positions of the keys, each with its hash.
    table: HashTable<(u64, usize)>,
    hasher: DefaultHashBuilder,
    /// The rows of the last keys, and their size.
    pending: (Vec<Batch>, usize),
    /// Pieces of keys, each with the range of their hashes.
    stored: Vec<(RangeInclusive<u64>, Stored)>,
    max_bytes: usize,
    memory: Reservation,
}

impl<'a> Seen<'a> {
    pub fn new(fields: &[Field], ctx: &'a QueryContext, max_bytes: usize) -> Result<Seen<'a>> {
        let key = |field: &Field| SortField::new(if field.ty.is_nested() { Arrow::Binary } else { field.ty.to_arrow() });
        let converter = RowConverter::new(fields.iter().map(key).collect())?;
        let (keys, memory) = (converter.empty_rows(0, 0), ctx.memory.reserve("a recursive query"));
        let (table, hasher, pending, stored) = Default::default();
        Ok(Seen { ctx, converter, keys, table, hasher, pending, stored, max_bytes, memory })
    }

    fn position(&self, hash: u64, key: &[u8]) -> Option<usize> {
        self.table.find(hash, |(own, at)| *own == hash && self.keys.row(*at).as_ref() == key).map(|(_, at)| *at)
    }

    /// Adds rows. Those that are new go to `keep`, at the latest in [`Seen::settle`].
    pub fn add(&mut self, batch: &Batch, keep: &mut Keep<'_>) -> Result<()> {
        let key = |column| Ok(stoa_functions::keys::comparable(column)?);
        let keys = self.converter.convert_columns(&batch.columns.iter().map(key).collect::<Result<Vec<_>>>()?)?;
        let is_new = keys.iter().map(|key| {
            let hash = self.hasher.hash_one(key.as_ref());
            let is_new = self.position(hash, key.as_ref()).is_none();
            if is_new {
                self.table.insert_unique(hash, (hash, self.keys.num_rows()), |(own, _)| *own);
                self.keys.push(key);
            }
            is_new
        });
        let new = filter_batch(batch, &BooleanArray::from(Vec::from_iter(is_new)))?;
        if self.stored.is_empty() {
            keep(new)?;
        } else {
            self.pending.1 += distinct_bytes(&new);
            self.pending.0.push(new);
        }
        let bytes = self.keys.size() + self.table.allocation_size() + self.pending.1;
        let is_held = bytes <= self.max_bytes && self.ctx.hold(&mut self.memory, bytes)?;
        // Forced spilling doubles the keys on disk each time, or it would take quadratic time.
        let is_early =
            self.ctx.settings.spill && self.table.len() <= FEW + self.stored.iter().map(|(_, piece)| piece.rows).sum::<usize>();
        if is_held || is_early || self.ctx.is_little(bytes) { Ok(()) } else { self.spill(keep) }
    }

    /// Passes the pending rows that are not on disk to `keep`.
    pub fn settle(&mut self, keep: &mut Keep<'_>) -> Result<()> {
        let (pending, _) = std::mem::take(&mut self.pending);
        let mut is_new = vec![true; pending.iter().map(|batch| batch.rows).sum()];
        let first = self.keys.num_rows() - is_new.len();
        let mut hashes = Vec::from_iter((first..self.keys.num_rows()).map(|at| self.hasher.hash_one(self.keys.row(at).as_ref())));
        hashes.sort_unstable();
        let is_wanted = |range: &RangeInclusive<u64>| {
            hashes.get(hashes.partition_point(|hash| hash < range.start())).is_some_and(|hash| range.contains(hash))
        };
        for (_, piece) in self.stored.iter().filter(|(range, _)| is_wanted(range)) {
            self.ctx.cancel.check()?;
            let piece = self.ctx.file()?.read(piece)?;
            let keys = piece.columns[0].as_binary::<i32>().iter().flatten();
            for at in keys.filter_map(|key| self.position(self.hasher.hash_one(key), key)?.checked_sub(first)) {
                is_new[at] = false;
            }
        }
        let mut is_new = is_new.into_iter();
        pending.iter().try_for_each(|batch| {
            keep(filter_batch(batch, &BooleanArray::from(Vec::from_iter(is_new.by_ref().take(batch.rows))))?)
        })
    }

    fn spill(&mut self, keep: &mut Keep<'_>) -> Result<()> {
        self.settle(keep)?;
        let (keys, file) = (std::mem::replace(&mut self.keys, self.converter.empty_rows(0, 0)), self.ctx.file()?);
        let step = (PIECE_BYTES * keys.num_rows() / keys.size().max(1)).max(1);
        let mut entries = Vec::from_iter(std::mem::take(&mut self.table));
        entries.sort_unstable();
        let piece = |entries: &[(u64, usize)]| {
            let column = BinaryArray::from_iter_values(entries.iter().map(|(_, at)| keys.row(*at)));
            Ok(Batch { columns: vec![Arc::new(column)], rows: entries.len() })
        };
        let ranges = entries.chunks(step).map(|entries| entries[0].0..=entries[entries.len() - 1].0);
        self.stored.extend(ranges.zip(file.store_each(entries.chunks(step).map(piece))?));
        self.memory.resize(0)
    }
}
