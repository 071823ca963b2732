//! SHOW: queries over `information_schema`, with the columns that MySQL shows.

use stoa_admin::{AdminCommand, UserCommand};
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::names::TableName;
use stoa_sql::internal::{AccountStatement, IcebergCatalog};
use stoa_sql::{Listing, Show, Shown, Statement, backquote_identifier};

use super::describe;
use crate::authorization::statements::run_account_statement;
use crate::consumer::Out;
use crate::ddl::materialized_views;
use crate::information_schema::{self, CHARACTERS, COLLATION, next_value};
use crate::names::kinds::{self, is_owned};
use crate::outcome::text_table;
use crate::statements::Queries;
use crate::{Error, Outcome, Result};

/// Each list: its table, the column with the database, and what is shown as expression and name, with a `+` only by FULL.
type List = (Shown, &'static str, &'static str, &'static str);

const ROUTINES: &str = "ROUTINE_SCHEMA Db|ROUTINE_NAME Name|ROUTINE_TYPE Type|DEFINER Definer|LAST_ALTERED Modified|CREATED Created|\
    SECURITY_TYPE Security_type|ROUTINE_COMMENT Comment|CHARACTER_SET_CLIENT character_set_client|\
    COLLATION_CONNECTION collation_connection|DATABASE_COLLATION Database Collation";

const LISTS: &[List] = &[
    (Shown::Tables, "TABLES", "TABLE_SCHEMA", "TABLE_NAME Tables_in_|TABLE_TYPE +Table_type"),
    (Shown::Pipelines, "PIPELINES", "DATABASE_NAME", "PIPELINE_NAME Pipelines_in_|STATE State"),
    (
        Shown::MaterializedViews,
        "MATERIALIZED_VIEWS",
        "VIEW_SCHEMA",
        "VIEW_NAME View|TABLE_NAME Table|COVERAGE Coverage|STATE_ROWS Rows|STATE_BYTES Bytes|HITS Hits",
    ),
    (Shown::Databases, "SCHEMATA", "", "SCHEMA_NAME Database"),
    (
        Shown::Columns,
        "COLUMNS",
        "TABLE_SCHEMA",
        "COLUMN_NAME Field|COLUMN_TYPE Type|COLLATION_NAME +Collation|IS_NULLABLE Null|COLUMN_KEY Key|COLUMN_DEFAULT Default|\
         EXTRA Extra|PRIVILEGES +Privileges|COLUMN_COMMENT +Comment",
    ),
    (
        Shown::Keys,
        "STATISTICS",
        "TABLE_SCHEMA",
        "TABLE_NAME Table|NON_UNIQUE Non_unique|INDEX_NAME Key_name|SEQ_IN_INDEX Seq_in_index|COLUMN_NAME Column_name|\
         COLLATION Collation|CARDINALITY Cardinality|SUB_PART Sub_part|PACKED Packed|NULLABLE Null|INDEX_TYPE Index_type|\
         COMMENT Comment|INDEX_COMMENT Index_comment|IS_VISIBLE Visible|EXPRESSION Expression",
    ),
    (
        Shown::TableStatus,
        "TABLES",
        "TABLE_SCHEMA",
        "TABLE_NAME Name|ENGINE Engine|VERSION Version|ROW_FORMAT Row_format|TABLE_ROWS Rows|AVG_ROW_LENGTH Avg_row_length|\
         DATA_LENGTH Data_length|MAX_DATA_LENGTH Max_data_length|INDEX_LENGTH Index_length|DATA_FREE Data_free|\
         AUTO_INCREMENT Auto_increment|CREATE_TIME Create_time|UPDATE_TIME Update_time|CHECK_TIME Check_time|\
         TABLE_COLLATION Collation|CHECKSUM Checksum|CREATE_OPTIONS Create_options|TABLE_COMMENT Comment",
    ),
    (
        Shown::Collations,
        "COLLATIONS",
        "",
        "COLLATION_NAME Collation|CHARACTER_SET_NAME Charset|ID Id|IS_DEFAULT Default|IS_COMPILED Compiled|SORTLEN Sortlen|\
         PAD_ATTRIBUTE Pad_attribute",
    ),
    (
        Shown::CharacterSets,
        "CHARACTER_SETS",
        "",
        "CHARACTER_SET_NAME Charset|DESCRIPTION Description|DEFAULT_COLLATE_NAME Default collation|MAXLEN Maxlen",
    ),
    (
        Shown::Engines,
        "ENGINES",
        "",
        "ENGINE Engine|SUPPORT Support|COMMENT Comment|TRANSACTIONS Transactions|XA XA|SAVEPOINTS Savepoints",
    ),
    (
        Shown::Plugins,
        "PLUGINS",
        "",
        "PLUGIN_NAME Name|PLUGIN_STATUS Status|PLUGIN_TYPE Type|PLUGIN_LIBRARY Library|PLUGIN_LICENSE License",
    ),
    (Shown::ProcessList, "PROCESSLIST", "", "ID Id|USER User|HOST Host|DB db|COMMAND Command|TIME Time|STATE State|INFO Info"),
    (
        Shown::Triggers,
        "TRIGGERS",
        "TRIGGER_SCHEMA",
        "TRIGGER_NAME Trigger|EVENT_MANIPULATION Event|EVENT_OBJECT_TABLE Table|ACTION_STATEMENT Statement|ACTION_TIMING Timing|\
         CREATED Created|SQL_MODE sql_mode|DEFINER Definer|CHARACTER_SET_CLIENT character_set_client|\
         COLLATION_CONNECTION collation_connection|DATABASE_COLLATION Database Collation",
    ),
    (
        Shown::Events,
        "EVENTS",
        "EVENT_SCHEMA",
        "EVENT_SCHEMA Db|EVENT_NAME Name|DEFINER Definer|TIME_ZONE Time zone|EVENT_TYPE Type|EXECUTE_AT Execute at|\
         INTERVAL_VALUE Interval value|INTERVAL_FIELD Interval field|STARTS Starts|ENDS Ends|STATUS Status|ORIGINATOR Originator|\
         CHARACTER_SET_CLIENT character_set_client|COLLATION_CONNECTION collation_connection|\
         DATABASE_COLLATION Database Collation",
    ),
    (Shown::Procedures, "ROUTINES", "", ROUTINES),
    (Shown::Functions, "ROUTINES", "", ROUTINES),
];

/// What a statement of a client of MySQL shows in its session, in the place of Stoa's own columns.
pub(super) fn of_mysql(statement: &Statement) -> Option<Statement> {
    let show = match statement {
        Statement::ShowTables => Show::all(Shown::Tables),
        Statement::Describe { name } => Show { table: Some(name.clone()), ..Show::all(Shown::Columns) },
        Statement::Admin(AdminCommand::Databases) => Show::all(Shown::Databases),
        Statement::Admin(AdminCommand::ProcessList) => Show::all(Shown::ProcessList),
        Statement::Admin(AdminCommand::User(UserCommand::Grants { user })) => {
            Show { table: Some(user.clone()), ..Show::all(Shown::Grants) }
        }
        _ => return None,
    };
    Some(Statement::Show(show))
}

/// Runs a SHOW.
pub(crate) fn run(queries: &Queries, show: &Show, cancel: &CancelToken, progress: &Progress, out: &mut Out<'_>) -> Result<()> {
    let is_whole = show.filter.is_none() && show.database.is_none() && !queries.cx().client.mysql;
    match (show.what, &show.table) {
        (Shown::Tables, _) if is_whole => return out.send(describe::show_tables(queries)?),
        (Shown::Columns, Some(table)) if is_whole => return out.send(describe::describe(queries, table)?),
        (Shown::CreateTable | Shown::CreateView | Shown::CreateMaterializedView, Some(name)) => {
            return out.send(create(queries, show.what, name)?);
        }
        (Shown::CreateDatabase, _) => return out.send(create_database(queries, show)?),
        (Shown::Grants, Some(user)) => {
            let statement = AccountStatement::ShowGrants(Some(user.clone()).filter(|user| !user.is_empty()), vec![]);
            return out.send(run_account_statement(queries.store(), &statement, true, cancel)?);
        }
        (Shown::BinaryLogStatus, _) => {
            return out.send(text_table(&["File", "Position", "Binlog_Do_DB", "Binlog_Ignore_DB", "Executed_Gtid_Set"], &[])?);
        }
        (Shown::ReplicaStatus, _) => {
            return out.send(text_table(&["Replica_IO_State", "Source_Host", "Source_User", "Source_Port"], &[])?);
        }
        (Shown::TemporaryTables, _) => {
            let (database, _) = conditions(queries, show, "")?;
            let names = queries.names().temporary.names(&database).into_iter();
            let rows: Vec<[String; 2]> = names.map(|(name, _)| [name, "TEMPORARY".to_owned()]).collect();
            return out.send(text_table(&["Tables", "Table_type"], &rows)?);
        }
        _ => {}
    }
    let mut catalog = queries.view();
    catalog.view.show = Some(show);
    let query = listing(queries, show)?.bind(&catalog)?;
    queries.rows(&queries.physical(query)?, cancel, progress, out)
}

/// The query that lists it.
fn listing<'s>(queries: &Queries, show: &'s Show) -> Result<Listing<'s>> {
    let list = LISTS.iter().find(|(what, ..)| *what == show.what);
    let (_, from, of, columns) = list.ok_or_else(|| Error::Invalid("this SHOW statement is not supported".into()))?;
    let (database, conditions) = conditions(queries, show, of)?;
    let shown = |column: &&'static str| {
        let (value, name) = column.split_once(' ')?;
        match name.strip_prefix('+') {
            Some(name) => show.full.then(|| (value, name.to_owned())),
            None if name.ends_with("_in_") => Some((value, format!("{name}{database}"))),
            None => Some((value, name.to_owned())),
        }
    };
    let mut columns: Vec<(&str, String)> = columns.split('|').collect::<Vec<_>>().iter().filter_map(shown).collect();
    if show.what == Shown::ProcessList && !(*queries.store().resource_pools()).as_ref().is_empty() {
        columns.push(("RESOURCE_POOL", "Resource_Pool".to_owned()));
    }
    Ok(Listing { table: from, columns, filter: show.filter.as_ref(), ..conditions })
}

/// The database that it is about, and which rows of its table that leaves.
fn conditions(queries: &Queries, show: &Show, of: &'static str) -> Result<(String, Listing<'static>)> {
    let own = queries.store().database_name();
    let (database, table) = match &show.table {
        Some(table) => {
            let (database, plain) = TableName::decode(table).resolve(own);
            let database = database.to_owned();
            if database != information_schema::NAME
                && queries.store().view(table).is_none()
                && queries.names().described_catalog_table(table)?.is_none()
            {
                queries.names().described(table)?;
            }
            (database, Some(plain))
        }
        None => (show.database.as_deref().unwrap_or(own).to_lowercase(), None),
    };
    let is_known = || queries.store().databases().contains(&database);
    if database != information_schema::NAME && show.database.is_some() && !is_known() {
        return Err(Error::Known(Cause::NoDatabase, format!("database '{database}' does not exist")));
    }
    let mut rows = Listing::default();
    if !of.is_empty() {
        rows.equal.push((of, database.clone()));
    } else if show.what == Shown::Functions && show.database.is_some() {
        rows.equal.push(("ROUTINE_SCHEMA", database.clone()));
    }
    rows.equal_ignoring_case.extend(table.map(|table| ("TABLE_NAME", table.to_owned())));
    match show.what {
        Shown::Procedures => rows.equal.push(("ROUTINE_TYPE", "PROCEDURE".to_owned())),
        Shown::Functions => rows.equal.push(("ROUTINE_TYPE", "FUNCTION".to_owned())),
        _ => {}
    }
    Ok((database, rows))
}

fn create(queries: &Queries, what: Shown, name: &str) -> Result<Outcome> {
    let plain = TableName::decode(name).table;
    if what == Shown::CreateMaterializedView {
        materialized_views::existing_fact_table(queries.store(), name)?;
    }
    if let Some(definition) = stoa_sql::Catalog::view(&queries.view(), name) {
        let is_stored = !stoa_sql::Catalog::is_temporary_view(&queries.view(), name);
        let is_materialized = is_stored && kinds::fact_table(queries.store(), name).is_some();
        let kind = if is_materialized { "MATERIALIZED VIEW" } else { "VIEW" };
        let text =
            information_schema::create_view(kind, plain, &definition, queries.cx().client.mysql, queries.view().view.is_mysql_8);
        let row = [plain.to_owned(), text, CHARACTERS.to_owned(), COLLATION.to_owned()];
        return text_table(&["View", "Create View", "character_set_client", "collation_connection"], &[row]);
    }
    let def = queries.names().described(name)?;
    if what == Shown::CreateView {
        return Err(Error::Invalid(format!("'{plain}' is not a view: use SHOW CREATE TABLE")));
    }
    let is_own = |sequence: &str| queries.store().table(sequence).is_some_and(|def| is_owned(&def));
    let next_id = queries.cx().client.mysql.then(|| next_value::next_auto_increment(&queries.cx().store, &def, true)).flatten();
    let text = information_schema::create_table(&def, plain, next_id, &is_own, queries.cx().client.mysql, &queries.view().view)?;
    let text = text + &information_schema::row_policies::table_clauses(queries.store(), &def, queries.cx().client.mysql);
    text_table(&["Table", "Create Table"], &[[plain.to_owned(), text]])
}

fn create_database(queries: &Queries, show: &Show) -> Result<Outcome> {
    let name = show.database.as_deref().unwrap_or_default();
    if !queries.store().databases().iter().any(|known| known.eq_ignore_ascii_case(name)) {
        return Err(Error::Known(Cause::NoDatabase, format!("database '{name}' does not exist")));
    }
    let options = if let Some(entry) = queries.store().catalog_entry(&name.to_lowercase()) {
        IcebergCatalog::decode(&entry)?.shown(queries.cx().client_dialect())
    } else {
        let collation = queries.cx().default_collation(&*queries.store().in_database(name)?);
        let characters = collation.map_or_else(
            || CHARACTERS.to_owned(),
            |collation| format!("{} COLLATE {}", collation.character_set(), collation.reported_name()),
        );
        format!("/*!40100 DEFAULT CHARACTER SET {characters} */")
    };
    let if_missing = if show.full { "/*!32312 IF NOT EXISTS*/ " } else { "" };
    let text = format!("CREATE DATABASE {if_missing}{} {options}", backquote_identifier(name));
    text_table(&["Database", "Create Database"], &[[name.to_owned(), text]])
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::AsArray;
    use stoa_columnstore::Options;
    use stoa_exec::Settings;

    use super::*;
    use crate::{Embedded, Session, Store};

    fn run(session: &Session, sql: &str) -> Vec<String> {
        let mut rows = vec![];
        let mut each = |outcome| {
            if let Outcome::Rows { batches, .. } = outcome {
                let last = |batch: &arrow::array::RecordBatch| batch.column(batch.num_columns() - 1).clone();
                let texts = batches.iter().map(last);
                rows = texts
                    .flat_map(|c| c.as_string_view().iter().map(|t| t.unwrap_or("NULL").to_owned()).collect::<Vec<_>>())
                    .collect();
            }
            Ok::<(), Error>(())
        };
        let ran = session.run(sql, &CancelToken::default(), &Progress::default(), &mut each);
        ran.unwrap_or_else(|error| panic!("{sql}: {error}"));
        rows
    }

    const TABLES: [&str; 6] = [
        "CREATE TABLE ported (a SET('x', 'it''s') COLLATE nocase DEFAULT 'x', b ENUM('z', 'a') DEFAULT 'a' MYSQL SEMANTICS, \
         c BIT(9) DEFAULT 5, d BIT MYSQL SEMANTICS, e POINT SRID 4326, f DECIMAL(65,30) UNSIGNED MYSQL SEMANTICS, \
         g VARCHAR(4) BINARY, h DOUBLE PRECISION UNSIGNED, i VARBINARY(4) DEFAULT '', j LONG VARCHAR)",
        "CREATE TABLE kinds (a BOOL DEFAULT TRUE, b TINYINT DEFAULT -1, c SMALLINT, d INT NOT NULL, e BIGINT DEFAULT 9000000000, \
         f TINYINT UNSIGNED, g SMALLINT UNSIGNED, h INT UNSIGNED, i BIGINT UNSIGNED DEFAULT 18446744073709551615, j FLOAT, \
         k DOUBLE DEFAULT 0.5, l DECIMAL(38,2) DEFAULT 1.50, m DATE DEFAULT '2024-02-29', n TIMESTAMP DEFAULT '2024-02-29 01:02:03', \
         o DATETIME(0), p CHAR(3), q VARCHAR(9) DEFAULT 'it''s \\ T', r TEXT, s LONGTEXT, t BINARY(2) DEFAULT X'00FF', u BLOB, v JSON, w TIME, x ENUM('a', 'B') DEFAULT 'B', y UUID)",
        "CREATE TABLE keys (id BIGINT AUTO_INCREMENT, `a b` INT, c INT DEFAULT (1 + extract(year FROM now())), d TIMESTAMP DEFAULT now() ON UPDATE CURRENT_TIMESTAMP, \
         e INT AS (`a b` * 2) STORED, f TEXT WITH (BITMAP INDEX), PRIMARY KEY (id), UNIQUE KEY two (id, `a b`), SORT KEY (d), \
         CONSTRAINT positive CHECK (`a b` > 0 AND f <> ')'))",
        "CREATE TABLE sharded (a INT, b INT GENERATED BY DEFAULT AS IDENTITY, SHARD KEY (a), CHECK (a <> 7))",
        "CREATE REFERENCE TABLE everywhere (a INT UNIQUE, b DATE)",
        "CREATE TABLE `odd``name` (`select` INT PRIMARY KEY)",
    ];

    #[test]
    fn what_is_shown_makes_the_same_table_again() {
        let folder = tempfile::tempdir().unwrap();
        let store: Arc<dyn Store> =
            Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap());
        let session = Session::new(store.clone());
        run(&session, "CREATE DATABASE again");
        for sql in TABLES {
            run(&session, sql);
            let name = store.tables().iter().map(|def| def.name.clone()).find(|name| !name.ends_with("_seq")).unwrap();
            let show = format!("SHOW CREATE TABLE {}", backquote_identifier(&name));
            let shown = run(&session, &show).remove(0);
            session.use_database("again").unwrap();
            run(&session, &shown);
            assert_eq!(run(&session, &show), [shown.as_str()], "{sql}");
            let of = |store: &dyn Store| {
                let def = store.table(&name).unwrap();
                let types: Vec<_> = def.columns.iter().map(|column| (column.ty.clone(), column.nullable)).collect();
                (types, def.shard_key.clone(), def.sort_key.clone(), def.unique_keys.clone(), def.checks.len())
            };
            assert_eq!(of(&*store), of(&*session.store()), "{shown}");
            session.use_database("stoa").unwrap();
            run(&session, &format!("DROP TABLE {}", backquote_identifier(&name)));
        }
    }
}
