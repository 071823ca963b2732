//! What SHOW shows.

/// `SHOW what [FROM table] [FROM database] [LIKE 'pattern' | WHERE condition]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Show {
    /// What it lists.
    pub what: Shown,
    /// `FULL`.
    pub full: bool,
    /// Its table, view or database, if it is about one.
    pub table: Option<String>,
    /// The database; otherwise the session's.
    pub database: Option<String>,
    /// Which rows.
    pub filter: Option<ShowFilter>,
}

impl Show {
    /// All of something.
    #[must_use]
    pub fn all(what: Shown) -> Show {
        Show { what, full: false, table: None, database: None, filter: None }
    }
}

/// Which rows a SHOW has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShowFilter {
    /// Those whose first column is like this.
    Like(String),
    /// Those that meet a condition over the columns that are shown.
    Where(String),
}

/// What a [`Show`] lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// `TABLES`.
    Tables,
    /// `TEMPORARY TABLES`.
    TemporaryTables,
    /// `DATABASES`.
    Databases,
    /// `COLUMNS`.
    Columns,
    /// `INDEX`, `KEYS`.
    Keys,
    /// `TABLE STATUS`.
    TableStatus,
    /// `COLLATION`.
    Collations,
    /// `CHARACTER SET`.
    CharacterSets,
    /// `ENGINES`.
    Engines,
    /// `PLUGINS`.
    Plugins,
    /// `TRIGGERS`.
    Triggers,
    /// `EVENTS`.
    Events,
    /// `PROCEDURE STATUS`.
    Procedures,
    /// `FUNCTION STATUS`.
    Functions,
    /// `PROCESSLIST`.
    ProcessList,
    /// `GRANTS`.
    Grants,
    /// `CREATE TABLE`.
    CreateTable,
    /// `CREATE VIEW`.
    CreateView,
    /// `CREATE DATABASE`.
    CreateDatabase,
    /// `MASTER STATUS`, `BINARY LOG STATUS`: empty, as there is no binary log.
    BinaryLogStatus,
    /// `REPLICA STATUS`, `SLAVE STATUS`: empty, as Stoa is no replica of MySQL.
    ReplicaStatus,
    /// `PIPELINES`.
    Pipelines,
    /// `MATERIALIZED VIEWS`.
    MaterializedViews,
    /// `CREATE MATERIALIZED VIEW`.
    CreateMaterializedView,
}
