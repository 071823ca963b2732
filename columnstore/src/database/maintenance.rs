//! Background maintenance: rows in memory are flushed to segments, small segments are merged, and checkpoints truncate the log.
//!
//! Each data directory has one thread, which the first commit starts. It never blocks readers, and writers only when they fill
//! memory faster than it flushes (backpressure). A failure in one partition does not stop the others or the checkpoint. Merges
//! are throttled, so that queries and writers have most of the machine ([`crate::MergeThrottle`]). Flushes are not, and do not
//! wait for merges, because they free memory: a merge gets a thread of its own.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use super::Database;
use super::fold::{self, Fold, FoldMemory};
use super::merge_policy::{due_merge, fit_to_disk, forced_merge, is_reclaim_due};
use super::prepared_deletes::MovedRows;
use super::rewrite::RewriteJob;
use super::tasks::{Maintenance, Task};
use crate::catalog::Catalog;
use crate::options::{Durability, Options};
use crate::table::{Partition, Table};
use crate::{Error, Result};

/// Interval of syncs with [`Durability::Async`].
const ASYNC_SYNC_INTERVAL: Duration = Duration::from_millis(100);
/// The commits within this time share a run of the maintenance thread.
const BATCH_TIME: Duration = Duration::from_millis(5);
/// It grows up to this while runs find no work, and fewer than [`QUIET_BYTES`] of new records.
const MAX_BATCH_TIME: Duration = Duration::from_millis(100);
const QUIET_BYTES: u64 = 256 << 10;
/// Writers wait for the background flush when a partition has this many times the rows that make a flush due.
const SLOWDOWN_FACTOR: usize = 2;
/// They wait at most this long per row that they add, so small writes hardly notice.
const SLOWDOWN_PER_ROW: Duration = Duration::from_micros(100);
/// Well below the time for which others wait for a transaction that is already prepared in another partition.
const MAX_SLOWDOWN: Duration = Duration::from_millis(400);
const SLOWDOWN_POLL: Duration = Duration::from_millis(1);
/// How often the maintenance thread checks whether a merge has ended.
const MERGE_POLL: Duration = Duration::from_millis(20);
/// Writers flush a table themselves when a partition has this many times the rows that make a flush due.
const BACKPRESSURE_FACTOR: usize = 8;
/// How many tables one call of [`Database::resume_maintenance`] examines on average.
const RESUMED_TABLES: usize = 32;

/// The shortest interval between the checkpoints that free space on a nearly full disk.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(1);

/// What to rewrite in a partition.
#[derive(Clone, Copy)]
enum Job {
    /// All rows in memory.
    Flush,
    /// The next merge that is due. For the ID, see [`forced_merge`].
    Merge(u64),
    MergeAll,
}

/// Folds, and the lock of merges if a flush has taken it for them.
type Folds<'a> = (Vec<Fold<'a>>, Option<MutexGuard<'a, ()>>);

/// The folds of a flush. They replace segments as a merge does, so there are none while one runs.
fn folds_of_flush<'a>(database: &'a Database, table: &'a Table, partition: usize) -> Folds<'a> {
    let part = &table.partitions[partition];
    let mut folds = fold::of_memory(database, &table.def, part, part.memory.next());
    folds.retain(|fold| {
        let segments = &[fold.segments[0].segment.id()];
        !MovedRows { table: table.id, partition, segments, through: 0 }.are_pinned(&database.catalog())
    });
    let merging = (!folds.is_empty()).then(|| database.maintenance.merging.try_lock()).flatten();
    (if merging.is_some() { folds } else { vec![] }, merging)
}

/// What a job rewrites without folds, and the folds that come before that.
fn plan<'a>(database: &'a Database, table: &'a Table, partition: usize, job: Job) -> Result<(RewriteJob<'a>, Folds<'a>)> {
    let (part, reserve) = (&table.partitions[partition], database.files.reserve());
    let before = match job {
        Job::Flush => return Ok((RewriteJob::folding(vec![], part.memory.next()), folds_of_flush(database, table, partition))),
        Job::MergeAll => return Ok((RewriteJob::merge(part.segments.iter().map(|s| s.segment.id()).collect()), (vec![], None))),
        Job::Merge(before) => before,
    };
    let due = forced_merge(&table.def, part, &database.options, before)?.segments;
    // Of two siblings, one has at least half of its rows deleted, and is therefore due. A fold frees no space.
    let may_fold = before == 0 && !due.is_empty() && reserve.is_none_or(|reserve| !reserve.is_short());
    let siblings = if may_fold { fold::of_siblings(part, &database.options)? } else { None };
    let available = reserve.and_then(|reserve| reserve.available()).unwrap_or(u64::MAX);
    Ok((RewriteJob::merge(fit_to_disk(part, due, available)), (Vec::from_iter(siblings), None)))
}

/// Whether a partition has enough rows in memory for a flush.
pub(super) fn is_flush_due(part: &Partition, options: &Options) -> bool {
    part.memory.is_flush_due(options.flush_rows) || part.memory.bytes() >= options.flush_bytes
}

impl Database {
    /// An error of background maintenance, if a task failed when it last ran.
    #[must_use]
    pub fn maintenance_error(&self) -> Option<String> {
        self.maintenance.tasks.lock().any_error().map(str::to_owned)
    }

    /// Flushes the rows in memory of a table to segments.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`]; [`Error::Io`], after all partitions were tried.
    pub fn flush_table(self: &Arc<Self>, name: &str) -> Result<()> {
        let table = self.existing(name)?;
        each_partition(&table, |partition| self.run_job(table.id, partition, Job::Flush).map(drop))
    }

    /// Runs all merges that are due, and rewrites the segments with deleted rows or replaced values. With `full`, merges all segments of each partition
    /// into one sorted run per time window; the partition must fit into memory.
    ///
    /// # Errors
    /// As [`Database::flush_table`].
    pub fn optimize_table(self: &Arc<Self>, name: &str, full: bool) -> Result<()> {
        let table = self.existing(name)?;
        if full {
            self.flush_table(name)?;
        }
        each_partition(&table, |partition| {
            if full {
                return self.run_job(table.id, partition, Job::MergeAll).map(drop);
            }
            // Later segments are exempt, so that concurrent deletes cannot keep this running.
            let before = self.next_segment_id.load(Ordering::Relaxed);
            while self.run_job(table.id, partition, Job::Merge(before))? {}
            Ok(())
        })
    }

    fn existing(&self, name: &str) -> Result<Arc<Table>> {
        Ok(Arc::clone(self.catalog().named(name)?))
    }

    /// Runs a job on the newest state of a partition. Returns whether there was one that could be done.
    fn run_job(self: &Arc<Self>, id: u64, partition: usize, job: Job) -> Result<bool> {
        let (_alone, task) = match job {
            Job::Flush => (self.maintenance.flushing.lock(), Task::Flush(id, partition)),
            Job::Merge(_) | Job::MergeAll => (self.maintenance.merging.lock(), Task::Merge(id, partition)),
        };
        self.run_task(task, || {
            let catalog = self.catalog();
            let Some(table) = catalog.table_of(id) else { return Ok(false) };
            let Some(part) = table.partitions.get(partition) else { return Ok(false) };
            let (job, (folds, _merging)) = plan(self, table, partition, job)?;
            if job.segments.is_empty() && job.through <= part.memory.first() {
                return Ok(false);
            }
            self.maintenance.tasks.lock().begin(task);
            // Writers wait for a flush, so it does not inherit the priority of the statement that started it.
            let _scope = matches!(task, Task::Flush(..)).then(|| self.options.scheduler.maintenance_task().enter());
            let rewrite = |job: &RewriteJob<'_>| self.options.scheduler.workers().install(|| self.rewrite(table, partition, job));
            // Whatever stops a fold, such as damage or a full disk, need not stop the job.
            let has_folded = FoldMemory::reserve(&folds, &self.options)
                .is_some_and(|_memory| rewrite(&RewriteJob::folding(folds, job.through)).is_ok_and(|moved| moved));
            if has_folded { Ok(true) } else { rewrite(&job) }
        })
    }

    /// Runs a task and records its outcome.
    pub(super) fn run_task<T>(&self, task: Task, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let result = work();
        // Losing the role of master is not a failure.
        let error = result.as_ref().err().filter(|error| !matches!(error, Error::NotMaster(_)));
        if self.maintenance.tasks.lock().end(task, error, Instant::now()) {
            let directory = self.root().display();
            match error {
                Some(error) => tracing::warn!(%directory, %error, "{task} failed and will be retried"),
                None => tracing::info!(%directory, "{task} recovered"),
            }
        }
        result
    }

    /// Backpressure, before a writer adds rows to tables with too many in memory: it is first slowed down, and finally flushes them itself.
    pub(crate) fn apply_backpressure(self: &Arc<Self>, tables: &[u64], rows: u64) -> Result<()> {
        let above = |factor: usize| -> Vec<Arc<Table>> {
            let over = |part: &Arc<Partition>| {
                part.memory.rows() as usize >= self.options.flush_rows.saturating_mul(factor)
                    || part.memory.bytes() >= self.options.flush_bytes.saturating_mul(factor)
            };
            let catalog = self.catalog();
            tables
                .iter()
                .filter_map(|id| catalog.table_of(*id))
                .filter(|table| table.partitions.iter().any(over))
                .cloned()
                .collect()
        };
        let deadline = Instant::now() + MAX_SLOWDOWN.min(SLOWDOWN_PER_ROW * u32::try_from(rows).unwrap_or(u32::MAX));
        while !above(SLOWDOWN_FACTOR).is_empty() {
            if Instant::now() + SLOWDOWN_POLL > deadline || self.options.eager_maintenance {
                return above(BACKPRESSURE_FACTOR).iter().try_for_each(|table| self.flush_table(table.name()));
            }
            std::thread::sleep(SLOWDOWN_POLL);
        }
        Ok(())
    }

    /// Starts the merges of deleted rows that are due without a commit: by age, or since before a restart. Call it periodically, on a
    /// copy that may write. It does not block.
    pub fn resume_maintenance(self: &Arc<Self>) {
        let catalog = self.catalog();
        let period = catalog.tables.len() / RESUMED_TABLES + 1;
        if !self.maintenance.resumes.fetch_add(1, Ordering::Relaxed).is_multiple_of(period) {
            return;
        }
        let is_due = |part: &Arc<Partition>| part.segments.iter().any(|stored| is_reclaim_due(part, stored, &self.options));
        if !self.options.eager_maintenance && catalog.tables.values().flat_map(|table| &table.partitions).any(is_due) {
            self.maintenance.rescan.store(true, Ordering::Release);
            self.wake_maintenance();
        }
    }

    /// Wakes the maintenance thread, or starts it.
    pub(crate) fn wake_maintenance(self: &Arc<Self>) {
        if self.options.eager_maintenance {
            return self.run_maintenance();
        }
        if self.maintenance.due.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut thread = self.maintenance.thread.lock();
        match &*thread {
            Some(thread) => thread.unpark(),
            None => {
                let weak = Arc::downgrade(self);
                let spawned = std::thread::Builder::new().name("stoa-maintenance".into()).spawn(move || run(&weak));
                // Without a thread, the next commit tries again.
                *thread = spawned.ok().map(|handle| handle.thread().clone());
            }
        }
    }

    /// Runs all maintenance at once; nothing if some is running, since this commit may be its own.
    fn run_maintenance(self: &Arc<Self>) {
        let Maintenance { flushing, merging, checkpointing, .. } = &self.maintenance;
        if flushing.try_lock().is_none() || merging.try_lock().is_none() || checkpointing.try_lock().is_none() {
            return;
        }
        // An error stays in the state of the task, and is returned by an explicit call.
        for (table, partition) in self.maintained_partitions() {
            let _ = self.run_job(table.id, partition, Job::Flush);
            let has_several = self.catalog().table_of(table.id).is_some_and(|now| now.partitions[partition].segments.len() > 1);
            let _ = self.run_job(table.id, partition, if has_several { Job::MergeAll } else { Job::Merge(0) });
        }
        let _ = self.checkpoint();
    }

    /// The partitions that this copy maintains: none on a replica, whose master decides on segments.
    fn maintained_partitions(&self) -> Vec<(Arc<Table>, usize)> {
        let mut tables = if self.is_master() { self.tables() } else { vec![] };
        tables.sort_unstable_by_key(|table| table.id);
        let of = |table: Arc<Table>| (0..table.partitions.len()).map(move |partition| (Arc::clone(&table), partition));
        tables.into_iter().flat_map(of).collect()
    }

    fn has_failed(&self, task: Task) -> bool {
        self.maintenance.tasks.lock().error(task).is_some()
    }

    fn may_start(&self, task: Task) -> bool {
        self.maintenance.tasks.lock().may_start(task, Instant::now())
    }

    /// Checkpoint: writes a manifest of the newest state and removes the log before it. Commits wait for one sync, not for the
    /// manifest.
    ///
    /// # Errors
    /// [`Error::Io`]; the old manifest and log are kept in that case.
    pub fn checkpoint(self: &Arc<Self>) -> Result<()> {
        let _alone = self.maintenance.checkpointing.lock();
        self.run_task(Task::Checkpoint, || self.write_checkpoint())
    }
}

/// Runs `work` for every partition, also after an error. Returns the first error.
fn each_partition(table: &Table, mut work: impl FnMut(usize) -> Result<()>) -> Result<()> {
    let mut first = Ok(());
    for partition in 0..table.partitions.len() {
        let done = work(partition);
        first = first.and(done);
    }
    first
}

/// The state of the maintenance thread between runs.
#[derive(Default)]
struct MaintenanceLoop {
    /// Since when there have been rows in memory.
    unflushed_since: Option<Instant>,
    /// When garbage was noticed that has not been reclaimed yet.
    garbage_since: Option<Instant>,
    /// When to run again without a commit.
    next_run: Option<Instant>,
    /// The last merged partition; the next merge begins after it (round robin).
    last_merged: (u64, usize),
    /// The thread of the last merge.
    merger: Option<JoinHandle<()>>,
    /// The stamp of the tables when candidates were last collected; 0: all tables are candidates.
    seen: u64,
    /// The partitions that may need a flush, by table ID.
    flushes: BTreeSet<(u64, usize)>,
    /// Those that may need a merge.
    merges: BTreeSet<(u64, usize)>,
    /// The length of the log at the last run.
    log_bytes: u64,
    /// The consecutive runs that found no work and few new records.
    quiet_runs: u32,
}

impl MaintenanceLoop {
    /// Adds the partitions that have changed or failed to the candidates. Returns the state in which to examine them.
    fn collect_candidates(&mut self, database: &Database) -> Arc<Catalog> {
        let (is_master, catalog) = (database.is_master(), database.catalog());
        let mut tasks = database.maintenance.tasks.lock();
        tasks.retain(|task| match task {
            Task::Flush(id, _) | Task::Merge(id, _) => is_master && catalog.table_of(id).is_some(),
            Task::Checkpoint => true,
        });
        if !is_master {
            (self.seen, self.flushes, self.merges) = Default::default();
            return catalog;
        }
        let failed = tasks.failed().filter_map(|task| match task {
            Task::Flush(id, partition) | Task::Merge(id, partition) => Some((id, partition)),
            Task::Checkpoint => None,
        });
        let changed = catalog.tables.changed_since(std::mem::replace(&mut self.seen, catalog.tables.stamp()));
        for part in changed.flat_map(|table| (0..table.partitions.len()).map(|partition| (table.id, partition))).chain(failed) {
            self.flushes.insert(part);
            self.merges.insert(part);
        }
        catalog
    }

    /// Whether to flush and checkpoint for disk space. The delay lets the deleting commit be published, and its files be removed.
    fn must_reclaim(&mut self, database: &Database) -> bool {
        let is_due = self.garbage_since.take_if(|since| since.elapsed() >= RECLAIM_INTERVAL).is_some();
        if is_due {
            database.maintenance.tasks.lock().retry_now(Instant::now());
        }
        if self.garbage_since.is_none() && database.files.has_garbage.swap(false, Ordering::Relaxed) {
            self.garbage_since = Some(Instant::now());
        }
        is_due
    }

    /// Runs the tasks that are due; with `aged`, flushes all rows in memory.
    fn run_due(&mut self, database: &Arc<Database>, aged: bool) {
        if database.maintenance.rescan.swap(false, Ordering::AcqRel) || aged {
            self.seen = 0;
        }
        let catalog = self.collect_candidates(database);
        // Errors are recorded by `run_task`, and the other partitions are served.
        for (id, partition) in std::mem::take(&mut self.flushes) {
            let Some(part) = catalog.table_of(id).and_then(|table| table.partitions.get(partition)) else { continue };
            let task = Task::Flush(id, partition);
            let aged = aged && part.memory.next() > part.memory.first();
            if (aged || is_flush_due(part, &database.options) || database.has_failed(task)) && database.may_start(task) {
                let _ = database.run_job(id, partition, Job::Flush);
                // A job can give up without an error.
                self.flushes.insert((id, partition));
            }
        }
        drop(catalog);
        let has_flushed = !self.flushes.is_empty();
        let rested = self.merge(database);
        let before = std::mem::replace(&mut self.log_bytes, database.log_bytes());
        let log_is_long = self.log_bytes >= database.options.checkpoint_bytes;
        if (log_is_long || aged || database.has_failed(Task::Checkpoint)) && database.may_start(Task::Checkpoint) {
            let _ = database.checkpoint();
        }
        let retried = database.maintenance.tasks.lock().next_retry(Instant::now());
        self.next_run = rested.into_iter().chain(retried).min();
        let is_quiet = !has_flushed && self.next_run.is_none() && self.log_bytes.abs_diff(before) < QUIET_BYTES;
        self.quiet_runs =
            if is_quiet && database.durability() == Durability::Sync { self.quiet_runs.saturating_add(1) } else { 0 };
    }

    /// Starts the next merge that is due and that the throttle permits. Returns when to try again.
    fn merge(&mut self, database: &Arc<Database>) -> Option<Instant> {
        let soon = Some(Instant::now() + MERGE_POLL);
        if self.merger.as_ref().is_some_and(|merger| !merger.is_finished()) {
            return soon;
        }
        let catalog = self.collect_candidates(database);
        let mut parts: Vec<_> = self.merges.iter().copied().collect();
        let next = parts.partition_point(|part| *part <= self.last_merged);
        parts.rotate_left(next);
        let mut again = None;
        for (id, partition) in parts {
            let task = Task::Merge(id, partition);
            let due = catalog
                .table_of(id)
                .and_then(|table| Some(due_merge(&table.def, table.partitions.get(partition)?, &database.options)));
            let permit = match due.map_or(Ok((0, false)), |due| due.map(|due| (due.pending, due.is_urgent))) {
                Ok((0, _)) if !database.has_failed(task) => {
                    self.merges.remove(&(id, partition));
                    continue;
                }
                // No merge is due: running the task clears the error of the failed one.
                Ok((0, _)) => None,
                _ if !database.may_start(task) => continue,
                Ok((_, false)) => match database.options.merge_throttle.acquire(Instant::now()) {
                    Ok(permit) => Some(permit),
                    Err(at) => {
                        again = Some(at);
                        continue;
                    }
                },
                _ => None,
            };
            self.last_merged = (id, partition);
            let database = Arc::clone(database);
            let merge = move || {
                let _scope = database.options.scheduler.maintenance_task().enter();
                let _ = database.run_job(id, partition, Job::Merge(0));
                drop(permit);
            };
            self.merger = std::thread::Builder::new().name("stoa-merge".into()).spawn(merge).ok();
            return soon;
        }
        again
    }

    /// How long the thread sleeps without a commit.
    fn pause(&self, unsynced: bool) -> Duration {
        let pause = match (unsynced, self.unflushed_since.or(self.garbage_since).is_some()) {
            (true, _) => ASYNC_SYNC_INTERVAL,
            (false, true) => Duration::from_secs(1),
            (false, false) => Duration::from_secs(60),
        };
        self.next_run.map_or(pause, |next| next.saturating_duration_since(Instant::now()).min(pause))
    }
}

/// The maintenance thread, until the directory is closed.
fn run(database: &Weak<Database>) {
    let mut state = MaintenanceLoop::default();
    loop {
        let Some(database) = database.upgrade() else { return };
        let due = database.maintenance.due.swap(false, Ordering::AcqRel);
        let aged = state.must_reclaim(&database)
            || state.unflushed_since.is_some_and(|since| since.elapsed() >= database.options.flush_age);
        if due || aged || state.next_run.is_some_and(|next| next <= Instant::now()) {
            state.run_due(&database, aged);
        }
        if database.durability() == Durability::Async {
            // The next commit finds a failure and recovers the log.
            let _ = database.sync();
        }
        let unsynced = database.is_unsynced();
        let waiting = database.catalog().tables.totals().unflushed > 0;
        state.unflushed_since = if waiting && !aged { state.unflushed_since.or_else(|| Some(Instant::now())) } else { None };
        drop(database);
        std::thread::sleep((BATCH_TIME * state.quiet_runs).clamp(BATCH_TIME, MAX_BATCH_TIME));
        std::thread::park_timeout(state.pause(unsynced));
    }
}
