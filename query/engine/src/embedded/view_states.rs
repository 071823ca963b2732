//! Builds the states of materialized views in a data directory.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use stoa_columnstore::{Database, Table};
use stoa_exec::{CancelToken, MemoryBudget, StateBuilder};

use super::workers::Workers;

/// Shared by all handles of a directory. Dropping it completes the views of tables with new segments, because a short-lived process ends
/// before its background builds do.
pub(super) struct ViewStates {
    database: Arc<Database>,
    /// The highest segment ID when the directory was opened.
    opened_at: Option<u64>,
    builds_on_close: AtomicBool,
}

impl ViewStates {
    pub fn start(database: &Arc<Database>, workers: &Workers) -> Arc<ViewStates> {
        let opened_at = database.tables().iter().filter_map(|table| newest_segment(table)).max();
        let states = ViewStates { database: database.clone(), opened_at, builds_on_close: AtomicBool::new(true) };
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
            if !table.def.materialized_views().is_empty() && !table.def.is_dropped() && newest_segment(&table) > self.opened_at {
                self.update(table.name(), &CancelToken::default());
            }
        }
    }
}

fn newest_segment(table: &Table) -> Option<u64> {
    table.partitions.iter().flat_map(|partition| &partition.segments).map(|stored| stored.segment.id()).max()
}
