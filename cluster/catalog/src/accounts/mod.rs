//! Users, roles and their privileges: the rules that a cluster and a data directory share.
//!
//! [`User`] holds what the first release knew, and [`Details`] the rest. Users and roles are *grantees*, and share one namespace without
//! regard to case. Roles form no cycle. While there are users, one that is not locked has CLUSTER itself.

mod change;
mod objects;
mod rights;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use stoa_admin::ResourcePools;

pub use change::AccountChange;
pub use objects::{ObjectChange, Objects, followed_column};
pub use rights::{Permit, Right};

use crate::users::{is_live, key};
use crate::{Privilege, Scope, User};

/// What [`User`] has no field for, or a role.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Details {
    /// The name as written, if the grantee is a role.
    pub role: Option<String>,
    /// The privileges that [`User::grants`] cannot hold; for a role, all of them.
    pub permits: BTreeSet<Permit>,
    /// The granted roles in lower case, and whether each has the admin option.
    pub roles: BTreeMap<String, bool>,
    /// Those of them that are active without SET ROLE.
    pub default_roles: BTreeSet<String>,
    /// Whether logins are refused.
    pub is_locked: bool,
    /// The limit on simultaneous connections; 0: none.
    pub max_connections: u32,
    /// The hash that RETAIN CURRENT PASSWORD kept.
    pub old_password_hash: Option<String>,
}

impl fmt::Debug for Details {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Details").field("permits", &self.permits).field("roles", &self.roles).finish_non_exhaustive()
    }
}

static NO_DETAILS: Details = Details {
    role: None,
    permits: BTreeSet::new(),
    roles: BTreeMap::new(),
    default_roles: BTreeSet::new(),
    is_locked: false,
    max_connections: 0,
    old_password_hash: None,
};

/// By the name of the grantee in lower case.
pub type AccountDetails = BTreeMap<String, Details>;

/// All users and roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accounts {
    /// By name in lower case. The hash is empty if no password is stored: only `root` of a data directory can log in then.
    pub users: BTreeMap<String, User>,
    /// The roles, and the users that have details.
    pub details: AccountDetails,
}

/// The accounts and resource pools of a server or a cluster, for another one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountExport {
    /// With their password hashes and grants.
    pub accounts: Accounts,
    /// With their assignments.
    pub pools: ResourcePools,
}

impl Accounts {
    /// A user, by its name in any case.
    #[must_use]
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(&key(name))
    }

    /// The details of a grantee; empty if it has none.
    #[must_use]
    pub fn details(&self, grantee: &str) -> &Details {
        if self.details.is_empty() { &NO_DETAILS } else { self.details.get(&key(grantee)).unwrap_or(&NO_DETAILS) }
    }

    /// The name of a user or role as written; `None` if there is none.
    #[must_use]
    pub fn name(&self, grantee: &str) -> Option<&str> {
        self.user(grantee).map(|user| user.name.as_str()).or(self.details(grantee).role.as_deref())
    }

    /// The users and then the roles, as written.
    pub fn grantees(&self) -> impl Iterator<Item = &str> {
        let roles = self.details.values().filter_map(|details| details.role.as_deref());
        self.users.values().map(|user| user.name.as_str()).chain(roles)
    }

    /// These roles, in lower case, and all that they contain.
    pub fn with_nested<'a>(&'a self, roles: impl IntoIterator<Item = &'a String>) -> BTreeSet<&'a str> {
        let (mut found, mut waiting) = (BTreeSet::new(), Vec::from_iter(roles));
        while let Some(role) = waiting.pop() {
            if found.insert(role.as_str()) {
                waiting.extend(self.details(role).roles.keys());
            }
        }
        found
    }

    /// The privileges of [`Details::permits`] on exactly this scope, which is in lower case.
    fn permits_on<'a>(&'a self, grantee: &str, scope: &'a Scope) -> impl Iterator<Item = &'a Permit> {
        self.details(grantee).permits.range(Permit::first_on(scope)..).take_while(move |permit| permit.scope == *scope)
    }

    /// Whether the grantee itself has a privilege on all of a scope.
    #[must_use]
    pub fn holds(&self, grantee: &str, right: Right, scope: &Scope) -> bool {
        if matches!(right, Right::Basic(basic) if self.user(grantee).is_some_and(|user| user.grants.allow(basic, scope))) {
            return true;
        }
        let has = |scope: &Scope| self.permits_on(grantee, scope).any(|permit| permit.right == right && permit.column.is_none());
        !self.details(grantee).permits.is_empty() && enclosing(scope).iter().any(has)
    }

    /// The columns of a table, in lower case, on which the grantee itself has a column privilege; `None`: any privilege.
    #[must_use]
    pub fn columns(&self, grantee: &str, privilege: Option<Privilege>, table: &Scope) -> Vec<String> {
        let table = folded(table);
        let fits = |permit: &&Permit| privilege.is_none_or(|privilege| permit.right == Right::Basic(privilege));
        self.permits_on(grantee, &table).filter(fits).filter_map(|permit| permit.column.clone()).collect()
    }

    /// Whether the grantee itself has a privilege on a scope, on one that contains it or on something in it.
    #[must_use]
    pub fn touches(&self, grantee: &str, scope: &Scope) -> bool {
        let reveals = |permit: &Permit| !matches!(permit.right, Right::Process | Right::GrantOption);
        let has_table = |database: &str| {
            let later = self.details(grantee).permits.range(Permit::first_on(&Scope::Table(key(database), String::new()))..);
            let mut own = later.take_while(|permit| matches!(&permit.scope, Scope::Table(of, _) if *of == key(database)));
            own.any(|permit| reveals(permit) && permit.is_live())
        };
        self.user(grantee).is_some_and(|user| user.grants.touch(scope))
            || enclosing(scope).iter().any(|scope| self.permits_on(grantee, scope).any(reveals))
            || matches!(scope, Scope::Database(database) if has_table(database))
    }

    /// Everything that was granted to the grantee itself, also on objects in the recycle bin.
    #[must_use]
    pub fn permits(&self, grantee: &str) -> BTreeSet<Permit> {
        let mut all = self.details(grantee).permits.clone();
        for (scope, privileges) in self.user(grantee).iter().flat_map(|user| user.grants.stored()) {
            all.extend(privileges.iter().map(|privilege| Permit::new(Right::Basic(*privilege), scope.clone())));
        }
        all
    }
}

/// A scope as it is stored.
fn folded(scope: &Scope) -> Scope {
    match scope {
        Scope::Everywhere => Scope::Everywhere,
        Scope::Database(database) => Scope::Database(key(database)),
        Scope::Table(database, table) => Scope::Table(key(database), key(table)),
    }
}

/// A scope and those that contain it, as they are stored.
fn enclosing(scope: &Scope) -> Vec<Scope> {
    match scope {
        Scope::Everywhere => vec![Scope::Everywhere],
        Scope::Database(_) => vec![Scope::Everywhere, folded(scope)],
        Scope::Table(database, _) => vec![Scope::Everywhere, Scope::Database(key(database)), folded(scope)],
    }
}

fn is_live_scope(scope: &Scope) -> bool {
    match scope {
        Scope::Everywhere => true,
        Scope::Database(database) => is_live(database),
        Scope::Table(database, table) => is_live(database) && is_live(table),
    }
}
