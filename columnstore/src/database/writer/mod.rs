//! Adding rows to a table: rows go to their partition's buffer, full buffers become segment files in the background, and one
//! record of the log commits them all.

mod buffer;
mod flush;
mod load;
mod origin;
mod unique;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch};

use super::Database;
use crate::definition::TableDef;
use crate::definition::conform::{RowNames, canonical_columns_trusting};
use crate::segment::Segment;
use crate::table::Table;
use crate::values::sizes::{pieces, slices};
use crate::{Error, MAX_SEGMENT_ROWS, Result};
use buffer::{BufferedRows, RowBuffer};
use flush::{Flush, Flushes};

pub(crate) use load::Load;
pub use origin::Origin;

/// Rows of a batch that go to one partition when there is no shard key.
const ROUND_ROBIN_ROWS: usize = 1 << 16;
/// The bytes that a string view takes in addition to an offset.
const VIEW_BYTES: usize = 12;

/// Adds rows to a table, all of them or none: nothing is visible before [`TableWriter::finish`], and a writer that is dropped
/// without it leaves nothing behind.
pub struct TableWriter {
    table: Arc<Table>,
    /// The table is created together with its first rows.
    creates: bool,
    buffers: Vec<RowBuffer>,
    /// Where the next rows go when there is no shard key.
    next_partition: usize,
    rows: u64,
    /// How messages name the next row.
    names: RowNames,
    /// The file that it is of, empty if it is of none.
    file: Arc<str>,
    /// See [`TableWriter::assume_valid_json`].
    valid_json: Vec<usize>,
    flushes: Flushes,
    /// Segments that are durable and wait for the commit.
    prepared: Vec<(usize, Arc<Segment>)>,
    /// A push failed half way: what is buffered is not what was pushed.
    failed: bool,
    /// Dropped last: keeps the directory open until the files of uncommitted segments are deleted.
    database: Arc<Database>,
}

impl TableWriter {
    pub(crate) fn new(database: Arc<Database>, table: Arc<Table>, creates: bool) -> TableWriter {
        let buffers = table.partitions.iter().map(|_| RowBuffer::default()).collect();
        // Small inserts fill up the smallest partition.
        let next_partition = table.smallest_partition();
        let flushes = Flushes::new(database.options());
        TableWriter {
            database,
            table,
            creates,
            buffers,
            next_partition,
            rows: 0,
            names: RowNames::default(),
            file: "".into(),
            valid_json: vec![],
            flushes,
            prepared: vec![],
            failed: false,
        }
    }

    /// The table that is written to.
    #[must_use]
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// Rows pushed so far.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// The approximate size of the rows that are buffered or being encoded.
    ///
    /// # Errors
    /// If a segment could not be written.
    pub fn buffered_bytes(&mut self) -> Result<usize> {
        let running = self.flushes.running_bytes().map_err(|error| self.fail(error))?;
        let views = self.table.def.columns.iter().filter(|column| !column.ty.is_primitive()).count() * VIEW_BYTES;
        Ok(running + self.buffers.iter().map(|buffer| buffer.bytes() + buffer.rows() * views).sum::<usize>())
    }

    /// Frees the memory of all rows by writing them to segments, which may be small.
    ///
    /// # Errors
    /// If a segment could not be written.
    pub fn spill(&mut self) -> Result<()> {
        self.flush_all().and_then(|()| self.flushes.drain()).map_err(|error| self.fail(error))
    }

    fn fail(&mut self, error: Error) -> Error {
        self.failed = true;
        self.database.explain_write_error(error)
    }

    /// Restarts the numbering of rows in errors: the next row is `first`, and rows are called `unit`, for example `line`. `file`:
    /// where they come from, for errors that are found after the push; it may be empty.
    pub fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        (self.file, self.names) = (file.into(), RowNames { unit, first });
    }

    /// Declares that the caller validates the JSON columns at these ordinals, so that [`TableWriter::push`] need not.
    pub fn assume_valid_json(&mut self, ordinals: &[usize]) {
        self.valid_json = ordinals.to_vec();
    }

    /// Adds rows. Columns are matched by position and cast to the table's types if they have others.
    ///
    /// # Errors
    /// [`Error::Invalid`] naming table, column and row (counted from 1 over all pushes, or by [`TableWriter::number_rows`]): a
    /// NULL in a NOT NULL column, a value that does not fit. [`Error::Io`] if a segment could not be written.
    pub fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        let origin = Origin::new(&self.file, self.names);
        let columns = canonical_columns_trusting(&self.table.def, batch, self.names, &self.valid_json)?;
        self.names.first = self.names.first.saturating_add(batch.num_rows() as u64);
        self.push_columns(columns, Some(origin))
    }

    /// Adds some rows of a load with their origin. Without it, errors that are found after the push name no rows.
    ///
    /// # Errors
    /// As [`TableWriter::push`].
    pub fn push_from(&mut self, batch: &RecordBatch, origin: Option<Origin>) -> Result<()> {
        let columns = canonical_columns_trusting(&self.table.def, batch, RowNames::default(), &self.valid_json)?;
        self.push_columns(columns, origin)
    }

    fn push_columns(&mut self, columns: Vec<ArrayRef>, origin: Option<Origin>) -> Result<()> {
        self.rows += columns.first().map_or(0, Array::len) as u64;
        // Only of unique keys it is found later that a row cannot be there.
        let origin = origin.filter(|_| !self.table.def.unique_keys.is_empty());
        let added = match &pieces(&columns, usize::MAX, self.database.options().segment_bytes)[..] {
            [] | [_] => self.add(columns, origin.as_ref()),
            several => several.iter().try_for_each(|rows| {
                let origin = origin.as_ref().map(|origin| origin.after(rows.start));
                self.add(slices(&columns, rows), origin.as_ref())
            }),
        };
        added.map_err(|error| self.fail(error))
    }

    fn add(&mut self, columns: Vec<ArrayRef>, origin: Option<&Origin>) -> Result<()> {
        let rows = columns.first().map_or(0, Array::len);
        if self.buffers.len() == 1 {
            self.buffers[0].push(BufferedRows::all(columns.into(), origin.cloned()));
        } else if self.table.def.shard_key.is_empty() {
            self.push_round_robin(&columns, rows, origin);
        } else {
            self.push_by_key(&columns.into(), origin)?;
        }
        let (full, most_bytes) = (self.segment_rows(), self.database.options().segment_bytes);
        for partition in 0..self.buffers.len() {
            while self.buffers[partition].rows() >= full || self.buffers[partition].bytes() > most_bytes {
                self.flush(partition)?;
            }
        }
        Ok(())
    }

    fn segment_rows(&self) -> usize {
        self.database.options().segment_rows.clamp(1, MAX_SEGMENT_ROWS)
    }

    fn push_round_robin(&mut self, columns: &[ArrayRef], rows: usize, origin: Option<&Origin>) {
        for first in (0..rows).step_by(ROUND_ROBIN_ROWS) {
            let length = ROUND_ROBIN_ROWS.min(rows - first);
            let part = columns.iter().map(|c| c.slice(first, length)).collect();
            self.buffers[self.next_partition].push(BufferedRows::all(part, origin.map(|origin| origin.after(first))));
            self.next_partition = (self.next_partition + 1) % self.buffers.len();
        }
    }

    fn push_by_key(&mut self, columns: &Arc<[ArrayRef]>, origin: Option<&Origin>) -> Result<()> {
        let partitions = self.buffers.len();
        let rows_of = self.table.def.rows_by_partition(columns, partitions);
        for (buffer, picked) in self.buffers.iter_mut().zip(rows_of) {
            if !picked.is_empty() {
                buffer.push(BufferedRows::picked(columns, picked, partitions, origin)?);
            }
        }
        Ok(())
    }

    /// Makes a segment of the first rows of a partition's buffer.
    fn flush(&mut self, partition: usize) -> Result<()> {
        let (rows, bytes) = (self.segment_rows(), self.database.options().segment_bytes);
        let batches = self.buffers[partition].take(rows, bytes);
        self.flushes.start(Flush::new(&self.database, &self.table, partition, batches)?)
    }

    /// Commits all rows; returns their number. All segments are on disk before the log names them.
    ///
    /// # Errors
    /// [`Error::Io`]; [`Error::NoSuchTable`] if the table was dropped meanwhile, [`Error::AlreadyExists`] if it was to be
    /// created and another one was.
    /// Nothing of this writer's rows is visible then.
    pub fn finish(mut self) -> Result<u64> {
        self.prepare()?;
        self.commit()
    }

    /// Makes all rows durable without publishing them; [`TableWriter::commit`] can fail only for other reasons. A writer that is
    /// dropped, or whose process ends, before that leaves nothing. No rows may be pushed after it.
    ///
    /// # Errors
    /// [`Error::Io`], and [`Error::Invalid`] if a push failed before.
    pub fn prepare(&mut self) -> Result<()> {
        if self.failed {
            return Err(Error::Invalid(format!("an earlier write to table '{}' failed", self.table.name())));
        }
        self.write_remaining().map_err(|error| self.database.explain_write_error(error))
    }

    fn flush_all(&mut self) -> Result<()> {
        for partition in 0..self.buffers.len() {
            while self.buffers[partition].rows() > 0 {
                self.flush(partition)?;
            }
        }
        Ok(())
    }

    fn write_remaining(&mut self) -> Result<()> {
        self.flush_all()?;
        let written = self.flushes.finish()?;
        if self.database.options().fsync {
            let partitions: std::collections::BTreeSet<usize> = written.iter().map(|(partition, _)| *partition).collect();
            partitions.into_iter().try_for_each(|partition| self.database.sync_partition(self.table.id, partition))?;
        }
        self.prepared.extend(written);
        self.prepared.sort_by_key(|(partition, segment)| (*partition, segment.id()));
        Ok(())
    }

    /// Publishes the rows that [`TableWriter::prepare`] made durable; returns their number.
    ///
    /// # Errors
    /// As [`TableWriter::finish`].
    pub fn commit(self) -> Result<u64> {
        let load = Load::of(self)?;
        load.commit()
    }

    /// Makes all rows durable, as [`TableWriter::prepare`] does, for a transaction that commits them.
    pub(crate) fn load(mut self) -> Result<Load> {
        self.prepare()?;
        Load::of(self)
    }
}

impl Database {
    /// A writer that adds rows to a table.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`].
    pub fn writer(self: &Arc<Self>, table: &str) -> Result<TableWriter> {
        let table = Arc::clone(self.catalog().named(table)?);
        Ok(TableWriter::new(Arc::clone(self), table, false))
    }

    /// A writer of the first rows of a new table, which is created together with them when they are committed.
    ///
    /// # Errors
    /// As [`Database::create_table`].
    pub fn create_table_writer(self: &Arc<Self>, def: TableDef) -> Result<TableWriter> {
        Ok(TableWriter::new(Arc::clone(self), self.new_table(def)?, true))
    }
}
