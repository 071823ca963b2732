//! Creating, altering and dropping single tables and views.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::Database;
use super::head::Head;
use super::locks::NO_OWNER;
use crate::catalog::segment_changes::retire;
use crate::definition::TableDef;
use crate::definition::alter::AlterTable;
use crate::definition::global_keys::has_global_keys;
use crate::log::Change;
use crate::table::{Partition, Table};
use crate::{Error, Result};

/// How long DDL waits for prepared transactions.
const DDL_TIMEOUT: Duration = Duration::from_secs(1);

const RETRY_INTERVAL: Duration = Duration::from_millis(1);

impl Database {
    /// Creates a table.
    ///
    /// # Errors
    /// [`Error::AlreadyExists`], [`Error::Invalid`] if it cannot be stored, [`Error::Io`].
    pub fn create_table(self: &Arc<Self>, def: TableDef) -> Result<Arc<Table>> {
        let table = self.new_table(def)?;
        self.commit(|_| Ok((vec![Change::CreateTable { id: table.id, def: Arc::clone(&table.def) }], ())))?;
        Ok(table)
    }

    /// An empty table that is not in the catalog yet.
    pub(super) fn new_table(&self, mut def: TableDef) -> Result<Arc<Table>> {
        def.check()?;
        self.catalog().check_free(&def.name)?;
        def.partitions = match (def.reference || has_global_keys(&def), def.partitions) {
            (true, _) => 1,
            (false, 0) => self.options.default_partitions.max(1),
            (false, n) => n,
        };
        let partitions = (0..def.partitions).map(|_| Arc::new(Partition::default())).collect();
        let id = self.next_table_id.fetch_add(1, Ordering::Relaxed);
        Ok(Arc::new(Table::new(id, Arc::new(def), partitions)))
    }

    /// Drops a table; whether it existed. Queries that use it finish, then its files are removed.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`] unless `if_exists`, [`Error::Io`].
    pub fn drop_table(self: &Arc<Self>, name: &str, if_exists: bool) -> Result<bool> {
        let drop = |head: &Head| match head.catalog.table(name) {
            Some(table) => Ok((vec![Change::DropTable(table.id)], Some(Arc::clone(table)))),
            None if if_exists => Ok((vec![], None)),
            None => Err(Error::NoSuchTable(name.into())),
        };
        let table = self.retry_ddl(name, || self.commit(drop))?;
        retire(&self.catalog(), table.iter().flat_map(|table| table.segments()));
        Ok(table.is_some())
    }

    /// Removes all rows of a table. Queries that read them finish.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`], [`Error::Io`].
    pub fn truncate_table(self: &Arc<Self>, name: &str) -> Result<()> {
        let table = self.commit(|head| {
            let table = head.catalog.named(name)?;
            table.def.check_writable()?;
            let changes = vec![Change::TruncateTable(table.id)];
            self.check_locks(head, NO_OWNER, &changes)?;
            Ok((changes, Arc::clone(table)))
        })?;
        retire(&self.catalog(), table.segments());
        Ok(())
    }

    /// Changes the definition of a table. No segment is written: stored rows are read through the new definition. Running queries
    /// keep the old one; transactions that changed the table fail to commit.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`], [`Error::AlreadyExists`] if the new name is not free, [`Error::Invalid`] if the change cannot be made,
    /// [`Error::Io`].
    pub fn alter_table(self: &Arc<Self>, name: &str, change: &AlterTable) -> Result<()> {
        self.commit(|head| {
            let table = head.catalog.named(name)?;
            Ok((vec![Change::AlterTable { id: table.id, def: Arc::new(table.def.altered(change)?) }], ()))
        })
    }

    /// Creates a view, or replaces one.
    ///
    /// # Errors
    /// [`Error::AlreadyExists`], [`Error::Io`].
    pub fn create_view(self: &Arc<Self>, name: &str, sql: &str, or_replace: bool) -> Result<()> {
        self.commit(|head| {
            if !or_replace {
                head.catalog.check_free(name)?;
            }
            Ok((vec![Change::CreateView { name: name.into(), sql: sql.into() }], ()))
        })
    }

    /// Drops a view; whether it existed.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`] unless `if_exists`, [`Error::Io`].
    pub fn drop_view(self: &Arc<Self>, name: &str, if_exists: bool) -> Result<bool> {
        self.commit(|head| match head.catalog.views.contains_key(&name.to_lowercase()) {
            true => Ok((vec![Change::DropView(name.into())], true)),
            false if if_exists => Ok((vec![], false)),
            false => Err(Error::NoSuchTable(name.into())),
        })
    }

    /// Runs a change of a whole table, and retries it for [`DDL_TIMEOUT`] while prepared transactions conflict with it.
    pub(super) fn retry_ddl<T>(&self, table: &str, change: impl Fn() -> Result<T>) -> Result<T> {
        let mut done = change();
        if !matches!(done, Err(Error::Conflict(_))) {
            return done;
        }
        let Some(id) = self.table(table).map(|table| table.id) else { return done };
        let (_waiting, deadline) = (self.ddl_barrier.begin(id), Instant::now() + DDL_TIMEOUT);
        while matches!(done, Err(Error::Conflict(_))) && Instant::now() < deadline {
            std::thread::sleep(RETRY_INTERVAL);
            done = change();
        }
        done
    }
}
