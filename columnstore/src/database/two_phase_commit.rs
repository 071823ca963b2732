//! Two-phase commit with presumed abort, for transactions over several data directories (Mohan, Lindsay and Obermarck,
//! "Transaction Management in the R* Distributed Database Management System", 1986).
//!
//! Every participant but one makes its changes durable without applying them ([`Transaction::prepare`]). Then the decider commits
//! its own changes together with the decision ([`Transaction::commit_deciding`]), and the participants apply theirs
//! ([`Database::resolve`]). A participant that is left in doubt asks the decider ([`Database::outcome`]). A transaction that the
//! decider does not know aborts.
//!
//! A prepared transaction must be able to commit. Until it is resolved it therefore blocks others from changing the rows that it
//! deletes, adding the keys that it adds, changing the tables that it truncates, and moving the rows of its partitions.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::ArrayRef;

use super::commit::Head;
use super::commit_protocol::CommitMode;
use super::replica::removed_segments;
use super::{Catalog, Database, Transaction};
use crate::keys::SoughtKeys;
use crate::log::{Change, encode_changes};
use crate::table::{Partition, Table};
use crate::{Error, MAX_RECORD_BYTES, Result};

/// How long a decided transaction waits for those before it. The caller retries after that.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);

/// A prepared transaction.
pub(crate) struct Prepared {
    /// The ordinal of the deciding partition.
    pub(crate) decider: u32,
    /// Inserts, attached segments, deletes and truncations.
    pub(crate) changes: Vec<Change>,
    /// The rows that it adds to each partition of a table.
    added: Vec<(u64, usize, Partition)>,
}

impl Prepared {
    /// Whether it changes a partition of a table; `None`: any.
    fn touches(&self, table: u64, partition: Option<usize>) -> bool {
        let mut places = self.changes.iter().filter_map(place_of);
        places.any(|(t, p)| t == table && partition.is_none_or(|partition| p.is_none_or(|p| p == partition)))
    }

    /// Whether it truncates a table.
    fn empties(&self, table: u64) -> bool {
        self.changes.iter().any(|change| matches!(change, Change::TruncateTable(id) if *id == table))
    }
}

/// The table and partition that a change affects; `None`: all partitions.
fn place_of(change: &Change) -> Option<(u64, Option<usize>)> {
    match change {
        Change::Insert { table, partition, .. }
        | Change::Attach { table, partition, .. }
        | Change::Delete { table, partition, .. } => Some((*table, Some(*partition))),
        Change::TruncateTable(table) => Some((*table, None)),
        _ => None,
    }
}

impl Catalog {
    /// Whether a prepared transaction changes a partition of a table.
    pub(super) fn is_prepared(&self, table: u64, partition: usize) -> bool {
        self.prepared.values().any(|prepared| prepared.touches(table, Some(partition)))
    }

    /// [`Error::Conflict`] if changes would prevent a prepared transaction from committing.
    pub(super) fn check_prepared(&self, changes: &[Change]) -> Result<()> {
        if self.prepared.is_empty() {
            return Ok(());
        }
        for change in changes {
            match change {
                Change::Prepare { changes, .. } => self.check_prepared(changes)?,
                Change::DropTable(id) | Change::TruncateTable(id) | Change::AlterTable { id, .. }
                    if self.prepared.values().any(|prepared| prepared.touches(*id, None)) =>
                {
                    return Err(in_use(self.existing(*id)?));
                }
                Change::Insert { table, .. } | Change::Attach { table, .. } | Change::Delete { table, .. }
                    if self.prepared.values().any(|prepared| prepared.empties(*table)) =>
                {
                    return Err(in_use(self.existing(*table)?));
                }
                Change::Delete { table, partition, rows } => {
                    let same = |other: &Change| match other {
                        Change::Delete { table: t, partition: p, rows: others } => {
                            (t, p) == (table, partition) && !others.is_disjoint(rows)
                        }
                        _ => false,
                    };
                    if self.prepared.values().flat_map(|prepared| &prepared.changes).any(same) {
                        return Err(in_use(self.existing(*table)?));
                    }
                }
                Change::Insert { table, partition, .. } | Change::Attach { table, partition, .. } => {
                    self.check_prepared_keys(*table, *partition, change)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Fails if a change adds a unique key that a prepared transaction adds.
    fn check_prepared_keys(&self, id: u64, partition: usize, change: &Change) -> Result<()> {
        // A table that the same commit creates is not in this state.
        let Some(table) = self.table_of(id).filter(|table| !table.def.unique_keys.is_empty()) else { return Ok(()) };
        for (_, _, theirs) in self.prepared.values().flat_map(|p| &p.added).filter(|(t, p, _)| (*t, *p) == (id, partition)) {
            for (number, key) in table.def.unique_keys.iter().enumerate() {
                for columns in key_columns(table, change, &key.columns)? {
                    if !SoughtKeys::of_key(columns).find(&table.def, number, theirs)?.is_empty() {
                        return Err(in_use(table));
                    }
                }
            }
        }
        Ok(())
    }

    /// Registers a prepared transaction.
    pub(super) fn prepare(&mut self, transaction: u64, decider: u32, changes: &[Change]) -> Result<()> {
        if self.prepared.contains_key(&transaction) {
            return Err(Error::Invalid(format!("transaction {transaction} is already prepared")));
        }
        let mut prepared = Prepared { decider, changes: changes.to_vec(), added: vec![] };
        for change in &mut prepared.changes {
            let Some((id, partition)) = place_of(change) else {
                return Err(Error::Invalid("a transaction cannot prepare a change of this kind".into()));
            };
            let def = Arc::clone(&self.existing(id)?.def);
            let Some(partition) = partition else { continue };
            let mut part = Partition::default();
            match change {
                Change::Insert { rows, .. } => part.memory.push(rows.columns(&def).map_err(Error::Invalid)?)?,
                Change::Attach { segments, .. } => {
                    for entry in &mut *segments {
                        let stored = self.files.stored(&def, id, partition, entry);
                        entry.segment = Some(Arc::clone(&stored.segment));
                        part.segments.push(stored);
                    }
                    let next = segments.iter().map(|entry| entry.id + 1).max().unwrap_or(0);
                    self.next_segment_id = self.next_segment_id.max(next);
                }
                _ => continue,
            }
            prepared.added.push((id, partition, part));
        }
        self.prepared.insert(transaction, Arc::new(prepared));
        Ok(())
    }

    /// Applies the changes of a prepared transaction, or drops them.
    pub(super) fn resolve(&mut self, transaction: u64, commit: bool) -> Result<()> {
        let prepared = self.prepared.remove(&transaction);
        let prepared = prepared.ok_or_else(|| Error::Invalid(format!("transaction {transaction} is not prepared")))?;
        if commit { prepared.changes.iter().try_for_each(|change| self.apply(change)) } else { Ok(()) }
    }

    /// The prepared transactions, each with the ordinal of its deciding partition.
    pub(super) fn in_doubt(&self) -> Vec<(u64, u32)> {
        self.prepared.iter().map(|(transaction, prepared)| (*transaction, prepared.decider)).collect()
    }

    /// Prepared transactions and decisions, as log records for the manifest.
    pub(super) fn pending(&self) -> Result<Vec<Vec<u8>>> {
        let prepare = |(transaction, prepared): (&u64, &Arc<Prepared>)| Change::Prepare {
            transaction: *transaction,
            decider: prepared.decider,
            changes: prepared.changes.clone(),
        };
        let encode = |changes: &[Change]| encode_changes(changes, MAX_RECORD_BYTES);
        let mut bodies = self.prepared.iter().map(|p| encode(&[prepare(p)])).collect::<Result<Vec<_>>>()?;
        let decide = |(transaction, commit): (&u64, &bool)| Change::Decide { transaction: *transaction, commit: *commit };
        let decisions: Vec<Change> = self.decided.iter().map(decide).collect();
        for decisions in decisions.chunks(1 << 16) {
            bodies.push(encode(decisions)?);
        }
        Ok(bodies)
    }
}

/// The key columns of the rows that a change adds.
fn key_columns(table: &Table, change: &Change, key: &[u32]) -> Result<Vec<Vec<ArrayRef>>> {
    match change {
        Change::Insert { rows, .. } => {
            let columns = rows.columns(&table.def).map_err(Error::Invalid)?;
            Ok(vec![key.iter().map(|column| Arc::clone(&columns[*column as usize])).collect()])
        }
        Change::Attach { segments, .. } => {
            segments.iter().filter_map(|entry| entry.segment.as_ref()).map(|segment| segment.whole(key)).collect()
        }
        _ => Ok(vec![]),
    }
}

fn in_use(table: &Table) -> Error {
    Error::Conflict(format!("rows of table '{}' are being changed", table.name()))
}

impl Transaction {
    /// Makes the changes durable without publishing them; [`Database::resolve`] does that, whatever happens in between. `decider`
    /// is the ordinal of the deciding partition, for the recovery of a transaction in doubt. Returns the lower bound of the
    /// commit timestamp, for the decider; 0: nothing was changed, and nothing has to be resolved.
    ///
    /// # Errors
    /// As [`Transaction::commit`].
    pub fn prepare(self, transaction: u64, decider: u32) -> Result<u64> {
        self.commit_as(&CommitMode::Prepare { transaction, decider })
    }

    /// Commits together with the decision that the transaction commits in all participants. `prepared` is the largest value that
    /// their [`Transaction::prepare`] returned, 0 if there are none. Returns the commit timestamp, for the participants.
    ///
    /// # Errors
    /// As [`Transaction::commit`]; [`Error::Conflict`] if the decision to abort was made before; [`Error::InDoubt`] if
    /// transactions that come before it stay in doubt.
    pub fn commit_deciding(self, transaction: u64, prepared: u64) -> Result<u64> {
        self.commit_as(&CommitMode::Decide { transaction, prepared })
    }
}

impl Database {
    /// Commits a prepared transaction at a timestamp, or aborts it (`None`). Idempotent: nothing happens if it is not prepared
    /// here.
    ///
    /// # Errors
    /// [`Error::InDoubt`] if transactions that come before it are in doubt; [`Error::Io`].
    pub fn resolve(self: &Arc<Self>, transaction: u64, commit: Option<u64>) -> Result<()> {
        if let Some(timestamp) = commit {
            self.snapshots.wait_to_log(transaction, timestamp, RESOLVE_TIMEOUT)?;
        }
        let resolves = Cell::new(false);
        let plan = |head: &Head| {
            if head.catalog.prepared.contains_key(&transaction) {
                resolves.set(true);
                let change = Change::Resolve { transaction, commit: commit.is_some() };
                let removed = removed_segments(&head.catalog, &change);
                return Ok((vec![change], removed));
            }
            // Another call has just resolved it: wait until that record is durable.
            let just_now = self.catalog().prepared.contains_key(&transaction);
            Ok((if just_now { vec![Change::Forget(vec![])] } else { vec![] }, vec![]))
        };
        let ordered = |head: &mut Head| {
            if let Some(timestamp) = commit.filter(|_| resolves.get()) {
                self.snapshots.log_commit(transaction, timestamp, &head.catalog);
            }
        };
        let removed = self.commit_then(plan, ordered)?;
        removed.iter().for_each(|segment| segment.set_delete_on_drop(true));
        if resolves.get() && commit.is_none() {
            self.snapshots.abort(transaction);
        }
        Ok(())
    }

    /// The outcome of a transaction that this directory decides: its commit timestamp, or `None` if it aborts. An undecided one
    /// aborts from here on.
    ///
    /// # Errors
    /// [`Error::Io`].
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

    /// Drops decisions that all participants have applied.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn forget(self: &Arc<Self>, transactions: &[u64]) -> Result<()> {
        self.commit(|head| {
            let known: Vec<u64> = transactions.iter().copied().filter(|t| head.catalog.decided.contains_key(t)).collect();
            Ok((if known.is_empty() { vec![] } else { vec![Change::Forget(known)] }, ()))
        })?;
        self.snapshots.forget(transactions);
        Ok(())
    }
}
