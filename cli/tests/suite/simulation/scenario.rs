//! The phases of a run. After each one the cluster must regain full redundancy, with every acknowledged write in all copies.

use rand::RngExt;
use rand::seq::SliceRandom;
use stoa_catalog::{Job, NodeId};
use stoa_columnstore::CheckedSegments;

use super::clients::assert_fresh;
use super::events::Event;
use super::storage::rows;
use super::world::{DATABASE, LEAVES, PARTITIONS, World};

/// Steps of a phase of overlapping faults.
const FAULTY_STEPS: usize = 900;
/// Steps within which a cluster without faults must recover.
const RECOVERY_STEPS: usize = 10_000;

impl World {
    pub fn run(&mut self) {
        let mut disk_faults = [Event::BitFlip, Event::Truncation, Event::Rollback];
        disk_faults.shuffle(&mut self.random);
        let warm_up = self.pick(&[0, 200, 200]);
        self.steps(warm_up);
        for fault in disk_faults {
            self.round(fault);
        }
        self.finish_job(Job::Rebalance);
        if self.chance(0.5) {
            self.lose_all_copies();
        } else {
            self.restart_all();
        }
        self.recover();
        self.check_archive();
        self.split();
    }

    pub fn steps(&mut self, count: usize) {
        (0..count).for_each(|_| self.step());
    }

    pub fn run_until(&mut self, goal: &str, reached: impl Fn(&World) -> bool) {
        for _ in 0..RECOVERY_STEPS / 10 {
            self.steps(10);
            if reached(self) {
                return self.trace(goal);
            }
        }
        panic!("timed out waiting until {goal}");
    }

    /// Injects overlapping faults for a while, and then ends them.
    pub fn overlap_faults(&mut self) {
        self.faulty = true;
        self.steps(FAULTY_STEPS);
        self.faulty = false;
        self.cuts.clear();
        self.clock_offsets.clear();
        LEAVES.into_iter().for_each(|id| self.start(id));
        self.set_job(None);
        self.run_until("all leaves are online", World::is_online);
    }

    /// Overlapping faults, and then a fault that loses data on one disk while the other copies are healthy and reachable.
    fn round(&mut self, fault: Event) {
        let old = (fault == Event::Rollback && self.chance(0.5)).then(|| LEAVES.map(|id| self.leaf(id).snapshot()));
        self.overlap_faults();
        self.finish_job(Job::RestoreRedundancy);
        let partition = self.random.random_range(0..PARTITIONS);
        let victim = self.pick(&Vec::from_iter(self.partition(partition).copies.roles()));
        if fault == Event::Rollback {
            let (image, stored) = old.map_or_else(|| self.leaf(victim).snapshot(), |old| old[victim.0 as usize - 1].clone());
            self.await_write(partition);
            // A restart takes longer than a round of heartbeats.
            assert!(LEAVES.into_iter().all(|id| self.compare_reference(id)));
            self.record(fault, victim);
            self.replace_disk(victim, &image, stored);
        } else {
            self.damage_file(victim, partition, fault);
        }
        self.complicate(victim);
        self.recover();
        self.scrub(victim);
    }

    /// Restarts the cluster or moves partitions before a disk fault has been noticed.
    fn complicate(&mut self, victim: NodeId) {
        if self.chance(0.4) {
            self.restart_leader();
            for id in LEAVES {
                self.crash(id);
                self.start(id);
            }
        }
        let other = self.pick(&LEAVES);
        let job = self.pick(&[None, None, Some(Job::Rebalance), Some(Job::Drain(victim)), Some(Job::Drain(other))]);
        self.set_job(job);
    }

    fn scrub(&mut self, id: NodeId) {
        let leaf = &self.leaves[&id];
        for copy in leaf.copies.values().filter(|copy| !copy.abandoned) {
            let checked = CheckedSegments::collect(|first| Ok::<_, ()>(copy.database.check_segments(None, first))).unwrap();
            assert!(checked.damaged.is_empty(), "{id:?} cannot repair {:?}", checked.damaged);
        }
        let repaired = self.leaves.values().map(|leaf| leaf.options.integrity.counts().repaired).sum();
        self.events.counts.insert(Event::RepairedSegment, repaired);
    }

    pub fn await_write(&mut self, partition: u32) {
        let count = |world: &World| world.clients.acknowledged[partition as usize].len();
        let before = count(self);
        self.run_until("a write is acknowledged", |world| count(world) > before);
    }

    pub fn finish_job(&mut self, job: Job) {
        self.set_job(Some(job));
        self.recover();
    }

    pub fn is_online(&self) -> bool {
        LEAVES.into_iter().all(|id| {
            self.serves_reference(id)
                && self.leaves[&id].address == self.address(id)
                && self.leader.fencing.fault(&self.catalog, id).is_none()
        })
    }

    fn is_redundant(&self, ordinal: u32) -> bool {
        let partition = self.partition(ordinal);
        let copy = |id| self.leaves[&id].copies.get(&ordinal).filter(|copy| copy.term == partition.term);
        let Some(master) = partition.copies.master.and_then(copy).filter(|copy| copy.serves(self.time.now())) else {
            return false;
        };
        partition.copies.roles().count() == usize::from(self.catalog.databases[DATABASE].redundancy)
            && master.master().unwrap().gate.change(|fed| fed.all_in_sync())
            && partition.copies.replicas.iter().all(|replica| copy(*replica).is_some_and(|copy| copy.follows))
    }

    pub fn recover(&mut self) {
        self.run_until("all partitions are redundant", |world| {
            world.catalog.databases[DATABASE].job.is_none()
                && world.is_online()
                && (0..PARTITIONS).all(|ordinal| world.is_redundant(ordinal))
        });
        LEAVES.into_iter().for_each(|id| self.check_reference(id));
        for ordinal in 0..PARTITIONS {
            for id in self.partition(ordinal).copies.roles() {
                let database = &self.leaves[&id].copies[&ordinal].database;
                let mut held = rows(&database.snapshot());
                held.extend(database.in_doubt().into_iter().map(|(write, _)| write));
                assert_fresh(&self.clients.acknowledged[ordinal as usize], &held, ordinal, id);
            }
        }
    }

    /// All leaves stop, and return in any order after any time.
    fn restart_all(&mut self) {
        let mut order = LEAVES;
        order.shuffle(&mut self.random);
        order.into_iter().for_each(|id| self.crash(id));
        for id in order {
            let pause = self.random.random_range(0..150);
            self.steps(pause);
            self.start(id);
        }
    }

    /// All copies of a partition fail at once, and are missed in any order. The first to return serves alone.
    fn lose_all_copies(&mut self) {
        let partition = self.random.random_range(0..PARTITIONS);
        let mut all: Vec<NodeId> = self.partition(partition).copies.roles().collect();
        all.iter().for_each(|id| self.crash(*id));
        self.messages.clear();
        all.shuffle(&mut self.random);
        all.iter().for_each(|id| self.take_out(*id));
        all.shuffle(&mut self.random);
        self.start(all[0]);
        self.run_until("the first copy to return serves", |world| {
            world.leaves[&all[0]].copies[&partition].serves(world.time.now())
        });
        self.await_write(partition);
        all[1..].iter().for_each(|id| self.start(*id));
    }
}
