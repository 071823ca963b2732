//! Reads one slice on the calling thread: source, decoder, transform.

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::TableDef;
use stoa_error::FailureKind;
use stoa_exec::{CancelToken, QueryContext, row_bytes};
use stoa_files::Cancel;

use crate::format::{Decoder, Locate, Misfit, RecordSink};
use crate::internal::{Slice, SliceProgress, Task};
use crate::source::kafka::fetch::Request;
use crate::source::{Source, SourceAccess};
use crate::stream::StreamDecoder;
use crate::transform::{BadRecord, Transform, Transformed};
use crate::{Error, Rejected, Result, SkipErrors};

/// Defaults and SET can make a row far larger than its record, so a chunk is transformed in pieces whose rows have about this size.
const PIECE_BYTES: usize = 4 << 20;
/// The records of a piece while the size of a row is unknown.
const FIRST_PIECE_RECORDS: usize = 2048;

/// Receives the rows of a slice in order. An error from any method ends the reading.
pub trait RowSink {
    /// Takes at least one row of the table. Only auto-increment columns may still lack their values.
    ///
    /// # Errors
    /// Those of the sink.
    fn rows(&mut self, rows: RecordBatch, locate: Locate<'_>) -> Result<()>;

    /// Takes a record that the pipeline skips.
    ///
    /// # Errors
    /// Those of the sink.
    fn skip(&mut self, rejected: Rejected) -> Result<()>;

    /// May fill an auto-increment column before generated columns and constraints read it.
    ///
    /// # Errors
    /// Those of its sequence.
    fn fill_ids(&mut self, _ordinal: usize, values: ArrayRef) -> stoa_exec::Result<ArrayRef> {
        Ok(values)
    }
}

/// A compiled [`Task`].
pub struct SliceReader {
    source: Source,
    decoder: StreamDecoder,
    transform: Transform,
    skip: SkipErrors,
    /// The most threads that may decode files at once.
    pub(super) max_decoders: usize,
    cancel: CancelToken,
}

impl SliceReader {
    /// Compiles a task without reading from its source.
    ///
    /// # Errors
    /// If the source is not allowed, or the task is invalid.
    pub fn new(task: &Task, def: &TableDef, access: &SourceAccess, ctx: &QueryContext) -> Result<SliceReader> {
        let (source, transform) = (Source::open(&task.source, access)?, Transform::new(task, def, ctx)?);
        Ok(SliceReader {
            source,
            decoder: StreamDecoder::new(task, def, transform.key_slots(), access, ctx)?,
            transform,
            skip: task.skip,
            max_decoders: Decoder::max_threads(ctx),
            cancel: ctx.cancel.clone(),
        })
    }

    /// The [`crate::internal::Report::notices`] of the slices that were read.
    #[must_use]
    pub fn notices(&self) -> Vec<String> {
        self.decoder.notices()
    }

    /// Reads a slice. Up to `threads` threads decode a file.
    ///
    /// # Errors
    /// Those of the source and the sink; the first bad record that is not skipped, after the rows that precede it.
    pub fn read(&self, slice: &Slice, threads: usize, sink: &mut dyn RowSink) -> Result<SliceProgress> {
        let mut records =
            Records { reader: self, file: None, sink, piece_records: FIRST_PIECE_RECORDS, rows: 0, deletions: 0, filtered: 0 };
        let progress = match (&self.source, slice) {
            (Source::Files(files), Slice::File(slice)) => {
                records.file = Some(&slice.file.name);
                let threads = threads.min(self.max_decoders);
                let cancel = Cancel(self.cancel.flag().clone());
                let end =
                    files.read_slice(slice, &cancel, |input| self.decoder.read_slice(input, slice, threads, &mut records))?;
                let bytes = end.map_or(0, |end| end.prefix.bytes.saturating_sub(slice.start.prefix.bytes));
                SliceProgress { bytes: if slice.is_complete { slice.bytes() } else { bytes }, end, ..SliceProgress::default() }
            }
            (Source::Kafka(topic), Slice::Offsets(range, epoch)) => {
                let cancelled = || self.cancel.flag().load(std::sync::atomic::Ordering::Relaxed);
                // Only decoding needs a slot. Holding one while waiting would delay the fetches of other partitions.
                stoa_scheduler::release();
                let request = Request { range, epoch: *epoch, wants_attributes: self.decoder.wants_attributes() };
                topic.fetch(request, &cancelled, &mut |messages, attributes| {
                    self.cancel.check()?;
                    let decoded = self.decoder.read_messages(messages, attributes, &mut records);
                    stoa_scheduler::release();
                    decoded
                })?
            }
            _ => return Err(Error::Invalid("a slice does not match the source of its pipeline".into())),
        };
        Ok(SliceProgress { rows: records.rows, deletions: records.deletions, filtered: records.filtered, ..progress })
    }
}

/// Transforms the records of one slice.
struct Records<'a> {
    reader: &'a SliceReader,
    file: Option<&'a str>,
    sink: &'a mut dyn RowSink,
    piece_records: usize,
    rows: u64,
    deletions: u64,
    filtered: u64,
}

impl Records<'_> {
    /// Passes on the result for a piece of `count` records.
    fn deliver(&mut self, count: usize, piece: Transformed, locate: Locate<'_>) -> Result<()> {
        let Transformed { mut rows, records, bad } = piece;
        self.filtered += (count - records.len() - bad.len()) as u64;
        if let Some(first) = bad.iter().find(|bad| !self.reader.skip.covers(bad.kind)) {
            // The sink may find a duplicate key in an earlier row.
            rows = rows.slice(0, records.partition_point(|record| *record < first.record));
        }
        if rows.num_rows() > 0 {
            self.piece_records = PIECE_BYTES.div_ceil(row_bytes(&rows) / rows.num_rows() + 1);
            self.rows += rows.num_rows() as u64;
            self.deletions += self.reader.transform.count_deletions(&rows);
            self.sink.rows(rows, &|row| locate(records[row]))?;
        }
        for BadRecord { record, kind, column, reason } in bad {
            let (origin, bytes) = locate(record)?;
            self.reject(Rejected { origin, kind, column, reason, bytes })?;
        }
        Ok(())
    }
}

impl RecordSink for Records<'_> {
    fn records(&mut self, fields: RecordBatch, misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()> {
        let (reader, file, mut first) = (self.reader, self.file, 0);
        while first < fields.num_rows() {
            reader.cancel.check()?;
            let count = self.piece_records.min(fields.num_rows() - first);
            let [start, end] = [first, first + count].map(|row| misfits.partition_point(|misfit| misfit.row < row));
            let own = misfits[start..end].iter().map(|misfit| Misfit { row: misfit.row - first, ..misfit.clone() }).collect();
            let mut fill_ids = |ordinal: usize, values: ArrayRef| self.sink.fill_ids(ordinal, values);
            match reader.transform.apply(&fields.slice(first, count), own, file, &mut fill_ids) {
                // A smaller batch would not help, because a file is never split.
                Err(error) if error.kind() == FailureKind::Memory && count > 1 => self.piece_records = count.div_ceil(8),
                piece => {
                    self.deliver(count, piece?, &|record| locate(first + record))?;
                    first += count;
                }
            }
        }
        Ok(())
    }

    fn reject(&mut self, rejected: Rejected) -> Result<()> {
        self.reader.cancel.check()?;
        if self.reader.skip.covers(rejected.kind) { self.sink.skip(rejected) } else { Err(Error::Record(Box::new(rejected))) }
    }
}
