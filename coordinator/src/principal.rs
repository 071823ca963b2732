//! What decides a session's privileges besides its user name: the account that logged in, and the temporary tables that it owns.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use stoa_catalog::{Catalog, Privilege, Scope, User};
use stoa_engine::is_temporary;

/// See the module. All stores of a session share it.
#[derive(Default)]
pub(crate) struct Principal {
    /// The account at login; `None` if the cluster secret authenticated the session.
    account: Option<User>,
    /// The catalog at login may have been outdated, so the session ends when the account turns out to have another password.
    is_provisional: bool,
    /// The session runs a statement for another coordinator, which has checked the ownership of its temporary tables.
    forwarded: bool,
    /// Internal names of the session's temporary tables, by database.
    temporary: Mutex<BTreeMap<String, Vec<String>>>,
}

impl Principal {
    /// A client that was authenticated against this catalog.
    pub fn logged_in(catalog: &Catalog, user: &str) -> Principal {
        Principal { account: catalog.user(user).cloned(), ..Principal::default() }
    }

    /// Notes whether that catalog may have been outdated.
    pub fn provisional(self, is_provisional: bool) -> Principal {
        Principal { is_provisional, ..self }
    }

    /// Another coordinator that forwards a statement to the leader.
    pub fn forwarded() -> Principal {
        Principal { forwarded: true, ..Principal::default() }
    }

    pub fn is_forwarded(&self) -> bool {
        self.forwarded
    }

    /// Whether the account was dropped after the login, even if its name is in use again, or a provisional login has become invalid.
    pub fn is_dropped(&self, catalog: &Catalog) -> bool {
        let Some(account) = &self.account else { return false };
        match catalog.user(&account.name) {
            // A snapshot from an older coordinator lacks `created`. Hashes are salted, so an equal one also identifies the account.
            Some(user) => (self.is_provisional || user.created != account.created) && user.password_hash != account.password_hash,
            // The session that drops the last user stays usable.
            None => !(catalog.users.is_empty() && account.grants.allow(Privilege::Cluster, &Scope::Everywhere)),
        }
    }

    pub fn set_temporary_tables(&self, database: &str, tables: Vec<String>) {
        self.temporary.lock().insert(database.to_owned(), tables);
    }

    /// Whether the scope is a temporary table of the session, on which it has every privilege.
    pub fn owns(&self, scope: &Scope) -> bool {
        let Scope::Table(database, table) = scope else { return false };
        let has_table = |tables: &Vec<String>| tables.iter().any(|own| own.to_lowercase() == *table);
        is_temporary(table) && (self.forwarded || self.temporary.lock().get(database).is_some_and(has_table))
    }
}
