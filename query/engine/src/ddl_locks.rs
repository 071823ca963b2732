//! Serializes DDL by table name, and makes writers wait for a table that DDL has locked.
//!
//! All DDL of a store runs in one process, on a cluster the leader. So a staged or locked table whose name no statement holds there was
//! abandoned.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use stoa_columnstore::{SchemaChange, TableDef, TableState};
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;

use crate::{Result, Store, existing, wait};

/// How often a waiting statement checks for cancellation, or looks at the catalog.
const POLL: Duration = Duration::from_millis(2);

/// Database and table, in lower case.
type Key = (String, String);

/// The table names that running DDL statements hold.
#[derive(Default)]
pub struct DdlLocks {
    held: Mutex<BTreeSet<Key>>,
    released: Condvar,
}

/// Holds table names until it is dropped.
pub(crate) struct DdlGuard<'s> {
    locks: &'s DdlLocks,
    keys: Vec<Key>,
}

impl<'s> DdlGuard<'s> {
    /// Waits for all names at once, so that statements cannot deadlock.
    pub fn acquire(store: &'s dyn Store, names: &[&str], cancel: &CancelToken) -> Result<DdlGuard<'s>> {
        let (locks, keys): (_, Vec<Key>) = (store.ddl_locks(), names.iter().map(|name| key(store, name)).collect());
        let mut held = locks.held.lock();
        while keys.iter().any(|key| held.contains(key)) {
            cancel.check()?;
            locks.released.wait_for(&mut held, POLL);
        }
        held.extend(keys.iter().cloned());
        Ok(DdlGuard { locks, keys })
    }

    pub fn try_acquire(store: &'s dyn Store, name: &str) -> Option<DdlGuard<'s>> {
        let (locks, key) = (store.ddl_locks(), key(store, name));
        let is_free = locks.held.lock().insert(key.clone());
        is_free.then(|| DdlGuard { locks, keys: vec![key] })
    }
}

impl Drop for DdlGuard<'_> {
    fn drop(&mut self) {
        self.locks.held.lock().retain(|key| !self.keys.contains(key));
        self.locks.released.notify_all();
    }
}

fn key(store: &dyn Store, name: &str) -> Key {
    let name = TableName::decode(name);
    (name.database_or(store.database_name()).to_owned(), name.folded())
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
    loop {
        let def = existing(store, name)?;
        if !def.is_locked() {
            return Ok(def);
        }
        // The lock may come from a backup, or from a statement that could not unlock because the disk was full.
        if store.cluster().is_none() {
            roll_back_if_abandoned(store, name)?;
        }
        wait(POLL, &cancel())?;
    }
}
