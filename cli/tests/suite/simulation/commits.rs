//! The storage rules of two-phase commit, on disks that lose unsynced writes.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use stoa_columnstore::{Clock, Database, Error, Options, Replication, TableDef};

use super::storage::{Operation, ROOT, rows};
use crate::faulty_disk::FaultyDisk;

struct Link {
    master: Weak<Database>,
    replica: Arc<Database>,
}

impl Replication for Link {
    fn written(&self, _: u64) {}

    fn wait(&self, _: u64) -> Result<(), String> {
        let records = self.master.upgrade().unwrap().records_after(self.acknowledged(), usize::MAX).unwrap().unwrap();
        self.replica.replicate(&records).map(drop).map_err(|error| error.to_string())
    }

    fn acknowledged(&self) -> u64 {
        self.replica.position().lsn
    }
}

fn open(disk: Arc<FaultyDisk>) -> Arc<Database> {
    let options = Options { fsync: true, default_partitions: 1, clock: Some(Arc::new(Clock::steady())), ..Options::default() };
    Database::open_on(disk, Path::new(ROOT), options, Box::new(())).unwrap()
}

fn prepare(database: &Arc<Database>, write: u64) -> u64 {
    Operation::Prepare { write, decider: 0 }.run(database).unwrap().unwrap()
}

/// Resolves transaction 1 lazily, runs `then`, and cuts the power. Returns whether the master and the replica ever lose the resolution.
fn loses_resolution(then: impl Fn(&Arc<Database>, Arc<Link>)) -> [bool; 2] {
    let mut lost = [false; 2];
    for seed in 0..20 {
        let disks = [seed, seed + 100].map(FaultyDisk::new);
        let [master, replica] = disks.clone().map(open);
        replica.become_replica().unwrap();
        let link = Arc::new(Link { master: Arc::downgrade(&master), replica });
        master.become_master(1, link.clone()).unwrap();
        master.resolve_lazily(1, Some(prepare(&master, 1))).unwrap();
        assert!(rows(&master.snapshot()).contains(&1) && rows(&link.replica.snapshot()).contains(&1));
        assert_eq!(master.first_lazy_lsn(), Some(master.lsn()));
        then(&master, link);
        for (disk, lost) in disks.iter().zip(&mut lost) {
            let copy = open(disk.crash());
            let in_doubt = copy.in_doubt().contains(&(1, 0));
            assert_ne!(rows(&copy.snapshot()).contains(&1), in_doubt);
            *lost |= in_doubt;
        }
    }
    lost
}

#[test]
fn a_lazy_resolution_is_durable_once_it_is_confirmed() {
    assert_eq!(loses_resolution(|_, _| ()), [true; 2]);
    assert_eq!(loses_resolution(|master, _| master.resolve(1, Some(2)).unwrap()), [false; 2]);
    let after_new_tenure = loses_resolution(|master, link| {
        let lsn = master.lsn();
        master.become_master(1, link.clone()).unwrap();
        link.replica.sync_replica().unwrap();
        master.resolve(1, Some(2)).unwrap();
        assert_eq!(master.lsn(), lsn);
    });
    assert_eq!(after_new_tenure, [false; 2]);
}

#[test]
fn a_later_commit_makes_the_confirmation_free() {
    let lost = loses_resolution(|master, _| {
        prepare(master, 2);
        let lsn = master.lsn();
        master.resolve(1, Some(2)).unwrap();
        assert_eq!((master.lsn(), master.first_lazy_lsn()), (lsn, None));
    });
    assert_eq!(lost, [false; 2]);
}

#[test]
fn only_readers_of_its_tables_wait_for_a_prepared_transaction() {
    let disk = FaultyDisk::new(1);
    let database = open(disk.clone());
    let bound = prepare(&database, 1);
    let written = database.tables().remove(0);
    database.create_table(TableDef { name: "other".into(), ..TableDef::clone(&written.def) }).unwrap();
    let check = |database: &Database| {
        let now = database.timestamp().max(bound);
        let other = "other".to_owned();
        for (tables, waits) in [(vec![other.clone()], false), (vec![other, written.name().to_uppercase()], true), (vec![], true)]
        {
            let read = database.snapshot_of(&tables, now, Duration::ZERO).map(drop);
            for result in [read, database.settled_timestamp(&tables, now, Duration::ZERO).map(drop)] {
                assert!(if waits { matches!(result, Err(Error::InDoubt(_))) } else { result.is_ok() }, "{tables:?}: {result:?}");
            }
        }
    };
    check(&database);
    check(&open(disk.crash()));
}
