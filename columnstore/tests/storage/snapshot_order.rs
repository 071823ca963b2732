//! Snapshots on a leaf: commits are ordered by table, and transactions on other nodes hold old states.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Int64Type};
use stoa_columnstore::{Clock, Database, Error, Options, RowNames, Table, TableDef, Transaction};
use stoa_testing::wait_until;

use crate::tables::{column, options, read_all};

const TIMEOUT: Duration = Duration::from_secs(60);
const TABLES: [&str; 3] = ["a", "b", "c"];

struct Leaf {
    database: Arc<Database>,
    clock: Arc<Clock>,
    micros: Arc<AtomicU64>,
    _folder: tempfile::TempDir,
}

impl Leaf {
    fn new() -> Leaf {
        let (folder, micros) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(0)));
        let source = micros.clone();
        let clock = Arc::new(Clock::with_source(move || source.load(Ordering::Relaxed)));
        let keep_snapshots = Duration::from_secs(1);
        let setup = Options { default_partitions: 1, keep_snapshots, fsync: true, clock: Some(clock.clone()), ..options(64) };
        let database = Database::open(folder.path(), setup).unwrap();
        for name in TABLES {
            let columns = vec![column("id", DataType::Int64)];
            database.create_table(TableDef { name: name.into(), columns, ..TableDef::default() }).unwrap();
        }
        Leaf { database, clock, micros, _folder: folder }
    }

    fn adds(&self, tables: &[&str], id: u64) -> Transaction {
        let mut transaction = self.database.begin();
        let rows = RecordBatch::try_from_iter([("id", Arc::new(Int64Array::from(vec![id as i64])) as ArrayRef)]).unwrap();
        for table in tables {
            transaction.insert(table, &rows, RowNames::default()).unwrap();
        }
        transaction
    }

    /// A commit timestamp, as a decider would choose it now.
    fn decide(&self) -> u64 {
        let timestamp = self.clock.tick().next_multiple_of(2);
        self.clock.observe(timestamp);
        timestamp
    }

    fn seen(&self, table: &str, timestamp: u64) -> BTreeSet<u64> {
        ids(&self.database.snapshot_of(&[table.into()], timestamp, TIMEOUT).unwrap().table(table).unwrap())
    }

    fn let_retention_pass(&self) {
        self.micros.fetch_add(2_000_000, Ordering::Relaxed);
        self.database.prune_snapshots();
    }

    fn is_expired(&self, timestamp: u64) -> bool {
        matches!(self.database.snapshot_at(timestamp, TIMEOUT), Err(Error::SnapshotExpired { .. }))
    }
}

fn ids(table: &Arc<Table>) -> BTreeSet<u64> {
    let all = read_all(table).unwrap();
    all.iter().flat_map(|batch| batch.column(0).as_primitive::<Int64Type>().values().iter().map(|id| *id as u64)).collect()
}

#[test]
fn commits_to_other_tables_neither_wait_nor_move_before_a_prepared_transaction() {
    let leaf = Leaf::new();
    leaf.adds(&["a"], 1).prepare(1, 9).unwrap();
    let decided = leaf.decide();
    let reader = leaf.database.begin_unsettled(decided).unwrap();
    reader.settle("b").unwrap();
    leaf.adds(&["b"], 2).commit().unwrap();
    leaf.adds(&["b"], 3).commit_deciding(3, 1).unwrap();
    leaf.adds(&["b"], 4).prepare(4, 9).unwrap();
    leaf.database.resolve(4, Some(leaf.decide())).unwrap();
    assert_eq!(leaf.seen("b", leaf.clock.tick()), [2, 3, 4].into());

    leaf.database.resolve(1, Some(decided)).unwrap();
    assert_eq!(
        [leaf.seen("a", decided - 1), leaf.seen("a", decided), leaf.seen("b", decided)],
        [[].into(), [1].into(), [].into()]
    );
    leaf.let_retention_pass();
    reader.settle("a").unwrap();
    assert_eq!(["a", "b"].map(|name| ids(&reader.table(name).unwrap())), [[1].into(), [].into()]);
    reader.claim_reads(&["a".into()]).unwrap();
    assert!(matches!(reader.claim_reads(&["b".into()]), Err(Error::Conflict(_))));
}

#[test]
fn a_commit_to_the_same_table_follows_a_prepared_transaction() {
    let leaf = Leaf::new();
    leaf.adds(&["a"], 1).prepare(1, 9).unwrap();
    let decided = leaf.decide();
    std::thread::scope(|scope| {
        let commit = scope.spawn(|| leaf.adds(&["a", "b"], 2).commit().unwrap());
        wait_until("the commit is pending", || {
            commit.is_finished() || leaf.database.snapshot_of(&["b".into()], leaf.clock.tick(), Duration::ZERO).is_err()
        });
        leaf.database.resolve(1, Some(decided)).unwrap();
    });
    assert_eq!([leaf.seen("a", decided), leaf.seen("b", decided)], [[1].into(), [].into()]);
    assert_eq!(leaf.seen("a", leaf.clock.tick()), [1, 2].into());
}

#[test]
fn only_held_snapshots_outlast_the_retention() {
    let leaf = Leaf::new();
    leaf.clock.holds().announce(7, leaf.clock.tick());
    let [before, held, after, _] = [1, 2, 3, 4].map(|id| leaf.adds(&["a"], id).commit_deciding(id, 0).unwrap());
    leaf.let_retention_pass();
    assert!(!leaf.is_expired(before) && !leaf.is_expired(after));
    leaf.clock.holds().report(7, leaf.clock.tick(), &[held]);
    leaf.database.flush_table("a").unwrap();
    leaf.let_retention_pass();
    assert!(leaf.is_expired(before) && leaf.is_expired(after));
    assert_eq!(leaf.seen("a", held), [1, 2].into());

    // The flush has moved the row since the snapshot.
    let mut late = leaf.database.begin_unsettled(held).unwrap();
    let address = late.table("a").unwrap().scanned(0).unwrap()[0].address;
    late.delete("a", &[address]).unwrap();
    late.commit().unwrap();
    assert_eq!(leaf.seen("a", leaf.clock.tick()), [2, 3, 4].into());

    leaf.clock.holds().report(7, leaf.clock.tick(), &[]);
    leaf.database.prune_snapshots();
    assert!(leaf.is_expired(held));
}

/// Each commit must appear in all its tables at one timestamp, between its call and its return, and reads must be repeatable.
#[test]
fn concurrent_commits_are_atomic_and_keep_their_order() {
    let leaf = Leaf::new();
    let tables = |id: u64| [&TABLES[..1], &TABLES[..2], &TABLES[1..], &TABLES[2..], &TABLES[1..2]][id as usize % 5];
    let write = |id: u64| {
        let (transaction, called) = (leaf.adds(tables(id), id), leaf.clock.tick());
        match id % 4 {
            0 => drop(transaction.commit_deciding(id, 1).unwrap()),
            1 => {
                transaction.prepare(id, 9).unwrap();
                let decided = leaf.decide();
                wait_until("the transaction is resolved", || {
                    !matches!(leaf.database.resolve(id, Some(decided)), Err(Error::InDoubt(_)))
                });
            }
            _ => transaction.commit().unwrap(),
        }
        let returned = leaf.clock.tick();
        (id, called, returned, leaf.seen(TABLES[id as usize % 3], returned))
    };
    let commits: Vec<_> = std::thread::scope(|scope| {
        let writers = [0, 31, 62, 93].map(|first| scope.spawn(move || Vec::from_iter((first..first + 31).map(write))));
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    });
    for (id, called, returned, read) in commits {
        assert_eq!(leaf.seen(TABLES[id as usize % 3], returned), read);
        let visible = |timestamp| tables(id).iter().filter(|table| leaf.seen(table, timestamp).contains(&id)).count();
        let mut counts = Vec::from_iter((called..=returned).map(visible));
        counts.dedup();
        assert_eq!(counts, [0, tables(id).len()], "commit {id}");
    }
}
