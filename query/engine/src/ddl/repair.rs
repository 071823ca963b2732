//! Repairs tables that a release without atomic DDL left half-changed when it crashed.
//!
//! Those releases swapped tables and columns in several commits, under working names. A name alone proves nothing, since users can choose it
//! too, so each repair also needs the rename history or the exact definition that the old code wrote.

use std::sync::Arc;

use stoa_columnstore::{AlterTable, Check, Computed, TableDef, TableState};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::{LocalName, TableName, without_tags};
use stoa_sql::{Catalog, CreateSequence, NewKey, RowQuery, RowValue, SessionNames, Statement, TableInfo, quote_identifier};

use super::alter::scan::Scan;
use super::schema::SchemaTransaction;
use crate::names::temporary::is_temporary;
use crate::names::view::table_info;
use crate::names::{kinds, same_name};
use crate::statements::expressions::{self, is_generated};
use crate::stored_values::sql_type_name;
use crate::writes::Writes;
use crate::{Result, Store};

/// Repairs the tables of a database. It must run before leftover temporary tables are dropped; on a cluster, on the leader.
///
/// # Errors
/// If the catalog cannot be changed.
pub fn repair_interrupted_ddl(store: &Arc<dyn Store>) -> Result<()> {
    let tables = store.tables();
    for table in tables.iter().filter(|table| table.state() == TableState::Live) {
        restore_name(&**store, table, &tables)?;
    }
    for table in store.tables().iter().filter(|table| table.state() == TableState::Live && !table.is_temporary()) {
        // The table is usable with its leftovers, so a damaged one must not prevent startup.
        if let Err(error) = drop_leftovers(store, table) {
            tracing::warn!(table = table.name, %error, "could not remove the leftovers of interrupted DDL");
        }
        repair_definition(store, table)?;
    }
    Ok(())
}

/// Gives a table its name back if it was moved aside and its replacement never arrived.
fn restore_name(store: &dyn Store, table: &TableDef, all: &[Arc<TableDef>]) -> Result<()> {
    let Some(former) = table.former_names().last() else { return Ok(()) };
    let name = TableName::decode(former).table;
    let Some(suffix) = suffix_after(&table.name, name).filter(|_| !is_temporary(name)) else { return Ok(()) };
    let replacement = match suffix {
        "$old" => store.table(&format!("{name}$new")).filter(|new| adds_keys(table, new)),
        _ => all.iter().find(|new| ingest_suffix(&new.name, name).as_deref() == Some(suffix)).cloned(),
    };
    let was_hidden = matches!(LocalName::decode(&table.name), LocalName::Temporary { name: own, .. } if same_name(own, name));
    if !was_hidden && replacement.is_none() {
        return Ok(());
    }
    let mut transaction = SchemaTransaction::begin(store, &[&table.name, name], &CancelToken::default())?;
    if transaction.check_free(name).is_err() {
        return Ok(());
    }
    tracing::warn!(table = name, "restoring a table whose replacement was interrupted");
    transaction.alter(table, TableDef { name: name.to_owned(), ..table.clone() });
    // `t$new` is dropped later, and only if it has no rows of its own.
    if let Some(replacement) = replacement.filter(|replacement| replacement.is_temporary()) {
        transaction.drop_table(&replacement);
    }
    transaction.commit()
}

fn suffix_after<'n>(name: &'n str, table: &str) -> Option<&'n str> {
    name.split_at_checked(table.len()).filter(|(start, _)| same_name(start, table)).map(|(_, suffix)| suffix)
}

/// Flight ingest filled the temporary table `t (new 1f)` and moved `t` to `t (old 1f)`. Returns the latter suffix for the former name.
fn ingest_suffix(name: &str, table: &str) -> Option<String> {
    let LocalName::Temporary { name, .. } = LocalName::decode(name) else { return None };
    let number = suffix_after(name, table)?.strip_prefix(" (new ")?;
    Some(format!(" (old {number}"))
}

/// Whether `new` is what ADD PRIMARY KEY or ADD UNIQUE makes of `old`.
fn adds_keys(old: &TableDef, new: &TableDef) -> bool {
    let columns =
        |def: &TableDef| def.columns.iter().map(|column| (column.name.clone(), column.sql_type.clone())).collect::<Vec<_>>();
    new.unique_keys.len() > old.unique_keys.len()
        && new.unique_keys.starts_with(&old.unique_keys)
        && (columns(old), &old.sort_key, &old.checks) == (columns(new), &new.sort_key, &new.checks)
}

/// Drops the other copy of a table whose swap had not begun or was complete.
fn drop_leftovers(store: &Arc<dyn Store>, table: &TableDef) -> Result<()> {
    let sibling = |suffix: &str| store.table(&format!("{}{suffix}", table.name));
    let former = table.former_names().last().map_or("", |former| TableName::decode(former).table);
    let mut leftover = ingest_suffix(former, &table.name).and_then(|suffix| sibling(&suffix));
    let old = sibling("$old").filter(|old| suffix_after(former, &table.name) == Some("$new") && adds_keys(old, table));
    if let Some(copy) = old.or_else(|| sibling("$new").filter(|new| adds_keys(table, new)))
        && is_copy(store, [table, &copy])?
    {
        leftover = Some(copy);
    }
    let Some(leftover) = leftover else { return Ok(()) };
    tracing::warn!(table = leftover.name, "dropping a copy that interrupted DDL left behind");
    let mut transaction = SchemaTransaction::begin(&**store, &[&leftover.name], &CancelToken::default())?;
    transaction.drop_table(&leftover);
    transaction.commit()
}

/// Whether two tables have the same rows, and at least one.
fn is_copy(store: &Arc<dyn Store>, tables: [&TableDef; 2]) -> Result<bool> {
    const CONDITIONS: &str = "SELECT 1 FROM a HAVING count(*) > 0 AND count(*) = (SELECT count(*) FROM b);
        SELECT 1 WHERE NOT EXISTS (SELECT * FROM a EXCEPT ALL SELECT * FROM b)";
    let writes = Writes::internal(store.clone());
    for statement in stoa_sql::parse(CONDITIONS)? {
        let Statement::Query(query) = statement else { return Ok(false) };
        let plan = writes.queries().physical(stoa_sql::bind_query(&query, &Pair(tables))?)?;
        if store.execute(&plan, &CancelToken::default())?.batches.iter().all(|rows| rows.num_rows() == 0) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Two tables under the names `a` and `b`.
struct Pair<'a>([&'a TableDef; 2]);

impl Catalog for Pair<'_> {
    fn table(&self, name: &str) -> Option<TableInfo> {
        Some(table_info(self.0[usize::from(name == "b")]))
    }

    fn view(&self, _name: &str) -> Option<String> {
        None
    }

    fn names(&self) -> Vec<String> {
        vec![]
    }
}

fn repair_definition(store: &Arc<dyn Store>, table: &Arc<TableDef>) -> Result<()> {
    if !table.has_rules() || table.version() == 0 {
        return Ok(());
    }
    let mut def = (0..table.columns.len()).fold(TableDef::clone(table), finish_column);
    def.checks.retain(|check| !is_not_null_guard(table, check));
    // CREATE OR REPLACE named constraints and sequences after the working name of the table.
    def.checks.iter_mut().for_each(|check| check.name = without_tags(&check.name));
    if let Some(column) = unfinished_conversion(&def) {
        def = def.altered(&AlterTable::DropColumn(column)).unwrap_or(def);
    }
    if def == **table && !kinds::sequences_of(&def).any(is_temporary) {
        return Ok(());
    }
    tracing::warn!(table = table.name, "repairing a definition that an earlier release left incomplete");
    let cancel = &CancelToken::default();
    let mut transaction = SchemaTransaction::begin(&**store, &[&table.name], cancel)?;
    for ordinal in 0..def.columns.len() {
        let Some(Computed::Numbered { sequence, zero }) = def.computed(ordinal).cloned() else { continue };
        if !is_temporary(&sequence) {
            continue;
        }
        let name = transaction.sequence_name(&def.name, &def.columns[ordinal].name);
        if let Some(hidden) = store.table(&sequence) {
            transaction.alter(&hidden, TableDef { name: name.clone(), ..TableDef::clone(&hidden) });
        } else {
            // An earlier startup took it for a temporary table.
            let scan = Scan { writes: &Writes::internal(store.clone()), table, cancel };
            let largest = scan.largest(&RowQuery::new(table.columns.len()), &RowValue::Slot(ordinal))?;
            let start = largest.map(|largest| largest.saturating_add(1).max(1));
            transaction.stage_sequence(
                &def,
                ordinal,
                &CreateSequence { name: name.clone(), start, ..CreateSequence::default() },
            )?;
        }
        def = def.with_computed(ordinal, Some(Computed::Numbered { sequence: name, zero }));
    }
    transaction.alter(table, def);
    transaction.commit()
}

/// The constraint that SET NOT NULL added while it scanned the table.
fn is_not_null_guard(def: &TableDef, check: &Check) -> bool {
    let column = check.name.strip_suffix(" is not null").and_then(|column| def.ordinal(column));
    column.is_some_and(|ordinal| check.condition == format!("{} IS NOT NULL", quote_identifier(&def.columns[ordinal].name)))
}

/// The generated column `c$new` into which ALTER COLUMN TYPE cast `c`.
fn unfinished_conversion(def: &TableDef) -> Option<String> {
    let last = def.columns.last()?;
    let cast = format!("CAST({} AS {})", quote_identifier(last.name.strip_suffix("$new")?), sql_type_name(last.logical_type()));
    (def.computed(def.columns.len() - 1) == Some(&Computed::Generated(cast))).then(|| last.name.clone())
}

/// Columns were generated while they were filled. Two forms cannot come from a user's definition: one that reads itself is a converted
/// column, and a volatile one is a default.
fn finish_column(mut def: TableDef, ordinal: usize) -> TableDef {
    let Some(Computed::Generated(text)) = def.computed(ordinal).cloned() else { return def };
    let bind = |itself: bool| {
        let scope = expressions::scope(&def, |at| (!is_generated(&def, at) || itself && at == ordinal).then_some(at));
        let bound = expressions::bind(&def, &SessionNames::default(), RowValue::Expression(text.clone(), scope));
        bound.map(|(_, is_immutable)| is_immutable).map_err(|error| error.cause())
    };
    let is_default =
        || expressions::bind(&def, &SessionNames::default(), RowValue::Expression(text.clone(), Arc::default())).is_ok();
    match bind(false) {
        Ok(false) if is_default() => def.with_computed(ordinal, Some(Computed::Default(text))),
        Err(Cause::NoColumn) if bind(true) != Err(Cause::NoColumn) => {
            let is_key = def.unique_keys.iter().any(|key| key.name == NewKey::PRIMARY && key.columns.contains(&(ordinal as u32)));
            def.columns[ordinal].nullable &= !is_key;
            def.with_computed(ordinal, None)
        }
        _ => def,
    }
}
