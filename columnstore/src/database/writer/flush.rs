//! Turning buffered rows into segment files, in the background.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use arrow::array::ArrayRef;
use arrow::compute::take;
use rayon::prelude::*;
use stoa_scheduler::{Workers, step};

use super::buffer::{BufferedColumns, BufferedRows};
use super::origin::Origins;
use crate::database::Database;
use crate::database::new_segments::Contents;
use crate::definition::TableDef;
use crate::disk::reserve::Purpose;
use crate::error::io_error;
use crate::segment::sort::sort_order;
use crate::segment::{Claim, Segment};
use crate::table::Table;
use crate::{Error, Options, Result};

/// Row numbers that are kept for errors after rows were sorted (256 MB); the rows of later segments have none.
const MAX_ROW_NUMBERS: usize = 1 << 26;

/// Rows that become one segment.
pub(crate) struct Flush {
    /// Keeps the directory open and locked while the file is in use.
    database: Arc<Database>,
    def: Arc<TableDef>,
    partition: usize,
    place: (u64, Claim),
    rows: Vec<BufferedRows>,
}

/// A segment whose file is written, and the thread that syncs it to disk.
struct Flushed {
    /// Of the rows that it was made of.
    bytes: usize,
    partition: usize,
    segment: Arc<Segment>,
    origins: Option<Origins>,
    sync: Option<JoinHandle<std::io::Result<()>>>,
}

impl Flushed {
    /// Waits until the file is on disk.
    fn synced(&mut self) -> Result<()> {
        let Some(sync) = self.sync.take() else { return Ok(()) };
        let synced = sync.join().unwrap_or_else(|_| Err(std::io::Error::other("the file could not be synced")));
        synced.map_err(io_error(self.segment.path()))
    }
}

impl Flush {
    pub(crate) fn new(database: &Arc<Database>, table: &Table, partition: usize, rows: Vec<BufferedRows>) -> Result<Flush> {
        let place = database.new_segment(table.id, partition)?;
        Ok(Flush { database: Arc::clone(database), def: Arc::clone(&table.def), partition, place, rows })
    }

    fn bytes(&self) -> usize {
        self.rows.iter().map(|rows| rows.bytes).sum()
    }

    fn run(self, fsync: bool) -> Result<Flushed> {
        let bytes = self.bytes();
        let origins = self.rows.iter().map(BufferedRows::origin).collect();
        let (def, buffered) = (&self.def, BufferedColumns::new(self.rows));
        // The sort and the indexes read their columns again. Any other column is gathered for its encoder, and freed after it.
        let keys: BTreeSet<u32> = def.index_keys().flat_map(|(_, columns)| columns).chain(&def.sort_key).copied().collect();
        let gathered = keys.into_par_iter().map(|ordinal| step(|| Ok((ordinal, buffered.take(ordinal as usize)?))));
        let keys: BTreeMap<u32, ArrayRef> = gathered.collect::<Result<_>>()?;
        let order = step(|| sort_order(def, |ordinal| &keys[&ordinal]))?;
        let sorted = |column: ArrayRef| match &order {
            Some(order) => Ok(take(&column, order, None)?),
            None => Ok(column),
        };
        let keys = keys.into_par_iter().map(|(ordinal, column)| step(|| Ok((ordinal, sorted(column)?))));
        let keys: BTreeMap<u32, ArrayRef> = keys.collect::<Result<_>>()?;
        let column = |at: usize| keys.get(&(at as u32)).cloned().map_or_else(|| sorted(buffered.take(at)?), Ok);
        let contents = Contents { rows: buffered.rows(), column: &column, patched: None };
        let (segment, file) = self.database.build_segment(def, self.place, contents, Purpose::Growth)?;
        let origins = Origins::new(origins, order);
        let sync = fsync.then(|| std::thread::spawn(move || file.sync()));
        Ok(Flushed { bytes, partition: self.partition, segment, origins, sync })
    }
}

/// The flushes of one writer. A few run at a time, so that memory stays bounded.
pub(crate) struct Flushes {
    fsync: bool,
    running: usize,
    running_bytes: usize,
    workers: Workers,
    done: Vec<Flushed>,
    /// By the segment's number.
    origins: BTreeMap<u64, Origins>,
    /// How many numbers of rows those keep.
    numbers: usize,
    sender: Sender<Result<Flushed>>,
    receiver: Receiver<Result<Flushed>>,
}

impl Flushes {
    pub(crate) fn new(options: &Options) -> Flushes {
        let (sender, receiver) = channel();
        let (fsync, workers) = (options.fsync, options.scheduler.workers());
        let (done, origins) = (Vec::new(), BTreeMap::new());
        Flushes { fsync, running: 0, running_bytes: 0, workers, done, origins, numbers: 0, sender, receiver }
    }

    /// Starts one; waits for another if too many run.
    pub(crate) fn start(&mut self, flush: Flush) -> Result<()> {
        while self.running >= self.workers.threads() {
            self.wait()?;
        }
        let (sender, fsync, database) = (self.sender.clone(), self.fsync, Arc::clone(&flush.database));
        self.running_bytes += flush.bytes();
        self.workers.spawn(Box::new(move || {
            let result = catch_unwind(AssertUnwindSafe(|| flush.run(fsync)));
            let result = result.unwrap_or_else(|_| Err(Error::Invalid("internal error: a segment could not be encoded".into())));
            // Without a writer the segment is dropped, and its file with it.
            let _ = sender.send(result);
            drop(database);
        }));
        self.running += 1;
        Ok(())
    }

    /// Waits for one.
    fn wait(&mut self) -> Result<()> {
        let lost = || Error::Invalid("internal error: a segment was lost".into());
        stoa_scheduler::release();
        let result = self.receiver.recv().map_err(|_| lost())?;
        self.record(result)
    }

    /// The size of the rows that are still being encoded.
    pub(crate) fn running_bytes(&mut self) -> Result<usize> {
        while let Ok(result) = self.receiver.try_recv() {
            self.record(result)?;
        }
        Ok(self.running_bytes)
    }

    /// Waits until all are encoded.
    pub(crate) fn drain(&mut self) -> Result<()> {
        while self.running > 0 {
            self.wait()?;
        }
        Ok(())
    }

    fn record(&mut self, result: Result<Flushed>) -> Result<()> {
        self.running -= 1;
        let mut flushed = result?;
        self.running_bytes -= flushed.bytes;
        // A thread keeps its stack until it is joined.
        self.done
            .iter_mut()
            .filter(|done| done.sync.as_ref().is_some_and(JoinHandle::is_finished))
            .try_for_each(Flushed::synced)?;
        if let Some(origins) = flushed.origins.take().filter(|origins| self.numbers + origins.numbers() <= MAX_ROW_NUMBERS) {
            self.numbers += origins.numbers();
            self.origins.insert(flushed.segment.id(), origins);
        }
        self.done.push(flushed);
        Ok(())
    }

    /// Where the rows of the segments came from, by the segment's number.
    pub(crate) fn take_origins(&mut self) -> BTreeMap<u64, Origins> {
        std::mem::take(&mut self.origins)
    }

    /// Waits for all to be on disk. Segments come back in the order in which they were started.
    pub(crate) fn finish(&mut self) -> Result<Vec<(usize, Arc<Segment>)>> {
        self.drain()?;
        let mut segments = Vec::new();
        for mut flushed in self.done.drain(..) {
            flushed.synced()?;
            segments.push((flushed.partition, flushed.segment));
        }
        segments.sort_by_key(|(_, segment)| segment.id());
        Ok(segments)
    }
}
