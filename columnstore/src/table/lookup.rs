//! Lookup of a few rows: the shard key and zone maps leave few blocks of a table open, and only these are read.
//!
//! It declines where that would take long: if many blocks are open, or if a column was not read before, since all of its bytes are
//! checked then. A scan is always right.

use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::ToByteSlice;
use arrow::util::bit_iterator::BitIndexU32Iterator;
use stoa_kernels::hash::combine;
use stoa_kernels::mask;

use super::memory::{MemoryRows, Run};
use super::{Partition, Stored, Table};
use crate::definition::TableDef;
use crate::index::zone::Verdict;
use crate::segment::{Column, FilterCounters, PreparedFilter, Segment};
use crate::values::sharding::value_hash;
use crate::{BLOCK_ROWS, Datum, Predicate, Result, encoding};

/// The most blocks that are read.
const MOST_BLOCKS: usize = 16;
/// With more open blocks a lookup by a unique key goes by its index.
const UNINDEXED_BLOCKS: usize = 4;
/// The most bytes that are read, about.
const MOST_BYTES: u64 = 1 << 20;
/// Rows in memory that no scan has encoded are compared one by one if they are no more than these.
const MOST_UNENCODED: usize = 4 * BLOCK_ROWS;

/// What is looked up.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// Predicates on columns, by their ordinals: all have to hold. None of them is a [`Predicate::Function`].
    pub predicates: &'a [(usize, Predicate)],
    /// Ordinals of the columns that are read.
    pub columns: &'a [usize],
    /// Rows that are enough.
    pub rows: usize,
    /// Whether it may take as long as to make an index.
    pub patient: bool,
}

/// What comes of a lookup.
pub enum Outcome<'t> {
    /// The rows, at least as many as are enough if there are.
    Found(Vec<FoundRows<'t>>),
    /// A scan is better.
    Declined,
    /// A scan is better this time: an index was made for the next lookup.
    Indexed,
}

/// Some rows of a table, at least one, which are not read yet.
pub struct FoundRows<'t> {
    place: Place<'t>,
    /// Their numbers in the place, ascending.
    selection: Vec<u32>,
}

/// The wanted columns where rows are.
enum Place<'t> {
    Block { columns: Vec<&'t Column>, first: usize, rows: usize },
    Memory(Vec<&'t ArrayRef>),
}

impl FoundRows<'_> {
    /// How many they are.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.selection.len()
    }

    /// The wanted columns, as [`Column::read`] gives them.
    ///
    /// # Errors
    /// As [`Column::read`].
    pub fn columns(&self) -> Result<Vec<ArrayRef>> {
        match &self.place {
            Place::Block { columns, first, rows } => {
                let selected = (self.rows() < *rows).then_some(&self.selection[..]);
                columns.iter().map(|column| column.read(*first, *rows, selected)).collect()
            }
            Place::Memory(columns) => {
                let rows = UInt32Array::from(self.selection.clone());
                columns.iter().map(|column| Ok(take(column, &rows, None)?)).collect()
            }
        }
    }

    /// The value of the first row in one of the wanted columns; `None` is NULL.
    ///
    /// # Errors
    /// As [`Column::read`].
    pub fn value(&self, column: usize) -> Result<Option<Datum>> {
        let row = self.selection[0] as usize;
        match &self.place {
            Place::Block { columns, first, .. } => columns[column].encoded().value(first + row),
            Place::Memory(columns) => encoding::value_at(columns[column], row),
        }
    }
}

/// The predicates that the zone maps of a segment do not decide, each with its column.
type Filters<'a> = [(&'a Column, PreparedFilter)];

/// Whether a lookup goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    GoOn,
    Enough,
    Declined,
}

impl Table {
    /// Looks up the rows that are wanted.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn look_up(&self, wanted: Wanted<'_>) -> Result<Outcome<'_>> {
        if wanted.rows == 0 {
            return Ok(Outcome::Found(vec![]));
        }
        let mut lookup = Lookup { def: &self.def, wanted, key: None, blocks: 0, rows: 0, bytes: 0, found: Vec::new() };
        let mut keys = self.def.unique_keys.iter().enumerate();
        lookup.key = keys.find_map(|(number, key)| Some((number, lookup.wanted_hash(&key.columns)?)));
        if lookup.key.is_some() {
            lookup.wanted.rows = wanted.rows.min(1);
        }
        let partitions = lookup.wanted_hash(&self.def.shard_key).map_or(&self.partitions[..], |hash| self.partitions_with(hash));
        Ok(match lookup.partitions(partitions)? {
            Next::GoOn | Next::Enough => Outcome::Found(lookup.found),
            Next::Declined => Outcome::Declined,
        })
    }
}

struct Lookup<'t, 'a> {
    def: &'t TableDef,
    wanted: Wanted<'a>,
    /// The unique key that the rows have.
    key: Option<(usize, u64)>,
    /// Blocks that were read.
    blocks: usize,
    /// Rows that were found.
    rows: usize,
    /// About their size.
    bytes: u64,
    found: Vec<FoundRows<'t>>,
}

impl<'t> Lookup<'t, '_> {
    fn partitions(&mut self, partitions: &'t [Arc<Partition>]) -> Result<Next> {
        for partition in partitions {
            for stored in &partition.segments {
                let next = self.stored(stored)?;
                if next != Next::GoOn {
                    return Ok(next);
                }
            }
            for memory in [&partition.memory, &partition.own] {
                for run in memory.runs() {
                    let next = self.run(memory, run)?;
                    if next != Next::GoOn {
                        return Ok(next);
                    }
                }
            }
        }
        Ok(Next::GoOn)
    }

    fn stored(&mut self, stored: &'t Stored) -> Result<Next> {
        self.segment(&stored.segment, &|row| !stored.is_deleted(row))
    }

    fn segment(&mut self, segment: &'t Segment, is_live: &dyn Fn(u32) -> bool) -> Result<Next> {
        let mut filters = Vec::with_capacity(self.wanted.predicates.len());
        for (ordinal, predicate) in self.wanted.predicates {
            let Some(column) = segment.column_if_read(*ordinal)? else {
                let excluded = segment.verdict(*ordinal, predicate)? == Verdict::None;
                return Ok(if excluded { Next::GoOn } else { Next::Declined });
            };
            let filter = column.prepare(predicate);
            match filter.verdict() {
                Verdict::None => return Ok(Next::GoOn),
                Verdict::Some => filters.push((column, filter)),
                Verdict::All => {}
            }
        }
        if !segment.file().begin_lookup() {
            return Ok(Next::Declined);
        }
        let open = open_blocks(segment, &filters);
        let mut open: Vec<usize> = open.take(MOST_BLOCKS + 1 - self.blocks).collect();
        if open.len() > UNINDEXED_BLOCKS
            && let Some(index) = self.key_index(segment)
        {
            open = index;
        }
        self.blocks(segment, &filters, &open, is_live)
    }

    /// Finds the rows of some blocks that pass the filters.
    fn blocks(
        &mut self,
        segment: &'t Segment,
        filters: &Filters<'_>,
        open: &[usize],
        is_live: &dyn Fn(u32) -> bool,
    ) -> Result<Next> {
        self.blocks += open.len();
        // Fewer rows than a block has may be in the first ones.
        if self.blocks > MOST_BLOCKS && self.wanted.rows > BLOCK_ROWS {
            return Ok(Next::Declined);
        }
        for block in open {
            let first = block * BLOCK_ROWS;
            let rows = BLOCK_ROWS.min(segment.rows() - first);
            let selection = self.passing(filters, first, rows, is_live)?;
            if selection.is_empty() {
                continue;
            }
            let mut columns = Vec::with_capacity(self.wanted.columns.len());
            for ordinal in self.wanted.columns {
                let Some(column) = segment.column_if_read(*ordinal)? else { return Ok(Next::Declined) };
                self.bytes += column.row_bytes * selection.len() as u64;
                columns.push(column);
            }
            if self.bytes > MOST_BYTES {
                return Ok(Next::Declined);
            }
            if self.add(Place::Block { columns, first, rows }, selection) {
                return Ok(Next::Enough);
            }
        }
        Ok(if self.blocks > MOST_BLOCKS { Next::Declined } else { Next::GoOn })
    }

    /// The hash of a key, if all of its columns have to equal values.
    fn wanted_hash(&self, key: &[u32]) -> Option<u64> {
        let hash = |column: &u32| {
            let ordinal = *column as usize;
            self.wanted.predicates.iter().find_map(|(of, predicate)| match predicate {
                Predicate::Range { low: Some((low, true)), high: Some((high, true)) } if *of == ordinal && low == high => {
                    Some(value_hash(&self.def.columns[ordinal].ty, low))
                }
                _ => None,
            })
        };
        let (first, others) = key.split_first()?;
        others.iter().try_fold(hash(first)?, |before, column| Some(combine(before, hash(column)?)))
    }

    /// The blocks that have the key by the index of a segment, if there is a key and an index.
    fn key_index(&self, segment: &Segment) -> Option<Vec<usize>> {
        let (number, hash) = self.key?;
        let rows = segment.index_rows(&self.def.unique_keys[number].columns, &[hash], BLOCK_ROWS)?;
        let mut blocks: Vec<usize> = rows.iter().map(|row| *row as usize / BLOCK_ROWS).collect();
        blocks.dedup();
        Some(blocks)
    }

    /// The rows of a block for which all predicates hold, by their places in it.
    fn passing(&self, filters: &Filters<'_>, first: usize, rows: usize, is_live: &dyn Fn(u32) -> bool) -> Result<Vec<u32>> {
        let (mut words, mut counters) = ([u64::MAX; BLOCK_ROWS / 64], FilterCounters::default());
        let passing = &mut words[..rows.div_ceil(64)];
        mask::clear_tail(passing, rows);
        for (column, filter) in filters {
            column.filter_prepared(filter, first, rows, passing, &mut counters)?;
        }
        let passing = BitIndexU32Iterator::new(passing.to_byte_slice(), 0, rows);
        Ok(passing.filter(|row| is_live(first as u32 + row)).take(self.wanted.rows - self.rows).collect())
    }

    /// Rows in memory: as a segment if a scan has made one of them.
    fn run(&mut self, memory: &MemoryRows, run: &'t Run) -> Result<Next> {
        let is_live = |row: u32| memory.is_live(run.first + u64::from(row));
        if let Some(segment) = run.encoded() {
            return self.segment(segment, &is_live);
        }
        self.blocks += run.rows.div_ceil(BLOCK_ROWS);
        if run.rows > MOST_UNENCODED || self.blocks > MOST_BLOCKS {
            return Ok(Next::Declined);
        }
        let mut rows: Option<Vec<u32>> = None;
        for (ordinal, predicate) in self.wanted.predicates {
            let passes = encoding::passes(predicate, &run.columns[*ordinal])?;
            match &mut rows {
                Some(rows) => rows.retain(|row| passes[*row as usize]),
                None => rows = Some((0..).zip(passes).filter_map(|(row, passes)| passes.then_some(row)).collect()),
            }
        }
        let mut rows = rows.unwrap_or_else(|| (0..run.rows as u32).collect());
        rows.retain(|row| is_live(*row));
        rows.truncate(self.wanted.rows - self.rows);
        if rows.is_empty() {
            return Ok(Next::GoOn);
        }
        let columns = self.wanted.columns.iter().map(|ordinal| &run.columns[*ordinal]).collect();
        Ok(if self.add(Place::Memory(columns), rows) { Next::Enough } else { Next::GoOn })
    }

    /// Adds rows; whether they are enough.
    fn add(&mut self, place: Place<'t>, selection: Vec<u32>) -> bool {
        self.rows += selection.len();
        self.found.push(FoundRows { place, selection });
        self.rows >= self.wanted.rows
    }
}

/// The blocks that zone maps leave open; each is searched for when it is asked for.
fn open_blocks(segment: &Segment, filters: &Filters<'_>) -> impl Iterator<Item = usize> {
    let mut from = 0;
    std::iter::from_fn(move || next_block(segment, filters, from).inspect(|block| from = block + 1))
}

/// The next block that zone maps leave open, from one on.
fn next_block(segment: &Segment, filters: &Filters<'_>, mut from: usize) -> Option<usize> {
    let Some(((column, filter), others)) = filters.split_first() else {
        return (from < segment.rows().div_ceil(BLOCK_ROWS)).then_some(from);
    };
    loop {
        let block = column.next_block(filter, from)?;
        if others.iter().all(|(column, filter)| column.block_verdict(filter, block) != Verdict::None) {
            return Some(block);
        }
        from = block + 1;
    }
}
