//! What coordinators tell each other about sessions. These types travel as JSON, so their names must not change.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stoa_admin::{LockScope, TableLock};

use crate::ClientProcess;

/// A session at one moment.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SessionReport {
    /// A session without a client has the ID of its statement.
    pub id: u64,
    /// Its user.
    pub user: String,
    /// Tells that user from others that have had the name. Older coordinators do not report it.
    pub account: Option<u64>,
    /// The address of its client.
    pub host: String,
    /// The address of its coordinator; empty outside a cluster.
    pub coordinator: String,
    /// Its current database.
    pub database: String,
    /// Since its last statement ended.
    pub idle: Duration,
    /// Only Flight SQL runs several at once.
    pub statements: Vec<StatementReport>,
    /// The ID in the wait-for graph and the age of each open transaction.
    pub transactions: Vec<(u64, Duration)>,
    /// The locks that it holds, except those of rows.
    pub locks: Vec<Lock>,
    /// The locks that it waits for.
    pub waits: Vec<WaitReport>,
}

/// A running statement.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StatementReport {
    /// Its ID in logs and in the history.
    pub id: u64,
    /// Without passwords.
    pub text: String,
    /// Since it began.
    pub time: Duration,
    /// Morsels that are done, and those of what has begun.
    pub progress: (u64, u64),
    /// Its resource pool, unless that is the built-in one.
    pub pool: Option<String>,
    /// Whether it waits for admission.
    pub queued: bool,
}

/// A wait for locks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WaitReport {
    pub(crate) locks: Vec<Lock>,
    pub(crate) time: Duration,
    /// The transactions that hold the rows.
    pub(crate) holders: Vec<u64>,
}

/// A lock that is held or wanted. Empty names match all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Lock {
    pub(crate) kind: LockKind,
    pub(crate) database: String,
    pub(crate) name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum LockKind {
    Row,
    /// A query reads the table.
    ReadIntent,
    /// A statement or transaction changes or locks rows of the table.
    WriteIntent,
    TableRead,
    TableWrite,
    Named,
}

/// A request to end a session or a statement.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Kill {
    /// Of a session or a statement.
    pub id: u64,
    /// What ends.
    pub scope: KillScope,
    /// The user that it must belong to; `None`: any.
    pub user: Option<String>,
    /// As [`SessionReport::account`].
    #[serde(default)]
    pub account: Option<u64>,
}

/// What KILL ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KillScope {
    /// The running statement.
    Query,
    /// The session.
    Connection,
    /// Whichever of the two has the ID.
    ById,
}

/// What KILL did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KillOutcome {
    /// It cancelled a statement.
    Cancelled,
    /// It ended a session.
    Ended,
    /// The session has no statement to cancel.
    Idle,
    /// The session belongs to another user.
    Denied,
    /// Nothing has the ID.
    Unknown,
}

impl SessionReport {
    /// Its rows in the process list: one per statement, or one if it is idle.
    pub(crate) fn processes(&self) -> Vec<ClientProcess> {
        let (user, host, database) = (self.user.clone(), self.host.clone(), self.database.clone());
        let idle = ClientProcess { id: self.id, user, host, database, time: self.idle, ..ClientProcess::default() };
        if self.statements.is_empty() {
            return vec![idle];
        }
        let running = |StatementReport { text, time, progress, pool, queued, .. }| ClientProcess {
            time,
            text: Some(text),
            progress,
            pool,
            queued,
            ..idle.clone()
        };
        self.statements.iter().cloned().map(running).collect()
    }

    /// The age of its oldest transaction.
    pub(crate) fn transaction_age(&self) -> Option<Duration> {
        self.transactions.iter().map(|(_, age)| *age).max()
    }
}

impl Lock {
    pub(crate) fn new(kind: LockKind, scope: &LockScope) -> Lock {
        Lock { kind, database: scope.database.clone(), name: scope.table.clone() }
    }

    pub(crate) fn of_table(lock: &TableLock) -> Lock {
        Lock::new(if lock.exclusive { LockKind::TableWrite } else { LockKind::TableRead }, &lock.scope)
    }

    pub(crate) fn named(name: &str) -> Lock {
        Lock { kind: LockKind::Named, database: String::new(), name: name.to_owned() }
    }

    pub(super) fn blocks(&self, wanted: &Lock) -> bool {
        use LockKind::{Named, ReadIntent, TableRead, TableWrite, WriteIntent};
        let scope = |lock: &Lock| LockScope { database: lock.database.clone(), table: lock.name.clone() };
        let conflicts = match self.kind {
            Named => wanted.kind == Named,
            TableWrite => matches!(wanted.kind, ReadIntent | WriteIntent | TableRead | TableWrite),
            TableRead => matches!(wanted.kind, WriteIntent | TableWrite),
            WriteIntent => matches!(wanted.kind, TableRead | TableWrite),
            LockKind::Row | ReadIntent => false,
        };
        conflicts && scope(self).overlaps(&scope(wanted))
    }
}
