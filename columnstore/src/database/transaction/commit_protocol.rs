//! The end of a transaction: commit, prepare, or decide ([`super::two_phase_commit`]). Also its bulk changes, loads and
//! truncation, which retry on a conflict because they are too expensive to run again.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_error::Cause;

use super::Transaction;
use crate::catalog::Catalog;
use crate::catalog::segment_changes::removed_segments;
use crate::database::head::Head;
use crate::database::writer::{Load, TableWriter};
use crate::log::Change;
use crate::segment::Segment;
use crate::{Error, Result};

/// How long the commit of loaded rows retries on conflicts.
const LOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for truncation: shorter, so that of two transactions that wait for each other one goes on.
const TRUNCATE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a decision waits for transactions that come before it: longer than the recovery of one that was left in doubt takes.
const DECIDE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a commit waits for a SERIALIZABLE transaction that has validated its tables. That one may in turn wait for this commit.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// How a transaction ends.
pub(super) enum CommitMode {
    Commit,
    /// Its changes are made durable, but not applied: [`Transaction::prepare`].
    Prepare {
        transaction: u64,
        decider: u32,
    },
    /// It commits here, together with the decision for all participants: [`Transaction::commit_deciding`].
    Decide {
        transaction: u64,
        prepared: u64,
    },
}

impl CommitMode {
    /// The changes as they are logged.
    fn records(&self, head: &Head, mut changes: Vec<Change>) -> Result<Vec<Change>> {
        match self {
            CommitMode::Prepare { transaction, decider } if !changes.is_empty() => {
                // Applied once on trial: after a prepare they must not fail.
                let mut made = Catalog::clone(&head.catalog);
                changes.iter().try_for_each(|change| made.apply(change))?;
                return Ok(vec![Change::Prepare { transaction: *transaction, decider: *decider, changes }]);
            }
            CommitMode::Decide { transaction, .. } => {
                if head.catalog.decided.contains_key(transaction) {
                    return Err(Error::Conflict(format!("transaction {transaction} was aborted")));
                }
                changes.push(Change::Decide { transaction: *transaction, commit: true });
            }
            CommitMode::Commit | CommitMode::Prepare { .. } => {}
        }
        Ok(changes)
    }
}

impl Transaction {
    /// Adds the rows of a bulk load, which are on disk when this returns. The transaction can do nothing else with the table.
    ///
    /// # Errors
    /// [`Error::Invalid`] if it has changed the table already; those of [`TableWriter::prepare`]; [`Error::DuplicateKey`].
    pub fn attach(&mut self, writer: TableWriter) -> Result<()> {
        let table = writer.table();
        if self.changed.contains_key(&table.id) || self.loads.iter().any(|load| load.table() == table.id) {
            let what = format!("rows cannot be loaded into table '{}': the transaction changed it", table.name());
            return Err(Error::Invalid(what));
        }
        self.loads.push(writer.load()?);
        Ok(())
    }

    /// Truncates a table, including rows that other transactions add before the commit.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`].
    pub fn truncate(&mut self, name: &str) -> Result<()> {
        let table = self.existing(name)?;
        self.change(&table).truncate();
        Ok(())
    }

    /// Ends the transaction. Returns its commit timestamp, or for a prepare the lower bound of that, or 0 if it changed nothing.
    pub(super) fn commit_as(mut self, mode: &CommitMode) -> Result<u64> {
        if matches!(mode, CommitMode::Prepare { .. }) {
            self.database.ddl_barrier.wait(&self.changed_tables());
        }
        let (inserted, timeout, began) = (self.inserted()?, self.timeout(), Instant::now());
        self.validate_early()?;
        loop {
            match self.try_commit(mode, inserted.clone()) {
                Err(Error::Known(Cause::RowChanged, _)) if began.elapsed() < timeout.max(CLAIM_TIMEOUT) => {
                    std::thread::sleep(RETRY_INTERVAL);
                }
                Err(Error::Conflict(_)) if began.elapsed() < timeout => std::thread::sleep(RETRY_INTERVAL),
                done => return done,
            }
        }
    }

    fn try_commit(&self, mode: &CommitMode, rows: Vec<Change>) -> Result<u64> {
        self.loads.iter().try_for_each(Load::catch_up)?;
        let snapshots = &self.database.snapshots;
        let decided = match mode {
            CommitMode::Decide { transaction, prepared: prepared @ 1.. } => {
                snapshots.decide(*transaction, self.changed_tables().collect(), *prepared, DECIDE_TIMEOUT)?
            }
            _ => 0,
        };
        let since = Cell::new(0);
        let plan = |head: &Head| {
            let changes = self.changes(head, rows)?;
            self.check_locks(head, &changes)?;
            self.check_reads(head, &changes)?;
            let removed: Vec<Arc<Segment>> = match mode {
                CommitMode::Prepare { .. } => vec![],
                _ => changes.iter().flat_map(|change| removed_segments(&head.catalog, change)).collect(),
            };
            let records = mode.records(head, changes)?;
            if let (CommitMode::Prepare { transaction, .. }, [_, ..]) = (mode, &records[..]) {
                since.set(snapshots.prepare(*transaction, self.changed_tables().collect()));
            }
            Ok((records, removed))
        };
        let order = |head: &mut Head| match mode {
            CommitMode::Decide { transaction, .. } if decided > 0 => snapshots.log_commit(*transaction, decided, &head.catalog),
            _ => {}
        };
        match (self.database.commit_then(plan, order), mode) {
            (Ok(removed), _) => removed.iter().for_each(|segment| segment.set_delete_on_drop(true)),
            (Err(error), CommitMode::Prepare { transaction, .. } | CommitMode::Decide { transaction, .. }) => {
                if since.get() + decided > 0 {
                    snapshots.abort(*transaction);
                }
                return Err(error);
            }
            (Err(error), CommitMode::Commit) => return Err(error),
        }
        Ok(match mode {
            CommitMode::Prepare { .. } => since.get(),
            _ if decided > 0 => decided,
            _ => snapshots.timestamp(),
        })
    }

    fn changed_tables(&self) -> impl Iterator<Item = u64> + Clone {
        self.changed.keys().copied().chain(self.loads.iter().map(Load::table))
    }

    fn timeout(&self) -> Duration {
        if !self.loads.is_empty() {
            LOAD_TIMEOUT
        } else if self.changed.values().any(|changed| changed.truncated) {
            TRUNCATE_TIMEOUT
        } else {
            Duration::ZERO
        }
    }
}
