//! Has the leaves of a cluster read and write a batch.
//!
//! Only a bad record is an error on a leaf. If a leaf cannot read its share for another reason, the session reads the batch: it either
//! has the access that the leaf lacks, or meets the same error.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_columnstore::{TableDef, checksum};
use stoa_error::{Failure, FailureKind};
use stoa_exec::CancelToken;
use stoa_exec::write::WriteCounts;
use stoa_ingest::internal::{Report, Slice, Task, decode_outcome, encode_task};
use stoa_plan::write::LeafOperator;

use super::assignment::{Assignment, Division};
use super::plan::Bound;
use crate::writes::Writes;
use crate::writes::compile::leaves_run;
use crate::writes::leaf_write::LeafWrite;
use crate::{LeafBatch, LeafShare, Result, Transaction};

/// After an attempt in vain, the session reads for this multiple of the time that was lost,
const PAUSE_FACTOR: u32 = 20;

/// but at most for this long.
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// The state that a pipeline keeps between its batches on leaves. Losing it changes only speed.
#[derive(Default)]
pub(crate) struct OnLeaves {
    assignment: Mutex<Assignment>,
    /// Set while the last attempt was in vain.
    paused_until: Mutex<Option<Instant>>,
}

impl OnLeaves {
    /// Writes a batch, after [`Transaction::savepoint`]. `None`: nothing has changed, and the session must read the batch.
    pub fn write(
        &self,
        writes: &Writes,
        transaction: &mut dyn Transaction,
        def: &TableDef,
        bound: &Bound,
        task: &Task,
        cancel: &CancelToken,
    ) -> Result<Option<stoa_ingest::Result<(Report, WriteCounts)>>> {
        let (leaves, began) = (transaction.master_leaves(), Instant::now());
        let is_paused = self.paused_until.lock().is_some_and(|until| began < until);
        // Older leaves know neither positions in files nor leader epochs.
        if leaves == 0 || task.slices.is_empty() || is_paused || !writes.store().deployment().leaves_run_whole_plans() {
            return Ok(None);
        }
        if !task.transform.values.iter().all(|value| leaves_run(writes.store(), &value.query)) {
            return Ok(None);
        }
        let division = self.assignment.lock().divide(&task.slices, leaves);
        let Some(write) = LeafWrite::pipeline(writes, &bound.plan, division.shares.len()) else { return Ok(None) };
        let shares = encode_shares(task, &division, &write.plan.operator, leaves);
        let Ok(shares) = shares.inspect_err(|error| self.pause(def, began, &error.to_string())) else { return Ok(None) };
        let (mut report, mut failure) = (Report::default(), None);
        let mut expected = division.shares.iter().map(|(_, range)| &task.slices[range.clone()]);
        let mut accept = |outcome: &[u8]| {
            match decode_outcome(outcome, expected.next().unwrap_or_default()) {
                Ok(share) => {
                    report.slices.extend(share.slices);
                    report.rejected.extend(share.rejected);
                    report.notices.extend(share.notices);
                }
                Err(error) => failure = Some(error),
            }
            failure.is_none()
        };
        let batch = LeafBatch { write: &write.plan, shares, spreads: !division.is_even, accept: &mut accept };
        let written = write.ingest(writes, transaction, def, batch, cancel);
        let reason = match (written, failure) {
            (Ok(Some(counts)), _) => {
                check_complete(&report, counts)?;
                self.assignment.lock().note_batch(report.slices.iter().map(|slice| slice.bytes).fold(0, u64::saturating_add));
                *self.paused_until.lock() = None;
                return Ok(Some(Ok((report, counts))));
            }
            (Ok(None), Some(error @ stoa_ingest::Error::Record(_))) => return Ok(Some(Err(error))),
            (Ok(None), Some(error)) => error.to_string(),
            (Ok(None), None) => "the batch has both explicit and generated auto-increment values".to_owned(),
            // Leaves stage the rows of upserts and those that wait for ids, whereas the session streams them.
            (Err(error), _) if error.kind() == FailureKind::Memory => {
                cancel.check()?;
                transaction.undo();
                error.to_string()
            }
            (Err(error), _) => return Err(error),
        };
        self.pause(def, began, &reason);
        Ok(None)
    }

    fn pause(&self, def: &TableDef, began: Instant, reason: &str) {
        let until = Instant::now() + (began.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE);
        if self.paused_until.lock().replace(until).is_none() {
            tracing::info!(table = %def.name, reason, "leaves cannot read a pipeline's batch: reading it on the coordinator");
        }
    }
}

fn encode_shares(
    task: &Task,
    division: &Division,
    operator: &LeafOperator,
    leaves: usize,
) -> stoa_ingest::Result<Vec<LeafShare>> {
    // Small sources would otherwise all be read by the same leaf.
    let rotation = match task.slices.first() {
        // Generated ids follow the order of the leaves.
        Some(Slice::File(_)) if operator.needs_ids() && division.shares.len() > 1 => 0,
        Some(Slice::File(slice)) => checksum(slice.file.name.as_bytes()),
        _ => checksum(task.source.location.as_bytes()),
    };
    let mut shares = vec![];
    for (position, (leaf, range)) in (0u32..).zip(&division.shares) {
        shares.push(LeafShare {
            leaf: (leaf + rotation as usize % leaves) % leaves,
            step: if operator.bulk { 0 } else { position },
            task: encode_task(task, &task.slices[range.clone()])?,
        });
    }
    Ok(shares)
}

/// Offsets may advance only if every row that was read has reached a partition.
fn check_complete(report: &Report, counts: WriteCounts) -> Result<()> {
    let read = report.slices.iter().map(|slice| slice.rows).fold(0, u64::saturating_add);
    if read != counts.proposed {
        let message = format!("the leaves read {read} rows of a batch, but received {}", counts.proposed);
        return Err(Failure::new(FailureKind::Retryable, message).into());
    }
    Ok(())
}
