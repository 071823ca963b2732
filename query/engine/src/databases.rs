//! The databases of a data directory.
//!
//! Tables of the first one, `stoa`, are kept under their plain names, as in directories from before there were others; those of another
//! one under names that begin with it. Each of these databases has an entry, [`LocalName::Database`], which is stored among the views.
//! The entry also holds the default collation, so the first database has one if that was set.
//! A database that RESTORE is still loading has a temporary name.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use stoa_columnstore::{Computed, Database, SchemaChange, TableDef, TableState, TableVersion};
use stoa_error::Cause;
use stoa_plan::Collation;
use stoa_plan::names::{DroppedName, LocalName, TableName, qualified};

use crate::{Error, Result};

/// The database that every data directory has.
pub const FIRST: &str = "stoa";
/// The text of the entry of a database without a collation.
const ENTRY_TEXT: &str = "SELECT 1";

/// A definition whose table and sequences have other names.
#[must_use]
pub fn renamed(def: &TableDef, name: &dyn Fn(&str) -> String) -> TableDef {
    let mut def = TableDef { name: name(&def.name), ..def.clone() };
    for ordinal in 0..def.columns.len() {
        if let Some(Computed::Numbered { sequence, zero }) = def.computed(ordinal).cloned()
            && !sequence.is_empty()
        {
            def = def.with_computed(ordinal, Some(Computed::Numbered { sequence: name(&sequence), zero }));
        }
    }
    def
}

/// A schema change whose tables, views and sequences have other names.
#[must_use]
pub fn renamed_change(change: &SchemaChange, name: &dyn Fn(&str) -> String) -> SchemaChange {
    let other = |table: &TableVersion| TableVersion { name: name(&table.name), version: table.version };
    match change {
        SchemaChange::Drop(table) => SchemaChange::Drop(other(table)),
        SchemaChange::DropView(view) => SchemaChange::DropView(name(view)),
        SchemaChange::CreateView { name: view, sql } => SchemaChange::CreateView { name: name(view), sql: sql.clone() },
        SchemaChange::Alter { table, def } => SchemaChange::Alter { table: other(table), def: renamed(def, name) },
        SchemaChange::Replace { table, staged, def } => {
            SchemaChange::Replace { table: other(table), staged: other(staged), def: renamed(def, name) }
        }
    }
}

/// Names of tables as sessions on a database have them, and as they are kept.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    /// The database whose tables have plain names.
    pub home: Arc<str>,
}

impl Default for Names {
    fn default() -> Names {
        Names { home: FIRST.into() }
    }
}

impl Names {
    /// What parts its sessions from others in what they share.
    pub fn scope(&self) -> String {
        if &*self.home == FIRST { String::new() } else { self.home.to_string() }
    }

    /// The name under which a table is kept.
    pub fn kept<'n>(&self, name: &'n str) -> Cow<'n, str> {
        match TableName::decode(name) {
            TableName { database: Some(FIRST), table } => Cow::Borrowed(table),
            TableName { database: Some(_), .. } => Cow::Borrowed(name),
            _ if &*self.home == FIRST => Cow::Borrowed(name),
            _ => Cow::Owned(qualified(&self.home, name)),
        }
    }

    /// The name that sessions have for a table that is kept under `name`.
    pub fn seen(&self, name: &str) -> String {
        let (database, table) = TableName::decode(name).resolve(FIRST);
        if *database == *self.home { table.to_owned() } else { qualified(database, table) }
    }

    /// The name of a table of the home, that is kept under `name`.
    pub fn own<'n>(&self, name: &'n str) -> Option<&'n str> {
        let (database, table) = TableName::decode(name).resolve(FIRST);
        let is_hidden = || matches!(LocalName::decode(table), LocalName::Database | LocalName::Dropped(_) | LocalName::Accounts);
        (*database == *self.home && !is_hidden()).then_some(table)
    }

    pub fn kept_def(&self, def: TableDef) -> TableDef {
        let is_kept = &*self.home == FIRST && TableName::decode(&def.name).database.is_none();
        if is_kept { def } else { renamed(&def, &|name| self.kept(name).into_owned()) }
    }

    pub fn seen_def(&self, def: &Arc<TableDef>) -> Arc<TableDef> {
        let is_plain = &*self.home == FIRST && TableName::decode(&def.name).database.is_none();
        if is_plain { def.clone() } else { Arc::new(renamed(def, &|name| self.seen(name))) }
    }
}

/// The databases of a directory, in lower case.
pub(crate) fn all(database: &Database) -> BTreeSet<String> {
    stored(database).into_iter().filter(|name| DroppedName::decode(name).is_none() && !is_staged(name)).collect()
}

fn is_staged(name: &str) -> bool {
    matches!(LocalName::decode(name), LocalName::Temporary { .. })
}

/// Deletes the databases whose restore a crash has interrupted.
pub(crate) fn purge_staged(database: &Arc<Database>) -> Result<()> {
    stored(database).iter().filter(|name| is_staged(name)).try_for_each(|name| discard_staged(database, name))
}

/// Deletes a database that RESTORE has not published. It cannot have grants.
pub(crate) fn discard_staged(database: &Arc<Database>, staged: &str) -> Result<()> {
    Ok(database.commit_schema(&purge(database, staged)?)?)
}

/// The same as [`all`], including those in the recycle bin and those that are being restored.
pub(crate) fn stored(database: &Database) -> BTreeSet<String> {
    let tables = database.tables();
    let tables = tables.iter().filter_map(|table| TableName::decode(table.name()).database.map(str::to_owned));
    let views = database.views().into_iter().filter_map(|(name, _)| TableName::decode(&name).database.map(str::to_owned));
    tables.chain(views).chain([FIRST.to_owned()]).collect()
}

/// Whether [`all`] has this name. An existing database is usually found without listing the tables.
pub(crate) fn exists(database: &Database, name: &str) -> bool {
    let has_entry = || DroppedName::decode(name).is_none() && database.view(&entry_key(name)).is_some();
    name == FIRST || has_entry() || all(database).contains(name)
}

/// The database of a name must be there.
pub(crate) fn check(database: &Database, kept: &str) -> Result<()> {
    match TableName::decode(kept).database {
        Some(name) if !exists(database, name) => Err(missing(name)),
        _ => Ok(()),
    }
}

/// Keeps statements on views away from the entries of databases and accounts.
pub(crate) fn check_view_name(kept: &str) -> Result<()> {
    let name = TableName::decode(kept);
    if name.database.is_some() && name.local() == LocalName::Database {
        return Err(Error::Invalid("a view needs a name".into()));
    }
    if name.database.and_then(DroppedName::decode).is_some() || LocalName::decode(&name.folded()) == LocalName::Accounts {
        return Err(stoa_columnstore::Error::NoSuchTable(kept.to_owned()).into());
    }
    Ok(())
}

pub(crate) fn missing(name: &str) -> Error {
    Error::Known(Cause::NoDatabase, format!("database '{name}' does not exist: create it with CREATE DATABASE"))
}

/// CREATE DATABASE.
pub(crate) fn create(database: &Arc<Database>, name: &str, if_not_exists: bool, collation: Option<&str>) -> Result<String> {
    if if_not_exists && all(database).contains(&name.to_lowercase()) {
        return Ok(format!("database {name} already exists, skipping"));
    }
    check_new_name(database, name)?;
    write_entry(database, name, collation)?;
    Ok(format!("database {name} created"))
}

/// CREATE DATABASE ... FROM ICEBERG.
pub(crate) fn create_with_catalog(database: &Arc<Database>, name: &str, catalog: &str) -> Result<()> {
    check_new_name(database, name)?;
    let entries = [(entry_key(name), ENTRY_TEXT), (qualified(name, &LocalName::Catalog.encode()), catalog)];
    Ok(database.commit_schema(&entries.map(|(name, text)| SchemaChange::CreateView { name, sql: text.to_owned() }))?)
}

/// The text of a database's [`LocalName::Catalog`] entry. The first database has one if that of a catalog was restored into it.
pub(crate) fn catalog_entry(database: &Database, name: &str) -> Option<String> {
    let name = TableName { database: Some(name).filter(|name| *name != FIRST), table: &LocalName::Catalog.encode() };
    if name.is_dropped() { None } else { database.view(&name.encode()) }
}

/// ALTER DATABASE ... COLLATE.
pub(crate) fn set_collation(database: &Arc<Database>, name: &str, collation: &str) -> Result<String> {
    check(database, &entry_key(name))?;
    write_entry(database, name, Some(collation))?;
    Ok(format!("database {name} altered"))
}

/// The default collation of a database; `None` if it declares none.
pub(crate) fn collation(database: &Database, name: &str) -> Option<Collation> {
    collation_in(&database.view(&entry_key(name))?)
}

/// The default collation in the text of a database's entry.
pub(crate) fn collation_in(entry: &str) -> Option<Collation> {
    Collation::split(entry).1
}

fn entry_key(name: &str) -> String {
    qualified(name, &LocalName::Database.encode())
}

fn write_entry(database: &Arc<Database>, name: &str, collation: Option<&str>) -> Result<()> {
    let known = |name| Collation::written(name).ok_or_else(|| Error::Invalid(format!("collation '{name}' does not exist")));
    store_entry(database, name, collation.map(known).transpose()?)
}

pub(crate) fn store_entry(database: &Arc<Database>, name: &str, collation: Option<Collation>) -> Result<()> {
    let text = collation.map(|collation| collation.declare(ENTRY_TEXT));
    Ok(database.create_view(&entry_key(name), text.as_deref().unwrap_or(ENTRY_TEXT), true)?)
}

pub(crate) fn check_new_name(database: &Database, name: &str) -> Result<()> {
    if all(database).contains(&name.to_lowercase()) {
        return Err(Error::Known(Cause::DatabaseExists, format!("database '{name}' already exists")));
    }
    if name.trim().is_empty() || name.contains(char::is_control) || name.eq_ignore_ascii_case("information_schema") {
        return Err(Error::Invalid(format!("invalid database name {name:?}")));
    }
    Ok(())
}

/// The key of a database that may be dropped or renamed.
fn removable(database: &Database, name: &str) -> Result<String> {
    let key = name.to_lowercase();
    if key == FIRST {
        return Err(Error::Invalid(format!(
            "cannot drop the default database '{FIRST}' of a data directory: DROP its tables instead"
        )));
    }
    if stored(database).contains(&key) { Ok(key) } else { Err(missing(name)) }
}

/// The changes that delete a database.
pub(crate) fn purge(database: &Database, name: &str) -> Result<Vec<SchemaChange>> {
    let key = removable(database, name)?;
    let is_of = |kept: &str| TableName::decode(kept).database == Some(&key);
    let tables = database.tables().into_iter().map(|table| SchemaChange::Drop(table.def.table_version()));
    let views = database.views().into_iter().map(|(view, _)| SchemaChange::DropView(view));
    Ok(tables.chain(views).filter(|change| is_of(change.name())).collect())
}

/// The changes that rename a database and drop its temporary tables.
pub(crate) fn rename(database: &Database, from: &str, to: &str) -> Result<Vec<SchemaChange>> {
    let key = removable(database, from)?;
    if DroppedName::decode(to).is_none() {
        check_new_name(database, to)?;
    }
    Ok(moves(database, &key, &|table| qualified(to, table)))
}

/// Moves the contents of a restored database to a new or empty one, in one commit. An empty one keeps its default collation, unless the
/// restored one declares another.
#[cfg(feature = "backup")]
pub(crate) fn publish(database: &Arc<Database>, staged: &str, to: &str) -> Result<()> {
    let (names, entry) = (Names { home: to.into() }, entry_key(to));
    let key =
        |table: &str| if LocalName::decode(table) == LocalName::Database { entry.clone() } else { names.kept(table).into() };
    let mut changes = moves(database, staged, &key);
    if exists(database, to) && collation(database, staged).is_none() {
        changes.retain(|change| change.name() != entry);
    } else if database.view(&entry).is_some() {
        changes.push(SchemaChange::DropView(entry));
    }
    Ok(database.commit_schema(&changes)?)
}

/// The changes that give all objects of a database the keys that `key` makes of their names in it.
fn moves(database: &Database, from: &str, key: &dyn Fn(&str) -> String) -> Vec<SchemaChange> {
    let is_of = |kept: &str| TableName::decode(kept).database == Some(from);
    let moved = |kept: &str| if is_of(kept) { key(TableName::decode(kept).table) } else { kept.to_owned() };
    let change = |def: &TableDef| match def.is_temporary() {
        true => SchemaChange::Drop(def.table_version()),
        false => SchemaChange::Alter { table: def.table_version(), def: renamed(def, &moved).with_state(TableState::Live) },
    };
    let mut changes: Vec<_> =
        database.tables().iter().filter(|table| is_of(table.name())).map(|table| change(&table.def)).collect();
    for (name, text) in database.views().into_iter().filter(|(name, _)| is_of(name)) {
        changes.push(SchemaChange::CreateView { name: moved(&name), sql: text });
        changes.push(SchemaChange::DropView(name));
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_the_database_of_the_session() {
        let (first, shop) = (Names::default(), Names { home: "shop".into() });
        let of_shop = qualified("shop", "t");
        assert_eq!((&*first.kept("t"), &*first.kept(&of_shop), first.seen("t")), ("t", &*of_shop, "t".to_owned()));
        assert_eq!((&*shop.kept("t"), &*shop.kept(&qualified(FIRST, "t"))), (&*of_shop, "t"));
        for kept in ["t", &of_shop, &qualified("other", "t")] {
            for names in [&first, &shop] {
                assert_eq!(names.kept(&names.seen(kept)), kept);
            }
        }
        assert_eq!((shop.own(&of_shop), shop.own("t"), shop.own(&qualified("shop", ""))), (Some("t"), None, None));
    }
}
