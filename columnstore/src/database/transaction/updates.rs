//! Updates that write only the columns that they change. Each is still a delete and an insert; only the stored form differs.
//!
//! Many rows of a segment become a patched segment, in which all other rows are deleted. Wide rows are complete in memory, but the log
//! refers to their older versions. Both forms need those where the transaction saw them, so after a merge the rows are written whole.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use roaring::RoaringBitmap;

use super::write_set::TableChanges;
use super::{Transaction, split, taken};
use crate::catalog::Catalog;
use crate::database::Database;
use crate::database::insert::RecordBudget;
use crate::database::patch::{self, Overlay};
use crate::database::rewrite::RewriteJob;
use crate::definition::conform::{RowNames, canonical_column};
use crate::log::{Change, InsertedRows};
use crate::table::address::RowLocation;
use crate::table::base_row::{BaseRow, BaseRows};
use crate::table::keys::read_rows;
use crate::table::{OWN_ROWS, Partition, Stored, Table};
use crate::values::sizes::row_bytes;
use crate::version::VERSION_5;
use crate::{Error, Result};

/// A row is wide if its unchanged columns have this fraction of [`crate::Options::segment_rows`] in bytes: 512 by default. A narrower one
/// is logged whole, which costs replicas and recovery less than reading it.
const WIDE_FRACTION: usize = 2048;

/// Which rows of a batch replace which, and how they differ.
#[derive(Clone, Copy, Debug)]
pub struct Replaced<'a> {
    /// Pairs of a row and the address of its older version, by ascending row.
    pub rows: &'a [(usize, u64)],
    /// The ordinals of the columns that may differ, ascending.
    pub changed: &'a [u32],
}

/// The partition and the segment of an address.
fn segment_at(table: &Table, address: u64) -> Option<(usize, &Stored)> {
    let (ordinal, RowLocation::Segment { id, .. }) = RowLocation::of(address) else { return None };
    let partition = table.partition_of(ordinal)?;
    Some((partition, table.partitions[partition].stored(id)?))
}

#[doc(hidden)]
impl Transaction {
    /// The memory that [`Transaction::patch`] needs besides the new values, for a number of `rows` in the segment of an address.
    /// `None` if inserting whole rows costs less.
    ///
    /// # Errors
    /// Storage errors.
    pub fn patch_memory(&self, name: &str, address: u64, rows: u64, changed: &[u32]) -> Result<Option<usize>> {
        let (table, options) = (self.existing(name)?, self.database.options());
        let Some((_, Stored { segment, .. })) = segment_at(&table, address) else { return Ok(None) };
        // The margin pays for syncing a file, and for the merge of the siblings.
        if !patch::pays(&self.database, &table.def, segment, changed, rows, options.segment_rows as u64)? {
            return Ok(None);
        }
        Ok(Some(patch::peak_bytes(segment, changed)? as usize).filter(|bytes| *bytes <= options.segment_bytes))
    }

    /// Inserts new versions of distinct rows of one segment, which the transaction has deleted. `values` are their `changed` columns.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a value does not fit or the rows are not such; storage errors.
    pub fn patch(&mut self, name: &str, addresses: &[u64], changed: &[u32], values: &[ArrayRef]) -> Result<()> {
        let table = self.existing(name)?;
        let invalid = || Error::Invalid(format!("table '{name}' has no such rows to update"));
        let (partition, older) = addresses.first().and_then(|first| segment_at(&table, *first)).ok_or_else(invalid)?;
        let first = RowLocation::Segment { id: older.segment.id(), row: 0 }.address(table.ordinal(partition));
        let rows = Vec::from_iter(addresses.iter().map(|at| u32::try_from(at.wrapping_sub(first)).unwrap_or(u32::MAX)));
        let live = RoaringBitmap::from_sorted_iter(rows.iter().copied()).unwrap_or_else(|_| rows.iter().collect());
        let are_deleted = live.len() == rows.len() as u64 && older.deleted.as_ref().is_some_and(|all| live.is_subset(all));
        if !are_deleted || values.len() != changed.len() || values.iter().any(|column| column.len() != rows.len()) {
            return Err(invalid());
        }
        let overlays = |ordinal: u32| {
            let at = changed.iter().position(|other| *other == ordinal).ok_or_else(invalid)?;
            let values = canonical_column(&table.def, &table.def.columns[ordinal as usize], &values[at], RowNames::default())?;
            Ok(vec![Overlay { rows: &rows, values }])
        };
        let segment = patch::write(&self.database, (&table, partition), &older.segment, changed, &overlays)?;
        let base = Arc::clone(&self.change(&table).base);
        let keys = |key: &[u32]| segment.checked_scan(|| read_rows(&segment, key, &rows));
        let hidden = self.hidden_by_insert(&base, partition, &keys)?;
        let changes = self.change(&table);
        changes.attach(partition, vec![Stored::with_live(segment, live)])?;
        changes.hide(hidden);
        Ok(())
    }

    /// As [`Transaction::reinsert`], for rows that have the values of their older versions in most columns.
    ///
    /// # Errors
    /// As that does.
    pub fn reinsert_versions(&mut self, name: &str, batch: &RecordBatch, replaced: Replaced<'_>) -> Result<u64> {
        let table = self.existing(name)?;
        let columns = table.canonical_columns(batch, RowNames::default())?;
        let kept = (0..).zip(&columns).filter(|(at, _)| !replaced.changed.contains(at));
        let kept_bytes: usize = kept.map(|(_, column)| row_bytes(std::slice::from_ref(column), None)).sum();
        let is_wide = kept_bytes > batch.num_rows() * (self.database.options().segment_rows / WIDE_FRACTION);
        if is_wide && !replaced.rows.is_empty() && self.database.writable_version() >= VERSION_5 {
            self.add_parts(&table, versions(&table, &columns, replaced)?)?;
        } else {
            self.add(&table, columns)?;
        }
        Ok(batch.num_rows() as u64)
    }
}

/// Divides new versions among the partitions, and finds their bases.
fn versions(table: &Table, columns: &[ArrayRef], replaced: Replaced<'_>) -> Result<Vec<(usize, Vec<ArrayRef>, BaseRows)>> {
    let (numbers, count) = (table.def.column_numbers(), columns[0].len());
    let mut changed = Vec::from_iter(replaced.changed.iter().filter_map(|at| numbers.get(*at as usize).copied()));
    changed.sort_unstable();
    let changed: Arc<[u32]> = changed.into();
    let older = |row: u32| {
        let at = replaced.rows.binary_search_by_key(&(row as usize), |(row, _)| *row).ok()?;
        let (ordinal, place) = RowLocation::of(replaced.rows[at].1);
        Some((table.partition_of(ordinal)?, place))
    };
    let mut parts = split(table, columns);
    if table.def.shard_key.is_empty() && table.partitions.len() > 1 {
        let mut by_partition = BTreeMap::<usize, Vec<u32>>::new();
        (0..count as u32).for_each(|row| by_partition.entry(older(row).map_or(parts[0].0, |(at, _)| at)).or_default().push(row));
        parts = by_partition.into_iter().map(|(partition, rows)| (partition, Some(rows))).collect();
    }
    let part = |(partition, rows): (usize, Option<Vec<u32>>)| {
        let base = |(position, row): (u64, u32)| match older(row).filter(|(at, _)| *at == partition)?.1 {
            RowLocation::Memory(number @ OWN_ROWS..) => {
                Some((position, table.partitions[partition].own.base(number)?.changed_again(&changed)))
            }
            place => Some((position, BaseRow::new(place, &changed))),
        };
        let bases = (0..).zip(rows.clone().unwrap_or_else(|| (0..count as u32).collect())).filter_map(base).collect();
        Ok((partition, taken(columns, rows.as_deref())?.into_owned(), bases))
    };
    parts.into_iter().map(part).collect()
}

/// The changes that add the transaction's rows in memory to a partition: one for each set of changed columns.
pub(super) fn insert_changes(
    database: &Database,
    table: &Table,
    partition: usize,
    budget: &mut RecordBudget,
) -> Result<Vec<Change>> {
    let own = &table.partitions[partition].own;
    let (columns, live) = own.live(u64::MAX)?;
    if own.bases().next().is_none() || !budget.admits(database.options(), &columns) {
        return Ok(vec![database.insert_change(table, partition, columns, budget)?]);
    }
    let mut groups = Vec::<(Option<&[u32]>, Vec<u32>, Vec<u64>)>::new();
    for (position, number) in (0..).zip(live) {
        let base = own.base(number);
        let changed = base.map(|base| &*base.changed);
        let at = groups.iter().position(|(known, ..)| *known == changed).unwrap_or(groups.len());
        groups.extend((at == groups.len()).then(|| (changed, vec![], vec![])));
        groups[at].1.push(position);
        groups[at].2.extend(base.map(|base| base.place.address(table.ordinal(partition))));
    }
    let (numbers, is_split) = (table.def.column_numbers(), groups.len() > 1);
    let change = |(changed, positions, bases): (Option<&[u32]>, Vec<u32>, Vec<u64>)| {
        let columns = taken(&columns, is_split.then_some(&positions))?.into();
        let ordinals = |changed: &[u32]| (0..).zip(&numbers).filter_map(|(at, n)| changed.contains(n).then_some(at)).collect();
        let rows = match changed {
            Some(changed) => InsertedRows::updating(columns, bases, ordinals(changed))?,
            None => InsertedRows::new(columns)?,
        };
        Ok(Change::Insert { table: table.id, partition, rows })
    };
    groups.into_iter().map(change).collect()
}

/// An insert as it can follow a state: with whole rows if a flush or merge has moved their older versions.
pub(super) fn applicable(state: &Catalog, change: Change) -> Result<Change> {
    let Change::Insert { table, partition, rows } = &change else { return Ok(change) };
    let Some((updated, now)) = rows.updated().zip(state.table_of(*table)) else { return Ok(change) };
    if updated.bases.iter().all(|address| now.partitions[*partition].holds(RowLocation::of(*address).1)) {
        return Ok(change);
    }
    let rows = InsertedRows::new(rows.columns(&now.def).map_err(Error::Invalid)?)?;
    Ok(Change::Insert { table: *table, partition: *partition, rows })
}

/// Whether a patched segment of a transaction uses a file that a merge has removed from its partition.
fn is_orphan(stored: &Stored, now: &Partition) -> bool {
    stored.segment.bases().iter().any(|base| !base.file().is_new() && now.file(base.id()).is_none())
}

impl TableChanges {
    /// The partition and ID of each of its segments that cannot be attached to a state.
    pub(super) fn orphans(&self, state: &Catalog) -> Vec<(usize, u64)> {
        let parts = state.table_of(self.table.id).into_iter().flat_map(|now| now.partitions.iter().enumerate());
        let of_part = |(partition, now): (usize, &Arc<Partition>)| {
            Vec::from_iter(self.spilled(partition).filter(|stored| is_orphan(stored, now)).map(|s| (partition, s.segment.id())))
        };
        parts.flat_map(of_part).collect()
    }

    /// Replaces one of them with segments that have all columns.
    pub(super) fn rewrite_orphan(&mut self, database: &Database, (partition, id): (usize, u64)) -> Result<()> {
        let rewrite = || RewriteJob::merge(vec![id]).write(database, &self.table, partition);
        let (written, _) = database.options().scheduler.workers().install(rewrite)?;
        self.table = Arc::new(self.table.with_partition(partition, |part| {
            part.segments.retain(|stored| stored.segment.id() != id);
            Ok(())
        })?);
        self.attach(partition, written)
    }
}
