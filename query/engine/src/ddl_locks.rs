//! Serializes DDL by table name, and makes writers wait for a table that DDL has locked.
//!
//! One process has the locks of a store, on a cluster the leader. So a staged or locked table whose name no statement holds there was
//! abandoned.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_columnstore::{SchemaChange, TableDef, TableState};
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;

use crate::{Result, Store, existing, wait};

/// A writer looks at the catalog again after a tenth of the time that it has waited for a locked table, within these bounds.
const SHORTEST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);

/// Database and table, in lower case.
type Key = (String, String);

/// The table names that running DDL statements hold.
#[derive(Default)]
pub struct DdlLocks {
    held: Mutex<BTreeSet<Key>>,
    /// The statements that wait for names. They register while they have locked `held`.
    waiters: Mutex<Vec<Waker>>,
}

impl DdlLocks {
    /// Waits for all names at once, so that statements cannot deadlock. Unqualified names are those of `database`.
    ///
    /// # Errors
    /// If the wait is cancelled.
    #[doc(hidden)]
    pub fn acquire(&self, database: &str, names: &[String], cancel: &CancelToken) -> Result<()> {
        let keys: Vec<Key> = names.iter().map(|name| key(database, name)).collect();
        cancel.wait(Duration::MAX, |waker| {
            let mut held = self.held.lock();
            if keys.iter().any(|key| held.contains(key)) {
                self.waiters.lock().push(waker.clone());
                return Poll::Pending;
            }
            held.extend(keys.iter().cloned());
            Poll::Ready(())
        })?;
        Ok(())
    }

    /// Releases names that the caller holds.
    #[doc(hidden)]
    pub fn release(&self, database: &str, names: &[String]) {
        let keys: Vec<Key> = names.iter().map(|name| key(database, name)).collect();
        self.held.lock().retain(|key| !keys.contains(key));
        self.waiters.lock().drain(..).for_each(Waker::wake);
    }
}

/// Holds table names until it is dropped.
pub(crate) struct DdlGuard<'s> {
    store: &'s dyn Store,
    names: Vec<String>,
}

impl<'s> DdlGuard<'s> {
    pub fn acquire(store: &'s dyn Store, names: &[&str], cancel: &CancelToken) -> Result<DdlGuard<'s>> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        store.lock_names(&names, cancel)?;
        Ok(DdlGuard { store, names })
    }

    /// Only for the process that has the locks.
    fn try_acquire(store: &'s dyn Store, name: &str) -> Option<DdlGuard<'s>> {
        let is_free = store.ddl_locks().held.lock().insert(key(store.database_name(), name));
        is_free.then(|| DdlGuard { store, names: vec![name.to_owned()] })
    }
}

impl Drop for DdlGuard<'_> {
    fn drop(&mut self) {
        self.store.unlock_names(&self.names);
    }
}

fn key(home: &str, name: &str) -> Key {
    let name = TableName::decode(name);
    (name.database_or(home).to_owned(), name.folded())
}

/// Drops a table if it is staged, and unlocks it if it is locked. The caller holds its name.
pub(crate) fn roll_back(store: &dyn Store, name: &str) -> Result<()> {
    let Some(def) = store.table(name) else { return Ok(()) };
    let table = def.table_version();
    match def.state() {
        TableState::Live => Ok(()),
        TableState::Staged => store.commit_schema(vec![SchemaChange::Drop(table)]),
        TableState::Locked | TableState::Renaming => {
            store.commit_schema(vec![SchemaChange::Alter { table, def: TableDef::clone(&def).with_state(TableState::Live) }])
        }
    }
}

fn roll_back_if_abandoned(store: &dyn Store, name: &str) -> Result<()> {
    DdlGuard::try_acquire(store, name).map_or(Ok(()), |_guard| roll_back(store, name))
}

/// Rolls back the DDL statements of a database that a crash or a change of leader interrupted. On a cluster only the leader calls it.
///
/// # Errors
/// If the catalog cannot be changed.
pub fn roll_back_abandoned_ddl(store: &dyn Store) -> Result<()> {
    let tables = store.tables();
    tables.iter().filter(|def| def.state() != TableState::Live).try_for_each(|def| roll_back_if_abandoned(store, &def.name))
}

/// The definition of a table, as soon as no DDL statement has it locked.
///
/// # Errors
/// If the table does not exist, or the statement is cancelled.
pub fn writable(store: &dyn Store, name: &str, cancel: impl Fn() -> CancelToken) -> Result<Arc<TableDef>> {
    let mut began = None;
    loop {
        let def = existing(store, name)?;
        if !def.is_locked() {
            return Ok(def);
        }
        // The lock may come from a backup, or from a statement that could not unlock because the disk was full.
        if !store.deployment().has_leaves() {
            roll_back_if_abandoned(store, name)?;
        }
        wait((began.get_or_insert_with(Instant::now).elapsed() / 10).clamp(SHORTEST_PAUSE, LONGEST_PAUSE), &cancel())?;
    }
}
