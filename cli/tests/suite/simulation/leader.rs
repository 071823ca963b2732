//! The leading coordinator. It calls the same decisions as the product's supervisor; consensus is assumed.

use std::collections::BTreeMap;

use stoa_catalog::decisions::{Fencing, Watermarks, commands, in_sync, moves, orders, steps};
use stoa_catalog::identity::{Sighting, Verdict, identify};
use stoa_catalog::{Command, Job, LeafState, NodeId};
use stoa_rpc::replication::{FailingLink, Holdings, Orders, Report};

use super::events::Event;
use super::message::{Body, Heartbeat};
use super::world::{COORDINATORS, DATABASE, PARTITIONS, World};

/// What a leader knows besides the catalog. Its successor has at most the watermarks.
#[derive(Default)]
pub struct Leader {
    pub number: u64,
    processed: BTreeMap<NodeId, (u64, u64)>,
    pub reports: BTreeMap<NodeId, Report>,
    pub watermarks: Watermarks,
    pub fencing: Fencing,
}

impl Leader {
    pub fn new(number: u64) -> Leader {
        Leader { number, ..Leader::default() }
    }

    pub fn node(&self) -> NodeId {
        COORDINATORS[self.number as usize % COORDINATORS.len()]
    }
}

impl World {
    /// The address that the catalog has for a leaf.
    pub fn address(&self, leaf: NodeId) -> String {
        self.catalog.leaves[&leaf].address.clone()
    }

    pub fn change(&mut self, command: &Command) {
        let masters = |world: &World| Vec::from_iter((0..PARTITIONS).map(|ordinal| world.partition(ordinal).copies.master));
        let before = masters(self);
        if !self.is_split && self.catalog.apply(command).is_ok() {
            self.trace(command);
        }
        if masters(self) != before {
            self.record(Event::Promotion, masters(self));
        }
    }

    pub fn take_out(&mut self, leaf: NodeId) {
        if self.catalog.is_online(leaf) {
            self.change(&Command::TakeOut { address: self.address(leaf), state: LeafState::Offline });
        }
    }

    pub fn set_job(&mut self, job: Option<Job>) {
        self.change(&Command::SetJob { database: DATABASE.into(), job });
    }

    pub fn heartbeat(&mut self, leaf: NodeId) {
        let (from, address) = (self.leader.node(), self.address(leaf));
        let machine = self.connect(from, &address, leaf);
        if !machine.is_some_and(|to| self.is_linked(from, to)) {
            self.leader.fencing.missed(leaf);
        }
        let Some(to) = machine else { return self.recognize(&address) };
        let orders = Orders {
            version: self.catalog.version,
            processed: self.leader.processed.get(&leaf).copied().unwrap_or_default(),
            copies: orders(&self.catalog, leaf),
            splits: self.catalog.split_orders(),
            roster: Some(self.catalog.roster(leaf)),
            timestamp: self.coordinators[&from].clock.tick(),
            ..Orders::default()
        };
        self.send(from, to, Body::Orders(Heartbeat { leader: self.leader.number, leaf, sent: self.time.now() }, orders));
    }

    /// Finds out which leaf answers at an address in place of the expected one.
    fn recognize(&mut self, address: &str) {
        let reach = |address: &str| self.listener(address).filter(|id| self.is_linked(self.leader.node(), *id));
        let probe = |address: &str| reach(address).map(|id| self.leaves[&id].stored.identity);
        let Some((machine, identity)) = reach(address).zip(probe(address)) else { return };
        match identify(&self.catalog, &Sighting { address, identity, holdings: &Holdings::default(), confirmed: false }, &probe) {
            Verdict::Assign(id) => {
                assert_eq!(id, machine, "a leaf got the ID of another");
                self.leaf(machine).stored.identity = self.catalog.identity(id);
            }
            Verdict::Move(node) => {
                self.events.count(Event::MovedLeaf);
                self.change(&Command::MoveLeaf { node, address: address.to_owned() });
            }
            _ => {}
        }
    }

    pub fn take_orders(&mut self, leaf: NodeId, orders: Orders) -> Report {
        let (now, tenure) = (self.time.now(), self.unique());
        let report = self.leaf(leaf).heartbeat(orders, tenure, now);
        let links = self.leaves[&leaf].process.roster.leaves.iter().filter_map(|(other, address)| {
            let duration = now - *self.cuts.get(&(leaf, NodeId(*other)))?;
            Some(FailingLink { address: address.clone(), duration, failures: duration.as_millis() as u32 / 200 })
        });
        Report { time: self.wall_clock(leaf), links: links.collect(), ..report }
    }

    /// Takes out a leaf that seems to be gone, rightly or not, or one that is fenced. Ends a finished job.
    pub fn supervise(&mut self, leaf: NodeId) {
        let (leader, now) = (self.leader.node(), self.time.now());
        let answers = self.connect(leader, &self.address(leaf), leaf).is_some() && self.is_linked(leader, leaf);
        if !answers || self.faulty && self.chance(0.03) {
            self.take_out(leaf);
        }
        for node in COORDINATORS {
            if self.is_linked(leader, node) {
                let wall = self.wall_clock(node);
                self.leader.fencing.sample(node, wall, now, now);
                if let Some(follower) =
                    self.coordinators.get_mut(&node).filter(|node| node.catalog.version < self.catalog.version)
                {
                    follower.catalog = self.catalog.clone();
                }
            }
        }
        self.leader.fencing.update(&self.catalog, now);
        if let Some((fenced, why)) = self.leader.fencing.to_take_out(&self.catalog) {
            let skewed = self.leader.fencing.clock_fault(fenced).is_some();
            self.record(if skewed { Event::FencedForClock } else { Event::FencedForLink }, why);
            self.take_out(fenced);
        }
        let database = &self.catalog.databases[DATABASE];
        if database.job.is_some_and(|job| !steps(&self.catalog, database, job).is_ok_and(|steps| !steps.is_empty())) {
            self.set_job(None);
        }
    }

    /// Everything that follows from a report is in the catalog before the report counts as processed.
    pub fn take_report(&mut self, Heartbeat { leader, leaf, sent }: Heartbeat, mut report: Report) {
        let number = (report.incarnation, report.sequence);
        let seen = self.leader.reports.get(&leaf).map(|report| (report.incarnation, report.sequence));
        if leader != self.leader.number || seen >= Some(number) {
            return;
        }
        self.coordinators[&self.leader.node()].clock.observe(report.timestamp);
        self.leader.fencing.heard(leaf, &report, sent, self.time.now());
        self.leader.fencing.defer_failures(&self.catalog, leaf, &mut report);
        self.leader.reports.insert(leaf, report.clone());
        if !self.compare_reference(leaf) || !self.catalog.is_online(leaf) && self.rejoin(leaf) {
            return;
        }
        let report = self.leader.watermarks.screen(&self.catalog, &report);
        for command in commands(&self.catalog, leaf, &report) {
            self.change(&command);
        }
        self.move_copies(leaf);
        self.leader.processed.insert(leaf, number);
    }

    fn move_copies(&mut self, master: NodeId) {
        let database = &self.catalog.databases[DATABASE];
        let job = database.job.filter(|_| self.catalog.is_online(master));
        let Some(Ok(steps)) = job.map(|job| steps(&self.catalog, database, job)) else { return };
        let ready = |ordinal: u32, leaf: NodeId| in_sync(&self.catalog, &self.leader.reports, DATABASE, ordinal, leaf);
        let mut changes = moves(&self.catalog, DATABASE, &steps, &ready).changes;
        changes.retain(|change| self.partition(change.partition).copies.master == Some(master));
        if !changes.is_empty() {
            self.change(&Command::SetPartitions(changes));
        }
    }
}
