//! LOCK TABLES, FLUSH TABLES WITH READ LOCK and UNLOCK TABLES, and the waits of other statements for these locks.

use std::sync::Arc;

use stoa_admin::{AdminCommand, LockScope, TableLock};
use stoa_exec::CancelToken;
use stoa_plan::Query;
use stoa_plan::names::TableName;
use stoa_sql::{Access, Catalog, Delete, Insert, IsolationLevel, Locking, Recycle, Statement, Update};

use super::{Session, is_temporary, open};
use crate::table_locks::{Lease, SessionId, WriteIntent, poll, read_locked};
use crate::{ClusterStore, Error, Result, Store, existing};

/// The locks that a session holds.
#[derive(Default)]
pub(super) struct HeldLocks {
    tables: Option<Lease>,
    global: Option<Lease>,
}

/// `None` if locks do not apply. A forwarded statement has passed them on its own coordinator.
fn scope_in(store: &dyn Store, name: &str) -> Option<LockScope> {
    if is_temporary(name) || store.cluster().is_some_and(ClusterStore::is_forwarded) {
        return None;
    }
    let TableName { database, table } = TableName::decode(name);
    Some(LockScope { database: database.unwrap_or(store.database_name()).to_lowercase(), table: table.to_lowercase() })
}

fn scopes_read(store: &dyn Store, query: &Query) -> Vec<LockScope> {
    query.scans().into_iter().filter(|scan| !scan.is_external()).filter_map(|scan| scope_in(store, &scan.table)).collect()
}

impl Session {
    pub(super) fn run_locking(&self, statement: &Locking, cancel: &CancelToken) -> Result<()> {
        let is_enabled = self.state.lock().variables.effective.locks_tables;
        match statement {
            Locking::Tables(_) if !is_enabled => {
                self.warn_not_locked("SET mysql_table_locks = ON, or use a transaction");
                self.unlock_tables()
            }
            Locking::Global if !is_enabled && self.check_table_locks(&[TableLock::default()]).is_err() => {
                tracing::warn!(
                    "FLUSH TABLES WITH READ LOCK was ignored without the CLUSTER privilege: a dump may be inconsistent"
                );
                self.warn_not_locked("the global read lock requires the CLUSTER privilege");
                Ok(())
            }
            Locking::Tables(tables) => self.lock_tables(tables, cancel),
            Locking::Global => self.lock_globally(cancel),
            Locking::Unlock => {
                let HeldLocks { tables, global } = std::mem::take(&mut self.state.lock().locks);
                if tables.is_some() || self.mode.lock().replaces_locks {
                    self.commit_if_open(cancel)?;
                }
                tables.into_iter().chain(global).try_for_each(|lease| self.release_lease(lease))
            }
        }
    }

    fn warn_not_locked(&self, remedy: &str) {
        self.warn(format!("tables are not locked, so other sessions can still change them: {remedy}"));
    }

    /// Whether other statements may be waiting for this session, which can then use their slots in a resource pool.
    pub(super) fn may_block_others(&self) -> bool {
        self.may_be_in_transaction() || {
            let state = self.state.lock();
            state.locks.tables.is_some() || state.locks.global.is_some() || !state.named_locks.is_empty()
        }
    }

    /// Releases the locks of LOCK TABLES, but not the global lock.
    pub(super) fn unlock_tables(&self) -> Result<()> {
        let lease = self.state.lock().locks.tables.take();
        lease.map_or(Ok(()), |lease| self.release_lease(lease))
    }

    fn lock_tables(&self, tables: &[(String, bool)], cancel: &CancelToken) -> Result<()> {
        self.commit_if_open(cancel)?;
        self.unlock_tables()?;
        let mut locks = vec![];
        for (name, exclusive) in tables {
            let name = stoa_plan::names::relative(name, self.store.database_name());
            if *exclusive {
                self.check_writable(name)?;
            }
            locks.extend(self.lock_targets(name)?.into_iter().map(|scope| TableLock { scope, exclusive: *exclusive }));
        }
        match (self.check_table_locks(&locks), locks.iter().find(|lock| lock.exclusive)) {
            (Err(denied), None) => return self.replace_locks_with_snapshot(&denied, cancel),
            (Ok(()), Some(lock)) if self.state.lock().locks.global.is_some() => return Err(read_locked(&lock.scope)),
            (checked, _) => checked?,
        }
        let lease = self.acquire_lease(&locks, cancel)?;
        self.state.lock().locks.tables = Some(lease);
        Ok(())
    }

    fn lock_globally(&self, cancel: &CancelToken) -> Result<()> {
        let locks = [TableLock::default()];
        self.check_table_locks(&locks)?;
        if self.state.lock().locks.tables.is_some() {
            return Err(Error::Invalid("cannot take the global read lock while tables are locked: UNLOCK TABLES first".into()));
        }
        self.commit_if_open(cancel)?;
        if self.state.lock().locks.global.is_none() {
            let lease = self.acquire_lease(&locks, cancel)?;
            self.state.lock().locks.global = Some(lease);
        }
        Ok(())
    }

    /// A table, or a view with its tables. Temporary relations need no lock.
    fn lock_targets(&self, name: &str) -> Result<Vec<LockScope>> {
        let catalog = self.view();
        if self.temporary_name(name).is_some() || catalog.is_temporary_view(name) {
            return Ok(vec![]);
        }
        let mut scopes = Vec::from_iter(self.lock_scope(name));
        self.store.cluster().map_or(Ok(()), |cluster| cluster.check_read(name))?;
        if self.store.view(name).is_none() {
            existing(&*self.store, name)?;
        } else if let Statement::Query(query) = stoa_sql::internal_statement("SELECT * FROM $table", name, &[])? {
            // An invalid view must not keep the rest of its database from being dumped.
            scopes.extend(stoa_sql::bind_query(&query, &catalog).iter().flat_map(|query| scopes_read(&*self.store, query)));
        }
        Ok(scopes)
    }

    fn check_table_locks(&self, locks: &[TableLock]) -> Result<()> {
        self.store.cluster().map_or(Ok(()), |cluster| locks.iter().try_for_each(|lock| cluster.check_table_lock(lock)))
    }

    /// A user who may only read must not stop writers, but still gets a consistent dump.
    fn replace_locks_with_snapshot(&self, denied: &Error, cancel: &CancelToken) -> Result<()> {
        let begin = Statement::BeginIsolated { read_only: true, level: Some(IsolationLevel::RepeatableRead), snapshot: true };
        open::statement(self, &begin, cancel)?;
        self.mode.lock().replaces_locks = true;
        self.warn(format!("no lock was taken: this session reads a snapshot, and other sessions can still write ({denied})"));
        Ok(())
    }

    fn acquire_lease(&self, locks: &[TableLock], cancel: &CancelToken) -> Result<Lease> {
        let (lease, skipped) = Lease::acquire(&self.store, self.lock_owner(), locks, self.lock_timeout(), cancel)?;
        self.warn_of_skipped(&skipped);
        Ok(lease)
    }

    fn release_lease(&self, lease: Lease) -> Result<()> {
        lease.release().map(|skipped| self.warn_of_skipped(&skipped))
    }

    fn warn_of_skipped(&self, coordinators: &[String]) {
        for coordinator in coordinators {
            tracing::warn!(coordinator = coordinator.as_str(), "table locks do not cover a coordinator");
            self.warn(format!(
                "table locks do not stop writes through coordinator {coordinator}: it is not responding, or the feature level is 0"
            ));
        }
    }

    /// All clones of a session share its state.
    fn lock_owner(&self) -> SessionId {
        Arc::as_ptr(&self.state).addr()
    }

    pub(super) fn lock_scope(&self, name: &str) -> Option<LockScope> {
        scope_in(&*self.store, name)
    }

    /// Waits until no other session has a WRITE lock on a table of the query.
    pub(super) fn wait_to_read(&self, query: &Query) -> Result<()> {
        let all = self.store.table_locks();
        if !all.is_in_use() {
            return Ok(());
        }
        let scopes = scopes_read(&*self.store, query);
        let attempt = || all.can_read(self.lock_owner(), &scopes).map(|can| can.then_some(()));
        if scopes.is_empty() || attempt()?.is_some() { Ok(()) } else { poll(self.lock_timeout(), &self.cancel_token(), attempt) }
    }

    /// Whether [`Session::wait_to_read`] would succeed at once. Otherwise a cached plan is not used.
    pub(super) fn can_read_now(&self, store: &dyn Store, query: &Query) -> bool {
        let all = store.table_locks();
        !all.is_in_use() || all.can_read(self.lock_owner(), &scopes_read(store, query)).unwrap_or(false)
    }

    /// Waits until no lock covers these tables.
    pub(super) fn write_intent(
        &self,
        scopes: impl IntoIterator<Item = LockScope>,
        cancel: &CancelToken,
    ) -> Result<Option<WriteIntent>> {
        let scopes: Arc<[LockScope]> = scopes.into_iter().collect();
        if scopes.is_empty() {
            return Ok(None);
        }
        let attempt = || self.store.table_locks().try_write(self.lock_owner(), &scopes);
        attempt()?.map_or_else(|| poll(self.lock_timeout(), cancel, attempt), Ok).map(Some)
    }

    /// The same for a table as DML names it, which may be temporary.
    pub(super) fn table_intent(&self, name: &str, cancel: &CancelToken) -> Result<Option<WriteIntent>> {
        let is_own = self.temporary.is_used() && self.temporary_name(name).is_some();
        self.write_intent(self.lock_scope(name).filter(|_| !is_own), cancel)
    }

    /// The same for the tables that a statement changes.
    pub(super) fn statement_intent(&self, statement: &Statement, cancel: &CancelToken) -> Result<Option<WriteIntent>> {
        let access = statement.access();
        if !matches!(access, Access::Write | Access::Ddl | Access::Admin) {
            return Ok(None);
        }
        if self.mode.lock().replaces_locks {
            self.commit_if_open(cancel)?;
        }
        match statement {
            Statement::Insert(Insert { table, .. })
            | Statement::Update(Update { table, .. })
            | Statement::Delete(Delete { table, .. })
            | Statement::Merge(stoa_sql::Merge { table, .. })
            | Statement::Copy(stoa_sql::Copy::From(stoa_sql::CopyFrom { table, .. })) => self.table_intent(table, cancel),
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => {
                self.write_intent(self.lock_scope(&table.name), cancel)
            }
            Statement::Admin(AdminCommand::DropDatabase { name, .. })
            | Statement::Recycle(Recycle::DropDatabase { name, .. }) => {
                self.write_intent(self.lock_scope("").map(|all| LockScope { database: name.to_lowercase(), ..all }), cancel)
            }
            Statement::CreateTemporaryView { .. } | Statement::Optimize { .. } => Ok(None),
            // Each batch registers its own write, and STOP must work while the target is locked.
            Statement::Pipeline(_) => Ok(None),
            _ => self.write_intent(statement.clone().names_mut().into_iter().filter_map(|name| self.lock_scope(name)), cancel),
        }
    }
}
