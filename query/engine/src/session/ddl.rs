//! Statements that change or show the catalog.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch, StringViewArray};
use stoa_columnstore::{BitmapIndex, Check, ColumnDef, Computed, RowNames, SchemaChange, TableDef, UniqueKey};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_plan::{DataType, Literal};
use stoa_sql::{CreateTable, QueryText, Statement};

use super::kinds::Operation;
use super::schema::{SchemaTransaction, same_name};
use super::{Outcome, Session, declarations, expressions, is_listed, materialized_views, sequences};
use crate::file_tables::WithFiles;
use crate::{Error, Result, Store, stored_values};

/// Clauses that are left out become notes. Those that change what texts equal are errors but for clients of MySQL.
pub(super) fn check_ignored(session: &Session, create: &CreateTable) -> Result<()> {
    if session.mysql {
        create.ignored.iter().for_each(|ignored| session.warn(ignored.what.clone()));
        return Ok(());
    }
    create.ignored.iter().find(|ignored| ignored.matters).map_or(Ok(()), |first| Err(first.error.clone().into()))
}

/// The table with a shard key that all of its unique keys have, if none is given; without one it is a REFERENCE table.
pub(super) fn with_common_key<'c>(session: &Session, create: &'c CreateTable) -> Cow<'c, CreateTable> {
    let mut keys = std::iter::once(&create.primary_key).filter(|key| !key.is_empty()).chain(&create.unique_keys);
    let Some(first) = keys.next() else { return Cow::Borrowed(create) };
    let others: Vec<&Vec<String>> = keys.collect();
    let given = create.reference || !create.shard_key.is_empty() || create.like.is_some();
    let is_whole = |name: &String| !declarations::is_unique_by_prefix(create, name);
    if given || others.is_empty() && !create.primary_key.is_empty() && first.iter().all(is_whole) {
        return Cow::Borrowed(create);
    }
    let is_common =
        |name: &&String| is_whole(name) && others.iter().all(|key| key.iter().any(|other| other.eq_ignore_ascii_case(name)));
    let shard_key: Vec<String> = first.iter().filter(is_common).cloned().collect();
    let reference = shard_key.is_empty();
    if reference && session.mysql {
        let what = "its unique keys have no column in common: it is a REFERENCE table, replicated to every leaf";
        session.warn(format!("table {}: {what}", create.name));
    }
    Cow::Owned(CreateTable { shard_key, reference, ..create.clone() })
}

/// The definition that a CREATE TABLE statement makes.
pub fn definition(sql: &str) -> Result<TableDef> {
    match stoa_sql::parse(sql)?.as_slice() {
        [Statement::CreateTable(create)] if create.like.is_none() => super::ttl::with_clause(
            table_def(create, std::convert::identity, &mut drop)?,
            create.ttl.as_deref(),
            stoa_sql::Zone::UTC,
        ),
        _ => Err(Error::Known(Cause::Syntax, "expected exactly one CREATE TABLE with columns".into())),
    }
}

/// The definition that storage keeps. `stored` completes a column before its default is checked. `notify` gets a notice for each skipped index.
pub(super) fn table_def(
    create: &CreateTable,
    stored: impl Fn(ColumnDef) -> ColumnDef,
    notify: &mut dyn FnMut(String),
) -> Result<TableDef> {
    let columns = create.columns.iter().map(column_def).map(stored);
    // As in SingleStore, a primary key without a shard key is the shard key.
    let shard_key = if create.shard_key.is_empty() { &create.primary_key } else { &create.shard_key };
    let mut unique_keys = Vec::new();
    if !create.primary_key.is_empty() {
        unique_keys.push(UniqueKey { name: "PRIMARY".into(), columns: create.ordinals("PRIMARY KEY", &create.primary_key)? });
    }
    for (at, key) in create.unique_keys.iter().enumerate() {
        let name = create.unique_names.get(at).filter(|name| !name.is_empty());
        let is_index = |name: &str| create.indexes.iter().any(|index| index.name.eq_ignore_ascii_case(name));
        let name = name.cloned().unwrap_or_else(|| super::indexes::free_name(&key.join("_"), is_index));
        unique_keys.push(UniqueKey { name, columns: create.ordinals("UNIQUE KEY", key)? });
    }
    let mut def = TableDef {
        name: create.name.clone(),
        columns: columns.collect(),
        shard_key: if create.reference { vec![] } else { create.ordinals("SHARD KEY", shard_key)? },
        sort_key: create.ordinals("SORT KEY", &create.sort_key)?,
        unique_keys,
        checks: vec![],
        reference: create.reference,
        partitions: 0,
        layout: Default::default(),
    };
    create.indexes.iter().filter_map(|index| super::indexes::declare(&mut def, index)).for_each(&mut *notify);
    for clause in &create.declared {
        if let Some(notice) = declarations::apply(&mut def, clause)? {
            notify(notice);
        }
    }
    let def = create.checks.iter().try_fold(def, |mut def, check| {
        let check = named_check(&def, check)?;
        def.checks.push(check);
        Ok::<_, Error>(def)
    })?;
    create.columns.iter().enumerate().try_fold(def, |def, (i, column)| {
        let def = def.with_computed(i, computed(column));
        match default_value(column)? {
            Some(value) => with_default(def, i, &value),
            None => Ok(def),
        }
    })
}

/// A condition with a name that the table does not have yet.
pub(super) fn named_check(def: &TableDef, check: &stoa_sql::Check) -> Result<Check> {
    let is_taken = |name: &str| def.checks.iter().any(|other| other.name.eq_ignore_ascii_case(name));
    let name = match &check.name {
        Some(name) if is_taken(name) => {
            return Err(Error::Invalid(format!("table '{}': CHECK constraint '{name}' already exists", def.name)));
        }
        Some(name) => name.clone(),
        None => {
            let plain = format!("{}_check", expressions::plain_name(def));
            let others = (1..).map(|number: u32| format!("{plain}{number}"));
            std::iter::once(plain.clone()).chain(others).find(|name| !is_taken(name)).unwrap_or(plain)
        }
    };
    Ok(Check { name, condition: check.condition.clone() })
}

/// A constant as a stored expression.
pub(super) fn literal_text(ty: DataType, value: &stoa_plan::Value) -> Result<String> {
    let value = stoa_exec::literal(&Literal { ty, value: value.clone() })?;
    if value.is_null(0) {
        return Ok("NULL".to_owned());
    }
    if let Some(text) = stoa_files::mysql_time_text(&value) {
        return Ok(stored_values::mysql_time_literal(&text, ty));
    }
    let text = stored_values::value_text(&value, 0)?;
    if ty == DataType::Binary {
        return Ok(format!("X'{text}'"));
    }
    match ty {
        DataType::Bit(_) => return Ok(text),
        DataType::Enum(_) => return Ok(format!("'{}'", text.replace('\'', "''"))),
        _ => {}
    }
    let offset = if ty == DataType::Instant { "+00:00" } else { "" };
    Ok(format!("CAST('{}{offset}' AS {})", text.replace('\'', "''"), sql_type_name(ty)))
}

/// How storage keeps what computes a column.
pub(super) fn computed(column: &stoa_sql::ColumnDef) -> Option<Computed> {
    column.computed.as_ref().filter(|_| column.default.is_none()).map(|computed| match computed {
        stoa_sql::Computed::Default(expression) => Computed::Default(expression.clone()),
        stoa_sql::Computed::Generated(expression) => Computed::Generated(expression.clone()),
        stoa_sql::Computed::Numbered { sequence, zero } => Computed::Numbered { sequence: sequence.name.clone(), zero: *zero },
    })
}

/// The constant default of a column.
pub(super) fn default_value(column: &stoa_sql::ColumnDef) -> Result<Option<ArrayRef>> {
    let Some(value) = &column.default else { return Ok(None) };
    Ok(Some(stoa_exec::literal(&Literal { ty: column.ty, value: value.clone() })?))
}

/// A default in a type that storage accepts for the column.
pub(super) fn stored_default(table: &str, column: &ColumnDef, value: &ArrayRef) -> Result<ArrayRef> {
    stored_values::converted(table, column, value, RowNames { unit: "DEFAULT", first: 1 })
}

/// The definition with a constant default for a column.
pub(super) fn with_default(def: TableDef, ordinal: usize, value: &ArrayRef) -> Result<TableDef> {
    let value = stored_default(&def.name, &def.columns[ordinal], value)?;
    Ok(def.with_default(ordinal, &value)?)
}

/// How new nested and INTERVAL columns are stored.
#[derive(Clone, Copy)]
pub(super) enum StoredForms {
    Native,
    /// As text, because the cluster may have nodes of an older release.
    Legacy,
}

impl StoredForms {
    pub fn of(session: &Session) -> StoredForms {
        if session.store.cluster().is_none_or(crate::ClusterStore::stores_native_types) {
            StoredForms::Native
        } else {
            StoredForms::Legacy
        }
    }

    pub fn column(self, column: ColumnDef) -> ColumnDef {
        match self {
            StoredForms::Native => column,
            StoredForms::Legacy => column.into_legacy(),
        }
    }
}

/// The declaration that storage keeps. Types that fall back to JSON, such as an array of an unknown type, are declared as JSON.
pub(super) fn stored_sql_type(ty: DataType, declared: &str) -> &str {
    match ty {
        DataType::JsonArray => ColumnDef::ARRAY,
        DataType::Json | DataType::JsonMember if !declared.eq_ignore_ascii_case("JSONB") => "JSON",
        _ => declared,
    }
}

pub(super) fn column_def(c: &stoa_sql::ColumnDef) -> ColumnDef {
    ColumnDef {
        name: c.name.clone(),
        ty: c.ty.to_arrow(),
        nullable: c.nullable,
        bitmap_index: match c.bitmap_index {
            stoa_sql::BitmapIndex::Auto => BitmapIndex::Auto,
            stoa_sql::BitmapIndex::Declared => BitmapIndex::Declared,
            stoa_sql::BitmapIndex::None => BitmapIndex::None,
        },
        sql_type: stored_sql_type(c.ty, &c.sql_type).to_owned(),
    }
}

/// What becomes of a dropped table.
#[derive(Clone, Copy)]
pub(super) enum Disposal {
    Recycle,
    Purge,
}

/// Drops tables and their sequences, all or none.
pub(super) fn drop_tables(
    store: &dyn Store,
    names: &[String],
    if_exists: bool,
    disposal: Disposal,
    cancel: &CancelToken,
) -> Result<String> {
    dropping(store, names, if_exists, cancel)?.commit_with(disposal)?;
    Ok(format!("table {} dropped", names.join(", ")))
}

/// As [`drop_tables`], together with the materialized views that read them.
pub(super) fn drop_cascade(
    store: &dyn Store,
    names: &[String],
    if_exists: bool,
    purge: bool,
    cancel: &CancelToken,
) -> Result<String> {
    let mut transaction = dropping(store, names, if_exists, cancel)?;
    transaction.cascade();
    transaction.commit_with(if purge { Disposal::Purge } else { Disposal::Recycle })?;
    Ok(format!("table {} dropped", names.join(", ")))
}

fn dropping<'s>(store: &'s dyn Store, names: &[String], if_exists: bool, cancel: &CancelToken) -> Result<SchemaTransaction<'s>> {
    let mut transaction = SchemaTransaction::begin(store, &names.iter().map(String::as_str).collect::<Vec<_>>(), cancel)?;
    for name in names.iter().filter(|name| !if_exists || store.table(name).is_some()) {
        let def = Operation::Drop.target(store, name)?;
        super::pipelines::check_unreferenced(store, &def, "drop")?;
        transaction.drop_table(&def);
        sequences::sequences_of(&def).try_for_each(|sequence| transaction.drop_owned_sequence(&def, sequence))?;
    }
    Ok(transaction)
}

/// A view is bound once before it is kept, so that its errors show now.
pub(super) fn create_view(session: &Session, name: &str, query: &QueryText, or_replace: bool) -> Result<String> {
    let elsewhere = TableName::decode(name).database.is_some();
    let mut query = query.clone();
    let was_invoker = || session.store.view(name).is_some_and(|text| stoa_sql::invoker_view(&text).is_some());
    query.view_security.as_invoker.get_or_insert_with(was_invoker);
    let text = stoa_sql::view_text(&query, &session.view(), elsewhere)?;
    let _exclusive = SchemaTransaction::begin(&*session.store, &[name], &session.cancel_token())?;
    if or_replace {
        materialized_views::check_ordinary(&*session.store, name, "CREATE OR REPLACE")?;
    }
    session.store.create_view(name, &text, or_replace)?;
    warn_of_definer(session, &query);
    Ok(format!("view {name} created"))
}

pub(super) fn warn_of_definer(session: &Session, query: &QueryText) {
    let as_invoker = query.view_security.as_invoker == Some(true);
    if query.view_security.names_definer && !as_invoker && session.store.cluster().is_some() {
        session.warn("DEFINER is ignored: the privileges of that account do not limit what the view reads".to_owned());
    }
}

pub(super) fn drop_views(session: &Session, names: &[String], if_exists: bool) -> Result<String> {
    let locked: Vec<&str> = names.iter().map(String::as_str).collect();
    let _exclusive = SchemaTransaction::begin(&*session.store, &locked, &session.cancel_token())?;
    let mut changes: Vec<SchemaChange> = vec![];
    for name in names.iter().filter(|name| !if_exists || session.store.view(name).is_some()) {
        materialized_views::check_ordinary(&*session.store, name, "DROP")?;
        if !changes.iter().any(|change| same_name(change.name(), name)) {
            changes.push(SchemaChange::DropView(name.clone()));
        }
    }
    session.store.commit_schema(changes)?;
    Ok(format!("view {} dropped", names.join(", ")))
}

pub(super) fn show_tables(session: &Session) -> Result<Outcome> {
    if let Some(cluster) = session.store.cluster() {
        cluster.prefetch_statistics();
    }
    let mut rows = Vec::new();
    for table in session.store.tables().iter().filter(|table| is_listed(&*session.store, &table.name)) {
        let kind = if table.reference { "REFERENCE" } else { "SHARDED" };
        let count = session.store.statistics(&table.name).map_or(0, |s| s.rows);
        rows.push([table.name.clone(), kind.into(), count.to_string(), session.store.bytes(&table.name).to_string()]);
    }
    for (name, hidden) in session.temporary.names(session.store.database_name()) {
        let count = session.store.statistics(&hidden).map_or(0, |s| s.rows);
        rows.push([name, "TEMPORARY".into(), count.to_string(), session.store.bytes(&hidden).to_string()]);
    }
    let materialized = materialized_views::of_database(&*session.store, None)?;
    for (name, _) in session.store.views().into_iter().filter(|(name, _)| is_listed(&*session.store, name)) {
        let kind = if materialized.iter().any(|(_, view)| same_name(&view.name, &name)) { "MATERIALIZED VIEW" } else { "VIEW" };
        rows.push([name, kind.into(), String::new(), String::new()]);
    }
    for name in session.temporary.view_names(session.store.database_name()) {
        rows.push([name, "TEMPORARY VIEW".into(), String::new(), String::new()]);
    }
    rows.sort();
    text_table(&["Table", "Type", "Rows", "Bytes"], &rows)
}

pub(super) fn describe(session: &Session, name: &str) -> Result<Outcome> {
    let mut rows = Vec::new();
    if let Some(view) = stoa_sql::Catalog::view(&session.view(), name) {
        let elsewhere = TableName::decode(name).database.map(|database| session.store.in_database(database)).transpose()?;
        let store = elsewhere.as_deref().unwrap_or(&*session.store);
        let own = session.view();
        for field in super::view_columns(&view, &WithFiles { view: own.view.on(store), ..own })? {
            rows.push([field.name, sql_type_name(field.ty), yes_no(field.nullable), String::new()]);
        }
        return text_table(&["Field", "Type", "Null", "Key"], &rows);
    }
    let table = session.described(name)?;
    for (i, column) in table.columns.iter().enumerate() {
        let in_key = |key: &[u32], word: &'static str| if key.contains(&(i as u32)) { Some(word) } else { None };
        let unique =
            table.unique_keys.iter().map(|key| in_key(&key.columns, if key.name == "PRIMARY" { "PRIMARY" } else { "UNIQUE" }));
        let keys = [in_key(&table.shard_key, "SHARD"), in_key(&table.sort_key, "SORT")].into_iter().chain(unique);
        let keys: Vec<&str> = keys.flatten().collect();
        rows.push([column.name.clone(), column.sql_type.clone(), yes_no(column.nullable), keys.join(", ")]);
    }
    text_table(&["Field", "Type", "Null", "Key"], &rows)
}

/// The columns that a query gives.
pub(super) fn describe_query(session: &Session, query: &QueryText) -> Result<Outcome> {
    let columns = stoa_sql::describe_query(query, &session.view())?.output.into_iter();
    let rows: Vec<_> =
        columns.map(|field| [field.name, sql_type_name(field.ty), yes_no(field.nullable), String::new()]).collect();
    text_table(&["Field", "Type", "Null", "Key"], &rows)
}

pub(super) fn truncate(session: &Session, table: &str, cancel: &CancelToken) -> Result<String> {
    let exclusive = SchemaTransaction::begin(&*session.store, &[table], cancel)?;
    Operation::Modify.target(&*session.store, table)?;
    let truncated = session.store.truncate(table, cancel);
    drop(exclusive);
    match truncated {
        // A busy table may never be free of locks. DELETE queues for them.
        Err(error) if error.cause() == Cause::RowLocked => {
            super::write::delete_all(session, table, cancel)?;
            session.set_affected_rows(None);
        }
        truncated => truncated?,
    }
    super::alter::reset_auto_increment(session, table, cancel)?;
    Ok(format!("table {table} is empty"))
}

/// As SingleStore names the columns, as far as they mean something here.
pub(super) fn show_merge_status(session: &Session, table: Option<&str>) -> Result<Outcome> {
    if let Some(table) = table {
        session.described(table)?;
    }
    let mut rows = Vec::new();
    for status in session.store.merge_status()? {
        if !TableName::decode(&status.table).is_pipeline() && table.is_none_or(|table| status.table.eq_ignore_ascii_case(table)) {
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

fn yes_no(yes: bool) -> String {
    if yes { "YES" } else { "NO" }.to_owned()
}

/// A result of text columns.
pub fn text_table<const N: usize>(names: &[&str; N], rows: &[[String; N]]) -> Result<Outcome> {
    let column = |i: usize| Arc::new(StringViewArray::from_iter_values(rows.iter().map(|r| &r[i]))) as ArrayRef;
    let batch =
        RecordBatch::try_from_iter(names.iter().enumerate().map(|(i, n)| (*n, column(i)))).map_err(stoa_exec::Error::from)?;
    Ok(Outcome::Rows { schema: batch.schema(), batches: vec![batch] })
}

/// A type as SQL writes it.
#[must_use]
pub fn sql_type_name(ty: DataType) -> String {
    // A column of NULLs alone is one of texts.
    if ty == DataType::Null { DataType::Utf8.name() } else { ty.name() }
}
