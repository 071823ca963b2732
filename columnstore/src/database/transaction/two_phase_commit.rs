//! Two-phase commit with presumed abort, for transactions over several data directories (Mohan, Lindsay and Obermarck,
//! "Transaction Management in the R* Distributed Database Management System", 1986).
//!
//! Every participant but one makes its changes durable without applying them ([`Transaction::prepare`]). Then the decider commits
//! its own changes together with the decision ([`Transaction::commit_deciding`]), and the participants apply theirs
//! ([`Database::resolve`]). A participant that is left in doubt asks the decider ([`Database::outcome`]). A transaction that the
//! decider does not know aborts.
//!
//! A prepared transaction must be able to commit. Until it is resolved it therefore blocks others from changing the rows that it
//! deletes, adding the keys that it adds, and changing the tables that it truncates.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use super::Transaction;
use super::commit_protocol::CommitMode;
use crate::Result;
use crate::catalog::segment_changes::removed_segments;
use crate::database::Database;
use crate::database::head::{Head, Role};
use crate::database::pending_commit::PendingCommit;
use crate::database::snapshots::CommitId;
use crate::log::Change;

/// How long a decided transaction waits for those before it. The caller retries after that.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);

impl Transaction {
    /// Makes the changes durable without publishing them; [`Database::resolve`] does that, whatever happens in between. `decider`
    /// is the ordinal of the deciding partition, for the recovery of a transaction in doubt. Returns the lower bound of the
    /// commit timestamp, for the decider; 0: nothing was changed, and nothing has to be resolved.
    ///
    /// # Errors
    /// As [`Transaction::commit`].
    pub fn prepare(self, transaction: u64, decider: u32) -> Result<u64> {
        self.begin_prepare(transaction, decider)?.finish()
    }

    /// Commits together with the decision that the transaction commits in all participants. `prepared` is the largest value that
    /// their [`Transaction::prepare`] returned, 0 if there are none. Returns the commit timestamp, for the participants.
    ///
    /// # Errors
    /// As [`Transaction::commit`]; [`crate::Error::Conflict`] if the decision to abort was made before; [`crate::Error::InDoubt`] if
    /// transactions that come before it stay in doubt.
    pub fn commit_deciding(self, transaction: u64, prepared: u64) -> Result<u64> {
        self.commit_as(&CommitMode::Decide { transaction, prepared })
    }
}

/// Whether [`Database::outcome`] has aborted a transaction before it could commit.
#[must_use]
pub fn is_aborted(database: &Database, transaction: u64) -> bool {
    database.head.lock().catalog.decided.get(&transaction) == Some(&false)
}

impl PendingCommit<()> {
    /// Begins [`Database::resolve`] or [`Database::resolve_lazily`]. Waits up to `timeout` for the transactions that come before it.
    ///
    /// # Errors
    /// As those do. With a zero `timeout`, [`crate::Error::Conflict`] instead of a wait for a checkpoint or a pause.
    pub fn resolve(
        database: &Arc<Database>,
        transaction: u64,
        commit: Option<u64>,
        lazy: bool,
        timeout: Duration,
    ) -> Result<PendingCommit<()>> {
        if let Some(timestamp) = commit {
            database.snapshots.set_timestamp(transaction, timestamp);
            database.snapshots.wait_to_log(CommitId::Prepared(transaction), timeout)?;
        }
        let resolves = Cell::new(false);
        let plan = |head: &Head| {
            if head.catalog.prepared.contains_key(&transaction) {
                resolves.set(true);
                let change = |lazy| Change::Resolve { transaction, commit: commit.is_some(), lazy };
                let removed = removed_segments(&head.catalog, &change(false));
                // Files may be deleted only when the record that removes them is durable.
                let lazy = lazy && commit.is_some() && removed.is_empty() && matches!(head.role, Role::Master(_));
                return Ok((vec![change(lazy)], removed));
            }
            // Another call has just resolved it: wait until that record is durable.
            let just_now = database.catalog().prepared.contains_key(&transaction);
            let unsynced = !lazy && commit.is_some() && database.lazy_resolutions.lock().contains(transaction);
            Ok((if just_now || unsynced { vec![Change::Forget(vec![])] } else { vec![] }, vec![]))
        };
        let ordered = |head: &mut Head| {
            if let Some(timestamp) = commit.filter(|_| resolves.get()) {
                database.snapshots.log_commit(CommitId::Prepared(transaction), timestamp, &head.catalog);
            }
        };
        let (mut logged, removed) = database.log_changes(!timeout.is_zero(), plan, ordered)?;
        logged.removed.extend(removed);
        let aborts = resolves.get() && commit.is_none();
        Ok(PendingCommit::new(Arc::clone(database), logged, move |database, outcome| {
            if outcome.is_ok() && aborts {
                database.snapshots.abort(CommitId::Prepared(transaction));
            }
            outcome
        }))
    }
}

impl Database {
    /// Commits a prepared transaction at a timestamp, or aborts it (`None`). Idempotent: if it is not prepared here, this only
    /// makes an earlier lazy resolution durable.
    ///
    /// # Errors
    /// [`crate::Error::InDoubt`] if transactions that come before it are in doubt; [`crate::Error::Io`].
    pub fn resolve(self: &Arc<Self>, transaction: u64, commit: Option<u64>) -> Result<()> {
        PendingCommit::resolve(self, transaction, commit, false, RESOLVE_TIMEOUT)?.finish()
    }

    /// As [`Database::resolve`], but a master publishes and replicates a commit without a sync. The decider must keep its decision until
    /// [`Database::resolve`] has succeeded too, which costs nothing if a later commit has synced the log.
    ///
    /// # Errors
    /// As [`Database::resolve`].
    pub fn resolve_lazily(self: &Arc<Self>, transaction: u64, commit: Option<u64>) -> Result<()> {
        PendingCommit::resolve(self, transaction, commit, true, RESOLVE_TIMEOUT)?.finish()
    }

    /// The LSN of this master's first lazy resolution that a power failure could remove from a copy.
    #[must_use]
    pub fn first_lazy_lsn(&self) -> Option<u64> {
        self.lazy_resolutions.lock().first_lsn()
    }

    /// The outcome of a transaction that this directory decides: its commit timestamp, or `None` if it aborts. An undecided one
    /// aborts from here on.
    ///
    /// # Errors
    /// [`crate::Error::Io`].
    pub fn outcome(self: &Arc<Self>, transaction: u64) -> Result<Option<u64>> {
        Ok(if self.commits(transaction)? { Some(self.snapshots.commit_timestamp(transaction)) } else { None })
    }

    fn commits(self: &Arc<Self>, transaction: u64) -> Result<bool> {
        // Published decisions are durable; others may still fail.
        if let Some(commit) = self.catalog().decided.get(&transaction) {
            return Ok(*commit);
        }
        self.commit(|head| match head.catalog.decided.get(&transaction) {
            // Written again, so that the answer waits until the decision is durable.
            Some(commit) => Ok((vec![Change::Decide { transaction, commit: *commit }], *commit)),
            None => Ok((vec![Change::Decide { transaction, commit: false }], false)),
        })
    }

    /// The transactions in doubt, each with the ordinal of its deciding partition.
    #[must_use]
    pub fn in_doubt(&self) -> Vec<(u64, u32)> {
        self.catalog().in_doubt()
    }

    /// Drops decisions that all participants have applied durably.
    ///
    /// # Errors
    /// [`crate::Error::Io`].
    pub fn forget(self: &Arc<Self>, transactions: &[u64]) -> Result<()> {
        self.commit(|head| {
            let known: Vec<u64> = transactions.iter().copied().filter(|t| head.catalog.decided.contains_key(t)).collect();
            Ok((if known.is_empty() { vec![] } else { vec![Change::Forget(known)] }, ()))
        })?;
        self.snapshots.forget(transactions);
        Ok(())
    }
}
