//! The definitions of a mirror's tables in Stoa. They follow the source by the code of CREATE TABLE and ALTER TABLE.
//!
//! Every change here can be repeated, since it commits apart from the mirror's state.

use std::sync::Arc;

use stoa_columnstore::internal::{is_withheld, withheld};
use stoa_columnstore::{AlterTable, PipelineDef, SchemaChange, TableDef, TableState};
use stoa_exec::CancelToken;
use stoa_ingest::internal::mirror::{Presence, RowDecoder, SourceColumn, SourceTable, TextRows};
use stoa_plan::names::{TableName, has_reserved_character, without_tags};
use stoa_plan::{Collation, DataType, ROW_ADDRESS};
use stoa_sql::{Alter, CreateTable, Statement, StorageKeys, quote_identifier};

use crate::authorization::row_policies::check_unrestricted;
use crate::ddl::schema::SchemaTransaction;
use crate::ddl::{alter, create};
use crate::names::kinds::{Operation, pipeline_of};
use crate::names::same_name;
use crate::names::temporary::unique_number;
use crate::pipelines::Pipeline;
use crate::pipelines::runner::Runner;
use crate::pipelines::state::MirroredTable;
use crate::writes::Writes;
use crate::{Error, Result, Store, existing};

/// A session that can change the catalog, and that stores lists and intervals as such whatever the defaults are.
pub(super) fn ddl_session(writes: &Writes, cancel: &CancelToken) -> Result<Writes> {
    let session = Writes::internal(writes.store().begin_ddl(cancel)?.unwrap_or_else(|| writes.cx().store.clone()));
    session.cx().variables.lock().set("native_types", Some("1"))?;
    Ok(session)
}

fn parse(sql: &str) -> Result<Statement> {
    Ok(stoa_sql::parse(sql)?.remove(0))
}

fn parse_alter(table: &str, clauses: &str) -> Result<(Alter, StorageKeys)> {
    match parse(&format!("ALTER TABLE {} {clauses}", quote_identifier(table)))? {
        Statement::Alter(alter) => Ok((alter, StorageKeys::default())),
        Statement::AlterKeys(alter, keys) => Ok((alter, *keys)),
        _ => Err(Error::Invalid(format!("cannot alter table '{table}'"))),
    }
}

fn drafted(writes: &Writes, def: &TableDef, clauses: &str) -> Result<TableDef> {
    let (alter, keys) = parse_alter(&def.name, clauses)?;
    alter::drafted(writes, def, &alter, &keys)
}

fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(names.into_iter().map(|name| quote_identifier(name))).join(", ")
}

fn names(def: &TableDef, ordinals: &[u32]) -> Vec<String> {
    ordinals.iter().map(|ordinal| def.columns[*ordinal as usize].name.clone()).collect()
}

fn key_of(def: &TableDef) -> Vec<String> {
    def.unique_keys.first().map(|key| names(def, &key.columns)).unwrap_or_default()
}

fn has_key_of(def: &TableDef, source: &SourceTable) -> bool {
    let own = key_of(def);
    own.len() == source.key.len() && source.key.iter().all(|name| own.iter().any(|other| same_name(name, other)))
}

fn declaration(column: &SourceColumn) -> String {
    format!("{} {}", quote_identifier(&column.name), column.declared())
}

/// Its only constraint is the primary key, so that the source can add and drop others freely.
fn create_statement(source: &SourceTable) -> Result<CreateTable> {
    let decoded = TableName::decode(&source.name);
    if has_reserved_character(&source.name) || decoded.database.is_some() || source.name.contains(char::is_control) {
        return Err(Error::Invalid(format!("table {:?} cannot be mirrored: its name has a reserved character", source.name)));
    }
    let key = (!source.key.is_empty()).then(|| format!("PRIMARY KEY ({})", list(&source.key)));
    let elements = Vec::from_iter(source.mirrored().map(declaration).chain(key)).join(", ");
    match parse(&format!("CREATE TABLE {} ({elements})", quote_identifier(&source.name)))? {
        // Under the database's collation, different keys could be equal.
        Statement::CreateTable(table) => Ok(CreateTable { collation: Some(Collation::BINARY), ..table }),
        _ => Err(Error::Invalid(format!("cannot create table '{}'", source.name))),
    }
}

/// Fails unless the table can hold every row of the source, and keeps them apart as the source does.
pub(super) fn decoder(writes: &Writes, source: &SourceTable, def: &TableDef, nulls_invalid: bool) -> Result<RowDecoder> {
    let memory = writes.store().write_context(&CancelToken::default()).memory;
    let decoder = RowDecoder::new(source, def, nulls_invalid, memory)?;
    let has_rules = !def.checks.is_empty() || def.ttl().is_some() || (0..def.columns.len()).any(|at| def.computed(at).is_some());
    let is_exact = |column: &SourceColumn| {
        let Some(own) = def.ordinal(&column.name).map(|ordinal| &def.columns[ordinal]) else { return false };
        let is_number = |name: &str| name.ends_with("INT") || name.starts_with("DECIMAL");
        let (ty, name) = (own.logical_type(), own.column_type().to_string());
        let are_numbers = is_number(&column.declared()) && (ty.is_integer() || matches!(ty, DataType::Decimal { .. }));
        are_numbers || ty == DataType::Utf8 || name.eq_ignore_ascii_case(&column.declared())
    };
    let inexact = source.mirrored().find(|column| source.key.contains(&column.name) && !is_exact(column));
    let problem = match inexact {
        _ if def.unique_keys.len() > 1 || def.has_unique_prefix() || !has_key_of(def, source) => match &source.key[..] {
            [] => "it must have no unique key".to_owned(),
            key => format!("its only unique key must be PRIMARY KEY ({})", key.join(", ")),
        },
        _ if has_rules => "it must have no CHECK constraint, TTL, generated column or computed default".to_owned(),
        Some(column) => format!("key column '{}' must be {} without a collation", column.name, column.declared()),
        None => return Ok(decoder),
    };
    Err(Error::Invalid(format!("table '{}' cannot be the target of a POSTGRES pipeline: {problem}", def.name)))
}

/// Checks that new tables can be created or taken over, and has `publish` make them read-only while no write to them can commit.
pub(super) fn claim(
    writes: &Writes,
    pipeline: &Pipeline,
    added: &[SourceTable],
    publish: &dyn Fn(PipelineDef) -> Result<()>,
    cancel: &CancelToken,
) -> Result<()> {
    let (store, mut entry) = (writes.store(), pipeline.stored().clone());
    let locked = Vec::from_iter(added.iter().map(|table| table.name.as_str()).chain([pipeline.table.name.as_str()]));
    let mut schema = SchemaTransaction::begin(store, &locked, cancel)?;
    for source in added {
        let name = &source.name;
        if let Some(other) = entry.columns.iter().find(|other| same_name(other, name)) {
            return Err(Error::Invalid(format!("tables '{other}' and '{name}' differ only in case: list one of them in CONFIG")));
        }
        entry.columns.push(name.clone());
        if store.table(name).is_none() {
            schema.check_free(name)?;
            create::checked_definition(writes, &create_statement(source)?, &mut vec![])?;
            continue;
        }
        let def = Operation::Modify.target(store, name)?;
        if let Some(other) = pipeline_of(store, &def, false)? {
            return Err(Error::Invalid(format!("table '{name}' is the target of {}", without_tags(&other.name))));
        }
        check_unrestricted(store, name, "mirroring into it")?;
        decoder(writes, source, &def, false)?;
        let refusal = format!("table '{name}' is not empty: a POSTGRES pipeline needs a new or empty table");
        let def = schema.lock(&def, TableState::Locked)?;
        writes.scan_state(&def, &[], &[ROW_ADDRESS], None, cancel, &mut |_| Err(Error::Invalid(refusal.clone())))?;
    }
    publish(entry)
}

/// Gives a running mirror tables that are new in the source.
pub(super) fn register(runner: &mut Runner, writes: &Writes, added: &[SourceTable], cancel: &CancelToken) -> Result<()> {
    let writes = ddl_session(writes, cancel)?;
    claim(&writes, &runner.pipeline, added, &|entry| runner.pipeline.redefine(writes.store(), entry), cancel)?;
    Pipeline::find(writes.store(), &runner.pipeline.name).map(|pipeline| runner.pipeline = pipeline)
}

/// Makes tables of a mirror ordinary ones.
pub(super) fn release(runner: &mut Runner, released: &[String], cancel: &CancelToken) -> Result<()> {
    let (writes, mut entry) = (ddl_session(&runner.writes, cancel)?, runner.pipeline.stored().clone());
    entry.columns.retain(|name| !released.contains(name));
    runner.pipeline.redefine(writes.store(), entry)?;
    runner.pipeline = Pipeline::find(writes.store(), &runner.pipeline.name)?;
    give_back(&writes, released, cancel);
    Ok(())
}

/// Stops withholding tables that have left their mirror, unless another one has claimed them since.
///
/// They have left for good, so a failure is not the caller's. Queries ignore the flag on a table without a mirror.
pub(crate) fn give_back(writes: &Writes, names: &[String], cancel: &CancelToken) {
    let store = writes.store();
    let clear = |name: &str| -> Result<()> {
        let _name = SchemaTransaction::begin(store, &[name], cancel)?;
        match store.table(name) {
            Some(def) if pipeline_of(store, &def, true)?.is_none() => set_withheld(store, name, false).map(drop),
            _ => Ok(()),
        }
    };
    for name in names.iter().filter(|name| store.table(name).is_some_and(|def| is_withheld(&def))) {
        if let Err(error) = clear(name) {
            tracing::warn!(table = %name, %error, "could not reset a table that has left its mirror");
        }
    }
}

/// Creates the table unless it exists. A `late` one joins tables that already show a state of the source.
pub(super) fn create(writes: &Writes, source: &SourceTable, late: bool, cancel: &CancelToken) -> Result<()> {
    let _name = SchemaTransaction::begin(writes.store(), &[&source.name], cancel)?;
    if writes.store().table(&source.name).is_some() {
        return Ok(());
    }
    writes.store().create_table(withheld(create::checked_definition(writes, &create_statement(source)?, &mut vec![])?, late))
}

/// Withholds a table from queries, or gives it back, and returns its definition. The caller holds its name. The new revision stops the
/// statements that were planned earlier.
pub(super) fn set_withheld(store: &dyn Store, name: &str, value: bool) -> Result<Arc<TableDef>> {
    let table = existing(store, name)?;
    if is_withheld(&table) == value {
        return Ok(table);
    }
    let def = withheld(TableDef::clone(&table).identified(unique_number()), value);
    store.commit_schema(vec![SchemaChange::Alter { table: table.table_version(), def }])?;
    existing(store, name)
}

/// As [`set_withheld`], and takes the name. The table need not exist.
pub(super) fn alter_withheld(writes: &Writes, name: &str, value: bool, cancel: &CancelToken) -> Result<()> {
    if writes.store().table(name).is_none_or(|def| is_withheld(&def) == value) {
        return Ok(());
    }
    let session = ddl_session(writes, cancel)?;
    let _name = SchemaTransaction::begin(session.store(), &[name], cancel)?;
    set_withheld(session.store(), name, value).map(drop)
}

/// Withholds the existing tables that join a consistent mirror, or come back to it, before `next` becomes its state.
pub(super) fn withhold_adopted(runner: &Runner, writes: &Writes, next: &[MirroredTable], cancel: &CancelToken) -> Result<()> {
    let was_absent = |name: &String| runner.state.tables.get(name).is_none_or(|old| old.is_missing);
    let mut adopted =
        next.iter().filter(|new| runner.state.totals.is_consistent && !new.is_missing && was_absent(&new.source.name));
    adopted.try_for_each(|new| alter_withheld(writes, &new.source.name, true, cancel))
}

/// Creates the tables that await their first copy, and adds and drops the columns of those that need no copy for it.
pub(super) fn follow_all(runner: &Runner, writes: &Writes, nulls_invalid: bool, cancel: &CancelToken) -> Result<()> {
    for table in runner.state.tables.values() {
        let source = &table.source;
        if table.is_missing {
            // No copy will give it back.
            alter_withheld(writes, &source.name, false, cancel)?;
            continue;
        }
        if table.copy.is_none() && writes.store().table(&source.name).is_none() {
            create(&ddl_session(writes, cancel)?, source, runner.state.totals.is_consistent, cancel)?;
        }
        let def = existing(writes.store(), &source.name)?;
        let has_columns =
            source.mirrored().count() == def.columns.len() && source.mirrored().all(|column| def.ordinal(&column.name).is_some());
        if table.copy.is_some() && !has_columns {
            follow_columns(&ddl_session(writes, cancel)?, source, nulls_invalid, cancel)?;
        }
    }
    Ok(())
}

pub(super) fn is_mirrored(source: &SourceTable, name: &str) -> bool {
    source.mirrored().any(|column| same_name(&column.name, name))
}

fn follow_columns(writes: &Writes, source: &SourceTable, nulls_invalid: bool, cancel: &CancelToken) -> Result<()> {
    let (store, name) = (writes.store(), source.name.as_str());
    for column in source.mirrored() {
        let Presence::Added(initial) = &column.presence else { continue };
        let mut schema = SchemaTransaction::begin(store, &[name], cancel)?;
        let table = existing(store, name)?;
        if table.ordinal(&column.name).is_some() {
            continue;
        }
        let mut added = drafted(writes, &table, &format!("ADD COLUMN {}", declaration(column)))?.columns;
        let alone = TableDef { name: name.to_owned(), columns: added.split_off(table.columns.len()), ..TableDef::default() };
        let (mut row, own) = (TextRows::new(1), SourceTable { columns: vec![column.clone()], ..SourceTable::default() });
        row.push(initial.as_deref().map(str::as_bytes));
        let default = Some(decoder(writes, &own, &alone, nulls_invalid)?.decode(&row)?.column(0).clone());
        schema
            .alter(&table, table.altered(&AlterTable::AddColumn { column: alone.columns[0].clone(), default, computed: None })?);
        schema.commit()?;
    }
    for column in existing(store, name)?.columns.iter().filter(|column| !is_mirrored(source, &column.name)) {
        alter::alter_mirrored(writes, &parse_alter(name, &format!("DROP COLUMN {}", quote_identifier(&column.name)))?.0, cancel)?;
    }
    Ok(())
}

/// Prepares a table that was made for `old` to be copied as `new`. Renames happen in place. Returns the definition for a new table if more
/// differs; it keeps indexes, row policies, storage keys and the types that the user has chosen.
pub(super) fn redefined(writes: &Writes, old: &SourceTable, new: &SourceTable, cancel: &CancelToken) -> Result<Option<TableDef>> {
    let numbered = |column: &SourceColumn| old.mirrored().find(|before| old.id == new.id && before.number == column.number);
    for column in new.mirrored() {
        let table = existing(writes.store(), &new.name)?;
        let is_free = |before: &&SourceColumn| !is_mirrored(new, &before.name) && table.ordinal(&before.name).is_some();
        if let Some(before) = numbered(column).filter(is_free).filter(|_| table.ordinal(&column.name).is_none()) {
            let clause = format!("RENAME COLUMN {} TO {}", quote_identifier(&before.name), quote_identifier(&column.name));
            alter::alter_mirrored(writes, &parse_alter(&new.name, &clause)?.0, cancel)?;
        }
    }
    let (table, mut clauses) = (existing(writes.store(), &new.name)?, vec![]);
    for column in new.mirrored() {
        let before = old.mirrored().find(|before| same_name(&before.name, &column.name)).or_else(|| numbered(column));
        let (name, sql_type) = (&column.name, column.declared());
        if table.ordinal(name).is_none() {
            clauses.push(format!("ADD COLUMN {}", declaration(column)));
        } else if before.is_none_or(|before| before.declared() != sql_type) {
            clauses.push(format!("ALTER COLUMN {} TYPE {sql_type} USING CAST(NULL AS {sql_type})", quote_identifier(name)));
        }
    }
    let dropped = table.columns.iter().filter(|column| !is_mirrored(new, &column.name));
    clauses.extend(dropped.map(|column| format!("DROP COLUMN {}", quote_identifier(&column.name))));
    if clauses.is_empty() && has_key_of(&table, new) { Ok(None) } else { rekeyed(writes, &table, new, &clauses).map(Some) }
}

/// Applies clauses to a table without its keys, whose columns could not change otherwise.
fn rekeyed(writes: &Writes, table: &Arc<TableDef>, new: &SourceTable, clauses: &[String]) -> Result<TableDef> {
    let mut def = withheld(TableDef::clone(table), false);
    if !def.unique_keys.is_empty() {
        def = drafted(writes, &def, "DROP PRIMARY KEY")?;
    }
    (def.shard_key, def.sort_key) = (vec![], vec![]);
    for name in key_of(table) {
        def = drafted(writes, &def, &format!("ALTER COLUMN {} DROP NOT NULL", quote_identifier(&name)))?;
    }
    def = clauses.iter().try_fold(def, |def, clause| drafted(writes, &def, clause))?;
    if !new.key.is_empty() {
        def = drafted(writes, &def, &format!("ADD PRIMARY KEY ({})", list(&new.key)))?;
    }
    for (clause, key) in [("SHARD KEY", &table.shard_key), ("SORT KEY", &table.sort_key)] {
        // A key that does not fit the new columns gives way to the default.
        if !key.is_empty() && has_key_of(table, new) {
            def = drafted(writes, &def, &format!("{clause} ({})", list(&names(table, key)))).unwrap_or(def);
        }
    }
    Ok(def)
}
