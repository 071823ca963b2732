//! Clients, and the invariants of their reads. Coordinators route by their own catalog, which can be outdated.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rand::RngExt;
use stoa_catalog::{Catalog, NodeId};
use stoa_columnstore::{Clock, Database};
use stoa_rpc::leaf::Freshness;

use super::events::Event;
use super::replication::Sessions;
use super::storage::{Operation, Rows, rows};
use super::world::{COORDINATORS, DATABASE, PARTITIONS, World};

/// A coordinator acknowledges a decided write after this time, even if a participant has not applied it.
const RESOLVE_WAIT: Duration = Duration::from_secs(1);

pub struct Coordinator {
    pub clock: Clock,
    pub catalog: Catalog,
}

#[derive(Default)]
pub struct Clients {
    /// The writes that were acknowledged or read, by partition.
    pub acknowledged: [Rows; PARTITIONS as usize],
    /// The two partitions of each distributed write.
    pub distributed: Vec<(u64, [u32; 2])>,
    /// The next phases of distributed writes, each with its partition.
    phases: VecDeque<(u32, Operation)>,
    /// When each write was prepared.
    prepared: BTreeMap<u64, Duration>,
    /// Decided writes, each with its participant and the time at which it is acknowledged.
    decided: BTreeMap<u64, (u32, Duration)>,
    read: Option<Read>,
}

/// A query that visits one leaf per step, so commits and faults happen in between.
struct Read {
    coordinator: NodeId,
    /// The writes acknowledged before it began.
    expected: [Rows; PARTITIONS as usize],
    /// The partitions to read on each leaf.
    plan: Vec<(NodeId, Vec<u32>)>,
    visited: usize,
    freshness: Freshness,
    timestamp: u64,
    found: BTreeMap<u32, Rows>,
}

pub fn assert_fresh(expected: &Rows, found: &Rows, partition: u32, node: NodeId) {
    let missing = || Vec::from_iter(expected.difference(found));
    assert!(expected.is_subset(found), "stale read: partition {partition} lacks {:?} through {node:?}", missing());
}

impl World {
    /// The machine that a coordinator reaches as the master of a partition.
    fn route(&self, coordinator: NodeId, partition: u32) -> Option<NodeId> {
        let catalog = &self.coordinators[&coordinator].catalog;
        let master = catalog.databases[DATABASE].partitions[partition as usize].copies.master?;
        self.connect(coordinator, &catalog.leaves[&master].address, master).filter(|leaf| self.is_linked(coordinator, *leaf))
    }

    /// Continues a distributed write or begins a new write.
    pub fn write(&mut self) {
        if self.chance(0.8)
            && let Some((partition, phase)) = self.clients.phases.pop_front()
        {
            if !self.submit(partition, phase) && self.chance(0.7) {
                self.clients.phases.push_back((partition, phase));
            }
            return;
        }
        let (partition, write) = (self.random.random_range(0..PARTITIONS), self.unique());
        let operation = match self.random.random_range(0..10) {
            0 => Operation::Flush,
            1..5 if partition > 0 => Operation::Prepare { write, decider: self.random.random_range(0..partition) },
            _ => Operation::Insert { write },
        };
        if self.submit(partition, operation)
            && let Operation::Prepare { decider, .. } = operation
        {
            self.clients.distributed.push((write, [partition, decider]));
        }
    }

    /// Starts an operation. The machine may lose power before the record is on its disk, and after a replica has it.
    fn submit(&mut self, partition: u32, operation: Operation) -> bool {
        let (coordinator, now) = (self.pick(&COORDINATORS), self.time.now());
        let Some(id) = self.route(coordinator, partition) else { return false };
        let power_loss = (self.faulty && self.chance(0.02)).then(|| self.leaves[&id].disk.clone());
        if let Some(archive) = &mut self.archive {
            let clock = &self.leaves[&id].clock;
            clock.exchange(archive.before(operation, clock.exchange(0)));
        }
        let copy = self.leaf(id).copies.get_mut(&partition);
        if !copy.is_some_and(|copy| copy.serves(now) && copy.start(operation, power_loss)) {
            return false;
        }
        if self.chance(0.5) {
            self.call_peers(id, Sessions::Continue);
        }
        if self.leaves[&id].has_stopped() {
            self.record(Event::PowerLoss, (id, operation));
            self.crash(id);
        }
        self.collect_commits(id);
        true
    }

    /// Acknowledges the commits that have finished on a leaf.
    pub fn collect_commits(&mut self, id: NodeId) {
        let (clients, events) = (&mut self.clients, &mut self.events);
        let leaf = self.leaves.get_mut(&id).unwrap();
        for (&partition, copy) in &mut leaf.copies {
            let Some((operation, commit)) = copy.finished() else { continue };
            self.archive.iter_mut().for_each(|archive| archive.after((operation, commit), partition, leaf.clock.exchange(0)));
            events.trace.push(format!("{:.2?} {operation:?} on partition {partition} of {id:?}: {commit:?}", self.time.now()));
            match operation {
                Operation::Insert { write } | Operation::Resolve { write, commit: Some(_) } => {
                    clients.acknowledged[partition as usize].insert(write);
                    if self.faulty {
                        events.count(Event::WriteDuringFaults);
                    }
                }
                Operation::Prepare { write, decider } => {
                    clients.prepared.insert(write, self.time.now());
                    let decide = Operation::Decide { write, participant: partition, prepared: commit.unwrap() };
                    clients.phases.push_back((decider, decide));
                }
                Operation::Decide { write, participant, .. } | Operation::AskOutcome { write, participant } => {
                    if commit.is_some() {
                        clients.decided.entry(write).or_insert((participant, self.time.now() + RESOLVE_WAIT));
                        clients.acknowledged[partition as usize].insert(write);
                        events.count(Event::DistributedWrite);
                    }
                    let (Operation::Decide { prepared, .. }, Some(commit)) = (operation, commit) else {
                        clients.phases.push_back((participant, Operation::Resolve { write, commit }));
                        continue;
                    };
                    // It can be acknowledged as soon as the participant's clock must have passed the commit.
                    let lag = Duration::from_micros((commit.saturating_sub(prepared) / 9 + 1) * 10);
                    let due = (clients.prepared[&write] + lag).min(self.time.now() + RESOLVE_WAIT);
                    clients.decided.insert(write, (participant, due));
                    clients.phases.push_back((participant, Operation::ResolveLazily { write, decider: partition, commit }));
                }
                Operation::ResolveLazily { write, decider, commit } => {
                    clients.acknowledged[partition as usize].insert(write);
                    clients.phases.push_back((partition, Operation::Confirm { write, decider, commit }));
                }
                Operation::Confirm { write, decider, .. } => clients.phases.push_back((decider, Operation::Forget { write })),
                Operation::Flush | Operation::Resolve { .. } | Operation::Forget { .. } | Operation::Cut { .. } => {}
            }
        }
    }

    /// Asks the deciders about the transactions that are in doubt on a leaf.
    pub fn recover_transactions(&mut self, id: NodeId) {
        for (&participant, copy) in self.leaves[&id].copies.iter().filter(|(_, copy)| copy.master().is_some()) {
            let ask = |(write, decider)| (decider, Operation::AskOutcome { write, participant });
            self.clients.phases.extend(copy.database.in_doubt().into_iter().map(ask));
        }
    }

    /// Reads from every copy on a leaf that believes it is the master, regardless of the network and the catalog.
    pub fn read_directly(&mut self, id: NodeId) {
        if self.serves_reference(id) {
            self.check_reference(id);
        }
        for partition in 0..PARTITIONS {
            if self.leaves[&id].copies.get(&partition).and_then(|copy| copy.master()).is_none() {
                continue;
            }
            if let Some(Ok(found)) = self.read_on_leaf(id, &[partition], Freshness::Latest, 1) {
                assert!(!self.is_split, "{id:?} serves partition {partition} after the split");
                assert_fresh(&self.clients.acknowledged[partition as usize], &found[0], partition, id);
                self.clients.acknowledged[partition as usize] = found.into_iter().next().unwrap();
            } else if self.partition(partition).copies.master != Some(id) {
                self.events.count(Event::DeposedMasterRefusal);
            }
        }
    }

    /// The rows of some partitions; `None` if the leaf does not serve them all.
    fn read_on_leaf(&self, id: NodeId, partitions: &[u32], freshness: Freshness, at: u64) -> Option<stoa_rpc::Result<Vec<Rows>>> {
        let leaf = &self.leaves[&id];
        let master =
            |partition| leaf.copies.get(partition).filter(|copy| copy.serves(self.time.now())).map(|copy| &*copy.database);
        let masters: Vec<&Database> = partitions.iter().map(master).collect::<Option<_>>()?;
        let newest = |through| {
            masters.iter().try_fold(0, |newest, master| Ok(master.settled_timestamp(&[], through, Duration::ZERO)?.max(newest)))
        };
        let admitted = leaf.clock.admit(freshness, at, newest);
        Some(admitted.and_then(|at| masters.iter().map(|master| Ok(rows(&master.snapshot_at(at, Duration::ZERO)?))).collect()))
    }

    fn begin_read(&mut self) -> Option<Read> {
        let (coordinator, skipped) = (self.pick(&COORDINATORS), self.random.random_range(0..2 * PARTITIONS));
        let mut plan: BTreeMap<NodeId, Vec<u32>> = BTreeMap::new();
        for partition in (0..PARTITIONS).filter(|partition| *partition != skipped) {
            plan.entry(self.route(coordinator, partition)?).or_default().push(partition);
        }
        Some(Read {
            coordinator,
            expected: self.clients.acknowledged.clone(),
            freshness: if plan.len() == 1 { Freshness::Latest } else { Freshness::Checked },
            plan: plan.into_iter().collect(),
            visited: 0,
            timestamp: self.coordinators[&coordinator].clock.tick(),
            found: BTreeMap::new(),
        })
    }

    pub fn read_through_coordinator(&mut self) {
        for (write, (participant, _)) in self.clients.decided.extract_if(.., |_, (_, due)| *due <= self.time.now()) {
            self.clients.acknowledged[participant as usize].insert(write);
        }
        let Some(mut read) = self.clients.read.take().or_else(|| self.begin_read()) else { return };
        let (leaf, partitions) = &read.plan[read.visited];
        match self.read_on_leaf(*leaf, partitions, read.freshness, read.timestamp) {
            Some(Ok(found)) => {
                read.found.extend(partitions.iter().copied().zip(found));
                read.visited += 1;
            }
            Some(Err(failure)) if failure.oldest() > 0 && read.plan.iter().all(|(leaf, _)| self.leaves[leaf].process.up) => {
                let clock = &self.coordinators[&read.coordinator].clock;
                let sent = clock.tick();
                let deciders = (0..PARTITIONS).filter_map(|partition| self.route(read.coordinator, partition));
                for leaf in read.plan.iter().map(|(leaf, _)| *leaf).chain(deciders) {
                    clock.observe(self.leaves[&leaf].clock.exchange(sent));
                }
                (read.freshness, read.timestamp, read.visited) = (Freshness::Pinned, clock.tick(), 0);
                self.events.count(Event::RestartedRead);
            }
            // It waits for a transaction in doubt, or for a master.
            _ if self.chance(0.7) => {}
            _ => return,
        }
        if read.visited < read.plan.len() {
            self.clients.read = Some(read);
        } else {
            self.check_read(&read);
        }
    }

    fn check_read(&mut self, read: &Read) {
        self.record(Event::Read, (read.coordinator, read.freshness, read.timestamp, &read.plan));
        for (partition, found) in &read.found {
            assert_fresh(&read.expected[*partition as usize], found, *partition, read.coordinator);
        }
        for (write, partitions) in &self.clients.distributed {
            if let [Some(one), Some(other)] = partitions.map(|partition| read.found.get(&partition)) {
                assert_eq!(one.contains(write), other.contains(write), "torn read of write {write} to partitions {partitions:?}");
            }
        }
    }
}
