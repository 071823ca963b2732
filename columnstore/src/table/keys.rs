//! Unique key lookup in the indexes of segments and of runs in memory.
//!
//! Zone maps of segments are checked first, so that ascending keys never need the index of an old segment. Keys are probed in the order of
//! the index, so a large batch reads it sequentially.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, UInt32Array};
use arrow::compute::take;
use arrow::row::{RowConverter, SortField};
use stoa_error::internal::{Place, Problem};

use super::address::RowLocation;
use super::sorted_keys::SortedKeys;
use super::{Partition, Stored};
use crate::definition::{TableDef, UniqueKey};
use crate::index::key_index::{has_key, spread};
use crate::index::pages::Damaged;
use crate::index::segment_index::{IndexKind, SegmentIndex};
use crate::index::summary::summarize;
use crate::index::zone::Verdict;
use crate::predicate::Predicate;
use crate::segment::Segment;
use crate::values::sharding::shard_hashes;
use crate::{BLOCK_ROWS, Datum, Result};

/// Keys of rows that are looked for: hashes to find them, bounds to leave segments out. Few
/// need more than the hashes.
pub(crate) struct SoughtKeys {
    values: Vec<ArrayRef>,
    /// Their [`TableDef::comparison_keys`].
    columns: Vec<ArrayRef>,
    hashes: Vec<u64>,
    /// The least and the greatest value of each column.
    ranges: OnceCell<Vec<Predicate>>,
    /// The [`spread`] hash and the row of each key without a NULL, ascending.
    by_hash: OnceCell<Vec<(u64, u32)>>,
    /// The keys in their own order, for segments that are sorted by them.
    by_value: OnceCell<Option<SortedKeys>>,
}

impl SoughtKeys {
    /// The keys that rows of a table have for one of its unique keys.
    pub(crate) fn new(def: &TableDef, key: &UniqueKey, rows: &[ArrayRef]) -> SoughtKeys {
        SoughtKeys::of_key(def, &key.columns, key.columns.iter().map(|c| Arc::clone(&rows[*c as usize])).collect())
    }

    /// The keys that these columns are.
    pub(crate) fn of_key(def: &TableDef, key: &[u32], values: Vec<ArrayRef>) -> SoughtKeys {
        let columns = def.comparison_keys(key, values.clone());
        let (ranges, by_hash, by_value) = Default::default();
        SoughtKeys { hashes: shard_hashes(&columns), values, columns, ranges, by_hash, by_value }
    }

    fn by_hash(&self) -> &[(u64, u32)] {
        self.by_hash.get_or_init(|| {
            let complete = self.columns.iter().all(|column| column.null_count() == 0);
            let pairs = self.hashes.iter().map(|hash| spread(*hash)).zip(0u32..);
            let mut pairs = Vec::from_iter(pairs.filter(|(_, row)| complete || has_key(&self.columns, *row as usize)));
            pairs.sort_unstable();
            pairs
        })
    }

    fn converter(&self) -> Result<RowConverter> {
        Ok(RowConverter::new(self.columns.iter().map(|c| SortField::new(c.data_type().clone())).collect())?)
    }

    /// A key as text, for messages.
    pub(crate) fn text(&self, row: usize) -> String {
        format!("({})", self.value_list(row))
    }

    /// The error of a row whose key another row has.
    pub(crate) fn duplicate(&self, row: usize, key: &str, place: Place<'_>) -> crate::Error {
        crate::Error::DuplicateKey(place.message(Problem::DuplicateKey { key, values: &self.value_list(row) }))
    }

    fn value_list(&self, row: usize) -> String {
        let value = |c: &ArrayRef| arrow::util::display::array_value_to_string(c, row).unwrap_or_default();
        self.values.iter().map(value).collect::<Vec<_>>().join(", ")
    }

    /// A row whose key another row before it has, and that one.
    pub(crate) fn repeated(&self) -> Result<Option<(usize, usize)>> {
        if self.hashes.len() < 2 {
            return Ok(None);
        }
        let groups = self.by_hash().chunk_by(|a, b| a.0 == b.0).filter(|same| same.len() > 1);
        let rows: Vec<u32> = groups.flatten().map(|(_, row)| *row).collect();
        if rows.is_empty() {
            return Ok(None);
        }
        let keys = self.converter()?.convert_columns(&taken(&self.columns, rows.clone())?)?;
        // Equal keys come in the order of their rows.
        let mut firsts = HashMap::new();
        let pairs = keys.iter().zip(rows).map(|(key, row)| (row as usize, *firsts.entry(key).or_insert(row) as usize));
        Ok(pairs.filter(|(row, first)| row != first).min())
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
        let (key_columns, mut found) = (Vec::from_iter(def.key_columns(&key.columns)), Vec::new());
        let seen = earlier.map_or(0, |earlier| earlier.memory.next());
        for (memory, seen) in [(&partition.memory, seen), (&partition.own, 0)] {
            for run in memory.runs().iter().filter(|run| run.end() > seen) {
                let read = |rows: &[u32]| {
                    let rows = UInt32Array::from(rows.to_vec());
                    let values =
                        key.columns.iter().map(|c| Ok(take(&run.columns[*c as usize], &rows, None)?)).collect::<Result<_>>()?;
                    Ok(def.comparison_keys(&key.columns, values))
                };
                let (index, number_of) = (run.index(&key_columns), |row: u32| run.first + u64::from(row));
                let mut candidates = Vec::new();
                for &(_, sought) in self.by_hash() {
                    let live = index.rows(self.hashes[sought as usize]).iter().filter(|row| memory.is_live(number_of(**row)));
                    candidates.extend(live.map(|row| (sought, *row)));
                }
                self.retain_equal(&mut candidates, &read)?;
                found.extend(candidates.into_iter().map(|(sought, row)| (sought as usize, RowLocation::Memory(number_of(row)))));
            }
        }
        for stored in segments_since(earlier, partition) {
            let (id, rows) = (stored.segment.id(), self.find_in_segment(def, key, stored)?);
            found.extend(rows.into_iter().map(|(sought, row)| (sought as usize, RowLocation::Segment { id, row })));
        }
        found.sort_unstable_by_key(|(row, _)| *row);
        Ok(found)
    }

    /// Pairs of a sought row and the live row of a segment that has its key.
    fn find_in_segment(&self, def: &TableDef, key: &UniqueKey, stored: &Stored) -> Result<Vec<(u32, u32)>> {
        let segment = &stored.segment;
        if !self.may_be_in(def, key, segment)? {
            return Ok(vec![]);
        }
        let in_sorted = segment.sorted_key_index(&key.columns).and_then(|mut index| {
            self.by_value.get_or_init(|| SortedKeys::of(&self.columns)).as_ref()?.find(segment, &key.columns, &mut index)
        });
        if let Some(mut found) = in_sorted {
            found.retain(|(_, row)| !stored.is_deleted(*row));
            return Ok(found);
        }
        let mut candidates = segment.with_index(IndexKind::Equality, &key.columns, |index| match index {
            SegmentIndex::Hash(index) => index.probe(self.by_hash(), usize::MAX),
            SegmentIndex::Ordered(_) => Err(Damaged),
        })?;
        candidates.retain(|(_, row)| !stored.is_deleted(*row));
        self.retain_equal(&mut candidates, &|rows| {
            Ok(def.comparison_keys(&key.columns, read_rows(segment, &key.columns, rows)?))
        })?;
        Ok(candidates)
    }

    /// Whether the segment's zone maps let any of the keys be in it.
    fn may_be_in(&self, def: &TableDef, key: &UniqueKey, segment: &Segment) -> Result<bool> {
        let range = |column: &ArrayRef| {
            let (zone, bound) = (summarize(column, 0).zone, |value: Datum| (value, true));
            Predicate::Range { low: zone.min.map(bound), high: zone.max.map(bound) }
        };
        for (column, range) in
            def.key_columns(&key.columns).zip(self.ranges.get_or_init(|| self.columns.iter().map(range).collect()))
        {
            // Zone maps are in byte order.
            if column.collation.is_none()
                && column.prefix.is_none()
                && segment.verdict(column.ordinal as usize, range)? == Verdict::None
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Keeps the pairs of a sought row and a candidate whose keys are equal. `read` gives the key columns of candidates.
    fn retain_equal(&self, pairs: &mut Vec<(u32, u32)>, read: &dyn Fn(&[u32]) -> Result<Vec<ArrayRef>>) -> Result<()> {
        if pairs.is_empty() {
            return Ok(());
        }
        pairs.sort_unstable_by_key(|(_, row)| *row);
        let (sought, rows): (Vec<u32>, Vec<u32>) = pairs.iter().copied().unzip();
        let converter = self.converter()?;
        let (sought, there) =
            (converter.convert_columns(&taken(&self.columns, sought)?)?, converter.convert_columns(&read(&rows)?)?);
        let mut equal = sought.iter().zip(&there).map(|(a, b)| a == b);
        pairs.retain(|_| equal.next() == Some(true));
        Ok(())
    }
}

fn taken(columns: &[ArrayRef], rows: Vec<u32>) -> Result<Vec<ArrayRef>> {
    let rows = UInt32Array::from(rows);
    columns.iter().map(|column| Ok(take(column, &rows, None)?)).collect()
}

/// The segments that an earlier state of a partition did not have.
fn segments_since<'p>(earlier: Option<&Partition>, partition: &'p Partition) -> impl Iterator<Item = &'p Stored> + use<'p> {
    let known = earlier.map_or(&[][..], |earlier| &earlier.segments);
    let same = known.iter().zip(&partition.segments).take_while(|(a, b)| a.segment.id() == b.segment.id()).count();
    let shifted: BTreeSet<u64> = known[same..].iter().map(|stored| stored.segment.id()).collect();
    partition.segments[same..].iter().filter(move |stored| !shifted.contains(&stored.segment.id()))
}

/// Rows of some columns of a segment, in any order; ascending is fastest.
pub(crate) fn read_rows(segment: &Segment, columns: &[u32], rows: &[u32]) -> Result<Vec<ArrayRef>> {
    if !rows.is_sorted_by(|a, b| a < b) {
        let mut ascending = rows.to_vec();
        ascending.sort_unstable();
        ascending.dedup();
        let places = rows.iter().map(|row| ascending.partition_point(|other| other < row) as u32).collect();
        return taken(&read_rows(segment, columns, &ascending)?, places);
    }
    let _ = segment.begin_lookup();
    if let [row] = rows
        && columns.iter().all(|column| segment.is_scalar(*column as usize))
    {
        return columns.iter().map(|column| segment.value_array(*column as usize, *row as usize)).collect();
    }
    let first = rows.first().map_or(0, |row| *row as usize / BLOCK_ROWS * BLOCK_ROWS);
    let end = rows.last().map_or(0, |row| (*row as usize + 1).next_multiple_of(BLOCK_ROWS).min(segment.rows()));
    let selection: Vec<u32> = rows.iter().map(|row| row - first as u32).collect();
    columns.iter().map(|column| segment.values(*column as usize, first, end.saturating_sub(first), Some(&selection))).collect()
}
