//! Rows on their way into a partition.

use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_columnstore::{Origin, RowNames, TableWriter};
use stoa_exec::scheduler::Workers;
use stoa_exec::{MemoryBudget, Reservation};
use stoa_rpc::ipc::read_rows;
use stoa_rpc::leaf::Load;
use stoa_rpc::{Failure, FailureKind, Result, RowOrigin};

use crate::runner::Runner;
use crate::transaction::Part;

/// A load buffers at most this fraction of its memory limit, since sorting and encoding copy the rows.
const BUFFER_FRACTION: usize = 4;

/// The memory of one partition's writer. Rows that exceed it become a segment early.
pub(crate) struct WriterMemory {
    reservation: Reservation,
    limit: usize,
    node: Arc<MemoryBudget>,
}

impl WriterMemory {
    /// For one of so many writers of a statement.
    pub fn new(runner: &Runner, budget: &Arc<MemoryBudget>, writers: usize) -> WriterMemory {
        let node = runner.admission.memory().clone();
        let limit = budget.limit().min(node.limit()) / BUFFER_FRACTION / writers.max(1);
        WriterMemory { reservation: budget.reserve("rows of a load"), limit, node }
    }

    /// Adds rows to the writer.
    pub fn push(&mut self, writer: &mut TableWriter, rows: &RecordBatch, origin: Option<Origin>) -> stoa_columnstore::Result<()> {
        writer.push_from(rows, origin)?;
        if !stoa_exec::write::reserve_buffer(&mut self.reservation, writer.buffered_bytes()?, self.limit, &self.node) {
            writer.spill()?;
            // Shrinking cannot fail.
            let _ = self.reservation.resize(0);
        }
        Ok(())
    }
}

/// A load into one partition. Dropped before its commit, nothing of it stays.
pub(crate) struct PartitionLoad {
    /// `None` once it is committed, or given to its transaction.
    writer: Option<TableWriter>,
    /// Of the transaction that commits it; `None`: it commits by itself.
    part: Option<Arc<Part>>,
    /// Where the next rows come from, if they follow those before.
    next: Option<Origin>,
    workers: Workers,
    memory: WriterMemory,
}

impl PartitionLoad {
    pub fn new(writer: TableWriter, part: Option<Arc<Part>>, workers: Workers, memory: WriterMemory) -> PartitionLoad {
        PartitionLoad { writer: Some(writer), part, next: None, workers, memory }
    }
}

fn origin(sent: &RowOrigin) -> Origin {
    let unit = if sent.lines { RowNames::LINES } else { RowNames::ROWS };
    let all = Origin::new(&sent.file.as_str().into(), RowNames { unit, first: sent.first });
    // Other partitions have the rows between these.
    if sent.numbers.is_empty() { all } else { all.picked(&sent.numbers) }
}

/// The load is over.
fn over() -> Failure {
    Failure::new(FailureKind::Fatal, "this load has ended")
}

impl Load for PartitionLoad {
    fn write(&mut self, chunk: Vec<u8>, sent: Option<RowOrigin>) -> Result<()> {
        let writer = self.writer.as_mut().ok_or_else(over)?;
        let batches = read_rows(chunk)?;
        let mut next = sent.as_ref().map(origin).or_else(|| self.next.take());
        let push = || {
            batches.iter().try_for_each(|batch| {
                writer.table().def.check_rows(batch)?;
                let after = next.as_ref().map(|next| next.after(batch.num_rows()));
                self.memory.push(writer, batch, std::mem::replace(&mut next, after))
            })
        };
        self.workers.run(push)?;
        self.next = next;
        Ok(())
    }

    fn prepare(&mut self) -> Result<()> {
        if let Some(part) = &self.part {
            let writer = self.writer.take().ok_or_else(over)?;
            return self.workers.install(|| part.attach(writer));
        }
        let writer = self.writer.as_mut().ok_or_else(over)?;
        self.workers.install(|| writer.prepare()).map_err(Failure::from)
    }

    fn commit(&mut self) -> Result<()> {
        let writer = self.writer.take().ok_or_else(over)?;
        writer.commit().map(drop).map_err(Failure::from)
    }
}
