//! Lookup of a few rows without the executor. The shard key, zone maps and indexes select the blocks to read.

use std::marker::PhantomData;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::ToByteSlice;
use arrow::util::bit_iterator::BitIndexU32Iterator;
use stoa_kernels::hash::combine;
use stoa_kernels::mask;

use super::{Scanned, Table};
use crate::disk::waiting::without_waiting;
use crate::{BLOCK_ROWS, Column, Datum, FilterCounters, Predicate, PreparedFilter, Result, Segment, Verdict};

/// A lookup declines rather than read more blocks.
const MAX_BLOCKS: usize = 64;

/// What is looked up.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// Predicates by column ordinal, all of which must hold. None is a [`Predicate::Function`].
    pub predicates: &'a [(usize, Predicate)],
    /// Ordinals of the columns to read.
    pub columns: &'a [usize],
    /// The lookup stops after this many rows.
    pub rows: usize,
    /// Whether to wait for data that no earlier read has loaded.
    pub patient: bool,
}

/// The result of [`Table::look_up`].
pub enum LookupOutcome<'t> {
    /// The matching rows, up to [`Wanted::rows`].
    Found(Vec<FoundRows<'t>>),
    /// The caller should scan instead.
    Declined,
    /// Never returned, since indexes are stored with their segments.
    Indexed,
}

/// One or more rows of a block, not yet decoded.
pub struct FoundRows<'t> {
    segment: Arc<Segment>,
    columns: Vec<usize>,
    first: usize,
    /// Offsets from `first`, ascending.
    selection: Vec<u32>,
    table: PhantomData<&'t Table>,
}

impl FoundRows<'_> {
    /// The number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.selection.len()
    }

    /// The wanted columns, as [`Segment::values`] returns them.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn columns(&self) -> Result<Vec<ArrayRef>> {
        let rows = BLOCK_ROWS.min(self.segment.rows() - self.first);
        self.columns.iter().map(|ordinal| self.segment.values(*ordinal, self.first, rows, Some(&self.selection))).collect()
    }

    /// The value of the first row in one of the wanted columns; `None` is NULL.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn value(&self, column: usize) -> Result<Option<Datum>> {
        self.segment.pin(self.columns[column])?.encoded().value(self.first + self.selection[0] as usize)
    }
}

impl Table {
    /// Finds the wanted rows, or declines if they are spread over many blocks.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn look_up(&self, wanted: Wanted<'_>) -> Result<LookupOutcome<'_>> {
        if wanted.patient {
            return self.find_rows(wanted);
        }
        let loaded = || {
            let outcome = self.find_rows(wanted)?;
            if let LookupOutcome::Found(found) = &outcome {
                // The caller decodes the rows later, and must not wait then either.
                found.iter().try_for_each(|rows| rows.columns().map(drop))?;
            }
            Ok(outcome)
        };
        without_waiting(loaded).unwrap_or(Ok(LookupOutcome::Declined))
    }

    fn find_rows(&self, wanted: Wanted<'_>) -> Result<LookupOutcome<'_>> {
        let keys = self.def.index_keys().filter_map(|(_, key)| Some((key, self.key_hash(key, wanted.predicates)?))).collect();
        self.note_scan(&|key| self.key_hash(key, wanted.predicates).map(|hash| vec![hash]));
        let mut lookup = Lookup { wanted, keys, blocks: 0, found: vec![] };
        let shard = self.key_hash(&self.def.shard_key, wanted.predicates);
        for partition in (0..self.partitions.len()).filter(|at| shard.is_none_or(|hash| self.may_hold(*at, &[hash]))) {
            for unit in self.scan_units(partition) {
                if lookup.wanted.rows > 0 && !lookup.search(&unit)? {
                    return Ok(LookupOutcome::Declined);
                }
            }
        }
        Ok(LookupOutcome::Found(lookup.found))
    }

    /// The hash of a key, if the predicates fix all of its columns.
    fn key_hash(&self, key: &[u32], predicates: &[(usize, Predicate)]) -> Option<u64> {
        if self.def.prefix_key(key).is_some() {
            return None;
        }
        let hash = |column: u32| {
            let mut own = predicates.iter().filter(|(at, _)| *at == column as usize);
            own.find_map(|(at, predicate)| self.def.key_hash(*at, predicate.point()?))
        };
        let (first, others) = key.split_first()?;
        others.iter().try_fold(hash(*first)?, |before, column| Some(combine(before, hash(*column)?)))
    }
}

struct Lookup<'t, 'a> {
    /// `rows` counts down.
    wanted: Wanted<'a>,
    /// The columns of each usable index, and the hash to probe.
    keys: Vec<(&'t [u32], u64)>,
    /// Blocks read so far.
    blocks: usize,
    found: Vec<FoundRows<'t>>,
}

impl Lookup<'_, '_> {
    /// Adds the matches in a segment. Returns false to decline.
    fn search(&mut self, Scanned { segment, deleted, .. }: &Scanned) -> Result<bool> {
        let Wanted { predicates, columns, .. } = self.wanted;
        if !segment.begin_lookup() {
            return Ok(false);
        }
        let mut filters = vec![];
        for (ordinal, predicate) in predicates {
            if segment.verdict(*ordinal, predicate)? == Verdict::None {
                return Ok(true);
            }
            let column = segment.pin(*ordinal)?;
            let filter = column.prepare(predicate);
            filters.push((column, filter));
        }
        for first in self.open_blocks(segment, &filters).into_iter().map(|block| block * BLOCK_ROWS) {
            self.blocks += 1;
            if self.blocks > MAX_BLOCKS {
                return Ok(false);
            }
            let mut selection = matching(&filters, first, BLOCK_ROWS.min(segment.rows() - first))?;
            selection.retain(|row| deleted.as_ref().is_none_or(|deleted| !deleted.contains(first as u32 + row)));
            selection.truncate(self.wanted.rows);
            if selection.is_empty() {
                continue;
            }
            self.wanted.rows -= selection.len();
            self.found.push(FoundRows {
                segment: Arc::clone(segment),
                columns: columns.to_vec(),
                first,
                selection,
                table: PhantomData,
            });
            if self.wanted.rows == 0 {
                break;
            }
        }
        Ok(true)
    }

    /// The blocks that neither an index nor a zone map excludes.
    fn open_blocks(&self, segment: &Segment, filters: &[(Arc<Column>, PreparedFilter)]) -> Vec<usize> {
        let mut blocks: Vec<usize> = match self.keys.iter().find_map(|(key, hash)| segment.candidates(key, &[*hash], BLOCK_ROWS))
        {
            Some(rows) => rows.into_iter().map(|row| row as usize / BLOCK_ROWS).collect(),
            None => (0..segment.rows().div_ceil(BLOCK_ROWS)).collect(),
        };
        blocks.dedup();
        blocks.retain(|block| filters.iter().all(|(column, filter)| column.block_verdict(filter, *block) != Verdict::None));
        blocks
    }
}

/// The offsets of the rows in a block that pass all filters.
fn matching(filters: &[(Arc<Column>, PreparedFilter)], first: usize, rows: usize) -> Result<Vec<u32>> {
    let mut words = [u64::MAX; BLOCK_ROWS / 64];
    let passing = &mut words[..rows.div_ceil(64)];
    mask::clear_tail(passing, rows);
    for (column, filter) in filters {
        column.filter_prepared(filter, first, rows, passing, &mut FilterCounters::default())?;
    }
    Ok(BitIndexU32Iterator::new(passing.to_byte_slice(), 0, rows).collect())
}
