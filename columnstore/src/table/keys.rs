//! Unique key lookup, by a sorted hash index for each segment and run in memory.
//!
//! A [`KeyIndex`] has the hashes of a unit's keys in order, each with its row. A unit is a run in memory or a segment. Zone maps
//! of segments are checked first, so that ascending keys never need the index of an old segment.

use std::cell::OnceCell;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, UInt32Array};
use arrow::compute::{concat, take};
use arrow::row::{RowConverter, Rows, SortField};

use super::address::RowLocation;
use super::{Partition, Stored};
use crate::definition::{TableDef, UniqueKey};
use crate::index::key_index::{KeyIndex, has_key};
use crate::index::summary::summarize;
use crate::index::zone::{Verdict, Zone};
use crate::predicate::Predicate;
use crate::segment::Segment;
use crate::values::sharding::shard_hashes;
use crate::{BLOCK_ROWS, Datum, Result};

/// Keys of rows that are looked for: hashes to find them, bytes to compare those of the same hash, bounds to leave segments out. Few
/// need more than the hashes.
pub(crate) struct SoughtKeys {
    columns: Vec<ArrayRef>,
    hashes: Vec<u64>,
    encoded: OnceCell<(RowConverter, Rows)>,
    /// The least and the greatest value of each column.
    zones: OnceCell<Vec<Zone>>,
}

impl SoughtKeys {
    /// The keys that rows of a table have for one of its unique keys.
    pub(crate) fn new(key: &UniqueKey, rows: &[ArrayRef]) -> SoughtKeys {
        SoughtKeys::of_key(key.columns.iter().map(|c| Arc::clone(&rows[*c as usize])).collect())
    }

    /// The keys that these columns are.
    pub(crate) fn of_key(columns: Vec<ArrayRef>) -> SoughtKeys {
        SoughtKeys { hashes: shard_hashes(&columns), columns, encoded: OnceCell::new(), zones: OnceCell::new() }
    }

    fn encoded(&self) -> Result<&(RowConverter, Rows)> {
        if let Some(encoded) = self.encoded.get() {
            return Ok(encoded);
        }
        let fields = self.columns.iter().map(|c| SortField::new(c.data_type().clone())).collect();
        let converter = RowConverter::new(fields)?;
        let rows = converter.convert_columns(&self.columns)?;
        Ok(self.encoded.get_or_init(|| (converter, rows)))
    }

    /// A key as text, for messages.
    pub(crate) fn text(&self, row: usize) -> String {
        let value = |c: &ArrayRef| arrow::util::display::array_value_to_string(c, row).unwrap_or_default();
        format!("({})", self.columns.iter().map(value).collect::<Vec<_>>().join(", "))
    }

    /// A row whose key another row before it has, and that one.
    pub(crate) fn repeated(&self) -> Result<Option<(usize, usize)>> {
        if self.hashes.len() < 2 {
            return Ok(None);
        }
        let mut order: Vec<usize> = (0..self.hashes.len()).filter(|row| has_key(&self.columns, *row)).collect();
        order.sort_unstable_by_key(|row| (self.hashes[*row], *row));
        let mut found: Option<(usize, usize)> = None;
        for same in order.chunk_by(|a, b| self.hashes[*a] == self.hashes[*b]).filter(|same| same.len() > 1) {
            let (_, keys) = self.encoded()?;
            for (i, later) in same.iter().enumerate() {
                let earlier = same[..i].iter().find(|earlier| keys.row(**earlier) == keys.row(*later));
                if let Some(earlier) = earlier
                    && found.is_none_or(|(row, _)| *later < row)
                {
                    found = Some((*later, *earlier));
                }
            }
        }
        Ok(found)
    }

    /// Which of the keys are in a partition: pairs of a sought row and the place of the live row that has its key.
    pub(crate) fn find(&self, def: &Arc<TableDef>, number: usize, partition: &Partition) -> Result<Vec<(usize, RowLocation)>> {
        self.find_since(None, def, number, partition)
    }

    /// The same, without what is where it was in an earlier state of the partition.
    pub(crate) fn find_since(
        &self,
        earlier: Option<&Partition>,
        def: &Arc<TableDef>,
        number: usize,
        partition: &Partition,
    ) -> Result<Vec<(usize, RowLocation)>> {
        let key = &def.unique_keys[number];
        let mut found = Vec::new();
        let seen = earlier.map_or(0, |earlier| earlier.memory.next());
        for (memory, seen) in [(&partition.memory, seen), (&partition.own, 0)] {
            for run in memory.runs().iter().filter(|run| run.end() > seen) {
                let columns: Vec<&ArrayRef> = key.columns.iter().map(|c| &run.columns[*c as usize]).collect();
                let read = |rows: &[u32]| {
                    let rows = UInt32Array::from(rows.to_vec());
                    Ok(columns.iter().map(|c| take(c, &rows, None)).collect::<std::result::Result<_, _>>()?)
                };
                for (sought, row) in self.matches(run.key(def, number), &read)? {
                    let place = run.first + u64::from(row);
                    if memory.is_live(place) {
                        found.push((sought, RowLocation::Memory(place)));
                    }
                }
            }
        }
        let known = earlier.map_or(&[][..], |earlier| &earlier.segments);
        for (at, stored) in partition.segments.iter().enumerate() {
            // Positions rarely shift while a transaction runs; a segment that did is checked without need.
            if known.get(at).is_none_or(|known| known.segment.id() != stored.segment.id()) {
                self.find_in_segment(key, number, stored, &mut found)?;
            }
        }
        found.sort_unstable_by_key(|(row, _)| *row);
        Ok(found)
    }

    fn find_in_segment(
        &self,
        key: &UniqueKey,
        number: usize,
        stored: &Stored,
        found: &mut Vec<(usize, RowLocation)>,
    ) -> Result<()> {
        let segment = &stored.segment;
        if !self.may_be_in(key, segment)? {
            return Ok(());
        }
        let index = segment.key_index(number, key)?;
        let read = |rows: &[u32]| read_rows(segment, &key.columns, rows);
        for (sought, row) in self.matches(&index, &read)? {
            if !stored.is_deleted(row) {
                found.push((sought, RowLocation::Segment { id: segment.id(), row }));
            }
        }
        Ok(())
    }

    /// Whether the segment's zone maps let any of the keys be in it.
    fn may_be_in(&self, key: &UniqueKey, segment: &Segment) -> Result<bool> {
        let zones = self.zones.get_or_init(|| self.columns.iter().map(|c| summarize(c, 0).zone).collect());
        for (column, zone) in key.columns.iter().zip(zones) {
            let bound = |bound: &Option<Datum>| bound.clone().map(|value| (value, true));
            let range = Predicate::Range { low: bound(&zone.min), high: bound(&zone.max) };
            if segment.verdict(*column as usize, &range)? == Verdict::None {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Pairs of a sought row and a row of the index with the same key. `read` gives the key columns of rows of the index.
    fn matches(&self, index: &KeyIndex, read: &dyn Fn(&[u32]) -> Result<Vec<ArrayRef>>) -> Result<Vec<(usize, u32)>> {
        let mut candidates: Vec<(usize, u32)> = Vec::new();
        for (sought, hash) in self.hashes.iter().enumerate() {
            candidates.extend(index.rows(*hash).iter().map(|row| (sought, *row)));
        }
        candidates.retain(|(sought, _)| has_key(&self.columns, *sought));
        if candidates.is_empty() {
            return Ok(candidates);
        }
        let rows: Vec<u32> = candidates.iter().map(|(_, row)| *row).collect();
        let (converter, keys) = self.encoded()?;
        let there = converter.convert_columns(&read(&rows)?)?;
        let mut candidate = 0..;
        candidates.retain(|(sought, _)| candidate.next().is_some_and(|i| there.row(i) == keys.row(*sought)));
        Ok(candidates)
    }
}

/// Rows of some columns of a segment, in any order: block by block, as blocks are what can be decoded alone.
pub(crate) fn read_rows(segment: &Segment, columns: &[u32], rows: &[u32]) -> Result<Vec<ArrayRef>> {
    segment.file().begin_lookup();
    // They are read in ascending order, then put in theirs.
    let mut ascending: Vec<u32> = rows.to_vec();
    ascending.sort_unstable();
    ascending.dedup();
    let places: UInt32Array = rows.iter().map(|row| ascending.partition_point(|r| r < row) as u32).collect::<Vec<_>>().into();
    let block = |row: &u32| *row as usize / BLOCK_ROWS;
    let read = |column: &u32| {
        let mut parts: Vec<ArrayRef> = Vec::new();
        for rows in ascending.chunk_by(|a, b| block(a) == block(b)) {
            let first = block(&rows[0]) * BLOCK_ROWS;
            let count = BLOCK_ROWS.min(segment.rows() - first);
            let selection: Vec<u32> = rows.iter().map(|row| row - first as u32).collect();
            parts.push(segment.values(*column as usize, first, count, Some(&selection))?);
        }
        let values = concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?;
        Ok(take(&values, &places, None)?)
    };
    columns.iter().map(read).collect()
}
