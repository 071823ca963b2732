//! Runs a pipeline within a statement.

use std::time::{Duration, Instant};

use stoa_exec::CancelToken;
use stoa_ingest::internal::Slice;

use super::Pipeline;
use super::backoff::{Backoff, Fault};
use super::planner::Mode;
use super::runner::Runner;
use crate::writes::Writes;
use crate::{Error, Result, wait};

/// How long a statement retries without progress. Failures of nodes are retried as long as for other statements.
const PATIENCE: Duration = Duration::from_secs(5);

/// What a foreground run has committed.
#[derive(Default)]
pub(crate) struct Loaded {
    pub batches: u64,
    pub rows: u64,
    pub rejected: u64,
    pub warnings: Vec<String>,
}

/// Loads what the source holds now, in at most `limit` batches. The batches before an error stay committed.
pub(crate) fn run(writes: &Writes, pipeline: &Pipeline, limit: Option<u64>, cancel: &CancelToken) -> Result<Loaded> {
    let mut runner = Runner::new(writes, pipeline, Mode::Foreground);
    let loaded = catch_up(&mut runner, limit, writes.cx().variables.lock_timeout(), cancel);
    runner.monitor.clear_retries();
    loaded
}

fn catch_up(runner: &mut Runner, limit: Option<u64>, lock_timeout: Duration, cancel: &CancelToken) -> Result<Loaded> {
    let (mut loaded, mut backoff) = (Loaded::default(), Backoff::default());
    while limit.is_none_or(|limit| loaded.batches < limit) {
        let (began, version) = (Instant::now(), runner.state.totals.version);
        let stepped = step(runner, &mut loaded, cancel);
        // A mirror also commits when it starts a copy again.
        let has_advanced = runner.state.totals.version != version && !runner.pipeline.definition.is_mirror();
        if has_advanced || stepped.is_ok() && !runner.is_resuming() {
            backoff = Backoff::default();
            runner.monitor.clear_retries();
        }
        let error = match stepped {
            Ok(true) => break,
            Ok(false) => continue,
            // Another batch could exceed the limit.
            Err(error @ Error::Unknown(_)) if limit.is_some() => return Err(error),
            Err(error) if cancel.check().is_err() || runner.is_superseded() => return Err(error),
            Err(error) => error,
        };
        runner.note_failure(&error);
        let fault = runner.fault(&error);
        let patience = match fault {
            _ if error.cause() == stoa_error::Cause::LockTimeout => lock_timeout.saturating_sub(began.elapsed()),
            Fault::Race | Fault::Unavailable => runner.store.retry_limit().0.max(PATIENCE),
            _ => PATIENCE,
        };
        match backoff.pause(fault, began.elapsed()) {
            Some(pause) if backoff.may_retry(fault, patience) => wait(pause, cancel)?,
            // The state table is probably unavailable too.
            _ if fault == Fault::Unavailable => return Err(error),
            _ => {
                // The client gets the error even if it cannot be stored.
                drop(runner.record_stop(&error, cancel));
                return Err(error);
            }
        }
    }
    let (files, definition) = (&runner.planner.files, &runner.pipeline.definition);
    let is_strict = definition.stop_on_error && !definition.skip.parser;
    if let Some(error) = files.unreadable().find(|error| is_strict || matches!(error, stoa_ingest::Error::Unavailable(_))) {
        return Err(error.clone().into());
    }
    loaded
        .warnings
        .extend(files.incomplete().map(|name| format!("file '{name}' is still being written and was not loaded to its end")));
    Ok(loaded)
}

/// Returns whether the run has caught up.
fn step(runner: &mut Runner, loaded: &mut Loaded, cancel: &CancelToken) -> Result<bool> {
    cancel.check()?;
    let step = runner.step(cancel)?;
    loaded.batches += step.batches;
    loaded.rows += step.rows;
    loaded.rejected += step.rejected;
    loaded.warnings.extend(step.warnings);
    if runner.planner.files.is_waiting() {
        let now = Instant::now();
        wait(runner.planner.next_poll(now).saturating_duration_since(now), cancel)?;
        return Ok(false);
    }
    if step.has_backlog {
        return Ok(false);
    }
    runner.planner.topic.check_complete(&runner.state)?;
    Ok(true)
}

/// The slices and the ID of the next batch, for TEST PIPELINE. Nothing is stored.
pub(crate) fn next_slices(writes: &Writes, pipeline: &Pipeline, cancel: &CancelToken) -> Result<(Vec<Slice>, u64)> {
    let mut runner = Runner::new(writes, pipeline, Mode::Inspect);
    runner.survey(cancel)?;
    let batch = runner.plan(cancel)?;
    runner.planner.topic.check_complete(&runner.state)?;
    Ok((batch.slices, batch.change.batch()))
}
