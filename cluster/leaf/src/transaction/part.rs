//! The part of a leaf's transaction that is in one data directory.

use std::sync::{Arc, OnceLock};

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_columnstore::{Database, Locks, Savepoint, Table, TableWriter};
use stoa_exec::scheduler::Workers;
use stoa_rpc::{Failure, FailureKind, Result};

use super::refused;

/// The transaction of one data directory.
pub(crate) struct Part {
    pub(super) database: Arc<Database>,
    stage: Mutex<Stage>,
    /// Keeps the locks after the prepare or commit.
    pub(super) locks: OnceLock<Arc<Locks>>,
}

enum Stage {
    /// It begins when it is first asked for something.
    Waits,
    Open(Box<State>),
    /// It is prepared or committed.
    Over,
}

pub(super) struct State {
    pub(super) transaction: stoa_columnstore::Transaction,
    /// Of the statement that runs.
    pub(super) savepoint: Savepoint,
    /// Rows that it added, also those that were undone.
    pub(super) rows: usize,
    /// So many rows become segments.
    flush_rows: usize,
}

impl State {
    fn begin(database: &Arc<Database>, timestamp: u64) -> Result<State> {
        let mut transaction = database.begin_unsettled(timestamp).map_err(refused)?;
        transaction.follow_definitions();
        let savepoint = transaction.savepoint();
        Ok(State { transaction, savepoint, rows: 0, flush_rows: database.options().flush_rows })
    }

    /// Commits in some way. What few rows cost is the waiting for disks and for other copies, which keeps no worker from its queries.
    pub(super) fn commit<T: Send>(
        self,
        workers: &Workers,
        commit: impl FnOnce(stoa_columnstore::Transaction) -> stoa_columnstore::Result<T> + Send,
    ) -> Result<T> {
        let State { transaction, rows, flush_rows, .. } = self;
        let done = if rows < flush_rows { commit(transaction) } else { workers.install(|| commit(transaction)) };
        done.map_err(refused)
    }

    /// Refuses rows of another definition than the one that the transaction sees. Settles the table, so that no worker waits for it.
    pub(super) fn check_rows(&self, table: &str, rows: &RecordBatch) -> Result<()> {
        self.transaction.settle(table)?;
        let seen = self.transaction.table(table);
        seen.map_or(Ok(()), |seen| seen.def.check_rows(rows)).map_err(refused)
    }
}

impl Part {
    /// `blind`: it begins later, on what there is then.
    pub(super) fn begin(database: &Arc<Database>, timestamp: u64, blind: bool) -> Result<Arc<Part>> {
        let stage = if blind { Stage::Waits } else { Stage::Open(Box::new(State::begin(database, timestamp)?)) };
        Ok(Arc::new(Part { database: database.clone(), stage: Mutex::new(stage), locks: OnceLock::new() }))
    }

    /// A table as the transaction sees it. Waits for the prepared transactions on it that may belong to the snapshot.
    pub fn table(&self, name: &str) -> stoa_columnstore::Result<Option<Arc<Table>>> {
        self.with(|State { transaction, .. }| Ok(transaction.query_table(name))).unwrap_or(Ok(None))
    }

    /// Definitions can change between two calls, so each checks the revision that it relies on.
    pub(super) fn with<T>(&self, run: impl FnOnce(&mut State) -> Result<T>) -> Result<T> {
        let mut stage = self.stage.lock();
        if let Stage::Waits = *stage {
            *stage = Stage::Open(Box::new(State::begin(&self.database, 0)?));
        }
        let Stage::Open(state) = &mut *stage else { return Err(over()) };
        state.transaction.follow_definitions();
        run(state)
    }

    /// Does not begin a blind transaction.
    pub(super) fn if_open<T>(&self, run: impl FnOnce(&stoa_columnstore::Transaction) -> T) -> Option<T> {
        if let Stage::Open(state) = &*self.stage.lock() { Some(run(&state.transaction)) } else { None }
    }

    pub(super) fn buffered_bytes(&self) -> usize {
        self.if_open(stoa_columnstore::Transaction::buffered_bytes).unwrap_or(0)
    }

    pub(super) fn replicated_bytes(&self) -> usize {
        self.if_open(stoa_columnstore::Transaction::replicated_bytes).unwrap_or(0)
    }

    pub(super) fn take(&self) -> Result<State> {
        match std::mem::replace(&mut *self.stage.lock(), Stage::Over) {
            Stage::Waits => State::begin(&self.database, 0),
            Stage::Open(state) => Ok(*state),
            Stage::Over => Err(over()),
        }
    }

    /// Adds the rows of a load, which are durable then.
    pub fn attach(&self, mut writer: TableWriter) -> Result<()> {
        // What takes long comes before a blind transaction begins.
        writer.prepare().map_err(refused)?;
        self.with(|state| state.transaction.attach(writer).map_err(refused))
    }
}

pub(super) fn over() -> Failure {
    Failure::new(FailureKind::Fatal, "this transaction has ended")
}
