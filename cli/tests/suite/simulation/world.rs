//! The simulated cluster, its time and its network.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use stoa_catalog::placement::PlacementKind;
use stoa_catalog::{Catalog, Command, FeatureLevel, NodeId, Partition};
use stoa_columnstore::Clock;
use stoa_rpc::replication::NodeInfo;

use super::archive::Archive;
use super::clients::{Clients, Coordinator};
use super::events::{Event, Events};
use super::leader::Leader;
use super::leaf::Leaf;
use super::message::{Body, Message};
use super::replication::Sessions;
use super::storage::OpenCopies;

pub const DATABASE: &str = "d";
pub const PARTITIONS: u32 = 3;
pub const LEAVES: [NodeId; 5] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)];
pub const COORDINATORS: [NodeId; 3] = [NodeId(6), NodeId(7), NodeId(8)];
/// With this length of a step, heartbeats and lease renewals are about as frequent as in the product.
const STEP_MICROS: u64 = 10_000;
/// The wall clock at the start, in microseconds since 1970.
const EPOCH: u64 = 1_800_000_000_000_000;

/// Monotonic time.
#[derive(Default)]
pub struct Time(Arc<AtomicU64>);

impl Time {
    pub fn now(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::Relaxed))
    }

    /// The logical clock of a process that starts now.
    pub fn new_clock(&self) -> Clock {
        self.drifting_clock(0)
    }

    /// The same, but it gains some microseconds with each reading.
    pub fn drifting_clock(&self, gain: u64) -> Clock {
        let (micros, start, gained) = (self.0.clone(), self.0.load(Ordering::Relaxed), AtomicU64::new(0));
        Clock::with_source(move || micros.load(Ordering::Relaxed) - start + gained.fetch_add(gain, Ordering::Relaxed))
    }
}

pub struct World {
    pub random: SmallRng,
    pub time: Time,
    pub catalog: Catalog,
    pub leader: Leader,
    pub leaves: BTreeMap<NodeId, Leaf>,
    pub coordinators: BTreeMap<NodeId, Coordinator>,
    pub clients: Clients,
    pub messages: VecDeque<Message>,
    /// Since when messages from one node to another are lost.
    pub cuts: BTreeMap<(NodeId, NodeId), Duration>,
    /// The errors of wall clocks, in microseconds.
    pub clock_offsets: BTreeMap<NodeId, i64>,
    /// Changes of REFERENCE tables that were acknowledged.
    pub reference: u64,
    /// Whether random faults are injected. Messages are delayed and reordered in any case.
    pub faulty: bool,
    /// A split has committed, so `catalog` is outdated and no longer changes.
    pub is_split: bool,
    pub events: Events,
    pub archive: Option<Archive>,
    last_unique: u64,
}

fn new_catalog(placement: PlacementKind, redundancy: u8) -> Catalog {
    let address = |id: NodeId| format!("127.0.0.1:{}", 1000 + id.0);
    let mut catalog = Catalog::default();
    let leaves = LEAVES.map(|id| Command::AddLeaf { address: address(id), group: Some((id.0 as u8 - 1) % redundancy + 1) });
    let coordinators = COORDINATORS.map(|id| Command::AddCoordinator { address: address(id) });
    let level = Command::RaiseLevel { level: FeatureLevel::V1, cluster_id: 1, last_node: COORDINATORS[2].0 };
    let database =
        Command::CreateDatabase { name: DATABASE.into(), partitions: PARTITIONS, redundancy, placement, asynchronous: false };
    for command in leaves.iter().chain(&coordinators).chain([&level, &database]) {
        catalog.apply(command).unwrap();
    }
    catalog
}

impl World {
    /// A cluster with an availability group for each copy.
    pub fn new(seed: u64, redundancy: u8, archive: Option<Archive>) -> World {
        let catalog =
            new_catalog(if seed.is_multiple_of(2) { PlacementKind::LoadBalanced } else { PlacementKind::Paired }, redundancy);
        let (time, open) = (Time::default(), OpenCopies::default());
        let leaf = |id| Leaf::new(catalog.identity(id), catalog.leaves[&id].address.clone(), open.clone(), seed << 8 | id.0);
        let mut world = World {
            random: SmallRng::seed_from_u64(seed),
            leader: Leader::new(0),
            leaves: LEAVES.map(|id| (id, leaf(id))).into(),
            coordinators: COORDINATORS.map(|id| (id, Coordinator { clock: time.new_clock(), catalog: catalog.clone() })).into(),
            clients: Clients::default(),
            messages: VecDeque::new(),
            cuts: BTreeMap::new(),
            clock_offsets: BTreeMap::new(),
            reference: 0,
            faulty: false,
            is_split: false,
            events: Events::default(),
            last_unique: 0,
            archive,
            catalog,
            time,
        };
        world.leaves.values_mut().for_each(|leaf| leaf.spools = world.archive.is_some());
        LEAVES.into_iter().for_each(|id| world.start(id));
        for ordinal in 0..PARTITIONS {
            world.leaf(world.partition(ordinal).copies.master.unwrap()).made(ordinal);
        }
        world
    }

    pub fn chance(&mut self, of: f64) -> bool {
        self.random.random_bool(of)
    }

    pub fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from.choose(&mut self.random).unwrap().clone()
    }

    /// A number greater than all earlier ones.
    pub fn unique(&mut self) -> u64 {
        self.last_unique += 1;
        self.last_unique
    }

    pub fn leaf(&mut self, id: NodeId) -> &mut Leaf {
        self.leaves.get_mut(&id).unwrap()
    }

    pub fn partition(&self, ordinal: u32) -> &Partition {
        &self.catalog.databases[DATABASE].partitions[ordinal as usize]
    }

    pub fn wall_clock(&self, node: NodeId) -> u64 {
        (EPOCH + self.time.now().as_micros() as u64).saturating_add_signed(self.clock_offsets.get(&node).copied().unwrap_or(0))
    }

    pub fn step(&mut self) {
        self.time.0.fetch_add(STEP_MICROS, Ordering::Relaxed);
        // Requests are repeated without waiting for replies, so a fixed bandwidth would let the queue grow without bound.
        for _ in 0..self.random.random_range(0..5 + self.messages.len() / 16) {
            self.deliver();
        }
        self.step_archive();
        let leaf = self.pick(&LEAVES);
        match self.random.random_range(0..100) {
            0..22 => self.heartbeat(leaf),
            22 if self.faulty => self.call_peers(leaf, Sessions::Fail),
            22..28 => self.call_peers(leaf, Sessions::Reopen),
            28..48 => self.call_peers(leaf, Sessions::Continue),
            48..55 => self.supervise(leaf),
            55..65 => self.write(),
            65..67 => self.recover_transactions(leaf),
            67 => self.change_reference(),
            68..84 => self.read_through_coordinator(),
            84..97 => self.read_directly(leaf),
            _ if self.faulty => self.inject_fault(leaf),
            _ => {}
        }
    }

    pub fn is_linked(&self, one: NodeId, other: NodeId) -> bool {
        !self.cuts.contains_key(&(one, other)) && !self.cuts.contains_key(&(other, one))
    }

    /// The running leaf that listens at an address.
    pub fn listener(&self, address: &str) -> Option<NodeId> {
        self.leaves.iter().find(|(_, leaf)| leaf.process.up && leaf.address == address).map(|(id, _)| *id)
    }

    /// The machine at an address, if the handshake accepts it as `expected`.
    pub fn connect(&self, from: NodeId, address: &str, expected: NodeId) -> Option<NodeId> {
        let machine = self.listener(address)?;
        let found = NodeInfo::new(self.leaves[&machine].stored.identity, self.catalog.feature_level);
        self.catalog.node_info(from).check_leaf(Some(expected.0), &found).ok().map(|()| machine)
    }

    pub fn send(&mut self, from: NodeId, to: NodeId, body: Body) {
        self.messages.push_back(Message { from, to, body });
    }

    fn deliver(&mut self) {
        if self.messages.is_empty() {
            return;
        }
        let at = if self.chance(0.8) { 0 } else { self.random.random_range(0..self.messages.len()) };
        let Message { from, to, body } = self.messages.remove(at).unwrap();
        if self.cuts.contains_key(&(from, to)) {
            return self.events.count(Event::MessageCut);
        }
        if self.faulty && self.chance(0.03) || self.leaves.get(&to).is_some_and(|leaf| !leaf.process.up) {
            return;
        }
        let response = match body {
            Body::Orders(heartbeat, orders) => Some(Body::Report(heartbeat, self.take_orders(to, orders))),
            Body::Report(heartbeat, report) => return self.take_report(heartbeat, report),
            Body::Request(call, request) => self.answer(to, &call, &request).map(|reply| Body::Reply(call, reply)),
            Body::Reply(call, reply) => self.take_reply(to, &call, &reply).map(|request| Body::Request(call, request)),
        };
        if let Some(body) = response {
            self.send(to, from, body);
        }
        self.collect_commits(to);
    }
}
