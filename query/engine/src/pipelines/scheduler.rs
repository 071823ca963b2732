//! Keeps one thread per pipeline, in a server or on the leader of a cluster.
//!
//! The scheduler never waits for a worker while it runs. A worker that outlives its definition or its leader is fenced by the state table.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use stoa_columnstore::TableDef;
use stoa_exec::CancelToken;

use super::status::Monitor;
use super::{Pipeline, worker};
use crate::{Error, Result, Store};

/// How often the version of the catalog is checked.
const TICK: Duration = Duration::from_millis(50);
/// How often the pipelines are listed even if it has not changed.
const RELIST: Duration = Duration::from_secs(5);
/// How long shutdown waits for workers that are blocked in a source.
const SHUTDOWN: Duration = Duration::from_secs(5);

/// Runs the pipelines of all databases until it is dropped, which rolls back the batches in progress.
pub struct PipelineScheduler {
    cancel: CancelToken,
    thread: Option<JoinHandle<()>>,
}

impl PipelineScheduler {
    /// Starts the scheduler on a store with all privileges. Pipelines run only while `is_active` returns true.
    ///
    /// # Errors
    /// If a thread cannot be started.
    pub fn start(store: Arc<dyn Store>, is_active: impl Fn() -> bool + Send + 'static) -> Result<PipelineScheduler> {
        let cancel = CancelToken::default();
        let ended = cancel.clone();
        let thread = spawn("stoa-pipelines", move || {
            let mut workers = Workers::default();
            while ended.check().is_ok() {
                if is_active() {
                    workers.tick(&*store);
                } else {
                    workers.retire_all();
                }
                workers.retired.retain(|thread| !thread.is_finished());
                thread::park_timeout(TICK);
            }
            workers.retire_all();
            let began = Instant::now();
            while !workers.retired.iter().all(JoinHandle::is_finished) && began.elapsed() < SHUTDOWN {
                thread::sleep(Duration::from_millis(2));
            }
        })?;
        Ok(PipelineScheduler { cancel, thread: Some(thread) })
    }
}

impl Drop for PipelineScheduler {
    fn drop(&mut self) {
        self.cancel.cancel();
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            drop(thread.join());
        }
    }
}

fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>> {
    let spawned = thread::Builder::new().name(name.to_owned()).stack_size(stoa_plan::stack::THREAD_BYTES).spawn(run);
    spawned.map_err(|error| Error::Invalid(format!("cannot start a thread: {error}")))
}

struct Scheduled {
    pipeline: Pipeline,
    monitor: Arc<Monitor>,
    cancel: CancelToken,
    thread: JoinHandle<()>,
}

impl Scheduled {
    fn start(store: Arc<dyn Store>, table: Arc<TableDef>) -> Option<Scheduled> {
        let pipeline = Pipeline::load(table).inspect_err(|error| tracing::error!(%error, "cannot schedule a pipeline")).ok()?;
        let (monitor, cancel) = (Monitor::of(store.database_name(), &pipeline), CancelToken::default());
        monitor.schedule(pipeline.state());
        let (own, ended) = (pipeline.clone(), cancel.clone());
        match spawn("stoa-pipeline", move || worker::run(store, &own, &ended)) {
            Ok(thread) => Some(Scheduled { pipeline, monitor, cancel, thread }),
            Err(error) => {
                monitor.note_failure(&error);
                None
            }
        }
    }

    fn retire(self) -> JoinHandle<()> {
        self.cancel.cancel();
        self.thread.thread().unpark();
        self.thread
    }
}

#[derive(Default)]
struct Workers {
    /// By database and catalog key.
    current: HashMap<(String, String), Scheduled>,
    retired: Vec<JoinHandle<()>>,
    /// The version of the catalog at the last listing, and its time.
    listed: Option<(u64, Instant)>,
}

impl Workers {
    fn tick(&mut self, store: &dyn Store) {
        let version = store.catalog_version();
        let is_current = self.listed.is_some_and(|(listed, time)| listed == version && time.elapsed() < RELIST);
        if is_current && !self.current.values().any(|worker| worker.thread.is_finished()) {
            return;
        }
        let mut next = HashMap::new();
        for home in store.databases().iter().filter_map(|name| store.in_database(name).ok()) {
            for table in home.pipeline_tables() {
                let key = (home.database_name().to_owned(), table.name.clone());
                let worker = match self.current.remove(&key) {
                    Some(worker) if worker.pipeline.table == table && !worker.thread.is_finished() => Some(worker),
                    outdated => {
                        self.retired.extend(outdated.map(Scheduled::retire));
                        Scheduled::start(home.clone(), table)
                    }
                };
                next.extend(worker.map(|worker| (key, worker)));
            }
        }
        self.retire_all();
        (self.current, self.listed) = (next, Some((version, Instant::now())));
    }

    fn retire_all(&mut self) {
        self.listed = None;
        for (_, worker) in self.current.drain() {
            worker.monitor.unregister();
            self.retired.push(worker.retire());
        }
    }
}
