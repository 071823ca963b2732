//! Feeds a write operator with this leaf's share of a pipeline's batch.
//!
//! Rows reach each partition in the order in which they were read, so the last version of a key wins.

use std::sync::Arc;

use stoa_exec::row_bytes;
use stoa_ingest::internal::{BatchReader, Report, decode_task, encode_outcome};
use stoa_ingest::source::SourceAccess;
use stoa_plan::write::WriteKind;
use stoa_rpc::{Failure, FailureKind, Result};

use super::{Node, Staging, WriteSink};

/// Rows are collected up to this size per worker, and then routed in parallel.
const ROUTED_BYTES: usize = 2 << 20;
/// They take at most this fraction of the memory limit.
const ROUTED_FRACTION: usize = 32;

/// Runs a task, and returns its encoded outcome. Errors of the reader are part of the outcome.
pub(crate) fn ingest(node: &dyn Node, staging: &Arc<Staging>, step: u32, task: &[u8], access: &SourceAccess) -> Result<Vec<u8>> {
    let outcome = run(node, staging, step, task, access);
    if let Ok(Ok(report)) = &outcome {
        metrics::counter!("stoa_pipeline_slices_total").increment(report.slices.len() as u64);
    } else {
        staging.failure.get_or_init(|| Failure::new(FailureKind::Retryable, "a batch was not read completely"));
    }
    Ok(encode_outcome(&outcome?))
}

fn run(
    node: &dyn Node,
    staging: &Arc<Staging>,
    step: u32,
    task: &[u8],
    access: &SourceAccess,
) -> Result<stoa_ingest::Result<Report>> {
    let Staging { write, workers, .. } = &**staging;
    if !write
        .operator()
        .steps
        .get(step as usize)
        .is_some_and(|step| matches!(step.kind, WriteKind::Insert | WriteKind::Upsert(_)))
    {
        return Err(Failure::new(FailureKind::Fatal, format!("step {step} of the write operator takes no new rows")));
    }
    let _scope = workers.task().enter();
    let open = |task| BatchReader::new(task, write.def(), access, write.context(), workers.threads());
    let mut reader = match decode_task(task).and_then(open) {
        Ok(reader) => reader,
        Err(error) => return Ok(Err(error)),
    };
    let mut sink = WriteSink::on(node, staging.clone(), step);
    let limit = (ROUTED_BYTES * workers.threads()).min(write.context().memory.limit() / ROUTED_FRACTION);
    let (mut batches, mut bytes) = (vec![], 0);
    while let Some(next) = reader.next_rows().transpose() {
        let batch = match next {
            Ok(batch) => batch,
            Err(error) => return Ok(Err(error)),
        };
        bytes += row_bytes(&batch);
        batches.push(batch);
        if bytes >= limit {
            sink.take(&std::mem::take(&mut batches))?;
            bytes = 0;
        }
    }
    sink.take(&batches)?;
    let sent = sink.finish()?;
    metrics::counter!("stoa_sent_bytes_total").increment(sent);
    Ok(reader.report())
}
