//! Radix partitioning: rows that no worker's table would make fewer wait in parts by the hash of their keys, and one thread groups each
//! part, in a table that fits the cache. What does not fit memory waits on disk.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arrow::array::ArrayRef;
use parking_lot::Mutex;
use stoa_plan::DataType;

use super::groups::Groups;
use super::route::{CACHED, Route};
use super::slot::Slot;
use super::waiting::EncodedRows;
use crate::context::disk::Stored;
use crate::context::fast_paths::FastPath;
use crate::operators::radix::{PARTS, Ranks, Scatter, store_by_part};
use crate::{Batch, QueryContext, Reservation, Result};

/// Rows that one worker gathers before it scatters them.
const SCATTERED: usize = 64 * 1024;

/// The parts of an aggregation, shared by its workers.
#[derive(Debug)]
pub struct RadixPartitions {
    pub(super) ctx: QueryContext,
    /// The rows of each worker, about, if workers may turn to the parts after their first rows.
    expected: Option<usize>,
    used: AtomicBool,
    parts: Vec<Mutex<RadixPartition>>,
    /// The memory of the rows that wait in it.
    memory: Mutex<Reservation>,
    written: AtomicU64,
    /// Those of the distinct arguments, by list.
    lists: Mutex<Vec<Arc<RadixPartitions>>>,
}

/// What waits to be grouped.
#[derive(Debug, Default)]
pub(super) struct RadixPartition {
    pub(super) rows: Vec<EncodedRows>,
    /// The memory that is reserved for `rows`.
    pub(super) bytes: usize,
    pub(super) stored_rows: Vec<Stored>,
    /// Groups of states that did not fit memory: several may have the same keys.
    pub(super) stored_groups: Vec<Stored>,
}

/// What a worker sends past its own groups.
#[derive(Debug)]
pub(super) struct Overflow {
    parts: Arc<RadixPartitions>,
    /// Whether there are keys by which rows could go to parts.
    able: bool,
    /// Whether calls depend on the order of rows. Groups are merged before the rows that wait, so that no later row may go to them.
    keeps_order: bool,
    route: Route,
    unsorted: Vec<EncodedRows>,
    ranks: Ranks,
    bytes: usize,
    /// The memory of the worker's state.
    pub(super) memory: Reservation,
}

/// Bits of a direct array that costs less than parts do, however many groups it has.
pub(super) const CHEAP_BITS: u32 = 21;

impl Overflow {
    pub(super) fn new(parts: Arc<RadixPartitions>, able: bool, keeps_order: bool) -> Overflow {
        let (memory, route) = (parts.ctx.memory.reserve("an aggregation"), Route::new(parts.expected));
        Overflow { parts, able, keeps_order, route, unsorted: vec![], ranks: Ranks::default(), bytes: 0, memory }
    }

    pub(super) fn parts(&self) -> &Arc<RadixPartitions> {
        &self.parts
    }

    pub(super) fn is_on(&self) -> bool {
        self.route.to_parts
    }

    pub(super) fn is_able(&self) -> bool {
        self.able
    }

    /// Bytes of the rows that are not in parts yet.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes note of rows that were grouped, and of the groups: whether further ones should overflow. With `keep` they do not.
    pub(super) fn note(&mut self, rows: usize, (groups, slots): (&Groups, &[Slot]), keep: bool) {
        // Rows that calls keep would be merged group by group, each from another place.
        let collects = slots.iter().any(|slot| slot.kept_rows() > 0);
        let is_cheap = keep
            || groups.has_bitmap()
            || groups.has_array_of(if collects { CACHED.ilog2() } else { CHEAP_BITS })
            || groups.ascending().is_some();
        self.route.grouped(rows, groups.len(), is_cheap || !self.able);
        self.route.to_parts = self.route.to_parts && self.parts.ctx.settings.uses(FastPath::RadixAggregation);
        self.route.to_parts |= self.able && self.parts.ctx.settings.spill;
    }

    /// Takes note that so many groups, or rows that these keep, go to disk.
    pub(super) fn leave(&mut self, kept: usize) {
        self.route.emptied(kept);
    }

    /// Takes rows with the hashes of their keys; scatters them once there are many.
    pub(super) fn add(&mut self, rows: EncodedRows, hashes: &[u64], types: &[DataType]) -> Result<()> {
        if !self.keeps_order {
            self.route.sent(hashes, self.parts.has_spilled());
        }
        self.ranks.extend(hashes);
        self.bytes += rows.bytes();
        self.unsorted.push(rows);
        // Only a worker whose rows go to the parts is known to have some that wait.
        let waits = self.is_on() && self.ranks.len() < SCATTERED && self.bytes < self.parts.ctx.piece();
        if waits { Ok(()) } else { self.flush(types) }
    }

    /// Scatters the rows that wait; `types` are those of their inputs.
    pub(super) fn flush(&mut self, types: &[DataType]) -> Result<()> {
        let batches = std::mem::take(&mut self.unsorted);
        let bytes = std::mem::take(&mut self.bytes);
        if batches.is_empty() {
            return Ok(());
        }
        let scatter = std::mem::take(&mut self.ranks).scatter();
        let all = EncodedRows::joined(&batches, types, Some(&scatter))?;
        drop(batches);
        self.parts.add(&all, &scatter.parts, bytes, types)
    }
}

impl RadixPartitions {
    pub(crate) fn new(ctx: &QueryContext, expected: Option<usize>) -> Arc<RadixPartitions> {
        Arc::new(RadixPartitions {
            ctx: ctx.clone(),
            expected,
            used: AtomicBool::new(false),
            parts: (0..PARTS).map(|_| Mutex::default()).collect(),
            memory: Mutex::new(ctx.memory.reserve("an aggregation")),
            written: AtomicU64::new(0),
            lists: Mutex::default(),
        })
    }

    /// Whether anything came.
    pub(super) fn is_used(&self) -> bool {
        self.used.load(Ordering::Relaxed)
    }

    /// Whether some of it is on disk.
    pub(super) fn has_spilled(&self) -> bool {
        self.written.load(Ordering::Relaxed) > 0
    }

    /// Bytes that were written to disk.
    pub(crate) fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed) + self.lists.lock().iter().map(|list| list.written()).sum::<u64>()
    }

    /// The parts of a list of distinct arguments.
    pub(super) fn of_list(&self, at: usize) -> Arc<RadixPartitions> {
        let mut lists = self.lists.lock();
        while lists.len() <= at {
            lists.push(RadixPartitions::new(&self.ctx, self.expected));
        }
        lists[at].clone()
    }

    /// Adds rows of the parts that are listed.
    fn add(&self, rows: &EncodedRows, parts: &[Range<usize>], bytes: usize, types: &[DataType]) -> Result<()> {
        self.used.store(true, Ordering::Relaxed);
        let fits = || {
            let mut memory = self.memory.lock();
            let all = memory.bytes() + bytes;
            self.ctx.hold(&mut memory, all)
        };
        let fits = fits()? || {
            self.store_rows(types)?;
            fits()?
        };
        let held = if fits { bytes } else { 0 };
        for (part, range) in self.parts.iter().zip(parts).filter(|(_, range)| !range.is_empty()) {
            let mut part = part.lock();
            part.rows.push(rows.slice(range.start, range.len()));
            part.bytes += held * range.len() / rows.rows;
        }
        if fits { Ok(()) } else { self.store_rows(types) }
    }

    /// Writes all rows that wait to disk. No part may be taken meanwhile: it would lack the rows that are being written.
    pub(super) fn store_rows(&self, types: &[DataType]) -> Result<()> {
        let mut filled = vec![];
        let pieces = self.parts.iter().filter_map(|part| {
            let (rows, bytes) = {
                let mut part = part.lock();
                (std::mem::take(&mut part.rows), std::mem::take(&mut part.bytes))
            };
            (!rows.is_empty()).then(|| {
                filled.push(part);
                let rows = EncodedRows::joined(&rows, types, None)?;
                self.release(bytes).map(|()| Batch { columns: rows.columns(), rows: rows.rows })
            })
        });
        let stored = self.ctx.file()?.store_each(pieces)?;
        for (part, stored) in filled.into_iter().zip(stored) {
            self.written.fetch_add(stored.bytes as u64, Ordering::Relaxed);
            part.lock().stored_rows.push(stored);
        }
        Ok(())
    }

    fn release(&self, bytes: usize) -> Result<()> {
        let mut memory = self.memory.lock();
        let left = memory.bytes().saturating_sub(bytes);
        memory.resize(left)
    }

    /// Writes groups to disk: columns of [`super::AggregateState`]'s own form, and the hash of the keys of each.
    pub(super) fn store_groups(&self, columns: Vec<ArrayRef>, hashes: &[u64]) -> Result<()> {
        self.used.store(true, Ordering::Relaxed);
        let rows = Batch { columns, rows: hashes.len() };
        store_by_part(&self.ctx, &rows, &Scatter::new(hashes), |part, stored| {
            self.written.fetch_add(stored.bytes as u64, Ordering::Relaxed);
            self.parts[part].lock().stored_groups.push(stored);
        })
    }

    pub(super) fn store(&self, columns: &[ArrayRef], rows: usize) -> Result<Stored> {
        let stored = self.ctx.file()?.store(columns, rows)?;
        self.written.fetch_add(stored.bytes as u64, Ordering::Relaxed);
        Ok(stored)
    }

    /// What waits in a part; nothing is left there.
    pub(super) fn take(&self, part: usize) -> Result<RadixPartition> {
        let part = std::mem::take(&mut *self.parts[part].lock());
        self.release(part.bytes)?;
        Ok(part)
    }
}
