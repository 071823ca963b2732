//! Lock waits, and the sessions that cause them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use stoa_columnstore::LockWait;
use stoa_error::Cause;
use stoa_plan::names::TableName;

use super::Sessions;
use super::activity::Activity;
use super::report::{Lock, LockKind, SessionReport, WaitReport};
use crate::{Error, Result, Store, Transaction};

/// The most holders that an error names.
const NAMED_HOLDERS: usize = 3;

/// Fetches the wait-for graph of a database.
pub type WaitGraph = Box<dyn Fn() -> Vec<LockWait> + Send + Sync>;

/// The graphs that one listing has fetched, by database.
pub(super) type Graphs = BTreeMap<String, Vec<LockWait>>;

/// A wait in progress.
pub(super) struct Wait {
    locks: Vec<Lock>,
    since: Instant,
    /// The transaction that waits for rows.
    rows: Option<(u64, WaitGraph)>,
}

impl Wait {
    pub fn report(&self, graphs: Option<&mut Graphs>) -> WaitReport {
        let mut holders = vec![];
        if let (Some(graphs), Some((waiter, fetch)), Some(lock)) = (graphs, &self.rows, self.locks.first()) {
            let graph = graphs.entry(lock.database.clone()).or_insert_with(fetch);
            holders.extend(graph.iter().filter(|edge| edge.waiter == *waiter).map(|edge| edge.holder));
        }
        WaitReport { locks: self.locks.clone(), time: self.since.elapsed(), holders }
    }
}

impl WaitReport {
    /// The sessions in the way of the session `waiter`, each with a lock that it blocks.
    pub(crate) fn blockers<'a>(&'a self, waiter: u64, all: &'a [SessionReport]) -> Vec<(&'a Lock, &'a SessionReport)> {
        let find = |blocks: &dyn Fn(&SessionReport, &Lock) -> bool| -> Vec<_> {
            all.iter().filter_map(|other| Some((self.locks.iter().find(|lock| blocks(other, lock))?, other))).collect()
        };
        let holders = find(&|other, wanted| {
            // The global lock does not wait for idle transactions.
            let counts =
                |held: &Lock| held.kind != LockKind::WriteIntent || !wanted.database.is_empty() || !other.statements.is_empty();
            other.transactions.iter().any(|(id, _)| self.holders.contains(id))
                || other.id != waiter && other.locks.iter().any(|held| counts(held) && held.blocks(wanted))
        });
        if !holders.is_empty() {
            return holders;
        }
        // New writers queue after a pending LOCK TABLES.
        find(&|other, wanted| {
            wanted.kind == LockKind::WriteIntent
                && other.waits.iter().flat_map(|wait| &wait.locks).any(|lock| lock.blocks(wanted))
        })
    }
}

/// Lists the lock waits of a session, and names the holder when one times out.
#[derive(Clone, Copy)]
pub(crate) struct Waiter<'a> {
    pub store: &'a dyn Store,
    pub activity: &'a Activity,
}

impl Waiter<'_> {
    pub fn for_locks<T>(self, locks: impl IntoIterator<Item = Lock>, wait: impl FnOnce() -> Result<T>) -> Result<T> {
        self.run(Wait { locks: locks.into_iter().collect(), since: Instant::now(), rows: None }, wait)
    }

    pub fn for_rows(
        self,
        table: &str,
        transaction: &mut dyn Transaction,
        wait: impl FnOnce(&mut dyn Transaction) -> Result<()>,
    ) -> Result<()> {
        let (database, name) = TableName::decode(table).resolve(self.store.database_name());
        let locks = vec![Lock { kind: LockKind::Row, database: database.to_lowercase(), name: name.to_lowercase() }];
        let rows = Some((transaction.lock_owner(), transaction.wait_graph()));
        self.run(Wait { locks, since: Instant::now(), rows }, || wait(transaction))
    }

    fn run<T>(self, wait: Wait, run: impl FnOnce() -> Result<T>) -> Result<T> {
        let wait = Arc::new(wait);
        self.activity.add_wait(&wait);
        match (run(), self.activity.id()) {
            (Err(Error::Known(Cause::LockTimeout, message)), Some(id)) => {
                Err(Error::Known(Cause::LockTimeout, message + &self.holders(&wait, id.into())))
            }
            (ended, _) => ended,
        }
    }

    /// The end of a timeout message; empty if the holder is gone or unknown.
    fn holders(self, wait: &Wait, waiter: u64) -> String {
        let (sessions, wait) = (Sessions::of(self.store), wait.report(Some(&mut Graphs::default())));
        let mut all = sessions.local(false);
        if wait.blockers(waiter, &all).is_empty() {
            all = sessions.remote(false);
        }
        let describe = |(_, holder): (&Lock, &SessionReport)| {
            let SessionReport { id, user, host, idle, .. } = holder;
            match (sessions.may_see(holder), holder.statements.is_empty()) {
                (false, _) => format!("session {id}"),
                (true, false) => format!("session {id} ({user}@{host})"),
                (true, true) => format!("session {id} ({user}@{host}, idle for {} s)", idle.as_secs()),
            }
        };
        let names: Vec<String> = wait.blockers(waiter, &all).into_iter().take(NAMED_HOLDERS).map(describe).collect();
        if names.is_empty() { String::new() } else { format!("; blocked by {}", names.join(", ")) }
    }
}
