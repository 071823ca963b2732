//! A data directory: a locked folder with tables and views, multi-version concurrency control, and a write-ahead log.
//!
//! Its state is an immutable [`Catalog`]. A commit makes the next one, appends its changes to the log and waits until that is on
//! disk; then the new state is published. Concurrent commits share a sync. Readers keep the published state for as long as they
//! need it, and neither wait for writers nor delay them.
//!
//! In the background, rows in memory are flushed to segments, small segments are merged, and a new manifest replaces the log so
//! far ([`maintenance`]).

mod backup;
mod catalog;
mod check;
mod commit;
mod commit_pause;
mod commit_protocol;
mod copy;
mod ddl_barrier;
mod directory;
mod group_commit;
mod insert;
mod maintenance;
mod manifest;
mod merge_policy;
mod merge_status;
mod merge_throttle;
mod replica;
mod replication;
mod rewrite;
mod row_lookup;
mod schema;
mod snapshots;
mod tasks;
mod transaction;
mod two_phase_commit;
mod waiters;

use std::any::Any;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

pub use backup::{BackupContents, BackupFile, BackupSegment, BackupSource, FetchFile};
pub(crate) use catalog::{Catalog, Files};
pub use check::{CheckReport, Damage};
use commit::Head;
pub use commit_pause::CommitPause;
pub use copy::{CopyReceiver, CopySource, FileReceiver, SegmentFile};
use ddl_barrier::DdlBarrier;
pub use directory::{FORMAT_VERSION, lock_file};
use group_commit::GroupCommit;
use maintenance::Maintenance;
pub use manifest::{decode_definition, encode_definition};
pub(crate) use manifest::{read_definition, write_definition};
pub use merge_status::{MergeState, MergeStatus};
pub use merge_throttle::MergeThrottle;
use replication::LogTail;
pub use replication::{LogRecord, Position, Replication};
use snapshots::SnapshotHistory;
pub use transaction::{Savepoint, Transaction};

use crate::alter::AlterTable;
use crate::definition::{Durability, Options, TableDef};
use crate::disk::{Disk, LocalDisk};
use crate::log::{self, Change, LogWriter};
use crate::segment::{corrupt, io_error};
use crate::table::{Partition, Table};
use crate::writer::TableWriter;
use crate::{Error, Result};

/// An open data directory. Only one process has it open at a time.
pub struct Database {
    files: Arc<Files>,
    options: Options,
    /// The states that readers see, all of them durable.
    snapshots: SnapshotHistory,
    head: Mutex<Head>,
    group_commit: Mutex<GroupCommit>,
    log_tail: Mutex<LogTail>,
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
    /// Whether commits of rows are acknowledged before they are on disk ([`Durability::Async`]).
    async_commit: AtomicBool,
    ddl_barrier: DdlBarrier,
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
        std::fs::create_dir_all(root).map_err(io_error(root))?;
        directory::check_before_lock(&LocalDisk, root)?;
        let lock = directory::take_lock(root)?;
        Database::open_on(Arc::new(LocalDisk), root, options, Box::new(lock))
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
        let files = Arc::new(Files { disk, root: root.to_path_buf() });
        directory::prepare(&files, options.fsync)?;
        let (mut catalog, first_log) = Catalog::load(&files)?;
        if options.fsync {
            sync_found(&files, first_log)?;
        }
        let cut = &mut |path: &Path, length| cut_file(&*files.disk, path, length, options.fsync);
        let last_log = recover(&mut catalog, first_log, cut)?;
        directory::remove_logs(&files, |number| number < first_log || number > last_log)?;
        directory::remove_leftovers(&catalog)?;
        let log = LogWriter::create(&*files.disk, root, last_log + 1, options.fsync)?;
        let catalog = Arc::new(catalog);
        Ok(Arc::new(Database {
            next_table_id: AtomicU64::new(catalog.next_table_id),
            next_segment_id: AtomicU64::new(catalog.next_segment_id),
            files,
            group_commit: Mutex::new(GroupCommit::at(catalog.sequence)),
            log_tail: Mutex::new(LogTail::after(&catalog)),
            sync_ended: Condvar::new(),
            pause_ended: Condvar::new(),
            snapshots: SnapshotHistory::new(Arc::clone(&catalog), options.keep_snapshots),
            head: Mutex::new(Head::new(catalog, log, last_log + 1)),
            writers: Mutex::default(),
            next_writer: AtomicU64::new(0),
            forwards: AtomicBool::new(false),
            manifest_lock: Mutex::default(),
            maintenance: Maintenance::default(),
            ddl_barrier: DdlBarrier::default(),
            async_commit: AtomicBool::new(options.durability == Durability::Async),
            options,
            _lock: lock,
        }))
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

    /// The newest published state of a table; names are compared without regard to case.
    #[must_use]
    pub fn table(&self, name: &str) -> Option<Arc<Table>> {
        self.catalog().table(name).cloned()
    }

    /// The newest published state of all tables, for a query that reads several.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        Snapshot(self.catalog())
    }

    /// All tables as of a timestamp ([`crate::Clock`]), for a query that reads several directories; 0: the newest state. Waits up
    /// to `timeout` for distributed transactions that may commit at or before it ([`Database::resolve`]).
    ///
    /// # Errors
    /// [`Error::InDoubt`] if one of them stays in doubt, [`Error::SnapshotExpired`] if the state is not retained
    /// ([`Options::keep_snapshots`]).
    pub fn snapshot_at(&self, timestamp: u64, timeout: Duration) -> Result<Snapshot> {
        Ok(Snapshot(self.catalog_at(timestamp, timeout)?))
    }

    fn catalog_at(&self, timestamp: u64, timeout: Duration) -> Result<Arc<Catalog>> {
        if timestamp == 0 { Ok(self.catalog()) } else { self.snapshots.at(timestamp, timeout) }
    }

    /// The commit timestamp of the newest published state.
    #[must_use]
    pub fn timestamp(&self) -> u64 {
        self.snapshots.timestamp()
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

    /// Creates a table.
    ///
    /// # Errors
    /// [`Error::AlreadyExists`], [`Error::Invalid`] if it cannot be stored, [`Error::Io`].
    pub fn create_table(self: &Arc<Self>, def: TableDef) -> Result<Arc<Table>> {
        let table = self.new_table(def)?;
        self.commit(|_| Ok((vec![Change::CreateTable { id: table.id, def: Arc::clone(&table.def) }], ())))?;
        Ok(table)
    }

    /// A writer of the first rows of a new table, which is created together with them when they are committed.
    ///
    /// # Errors
    /// As [`Database::create_table`].
    pub fn create_table_writer(self: &Arc<Self>, def: TableDef) -> Result<TableWriter> {
        Ok(TableWriter::new(Arc::clone(self), self.new_table(def)?, true))
    }

    /// An empty table that is not in the catalog yet.
    fn new_table(&self, mut def: TableDef) -> Result<Arc<Table>> {
        def.check()?;
        self.catalog().check_free(&def.name)?;
        def.partitions = match (def.reference, def.partitions) {
            (true, _) => 1,
            (false, 0) => self.options.default_partitions.max(1),
            (false, n) => n,
        };
        let partitions = (0..def.partitions).map(|_| Arc::new(Partition::default())).collect();
        let id = self.next_table_id.fetch_add(1, Ordering::Relaxed);
        Ok(Arc::new(Table::new(id, Arc::new(def), partitions)))
    }

    /// Drops a table; whether it existed. Queries that use it finish, then its files are removed.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`] unless `if_exists`, [`Error::Io`].
    pub fn drop_table(self: &Arc<Self>, name: &str, if_exists: bool) -> Result<bool> {
        let drop = |head: &Head| match head.catalog.table(name) {
            Some(table) => Ok((vec![Change::DropTable(table.id)], Some(Arc::clone(table)))),
            None if if_exists => Ok((vec![], None)),
            None => Err(Error::NoSuchTable(name.into())),
        };
        let table = self.retry_ddl(name, || self.commit(drop))?;
        table.iter().flat_map(|table| table.segments()).for_each(|segment| segment.set_delete_on_drop(true));
        Ok(table.is_some())
    }

    /// Removes all rows of a table. Queries that read them finish.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`], [`Error::Io`].
    pub fn truncate_table(self: &Arc<Self>, name: &str) -> Result<()> {
        let table = self.commit(|head| {
            let table = head.catalog.named(name)?;
            table.def.check_writable()?;
            Ok((vec![Change::TruncateTable(table.id)], Arc::clone(table)))
        })?;
        table.segments().for_each(|segment| segment.set_delete_on_drop(true));
        Ok(())
    }

    /// Changes the definition of a table. No segment is written: stored rows are read through the new definition. Running queries
    /// keep the old one; transactions that changed the table fail to commit.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`], [`Error::AlreadyExists`] if the new name is not free, [`Error::Invalid`] if the change cannot be made,
    /// [`Error::Io`].
    pub fn alter_table(self: &Arc<Self>, name: &str, change: &AlterTable) -> Result<()> {
        self.commit(|head| {
            let table = head.catalog.named(name)?;
            Ok((vec![Change::AlterTable { id: table.id, def: Arc::new(table.def.altered(change)?) }], ()))
        })
    }

    /// Creates a view, or replaces one.
    ///
    /// # Errors
    /// [`Error::AlreadyExists`], [`Error::Io`].
    pub fn create_view(self: &Arc<Self>, name: &str, sql: &str, or_replace: bool) -> Result<()> {
        self.commit(|head| {
            if !or_replace {
                head.catalog.check_free(name)?;
            }
            Ok((vec![Change::CreateView { name: name.into(), sql: sql.into() }], ()))
        })
    }

    /// Drops a view; whether it existed.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`] unless `if_exists`, [`Error::Io`].
    pub fn drop_view(self: &Arc<Self>, name: &str, if_exists: bool) -> Result<bool> {
        self.commit(|head| match head.catalog.views.contains_key(&name.to_lowercase()) {
            true => Ok((vec![Change::DropView(name.into())], true)),
            false if if_exists => Ok((vec![], false)),
            false => Err(Error::NoSuchTable(name.into())),
        })
    }

    /// A writer that adds rows to a table.
    ///
    /// # Errors
    /// [`Error::NoSuchTable`].
    pub fn writer(self: &Arc<Self>, table: &str) -> Result<TableWriter> {
        let table = Arc::clone(self.catalog().named(table)?);
        Ok(TableWriter::new(Arc::clone(self), table, false))
    }

    fn catalog(&self) -> Arc<Catalog> {
        self.snapshots.newest()
    }
}

/// A snapshot of the tables of a data directory.
#[derive(Clone)]
pub struct Snapshot(Arc<Catalog>);

impl Snapshot {
    /// A table; its name is compared without regard to case.
    #[must_use]
    pub fn table(&self, name: &str) -> Option<Arc<Table>> {
        self.0.table(name).cloned()
    }

    /// Every table, by name.
    #[must_use]
    pub fn tables(&self) -> Vec<Arc<Table>> {
        self.0.tables.values().cloned().collect()
    }
}

/// Syncs the log that an earlier process wrote, which may have ended before it did: recovery builds on these records.
fn sync_found(files: &Files, first_log: u64) -> Result<()> {
    let disk = &*files.disk;
    disk.sync_folder(&files.root).map_err(io_error(&files.root))?;
    for number in log::files(disk, &files.root)?.into_iter().filter(|number| *number >= first_log) {
        let path = log::file_path(&files.root, number);
        disk.open(&path).and_then(|file| file.sync()).map_err(io_error(&path))?;
    }
    Ok(())
}

/// Recovery: replays the log on the manifest's state. Returns the number of the last log file with a record. A file with a torn
/// tail goes to `cut` with the length of its whole records, once it is certain that no record follows it, so that damaged files
/// are left untouched.
fn recover(catalog: &mut Catalog, first_log: u64, cut: &mut dyn FnMut(&Path, u64) -> Result<()>) -> Result<u64> {
    let files = Arc::clone(&catalog.files);
    let numbers = log::files(&*files.disk, &files.root)?;
    let mut last = first_log.saturating_sub(1);
    let mut torn: Option<(PathBuf, u64, String)> = None;
    for number in numbers.iter().filter(|number| **number >= first_log) {
        let path = log::file_path(&files.root, *number);
        let bytes = files.disk.read(&path).map_err(io_error(&path))?;
        if let Some((path, _, what)) = torn.as_ref().filter(|_| bytes.iter().any(|byte| *byte != 0)) {
            return Err(corrupt(path, what));
        }
        let next = catalog.sequence + 1;
        let read = log::read_file(&path, &bytes, next, &mut |record| {
            let changes = log::decode_changes(record.body).map_err(|what| corrupt(&path, &what))?;
            let lsn = record.lsn;
            for change in &changes {
                catalog.apply(change).map_err(|e| corrupt(&path, &format!("record {lsn} cannot be applied ({e})")))?;
            }
            (catalog.sequence, catalog.term, catalog.checksum) = (lsn, record.term, record.checksum);
            Ok(())
        })?;
        drop(bytes);
        if read.whole > 0 {
            last = *number;
        }
        if let Some(what) = read.torn {
            torn = Some((path, read.whole, what));
        }
    }
    if let Some((path, whole, what)) = torn {
        // A file is removed only after the record that drops it is on disk. So this record was durable once: it is damaged, not
        // torn.
        if let Some(missing) = directory::missing_segment(catalog)? {
            let what = format!("{what}, and {} is missing, so this is not an interrupted write", missing.display());
            return Err(corrupt(&path, &what));
        }
        cut(&path, whole)?;
    }
    Ok(last)
}

fn cut_file(disk: &dyn Disk, path: &Path, length: u64, fsync: bool) -> Result<()> {
    let cut = || {
        let file = disk.open(path)?;
        file.truncate(length)?;
        if fsync { file.sync() } else { Ok(()) }
    };
    cut().map_err(io_error(path))
}
