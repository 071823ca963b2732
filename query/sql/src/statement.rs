//! The statements that a text may hold.

mod access;
pub(crate) mod accounts;
pub(crate) mod archive;
pub(crate) mod catalog_database;
mod change;
mod copy;
mod create;
mod declare;
mod dumps;
pub(crate) mod function;
mod isolation;
mod limit;
mod materialized_view;
pub(crate) mod mirror;
pub(crate) mod pipeline;
mod recycle;
pub(crate) mod row_policy;
mod session;
pub(crate) mod settings;
mod show;
mod text;
mod ttl;

use stoa_admin::{AdminCommand, Effect};

pub use access::Access;
pub use change::{Alter, AlterTable, Delete, Insert, Merge, NewKey, OnDuplicate, Optimize, StorageKeys, Update};
pub use copy::{Copy, CopyFrom, FileOptions, FileTable};
pub use create::{BitmapIndex, Check, ColumnDef, Computed, CreateSequence, CreateTable, Ignored, Like};
pub use declare::Declare;
pub use dumps::{Locking, StoredProgram};
pub use isolation::IsolationLevel;
pub use materialized_view::MaterializedViewStatement;
pub use recycle::{DroppedKind, DroppedObject, Recycle};
pub use session::{Assignment, OfSession, SessionList, Setting};
pub use show::{Show, ShowFilter, Shown};
pub use text::QueryText;
pub use ttl::{AlterTtl, TtlClause};

/// A statement. Names are lower-case unless they were quoted.
#[derive(Clone, Debug, PartialEq)]
pub enum Statement {
    /// `SELECT`, `WITH`, `VALUES`, `TABLE`.
    Query(QueryText),
    /// `EXPLAIN query`; with `analyze`, `EXPLAIN ANALYZE query` or `PROFILE query`.
    Explain {
        /// Whether the query is run.
        analyze: bool,
        /// Whether the answer is JSON.
        json: bool,
        /// The query.
        query: QueryText,
    },
    /// `CREATE TABLE`.
    CreateTable(CreateTable),
    /// `CREATE TABLE ... AS query`: names and types of the columns come from the query.
    CreateTableAs {
        /// The rest of the definition; `columns` is empty, or holds only names in place of the query's.
        table: CreateTable,
        /// The rows.
        query: QueryText,
    },
    /// `DROP TABLE`.
    DropTable {
        /// The tables.
        names: Vec<String>,
        /// Whether a missing table is fine.
        if_exists: bool,
    },
    /// `DROP INDEX`, which a session runs as ALTER TABLE.
    DropIndex {
        /// The indexes, qualified like tables.
        names: Vec<String>,
        /// Their table, if it is given.
        table: Option<String>,
        /// Whether a missing index is expected.
        if_exists: bool,
    },
    /// `DROP TEMPORARY TABLE`, which never drops a permanent table.
    DropTemporaryTable {
        /// The tables.
        names: Vec<String>,
        /// Whether a missing table is fine.
        if_exists: bool,
    },
    /// `CREATE VIEW`.
    CreateView {
        /// The view.
        name: String,
        /// Whether an existing view of that name gives way.
        or_replace: bool,
        /// Whether an existing view of that name is fine.
        if_not_exists: bool,
        /// What it stands for; its text is what the catalog keeps.
        query: QueryText,
    },
    /// `CREATE TEMPORARY VIEW`: a view of the session alone.
    CreateTemporaryView {
        /// Its name.
        name: String,
        /// Whether it takes the place of one of that name.
        or_replace: bool,
        /// Whether one of that name stays.
        if_not_exists: bool,
        /// What it stands for.
        query: QueryText,
    },
    /// `CREATE SEQUENCE`.
    CreateSequence(CreateSequence),
    /// `DROP SEQUENCE`.
    DropSequence {
        /// The sequences.
        names: Vec<String>,
        /// Whether a missing one is fine.
        if_exists: bool,
    },
    /// `DROP VIEW`.
    DropView {
        /// The views.
        names: Vec<String>,
        /// Whether a missing view is fine.
        if_exists: bool,
    },
    /// `INSERT INTO`, `REPLACE INTO`.
    Insert(Insert),
    /// `UPDATE`.
    Update(Update),
    /// `DELETE FROM`.
    Delete(Delete),
    /// `MERGE INTO`.
    Merge(Merge),
    /// `TRUNCATE [TABLE]`.
    Truncate {
        /// The table.
        table: String,
    },
    /// `ALTER TABLE`.
    Alter(Alter),
    /// `RENAME TABLE a TO b, c TO d`, with more than one pair.
    RenameTables(Vec<(String, String)>),
    /// `OPTIMIZE TABLE`.
    Optimize {
        /// The table.
        table: String,
        /// What is done to it.
        how: Optimize,
    },
    /// `CHECK TABLE`.
    CheckTable {
        /// The tables.
        tables: Vec<String>,
    },
    /// `BEGIN`, `START TRANSACTION`.
    Begin {
        /// `READ ONLY`: it refuses changes.
        read_only: bool,
    },
    /// `BEGIN` or `START TRANSACTION` with `ISOLATION LEVEL` or `WITH CONSISTENT SNAPSHOT`.
    BeginIsolated {
        /// `READ ONLY`.
        read_only: bool,
        /// `ISOLATION LEVEL`.
        level: Option<IsolationLevel>,
        /// `WITH CONSISTENT SNAPSHOT`: the snapshot is taken at once.
        snapshot: bool,
    },
    /// `COMMIT`.
    Commit,
    /// `ROLLBACK`.
    Rollback,
    /// `SAVEPOINT` and what refers to one.
    Savepoint(Savepoint),
    /// `SHOW COLUMNAR MERGE STATUS [FOR table]`.
    ShowMergeStatus {
        /// The table; otherwise all.
        table: Option<String>,
    },
    /// `SHOW TABLES`.
    ShowTables,
    /// `SHOW`, in the forms that have no statement of their own.
    Show(Show),
    /// `USE database`.
    Use {
        /// The database.
        database: String,
    },
    /// `DESCRIBE table`, `SHOW COLUMNS FROM table`.
    Describe {
        /// The table or view.
        name: String,
    },
    /// `COPY`, `LOAD DATA`.
    Copy(Copy),
    /// `DESCRIBE SELECT ...`.
    DescribeQuery(QueryText),
    /// `DESCRIBE 'file'`.
    DescribeFile(FileTable),
    /// `SET time_zone = 'zone'`, `SET TIME ZONE 'zone'`.
    SetTimeZone {
        /// Its name or offset.
        zone: String,
    },
    /// `SET SKIP_OFFLINE_PARTITIONS = ON | OFF`.
    LeaveOut {
        /// Queries of the session skip offline partitions; otherwise none is skipped.
        offline: bool,
    },
    /// A statement that is about the session alone.
    Session(OfSession),
    /// `SET GLOBAL`, `SET PERSIST` and `RESET PERSIST`.
    #[doc(hidden)]
    Settings(settings::SettingsStatement),
    /// A command that administers a cluster, its users or its backups.
    Admin(AdminCommand),
    /// A statement about the recycle bin.
    Recycle(Recycle),
    /// A statement about pipelines.
    Pipeline(Box<pipeline::PipelineStatement>),
    /// A statement about a SQL function.
    #[doc(hidden)]
    Function(Box<function::FunctionStatement>),
    /// A statement about materialized views.
    MaterializedView(MaterializedViewStatement),
    /// `DROP TABLE ... CASCADE`, which also drops the materialized views that read the tables.
    DropTableCascade {
        /// The tables.
        names: Vec<String>,
        /// Whether a missing table is fine.
        if_exists: bool,
        /// Whether the tables bypass the recycle bin.
        purge: bool,
    },
    /// `KILL [CONNECTION] id`. `KILL QUERY` is an [`AdminCommand`].
    Kill {
        /// The ID of a session or a statement.
        id: u64,
        /// Whether the ID of a statement ends its session too.
        connection: bool,
    },
    /// `ALTER TABLE` with a SORT KEY or SHARD KEY clause.
    AlterKeys(Alter, Box<StorageKeys>),
    /// `BACKUP DATABASE` or `RESTORE DATABASE`, followed by `WITH USERS`.
    #[doc(hidden)]
    WithUsers(AdminCommand),
    /// `ALTER PIPELINE ... SKIP FILE`.
    SkipPipelineFile {
        /// The pipeline.
        name: String,
        /// The file whose unloaded bytes are skipped.
        file: String,
    },
    /// A statement about row policies.
    #[doc(hidden)]
    RowPolicy(Box<row_policy::RowPolicyStatement>),
    /// A statement about users or roles that is no [`AdminCommand`].
    #[doc(hidden)]
    Accounts(Box<accounts::AccountStatement>),
    /// A statement about continuous archives.
    #[doc(hidden)]
    Archive(Box<archive::ArchiveStatement>),
    /// `SYNC PIPELINE` or `ALTER PIPELINE ... RESYNC`.
    #[doc(hidden)]
    Mirror(Box<mirror::MirrorStatement>),
    /// `CREATE DATABASE ... FROM ICEBERG`.
    #[doc(hidden)]
    CatalogDatabase(Box<catalog_database::CatalogDatabase>),
}

/// What is done with a savepoint of a transaction, which has a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Savepoint {
    /// `SAVEPOINT name`.
    Set(String),
    /// `ROLLBACK TO [SAVEPOINT] name`.
    RollBackTo(String),
    /// `RELEASE [SAVEPOINT] name`.
    Release(String),
}

impl Statement {
    /// The text that is bound when it runs.
    pub(crate) fn query_text(&self) -> Option<&QueryText> {
        match self {
            Statement::Query(query) | Statement::Explain { query, .. } | Statement::DescribeQuery(query) => Some(query),
            Statement::CreateTableAs { query, .. } | Statement::Copy(Copy::To { query, .. }) => Some(query),
            Statement::Insert(Insert { source, .. }) | Statement::Update(Update { source, .. }) => Some(source),
            Statement::Delete(Delete { source, .. }) | Statement::Merge(Merge { source, .. }) => Some(source),
            _ => None,
        }
    }

    /// The same with another such text.
    pub(crate) fn with_query_text(&self, text: QueryText) -> Statement {
        let mut statement = self.clone();
        match &mut statement {
            Statement::Query(query) | Statement::Explain { query, .. } | Statement::DescribeQuery(query) => *query = text,
            Statement::CreateTableAs { query, .. } | Statement::Copy(Copy::To { query, .. }) => *query = text,
            Statement::Insert(Insert { source, .. }) | Statement::Update(Update { source, .. }) => *source = text,
            Statement::Delete(Delete { source, .. }) | Statement::Merge(Merge { source, .. }) => *source = text,
            _ => {}
        }
        statement
    }

    /// The names of tables, views and sequences that it has outside of queries.
    pub fn names_mut(&mut self) -> Vec<&mut String> {
        match self {
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => {
                std::iter::once(&mut table.name).chain(table.like.iter_mut().map(|like| &mut like.table)).collect()
            }
            Statement::DropTable { names, .. }
            | Statement::DropTableCascade { names, .. }
            | Statement::DropView { names, .. }
            | Statement::DropSequence { names, .. } => names.iter_mut().collect(),
            Statement::CreateView { name, .. } | Statement::CreateTemporaryView { name, .. } => vec![name],
            Statement::Describe { name } => vec![name],
            Statement::DropTemporaryTable { names, .. } | Statement::CheckTable { tables: names } => names.iter_mut().collect(),
            Statement::RenameTables(pairs) => pairs.iter_mut().flat_map(|(from, to)| [from, to]).collect(),
            Statement::CreateSequence(sequence) => vec![&mut sequence.name],
            Statement::Recycle(statement) => statement.table_names_mut(),
            Statement::SkipPipelineFile { name, .. } => vec![name],
            Statement::RowPolicy(statement) => Vec::from_iter(statement.table_mut()),
            Statement::Pipeline(statement) => statement.names_mut(),
            Statement::Mirror(statement) => vec![&mut statement.name],
            Statement::Function(statement) => vec![&mut statement.key],
            Statement::MaterializedView(statement) => statement.names_mut(),
            Statement::Insert(Insert { table, .. })
            | Statement::Update(Update { table, .. })
            | Statement::Delete(Delete { table, .. })
            | Statement::Merge(Merge { table, .. })
            | Statement::Truncate { table }
            | Statement::Optimize { table, .. }
            | Statement::Copy(Copy::From(CopyFrom { table, .. }))
            | Statement::Show(Show { table: Some(table), .. })
            | Statement::DropIndex { table: Some(table), .. }
            | Statement::ShowMergeStatus { table: Some(table) } => vec![table],
            Statement::Alter(Alter { table, change, more, .. }) | Statement::AlterKeys(Alter { table, change, more, .. }, _) => {
                let renamed = std::iter::once(change).chain(more).filter_map(|change| match change {
                    AlterTable::RenameTable(to) => Some(to),
                    _ => None,
                });
                std::iter::once(table).chain(renamed).collect()
            }
            Statement::Query(_)
            | Statement::Accounts(_)
            | Statement::Explain { .. }
            | Statement::Copy(Copy::To { .. })
            | Statement::DropIndex { table: None, .. }
            | Statement::ShowMergeStatus { table: None }
            | Statement::Begin { .. }
            | Statement::BeginIsolated { .. }
            | Statement::Commit
            | Statement::Rollback
            | Statement::Savepoint(_)
            | Statement::ShowTables
            | Statement::Show(_)
            | Statement::Use { .. }
            | Statement::DescribeFile(_)
            | Statement::DescribeQuery(_)
            | Statement::WithUsers(_)
            | Statement::CatalogDatabase(_)
            | Statement::Archive(_)
            | Statement::LeaveOut { .. }
            | Statement::Kill { .. }
            | Statement::SetTimeZone { .. }
            | Statement::Session(_)
            | Statement::Settings(_)
            | Statement::Admin(_) => vec![],
        }
    }

    /// Whether it changes the definitions or the nodes of a cluster, or needs that they stay; rows are no part of those.
    #[must_use]
    pub fn changes_catalog(&self) -> bool {
        match self {
            Statement::CreateTable(_)
            | Statement::CreateTableAs { .. }
            | Statement::DropTable { .. }
            | Statement::DropTableCascade { .. }
            | Statement::DropTemporaryTable { .. }
            | Statement::RenameTables(_)
            | Statement::CreateView { .. }
            | Statement::DropView { .. }
            | Statement::CreateSequence(_)
            | Statement::DropSequence { .. }
            | Statement::Truncate { .. }
            | Statement::Alter(_)
            | Statement::CatalogDatabase(_)
            | Statement::AlterKeys(..) => true,
            Statement::Admin(command) | Statement::WithUsers(command) => command.effect() == Effect::Catalog,
            Statement::Archive(statement) => statement.effect() == Effect::Catalog,
            Statement::Accounts(statement) => statement.access() == Access::Admin,
            Statement::Recycle(statement) => !matches!(statement, Recycle::Show(_)),
            Statement::RowPolicy(statement) => statement.is_ddl(),
            Statement::Pipeline(statement) => statement.changes_catalog(),
            Statement::Mirror(statement) => matches!(statement.action, mirror::MirrorAction::Resync(_)),
            Statement::Function(statement) => statement.access() == Access::Ddl,
            Statement::MaterializedView(statement) => !matches!(statement, MaterializedViewStatement::Refresh { .. }),
            Statement::Query(_)
            | Statement::SkipPipelineFile { .. }
            | Statement::CreateTemporaryView { .. }
            | Statement::Explain { .. }
            | Statement::Insert(_)
            | Statement::Update(_)
            | Statement::Delete(_)
            | Statement::Merge(_)
            | Statement::Copy(_)
            | Statement::DescribeFile(_)
            | Statement::DescribeQuery(_)
            | Statement::DropIndex { .. }
            | Statement::Optimize { .. }
            | Statement::Begin { .. }
            | Statement::BeginIsolated { .. }
            | Statement::Commit
            | Statement::Rollback
            | Statement::Savepoint(_)
            | Statement::CheckTable { .. }
            | Statement::ShowMergeStatus { .. }
            | Statement::ShowTables
            | Statement::Show(_)
            | Statement::Use { .. }
            | Statement::LeaveOut { .. }
            | Statement::Kill { .. }
            | Statement::SetTimeZone { .. }
            | Statement::Session(_)
            | Statement::Settings(_)
            | Statement::Describe { .. } => false,
        }
    }
}

/// The column that holds the address of a row.
pub(crate) const ROW_COLUMN: &str = "$row";
