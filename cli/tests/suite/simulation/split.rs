//! SPLIT PARTITIONS under faults, as the last phase of a run.
//!
//! After the commit, no node hears of it: all keep using the old layout, which must neither serve nor acknowledge anything. The new
//! partitions are checked after every leaf has lost power.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use arrow::datatypes::DataType;
use rand::RngExt;
use stoa_catalog::{Command, Job, NodeId, SplitChange, SplitPlan};
use stoa_columnstore::{Database, Datum, Fence, Position, Splitter, partition_of, value_hash};
use stoa_rpc::replication::{Orders, SplitStep};

use super::clients::assert_fresh;
use super::events::Event;
use super::leaf::Leaf;
use super::storage::{Rows, rows};
use super::world::{DATABASE, LEAVES, PARTITIONS, World};

const FAULTY_ATTEMPTS: usize = 2;
const ATTEMPTS: usize = 8;
/// Steps for which a leaf waits for transactions and log records.
const PATIENCE: usize = 1000;

fn folders(attempt: u64, partition: u32) -> [PathBuf; 2] {
    [0, 1].map(|side| format!("/split-{attempt}-{}", 2 * partition + side).into())
}

fn command(change: SplitChange) -> Command {
    Command::Split { database: DATABASE.into(), change }
}

impl Leaf {
    pub fn set_fence(&self, fence: Fence) {
        self.copies.values().for_each(|copy| copy.database.set_fence(fence));
    }

    /// Ends an attempt that the orders no longer list.
    pub fn settle_split(&mut self, orders: &Orders) {
        let Some(attempt) = self.process.split.or(self.stored.split) else { return };
        if orders.version >= attempt && orders.splits.iter().all(|order| order.attempt != attempt) {
            (self.process.split, self.stored.split) = (None, None);
            self.process.splitters.clear();
            self.set_fence(Fence::Open);
        }
    }

    /// Whether a step is complete; `None` if it has failed.
    fn split(&mut self, plan: &SplitPlan, id: NodeId, step: SplitStep, ends: &mut BTreeMap<u32, Position>) -> Option<bool> {
        if step == SplitStep::Prepare && self.process.up {
            if self.process.version < plan.attempt {
                return Some(false);
            }
            self.process.split = Some(plan.attempt);
            for ordinal in (0..PARTITIONS).filter(|at| plan.partitions[*at as usize].copies.all().any(|copy| copy == id)) {
                let parent = self.copies.get(&ordinal)?.database.clone();
                self.process.splitters.insert(ordinal, Splitter::halving(parent, PARTITIONS, folders(plan.attempt, ordinal)));
            }
        }
        self.process.split?;
        match step {
            SplitStep::Drain => self.set_fence(Fence::Draining),
            SplitStep::Seal => self.set_fence(Fence::Sealed),
            SplitStep::Close => self.set_fence(Fence::Closed),
            SplitStep::Build if self.process.splitters.iter().any(|(at, one)| one.parent().lsn() < ends[at].lsn) => {
                return Some(false);
            }
            SplitStep::Prepare | SplitStep::Build => {}
        }
        for (ordinal, splitter) in &mut self.process.splitters {
            let copy = self.copies.get(ordinal).filter(|copy| Arc::ptr_eq(&copy.database, splitter.parent()))?;
            match step {
                SplitStep::Prepare => assert_eq!(splitter.prepare(&|| false).ok()?, 0),
                SplitStep::Drain if splitter.drain(Instant::now()).is_err() => return Some(false),
                SplitStep::Seal if plan.partitions[*ordinal as usize].copies.master == Some(id) => {
                    let serves = copy.master()?.gate.change(stoa_leaf::FedCopies::serves);
                    ends.insert(*ordinal, serves.then(|| copy.database.position())?);
                }
                SplitStep::Build => splitter.build(ends[ordinal], Instant::now()).ok()?,
                _ => {}
            }
        }
        if step == SplitStep::Build {
            self.stored.split = Some(plan.attempt);
        }
        Some(true)
    }
}

impl World {
    pub fn split(&mut self) {
        self.change(&command(SplitChange::Request));
        for attempt in 0..ATTEMPTS {
            self.finish_job(Job::Rebalance);
            self.faulty = attempt < FAULTY_ATTEMPTS;
            let committed = self.attempt_split();
            self.faulty = false;
            self.cuts.clear();
            self.clock_offsets.clear();
            if let Some(plan) = committed {
                return self.check_split(&plan);
            }
            self.record(Event::AbortedSplit, attempt);
            self.change(&command(SplitChange::Retry));
            LEAVES.into_iter().for_each(|id| self.start(id));
            self.set_job(None);
            self.run_until("all leaves are online", World::is_online);
            self.await_write(0);
        }
        panic!("no attempt of {ATTEMPTS} committed the split");
    }

    fn attempt_split(&mut self) -> Option<SplitPlan> {
        let current = |world: &World| world.catalog.plan_split(&world.catalog.databases[DATABASE]).ok();
        let (plan, leader, mut ends) = (current(self)?, self.leader.number, BTreeMap::new());
        // Otherwise few faulty attempts would reach the later steps.
        let (faulty, faults_from) = (self.faulty, self.pick(&SplitStep::ALL));
        for step in SplitStep::ALL {
            self.faulty = faulty && step >= faults_from;
            let mut waiting = plan.leaves.clone();
            for _ in 0..PATIENCE {
                let id = self.pick(&waiting);
                if self.is_linked(self.leader.node(), id) && self.leaf(id).split(&plan, id, step, &mut ends)? {
                    self.trace((step, id));
                    waiting.retain(|other| *other != id);
                }
                let pause = self.random.random_range(0..8);
                self.steps(pause);
                if waiting.is_empty() || self.leader.number != leader || current(self).as_ref() != Some(&plan) {
                    break;
                }
            }
            if !waiting.is_empty() {
                return None;
            }
        }
        self.catalog.clone().apply(&command(SplitChange::Commit(plan.clone()))).ok().map(|()| plan)
    }

    fn check_split(&mut self, plan: &SplitPlan) {
        self.record(Event::Split, plan.attempt);
        self.is_split = true;
        for id in LEAVES {
            self.steps(30);
            self.crash(id);
            self.start(id);
        }
        self.steps(200);
        let mut found = BTreeMap::new();
        for (ordinal, partition) in (0..).zip(&plan.partitions) {
            // A leaf may have lost its disk after the last step.
            for id in partition.copies.all().filter(|id| self.leaves[id].stored.split.is_some()) {
                let children = self.children(id, plan.attempt, ordinal);
                assert_fresh(&self.clients.acknowledged[ordinal as usize], &children.0, ordinal, id);
                assert_eq!(*found.entry(ordinal).or_insert_with(|| children.clone()), children, "the copies differ");
            }
        }
        assert_eq!(found.len(), PARTITIONS as usize);
        for (write, partitions) in &self.clients.distributed {
            let [one, other] = partitions.map(|partition| found[&partition].0.contains(write));
            assert_eq!(one, other, "the split tore write {write} to partitions {partitions:?}");
        }
    }

    /// The rows and the log positions of the children of a copy.
    fn children(&self, id: NodeId, attempt: u64, ordinal: u32) -> (Rows, Vec<Position>) {
        let (leaf, mut all, mut positions) = (&self.leaves[&id], Rows::new(), Vec::new());
        for (side, folder) in folders(attempt, ordinal).iter().enumerate() {
            let child = Database::open_on(leaf.disk.clone(), folder, leaf.options.clone(), Box::new(())).unwrap();
            for row in rows(&child.snapshot()) {
                let hash = value_hash(&DataType::Int64, &Datum::Int(row.into()));
                assert_eq!(partition_of(hash, 2 * PARTITIONS as usize) % 2, side, "row {row} is in the wrong child");
                all.insert(row);
            }
            positions.push(child.position());
        }
        (all, positions)
    }
}
