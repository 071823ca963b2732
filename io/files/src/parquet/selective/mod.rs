//! Scans a row group with late materialization: each filter decodes its columns only for the rows that passed the filters before it,
//! and the other columns are decoded last. Pages without such rows are not decompressed.
//!
//! Flat columns in the plain and dictionary encodings are decoded here, and the others by the library. After anything unexpected in a
//! page, the library decodes the rest of the row group, and decides whether the page is damaged.

mod column;
mod pages;
mod plain;
mod rows;
mod step;
#[cfg(test)]
mod tests;
mod validity;
mod vectors;
mod windows;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use parquet::arrow::arrow_reader::{ParquetRecordBatchReader, RowSelection};
use parquet::arrow::{ProjectionMask, parquet_to_arrow_field_levels};
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};
use roaring::RoaringBitmap;
use stoa_kernels::mask;

use self::Stop::Declined;
use self::column::{ColumnReader, Vector};
use self::pages::Input;
use self::rows::Rows;
use self::step::Step;
use self::vectors::compact;
use super::chunks::Chunks;
use super::decoder::{BATCH_BYTES, OPERATOR_ROWS};
use super::{Decoder, File, Part, Projected};
use crate::{Error, Result};

/// Selective filters get batches up to so many times larger, which spreads the fixed cost of later operators.
const MAX_GROWTH: usize = 4;
/// Strings are copied out of their pages if at most one row in so many passes.
const COPY_RATIO: usize = 8;
const EXTRA_ROWS: &str = "the file is damaged: a row group has more rows than it declares";
const MISSING_ROWS: &str = "the file is damaged: a row group has fewer rows than it declares";

/// Why a batch was not decoded.
#[derive(Debug)]
enum Stop {
    /// A page is damaged or uses a feature that only the library has.
    Declined,
    /// A page ends after its row group. The library would stop at the end of the selection and not notice.
    ExtraRows,
    Io(std::io::Error),
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Failed(error)
    }
}

impl From<std::io::Error> for Stop {
    fn from(error: std::io::Error) -> Stop {
        if error.kind() == std::io::ErrorKind::UnexpectedEof { Declined } else { Stop::Io(error) }
    }
}

impl From<ArrowError> for Stop {
    fn from(_: ArrowError) -> Stop {
        Declined
    }
}

/// A part of a file that a query is reading.
pub(crate) struct Scanner {
    of: Arc<Projected>,
    group: usize,
    /// The position of the row group's first row in the file.
    first_row: u64,
    /// The rows that are left. No range is empty.
    ranges: VecDeque<Range<usize>>,
    input: Input,
    /// For each column of the table; `None`: it comes from the library.
    readers: Vec<Option<ColumnReader>>,
    library: Option<Decoder>,
    /// Rows of the library that are not used yet.
    pending: Option<RecordBatch>,
    steps: Vec<Step>,
    returned: usize,
    /// The size of the next batch, and its limit for wide rows.
    batch_rows: usize,
    max_rows: usize,
    schema: SchemaRef,
}

impl Scanner {
    pub fn new(of: &Arc<Projected>, part: &Part) -> Result<Scanner> {
        let (file, filters) = (&of.file, of.file.filters.rows.as_ref());
        let reader = |position| filters.and_then(|_| ColumnReader::new(of, part.group, position));
        let readers: Vec<_> = (0..of.columns.len()).map(reader).collect();
        let bytes = |position: usize| readers[position].as_ref().map_or(0.0, |reader| reader.bytes_per_row);
        let all = filters.into_iter().flat_map(|filters| &filters.all);
        let steps = all.map(|filter| Step::new(filter.clone(), filter.columns().iter().copied().map(bytes).sum())).collect();
        let row_bytes: f64 = (0..readers.len()).map(bytes).sum();
        let mut scanner = Scanner {
            of: of.clone(),
            group: part.group,
            first_row: file.rows_before(part.group),
            ranges: ranges(part),
            input: Input::new(file.bytes.clone()),
            returned: filters.map_or(readers.len(), |filters| filters.returned),
            readers,
            library: None,
            pending: None,
            steps,
            batch_rows: OPERATOR_ROWS,
            max_rows: (BATCH_BYTES / (row_bytes as usize).max(1)).max(1),
            schema: Arc::new(Schema::empty()),
        };
        scanner.open_library(part)?;
        Ok(scanner)
    }

    /// Whether any column of a row group is decoded without the library.
    pub fn has_column_reader(of: &Projected, group: usize) -> bool {
        of.file.filters.rows.is_some() && (0..of.columns.len()).any(|position| ColumnReader::new(of, group, position).is_some())
    }

    /// Takes over the read buffer and the decompressor of a scanner that has finished.
    pub fn reusing(mut self, finished: Option<Scanner>) -> Scanner {
        if let Some(finished) = finished {
            self.input = finished.input;
            self.input.file = self.of.file.bytes.clone();
        }
        self
    }

    /// The rows of the next batch that pass the filters, which may be none.
    pub fn next(&mut self) -> Result<Option<RecordBatch>> {
        let Some(range) = self.ranges.front().cloned() else {
            // The library reports pages with more rows than the footer declares.
            while self.library.as_mut().map_or(Ok(None), Decoder::next)?.is_some() {}
            return Ok(None);
        };
        match self.scan(range) {
            Ok(batch) => Ok(Some(batch)),
            Err(Stop::Failed(error)) => Err(error),
            Err(Stop::Io(error)) => Err(Error::file(&self.of.file.path)(error)),
            Err(Stop::ExtraRows) => Err(self.of.file.error(EXTRA_ROWS)),
            Err(Declined) if self.readers.iter().all(Option::is_none) => {
                Err(self.of.file.error("the file is damaged and cannot be decoded"))
            }
            Err(Declined) => {
                check_row_count(&self.of.file, self.of.file.metadata.metadata().row_group(self.group))?;
                self.readers.fill_with(|| None);
                let end = self.ranges.back().map_or(0, |range| range.end);
                let selection = RowSelection::from_consecutive_ranges(self.ranges.iter().cloned(), end);
                let (rows, rows_before) = (selection.row_count() as u64, self.ranges[0].start as u64);
                self.open_library(&Part { group: self.group, selection: Some(selection), rows, rows_before })?;
                self.next()
            }
        }
    }

    fn open_library(&mut self, part: &Part) -> Result<()> {
        let positions: Vec<usize> = (0..self.readers.len()).filter(|at| self.readers[*at].is_none()).collect();
        if !positions.is_empty() {
            (self.library, self.pending) = (Some(Decoder::for_operators(&self.of, part, &positions)?), None);
        }
        Ok(())
    }

    /// The library's columns for up to `rows` rows, and the number of rows.
    fn library_columns(&mut self, rows: usize) -> std::result::Result<(Vec<ArrayRef>, usize), Stop> {
        let Some(library) = &mut self.library else { return Ok((vec![], rows)) };
        let batch = match self.pending.take() {
            Some(batch) => batch,
            None => library.next_in_table_types()?.ok_or(Declined)?,
        };
        let rows = rows.min(batch.num_rows());
        self.pending = (rows < batch.num_rows()).then(|| batch.slice(rows, batch.num_rows() - rows));
        Ok((batch.columns().iter().map(|column| column.slice(0, rows)).collect(), rows))
    }

    /// Scans a batch from the start of the first range.
    fn scan(&mut self, range: Range<usize>) -> std::result::Result<RecordBatch, Stop> {
        let (decoded, count) = self.library_columns(range.len().min(self.batch_rows).min(self.max_rows))?;
        let mut decoded = decoded.into_iter().map(Vector::plain);
        let mut vectors: Vec<_> =
            self.readers.iter().map(|reader| if reader.is_none() { decoded.next() } else { None }).collect();
        let mut rows = Rows::all(range.start..range.start + count);
        self.filter(&mut vectors, &mut rows, range.len() / count.max(1))?;
        let mut columns = Vec::with_capacity(self.returned);
        for (position, vector) in vectors.iter_mut().enumerate().take(self.returned) {
            columns.push(if rows.len() == 0 {
                arrow::array::new_empty_array(&self.of.table.columns[position].ty)
            } else {
                decode(&mut self.readers[position], &mut self.input, &rows, vector)?.materialize().ok_or(Declined)?
            });
        }
        if rows.len() * COPY_RATIO <= count {
            columns.iter_mut().for_each(compact);
        }
        let batch = self.batch(columns, rows.len())?;
        self.batch_rows = OPERATOR_ROWS * (count / (2 * rows.len()).max(1)).clamp(1, MAX_GROWTH);
        self.ranges[0].start += count;
        if count == range.len() {
            self.ranges.pop_front();
        }
        Ok(batch)
    }

    /// Narrows `rows`, and the vectors that are still needed, to the rows that pass.
    fn filter(&mut self, vectors: &mut [Option<Vector>], rows: &mut Rows<'_>, batches: usize) -> std::result::Result<(), Stop> {
        self.steps.sort_by(|left, right| left.rank().total_cmp(&right.rank()));
        // Deleted rows go with the first filter that drops any, since columns decode fastest before there is a selection.
        let mut live = live_rows(&self.of.file.deleted, self.first_row.saturating_add(rows.range.start as u64), rows.len());
        let mut later = &mut self.steps[..];
        while rows.len() > 0
            && let Some(step) = later.split_off_first_mut()
        {
            if step.skips_batch() {
                continue;
            }
            for position in step.filter.columns() {
                decode(&mut self.readers[*position], &mut self.input, rows, &mut vectors[*position])?;
            }
            let Some(mut passing) = step.run(vectors, rows.len(), batches)? else { continue };
            passing.iter_mut().zip(live.take().unwrap_or_default()).for_each(|(passing, live)| *passing &= live);
            narrow(vectors, rows, passing, self.returned, later)?;
        }
        live.map_or(Ok(()), |live| narrow(vectors, rows, live, self.returned, &[]))
    }

    fn batch(&mut self, columns: Vec<ArrayRef>, rows: usize) -> std::result::Result<RecordBatch, ArrowError> {
        let types = || columns.iter().map(arrow::array::Array::data_type);
        if !self.schema.fields().iter().map(|field| field.data_type()).eq(types()) {
            let fields = self.of.table.columns.iter().zip(types()).map(|(column, ty)| Field::new(&column.name, ty.clone(), true));
            self.schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        }
        RecordBatch::try_new_with_options(self.schema.clone(), columns, &RecordBatchOptions::new().with_row_count(Some(rows)))
    }
}

/// A mask of the rows that are not deleted, among `count` from a position in the file on; `None`: all.
fn live_rows(deleted: &RoaringBitmap, first: u64, count: usize) -> Option<Vec<u64>> {
    let start = u32::try_from(first).ok().filter(|_| !deleted.is_empty())?;
    let mut rows = deleted.range(start..).map(|row| (row - start) as usize).take_while(|row| *row < count).peekable();
    rows.peek()?;
    let mut live = vec![u64::MAX; mask::words(count)];
    mask::clear_tail(&mut live, count);
    rows.for_each(|row| live[row / 64] &= !(1 << (row % 64)));
    Some(live)
}

/// Keeps the passing rows, also of the vectors that are returned or that `later` filters need.
fn narrow(
    vectors: &mut [Option<Vector>],
    rows: &mut Rows<'_>,
    passing: Vec<u64>,
    returned: usize,
    later: &[Step],
) -> std::result::Result<(), Stop> {
    let mut positions = vec![];
    mask::to_selection(&passing, &mut positions);
    for (position, vector) in vectors.iter_mut().enumerate() {
        if let Some(vector) = vector
            && (position < returned || later.iter().any(|step| step.filter.columns().contains(&position)))
        {
            vector.retain(&positions).ok_or(Declined)?;
        }
    }
    rows.retain(positions, passing);
    Ok(())
}

/// A chunk with one value for each row.
fn flat_chunk(group: &RowGroupMetaData) -> Option<&ColumnChunkMetaData> {
    group.columns().iter().find(|chunk| chunk.column_descr().max_rep_level() == 0)
}

/// Checks the row groups about which the footer contradicts itself. A scan such as `count(*)` would otherwise read no page.
pub(super) fn check_row_counts(file: &File) -> Result<()> {
    let about = file.metadata.metadata();
    let total = about.row_groups().iter().map(RowGroupMetaData::num_rows).fold(0, i64::saturating_add);
    for (at, group) in about.row_groups().iter().enumerate() {
        let disagrees = |chunk: &ColumnChunkMetaData| match chunk.column_descr().max_rep_level() {
            0 => chunk.num_values() != group.num_rows(),
            _ => chunk.num_values() < group.num_rows(),
        };
        // Some writers get only the redundant counts wrong, so the pages decide.
        if total != about.file_metadata().num_rows() || group.columns().iter().any(disagrees) {
            match count_rows(file, at).map_err(|error| file.error(&error.to_string()))? {
                Some(rows) if rows > group.num_rows() => return Err(file.error(EXTRA_ROWS)),
                Some(rows) if rows < group.num_rows() => return Err(file.error(MISSING_ROWS)),
                _ => {}
            }
        }
    }
    Ok(())
}

/// Counts the rows of a row group by decoding its smallest column, if it has one. Page headers do not have the row counts of lists.
fn count_rows(file: &File, group: usize) -> parquet::errors::Result<Option<i64>> {
    let (schema, chunks) = (file.metadata.parquet_schema(), file.metadata.metadata().row_group(group).columns());
    let smallest = chunks.iter().enumerate().min_by_key(|(_, chunk)| chunk.compressed_size());
    let Some((leaf, _)) = smallest else { return Ok(None) };
    let mask = ProjectionMask::roots(schema, [schema.get_column_root_idx(leaf)]);
    let levels = parquet_to_arrow_field_levels(schema, mask, Some(file.metadata.schema().fields()))?;
    // A NULL of a fixed-length type has its full length once decoded.
    let fixed: usize = chunks.iter().map(|chunk| usize::try_from(chunk.column_descr().type_length()).unwrap_or(0)).sum();
    let (batch_rows, mut rows) = ((BATCH_BYTES / fixed.max(1)).clamp(1, OPERATOR_ROWS), 0);
    for batch in ParquetRecordBatchReader::try_new_with_row_groups(&levels, &Chunks::new(file, group), batch_rows, None)? {
        rows += batch?.num_rows() as i64;
    }
    Ok(Some(rows))
}

/// Compares the declared rows of a row group with its page headers.
fn check_row_count(file: &File, group: &RowGroupMetaData) -> Result<()> {
    let Some(chunk) = flat_chunk(group) else { return Ok(()) };
    let (start, length) = chunk.byte_range();
    match Input::new(file.bytes.clone()).count_values(start..start + length).map_err(Error::file(&file.path))? as i64 {
        rows if rows > group.num_rows() => Err(file.error(EXTRA_ROWS)),
        rows if rows == chunk.num_values() && (1..group.num_rows()).contains(&rows) => Err(file.error(MISSING_ROWS)),
        _ => Ok(()),
    }
}

/// Decodes a column on its first use in a batch.
fn decode<'a>(
    reader: &mut Option<ColumnReader>,
    input: &mut Input,
    rows: &Rows<'_>,
    vector: &'a mut Option<Vector>,
) -> std::result::Result<&'a mut Vector, Stop> {
    match vector {
        Some(vector) => Ok(vector),
        empty => Ok(empty.insert(reader.as_mut().ok_or(Declined)?.read(input, rows)?)),
    }
}

fn ranges(part: &Part) -> VecDeque<Range<usize>> {
    let (mut ranges, mut start) = (VecDeque::new(), 0);
    for run in part.selection.iter().flat_map(RowSelection::iter) {
        ranges.extend((!run.skip).then_some(start..start + run.row_count));
        start += run.row_count;
    }
    ranges.extend(part.selection.is_none().then_some(0..part.rows as usize));
    ranges.retain(|range| !range.is_empty());
    ranges
}
