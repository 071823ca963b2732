//! Damage in one page of a column affects only the readers of that page.

use std::fs::{self, File};
use std::io::{Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use arrow::array::{ArrayRef, Float64Array, RecordBatch};
use arrow::datatypes::DataType;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_columnstore::internal::{ColumnCache, QueryMemory, repair_damaged, without_repair, without_waiting};
use stoa_columnstore::{Database, Error, FileFingerprint, Integrity, Options, Reads, RepairSource, TableDef};
use stoa_error::Failure;

use crate::tables::{column, options};

const ROWS: usize = 50_000;
const MIDDLE: usize = ROWS / 2;

/// Taken by the tests that empty the cache of the process, or depend on its contents.
pub static CACHE: Mutex<()> = Mutex::new(());

/// A table `t` of one segment with plain doubles.
fn create(folder: &Path, integrity: Integrity) -> (Arc<Database>, ArrayRef) {
    let database = Database::open(folder, Options { default_partitions: 1, integrity, ..options(1 << 20) }).unwrap();
    let def = TableDef { name: "t".into(), columns: vec![column("a", DataType::Float64)], ..TableDef::default() };
    database.create_table(def.clone()).unwrap();
    let mut random = StdRng::seed_from_u64(7);
    let values: ArrayRef =
        Arc::new(Float64Array::from_iter_values((0..ROWS).map(|_| f64::from_bits(random.random::<u64>() >> 2))));
    let mut writer = database.writer("t").unwrap();
    writer.push(&RecordBatch::try_new(def.schema(), vec![Arc::clone(&values)]).unwrap()).unwrap();
    writer.finish().unwrap();
    (database, values)
}

fn overwrite(path: &Path, row: usize) {
    let mut file = File::options().write(true).open(path).unwrap();
    file.seek(SeekFrom::Start(128 + 8 * row as u64)).unwrap();
    file.write_all(b"damaged!").unwrap();
}

#[test]
fn only_readers_of_a_damaged_page_fail() {
    let folder = tempfile::tempdir().unwrap();
    let (database, values) = create(folder.path(), Integrity::default());
    let table = database.table("t").unwrap();
    let segment = table.segments().next().unwrap();
    overwrite(segment.path(), MIDDLE);
    for _ in 0..2 {
        assert_eq!(&segment.values(0, ROWS - 9, 9, None).unwrap(), &values.slice(ROWS - 9, 9));
        let error = segment.value(0, MIDDLE).unwrap_err();
        assert!(matches!(&error, Error::Corrupt { path, what } if path == segment.path() && what.contains("'a'")), "{error}");
    }
    assert!(segment.column(0).is_err());
}

#[test]
fn zone_maps_open_without_the_data() {
    let folder = tempfile::tempdir().unwrap();
    let (database, _) = create(folder.path(), Integrity::default());
    let table = database.table("t").unwrap();
    let segment = table.segments().next().unwrap();
    overwrite(segment.path(), 0);
    assert_eq!(segment.pin(0).unwrap().block_zone(3).rows, 1024);
    assert!(segment.value(0, 0).is_err());
}

#[test]
fn a_change_fails_a_scan_only_if_the_page_was_used() {
    let (_cache, folder) = (CACHE.lock(), tempfile::tempdir().unwrap());
    let (database, _) = create(folder.path(), Integrity::default());
    let table = database.table("t").unwrap();
    let segment = table.segments().next().unwrap();
    for (changed, is_intact) in [(MIDDLE, true), (0, false)] {
        let reads = Reads::default();
        reads.add_scan(&table);
        segment.value(0, 0).unwrap();
        overwrite(segment.path(), changed);
        assert_eq!(reads.finish().is_ok(), is_intact);
    }
}

fn empty_the_cache() {
    struct Idle;
    impl QueryMemory for Idle {
        fn held_bytes(&self) -> usize {
            0
        }
    }
    let node = Arc::new(Idle);
    ColumnCache::attach(0, Arc::<Idle>::downgrade(&node));
}

#[test]
fn a_change_fails_a_scan_after_its_page_state_was_evicted() {
    for is_reopened in [false, true] {
        let (_cache, folder) = (CACHE.lock(), tempfile::tempdir().unwrap());
        let (database, _) = create(folder.path(), Integrity::default());
        let (table, reads) = (database.table("t").unwrap(), Reads::default());
        let segment = table.segments().next().unwrap();
        reads.add_scan(&table);
        segment.value(0, MIDDLE).unwrap();
        empty_the_cache();
        assert!(without_waiting(|| segment.encoding(0)).is_none(), "the footer is evicted");
        if is_reopened {
            segment.value(0, 0).unwrap();
        }
        overwrite(segment.path(), MIDDLE);
        assert!(reads.finish().is_err());
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_file_is_unmapped_after_the_last_array_that_refers_to_it() {
    let (_cache, folder) = (CACHE.lock(), tempfile::tempdir().unwrap());
    let (database, values) = create(folder.path(), Integrity::default());
    let table = database.table("t").unwrap();
    let segment = table.segments().next().unwrap();
    let stays_mapped = || {
        empty_the_cache();
        fs::read_to_string("/proc/self/maps").unwrap().contains(segment.path().to_str().unwrap())
    };
    for _ in 0..2 {
        let read = segment.values(0, 0, ROWS, None).unwrap();
        assert!(stays_mapped() && read == Arc::clone(&values));
        drop(read);
        assert!(!stays_mapped());
    }
}

#[test]
fn a_repair_does_not_hide_a_change_of_an_evicted_file_from_a_scan() {
    let _cache = CACHE.lock();
    let (folder, replica) = (tempfile::tempdir().unwrap(), Arc::new(Replica::default()));
    let (database, values) = create(folder.path(), Integrity::with_source(replica.clone()));
    let (table, reads) = (database.table("t").unwrap(), Reads::default());
    let segment = table.segments().next().unwrap();
    replica.0.get_or_init(|| fs::read(segment.path()).unwrap());
    reads.add_scan(&table);
    segment.value(0, MIDDLE).unwrap();
    overwrite(segment.path(), MIDDLE);
    empty_the_cache();
    assert_eq!(&segment.values(0, 0, ROWS, None).unwrap(), &values);
    (0..2).for_each(|_| empty_the_cache());
    assert!(reads.finish().unwrap_err().is_retryable());
}

#[test]
fn a_footer_that_changes_after_its_eviction_is_not_believed() {
    let (_cache, folder) = (CACHE.lock(), tempfile::tempdir().unwrap());
    let (database, _) = create(folder.path(), Integrity::default());
    let table = database.table("t").unwrap();
    let segment = table.segments().next().unwrap();
    let Some(stoa_columnstore::Datum::Float(max)) = segment.pin_footer(0, &[]).unwrap().zone().max else { panic!("no bound") };
    empty_the_cache();
    let at = fs::read(segment.path()).unwrap().windows(8).rposition(|bytes| bytes == max.to_le_bytes()).unwrap();
    overwrite(segment.path(), (at - 128) / 8);
    assert!(matches!(segment.pin_footer(0, &[]), Err(Error::Corrupt { .. })));
}

#[test]
fn a_thread_that_must_not_wait_reads_only_loaded_pages() {
    let (_cache, folder) = (CACHE.lock(), tempfile::tempdir().unwrap());
    let (database, _) = create(folder.path(), Integrity::default());
    let table = database.table("t").unwrap();
    let segment = table.segments().next().unwrap();
    for row in [0, MIDDLE, ROWS - 1] {
        assert!(without_waiting(|| segment.value(0, row)).is_none() && !segment.is_ready(0));
        let value = segment.value(0, row).unwrap();
        assert_eq!(without_waiting(|| segment.value(0, row).unwrap()), Some(value));
    }
    segment.column(0).unwrap();
    assert!(segment.is_ready(0));
}

#[derive(Default)]
struct Replica(OnceLock<Vec<u8>>);

impl RepairSource for Replica {
    fn fetch(&self, _: &Path, _: FileFingerprint, accept: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), Failure> {
        assert!(accept(self.0.get().unwrap()));
        Ok(())
    }
}

#[test]
fn a_scan_continues_on_a_repaired_file() {
    let (folder, replica) = (tempfile::tempdir().unwrap(), Arc::new(Replica::default()));
    let (database, values) = create(folder.path(), Integrity::with_source(replica.clone()));
    let table = database.table("t").unwrap();
    let segment = table.segments().next().unwrap();
    let good = replica.0.get_or_init(|| fs::read(segment.path()).unwrap());
    overwrite(segment.path(), MIDDLE);
    let reads = Reads::default();
    reads.add_scan(&table);
    let pinned = segment.pin(0).unwrap();
    for first in (0..ROWS).step_by(1000) {
        assert_eq!(&pinned.read(first, 1000, None).unwrap(), &values.slice(first, 1000));
    }
    reads.finish().unwrap();
    assert!(fs::read(segment.path()).unwrap() == *good);
}

#[test]
fn a_repair_can_be_left_until_locks_are_released() {
    let (folder, replica) = (tempfile::tempdir().unwrap(), Arc::new(Replica::default()));
    let (database, values) = create(folder.path(), Integrity::with_source(replica.clone()));
    let table = database.table("t").unwrap();
    let segment = table.segments().next().unwrap();
    let good = fs::read(segment.path()).unwrap();
    overwrite(segment.path(), MIDDLE);
    let read = || without_repair(|| segment.pin(0)?.read(MIDDLE, 1, None)).unwrap();
    // The replica panics if it is asked now.
    assert_eq!(read(), None);
    replica.0.set(good).unwrap();
    repair_damaged(&database);
    assert_eq!(read(), Some(values.slice(MIDDLE, 1)));
}
