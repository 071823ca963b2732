//! DDL barrier: a change of a whole table waits for the transactions that are prepared on it, and holds new ones back for a short time.
//! Without that, writers that follow one another without a gap would starve the DDL statement.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// How long a prepare waits for DDL, and then goes on. Two distributed transactions may each be prepared where the other one waits: this
/// limit resolves the deadlock.
const PREPARE_TIMEOUT: Duration = Duration::from_millis(150);

/// The tables with waiting DDL, by id, with the number of waiting statements.
#[derive(Default)]
pub(super) struct DdlBarrier {
    tables: Mutex<BTreeMap<u64, usize>>,
    /// The number of tables, to be read without the lock.
    count: AtomicUsize,
    ended: Condvar,
}

impl DdlBarrier {
    /// Whether DDL waits for any table.
    pub(super) fn is_raised(&self) -> bool {
        self.count.load(Ordering::Acquire) > 0
    }

    /// Holds a prepare on these tables back while DDL waits for one of them, up to [`PREPARE_TIMEOUT`].
    pub(super) fn wait(&self, tables: &(impl Iterator<Item = u64> + Clone)) {
        if !self.is_raised() {
            return;
        }
        let deadline = Instant::now() + PREPARE_TIMEOUT;
        let mut waiting = self.tables.lock();
        while tables.clone().any(|table| waiting.contains_key(&table)) {
            if self.ended.wait_until(&mut waiting, deadline).timed_out() {
                return;
            }
        }
    }

    pub(super) fn begin(&self, table: u64) -> WaitingDdl<'_> {
        let mut tables = self.tables.lock();
        *tables.entry(table).or_default() += 1;
        self.count.store(tables.len(), Ordering::Release);
        WaitingDdl { barrier: self, table }
    }
}

/// A DDL statement that waits for a table, until it is dropped.
pub(super) struct WaitingDdl<'a> {
    barrier: &'a DdlBarrier,
    table: u64,
}

impl Drop for WaitingDdl<'_> {
    fn drop(&mut self) {
        let mut tables = self.barrier.tables.lock();
        if let Some(count) = tables.get_mut(&self.table) {
            *count -= 1;
            if *count == 0 {
                tables.remove(&self.table);
            }
        }
        self.barrier.count.store(tables.len(), Ordering::Release);
        self.barrier.ended.notify_all();
    }
}
