//! A data directory: a locked folder with tables and views, multi-version concurrency control, and a write-ahead log.
//!
//! Its state is an immutable [`Catalog`]. A commit makes the next one, appends its changes to the log and waits until that is on
//! disk; then the new state is published. Concurrent commits share a sync. Readers keep the published state for as long as they
//! need it, and neither wait for writers nor delay them.
//!
//! In the background, rows in memory are flushed to segments, small segments are merged, and a new manifest replaces the log so
//! far ([`maintenance`]).
//!
//! The modules are layered: shared state, the `Database` struct, commits, replication, maintenance, DDL, backups, bulk loads and
//! transactions. The layer check covers paths, not method calls: commits and replicas call upward to wake the maintenance thread.

pub(crate) mod archived_log;
mod background;
pub(crate) mod backup;
mod commit;
mod commit_pause;
mod commit_queue;
pub(crate) mod copy;
mod ddl;
mod ddl_barrier;
pub(crate) mod deadlock;
mod fence;
mod fold;
mod forward;
mod group_commit;
mod head;
mod headroom;
mod indexer;
mod insert;
mod lazy_resolutions;
mod lock_table;
mod locks;
mod log_check;
mod log_tail;
mod maintenance;
mod merge_policy;
mod merge_status;
mod new_segments;
mod patch;
pub(crate) mod pending_commit;
mod prepared_deletes;
pub(crate) mod repair;
pub(crate) mod replay;
mod replica;
pub(crate) mod replication;
mod rewrite;
mod schema;
mod scrubber;
mod snapshots;
mod split;
pub(crate) mod staging;
mod tasks;
mod time_windows;
mod transaction;
mod view_builds;
mod view_states;
mod waiters;
mod write_history;
mod writer;

use std::any::Any;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

#[cfg(doc)]
use crate::Error;
use crate::Result;
use crate::catalog::recovery::{cut_file, recover, sync_found};
use crate::catalog::updated_rows::{keep_pinned, retire_pinned};
use crate::catalog::{Catalog, Files, directory};
use crate::disk::reserve::Reserve;
use crate::disk::{Disk, LocalDisk};
use crate::error::io_error;
use crate::log::LogWriter;
use crate::options::{Durability, Options};
use crate::spool::Spool;
use crate::table::Table;
use commit_queue::GroupCommit;
use ddl_barrier::DdlBarrier;
use fence::AtomicFence;
use head::Head;
use lazy_resolutions::LazyResolutions;
use lock_table::LockTable;
use log_tail::{LogCursor, LogTail};
use snapshots::{SnapshotHistory, View};
use tasks::Maintenance;
use view_builds::ViewBuilds;

pub use backup::{BackupContents, BackupFile, BackupSegment, BackupSource, BackupTable, FetchFile};
pub use commit_pause::CommitPause;
pub use copy::{CopyReceiver, CopySource, FileReceiver, SegmentFile};
pub use deadlock::LockWait;
pub use fence::Fence;
pub use head::Replication;
pub use locks::Locks;
pub use log_tail::{LogRecord, Position};
pub use merge_status::{MergeState, MergeStatus};
pub use repair::CheckedSegments;
pub use scrubber::{Scrubbed, Scrubber};
pub use split::Splitter;
pub use transaction::{Replaced, Savepoint, Transaction, is_aborted};
pub use view_builds::{BuiltState, ViewBuilder};
pub use writer::{Origin, TableWriter};

/// An open data directory. Only one process has it open at a time.
pub struct Database {
    files: Arc<Files>,
    options: Options,
    /// The states that readers see, all of them durable.
    snapshots: SnapshotHistory,
    head: Mutex<Head>,
    group_commit: Mutex<GroupCommit>,
    log_tail: Mutex<LogTail>,
    /// Where the archive last stopped reading the log.
    archive_cursor: Mutex<Option<LogCursor>>,
    lazy_resolutions: Mutex<LazyResolutions>,
    /// Signalled when a sync of the log has ended.
    sync_ended: Condvar,
    /// Signalled when a commit pause has ended.
    pause_ended: Condvar,
    next_table_id: AtomicU64,
    next_segment_id: AtomicU64,
    /// Open transactions by number, each with the LSN of its snapshot.
    writers: Mutex<BTreeMap<u64, u64>>,
    next_writer: AtomicU64,
    /// Whether [`Head::forwards`] has entries, which may expire when a transaction ends.
    forwards: AtomicBool,
    /// Held while a manifest is written.
    manifest_lock: Mutex<()>,
    maintenance: Maintenance,
    view_builds: ViewBuilds,
    /// Whether commits of rows are acknowledged before they are on disk ([`Durability::Async`]).
    async_commit: AtomicBool,
    ddl_barrier: DdlBarrier,
    fence: AtomicFence,
    /// May be locked while `head` is, but not the reverse.
    locks: Mutex<LockTable>,
    /// The lock of the folder, held while it is open.
    _lock: Box<dyn Any + Send + Sync>,
}

impl Database {
    /// Opens a data directory, or creates it.
    ///
    /// # Errors
    /// [`Error::Version`], [`Error::Locked`], [`Error::Corrupt`] naming the manifest or a file of the log, [`Error::Io`], and
    /// [`Error::Invalid`] if the folder holds something else.
    pub fn open(root: impl AsRef<Path>, options: Options) -> Result<Arc<Database>> {
        let root = root.as_ref();
        crate::disk::private::create_private_folder(root).map_err(io_error(root))?;
        directory::check_before_lock(&LocalDisk, root)?;
        let lock = directory::take_lock(root)?;
        open_files(Files::local(root.to_path_buf()), options, Box::new(lock))
    }

    /// As [`Database::open`], on any [`Disk`]; `lock` is held while the directory is open.
    ///
    /// # Errors
    /// As [`Database::open`].
    pub fn open_on(
        disk: Arc<dyn Disk>,
        root: &Path,
        options: Options,
        lock: Box<dyn Any + Send + Sync>,
    ) -> Result<Arc<Database>> {
        open_files(Files::new(disk, root.to_path_buf()), options, lock)
    }

    /// The folder.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.files.root
    }

    pub(crate) fn files(&self) -> &Arc<Files> {
        &self.files
    }

    /// Its settings.
    #[must_use]
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Replaces the durability of [`Options`] for later commits of rows.
    pub fn set_durability(&self, durability: Durability) {
        self.async_commit.store(durability == Durability::Async, Ordering::Relaxed);
    }

    /// When commits of rows are acknowledged.
    #[must_use]
    pub fn durability(&self) -> Durability {
        if self.async_commit.load(Ordering::Relaxed) { Durability::Async } else { Durability::Sync }
    }

    /// The log sequence number of the last published commit.
    #[must_use]
    pub fn lsn(&self) -> u64 {
        self.catalog().sequence
    }

    /// Versions of the definitions and of the set of segments: a plan that was made for both is still valid.
    #[must_use]
    pub fn plan_versions(&self) -> (u64, u64) {
        let catalog = self.catalog();
        (catalog.definitions, catalog.stored)
    }

    /// Every table, by name, from one snapshot.
    #[must_use]
    pub fn tables(&self) -> Vec<Arc<Table>> {
        self.catalog().tables.values().cloned().collect()
    }

    /// The tables that were created or changed since the call that last set `stamp`, which starts at 0.
    #[must_use]
    pub fn changed_tables(&self, stamp: &mut u64) -> Vec<Arc<Table>> {
        let catalog = self.catalog();
        catalog.tables.changed_since(std::mem::replace(stamp, catalog.tables.stamp())).cloned().collect()
    }

    /// The size of the segment files of all tables.
    #[must_use]
    pub fn segment_bytes(&self) -> u64 {
        self.catalog().tables.totals().segment_bytes
    }

    /// The newest published state of a table; names are compared without regard to case.
    #[must_use]
    pub fn table(&self, name: &str) -> Option<Arc<Table>> {
        self.catalog().table(name).cloned()
    }

    /// The newest published state of all tables, for a query that reads several.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        Snapshot(View::of(self.catalog()))
    }

    /// All tables as of a timestamp ([`crate::Clock`]), for a query that reads several directories; 0: the newest state. Waits up
    /// to `timeout` for distributed transactions that may commit at or before it ([`Database::resolve`]).
    ///
    /// # Errors
    /// [`Error::InDoubt`] if one of them stays in doubt, [`Error::SnapshotExpired`] if the state is not retained
    /// ([`Options::keep_snapshots`]).
    pub fn snapshot_at(&self, timestamp: u64, timeout: Duration) -> Result<Snapshot> {
        self.snapshot_of(&[], timestamp, timeout)
    }

    /// As [`Database::snapshot_at`], for a reader of these tables only; empty: of all. It does not wait for transactions on other tables,
    /// so those must not be read from the result.
    ///
    /// # Errors
    /// As [`Database::snapshot_at`].
    pub fn snapshot_of(&self, tables: &[String], timestamp: u64, timeout: Duration) -> Result<Snapshot> {
        let view = self.view_at(timestamp)?;
        view.settle(tables, timeout)?;
        Ok(Snapshot(view))
    }

    fn view_at(&self, timestamp: u64) -> Result<View> {
        self.fence.check(Fence::Closed)?;
        if timestamp == 0 { Ok(View::of(self.catalog())) } else { self.snapshots.at(timestamp) }
    }

    /// The commit timestamp of the newest published state.
    #[must_use]
    pub fn timestamp(&self) -> u64 {
        self.snapshots.timestamp()
    }

    /// A timestamp at which every acknowledged commit to `tables` is visible; empty: to any table. Waits up to `timeout` for prepared
    /// transactions that may commit at or before `through`, or have long been in doubt.
    ///
    /// # Errors
    /// [`Error::InDoubt`] if one of them stays in doubt.
    pub fn settled_timestamp(&self, tables: &[String], through: u64, timeout: Duration) -> Result<u64> {
        self.snapshots.settled_timestamp(tables, through, timeout)
    }

    /// Drops expired snapshots.
    pub fn prune_snapshots(&self) {
        self.snapshots.prune();
    }

    /// Every view: its name as written, and its text.
    #[must_use]
    pub fn views(&self) -> Vec<(String, String)> {
        self.catalog().views.values().cloned().collect()
    }

    /// The text of a view.
    #[must_use]
    pub fn view(&self, name: &str) -> Option<String> {
        self.catalog().views.get(&name.to_lowercase()).map(|(_, sql)| sql.clone())
    }

    fn catalog(&self) -> Arc<Catalog> {
        self.snapshots.newest()
    }
}

/// Recovers the state of a locked directory.
fn open_files(files: Files, options: Options, lock: Box<dyn Any + Send + Sync>) -> Result<Arc<Database>> {
    let root = &files.root.clone();
    let indexer = options.indexes.then(Arc::default);
    let spool =
        Arc::new(Spool::new(Arc::clone(&files.disk), root, files.reserve().cloned(), options.clock.clone(), options.fsync));
    let files = Arc::new(Files { integrity: options.integrity.clone(), indexer, spool, ..files });
    directory::prepare(&files, options.fsync)?;
    let (mut catalog, first_log) = Catalog::load(&files)?;
    if options.fsync {
        sync_found(&files, first_log)?;
    }
    let cut = &mut |path: &Path, length| cut_file(&*files.disk, path, length, options.fsync);
    let checkpoint = catalog.position();
    let last_log = recover(&mut catalog, first_log, cut)?;
    files.spool.resume(catalog.position());
    directory::remove_logs(&files, checkpoint, first_log, last_log)?;
    directory::remove_leftovers(&catalog)?;
    let log = LogWriter::create(&*files.disk, root, last_log + 1, options.fsync)?;
    let catalog = Arc::new(catalog);
    let database = Arc::new(Database {
        next_table_id: AtomicU64::new(catalog.next_table_id),
        next_segment_id: AtomicU64::new(catalog.next_segment_id),
        files,
        group_commit: Mutex::new(GroupCommit::at(catalog.sequence)),
        log_tail: Mutex::new(LogTail::after(&catalog)),
        archive_cursor: Mutex::default(),
        lazy_resolutions: Mutex::default(),
        sync_ended: Condvar::new(),
        pause_ended: Condvar::new(),
        snapshots: SnapshotHistory::new(Arc::clone(&catalog), options.keep_snapshots, options.clock.clone().unwrap_or_default()),
        head: Mutex::new(Head::new(catalog, log, last_log + 1)),
        writers: Mutex::default(),
        next_writer: AtomicU64::new(0),
        forwards: AtomicBool::new(false),
        manifest_lock: Mutex::default(),
        maintenance: Maintenance::default(),
        view_builds: ViewBuilds::default(),
        ddl_barrier: DdlBarrier::default(),
        fence: AtomicFence::default(),
        locks: Mutex::default(),
        async_commit: AtomicBool::new(options.durability == Durability::Async),
        options,
        _lock: lock,
    });
    retire_pinned(&database.catalog());
    database.start_indexer();
    Ok(database)
}

impl Drop for Database {
    fn drop(&mut self) {
        // The record of a flush may not be durable.
        keep_pinned(&self.catalog());
        keep_pinned(&self.head.get_mut().catalog);
        self.files.integrity.forget(&self.files.root);
    }
}

/// The disk reserve of a data directory, unless it was opened on another [`Disk`].
#[must_use]
pub fn reserve_of(database: &Database) -> Option<&Reserve> {
    database.files.reserve().map(Arc::as_ref)
}

/// A snapshot of the tables of a data directory.
#[derive(Clone)]
pub struct Snapshot(View);

impl Snapshot {
    /// A table; its name is compared without regard to case.
    #[must_use]
    pub fn table(&self, name: &str) -> Option<Arc<Table>> {
        self.0.table(name)
    }

    /// Every table, by name.
    #[must_use]
    pub fn tables(&self) -> Vec<Arc<Table>> {
        self.0.tables()
    }
}
