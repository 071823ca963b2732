//! Completes rows that the log has only the changed columns of, from the rows that they replace.
//!
//! Recovery may meet such a record after the older row's file was deleted. A later record has then flushed or deleted the row, so it
//! only needs a placeholder. If none does, the file is lost, and recovery fails.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::sync::Arc;

use arrow::array::{ArrayRef, new_null_array};

use super::Catalog;
use super::segment_changes::retire;
use crate::disk::mapped::compact_strings;
use crate::error::{corrupt, io_error};
use crate::log::{InsertedRows, Updated};
use crate::segment::Segment;
use crate::table::address::RowLocation;
use crate::table::base_row::{BaseRow, BaseRows};
use crate::table::{Table, by_address};
use crate::{Error, Reads, Result};

/// All columns of inserted rows, and their bases by position.
pub(super) fn complete(state: &Catalog, id: u64, partition: usize, rows: &InsertedRows) -> Result<(Arc<[ArrayRef]>, BaseRows)> {
    let table = state.existing(id)?;
    let Some(updated) = rows.updated() else {
        return Ok((rows.columns(&table.def).map_err(Error::Invalid)?, rows.bases.clone()));
    };
    let mut bases = bases_of(table, partition, updated)?;
    if let Ok(columns) = rows.columns(&table.def) {
        debug_assert!(
            kept_values(table, updated)
                .ok()
                .is_none_or(|kept| kept_ordinals(table, updated).zip(kept).all(|(at, values)| *columns[at as usize] == *values)),
            "an update of table '{}' has changed a column that it does not name",
            table.name()
        );
        return Ok((columns, bases));
    }
    let mut changed = updated.values(&table.def).map_err(Error::Invalid)?.into_iter();
    let mut kept =
        if state.is_recovering { recovered(table, updated, &mut bases)? } else { kept_values(table, updated)? }.into_iter();
    let column = |at: u32| if updated.changed.binary_search(&at).is_ok() { changed.next() } else { kept.next() };
    Ok(((0..table.def.columns.len() as u32).filter_map(column).collect(), bases))
}

fn bases_of(table: &Table, partition: usize, updated: &Updated) -> Result<BaseRows> {
    let missing = || Error::Invalid(format!("table '{}' has no such row to update", table.name()));
    let (part, numbers) = (table.partitions.get(partition).ok_or_else(missing)?, table.def.column_numbers());
    let mut changed = Vec::from_iter(updated.changed.iter().filter_map(|at| numbers.get(*at as usize).copied()));
    changed.sort_unstable();
    let (changed, mut bases) = (changed.into(), Vec::new());
    for (position, address) in (0..).zip(&updated.bases) {
        let (ordinal, place) = RowLocation::of(*address);
        if ordinal != table.ordinal(partition) || !part.holds(place) {
            return Err(missing());
        }
        bases.extend(part.base_of_next(place, &changed).map(|base| (position, base)));
    }
    Ok(bases)
}

fn kept_ordinals(table: &Table, updated: &Updated) -> impl Iterator<Item = u32> {
    (0..table.def.columns.len() as u32).filter(|at| updated.changed.binary_search(at).is_err())
}

fn kept_values(table: &Arc<Table>, updated: &Updated) -> Result<Vec<ArrayRef>> {
    read_kept(table, &Vec::from_iter(kept_ordinals(table, updated)), &updated.bases)
}

fn read_kept(table: &Arc<Table>, ordinals: &[u32], addresses: &[u64]) -> Result<Vec<ArrayRef>> {
    let reads = Reads::of(table);
    let values = by_address::read(table, ordinals, addresses)?.iter().map(compact_strings).collect();
    reads.checked(values)
}

/// As [`kept_values`], with NULLs for the rows that cannot be read. Their bases say why.
fn recovered(table: &Arc<Table>, updated: &Updated, bases: &mut BaseRows) -> Result<Vec<ArrayRef>> {
    let ordinals = Vec::from_iter(kept_ordinals(table, updated));
    let mut rows = Vec::new();
    for (position, address) in (0..).zip(&updated.bases) {
        let base = bases.binary_search_by_key(&position, |(position, _)| *position).ok().map(|at| &mut bases[at].1);
        let stored = base.filter(|_| matches!(RowLocation::of(*address).1, RowLocation::Segment { .. }));
        let parts = stored.iter().flat_map(|base| &base.segment).flat_map(Segment::parts);
        let read = match parts.into_iter().find(|part| part.file().is_missing()) {
            Some(part) => Err(corrupt(part.path(), "the file is missing")),
            None => read_kept(table, &ordinals, &[*address]),
        };
        rows.push(match (read, stored) {
            (Err(error), Some(base)) => {
                base.lost = Some(error.into());
                ordinals.iter().map(|at| new_null_array(&table.def.columns[*at as usize].ty, 1)).collect()
            }
            (read, _) => read?,
        });
    }
    let column = |at: usize| crate::values::sizes::joined(&Vec::from_iter(rows.iter().map(|row: &Vec<_>| row[at].as_ref())));
    (0..ordinals.len()).map(column).collect()
}

/// The bases of all rows in memory, committed or prepared, each with whether its row is live.
fn all_bases(state: &Catalog) -> impl Iterator<Item = (&BaseRow, bool)> {
    let committed = state.tables.values().flat_map(|table| &table.partitions).map(|part| &part.memory);
    let prepared = state.prepared.values().flat_map(|prepared| &prepared.added).map(|(_, _, part)| &part.memory);
    committed.chain(prepared).flat_map(|memory| memory.bases().map(|(number, base)| (base, memory.is_live(*number))))
}

/// Fails if recovery has left a placeholder in place of a row.
pub(super) fn check_complete(state: &Catalog) -> Result<()> {
    let Some(why) = all_bases(state).find_map(|(base, is_live)| base.lost.as_ref().filter(|_| is_live)) else { return Ok(()) };
    let explained = |what: &dyn Display| format!("{what}; the log has an update that takes its other columns from this file");
    Err(match &**why {
        Error::Io { path, source } => io_error(path)(io::Error::new(source.kind(), explained(source))),
        Error::Corrupt { path, what } => corrupt(path, &explained(what)),
        other => Error::Unreadable(explained(other)),
    })
}

/// The segments that another recovery would read, which may have been merged away.
pub(super) fn pinned_segments(state: &Catalog) -> impl Iterator<Item = &Arc<Segment>> {
    all_bases(state).filter_map(|(base, _)| base.segment.as_ref())
}

/// After recovery, has the files of those that were merged away deleted once their rows are flushed.
pub(crate) fn retire_pinned(state: &Catalog) {
    let mut pinned = BTreeMap::from_iter(pinned_segments(state).map(|segment| (segment.id(), segment)));
    if !pinned.is_empty() {
        state.segments().for_each(|segment| _ = pinned.remove(&segment.id()));
        retire(state, pinned.into_values());
    }
}

/// Keeps their files when the directory is closed, which drops the rows without flushing them.
pub(crate) fn keep_pinned(state: &Catalog) {
    pinned_segments(state).flat_map(Segment::parts).for_each(|part| part.set_delete_on_drop(false));
}
