//! Users and what they may do.
//!
//! As long as there are no users, clients need no login. The first user may do everything, and one user always may administer the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use stoa_columnstore::DroppedName;

use crate::accounts::{AccountChange, AccountDetails, Accounts, ObjectChange};
use crate::{Applied, Catalog};

/// A name as it is compared.
pub(crate) fn key(name: &str) -> String {
    name.to_lowercase()
}

/// One thing that a user may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Privilege {
    /// Read rows.
    Select,
    /// Add rows.
    Insert,
    /// Change rows.
    Update,
    /// Delete rows.
    Delete,
    /// Make databases, tables and views.
    Create,
    /// Drop databases, tables and views, or all rows of a table.
    Drop,
    /// Change the definitions of tables, and how they are stored.
    Alter,
    /// Administer the cluster: nodes, users, rebalance. Everywhere or not at all.
    Cluster,
    /// Read and write files of the coordinators. Everywhere or not at all.
    File,
}

impl Privilege {
    /// Every privilege.
    pub const ALL: [Privilege; 9] = [
        Privilege::Select,
        Privilege::Insert,
        Privilege::Update,
        Privilege::Delete,
        Privilege::Create,
        Privilege::Drop,
        Privilege::Alter,
        Privilege::Cluster,
        Privilege::File,
    ];

    /// The privilege that SQL calls so.
    #[must_use]
    pub fn parse(name: &str) -> Option<Privilege> {
        Privilege::ALL.into_iter().find(|privilege| privilege.to_string().eq_ignore_ascii_case(name))
    }

    /// What ALL means: everything that can be granted on this scope.
    #[must_use]
    pub fn all_on(scope: &Scope) -> BTreeSet<Privilege> {
        let fits = |privilege: &Privilege| *scope == Scope::Everywhere || !privilege.is_global();
        Privilege::ALL.into_iter().filter(fits).collect()
    }
}

impl Privilege {
    /// Whether it is not about databases and tables.
    fn is_global(self) -> bool {
        matches!(self, Privilege::Cluster | Privilege::File)
    }
}

impl fmt::Display for Privilege {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Privilege::Select => "SELECT",
            Privilege::Insert => "INSERT",
            Privilege::Update => "UPDATE",
            Privilege::Delete => "DELETE",
            Privilege::Create => "CREATE",
            Privilege::Drop => "DROP",
            Privilege::Alter => "ALTER",
            Privilege::Cluster => "CLUSTER",
            Privilege::File => "FILE",
        })
    }
}

/// What a privilege is granted on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Scope {
    /// `*.*`
    Everywhere,
    /// `database.*`
    Database(String),
    /// `database.table`; a view counts as a table.
    Table(String, String),
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scope::Everywhere => f.write_str("*.*"),
            Scope::Database(database) => write!(f, "{database}.*"),
            Scope::Table(database, table) => write!(f, "{database}.{table}"),
        }
    }
}

/// What was granted to a user, by scope.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grants {
    /// On `*.*`.
    pub everywhere: BTreeSet<Privilege>,
    /// On `database.*`, by the database's name in lower case.
    pub databases: BTreeMap<String, BTreeSet<Privilege>>,
    /// On `database.table`, by both names in lower case.
    pub tables: BTreeMap<String, BTreeMap<String, BTreeSet<Privilege>>>,
}

impl Grants {
    /// The privileges granted on exactly this scope, to change them.
    pub(crate) fn on(&mut self, scope: &Scope) -> &mut BTreeSet<Privilege> {
        match scope {
            Scope::Everywhere => &mut self.everywhere,
            Scope::Database(database) => self.databases.entry(key(database)).or_default(),
            Scope::Table(database, table) => self.tables.entry(key(database)).or_default().entry(key(table)).or_default(),
        }
    }

    /// Forgets scopes on which nothing is granted.
    pub(crate) fn tidy(&mut self) {
        self.databases.retain(|_, privileges| !privileges.is_empty());
        self.tables.values_mut().for_each(|tables| tables.retain(|_, privileges| !privileges.is_empty()));
        self.tables.retain(|_, tables| !tables.is_empty());
    }

    /// Whether a privilege on this scope follows from what was granted on it or on one that contains it.
    #[must_use]
    pub fn allow(&self, privilege: Privilege, scope: &Scope) -> bool {
        let database = |name: &str| self.databases.get(&key(name)).is_some_and(|set| set.contains(&privilege));
        let table = |database: &str, table: &str| {
            self.tables.get(&key(database)).and_then(|tables| tables.get(&key(table))).is_some_and(|set| set.contains(&privilege))
        };
        self.everywhere.contains(&privilege)
            || match scope {
                Scope::Everywhere => false,
                Scope::Database(name) => database(name),
                Scope::Table(name, of) => database(name) || table(name, of),
            }
    }

    /// Whether anything is granted on this scope, on one that contains it or on something in it.
    #[must_use]
    pub fn touch(&self, scope: &Scope) -> bool {
        let database = |name: &str| self.databases.contains_key(&key(name));
        let tables = |name: &str| self.tables.get(&key(name));
        !self.everywhere.is_empty()
            || match scope {
                Scope::Everywhere => !self.databases.is_empty() || !self.tables.is_empty(),
                Scope::Database(name) => database(name) || tables(name).is_some_and(|of| of.keys().any(|table| is_live(table))),
                Scope::Table(name, table) => database(name) || tables(name).is_some_and(|of| of.contains_key(&key(table))),
            }
    }

    /// Everything granted outside the recycle bin, as (scope, privileges).
    #[must_use]
    pub fn list(&self) -> Vec<(Scope, BTreeSet<Privilege>)> {
        let mut all = self.stored();
        all.retain(|(scope, _)| match scope {
            Scope::Everywhere => true,
            Scope::Database(database) => is_live(database),
            Scope::Table(database, table) => is_live(database) && is_live(table),
        });
        all.retain(|(_, privileges)| !privileges.is_empty());
        all
    }

    /// The same, including the recycle bin.
    pub(crate) fn stored(&self) -> Vec<(Scope, BTreeSet<Privilege>)> {
        let mut all = vec![(Scope::Everywhere, self.everywhere.clone())];
        all.extend(self.databases.iter().map(|(name, set)| (Scope::Database(name.clone()), set.clone())));
        for (database, tables) in &self.tables {
            all.extend(tables.iter().map(|(table, set)| (Scope::Table(database.clone(), table.clone()), set.clone())));
        }
        all
    }

    /// Moves or removes the privileges on an object.
    pub(crate) fn follow(&mut self, change: &ObjectChange<'_>) {
        match change {
            ObjectChange::Database { from, to } => {
                let (on_database, on_tables) = (self.databases.remove(from), self.tables.remove(from));
                self.databases.extend(to.clone().zip(on_database));
                self.tables.extend(to.clone().zip(on_tables));
            }
            ObjectChange::Relation { from: (database, table), to } => {
                let Some(granted) = self.tables.get_mut(database).and_then(|tables| tables.remove(table)) else { return };
                if let Some((database, table)) = to.clone() {
                    self.tables.entry(database).or_default().insert(table, granted);
                }
                self.tidy();
            }
            ObjectChange::Columns { .. } => {}
        }
    }
}

pub(crate) fn is_live(name: &str) -> bool {
    DroppedName::decode(name).is_none()
}

/// A user.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Its name, as written.
    pub name: String,
    /// The hash of its password, which the catalog does not interpret.
    pub password_hash: String,
    /// What it may do.
    pub grants: Grants,
    /// The catalog version at its creation, which distinguishes it from earlier users of the same name; 0 if unknown.
    #[serde(default)]
    pub created: u64,
}

impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("User").field("name", &self.name).field("grants", &self.grants).finish_non_exhaustive()
    }
}

impl Catalog {
    /// A user, by its name without regard to case.
    #[must_use]
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(&key(name))
    }

    /// Whether a user may do something. A user that is not in the catalog may do nothing.
    #[must_use]
    pub fn allows(&self, user: &str, privilege: Privilege, scope: &Scope) -> bool {
        self.user(user).is_some_and(|user| user.grants.allow(privilege, scope))
    }

    /// Changes the users, and the details that the supplement has for them. All or nothing.
    pub(crate) fn change_accounts(&mut self, details: &mut AccountDetails, changes: &[AccountChange]) -> Applied {
        let accounts = Accounts { users: self.users.clone(), details: details.clone() };
        let (accounts, pools) = accounts.changed(self.resource_pools.clone(), changes, self, self.version + 1)?;
        (self.users, *details, self.resource_pools) = (accounts.users, accounts.details, pools);
        Ok(())
    }

    fn follow(&mut self, change: &ObjectChange<'_>) {
        self.users.values_mut().for_each(|user| user.grants.follow(change));
    }

    /// Grants on a database, or on one table or view of it, go with it: what comes under that name later does not inherit them.
    pub(super) fn forget_grants(&mut self, database: &str, table: Option<&str>) {
        let database = key(self.sql_name(database));
        self.follow(&match table {
            Some(table) => ObjectChange::Relation { from: (database, key(table)), to: None },
            None => ObjectChange::Database { from: database, to: None },
        });
    }

    /// Grants on a table stay with it when it gets another name.
    pub(super) fn rename_in_grants(&mut self, database: &str, from: &str, to: &str) {
        let database = key(self.sql_name(database));
        self.follow(&ObjectChange::Relation { from: (database.clone(), key(from)), to: Some((database, key(to))) });
    }

    pub(super) fn rename_database_in_grants(&mut self, from: &str, to: &str) {
        self.follow(&ObjectChange::Database { from: key(from), to: Some(key(to)) });
    }
}
