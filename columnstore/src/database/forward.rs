//! Forwarding addresses of the rows that a flush or merge moved, for transactions with an older snapshot.

use std::sync::Arc;

use roaring::RoaringTreemap;

use crate::table::address::RowLocation;
use crate::table::row_set::segment_addresses;
use crate::table::{Stored, Table};

/// Forwarding addresses: from the locations of the source rows to their new ones.
pub(crate) struct Forward {
    pub(super) table: u64,
    pub(super) partition: usize,
    pub(super) sources: Sources,
    /// By position among the live source rows, the position among the new rows. Rows past its end keep their position.
    pub(super) destination: Vec<u32>,
    /// The new segments.
    pub(super) segments: Vec<u64>,
    /// The first row of each.
    pub(super) starts: Vec<usize>,
}

impl Forward {
    /// The new location of a row: `None` if it was not in the sources, `Some(None)` if it was deleted before the move.
    pub(crate) fn find(&self, table: u64, partition: usize, place: RowLocation) -> Option<Option<RowLocation>> {
        if (table, partition) != (self.table, self.partition) {
            return None;
        }
        let at = match place {
            RowLocation::Memory(number) if (self.sources.memory.0..self.sources.memory.1).contains(&number) => {
                let before = self.sources.rows - self.sources.numbers.len();
                self.sources.numbers.binary_search(&number).ok().map(|at| before + at)
            }
            RowLocation::Memory(_) => return None,
            RowLocation::Segment { id, row } => {
                let source = self.sources.segments.iter().find(|source| source.id == id)?;
                let at = match &source.live {
                    None => Some(row as usize),
                    Some(live) => live.rank(row as usize),
                };
                at.map(|at| source.first + at)
            }
        };
        Some(at.map(|at| self.place(at)))
    }

    /// Replaces the addresses of the rows that it moved into partition `ordinal` with those that they had before.
    pub(super) fn trace_back(&self, ordinal: u32, rows: &mut RoaringTreemap) {
        let mut positions = RoaringTreemap::new();
        for (id, start) in self.segments.iter().zip(&self.starts) {
            let range = segment_addresses(*id, ordinal);
            let moved = rows.iter().skip_while(|row| *row < range.start).take_while(|row| *row < range.end);
            positions.extend(moved.map(|row| *start as u64 + row - range.start));
            rows.remove_range(range);
        }
        if positions.is_empty() {
            return;
        }
        let permuted = (0..).zip(&self.destination).filter(|(_, to)| positions.contains(u64::from(**to))).map(|(at, _)| at);
        let kept = positions.iter().map(|at| at as usize).filter(|at| (self.destination.len()..self.sources.rows).contains(at));
        rows.extend(permuted.chain(kept).map(|at| self.sources.place(at).address(ordinal)));
    }

    fn place(&self, at: usize) -> RowLocation {
        let row = self.destination.get(at).map_or(at, |row| *row as usize);
        let segment = self.starts.partition_point(|start| *start <= row) - 1;
        RowLocation::Segment { id: self.segments[segment], row: (row - self.starts[segment]) as u32 }
    }
}

/// The live rows of the sources, concatenated.
pub(super) struct Sources {
    pub(super) segments: Vec<SourceSegment>,
    /// The number of the first row in memory, and of the first one that remains there.
    pub(super) memory: (u64, u64),
    /// Numbers of the live rows in memory.
    pub(super) numbers: Vec<u64>,
    pub(super) rows: usize,
}

impl Sources {
    /// The location of the live row at a position.
    fn place(&self, at: usize) -> RowLocation {
        if let Some(in_memory) = at.checked_sub(self.rows - self.numbers.len()) {
            return RowLocation::Memory(self.numbers[in_memory]);
        }
        let source = &self.segments[self.segments.partition_point(|source| source.first <= at) - 1];
        let rank = (at - source.first) as u32;
        RowLocation::Segment { id: source.id, row: source.live.as_ref().map_or(rank, |live| live.select(rank)) }
    }
}

pub(super) struct SourceSegment {
    pub(super) id: u64,
    /// The number of live rows in the sources before it.
    pub(super) first: usize,
    /// Its live rows; `None`: all.
    pub(super) live: Option<LiveRows>,
}

/// The live rows of a segment, in two bits per row: each word of a mask, and the number of live rows before it.
pub(super) struct LiveRows(Vec<(u32, u32)>);

impl LiveRows {
    /// `None` if the segment has no deleted rows.
    pub(super) fn of(stored: &Stored) -> Option<LiveRows> {
        let deleted = stored.deleted.as_deref()?;
        let mut words = vec![(u32::MAX, 0); stored.segment.rows().div_ceil(32)];
        for row in deleted.range(..stored.segment.rows() as u32) {
            words[row as usize / 32].0 &= !(1 << (row % 32));
        }
        let mut live = 0;
        for (mask, before) in &mut words {
            *before = live;
            live += mask.count_ones();
        }
        Some(LiveRows(words))
    }

    /// The position of a row among the live ones; `None` if it is deleted.
    pub(super) fn rank(&self, row: usize) -> Option<usize> {
        let ((mask, before), bit) = (*self.0.get(row / 32)?, 1u32 << (row % 32));
        (mask & bit != 0).then(|| (before + (mask & (bit - 1)).count_ones()) as usize)
    }

    /// The inverse of [`LiveRows::rank`].
    fn select(&self, rank: u32) -> u32 {
        let word = self.0.partition_point(|(_, before)| *before <= rank) - 1;
        let (mask, before) = self.0[word];
        word as u32 * 32 + (before..rank).fold(mask, |mask, _| mask & (mask - 1)).trailing_zeros()
    }
}

/// The addresses of rows after some moves; `None` if one was deleted before it moved. Only rows that moved are visited.
pub(super) fn forwarded(
    forwards: &[(u64, Arc<Forward>)],
    table: &Table,
    partition: usize,
    rows: &RoaringTreemap,
) -> Option<RoaringTreemap> {
    let (mut rows, ordinal) = (rows.clone(), table.ordinal(partition));
    let in_memory = |number| RowLocation::Memory(number).address(ordinal);
    for (_, forward) in forwards.iter().filter(|(_, forward)| (forward.table, forward.partition) == (table.id, partition)) {
        let Sources { segments, memory, .. } = &forward.sources;
        let sources = segments.iter().map(|source| segment_addresses(source.id, ordinal));
        let mut moved = RoaringTreemap::new();
        for range in sources.chain(std::iter::once(in_memory(memory.0)..in_memory(memory.1))) {
            if !range.is_empty() && rows.range_cardinality(range.clone()) > 0 {
                moved.insert_range(range);
            }
        }
        if moved.is_empty() {
            continue;
        }
        moved &= &rows;
        rows -= &moved;
        for address in &moved {
            rows.insert(forward.find(table.id, partition, RowLocation::of(address).1)??.address(ordinal));
        }
        rows.optimize();
    }
    Some(rows)
}
