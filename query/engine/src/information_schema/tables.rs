//! Databases, tables and views.

use stoa_plan::Value;
use stoa_plan::names::qualified;
use stoa_sql::internal::StoredSql;
use stoa_sql::{Show, ShowFilter, Shown, Statement};

use super::{CATALOG, CHARACTERS, COLLATION, NAME, Rows, Source, TABLES as SYSTEM, collation_name, number, text, texts};
use crate::information_schema::next_value::next_auto_increment;

pub(super) const TABLES: &str = "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME TABLE_TYPE ENGINE #VERSION ROW_FORMAT #TABLE_ROWS \
    #AVG_ROW_LENGTH #DATA_LENGTH #MAX_DATA_LENGTH #INDEX_LENGTH #DATA_FREE #AUTO_INCREMENT CREATE_TIME UPDATE_TIME CHECK_TIME \
    TABLE_COLLATION #CHECKSUM CREATE_OPTIONS TABLE_COMMENT STORAGE_TYPE #FLAGS";
pub(super) const VIEWS: &str = "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME VIEW_DEFINITION CHECK_OPTION IS_UPDATABLE DEFINER \
    SECURITY_TYPE CHARACTER_SET_CLIENT COLLATION_CONNECTION";
pub(super) const PARTITIONS: &str = "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME PARTITION_NAME SUBPARTITION_NAME \
    #PARTITION_ORDINAL_POSITION #SUBPARTITION_ORDINAL_POSITION PARTITION_METHOD SUBPARTITION_METHOD PARTITION_EXPRESSION \
    SUBPARTITION_EXPRESSION PARTITION_DESCRIPTION #TABLE_ROWS #AVG_ROW_LENGTH #DATA_LENGTH #MAX_DATA_LENGTH #INDEX_LENGTH \
    #DATA_FREE CREATE_TIME UPDATE_TIME CHECK_TIME #CHECKSUM PARTITION_COMMENT NODEGROUP TABLESPACE_NAME";
/// What tables are stored in.
pub(super) const ENGINE: &str = "columnstore";

pub(super) fn schemata(source: &Source<'_>) -> Rows {
    let store = source.view.store;
    let row = |name: String| {
        let collation = store.in_database(&name).ok().and_then(|store| store.collation());
        let collation = collation.or(source.view.server_collation).filter(|collation| !collation.is_binary());
        vec![
            text(CATALOG),
            text(name),
            text(collation.map_or(CHARACTERS, stoa_plan::Collation::character_set)),
            text(collation_name(collation)),
            Value::Null,
            text("NO"),
        ]
    };
    Ok(std::iter::once(NAME.to_owned()).chain(store.databases()).map(row).collect())
}

/// The sizes from TABLE_ROWS to DATA_FREE.
fn sizes(rows: u64, bytes: u64) -> [Value; 6] {
    [rows, bytes / rows.max(1), bytes, 0, 0, 0].map(number)
}

fn sizes_of(table: &super::Listed) -> [Value; 6] {
    table.rows().map_or([const { Value::Null }; 6], |rows| sizes(rows, table.store.bytes(&table.def.name)))
}

/// Reading an AUTO_INCREMENT counter takes a query, so a listing of all tables reports cached values.
fn reads_counter(source: &Source<'_>, table: &super::Listed) -> bool {
    let Some(show) = source.view.show else { return !source.wanted.texts("TABLE_NAME").is_empty() };
    let pattern = if let Some(ShowFilter::Like(pattern)) = &show.filter { pattern.to_lowercase() } else { String::new() };
    let name = table.def.name.to_lowercase();
    show.what == Shown::TableStatus
        && source.wanted.texts("TABLE_SCHEMA").contains(&table.database)
        && pattern.split(['%', '_', '\\']).all(|literal| name.contains(literal))
}

pub(super) fn tables(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    let null = || Value::Null;
    for (name, ..) in SYSTEM {
        let mut row = texts([CATALOG, NAME, name, "SYSTEM VIEW", "MEMORY"]).to_vec();
        row.extend([number(10), text("Fixed")].into_iter().chain(sizes(0, 0)));
        row.extend([null(), null(), null(), null(), text(COLLATION), null(), text(""), text(""), null(), number(0)]);
        all.push(row);
    }
    for table in source.tables_with_statistics()? {
        let mut row = texts([CATALOG, &table.database, &table.def.name, "BASE TABLE", ENGINE]).to_vec();
        row.extend([number(10), text("Dynamic")].into_iter().chain(sizes_of(&table)));
        let declared = table.def.declarations();
        let options = declared.options.iter().map(|(name, value)| format!("{}={value}", name.to_lowercase()));
        let options = options.chain(table.def.reference.then(|| "reference".to_owned())).collect::<Vec<_>>().join(" ");
        row.extend([
            next_auto_increment(&table.store, &table.def, reads_counter(source, &table)).map_or(Value::Null, Value::Int),
            null(),
            null(),
            null(),
            text(collation_name(table.def.collation())),
            null(),
            text(options),
            text(declared.comment.as_str()),
            text(ENGINE.to_uppercase()),
            number(0),
        ]);
        all.push(row);
    }
    for table in super::catalogs::tables(source)? {
        let mut row = texts([CATALOG, &table.database, &table.name, "BASE TABLE", "iceberg"]).to_vec();
        row.extend(std::iter::repeat_with(null).take(12));
        row.extend([text(COLLATION), null(), text(""), text(""), text("ICEBERG"), number(0)]);
        all.push(row);
    }
    for (database, name, _) in source.views()? {
        let mut row = texts([CATALOG, &database, &name, "VIEW"]).to_vec();
        row.extend(std::iter::repeat_with(null).take(16));
        row.extend([text("VIEW"), null(), number(0)]);
        all.push(row);
    }
    Ok(all)
}

pub(super) fn views(source: &Source<'_>) -> Rows {
    let row = |(database, name, definition): (String, String, String)| {
        let view = StoredSql::decode(&definition);
        let (security, definition) = (if view.as_invoker { "INVOKER" } else { "DEFINER" }, super::create::view_query(view, true));
        let show = Statement::Show(Show { table: Some(qualified(&database, &name)), ..Show::all(Shown::CreateView) });
        let definition = if source.view.store.deployment().check(&show).is_ok() { definition } else { String::new() };
        texts([CATALOG, &database, &name, &definition, "NONE", "NO", "root@%", security, CHARACTERS, COLLATION]).to_vec()
    };
    Ok(source.views()?.into_iter().map(row).collect())
}

/// A row a table: how its rows are spread is no matter of its definition.
pub(super) fn partitions(source: &Source<'_>) -> Rows {
    let row = |table: super::Listed| {
        let mut row = texts([CATALOG, &table.database, &table.def.name]).to_vec();
        row.extend(std::iter::repeat_with(|| Value::Null).take(9));
        row.extend(sizes_of(&table));
        row.extend([Value::Null, Value::Null, Value::Null, Value::Null, text(""), text(""), Value::Null]);
        row
    };
    Ok(source.tables_with_statistics()?.into_iter().map(row).collect())
}
