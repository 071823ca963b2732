//! Rows for other nodes, which go out when they fill a chunk: one dictionary then serves many rows. Workers encode the chunks; the thread
//! of the call sends them, as that may wait for the network.

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;
use stoa_exec::batch::codes::{in_one_batch, to_send};
use stoa_exec::row_bytes;
use stoa_exec::scheduler::Workers;
use stoa_rpc::ipc::{CHUNK_BYTES, RowForm, write_rows};
use stoa_rpc::leaf::{Delivery, common_form};
use stoa_rpc::{ChunkSink, Result};

use crate::steps::map_steps;

/// Batches of fewer rows, in the mean, are sent as one.
const SMALL_BATCH: usize = 1024;
/// Fewer bytes are encoded on the calling thread.
const FEW_BYTES: usize = 64 << 10;
/// Chunks that each worker encodes before any is sent.
const AHEAD: usize = 4;

/// The rows that wait, by where they go.
pub(crate) struct Outbox<'a> {
    workers: &'a Workers,
    receivers: Vec<Receiver<'a>>,
    /// By receiver.
    filling: Vec<Bundle>,
    full: Vec<Bundle>,
    sent: u64,
}

/// Where rows go.
pub(crate) enum Receiver<'a> {
    /// Each of these leaves gets all of them.
    Leaves(Vec<Box<dyn Delivery + 'a>>),
    /// The caller of a fragment, which has asked for codes.
    Caller(&'a mut dyn ChunkSink, RowForm),
}

/// Rows for one receiver.
struct Bundle {
    to: usize,
    batches: Vec<RecordBatch>,
    bytes: usize,
}

impl<'a> Outbox<'a> {
    pub fn new(workers: &'a Workers, receivers: Vec<Receiver<'a>>) -> Outbox<'a> {
        let filling = (0..receivers.len()).map(Bundle::new).collect();
        Outbox { workers, receivers, filling, full: vec![], sent: 0 }
    }

    /// Takes rows for the receiver at a position.
    pub fn put(&mut self, to: usize, batches: &[RecordBatch]) -> Result<()> {
        for batch in batches.iter().filter(|batch| batch.num_rows() > 0) {
            let bundle = &mut self.filling[to];
            bundle.bytes += row_bytes(batch);
            bundle.batches.push(batch.clone());
            if bundle.bytes >= CHUNK_BYTES {
                self.full.push(std::mem::replace(bundle, Bundle::new(to)));
            }
            if self.full.len() >= AHEAD * self.workers.threads() {
                self.send()?;
            }
        }
        Ok(())
    }

    /// Sends the rows that fill chunks.
    pub fn send(&mut self) -> Result<()> {
        let full = std::mem::take(&mut self.full);
        let forms = full.iter().map(|bundle| self.receivers[bundle.to].form()).collect::<Result<Vec<_>>>()?;
        let chunks: Result<Vec<_>> = if full.iter().map(|bundle| bundle.bytes).sum::<usize>() < FEW_BYTES {
            full.iter().zip(forms).map(|(bundle, form)| bundle.chunks(form)).collect()
        } else {
            let bundles: Vec<(&Bundle, RowForm)> = full.iter().zip(forms).collect();
            map_steps(self.workers, bundles, |(bundle, form)| bundle.chunks(form))
        };
        for (bundle, chunks) in full.iter().zip(chunks?) {
            for chunk in chunks {
                self.sent += self.receivers[bundle.to].write(chunk)?;
            }
        }
        Ok(())
    }

    /// Sends the rest and waits until it has arrived: all bytes that went out.
    pub fn finish(mut self) -> Result<u64> {
        self.full.extend(self.filling.drain(..).filter(|bundle| !bundle.batches.is_empty()));
        self.send()?;
        let mut leaves: Vec<_> = self.receivers.iter_mut().flat_map(Receiver::leaves).collect();
        leaves.iter_mut().for_each(|leaf| leaf.close());
        leaves.iter_mut().try_for_each(|leaf| leaf.finish())?;
        Ok(self.sent)
    }
}

impl<'a> Receiver<'a> {
    fn leaves(&mut self) -> &mut [Box<dyn Delivery + 'a>] {
        match self {
            Receiver::Leaves(leaves) => leaves,
            Receiver::Caller(..) => &mut [],
        }
    }

    fn form(&mut self) -> Result<RowForm> {
        match self {
            Receiver::Leaves(leaves) => common_form(leaves),
            Receiver::Caller(_, form) => Ok(*form),
        }
    }

    /// The bytes that went out.
    fn write(&mut self, chunk: Vec<u8>) -> Result<u64> {
        let bytes = chunk.len() as u64;
        match self {
            Receiver::Caller(caller, _) => caller.write(chunk).map(|()| bytes),
            Receiver::Leaves(leaves) => {
                let copies = std::iter::repeat_n(chunk, leaves.len());
                leaves.iter_mut().zip(copies).map(|(leaf, chunk)| leaf.write(chunk).map(|()| bytes)).sum()
            }
        }
    }
}

impl Bundle {
    fn new(to: usize) -> Bundle {
        Bundle { to, batches: vec![], bytes: 0 }
    }

    fn chunks(&self, form: RowForm) -> Result<Vec<Vec<u8>>> {
        let rows: usize = self.batches.iter().map(RecordBatch::num_rows).sum();
        let mut columns = self.batches.iter().flat_map(RecordBatch::columns);
        let are_plain = !columns.any(|column| matches!(column.data_type(), DataType::Dictionary(..)));
        let mut chunks = vec![];
        let mut keep = |chunk| {
            chunks.push(chunk);
            Ok(())
        };
        if are_plain && rows >= SMALL_BATCH * self.batches.len() {
            write_rows(&self.batches, form, &mut keep)?;
        } else {
            write_rows(&[to_send(&in_one_batch(&self.batches)?, form >= RowForm::Codes)?], form, &mut keep)?;
        }
        Ok(chunks)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use arrow::array::{ArrayRef, Int64Array};
    use parking_lot::Mutex;
    use stoa_rpc::ipc::{read_chunk, read_rows};

    use super::*;

    fn workers() -> Workers {
        let scheduler = stoa_exec::scheduler::Scheduler::default();
        scheduler.start(2).unwrap();
        scheduler.workers()
    }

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

    /// Takes a form of rows, and keeps those that came.
    struct Forms {
        takes: RowForm,
        came: Arc<Mutex<Vec<RowForm>>>,
    }

    impl ChunkSink for Forms {
        fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
            let coded = |batch: &RecordBatch| matches!(batch.column(0).data_type(), arrow::datatypes::DataType::Dictionary(..));
            let is_packed = read_chunk(chunk.clone()).is_err();
            self.came.lock().extend(read_rows(chunk)?.iter().map(|batch| match (coded(batch), is_packed) {
                (true, true) => RowForm::Packed,
                (true, false) => RowForm::Codes,
                (false, _) => RowForm::Canonical,
            }));
            Ok(())
        }
    }

    impl Delivery for Forms {
        fn form(&mut self) -> Result<RowForm> {
            Ok(self.takes)
        }

        fn finish(&mut self) -> Result<()> {
            Ok(())
        }
    }

    #[test]
    fn rows_have_the_form_that_all_leaves_know() {
        let strings: arrow::array::DictionaryArray<arrow::datatypes::UInt32Type> = (0..1000).map(|i| ["a", "b"][i % 2]).collect();
        let values = arrow::compute::cast(strings.values(), &arrow::datatypes::DataType::Utf8View).unwrap();
        let column: ArrayRef = Arc::new(strings.with_values(values));
        let batch = RecordBatch::try_from_iter([("a", column)]).unwrap();
        let workers = workers();
        for takes in [RowForm::Packed, RowForm::Codes, RowForm::Canonical].map(|form| [RowForm::Packed, form]) {
            let came = Arc::new(Mutex::new(vec![]));
            let leaves = takes.map(|takes| Box::new(Forms { takes, came: came.clone() }) as Box<dyn Delivery>);
            let mut outbox = Outbox::new(&workers, vec![Receiver::Leaves(leaves.into())]);
            outbox.put(0, &[batch.clone(), batch.clone()]).unwrap();
            outbox.finish().unwrap();
            assert_eq!(*came.lock(), [takes[1]; 2]);
        }
    }

    #[test]
    fn small_batches_of_a_shuffle_go_out_together() {
        let workers = workers();
        for size in [100, 2000] {
            let counts = [0, 1].map(|_| Arc::<[AtomicUsize; 2]>::default());
            let receivers = counts.iter().map(|counts| Receiver::Leaves(vec![Box::new(Counted(counts.clone()))]));
            let mut outbox = Outbox::new(&workers, receivers.collect());
            let column: ArrayRef = Arc::new(Int64Array::from_iter_values(0..size));
            let batch = RecordBatch::try_from_iter([("a", column)]).unwrap();
            outbox.put(1, &vec![batch; 2_000_000 / size as usize]).unwrap();
            assert!(counts[1][1].load(Ordering::Relaxed) > 800_000, "rows that fill many chunks wait to be sent");
            outbox.send().unwrap();
            assert!(counts[1][1].load(Ordering::Relaxed) > 1_600_000, "rows that fill chunks wait for the end");
            let sent = outbox.finish().unwrap();
            let [other, [chunks, rows]] = counts.map(|counts| [0, 1].map(|i: usize| counts[i].load(Ordering::Relaxed)));
            assert_eq!((other, rows), ([0, 0], 2_000_000));
            assert!(chunks <= 32 && sent > 16_000_000, "{chunks} chunks of {sent} bytes");
        }
    }
}
