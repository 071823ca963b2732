//! The end of a transaction: commit, prepare, or decide ([`super::two_phase_commit`]). Also its bulk changes, loads and
//! truncation, which retry on a conflict because they are too expensive to run again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_error::Cause;

use super::Transaction;
use super::two_phase_commit::is_aborted;
use crate::catalog::Catalog;
use crate::catalog::segment_changes::{added_files, removed_segments, retire};
use crate::database::head::Head;
use crate::database::pending_commit::{Logged, PendingCommit};
use crate::database::snapshots::CommitId;
use crate::database::staging;
use crate::database::writer::{Load, TableWriter};
use crate::log::Change;
use crate::segment::Segment;
use crate::{Error, Result};

/// How long the commit of loaded rows retries on conflicts.
const LOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for truncation: shorter, so that of two transactions that wait for each other one goes on.
const TRUNCATE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a commit waits for a SERIALIZABLE transaction that has validated its tables. That one may in turn wait for this commit.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a commit waits for the prepared transactions before it. Their other partitions may be slow, and a timeout loses its work.
const TURN_TIMEOUT: Duration = Duration::from_secs(30);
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
    /// A writer for [`Transaction::attach`], with the definition of the table that the transaction sees.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`].
    pub fn table_writer(&self, name: &str) -> Result<TableWriter> {
        Ok(TableWriter::new(Arc::clone(&self.database), self.existing(name)?, false))
    }

    /// Adds the rows of a bulk load, which are on disk when this returns. The transaction can do nothing else with the table.
    ///
    /// # Errors
    /// [`Error::Invalid`] if it has changed the table already; those of [`TableWriter::prepare`]; [`Error::DuplicateKey`].
    pub fn attach(&mut self, writer: TableWriter) -> Result<()> {
        let table = writer.table();
        if self.changed.get_mut().contains_key(&table.id) || self.loads.iter().any(|load| load.table() == table.id) {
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

    /// Whether its prepare may compute, retry or wait for DDL for long.
    #[doc(hidden)]
    #[must_use]
    pub fn may_prepare_slowly(&self) -> bool {
        self.database.ddl_barrier.is_raised()
            || !self.timeout().is_zero()
            || self.changed.lock().values().any(|changed| changed.is_large())
    }

    /// Begins [`Transaction::prepare`].
    ///
    /// # Errors
    /// As that does.
    #[doc(hidden)]
    pub fn begin_prepare(mut self, transaction: u64, decider: u32) -> Result<PendingCommit<u64>> {
        let mode = &CommitMode::Prepare { transaction, decider };
        let logged = self.end_with(mode, |own, rows| own.try_prepare(mode, rows, transaction))?;
        let has_changes = logged.has_changes;
        Ok(PendingCommit::new(Arc::clone(&self.database), logged, move |database, outcome| {
            // Its locks last until the prepare is published.
            let _open = self;
            outcome.inspect_err(|_| database.snapshots.abort(CommitId::Prepared(transaction)))?;
            Ok(if has_changes { database.snapshots.end_prepare(transaction) } else { 0 })
        }))
    }

    /// Commits the transaction. Returns its commit timestamp.
    pub(super) fn commit_as(mut self, mode: &CommitMode) -> Result<u64> {
        self.end_with(mode, |own, rows| own.try_commit(mode, rows))
    }

    /// Makes attempts to log the changes, given the inserted rows.
    fn end_with<T>(&mut self, mode: &CommitMode, attempt: impl Fn(&Transaction, &[Change]) -> Result<T>) -> Result<T> {
        loop {
            match self.end_as_written(mode, &attempt) {
                Err(error) if self.follow_after(&error) => {}
                Err(Error::Conflict(_)) if self.has_orphans() => self.rewrite_orphans()?,
                ended => return ended,
            }
        }
    }

    /// The same with the definitions and segments that the changes have now.
    fn end_as_written<T>(&mut self, mode: &CommitMode, attempt: impl Fn(&Transaction, &[Change]) -> Result<T>) -> Result<T> {
        let inserted = self.inserted()?;
        staging::wait(&self.database, added_files(&inserted).chain(self.loads.iter().flat_map(Load::segments)))?;
        if matches!(mode, CommitMode::Prepare { .. }) {
            self.database.ddl_barrier.wait(&self.changed_tables());
        }
        let began = Instant::now();
        self.validate_early()?;
        let attempt = || attempt(self, &inserted);
        self.commit_with_retries(attempt, |timeout| {
            let has_time = began.elapsed() < timeout
                && !matches!(mode, CommitMode::Decide { transaction, .. } if is_aborted(&self.database, *transaction));
            if has_time {
                std::thread::sleep(RETRY_INTERVAL);
            }
            has_time
        })
    }

    /// Retries on conflicts that may go away. `wait` pauses before the next attempt, or returns false once the given timeout is over.
    fn commit_with_retries<T>(&self, attempt: impl Fn() -> Result<T>, mut wait: impl FnMut(Duration) -> bool) -> Result<T> {
        let timeout = self.timeout();
        loop {
            let result = self.loads.iter().try_for_each(Load::catch_up).and_then(|()| attempt());
            let retries = match &result {
                Err(Error::Known(Cause::RowChanged, _)) => wait(timeout.max(CLAIM_TIMEOUT)),
                Err(Error::Conflict(_)) if !timeout.is_zero() && !self.has_orphans() => {
                    self.check_committed_conflicts()?;
                    wait(timeout)
                }
                _ => false,
            };
            if !retries {
                return result;
            }
        }
    }

    fn try_commit(&self, mode: &CommitMode, rows: &[Change]) -> Result<u64> {
        match *mode {
            CommitMode::Decide { prepared: after @ 1.., .. } => self.commit_in_turn(mode, rows, after),
            _ if self.commit_now(mode, rows)? => Ok(self.database.timestamp()),
            _ => self.commit_in_turn(mode, rows, 0),
        }
    }

    /// Validates the changes. Returns them as they are logged, and the segments that they remove.
    fn plan(&self, head: &Head, mode: &CommitMode, rows: &[Change]) -> Result<(Vec<Change>, Vec<Arc<Segment>>)> {
        let changes = self.changes(head, rows.to_vec())?;
        self.check_locks(head, &changes)?;
        self.check_reads(head, &changes)?;
        let removed = changes.iter().flat_map(|change| removed_segments(&head.catalog, change)).collect();
        Ok((mode.records(head, changes)?, removed))
    }

    fn try_prepare(&self, mode: &CommitMode, rows: &[Change], transaction: u64) -> Result<Logged> {
        let (snapshots, mut is_pending) = (&self.database.snapshots, false);
        let plan = |head: &Head| {
            let (records, _) = self.plan(head, mode, rows)?;
            // A repeated number fails, and must not abort the transaction that has it.
            is_pending = !records.is_empty() && !head.catalog.prepared.contains_key(&transaction);
            if is_pending {
                snapshots.begin_prepare(transaction, self.changed_tables());
            }
            Ok((records, ()))
        };
        let logged = self.database.log_changes(true, plan, |_| ());
        if logged.is_err() && is_pending {
            snapshots.abort(CommitId::Prepared(transaction));
        }
        logged.map(|(logged, ())| logged)
    }

    /// Commits, unless that would overtake a pending commit to the same table. Returns whether it did.
    fn commit_now(&self, mode: &CommitMode, rows: &[Change]) -> Result<bool> {
        let removed = self.database.commit(|head| {
            let (records, removed) = self.plan(head, mode, rows)?;
            if self.database.snapshots.would_overtake(records.iter().filter_map(Change::modified_table)) {
                // A conflict is reported without the wait.
                return head.catalog.check_prepared(&records).map(|()| (vec![], None));
            }
            Ok((records, Some(removed)))
        })?;
        retire(&self.database.catalog(), removed.iter().flatten());
        Ok(removed.is_some())
    }

    /// Reserves a timestamp later than `after`, and commits once the earlier commits to the same tables are logged.
    fn commit_in_turn(&self, mode: &CommitMode, rows: &[Change], after: u64) -> Result<u64> {
        let snapshots = &self.database.snapshots;
        let timestamp = snapshots.reserve(&self.database.head.lock(), self.changed_tables(), after);
        let (id, mut decided) = (CommitId::Reserved(timestamp), None);
        let logged = |head: &mut Head| {
            snapshots.log_commit(id, timestamp, &head.catalog);
            if let CommitMode::Decide { transaction, .. } = *mode {
                snapshots.note_decision(transaction, timestamp);
                decided = Some(transaction);
            }
        };
        let turn = snapshots.wait_to_log(id, TURN_TIMEOUT);
        let committed = turn.and_then(|()| self.database.commit_then(|head| self.plan(head, mode, rows), logged));
        // Also after a success, which may have had nothing to log.
        snapshots.abort(id);
        let removed = committed.inspect_err(|_| snapshots.forget(decided.as_slice()))?;
        retire(&self.database.catalog(), &removed);
        Ok(timestamp)
    }

    fn changed_tables(&self) -> impl Iterator<Item = u64> + Clone {
        Vec::from_iter(self.changed.lock().keys().copied()).into_iter().chain(self.loads.iter().map(Load::table))
    }

    fn timeout(&self) -> Duration {
        if !self.loads.is_empty() {
            LOAD_TIMEOUT
        } else if self.changed.lock().values().any(|changed| changed.truncated) {
            TRUNCATE_TIMEOUT
        } else {
            Duration::ZERO
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array, RecordBatch};
    use arrow::datatypes::DataType;

    use super::*;
    use crate::{BitmapIndex, ColumnDef, Database, Options, RowNames, TableDef, UniqueKey};

    /// Counts the retries, up to 3, of a load that deletes the same row as a rival transaction.
    fn retries(end_rival: fn(Transaction)) -> u32 {
        let folder = tempfile::tempdir().unwrap();
        let database =
            Database::open(folder.path(), Options { default_partitions: 1, fsync: false, ..Options::default() }).unwrap();
        let id = ColumnDef {
            name: "id".into(),
            ty: DataType::Int64,
            nullable: true,
            bitmap_index: BitmapIndex::Auto,
            sql_type: "BIGINT".into(),
        };
        let def = TableDef { name: "loaded".into(), columns: vec![id], shard_key: vec![0], ..TableDef::default() };
        let unique_keys = vec![UniqueKey { name: "PRIMARY KEY".into(), columns: vec![0] }];
        database.create_table(TableDef { name: "offsets".into(), unique_keys, ..def.clone() }).unwrap();
        database.create_table(def).unwrap();
        let row = RecordBatch::try_from_iter([("id", Arc::new(Int64Array::from(vec![1])) as ArrayRef)]).unwrap();
        let mut first = database.begin();
        first.insert("offsets", &row, RowNames::default()).unwrap();
        first.commit().unwrap();

        let (mut load, mut rival) = (database.begin(), database.begin());
        for transaction in [&mut load, &mut rival] {
            let address = transaction.duplicates("offsets", &row, RowNames::default()).unwrap()[0].1;
            transaction.delete("offsets", &[address]).unwrap();
        }
        let mut writer = load.table_writer("loaded").unwrap();
        writer.push(&row).unwrap();
        load.attach(writer).unwrap();
        end_rival(rival);

        let mut waits = 0;
        let attempt = || load.try_commit(&CommitMode::Commit, &[]);
        let result = load.commit_with_retries(attempt, |_| {
            waits += 1;
            waits < 3
        });
        assert!(matches!(result, Err(Error::Conflict(_))), "{result:?}");
        waits
    }

    #[test]
    fn a_load_retries_only_while_its_rival_can_roll_back() {
        assert_eq!(retries(|rival| rival.commit().unwrap()), 0);
        assert_eq!(retries(|rival| assert_ne!(rival.prepare(7, 0).unwrap(), 0)), 3);
    }
}
