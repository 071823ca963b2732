//! Routes the statements on pipelines and checks their privileges.

use stoa_columnstore::PipelineState;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::internal::{MirrorAction, MirrorStatement};
use stoa_sql::{Dialect, PipelineStatement, Zone};

use super::{control, ddl, run, test};
use crate::authorization::row_policies::check_unrestricted;
use crate::outcome::text_table;
use crate::pipelines::{Pipeline, mirror, offsets};
use crate::session::Dispatcher;
use crate::writes::Writes;
use crate::{Error, Outcome, PipelineAccess, Result, count};

impl Dispatcher {
    pub(crate) fn run_pipeline_statement(&self, statement: &PipelineStatement, cancel: &CancelToken) -> Result<Outcome> {
        let is_ddl = !matches!(statement, PipelineStatement::Test { .. } | PipelineStatement::ShowCreate { .. });
        let (writes, name) = self.pipeline_session(statement.name().unwrap_or_default(), is_ddl, cancel)?;
        execute(&writes, statement, name, self.cx().client_dialect(), cancel)
    }

    pub(crate) fn skip_pipeline_file(&self, name: &str, file: &str, cancel: &CancelToken) -> Result<Outcome> {
        let (writes, name) = self.pipeline_session(name, true, cancel)?;
        offsets::skip_file(&writes, &loadable(&writes, name)?, file, cancel)?;
        Ok(Outcome::Done(format!("pipeline {name} altered")))
    }

    pub(crate) fn run_mirror_statement(&self, statement: &MirrorStatement, cancel: &CancelToken) -> Result<Outcome> {
        let (writes, name) = self.pipeline_session(&statement.name, true, cancel)?;
        Ok(Outcome::Done(match &statement.action {
            MirrorAction::Sync(timeout) => mirror::statements::sync(&writes, &visible(&writes, name)?, *timeout, cancel)?,
            MirrorAction::Resync(table) => {
                mirror::statements::resync(&writes, &loadable(&writes, name)?, table.as_deref(), cancel)?;
                format!("pipeline {name} altered")
            }
        }))
    }

    /// A session on the database of a pipeline, and the pipeline's name in it.
    fn pipeline_session<'a>(&self, name: &'a str, is_ddl: bool, cancel: &CancelToken) -> Result<(Writes, &'a str)> {
        if is_ddl {
            if self.transactions().in_transaction() && !self.transactions().ddl_commits() {
                return Err(Error::Invalid("this statement cannot run inside a transaction: COMMIT or ROLLBACK first".into()));
            }
            self.transactions().commit_if_open(cancel)?;
        }
        let deployment = self.store().deployment();
        deployment.catch_up(deployment.version());
        let TableName { database, table: name } = TableName::decode(name);
        let home = self.on_database(database.unwrap_or(self.store().database_name()))?;
        // A batch behaves as in the background: it sees neither the client's transaction nor its temporary tables.
        let mut writes = home.writes.scoped(|names| (names.temporary, names.cx.client.mysql) = (names.no_temporary(), false));
        (writes.queries.transactions.open, writes.queries.transactions.mode) = Default::default();
        Ok((writes, name))
    }
}

impl Writes {
    /// Chooses the resource pool, the time zone and the `sql_mode` of a pipeline.
    pub(crate) fn use_pipeline_settings(&self, pipeline: &Pipeline) -> Result<()> {
        if let Some(pool) = &pipeline.definition.resource_pool {
            self.cx().pools().check_pool_choice(pool)?;
            self.cx().variables.lock().set("resource_pool", Some(pool.as_str()))?;
        }
        if pipeline.definition.stream().deletes() {
            // A generated value in place of 0 would identify another row.
            let mut variables = self.cx().variables.lock();
            let mode = format!("{},NO_AUTO_VALUE_ON_ZERO", variables.get("sql_mode")?);
            variables.set("sql_mode", Some(mode.trim_start_matches(',')))?;
        }
        self.cx().variables.set_time_zone(&pipeline.stored().zone)
    }

    fn with_pipeline_settings<T>(&self, pipeline: &Pipeline, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let saved = self.cx().variables.lock().clone();
        let result = self.use_pipeline_settings(pipeline).and_then(|()| self.cx().catch_panic(work));
        *self.cx().variables.lock() = saved;
        result
    }
}

fn execute(
    writes: &Writes,
    statement: &PipelineStatement,
    name: &str,
    dialect: Dialect,
    cancel: &CancelToken,
) -> Result<Outcome> {
    let store = writes.store();
    let loadable = || loadable(writes, name);
    let altered = |(): ()| format!("pipeline {name} altered");
    let message = match statement {
        PipelineStatement::Create { or_replace, if_not_exists, definition, .. } => {
            ddl::create(writes, name, definition, (*or_replace, *if_not_exists), cancel)
        }
        PipelineStatement::Alter { changes, .. } => ddl::alter(writes, &loadable()?, changes, cancel).map(altered),
        PipelineStatement::SetOffsets { offsets, .. } => offsets::set_offsets(writes, &loadable()?, offsets, cancel).map(altered),
        PipelineStatement::DropFile { file, .. } => offsets::drop_file(writes, &loadable()?, file, cancel).map(altered),
        PipelineStatement::DropOrphanFiles { .. } => offsets::drop_orphan_files(writes, &loadable()?, cancel).map(altered),
        PipelineStatement::Drop { if_exists, .. } => ddl::drop_pipeline(writes, name, *if_exists, cancel),
        PipelineStatement::Start { if_not_running, .. } => control::start(writes, &loadable()?, *if_not_running),
        PipelineStatement::Stop { if_running, .. } => control::stop(writes, &controlled(writes, name)?, *if_running, cancel),
        PipelineStatement::StartAll => control::start_all(writes, all_controlled(writes)?),
        PipelineStatement::StopAll => control::stop_all(writes, all_controlled(writes)?, cancel),
        PipelineStatement::ClearErrors => {
            let all = all_controlled(writes)?;
            all.iter().try_for_each(|pipeline| offsets::clear_errors(writes, pipeline, cancel))?;
            Ok(format!("errors of {} cleared", count(all.len(), "pipeline")))
        }
        PipelineStatement::Foreground { if_not_running, batches, .. } => {
            let pipeline = control::clear_failure(writes, loadable()?, cancel)?;
            if *pipeline.state() != PipelineState::Running || !store.runs_pipelines() {
                return writes.with_pipeline_settings(&pipeline, || run::foreground(writes, &pipeline, *batches, cancel));
            }
            control::already(&pipeline, "running", *if_not_running)
        }
        PipelineStatement::Test { limit, .. } => {
            let pipeline = loadable()?;
            if pipeline.definition.is_mirror() {
                return Err(Error::Invalid("TEST PIPELINE does not apply to a POSTGRES source".into()));
            }
            store.deployment().check_read(&pipeline.stored().target)?;
            check_unrestricted(store, &pipeline.stored().target, "TEST PIPELINE")?;
            return writes.with_pipeline_settings(&pipeline, || test::run(writes, &pipeline, *limit, cancel));
        }
        PipelineStatement::ShowCreate { .. } => {
            let pipeline = visible(writes, name)?;
            let mut definition = match pipeline.definition.is_mirror() {
                true => pipeline.definition.clone(),
                false => pipeline.definition_to_show(&*crate::existing(store, &pipeline.stored().target)?),
            };
            let is_implied = |zone: &Zone| *zone == Zone::UTC && writes.cx().variables.zone() == Zone::UTC;
            *definition.zone_mut() = Zone::parse(&pipeline.stored().zone).ok().filter(|zone| !is_implied(zone));
            let text = definition.show_create(&pipeline.name, dialect);
            return text_table(&["Pipeline", "Create Pipeline"], &[[pipeline.name, text]]);
        }
    };
    message.map(Outcome::Done)
}

fn visible(writes: &Writes, name: &str) -> Result<Pipeline> {
    let pipeline = Pipeline::find(writes.store(), name)?;
    if !pipeline.is_visible(writes.store()) {
        return Err(Error::Denied(format!("permission denied: pipeline '{name}' requires a privilege on its table")));
    }
    Ok(pipeline)
}

fn controlled(writes: &Writes, name: &str) -> Result<Pipeline> {
    let pipeline = visible(writes, name)?;
    pipeline.check(writes.store(), PipelineAccess::Control).map(|()| pipeline)
}

fn loadable(writes: &Writes, name: &str) -> Result<Pipeline> {
    let pipeline = controlled(writes, name)?;
    pipeline.check_privileges(writes.store()).map(|()| pipeline)
}

/// The pipelines that SHOW PIPELINES lists. Fails unless the user may control all of them.
fn all_controlled(writes: &Writes) -> Result<Vec<Pipeline>> {
    let store = writes.store();
    let listed = Pipeline::list(store).into_iter().filter(|pipeline| pipeline.is_visible(store));
    listed.map(|pipeline| pipeline.check(store, PipelineAccess::Control).map(|()| pipeline)).collect()
}
