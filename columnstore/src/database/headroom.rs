//! Log space for expiry on a full disk.
//!
//! A directory with a TTL keeps space preallocated after the end of its log. Commits that add rows fail rather than use it, so that
//! deletes, and the removal of the segments that they empty, can still be logged.

use crate::Result;
use crate::catalog::Catalog;
use crate::log::{Change, LogWriter};

const HEADROOM: usize = 1 << 20;

/// Allocates the headroom of a log, after `bytes` for the next record.
pub(super) fn allocate(log: &LogWriter, catalog: &Catalog, bytes: usize) -> Result<()> {
    if catalog.tables.totals().expiring > 0 { log.allocate(bytes + HEADROOM) } else { Ok(()) }
}

/// Fails if the record of these changes must not be written.
pub(super) fn admit(log: &LogWriter, catalog: &Catalog, changes: &[Change], bytes: usize) -> Result<()> {
    allocate(log, catalog, bytes).or_else(|error| if changes.iter().any(adds_rows) { Err(error) } else { log.allocate(bytes) })
}

fn adds_rows(change: &Change) -> bool {
    match change {
        Change::Insert { .. } | Change::Attach { .. } => true,
        Change::Prepare { changes, .. } => changes.iter().any(adds_rows),
        _ => false,
    }
}
