//! Rows of other fragments on their way into a query. Chunks are decoded by the workers of the first fragment that reads them.

use std::sync::Arc;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use rayon::ThreadPool;
use rayon::prelude::*;
use stoa_exec::{Reservation, row_bytes};
use stoa_rpc::ipc::read_chunk;
use stoa_rpc::leaf::Delivery;
use stoa_rpc::{ChunkSink, Failure, Result};

use crate::query::Query;

/// Rows from one sender. They are the query's once all have come.
pub(crate) struct Incoming {
    query: Arc<Query>,
    number: u32,
    rows: Rows,
    reservation: Reservation,
}

#[derive(Default)]
struct Rows {
    batches: Vec<RecordBatch>,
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
        let reservation = query.memory().reserve("rows from other leaves");
        Incoming { query, number, rows: Rows::default(), reservation }
    }

    /// Takes rows that are here already.
    pub fn take(&mut self, batches: &[RecordBatch]) -> Result<()> {
        self.reservation.grow(batches.iter().map(row_bytes).sum())?;
        self.rows.batches.extend_from_slice(batches);
        Ok(())
    }
}

impl ChunkSink for Incoming {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        if self.query.is_cancelled() {
            return Err(Failure::cancelled());
        }
        self.reservation.grow(chunk.len())?;
        self.rows.chunks.push(chunk);
        Ok(())
    }
}

impl Delivery for Incoming {
    fn finish(&mut self) -> Result<()> {
        let _reservation = std::mem::replace(&mut self.reservation, self.query.memory().reserve("rows from other leaves"));
        self.query.received(self.number, Arrived { rows: Mutex::new(Ok(std::mem::take(&mut self.rows))), _reservation });
        Ok(())
    }
}

impl Arrived {
    /// The rows in the order in which they were sent. Damaged chunks are an error for every fragment that reads them.
    pub fn batches(&self, pool: &ThreadPool) -> Result<Vec<RecordBatch>> {
        let mut rows = self.rows.lock();
        if let Ok(whole) = &mut *rows
            && let Err(failure) = whole.decode(pool)
        {
            *rows = Err(failure);
        }
        rows.as_ref().map(|rows| rows.batches.clone()).map_err(Failure::clone)
    }
}

impl Rows {
    fn decode(&mut self, pool: &ThreadPool) -> Result<()> {
        let chunks = std::mem::take(&mut self.chunks);
        let read = |chunk: Vec<u8>| Ok(read_chunk(chunk)?.1);
        let decoded: Result<Vec<Vec<RecordBatch>>> = if chunks.len() > 1 {
            pool.install(|| chunks.into_par_iter().map(read).collect())
        } else {
            chunks.into_iter().map(read).collect()
        };
        self.batches.extend(decoded?.into_iter().flatten());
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
        let pool = rayon::ThreadPoolBuilder::new().num_threads(2).build().unwrap();
        let batch = RecordBatch::try_from_iter([("a", Arc::new(Int64Array::from(vec![1, 2])) as ArrayRef)]).unwrap();
        let whole = one_chunk(&batch).unwrap();
        let arrived = |chunks| Arrived {
            rows: Mutex::new(Ok(Rows { batches: vec![], chunks })),
            _reservation: MemoryBudget::new(0).reserve("rows"),
        };
        let (good, bad) = (arrived(vec![whole.clone(); 2]), arrived(vec![whole.clone(), whole[..whole.len() / 2].to_vec()]));
        for _ in 0..2 {
            assert_eq!(good.batches(&pool).unwrap(), [batch.clone(), batch.clone()]);
            assert!(bad.batches(&pool).unwrap_err().message.contains("cannot be read"));
        }
    }
}
