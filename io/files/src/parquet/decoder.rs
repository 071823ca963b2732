//! Decodes a row group with the library, batch by batch, a page at a time, so that memory does not grow with its size.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchReader};
use arrow::datatypes::{DataType as ArrowType, Field, Fields};
use arrow::error::ArrowError;
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use parquet::arrow::{ProjectionMask, parquet_to_arrow_field_levels};

use super::chunks::Chunks;
use super::codes::{Entries, coded, has_few_entries};
use super::{File, Part};
use crate::arrays::Arranged;
use crate::many::in_types_of;
use crate::{Error, Result, Table};

/// Bytes of a decoded batch, about.
pub(super) const BATCH_BYTES: usize = 8 << 20;
/// Rows of a batch for the operators of a query.
pub(super) const OPERATOR_ROWS: usize = 8 * 1024;

/// What rows are decoded for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Another thread takes them: large batches.
    HandedOn,
    /// The operators of a query on the same thread: batches that stay in the cache, strings as codes.
    Operators,
}

/// A file with the table that its rows are for.
pub(crate) struct Projected {
    pub(super) file: File,
    pub table: Table,
    /// Where each column of the table is in the file.
    pub(super) columns: Vec<Option<usize>>,
    /// The leaf columns that are decoded, in order.
    pub(super) leaves: Vec<usize>,
}

/// A part of a file that is being decoded.
pub(super) struct Decoder {
    of: Arc<Projected>,
    /// The columns that it returns, and where they are in the file.
    table: Table,
    columns: Vec<Option<usize>>,
    batches: ParquetRecordBatchReader,
    /// Positions in the file of the columns of the batches, with the dictionaries of those that stay codes.
    read: Vec<usize>,
    entries: Vec<Option<Entries>>,
    /// The number of the next row in the file, and of the one behind the last.
    rows: std::ops::Range<u64>,
}

impl Projected {
    /// The fields with which the strings of a row group that repeat are decoded as codes.
    fn with_codes(&self, group: usize) -> Fields {
        let metadata = &self.file.metadata;
        let mut fields = metadata.schema().fields().to_vec();
        let is_text = |at| {
            self.columns.iter().zip(&self.table.columns).any(|(of, column)| *of == Some(at) && column.ty == ArrowType::Utf8View)
        };
        for (leaf, chunk) in metadata.metadata().row_group(group).columns().iter().enumerate() {
            let at = metadata.parquet_schema().get_column_root_idx(leaf);
            if *fields[at].data_type() == ArrowType::Utf8View && is_text(at) && has_few_entries(chunk) {
                fields[at] = Arc::new(Field::clone(&fields[at]).with_data_type(coded()));
            }
        }
        fields.into()
    }

    fn batches(&self, part: &Part, roots: &[usize], purpose: Purpose) -> Result<ParquetRecordBatchReader> {
        let Projected { file, leaves, .. } = self;
        let schema = file.metadata.parquet_schema();
        let leaves: Vec<usize> =
            leaves.iter().copied().filter(|leaf| roots.contains(&schema.get_column_root_idx(*leaf))).collect();
        let wanted = |leaf: usize| leaves.binary_search(&leaf).is_ok();
        let about = file.metadata.metadata().row_group(part.group);
        let sizes = about.columns().iter().enumerate().filter(|(leaf, _)| wanted(*leaf));
        // A NULL of a fixed-length type is small in the file but has its full length once decoded.
        let fixed: usize =
            sizes.clone().map(|(_, column)| usize::try_from(column.column_descr().type_length()).unwrap_or(0)).sum();
        let bytes: u64 = sizes.map(|(_, column)| column.uncompressed_size().unsigned_abs()).sum();
        let row = usize::try_from(bytes / about.num_rows().unsigned_abs().max(1)).unwrap_or(usize::MAX);
        let (most, fields) = match purpose {
            Purpose::HandedOn => (32 * 1024, file.metadata.schema().fields().clone()),
            Purpose::Operators => (OPERATOR_ROWS, self.with_codes(part.group)),
        };
        let (chunks, rows) =
            (Chunks::new(file, part.group), (file.batch_bytes / row.max(fixed).max(1)).min(part.rows as usize).clamp(1, most));
        parquet_to_arrow_field_levels(schema, ProjectionMask::leaves(schema, leaves.iter().copied()), Some(&fields))
            .and_then(|levels| ParquetRecordBatchReader::try_new_with_row_groups(&levels, &chunks, rows, part.selection.clone()))
            .map_err(|e| file.error(&e.to_string()))
    }

    fn damaged(&self, row: u64) -> Error {
        self.file.error(&format!("the file cannot be decoded starting at row {row}"))
    }
}

impl Decoder {
    /// Decodes all columns, in large batches.
    pub fn for_load(of: &Arc<Projected>, part: &Part) -> Result<Decoder> {
        Decoder::new(of, part, &(0..of.columns.len()).collect::<Vec<_>>(), Purpose::HandedOn)
    }

    /// Decodes the columns at some positions of the table.
    pub fn for_operators(of: &Arc<Projected>, part: &Part, positions: &[usize]) -> Result<Decoder> {
        Decoder::new(of, part, positions, Purpose::Operators)
    }

    /// Begins on a part. The library panics on some damaged files, which is an error here.
    fn new(of: &Arc<Projected>, part: &Part, positions: &[usize], purpose: Purpose) -> Result<Decoder> {
        let first = of.file.rows_before(part.group).saturating_add(1 + part.rows_before);
        let columns: Vec<_> = positions.iter().map(|at| of.columns[*at]).collect();
        let wanted = positions.iter().map(|at| of.table.columns[*at].clone()).collect();
        let table = Table { name: of.table.name.clone(), columns: wanted, order: None, ..of.table };
        // Only the wanted columns are there, in the order of the file.
        let mut read: Vec<usize> = columns.iter().flatten().copied().collect();
        read.sort_unstable();
        read.dedup();
        let batches = catch_unwind(AssertUnwindSafe(|| of.batches(part, &read, purpose))).map_err(|_| of.damaged(first))??;
        let schema = batches.schema();
        let are_coded = schema.fields().iter().map(|field| purpose == Purpose::Operators && *field.data_type() == coded());
        let entries = are_coded.map(|is_coded| is_coded.then(Entries::default)).collect();
        Ok(Decoder { of: of.clone(), table, columns, batches, read, entries, rows: first..first.saturating_add(part.rows) })
    }

    /// The next rows, with the columns of the table.
    pub fn next(&mut self) -> Result<Option<RecordBatch>> {
        let batch = match catch_unwind(AssertUnwindSafe(|| self.batches.next())) {
            Ok(Some(batch)) => batch.and_then(|batch| self.with_shared_entries(batch)),
            Ok(None) if self.rows.start == self.rows.end => return Ok(None),
            _ => return Err(self.of.damaged(self.rows.start)),
        };
        let (file, table, columns) = (&self.of.file, &self.table, &self.columns);
        let arranged = Arranged { table, stored: &file.stored, columns, casts: file.casts };
        let batch = match &file.mapping {
            Some(mapping) => batch.and_then(|batch| mapping.apply(batch, &self.read, &file.stored)),
            None => batch,
        };
        let batch = batch.map_err(|error| file.error(&error.to_string()))?;
        let batch =
            arranged.rows(&batch, &self.read, self.rows.start).map_err(|(cause, what)| file.error(&what).because(cause))?;
        self.rows.start += batch.num_rows() as u64;
        Ok(Some(batch))
    }

    /// As [`Decoder::next`], with the columns cast to the types of the table.
    pub fn next_in_table_types(&mut self) -> Result<Option<RecordBatch>> {
        let first = self.rows.start;
        self.next()?.map(|rows| in_types_of(&self.table, &rows, &self.of.file.path, first)).transpose()
    }

    fn with_shared_entries(&mut self, batch: RecordBatch) -> std::result::Result<RecordBatch, ArrowError> {
        if self.entries.iter().all(Option::is_none) {
            return Ok(batch);
        }
        let mut columns = Vec::with_capacity(self.entries.len());
        for (column, entries) in batch.columns().iter().zip(&mut self.entries) {
            columns.push(("", entries.as_mut().map_or_else(|| Ok(column.clone()), |entries| entries.shared(column))?));
        }
        RecordBatch::try_from_iter(columns)
    }
}
