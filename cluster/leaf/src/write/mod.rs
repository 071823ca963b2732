//! The open write operators of a leaf, and the rows that other leaves send them.
//!
//! Staged rows reach the transaction only when the coordinator applies them. A fragment that outlives its failed statement therefore
//! changes nothing.

mod bulk;
mod ingest;
mod sink;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_columnstore::{RowSet, decode_definition};
use stoa_exec::QueryContext;
use stoa_exec::scheduler::Workers;
use stoa_exec::write::{StagedWrite, add_addresses};
use stoa_plan::internal::decode_operator;
use stoa_plan::write::WriteKind;
use stoa_rpc::ipc::read_rows;
use stoa_rpc::leaf::{Delivery, WriteSetup};
use stoa_rpc::{ChunkSink, Failure, FailureKind, Result};

pub(crate) use bulk::BulkSink;
pub(crate) use ingest::ingest;
pub(crate) use sink::{Node, WriteSink};

/// The number under which leaves send bitmaps of deleted rows. New rows have the number of their step.
const DELETED: u32 = u32::MAX;
/// Consecutive rows that go to one partition when they are spread.
const SPREAD_ROWS: u64 = 1 << 16;

/// The open operators, by their numbers.
#[derive(Default)]
pub(crate) struct Writes(Mutex<HashMap<u64, Weak<Staging>>>);

impl Writes {
    /// Opens an operator for these partitions. It stays open until it is dropped.
    pub fn open(&self, setup: WriteSetup, ordinals: Vec<u32>, ctx: QueryContext, workers: Workers) -> Result<Arc<Staging>> {
        let WriteSetup { write: number, definition, operator, addresses, owners, spreads, .. } = setup;
        if owners.iter().any(|owner| *owner as usize >= addresses.len()) {
            return Err(Failure::new(FailureKind::Fatal, "a write operator targets an unknown leaf"));
        }
        let operator = decode_operator(&operator, &[]).map_err(|e| Failure::new(FailureKind::User, e.to_string()))?;
        let seed = stoa_columnstore::checksum(&number.to_le_bytes()) as u32;
        let write = StagedWrite::changing(decode_definition(&definition)?, operator, (ordinals, owners.len() as u32), seed, ctx)?;
        let inserts = write.operator().steps.iter().all(|step| matches!(step.kind, WriteKind::Insert | WriteKind::Upsert(_)));
        let spread = (spreads && inserts && write.def().shard_key.is_empty()).then(|| AtomicU64::new(seed.into()));
        let staging = Arc::new(Staging {
            number,
            write,
            workers,
            addresses,
            owners,
            spread,
            failure: OnceLock::new(),
            bulk: OnceLock::new(),
        });
        let mut open = self.0.lock();
        open.retain(|_, write| write.strong_count() > 0);
        open.insert(number, Arc::downgrade(&staging));
        Ok(staging)
    }

    pub fn get(&self, number: u64) -> Result<Arc<Staging>> {
        let found = self.0.lock().get(&number).and_then(Weak::upgrade);
        found.ok_or_else(|| Failure::new(FailureKind::Retryable, format!("write {number} is no longer running on this leaf")))
    }

    pub fn cancel_all(&self) {
        self.0.lock().values().filter_map(Weak::upgrade).for_each(|staging| staging.write.context().cancel.cancel());
    }
}

/// An open operator.
pub(crate) struct Staging {
    number: u64,
    pub write: StagedWrite,
    pub workers: Workers,
    addresses: Vec<String>,
    /// For each partition, a position in `addresses`.
    owners: Vec<u32>,
    /// Counts rows from a random start, if they take turns among the partitions of all leaves.
    spread: Option<AtomicU64>,
    /// Why received rows could not be staged. Applying reports it, because the reply to a chunk would lose its kind.
    pub failure: OnceLock<Failure>,
    /// Takes the rows instead of `write`, if the operator is a bulk insert.
    pub bulk: OnceLock<BulkSink>,
}

impl Staging {
    /// The partition for so many rows that were routed to `ordinal`.
    fn destination(&self, ordinal: u32, rows: usize) -> u32 {
        let turn = |count: &AtomicU64| count.fetch_add(rows as u64, Ordering::Relaxed) / SPREAD_ROWS;
        self.spread.as_ref().map_or(ordinal, |count| (turn(count) % self.owners.len() as u64) as u32)
    }

    /// Takes routed rows for a partition of this leaf.
    fn stage(&self, ordinal: u32, step: u32, rows: &RecordBatch) -> Result<()> {
        self.bulk.get().map_or_else(|| self.write.stage(ordinal, step, rows), |bulk| bulk.push(ordinal, rows))
    }

    /// Takes the rows that another leaf sends under a number.
    pub fn receive(self: Arc<Self>, number: u32) -> Box<dyn Delivery> {
        Box::new(Incoming { staging: self, number })
    }
}

struct Incoming {
    staging: Arc<Staging>,
    number: u32,
}

impl Incoming {
    fn take(&self, rows: &RecordBatch) -> Result<()> {
        let Incoming { staging, number } = self;
        if *number == DELETED && rows.num_columns() == 1 {
            let mut deleted = RowSet::default();
            add_addresses(&mut deleted, rows)?;
            return staging.write.stage_deleted(&deleted);
        }
        staging.write.route_received(*number, rows)?.iter().try_for_each(|(ordinal, rows)| staging.stage(*ordinal, *number, rows))
    }
}

impl ChunkSink for Incoming {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        let Staging { workers, failure, .. } = &*self.staging;
        if failure.get().is_none()
            && let Err(error) = workers.run(|| read_rows(chunk)?.iter().try_for_each(|rows| self.take(rows)))
        {
            failure.get_or_init(|| error);
        }
        Ok(())
    }
}

impl Delivery for Incoming {
    fn finish(&mut self) -> Result<()> {
        Ok(())
    }
}
