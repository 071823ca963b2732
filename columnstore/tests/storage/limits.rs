//! Rows and changes that are too many or too large for one record of the log, one segment, one run: limits that are small here.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::DataType;
use stoa_columnstore::{BackupSource, Database, Error, Options, Result, RowNames, TableDef};

use crate::tables::{column, fill, options, read_sorted, wide_rows, wide_table};

fn text_table(name: &str) -> TableDef {
    let columns = vec![column("id", DataType::Int64), column("text", DataType::Utf8View)];
    TableDef { name: name.into(), columns, ..TableDef::default() }
}

/// Rows with texts of these lengths.
fn texts(lengths: &[usize]) -> RecordBatch {
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(0..lengths.len() as i64));
    let text = |(i, length): (usize, &usize)| char::from(b'a' + (i % 26) as u8).to_string().repeat(*length);
    let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(lengths.iter().enumerate().map(text)));
    RecordBatch::try_new(text_table("t").schema(), vec![ids, texts]).unwrap()
}

fn insert(database: &Arc<Database>, tables: &[&str], rows: &RecordBatch) -> Result<()> {
    let mut transaction = database.begin();
    for table in tables {
        transaction.insert(table, rows, RowNames::default())?;
    }
    transaction.commit()
}

#[test]
fn large_rows_of_a_commit_become_segments() {
    let folder = tempfile::tempdir().unwrap();
    let small = Options { default_partitions: 1, flush_bytes: 10_000, record_bytes: 60_000, ..options(1 << 20) };
    let database = Database::open(folder.path(), small.clone()).unwrap();
    ["a", "b", "c", "d"].iter().for_each(|name| drop(database.create_table(text_table(name)).unwrap()));
    // Few rows that are large in one partition, then such as only together are too large for a record.
    let (large, medium) = (texts(&[4000, 4000, 4000]), texts(&[2000, 2000, 2000]));
    insert(&database, &["a"], &large).unwrap();
    let segments = |database: &Database, name: &str| database.table(name).unwrap().segments().count();
    assert_eq!(segments(&database, "a"), 1);
    insert(&database, &["b", "c", "d"], &medium).unwrap();
    assert_eq!([segments(&database, "b"), segments(&database, "c"), segments(&database, "d")], [0, 0, 1]);
    drop(database);
    let database = Database::open(folder.path(), small).unwrap();
    assert_eq!(read_sorted(&database.table("a").unwrap()).unwrap(), large);
    for name in ["b", "c", "d"] {
        assert_eq!(read_sorted(&database.table(name).unwrap()).unwrap(), medium);
    }
}

#[test]
fn a_commit_that_no_record_can_hold_is_refused_and_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let small = Options { default_partitions: 1, record_bytes: 4000, ..options(1 << 20) };
    let database = Database::open(folder.path(), small.clone()).unwrap();
    database.create_table(text_table("t")).unwrap();
    let mut writer = database.writer("t").unwrap();
    writer.push(&texts(&vec![1; 8000])).unwrap();
    writer.finish().unwrap();
    let first = database.table("t").unwrap().scanned(0).unwrap()[0].address;
    let delete = |every: usize| {
        let mut transaction = database.begin();
        transaction.delete("t", &(first..first + 8000).step_by(every).collect::<Vec<_>>()).unwrap();
        transaction.commit()
    };
    let error = delete(2).unwrap_err();
    assert!(matches!(error, Error::Invalid(_)), "{error:?}");
    assert!(error.to_string().contains("the limit for one commit is 4000: nothing was changed"), "{error}");
    assert_eq!(database.table("t").unwrap().rows(), 8000);
    delete(100).unwrap();
    drop(database);
    let database = Database::open(folder.path(), small).unwrap();
    assert_eq!(database.table("t").unwrap().rows(), 7920);
}

/// Restores a backup into a new directory.
pub fn restored(source: &BackupSource, options: Options) -> (tempfile::TempDir, Arc<Database>) {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path(), options).unwrap();
    let bytes = |name: &str| std::fs::read(source.files().find(|file| file.name == name).unwrap().path()).unwrap();
    database.restore(&source.manifest().unwrap(), &mut |name, _, take| take(&bytes(name))).unwrap();
    (folder, database)
}

#[test]
fn a_backup_with_more_rows_in_memory_than_a_record_holds_is_restored() {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path(), options(1 << 20)).unwrap();
    let names: Vec<String> = (0..12).map(|i| format!("t{i}")).collect();
    for name in &names {
        fill(&database, name, 50);
        let mut transaction = database.begin();
        transaction.insert(name, &wide_rows(&wide_table(name), 50, 250), RowNames::default()).unwrap();
        transaction.commit().unwrap();
        assert!(database.table(name).unwrap().rows_in_memory() > 0);
    }
    let source = database.backup_source().unwrap();
    let manifest = source.manifest().unwrap().len();
    let record_bytes = 80_000;
    assert!(manifest > record_bytes, "{manifest}");
    let (kept, copy) = restored(&source, Options { record_bytes, ..options(1 << 20) });
    let check = |copy: &Database| {
        for name in &names {
            assert_eq!(read_sorted(&copy.table(name).unwrap()).unwrap(), wide_rows(&wide_table(name), 0, 250), "{name}");
        }
    };
    check(&copy);
    // Segments that are written from now on have numbers of their own.
    fill(&copy, "new", 200);
    drop(copy);
    let copy = Database::open(kept.path(), options(1 << 20)).unwrap();
    check(&copy);
    assert_eq!(read_sorted(&copy.table("new").unwrap()).unwrap(), wide_rows(&wide_table("new"), 0, 200));
}

#[test]
fn segments_are_full_by_their_bytes_too() {
    let folder = tempfile::tempdir().unwrap();
    let small = Options { segment_bytes: 10_000, default_partitions: 1, ..options(1 << 20) };
    let database = Database::open(folder.path(), small).unwrap();
    database.create_table(text_table("t")).unwrap();
    let lengths: Vec<usize> = (0..60).map(|i| if i == 31 { 50_000 } else { 900 }).collect();
    let mut writer = database.writer("t").unwrap();
    let rows = texts(&lengths);
    for from in (0..60).step_by(20) {
        writer.push(&rows.slice(from, 20)).unwrap();
    }
    writer.finish().unwrap();
    let sizes = |database: &Database| database.table("t").unwrap().segments().map(|s| s.rows()).collect::<Vec<_>>();
    assert!(sizes(&database).iter().all(|rows| *rows <= 10) && sizes(&database).contains(&1), "{:?}", sizes(&database));
    assert_eq!(read_sorted(&database.table("t").unwrap()).unwrap(), rows);
    // A merge cuts at the same size, and transactions find the rows that they saw.
    let mut transaction = database.begin();
    let seen = transaction.table("t").unwrap();
    let deleted = [5, 31, 32, 59].map(|id: i64| {
        let mut units = seen.scanned(0).unwrap().into_iter();
        units.find_map(|unit| {
            let ids = unit.segment.values(0, 0, unit.segment.rows(), None).unwrap();
            let ids = ids.as_any().downcast_ref::<Int64Array>().unwrap();
            Some(unit.address + ids.values().iter().position(|found| *found == id)? as u64)
        })
    });
    transaction.delete("t", &deleted.map(Option::unwrap)).unwrap();
    database.optimize_table("t", true).unwrap();
    assert!(sizes(&database).len() > 5, "{:?}", sizes(&database));
    transaction.commit().unwrap();
    let left = read_sorted(&database.table("t").unwrap()).unwrap();
    let expected: Vec<i64> = (0..60).filter(|id| ![5, 31, 32, 59].contains(id)).collect();
    assert_eq!(left.column(0).as_any().downcast_ref::<Int64Array>().unwrap().values(), &expected[..]);
    assert_eq!(left.column(1).len(), 56);
}
