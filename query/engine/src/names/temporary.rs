//! Temporary tables of a session: tables of the store under names that no statement can write, found by the session under its own names.
//! Its temporary views are texts that only it has.
//!
//! The internal name of a table has its owner, so that a cluster can drop the tables that a session has left behind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use stoa_columnstore::internal::advance;
use stoa_plan::names::internal::TemporaryOwner;
use stoa_plan::names::{LocalName, TableName, qualified};

use crate::{Error, Store};

/// Texts by database, and name in lower case.
type ByName = BTreeMap<(String, String), String>;

/// The [`Temporary::id`] of each session of this process that may have tables.
static OWNERS: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());

/// Drops a table that no session can name any more.
pub(crate) type Discard = fn(&dyn Store, String);

/// The temporary tables and views of a session; they are dropped with it.
pub(crate) struct Temporary {
    store: Arc<dyn Store>,
    /// Differs between sessions.
    pub id: u64,
    /// The names that the store knows.
    tables: Mutex<ByName>,
    /// The texts of views.
    views: Mutex<ByName>,
    pub discard: Discard,
}

/// Whether a table is a temporary one of some session.
#[must_use]
pub fn is_temporary(name: &str) -> bool {
    TableName::decode(name).is_temporary()
}

/// A name that no other table has, in this process or another one.
pub(crate) fn hidden(name: &str) -> String {
    tagged(name, &format!("{}{:x}", std::process::id(), unique_number()))
}

fn tagged(name: &str, tag: &str) -> String {
    let name = TableName::decode(name);
    name.sibling(&LocalName::Temporary { name: name.table, tag }.encode())
}

/// Whether an owner is a session of this process that has not ended.
#[must_use]
pub fn is_running(owner: TemporaryOwner) -> bool {
    OWNERS.lock().contains(&owner.session)
}

/// The time in nanoseconds, and never the same twice.
pub(crate) fn unique_number() -> u64 {
    static LAST: AtomicU64 = AtomicU64::new(0);
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_nanos() as u64;
    advance(&LAST, now)
}

impl Temporary {
    pub fn new(store: &Arc<dyn Store>, discard: Discard) -> Temporary {
        Temporary { store: store.clone(), id: unique_number(), tables: Mutex::default(), views: Mutex::default(), discard }
    }

    /// Whether the session has some.
    pub fn is_used(&self) -> bool {
        !self.tables.lock().is_empty() || !self.views.lock().is_empty()
    }

    /// The name by which the store of a database knows a table.
    pub fn name(&self, database: &str, name: &str) -> Option<String> {
        let tables = self.tables.lock();
        if tables.is_empty() {
            return None;
        }
        match TableName::decode(name) {
            TableName { database: Some(other), table: name } if other != database => {
                find(&tables, other, name).map(|hidden| qualified(other, &hidden))
            }
            TableName { table: name, .. } => find(&tables, database, name),
        }
    }

    /// An internal name for a new table of the session.
    pub fn new_name(&self, name: &str) -> String {
        OWNERS.lock().insert(self.id);
        tagged(name, &TemporaryOwner { node: self.store.deployment().node(), session: self.id }.tag(unique_number()))
    }

    /// Records the internal name of a table; `None` removes it.
    pub fn set_table(&self, database: &str, name: &str, hidden: Option<&str>) {
        let name = TableName::decode(name);
        let key = key(name.database_or(database), name.table);
        match hidden {
            Some(hidden) => self.tables.lock().insert(key, TableName::decode(hidden).table.to_owned()),
            None => self.tables.lock().remove(&key),
        };
    }

    pub fn add_view(&self, database: &str, name: &str, text: String) {
        self.views.lock().insert(key(database, name), text);
    }

    pub fn remove_view(&self, database: &str, name: &str) {
        self.views.lock().remove(&key(database, name));
    }

    /// The text of a view.
    pub fn view(&self, database: &str, name: &str) -> Option<String> {
        find(&self.views.lock(), database, name)
    }

    /// Names of the session on a database, and of its store.
    pub fn names(&self, database: &str) -> Vec<(String, String)> {
        all_of(&self.tables.lock(), database)
    }

    /// The names by which the store of a database knows the tables of all databases.
    pub fn internal_names(&self, database: &str) -> Vec<String> {
        self.tables
            .lock()
            .iter()
            .map(|((of, _), hidden)| if of == database { hidden.clone() } else { qualified(of, hidden) })
            .collect()
    }

    /// Names of the views on a database.
    pub fn view_names(&self, database: &str) -> impl Iterator<Item = String> {
        all_of(&self.views.lock(), database).into_iter().map(|(name, _)| name)
    }
}

fn key(database: &str, name: &str) -> (String, String) {
    (database.to_owned(), name.to_lowercase())
}

fn find(all: &ByName, database: &str, name: &str) -> Option<String> {
    if all.is_empty() { None } else { all.get(&key(database, name)).cloned() }
}

fn all_of(all: &ByName, database: &str) -> Vec<(String, String)> {
    all.iter().filter(|((of, _), _)| of == database).map(|((_, name), text)| (name.clone(), text.clone())).collect()
}

impl Drop for Temporary {
    fn drop(&mut self) {
        let tables = std::mem::take(self.tables.get_mut());
        if tables.is_empty() {
            OWNERS.lock().remove(&self.id);
            return;
        }
        let (store, discard, id) = (self.store.clone(), self.discard, self.id);
        let drop_all = move || {
            for ((database, _), hidden) in tables {
                discard(&*store, if database == store.database_name() { hidden } else { qualified(&database, &hidden) });
            }
            OWNERS.lock().remove(&id);
        };
        if !self.store.deployment().has_leaves() {
            return drop_all();
        }
        // A session ends on a thread that must not wait for other nodes.
        if std::thread::Builder::new().name("stoa-temporary".to_owned()).spawn(drop_all).is_err() {
            OWNERS.lock().remove(&id);
        }
    }
}

pub(crate) fn no_table(name: &str) -> Error {
    Error::Invalid(format!("'{name}' names a temporary view, not a table"))
}
