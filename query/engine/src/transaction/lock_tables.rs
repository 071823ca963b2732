//! LOCK TABLES, FLUSH TABLES WITH READ LOCK and UNLOCK TABLES, and the waits of other statements for these locks.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_admin::{AdminCommand, LockScope, TableLock};
use stoa_exec::CancelToken;
use stoa_plan::Query;
use stoa_plan::names::TableName;
use stoa_sql::{Access, Delete, Insert, IsolationLevel, Locking, Recycle, Statement, Update};

use super::{Transactions, open};
use crate::names::Namespace;
use crate::names::temporary::is_temporary;
use crate::sessions::activity::Resource;
use crate::sessions::report::{Lock, LockKind};
use crate::table_locks::{Lease, NameLease, SessionId, WriteIntent, read_locked};
use crate::{Error, Result, Store};

/// The locks that a session holds.
#[derive(Default)]
pub(crate) struct HeldLocks {
    tables: Option<Lease>,
    global: Option<Lease>,
    /// The locks of `GET_LOCK`, and how often each was taken.
    pub(super) named_locks: BTreeMap<String, (NameLease, i64)>,
}

impl Resource for Mutex<HeldLocks> {
    fn release(&self) {
        let HeldLocks { tables, global, named_locks } = std::mem::take(&mut *self.lock());
        tables.into_iter().chain(global).for_each(|lease| drop(lease.release()));
        named_locks.into_values().for_each(|(lease, _)| lease.release());
    }
}

/// Takes, releases and waits for the locks that outlast transactions.
pub(crate) struct Locks<'a> {
    pub(super) names: &'a Namespace,
    pub(super) held: &'a Mutex<HeldLocks>,
}

/// Finds the tables that LOCK TABLES must lock for a name.
pub(crate) type Targets<'a> = dyn Fn(&str) -> Result<Vec<LockScope>> + 'a;

/// `None` if locks do not apply. A forwarded statement has passed them on its own coordinator.
pub(crate) fn scope_in(store: &dyn Store, name: &str) -> Option<LockScope> {
    if is_temporary(name) || store.deployment().is_forwarded() {
        return None;
    }
    let TableName { database, table } = TableName::decode(name);
    Some(LockScope { database: database.unwrap_or(store.database_name()).to_lowercase(), table: table.to_lowercase() })
}

pub(crate) fn scopes_read(store: &dyn Store, query: &Query) -> Vec<LockScope> {
    query.scans().into_iter().filter(|scan| !scan.is_external()).filter_map(|scan| scope_in(store, &scan.table)).collect()
}

impl Transactions {
    pub(crate) fn run_locking(&self, statement: &Locking, targets: &Targets<'_>, cancel: &CancelToken) -> Result<()> {
        let is_enabled = self.cx().variables.effective().locks_tables;
        match statement {
            Locking::Tables(_) if !is_enabled => {
                self.locks().warn_not_locked("SET mysql_table_locks = ON, or use a transaction");
                self.locks().unlock_tables()
            }
            Locking::Global if !is_enabled && self.locks().check_table_locks(&[TableLock::default()]).is_err() => {
                tracing::warn!(
                    "FLUSH TABLES WITH READ LOCK was ignored without the CLUSTER privilege: a dump may be inconsistent"
                );
                self.locks().warn_not_locked("the global read lock requires the CLUSTER privilege");
                Ok(())
            }
            Locking::Tables(tables) => self.lock_tables(tables, targets, cancel),
            Locking::Global => self.lock_globally(cancel),
            Locking::Unlock => {
                let mut held = self.held.lock();
                let (tables, global) = (held.tables.take(), held.global.take());
                drop(held);
                if tables.is_some() || self.mode.lock().replaces_locks {
                    self.commit_if_open(cancel)?;
                }
                tables.into_iter().chain(global).try_for_each(|lease| self.locks().release_lease(lease))
            }
        }
    }

    /// Whether other statements may be waiting for this session, which can then use their slots in a resource pool.
    pub(super) fn may_block_others(&self) -> bool {
        self.may_be_in_transaction() || {
            let held = self.held.lock();
            held.tables.is_some() || held.global.is_some() || !held.named_locks.is_empty()
        }
    }

    fn lock_tables(&self, tables: &[(String, bool)], targets: &Targets<'_>, cancel: &CancelToken) -> Result<()> {
        self.commit_if_open(cancel)?;
        self.locks().unlock_tables()?;
        let mut locks = vec![];
        for (name, exclusive) in tables {
            let name = stoa_plan::names::relative(name, self.store().database_name());
            if *exclusive {
                self.check_writable(name)?;
            }
            locks.extend(targets(name)?.into_iter().map(|scope| TableLock { scope, exclusive: *exclusive }));
        }
        match (self.locks().check_table_locks(&locks), locks.iter().find(|lock| lock.exclusive)) {
            (Err(denied), None) => return self.replace_locks_with_snapshot(&denied, cancel),
            (Ok(()), Some(lock)) if self.held.lock().global.is_some() => return Err(read_locked(&lock.scope)),
            (checked, _) => checked?,
        }
        let lease = self.locks().acquire_lease(&locks, cancel)?;
        self.held.lock().tables = Some(lease);
        Ok(())
    }

    fn lock_globally(&self, cancel: &CancelToken) -> Result<()> {
        let locks = [TableLock::default()];
        self.locks().check_table_locks(&locks)?;
        if self.held.lock().tables.is_some() {
            return Err(Error::Invalid("cannot take the global read lock while tables are locked: UNLOCK TABLES first".into()));
        }
        self.commit_if_open(cancel)?;
        if self.held.lock().global.is_none() {
            let lease = self.locks().acquire_lease(&locks, cancel)?;
            self.held.lock().global = Some(lease);
        }
        Ok(())
    }

    /// A user who may only read must not stop writers, but still gets a consistent dump.
    fn replace_locks_with_snapshot(&self, denied: &Error, cancel: &CancelToken) -> Result<()> {
        let begin = Statement::BeginIsolated { read_only: true, level: Some(IsolationLevel::RepeatableRead), snapshot: true };
        open::statement(self, &begin, cancel)?;
        self.mode.lock().replaces_locks = true;
        self.cx()
            .diagnostics
            .warn(format!("no lock was taken: this session reads a snapshot, and other sessions can still write ({denied})"));
        Ok(())
    }

    /// The same for the tables that a statement changes.
    pub(crate) fn statement_intent(&self, statement: &Statement, cancel: &CancelToken) -> Result<Option<WriteIntent>> {
        let access = statement.access();
        if !matches!(access, Access::Write | Access::Ddl | Access::Admin) {
            return Ok(None);
        }
        if self.mode.lock().replaces_locks {
            self.commit_if_open(cancel)?;
        }
        let intent = match statement {
            Statement::Insert(Insert { table, .. })
            | Statement::Update(Update { table, .. })
            | Statement::Delete(Delete { table, .. })
            | Statement::Merge(stoa_sql::Merge { table, .. })
            | Statement::Copy(stoa_sql::Copy::From(stoa_sql::CopyFrom { table, .. })) => self.locks().table_intent(table, cancel),
            Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => {
                self.locks().write_intent(self.locks().lock_scope(&table.name), cancel)
            }
            Statement::Admin(AdminCommand::DropDatabase { name, .. })
            | Statement::Recycle(Recycle::DropDatabase { name, .. }) => self
                .locks()
                .write_intent(self.locks().lock_scope("").map(|all| LockScope { database: name.to_lowercase(), ..all }), cancel),
            Statement::CreateTemporaryView { .. } | Statement::Optimize { .. } => Ok(None),
            // Each batch registers its own write, and STOP must work while the target is locked.
            Statement::Pipeline(_) | Statement::SkipPipelineFile { .. } | Statement::Mirror(_) => Ok(None),
            _ => self
                .locks()
                .write_intent(statement.clone().names_mut().into_iter().filter_map(|name| self.locks().lock_scope(name)), cancel),
        }?;
        let is_dml = access == Access::Write && !matches!(statement, Statement::Truncate { .. });
        Ok(if is_dml { intent } else { intent.map(WriteIntent::of_ddl) })
    }
}

impl Locks<'_> {
    fn warn_not_locked(&self, remedy: &str) {
        self.names.cx().diagnostics.warn(format!("tables are not locked, so other sessions can still change them: {remedy}"));
    }

    /// Releases the locks of LOCK TABLES, but not the global lock.
    pub(super) fn unlock_tables(&self) -> Result<()> {
        let lease = self.held.lock().tables.take();
        lease.map_or(Ok(()), |lease| self.release_lease(lease))
    }

    fn check_table_locks(&self, locks: &[TableLock]) -> Result<()> {
        locks.iter().try_for_each(|lock| self.names.store().deployment().check_table_lock(lock))
    }

    fn acquire_lease(&self, locks: &[TableLock], cancel: &CancelToken) -> Result<Lease> {
        let cx = self.names.cx();
        let acquire = || Lease::acquire(&cx.store, &cx.activity, locks, cx.variables.lock_timeout(), cancel);
        let (lease, skipped) = cx.waiter().for_locks(locks.iter().map(Lock::of_table), acquire)?;
        self.warn_of_skipped(&skipped);
        Ok(lease)
    }

    fn release_lease(&self, lease: Lease) -> Result<()> {
        lease.release().map(|skipped| self.warn_of_skipped(&skipped))
    }

    fn warn_of_skipped(&self, coordinators: &[String]) {
        for coordinator in coordinators {
            tracing::warn!(coordinator = coordinator.as_str(), "table locks do not cover a coordinator");
            self.names.cx().diagnostics.warn(format!(
                "table locks do not stop writes through coordinator {coordinator}: it is not responding, or the feature level is 0"
            ));
        }
    }

    /// All clones of a session share its state.
    fn lock_owner(&self) -> SessionId {
        self.names.cx().activity.key()
    }

    pub(crate) fn lock_scope(&self, name: &str) -> Option<LockScope> {
        scope_in(self.names.store(), name)
    }

    /// Waits until no other session has a WRITE lock on a table of the query.
    pub(crate) fn wait_to_read(&self, query: &Query) -> Result<()> {
        let all = self.names.store().table_locks();
        if !all.is_in_use() {
            return Ok(());
        }
        let scopes = scopes_read(self.names.store(), query);
        let can_read = || all.can_read(self.lock_owner(), &scopes);
        if can_read() {
            return Ok(());
        }
        self.wait(LockKind::ReadIntent, &scopes, &self.names.cx().cancel_token(), || Ok(can_read().then_some(())))
    }

    fn wait<T>(
        &self,
        kind: LockKind,
        scopes: &[LockScope],
        cancel: &CancelToken,
        attempt: impl FnMut() -> Result<Option<T>>,
    ) -> Result<T> {
        let (cx, locks) = (self.names.cx(), scopes.iter().map(|scope| Lock::new(kind, scope)));
        cx.waiter().for_locks(locks, || cx.store.table_locks().wait(cx.variables.lock_timeout(), cancel, attempt))
    }

    /// Whether [`Session::wait_to_read`] would succeed at once. Otherwise a cached plan is not used.
    pub(crate) fn can_read_now(&self, store: &dyn Store, query: &Query) -> bool {
        let all = store.table_locks();
        !all.is_in_use() || all.can_read(self.lock_owner(), &scopes_read(store, query))
    }

    /// Waits until no lock covers these tables.
    pub(crate) fn write_intent(
        &self,
        scopes: impl IntoIterator<Item = LockScope>,
        cancel: &CancelToken,
    ) -> Result<Option<WriteIntent>> {
        let scopes: Arc<[LockScope]> = scopes.into_iter().collect();
        if scopes.is_empty() {
            return Ok(None);
        }
        let all = self.names.store().table_locks();
        let attempt = || self.names.cx().activity.check().and_then(|()| all.try_write(self.lock_owner(), &scopes));
        if let Some(intent) = attempt()? {
            return Ok(Some(intent));
        }
        all.pass_barriers(self.lock_owner(), &scopes, cancel)?;
        attempt()?.map_or_else(|| self.wait(LockKind::WriteIntent, &scopes, cancel, attempt), Ok).map(Some)
    }

    /// The same for a table as DML names it, which may be temporary.
    pub(crate) fn table_intent(&self, name: &str, cancel: &CancelToken) -> Result<Option<WriteIntent>> {
        let is_own = self.names.temporary.is_used() && self.names.temporary_name(name).is_some();
        self.write_intent(self.lock_scope(name).filter(|_| !is_own), cancel)
    }
}
