//! The objects that privileges are granted on. Grants follow an object that is renamed, also into the recycle bin, and end with it.

use std::sync::Arc;

use stoa_columnstore::TableDef;
use stoa_columnstore::internal::lasting_identity;
use stoa_schema::names::LocalName;

use super::{AccountDetails, Accounts, Permit};
use crate::users::key;
use crate::{Catalog, Command, Scope};

/// The databases, tables and views of a cluster or a data directory. Names are found without regard to case.
pub trait Objects: Send + Sync {
    /// Whether a database outside the recycle bin has this name.
    fn has_database(&self, name: &str) -> bool;

    /// A table or sequence.
    fn table_in(&self, database: &str, name: &str) -> Option<Arc<TableDef>>;

    /// Whether a view or function has this key.
    fn has_view_in(&self, database: &str, name: &str) -> bool;

    /// Whether the tables of a database are those of an external catalog, and so unknown here.
    fn is_external(&self, database: &str) -> bool {
        self.has_view_in(database, &LocalName::Catalog.encode())
    }

    /// All tables, also those in the recycle bin.
    fn all_tables(&self) -> Vec<Arc<TableDef>>;

    /// Whether `root` can log in without a stored password.
    fn has_server_password(&self) -> bool {
        false
    }
}

impl Objects for Catalog {
    fn has_database(&self, name: &str) -> bool {
        self.resolve(name).is_ok()
    }

    fn table_in(&self, database: &str, name: &str) -> Option<Arc<TableDef>> {
        Some(self.resolve(database).ok()?.tables.get(&key(name))?.table().clone())
    }

    fn has_view_in(&self, database: &str, name: &str) -> bool {
        self.resolve(database).is_ok_and(|database| database.views.contains_key(&key(name)))
    }

    fn all_tables(&self) -> Vec<Arc<TableDef>> {
        self.databases.values().flat_map(|database| database.tables.values()).map(|table| table.table().clone()).collect()
    }
}

/// What has happened to an object. Names are in lower case.
#[derive(Clone, Debug)]
pub enum ObjectChange<'a> {
    /// A database was renamed, or deleted.
    Database {
        /// Its name.
        from: String,
        /// Its new name.
        to: Option<String>,
    },
    /// A table or view was renamed, or deleted.
    Relation {
        /// Its database and name.
        from: (String, String),
        /// The new ones.
        to: Option<(String, String)>,
    },
    /// A table was altered or replaced.
    Columns {
        /// Its database and name.
        table: (String, String),
        /// Its former definition.
        old: &'a TableDef,
        /// Its new definition.
        new: &'a TableDef,
    },
}

/// The column of `new`, in lower case, that takes over the privileges of a column of `old`. Definitions do not record renames, so a column
/// counts as renamed if the table was altered `in_place` and a new name stands at its position. ALTER TABLE refuses what this would misread.
#[must_use]
pub fn followed_column(old: &TableDef, new: &TableDef, in_place: bool, column: &str) -> Option<String> {
    let position = |def: &TableDef, name: &str| def.columns.iter().position(|own| key(&own.name) == name);
    if position(new, column).is_some() {
        return Some(column.to_owned());
    }
    let successor = key(&new.columns.get(position(old, column)?)?.name);
    (in_place && old.columns.len() == new.columns.len() && position(old, &successor).is_none()).then_some(successor)
}

impl<'a> ObjectChange<'a> {
    /// What a command other than a batch does, in order.
    pub(crate) fn of_command(before: &'a Catalog, command: &'a Command) -> Vec<ObjectChange<'a>> {
        let name = |database: &str, table: &str| (key(before.sql_name(database)), key(table));
        let columns = |database: &str, table: &str, new: &'a TableDef| {
            let old = before.database(&before.current_name(database)).ok()?.tables.get(&key(table))?.table();
            Some(ObjectChange::Columns { table: name(database, table), old, new })
        };
        match command {
            Command::DropDatabase(stored) => vec![ObjectChange::Database { from: key(before.sql_name(stored)), to: None }],
            Command::RenameDatabase { from, to } => vec![ObjectChange::Database { from: key(from), to: Some(key(to)) }],
            Command::DropTable { database, table } | Command::DropView { database, name: table } => {
                vec![ObjectChange::Relation { from: name(database, table), to: None }]
            }
            Command::AlterTable { database, definition, .. } => {
                Vec::from_iter(columns(database, &definition.table().name, definition.table()))
            }
            Command::RenameTable { database, from, definition, .. } => {
                let to = Some(name(database, &definition.table().name));
                let rename = ObjectChange::Relation { from: name(database, from), to };
                columns(database, from, definition.table()).into_iter().chain([rename]).collect()
            }
            _ => vec![],
        }
    }

    fn affects(&self, permit: &Permit) -> bool {
        match (self, &permit.scope) {
            (ObjectChange::Database { from, .. }, Scope::Database(database) | Scope::Table(database, _)) => from == database,
            (ObjectChange::Relation { from, .. }, Scope::Table(database, name)) => from.0 == *database && from.1 == *name,
            (ObjectChange::Columns { table, .. }, Scope::Table(database, name)) => {
                permit.column.is_some() && table.0 == *database && table.1 == *name
            }
            _ => false,
        }
    }

    /// What becomes of a privilege that it affects.
    fn moved(&self, permit: Permit) -> Option<Permit> {
        let scope = match (self, &permit.scope) {
            (ObjectChange::Database { to, .. }, Scope::Table(_, table)) => Scope::Table(to.clone()?, table.clone()),
            (ObjectChange::Database { to, .. }, _) => Scope::Database(to.clone()?),
            (ObjectChange::Relation { to, .. }, _) => to.clone().map(|(database, table)| Scope::Table(database, table))?,
            (ObjectChange::Columns { old, new, .. }, _) => {
                let column = followed_column(old, new, new.identity() == lasting_identity(old), permit.column.as_ref()?)?;
                return Some(Permit { column: Some(column), ..permit });
            }
        };
        Some(Permit { scope, ..permit })
    }

    /// Applies it to the privileges that are not in [`crate::User::grants`].
    pub(crate) fn apply_to(&self, details: &mut AccountDetails) {
        for details in details.values_mut() {
            let affected: Vec<Permit> = details.permits.extract_if(.., |permit| self.affects(permit)).collect();
            details.permits.extend(affected.into_iter().filter_map(|permit| self.moved(permit)));
        }
    }
}

impl Accounts {
    /// Moves or removes the privileges on an object.
    pub fn follow(&mut self, change: &ObjectChange<'_>) {
        self.users.values_mut().for_each(|user| user.grants.follow(change));
        change.apply_to(&mut self.details);
    }
}
