//! Secondary indexes in DDL. CREATE INDEX and DROP INDEX run as ALTER TABLE, which commits the definition and then waits for the files.

use std::sync::Arc;

use stoa_columnstore::{IndexDef, TableDef, UniqueKey};
use stoa_error::Cause;
use stoa_error::internal::Part;
use stoa_exec::CancelToken;
use stoa_plan::names::{TableName, shown};
use stoa_plan::types::declarations::Key;
use stoa_sql::{Alter, AlterTable, Catalog, Declare, NewKey, Statement};

use super::{Ddl, declarations};
use crate::context::Context;
use crate::names::kinds::is_listed;
use crate::statements::Queries;
use crate::{Error, Result};

/// How every notice about a skipped index begins.
const SKIPPED: &str = "no index was created";

/// The pseudo-columns that identify a row in SQLite, DuckDB and MySQL.
const ROW_IDS: [&str; 4] = ["rowid", "_rowid_", "_rowid", "oid"];

/// Earlier releases ignore indexes too, so DDL keeps working during a rolling upgrade.
const NOT_UPGRADED: &str = "no index was created: indexes require all nodes to be upgraded (see SHOW CLUSTER NODES)";

pub(super) fn has_index(def: &TableDef, name: &str) -> bool {
    def.indexes().iter().any(|index| index.name.eq_ignore_ascii_case(name))
        || def.declarations().keys.iter().any(|key| !key.is_built() && key.name.eq_ignore_ascii_case(name))
}

/// Whether an index or a unique key has this name.
pub(crate) fn is_taken(def: &TableDef, name: &str) -> bool {
    has_index(def, name) || unique_key(def, name).is_some()
}

/// A default name, with a number if it is in use.
pub(super) fn free_name(plain: &str, is_used: impl Fn(&str) -> bool) -> String {
    let numbered = (2..u32::MAX).map(|number| format!("{plain}_{number}"));
    std::iter::once(plain.to_owned()).chain(numbered).find(|name| !is_used(name)).unwrap_or_default()
}

fn unique_key<'d>(def: &'d TableDef, name: &str) -> Option<&'d UniqueKey> {
    def.unique_keys.iter().find(|key| key.name.eq_ignore_ascii_case(name))
}

/// The clauses without their IF EXISTS or IF NOT EXISTS.
fn clauses(alter: &Alter) -> impl Iterator<Item = &AlterTable> {
    std::iter::once(&alter.change)
        .chain(&alter.more)
        .map(|change| if let AlterTable::IfNeeded(change) = change { &**change } else { change })
}

/// Whether index DDL commits the open transaction, and DROP INDEX fails for a missing index.
pub(crate) fn follows_mysql(queries: &Queries) -> bool {
    queries.cx().client.mysql && unavailable(queries.cx()).is_none() && queries.cx().variables.effective().mysql_index_ddl
}

/// Whether a statement changes only indexes and declarations. That affects no result, so an open transaction continues.
pub(crate) fn is_index_ddl(queries: &Queries, statement: &Statement) -> bool {
    let Statement::Alter(alter) = statement else { return false };
    if follows_mysql(queries) {
        return false;
    }
    clauses(alter).all(|change| match change {
        AlterTable::AddIndex(_) | AlterTable::Notice(_) => true,
        AlterTable::Declare(clause) => !matches!(clause, Declare::UniqueKey { .. } | Declare::RenameIndex(..)),
        AlterTable::ExpectOnline => true,
        AlterTable::Compound(changes) => changes.is_empty(),
        AlterTable::DropIndex(name) => queries.store().table(&alter.table).is_none_or(|def| unique_key(&def, name).is_none()),
        _ => false,
    })
}

/// The notice for a statement on a view, if it only adds indexes.
pub(crate) fn skip_on_view(queries: &Queries, alter: &Alter) -> Option<String> {
    let only_adds = clauses(alter).all(|change| matches!(change, AlterTable::AddIndex(_)));
    only_adds.then(|| warned(queries, format!("{SKIPPED}: '{}' is a view", shown(&alter.table))))
}

/// Adds an index, or returns a notice that says why not. As in MySQL, the default name is that of the first column.
pub(crate) fn add(def: &mut TableDef, index: &Key) -> Result<Option<String>> {
    let (mut columns, mut parts) = (vec![], vec![]);
    for part in &index.parts {
        let Some(name) = part.column() else {
            parts.push(part.clone());
            continue;
        };
        match def.ordinal(name).map(|ordinal| ordinal as u32) {
            Some(ordinal) if columns.contains(&ordinal) => {}
            Some(ordinal) => {
                columns.push(ordinal);
                parts.push(part.clone());
            }
            None if ROW_IDS.iter().any(|id| id.eq_ignore_ascii_case(name)) => {
                return Ok(Some(format!("{SKIPPED}: '{name}' is not a stored column")));
            }
            None => return Err(Error::missing_part(&def.name, Part::Column, name)),
        }
    }
    for replaced in def.declared_keys().iter().filter(|key| key.implicit && index.starts_with(&key.columns())) {
        *def = without_index(def.clone(), &replaced.name)?;
    }
    let is_reserved = |name: &str| name.eq_ignore_ascii_case(NewKey::PRIMARY);
    let is_unnamed = index.name.is_empty() || is_reserved(&index.name);
    let is_same = |other: &&IndexDef| other.columns == columns && (is_unnamed || other.name.eq_ignore_ascii_case(&index.name));
    let same_key = unique_key(def, &index.name).filter(|key| key.columns == columns).map(|key| &key.name);
    if let Some(name) = def.indexes().iter().find(is_same).map(|same| &same.name).or(same_key).filter(|_| index.is_built()) {
        return Ok(Some(format!("{SKIPPED}: index '{name}' already exists")));
    }
    let first = parts.first().filter(|_| is_unnamed).map(|part| part.column().unwrap_or("functional_index"));
    let name =
        first.map_or_else(|| index.name.clone(), |first| free_name(first, |name| is_taken(def, name) || is_reserved(name)));
    if is_taken(def, &name) {
        return Err(Error::part_exists(&def.name, Part::Index, &name));
    }
    let key = Key { name: name.clone(), parts, ..index.clone() };
    if !key.is_built() {
        let notice = declarations::unbuilt_notice(&key);
        declarations::record_key(def, key);
        return Ok(notice);
    }
    let indexed = def.clone().with_indexes([def.indexes(), &[IndexDef { name, columns }]].concat());
    if let Err(limit) = indexed.check_indexes() {
        return Ok(Some(format!("{SKIPPED}: {limit}")));
    }
    *def = indexed;
    declarations::record_key(def, key);
    Ok(None)
}

/// As [`add`], for CREATE TABLE, which never fails because of an index. A name that is taken gets a number.
pub(crate) fn declare(def: &mut TableDef, index: &Key) -> Option<String> {
    let renamed = Key { name: free_name(&index.name, |name| is_taken(def, name)), ..index.clone() };
    add(def, index).or_else(|_| add(def, &renamed)).unwrap_or_else(|error| Some(format!("{SKIPPED}: {error}")))
}

/// The definition without a secondary index or a unique key.
pub(super) fn without_index(mut def: TableDef, name: &str) -> Result<TableDef> {
    if !is_taken(&def, name) {
        return Err(Error::missing_part(&def.name, Part::Index, name));
    }
    if let Some(at) = def.unique_keys.iter().position(|key| key.name.eq_ignore_ascii_case(name)) {
        def.unique_keys.remove(at);
    }
    let indexes = def.indexes().iter().filter(|index| !index.name.eq_ignore_ascii_case(name)).cloned().collect();
    def.declarations_mut().remove_key(name);
    Ok(def.with_indexes(indexes))
}

/// Whether a unique key is named after its columns, or is the primary key.
fn has_default_name(def: &TableDef, key: &UniqueKey) -> bool {
    let columns: Vec<&str> = key.columns.iter().map(|at| def.columns[*at as usize].name.as_str()).collect();
    key.name == NewKey::PRIMARY || key.name.eq_ignore_ascii_case(&columns.join("_"))
}

/// Why the store cannot have indexes yet.
pub(crate) fn unavailable(cx: &Context) -> Option<&'static str> {
    cx.has_level_0_nodes().then_some(NOT_UPGRADED)
}

/// Removes the indexes of a new definition if they are [`unavailable`], and returns the notice.
pub(super) fn remove_unavailable(queries: &Queries, def: &mut TableDef) -> Option<String> {
    let notice = unavailable(queries.cx()).filter(|_| !def.indexes().is_empty())?;
    *def = std::mem::take(def).with_indexes(vec![]);
    Some(warned(queries, notice.to_owned()))
}

/// Waits until the index files match a committed definition. A failure is only a notice, since the background build takes over.
pub(super) fn wait_for_files(queries: &Queries, table: &str, cancel: &CancelToken) -> Option<String> {
    let error = queries.store().wait_for_indexes(table, cancel).err()?;
    Some(warned(queries, format!("the index build continues in the background: {error}")))
}

pub(crate) fn warned(queries: &Queries, notice: String) -> String {
    if queries.cx().client.mysql {
        queries.cx().diagnostics.warn(notice.clone());
    }
    notice
}

fn unless_missing<T>(found: Result<T>) -> Result<Option<T>> {
    match found {
        Err(error) if matches!(error.cause(), Cause::NoTable | Cause::NoDatabase) => Ok(None),
        found => found.map(Some),
    }
}

/// What DROP INDEX finds for a name.
pub(crate) enum DropTarget {
    Table(String),
    Missing,
    /// The index stays, for this reason.
    Kept(&'static str),
}

impl Ddl<'_> {
    /// The qualifier of an index is a database or, failing that, a table as in SQL Server.
    pub(crate) fn drop_target(&self, index: &TableName<'_>, on: Option<&str>) -> Result<DropTarget> {
        let found = if on.is_some() { vec![] } else { unless_missing(self.tables_with_index(index))?.unwrap_or_default() };
        if found.len() > 1 {
            return Ok(DropTarget::Kept("several tables have it, so ON table is required"));
        }
        let Some(table) = on.or(found.first().map(String::as_str)).or(index.database) else { return Ok(DropTarget::Missing) };
        let Some(def) = unless_missing(self.writes.names().described(table))?.filter(|def| is_taken(def, index.table)) else {
            return Ok(DropTarget::Missing);
        };
        Ok(match unique_key(&def, index.table) {
            Some(_) if unavailable(self.writes.cx()).is_some() => DropTarget::Kept("all nodes must be upgraded first"),
            // The statement may mean an index that was never built. A constraint must not go by coincidence.
            Some(key) if !found.is_empty() && has_default_name(&def, key) => {
                DropTarget::Kept("it is a unique key with a default name, so ON table is required")
            }
            _ => DropTarget::Table(table.to_owned()),
        })
    }

    /// The visible tables that have an index or a unique key of this name. Temporary tables come first.
    fn tables_with_index(&self, index: &TableName<'_>) -> Result<Vec<String>> {
        let database = index.database.filter(|database| !self.writes.queries().view().is_default_schema(database));
        let elsewhere = database.map(|database| self.writes.store().in_database(database)).transpose()?;
        let store = elsewhere.as_deref().unwrap_or(self.writes.store());
        let has = |def: &Arc<TableDef>| is_taken(def, index.table);
        let temporary = self.writes.names().temporary.names(store.database_name()).into_iter();
        let mut found: Vec<String> =
            temporary.filter(|(_, hidden)| store.table(hidden).as_ref().is_some_and(has)).map(|(name, _)| name).collect();
        if found.is_empty() {
            found.extend(store.tables().iter().filter(|def| has(def) && is_listed(store, &def.name)).map(|def| def.name.clone()));
        }
        Ok(found.iter().map(|table| TableName { database, table }.encode()).collect())
    }
}
