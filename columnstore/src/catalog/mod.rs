//! The state machine of a data directory: an immutable state, and the changes that lead to the next one.
//!
//! [`Catalog::apply`] is the only interpretation of a change. Commits, recovery and replicas all use it, so that equal logs give
//! equal states.

pub(crate) mod check;
pub(crate) mod directory;
pub(crate) mod manifest;
mod persistent_map;
mod prepared;
pub(crate) mod recovery;
pub(crate) mod segment_changes;
mod tables;
pub(crate) mod updated_rows;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::definition::TableDef;
use crate::disk::Disk;
use crate::disk::rationed::RationedDisk;
use crate::disk::reserve::{Purpose, Reserve};
use crate::disk::root::Root;
use crate::log::{Change, FileEntry, InsertedRows, SegmentEntry};
use crate::options::integrity::Integrity;
use crate::position::Position;
use crate::segment::{Claims, Segment, SegmentDisk, StateFolder, WakeIndexer};
use crate::spool::Spool;
use crate::table::{Partition, Stored, Table, distinct_files};
use crate::{Error, Result};
use prepared::Prepared;
use segment_changes::added_segments;
use tables::Tables;

/// Where the files of a data directory are.
pub(crate) struct Files {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) root: PathBuf,
    /// `disk`, unless the caller has supplied it.
    pub(crate) local: Option<RationedDisk>,
    /// Space is short, and a flush and a checkpoint would free some.
    pub(crate) has_garbage: AtomicBool,
    pub(crate) claims: Claims,
    pub(crate) integrity: Integrity,
    /// `None`: index files are neither read nor written.
    pub(crate) indexer: Option<WakeIndexer>,
    pub(crate) states: Arc<StateFolder>,
    pub(crate) spool: Arc<Spool>,
    /// The format version of the directory. Locked while the version file is written.
    pub(crate) version: parking_lot::Mutex<u32>,
}

impl Files {
    /// Files whose damage is neither reported nor repaired.
    pub(crate) fn new(disk: Arc<dyn Disk>, root: PathBuf) -> Files {
        let states = Arc::new(StateFolder::of(&root));
        Files {
            spool: Arc::new(Spool::off(Arc::clone(&disk), &root)),
            disk,
            root,
            local: None,
            has_garbage: AtomicBool::new(false),
            claims: Claims::default(),
            integrity: Integrity::default(),
            indexer: None,
            states,
            version: crate::version::BASE_VERSION.into(),
        }
    }

    /// The same on the operating system's disk, with a reserve. The folder, or its leaf, must be locked.
    pub(crate) fn local(root: PathBuf) -> Files {
        let disk = RationedDisk { root: Root::claim(&root), reserve: Reserve::of(&root), segments: Purpose::Growth };
        Files { local: Some(disk.clone()), ..Files::new(Arc::new(disk), root) }
    }

    /// `None` on a disk that the caller has supplied.
    pub(crate) fn reserve(&self) -> Option<&Arc<Reserve>> {
        self.local.as_ref().map(|disk| &disk.reserve)
    }

    /// The disk for building segments of a purpose.
    pub(crate) fn disk_for(&self, segments: Purpose) -> Arc<dyn Disk> {
        let Some(local) = self.local.clone() else { return Arc::clone(&self.disk) };
        Arc::new(RationedDisk { segments, ..local })
    }

    pub(crate) fn segment_disk(&self) -> SegmentDisk {
        SegmentDisk {
            disk: Arc::clone(&self.disk),
            integrity: self.integrity.clone(),
            indexer: self.indexer.clone(),
            states: Arc::clone(&self.states),
            spool: Arc::clone(&self.spool),
        }
    }

    /// The folder of the tables.
    pub(crate) fn tables(&self) -> PathBuf {
        self.root.join("tables")
    }

    /// The folder of a partition.
    pub(crate) fn partition_folder(&self, table: u64, partition: usize) -> PathBuf {
        self.tables().join(table.to_string()).join(partition.to_string())
    }

    /// The file of a segment.
    pub(crate) fn segment_path(&self, table: u64, partition: usize, segment: u64) -> PathBuf {
        self.partition_folder(table, partition).join(format!("{segment}.segment"))
    }

    /// The segment of an entry for a table and partition. It shares the files that the `known` segments have open.
    pub(crate) fn stored(&self, def: &Arc<TableDef>, place: (u64, usize), entry: &SegmentEntry, known: &[&Partition]) -> Stored {
        let open = |file: &FileEntry| {
            let path = self.segment_path(place.0, place.1, file.id);
            Segment::new(self.segment_disk(), file.id, entry.rows, path, file.written, def, file.columns.as_ref())
        };
        let segment = entry.segment.clone().unwrap_or_else(|| {
            let base = |file: &FileEntry| match known.iter().find_map(|part| part.file(file.id)) {
                Some(shared) => Arc::clone(shared),
                None => Arc::new(open(file)),
            };
            let bases = Vec::from_iter(entry.bases.iter().map(base));
            Arc::new(open(&entry.file).with_bases(bases.iter().map(Arc::as_ref), entry.patched_at))
        });
        Stored::new(segment.with_indexes_of(def), entry.deleted.clone())
    }
}

/// Whether an older release would misread an entry among the views.
fn view_needs_version_5(name: &str, sql: &str) -> bool {
    stoa_schema::names::TableName::decode(name).needs_version_5() || stoa_types::Collation::is_version_2_in(sql)
}

/// A state of the data directory, immutable once it is published. Keys are names in lower case.
#[derive(Clone)]
pub(crate) struct Catalog {
    pub(crate) files: Arc<Files>,
    /// The LSN of the last record.
    pub(crate) sequence: u64,
    pub(crate) term: u64,
    /// Of the body of the last record.
    pub(crate) checksum: u64,
    /// Counts changes of definitions.
    pub(crate) definitions: u64,
    /// Counts changes of which segments there are.
    pub(crate) stored: u64,
    pub(crate) next_table_id: u64,
    pub(crate) next_segment_id: u64,
    pub(crate) tables: Tables,
    /// Name as written, and text.
    pub(crate) views: Arc<BTreeMap<String, (String, String)>>,
    /// Prepared transactions, by number.
    pub(crate) prepared: BTreeMap<u64, Arc<Prepared>>,
    /// The decisions of this directory, by transaction: whether it commits.
    pub(crate) decided: BTreeMap<u64, bool>,
    /// The log is being replayed, so files that its records read may have been deleted since.
    pub(crate) is_recovering: bool,
}

impl Catalog {
    /// The empty state.
    pub(crate) fn new(files: Arc<Files>) -> Catalog {
        Catalog {
            files,
            sequence: 0,
            term: 1,
            checksum: 0,
            definitions: 0,
            stored: 0,
            next_table_id: 0,
            next_segment_id: 0,
            tables: Tables::default(),
            views: Arc::default(),
            prepared: BTreeMap::new(),
            decided: BTreeMap::new(),
            is_recovering: false,
        }
    }

    /// Its last record.
    pub(crate) fn position(&self) -> Position {
        Position { lsn: self.sequence, term: self.term, checksum: self.checksum }
    }

    /// A table, by its name without regard to case.
    pub(crate) fn table(&self, name: &str) -> Option<&Arc<Table>> {
        self.tables.get(name).or_else(|| self.tables.get(&name.to_lowercase()))
    }

    /// A table that has to exist, by its name.
    pub(crate) fn named(&self, name: &str) -> Result<&Arc<Table>> {
        self.table(name).ok_or_else(|| Error::NoSuchTable(name.into()))
    }

    /// A table, by its number.
    pub(crate) fn table_of(&self, id: u64) -> Option<&Arc<Table>> {
        self.tables.by_id(id)
    }

    /// [`Error::AlreadyExists`] if a table or view has this name.
    pub(crate) fn check_free(&self, name: &str) -> Result<()> {
        let key = name.to_lowercase();
        if self.tables.get(&key).is_some() || self.views.contains_key(&key) {
            return Err(Error::AlreadyExists(name.into()));
        }
        Ok(())
    }

    /// Every segment, those of prepared transactions included.
    pub(crate) fn segments(&self) -> impl Iterator<Item = &Arc<Segment>> {
        let prepared = self.prepared.values().flat_map(|prepared| added_segments(&prepared.changes));
        self.tables.values().flat_map(|t| t.segments()).chain(prepared)
    }

    /// A part for each file of these.
    pub(crate) fn segment_files(&self) -> impl Iterator<Item = &Arc<Segment>> {
        distinct_files(self.segments())
    }

    /// All their parts. Those with one file may store different indexes.
    pub(crate) fn segment_parts(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.segments().flat_map(Segment::parts)
    }

    /// Makes a change.
    ///
    /// # Errors
    /// If it does not fit the state, which may be changed in part then.
    pub(crate) fn apply(&mut self, change: &Change) -> Result<()> {
        match change {
            Change::CreateTable { id, def } => self.create_table(*id, def),
            Change::DropTable(id) => {
                self.tables.remove(self.existing(*id)?.id);
                self.definitions += 1;
                Ok(())
            }
            Change::CreateView { name, sql } => {
                let key = name.to_lowercase();
                if self.tables.get(&key).is_some() {
                    return Err(Error::AlreadyExists(name.clone()));
                }
                Arc::make_mut(&mut self.views).insert(key, (name.clone(), sql.clone()));
                self.definitions += 1;
                Ok(())
            }
            Change::DropView(name) => {
                self.definitions += 1;
                Arc::make_mut(&mut self.views)
                    .remove(&name.to_lowercase())
                    .map(drop)
                    .ok_or_else(|| Error::NoSuchTable(name.clone()))
            }
            Change::Insert { table, partition, rows } => self.insert(*table, *partition, rows),
            Change::Attach { table, partition, segments } => self.attach(*table, *partition, segments),
            Change::Delete { table, partition, rows } => self.change(*table, *partition, |part| part.delete(rows)),
            Change::Rewrite { table, partition, through, removed, segments } => {
                self.attach(*table, *partition, segments)?;
                self.change(*table, *partition, |part| {
                    part.segments.retain(|stored| !removed.contains(&stored.segment.id()));
                    part.memory.seal(*through);
                    Ok(())
                })
            }
            Change::AlterTable { id, def } => self.alter_table(*id, def),
            Change::TruncateTable(id) => self.truncate(*id),
            Change::Prepare { transaction, decider, changes } => self.prepare(*transaction, *decider, changes),
            Change::Resolve { transaction, commit, .. } => self.resolve(*transaction, *commit),
            Change::Decide { transaction, commit } => {
                self.decided.insert(*transaction, *commit);
                Ok(())
            }
            Change::Forget(transactions) => {
                for transaction in transactions {
                    self.decided.remove(transaction);
                }
                Ok(())
            }
        }
    }

    fn create_table(&mut self, id: u64, def: &Arc<TableDef>) -> Result<()> {
        self.check_free(&def.name)?;
        let partitions = (0..def.partitions).map(|_| Arc::new(Partition::default())).collect();
        self.tables.insert(Arc::new(Table::new(id, Arc::clone(def), partitions)));
        self.next_table_id = self.next_table_id.max(id + 1);
        self.definitions += 1;
        Ok(())
    }

    fn alter_table(&mut self, id: u64, def: &Arc<TableDef>) -> Result<()> {
        let table = Arc::clone(self.existing(id)?);
        let (before, after) = (table.name().to_lowercase(), def.name.to_lowercase());
        if before != after {
            self.check_free(&def.name)?;
        }
        self.tables.insert(Arc::new(table.with_definition(def)?));
        self.definitions += 1;
        Ok(())
    }

    fn insert(&mut self, table: u64, partition: usize, rows: &InsertedRows) -> Result<()> {
        let (columns, bases) = updated_rows::complete(self, table, partition, rows)?;
        self.change(table, partition, |part| part.memory.push_versions(columns, bases))
    }

    fn attach(&mut self, table: u64, partition: usize, segments: &[SegmentEntry]) -> Result<()> {
        let files = Arc::clone(&self.files);
        let def = Arc::clone(&self.existing(table)?.def);
        self.change(table, partition, |part| {
            for entry in segments {
                let stored = files.stored(&def, (table, partition), entry, &[&*part]);
                part.segments.push(stored);
            }
            Ok(())
        })?;
        let next = segments.iter().map(|entry| entry.file.id + 1).max().unwrap_or(0);
        self.next_segment_id = self.next_segment_id.max(next);
        self.stored += 1;
        Ok(())
    }

    fn truncate(&mut self, id: u64) -> Result<()> {
        let emptied = self.existing(id)?.emptied();
        self.tables.insert(Arc::new(emptied));
        self.stored += 1;
        Ok(())
    }

    fn change(&mut self, table: u64, partition: usize, change: impl FnOnce(&mut Partition) -> Result<()>) -> Result<()> {
        let changed = self.existing(table)?.with_partition(partition, change)?;
        self.tables.insert(Arc::new(changed));
        Ok(())
    }

    pub(crate) fn existing(&self, id: u64) -> Result<&Arc<Table>> {
        self.table_of(id).ok_or_else(|| Error::NoSuchTable(format!("number {id}")))
    }
}
