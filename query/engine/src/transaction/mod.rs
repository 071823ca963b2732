//! The transaction of a session, its locks, and the limits of its statements.

pub(crate) mod idle;
pub(crate) mod implicit_commit;
mod isolation;
pub(crate) mod limits;
pub(crate) mod lock_tables;
pub(crate) mod lock_waits;
mod mode;
mod named_locks;
pub(crate) mod open;
pub(crate) mod recopied;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;

use self::idle::Idle;
use self::limits::Limits;
use self::lock_tables::{HeldLocks, Locks};
use self::mode::TransactionMode;
use self::open::Open;
use crate::context::Context;
use crate::names::Namespace;
use crate::{Result, Store};

/// Begins, runs and ends the transactions of a session.
#[derive(Clone)]
pub(crate) struct Transactions {
    names: Namespace,
    pub open: Arc<Mutex<Option<Open>>>,
    pub mode: Arc<Mutex<TransactionMode>>,
    idle: Arc<Mutex<Idle>>,
    /// The embedding program forbids writes, and SQL cannot allow them again.
    pub forced_read_only: Arc<AtomicBool>,
    held: Arc<Mutex<HeldLocks>>,
}

impl Transactions {
    pub fn new(names: Namespace) -> Transactions {
        let (open, mode, idle, forced_read_only, held) = Default::default();
        let new = Transactions { names, open, mode, idle, forced_read_only, held };
        new.cx().activity.add_resource(&new.open);
        new.cx().activity.add_resource(&new.held);
        new
    }

    pub fn names(&self) -> &Namespace {
        &self.names
    }

    pub fn cx(&self) -> &Context {
        self.names.cx()
    }

    pub fn store(&self) -> &dyn Store {
        &*self.cx().store
    }

    pub fn names_mut(&mut self) -> &mut Namespace {
        &mut self.names
    }

    pub fn locks(&self) -> Locks<'_> {
        Locks { names: &self.names, held: &self.held }
    }

    pub fn limits(&self) -> Limits<'_> {
        Limits { transactions: self }
    }

    /// Runs what reads the catalog, again with a newer one if something is missing or not allowed: another coordinator may have changed that
    /// shortly before. A transaction stays with the catalog that it has seen.
    pub(crate) fn with_fresh_catalog<T>(&self, mut run: impl FnMut() -> Result<T>) -> Result<T> {
        let cluster = self.store().deployment();
        let (known, free) = (cluster.version(), self.open.try_lock().is_some_and(|open| open.is_none()));
        match run() {
            Err(error) if free && error.is_of_catalog() && cluster.catch_up(known) => run(),
            done => done,
        }
    }

    /// Whether a transaction is open, or was lost and its client has not been answered.
    pub(crate) fn in_transaction(&self) -> bool {
        self.open.lock().is_some()
    }

    /// Whether a transaction is open, without waiting for the statement that runs in it.
    pub(crate) fn may_be_in_transaction(&self) -> bool {
        self.open.try_lock().is_none_or(|open| open.is_some())
    }
}
