//! Which commits may use the [`Reserve`](crate::disk::reserve::Reserve) of a full disk.
//!
//! A record is refused before it reaches the log, so a full disk does not break the log for the deletions that follow.

use std::sync::atomic::Ordering;

use super::log_tail::LogRecord;
use crate::Result;
use crate::catalog::Catalog;
use crate::definition::TableDef;
use crate::definition::kind::TableKind;
use crate::disk::reserve::Purpose;
use crate::error::io_error;
use crate::log::{Change, decode_changes};

/// Fails if the record of these changes to a state must not be written.
pub(super) fn admit(before: &Catalog, changes: &[Change], bytes: usize) -> Result<()> {
    admit_for(purpose(before, changes), before, changes, bytes)
}

/// The same on a replica. It has a lower limit, so that it stays in sync when the disks of all copies fill together.
/// The limit is lower still if one of the `later` records frees space, because records apply only in order.
pub(super) fn admit_replicated(before: &Catalog, changes: &[Change], bytes: usize, later: &[LogRecord]) -> Result<()> {
    let admit_as = |least: Purpose| admit_for(purpose(before, changes).max(least), before, changes, bytes);
    let frees_space = |changes: Vec<Change>| purpose(before, &changes) >= Purpose::Reclaim && changes.iter().any(deletes);
    admit_as(Purpose::Accepted).or_else(|error| {
        let is_needed = later.iter().rev().any(|record| decode_changes(&record.body).is_ok_and(frees_space));
        if is_needed { admit_as(Purpose::Reclaim) } else { Err(error) }
    })
}

fn deletes(change: &Change) -> bool {
    match change {
        Change::Delete { .. } | Change::TruncateTable(_) | Change::DropTable(_) => true,
        Change::Prepare { changes, .. } => changes.iter().any(deletes),
        _ => false,
    }
}

fn admit_for(purpose: Purpose, before: &Catalog, changes: &[Change], bytes: usize) -> Result<()> {
    let files = &before.files;
    let Some(reserve) = files.reserve() else { return Ok(()) };
    if before.tables.totals().expiring > 0 {
        reserve.make_permanent();
    }
    reserve.admit(purpose, bytes as u64).map_err(|error| io_error(&files.root)(error))?;
    if reserve.is_short() && leaves_garbage(before, changes) {
        files.has_garbage.store(true, Ordering::Relaxed);
    }
    Ok(())
}

/// The purpose of new rows in a table. TRUNCATE writes to sequences, because it restarts them.
pub(super) fn of_rows(def: &TableDef) -> Purpose {
    if matches!(def.kind(), TableKind::Sequence { .. }) { Purpose::Reclaim } else { Purpose::Growth }
}

fn purpose(before: &Catalog, changes: &[Change]) -> Purpose {
    // A flush or merge repeats the prepared transactions whose rows it moves.
    if let [Change::Rewrite { .. }, ..] = changes {
        return Purpose::Deletion;
    }
    let created = |table: u64| {
        changes.iter().find_map(|change| match change {
            Change::CreateTable { id, def } if *id == table => Some(def),
            _ => None,
        })
    };
    let of_change = |change: &Change| match change {
        Change::Insert { table, .. } | Change::Attach { table, .. } => before
            .table_of(*table)
            .map(|table| &table.def)
            .or_else(|| created(*table))
            .map_or(Purpose::Growth, |def| of_rows(def)),
        Change::CreateTable { .. } => Purpose::Reclaim,
        Change::Prepare { changes, .. } => purpose(before, changes),
        _ => Purpose::Deletion,
    };
    changes.iter().map(of_change).min().unwrap_or(Purpose::Deletion)
}

/// Whether the log or the manifest may hold rows that are no longer needed there.
fn leaves_garbage(before: &Catalog, changes: &[Change]) -> bool {
    changes.iter().any(|change| match change {
        // A table enters the recycle bin by a change of its name.
        Change::Delete { .. } | Change::TruncateTable(_) | Change::DropTable(_) | Change::AlterTable { .. } => true,
        Change::Rewrite { removed, .. } => removed.is_empty(),
        Change::Resolve { transaction, commit, .. } => {
            before.prepared.get(transaction).is_some_and(|prepared| !commit || leaves_garbage(before, &prepared.changes))
        }
        _ => false,
    })
}
