//! The requests of LOCK TABLES and of DDL barriers, as coordinators exchange them.

use std::time::Duration;

/// A table, in lower case. An empty name matches every database or table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockScope {
    /// The SQL name of the database.
    pub database: String,
    /// The table.
    pub table: String,
}

impl LockScope {
    /// Whether both include some table.
    #[must_use]
    pub fn overlaps(&self, other: &LockScope) -> bool {
        let matches = |a: &str, b: &str| a.is_empty() || b.is_empty() || a == b;
        matches(&self.database, &other.database) && matches(&self.table, &other.table)
    }

    /// Whether it includes all databases.
    #[must_use]
    pub fn is_global(&self) -> bool {
        self.database.is_empty()
    }
}

/// A lock that keeps other sessions from writing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableLock {
    /// The tables.
    pub scope: LockScope,
    /// A WRITE lock, which also keeps them from reading.
    pub exclusive: bool,
}

/// An operation on a set of table locks. None of them waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockStep {
    /// Makes the locks pending, which holds back new writers only.
    Queue,
    /// Grants all the locks, or else makes them pending.
    Acquire,
    /// Extends their lease.
    Renew,
    /// Removes them.
    Release,
    /// Grants or renews a lock of `GET_LOCK`, whose name takes the place of the table.
    AcquireName,
    /// Removes such a lock.
    ReleaseName,
}

/// Raises or lifts the barrier of a schema change. The reply is the age of the oldest transaction or write in its way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BarrierRequest {
    /// Identifies the barrier.
    pub id: u64,
    /// The tables that change.
    pub tables: Vec<LockScope>,
    /// Whether new transactions and writes are held back.
    pub holds: bool,
    /// Transactions and loads that have been idle for longer are ignored.
    pub max_idle: Duration,
    /// Older transactions are ignored, unless they have written to the tables.
    pub max_age: Duration,
}
