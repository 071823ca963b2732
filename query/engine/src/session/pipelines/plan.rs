//! Binds a pipeline to its table.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use stoa_columnstore::TableDef;
use stoa_ingest::internal::{Slice, SliceReader, StreamSpec, Task};
use stoa_ingest::{FieldSpec, FormatSpec, SkipErrors};
use stoa_sql::internal::{BoundStream, StreamClauses, bind_stream};
use stoa_sql::{PipelineDefinition, PipelineField};

use super::on_leaves::OnLeaves;
use super::transform::TransformPlanner;
use crate::names::view::table_info;
use crate::pipelines::Pipeline;
use crate::statements::expressions::is_generated;
use crate::write_plan::WritePlan;
use crate::writes::Writes;
use crate::writes::compile::compile_batches;
use crate::{Error, Result};

/// The plan of a pipeline's batches. It is valid until the pipeline or its table is altered.
pub(crate) struct BatchPlan {
    pub(crate) pipeline: Pipeline,
    def: Arc<TableDef>,
    bound: Arc<Bound>,
    pub(crate) on_leaves: OnLeaves,
    /// The table rejected records of the last batch, so the fast path would probably fail again.
    pub(crate) expects_rejects: AtomicBool,
}

/// The part of a plan that may depend on the time.
pub(crate) struct Bound {
    task: Task,
    /// Takes the rows of the task.
    pub plan: WritePlan,
    /// A generated column or a constraint reads an auto-increment column, which only the session can fill that early.
    pub reads_ids: bool,
    cacheable: bool,
}

impl BatchPlan {
    /// Plans and validates a pipeline, which need not be stored yet.
    pub(crate) fn new(writes: &Writes, pipeline: &Pipeline) -> Result<BatchPlan> {
        let def = pipeline.target(writes.store())?;
        let bound = Arc::new(Bound::new(writes, pipeline, &def)?);
        SliceReader::new(
            &bound.task,
            &def,
            &writes.names().source_access()?,
            &writes.store().write_context(&writes.cx().cancel_token()),
        )?;
        Ok(BatchPlan {
            pipeline: pipeline.clone(),
            def,
            bound,
            on_leaves: OnLeaves::default(),
            expects_rejects: AtomicBool::new(false),
        })
    }

    /// The table as it was planned.
    pub(crate) fn target(&self) -> &Arc<TableDef> {
        &self.def
    }

    /// The plan and the task of one batch, with the current value of `now()`.
    pub(crate) fn batch(&self, writes: &Writes, slices: Vec<Slice>, batch_id: u64) -> Result<(Arc<Bound>, Task)> {
        let bound =
            if self.bound.cacheable { self.bound.clone() } else { Arc::new(Bound::new(writes, &self.pipeline, &self.def)?) };
        let task = Task { slices, batch_id, ..bound.task.clone() };
        Ok((bound, task))
    }
}

impl Bound {
    fn new(writes: &Writes, pipeline: &Pipeline, def: &Arc<TableDef>) -> Result<Bound> {
        let definition = &pipeline.definition_to_bind(def);
        let generated = Vec::from_iter((0..def.columns.len()).filter(|ordinal| is_generated(def, *ordinal)));
        let (bound, BoundStream { key_fields, attributes, delete_when }) =
            bind_stream(definition, &table_info(def), &generated, &writes.queries().view())?;
        let field = |PipelineField { name, column, path, default }| FieldSpec { name, column, path, default };
        let fields = bound.fields.into_iter().map(field).collect();
        let implicit = !pipeline.definition.has_field_list();
        let format =
            FormatSpec { format: definition.format.clone(), fields, implicit, zone: writes.cx().variables.zone().name() };
        let (clauses, fields) = (definition.stream(), key_fields.into_iter().map(field).collect());
        let stream = StreamSpec {
            key: clauses.key_format.clone().map(|own| FormatSpec {
                format: own,
                fields,
                implicit: false,
                zone: format.zone.clone(),
            }),
            attributes,
            delete_when: delete_when.map(|slot| slot as u32),
            tombstones_delete: clauses.tombstones_delete == Some(true),
            is_debezium: clauses.is_debezium,
        };
        check_stream(writes, def, definition, &stream)?;
        let mut planner = TransformPlanner::new(writes, def, &format, &stream, bound.now);
        for (column, query) in bound.values {
            planner.push(column, query)?;
        }
        let planned = planner.finish(bound.filter, &bound.columns)?;
        let (source, skip) = (pipeline.source_spec(), skipped_errors(definition));
        Ok(Bound {
            task: Task {
                source,
                format,
                transform: planned.spec,
                skip,
                slices: vec![],
                batch_id: 0,
                dialect: definition.casts(),
                root: clauses.root.clone(),
                stream,
            },
            plan: compile_batches(writes.queries(), def.clone(), definition.on_duplicate, bound.update, clauses.deletes())?,
            reads_ids: planned.reads_ids,
            // The policies that apply may change with the roles of the definer.
            cacheable: bound.cacheable && planned.cacheable && def.row_policies().is_empty(),
        })
    }
}

fn check_stream(writes: &Writes, def: &TableDef, definition: &PipelineDefinition, stream: &StreamSpec) -> Result<()> {
    let (clauses, mut properties) = (definition.stream(), definition.config.0.keys().chain(definition.credentials.0.keys()));
    let has_oauth = properties.any(|name| name.starts_with("sasl.oauthbearer."));
    // An older coordinator could not read the stored definition.
    if (*clauses != StreamClauses::default() || !stream.attributes.is_empty() || has_oauth)
        && writes.store().has_old_leaf_writes()
    {
        let what = "ROOT, OAUTHBEARER, message attributes and change streams require feature level 2";
        return Err(Error::Invalid(format!("{what}: upgrade and start all nodes (see SHOW CLUSTER NODES)")));
    }
    if clauses.deletes() && def.unique_keys.first().is_none_or(|key| key.name != "PRIMARY") {
        return Err(Error::Invalid(format!("table '{}' has no primary key, which a pipeline needs to delete rows", def.name)));
    }
    Ok(())
}

/// `STOP_ON_ERROR OFF` skips the bad record, never its whole batch.
fn skipped_errors(definition: &PipelineDefinition) -> SkipErrors {
    let (skip, all) = (&definition.skip, !definition.stop_on_error);
    SkipErrors { parser: all || skip.parser, constraint: all || skip.constraint, duplicate_key: all || skip.duplicate_key }
}
