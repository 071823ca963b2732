//! Builds the states of materialized views in a data directory.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use stoa_columnstore::{Database, MaterializedView, Stored, Table};
use stoa_exec::{CancelToken, MemoryBudget, StateBuilder};

use super::workers::Workers;

/// Closing a directory refreshes states that need a correction for more than one row in this many. Small deletes thus cause no scan.
const ROWS_PER_CORRECTION: u64 = 32;

/// Shared by all handles of a directory. Dropping it completes the views of the tables that have changed, because a short-lived process
/// ends before its background builds do.
pub(super) struct ViewStates {
    database: Arc<Database>,
    /// The highest segment ID when the directory was opened.
    opened_at: Option<u64>,
    /// The deleted rows in the table of each view at that time, by view ID.
    deleted_at_open: HashMap<u64, u64>,
    builds_on_close: AtomicBool,
}

impl ViewStates {
    pub fn start(database: &Arc<Database>, workers: &Workers) -> Arc<ViewStates> {
        let opened_at = database.tables().iter().filter_map(|table| newest_segment(table)).max();
        let mut deleted_at_open = HashMap::new();
        for table in database.tables() {
            deleted_at_open.extend(table.def.materialized_views().iter().map(|view| (view.id, deleted_rows(&table))));
        }
        let states =
            ViewStates { database: database.clone(), opened_at, deleted_at_open, builds_on_close: AtomicBool::new(true) };
        states.install(workers, workers.admission.memory().part(workers.memory_limit));
        Arc::new(states)
    }

    /// A server's builds count toward its total memory, and do not delay its shutdown.
    pub fn serve(&self, workers: &Workers) {
        self.builds_on_close.store(false, Ordering::Relaxed);
        self.install(workers, workers.admission.memory().clone());
    }

    fn install(&self, workers: &Workers, memory: Arc<MemoryBudget>) {
        self.database.set_view_builder(Arc::new(StateBuilder::new(workers.scheduler.clone(), workers.settings.clone(), memory)));
    }

    /// Whether this process has added segments or deleted enough rows.
    fn needs_update(&self, table: &Table, view: &MaterializedView) -> bool {
        let deleted = self.deleted_at_open.get(&view.id).copied().unwrap_or(0);
        newest_segment(table) > self.opened_at
            || (deleted_rows(table) != deleted && corrected_rows(table, view) > table.rows() / ROWS_PER_CORRECTION)
    }

    /// Builds the missing states of a table, given by its stored name.
    pub fn update(&self, table: &str, cancel: &CancelToken) {
        if let Err(error) = self.database.update_view_states(table, &|| cancel.check().is_err()) {
            tracing::warn!(table, %error, "could not build the states of a materialized view");
        }
    }
}

impl Drop for ViewStates {
    fn drop(&mut self) {
        if !*self.builds_on_close.get_mut() || std::thread::panicking() {
            return;
        }
        for table in self.database.tables() {
            if !table.def.is_dropped() && table.def.materialized_views().iter().any(|view| self.needs_update(&table, view)) {
                self.update(table.name(), &CancelToken::default());
            }
        }
    }
}

fn segments(table: &Table) -> impl Iterator<Item = &Stored> {
    table.partitions.iter().flat_map(|partition| &partition.segments)
}

fn newest_segment(table: &Table) -> Option<u64> {
    segments(table).map(|stored| stored.segment.id()).max()
}

fn deleted_rows(table: &Table) -> u64 {
    segments(table).map(Stored::deleted_rows).sum()
}

/// The rows that were deleted after their states were built.
fn corrected_rows(table: &Table, view: &MaterializedView) -> u64 {
    let corrected = |stored: &Stored| {
        let state = stored.segment.view_state(view)?;
        Some(stored.deleted_rows().saturating_sub(state.deleted.as_ref().map_or(0, |rows| rows.len())))
    };
    segments(table).filter_map(corrected).sum()
}
