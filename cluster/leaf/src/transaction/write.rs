//! Applies the rows that a write operator has staged to the partitions of a transaction.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow::array::{ArrayRef, RecordBatch};
use parking_lot::Mutex;
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{RowNames, RowSet, TableDef};
use stoa_exec::CancelToken;
use stoa_exec::scheduler::Workers;
use stoa_exec::write::{Applied, IdDemand, IdRange, WriteCounts, WriteTarget};
use stoa_plan::write::WriteKind;
use stoa_rpc::ipc::{CHUNK_BYTES, write_chunks};
use stoa_rpc::leaf::{IdCount, IdSlice, LeafService, LeafWrite, WriteCall, WriteSetup, Written};
use stoa_rpc::{Failure, Result};

use super::{Part, State, Transaction, refused};
use crate::load::WriterMemory;
use crate::write::{BulkSink, Node, Staging, WriteSink, ingest};

/// Rows that are too few for segments take at most this fraction of the memory limit.
const HELD_FRACTION: usize = 8;

/// The coordinator's handle of a write operator.
pub(super) struct OpenWrite {
    transaction: Arc<Transaction>,
    staging: Arc<Staging>,
    /// Encoded rows for RETURNING that did not fit the last reply.
    unsent: Mutex<VecDeque<Vec<u8>>>,
}

impl OpenWrite {
    pub fn new(transaction: Arc<Transaction>, setup: WriteSetup) -> Result<OpenWrite> {
        let min_segment_bytes = setup.min_segment_bytes as usize;
        let staging = transaction.runner.open_write(setup, transaction.setup.ordinals.clone())?;
        transaction.partitions.values().try_for_each(|part| transaction.settle(part, &staging.write.def().name))?;
        let (operator, open) =
            (staging.write.operator(), OpenWrite { transaction, staging: staging.clone(), unsent: Mutex::default() });
        if operator.bulk && operator.steps.iter().all(|step| step.kind == WriteKind::Insert) {
            let sink = open.bulk_sink(min_segment_bytes)?;
            staging.bulk.get_or_init(|| sink);
        }
        Ok(open)
    }

    fn bulk_sink(&self, min_segment_bytes: usize) -> Result<BulkSink> {
        let (Transaction { runner, partitions, .. }, write) = (&*self.transaction, &self.staging.write);
        let _scope = self.staging.workers.task().enter();
        let open = |(ordinal, part): (&u32, &Arc<Part>)| {
            let writer = part.database.writer(&write.def().name).map_err(refused)?;
            writer.table().def.check_revision(write.def().revision())?;
            Ok((*ordinal, writer, WriterMemory::new(runner, &write.context().memory, partitions.len())))
        };
        let affordable = write.context().memory.limit() / HELD_FRACTION / partitions.len().max(1);
        Ok(BulkSink::new(partitions.iter().map(open).collect::<Result<_>>()?, min_segment_bytes.min(affordable)))
    }

    /// Attaches the segments of a bulk insert, and stages the rows of partitions that got few. Returns the attached rows by partition.
    fn attach_segments(&self) -> Result<Vec<(u32, u64)>> {
        let Staging { write, workers, bulk, .. } = &*self.staging;
        let (mut attached, mut large) = (vec![], vec![]);
        for (ordinal, partition) in bulk.get().map(BulkSink::take).unwrap_or_default() {
            partition.held.iter().try_for_each(|rows| write.stage(ordinal, 0, rows))?;
            if partition.writer.rows() > 0 {
                attached.push((ordinal, partition.writer.rows()));
                large.push((self.transaction.changed(ordinal)?, partition));
            }
        }
        // One thread more than workers keeps these busy while a file is synced.
        let results = stoa_rpc::parallel::map(large, workers.threads() + 1, |(part, mut partition)| {
            write.context().cancel.check()?;
            partition.writer.prepare().map_err(refused)?;
            workers.install(|| part.attach(partition.writer))
        });
        results.into_iter().collect::<Result<()>>()?;
        Ok(attached)
    }

    fn target(&self, ordinal: u32) -> Result<Target<'_>> {
        let write = &self.staging.write;
        Target::open(
            &self.transaction,
            write.def(),
            ordinal,
            !write.operator().only_deletes() || !write.operator().returned.is_empty(),
        )
    }

    fn apply_staged(&self) -> Result<Written> {
        let Staging { write, workers, failure, .. } = &*self.staging;
        failure.get().cloned().map_or(Ok(()), Err)?;
        let (buffered, attached) = (self.transaction.buffered_bytes(), self.attach_segments()?);
        let Applied { mut counts, mut changed, insert_id } = workers.run_small(|| write.apply(|ordinal| self.target(ordinal)))?;
        self.transaction.stage_statement(buffered, !attached.is_empty(), self.cancel_token())?;
        for (ordinal, rows) in attached {
            changed.insert(ordinal);
            counts += WriteCounts { proposed: rows, inserted: rows, ..WriteCounts::default() };
        }
        Ok(Written::new(counts, changed, insert_id))
    }

    fn next_chunks(&self) -> Result<Vec<Vec<u8>>> {
        let (mut unsent, mut chunks, mut bytes) = (self.unsent.lock(), vec![], 0);
        while bytes < CHUNK_BYTES {
            if let Some(chunk) = unsent.pop_front() {
                bytes += chunk.len();
                chunks.push(chunk);
                continue;
            }
            let Some(rows) = self.staging.write.next_returned()? else { break };
            write_chunks(&[rows], &mut |chunk| {
                unsent.push_back(chunk);
                Ok(())
            })?;
        }
        Ok(chunks)
    }
}

impl Node for OpenWrite {
    fn workers(&self) -> &Workers {
        &self.staging.workers
    }

    fn cancel_token(&self) -> &CancelToken {
        &self.staging.write.context().cancel
    }

    fn is_here(&self, address: &str) -> bool {
        address == self.transaction.setup.address
    }

    fn peer(&self, address: &str) -> Result<Arc<dyn LeafService>> {
        self.transaction.runner.peers.leaf(address)
    }
}

impl LeafWrite for OpenWrite {
    fn ingest(&self, step: u32, task: Vec<u8>) -> WriteCall<Vec<u8>> {
        ingest(self, &self.staging, step, &task, &self.transaction.runner.source_access()).into()
    }

    fn count_ids(&self) -> WriteCall<Vec<IdCount>> {
        let demands = self.staging.write.id_demands().into_iter();
        WriteCall::from(Ok(Vec::from_iter(demands.map(|IdDemand { missing, largest }| IdCount { missing, largest }))))
    }

    fn assign_ids(&self, slices: Vec<IdSlice>) -> WriteCall<()> {
        let range = |IdSlice { first, increment, count, offset }| (IdRange { first, increment, count }, offset);
        let held = self.staging.write.assign_ids(slices.into_iter().map(range).collect());
        held.and_then(|held| WriteSink::release(self, &self.staging, &held)).into()
    }

    fn apply(&self) -> WriteCall<Written> {
        self.apply_staged().into()
    }

    fn returned(&self) -> WriteCall<Vec<Vec<u8>>> {
        self.next_chunks().into()
    }

    fn cancel(&self) {
        self.cancel_token().cancel();
    }
}

/// The table in one partition.
pub(super) struct Target<'a> {
    transaction: &'a Transaction,
    part: &'a Part,
    def: &'a TableDef,
    uses_columns: bool,
}

impl<'a> Target<'a> {
    /// A statement that uses only addresses does not depend on the definition.
    pub fn open(transaction: &'a Transaction, def: &'a TableDef, ordinal: u32, uses_columns: bool) -> Result<Target<'a>> {
        let target = Target { transaction, part: transaction.changed(ordinal)?, def, uses_columns };
        if uses_columns {
            target.part.with(|State { transaction, .. }| Ok(transaction.settle(&def.name)?))?;
        }
        Ok(target)
    }

    fn compute<T: Send>(
        &self,
        rows: usize,
        work: impl FnOnce(&mut stoa_columnstore::Transaction, &str) -> stoa_columnstore::Result<T> + Send,
    ) -> Result<T> {
        self.part.with(|State { transaction, .. }| {
            if let Some(seen) = self.uses_columns.then(|| transaction.table(&self.def.name)).flatten() {
                seen.def.check_revision(self.def.revision())?;
            }
            self.transaction.compute(rows, || work(transaction, &self.def.name)).map_err(refused)
        })
    }

    fn count(&self, rows: u64) -> Result<()> {
        self.part.with(|state| {
            state.rows += rows as usize;
            Ok(())
        })
    }

    fn added(&self, rows: u64) -> Result<()> {
        self.count(rows)?;
        self.transaction.spill()
    }
}

impl WriteTarget for Target<'_> {
    type Error = Failure;

    fn def(&self) -> &TableDef {
        self.def
    }

    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        self.compute(rows.num_rows(), |part, table| part.duplicates(table, rows, RowNames::default()))
    }

    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        self.compute(addresses.len(), |part, table| part.read(table, addresses))
    }

    fn delete(&mut self, rows: &RowSet) -> Result<()> {
        self.compute(0, |part, table| part.delete_set(table, rows)).map(drop)
    }

    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<()> {
        let numbers: Vec<u32> = numbers.take(rows.num_rows()).map(|number| number.try_into().unwrap_or(u32::MAX)).collect();
        self.added(self.compute(rows.num_rows(), |part, table| part.insert(table, rows, &numbers[..]))?)
    }

    fn reinsert(&mut self, rows: &RecordBatch) -> Result<()> {
        self.added(self.compute(0, |part, table| part.reinsert(table, rows, RowNames::default()))?)
    }

    fn reinsert_versions(&mut self, rows: &RecordBatch, replaced: Replaced<'_>) -> Result<()> {
        self.added(self.compute(0, |part, table| part.reinsert_versions(table, rows, replaced))?)
    }

    fn read_columns(&self, addresses: &[u64], ordinals: &[u32]) -> Result<Vec<ArrayRef>> {
        self.compute(addresses.len(), |part, table| part.read_columns(table, addresses, Some(ordinals)))
    }

    fn patch_memory(&self, address: u64, rows: u64, changed: &[u32]) -> Result<Option<usize>> {
        self.compute(0, |part, table| part.patch_memory(table, address, rows, changed))
    }

    fn patch(&mut self, addresses: &[u64], changed: &[u32], values: &[ArrayRef]) -> Result<()> {
        self.compute(usize::MAX, |part, table| part.patch(table, addresses, changed, values))?;
        // The statement then waits until the replicas have the file.
        self.transaction.is_large.store(true, Ordering::Relaxed);
        // A spill could drop the segment of the next patch.
        self.count(addresses.len() as u64)
    }
}
