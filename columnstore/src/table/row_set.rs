//! Sets of row addresses as compressed bitmaps, and their deletion from a partition.
//!
//! The addresses of a segment are consecutive and aligned, so a set splits into one bitmap per segment without visiting its rows.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use roaring::{RoaringBitmap, RoaringTreemap};

use super::Partition;
use super::address::{RowLocation, address_in_partition, partition_of_address};
use crate::{Error, MAX_SEGMENT_ROWS, Result};

/// The bits of an address that select a row within a segment.
const ROW_MASK: u32 = MAX_SEGMENT_ROWS as u32 - 1;
/// Up to this many rows are cheaper to copy one by one than by container.
const FEW_ROWS: u64 = 64;
/// Fewer consecutive rows are added one by one.
const MIN_RANGE_ROWS: usize = 16;

/// A set of row addresses. It takes about one bit per row of the segments that it touches at most, and a few bytes per range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RowSet(pub(crate) RoaringTreemap);

impl RowSet {
    /// The addresses `first + i` for each set bit `i` of a mask.
    #[must_use]
    pub fn of_mask(first: u64, mask: &[u64]) -> RowSet {
        let ones: u64 = mask.iter().map(|word| u64::from(word.count_ones())).sum();
        let crosses = (first + mask.len() as u64 * 64) >> 32 != first >> 32;
        if ones <= FEW_ROWS || crosses || !first.is_multiple_of(8) {
            let words = (first..).step_by(64).zip(mask).filter(|(_, word)| **word != 0);
            return words
                .flat_map(|(at, word)| (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| at + bit))
                .collect();
        }
        let bytes: Vec<[u8; 8]> = mask.iter().map(|word| word.to_le_bytes()).collect();
        let mut rows = RoaringBitmap::from_lsb0_bytes(first as u32, bytes.as_flattened());
        rows.optimize();
        RowSet(RoaringTreemap::from_bitmaps([((first >> 32) as u32, rows)]))
    }

    /// The number of rows.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.len()
    }

    /// Whether there are no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a row is in the set.
    #[must_use]
    pub fn contains(&self, address: u64) -> bool {
        self.0.contains(address)
    }

    /// Adds the rows of another set.
    pub fn add(&mut self, other: &RowSet) {
        self.0 |= &other.0;
    }

    /// Adds addresses. Consecutive ones, as a scan yields them, are added as ranges.
    #[doc(hidden)]
    pub fn add_all(&mut self, addresses: &[u64]) {
        for run in addresses.chunk_by(|a, b| a.wrapping_add(1) == *b) {
            if run.len() >= MIN_RANGE_ROWS {
                self.0.insert_range(run[0]..=run[run.len() - 1]);
            } else {
                self.0.extend(run);
            }
        }
    }

    /// The rows that are not in another set.
    #[doc(hidden)]
    #[must_use]
    pub fn without(&self, other: &RowSet) -> RowSet {
        RowSet(&self.0 - &other.0)
    }

    /// The fewest ranges that contain these rows and none of a disjoint set.
    #[doc(hidden)]
    #[must_use]
    pub fn ranges_between(&self, others: &RowSet) -> Vec<RangeInclusive<u64>> {
        let (mut ranges, mut covered) = (vec![], 0);
        while let Some(first) = self.0.select(covered) {
            covered = others.0.select(others.0.rank(first)).map_or(self.len(), |next| self.0.rank(next));
            ranges.extend(self.0.select(covered - 1).map(|last| first..=last));
        }
        ranges
    }

    /// Stores ranges of rows in their smallest form.
    pub fn compress(&mut self) {
        self.0.optimize();
    }

    /// The addresses in ascending order, at most `rows` at a time.
    pub fn chunks(&self, rows: usize) -> impl Iterator<Item = Vec<u64>> {
        let mut addresses = self.0.iter();
        std::iter::from_fn(move || Some(addresses.by_ref().take(rows).collect::<Vec<_>>()).filter(|chunk| !chunk.is_empty()))
    }

    /// Splits the set into pieces of at most `rows` rows.
    pub fn pieces(&self, rows: u64) -> impl Iterator<Item = RowSet> {
        (0..).map_while(move |piece| {
            let mut rest = self.0.clone();
            rest.remove_range(..self.0.select(piece * rows)?);
            if let Some(end) = rest.select(rows) {
                rest.remove_range(end..);
            }
            Some(RowSet(rest))
        })
    }

    /// The rows of each partition, by its ordinal.
    #[must_use]
    pub fn by_partition(&self) -> Vec<(u32, RowSet)> {
        let bitmaps = Vec::from_iter(self.0.bitmaps().filter(|(_, rows)| !rows.is_empty()));
        let ordinal = |high: u32| partition_of_address(u64::from(high) << 32);
        let set = |own: &[(u32, &RoaringBitmap)]| {
            RowSet(RoaringTreemap::from_bitmaps(own.iter().map(|&(high, rows)| (high, rows.clone()))))
        };
        bitmaps.chunk_by(|a, b| ordinal(a.0) == ordinal(b.0)).map(|own| (ordinal(own[0].0), set(own))).collect()
    }

    /// [`address_in_partition`] for a set whose rows are all in one partition.
    #[must_use]
    pub fn in_partition(&self, ordinal: u32) -> RowSet {
        let moved = |high: u32| (address_in_partition(u64::from(high) << 32, ordinal) >> 32) as u32;
        RowSet(RoaringTreemap::from_bitmaps(self.0.bitmaps().map(|(high, rows)| (moved(high), rows.clone()))))
    }

    /// The set in Roaring's portable 64-bit format.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.0.serialized_size());
        // Writing to memory does not fail.
        let _ = self.0.serialize_into(&mut bytes);
        bytes
    }

    /// The inverse of [`RowSet::to_bytes`].
    ///
    /// # Errors
    /// [`Error::Invalid`] if the bytes are malformed.
    pub fn from_bytes(bytes: &[u8]) -> Result<RowSet> {
        RoaringTreemap::deserialize_from(bytes)
            .map(RowSet)
            .map_err(|error| Error::Invalid(format!("invalid row bitmap: {error}")))
    }
}

impl FromIterator<u64> for RowSet {
    fn from_iter<I: IntoIterator<Item = u64>>(addresses: I) -> RowSet {
        RowSet(addresses.into_iter().collect())
    }
}

impl Extend<u64> for RowSet {
    fn extend<I: IntoIterator<Item = u64>>(&mut self, addresses: I) {
        self.0.extend(addresses);
    }
}

/// The addresses that the rows of a segment can have.
pub(crate) fn segment_addresses(id: u64, ordinal: u32) -> Range<u64> {
    let first = RowLocation::Segment { id, row: 0 }.address(ordinal);
    first..first + MAX_SEGMENT_ROWS as u64
}

/// Splits addresses into groups the size of a segment: the location where each begins, and its rows counted from there.
fn by_segment(addresses: &RoaringTreemap) -> impl Iterator<Item = (RowLocation, RoaringBitmap)> {
    addresses.bitmaps().flat_map(|(high, all)| {
        let next = move |row: &u32| all.range((row | ROW_MASK).checked_add(1)?..).next();
        std::iter::successors(all.min(), next).map(move |row| {
            let range = row & !ROW_MASK..=row | ROW_MASK;
            let first = RowLocation::of(u64::from(high) << 32 | u64::from(*range.start())).1;
            let many = (all.range_cardinality(range.clone()) > FEW_ROWS).then(|| {
                let mut window = RoaringBitmap::new();
                window.insert_range(range.clone());
                masked(&(all & &window))
            });
            (first, many.flatten().unwrap_or_else(|| all.range(range).map(|row| row & ROW_MASK).collect()))
        })
    })
}

/// Applies [`ROW_MASK`] to the addresses of one segment. Only the keys of the containers change, and the library exposes those
/// only in the header of the portable format (<https://github.com/RoaringBitmap/RoaringFormatSpec>).
fn masked(rows: &RoaringBitmap) -> Option<RoaringBitmap> {
    const COOKIE_WITH_RUNS: usize = 12347;
    let mut bytes = Vec::with_capacity(rows.serialized_size());
    rows.serialize_into(&mut bytes).ok()?;
    let word = |at: usize| usize::from(u16::from_le_bytes([bytes[at], bytes[at + 1]]));
    let (containers, keys) =
        if word(0) == COOKIE_WITH_RUNS { (word(2) + 1, 4 + (word(2) + 1).div_ceil(8)) } else { (word(4), 8) };
    for at in (keys..).step_by(4).take(containers) {
        bytes[at] &= (ROW_MASK >> 16) as u8;
        bytes[at + 1] = 0;
    }
    RoaringBitmap::deserialize_from(&bytes[..]).ok()
}

impl Partition {
    /// Whether all of these rows are here and not deleted.
    pub(crate) fn are_live(&self, addresses: &RoaringTreemap) -> bool {
        by_segment(addresses).all(|(first, rows)| self.group_is_live(first, &rows))
    }

    fn group_is_live(&self, first: RowLocation, rows: &RoaringBitmap) -> bool {
        match first {
            RowLocation::Memory(first) => rows.iter().all(|row| self.is_live(RowLocation::Memory(first + u64::from(row)))),
            RowLocation::Segment { id, .. } => self.segments.iter().find(|s| s.segment.id() == id).is_some_and(|stored| {
                rows.max().is_none_or(|last| (last as usize) < stored.segment.rows())
                    && stored.deleted.as_ref().is_none_or(|deleted| {
                        if rows.len() > FEW_ROWS {
                            deleted.intersection_len(rows) == 0
                        } else {
                            !rows.iter().any(|row| deleted.contains(row))
                        }
                    })
            }),
        }
    }

    /// Deletes rows. Fails, after deleting some, if one is not live.
    pub(crate) fn delete(&mut self, addresses: &RoaringTreemap) -> Result<()> {
        for (first, rows) in by_segment(addresses) {
            if !self.group_is_live(first, &rows) {
                return Err(Error::Invalid("cannot delete a row that does not exist".into()));
            }
            match first {
                RowLocation::Memory(first) => {
                    let memory = if first >= super::OWN_ROWS { &mut self.own } else { &mut self.memory };
                    memory.delete(rows.iter().map(|row| first + u64::from(row)));
                }
                RowLocation::Segment { id, .. } => {
                    let Some(stored) = self.segments.iter_mut().find(|s| s.segment.id() == id) else { continue };
                    let deleted = Arc::make_mut(stored.deleted.get_or_insert_default());
                    if rows.len() > FEW_ROWS {
                        *deleted |= &rows;
                        deleted.optimize();
                    } else {
                        // A union would rebuild each container that it touches.
                        deleted.extend(&rows);
                    }
                }
            }
        }
        Ok(())
    }
}
