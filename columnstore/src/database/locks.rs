//! The locks of one transaction, and the check that keeps other commits away from locked rows.
//!
//! Acquiring a lock never blocks. A refused request is remembered, and [`Locks::poll`] queues for it once the statement is undone.
//! Commits check the lock table under the commit lock, and a transaction reads the newest state after it has locked a row. One of
//! the two therefore always sees the other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Poll, Waker, ready};
use std::time::Instant;

use arrow::array::ArrayRef;
use parking_lot::{Mutex, MutexGuard};
use roaring::RoaringBitmap;
use stoa_error::Cause;
use stoa_kernels::hash::{combine, shard_hash};
use stoa_scheduler::internal::Parker;

use super::Database;
use super::deadlock::LockWait;
use super::head::Head;
use super::lock_table::{LockId, LockTable, Target};
use crate::catalog::Catalog;
use crate::definition::TableDef;
use crate::definition::carry_over::{carries_over, keeps_locks};
use crate::definition::global_keys::shown_name;
use crate::log::Change;
use crate::segment::Segment;
use crate::table::Table;
use crate::table::by_address::{batches, visit_rows};
use crate::table::footprint::key_hashes;
use crate::table::keys::read_rows;
use crate::values::sharding::{NULL_HASH, shard_hashes};
use crate::{Error, Reads, Result};

/// The owner of commits that belong to no transaction.
pub(super) const NO_OWNER: u64 = u64::MAX;

/// The locks of a transaction in one data directory, released on drop. They outlive the transaction in a two-phase commit.
pub struct Locks {
    database: Arc<Database>,
    owner: u64,
    id: AtomicU64,
    /// Locks are lost when this term ends.
    term: u64,
    is_registered: AtomicBool,
    in_flight: Mutex<InFlight>,
    /// By ID, the tables of its locking reads, as they were defined then.
    definitions: Mutex<BTreeMap<u64, Arc<TableDef>>>,
}

/// Commits that passed the lock check before a lock was granted. A statement that restarted before they are visible would fail again.
#[derive(Default)]
struct InFlight {
    /// The table whose commits are to be listed once the locks are granted.
    table: Option<u64>,
    lsn: u64,
    prepared: Vec<u64>,
}

impl Locks {
    pub(super) fn new(database: &Arc<Database>, owner: u64, term: u64) -> Locks {
        let (database, id) = (Arc::clone(database), AtomicU64::new(owner));
        Locks {
            database,
            owner,
            id,
            term,
            is_registered: AtomicBool::new(false),
            in_flight: Mutex::default(),
            definitions: Mutex::default(),
        }
    }

    /// The ID of the transaction in the wait-for graph.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id.load(Ordering::Relaxed)
    }

    /// Sets the ID, which a distributed transaction shares between its data directories.
    pub fn set_id(&self, id: u64) {
        self.id.store(id, Ordering::Relaxed);
    }

    /// Whether the transaction has asked for any lock here.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.is_registered.load(Ordering::Relaxed)
    }

    /// The lock table, with this owner in it.
    pub(super) fn table(&self) -> MutexGuard<'_, LockTable> {
        let mut table = self.database.locks.lock();
        table.owner(self.owner).id = self.id();
        self.is_registered.store(true, Ordering::Relaxed);
        table
    }

    /// The number of locks in use, for a savepoint.
    pub(super) fn used(&self) -> usize {
        if self.is_active() { self.table().owner(self.owner).used() } else { 0 }
    }

    pub(super) fn undo(&self, used: usize) {
        if self.is_active() {
            self.table().owner(self.owner).undo(used);
        }
    }

    /// Acquires locks in a fixed order. If one is taken, it and the rest are left for [`Locks::poll`].
    pub(super) fn acquire(&self, table: &Table, mut locks: Vec<LockId>) -> Result<()> {
        locks.sort_unstable();
        let mut all = self.table();
        let Some(refused) = locks.iter().position(|lock| !all.try_lock(self.owner, *lock)) else { return Ok(()) };
        all.want(self.owner, &locks[refused..]);
        Err(locked(table))
    }

    /// Makes the next wait include the commits to a table that are in progress.
    pub(super) fn await_commits(&self, table: u64) {
        self.in_flight.lock().table = Some(table);
    }

    /// Ready once the locks that were refused or requested are granted, and the last changes of their rows are visible. Deadlocks
    /// within the data directory are broken. `preempt` is a transaction whose reservations yield, for a cycle that spans several.
    ///
    /// # Errors
    /// [`Error::NotMaster`] if the locks are lost; [`Cause::Deadlock`].
    #[doc(hidden)]
    pub fn poll(&self, waker: &Waker, preempt: Option<u64>) -> Poll<Result<()>> {
        self.poll_as(waker, preempt, false)
    }

    /// Waits for the locks that were refused or requested. Returns `false` at the deadline, keeping the place in the queue.
    /// `preempt` is a transaction whose reservations yield. The caller looks for deadlocks.
    ///
    /// # Errors
    /// [`Error::NotMaster`] if the locks are lost.
    pub fn wait(&self, deadline: Instant, mut preempt: Option<u64>) -> Result<bool> {
        let parker = Parker::default();
        loop {
            match self.poll_as(&parker.waker(), preempt.take(), true) {
                Poll::Ready(granted) => return granted.map(|()| true),
                Poll::Pending if Instant::now() >= deadline => return Ok(false),
                Poll::Pending => parker.park(Some(deadline)),
            }
        }
    }

    fn poll_as(&self, waker: &Waker, preempt: Option<u64>, finds_deadlocks: bool) -> Poll<Result<()>> {
        if !self.is_active() {
            return Poll::Ready(Ok(()));
        }
        let mut table = self.table();
        let owner = table.owner(self.owner);
        (owner.waker, owner.finds_deadlocks) = (Some(waker.clone()), finds_deadlocks);
        if let Some(holder) = preempt {
            table.preempt(self.owner, holder);
        }
        let granted = table.poll(self.owner)?;
        drop(table);
        if granted.is_ready() && self.poll_commits(waker).is_ready() {
            return Poll::Ready(Ok(()));
        }
        self.check()?;
        Poll::Pending
    }

    fn poll_commits(&self, waker: &Waker) -> Poll<()> {
        let mut in_flight = self.in_flight.lock();
        if in_flight.table.is_none() && in_flight.lsn == 0 {
            return Poll::Ready(());
        }
        let newest = Arc::clone(&self.database.head.lock().catalog);
        if let Some(table) = in_flight.table {
            *in_flight = InFlight { table: None, lsn: newest.sequence, prepared: newest.prepared_on(table).collect() };
        }
        // A failed sync takes LSNs back.
        let lsn = in_flight.lsn.min(newest.sequence);
        let are_visible =
            |state: &Catalog| state.sequence >= lsn && !in_flight.prepared.iter().any(|id| state.prepared.contains_key(id));
        ready!(self.database.snapshots.poll(waker, are_visible));
        *in_flight = InFlight::default();
        Poll::Ready(())
    }

    /// The wait-for graph of the data directory.
    #[must_use]
    pub fn waits(&self) -> Vec<LockWait> {
        self.database.lock_waits()
    }

    /// Checks that no lock was lost to a failover or to DDL.
    ///
    /// # Errors
    /// [`Error::NotMaster`], [`Error::Altered`].
    pub fn check(&self) -> Result<()> {
        let head = self.database.head.lock();
        self.check_term(&head)?;
        self.check_definitions(&head.catalog)
    }

    pub(super) fn note_definition(&self, table: &Table) {
        let is_first = self.table().owner(self.owner).used_in(table.id) == 0;
        let mut definitions = self.definitions.lock();
        // Locks that a change has invalidated stay those of the earlier definition.
        if is_first || definitions.get(&table.id).is_none_or(|earlier| protects(&table.def, earlier)) {
            definitions.insert(table.id, Arc::clone(&table.def));
        }
    }

    /// DDL can change the ID of a table and the hashes of its rows, so that earlier locks no longer protect them.
    pub(super) fn check_definitions(&self, catalog: &Catalog) -> Result<()> {
        for (id, def) in &*self.definitions.lock() {
            let is_altered = catalog.table_of(*id).is_none_or(|now| !protects(&now.def, def));
            if is_altered && self.table().owner(self.owner).used_in(*id) > 0 {
                return Err(Error::Altered(shown_name(def).into()));
            }
        }
        Ok(())
    }

    pub(super) fn check_term(&self, head: &Head) -> Result<()> {
        self.database.check_master(head)?;
        if head.catalog.term == self.term { Ok(()) } else { Err(Error::NotMaster("locks were lost in a failover".into())) }
    }

    /// Stops waiting, and releases the locks that only undone statements needed.
    pub fn release_unused(&self) {
        if self.is_active() {
            *self.in_flight.lock() = InFlight::default();
            self.table().release_unused(self.owner);
        }
    }

    /// Releases all locks.
    pub fn release(&self) {
        if self.is_registered.swap(false, Ordering::Relaxed) {
            self.database.locks.lock().release(self.owner);
        }
    }
}

impl Drop for Locks {
    fn drop(&mut self) {
        self.release();
    }
}

impl Database {
    /// The wait-for graph.
    #[must_use]
    pub fn lock_waits(&self) -> Vec<LockWait> {
        self.locks.lock().waits()
    }

    /// Fails if changes affect rows or keys that another owner has locked. Most table locks do not stop inserts.
    pub(super) fn check_locks<'a>(&self, head: &Head, owner: u64, changes: impl IntoIterator<Item = &'a Change>) -> Result<()> {
        for change in changes {
            let Some(id) = change.modified_table().filter(|id| self.locks.lock().is_contended(owner, *id)) else { continue };
            let table = head.catalog.existing(id)?;
            if self.is_locked(owner, table, change)? {
                return Err(locked(table));
            }
        }
        Ok(())
    }

    fn is_locked(&self, owner: u64, table: &Arc<Table>, change: &Change) -> Result<bool> {
        match change {
            Change::Delete { rows, .. } => {
                for addresses in batches(rows) {
                    let (needed, all) = (row_locks(table, &addresses)?, self.locks.lock());
                    if needed.iter().any(|(_, lock)| all.is_blocked(owner, *lock)) {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            _ if self.locks.lock().blocks_inserts(owner, table.id) => Ok(true),
            Change::Insert { rows, .. } => {
                let columns = rows.columns(&table.def).map_err(Error::Invalid)?;
                let (needed, all) = (key_locks(table, |column| Arc::clone(&columns[column as usize])), self.locks.lock());
                Ok(needed.iter().any(|(_, lock)| all.holder(*lock).is_some_and(|holder| holder != owner)))
            }
            Change::Attach { segments, .. } => {
                let foreign: Vec<Target> = self.locks.lock().foreign(owner, table.id).collect();
                for (segment, deleted) in segments.iter().filter_map(|entry| Some((entry.segment.as_ref()?, &entry.deleted))) {
                    if has_any_key(table, (segment, deleted), &foreign)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            _ => Ok(true),
        }
    }
}

/// Whether the locks that were taken under an earlier definition of a table still protect their rows.
fn protects(now: &TableDef, earlier: &TableDef) -> bool {
    now.is_compatible_with(earlier) || carries_over(now, earlier) && keeps_locks(now, earlier)
}

/// Whether a segment has a live row with one of these keys, which ascend.
fn has_any_key(table: &Table, (segment, deleted): (&Segment, &RoaringBitmap), targets: &[Target]) -> Result<bool> {
    for (number, key) in (0..).zip(&table.def.unique_keys) {
        let hash = |target: &Target| match *target {
            Target::Key(key, hash) if key == number => Some(hash),
            _ => None,
        };
        let hashes: Vec<u64> = targets.iter().filter_map(hash).collect();
        let candidates = if hashes.is_empty() { Some(vec![]) } else { segment.index_rows(&key.columns, &hashes, usize::MAX) };
        let mut rows = candidates.unwrap_or_else(|| (0..segment.rows() as u32).collect());
        rows.retain(|row| !deleted.contains(*row));
        if rows.is_empty() {
            continue;
        }
        let values = read_rows(segment, &key.columns, &rows)?;
        if shard_hashes(&table.def.comparison_keys(&key.columns, values)).iter().any(|hash| hashes.binary_search(hash).is_ok()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn locked(table: &Table) -> Error {
    Error::Known(Cause::RowLocked, format!("rows of table '{}' are locked by another transaction", table.shown_name()))
}

/// The locks on the unique keys of rows, each with the position of its row. `column` returns a column by its ordinal.
pub(super) fn key_locks(table: &Table, column: impl Fn(u32) -> ArrayRef) -> Vec<(usize, LockId)> {
    key_hashes(&table.def, column).into_iter().map(|(row, (key, hash))| (row, (table.id, Target::Key(key, hash)))).collect()
}

/// The locks on committed rows, each with the address of its row. The addresses ascend.
pub(super) fn row_locks(table: &Arc<Table>, addresses: &[u64]) -> Result<Vec<(u64, LockId)>> {
    let (def, reads) = (&table.def, Reads::of(table));
    let is_keyed = def.identity_key().is_some();
    let is_key = |column: &u32| def.unique_keys.iter().any(|key| key.columns.contains(column));
    let columns: Vec<u32> = (0..def.columns.len() as u32).filter(|column| !is_keyed || is_key(column)).collect();
    let mut locks = Vec::new();
    visit_rows(table, &columns, addresses, &mut |rows, values| {
        let of_keys = key_locks(table, |column| Arc::clone(&values[columns.partition_point(|read| *read < column)]));
        locks.extend(of_keys.into_iter().map(|(row, lock)| (rows[row], lock)));
        if !is_keyed {
            let hashes = row_hashes(def, &values)?;
            locks.extend(rows.iter().zip(hashes).map(|(address, hash)| (*address, (table.id, Target::Row(hash)))));
        }
        Ok(())
    })?;
    reads.check()?;
    Ok(locks)
}

/// Hashes all columns of rows. Their order and their initial values do not count, so adding or moving a column keeps every hash.
fn row_hashes(def: &TableDef, columns: &[ArrayRef]) -> Result<Vec<u64>> {
    let mut sums = vec![0u64; columns.first().map_or(0, |column| column.len())];
    for (ordinal, (number, column)) in def.column_numbers().into_iter().zip(columns).enumerate() {
        let has_initial = def.layout.columns.get(ordinal).is_some_and(|stored| stored.initial.is_some());
        let initial = if has_initial { shard_hashes(&[def.initial_value(ordinal)?])[0] } else { NULL_HASH };
        let hashes = shard_hashes(std::slice::from_ref(column));
        for (sum, hash) in sums.iter_mut().zip(hashes).filter(|(_, hash)| *hash != initial) {
            *sum = sum.wrapping_add(combine(shard_hash(number.into()), hash));
        }
    }
    Ok(sums)
}
