//! The set of rows that a recursive UNION has produced.
//!
//! Recent rows are in the hash table of an aggregation, which is written to disk when it is full. From then on, rows that the table does not have are
//! pending until one pass over the disk has checked them all. Keys are written in the order of their hashes, so a pass for few rows
//! reads few pieces.

use std::ops::RangeInclusive;

use arrow::array::{BooleanArray, UInt32Array};
use stoa_plan::{DataType, Field};

use crate::batch::columns::{distinct_bytes, filter_batch, gather_batch};
use crate::context::disk::Stored;
use crate::operators::aggregate::{Choice, FEW, Groups, KeyFormat};
use crate::{Batch, Bounds, QueryContext, Reservation, Result};

/// The bytes of keys that are read together.
const PIECE_BYTES: usize = 16 << 10;

/// Takes new rows.
type Keep<'a> = dyn FnMut(Batch) -> Result<()> + 'a;

/// Rows that may be on disk.
#[derive(Default)]
struct Pending {
    batches: Vec<Batch>,
    bytes: usize,
    /// The group and the hash of each row.
    groups: Vec<u32>,
    hashes: Vec<u64>,
}

/// See the module.
pub(super) struct Seen<'a> {
    ctx: &'a QueryContext,
    types: Vec<(DataType, Bounds)>,
    groups: Groups,
    format: KeyFormat,
    pending: Pending,
    /// Pieces of keys, each with the range of their hashes.
    stored: Vec<(RangeInclusive<u64>, Stored)>,
    max_bytes: usize,
    memory: Reservation,
}

fn no_groups(types: &[(DataType, Bounds)], ctx: &QueryContext) -> Groups {
    Groups::wide(types, &Choice { settings: ctx.settings.clone(), ..Choice::new(0, &ctx.cancel) })
}

impl<'a> Seen<'a> {
    pub fn new(fields: &[Field], ctx: &'a QueryContext, max_bytes: usize) -> Seen<'a> {
        let key = |field: &Field| (if field.ty.is_nested() { DataType::Binary } else { field.ty }, Bounds::default());
        let types = Vec::from_iter(fields.iter().map(key));
        let (groups, format, memory) =
            (no_groups(&types, ctx), KeyFormat::new(&types, false), ctx.memory.reserve("a recursive query"));
        Seen { ctx, types, groups, format, pending: Pending::default(), stored: vec![], max_bytes, memory }
    }

    fn hashes(&self, keys: &Batch) -> Result<Vec<u64>> {
        self.format.hashes(&self.format.encode(&keys.columns, keys.rows)?, keys.rows)
    }

    /// Adds rows. Those that are new go to `keep`, at the latest in [`Seen::settle`].
    pub fn add(&mut self, batch: &Batch, keep: &mut Keep<'_>) -> Result<()> {
        let key = |column| Ok(stoa_functions::keys::comparable(column)?);
        let keys = Batch { columns: batch.columns.iter().map(key).collect::<Result<_>>()?, rows: batch.rows };
        let (before, mut ids) = (self.groups.len(), vec![]);
        self.groups.assign(&keys.columns, keys.rows, &mut ids)?;
        // The first flag stands for all earlier groups.
        let mut is_open = Vec::from_iter((0..=self.groups.len() - before).map(|at| at > 0));
        let is_first = |id: &u32| std::mem::take(&mut is_open[(*id as usize + 1).saturating_sub(before)]);
        let is_new = BooleanArray::from(Vec::from_iter(ids.iter().map(is_first)));
        let new = filter_batch(batch, &is_new)?;
        if self.stored.is_empty() {
            keep(new)?;
        } else {
            let hashes = self.hashes(&filter_batch(&keys, &is_new)?)?;
            self.pending.hashes.extend(hashes);
            self.pending.groups.extend(is_new.values().set_indices().map(|row| ids[row]));
            self.pending.bytes += distinct_bytes(&new) + new.rows * size_of::<(u32, u64)>();
            self.pending.batches.push(new);
        }
        let bytes = self.groups.memory() + self.pending.bytes;
        let is_held = bytes <= self.max_bytes && self.ctx.hold(&mut self.memory, bytes)?;
        // Forced spilling doubles the keys on disk each time, or it would take quadratic time.
        let is_early =
            self.ctx.settings.spill && self.groups.len() <= FEW + self.stored.iter().map(|(_, piece)| piece.rows).sum::<usize>();
        if is_held || is_early || self.ctx.is_little(bytes) { Ok(()) } else { self.spill(keep) }
    }

    /// Passes the pending rows that are not on disk to `keep`.
    pub fn settle(&mut self, keep: &mut Keep<'_>) -> Result<()> {
        let Pending { batches, groups, mut hashes, .. } = std::mem::take(&mut self.pending);
        hashes.sort_unstable();
        let within = |range: &RangeInclusive<u64>| {
            &hashes[hashes.partition_point(|hash| hash < range.start())..hashes.partition_point(|hash| hash <= range.end())]
        };
        let (mut on_disk, mut ids) = (hashbrown::HashSet::new(), vec![]);
        for (range, piece) in self.stored.iter().filter(|(range, _)| !within(range).is_empty()) {
            self.ctx.cancel.check()?;
            let (piece, wanted) = (self.ctx.file()?.read(piece)?, within(range));
            let may_be_pending = Vec::from_iter(self.hashes(&piece)?.iter().map(|hash| wanted.binary_search(hash).is_ok()));
            // A key that only shares a hash becomes a group, which is right: it has been seen.
            let keys = filter_batch(&piece, &may_be_pending.into())?;
            self.groups.assign(&keys.columns, keys.rows, &mut ids)?;
            on_disk.extend(ids.iter().copied().take(keys.rows));
        }
        let mut is_new = groups.iter().map(|id| !on_disk.contains(id));
        batches.iter().try_for_each(|batch| keep(filter_batch(batch, &Vec::from_iter(is_new.by_ref().take(batch.rows)).into())?))
    }

    fn spill(&mut self, keep: &mut Keep<'_>) -> Result<()> {
        self.settle(keep)?;
        let groups = std::mem::replace(&mut self.groups, no_groups(&self.types, self.ctx));
        let keys = Batch { columns: groups.keys()?, rows: groups.len() };
        drop(groups);
        let step = (PIECE_BYTES * keys.rows / distinct_bytes(&keys).max(1)).max(1);
        let mut entries = Vec::from_iter(self.hashes(&keys)?.into_iter().zip(0..));
        entries.sort_unstable();
        let piece =
            |entries: &[(u64, u32)]| gather_batch(&keys, &UInt32Array::from_iter_values(entries.iter().map(|(_, row)| *row)));
        let ranges = entries.chunks(step).map(|entries| entries[0].0..=entries[entries.len() - 1].0);
        self.stored.extend(ranges.zip(self.ctx.file()?.store_each(entries.chunks(step).map(piece))?));
        self.memory.resize(0)
    }
}
