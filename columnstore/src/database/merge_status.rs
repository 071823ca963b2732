//! Maintenance status of every partition: `SHOW COLUMNAR MERGE STATUS`.

use super::Database;
use super::maintenance::is_flush_due;
use super::merge_policy::due_merge;
use super::tasks::Task;
use crate::table::{Partition, Stored};

/// The state of a partition's maintenance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeState {
    /// Nothing is due.
    Idle,
    /// Rows in memory are being written to segments.
    Flushing,
    /// Segments are being merged.
    Merging,
    /// A task is due, and waits for the throttle, for other partitions or for a transaction in doubt.
    Waiting,
    /// The last task failed and will be retried.
    Failed,
}

impl MergeState {
    /// Its display name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            MergeState::Idle => "idle",
            MergeState::Flushing => "flushing",
            MergeState::Merging => "merging",
            MergeState::Waiting => "waiting",
            MergeState::Failed => "failed",
        }
    }

    /// Parses [`MergeState::name`].
    #[must_use]
    pub fn named(name: &str) -> Option<MergeState> {
        use MergeState::{Failed, Flushing, Idle, Merging, Waiting};
        [Idle, Flushing, Merging, Waiting, Failed].into_iter().find(|state| state.name() == name)
    }
}

/// The maintenance status of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeStatus {
    /// The table.
    pub table: String,
    /// The partition.
    pub partition: u32,
    /// Its segments.
    pub segments: u64,
    /// Segments that are due for a merge.
    pub to_merge: u64,
    /// Rows that are in memory only.
    pub rows_in_memory: u64,
    /// Deleted rows that still take space.
    pub deleted_rows: u64,
    /// Its state; `None` if an older leaf did not report it.
    pub state: Option<MergeState>,
    /// The error of the last task, if it failed.
    pub error: Option<String>,
}

impl Database {
    /// The maintenance status of every partition of every table.
    #[must_use]
    pub fn merge_status(&self) -> Vec<MergeStatus> {
        let mut all = Vec::new();
        for table in self.tables() {
            for (number, part) in table.partitions.iter().enumerate() {
                let pending = due_merge(&table.def, part, &self.options).map(|due| due.pending as u64);
                let to_merge = *pending.as_ref().unwrap_or(&0);
                let error = self.task_error(table.id, number).or_else(|| pending.err().map(|error| error.to_string()));
                all.push(MergeStatus {
                    table: table.name().to_owned(),
                    partition: table.ordinal(number),
                    segments: part.segments.len() as u64,
                    to_merge,
                    rows_in_memory: part.memory.rows(),
                    deleted_rows: part.segments.iter().map(Stored::deleted_rows).sum::<u64>() + part.memory.deleted().len(),
                    state: Some(self.state_of((table.id, number), part, to_merge, error.is_some())),
                    error,
                });
            }
        }
        all
    }

    /// The error of a partition's tasks, or of the checkpoint, which concerns all partitions.
    fn task_error(&self, table: u64, partition: usize) -> Option<String> {
        let tasks = self.maintenance.tasks.lock();
        let own = tasks.error(Task::Merge(table, partition)).or_else(|| tasks.error(Task::Flush(table, partition)));
        own.or_else(|| tasks.error(Task::Checkpoint)).map(str::to_owned)
    }

    fn state_of(&self, (table, number): (u64, usize), part: &Partition, to_merge: u64, failed: bool) -> MergeState {
        let tasks = self.maintenance.tasks.lock();
        match (tasks.is_running(Task::Flush(table, number)), tasks.is_running(Task::Merge(table, number))) {
            (_, true) => MergeState::Merging,
            (true, false) => MergeState::Flushing,
            (false, false) if failed => MergeState::Failed,
            (false, false) if to_merge > 0 || is_flush_due(part, &self.options) => MergeState::Waiting,
            (false, false) => MergeState::Idle,
        }
    }
}
