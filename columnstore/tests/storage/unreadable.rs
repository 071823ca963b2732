//! A disk that cannot read a part of a segment: a file that is cut short while it is mapped answers as a bad sector does.

use std::fs::File;
use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, RecordBatch};
use arrow::datatypes::DataType;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_columnstore::{Database, Error, Options, Reads, Table, TableDef, in_memory};

use crate::pages::CACHE;
use crate::tables::{column, fill, options, read_sorted, wide_rows, wide_table};

const ROWS: usize = 8000;

/// A table of doubles that stay as they are in memory: 64 KB a column.
fn doubles(database: &Arc<Database>) -> Arc<Table> {
    let columns = ["a", "b", "c"].map(|name| column(name, DataType::Float64)).into();
    let def = TableDef { name: "t".into(), columns, ..TableDef::default() };
    database.create_table(def.clone()).unwrap();
    let mut rng = StdRng::seed_from_u64(7);
    let mut values = || Arc::new(Float64Array::from_iter_values((0..ROWS).map(|_| rng.random::<f64>()))) as ArrayRef;
    let rows = RecordBatch::try_new(def.schema(), vec![values(), values(), values()]).unwrap();
    let mut writer = database.writer("t").unwrap();
    writer.push(&rows).unwrap();
    writer.finish().unwrap();
    database.table("t").unwrap()
}

#[test]
fn a_read_error_is_an_error_of_that_column_and_not_the_end() {
    let (_cache, folder) = (CACHE.lock(), tempfile::tempdir().unwrap());
    let database = Database::open(folder.path(), Options { default_partitions: 1, ..options(1 << 20) }).unwrap();
    fill(&database, "other", 2000);
    let table = doubles(&database);
    let segment = table.segments().next().unwrap();
    let values = |column: usize| segment.values(column, 0, ROWS, None);
    let first = in_memory(&values(0).unwrap()).unwrap();
    let reads = Reads::of(&table);
    File::options().write(true).open(segment.path()).unwrap().set_len(80 << 10).unwrap();
    let names_it = |error: &Error| {
        let text = error.to_string();
        assert!(matches!(error, Error::Io { .. }), "{error:?}");
        assert!(text.starts_with(&segment.path().display().to_string()) && text.contains("read error at byte "), "{text}");
    };
    // What was never read, and what was, and is dropped with the file's end.
    names_it(&values(2).unwrap_err());
    names_it(&reads.check().unwrap_err());
    assert_eq!(&values(0).unwrap(), &first);
    names_it(&database.optimize_table("t", true).unwrap_err());
    assert_eq!(database.table("t").unwrap().rows(), ROWS as u64);
    assert_eq!(read_sorted(&database.table("other").unwrap()).unwrap(), wide_rows(&wide_table("other"), 0, 2000));
    // Another table's readers have nothing to do with it.
    let (other, pinned) = (Reads::of(&database.table("other").unwrap()), segment.pin(0).unwrap());
    File::options().write(true).open(segment.path()).unwrap().set_len(0).unwrap();
    let zeros = in_memory(&pinned.read(0, ROWS, None).unwrap()).unwrap();
    assert_ne!(&zeros, &first);
    names_it(&values(0).unwrap_err());
    other.check().unwrap();
}
