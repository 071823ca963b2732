//! The part of CREATE, DROP and ALTER PIPELINE that concerns the source of a mirror, and SYNC PIPELINE.

use std::time::{Duration, Instant};

use stoa_columnstore::{PipelineDef, PipelineState, TableDef};
use stoa_exec::CancelToken;
use stoa_ingest::internal::mirror::{Described, Settings};

use super::review::Review;
use super::{copy, open, settings, tables};
use crate::names::same_name;
use crate::names::temporary::unique_number;
use crate::pipelines::backoff::Fault;
use crate::pipelines::planner::Mode;
use crate::pipelines::runner::Runner;
use crate::pipelines::{Pipeline, state, statuses};
use crate::writes::Writes;
use crate::{Error, Result, wait};

/// The pause between the polls of SYNC PIPELINE grows from the first to the second.
const SYNC_PAUSES: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(200));

/// A misspelled name must not release a table or let a private column through. `old` has the names that were checked before.
fn check_names(settings: &Settings, old: Option<&Settings>, found: &[Described]) -> Result<()> {
    let tables = || found.iter().map(|found| &found.table);
    let mut listed = settings
        .tables
        .iter()
        .flatten()
        .filter(|name| !old.is_some_and(|old| old.tables.iter().flatten().any(|own| own == *name)));
    if let Some(name) = listed.find(|name| tables().all(|table| table.name != **name)) {
        let schema = &settings.schema;
        return Err(Error::Invalid(format!(
            "table '{name}' does not exist in schema '{schema}' of the source, or is a partition"
        )));
    }
    let exists =
        |name: &str| tables().any(|table| table.columns.iter().any(|column| name == format!("{}.{}", table.name, column.name)));
    match settings.excluded.iter().find(|name| !old.is_some_and(|old| old.excluded.contains(name)) && !exists(name)) {
        Some(name) => Err(Error::Invalid(format!("exclude_columns names '{name}', which is not a table.column of the mirror"))),
        None => Ok(()),
    }
}

/// The tables of the source, if all of them can be mirrored. Nothing is changed there.
fn inspect(settings: &Settings, cancel: &CancelToken) -> Result<Vec<Described>> {
    let mut source = open(settings, cancel)?;
    let found = source.describe()?;
    check_names(settings, None, &found)?;
    if found.is_empty() {
        return Err(Error::Invalid(format!("schema '{}' of the source has no tables to mirror", settings.schema)));
    }
    if let Some(problem) = found.iter().find_map(|found| found.problem.as_ref()) {
        return Err(Error::Invalid(format!("{problem}; or list the other tables in CONFIG")));
    }
    source.check(&found)?;
    Ok(found)
}

/// Stores a new mirror and creates its tables, so that they can get row policies before any rows. The slot waits for the start.
pub(crate) fn create(writes: &Writes, draft: &Pipeline, cancel: &CancelToken) -> Result<()> {
    let settings = settings(writes, draft)?;
    let found = inspect(&settings, cancel)?;
    let (session, sources) =
        (tables::ddl_session(writes, cancel)?, Vec::from_iter(found.iter().map(|found| found.table.clone())));
    let publish = |entry| session.store().create_table(TableDef::clone(&draft.table).with_pipeline(entry));
    tables::claim(&session, draft, &sources, &publish, cancel)?;
    let pipeline = Pipeline::find(session.store(), &draft.name)?;
    Runner::new(writes, &pipeline, Mode::Inspect).edit(cancel, &|state, change| {
        Review::of(writes.store(), &pipeline, state, &settings, &found).record(state, change);
        Ok(())
    })?;
    sources.iter().try_for_each(|source| tables::create(&session, source, false, cancel))?;
    found.iter().flat_map(|found| &found.notices).for_each(|notice| writes.cx().diagnostics.warn(notice.clone()));
    Ok(())
}

/// Checks a new definition, and has `store` put it in the place of the old one. The slot and the tables stay.
pub(crate) fn redefine(
    writes: &Writes,
    old: &Pipeline,
    new: &Pipeline,
    store: &dyn Fn() -> Result<()>,
    cancel: &CancelToken,
) -> Result<()> {
    let (before, after) = (settings(writes, old).ok(), settings(writes, new)?);
    if Settings::streams(&old.source_spec())? != after.streams {
        return Err(Error::Invalid(format!("the mode of pipeline '{}' cannot be changed", old.name)));
    }
    let selection = |settings: &Settings| (settings.schema.clone(), settings.tables.clone(), settings.excluded.clone());
    let selects_others = before.as_ref().is_none_or(|before| selection(before) != selection(&after));
    if selects_others {
        check_names(&after, before.as_ref(), &open(&after, cancel)?.describe()?)?;
    }
    store()?;
    if after.streams && old.definition.location != new.definition.location {
        let what = format!("if '{}' is another server, drop replication slot '{}' there", old.definition.location, after.slot);
        writes.cx().diagnostics.warn(what);
    }
    if selects_others && !after.streams {
        resync(writes, &Pipeline::find(writes.store(), &new.name)?, None, cancel)
    } else {
        Ok(())
    }
}

/// Drops the slot and the publication of a stopped pipeline, if it has any. Returns a warning if they remain.
pub(crate) fn release_source(writes: &Writes, pipeline: &Pipeline, cancel: &CancelToken) -> Result<Option<String>> {
    let stored = pipeline.stored();
    if !stored.is_mirror() || stored.is_restored_mirror() || !Settings::streams(&pipeline.source_spec())? {
        return Ok(None);
    }
    let removed = settings(writes, pipeline).and_then(|settings| Ok(open(&settings, cancel)?.remove()?));
    cancel.check()?;
    Ok(removed.err().map(|error| {
        let what = format!("replication slot '{}' and its publication may remain ({error})", stored.slot());
        format!("{what}: drop them in the source, which otherwise retains its log")
    }))
}

fn check_is_mirror(pipeline: &Pipeline, statement: &str) -> Result<()> {
    let refusal = || Error::Invalid(format!("{statement} requires a POSTGRES pipeline, which '{}' is not", pipeline.name));
    pipeline.definition.is_mirror().then_some(()).ok_or_else(refusal)
}

/// Makes a copy of one table or of all due. With no table left that needs the log, the mirror takes a new slot if necessary.
pub(crate) fn resync(writes: &Writes, pipeline: &Pipeline, table: Option<&str>, cancel: &CancelToken) -> Result<()> {
    check_is_mirror(pipeline, "RESYNC")?;
    let stored = pipeline.stored();
    if let Some(name) = table.filter(|name| !stored.targets().iter().any(|own| same_name(own, name))) {
        return Err(Error::Invalid(format!("pipeline '{}' does not mirror table '{name}'", pipeline.name)));
    }
    let mut current = pipeline.clone();
    while let Err(error) = schedule_copies(writes, &current, table, cancel) {
        // The mirror changes its own definition when tables come and go.
        let next = Pipeline::find(writes.store(), &pipeline.name)?;
        if next.stored() == current.stored() || next.stored().id != stored.id {
            return Err(error);
        }
        current = next;
    }
    if stored.is_restored_mirror() && table.is_none() {
        current.redefine(writes.store(), PipelineDef { id: unique_number(), ..current.stored().clone() })?;
    }
    Ok(())
}

fn schedule_copies(writes: &Writes, pipeline: &Pipeline, table: Option<&str>, cancel: &CancelToken) -> Result<()> {
    Runner::new(writes, pipeline, Mode::Inspect).edit(cancel, &|state, change| {
        copy::schedule(state, change, |old| table.is_none_or(|table| same_name(table, &old.source.name)));
        Ok(())
    })
}

/// Waits until the tables have all that the source had committed at the start.
pub(crate) fn sync(writes: &Writes, pipeline: &Pipeline, timeout: Option<Duration>, cancel: &CancelToken) -> Result<String> {
    check_is_mirror(pipeline, "SYNC PIPELINE")?;
    let (store, settings, began) = (&writes.cx().store, settings(writes, pipeline)?, Instant::now());
    let (name, mut goal) = (&pipeline.name, (!settings.streams).then_some(0));
    loop {
        let current = Pipeline::find(&**store, name)?;
        let cursor = state::totals(store, &current.table, cancel)?.log;
        if goal.is_some_and(|goal| cursor.as_ref().map_or(0, |cursor| cursor.position) >= goal) {
            let all = state::tables(store, &current.table, cancel)?;
            if all.len() == current.stored().targets().len() && !all.iter().any(|table| table.is_copying(cursor.as_ref())) {
                store.deployment().catch_up(store.deployment().version());
                return Ok(format!("pipeline {name} is in sync"));
            }
        }
        check_running(writes, &current)?;
        let is_late = timeout.is_some_and(|timeout| began.elapsed() >= timeout);
        if goal.is_none() {
            match open(&settings, cancel).and_then(|mut source| Ok(source.emit_marker()?)) {
                Err(error) if Fault::of(&error) == Fault::Source && timeout.is_some() && !is_late => {}
                marked => goal = Some(marked?),
            }
        }
        if is_late {
            let all = statuses(&**store, false);
            let status = all.iter().find(|status| status.is_of(store.database_name(), &current.table));
            let error = status.and_then(|status| status.retry_error.as_ref()).filter(|_| current.shows_records(&**store));
            let cause = error.map(|error| format!(": {error}")).unwrap_or_default();
            return Err(Error::Invalid(format!("timeout: pipeline '{name}' has not caught up with its source{cause}")));
        }
        wait((began.elapsed() / 8).clamp(SYNC_PAUSES.0, SYNC_PAUSES.1), cancel)?;
    }
}

fn check_running(writes: &Writes, pipeline: &Pipeline) -> Result<()> {
    let problem = match pipeline.state() {
        PipelineState::Running if writes.store().runs_pipelines() => return Ok(()),
        PipelineState::Running => "runs only under `stoa serve`: use START PIPELINE ... FOREGROUND".to_owned(),
        PipelineState::Error(message) if pipeline.shows_records(writes.store()) => format!("has stopped: {message}"),
        PipelineState::Error(_) => "has stopped because of an error".to_owned(),
        PipelineState::Stopped => "is not running".to_owned(),
    };
    Err(Error::Invalid(format!("pipeline '{}' {problem}", pipeline.name)))
}
