//! Rows of other fragments on their way into a query. Chunks that fit memory are decoded by the workers of the first fragment that reads them.

use std::sync::Arc;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_exec::scheduler::Workers;
use stoa_exec::{Inbox, ReceivedRows, Reservation};
use stoa_rpc::ipc::{bytes_when_read, read_rows};
use stoa_rpc::leaf::Delivery;
use stoa_rpc::{ChunkSink, Failure, Result};

use crate::query::Query;
use crate::steps::map_steps;

/// Rows from one sender. They are the query's once all have come.
pub(crate) struct Incoming {
    query: Arc<Query>,
    number: u32,
    inbox: Inbox,
    /// The first rows, whose memory the inbox holds.
    chunks: Vec<Vec<u8>>,
}

struct Rows {
    decoded: ReceivedRows,
    /// Those that are not decoded yet.
    chunks: Vec<Vec<u8>>,
}

/// All rows of one sender, and the memory that they hold.
pub(crate) struct Arrived {
    rows: Mutex<Result<Rows>>,
    _reservation: Reservation,
}

impl Incoming {
    pub fn new(query: Arc<Query>, number: u32) -> Incoming {
        Incoming { inbox: Inbox::new(query.context()), query, number, chunks: vec![] }
    }

    /// Takes rows that are here already.
    pub fn take(&mut self, batches: &[RecordBatch]) -> Result<()> {
        Ok(self.inbox.add(batches)?)
    }
}

impl ChunkSink for Incoming {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        let Some(chunk) = self.keep(chunk)? else { return Ok(()) };
        read_rows(chunk)?.iter().try_for_each(|batch| Ok(self.inbox.store(batch)?))
    }
}

impl Delivery for Incoming {
    fn keep(&mut self, chunk: Vec<u8>) -> Result<Option<Vec<u8>>> {
        if self.query.is_cancelled() {
            return Err(Failure::cancelled());
        }
        if !self.inbox.reserve(bytes_when_read(&chunk))? {
            return Ok(Some(chunk));
        }
        self.chunks.push(chunk);
        Ok(None)
    }

    fn finish(&mut self) -> Result<()> {
        let (decoded, _reservation) = std::mem::replace(&mut self.inbox, Inbox::new(self.query.context())).finish();
        let rows = Rows { decoded, chunks: std::mem::take(&mut self.chunks) };
        self.query.received(self.number, Arrived { rows: Mutex::new(Ok(rows)), _reservation });
        Ok(())
    }
}

impl Arrived {
    /// The rows in the order in which they were sent. Damaged chunks are an error for every fragment that reads them.
    pub fn rows(&self, workers: &Workers) -> Result<ReceivedRows> {
        let mut rows = self.rows.lock();
        if let Ok(whole) = &mut *rows
            && let Err(failure) = whole.decode(workers)
        {
            *rows = Err(failure);
        }
        rows.as_ref().map(|rows| rows.decoded.clone()).map_err(Failure::clone)
    }
}

impl Rows {
    fn decode(&mut self, workers: &Workers) -> Result<()> {
        let chunks = std::mem::take(&mut self.chunks);
        let read = |chunk| read_rows(chunk).map(ReceivedRows::from);
        let decoded: Result<Vec<ReceivedRows>> =
            if chunks.len() > 1 { map_steps(workers, chunks, read) } else { chunks.into_iter().map(read).collect() };
        decoded?.into_iter().for_each(|rows| self.decoded.append(rows));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array};
    use stoa_exec::MemoryBudget;
    use stoa_rpc::ipc::one_chunk;

    use super::*;

    #[test]
    fn a_damaged_chunk_fails_every_reader() {
        let workers = stoa_exec::scheduler::Scheduler::default().workers();
        let batch = RecordBatch::try_from_iter([("a", Arc::new(Int64Array::from(vec![1, 2])) as ArrayRef)]).unwrap();
        let whole = one_chunk(&batch).unwrap();
        let arrived = |chunks| Arrived {
            rows: Mutex::new(Ok(Rows { decoded: ReceivedRows::default(), chunks })),
            _reservation: MemoryBudget::new(0).reserve("rows"),
        };
        let (good, bad) = (arrived(vec![whole.clone(); 2]), arrived(vec![whole.clone(), whole[..whole.len() / 2].to_vec()]));
        for _ in 0..2 {
            assert_eq!(good.rows(&workers).unwrap().in_memory(), [batch.clone(), batch.clone()]);
            assert!(bad.rows(&workers).unwrap_err().message.contains("cannot be read"));
        }
    }
}
