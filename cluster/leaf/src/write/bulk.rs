//! The bulk sink of an INSERT: rows become segments while the input runs, instead of being spooled and logged.
//!
//! The transaction cannot read these segments, so the statement must be its last one. Files of a failed statement are deleted with
//! their writers, or by crash recovery.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use parking_lot::Mutex;
use stoa_columnstore::TableWriter;
use stoa_rpc::ipc::row_bytes;
use stoa_rpc::{Failure, FailureKind, Result};

use crate::load::WriterMemory;

/// A partition that gets fewer bytes logs its rows, which is cheaper than a segment.
const MIN_SEGMENT_BYTES: usize = 128 << 10;

/// The writers of a statement, by partition. Each is `None` once it is taken.
pub(crate) struct BulkSink(BTreeMap<u32, Mutex<Option<BulkPartition>>>);

/// The rows of one partition: all in `held`, or all in `writer`.
pub(crate) struct BulkPartition {
    pub writer: TableWriter,
    pub held: Vec<RecordBatch>,
    /// The bytes that it still lacks for a segment.
    lacks: usize,
    memory: WriterMemory,
}

impl BulkSink {
    pub fn new(writers: Vec<(u32, TableWriter, WriterMemory)>, min_segment_bytes: usize) -> BulkSink {
        let lacks = min_segment_bytes.max(MIN_SEGMENT_BYTES);
        let open = |(ordinal, writer, memory)| (ordinal, Mutex::new(Some(BulkPartition { writer, held: vec![], lacks, memory })));
        BulkSink(writers.into_iter().map(open).collect())
    }

    /// Takes conformed rows.
    pub fn push(&self, ordinal: u32, rows: &RecordBatch) -> Result<()> {
        let unknown = || Failure::new(FailureKind::Fatal, format!("partition {ordinal} is not in this transaction"));
        let (partition, rows) = (self.0.get(&ordinal).ok_or_else(unknown)?, compacted(rows)?);
        let mut partition = partition.try_lock().unwrap_or_else(|| {
            // The holder may be waiting for a worker to encode its rows.
            stoa_exec::scheduler::release();
            partition.lock()
        });
        let BulkPartition { writer, held, lacks, memory } = partition.as_mut().ok_or_else(Failure::cancelled)?;
        if *lacks > 0 {
            *lacks = lacks.saturating_sub(row_bytes(&rows));
        }
        held.push(rows);
        if *lacks == 0 {
            held.drain(..).try_for_each(|rows| memory.push(writer, &rows, None))?;
        }
        Ok(())
    }

    /// Ends the input.
    pub fn take(&self) -> Vec<(u32, BulkPartition)> {
        self.0.iter().filter_map(|(ordinal, partition)| Some((*ordinal, partition.lock().take()?))).collect()
    }
}

/// Copies strings that would keep much larger buffers alive.
fn compacted(rows: &RecordBatch) -> stoa_exec::Result<RecordBatch> {
    let compact = |column: &ArrayRef| -> ArrayRef {
        let Some(strings) = column.as_string_view_opt() else { return column.clone() };
        let held: usize = strings.data_buffers().iter().map(arrow::buffer::Buffer::capacity).sum();
        if held > 0 && held > 2 * strings.total_buffer_bytes_used() { Arc::new(strings.gc()) } else { column.clone() }
    };
    Ok(RecordBatch::try_new(rows.schema(), rows.columns().iter().map(compact).collect())?)
}
