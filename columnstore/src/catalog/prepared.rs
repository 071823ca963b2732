//! The prepared transactions of a state. Each must be able to commit, so changes that conflict with one are refused.

use std::sync::Arc;

use super::{Catalog, updated_rows};
use crate::log::{Change, InsertedRows, encode_changes};
use crate::table::key_conflict::AddedRows;
use crate::table::{Partition, Stored, Table};
use crate::{Error, MAX_RECORD_BYTES, Result};

/// A prepared transaction.
pub(crate) struct Prepared {
    /// The ordinal of the deciding partition.
    pub(crate) decider: u32,
    /// Inserts, attached segments, deletes and truncations.
    pub(crate) changes: Vec<Change>,
    /// The rows that it adds to each partition of a table.
    pub(super) added: Vec<(u64, usize, Partition)>,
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

impl Change {
    /// The table whose contents it changes. Flushes and merges change none.
    pub(crate) fn modified_table(&self) -> Option<u64> {
        place_of(self).map(|(table, _)| table)
    }
}

impl Catalog {
    /// The prepared transactions that change a table.
    pub(crate) fn prepared_on(&self, table: u64) -> impl Iterator<Item = u64> {
        self.prepared.iter().filter(move |(_, prepared)| prepared.touches(table, None)).map(|(transaction, _)| *transaction)
    }

    /// Whether a prepared transaction changes a partition of a table.
    pub(crate) fn is_prepared(&self, table: u64, partition: usize) -> bool {
        self.prepared.values().any(|prepared| prepared.touches(table, Some(partition)))
    }

    /// [`Error::Conflict`] if changes would prevent a prepared transaction from committing.
    pub(crate) fn check_prepared(&self, changes: &[Change]) -> Result<()> {
        if self.prepared.is_empty() {
            return Ok(());
        }
        for change in changes {
            match change {
                // A flush or merge prepares it again with new addresses. Any other repetition fails when it is applied.
                Change::Prepare { transaction, .. } if self.prepared.contains_key(transaction) => {}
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
            if AddedRows::all(&added_rows(table, change)?).conflict(AddedRows::all(theirs), &table.def)?.is_some() {
                return Err(in_use(table));
            }
        }
        Ok(())
    }

    /// Registers a prepared transaction.
    pub(crate) fn prepare(&mut self, transaction: u64, decider: u32, changes: &[Change]) -> Result<()> {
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
                Change::Insert { rows, .. } => {
                    let (columns, bases) = updated_rows::complete(self, id, partition, rows)?;
                    if rows.updated().is_some() {
                        // Their bases may move before the commit.
                        *rows = InsertedRows::new(Arc::clone(&columns))?;
                        rows.bases.clone_from(&bases);
                    }
                    part.memory.push_versions(columns, bases)?;
                }
                Change::Attach { segments, .. } => {
                    for entry in &mut *segments {
                        let committed = self.existing(id)?.partitions.get(partition).map(Arc::as_ref);
                        let others = self.prepared.values().flat_map(|other| &other.added).map(|(_, _, added)| added);
                        let known = Vec::from_iter(committed.into_iter().chain(others).chain([&part]));
                        let stored = self.files.stored(&def, (id, partition), entry, &known);
                        entry.segment = Some(Arc::clone(&stored.segment));
                        part.segments.push(stored);
                    }
                    let next = segments.iter().map(|entry| entry.file.id + 1).max().unwrap_or(0);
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
    pub(crate) fn resolve(&mut self, transaction: u64, commit: bool) -> Result<()> {
        let prepared = self.prepared.remove(&transaction);
        let prepared = prepared.ok_or_else(|| Error::Invalid(format!("transaction {transaction} is not prepared")))?;
        if commit { prepared.changes.iter().try_for_each(|change| self.apply(change)) } else { Ok(()) }
    }

    /// The prepared transactions, each with the ordinal of its deciding partition.
    pub(crate) fn in_doubt(&self) -> Vec<(u64, u32)> {
        self.prepared.iter().map(|(transaction, prepared)| (*transaction, prepared.decider)).collect()
    }

    /// Prepared transactions and decisions, as log records for the manifest.
    pub(crate) fn pending(&self) -> Result<Vec<Vec<u8>>> {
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

/// The rows that a change adds.
fn added_rows(table: &Table, change: &Change) -> Result<Partition> {
    let mut part = Partition::default();
    match change {
        Change::Insert { rows, .. } => part.memory.push(rows.columns(&table.def).map_err(Error::Invalid)?)?,
        Change::Attach { segments, .. } => {
            part.segments
                .extend(segments.iter().filter_map(|entry| Some(Stored::new(entry.segment.clone()?, entry.deleted.clone()))));
        }
        _ => {}
    }
    Ok(part)
}

fn in_use(table: &Table) -> Error {
    Error::Conflict(format!("rows of table '{}' are being changed", table.shown_name()))
}
