//! CREATE, ALTER and DROP PIPELINE. The session is on the pipeline's database.

use std::sync::Arc;

use stoa_columnstore::{Definer, PipelineDef, PipelineState, TableDef};
use stoa_exec::CancelToken;
use stoa_ingest::source::Source;
use stoa_plan::names::TableName;
use stoa_plan::pipeline::SourceKind;
use stoa_sql::{AlterPipeline, PipelineDefinition};

use super::control;
use super::plan::BatchPlan;
use crate::authorization::statements::definer_store;
use crate::ddl::schema::SchemaTransaction;
use crate::names::kinds::Operation;
use crate::names::same_name;
use crate::names::temporary::unique_number;
use crate::pipelines::{Pipeline, mirror, offsets, state};
use crate::writes::Writes;
use crate::{Error, PipelineAccess, Result};

pub(crate) fn create(
    writes: &Writes,
    name: &str,
    definition: &PipelineDefinition,
    (or_replace, if_not_exists): (bool, bool),
    cancel: &CancelToken,
) -> Result<String> {
    let (store, key) = (writes.store(), Pipeline::key(name));
    let old = store.table(&key).map(Pipeline::load).transpose()?;
    match &old {
        Some(old) if or_replace => old.check(store, PipelineAccess::Drop)?,
        Some(_) if if_not_exists => return Ok(format!("pipeline {name} already exists, skipping")),
        Some(_) => return Err(Error::Invalid(format!("pipeline '{name}' already exists"))),
        None => {}
    }
    if old.as_ref().is_some_and(|old| old.definition.is_mirror() != definition.is_mirror()) {
        return Err(Error::Invalid(format!("pipeline '{name}' has another kind of source: use DROP PIPELINE first")));
    }
    if definition.is_mirror() {
        let outcome = create_mirror(writes, name, entry(writes, definition, None)?, old.as_ref(), cancel)?;
        return Ok(format!("pipeline {name} {outcome}"));
    }
    let target = Operation::Modify.target(store, TableName::decode(&definition.table).table)?;
    let new = draft(name, entry(writes, definition, Some(&target))?)?;
    validate(writes, &new)?;
    Source::open(&new.source_spec(), &writes.names().source_access()?)?.probe(&stoa_files::Cancel(cancel.flag().clone()))?;
    // The source may be slow to answer, so the names are locked only now.
    let transaction = SchemaTransaction::begin(store, &[&key, &target.name], cancel)?;
    let version = |name: &str| store.table(name).map(|def| def.version());
    if version(&target.name) != Some(target.version()) || version(&key) != old.as_ref().map(|old| old.table.version()) {
        return Err(stoa_columnstore::Error::Altered(target.name.clone()).into());
    }
    let outcome = publish(writes, transaction, old.as_ref(), &new, cancel)?;
    if let Ok(created) = Pipeline::find(store, name) {
        offsets::survey(writes, &created, cancel);
    }
    Ok(format!("pipeline {name} {outcome}"))
}

/// A replacement keeps the slot and the tables, so that a mirror can follow its source to another address.
fn create_mirror(
    writes: &Writes,
    name: &str,
    mut entry: PipelineDef,
    old: Option<&Pipeline>,
    cancel: &CancelToken,
) -> Result<&'static str> {
    if let Some(PipelineDef { id, columns, state, .. }) = old.map(Pipeline::stored) {
        let state = if *state == PipelineState::Running { PipelineState::Running } else { PipelineState::Stopped };
        entry = PipelineDef { id: *id, columns: columns.clone(), state, ..entry };
    }
    let new = draft(name, entry)?;
    validate(writes, &new)?;
    let Some(old) = old else { return mirror::statements::create(writes, &new, cancel).map(|()| "created") };
    redefine(writes, old, &new, cancel).map(|()| "replaced")
}

/// Gives a pipeline a valid definition that keeps its offsets.
fn redefine(writes: &Writes, old: &Pipeline, new: &Pipeline, cancel: &CancelToken) -> Result<()> {
    let store = || old.redefine(writes.store(), new.stored().clone()).and_then(|()| control::fence(writes, old, cancel));
    if old.definition.is_mirror() { mirror::statements::redefine(writes, old, new, &store, cancel) } else { store() }
}

fn publish(
    writes: &Writes,
    mut transaction: SchemaTransaction<'_>,
    old: Option<&Pipeline>,
    new: &Pipeline,
    cancel: &CancelToken,
) -> Result<&'static str> {
    let Some(old) = old else { return writes.store().create_table(TableDef::clone(&new.table)).map(|()| "created") };
    let (before, after) = (&old.definition, &new.definition);
    let outcome = if same_name(&before.table, &after.table)
        && before.source == after.source
        && shares_offsets(after.source, &before.location, &after.location)
    {
        let state = if *old.state() == PipelineState::Running { PipelineState::Running } else { PipelineState::Stopped };
        old.redefine(writes.store(), PipelineDef { id: old.stored().id, state, ..new.stored().clone() })?;
        "replaced"
    } else {
        transaction.stage_table(&new.table, Some(&*old.table))?;
        transaction.commit()?;
        writes
            .cx()
            .diagnostics
            .warn(format!("the offsets of pipeline '{}' were reset, because its source or table changed", new.name));
        "replaced; it is stopped and its offsets are reset, because its source or table changed"
    };
    control::fence(writes, old, cancel).map(|()| outcome)
}

/// Whether the files or offsets that were recorded for one location identify the same data in another.
fn shares_offsets(kind: SourceKind, old: &str, new: &str) -> bool {
    let [(old_host, old_path), (new_host, new_path)] = [old, new].map(|location| {
        let location = location.split_once("://").map_or(location, |(_, rest)| rest);
        location.split_once('/').unwrap_or((location, ""))
    });
    match kind {
        // Files are recorded by their absolute paths.
        SourceKind::Fs => true,
        SourceKind::S3 => old_host == new_host,
        SourceKind::Kafka => {
            let is_known = |broker: &str| old_host.split(',').any(|known| known.trim().eq_ignore_ascii_case(broker.trim()));
            old_path == new_path && new_host.split(',').any(is_known)
        }
    }
}

/// The catalog entry of a new pipeline. A mirror has no target.
fn entry(writes: &Writes, definition: &PipelineDefinition, target: Option<&TableDef>) -> Result<PipelineDef> {
    let mut definition = definition.clone();
    definition.location = writes.names().source_access()?.resolve_location(definition.source, &definition.location)?;
    let zone = definition.zone_mut().take().unwrap_or_else(|| writes.cx().variables.zone());
    // An older coordinator would run it by its own rules.
    if !writes.store().has_old_leaf_writes() {
        definition.use_query_rules();
    }
    Ok(PipelineDef {
        id: unique_number(),
        sql: definition.stored_sql(),
        zone: zone.name(),
        secrets: definition.credentials.0.clone(),
        target: target.map(|target| target.name.clone()).unwrap_or_default(),
        columns: target.filter(|_| !definition.has_field_list()).map(Pipeline::implicit_columns).unwrap_or_default(),
        definer: current_user(writes),
        state: PipelineState::Stopped,
    })
}

fn current_user(writes: &Writes) -> Definer {
    writes.store().deployment().definer().unwrap_or_else(|| Definer { name: "root".into(), account: 0 })
}

/// Its catalog entry. The user takes over from a definer that does not exist, as after a restore into another cluster.
pub(super) fn with_live_definer(writes: &Writes, pipeline: &Pipeline) -> PipelineDef {
    let mut entry = pipeline.stored().clone();
    let deployment = writes.store().deployment();
    if deployment.has_accounts() && definer_store(writes.store(), &entry.definer).is_err() {
        entry.definer = current_user(writes);
        writes.cx().diagnostics.warn(format!(
            "the definer of pipeline '{}' no longer exists: it now runs as '{}'",
            pipeline.name, entry.definer.name
        ));
    }
    entry
}

/// A pipeline that is not stored yet, parsed from its entry as it will be after a restart.
pub(crate) fn draft(name: &str, entry: PipelineDef) -> Result<Pipeline> {
    Pipeline::load(Arc::new(state::table(Pipeline::key(name)).with_pipeline(entry)))
}

/// Checks all that a background batch needs, without contacting the source.
pub(crate) fn validate(writes: &Writes, pipeline: &Pipeline) -> Result<()> {
    let definer = pipeline.definer_session(&writes.cx().store)?;
    pipeline.check_privileges(definer.store())?;
    if pipeline.definition.is_mirror() {
        return mirror::settings(writes, pipeline).map(drop);
    }
    Source::open(&pipeline.source_spec(), &writes.names().source_access()?)?;
    BatchPlan::new(&definer, pipeline).map(drop)
}

pub(crate) fn alter(writes: &Writes, pipeline: &Pipeline, changes: &[AlterPipeline], cancel: &CancelToken) -> Result<()> {
    let (old, mut definition) = (with_live_definer(writes, pipeline), pipeline.definition.clone());
    for change in changes {
        if let AlterPipeline::ResourcePool(pool) = change {
            writes.cx().pools().check_pool_choice(pool)?;
        }
        definition.alter(change)?;
    }
    // CONFIG decides where the credentials are sent, and whether they are encrypted.
    let redirects = definition.config.0 != pipeline.definition.config.0 && !old.secrets.is_empty();
    let has_credentials = changes.iter().any(|change| matches!(change, AlterPipeline::Credentials(_)));
    if redirects && !has_credentials && !same_name(&old.definer.name, &current_user(writes).name) {
        return Err(Error::Denied(
            "permission denied: only the definer can change CONFIG without also setting CREDENTIALS".into(),
        ));
    }
    let entry = PipelineDef { sql: definition.stored_sql(), secrets: definition.credentials.0.clone(), ..old };
    let new = draft(&pipeline.name, entry)?;
    validate(writes, &new)?;
    redefine(writes, pipeline, &new, cancel)
}

pub(super) fn drop_pipeline(writes: &Writes, name: &str, if_exists: bool, cancel: &CancelToken) -> Result<String> {
    let (store, key) = (writes.store(), Pipeline::key(name));
    let _exclusive = SchemaTransaction::begin(store, &[&key], cancel)?;
    let Some(table) = store.table(&key) else {
        return if if_exists { Ok(format!("pipeline {name} does not exist, skipping")) } else { Err(Pipeline::missing(name)) };
    };
    let mut warning = None;
    if let Some(entry) = table.pipeline() {
        store.deployment().check_pipeline(entry, PipelineAccess::Drop)?;
        // A leaf that misses the drop could still commit a batch. A pipeline that cannot be parsed has none.
        if let Ok(pipeline) = Pipeline::load(table.clone()) {
            control::stop(writes, &pipeline, true, cancel)?;
            warning = mirror::statements::release_source(writes, &pipeline, cancel)?;
        }
    }
    store.drop_table(&key, false)?;
    if let Some(entry) = table.pipeline().filter(|entry| entry.is_mirror()) {
        mirror::give_back(writes, entry.targets(), cancel);
    }
    let Some(warning) = warning else { return Ok(format!("pipeline {name} dropped")) };
    writes.cx().diagnostics.warn(warning.clone());
    Ok(format!("pipeline {name} dropped; {warning}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_belong_to_a_topic_or_a_bucket() {
        for (kind, old, new, shared) in [
            (SourceKind::Kafka, "a:1,b:1/t", "c:1, B:1/t", true),
            (SourceKind::Kafka, "a:1/t", "a:1/u", false),
            (SourceKind::Kafka, "a:1/t", "b:1/t", false),
            (SourceKind::S3, "s3://logs/2025/", "logs", true),
            (SourceKind::S3, "logs/a", "other/a", false),
        ] {
            assert_eq!(shares_offsets(kind, old, new), shared, "{old} -> {new}");
        }
    }
}
