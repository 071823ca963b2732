//! DESCRIBE, SHOW TABLES and SHOW MERGE STATUS, in Stoa's own format.

use stoa_plan::Collation;
use stoa_plan::names::TableName;
use stoa_sql::{FileTable, QueryText};

use crate::authorization::row_policies::restricts;
use crate::names::kinds::{self, is_listed};
use crate::names::{same_name, view};
use crate::outcome::text_table;
use crate::statements::Queries;
use crate::statements::catalog::WithFiles;
use crate::stored_values::sql_type_name;
use crate::{Outcome, Result};

pub(super) fn show_tables(queries: &Queries) -> Result<Outcome> {
    queries.store().deployment().prefetch_statistics();
    let mut rows = Vec::new();
    for table in queries.store().tables().iter().filter(|table| is_listed(queries.store(), &table.name)) {
        let kind = if table.reference { "REFERENCE" } else { "SHARDED" };
        if restricts(queries.store(), table) {
            rows.push([table.name.clone(), kind.into(), String::new(), String::new()]);
            continue;
        }
        let count = queries.store().statistics(&table.name).map_or(0, |s| s.rows);
        rows.push([table.name.clone(), kind.into(), count.to_string(), queries.store().bytes(&table.name).to_string()]);
    }
    for (name, hidden) in queries.names().temporary.names(queries.store().database_name()) {
        let count = queries.store().statistics(&hidden).map_or(0, |s| s.rows);
        rows.push([name, "TEMPORARY".into(), count.to_string(), queries.store().bytes(&hidden).to_string()]);
    }
    let materialized = kinds::of_database(queries.store(), None)?;
    for (name, _) in queries.store().views().into_iter().filter(|(name, _)| is_listed(queries.store(), name)) {
        let kind = if materialized.iter().any(|(_, view)| same_name(&view.name, &name)) { "MATERIALIZED VIEW" } else { "VIEW" };
        rows.push([name, kind.into(), String::new(), String::new()]);
    }
    for name in queries.names().temporary.view_names(queries.store().database_name()) {
        rows.push([name, "TEMPORARY VIEW".into(), String::new(), String::new()]);
    }
    let database = queries.store().database_name();
    if queries.store().catalog_entry(database).is_some() {
        let names = queries.names().list_catalog(database)?.into_iter().filter(|name| queries.store().deployment().lists(name));
        rows.extend(names.map(|name| [name, "ICEBERG".into(), String::new(), String::new()]));
    }
    rows.sort();
    text_table(&["Table", "Type", "Rows", "Bytes"], &rows)
}

pub(crate) fn describe(queries: &Queries, name: &str) -> Result<Outcome> {
    let mut rows = Vec::new();
    if let Some(view) = stoa_sql::Catalog::view(&queries.view(), name) {
        let elsewhere = TableName::decode(name).database.map(|database| queries.store().in_database(database)).transpose()?;
        let store = elsewhere.as_deref().unwrap_or(queries.store());
        let own = queries.view();
        for field in view::view_columns(&view, &WithFiles { view: own.view.on(store), ..own })? {
            rows.push([field.name, Collation::reported_type(&sql_type_name(field.ty)), yes_no(field.nullable), String::new()]);
        }
        return text_table(&["Field", "Type", "Null", "Key"], &rows);
    }
    if let Some(table) = queries.names().described_catalog_table(name)? {
        let listed = queries.names().authorizer().listed_columns(name);
        for (column, plain, native) in table.columns.iter().filter(|(column, ..)| listed.has(column)) {
            let ty = stoa_sql::internal::external_type(*plain, *native, queries.cx().variables.native_types());
            rows.push([column.clone(), sql_type_name(ty), yes_no(true), String::new()]);
        }
        return text_table(&["Field", "Type", "Null", "Key"], &rows);
    }
    let table = queries.names().described(name)?;
    let listed = queries.names().authorizer().listed_columns(&table.name);
    for (i, column) in table.columns.iter().enumerate().filter(|(_, column)| listed.has(&column.name)) {
        let in_key = |key: &[u32], word: &'static str| if key.contains(&(i as u32)) { Some(word) } else { None };
        let unique =
            table.unique_keys.iter().map(|key| in_key(&key.columns, if key.name == "PRIMARY" { "PRIMARY" } else { "UNIQUE" }));
        let keys = [in_key(&table.shard_key, "SHARD"), in_key(&table.sort_key, "SORT")].into_iter().chain(unique);
        let keys: Vec<&str> = keys.flatten().collect();
        rows.push([column.name.clone(), Collation::reported_type(&column.sql_type), yes_no(column.nullable), keys.join(", ")]);
    }
    text_table(&["Field", "Type", "Null", "Key"], &rows)
}

/// The columns that a query gives.
pub(super) fn describe_query(queries: &Queries, query: &QueryText) -> Result<Outcome> {
    let columns = stoa_sql::describe_query(query, &queries.view())?.output.into_iter();
    let rows: Vec<_> = columns
        .map(|field| [field.name, Collation::reported_type(&sql_type_name(field.ty)), yes_no(field.nullable), String::new()])
        .collect();
    text_table(&["Field", "Type", "Null", "Key"], &rows)
}

/// As SingleStore names the columns, as far as they mean something here.
pub(super) fn show_merge_status(queries: &Queries, table: Option<&str>) -> Result<Outcome> {
    if let Some(table) = table {
        queries.names().described(table)?;
    }
    let mut rows = Vec::new();
    for status in queries.store().merge_status()? {
        if !kinds::is_load_state(&status.table) && table.is_none_or(|table| status.table.eq_ignore_ascii_case(table)) {
            let numbers = [status.segments, status.to_merge, status.rows_in_memory, status.deleted_rows].map(|n| n.to_string());
            let [segments, to_merge, in_memory, deleted] = numbers;
            let state = status.state.map_or("", |state| state.name()).to_owned();
            let error = status.error.unwrap_or_default();
            rows.push([status.table, status.partition.to_string(), segments, to_merge, in_memory, deleted, state, error]);
        }
    }
    let columns = ["Table", "Partition", "Segments", "Segments To Merge", "Rows In Memory", "Deleted Rows", "State", "Error"];
    text_table(&columns, &rows)
}

pub(crate) fn yes_no(yes: bool) -> String {
    if yes { "YES" } else { "NO" }.to_owned()
}

/// The columns of a file, and how it is written.
pub(super) fn describe_file(queries: &Queries, file: &FileTable) -> Result<Outcome> {
    text_table(
        &["Field", "Type"],
        &queries
            .names()
            .open_files(std::slice::from_ref(file), &queries.cx().cancel_token())?
            .describe(queries.cx().variables.native_types()),
    )
}
