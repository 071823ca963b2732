//! The embedded engine: one data directory, the SQL front end, the optimizer and the executor in one process.
//!
//! It joins a [`Session`], which a cluster's coordinator has too, with one data directory in the place of the leaves.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use stoa_columnstore::{Database, Options, TableDef};
use stoa_engine::{Embedded, Rows, Session, TtlOptions};
use stoa_exec::{CancelToken, Progress, QueryResult, Settings};

use crate::Result;
use crate::args::EngineArgs;

pub use stoa_engine::Outcome;
pub(crate) use stoa_engine::{definition, sql_type_name};

/// How an engine is set up.
#[derive(Clone, Debug)]
pub struct Setup {
    /// Bytes that one query may hold.
    pub memory_limit: usize,
    /// Worker threads.
    pub threads: usize,
    /// Settings of queries.
    pub settings: Settings,
    /// Settings of storage.
    pub storage: Options,
}

impl Setup {
    /// The setup that the environment asks for: all cores, 70% of the memory of the machine or the container.
    #[must_use]
    pub fn from_env() -> Setup {
        Setup {
            memory_limit: stoa_engine::available_memory().map_or(4 << 30, |bytes| bytes / 10 * 7),
            threads: std::thread::available_parallelism().map_or(1, usize::from),
            settings: Settings::from_env(),
            storage: Options::from_env(),
        }
    }
}

/// An open data directory.
pub struct Engine {
    store: Arc<Embedded>,
    session: Session,
    directory: PathBuf,
    threads: usize,
}

impl Engine {
    /// Opens the data directory of a command line.
    ///
    /// # Errors
    /// As [`Engine::with_setup`].
    pub fn open(args: &EngineArgs) -> Result<Engine> {
        Engine::open_with(args, args.ttl.into(), |store| store)
    }

    pub(crate) fn open_with(args: &EngineArgs, ttl: TtlOptions, configure: impl FnOnce(Embedded) -> Embedded) -> Result<Engine> {
        let mut setup = Setup::from_env();
        setup.memory_limit = args.memory_limit.unwrap_or(setup.memory_limit);
        crate::huge_pages::configure(setup.memory_limit);
        setup.threads = args.threads.unwrap_or(setup.threads).max(1);
        let engine = Engine::configured(args.data(), &setup, |store| configure(store.with_drop_retention(args.drop_retention)))?;
        args.temp_limit.iter().for_each(|limit| engine.limit_temporary(*limit as u64));
        engine.store.configure_ttl(ttl);
        engine.store.expire_overdue();
        Ok(engine)
    }

    /// Queries write no more bytes than these to disk for what does not fit their memory.
    pub fn limit_temporary(&self, bytes: u64) {
        self.store.space().set_limit(bytes);
    }

    /// Opens a data directory, or makes one.
    ///
    /// # Errors
    /// If it cannot be read or made, another process uses it, or another version wrote it.
    pub fn with_setup(directory: &Path, setup: &Setup) -> Result<Engine> {
        Engine::configured(directory, setup, |store| store)
    }

    fn configured(directory: &Path, setup: &Setup, configure: impl FnOnce(Embedded) -> Embedded) -> Result<Engine> {
        let (storage, settings) = (setup.storage.clone(), setup.settings.clone());
        let store = Embedded::open(directory, storage, settings, setup.threads, setup.memory_limit)?;
        let store = Arc::new(configure(store));
        let session = Session::new(store.clone());
        Ok(Engine { store, session, directory: directory.to_owned(), threads: setup.threads })
    }

    /// Runs statements in order and hands each one's outcome to `each`.
    ///
    /// # Errors
    /// The first error of a statement or of `each`; what ran before it stays done.
    pub fn run(&self, sql: &str, cancel: &CancelToken, each: &mut dyn FnMut(Outcome) -> Result<()>) -> Result<()> {
        self.run_with(sql, cancel, &Progress::default(), each)
    }

    /// As [`Engine::run`]; another thread may watch `progress`.
    ///
    /// # Errors
    /// As [`Engine::run`].
    pub fn run_with(
        &self,
        sql: &str,
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> Result<()>,
    ) -> Result<()> {
        self.session.run(sql, cancel, progress, each)
    }

    /// Runs one query.
    ///
    /// # Errors
    /// If the text is not exactly one query, or it fails.
    pub fn query(&self, sql: &str, cancel: &CancelToken) -> Result<QueryResult> {
        Ok(self.session.query(sql, cancel)?)
    }

    /// Takes rows for a table.
    ///
    /// # Errors
    /// If there is no such table.
    pub fn rows(&self, table: &str) -> Result<Box<dyn Rows>> {
        Ok(self.session.limit_load(|| self.session.load(table))?)
    }

    /// Takes the first rows of a new table, which is there once they are.
    ///
    /// # Errors
    /// If the name is taken.
    pub fn create_table_rows(&self, def: TableDef) -> Result<Box<dyn Rows>> {
        Ok(self.session.store().create_table_rows(self.session.with_default_collation(def)?)?)
    }

    /// The store, for sessions of others.
    #[must_use]
    pub fn store(&self) -> &Arc<Embedded> {
        &self.store
    }

    /// The data directory's tables.
    #[must_use]
    pub fn database(&self) -> &Arc<Database> {
        self.store.database()
    }

    /// The data directory.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// See [`Embedded::pool`].
    #[must_use]
    pub fn pool(&self) -> &rayon::ThreadPool {
        self.store.pool()
    }

    /// Number of worker threads.
    #[must_use]
    pub fn threads(&self) -> usize {
        self.threads
    }

    /// Bytes of all segments.
    #[must_use]
    pub fn bytes_on_disk(&self) -> u64 {
        self.database().tables().iter().filter(|t| !t.def.is_dropped()).map(|t| t.bytes_on_disk()).sum()
    }

    /// Names of tables and views.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.session.names()
    }
}
