//! The embedded engine: one data directory, the SQL front end, the optimizer and the executor in one process.
//!
//! It joins a [`stoa_engine::Session`], which a cluster's coordinator has too, with one data directory in the place of the leaves.

mod builder;
mod parameter;
mod session;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use stoa_columnstore::{Database, Options, TableDef};
use stoa_engine::{Embedded, Rows, TtlOptions};
use stoa_exec::{Progress, QueryResult, Settings};

use crate::Result;
use crate::args::EngineArgs;

pub use builder::EngineBuilder;
pub use parameter::Parameter;
pub use session::{Prepared, ResultSet, Session};
pub use stoa_engine::Outcome;
pub(crate) use stoa_engine::{definition, sql_type_name};
pub use stoa_exec::CancelToken;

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
    /// Starts to configure an engine for a data directory.
    pub fn builder(directory: impl Into<PathBuf>) -> EngineBuilder {
        EngineBuilder::new(directory.into())
    }

    /// Opens a session with its own transaction, variables and temporary tables.
    #[must_use]
    pub fn session(&self) -> Session {
        Session(stoa_engine::Session::new(self.store.clone()))
    }

    /// Opens the data directory of a command line.
    ///
    /// # Errors
    /// As [`Engine::with_setup`].
    pub fn open(args: &EngineArgs) -> Result<Engine> {
        Engine::open_with(args, args.ttl.into(), |store| store)
    }

    pub(crate) fn open_with(args: &EngineArgs, ttl: TtlOptions, configure: impl FnOnce(Embedded) -> Embedded) -> Result<Engine> {
        let builder = EngineBuilder::from_args(args, ttl);
        crate::huge_pages::configure(builder.setup.memory_limit);
        builder.open_with(configure)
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
        let session = Session(stoa_engine::Session::new(store.clone()));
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
        self.session.0.run(sql, cancel, progress, each)
    }

    /// Runs one query on committed data. [`Session::query`] runs within its session's transaction.
    ///
    /// # Errors
    /// If the text is not exactly one query, or it fails.
    pub fn query(&self, sql: &str, cancel: &CancelToken) -> Result<QueryResult> {
        Ok(self.session.0.query(sql, cancel)?)
    }

    /// Takes rows for a table.
    ///
    /// # Errors
    /// If there is no such table.
    pub fn rows(&self, table: &str) -> Result<Box<dyn Rows>> {
        self.session.load(table)
    }

    /// Takes the first rows of a new table, which is there once they are.
    ///
    /// # Errors
    /// If the name is taken.
    pub fn create_table_rows(&self, def: TableDef) -> Result<Box<dyn Rows>> {
        Ok(self.session.0.store().create_table_rows(self.session.0.with_default_collation(def)?)?)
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
        self.session.0.names()
    }
}
