//! Foreign keys in DDL. They are recorded and follow renames, but are not enforced, so none of them makes a statement fail.

use stoa_columnstore::{TableDef, TableState};
use stoa_plan::names::TableName;
use stoa_plan::types::declarations::{ForeignKey, Key, KeyKind};
use stoa_sql::Catalog;

use super::indexes;
use super::schema::SchemaTransaction;
use crate::Result;
use crate::names::kinds::is_listed;
use crate::names::same_name;
use crate::statements::{Queries, expressions};

/// How MySQL's generated names begin.
fn name_prefix(def: &TableDef) -> String {
    format!("{}_ibfk_", expressions::plain_name(def))
}

/// Adds a foreign key and, unless `index` is `None`, the index that MySQL would create for it. Returns a notice.
pub(crate) fn add(def: &mut TableDef, key: &ForeignKey, index: Option<&str>) -> String {
    let (existing, prefix) = (&def.declarations().foreign_keys, name_prefix(def));
    let last = existing.iter().filter_map(|key| key.name.strip_prefix(&prefix)?.parse::<u32>().ok()).max();
    let name = if key.name.is_empty() { format!("{prefix}{}", last.map_or(0, u64::from) + 1) } else { key.name.clone() };
    if existing.iter().any(|other| other.name.eq_ignore_ascii_case(&name)) {
        return format!("FOREIGN KEY '{name}' already exists, skipping");
    }
    if let Some(column) = key.columns.iter().find(|column| def.ordinal(column).is_none()) {
        return format!("FOREIGN KEY '{name}' was not kept: column '{column}' does not exist");
    }
    if let Some(index) = index.filter(|_| !def.declared_keys().iter().any(|other| other.starts_with(&key.columns))) {
        indexes::declare(def, &Key { implicit: true, ..Key::plain(index, KeyKind::Index, key.columns.clone()) });
    }
    def.declarations_mut().foreign_keys.push(ForeignKey { name: name.clone(), ..key.clone() });
    format!(
        "FOREIGN KEY '{name}' is not enforced: rows without a parent are accepted, and ON DELETE and ON UPDATE have no effect"
    )
}

/// Removes a foreign key, and returns whether it existed. Its index stays, as in MySQL.
pub(crate) fn remove(def: &mut TableDef, name: &str) -> bool {
    let keys = &mut def.declarations_mut().foreign_keys;
    keys.iter().position(|key| key.name.eq_ignore_ascii_case(name)).map(|at| keys.remove(at)).is_some()
}

/// The database and the unqualified name of a table.
fn place<'a>(queries: &'a Queries, def: &'a TableDef) -> (&'a str, &'a str) {
    TableName::decode(&def.name).resolve(queries.store().database_name())
}

/// The name that the session has for a table.
fn relative_name(queries: &Queries, database: &str, table: &str) -> String {
    TableName { database: (database != queries.store().database_name()).then_some(database), table }.encode()
}

/// Makes references within the database relative and fills in omitted parent columns. Returns a notice for each key that it removes.
pub(super) fn resolve(queries: &Queries, def: &mut TableDef) -> Vec<String> {
    let (mut keys, mut notices) = (def.declarations().foreign_keys.clone(), vec![]);
    let (home, own) = place(queries, def);
    keys.retain_mut(|key| {
        key.database.take_if(|database| same_name(database, home) || queries.view().is_default_schema(database));
        if key.parent_columns.is_empty() {
            let name = relative_name(queries, key.database.as_deref().unwrap_or(home), &key.parent);
            let is_readable = queries.store().deployment().check_read(&name).is_ok();
            let stored = queries.store().table(&name).filter(|_| is_readable);
            let parent = if key.database.is_none() && same_name(&key.parent, own) { Some(&*def) } else { stored.as_deref() };
            let primary = parent.and_then(|parent| parent.declared_keys().into_iter().find(Key::is_primary));
            key.parent_columns = primary.map(|key| key.columns()).unwrap_or_default();
        }
        let fits = !key.columns.is_empty() && key.columns.len() == key.parent_columns.len();
        if !fits {
            notices
                .push(format!("FOREIGN KEY '{}' was not kept: it must name one parent column for each of its columns", key.name));
        }
        fits
    });
    def.declarations_mut().foreign_keys = keys;
    notices
}

/// The renames of one statement, which foreign keys follow in the same commit.
pub(crate) struct Renames<'a> {
    pub queries: &'a Queries,
    /// Each table with its new name.
    pub tables: Vec<(&'a TableDef, &'a str)>,
    /// Old and new column names, if there is one table.
    pub columns: Vec<(String, String)>,
}

impl Renames<'_> {
    /// Updates the foreign keys in the new definition of a table.
    pub fn apply(&self, old: &TableDef, new: &mut TableDef) {
        let queries = self.queries;
        let (home, new_home) = (place(queries, old).0, place(queries, new).0.to_owned());
        let (prefix, new_prefix) = (name_prefix(old), name_prefix(new));
        for key in &mut new.declarations_mut().foreign_keys {
            let mut database = key.database.take().unwrap_or_else(|| home.to_owned());
            if let Some(name) = self.new_name(&database, &key.parent).map(TableName::decode) {
                name.database.unwrap_or(queries.store().database_name()).clone_into(&mut database);
                name.table.clone_into(&mut key.parent);
                for column in &mut key.parent_columns {
                    if let Some((_, to)) = self.columns.iter().find(|(from, _)| from.eq_ignore_ascii_case(column)) {
                        column.clone_from(to);
                    }
                }
            }
            key.database = (database != new_home).then_some(database);
            if let Some(number) = key.name.strip_prefix(&prefix) {
                key.name = format!("{new_prefix}{number}");
            }
        }
    }

    fn new_name(&self, database: &str, table: &str) -> Option<&str> {
        let is_it = |(home, name): (&str, &str)| same_name(home, database) && same_name(name, table);
        self.tables.iter().find(|(old, _)| is_it(place(self.queries, old))).map(|(_, name)| *name)
    }

    /// Updates all other tables, including those that the user cannot see.
    pub fn apply_to_children(&self, transaction: &mut SchemaTransaction<'_>) -> Result<()> {
        if self.columns.is_empty() && self.tables.iter().all(|(old, name)| old.name == *name) {
            return Ok(());
        }
        let store = self.queries.store().separate()?.unwrap_or_else(|| self.queries.cx().store.clone());
        for database in store.databases() {
            let home = store.in_database(&database)?;
            let follows = |key: &ForeignKey| self.new_name(key.database.as_deref().unwrap_or(&database), &key.parent).is_some();
            for child in home.tables().iter().filter(|child| child.declarations().foreign_keys.iter().any(follows)) {
                if is_listed(&*home, &child.name) && self.new_name(&database, &child.name).is_none() {
                    self.apply_to_child(&relative_name(self.queries, &database, &child.name), transaction)?;
                }
            }
        }
        Ok(())
    }

    fn apply_to_child(&self, name: &str, transaction: &mut SchemaTransaction<'_>) -> Result<()> {
        let Some(old) = self.queries.store().table(name) else { return Ok(()) };
        let mut new = TableDef::clone(&old);
        self.apply(&old, &mut new);
        if new != *old {
            // The commit checks the version, but would release the lock of another statement.
            if old.state() != TableState::Live {
                return Err(stoa_columnstore::Error::Altered(name.to_owned()).into());
            }
            transaction.alter(&old, new.keeping_revision_of(&old));
        }
        Ok(())
    }
}
