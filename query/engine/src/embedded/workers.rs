//! Admits and runs the queries of a data directory.

use std::sync::{Arc, OnceLock};

use stoa_exec::internal::{Execution, ParameterValues, PreparedQuery};
use stoa_exec::scheduler::Scheduler;
use stoa_exec::{
    Admission, CancelToken, Profile, Progress, QueryContext, ResultSink, Settings, Tables, TemporarySpace, stream_query_on,
};
use stoa_plan::Query;

use crate::{History, Result};

/// Threads, and what a query may use.
#[derive(Clone)]
pub(super) struct Workers {
    pub scheduler: Scheduler,
    /// See [`super::Embedded::pool`].
    pub pool: Arc<OnceLock<rayon::ThreadPool>>,
    pub settings: Settings,
    pub memory_limit: usize,
    pub admission: Arc<Admission>,
    /// Where that waits which does not fit memory.
    pub space: Arc<TemporarySpace>,
    pub history: Arc<History>,
}

impl Workers {
    /// Runs a query once it is admitted. A small one does not wait.
    pub fn stream(
        &self,
        (query, values): (&PreparedQuery<'_>, &ParameterValues),
        tables: &dyn stoa_exec::Storage,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        let workers = self.scheduler.workers();
        let on = Execution {
            tables: Tables::Local(tables, None),
            workers: Some(&workers),
            admission: Some(&self.admission),
            context: &|| self.context(cancel),
            progress,
        };
        let profile = query.execute(values, on, sink)?;
        let adapted = progress.adaptation().map(|adaptation| adaptation.feedback().plan);
        self.history.count_view_hits(adapted.as_deref().unwrap_or(query.plan()), &profile);
        Ok(profile)
    }

    /// Runs a query. Workers do not wait while the sink takes rows.
    pub fn run(
        &self,
        query: &Query,
        tables: &dyn stoa_exec::Storage,
        context: &QueryContext,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> stoa_exec::Result<Profile> {
        stream_query_on(&self.scheduler.workers(), query, Tables::Local(tables, None), context, progress, sink)
    }

    pub fn context(&self, cancel: &CancelToken) -> QueryContext {
        let memory = self.admission.query_memory(cancel, self.memory_limit);
        QueryContext { settings: self.settings.clone(), cancel: cancel.clone(), memory }
    }
}
