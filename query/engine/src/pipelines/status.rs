//! The lag, rate and retries of the pipelines of this process. Nothing here is durable, and no batch depends on it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_columnstore::{PipelineState, TableDef};

use super::Pipeline;
use super::state::Totals;
use crate::{Error, PipelineStatus, Store};

/// The rate covers the batches that ended within this time.
const RATE_WINDOW: Duration = Duration::from_secs(10);

/// By database and pipeline name.
static MONITORS: Mutex<BTreeMap<(String, String), Arc<Monitor>>> = Mutex::new(BTreeMap::new());

impl PipelineStatus {
    /// Whether it describes the pipeline with this state table.
    #[must_use]
    pub fn is_of(&self, database: &str, def: &TableDef) -> bool {
        self.database == database && def.pipeline().is_some_and(|pipeline| pipeline.id == self.id)
    }
}

/// The status of every pipeline that this process schedules. `with_files` fills [`PipelineStatus::pending_files`].
#[must_use]
pub fn pipeline_statuses(with_files: bool) -> Vec<PipelineStatus> {
    let monitors = MONITORS.lock();
    monitors.values().filter(|monitor| monitor.0.lock().scheduled).map(|monitor| monitor.status(with_files)).collect()
}

/// The latest status of each pipeline, from this process or the leader.
pub(crate) fn statuses(store: &dyn Store, with_files: bool) -> Vec<PipelineStatus> {
    let mut all = store.deployment().leader_pipelines(with_files);
    for own in MONITORS.lock().values().map(|monitor| monitor.status(with_files)) {
        match all.iter_mut().find(|other| other.id == own.id && other.database == own.database) {
            Some(other) if !other.running && other.last_poll < own.last_poll => *other = own,
            Some(_) => {}
            None => all.push(own),
        }
    }
    all
}

/// The status of one pipeline, shared by its runners.
pub(super) struct Monitor(Mutex<Observed>);

#[derive(Default)]
struct Observed {
    status: PipelineStatus,
    /// The [`Totals::version`] that the lag is relative to.
    version: u64,
    scheduled: bool,
    /// The start, the end and the rows of recent batches.
    batches: VecDeque<(Instant, Instant, u64)>,
}

impl Monitor {
    pub fn of(database: &str, pipeline: &Pipeline) -> Arc<Monitor> {
        let (key, id) = ((database.to_owned(), pipeline.name.clone()), pipeline.stored().id);
        let mut monitors = MONITORS.lock();
        if let Some(monitor) = monitors.get(&key).filter(|monitor| monitor.0.lock().status.id == id) {
            return monitor.clone();
        }
        let status = PipelineStatus { database: key.0.clone(), name: key.1.clone(), id, ..PipelineStatus::default() };
        let monitor = Arc::new(Monitor(Mutex::new(Observed { status, ..Observed::default() })));
        monitors.insert(key, monitor.clone());
        monitor
    }

    /// Called when the pipeline is dropped, or another coordinator takes over.
    pub fn unregister(self: &Arc<Self>) {
        MONITORS.lock().retain(|_, monitor| !Arc::ptr_eq(monitor, self));
    }

    pub fn schedule(&self, state: &PipelineState) {
        self.clear_retries();
        let mut observed = self.0.lock();
        observed.scheduled = true;
        // RESTORE can bring back an older version.
        observed.version = 0;
        observed.status.running = matches!(state, PipelineState::Running);
        observed.status.failed = matches!(state, PipelineState::Error(_));
    }

    /// Updates the totals and the lag, unless another runner has seen a later state.
    pub fn observe(&self, totals: &Totals, set_lag: impl FnOnce(&mut PipelineStatus)) {
        let Observed { status, version, .. } = &mut *self.0.lock();
        if totals.version >= *version {
            (*version, status.has_totals) = (totals.version, true);
            (status.batches, status.rows, status.bytes, status.rejected) =
                (totals.batches, totals.rows, totals.bytes, totals.rejected);
            set_lag(status);
        }
    }

    pub fn note_batch(&self, began: Instant, rows: u64, on_leaves: bool) {
        let Observed { status, batches, .. } = &mut *self.0.lock();
        let now = Instant::now();
        (status.last_batch_seconds, status.on_leaves) = ((now - began).as_secs_f64(), on_leaves);
        batches.retain(|(_, ended, _)| now - *ended < RATE_WINDOW);
        batches.push_back((began, now, rows));
    }

    /// Returns the number of consecutive failures.
    pub fn note_failure(&self, error: &Error) -> u64 {
        let status = &mut self.0.lock().status;
        status.retry_error = Some(error.to_string());
        status.failures += 1;
        status.retries += 1;
        status.retries
    }

    pub fn clear_retries(&self) {
        let status = &mut self.0.lock().status;
        (status.retry_error, status.retries) = (None, 0);
    }

    fn status(&self, with_files: bool) -> PipelineStatus {
        let Observed { status, batches, .. } = &mut *self.0.lock();
        let now = Instant::now();
        batches.retain(|(_, ended, _)| now - *ended < RATE_WINDOW);
        let seconds = batches.front().map_or(0.0, |(began, ..)| (now - *began).as_secs_f64());
        status.rows_per_second = batches.iter().map(|(.., rows)| rows).sum::<u64>() as f64 / seconds.max(1.0);
        let files = std::mem::take(&mut status.pending_files);
        let copy = PipelineStatus { pending_files: if with_files { files.clone() } else { vec![] }, ..status.clone() };
        status.pending_files = files;
        copy
    }
}
