//! The journal of a leaf, on a disk that fails and loses unsynced writes.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use stoa_columnstore::disk::Disk;
use stoa_columnstore::internal::Journal;
use stoa_columnstore::{Database, Options, Result};

use super::storage::{Image, Operation, ROOT, Rows, insert, rows};
use crate::faulty_disk::{Faults, FaultyDisk};

const COPIES: usize = 3;

struct Machine {
    disk: Arc<FaultyDisk>,
    journal: Arc<Journal>,
    copies: Vec<Arc<Database>>,
}

fn folder(copy: usize) -> PathBuf {
    Path::new(ROOT).join(copy.to_string())
}

impl Machine {
    /// Each copy has the row 0, which is synced in its own log.
    fn new(seed: u64) -> Machine {
        let machine = Machine::start(FaultyDisk::new(seed)).unwrap();
        (0..COPIES).for_each(|copy| machine.insert(copy, 0).unwrap());
        machine.journal.checkpoint(true).unwrap();
        machine
    }

    fn start(disk: Arc<FaultyDisk>) -> Result<Machine> {
        let mut machine = Machine { journal: Journal::open(disk.clone(), Path::new(ROOT))?, disk, copies: vec![] };
        machine.copies = (0..COPIES).map(|copy| machine.open(copy)).collect::<Result<_>>()?;
        machine.journal.checkpoint(true).map(|()| machine)
    }

    fn open(&self, copy: usize) -> Result<Arc<Database>> {
        let options = Options { default_partitions: 1, indexes: false, ..Options::default() };
        self.journal.attach(&folder(copy), || Database::open_on(self.disk.clone(), &folder(copy), options, Box::new(())))
    }

    fn insert(&self, copy: usize, write: u64) -> Result<()> {
        insert(&self.copies[copy], write)?.commit()
    }

    fn rows(&self, copy: usize) -> Rows {
        rows(&self.copies[copy].snapshot())
    }
}

#[test]
fn one_sync_makes_the_prepares_of_all_copies_durable() {
    for seed in 0..20 {
        let machine = Machine::new(seed);
        machine.disk.kill_after_syncs(Some(1));
        let logged: Vec<_> = machine.copies.iter().map(|copy| insert(copy, 1).unwrap().begin_prepare(1, 0).unwrap()).collect();
        for prepare in logged {
            prepare.finish().unwrap();
        }
        machine.disk.kill_after_syncs(None);
        assert!(Machine::start(machine.disk.crash()).unwrap().copies.iter().all(|copy| copy.in_doubt() == [(1, 0)]));
    }
}

#[test]
fn acknowledged_commits_survive_failing_disks_and_power_failures() {
    let first = super::number("STOA_SIMULATION_SEED", 1);
    (first..first + super::number("STOA_SIMULATION_SEEDS", 100)).for_each(run);
}

fn run(seed: u64) {
    let (mut random, mut machine) = (SmallRng::seed_from_u64(seed), Machine::new(seed));
    let mut acknowledged = vec![Rows::new(); COPIES];
    for round in 1..6 {
        let [full, write, sync, name] = [(); 4].map(|()| [0.0, 0.0, 0.02, 0.15][random.random_range(0..4)]);
        machine.disk.set_faults(Faults { full, write, sync, name, ..Faults::default() });
        machine.disk.kill_after_syncs(Some(random.random_range(0..120)));
        for write in round * 100..round * 100 + random.random_range(1..40u64) {
            let copy = random.random_range(0..COPIES);
            match random.random_range(0..24) {
                0 | 1 => drop(machine.journal.checkpoint(random.random_bool(0.9))),
                2 => drop(machine.copies[copy].checkpoint()),
                3 => drop(Operation::Flush.run(&machine.copies[copy])),
                _ => acknowledged[copy].extend(machine.insert(copy, write).ok().map(|()| write)),
            }
        }
        let mut disk = if random.random_bool(0.8) { machine.disk.crash() } else { machine.disk.kill() };
        disk.drop_lost();
        // The replay fails or is interrupted too.
        while random.random_bool(0.5) {
            disk.kill_after_syncs(Some(random.random_range(0..12)));
            drop(Machine::start(disk.clone()));
            disk = disk.crash();
        }
        disk.kill_after_syncs(None);
        disk.set_faults(Faults::default());
        machine = Machine::start(disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        for (copy, expected) in acknowledged.iter_mut().enumerate() {
            let found = machine.rows(copy);
            assert!(expected.is_subset(&found), "seed {seed}: copy {copy} lost {:?}", &*expected - &found);
            *expected = found;
        }
    }
}

#[test]
fn a_new_copy_gets_no_record_of_its_predecessor() {
    let mut machine = Machine::new(1);
    machine.insert(0, 1).unwrap();
    machine.disk.remove_folder(&folder(0)).unwrap();
    machine.copies[0] = machine.open(0).unwrap();
    machine.insert(0, 0).unwrap();
    assert_eq!(Machine::start(machine.disk.crash()).unwrap().rows(0), Rows::from([0]));
}

#[test]
fn a_rolled_back_or_exchanged_copy_only_continues_its_own_history() {
    let machine = Machine::new(1);
    machine.insert(0, 1).unwrap();
    Operation::Flush.run(&machine.copies[0]).unwrap();
    machine.insert(0, 2).unwrap();
    for (other_write, expected) in [(None, [0, 1]), (Some(7), [0, 7])] {
        let other = Machine::new(2);
        other_write.into_iter().for_each(|write| other.insert(0, write).unwrap());
        let mut image = Image::of(&machine.disk);
        image.files.retain(|path, _| !path.starts_with(folder(0)));
        image.files.extend(Image::of(&other.disk).files.into_iter().filter(|(path, _)| path.starts_with(folder(0))));
        assert_eq!(Machine::start(image.to_disk(3)).unwrap().rows(0), Rows::from(expected));
    }
}

#[test]
fn a_damaged_journal_does_not_harm_complete_logs() {
    let machine = Machine::new(1);
    (1..4).for_each(|write| machine.insert(0, write).unwrap());
    for at in (0..600).step_by(37) {
        let mut image = Image::of(&machine.disk);
        image.files.iter_mut().find(|(path, _)| path.starts_with(Path::new(ROOT).join("journal"))).unwrap().1[at] ^= 1;
        assert_eq!(Machine::start(image.to_disk(2)).unwrap().rows(0).len(), 4);
    }
}

#[test]
fn a_damaged_journal_is_reported_until_it_is_deleted() {
    let machine = Machine::new(1);
    (1..4).for_each(|write| machine.insert(0, write).unwrap());
    let mut image = Image::of(&machine.disk);
    let (path, bytes) = image.files.iter_mut().find(|(path, _)| path.starts_with(Path::new(ROOT).join("journal"))).unwrap();
    bytes[0] ^= 1;
    let kept = path.with_extension("damaged");
    let first = Machine::start(image.to_disk(2)).unwrap();
    assert_eq!(first.journal.warnings().len(), 1);
    let second = Machine::start(first.disk.crash()).unwrap();
    assert_eq!(second.journal.warnings().len(), 1);
    second.disk.remove(&kept).unwrap();
    assert!(second.journal.warnings().is_empty());
}
