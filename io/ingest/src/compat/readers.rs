//! The readers of released tasks.

use arrow::array::RecordBatch;
use stoa_columnstore::TableDef;
use stoa_exec::QueryContext;

use crate::source::SourceAccess;
use crate::{Report, Result, RowSink, Slice, SliceProgress, SpooledRejects, Task, internal};

/// The rows of a [`Task`]. Dropping it stops its threads.
pub struct BatchReader(internal::BatchReader);

impl BatchReader {
    /// Compiles a task. Reading starts with the first call of [`BatchReader::next_rows`].
    ///
    /// # Errors
    /// As [`SliceReader::new`].
    pub fn new(task: Task, def: &TableDef, access: &SourceAccess, ctx: &QueryContext, threads: usize) -> Result<BatchReader> {
        internal::BatchReader::new(task.current(), def, access, ctx, threads).map(BatchReader)
    }

    /// The next rows, as for [`RowSink::rows`]; `None` at the end.
    ///
    /// # Errors
    /// As [`SliceReader::read`]. Later calls return the same error.
    pub fn next_rows(&mut self) -> Result<Option<RecordBatch>> {
        self.0.next_rows()
    }

    /// The result after the last rows, and the skipped records that did not fit in memory.
    ///
    /// # Errors
    /// If reading has failed or is incomplete.
    pub fn finish(mut self) -> Result<(Report, SpooledRejects)> {
        self.0.finish().map(|(report, spooled)| (Report::of(report), spooled))
    }

    /// As [`BatchReader::finish`], for a leaf, which sends the result as one message.
    ///
    /// # Errors
    /// Also [`crate::Error::Memory`] if there are too many skipped records.
    pub fn report(mut self) -> Result<Report> {
        self.0.report().map(Report::of)
    }
}

/// A compiled [`Task`].
pub struct SliceReader(internal::SliceReader);

impl SliceReader {
    /// Compiles a task without reading from its source.
    ///
    /// # Errors
    /// If the source is not allowed, or the task is invalid.
    pub fn new(task: &Task, def: &TableDef, access: &SourceAccess, ctx: &QueryContext) -> Result<SliceReader> {
        internal::SliceReader::new(&task.clone().current(), def, access, ctx).map(SliceReader)
    }

    /// Reads a slice. Up to `threads` threads decode a file.
    ///
    /// # Errors
    /// Those of the source and the sink; the first bad record that is not skipped, after the rows that precede it.
    pub fn read(&self, slice: &Slice, threads: usize, sink: &mut dyn RowSink) -> Result<SliceProgress> {
        self.0.read(&slice.current(), threads, sink).map(SliceProgress::of)
    }
}
