//! Rows for another node that go out when they fill a chunk: one dictionary then serves many rows.

use arrow::array::RecordBatch;
use stoa_exec::batch::codes::{in_one_batch, to_send};
use stoa_exec::row_bytes;
use stoa_rpc::ipc::{CHUNK_BYTES, write_chunks};
use stoa_rpc::leaf::Delivery;
use stoa_rpc::{ChunkSink, Result};

/// The rows that wait, and where they go.
pub(crate) struct Together<'a> {
    to: Receiver<'a>,
    waiting: Vec<RecordBatch>,
    bytes: usize,
}

enum Receiver<'a> {
    Leaf(Box<dyn Delivery + 'a>),
    Caller(&'a mut dyn ChunkSink),
}

impl<'a> Together<'a> {
    pub fn for_leaf(to: impl Delivery + 'a) -> Together<'a> {
        Together { to: Receiver::Leaf(Box::new(to)), waiting: vec![], bytes: 0 }
    }

    /// For the caller of a fragment, which has asked for codes.
    pub fn for_caller(to: &'a mut dyn ChunkSink) -> Together<'a> {
        Together { to: Receiver::Caller(to), waiting: vec![], bytes: 0 }
    }

    /// Takes rows: the bytes that went out.
    pub fn take(&mut self, batches: &[RecordBatch]) -> Result<u64> {
        let mut sent = 0;
        for batch in batches {
            self.bytes += row_bytes(batch);
            self.waiting.push(batch.clone());
            if self.bytes >= CHUNK_BYTES {
                sent += self.send()?;
            }
        }
        Ok(sent)
    }

    fn send(&mut self) -> Result<u64> {
        let (waiting, mut sent) = (std::mem::take(&mut self.waiting), 0);
        self.bytes = 0;
        if waiting.is_empty() {
            return Ok(0);
        }
        let (codes, to): (bool, &mut dyn ChunkSink) = match &mut self.to {
            Receiver::Leaf(leaf) => (leaf.takes_codes()?, &mut **leaf),
            Receiver::Caller(caller) => (true, &mut **caller),
        };
        write_chunks(&[to_send(&in_one_batch(&waiting)?, codes)?], &mut |chunk| {
            sent += chunk.len() as u64;
            to.write(chunk)
        })?;
        Ok(sent)
    }

    /// Sends the rest: its bytes.
    pub fn finish(&mut self) -> Result<u64> {
        let sent = self.send()?;
        if let Receiver::Leaf(leaf) = &mut self.to {
            leaf.finish()?;
        }
        Ok(sent)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use arrow::array::{ArrayRef, Int64Array};
    use parking_lot::Mutex;
    use stoa_rpc::ipc::read_chunk;

    use super::*;

    /// Counts chunks, and the rows in them.
    struct Counted(Arc<[AtomicUsize; 2]>);

    impl ChunkSink for Counted {
        fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
            let rows = read_chunk(chunk)?.1.iter().map(RecordBatch::num_rows).sum();
            self.0[0].fetch_add(1, Ordering::Relaxed);
            self.0[1].fetch_add(rows, Ordering::Relaxed);
            Ok(())
        }
    }

    impl Delivery for Counted {
        fn finish(&mut self) -> Result<()> {
            Ok(())
        }
    }

    /// Takes codes or not, and keeps whether they came.
    struct Codes {
        takes: bool,
        came: Arc<Mutex<Vec<bool>>>,
    }

    impl ChunkSink for Codes {
        fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
            let coded = |batch: &RecordBatch| matches!(batch.column(0).data_type(), arrow::datatypes::DataType::Dictionary(..));
            self.came.lock().extend(read_chunk(chunk)?.1.iter().map(coded));
            Ok(())
        }
    }

    impl Delivery for Codes {
        fn takes_codes(&mut self) -> Result<bool> {
            Ok(self.takes)
        }

        fn finish(&mut self) -> Result<()> {
            Ok(())
        }
    }

    #[test]
    fn only_leaves_that_know_codes_get_them() {
        let strings: arrow::array::DictionaryArray<arrow::datatypes::UInt32Type> = (0..1000).map(|i| ["a", "b"][i % 2]).collect();
        let values = arrow::compute::cast(strings.values(), &arrow::datatypes::DataType::Utf8View).unwrap();
        let column: ArrayRef = Arc::new(strings.with_values(values));
        let batch = RecordBatch::try_from_iter([("a", column)]).unwrap();
        for takes in [true, false] {
            let came = Arc::new(Mutex::new(vec![]));
            let mut together = Together::for_leaf(Codes { takes, came: came.clone() });
            together.take(&[batch.clone(), batch.clone()]).unwrap();
            together.finish().unwrap();
            assert_eq!(*came.lock(), [takes]);
        }
    }

    #[test]
    fn small_batches_of_a_shuffle_go_out_together() {
        let counts = Arc::<[AtomicUsize; 2]>::default();
        let mut together = Together::for_leaf(Counted(counts.clone()));
        let column: ArrayRef = Arc::new(Int64Array::from_iter_values(0..1000));
        let batch = RecordBatch::try_from_iter([("a", column)]).unwrap();
        let mut sent: u64 = (0..1000).map(|_| together.take(std::slice::from_ref(&batch)).unwrap()).sum();
        assert!(counts[1].load(Ordering::Relaxed) > 800_000, "rows that fill chunks wait for the end");
        sent += together.finish().unwrap();
        let [chunks, rows] = [0, 1].map(|i: usize| counts[i].load(Ordering::Relaxed));
        assert_eq!(rows, 1_000_000);
        assert!(chunks <= 16 && sent > 8_000_000, "{chunks} chunks of {sent} bytes");
    }
}
