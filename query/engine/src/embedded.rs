//! A data directory in this process: opening it, recovery and its background threads.

mod accounts;
#[cfg(feature = "backup")]
mod archive;
#[cfg(feature = "backup")]
pub(crate) mod backups;
mod load;
mod pipeline_tables;
mod recycle_bin;
mod settings;
mod store;
mod tables;
mod transaction;
mod view_states;
mod workers;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use pipeline_tables::PipelineTables;
use stoa_columnstore::{Database, Options, TableDef};
use stoa_exec::{Admission, AdmissionLimits, MemoryBudget, Settings, TemporarySpace};
use view_states::ViewStates;
use workers::Workers;

use self::recycle_bin::ExpiryThread;
use crate::authorization::directory::DirectoryAccounts;
use crate::cluster_store::single_node::SingleNode;
use crate::databases::{self, Names};
use crate::ddl_locks::{DdlLocks, roll_back_abandoned_ddl};
use crate::recycle_bin::DEFAULT_DROP_RETENTION;
use crate::settings::file::SettingsFile;
use crate::ttl::TtlThread;
use crate::{
    Error, PipelineScheduler, Plans, Result, Sequences, SessionDefaults, SourceAccess, Store, TableLocks, repair_interrupted_ddl,
};

pub use tables::OneTable;

/// One data directory, and the threads and the memory that queries over it may use.
#[derive(Clone)]
pub struct Embedded {
    database: Arc<Database>,
    workers: Workers,
    plans: Arc<Plans>,
    sequences: Arc<Sequences>,
    ddl_locks: Arc<DdlLocks>,
    table_locks: Arc<TableLocks>,
    accounts: Arc<DirectoryAccounts>,
    /// The session's user.
    node: SingleNode,
    session_defaults: SessionDefaults,
    settings: Arc<SettingsFile>,
    source_access: SourceAccess,
    runs_pipelines: Arc<AtomicBool>,
    pipeline_tables: Arc<PipelineTables>,
    pub(crate) names: Names,
    pub(crate) drop_retention: Duration,
    _expiry: Option<Arc<ExpiryThread>>,
    pub(crate) ttl: Option<Arc<TtlThread>>,
    view_states: Arc<ViewStates>,
    #[cfg(feature = "backup")]
    archive: Option<Arc<archive::DirectoryArchive>>,
}

impl Embedded {
    /// Opens a data directory, or makes one.
    ///
    /// # Errors
    /// If it cannot be read or made, another process uses it, or another version wrote it.
    pub fn open(directory: &Path, storage: Options, settings: Settings, threads: usize, memory_limit: usize) -> Result<Embedded> {
        stoa_columnstore::internal::Journal::check_replayed(directory)?;
        Embedded::with_database(
            Database::open(directory, storage.with_memory_limit(memory_limit))?,
            settings,
            threads,
            memory_limit,
        )
    }

    /// Uploads the last commits to the archive, and stops it. For a process that ends while other threads may still hold the store.
    #[doc(hidden)]
    pub fn finish_archive(&self) {
        #[cfg(feature = "backup")]
        self.archive.iter().for_each(|archive| archive.finish());
    }

    /// Takes over a data directory that has just been opened, and recovers from interrupted DDL.
    ///
    /// # Errors
    /// If threads cannot be started, or the directory cannot be written.
    pub fn with_database(database: Arc<Database>, settings: Settings, threads: usize, memory_limit: usize) -> Result<Embedded> {
        let scheduler = database.options().scheduler.clone();
        scheduler.start(threads).map_err(|e| Error::Invalid(format!("cannot start {threads} threads: {e}")))?;
        stoa_files::limit_footer_cache(memory_limit);
        let space = TemporarySpace::new(database.root());
        let unlimited = AdmissionLimits { running: usize::MAX, waiting: 0, queue_timeout: Duration::ZERO };
        let admission = Admission::with_pool_memory(unlimited, MemoryBudget::with_disk(usize::MAX, space.clone()), memory_limit);
        let (accounts, session_defaults) = (Arc::new(DirectoryAccounts::open(&database)?), SessionDefaults::default());
        let workers =
            Workers { scheduler, pool: Arc::default(), settings, memory_limit, admission, space, history: Arc::default() };
        let view_states = ViewStates::start(&database, &workers);
        let settings = Arc::new(SettingsFile::open(database.root())?);
        settings.settings.register_admission(&workers.admission, memory_limit);
        let (sequences, ddl_locks, names) = Default::default();
        let drop_retention = DEFAULT_DROP_RETENTION;
        let store = Embedded {
            database,
            workers,
            plans: Arc::new(Plans::for_memory(memory_limit)),
            sequences,
            ddl_locks,
            table_locks: Arc::default(),
            node: SingleNode::of_owner(Some(accounts.clone())),
            accounts,
            session_defaults,
            settings,
            source_access: SourceAccess::all(),
            runs_pipelines: Arc::default(),
            pipeline_tables: Arc::default(),
            names,
            drop_retention,
            _expiry: None,
            ttl: None,
            view_states,
            #[cfg(feature = "backup")]
            archive: None,
        };
        #[cfg(feature = "backup")]
        let archive = Some(Arc::new(archive::DirectoryArchive::open(&store.database)?));
        databases::purge_staged(&store.database)?;
        store.recover_ddl()?;
        let ttl = Some(Arc::new(TtlThread::start(store.clone())?));
        let store = Embedded { ttl, _expiry: Some(Arc::new(ExpiryThread::start(store.clone())?)), ..store };
        #[cfg(feature = "backup")]
        let store = Embedded { archive, ..store };
        Ok(store)
    }

    /// Removes what ended sessions have left: unfinished DDL statements and temporary tables.
    fn recover_ddl(&self) -> Result<()> {
        for name in databases::all(&self.database) {
            let home: Arc<dyn Store> = Arc::new(self.on(&name));
            roll_back_abandoned_ddl(&*home)?;
            repair_interrupted_ddl(&home)?;
        }
        for table in self.database.tables().iter().filter(|table| table.def.is_temporary()) {
            self.database.drop_table(table.name(), true)?;
        }
        Ok(())
    }

    /// Sets how long the tables and databases that are dropped from now on can be recovered; zero deletes them at once.
    #[must_use]
    pub fn with_drop_retention(self, drop_retention: Duration) -> Embedded {
        Embedded { drop_retention, ..self }
    }

    /// Makes the memory limit a total for all queries, which wait for admission and may use `query_memory` bytes each.
    #[must_use]
    pub fn with_admission(mut self, limits: AdmissionLimits, query_memory: usize) -> Embedded {
        let Workers { admission, memory_limit, space, .. } = &mut self.workers;
        *admission = Admission::new(limits, MemoryBudget::with_disk(*memory_limit, space.clone()));
        *memory_limit = query_memory.min(*memory_limit);
        self.settings.settings.register_admission(admission, *memory_limit);
        self.view_states.serve(&self.workers);
        self
    }

    /// Sets the initial variables of new sessions.
    #[must_use]
    pub fn with_session_defaults(self, session_defaults: SessionDefaults) -> Embedded {
        Embedded { session_defaults, ..self }
    }

    /// Restricts the sources of pipelines. By default all are allowed.
    #[must_use]
    pub fn with_source_access(self, source_access: SourceAccess) -> Embedded {
        Embedded { source_access, ..self }
    }

    /// Runs the started pipelines of the directory in the background, under the limits and the allow-list of this store.
    ///
    /// # Errors
    /// As [`PipelineScheduler::start`].
    pub fn run_pipelines(&self) -> Result<PipelineScheduler> {
        self.runs_pipelines.store(true, Ordering::Relaxed);
        PipelineScheduler::start(Arc::new(self.clone()), || true)
    }

    fn on(&self, database: &str) -> Embedded {
        Embedded { names: Names { home: database.into() }, node: self.node.on(database), ..self.clone() }
    }

    /// A new table as it is stored. Its version differs from those of dropped tables, whose plans must not run on it.
    fn new_table(&self, def: TableDef) -> Result<TableDef> {
        let def = self.names.kept_def(def);
        databases::check(&self.database, &def.name)?;
        Ok(def.with_version(self.database.lsn()))
    }

    /// Disk space for what does not fit a query's memory.
    #[must_use]
    pub fn space(&self) -> &Arc<TemporarySpace> {
        &self.workers.space
    }

    /// The data directory's tables.
    #[must_use]
    pub fn database(&self) -> &Arc<Database> {
        &self.database
    }

    /// A pool for the caller's own parallel work, with one thread per worker. Statements do not use it.
    ///
    /// # Panics
    /// If the first call cannot start its threads.
    #[must_use]
    pub fn pool(&self) -> &rayon::ThreadPool {
        let builder = rayon::ThreadPoolBuilder::new().num_threads(self.workers.scheduler.threads());
        self.workers.pool.get_or_init(|| builder.stack_size(stoa_plan::stack::THREAD_BYTES).build().expect("threads start"))
    }
}

/// A table that is gone at the commit may have been replaced, so the statement is planned again.
fn commit_error(error: stoa_columnstore::Error) -> Error {
    match error {
        stoa_columnstore::Error::NoSuchTable(table) => stoa_columnstore::Error::Altered(table).into(),
        error => error.into(),
    }
}
