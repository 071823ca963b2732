//! Reads the slices of a batch in parallel and returns their rows in order: by slice, then by record.
//!
//! Errors arrive in that order too, so a batch always fails with its first bad record.

mod rejects;
mod slices;
mod worker;

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_columnstore::TableDef;
use stoa_exec::{CancelToken, MemoryBudget, QueryContext};

use crate::internal::{Report, Slice, SliceProgress, Task};
use crate::source::SourceAccess;
use crate::{Error, Result};
pub use rejects::{Rejects, SpooledRejects};
pub use slices::{RowSink, SliceReader};
use worker::{Message, Worker};

/// Small slices mostly wait for the network, so this many are read at once even on fewer cores.
const MIN_WINDOW: usize = 8;
/// The window of a pipeline that keeps up with its topic. The partitions that are read at once share fetch requests.
const SHORT_RANGE_WINDOW: usize = 32;
const SHORT_RANGE_OFFSETS: i64 = 1024;
/// A file counts as one slice for each part of this size, and gets as many threads.
const BYTES_PER_THREAD: u64 = 1 << 20;

/// The rows of a [`Task`]. Dropping it stops its threads.
pub struct BatchReader {
    reader: Arc<SliceReader>,
    waiting: std::vec::IntoIter<Slice>,
    /// In slice order, with their shares of the window.
    running: VecDeque<(Worker, usize)>,
    threads: usize,
    window: usize,
    progress: Vec<SliceProgress>,
    rejects: Rejects,
    error: Option<Error>,
    memory: Arc<MemoryBudget>,
    cancel: CancelToken,
    /// Stops the workers without cancelling the statement.
    stop: CancelToken,
}

impl BatchReader {
    /// Compiles a task. Reading starts with the first call of [`BatchReader::next_rows`].
    ///
    /// # Errors
    /// As [`SliceReader::new`].
    pub fn new(task: Task, def: &TableDef, access: &SourceAccess, ctx: &QueryContext, threads: usize) -> Result<BatchReader> {
        let own = QueryContext { settings: ctx.settings.clone(), cancel: CancelToken::default(), memory: ctx.memory.clone() };
        let is_short = |slice: &Slice| match slice {
            Slice::Offsets(range, _) => range.offsets.end.saturating_sub(range.offsets.start) <= SHORT_RANGE_OFFSETS,
            Slice::File(_) => false,
        };
        let window = threads.max(if task.slices.iter().all(is_short) { SHORT_RANGE_WINDOW } else { MIN_WINDOW });
        let reader = Arc::new(SliceReader::new(&task, def, access, &own)?);
        let window = if matches!(task.slices.first(), Some(Slice::File(_))) { window.min(reader.max_decoders) } else { window };
        Ok(BatchReader {
            reader,
            waiting: task.slices.into_iter(),
            running: VecDeque::new(),
            threads: threads.max(1),
            window,
            progress: vec![],
            rejects: Rejects::new(&ctx.memory),
            error: None,
            memory: own.memory,
            cancel: ctx.cancel.clone(),
            stop: own.cancel,
        })
    }

    /// The next rows, as for [`RowSink::rows`]; `None` at the end.
    ///
    /// # Errors
    /// As [`SliceReader::read`]. Later calls return the same error.
    pub fn next_rows(&mut self) -> Result<Option<RecordBatch>> {
        self.error.clone().map_or(Ok(()), Err)?;
        self.receive().inspect_err(|error| self.error = Some(error.clone()))
    }

    fn receive(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            self.start_workers()?;
            let Some((worker, _)) = self.running.front() else { return Ok(None) };
            match worker.next(&self.cancel)? {
                Message::Rows(rows) => return Ok(Some(rows)),
                Message::Skipped(rejected) => self.rejects.push(rejected)?,
                Message::Done(progress) => {
                    self.progress.push(progress?);
                    self.running.drain(..1).for_each(|(worker, _)| worker.join());
                }
            }
        }
    }

    fn start_workers(&mut self) -> Result<()> {
        let window = self.window;
        while self.running.iter().map(|(_, share)| share).sum::<usize>() < window
            && let Some(slice) = self.waiting.next()
        {
            let share = match &slice {
                Slice::File(file) => (file.bytes() / BYTES_PER_THREAD).clamp(1, window as u64) as usize,
                Slice::Offsets(..) => 1,
            };
            let worker = Worker::start(self.reader.clone(), slice, share.min(self.threads), &self.memory, window)?;
            self.running.push_back((worker, share));
        }
        Ok(())
    }

    /// The result after the last rows, and the skipped records that did not fit in memory.
    ///
    /// # Errors
    /// If reading has failed or is incomplete.
    pub fn finish(&mut self) -> Result<(Report, SpooledRejects)> {
        if self.next_rows()?.is_some() {
            return Err(Error::Invalid("internal error: a batch was not read to its end".into()));
        }
        let (rejected, spooled) = self.rejects.finish()?;
        Ok((Report { slices: std::mem::take(&mut self.progress), rejected, notices: self.reader.notices() }, spooled))
    }

    /// As [`BatchReader::finish`], for a leaf, which sends the result as one message.
    ///
    /// # Errors
    /// Also [`Error::Memory`] if there are too many skipped records. The session then reads the batch itself.
    pub fn report(&mut self) -> Result<Report> {
        let (report, spooled) = self.finish()?;
        if spooled.count() == 0 { Ok(report) } else { Err(Error::Memory("the skipped records do not fit in one message".into())) }
    }
}

impl Drop for BatchReader {
    fn drop(&mut self) {
        self.stop.cancel();
        self.running.drain(..).for_each(|(worker, _)| worker.join());
    }
}
