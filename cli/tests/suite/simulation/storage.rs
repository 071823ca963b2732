//! The product's storage on simulated disks: the operations of clients, disk images, and the source of repairs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use arrow::array::{AsArray, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Int64Type};
use parking_lot::Mutex;
use stoa_catalog::NodeId;
use stoa_columnstore::disk::Disk;
use stoa_columnstore::internal::ArchivedLog;
use stoa_columnstore::{BitmapIndex, ColumnDef, Database, FileFingerprint, LogRecord, Position, RepairSource, Result};
use stoa_columnstore::{RowNames, Snapshot, TableDef, Transaction};
use stoa_rpc::{Failure, FailureKind};

use crate::faulty_disk::FaultyDisk;

pub const ROOT: &str = "/leaf";
const TABLE: &str = "written";
/// Too few for a background merge, whose timing would not follow from the seed.
const MAX_SEGMENTS: usize = 3;

/// Each write inserts a row with its number.
pub type Rows = BTreeSet<u64>;

/// A commit on one partition. A distributed write inserts its row into two partitions, with two-phase commit.
#[derive(Clone, Copy, Debug)]
pub enum Operation {
    Insert { write: u64 },
    Flush,
    Prepare { write: u64, decider: u32 },
    Decide { write: u64, participant: u32, prepared: u64 },
    AskOutcome { write: u64, participant: u32 },
    Resolve { write: u64, commit: Option<u64> },
    ResolveLazily { write: u64, decider: u32, commit: u64 },
    Confirm { write: u64, decider: u32, commit: u64 },
    Forget { write: u64 },
    Cut { time: u64 },
}

impl Operation {
    /// Whether it can run without waiting for another transaction in real time.
    pub fn is_ready(self, database: &Database) -> bool {
        let in_doubt = database.in_doubt();
        match self {
            Operation::AskOutcome { .. } | Operation::Forget { .. } | Operation::Cut { .. } => true,
            Operation::Resolve { write, .. } | Operation::ResolveLazily { write, .. } | Operation::Confirm { write, .. } => {
                in_doubt.iter().all(|(other, _)| *other == write)
            }
            _ => in_doubt.is_empty(),
        }
    }

    /// Returns the timestamp that the next phase needs.
    pub fn run(self, database: &Arc<Database>) -> Result<Option<u64>> {
        match self {
            Operation::Insert { write } => insert(database, write)?.commit().map(|()| None),
            Operation::Flush if database.copy_source().files().len() >= MAX_SEGMENTS => Ok(None),
            Operation::Flush => database.flush_table(TABLE).map(|()| None),
            Operation::Prepare { write, decider } => insert(database, write)?.prepare(write, decider).map(Some),
            Operation::Decide { write, prepared, .. } => insert(database, write)?.commit_deciding(write, prepared).map(Some),
            Operation::AskOutcome { write, .. } => database.outcome(write),
            Operation::ResolveLazily { write, commit, .. } => database.resolve_lazily(write, Some(commit)).map(|()| None),
            Operation::Confirm { write, commit, .. } => database.resolve(write, Some(commit)).map(|()| None),
            Operation::Cut { time } => {
                ArchivedLog(database.clone()).cut(time).and_then(|_| ArchivedLog(database.clone()).store_clock()).map(|()| None)
            }
            Operation::Forget { write } => database.forget(&[write]).map(|()| None),
            Operation::Resolve { write, commit } => database.resolve(write, commit).map(|()| None),
        }
    }
}

pub fn insert(database: &Arc<Database>, number: u64) -> Result<Transaction> {
    if database.table(TABLE).is_none() {
        let (name, ty, sql_type) = ("number".to_owned(), DataType::Int64, "BIGINT".to_owned());
        let column = ColumnDef { name, ty, nullable: false, bitmap_index: BitmapIndex::None, sql_type };
        database.create_table(TableDef {
            name: TABLE.into(),
            columns: vec![column],
            shard_key: vec![0],
            ..TableDef::default()
        })?;
    }
    let mut transaction = database.begin();
    let schema = database.table(TABLE).unwrap().def.schema();
    let rows = RecordBatch::try_new(schema, vec![Arc::new(Int64Array::from(vec![number as i64]))])?;
    transaction.insert(TABLE, &rows, RowNames::default())?;
    Ok(transaction)
}

/// The rows of a snapshot. Reading never fails, because a damaged segment always has a healthy copy.
pub fn rows(snapshot: &Snapshot) -> Rows {
    let mut all = Vec::new();
    for scanned in snapshot.table(TABLE).iter().flat_map(|table| table.scanned(0).unwrap()) {
        let values = scanned.segment.values(0, 0, scanned.segment.rows(), None).unwrap();
        let numbered = (0..).zip(values.as_primitive::<Int64Type>().values());
        all.extend(
            numbered.filter(|(row, _)| scanned.deleted.as_ref().is_none_or(|rows| !rows.contains(*row))).map(|(_, value)| *value),
        );
    }
    let rows: Rows = all.iter().map(|row| *row as u64).collect();
    assert_eq!(rows.len(), all.len(), "duplicate rows: {all:?}");
    rows
}

/// Log records, and the segment files that they add.
#[derive(Clone)]
pub struct Shipment {
    pub after: u64,
    pub records: Vec<LogRecord>,
    files: Vec<(String, Vec<u8>)>,
}

impl Shipment {
    /// `None` if the log cannot be read, as on a machine that is losing power.
    pub fn read(database: &Database, after: u64) -> Option<Shipment> {
        let records = database.records_after(after, usize::MAX).ok()??;
        let files = records.iter().flat_map(LogRecord::files);
        let files = files.map(|file| Some((file.name.clone(), file.open().ok()?.bytes().to_vec()))).collect::<Option<_>>()?;
        let records = records.into_iter().map(|record| LogRecord::new(record.lsn, record.term, record.body)).collect();
        Some(Shipment { after, records, files })
    }

    pub fn apply(&self, database: &Arc<Database>) -> Result<Position> {
        for (name, bytes) in &self.files {
            let mut file = database.receive_file(name)?;
            file.write(bytes)?;
            file.finish()?;
        }
        if self.records.is_empty() { Ok(database.position()) } else { database.replicate(&self.records) }
    }
}

/// The content of a disk.
#[derive(Clone, Default)]
pub struct Image {
    folders: Vec<PathBuf>,
    pub files: BTreeMap<PathBuf, Vec<u8>>,
}

impl Image {
    pub fn of(disk: &FaultyDisk) -> Image {
        let (mut image, mut unvisited) = (Image::default(), vec![PathBuf::from(ROOT)]);
        while let Some(folder) = unvisited.pop() {
            for (name, is_folder) in disk.list(&folder).unwrap() {
                let path = folder.join(name);
                if is_folder {
                    unvisited.push(path);
                } else {
                    image.files.insert(path.clone(), disk.read(&path).unwrap().to_vec());
                }
            }
            image.folders.push(folder);
        }
        image
    }

    /// A new disk with this content, all of it synced.
    pub fn to_disk(&self, seed: u64) -> Arc<FaultyDisk> {
        let disk = FaultyDisk::new(seed);
        let folders = || self.folders.iter().map(PathBuf::as_path).chain(Path::new(ROOT).ancestors());
        folders().for_each(|folder| disk.create_folder(folder).unwrap());
        for (path, bytes) in &self.files {
            let file = disk.create(path).unwrap();
            file.append(bytes).and_then(|()| file.sync()).unwrap();
        }
        folders().for_each(|folder| disk.sync_folder(folder).unwrap());
        disk
    }
}

/// The open copies of all leaves, by leaf and partition.
pub type OpenCopies = Arc<Mutex<BTreeMap<(NodeId, u32), Weak<Database>>>>;

/// Fetches replacements for the damaged segments of a leaf.
pub struct Peers(pub NodeId, pub OpenCopies);

impl RepairSource for Peers {
    fn fetch(&self, _: &Path, file: FileFingerprint, accept: &mut dyn FnMut(&[u8]) -> bool) -> stoa_rpc::Result<()> {
        let copies = self.1.lock().clone();
        let mut others = copies.iter().filter(|((leaf, _), _)| *leaf != self.0).filter_map(|(_, copy)| copy.upgrade());
        let found = others.any(|copy| copy.read_segment(file, 0, file.length as usize).is_ok_and(|bytes| accept(&bytes)));
        if found { Ok(()) } else { Err(Failure::new(FailureKind::Retryable, "no healthy copy")) }
    }
}
