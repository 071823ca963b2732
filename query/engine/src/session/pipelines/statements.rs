//! Routes the statements on pipelines and checks their privileges.
//!
//! Statements that change the catalog run on the leader. The others use only the pipeline's rows, and run on the client's coordinator.

use std::sync::Arc;

use stoa_columnstore::PipelineState;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::{Dialect, PipelineStatement};

use super::{control, ddl, run, test};
use crate::pipelines::Pipeline;
use crate::session::temporary::Temporary;
use crate::session::{Outcome, Session, text_table};
use crate::{Error, PipelineAccess, Result, count};

impl Session {
    pub(in crate::session) fn run_pipeline_statement(
        &self,
        statement: &PipelineStatement,
        cancel: &CancelToken,
    ) -> Result<Outcome> {
        if !matches!(statement, PipelineStatement::Test { .. } | PipelineStatement::ShowCreate { .. }) {
            if self.in_transaction() && !self.ddl_commits() {
                return Err(Error::Invalid("this statement cannot run inside a transaction: COMMIT or ROLLBACK first".into()));
            }
            self.commit_if_open(cancel)?;
        }
        if let Some(cluster) = self.store.cluster() {
            cluster.catch_up(cluster.version());
        }
        let TableName { database, table: name } = TableName::decode(statement.name().unwrap_or_default());
        let home = self.on_database(database.unwrap_or(self.store.database_name()))?;
        // A batch behaves as in the background: it sees neither the client's transaction nor its temporary tables.
        let temporary = Arc::new(Temporary::new(&home.store));
        let session = Session { temporary, open: Arc::default(), mode: Arc::default(), mysql: false, ..home };
        let dialect = if self.mysql { self.mysql_dialect() } else { Dialect::Stoa };
        execute(&session, statement, name, dialect, cancel)
    }

    /// Chooses the resource pool and the time zone of a pipeline.
    pub(crate) fn use_pipeline_settings(&self, pipeline: &Pipeline) -> Result<()> {
        if let Some(pool) = &pipeline.definition.resource_pool {
            self.check_pool_choice(pool)?;
            self.state.lock().variables.set("resource_pool", Some(pool.as_str()))?;
        }
        self.set_time_zone(&pipeline.stored().zone)
    }

    fn with_pipeline_settings<T>(&self, pipeline: &Pipeline, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let saved = self.state.lock().variables.clone();
        let result = self.use_pipeline_settings(pipeline).and_then(|()| self.catch_panic(work));
        self.state.lock().variables = saved;
        result
    }
}

fn execute(
    session: &Session,
    statement: &PipelineStatement,
    name: &str,
    dialect: Dialect,
    cancel: &CancelToken,
) -> Result<Outcome> {
    let store = &*session.store;
    let controlled = || -> Result<Pipeline> {
        let pipeline = visible(session, name)?;
        pipeline.check(store, PipelineAccess::Control).map(|()| pipeline)
    };
    let loadable = || controlled().and_then(|pipeline| pipeline.check_privileges(store).map(|()| pipeline));
    let altered = |(): ()| format!("pipeline {name} altered");
    let message = match statement {
        PipelineStatement::Create { or_replace, if_not_exists, definition, .. } => {
            ddl::create(session, name, definition, (*or_replace, *if_not_exists), cancel)
        }
        PipelineStatement::Alter { changes, .. } => ddl::alter(session, &loadable()?, changes, cancel).map(altered),
        PipelineStatement::SetOffsets { offsets, .. } => run::set_offsets(session, &loadable()?, offsets, cancel).map(altered),
        PipelineStatement::DropFile { file, .. } => run::drop_file(session, &loadable()?, file, cancel).map(altered),
        PipelineStatement::DropOrphanFiles { .. } => run::drop_orphan_files(session, &loadable()?, cancel).map(altered),
        PipelineStatement::Drop { if_exists, .. } => ddl::drop_pipeline(session, name, *if_exists, cancel),
        PipelineStatement::Start { if_not_running, .. } => control::start(session, &loadable()?, *if_not_running),
        PipelineStatement::Stop { if_running, .. } => control::stop(session, &controlled()?, *if_running, cancel),
        PipelineStatement::StartAll => control::start_all(session, all_controlled(session)?),
        PipelineStatement::StopAll => control::stop_all(session, all_controlled(session)?, cancel),
        PipelineStatement::ClearErrors => {
            let all = all_controlled(session)?;
            all.iter().try_for_each(|pipeline| run::clear_errors(session, pipeline, cancel))?;
            Ok(format!("errors of {} cleared", count(all.len(), "pipeline")))
        }
        PipelineStatement::Foreground { if_not_running, batches, .. } => {
            let pipeline = control::clear_failure(session, loadable()?, cancel)?;
            if *pipeline.state() != PipelineState::Running || !store.runs_pipelines() {
                return session.with_pipeline_settings(&pipeline, || run::foreground(session, &pipeline, *batches, cancel));
            }
            control::already(&pipeline, "running", *if_not_running)
        }
        PipelineStatement::Test { limit, .. } => {
            let pipeline = loadable()?;
            store.cluster().map_or(Ok(()), |cluster| cluster.check_read(&pipeline.stored().target))?;
            return session.with_pipeline_settings(&pipeline, || test::run(session, &pipeline, *limit, cancel));
        }
        PipelineStatement::ShowCreate { .. } => {
            let pipeline = visible(session, name)?;
            let target = crate::existing(store, &pipeline.stored().target)?;
            let text = pipeline.definition_to_show(&target).show_create(&pipeline.name, dialect);
            return text_table(&["Pipeline", "Create Pipeline"], &[[pipeline.name, text]]);
        }
    };
    message.map(Outcome::Done)
}

fn visible(session: &Session, name: &str) -> Result<Pipeline> {
    let pipeline = Pipeline::find(&*session.store, name)?;
    if !pipeline.is_visible(&*session.store) {
        return Err(Error::Denied(format!("permission denied: pipeline '{name}' requires a privilege on its table")));
    }
    Ok(pipeline)
}

/// The pipelines that SHOW PIPELINES lists. Fails unless the user may control all of them.
fn all_controlled(session: &Session) -> Result<Vec<Pipeline>> {
    let store = &*session.store;
    let listed = Pipeline::list(store).into_iter().filter(|pipeline| pipeline.is_visible(store));
    listed.map(|pipeline| pipeline.check(store, PipelineAccess::Control).map(|()| pipeline)).collect()
}
