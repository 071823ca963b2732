//! A connection to a cluster.

use std::path::PathBuf;
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::DataType;
use stoa_client::{Client, Loader, Login, Output, Part, Security, Tls, TlsFiles};
use stoa_columnstore::{RowNames, TableDef};
use stoa_engine::{Outcome, Rows, conform};
use stoa_error::{Failure, FailureKind};
use stoa_exec::{CancelToken, Progress};
use stoa_server::Beside;
use stoa_sql::backquote_identifier;

use crate::args::EngineArgs;
use crate::{Error, Result};

/// A cluster, and threads to read files with.
pub struct ClusterConnection {
    client: Arc<Client>,
    /// The data directory whose server it is.
    directory: Option<PathBuf>,
    pool: rayon::ThreadPool,
}

impl ClusterConnection {
    /// Connects to the cluster of a command line.
    pub(super) fn open(args: &EngineArgs) -> Result<ClusterConnection> {
        let (user, password, database) = (args.user.clone(), args.password.clone(), args.database.clone());
        let login = Login { user, password, database, ..Login::default() };
        let tls = Tls::load(&TlsFiles { ca: args.tls_ca.clone(), ..TlsFiles::default() })?;
        let security = Security::new(args.secret.clone()).with(tls);
        ClusterConnection::connect(args, &stoa_client::Options { addresses: args.connect.clone(), login, security }, None)
    }

    /// Connects to the server of the data directory of a command line.
    pub(super) fn through(args: &EngineArgs, server: Beside) -> Result<ClusterConnection> {
        let security = Security::new(server.secret);
        let options = stoa_client::Options { addresses: vec![server.address], login: Login::default(), security };
        ClusterConnection::connect(args, &options, Some(args.data().to_owned()))
    }

    fn connect(args: &EngineArgs, options: &stoa_client::Options, directory: Option<PathBuf>) -> Result<ClusterConnection> {
        let client = Client::connect(options)?;
        let threads = args.threads.unwrap_or(0);
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
        let pool = pool.map_err(|e| Error::Invalid(format!("cannot start threads: {e}")))?;
        Ok(ClusterConnection { client: Arc::new(client), directory, pool })
    }

    /// Administers the cluster.
    ///
    /// # Errors
    /// Those of the command.
    pub fn admin(&self, command: &stoa_client::AdminCommand) -> Result<Outcome> {
        Ok(outcome(self.client.admin(command)?))
    }

    pub(super) fn run(
        &self,
        sql: &str,
        cancel: &CancelToken,
        progress: &Progress,
        each: &mut dyn FnMut(Outcome) -> Result<()>,
    ) -> Result<()> {
        let mut failed = None;
        let mut follow = |how_far| progress.follow(how_far);
        let ran = self.client.stream_followed(sql, cancel.flag(), &mut follow, &mut |part| {
            each(outcome_of(part)).map_err(|error| {
                let failure = Failure::new(FailureKind::User, error.to_string());
                failed = Some(error);
                failure
            })
        });
        match failed {
            Some(error) => Err(error),
            None => Ok(ran?),
        }
    }

    pub(super) fn query(&self, sql: &str) -> Result<Vec<RecordBatch>> {
        Ok(self.client.query(sql)?.batches)
    }

    pub(super) fn names(&self) -> Result<Vec<String>> {
        Ok(self.client.names()?)
    }

    pub(super) fn bytes_on_disk(&self) -> Result<u64> {
        let tables = self.client.query("SHOW TABLES")?;
        let texts = tables.batches.iter().filter_map(|b| b.column_by_name("Bytes")?.as_string_view_opt());
        Ok(texts.flat_map(|column| column.iter().flatten().filter_map(|text| text.parse::<u64>().ok())).sum())
    }

    pub(super) fn pool(&self) -> &rayon::ThreadPool {
        &self.pool
    }

    /// What it is connected to, for people.
    pub(super) fn describe(&self) -> String {
        match &self.directory {
            Some(directory) => format!("{}, through its server", directory.display()),
            None => format!("the cluster at {}", self.client.address()),
        }
    }

    /// Makes a table, and takes rows for it.
    pub(super) fn create_table_rows(&self, def: &TableDef) -> Result<ClusterRows> {
        self.run(&create_statement(def), &CancelToken::default(), &Progress::default(), &mut |_| Ok(()))?;
        self.rows(&def.name, true)
    }

    /// Takes rows for a table; `created`: it was made for them.
    pub(super) fn rows(&self, table: &str, created: bool) -> Result<ClusterRows> {
        let def = TableDef::from_described(table, &*self.client.describe(table)?);
        let loader = Some(self.client.load(table)?);
        let names = RowNames::default();
        Ok(ClusterRows { client: self.client.clone(), def, loader, names, created })
    }
}

fn outcome(output: Output) -> Outcome {
    match output {
        Output::Rows(rows) => Outcome::Rows { schema: rows.schema, batches: rows.batches },
        Output::Text(text) => Outcome::Done(text),
        Output::Plan(text) => Outcome::Plan(text),
    }
}

fn outcome_of(part: Part) -> Outcome {
    match part {
        Part::Columns(schema) => Outcome::Rows { schema, batches: vec![] },
        Part::Rows(batches) => Outcome::More(batches),
        Part::Text(text) => Outcome::Done(text),
        Part::Plan(text) => Outcome::Plan(text),
    }
}

fn create_statement(def: &TableDef) -> String {
    let columns: Vec<String> = def
        .columns
        .iter()
        .map(|c| format!("{} {}{}", backquote_identifier(&c.name), c.sql_type, if c.nullable { "" } else { " NOT NULL" }))
        .collect();
    format!("CREATE TABLE {} ({})", backquote_identifier(&def.name), columns.join(", "))
}

/// Rows for a table of a cluster. They are checked here, where it is known which line of which file they are.
pub(super) struct ClusterRows {
    client: Arc<Client>,
    def: TableDef,
    loader: Option<Loader>,
    names: RowNames,
    /// The table was made for these rows and goes without them.
    created: bool,
}

impl Rows for ClusterRows {
    fn table(&self) -> &TableDef {
        &self.def
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        self.names = RowNames { unit, first };
        if let Some(loader) = &mut self.loader {
            loader.number_rows(file, unit == RowNames::LINES, first);
        }
    }

    fn push(&mut self, batch: &RecordBatch) -> stoa_engine::Result<()> {
        let rows = conform(&self.def, batch, self.names)?;
        let rows = with_missing(&self.def, batch, rows)?;
        self.names.first = self.names.first.saturating_add(rows.num_rows() as u64);
        match &mut self.loader {
            Some(loader) => Ok(loader.push(&rows)?),
            None => Err(stoa_engine::Error::Invalid("this load has ended".into())),
        }
    }

    fn finish(mut self: Box<Self>) -> stoa_engine::Result<u64> {
        let loader = self.loader.take().ok_or_else(|| stoa_engine::Error::Invalid("this load has ended".into()))?;
        let rows = loader.finish()?;
        self.created = false;
        Ok(rows)
    }
}

/// Rows in which the columns that the coordinator computes are still of the type Null.
fn with_missing(def: &TableDef, given: &RecordBatch, rows: RecordBatch) -> stoa_engine::Result<RecordBatch> {
    let is_missing = |ordinal: usize| def.computed(ordinal).is_some() && given.column(ordinal).data_type() == &DataType::Null;
    if !(0..rows.num_columns()).any(is_missing) {
        return Ok(rows);
    }
    let column = |ordinal: usize| {
        let column = if is_missing(ordinal) { given.column(ordinal) } else { rows.column(ordinal) };
        (&def.columns[ordinal].name, column.clone(), true)
    };
    let columns = (0..rows.num_columns()).map(column);
    Ok(RecordBatch::try_from_iter_with_nullable(columns).map_err(stoa_exec::Error::from)?)
}

impl Drop for ClusterRows {
    fn drop(&mut self) {
        if self.created {
            // The error of the load is the one that counts.
            let drop = format!("DROP TABLE IF EXISTS {}", backquote_identifier(&self.def.name));
            let _ = self.client.execute(&drop, &stoa_client::Cancelled::default(), &mut |_| Ok(()));
        }
    }
}
