//! START and STOP PIPELINE. They change only the catalog, which the scheduler follows.
//!
//! Every batch writes to the pipeline's table, so a new version of that table's definition fails the commit of a batch in progress.

use stoa_columnstore::{PipelineDef, PipelineState};
use stoa_exec::CancelToken;

use super::ddl;
use crate::pipelines::Pipeline;
use crate::writes::Writes;
use crate::{Error, Result, count};

/// The result of a statement that finds the pipeline in the state that it asks for.
pub(super) fn already(pipeline: &Pipeline, state: &str, skip: bool) -> Result<String> {
    let message = format!("pipeline '{}' is already {state}", pipeline.name);
    if skip { Ok(message + ", skipping") } else { Err(Error::Invalid(message)) }
}

pub(crate) fn start(writes: &Writes, pipeline: &Pipeline, if_not_running: bool) -> Result<String> {
    if *pipeline.state() == PipelineState::Running {
        return already(pipeline, "running", if_not_running);
    }
    pipeline.redefine(writes.store(), started(writes, pipeline)?)?;
    Ok(with_scheduler_note(writes, format!("pipeline {} started", pipeline.name)))
}

/// Starts none unless all are valid.
pub(super) fn start_all(writes: &Writes, mut all: Vec<Pipeline>) -> Result<String> {
    let store = writes.store();
    all.retain(|pipeline| *pipeline.state() != PipelineState::Running);
    let entry = |pipeline: &Pipeline| pipeline.check_privileges(store).and_then(|()| started(writes, pipeline));
    let entries = all.iter().map(entry).collect::<Result<Vec<_>>>()?;
    all.iter().zip(entries).try_for_each(|(pipeline, entry)| pipeline.redefine(store, entry))?;
    Ok(with_scheduler_note(writes, format!("{} started", count(all.len(), "pipeline"))))
}

/// The validated catalog entry of the running pipeline.
fn started(writes: &Writes, pipeline: &Pipeline) -> Result<PipelineDef> {
    let entry = PipelineDef { state: PipelineState::Running, ..ddl::with_live_definer(writes, pipeline) };
    ddl::validate(writes, &ddl::draft(&pipeline.name, entry.clone())?)?;
    Ok(entry)
}

fn with_scheduler_note(writes: &Writes, message: String) -> String {
    if writes.store().runs_pipelines() {
        return message;
    }
    message + "; background batches run only under `stoa serve`: to load now, use START PIPELINE ... FOREGROUND"
}

/// Without IF RUNNING, it also clears the state of a failed pipeline.
pub(crate) fn stop(writes: &Writes, pipeline: &Pipeline, if_running: bool, cancel: &CancelToken) -> Result<String> {
    match (pipeline.state(), if_running) {
        (PipelineState::Stopped, _) | (PipelineState::Error(_), true) => already(pipeline, "stopped", if_running),
        (PipelineState::Running | PipelineState::Error(_), _) => {
            pipeline.set_state(writes.store(), PipelineState::Stopped)?;
            fence(writes, pipeline, cancel)?;
            Ok(format!("pipeline {} stopped", pipeline.name))
        }
    }
}

pub(super) fn stop_all(writes: &Writes, mut all: Vec<Pipeline>, cancel: &CancelToken) -> Result<String> {
    all.retain(|pipeline| *pipeline.state() == PipelineState::Running);
    all.iter().try_for_each(|pipeline| stop(writes, pipeline, true, cancel).map(drop))?;
    Ok(format!("{} stopped", count(all.len(), "pipeline")))
}

/// Waits until no batch of an earlier definition can commit.
pub(super) fn fence(writes: &Writes, pipeline: &Pipeline, cancel: &CancelToken) -> Result<()> {
    writes.store().deployment().confirm_definition(&pipeline.table.name, cancel).map_err(|error| {
        Error::Unknown(format!("pipeline '{}' was changed, but its current batch may still commit: {error}", pipeline.name))
    })
}

/// Turns a failed pipeline into a stopped one before it runs in the foreground.
pub(super) fn clear_failure(writes: &Writes, pipeline: Pipeline, cancel: &CancelToken) -> Result<Pipeline> {
    if !matches!(pipeline.state(), PipelineState::Error(_)) {
        return Ok(pipeline);
    }
    let store = writes.store();
    if !store.text_forwarder().map_or(Ok(false), |leader| leader.stop_pipeline(&pipeline.name, cancel))? {
        pipeline.set_state(store.begin_ddl(cancel)?.as_deref().unwrap_or(store), PipelineState::Stopped)?;
    }
    Pipeline::find(store, &pipeline.name)
}
