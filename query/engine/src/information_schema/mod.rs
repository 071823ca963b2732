//! `information_schema`: what there is, in tables with MySQL's names and columns.
//!
//! Each is made from the catalog when a query names it, with what the session's user may see. [`TABLES`] has all of them.
//!
//! SHOW statements are implemented as queries over these tables.

mod catalogs;
mod columns;
mod create;
mod create_keys;
mod defaults;
mod fixed;
mod history;
mod keys;
mod locks;
mod materialized_views;
pub(crate) mod next_value;
mod nodes;
mod pipelines;
mod privileges;
mod results;
mod routines;
pub(crate) mod row_policies;
mod settings;
mod singlestore;
mod streamed;
mod tables;
mod ttl;
mod types;
mod users;

use std::sync::Arc;

use stoa_columnstore::{Check, TableDef};
use stoa_plan::names::TableName;
use stoa_plan::types::declarations::{ForeignKey, Key};
use stoa_plan::{Collation, DataType, Value};
use stoa_sql::{SystemTable, Wanted};

use crate::authorization::row_policies::restricts;
use crate::authorization::{Authorizer, ListedColumns};
use crate::names::kinds::is_listed;
use crate::names::view::View;
use crate::{Result, Store};

pub(crate) use create::{create_table, create_view};
pub(crate) use results::describe_result;
pub(crate) use routines::show_create_function;
pub(crate) use streamed::{is_streamed, streamed_table};
pub use users::{ClientProcess, Clients, Granted};

/// Its name, as that of a database.
pub(crate) const NAME: &str = "information_schema";
/// What texts are and how they compare.
pub(crate) const CHARACTERS: &str = "utf8mb4";
pub(crate) const COLLATION: &str = "utf8mb4_bin";
/// The catalog that everything is in.
const CATALOG: &str = "def";

type Row = Vec<Value>;
type Rows = Result<Vec<Row>>;

/// Name, columns and rows. A prefix gives a column's type: `#` BIGINT, `~` DOUBLE, `@` TIMESTAMP, `%` BLOB. The others are TEXT.
type Definition = (&'static str, &'static str, fn(&Source<'_>) -> Rows);

/// All tables, by name.
const TABLES: &[Definition] = &[
    ("AGGREGATE_FUNCTIONS", singlestore::AGGREGATE_FUNCTIONS, nothing),
    ("APPLICABLE_ROLES", privileges::APPLICABLE_ROLES, privileges::applicable_roles),
    ("CHARACTER_SETS", "CHARACTER_SET_NAME DEFAULT_COLLATE_NAME DESCRIPTION #MAXLEN", fixed::character_sets),
    ("CHECK_CONSTRAINTS", "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME CHECK_CLAUSE", keys::checks),
    ("COLLATIONS", "COLLATION_NAME CHARACTER_SET_NAME #ID IS_DEFAULT IS_COMPILED #SORTLEN PAD_ATTRIBUTE", fixed::collations),
    ("COLLATION_CHARACTER_SET_APPLICABILITY", "COLLATION_NAME CHARACTER_SET_NAME", fixed::applicability),
    ("COLUMNAR_SEGMENTS", nodes::COLUMNAR_SEGMENTS, nodes::columnar_segments),
    ("COLUMNS", columns::COLUMNS, columns::columns),
    ("COLUMN_PRIVILEGES", privileges::OF_COLUMNS, privileges::of_columns),
    ("COLUMN_STATISTICS", "SCHEMA_NAME TABLE_NAME COLUMN_NAME HISTOGRAM", nothing),
    ("DISTRIBUTED_DATABASES", "DATABASE_NAME", singlestore::distributed_databases),
    ("DISTRIBUTED_DATABASES_ON_SITES", "DATABASE_NAME", nothing),
    ("ENABLED_ROLES", "ROLE_NAME ROLE_HOST IS_DEFAULT IS_MANDATORY", privileges::enabled_roles),
    ("ENGINES", "ENGINE SUPPORT COMMENT TRANSACTIONS XA SAVEPOINTS", fixed::engines),
    ("EVENTS", fixed::EVENTS, nothing),
    ("FILES", fixed::FILES, nothing),
    ("INNODB_LOCK_WAITS", locks::WAITS, locks::waits),
    ("INNODB_TRX", locks::TRANSACTIONS, locks::transactions),
    ("KEY_COLUMN_USAGE", keys::USAGE, keys::usage),
    ("KEYWORDS", "WORD #RESERVED", fixed::keywords),
    ("MATERIALIZED_VIEWS", materialized_views::COLUMNS, materialized_views::rows),
    ("METADATA_LOCK_INFO", locks::HELD, locks::held),
    ("METRICS", nodes::METRICS, nodes::metrics),
    ("PARAMETERS", fixed::PARAMETERS, routines::parameters),
    ("PARTITIONS", tables::PARTITIONS, tables::partitions),
    ("PIPELINES", pipelines::PIPELINES, pipelines::pipelines),
    ("PIPELINES_CURSORS", pipelines::CURSORS, |source| streamed::collect(source, pipelines::cursors)),
    ("PIPELINES_ERRORS", pipelines::ERRORS, |source| streamed::collect(source, pipelines::errors)),
    ("PIPELINES_FILES", pipelines::FILES, |source| streamed::collect(source, pipelines::files)),
    ("PIPELINES_TABLES", pipelines::TABLES, |source| streamed::collect(source, pipelines::tables)),
    ("PLUGINS", fixed::PLUGINS, nothing),
    ("PROCESSLIST", "#ID USER HOST DB COMMAND #TIME STATE INFO ~PROGRESS ~TIME_MS RESOURCE_POOL", users::processes),
    ("REFERENTIAL_CONSTRAINTS", keys::REFERENTIAL, keys::referential),
    ("RESOURCE_POOLS", users::RESOURCE_POOLS, users::resource_pools),
    ("ROUTINES", fixed::ROUTINES, routines::routines),
    ("ROW_POLICIES", row_policies::COLUMNS, row_policies::rows),
    (
        "SCHEMATA",
        "CATALOG_NAME SCHEMA_NAME DEFAULT_CHARACTER_SET_NAME DEFAULT_COLLATION_NAME SQL_PATH DEFAULT_ENCRYPTION",
        tables::schemata,
    ),
    ("SCHEMA_PRIVILEGES", "GRANTEE TABLE_CATALOG TABLE_SCHEMA PRIVILEGE_TYPE IS_GRANTABLE", privileges::of_databases),
    ("SETTINGS", settings::COLUMNS, settings::rows),
    ("STATEMENTS", history::STATEMENTS, |source| history::collect(source, history::STATEMENTS)),
    ("STATEMENT_DIGESTS", history::DIGESTS, |source| history::collect(source, history::DIGESTS)),
    ("STATISTICS", keys::STATISTICS, keys::statistics),
    ("STORED_COLUMNS", nodes::STORED_COLUMNS, nodes::stored_columns),
    ("STORED_SEGMENTS", nodes::STORED_SEGMENTS, nodes::stored_segments),
    ("TABLES", tables::TABLES, tables::tables),
    ("TABLE_CONSTRAINTS", keys::CONSTRAINTS, keys::constraints),
    ("TABLE_PRIVILEGES", "GRANTEE TABLE_CATALOG TABLE_SCHEMA TABLE_NAME PRIVILEGE_TYPE IS_GRANTABLE", privileges::of_tables),
    ("TABLE_TTL", ttl::TABLE_TTL, ttl::table_ttl),
    ("TRIGGERS", fixed::TRIGGERS, nothing),
    ("USER_RESOURCE_POOLS", "USER DEFAULT_RESOURCE_POOL", users::pool_users),
    ("USER_PRIVILEGES", "GRANTEE TABLE_CATALOG PRIVILEGE_TYPE IS_GRANTABLE", privileges::of_users),
    ("VIEWS", tables::VIEWS, tables::views),
    ("VIEW_ROUTINE_USAGE", "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME SPECIFIC_CATALOG SPECIFIC_SCHEMA SPECIFIC_NAME", nothing),
];

/// Tables of the database `mysql` that programs look into.
const OF_MYSQL: &[Definition] = &[
    ("help_topic", "#help_topic_id name #help_category_id description example url", nothing),
    (
        "proc",
        "db name type specific_name language sql_data_access is_deterministic security_type param_list returns body definer \
      created modified sql_mode comment character_set_client collation_connection db_collation body_utf8",
        nothing,
    ),
    ("user", privileges::USERS, privileges::users),
];

/// Tables of the database `performance_schema`.
const OF_PERFORMANCE: &[Definition] = &[("events_statements_summary_by_digest", history::BY_DIGEST, history::by_digest)];

/// Where the rows come from.
struct Source<'a> {
    view: &'a View<'a>,
    /// What the query demands of the rows; there may be others.
    wanted: &'a Wanted,
}

/// A table of a database, as sessions on that see it.
struct Listed {
    database: String,
    store: Arc<dyn Store>,
    def: Arc<TableDef>,
    columns: ListedColumns,
}

impl Listed {
    /// The keys that the user may know.
    fn keys(&self) -> Vec<Key> {
        self.def.declared_keys().into_iter().filter(|key| self.columns.has_key(key)).collect()
    }

    fn foreign_keys(&self) -> impl Iterator<Item = &ForeignKey> {
        self.def.declarations().foreign_keys.iter().filter(|key| self.columns.has_each(&key.columns))
    }

    fn checks(&self) -> &[Check] {
        if self.columns.has_all() { &self.def.checks } else { &[] }
    }

    /// Its number of rows, unless row policies may hide some.
    fn rows(&self) -> Option<u64> {
        let rows = || self.store.statistics(&self.def.name).map_or(0, |statistics| statistics.rows);
        (!restricts(&*self.store, &self.def)).then(rows)
    }
}

impl Source<'_> {
    /// The databases that the user may see, each as a store of its own.
    fn databases(&self) -> Result<Vec<(String, Arc<dyn Store>)>> {
        let names = self.view.store.databases();
        names.into_iter().map(|name| Ok((name.clone(), self.view.store.in_database(&name)?))).collect()
    }

    /// The temporary table that SHOW COLUMNS or SHOW INDEX names, and its internal name. It hides any table or view of that name.
    fn shown_temporary_table(&self) -> Option<(&str, String)> {
        let name = self.view.show?.table.as_deref()?;
        Some((name, self.view.hidden(name)?))
    }

    /// The tables that the user may see.
    fn tables(&self) -> Result<Vec<Listed>> {
        if let Some((name, hidden)) = self.shown_temporary_table() {
            let (database, name) = TableName::decode(name).resolve(self.view.store.database_name());
            let store = self.view.store.in_database(database)?;
            let def = crate::store::existing(&*store, TableName::decode(&hidden).table)?;
            let def = Arc::new(TableDef { name: name.to_owned(), ..TableDef::clone(&def) });
            return Ok(vec![Listed { database: database.to_owned(), store, def, columns: ListedColumns::default() }]);
        }
        let mut all = vec![];
        for (database, store) in self.databases()? {
            let mut tables = store.tables();
            tables.retain(|def| self.may_want(&def.name) && is_listed(&*store, &def.name));
            tables.sort_by(|a, b| a.name.cmp(&b.name));
            for def in tables {
                let columns = Authorizer { store: &*store }.listed_columns(&def.name);
                all.push(Listed { database: database.clone(), store: store.clone(), def, columns });
            }
        }
        Ok(all)
    }

    /// Whether rows about a table or view can pass the filters on `TABLE_NAME`, under any collation.
    fn may_want(&self, table: &str) -> bool {
        let mut names = self.wanted.texts("TABLE_NAME");
        names.extend(self.view.show.and_then(|show| show.table.as_deref()).map(|name| TableName::decode(name).table.to_owned()));
        may_match(&names, table)
    }

    /// The tables, for listings that show statistics.
    fn tables_with_statistics(&self) -> Result<Vec<Listed>> {
        self.databases()?.iter().for_each(|(_, store)| store.deployment().prefetch_statistics());
        self.tables()
    }

    /// The views that the user may see: database, name and text.
    fn views(&self) -> Result<Vec<(String, String, String)>> {
        let mut all = vec![];
        if self.shown_temporary_table().is_some() {
            return Ok(all);
        }
        for (database, store) in self.databases()? {
            let mut views = store.views();
            views.retain(|(name, _)| self.may_want(name) && is_listed(&*store, name));
            views.sort();
            all.extend(views.into_iter().map(|(name, text)| (database.clone(), name, text)));
        }
        Ok(all)
    }
}

/// A table of `information_schema` or `mysql`, by its name without regard to case.
pub(crate) fn table(view: &View<'_>, (database, name): (&str, &str), wanted: &Wanted) -> Result<Option<SystemTable>> {
    let tables = match database {
        NAME => TABLES,
        "mysql" => OF_MYSQL,
        "performance_schema" => OF_PERFORMANCE,
        _ => return Ok(None),
    };
    let Some((_, columns, rows)) = tables.iter().find(|(known, ..)| known.eq_ignore_ascii_case(name)) else { return Ok(None) };
    let columns = typed(columns).map(|(name, ty)| (name.to_owned(), ty)).collect();
    Ok(Some(SystemTable { columns, rows: rows(&Source { view, wanted })? }))
}

/// Whether a value can equal one of the wanted names under some collation. An empty list wants all.
fn may_match(names: &[String], value: &str) -> bool {
    let is_plain = |name: &str| name.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    let may_equal = |name: &String| !is_plain(name) || name.trim_end().eq_ignore_ascii_case(value.trim_end());
    names.is_empty() || !is_plain(value) || names.iter().any(may_equal)
}

/// The names and types of columns.
fn typed(columns: &'static str) -> impl Iterator<Item = (&'static str, DataType)> {
    columns.split_whitespace().map(|name| match name.as_bytes()[0] {
        b'#' => (&name[1..], DataType::Int64),
        b'~' => (&name[1..], DataType::Float64),
        b'@' => (&name[1..], DataType::Timestamp),
        b'%' => (&name[1..], DataType::Binary),
        // ODBC and JDBC drivers compare these with strings in another case.
        _ if matches!(name, "COLUMN_KEY" | "IS_NULLABLE" | "DTD_IDENTIFIER") => (name, DataType::Collated(Collation::NOCASE)),
        _ => (name, DataType::Utf8),
    })
}

/// The name under which a collation is reported.
fn collation_name(collation: Option<Collation>) -> &'static str {
    collation.map_or(COLLATION, Collation::reported_name)
}

fn nothing(_: &Source<'_>) -> Rows {
    Ok(vec![])
}

fn text(value: impl Into<String>) -> Value {
    Value::Str(value.into())
}

fn number(value: u64) -> Value {
    Value::Int(i64::try_from(value).unwrap_or(i64::MAX))
}

/// Texts as values.
fn texts<const N: usize>(values: [&str; N]) -> [Value; N] {
    values.map(text)
}

fn yes_no(yes: bool) -> Value {
    text(if yes { "YES" } else { "NO" })
}
