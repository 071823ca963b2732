//! ALTER TABLE and RENAME TABLE.
//!
//! The clauses are applied to a draft of the definition in memory. If existing rows have to be validated or rewritten, that happens in
//! [`rounds`] beside writers. One commit then publishes the result.

mod addresses;
mod apply;
pub(super) mod column_grants;
pub(super) mod counter;
mod draft;
mod keys;
mod rebuild;
mod recycled_ids;
mod rounds;
pub(super) mod scan;
mod storage_keys;
mod validation;

use std::sync::Arc;

use stoa_columnstore::{TableDef, TableState};
use stoa_exec::CancelToken;
use stoa_plan::names::{TableName, qualified};
use stoa_sql::{Alter, AlterTable, AlterTtl, StorageKeys};

use self::draft::Draft;
use self::scan::Scan;
use super::foreign_keys::Renames;
use super::schema::SchemaTransaction;
use super::{declarations, indexes, pipeline_guards, ttl, zones};
use crate::ddl::Ddl;
use crate::names::kinds::{self, Operation};
use crate::names::same_name;
use crate::statements::expressions;
use crate::statements::expressions::zones::Expression;
use crate::writes::Writes;
use crate::{Error, Result};

pub(crate) fn alter_table(writes: &Writes, alter: &Alter, keys: &StorageKeys, cancel: &CancelToken) -> Result<String> {
    let check = |table: &TableDef, draft: &Draft<'_>| {
        let keeps_values = draft.columns.iter().enumerate().all(|(at, column)| column.slot == at && !column.is_converted());
        let keeps_rows = keeps_values && pipeline_guards::has_same_rows(table, &draft.def);
        if keeps_rows { Ok(()) } else { kinds::check_user_writes(writes.store(), table) }
    };
    alter_checked(writes, (alter, keys), &check, cancel)
}

/// The same for a mirror, which alone may change the columns of its tables.
pub(crate) fn alter_mirrored(writes: &Writes, alter: &Alter, cancel: &CancelToken) -> Result<()> {
    alter_checked(writes, (alter, &StorageKeys::default()), &|_, _| Ok(()), cancel).map(drop)
}

/// The definition that a statement would give to an empty table.
pub(crate) fn drafted(writes: &Writes, table: &TableDef, alter: &Alter, keys: &StorageKeys) -> Result<TableDef> {
    let clauses: Vec<&AlterTable> = std::iter::once(&alter.change).chain(&alter.more).collect();
    Ok(storage_keys::draft(writes, table, &clauses, keys)?.def)
}

fn alter_checked(
    writes: &Writes,
    (alter, keys): (&Alter, &StorageKeys),
    check: &dyn Fn(&TableDef, &Draft<'_>) -> Result<()>,
    cancel: &CancelToken,
) -> Result<String> {
    let clauses: Vec<&AlterTable> = std::iter::once(&alter.change).chain(&alter.more).collect();
    let renamed = clauses.iter().rev().find_map(|clause| if let AlterTable::RenameTable(to) = clause { Some(to) } else { None });
    if let Some(to) = renamed.filter(|_| alter.more.is_empty() && writes.store().view(&alter.table).is_some()) {
        return rename_tables(writes, &[(alter.table.clone(), to.clone())], cancel);
    }
    let mut transaction = SchemaTransaction::begin_online(writes.cx(), &[&alter.table, renamed.unwrap_or(&alter.table)], cancel)?;
    if alter.if_exists && writes.store().table(&alter.table).is_none() {
        return Ok(format!("table {} does not exist, skipping", alter.table));
    }
    if let Some(notice) = writes.store().view(&alter.table).and_then(|_| indexes::skip_on_view(writes.queries(), alter)) {
        return Ok(notice);
    }
    let table = Operation::Alter.target(writes.store(), &alter.table)?;
    let mut draft = storage_keys::draft(writes, &table, &clauses, keys)?;
    draft.def = super::collations::supported_in_expressions(writes.cx(), with_zones(writes, &table, &draft)?);
    draft.check_algorithm()?;
    check(&table, &draft)?;
    column_grants::check(writes.store(), &table, &draft)?;
    let mut messages = declarations::finish(writes.queries(), &mut draft.def, draft.notices.clone())?;
    if let Some(name) = renamed {
        check_database(writes, &table.name, name)?;
        if !same_name(name, &table.name) {
            pipeline_guards::check_unreferenced(writes.store(), &table, "rename")?;
            transaction.check_free(name)?;
        }
        draft.def = TableDef { name: name.clone(), ..expressions::unqualified(writes.queries(), &draft.def)? };
    }
    let new_name = renamed.unwrap_or(&table.name).as_str();
    let renames =
        Renames { queries: writes.queries(), tables: vec![(&*table, new_name)], columns: draft.renamed_columns(&table) };
    renames.apply(&table, &mut draft.def);
    renames.apply_to_children(&mut transaction)?;
    messages.extend(indexes::remove_unavailable(writes.queries(), &mut draft.def));
    let sets_ttl = clauses.iter().any(|clause| matches!(clause, AlterTable::Ttl(AlterTtl::Modify(_) | AlterTtl::Resume)));
    let warning = ttl::zone_warning(&draft.def).filter(|_| sets_ttl || ttl::zone_warning(&table).is_none());
    messages.extend(warning.map(|warning| indexes::warned(writes.queries(), warning)));
    let expiring = sets_ttl.then(|| draft.def.clone());
    let forecast = || expiring.as_ref().map(|def| ttl::forecast(writes, def, cancel)).unwrap_or_default();
    // Rows are counted before they can expire, unless other clauses may change the table.
    let counted = alter.more.is_empty().then(forecast);
    cancel.check()?;
    if draft.def != *table {
        let reindexed = draft.def.indexes() != table.indexes();
        Ddl { writes }.check_primary_key(&draft.def)?;
        expressions::check(writes.queries(), &draft.def)?;
        apply::prepare(&mut transaction, &Scan { writes, table: &table, cancel }, draft)?;
        cancel.check()?;
        transaction.commit()?;
        if reindexed {
            messages.extend(indexes::wait_for_files(writes.queries(), renamed.unwrap_or(&table.name), cancel));
        }
    }
    messages.insert(0, format!("table {} altered{}", alter.table, counted.unwrap_or_else(forecast)));
    Ok(messages.join("; "))
}

/// Records the time zone in new expressions, and in those that a new column type makes depend on it.
fn with_zones(writes: &Writes, old: &TableDef, draft: &Draft<'_>) -> Result<TableDef> {
    zones::recorded(writes.queries(), &draft.def, |new, name| {
        let before = match new.column.map(|ordinal| &draft.columns[ordinal]) {
            Some(source) if source.computed || source.slot >= old.columns.len() => None,
            Some(source) => Expression::of_column(old, source.slot)
                .filter(|before| before.text == new.text || new.column.is_some_and(|at| expressions::is_generated(new.def, at))),
            None if draft.new_checks.iter().any(|added| added == name) => None,
            None => old.checks.iter().position(|check| check.name == name).map(|at| Expression::of_check(old, at)),
        };
        before.is_some_and(Expression::follows_session)
    })
}

/// RENAME TABLE with a view or with several pairs, which apply from left to right.
pub(crate) fn rename_tables(writes: &Writes, pairs: &[(String, String)], cancel: &CancelToken) -> Result<String> {
    let fact_tables: Vec<_> = pairs.iter().filter_map(|(from, _)| kinds::fact_table(writes.store(), from)).collect();
    let names: Vec<&str> = pairs.iter().flat_map(|(from, to)| [from, to]).chain(&fact_tables).map(String::as_str).collect();
    let mut transaction = SchemaTransaction::begin_online(writes.cx(), &names, cancel)?;
    let mut moves: Vec<(Arc<TableDef>, &str)> = vec![];
    for (from, to) in final_names(writes, &transaction, pairs)? {
        match writes.store().view(from) {
            Some(sql) if database_of(writes, from) == database_of(writes, to) => transaction.rename_view(from, to, sql),
            Some(_) => return Err(Error::Invalid(format!("view '{from}' cannot be moved to another database"))),
            None => moves.push((Operation::Alter.target(writes.store(), from)?, to)),
        }
    }
    let renames = Renames {
        queries: writes.queries(),
        tables: moves.iter().map(|(table, name)| (&**table, *name)).collect(),
        columns: vec![],
    };
    renames.apply_to_children(&mut transaction)?;
    for (table, name) in moves.clone() {
        pipeline_guards::check_unreferenced(writes.store(), &table, "rename")?;
        let mut def = TableDef { name: name.to_owned(), ..expressions::unqualified(writes.queries(), &table)? };
        renames.apply(&table, &mut def);
        expressions::check(writes.queries(), &def)?;
        // Leaves receive the new definitions one by one, and must not take a table that still has its old name for a dropped one.
        let table =
            if writes.store().deployment().has_leaves() { transaction.lock(&table, TableState::Renaming)? } else { table };
        transaction.alter(&table, def);
    }
    transaction.commit()?;
    Ok("tables renamed".to_owned())
}

/// The current and the final name of each table or view.
fn final_names<'p>(
    writes: &Writes,
    transaction: &SchemaTransaction<'_>,
    pairs: &'p [(String, String)],
) -> Result<Vec<(&'p str, &'p str)>> {
    let mut moves: Vec<(&str, &str)> = vec![];
    for (from, to) in pairs {
        check_database(writes, from, to)?;
        let holder = |name: &str| moves.iter().position(|(_, now)| same_name(now, name));
        let is_vacated = |name: &str| moves.iter().any(|(old, _)| same_name(old, name));
        let is_taken = holder(to).is_some() || (!is_vacated(to) && transaction.check_free(to).is_err());
        match holder(from) {
            Some(at) => moves[at].1 = to,
            None if is_vacated(from) => return Err(stoa_columnstore::Error::NoSuchTable(from.clone()).into()),
            None => {
                if writes.store().view(from).is_none() {
                    Operation::Alter.target(writes.store(), from)?;
                }
                moves.push((from.as_str(), to.as_str()));
            }
        }
        if is_taken && !same_name(from, to) {
            return Err(stoa_columnstore::Error::AlreadyExists(to.clone()).into());
        }
    }
    Ok(moves)
}

fn database_of<'a>(writes: &'a Writes, name: &'a str) -> &'a str {
    TableName::decode(name).database_or(writes.store().database_name())
}

fn check_database(writes: &Writes, from: &str, to: &str) -> Result<()> {
    let [home, target] = [from, to].map(|name| database_of(writes, name));
    if home == target || !writes.store().deployment().has_leaves() {
        return Ok(());
    }
    let way_out = format!("RENAME TO {}", qualified(home, TableName::decode(to).table));
    Err(Error::Invalid(format!("table '{from}': moving a table to another database is not supported in a cluster: {way_out}")))
}
