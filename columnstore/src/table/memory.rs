//! The in-memory part of a partition (memtable): committed rows that are not in a segment yet, in columns.
//!
//! Every commit adds a run. As soon as four runs are of like size they are joined, unless that makes too many rows: there are three at
//! most for every base-four digit of the number of rows, but for large ones, and a row is copied as often as that has digits. This is
//! the logarithmic method of Bentley and Saxe, with the tiers of log-structured merge trees. Scans read a run as a segment
//! with a bitmap of deleted rows. Rows have numbers, which their run's place gives: a deleted row stays until the flusher takes its
//! neighbours.

use std::ops::RangeBounds;
use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, BooleanArray};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter;
use roaring::{RoaringBitmap, RoaringTreemap};
use stoa_types::KeyColumn;

use super::base_row::{BaseRow, BaseRows};
use crate::Result;
use crate::definition::TableDef;
use crate::index::key_index::KeyIndex;
use crate::segment::{IndexedRows, Segment};
use crate::values::sizes::{self, row_bytes};

/// Runs are not joined beyond this many rows.
const JOINED_ROWS: usize = 1 << 17;
/// Nor beyond this many bytes.
const JOINED_BYTES: usize = 1 << 28;
/// So many runs of a tier are joined.
const FANOUT: usize = 4;
/// The same for the shortest runs of a transaction. Its commit joins them anyway, and mostly comes first.
const OWN_FANOUT: usize = 16;
/// Fewer deleted rows cost a scan too little to justify an early flush.
const FEW_DELETED: u64 = 4096;

/// The rows of a partition that are in memory: immutable; a commit makes new ones that share the runs.
#[derive(Clone, Default)]
pub(crate) struct MemoryRows {
    /// The number of the first row; earlier ones are in segments.
    first: u64,
    /// Each write copies its partition, and most leave these lists as they are.
    runs: Arc<Vec<Arc<Run>>>,
    /// The deleted rows of each run, by their position in it.
    deleted: Arc<Vec<Option<Arc<RoaringBitmap>>>>,
    /// The live rows and the bytes of all runs, which each commit asks for several times.
    rows: u64,
    bytes: usize,
}

/// Consecutive rows.
pub(crate) struct Run {
    /// The number of its first row.
    pub(crate) first: u64,
    pub(crate) rows: usize,
    pub(crate) columns: Arc<[ArrayRef]>,
    /// Bytes in memory, which other runs may share. Only committed runs are measured.
    bytes: usize,
    /// Bytes of its values.
    size: usize,
    bases: BaseRows,
    segment: OnceLock<Arc<Segment>>,
    indexed: Arc<IndexedRows>,
}

impl Run {
    fn new(first: u64, columns: Arc<[ArrayRef]>, bases: BaseRows) -> Run {
        let rows = columns.first().map_or(0, Array::len);
        let bytes = if first < super::OWN_ROWS { columns.iter().map(Array::get_array_memory_size).sum() } else { 0 };
        let size = row_bytes(&columns, None);
        let indexed = Arc::new(IndexedRows::new(Arc::clone(&columns)));
        Run { first, rows, columns, bytes, size, bases, segment: OnceLock::new(), indexed }
    }

    /// The run as a segment.
    pub(crate) fn segment(&self, def: &Arc<TableDef>) -> &Arc<Segment> {
        self.segment.get_or_init(|| Arc::new(Segment::in_memory(def, &self.indexed)))
    }

    /// The index of a key.
    pub(crate) fn index(&self, key: &[KeyColumn]) -> &KeyIndex {
        self.indexed.index(key.iter().copied())
    }

    /// Runs that follow each other as one, with the indexes that the first one has.
    fn joined(runs: &[Arc<Run>]) -> Result<Run> {
        let Some(oldest) = runs.first() else { return Ok(Run::new(0, Arc::new([]), vec![])) };
        let column = |i: usize| join(&runs.iter().map(|run| run.columns[i].as_ref()).collect::<Vec<_>>());
        let columns = (0..oldest.columns.len()).map(column).collect::<Result<Vec<_>>>()?;
        let joined = Run::new(oldest.first, columns.into(), runs.iter().flat_map(|run| &run.bases).cloned().collect());
        for key in oldest.indexed.keys() {
            let units: Vec<_> =
                runs.iter().map(|run| ((run.first - oldest.first) as u32, run.indexed.index(key.iter().copied()))).collect();
            joined.indexed.index_or(key.iter().copied(), || KeyIndex::joined(&units));
        }
        Ok(joined)
    }

    /// Runs of one tier are of like size.
    fn tier(&self) -> u32 {
        self.rows.checked_ilog(FANOUT).unwrap_or(0)
    }

    /// The number of the row behind it.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.rows as u64
    }
}

impl MemoryRows {
    /// Empty; the next row has this number.
    pub(crate) fn starting_at(first: u64) -> MemoryRows {
        MemoryRows { first, ..MemoryRows::default() }
    }

    /// The number of the first row.
    pub(crate) fn first(&self) -> u64 {
        self.first
    }

    /// The number of the next row.
    pub(crate) fn next(&self) -> u64 {
        self.runs.last().map_or(self.first, |run| run.end())
    }

    /// Rows that are not deleted.
    pub(crate) fn rows(&self) -> u64 {
        self.rows
    }

    /// Whether it holds enough rows for a flush. Deleted rows count, and bring the flush forward if they are the majority.
    pub(crate) fn is_flush_due(&self, flush_rows: usize) -> bool {
        let (held, live, limit) = (self.next() - self.first, self.rows(), flush_rows as u64);
        held >= limit || held - live > live.max(limit / 4).max(FEW_DELETED)
    }

    /// Bytes of the columns, if the rows are committed.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn runs(&self) -> &[Arc<Run>] {
        &self.runs
    }

    /// The runs that have a live row, each with its deleted rows.
    pub(crate) fn live_runs(&self) -> impl Iterator<Item = (&Run, Option<&Arc<RoaringBitmap>>)> {
        let live = self
            .runs
            .iter()
            .zip(&*self.deleted)
            .filter(|(run, deleted)| deleted.as_ref().is_none_or(|rows| rows.len() < run.rows as u64));
        live.map(|(run, deleted)| (&**run, deleted.as_ref()))
    }

    /// The numbers of all deleted rows.
    pub(crate) fn deleted(&self) -> RoaringTreemap {
        self.deleted_from(0).collect()
    }

    /// The numbers of the deleted rows from a run on, ascending.
    fn deleted_from(&self, run: usize) -> impl Iterator<Item = u64> {
        let runs = self.runs.iter().zip(&*self.deleted).skip(run);
        runs.flat_map(|(run, deleted)| deleted.iter().flat_map(|rows| rows.iter()).map(move |row| run.first + u64::from(row)))
    }

    /// The run of a row, and its position there.
    fn locate(&self, number: u64) -> Option<(usize, u32)> {
        let at = self.runs.partition_point(|run| run.end() <= number);
        Some((at, number.checked_sub(self.runs.get(at)?.first)? as u32))
    }

    /// Whether a row is here and not deleted.
    pub(crate) fn is_live(&self, number: u64) -> bool {
        self.locate(number).is_some_and(|(at, row)| self.deleted[at].as_ref().is_none_or(|rows| !rows.contains(row)))
    }

    /// The rows that have a base, deleted ones included, by number.
    pub(crate) fn bases(&self) -> impl Iterator<Item = &(u64, BaseRow)> {
        self.runs.iter().flat_map(|run| &run.bases)
    }

    /// The base of the row with a number.
    pub(crate) fn base(&self, number: u64) -> Option<&BaseRow> {
        let bases = &self.runs[self.locate(number)?.0].bases;
        Some(&bases[bases.binary_search_by_key(&number, |(number, _)| *number).ok()?].1)
    }

    /// The deleted rows of one of its runs, by their position in it.
    pub(crate) fn deleted_of(&self, run: &Run) -> Option<Arc<RoaringBitmap>> {
        self.deleted[self.locate(run.first)?.0].clone()
    }

    /// The deleted rows of `runs[from..]` that are in a run which replaces some of them.
    fn deleted_within(&self, from: usize, run: &Run) -> Option<Arc<RoaringBitmap>> {
        let numbers = self.deleted_from(from).filter(|number| (run.first..run.end()).contains(number));
        let rows: RoaringBitmap = numbers.map(|number| (number - run.first) as u32).collect();
        (!rows.is_empty()).then(|| Arc::new(rows))
    }

    /// Adds rows at the end.
    pub(crate) fn push(&mut self, columns: Arc<[ArrayRef]>) -> Result<()> {
        self.push_versions(columns, vec![])
    }

    /// The same with the bases of some of them, by position.
    pub(crate) fn push_versions(&mut self, columns: Arc<[ArrayRef]>, mut bases: BaseRows) -> Result<()> {
        bases.iter_mut().for_each(|(position, _)| *position += self.next());
        let run = Run::new(self.next(), columns, bases);
        if run.rows == 0 {
            return Ok(());
        }
        self.replace(self.runs.len().., Some((run, None)));
        while let Some(from) = self.joinable() {
            let joined = Run::joined(&self.runs[from..])?;
            let deleted = self.deleted_within(from, &joined);
            self.replace(from.., Some((joined, deleted)));
        }
        Ok(())
    }

    /// Replaces some runs by another with its deleted rows, or by none.
    fn replace(&mut self, range: impl RangeBounds<usize> + Clone, new: Option<(Run, Option<Arc<RoaringBitmap>>)>) {
        let live = |run: &Run, deleted: Option<&Arc<RoaringBitmap>>| run.rows as u64 - deleted.map_or(0, |rows| rows.len());
        if let Some((run, deleted)) = &new {
            self.rows += live(run, deleted.as_ref());
            self.bytes += run.bytes;
        }
        let (run, deleted) = new.unzip();
        let old = Arc::make_mut(&mut self.runs).splice(range.clone(), run.map(Arc::new));
        for (run, deleted) in old.zip(Arc::make_mut(&mut self.deleted).splice(range, deleted)) {
            self.rows -= live(&run, deleted.as_ref());
            self.bytes -= run.bytes;
        }
    }

    /// The runs from this one on are to be joined: they are of the last one's tier, or of lower ones, and enough.
    fn joinable(&self) -> Option<usize> {
        let tier = self.runs.last()?.tier();
        let (mut rows, mut bytes) = (0, 0);
        let fits = |run: &&Arc<Run>| {
            (rows, bytes) = (rows + run.rows, bytes + run.size);
            run.tier() <= tier && rows <= JOINED_ROWS && bytes <= JOINED_BYTES
        };
        let count = self.runs.iter().rev().take_while(fits).count();
        let from = self.runs.len() - count;
        let lower = self.runs[from..].iter().any(|run| run.tier() < tier);
        let enough = if tier == 0 && self.first >= super::OWN_ROWS { OWN_FANOUT } else { FANOUT };
        (count > 1 && (lower || count >= enough)).then_some(from)
    }

    /// The same rows with other columns, which `columns` gives.
    pub(crate) fn altered(&self, columns: impl Fn(&[ArrayRef]) -> Result<Vec<ArrayRef>>) -> Result<MemoryRows> {
        let altered = |run: &Arc<Run>| Ok(Arc::new(Run::new(run.first, columns(&run.columns)?.into(), run.bases.clone())));
        let runs = self.runs.iter().map(altered).collect::<Result<Vec<_>>>()?;
        Ok(MemoryRows { bytes: runs.iter().map(|run| run.bytes).sum(), runs: Arc::new(runs), ..self.clone() })
    }

    /// Deletes rows that are here.
    pub(crate) fn delete(&mut self, numbers: impl IntoIterator<Item = u64>) {
        for number in numbers {
            if let Some((at, row)) = self.locate(number) {
                let deleted = Arc::make_mut(&mut self.deleted)[at].get_or_insert_default();
                self.rows -= u64::from(Arc::make_mut(deleted).insert(row));
            }
        }
    }

    /// Removes the rows below `through`, which were flushed to segments.
    pub(crate) fn seal(&mut self, through: u64) {
        let through = through.clamp(self.first, self.next());
        let flushed = self.runs.partition_point(|run| run.end() <= through);
        self.replace(..flushed, None);
        self.first = through;
        if let Some(run) = self.runs.first().filter(|run| run.first < through) {
            let skip = (through - run.first) as usize;
            let bases = run.bases.iter().filter(|(number, _)| *number >= through).cloned().collect();
            let rest = Run::new(through, run.columns.iter().map(|c| c.slice(skip, run.rows - skip)).collect(), bases);
            let deleted = self.deleted_within(0, &rest);
            self.replace(..1, Some((rest, deleted)));
        }
    }

    /// The rows before `through` that are not deleted, as columns, and their numbers.
    pub(crate) fn live(&self, through: u64) -> Result<(Vec<ArrayRef>, Vec<u64>)> {
        let mut parts: Vec<Vec<ArrayRef>> = Vec::new();
        let mut numbers = Vec::new();
        for run in self.runs.iter().filter(|run| run.first < through) {
            let rows = run.rows.min((through - run.first) as usize);
            let mut columns: Vec<ArrayRef> =
                if rows == run.rows { run.columns.to_vec() } else { sizes::slices(&run.columns, &(0..rows)) };
            if let Some(deleted) = self.deleted_of(run) {
                let live = BooleanArray::from(BooleanBuffer::collect_bool(rows, |row| !deleted.contains(row as u32)));
                columns = columns.iter().map(|c| filter(c, &live)).collect::<std::result::Result<_, _>>()?;
                numbers.extend(live.values().set_indices().map(|row| run.first + row as u64));
            } else {
                numbers.extend((0..rows as u64).map(|row| run.first + row));
            }
            parts.push(columns);
        }
        if parts.len() == 1 {
            return Ok((parts.remove(0), numbers));
        }
        let count = parts.first().map_or(0, Vec::len);
        let column = |i: usize| sizes::joined(&parts.iter().map(|part| part[i].as_ref()).collect::<Vec<&dyn Array>>());
        Ok(((0..count).map(column).collect::<Result<_>>()?, numbers))
    }
}

/// Columns as one that shares nothing with them.
fn join(parts: &[&dyn Array]) -> Result<ArrayRef> {
    let joined = sizes::joined(parts)?;
    if joined.data_type().is_primitive() { Ok(joined) } else { crate::disk::mapped::compact_strings(&joined) }
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;
    use arrow::array::Int64Array;
    use arrow::datatypes::Int64Type;

    use super::*;

    fn rows(range: std::ops::Range<i64>) -> Arc<[ArrayRef]> {
        Arc::new([Arc::new(Int64Array::from_iter_values(range)) as ArrayRef])
    }

    #[test]
    fn runs_stay_few_and_rows_keep_their_numbers() {
        let mut memory = MemoryRows::starting_at(100);
        for i in 0..1000 {
            memory.push(rows(i..i + 1)).expect("pushed");
            assert!(memory.runs().len() <= 15, "{} runs of {} rows", memory.runs().len(), i + 1);
        }
        for number in [100, 611, 1099] {
            let run = memory.runs().iter().find(|run| (run.first..run.end()).contains(&number)).expect("is here");
            let row = (number - run.first) as usize;
            assert_eq!(run.columns[0].as_primitive::<Int64Type>().value(row), number as i64 - 100);
        }
        assert!(!memory.is_live(99) && memory.is_live(1099) && !memory.is_live(1100));
    }

    #[test]
    fn deleted_rows_survive_joins_and_count_towards_a_flush() {
        let mut memory = MemoryRows::default();
        memory.push(rows(0..1000)).expect("pushed");
        for rewrite in 1..=20 {
            memory.delete(memory.next() - 1000..memory.next());
            memory.push(rows(0..1000)).expect("pushed");
            assert!(memory.deleted().iter().eq(0..rewrite * 1000));
            assert_eq!((memory.is_flush_due(3000), memory.is_flush_due(1 << 16)), (rewrite >= 2, rewrite >= 17));
        }
    }

    #[test]
    fn deleted_rows_are_not_live_and_sealed_ones_are_gone() {
        let mut memory = MemoryRows::default();
        memory.push(rows(0..64)).expect("pushed");
        memory.push(rows(64..70)).expect("pushed");
        memory.delete([3, 63, 64, 69]);
        assert_eq!((memory.rows(), memory.is_live(63), memory.is_live(62)), (66, false, true));
        let of_runs: Vec<Vec<u32>> =
            memory.runs().iter().map(|run| memory.deleted_of(run).map_or(vec![], |d| d.iter().collect())).collect();
        assert_eq!(of_runs, [vec![3, 63], vec![0, 5]]);
        let (columns, numbers) = memory.live(65).expect("live");
        assert_eq!((columns[0].len(), numbers.len(), numbers[3]), (62, 62, 4));
        memory.seal(65);
        assert_eq!((memory.first(), memory.next(), memory.rows()), (65, 70, 4));
        assert!(memory.is_live(65) && !memory.is_live(69) && !memory.is_live(64));
        memory.push(rows(70..71)).expect("pushed");
        let (columns, numbers) = memory.live(u64::MAX).expect("live");
        assert_eq!(columns[0].as_primitive::<Int64Type>().values(), &[65, 66, 67, 68, 70]);
        assert_eq!(numbers, [65, 66, 67, 68, 70]);
    }
}
