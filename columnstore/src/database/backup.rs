//! Online backup and restore of a data directory.
//!
//! A backup is one state: its manifest and the segment files that it names, which are kept while the backup reads them. Segments
//! are immutable and their names in a backup identify their content, so that the next backup to the same place copies only new
//! ones (incremental backup).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::ArrayRef;
use stoa_schema::names::{LocalName, TableName};

use super::Database;
use super::head::Role;
use super::insert::RecordBudget;
use crate::catalog::{Catalog, Files};
use crate::definition::TableDef;
use crate::definition::kind::TableKind;
use crate::disk::{Disk, LocalDisk};
use crate::error::{corrupt, io_error};
use crate::log::{Change, SegmentEntry};
use crate::segment::{FileFingerprint, Segment, VerifiedFile};
use crate::table::{Partition, Stored, Table};
use crate::{Error, Result};

/// Reads a file of a backup, by its name there and its length, and passes its bytes on in pieces.
pub type FetchFile<'a> = dyn FnMut(&str, u64, &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<()> + 'a;

/// The state that a backup copies.
#[derive(Clone)]
pub struct BackupSource {
    pub(super) catalog: Arc<Catalog>,
}

/// A file of a backup.
pub struct BackupFile<'a> {
    /// Its name in the backup.
    pub name: String,
    /// Its bytes.
    pub length: u64,
    segment: &'a Segment,
}

impl BackupFile<'_> {
    /// Opens and verifies the file, and repairs it if necessary.
    ///
    /// # Errors
    /// If it is damaged or unreadable and cannot be repaired.
    pub fn open(&self) -> Result<VerifiedFile> {
        self.segment.file().check().map(|(file, _)| file)
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.segment.path()
    }
}

impl BackupSource {
    /// The log sequence number of the state.
    #[must_use]
    pub fn lsn(&self) -> u64 {
        self.catalog.sequence
    }

    /// The last record of the state.
    #[doc(hidden)]
    #[must_use]
    pub fn position(&self) -> crate::Position {
        self.catalog.position()
    }

    /// The definition of a table, by its name without regard to case.
    #[must_use]
    pub fn definition(&self, table: &str) -> Option<Arc<TableDef>> {
        self.catalog.table(table).map(|table| Arc::clone(&table.def))
    }

    /// The transactions in doubt, each with the ordinal of its deciding partition.
    #[must_use]
    pub fn in_doubt(&self) -> Vec<(u64, u32)> {
        self.catalog.in_doubt()
    }

    /// Whether this state has the decision to commit a transaction. Without a decision it aborts.
    #[must_use]
    pub fn commits(&self, transaction: u64) -> bool {
        self.catalog.decided.get(&transaction) == Some(&true)
    }

    /// The state after all transactions in doubt are resolved: those of `committed` commit, the others abort. Only the tables
    /// that `keep` accepts remain.
    ///
    /// # Errors
    /// If what a transaction prepared does not fit.
    pub fn resolve_in_doubt(&self, committed: &BTreeSet<u64>, keep: &dyn Fn(&str) -> bool) -> Result<BackupSource> {
        let mut catalog = Catalog::clone(&self.catalog);
        for (transaction, _) in self.in_doubt() {
            catalog.resolve(transaction, committed.contains(&transaction))?;
        }
        catalog.decided.clear();
        catalog.tables.retain(|table| keep(table.name()));
        Ok(BackupSource { catalog: Arc::new(catalog) })
    }

    /// The manifest.
    ///
    /// # Errors
    /// If rows in memory cannot be encoded.
    pub fn manifest(&self) -> Result<Vec<u8>> {
        self.catalog.encode(0)
    }

    /// The files that the manifest names.
    pub fn files(&self) -> impl Iterator<Item = BackupFile<'_>> {
        let file = |segment: &'_ Arc<Segment>| (name(segment), segment.fingerprint().length);
        self.catalog.segment_files().map(move |segment| {
            let (name, length) = file(segment);
            BackupFile { name, length, segment }
        })
    }
}

/// The end of the names of segment files in a backup.
const SEGMENT: &str = ".segment";

pub(super) fn name(segment: &Segment) -> String {
    segment.fingerprint().backup_name(segment.id())
}

impl FileFingerprint {
    /// The name in a backup of the segment file with this content and an ID.
    #[doc(hidden)]
    #[must_use]
    pub fn backup_name(self, id: u64) -> String {
        format!("{id}-{:016x}-{}{SEGMENT}", self.footer_checksum, self.length)
    }

    /// The fingerprint in such a name.
    #[doc(hidden)]
    #[must_use]
    pub fn of_backup_name(name: &str) -> Option<FileFingerprint> {
        let (checksum, length) = name.strip_suffix(SEGMENT)?.split_once('-')?.1.split_once('-')?;
        Some(FileFingerprint { length: length.parse().ok()?, footer_checksum: u64::from_str_radix(checksum, 16).ok()? })
    }
}

/// Verifies the downloaded file of a segment, whatever its table.
///
/// # Errors
/// [`Error::Corrupt`] if it is damaged or another one; [`Error::Io`].
pub fn verify_backup_file(path: &Path, expected: FileFingerprint) -> Result<()> {
    open_verified(&LocalDisk, path, expected).map(drop)
}

pub(super) fn open_verified(disk: &dyn Disk, path: &Path, expected: FileFingerprint) -> Result<VerifiedFile> {
    let file = VerifiedFile::open(disk, path)?;
    if file.fingerprint() == expected { Ok(file) } else { Err(corrupt(path, "it is another segment")) }
}

/// Writes the file of a segment from a backup and verifies it; errors name the file as it is called in the backup.
pub(super) fn fetch_segment(
    disk: &dyn Disk,
    name: &str,
    segment: &Segment,
    fsync: bool,
    fetch: &mut FetchFile<'_>,
) -> Result<()> {
    let path = segment.path();
    if let Some(folder) = path.parent() {
        disk.create_folder(folder).map_err(io_error(folder))?;
    }
    let file = disk.create(path).map_err(io_error(path))?;
    fetch(name, segment.fingerprint().length, &mut |bytes| file.append(bytes).map_err(io_error(path)))?;
    if fsync {
        file.sync().map_err(io_error(path))?;
    }
    drop(file);
    segment.verify().map_err(|error| match error {
        Error::Corrupt { what, .. } => corrupt(Path::new(name), &what),
        other => other,
    })
}

/// The contents of a backup, by its manifest.
pub struct BackupContents {
    /// How many tables there are.
    pub tables: usize,
    /// Their segments.
    pub segments: Vec<BackupSegment>,
}

/// A segment that the manifest of a backup names.
pub struct BackupSegment(Arc<Segment>);

impl BackupContents {
    /// Reads a manifest. Files are verified in the folder `scratch`, one at a time.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if it is damaged.
    pub fn read(manifest: &[u8], scratch: &Path) -> Result<BackupContents> {
        let files = Arc::new(Files::new(Arc::new(LocalDisk), scratch.to_path_buf()));
        let catalog = decode(manifest, &files)?;
        let segments = catalog.segment_files().map(|segment| BackupSegment(Arc::clone(segment))).collect();
        Ok(BackupContents { tables: catalog.tables.len(), segments })
    }
}

impl BackupSegment {
    /// Its name in the backup.
    #[must_use]
    pub fn name(&self) -> String {
        name(&self.0)
    }

    /// Its bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.0.fingerprint().length
    }

    /// Verifies every byte that a query may read.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if it is not what it was; those of `fetch`; [`Error::Io`].
    pub fn check(self, fetch: &mut FetchFile<'_>) -> Result<()> {
        // The downloaded file is deleted afterwards.
        self.0.set_delete_on_drop(true);
        fetch_segment(&LocalDisk, &self.name(), &self.0, false, fetch)
    }
}

/// The tables and views of one manifest of a backup.
pub struct BackupManifest(Catalog);

impl BackupManifest {
    /// Decodes a manifest. The files of its tables are downloaded to the folder `scratch`.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if it is damaged.
    pub fn read(manifest: &[u8], scratch: &Path) -> Result<BackupManifest> {
        decode(manifest, &Arc::new(Files::new(Arc::new(LocalDisk), scratch.to_path_buf()))).map(BackupManifest)
    }

    /// Encodes a manifest that has only one entry among the views.
    ///
    /// # Errors
    /// If it is too large.
    pub fn of_entry(name: &str, text: String) -> Result<Vec<u8>> {
        let mut catalog = Catalog::new(Arc::new(Files::new(Arc::new(LocalDisk), PathBuf::new())));
        Arc::make_mut(&mut catalog.views).insert(name.to_lowercase(), (name.to_owned(), text));
        catalog.encode(0)
    }

    /// The definitions of its tables.
    #[must_use]
    pub fn tables(&self) -> Vec<Arc<TableDef>> {
        self.0.tables.values().map(|table| Arc::clone(&table.def)).collect()
    }

    /// The names and texts of its views.
    #[must_use]
    pub fn views(&self) -> Vec<(String, String)> {
        self.0.views.values().cloned().collect()
    }

    /// Removes a table, so that its reader alone holds the segments, and deletes each downloaded file after reading it.
    ///
    /// # Errors
    /// If its rows in memory cannot be read.
    pub fn take(&mut self, name: &str) -> Result<Option<BackupTable>> {
        let Some(table) = self.0.table(name).cloned() else { return Ok(None) };
        self.0.tables.remove(table.id);
        let segments = table.partitions.iter().flat_map(|part| &part.segments).rev().cloned().collect();
        let in_memory = table.partitions.iter().filter(|part| part.memory.rows() > 0);
        let memory = in_memory.map(|part| Ok(part.memory.live(u64::MAX)?.0)).collect::<Result<_>>()?;
        Ok(Some(BackupTable { def: Arc::clone(&table.def), segments, row: 0, fetched: BTreeSet::new(), memory }))
    }
}

/// Rows of a segment that [`BackupTable`] decodes at once.
const BATCH_ROWS: usize = 1 << 14;

/// Reads the rows of one table of a backup. It keeps the files of one segment at a time.
pub struct BackupTable {
    def: Arc<TableDef>,
    /// The unread segments, last first.
    segments: Vec<Stored>,
    /// The next row of the last one.
    row: usize,
    /// The IDs of the downloaded files, which later segments may share.
    fetched: BTreeSet<u64>,
    memory: Vec<Vec<ArrayRef>>,
}

impl BackupTable {
    /// Finds a table in a manifest. Its files are downloaded to the folder `scratch`.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if the manifest is damaged.
    pub fn open(manifest: &[u8], name: &str, scratch: &Path) -> Result<Option<BackupTable>> {
        BackupManifest::read(manifest, scratch)?.take(name)
    }

    /// Its definition.
    #[must_use]
    pub fn definition(&self) -> &Arc<TableDef> {
        &self.def
    }

    /// The columns of its next rows, of which there may be none; `None` at the end.
    ///
    /// # Errors
    /// As [`BackupSegment::check`].
    pub fn read(&mut self, fetch: &mut FetchFile<'_>) -> Result<Option<Vec<ArrayRef>>> {
        let Some(Stored { segment, deleted }) = self.segments.last() else { return Ok(self.memory.pop()) };
        for part in segment.parts().filter(|part| self.fetched.insert(part.id())) {
            BackupSegment(Arc::clone(part)).check(fetch)?;
        }
        let (first, rows) = (self.row, BATCH_ROWS.min(segment.rows() - self.row));
        let live: Option<Vec<u32>> =
            deleted.as_ref().map(|deleted| (0..rows as u32).filter(|row| !deleted.contains(first as u32 + row)).collect());
        let columns = (0..self.def.columns.len())
            .map(|ordinal| segment.values(ordinal, first, rows, live.as_deref()))
            .collect::<Result<_>>()?;
        self.row += rows;
        if self.row == segment.rows() {
            self.segments.pop();
            self.row = 0;
        }
        Ok(Some(columns))
    }
}

pub(super) fn decode(manifest: &[u8], files: &Arc<Files>) -> Result<Catalog> {
    let decoded = Catalog::decode(manifest, files);
    decoded.map(|(catalog, _)| catalog).map_err(|what| corrupt(Path::new("manifest"), &what))
}

/// The state without the recycle bin, the accounts and the databases that are being restored.
fn backed_up(catalog: &Catalog) -> Catalog {
    let mut catalog = catalog.clone();
    let is_staged = |database: &str| matches!(LocalName::decode(database), LocalName::Temporary { .. });
    let is_kept =
        |name: TableName<'_>| !name.is_dropped() && name.local() != LocalName::Accounts && !name.database.is_some_and(is_staged);
    catalog.tables.retain(|table| is_kept(TableName::decode(table.name())));
    Arc::make_mut(&mut catalog.views).retain(|name, _| is_kept(TableName::decode(name)));
    catalog
}

fn is_empty(catalog: &Catalog) -> bool {
    let live = backed_up(catalog);
    live.tables.is_empty() && live.views.is_empty()
}

/// The state after the last record, and the wait until that is durable and replicated.
pub(super) fn newest_state(database: &Database) -> (Arc<Catalog>, impl FnOnce() -> Result<()>) {
    let head = database.head.lock();
    let (lsn, failures) = (head.catalog.sequence, database.group_commit.lock().recovered.len());
    let waits = database.options.fsync || matches!(head.role, Role::Master(_));
    (Arc::clone(&head.catalog), move || if waits { database.wait_on_disk(lsn, failures) } else { Ok(()) })
}

impl Database {
    /// The newest published state without the recycle bin, for a backup.
    ///
    /// # Errors
    /// [`Error::Io`] if it cannot be synced.
    pub fn backup_source(&self) -> Result<BackupSource> {
        self.sync()?;
        Ok(BackupSource { catalog: Arc::new(backed_up(&self.catalog())) })
    }

    /// Restores the tables and views of a backup, all or none; returns the number of tables.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there are tables or views already; [`Error::Corrupt`] if a file is not what it was, by its name in the backup,
    /// which is `manifest` for the manifest; those of `fetch`; [`Error::Io`].
    pub fn restore(self: &Arc<Self>, manifest: &[u8], fetch: &mut FetchFile<'_>) -> Result<usize> {
        if !is_empty(&self.catalog()) {
            let way_out = "restore into an empty data directory";
            return Err(Error::Invalid(format!("{} already has tables or views: {way_out}", self.root().display())));
        }
        let mut catalog = backed_up(&decode(manifest, self.files())?);
        // IDs are part of the file names in a backup, so they change only if tables in the recycle bin may have them.
        let renumbers = !self.catalog().tables.is_empty();
        let reserve = |next: &AtomicU64, count: u64| {
            if renumbers {
                return next.fetch_add(count, Ordering::Relaxed);
            }
            next.fetch_max(count, Ordering::Relaxed);
            0
        };
        let offsets =
            (reserve(&self.next_table_id, catalog.next_table_id), reserve(&self.next_segment_id, catalog.next_segment_id));
        let fetched = catalog.tables.values().map(|table| self.fetch_table(table, offsets, fetch).map(Arc::new));
        catalog.tables = fetched.collect::<Result<_>>()?;
        let changes = self.changes_of(&catalog)?;
        self.commit(|head| match is_empty(&head.catalog) {
            true => Ok((changes, ())),
            false => Err(Error::Conflict("a table was created".into())),
        })?;
        Ok(catalog
            .tables
            .values()
            .filter(|table| !matches!(table.def.kind(), TableKind::Pipeline | TableKind::IngestKeys))
            .count())
    }

    /// Fetches the segments of a table; `offsets` are added to its ID and to theirs.
    fn fetch_table(&self, table: &Table, offsets: (u64, u64), fetch: &mut FetchFile<'_>) -> Result<Table> {
        let (id, mut partitions) = (table.id + offsets.0, vec![]);
        let def = Arc::new(TableDef::clone(&table.def).restored());
        for (number, part) in table.partitions.iter().enumerate() {
            let (stored_there, mut part) = (&part.segments, Partition { segments: vec![], ..Partition::clone(part) });
            for there in stored_there {
                let entry = SegmentEntry::of_stored(there).renumbered(|id| id + offsets.1);
                let stored = self.files().stored(&def, (id, number), &entry, &[&part]);
                for (file, there) in stored.segment.parts().zip(there.segment.parts()).filter(|(file, _)| !file.file().is_new()) {
                    let head = self.head.lock();
                    self.check_master(&head)?;
                    file.own_file(self.files().claims.claim(file.path().to_path_buf()));
                    drop(head);
                    let _held = file.file().hold_path()?;
                    fetch_segment(&*self.files().disk, &name(there), file, self.options.fsync, fetch)?;
                }
                let version = stored.segment.version()?;
                if version > self.writable_version() {
                    let what = format!("the backup of table '{}' has format version {version}", def.name);
                    return Err(Error::Invalid(format!("{what}: upgrade and start all nodes before restoring it")));
                }
                self.files().upgrade_to(version, self.options.fsync)?;
                part.segments.push(stored);
            }
            if self.options.fsync && !part.segments.is_empty() {
                self.sync_partition(id, number)?;
            }
            partitions.push(Arc::new(part));
        }
        Ok(Table::new(id, def, partitions))
    }

    /// The changes that lead from the empty state to this one.
    fn changes_of(&self, catalog: &Catalog) -> Result<Vec<Change>> {
        let (mut changes, mut budget) = (Vec::new(), RecordBudget::new(&self.options));
        for table in catalog.tables.values() {
            changes.push(Change::CreateTable { id: table.id, def: Arc::clone(&table.def) });
            for (partition, part) in table.partitions.iter().enumerate() {
                if !part.segments.is_empty() {
                    let segments = part.segments.iter().map(SegmentEntry::of_stored).collect();
                    changes.push(Change::Attach { table: table.id, partition, segments });
                }
                if part.memory.rows() > 0 {
                    let (columns, _) = part.memory.live(u64::MAX)?;
                    changes.push(self.insert_change(table, partition, columns, &mut budget)?);
                }
            }
        }
        let views = catalog.views.values().cloned();
        changes.extend(views.map(|(name, sql)| Change::CreateView { name, sql }));
        Ok(changes)
    }
}
