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
