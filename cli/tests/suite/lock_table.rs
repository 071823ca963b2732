//! The lock table of one data directory, stepped through without threads: queues, escalation, refresh and read validation.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use stoa_columnstore::{Database, Options, Result, RowNames, Transaction};
use stoa_rpc::Cause;

use crate::place::Place;

/// Tables `t` and `u` with a primary key, and `heap` without. Each has the rows 0 to 9, in memory.
fn open(place: &Place) -> Arc<Database> {
    place.csv("CREATE TABLE t (id BIGINT PRIMARY KEY); CREATE TABLE u (id BIGINT PRIMARY KEY); CREATE TABLE heap (id BIGINT)");
    let database = Database::open(place.folder.path().join("data"), Options { fsync: false, ..Options::default() }).unwrap();
    for table in ["t", "u", "heap"] {
        inserting(database.begin(), table, 0..10).commit().unwrap();
    }
    database
}

fn rows(ids: Range<i64>) -> RecordBatch {
    RecordBatch::try_from_iter([("id", Arc::new(Int64Array::from_iter_values(ids)) as ArrayRef)]).unwrap()
}

fn locking(database: &Arc<Database>) -> Transaction {
    let mut transaction = database.begin();
    transaction.lock_writes();
    transaction
}

fn inserting(mut transaction: Transaction, table: &str, ids: Range<i64>) -> Transaction {
    transaction.insert(table, &rows(ids), RowNames::default()).unwrap();
    transaction
}

/// Runs a DELETE statement, and undoes it if it fails.
fn delete(transaction: &mut Transaction, table: &str, ids: Range<i64>) -> Result<u64> {
    let (savepoint, addresses) = (transaction.savepoint(), transaction.locate(table, &rows(ids))?);
    transaction.delete(table, &addresses).inspect_err(|_| transaction.undo(savepoint))
}

fn is_granted(transaction: &Transaction) -> bool {
    transaction.locks().wait(Instant::now(), None).unwrap()
}

fn cause<T>(result: Result<T>) -> Option<Cause> {
    result.err().map(|error| error.cause())
}

#[test]
fn locks_survive_a_flush_and_are_granted_in_order() {
    let place = Place::new();
    let database = open(&place);
    for table in ["t", "heap"] {
        let mut holder = locking(&database);
        delete(&mut holder, table, 1..2).unwrap();
        database.flush_table(table).unwrap();
        let [mut second, mut first] = [(); 2].map(|()| locking(&database));
        for waiter in [&mut first, &mut second] {
            assert_eq!(cause(delete(waiter, table, 1..2)), Some(Cause::RowLocked));
            assert!(!is_granted(waiter));
        }
        let mut optimistic = database.begin();
        delete(&mut optimistic, table, 1..2).unwrap();
        assert_eq!(cause(optimistic.commit()), Some(Cause::RowLocked));
        assert_eq!(cause(database.truncate_table(table)), Some(Cause::RowLocked));
        drop(holder);
        assert!(!is_granted(&second) && is_granted(&first));
        delete(&mut first, table, 1..2).unwrap();
        first.commit().unwrap();
        assert!(is_granted(&second));
        assert_eq!(cause(delete(&mut second, table, 1..2)), Some(Cause::RowChanged));
    }
}

#[test]
fn inserted_keys_stop_inserts_and_loads() {
    let place = Place::new();
    let database = open(&place);
    let load = |ids| {
        let mut writer = database.writer("t")?;
        writer.push(&rows(ids))?;
        writer.finish()
    };
    let (holder, mut late) = (inserting(locking(&database), "t", 20..21), locking(&database));
    assert_eq!(cause(inserting(database.begin(), "t", 20..22).commit()), Some(Cause::RowLocked));
    assert_eq!(cause(load(15..25)), Some(Cause::RowLocked));
    load(30..40).unwrap();
    holder.prepare(7, 0).unwrap();
    assert_eq!(cause(late.insert("t", &rows(20..21), RowNames::default())), Some(Cause::RowChanged));
    assert!(!is_granted(&late), "the prepared transaction is not resolved");
    database.resolve(7, None).unwrap();
    assert!(is_granted(&late));
    inserting(late, "t", 20..21).commit().unwrap();
}

#[test]
fn escalation_spares_other_locks_and_its_reservation_yields() {
    let place = Place::new();
    let database = open(&place);
    inserting(database.begin(), "t", 10..40_000).commit().unwrap();
    let (mut small, mut large) = (locking(&database), database.begin());
    let addresses = large.locate("t", &rows(5..40_000)).unwrap();
    large.lock_writes();
    delete(&mut small, "t", 5..6).unwrap();
    assert_eq!(cause(large.delete("t", &addresses)), Some(Cause::RowLocked));
    large.undo_to(0);
    assert_eq!(cause(delete(&mut small, "t", 1..2)), Some(Cause::RowLocked));
    assert!(!is_granted(&large) && !is_granted(&small));
    assert!(!large.locks().wait(Instant::now(), Some(small.locks().id())).unwrap());
    assert!(small.locks().wait(Instant::now(), Some(large.locks().id())).unwrap());
    delete(&mut small, "t", 1..2).unwrap();
    large.locks().release_unused();
    large.delete("t", &addresses[1..]).unwrap();
    assert_eq!(cause(delete(&mut small, "t", 2..3)), Some(Cause::RowLocked));
    inserting(database.begin(), "t", -1..0).commit().unwrap();
    small.commit().unwrap();
    large.commit().unwrap();
    assert_eq!(database.table("t").unwrap().rows(), 5);
}

#[test]
fn a_refresh_keeps_changes_and_savepoints() {
    let place = Place::new();
    let database = open(&place);
    let mut transaction = inserting(locking(&database), "t", 10..11);
    delete(&mut transaction, "t", 0..2).unwrap();
    transaction.set_savepoint(1);
    delete(&mut transaction, "t", 2..6).unwrap();
    inserting(database.begin(), "t", 100..200).commit().unwrap();
    database.flush_table("t").unwrap();
    transaction.refresh(0, Duration::ZERO).unwrap();
    assert_eq!(transaction.table("t").unwrap().rows(), 105);
    transaction.undo_to(1);
    assert_eq!(transaction.table("t").unwrap().rows(), 109);
    transaction.locks().release_unused();
    delete(&mut locking(&database), "t", 2..6).unwrap();
    assert_eq!(cause(delete(&mut locking(&database), "t", 0..1)), Some(Cause::RowLocked));
    transaction.commit().unwrap();
    assert_eq!(database.table("t").unwrap().rows(), 109);
}

#[test]
fn validation_ignores_flushes_and_sees_claims_and_prepares() {
    let place = Place::new();
    let database = open(&place);
    let [first, second] = ["u", "t"].map(|table| inserting(database.begin(), table, 10..11));
    database.flush_table("t").unwrap();
    first.claim_reads(&["t".into()]).unwrap();
    assert!(second.claim_reads(&["u".into()]).is_err());
    first.prepare(7, 0).unwrap();
    assert!(second.claim_reads(&["u".into()]).is_err());
    assert!(database.begin().claim_reads(&["u".into()]).is_err());
    database.resolve(7, None).unwrap();
    database.begin().claim_reads(&["u".into()]).unwrap();
}
