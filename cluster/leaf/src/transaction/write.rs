//! Applies the rows that a write operator has staged to the partitions of a transaction.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::{RowNames, RowSet, TableDef};
use stoa_exec::write::{WriteCounts, WriteTarget};
use stoa_plan::write::WriteKind;
use stoa_rpc::leaf::{LeafWrite, WriteSetup, Written};
use stoa_rpc::{Failure, Result};

use super::{Part, Transaction, refused};
use crate::load::WriterMemory;
use crate::write::{BulkSink, Staging};

/// The coordinator's handle of a write operator.
pub(super) struct OpenWrite {
    transaction: Arc<Transaction>,
    staging: Arc<Staging>,
}

impl OpenWrite {
    pub fn new(transaction: Arc<Transaction>, setup: WriteSetup) -> Result<OpenWrite> {
        let staging = transaction.runner.open_write(setup, transaction.setup.ordinals.clone())?;
        let (operator, open) = (staging.write.operator(), OpenWrite { transaction, staging: staging.clone() });
        if operator.bulk && operator.steps.iter().all(|step| step.kind == WriteKind::Insert) {
            let sink = open.bulk_sink()?;
            staging.bulk.get_or_init(|| sink);
        }
        Ok(open)
    }

    fn bulk_sink(&self) -> Result<BulkSink> {
        let (Transaction { runner, partitions, .. }, write) = (&*self.transaction, &self.staging.write);
        let _scope = self.staging.workers.task().enter();
        let open = |(ordinal, part): (&u32, &Arc<Part>)| {
            let writer = part.database.writer(&write.def().name).map_err(refused)?;
            writer.table().def.check_revision(write.def().revision())?;
            Ok((*ordinal, writer, WriterMemory::new(runner, &write.context().memory, partitions.len())))
        };
        partitions.iter().map(open).collect::<Result<_>>().map(BulkSink::new)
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
        let (write, part) = (&self.staging.write, self.transaction.changed(ordinal)?);
        let def = write.def();
        // Addresses do not depend on the columns.
        if write.operator().steps.iter().any(|step| step.kind != WriteKind::Delete) {
            part.table(&def.name).map_or(Ok(()), |seen| seen.def.check_revision(def.revision()))?;
        }
        Ok(Target { transaction: &self.transaction, part, def })
    }
}

impl LeafWrite for OpenWrite {
    fn apply(&self) -> Result<Written> {
        let Staging { write, workers, failure, .. } = &*self.staging;
        failure.get().cloned().map_or(Ok(()), Err)?;
        let attached = self.attach_segments()?;
        let (mut counts, mut changed) = workers.run_small(|| write.apply(|ordinal| self.target(ordinal)))?;
        for (ordinal, rows) in attached {
            changed.insert(ordinal);
            counts += WriteCounts { proposed: rows, inserted: rows, ..WriteCounts::default() };
        }
        let WriteCounts { proposed, inserted, updated, removed, unchanged } = counts;
        Ok(Written { ordinals: changed.into_iter().collect(), proposed, inserted, updated, removed, unchanged })
    }

    fn cancel(&self) {
        self.staging.write.context().cancel.cancel();
    }
}

/// The table in one partition.
struct Target<'a> {
    transaction: &'a Transaction,
    part: &'a Part,
    def: &'a TableDef,
}

impl Target<'_> {
    fn compute<T: Send>(
        &self,
        rows: usize,
        work: impl FnOnce(&mut stoa_columnstore::Transaction, &str) -> stoa_columnstore::Result<T> + Send,
    ) -> Result<T> {
        self.part.with(|state| self.transaction.compute(rows, || work(&mut state.transaction, &self.def.name)).map_err(refused))
    }

    fn added(&self, rows: u64) -> Result<()> {
        self.part.with(|state| {
            state.rows += rows as usize;
            Ok(())
        })?;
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
}
