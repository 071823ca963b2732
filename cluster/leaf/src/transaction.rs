//! A transaction on a leaf: one of each partition that it may change, and one of the REFERENCE tables.
//!
//! To the storage every partition is a data directory of its own, whose rows have addresses in partition 0. To the rest of the cluster
//! an address carries the ordinal of its partition; those of REFERENCE tables stay as they are.

mod locks;
mod part;
mod prepare;
mod small;
mod staging;
mod write;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_columnstore::{MAX_PARTITIONS, RowSet, address_in_partition, partition_of_address};
use stoa_exec::Reservation;
use stoa_exec::scheduler::Workers;
use stoa_rpc::internal::{Output, PendingLocks, PlanCall, ResultLocks, WriteRequest, read_table_rows};
use stoa_rpc::ipc::one_chunk;
use stoa_rpc::leaf::{
    Freshness, LeafQuery, LeafTransaction, LeafWrite, Load, LockReply, LockRequest, NumberedRows, QueryLimits, QuerySetup,
    REFERENCE, TransactionSetup, WriteSetup,
};
use stoa_rpc::{Failure, FailureKind, Result, parallel};

pub(crate) use self::part::Part;
use self::part::{State, over};
use crate::databases::Parts;
use crate::load::{PartitionLoad, WriterMemory};
use crate::read_clock::ReadClock;
use crate::runner::{Entered, Runner};
use crate::tables::Tables;

/// Calls with at most this many rows run on the calling thread, where they wait for no other statement.
const SMALL_WRITE_ROWS: usize = 4096;
/// How long a load waits for prepared transactions on its table: longer than the recovery from a lost coordinator takes.
const LOAD_WAIT: Duration = Duration::from_secs(5);

/// A table of the coordinator's plan was dropped, or replaced, since the transaction began: planned again, the statement may succeed.
fn refused(error: stoa_columnstore::Error) -> Failure {
    let gone = matches!(error, stoa_columnstore::Error::NoSuchTable(_));
    let failure = Failure::from(error);
    if gone { Failure { kind: FailureKind::Altered, ..failure } } else { failure }
}

fn abandoned(number: u64) -> Failure {
    let what = format!("transaction {number} was rolled back because contact with its coordinator was lost during the commit");
    Failure::new(FailureKind::Conflict, format!("{what}: nothing was changed, run the transaction again"))
}

/// A transaction.
pub(crate) struct Transaction {
    copies: Parts,
    /// The partitions with a copy on this leaf, including replicas.
    local_ordinals: Vec<u32>,
    clock: Arc<ReadClock>,
    setup: TransactionSetup,
    /// A reading of the clock at its beginning.
    began: u64,
    reference: Arc<Part>,
    partitions: BTreeMap<u32, Arc<Part>>,
    runner: Arc<Runner>,
    /// For its large writes.
    workers: Workers,
    /// Of the rows that it added.
    memory: Mutex<Reservation>,
    /// It may have segments, or many rows in memory.
    is_large: AtomicBool,
    has_read_view: AtomicBool,
    records_reads: AtomicBool,
    entered: Entered,
}

impl Transaction {
    pub fn begin(setup: TransactionSetup, parts: &Parts, runner: &Arc<Runner>, clock: &Arc<ReadClock>) -> Result<Transaction> {
        let mut partitions = BTreeMap::new();
        for ordinal in &setup.ordinals {
            partitions.insert(*ordinal, Part::begin(&parts.get(&setup.database, *ordinal)?, setup.timestamp, setup.blind)?);
        }
        let reference = Part::begin(&parts.reference, setup.timestamp, setup.blind)?;
        let memory = Mutex::new(runner.memory().reserve("rows of a transaction"));
        let (copies, clock) = (parts.clone().only(&setup.ordinals), clock.clone());
        Ok(Transaction {
            began: clock.exchange(0),
            copies,
            local_ordinals: parts.ordinals(),
            clock,
            setup,
            reference,
            partitions,
            runner: runner.clone(),
            workers: runner.workers(),
            memory,
            is_large: AtomicBool::new(false),
            has_read_view: AtomicBool::new(false),
            records_reads: AtomicBool::new(false),
            entered: runner.enter_transaction()?,
        })
    }

    /// Does work whose cost grows with a number of rows.
    fn compute<T: Send>(&self, rows: usize, work: impl FnOnce() -> T + Send) -> T {
        if rows <= SMALL_WRITE_ROWS { work() } else { self.workers.install(work) }
    }

    fn part(&self, ordinal: u32) -> Result<&Arc<Part>> {
        let found = if ordinal == REFERENCE { Some(&self.reference) } else { self.partitions.get(&ordinal) };
        let what = || format!("partition {ordinal} of '{}' is not in this transaction", self.setup.database);
        found.ok_or_else(|| Failure::new(FailureKind::Fatal, what()))
    }

    /// The part that a change is of. Leaves that are away do not keep those of REFERENCE tables waiting once the coordinator hears of them.
    fn changed(&self, ordinal: u32) -> Result<&Arc<Part>> {
        self.runner.changes_reference.fetch_or(ordinal == REFERENCE, Ordering::Relaxed);
        self.part(ordinal)
    }

    /// Waits for the commits to a table that precede the transaction.
    fn settle(&self, part: &Part, table: &str) -> Result<()> {
        if !self.setup.blind {
            return Ok(part.table(table).map(drop)?);
        }
        Ok(part.database.settled_timestamp(&[table.to_owned()], self.began, LOAD_WAIT).map(drop)?)
    }

    fn parts(&self) -> impl Iterator<Item = &Arc<Part>> {
        self.partitions.values().chain([&self.reference])
    }

    fn add(&self, table: &str, ordinal: u32, rows: NumberedRows, keeps_keys: bool) -> Result<()> {
        let NumberedRows { chunk, numbers } = rows;
        let batch = self.batch(chunk, &numbers)?;
        self.changed(ordinal)?.with(|state| {
            state.check_rows(table, &batch)?;
            state.rows += batch.num_rows();
            if keeps_keys {
                return state.transaction.reinsert(table, &batch, &numbers[..]).map_err(refused);
            }
            let inserted = self.compute(batch.num_rows(), || state.transaction.insert(table, &batch, &numbers[..]));
            inserted.map_err(refused)
        })?;
        self.spill()
    }

    /// Spills inserted rows, the largest buffer first, until the rest fit in memory.
    fn spill(&self) -> Result<()> {
        let mut memory = self.memory.lock();
        loop {
            let bytes = self.buffered_bytes();
            self.is_large.fetch_or(bytes > staging::LARGE_BYTES, Ordering::Relaxed);
            if stoa_exec::write::reserve_buffer(&mut memory, bytes, self.runner.spill_threshold(), self.runner.admission.memory())
            {
                return Ok(());
            }
            self.is_large.store(true, Ordering::Relaxed);
            let largest = self.parts().max_by_key(|part| part.buffered_bytes()).unwrap_or(&self.reference);
            largest.with(|state| self.workers.install(|| state.transaction.spill()).map_err(refused))?;
        }
    }

    /// The one batch of a chunk, with as many numbers as rows.
    fn batch(&self, chunk: Vec<u8>, numbers: &[u32]) -> Result<RecordBatch> {
        let batch = one_batch(chunk)?;
        if batch.num_rows() != numbers.len() {
            let what = format!("received {} rows with {} row numbers", batch.num_rows(), numbers.len());
            return Err(Failure::new(FailureKind::User, what));
        }
        Ok(batch)
    }
}

fn one_batch(chunk: Vec<u8>) -> Result<RecordBatch> {
    let mut batches = read_table_rows(chunk)?;
    match (batches.pop(), batches.is_empty()) {
        (Some(batch), true) => Ok(batch),
        _ => Err(Failure::new(FailureKind::User, "a transaction must send one batch at a time")),
    }
}

/// Addresses in a partition as its data directory has them.
fn own_addresses(ordinal: u32, addresses: &[u64]) -> Result<Vec<u64>> {
    let expected = if ordinal == REFERENCE { 0 } else { ordinal };
    match addresses.iter().find(|address| partition_of_address(**address) != expected) {
        Some(address) => Err(Failure::new(FailureKind::User, format!("row {address:#x} is not in the specified partition"))),
        None => Ok(addresses.iter().map(|address| address_in_partition(*address, 0)).collect()),
    }
}

impl LeafTransaction for Transaction {
    fn query(&self, query: u64) -> Result<Arc<dyn LeafQuery>> {
        self.limited_query(query, QueryLimits::default())
    }

    fn limited_query(&self, query: u64, limits: QueryLimits) -> Result<Arc<dyn LeafQuery>> {
        let TransactionSetup { database, address, ordinals, timestamp, freshness, .. } = self.setup.clone();
        let tables = Tables::seen_by(&self.reference, &self.partitions, &ordinals)?;
        self.runner.begin(QuerySetup { query, limits, database, address, ordinals, timestamp, freshness, tables: vec![] }, tables)
    }

    fn look_up(&self, ordinals: Vec<u32>, plan: Vec<u8>) -> Option<Vec<u8>> {
        self.runner.look_up(&plan, &Tables::seen_by(&self.reference, &self.partitions, &ordinals).ok()?)
    }

    fn query_small(&self, plan: PlanCall, locks: Option<ResultLocks>) -> Result<Output> {
        small::query(self, &plan, locks)
    }

    fn write_small(&self, request: WriteRequest) -> Result<Output> {
        small::write(self, request)
    }

    fn insert(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<()> {
        self.add(table, ordinal, rows, false)
    }

    fn reinsert(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<()> {
        self.add(table, ordinal, rows, true)
    }

    fn insert_all(&self, table: &str, partitions: Vec<(u32, NumberedRows)>, keeps_keys: bool) -> Result<()> {
        let rows: usize = partitions.iter().map(|(_, rows)| rows.numbers.len()).sum();
        let width = if rows <= SMALL_WRITE_ROWS { 1 } else { self.workers.threads() };
        parallel::map(partitions, width, |(ordinal, rows)| self.add(table, ordinal, rows, keeps_keys)).into_iter().collect()
    }

    fn delete_set(&self, table: &str, ordinal: u32, rows: Vec<u8>) -> Result<()> {
        RowSet::from_bytes(&rows)?.by_partition().into_iter().try_for_each(|(found, rows)| {
            if found != if ordinal == REFERENCE { 0 } else { ordinal } {
                return Err(Failure::new(
                    FailureKind::User,
                    format!("rows of partition {found} are not in the specified partition"),
                ));
            }
            let delete = |state: &mut State| state.transaction.delete_set(table, &rows.in_partition(0)).map_err(refused);
            self.changed(ordinal)?.with(delete).map(drop)
        })
    }

    fn delete(&self, table: &str, ordinal: u32, addresses: &[u64]) -> Result<()> {
        let addresses = own_addresses(ordinal, addresses)?;
        let delete = |state: &mut State| state.transaction.delete(table, &addresses).map_err(refused);
        self.changed(ordinal)?.with(delete).map(drop)
    }

    fn delete_rows(&self, table: &str, ordinal: u32, chunk: Vec<u8>) -> Result<()> {
        let batch = one_batch(chunk)?;
        let delete = |state: &mut State| {
            state.check_rows(table, &batch)?;
            let found = self.compute(batch.num_rows(), || state.transaction.locate(table, &batch));
            found.and_then(|addresses| state.transaction.delete(table, &addresses)).map_err(refused)
        };
        self.changed(ordinal)?.with(delete).map(drop)
    }

    fn load(&self, table: &str, ordinal: u32) -> Result<Box<dyn Load>> {
        let part = self.changed(ordinal)?;
        self.is_large.store(true, Ordering::Relaxed);
        // An acknowledged delete may have freed keys that the load adds.
        if part.database.table(table).is_some_and(|table| !table.def.unique_keys.is_empty()) {
            self.settle(part, table)?;
        }
        let _scope = self.workers.task().enter();
        let writer = part.database.writer(table).map_err(refused)?;
        let writers = if ordinal == REFERENCE { 1 } else { self.partitions.len() };
        let memory = WriterMemory::new(&self.runner, &self.runner.memory(), writers);
        Ok(Box::new(PartitionLoad::new(writer, Some(part.clone()), self.workers.clone(), memory)))
    }

    fn write(self: Arc<Self>, setup: WriteSetup) -> Result<Arc<dyn LeafWrite>> {
        Ok(Arc::new(write::OpenWrite::new(self, setup)?))
    }

    fn truncate(&self, table: &str, ordinal: u32) -> Result<()> {
        self.settle(self.part(ordinal)?, table)?;
        self.changed(ordinal)?.with(|state| state.transaction.truncate(table).map_err(refused))
    }

    fn duplicates(&self, table: &str, ordinal: u32, rows: NumberedRows) -> Result<Vec<(u32, u64)>> {
        let NumberedRows { chunk, numbers } = rows;
        let batch = self.batch(chunk, &numbers)?;
        let find = |state: &mut State| {
            state.check_rows(table, &batch)?;
            let found = self.compute(batch.num_rows(), || state.transaction.duplicates(table, &batch, &numbers[..]));
            found.map_err(refused)
        };
        let whole = if ordinal == REFERENCE { 0 } else { ordinal };
        let found = self.part(ordinal)?.with(find)?;
        Ok(found.into_iter().map(|(row, address)| (row as u32, address_in_partition(address, whole))).collect())
    }

    fn read(&self, table: &str, ordinal: u32, addresses: &[u64]) -> Result<Vec<u8>> {
        let addresses = own_addresses(ordinal, addresses)?;
        let read = |state: &mut State| {
            let columns = self.compute(addresses.len(), || state.transaction.read(table, &addresses));
            let columns = columns.map_err(refused)?;
            let seen = state.transaction.table(table).ok_or_else(over)?;
            let rows = RecordBatch::try_new(seen.def.schema(), columns);
            let rows = rows.map_err(|e| Failure::new(FailureKind::Fatal, e.to_string()))?;
            seen.def.marked(&rows).map_err(refused)
        };
        one_chunk(&self.part(ordinal)?.with(read)?)
    }

    fn lock(&self, request: LockRequest) -> Result<LockReply> {
        self.serve_lock(request)
    }

    fn acquire_locks(self: Arc<Self>, timeout: Duration, preempt: Option<u64>) -> PendingLocks {
        self.pending_locks(timeout, preempt)
    }

    fn rewind(&self, timestamp: u64, freshness: Freshness) -> Result<()> {
        if !self.has_read_view.load(Ordering::Relaxed) {
            self.refresh(timestamp, freshness)?;
            self.has_read_view.store(true, Ordering::Relaxed);
        }
        self.in_all_parts(|transaction| {
            transaction.rewind();
            Ok(())
        })
    }

    fn displaced_keys(&self, table: &str, ordinal: u32, key: u32) -> Result<Option<Vec<u8>>> {
        let keys = self.part(ordinal)?.with(|state| state.transaction.displaced_keys(table, key as usize).map_err(refused))?;
        keys.as_ref().map(one_chunk).transpose()
    }

    fn hide_keys(&self, table: &str, ordinal: u32, key: u32, chunk: Vec<u8>) -> Result<()> {
        let keys = one_batch(chunk)?;
        self.part(ordinal)?.with(|state| state.transaction.hide_keys(table, key as usize, &keys).map_err(refused))
    }

    fn record_reads(&self) -> Result<()> {
        self.records_reads.store(true, Ordering::Relaxed);
        self.in_all_parts(|transaction| {
            transaction.validate_reads();
            Ok(())
        })
    }

    fn savepoint(&self) -> Result<()> {
        let mark = |state: &mut State| {
            state.savepoint = state.transaction.savepoint();
            Ok(())
        };
        self.parts().try_for_each(|part| part.with(mark))
    }

    fn undo(&self) -> Result<()> {
        let undo = |state: &mut State| {
            let State { transaction, savepoint, .. } = state;
            transaction.undo(savepoint.clone());
            Ok(())
        };
        self.parts().try_for_each(|part| part.with(undo))
    }

    fn set_savepoint(&self, number: u32) -> Result<()> {
        let set = |state: &mut State| {
            state.transaction.set_savepoint(number);
            Ok(())
        };
        self.parts().try_for_each(|part| part.with(set))
    }

    fn undo_to(&self, number: u32) -> Result<()> {
        let undo = |state: &mut State| {
            state.transaction.undo_to(number);
            Ok(())
        };
        self.parts().try_for_each(|part| part.with(undo))
    }

    fn stage(&self) -> Result<bool> {
        self.try_stage()
    }

    fn prepare(&self, ordinals: &[u32], decider: u32) -> Result<u64> {
        self.prepare_with(ordinals, decider, &[])
    }

    fn prepare_with(&self, ordinals: &[u32], decider: u32, elsewhere: &[u32]) -> Result<u64> {
        if decider >= MAX_PARTITIONS {
            return Err(Failure::new(FailureKind::Fatal, format!("partition {decider} cannot decide the transaction")));
        }
        self.stage_fully()?;
        let bounds = self.prepare_parts(ordinals, decider, elsewhere)?;
        // A fresh reading is a valid bound too, and tells the coordinator how far this clock is.
        Ok(if bounds.iter().any(|bound| *bound > 0) { self.clock.exchange(0) } else { 0 })
    }

    fn commit(&self, ordinal: u32, deciding: bool, prepared: u64) -> Result<u64> {
        self.stage_fully()?;
        let (part, number) = (self.part(ordinal)?, self.setup.transaction);
        let committed = part.take()?.commit(&self.workers, |open| {
            if deciding { open.commit_deciding(number, prepared) } else { open.commit().map(|()| 0) }
        });
        committed.map_err(|failure| match failure.kind {
            FailureKind::Conflict if stoa_columnstore::internal::is_aborted(&part.database, number) => abandoned(number),
            _ => failure,
        })
    }
}
