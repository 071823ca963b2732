//! Where the commands run their SQL: a data directory in this process, or a cluster.

#[cfg(feature = "cluster")]
mod cluster;

use arrow::array::RecordBatch;
use stoa_columnstore::TableDef;
use stoa_engine::{Outcome, Rows};
use stoa_exec::{CancelToken, Profile, Progress};

use crate::Result;
use crate::args::EngineArgs;
use crate::engine::Engine;

#[cfg(feature = "cluster")]
pub use cluster::ClusterConnection;

/// A place that runs SQL.
#[allow(clippy::large_enum_variant, reason = "a process has one, and the variants are public")]
pub enum Connection {
    /// A data directory.
    Embedded(Engine),
    /// A cluster.
    #[cfg(feature = "cluster")]
    Cluster(Box<ClusterConnection>),
}

impl Connection {
    /// Opens what the command line names: the cluster of `--connect`, or the data directory of `--data`. If a server has that open, it does
    /// the work.
    ///
    /// # Errors
    /// If it cannot be reached or opened.
    pub fn open(args: &EngineArgs) -> Result<Connection> {
        #[cfg(feature = "cluster")]
        if !args.connect.is_empty() {
            return Ok(Connection::Cluster(Box::new(ClusterConnection::open(args)?)));
        }
        #[cfg(feature = "cluster")]
        if args.database != "stoa" {
            crate::errln!("warning: --database applies only with --connect; select a database of a data directory with USE");
        }
        let opened = Engine::open(args);
        #[cfg(feature = "cluster")]
        if let Err(crate::Error::Statement(error)) = &opened
            && let Some(server) = stoa_server::Beside::find(args.data(), error)
        {
            return Ok(Connection::Cluster(Box::new(ClusterConnection::through(args, server)?)));
        }
        let engine = opened?;
        engine.store().ttl_warnings().iter().for_each(|warning| crate::errln!("warning: {warning}"));
        Ok(Connection::Embedded(engine))
    }

    /// Lets other programs use the data directory through this one, until what it returns is dropped.
    #[cfg(feature = "cluster")]
    #[must_use]
    pub fn share(&self) -> Option<(stoa_server::Sharing, stoa_rpc::Io)> {
        let engine = self.engine()?;
        // Without a port they wait until this one has ended, as they do for a program that shares nothing.
        let io = stoa_rpc::Io::start("stoa-sharing").ok()?;
        let sharing = stoa_server::Sharing::start(&io, engine.store().clone(), engine.directory()).ok()?;
        Some((sharing, io))
    }

    /// The engine of a data directory.
    #[must_use]
    pub fn engine(&self) -> Option<&Engine> {
        match self {
            Connection::Embedded(engine) => Some(engine),
            #[cfg(feature = "cluster")]
            Connection::Cluster(_) => None,
        }
    }

    /// Runs statements in order and hands each one's outcome to `each`, rows as they come; another thread may watch `progress`.
    ///
    /// # Errors
    /// The first error of a statement or of `each`; what ran before it stays done.
    pub fn run(
        &self,
        sql: &str,
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> Result<()>,
    ) -> Result<()> {
        match self {
            Connection::Embedded(engine) => engine.run_with(sql, cancel, progress, each),
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => cluster.run(sql, cancel, progress, each),
        }
    }

    /// The rows of one query, and what it did where it ran in this process.
    ///
    /// # Errors
    /// If it gives no rows, or fails.
    pub fn query(&self, sql: &str) -> Result<(Vec<RecordBatch>, Option<Profile>)> {
        match self {
            Connection::Embedded(engine) => {
                let result = engine.query(sql, &CancelToken::default())?;
                Ok((result.batches, Some(result.profile)))
            }
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => Ok((cluster.query(sql)?, None)),
        }
    }

    /// Runs statements for what they do.
    ///
    /// # Errors
    /// The first error of a statement.
    pub fn execute(&self, sql: &str) -> Result<()> {
        self.run(sql, &CancelToken::default(), &Progress::default(), &mut |_| Ok(()))
    }

    /// Whether there is a table of this name.
    ///
    /// # Errors
    /// If the cluster does not answer.
    pub fn has_table(&self, name: &str) -> Result<bool> {
        match self {
            Connection::Embedded(engine) => Ok(engine.database().table(name).is_some()),
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => Ok(cluster.names()?.iter().any(|other| other.eq_ignore_ascii_case(name))),
        }
    }

    /// Takes rows for a table.
    ///
    /// # Errors
    /// If there is no such table.
    pub fn rows(&self, table: &str) -> Result<Box<dyn Rows>> {
        match self {
            Connection::Embedded(engine) => engine.rows(table),
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => Ok(Box::new(cluster.rows(table, false)?)),
        }
    }

    /// Takes rows for a new table, which is there once they are. On a cluster the empty table is there before them.
    ///
    /// # Errors
    /// If the name is taken.
    pub fn create_table_rows(&self, def: TableDef) -> Result<Box<dyn Rows>> {
        match self {
            Connection::Embedded(engine) => engine.create_table_rows(def),
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => Ok(Box::new(cluster.create_table_rows(&def)?)),
        }
    }

    /// Names of tables and views; none if the cluster does not answer.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        match self {
            Connection::Embedded(engine) => engine.names(),
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => cluster.names().unwrap_or_default(),
        }
    }

    /// Bytes of all segments.
    ///
    /// # Errors
    /// If the cluster does not answer.
    pub fn bytes_on_disk(&self) -> Result<u64> {
        match self {
            Connection::Embedded(engine) => Ok(engine.bytes_on_disk()),
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => cluster.bytes_on_disk(),
        }
    }

    /// Threads to read files with.
    #[must_use]
    pub fn pool(&self) -> &rayon::ThreadPool {
        match self {
            Connection::Embedded(engine) => engine.pool(),
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => cluster.pool(),
        }
    }

    /// What it is connected to, for people.
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            Connection::Embedded(engine) => engine.directory().display().to_string(),
            #[cfg(feature = "cluster")]
            Connection::Cluster(cluster) => cluster.describe(),
        }
    }
}
