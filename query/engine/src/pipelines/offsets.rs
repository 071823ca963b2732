//! The statements that edit the state of a pipeline: SET OFFSETS, SKIP FILE, DROP FILE, DROP ORPHAN FILES and CLEAR PIPELINE ERRORS.

use stoa_exec::CancelToken;
use stoa_files::Cancel;
use stoa_ingest::source::kafka::{PartitionState, TopicState};
use stoa_ingest::source::{FileSource, Source};
use stoa_sql::PipelineOffsets;

use super::planner::Mode;
use super::planner::files::{Context, edits};
use super::runner::Runner;
use super::state::{Change, Cursor, State};
use super::{Pipeline, now};
use crate::writes::Writes;
use crate::{Error, Result};

/// Fills the status of a new pipeline. A source that does not answer is reported when the pipeline runs.
pub(crate) fn survey(writes: &Writes, pipeline: &Pipeline, cancel: &CancelToken) {
    drop(Runner::new(writes, pipeline, Mode::Inspect).survey(cancel));
}

pub(crate) fn set_offsets(writes: &Writes, pipeline: &Pipeline, offsets: &PipelineOffsets, cancel: &CancelToken) -> Result<()> {
    let mut runner = Runner::new(writes, pipeline, Mode::Inspect);
    match runner.open_source()? {
        Source::Files(files) => set_files(&mut runner, &files, offsets, cancel)?,
        Source::Kafka(topic) => {
            let topic = topic.state(&|| cancel.check().is_err())?;
            topic.complete()?;
            runner.edit(cancel, &|state, change| set_cursors(&topic, offsets, state, change))?;
        }
    }
    drop(runner.survey(cancel));
    Ok(())
}

/// Runs an edit that lists the files.
fn edit_files(
    runner: &mut Runner,
    source: &FileSource,
    cancel: &CancelToken,
    edit: &dyn Fn(&Context<'_>, &mut Change) -> Result<()>,
) -> Result<()> {
    let (pipeline, flag) = (runner.pipeline.clone(), Cancel(cancel.flag().clone()));
    runner.edit(cancel, &|state, change| edit(&Context::new(&pipeline, source, state, &flag), change))
}

fn set_files(runner: &mut Runner, source: &FileSource, offsets: &PipelineOffsets, cancel: &CancelToken) -> Result<()> {
    match offsets {
        PipelineOffsets::Earliest => runner.edit(cancel, &|state, change| {
            change.removed_files = state.files.values().cloned().collect();
            change.moves_listing = change.totals.listing.take().is_some();
            Ok(())
        }),
        PipelineOffsets::Latest => {
            edit_files(runner, source, cancel, &|cx, change| Ok(edits::skip(cx, &|_| true, change).map(drop)?))
        }
        PipelineOffsets::At(_) => {
            Err(Error::Invalid("only Kafka pipelines have numeric offsets: use EARLIEST, LATEST or DROP FILE".into()))
        }
    }
}

fn set_cursors(topic: &TopicState, offsets: &PipelineOffsets, state: &State, change: &mut Change) -> Result<()> {
    let exists = |number: i32| topic.partitions.iter().any(|found| found.partition == number);
    if let PipelineOffsets::At(given) = offsets
        && let Some(number) = given.keys().find(|number| !exists(**number))
    {
        return Err(Error::Invalid(format!("partition {number} does not exist")));
    }
    // The cursors of an earlier topic mean nothing in this one.
    let is_recreated = topic.id.as_ref().zip(state.totals.topic_id.as_ref()).is_some_and(|(new, old)| new != old);
    for &PartitionState { partition, earliest, latest } in &topic.partitions {
        let next = match offsets {
            PipelineOffsets::Earliest => earliest,
            PipelineOffsets::Latest => latest,
            PipelineOffsets::At(given) => match given.get(&partition) {
                Some(offset) => *offset,
                None if is_recreated || !state.cursors.contains_key(&partition) => earliest,
                None => continue,
            },
        };
        if !(earliest..=latest).contains(&next) {
            return Err(Error::Invalid(format!(
                "offset {next} is out of range: partition {partition} accepts {earliest} to {latest}"
            )));
        }
        change.cursors.insert(partition, Cursor { partition, next, epoch: None, earliest, latest, batch: 0, time: now() });
    }
    change.removed_cursors = state.cursors.values().filter(|cursor| !exists(cursor.partition)).cloned().collect();
    change.totals.topic_id.clone_from(&topic.id);
    Ok(())
}

fn file_source(runner: &Runner) -> Result<FileSource> {
    match runner.open_source()? {
        Source::Files(files) => Ok(files),
        Source::Kafka(_) => Err(Error::Invalid(format!("pipeline '{}' reads no files: use SET OFFSETS", runner.pipeline.name))),
    }
}

/// The names that a statement can mean. A path may be relative to the pipeline's folder or the working directory.
fn possible_names(runner: &Runner, source: &FileSource, name: &str) -> Vec<String> {
    let mut names = vec![name.to_owned()];
    if let Some(root) = source.root() {
        let paths = std::iter::once(root.join(name)).chain(runner.store.source_access().check_path(name.as_ref()));
        names.extend(paths.filter_map(|path| std::path::absolute(path).ok()?.into_os_string().into_string().ok()));
    }
    names
}

fn no_file(pipeline: &Pipeline, name: &str) -> Error {
    Error::Invalid(format!("pipeline '{}' has no file '{name}': see information_schema.pipelines_files", pipeline.name))
}

/// Skips the unloaded bytes of a file.
pub(crate) fn skip_file(writes: &Writes, pipeline: &Pipeline, name: &str, cancel: &CancelToken) -> Result<()> {
    let mut runner = Runner::new(writes, pipeline, Mode::Inspect);
    let source = file_source(&runner)?;
    let names = possible_names(&runner, &source, name);
    edit_files(&mut runner, &source, cancel, &|cx, change| {
        if edits::skip(cx, &|name| names.contains(name), change)? { Ok(()) } else { Err(no_file(pipeline, name)) }
    })?;
    drop(runner.survey(cancel));
    Ok(())
}

/// Forgets a file, so that it is loaded again if it exists.
pub(crate) fn drop_file(writes: &Writes, pipeline: &Pipeline, name: &str, cancel: &CancelToken) -> Result<()> {
    let mut runner = Runner::new(writes, pipeline, Mode::Inspect);
    let source = file_source(&runner)?;
    let names = possible_names(&runner, &source, name);
    edit_files(&mut runner, &source, cancel, &|cx, change| {
        change.moves_listing = change.totals.listing.take().is_some();
        if edits::forget_named(cx, &names, change)? { Ok(()) } else { Err(no_file(pipeline, name)) }
    })?;
    drop(runner.survey(cancel));
    Ok(())
}

/// Forgets the files that the source no longer has.
pub(crate) fn drop_orphan_files(writes: &Writes, pipeline: &Pipeline, cancel: &CancelToken) -> Result<()> {
    let mut runner = Runner::new(writes, pipeline, Mode::Inspect);
    let source = file_source(&runner)?;
    edit_files(&mut runner, &source, cancel, &|cx, change| Ok(edits::forget_orphans(cx, change)?))
}

pub(crate) fn clear_errors(writes: &Writes, pipeline: &Pipeline, cancel: &CancelToken) -> Result<()> {
    Runner::new(writes, pipeline, Mode::Inspect).edit(cancel, &|state, change| {
        change.clears_errors = state.totals.cleared < state.totals.errors;
        Ok(())
    })
}
