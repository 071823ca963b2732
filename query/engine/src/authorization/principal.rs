//! What decides a session's privileges besides its user name: the account that logged in, its active roles and its temporary tables.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use stoa_catalog::internal::Accounts;
use stoa_catalog::{Privilege, Scope, User};
use stoa_plan::names::TableName;

/// How a session came about.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Origin {
    #[default]
    Login,
    /// The accounts at login may have been outdated, so the session ends when the account turns out to have another password.
    ProvisionalLogin,
    /// It runs a statement for another coordinator, which has checked its temporary tables and its active roles.
    Forwarded,
    /// Its process can write to the data directory.
    Owner,
}

/// See the module. All stores of a session share it.
#[derive(Default)]
pub struct Principal {
    /// The account at login; `None` if there were no users.
    account: Option<User>,
    origin: Origin,
    /// The roles that SET ROLE chose, in lower case; `None`: the default roles.
    roles: Mutex<Option<BTreeSet<String>>>,
    /// Internal names of the session's temporary tables, by database.
    temporary: Mutex<BTreeMap<String, Vec<String>>>,
}

impl Principal {
    /// A client that was authenticated against these accounts.
    #[must_use]
    pub fn logged_in(accounts: &Accounts, user: &str) -> Principal {
        Principal { account: accounts.user(user).cloned(), ..Principal::default() }
    }

    /// Notes whether those accounts may have been outdated.
    #[must_use]
    pub fn provisional(self, is_provisional: bool) -> Principal {
        Principal { origin: if is_provisional { Origin::ProvisionalLogin } else { self.origin }, ..self }
    }

    /// The same with every role that the user could activate, for a session on another coordinator.
    #[must_use]
    pub fn with_all_roles(self, accounts: &Accounts, user: &str) -> Principal {
        self.set_roles(Some(accounts.details(user).roles.keys().cloned().collect()));
        self
    }

    /// Another coordinator that forwards a request.
    #[must_use]
    pub fn forwarded() -> Principal {
        Principal { origin: Origin::Forwarded, ..Principal::default() }
    }

    /// Whoever has opened a data directory.
    pub(crate) fn owner() -> Principal {
        Principal { origin: Origin::Owner, ..Principal::default() }
    }

    /// Whether it is [`Principal::forwarded`].
    pub fn is_forwarded(&self) -> bool {
        self.origin == Origin::Forwarded
    }

    pub(crate) fn is_owner(&self) -> bool {
        self.origin == Origin::Owner
    }

    /// Whether the account was dropped after the login, even if its name is in use again, or a provisional login has become invalid.
    pub(super) fn is_dropped(&self, accounts: &Accounts) -> bool {
        let Some(account) = &self.account else { return false };
        match accounts.user(&account.name) {
            // A snapshot from an older coordinator lacks `created`. Hashes are salted, so an equal one also identifies the account.
            Some(user) => {
                (self.origin == Origin::ProvisionalLogin || user.created != account.created)
                    && user.password_hash != account.password_hash
            }
            // The session that drops the last user stays usable.
            None => !(accounts.users.is_empty() && account.grants.allow(Privilege::Cluster, &Scope::Everywhere)),
        }
    }

    /// [`User::created`] of the account that has logged in, here or on the coordinator that forwards.
    pub(super) fn account(&self, accounts: &Accounts, user: &str) -> u64 {
        let account = if self.is_forwarded() { accounts.user(user) } else { self.account.as_ref() };
        account.map_or(0, |account| account.created)
    }

    pub(crate) fn set_roles(&self, roles: Option<BTreeSet<String>>) {
        *self.roles.lock() = roles;
    }

    /// The active ones among the roles that are granted to the user now, in lower case.
    pub(super) fn active_roles<'a>(&self, accounts: &'a Accounts, user: &str) -> Vec<&'a String> {
        let details = accounts.details(user);
        if details.roles.is_empty() {
            return vec![];
        }
        let chosen = self.roles.lock();
        let active = chosen.as_ref().unwrap_or(&details.default_roles);
        details.roles.keys().filter(|role| self.is_forwarded() || active.contains(*role)).collect()
    }

    /// Unqualified names are those of `database`.
    pub(crate) fn set_temporary_tables(&self, database: &str, tables: Vec<String>) {
        let mut all = BTreeMap::from([(database.to_owned(), vec![])]);
        for name in tables {
            let (database, table) = TableName::decode(&name).resolve(database);
            all.entry(database.to_owned()).or_default().push(table.to_owned());
        }
        self.temporary.lock().extend(all);
    }

    /// Whether the scope is a temporary table of the session, on which it has every privilege.
    pub(super) fn owns(&self, scope: &Scope) -> bool {
        let Scope::Table(database, table) = scope else { return false };
        let has_table = |tables: &Vec<String>| tables.iter().any(|own| own.to_lowercase() == *table);
        TableName::decode(table).is_temporary()
            && (self.is_forwarded() || self.temporary.lock().get(database).is_some_and(has_table))
    }
}
