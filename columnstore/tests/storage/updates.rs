//! An update writes only the columns that it changes, and the files that segments then share stay exactly as long as they are needed.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Int64Type};
use rand::SeedableRng;
use rand::distr::{Alphanumeric, SampleString};
use rand::rngs::StdRng;
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{BackupTable, Database, Error, MergeThrottle, Options, Splitter, TableDef, Transaction, UniqueKey};
use stoa_testing::{satisfies, wait_until};

use crate::limits::restored;
use crate::replication::Link;
use crate::tables::{column, options, read_sorted};

const ROWS: i64 = 1000;
const BODY_BYTES: u64 = 4000;
const COUNTERS: u32 = 10;
/// The ordinal of the first counter, after the ID and the body.
const COUNTER: u32 = 2;

static BODIES: LazyLock<ArrayRef> = LazyLock::new(|| {
    let body = |id: i64| Alphanumeric.sample_string(&mut StdRng::seed_from_u64(id as u64), BODY_BYTES as usize);
    Arc::new(StringViewArray::from_iter_values((0..ROWS).map(body)))
});

fn settings() -> Options {
    Options { default_partitions: 1, ..options(1 << 20) }
}

fn open(folder: &Path) -> Arc<Database> {
    Database::open(folder, settings()).unwrap()
}

fn definition() -> TableDef {
    let counters = (0..COUNTERS).map(|at| column(&format!("n{at}"), DataType::Int64));
    let columns = [column("id", DataType::Int64), column("body", DataType::Utf8View)].into_iter().chain(counters).collect();
    let unique_keys = vec![UniqueKey { name: "PRIMARY".into(), columns: vec![0] }];
    TableDef { name: "t".into(), columns, shard_key: vec![0], sort_key: vec![0], unique_keys, ..TableDef::default() }
}

/// The rows after each of some ranges of IDs had 1 added to a column.
fn expected(updates: &[(u32, Range<i64>)]) -> RecordBatch {
    let mut columns: Vec<ArrayRef> = vec![Arc::new(Int64Array::from_iter_values(0..ROWS)), BODIES.clone()];
    for ordinal in COUNTER..COUNTER + COUNTERS {
        let count = |id: i64| updates.iter().filter(|(at, ids)| *at == ordinal && ids.contains(&id)).count() as i64;
        columns.push(Arc::new(Int64Array::from_iter_values((0..ROWS).map(count))));
    }
    RecordBatch::try_new(definition().schema(), columns).unwrap()
}

fn load(database: &Arc<Database>) {
    database.create_table(definition()).unwrap();
    let mut writer = database.writer("t").unwrap();
    writer.push(&expected(&[])).unwrap();
    writer.finish().unwrap();
}

/// Adds 1 to a column in the way that the write operator would.
fn increment(transaction: &mut Transaction, ordinal: u32, ids: Range<i64>) {
    for unit in transaction.table("t").unwrap().scanned(0).unwrap() {
        let own = unit.segment.values(0, 0, unit.segment.rows(), None).unwrap();
        let is_live = |row: u32| unit.deleted.as_ref().is_none_or(|deleted| !deleted.contains(row));
        let rows = (0..).zip(own.as_primitive::<Int64Type>().values()).filter(|(row, id)| ids.contains(id) && is_live(*row));
        let addresses = Vec::from_iter(rows.map(|(row, _)| unit.address + u64::from(row)));
        let Some(first) = addresses.first() else { continue };
        let mut columns = transaction.read("t", &addresses).unwrap();
        let new: ArrayRef = Arc::new(columns[ordinal as usize].as_primitive::<Int64Type>().unary::<_, Int64Type>(|n| n + 1));
        transaction.delete("t", &addresses).unwrap();
        if transaction.patch_memory("t", *first, addresses.len() as u64, &[ordinal]).unwrap().is_some() {
            transaction.patch("t", &addresses, &[ordinal], &[new]).unwrap();
        } else {
            columns[ordinal as usize] = new;
            let (batch, rows) =
                (RecordBatch::try_new(definition().schema(), columns), Vec::from_iter(addresses.into_iter().enumerate()));
            transaction.reinsert_versions("t", &batch.unwrap(), Replaced { rows: &rows, changed: &[ordinal] }).unwrap();
        }
    }
}

fn commit(database: &Arc<Database>, updates: &[(u32, Range<i64>)]) {
    let mut transaction = database.begin();
    updates.iter().for_each(|(ordinal, ids)| increment(&mut transaction, *ordinal, ids.clone()));
    transaction.commit().unwrap();
}

fn rows(database: &Database) -> RecordBatch {
    read_sorted(&database.table("t").unwrap()).unwrap()
}

fn segment_files(folder: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let own = folder.extension().is_some_and(|kind| kind == "segment").then(|| folder.to_owned());
    entries.flat_map(|path| segment_files(&path)).chain(own).collect()
}

fn wait_for_files(folder: &Path, count: usize) {
    wait_until("the files are those in use", || satisfies(segment_files(folder), |files| files.len() == count));
}

fn wait_for_one_segment(database: &Database) {
    wait_until("the siblings are folded", || satisfies(database.table("t").unwrap().segments().count(), |count| *count == 1));
}

/// The size of the files that are not among the earlier ones.
fn written_since(folder: &Path, earlier: &BTreeSet<PathBuf>) -> u64 {
    segment_files(folder).difference(earlier).filter_map(|path| fs::metadata(path).ok()).map(|file| file.len()).sum()
}

fn logged_bytes(folder: &Path) -> u64 {
    let files = fs::read_dir(folder.join("log")).unwrap().map(|entry| fs::read(entry.unwrap().path()).unwrap());
    files.map(|bytes| bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) as u64).sum()
}

#[test]
fn an_update_of_many_rows_writes_one_column() {
    for ids in [0..ROWS, 100..700] {
        let folder = tempfile::tempdir().unwrap();
        let (database, updates) = (open(folder.path()), [(COUNTER, ids)]);
        load(&database);
        let (loaded, before) = (segment_files(folder.path()), database.table("t").unwrap());
        commit(&database, &updates);
        assert_eq!(rows(&database), expected(&updates));
        assert_eq!(read_sorted(&before).unwrap(), expected(&[]));
        drop(before);
        wait_for_one_segment(&database);
        wait_for_files(folder.path(), 2);
        assert!(written_since(folder.path(), &loaded) + logged_bytes(folder.path()) < 4 * BODY_BYTES);
        assert_eq!(rows(&database), expected(&updates));

        database.optimize_table("t", false).unwrap();
        wait_for_files(folder.path(), 1);
        assert!(segment_files(folder.path()).is_disjoint(&loaded), "OPTIMIZE removes replaced values");
        assert_eq!(rows(&database), expected(&updates));
    }
}

#[test]
fn wide_rows_are_logged_and_flushed_without_their_other_columns() {
    let folder = tempfile::tempdir().unwrap();
    let database = open(folder.path());
    load(&database);
    let (loaded, logged) = (segment_files(folder.path()), logged_bytes(folder.path()));
    // Every row leaves the segment, and some change again in memory.
    let updates = Vec::from_iter((0..ROWS).step_by(5).map(|id| (COUNTER + id as u32 % 2, id..id + 7)));
    updates.chunks(2).for_each(|updates| commit(&database, updates));
    assert!(logged_bytes(folder.path()) - logged < updates.len() as u64 * BODY_BYTES / 8);
    assert_eq!(segment_files(folder.path()), loaded);
    drop(database);

    let database = open(folder.path());
    assert_eq!(rows(&database), expected(&updates));
    database.flush_table("t").unwrap();
    assert!(written_since(folder.path(), &loaded) < 4 * BODY_BYTES);
    let table = database.table("t").unwrap();
    let [only] = &table.partitions[0].segments[..] else { panic!("the rows are back in their segment") };
    assert_eq!((only.deleted_rows(), table.rows_in_memory()), (0, 0));
    assert_eq!(rows(&database), expected(&updates));
}

#[test]
fn a_segment_has_few_files_and_a_drop_removes_them_all() {
    let folder = tempfile::tempdir().unwrap();
    let database = open(folder.path());
    load(&database);
    let updates = Vec::from_iter((0..2 * COUNTERS).map(|at| (COUNTER + at % COUNTERS, 0..ROWS)));
    // The second update of a transaction shares a file that is not committed yet.
    updates.chunks(2).for_each(|updates| commit(&database, updates));
    wait_until("unused files are removed", || satisfies(segment_files(folder.path()).len(), |count| *count <= 8));
    database.checkpoint().unwrap();
    drop(database);
    let database = open(folder.path());
    assert_eq!(rows(&database), expected(&updates));
    database.drop_table("t", false).unwrap();
    wait_for_files(folder.path(), 0);
}

#[test]
fn a_rollback_leaves_no_file_and_removes_none() {
    let folder = tempfile::tempdir().unwrap();
    let database = open(folder.path());
    load(&database);
    let loaded = segment_files(folder.path());
    for prepares in [false, true] {
        let mut transaction = database.begin();
        increment(&mut transaction, COUNTER, 0..ROWS);
        increment(&mut transaction, COUNTER + 1, 0..ROWS);
        assert_eq!(segment_files(folder.path()).len(), 3);
        if prepares {
            transaction.prepare(7, 0).unwrap();
            database.resolve(7, None).unwrap();
        } else {
            drop(transaction);
        }
        wait_until("only the loaded file is left", || satisfies(segment_files(folder.path()), |files| *files == loaded));
    }
    assert_eq!(rows(&database), expected(&[]));
}

#[test]
fn updates_commit_after_a_merge_has_moved_their_rows() {
    let folder = tempfile::tempdir().unwrap();
    let database = open(folder.path());
    load(&database);
    let updates = [(COUNTER, 0..600), (COUNTER + 1, 700..703)];
    let mut transaction = database.begin();
    updates.iter().for_each(|(ordinal, ids)| increment(&mut transaction, *ordinal, ids.clone()));
    let loaded = segment_files(folder.path());
    database.optimize_table("t", true).unwrap();
    transaction.commit().unwrap();
    wait_until("the old files are removed", || satisfies(segment_files(folder.path()), |files| files.is_disjoint(&loaded)));
    drop(database);
    assert_eq!(rows(&open(folder.path())), expected(&updates));
}

#[test]
fn transactions_that_update_different_rows_of_a_segment_all_commit() {
    let folder = tempfile::tempdir().unwrap();
    let database = open(folder.path());
    load(&database);
    let updates = [(COUNTER, 0..400), (COUNTER + 1, 400..800), (COUNTER, 900..903)];
    let mut open = Vec::from_iter(updates.iter().chain([&(COUNTER + 2, 399..400)]).map(|(ordinal, ids)| {
        let mut transaction = database.begin();
        increment(&mut transaction, *ordinal, ids.clone());
        transaction
    }));
    let loser = open.pop().unwrap();
    for transaction in open {
        transaction.commit().unwrap();
        wait_for_one_segment(&database);
    }
    assert!(matches!(loser.commit(), Err(Error::Conflict(_))));
    assert_eq!(rows(&database), expected(&updates));
}

#[test]
fn a_patch_ignores_the_locks_on_rows_that_it_leaves() {
    let folder = tempfile::tempdir().unwrap();
    let (database, updates) = (open(folder.path()), [(COUNTER, 100..ROWS), (COUNTER, 5..6)]);
    load(&database);
    let mut holder = database.begin();
    holder.lock_writes();
    increment(&mut holder, COUNTER, 5..6);
    commit(&database, &updates[..1]);
    holder.commit().unwrap();
    assert_eq!(rows(&database), expected(&updates));
}

#[test]
fn a_read_view_follows_rows_without_a_key_through_a_fold() {
    let folder = tempfile::tempdir().unwrap();
    let database = open(folder.path());
    let mut writer = database.create_table_writer(TableDef { unique_keys: vec![], ..definition() }).unwrap();
    writer.push(&expected(&[])).unwrap();
    writer.finish().unwrap();
    let mut deleter = database.begin();
    let first = deleter.table("t").unwrap().scanned(0).unwrap()[0].address;
    deleter.delete("t", &Vec::from_iter(first..first + 100)).unwrap();
    deleter.commit().unwrap();
    let mut reader = database.begin();
    reader.rewind();
    commit(&database, &[(COUNTER, 100..600)]);
    wait_for_one_segment(&database);
    reader.refresh(0, Duration::ZERO).unwrap();
    increment(&mut reader, COUNTER, 950..951);
    reader.rewind();
    let seen = read_sorted(&reader.query_table("t").unwrap().unwrap()).unwrap();
    assert_eq!(seen, expected(&[(COUNTER, 950..951)]).slice(100, 900));
}

#[test]
fn recovery_keeps_a_merged_segment_until_the_rows_that_refer_to_it_are_flushed() {
    let folder = tempfile::tempdir().unwrap();
    let (mut database, updates) = (open(folder.path()), [(COUNTER, 5..6)]);
    load(&database);
    let loaded = segment_files(folder.path());
    commit(&database, &updates);
    database.optimize_table("t", false).unwrap();
    assert_ne!(database.table("t").unwrap().segments().next().unwrap().path(), loaded.first().unwrap());
    for _ in 0..2 {
        drop(database);
        database = open(folder.path());
        assert_eq!(rows(&database), expected(&updates));
    }
    database.flush_table("t").unwrap();
    wait_until("the old file is removed", || satisfies(segment_files(folder.path()), |files| files.is_disjoint(&loaded)));
    drop(database);
    let database = open(folder.path());
    assert_eq!(rows(&database), expected(&updates));
    assert_eq!(database.options().integrity.counts().damaged, 0);
}

#[test]
fn recovery_names_a_missing_file_that_an_update_needs() {
    let folder = tempfile::tempdir().unwrap();
    let (database, updates) = (open(folder.path()), [(COUNTER, 5..6)]);
    load(&database);
    commit(&database, &updates);
    drop(database);
    let (file, aside) = (segment_files(folder.path()).pop_first().unwrap(), folder.path().join("log/aside"));
    fs::rename(&file, &aside).unwrap();
    let error = Database::open(folder.path(), settings()).err().unwrap();
    assert!(matches!(&error, Error::Corrupt { path, .. } if *path == file), "{error}");
    fs::rename(&aside, &file).unwrap();
    assert_eq!(rows(&open(folder.path())), expected(&updates));
}

#[test]
fn replaced_values_leave_the_disk_within_the_reclaim_age() {
    let folder = tempfile::tempdir().unwrap();
    let database = open(folder.path());
    load(&database);
    let (loaded, updates) = (segment_files(folder.path()), [(COUNTER, 0..ROWS)]);
    commit(&database, &updates);
    drop(database);
    let database = Database::open(folder.path(), Options { reclaim_age: Duration::ZERO, ..settings() }).unwrap();
    database.resume_maintenance();
    wait_until("the old file is removed", || satisfies(segment_files(folder.path()), |files| files.is_disjoint(&loaded)));
    assert_eq!(rows(&database), expected(&updates));
}

#[test]
fn a_replica_receives_only_what_changed() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [master, replica] = folders.each_ref().map(|folder| open(folder.path()));
    let _link = Link::from(&master, &replica, 1);
    load(&master);
    let loaded = segment_files(folders[1].path());
    let received = fs::metadata(loaded.first().unwrap()).unwrap().modified().unwrap();
    let updates = [(COUNTER, 0..ROWS), (COUNTER + 1, 0..600), (COUNTER + 2, 3..8), (COUNTER, 4..6)];
    commit(&master, &updates[..2]);
    commit(&master, &updates[2..3]);
    let mut transaction = master.begin();
    increment(&mut transaction, updates[3].0, updates[3].1.clone());
    transaction.prepare(7, 0).unwrap();
    master.flush_table("t").unwrap();
    master.resolve(7, Some(1)).unwrap();
    assert_eq!(rows(&replica), expected(&updates));
    assert_eq!(fs::metadata(loaded.first().unwrap()).unwrap().modified().unwrap(), received);
    assert!(logged_bytes(folders[1].path()) < 5 * BODY_BYTES);
    master.drop_table("t", false).unwrap();
    wait_for_files(folders[1].path(), 0);
}

#[test]
fn siblings_are_backed_up_restored_and_split() {
    let folder = tempfile::tempdir().unwrap();
    let updates = [(COUNTER, 0..ROWS), (COUNTER + 1, 0..500)];
    // After the first merge, the throttle keeps the next siblings apart.
    let settings = Options { merge_throttle: MergeThrottle::resting(1e6), ..settings() };
    let database = Database::open(folder.path().join("parent"), settings.clone()).unwrap();
    load(&database);
    commit(&database, &[(COUNTER, 0..500)]);
    wait_for_one_segment(&database);
    commit(&database, &[(COUNTER, 500..ROWS), updates[1].clone()]);
    let source = database.backup_source().unwrap();
    assert_eq!(database.table("t").unwrap().segments().count(), 2);
    assert_eq!(source.files().count(), source.files().map(|file| file.name).collect::<BTreeSet<_>>().len());
    assert_eq!(rows(&restored(&source, settings.clone()).1), expected(&updates));

    let mut table = BackupTable::open(&source.manifest().unwrap(), "t", &folder.path().join("scratch")).unwrap().unwrap();
    let bytes = |name: &str| fs::read(source.files().find(|file| file.name == name).unwrap().path()).unwrap();
    let read = std::iter::from_fn(|| table.read(&mut |name, _, take| take(&bytes(name))).unwrap());
    assert_eq!(read.map(|columns| columns[0].len()).sum::<usize>(), ROWS as usize);

    let (end, children) = (database.position(), ["first", "second"].map(|name| folder.path().join(name)));
    Splitter::halving(database, 1, children.clone()).build(end, Instant::now() + Duration::from_secs(60)).unwrap();
    let halves = children.map(|child| rows(&Database::open(child, settings.clone()).unwrap()));
    let all = arrow::compute::concat_batches(&definition().schema(), &halves).unwrap();
    let order = arrow::compute::sort_to_indices(all.column(0), None, None).unwrap();
    assert_eq!(arrow::compute::take_record_batch(&all, &order).unwrap(), expected(&updates));
}
