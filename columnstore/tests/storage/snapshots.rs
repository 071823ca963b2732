//! Reads of several data directories at one timestamp: they see a transaction in all of them or in none.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Int64Type};
use stoa_columnstore::{Clock, Database, Error, Options, RowNames, Snapshot, TableDef, Transaction};
use stoa_testing::{let_time_pass, wait_until};

use crate::tables::{column, fill, options, read_all};

const TIMEOUT: Duration = Duration::from_secs(20);

fn create(folder: &Path) -> Arc<Database> {
    create_with(folder, None)
}

fn create_with(folder: &Path, clock: Option<Arc<Clock>>) -> Arc<Database> {
    let setup = Options { default_partitions: 1, keep_snapshots: Duration::from_secs(60), fsync: true, clock, ..options(64) };
    let database = Database::open(folder, setup).unwrap();
    let columns = vec![column("id", DataType::Int64)];
    database.create_table(TableDef { name: "t".into(), columns, ..TableDef::default() }).unwrap();
    database
}

fn adds(database: &Arc<Database>, id: i64) -> Transaction {
    let mut transaction = database.begin();
    let rows = RecordBatch::try_from_iter([("id", Arc::new(Int64Array::from(vec![id])) as ArrayRef)]).unwrap();
    transaction.insert("t", &rows, RowNames::default()).unwrap();
    transaction
}

fn ids(snapshot: &Snapshot) -> BTreeSet<i64> {
    let all = read_all(&snapshot.table("t").unwrap()).unwrap();
    all.iter().flat_map(|batch| batch.column(0).as_primitive::<Int64Type>().values().to_vec()).collect()
}

fn seen(database: &Database, timestamp: u64) -> BTreeSet<i64> {
    ids(&database.snapshot_at(timestamp, TIMEOUT).unwrap())
}

#[test]
fn a_transaction_has_one_commit_timestamp_everywhere() {
    let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [decides, other] = folders.each_ref().map(|folder| create(folder.path()));
    let prepared = adds(&other, 1).prepare(7, 0).unwrap();
    let before = prepared - 1;
    let timestamp = adds(&decides, 1).commit_deciding(7, prepared).unwrap();
    assert!(timestamp > prepared);
    // Reads before it do not wait; later ones do.
    assert_eq!((seen(&decides, before), seen(&other, before)), (BTreeSet::new(), BTreeSet::new()));
    assert_eq!((seen(&decides, timestamp - 1), seen(&decides, timestamp)), (BTreeSet::new(), BTreeSet::from([1])));
    let in_doubt = other.snapshot_at(timestamp, Duration::from_millis(20));
    assert!(matches!(in_doubt.map(drop), Err(Error::InDoubt(_))));
    // Single-directory commits in between are published at once, in timestamp order.
    adds(&other, 2).commit().unwrap();
    assert_eq!(ids(&other.snapshot()), BTreeSet::from([2]));
    let waiting = Arc::clone(&other);
    let waits = std::thread::spawn(move || seen(&waiting, timestamp));
    other.resolve(7, Some(timestamp)).unwrap();
    assert_eq!(waits.join().unwrap(), BTreeSet::from([1, 2]));
    assert!(seen(&other, timestamp - 1).is_disjoint(&BTreeSet::from([1])));
    assert_eq!(decides.outcome(7).unwrap(), Some(timestamp));
    // An aborted transaction blocks no reads.
    let prepared = adds(&other, 3).prepare(8, 0).unwrap();
    other.resolve(8, None).unwrap();
    assert_eq!(seen(&other, prepared + 1), BTreeSet::from([1, 2]));
}

#[test]
fn the_files_of_a_dropped_table_go_after_its_last_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let setup = Options { default_partitions: 1, keep_snapshots: Duration::from_millis(1), ..options(64) };
    let database = Database::open(folder.path(), setup).unwrap();
    let file = fill(&database, "t", 64).segments().next().unwrap().path().to_owned();
    database.drop_table("t", false).unwrap();
    wait_until("the file is deleted", || {
        database.prune_snapshots();
        !file.exists()
    });
}

#[test]
fn transactions_are_published_in_timestamp_order() {
    let folder = tempfile::tempdir().unwrap();
    let database = create(folder.path());
    let first = adds(&database, 1).prepare(1, 9).unwrap();
    let second = adds(&database, 2).prepare(2, 9).unwrap();
    // The later one is resolved first: it waits for the timestamp of the other one.
    let later = Arc::clone(&database);
    let resolving = std::thread::spawn(move || later.resolve(2, Some(second + 100)).unwrap());
    let_time_pass("the later transaction must keep waiting", Duration::from_millis(30));
    assert!(!resolving.is_finished());
    database.resolve(1, Some(first + 50)).unwrap();
    resolving.join().unwrap();
    assert_eq!(seen(&database, first + 49), BTreeSet::new());
    assert_eq!(seen(&database, first + 50), BTreeSet::from([1]));
    assert_eq!(seen(&database, second + 100), BTreeSet::from([1, 2]));
}

#[test]
fn reads_at_expired_timestamps_fail_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let database = create(folder.path());
    let before = database.timestamp();
    adds(&database, 1).prepare(1, 9).unwrap();
    drop(database);
    let database = create_again(folder.path());
    let passed = database.snapshot_at(before, TIMEOUT).map(drop);
    assert!(matches!(passed, Err(Error::SnapshotExpired { oldest }) if oldest == database.timestamp()), "{passed:?}");
    // A prepared transaction may commit at any timestamp that is still readable.
    let now = database.timestamp();
    assert!(matches!(database.settled_timestamp(&[], 0, Duration::ZERO), Err(Error::InDoubt(_))));
    assert!(matches!(database.snapshot_at(now, Duration::ZERO).map(drop), Err(Error::InDoubt(_))));
    database.resolve(1, Some(before)).unwrap();
    assert_eq!(seen(&database, now), BTreeSet::from([1]));
    assert!(matches!(database.snapshot_at(u64::MAX, TIMEOUT).map(drop), Err(Error::Invalid(_))));
}

fn create_again(folder: &Path) -> Arc<Database> {
    Database::open(folder, Options { default_partitions: 1, ..options(64) }).unwrap()
}

/// Adds a row to some directories in one transaction, as a coordinator does.
fn add_to(databases: &[&Arc<Database>], id: i64) {
    let (decides, others) = databases.split_first().unwrap();
    let transactions: Vec<Transaction> = others.iter().map(|database| adds(database, id)).collect();
    let prepared = transactions.into_iter().map(|t| t.prepare(id as u64, 0).unwrap()).max().unwrap_or(0);
    let timestamp = adds(decides, id).commit_deciding(id as u64, prepared).unwrap();
    for other in others {
        let_time_pass("varies the order of resolution", Duration::from_micros(id as u64 * 37 % 300));
        wait_until("the transaction is resolved", || other.resolve(id as u64, Some(timestamp)));
    }
}

#[test]
fn readers_beside_writers_see_all_of_a_transaction_or_nothing() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let all: Vec<Arc<Database>> = folders.iter().map(|folder| create(folder.path())).collect();
    let (next, ended, clock) = (AtomicU64::new(1), AtomicBool::new(false), Clock::default());
    // A reader that fails does not end the writers.
    let most = Instant::now() + TIMEOUT;
    // Odd numbers go to all directories, those that 4 divides to the last two, the others to the second one alone.
    let write = || {
        while !ended.load(Ordering::Relaxed) && Instant::now() < most {
            let id = next.fetch_add(1, Ordering::Relaxed) as i64;
            match id {
                id if id % 2 == 1 => add_to(&all.iter().collect::<Vec<_>>(), id),
                id if id % 4 == 0 => add_to(&[&all[1], &all[2]], id),
                id => adds(&all[1], id).commit().unwrap(),
            }
        }
    };
    let read = || {
        let mut most = 0;
        // Longer on a machine where writers hardly run.
        let (began, until) = (Instant::now(), Duration::from_secs(2));
        while began.elapsed() < until || most <= 20 && began.elapsed() < TIMEOUT {
            let timestamp = clock.tick();
            let seen: Vec<BTreeSet<i64>> = all.iter().map(|database| seen(database, timestamp)).collect();
            let of = |number: usize, which: fn(&i64) -> bool| seen[number].iter().copied().filter(which).collect::<BTreeSet<_>>();
            assert_eq!(of(0, |_| true), of(1, |id| id % 2 == 1));
            assert_eq!(of(0, |_| true), of(2, |id| id % 2 == 1));
            assert_eq!(of(1, |id| id % 4 == 0), of(2, |id| id % 4 == 0));
            most = most.max(seen[1].len());
        }
        ended.store(true, Ordering::Relaxed);
        most
    };
    let most = std::thread::scope(|scope| {
        (0..4).for_each(|_| drop(scope.spawn(write)));
        scope.spawn(read).join().unwrap()
    });
    assert!(most > 20, "readers saw {most} rows at most: writers hardly ran");
}

/// Recovery resolves them one after the other, of which the first waits for the others.
#[test]
fn transactions_with_forgotten_timestamps_are_resolved() {
    let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [decides, other] = folders.each_ref().map(|folder| create(folder.path()));
    for transaction in 7..10 {
        let prepared = adds(&other, transaction as i64).prepare(transaction, 0).unwrap();
        adds(&decides, transaction as i64).commit_deciding(transaction, prepared).unwrap();
    }
    drop(decides);
    let decides = create_again(folders[0].path());
    for _ in 0..3 {
        for (transaction, _) in other.in_doubt() {
            let outcome = decides.outcome(transaction).unwrap();
            assert!(outcome.is_some());
            let resolved = other.resolve(transaction, outcome);
            assert!(matches!(resolved, Ok(()) | Err(Error::InDoubt(_))), "{resolved:?}");
        }
    }
    assert_eq!((other.in_doubt(), ids(&other.snapshot())), (vec![], BTreeSet::from([7, 8, 9])));
}

#[test]
fn reads_are_not_torn_when_the_decider_forgets_the_timestamp() {
    let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [decider, other] = folders.each_ref().map(|folder| create_with(folder.path(), Some(Arc::new(Clock::steady()))));
    let prepared = adds(&other, 1).prepare(7, 0).unwrap();
    let before_failover = adds(&decider, 1).commit_deciding(7, prepared).unwrap();
    assert_eq!(seen(&decider, before_failover), BTreeSet::from([1]));
    drop(decider);

    let clock = Arc::new(Clock::steady());
    clock.observe(before_failover + 1);
    let decider = Database::open(folders[0].path(), Options { clock: Some(clock.clone()), ..options(64) }).unwrap();
    let after_failover = clock.tick();
    assert_eq!(seen(&decider, after_failover), BTreeSet::from([1]));
    other.resolve(7, decider.outcome(7).unwrap()).unwrap();
    assert_eq!(seen(&other, after_failover), BTreeSet::from([1]));
    assert!(matches!(other.snapshot_at(before_failover, TIMEOUT).map(drop), Err(Error::SnapshotExpired { .. })));
    assert_eq!(seen(&other, prepared - 1), BTreeSet::new());
}
