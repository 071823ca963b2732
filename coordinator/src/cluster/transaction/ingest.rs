//! Batches of pipelines on the leaves: each reads its slices into a write operator, and the coordinator sees only their reports.
//!
//! No call is repeated. After a failure the operator is dropped with the rows that it has staged, and another attempt has a new number.

use stoa_engine::{LeafBatch, Result, WriteSession};
use stoa_exec::CancelToken;
use stoa_exec::write::{IdDemand, WriteCounts};
use stoa_plan::write::{LeafOperator, WriteKind};
use stoa_rpc::leaf::{IdCount, WriteSetup};

use super::ClusterTransaction;
use super::leaf_writes::{Open, call_all};
use crate::cluster::fragments::{all_or_worst, at, check_online};

/// A partition that gets fewer bytes logs its rows. This is more than for a statement, because batches follow one another.
const MIN_SEGMENT_BYTES: u32 = 1 << 20;

impl ClusterTransaction {
    /// As [`stoa_engine::Transaction::ingest_on_leaves`].
    pub(super) fn run_ingest(
        &mut self,
        batch: LeafBatch<'_>,
        session: &mut dyn WriteSession,
        cancel: &CancelToken,
    ) -> Result<Option<WriteCounts>> {
        self.usable()?;
        let (write, def) = (batch.write, self.def(&batch.write.table)?);
        let Some(leaves) = self.leaves_of(write) else { return Ok(None) };
        self.participants.will_read(&leaves)?;
        let setup = self.write_setup(write, &session.changed_columns(), &def, cancel)?;
        let open = self.open_write(
            write,
            &leaves,
            &WriteSetup { min_segment_bytes: MIN_SEGMENT_BYTES, spreads: batch.spreads, ..setup },
        )?;
        if !self.read_shares(batch, &open, cancel)? || loses_order(&write.operator, &open, cancel)? {
            return Ok(None);
        }
        self.finish_write(&def, write, open, session, cancel).map(Some)
    }

    /// Starts all shares, and passes on their outcomes in order. False if one is not accepted.
    fn read_shares(&self, batch: LeafBatch<'_>, open: &[Open], cancel: &CancelToken) -> Result<bool> {
        // Auto-increment values are assigned in the order of the addresses too.
        let mut readers = Vec::from_iter(open);
        readers.sort_by(|a, b| a.0.cmp(&b.0));
        let mut calls = vec![];
        for share in batch.shares {
            let Some((address, write)) = readers.get(share.leaf) else { return Ok(false) };
            calls.push((address, write.ingest(share.step, share.task)));
        }
        let leaves = Vec::from_iter(open.iter().map(|(address, _)| address.clone()));
        let poll = || -> stoa_rpc::Result<()> {
            cancel.check()?;
            check_online(&self.shared, &self.database().name, &leaves)
        };
        for (address, call) in calls {
            let accepted = call.wait_while(poll).map(|outcome| (batch.accept)(&outcome));
            if !matches!(accepted, Ok(true)) {
                for (_, write) in open {
                    write.cancel();
                }
                cancel.check()?;
                return Ok(accepted.map_err(|failure| at(address, failure))?);
            }
        }
        Ok(true)
    }
}

/// Whether rows of an upsert with explicit auto-increment values may have overtaken rows that wait for generated ones.
fn loses_order(operator: &LeafOperator, open: &[Open], cancel: &CancelToken) -> Result<bool> {
    let Some(step) = operator.steps.first().filter(|step| step.kind != WriteKind::Insert && !step.ids.is_empty()) else {
        return Ok(false);
    };
    let mut demands = vec![IdDemand::default(); step.ids.len()];
    for columns in all_or_worst(call_all(open, cancel, |_, write| write.count_ids()).into_iter())? {
        for (sum, IdCount { missing, largest }) in demands.iter_mut().zip(columns) {
            *sum += IdDemand { missing, largest };
        }
    }
    Ok(demands.iter().any(|sum| sum.missing > 0 && sum.largest.is_some()))
}
