//! The faults. None of them destroys the last healthy copy of an acknowledged write.

use std::path::PathBuf;

use rand::RngExt;
use stoa_catalog::{Job, NodeId};

use super::events::Event;
use super::leader::Leader;
use super::leaf::Stored;
use super::storage::{Image, Rows, rows};
use super::world::{COORDINATORS, LEAVES, PARTITIONS, World};

/// In microseconds, within the maximum offset and beyond it.
const CLOCK_JUMPS: [i64; 3] = [200_000, 10_000_000, 3_600_000_000];

impl World {
    /// Begins or ends one of the faults that may overlap in any way.
    pub fn inject_fault(&mut self, leaf: NodeId) {
        let (other, coordinator) = (self.pick(&LEAVES), self.pick(&COORDINATORS));
        match self.random.random_range(0..24) {
            0 | 1 => self.crash(leaf),
            2 if self.chance(0.3) => LEAVES.into_iter().for_each(|leaf| self.crash(leaf)),
            2..=5 => self.start(leaf),
            6 | 7 => LEAVES.into_iter().for_each(|leaf| self.start(leaf)),
            8 => self.cut(&[leaf], &[other]),
            9 => self.cut(&[leaf], &[coordinator]),
            10 => self.cut(&[leaf], &LEAVES),
            11 => self.cut(&[leaf, coordinator], &[&LEAVES[..], &COORDINATORS].concat()),
            12 | 13 => {
                self.trace("all links work");
                self.cuts.clear();
            }
            14 => self.restart_leader(),
            15 | 16 => {
                let job = self.pick(&[Some(Job::Rebalance), Some(Job::RestoreRedundancy), Some(Job::Drain(leaf)), None]);
                self.set_job(job);
            }
            17 => self.wipe(leaf),
            18 => self.swap_addresses(leaf, other),
            19 => self.jump_clock(leaf),
            20 => self.jump_clock(coordinator),
            21 => self.clock_offsets.clear(),
            22 => self.messages.clear(),
            _ => self.messages.extend(self.messages.clone()),
        }
    }

    pub fn crash(&mut self, leaf: NodeId) {
        self.record(Event::Crash, leaf);
        self.leaf(leaf).crash();
        // Connections end with the process.
        self.messages.retain(|message| message.to != leaf);
    }

    pub fn start(&mut self, leaf: NodeId) {
        if !self.leaves[&leaf].process.up {
            self.trace(("start", leaf));
            let errors = self.leaves.get_mut(&leaf).unwrap().start(&self.time);
            assert!(errors.is_empty(), "{leaf:?} cannot open an undamaged copy: {errors:?}");
        }
    }

    /// The leader restarts, and the next coordinator takes over.
    pub fn restart_leader(&mut self) {
        self.trace("new leader");
        self.coordinators.get_mut(&self.leader.node()).unwrap().clock = self.time.new_clock();
        let stored = serde_json::to_vec(&self.leader.watermarks).unwrap();
        self.leader = Leader::new(self.leader.number + 1);
        if self.chance(0.5) {
            self.leader.watermarks = serde_json::from_slice(&stored).unwrap();
        }
    }

    /// Cuts the links from some nodes to others, usually in both directions.
    fn cut(&mut self, side: &[NodeId], others: &[NodeId]) {
        let directions = self.pick(&[1, 2, 2, 2]);
        self.record(Event::PartialPartition, (side, others, directions));
        for &other in others.iter().filter(|other| !side.contains(other)) {
            for link in side.iter().flat_map(|&one| [(one, other), (other, one)].into_iter().take(directions)) {
                self.cuts.entry(link).or_insert(self.time.now());
            }
        }
    }

    fn jump_clock(&mut self, node: NodeId) {
        let offset = self.pick(&CLOCK_JUMPS) * self.pick(&[1, -1]);
        self.record(Event::ClockJump, (node, offset));
        self.clock_offsets.insert(node, offset);
    }

    /// Two leaves stop, and will start at each other's address. An empty leaf would be indistinguishable from a replacement.
    fn swap_addresses(&mut self, one: NodeId, other: NodeId) {
        // CREATE DATABASE returns only after every master has begun its first term.
        let creating = self.clients.acknowledged.iter().any(Rows::is_empty);
        if one == other || creating || self.leaves.values().any(|leaf| leaf.stored.identity.node == 0) {
            return;
        }
        self.record(Event::AddressSwap, (one, other));
        for (leaf, address) in [(one, self.leaves[&other].address.clone()), (other, self.leaves[&one].address.clone())] {
            self.crash(leaf);
            self.leaf(leaf).address = address;
        }
        for leaf in [one, other] {
            if self.chance(0.7) {
                self.start(leaf);
            }
        }
    }

    /// A leaf loses its disk and is back at once, if other leaves have all acknowledged writes.
    fn wipe(&mut self, id: NodeId) {
        let survives = |ordinal: u32| {
            let others = self.partition(ordinal).copies.roles().filter(|other| *other != id);
            others.filter_map(|other| self.leaves[&other].copies.get(&ordinal)).any(|copy| {
                copy.database.position().lsn > 0
                    && self.clients.acknowledged[ordinal as usize].is_subset(&rows(&copy.database.snapshot()))
            })
        };
        let has_reference = |other: &NodeId| self.leaves[other].stored.reference.is_some() && !self.catalog.leaves[other].behind;
        if LEAVES.iter().all(|leaf| self.leaves[leaf].address == self.address(*leaf))
            && LEAVES.iter().filter(|other| **other != id).any(has_reference)
            && (0..PARTITIONS).all(|ordinal| survives(ordinal) && !self.may_yield_to(id, ordinal))
        {
            self.record(Event::LostDisk, id);
            self.replace_disk(id, &Image::default(), Stored::default());
        }
    }

    /// Whether a restarted master may have found a leaf's copy ahead of its own. That copy then counts as the only complete one.
    fn may_yield_to(&self, id: NodeId, ordinal: u32) -> bool {
        let (copies, copy) = (&self.partition(ordinal).copies, |id| self.leaves[&id].copies.get(&ordinal));
        let Some(master) = copies.master.filter(|master| *master != id && copies.all().any(|other| other == id)) else {
            return false;
        };
        copy(master).is_none_or(|master| {
            (!master.verified || master.lineage.fork.is_some())
                && copy(id).is_none_or(|copy| copy.history().is_ahead_of(&master.history()))
        })
    }

    /// Restarts a leaf with other data.
    pub fn replace_disk(&mut self, id: NodeId, image: &Image, stored: Stored) {
        let before: Vec<_> = self.leaves[&id].copies.iter().map(|(ordinal, copy)| (*ordinal, copy.database.lsn())).collect();
        self.crash(id);
        // Its last report could drop the only complete copy, which would be a second fault.
        self.messages.retain(|message| message.from != id);
        let leaf = self.leaves.get_mut(&id).unwrap();
        (leaf.disk, leaf.stored) = (image.to_disk(self.random.random()), stored);
        for error in leaf.start(&self.time) {
            self.record(Event::UnopenableCopy, error);
        }
        for (ordinal, lsn) in before {
            if self.leaves[&id].copies.get(&ordinal).is_some_and(|copy| copy.database.lsn() < lsn) {
                self.record(Event::LostRecords, (id, ordinal, lsn));
            }
        }
    }

    /// Flips a bit in, or truncates, a segment, log or manifest of a copy.
    pub fn damage_file(&mut self, id: NodeId, partition: u32, fault: Event) {
        let (mut image, stored) = self.leaf(id).snapshot();
        // A log ends with preallocated zeros, where damage would change nothing.
        let last_used = |bytes: &[u8]| bytes.iter().rposition(|byte| *byte != 0);
        let root = self.leaves[&id].copies[&partition].database.root();
        let files = image.files.iter().filter(|(path, bytes)| path.starts_with(root) && last_used(bytes).is_some());
        let mut paths: Vec<PathBuf> =
            files.map(|(path, _)| path.clone()).filter(|path| !path.ends_with("stoa.version")).collect();
        // A segment that has not been shipped yet has no healthy copy.
        for other in self.partition(partition).copies.roles() {
            let shipped = self.leaves[&other].copies[&partition].database.copy_source().files();
            paths.retain(|path| !path.starts_with(root.join("tables")) || shipped.iter().any(|file| path.ends_with(&file.name)));
        }
        let path = self.pick(&paths);
        let bytes = image.files.get_mut(&path).unwrap();
        let at = self.random.random_range(0..=last_used(bytes).unwrap());
        if fault == Event::BitFlip {
            bytes[at] ^= 1u8 << self.random.random_range(0..8u32);
        } else {
            bytes.truncate(self.pick(&[0, at, at]));
        }
        self.record(fault, (id, path, at));
        self.replace_disk(id, &image, stored);
    }
}
