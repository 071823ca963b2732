//! Decisions on slow leaves over simulated probes.

use stoa_replication::Report;

use super::*;
use crate::Command;
use crate::decisions::Fencing;
use crate::placement::PlacementKind;

/// Four leaves, named by their index; 0 and 1 are a pair, and so are 2 and 3. Latencies are in milliseconds.
#[derive(Default)]
struct World {
    catalog: Catalog,
    fencing: Fencing,
    now: Duration,
    round_trip: [u64; 4],
    sync: [u64; 4],
    links: [[u64; 4]; 4],
    /// Every fifth probe needs a retransmission.
    lossy: [bool; 4],
    probes: [u64; 4],
    next_probe: [Duration; 4],
    incarnation: u64,
}

impl World {
    fn new(redundancy: u8) -> World {
        let mut catalog = Catalog::default();
        for leaf in 0..4 {
            catalog.apply(&Command::AddLeaf { address: format!("leaf:{leaf}"), group: Some(1 + leaf % 2) }).unwrap();
        }
        let (name, placement) = ("d".into(), PlacementKind::Paired);
        catalog.apply(&Command::CreateDatabase { name, partitions: 4, redundancy, placement, asynchronous: false }).unwrap();
        for partition in &mut catalog.databases.get_mut("d").unwrap().partitions {
            partition.copies.replicas.append(&mut partition.copies.spares);
        }
        let mut world = World { catalog, ..World::default() };
        assert_eq!(world.run(2), "");
        world
    }

    fn id(&self, index: usize) -> NodeId {
        *self.catalog.leaves.keys().nth(index).unwrap()
    }

    fn take_out(&mut self, index: usize) {
        self.catalog.apply(&Command::TakeOut { address: format!("leaf:{index}"), state: LeafState::Offline }).unwrap();
    }

    fn probe(&mut self, index: usize) {
        let is_lost = self.lossy[index] && self.probes[index].is_multiple_of(5);
        let round_trip = Duration::from_millis(self.round_trip[index] + 220 * u64::from(is_lost));
        if self.now < self.next_probe[index] + round_trip {
            return;
        }
        let others = (0..4).filter(|other| *other != index);
        let links = others.map(|other| (format!("leaf:{other}"), Duration::from_millis(self.links[index][other]))).collect();
        let (leaf, report) = (self.id(index), LatencyReport { sync: Some(Duration::from_millis(self.sync[index])), links });
        self.next_probe[index] =
            self.now + self.fencing.latencies_mut().sample(&self.catalog, leaf, round_trip, &report, self.now);
        self.probes[index] += 1;
        self.fencing.heard(leaf, &Report { incarnation: self.incarnation, ..Report::default() }, self.now, self.now);
    }

    /// Returns the events: `-1` if leaf 1 is taken out, and `+1` if it returns.
    fn run(&mut self, seconds: usize) -> String {
        let mut events = Vec::new();
        for _ in 0..seconds * 40 {
            self.now += SHORT_PAUSE;
            self.fencing.update(&self.catalog, self.now);
            (0..4).for_each(|index| self.probe(index));
            for index in 0..4 {
                let (leaf, address) = (self.id(index), format!("leaf:{index}"));
                if self.fencing.to_take_out(&self.catalog).is_some_and(|(chosen, _)| chosen == leaf) {
                    self.take_out(index);
                    events.push(format!("-{index}"));
                } else if !self.catalog.is_online(leaf) && self.fencing.keeps_out(&self.catalog, leaf).is_none() {
                    self.catalog.apply(&Command::SetLeafState { address, state: LeafState::Online }).unwrap();
                    events.push(format!("+{index}"));
                }
            }
        }
        events.concat()
    }
}

#[test]
fn an_outlier_is_fenced_once_and_stays_out_longer_after_a_relapse() {
    let faults: [fn(&mut World, u64); 5] = [
        |world, on| world.round_trip[1] = 800 * on,
        |world, on| world.sync[1] = 600 * on,
        |world, on| world.lossy[1] = on > 0,
        |world, on| (world.links[0][1], world.links[1][0]) = (300 * on, 300 * on),
        |world, on| (0..4).for_each(|other| (world.links[other][1], world.links[1][other]) = (300 * on, 300 * on)),
    ];
    for (number, fault) in faults.iter().enumerate() {
        let mut world = World::new(2);
        for recovery in [6, 12, 24] {
            fault(&mut world, 1);
            assert_eq!([world.run(4), world.run(30)], ["", "-1"], "fault {number}");
            fault(&mut world, 0);
            assert_eq!([world.run(recovery - 2), world.run(4)], ["", "+1"], "fault {number}");
        }
    }
}

#[test]
fn common_small_and_brief_delays_fence_nobody() {
    let faults: [fn(&mut World); 6] = [
        |world| world.round_trip = [800, 500, 900, 1500],
        |world| world.sync = [600, 600, 600, 0],
        |world| world.lossy = [true; 4],
        |world| world.links = [[300; 4]; 4],
        |world| world.links[0] = [900; 4],
        |world| world.round_trip[0] = 90,
    ];
    for (number, fault) in faults.iter().enumerate() {
        let mut world = World::new(2);
        fault(&mut world);
        assert_eq!(world.run(60), "", "fault {number}");
    }
    let mut world = World::new(2);
    for (sync, seconds) in [(2000, 2), (0, 15)].repeat(8) {
        world.sync[2] = sync;
        assert_eq!(world.run(seconds), "");
    }
}

#[test]
fn the_last_copy_stays_online_even_if_its_heartbeats_are_late() {
    let mut world = World::new(1);
    world.sync[0] = 600;
    assert_eq!(world.run(30), "");
    assert!(world.fencing.fault(&world.catalog, world.id(0)).unwrap().starts_with("its disk is slow"));
    let late = Duration::from_secs(5);
    let excuses = |index, now| world.fencing.excuses_silence(&world.catalog, world.id(index), late, now);
    assert!(excuses(0, world.now) && !excuses(1, world.now) && !excuses(0, world.now + late));
}

#[test]
fn a_fenced_leaf_stays_out_near_the_threshold_and_across_leaders_until_it_is_needed() {
    let mut world = World::new(2);
    for (sync, events) in [(110, "-0"), (90, ""), (110, "")] {
        world.sync[0] = sync;
        assert_eq!(world.run(20), events);
    }
    (world.fencing, world.next_probe) = Default::default();
    assert_eq!(world.run(20), "");
    world.take_out(1);
    assert_eq!(world.fencing.keeps_out(&world.catalog, world.id(0)), None);
}

#[test]
fn a_process_that_keeps_timing_out_returns_later_each_time() {
    let mut world = World::new(2);
    for out in [0, 2, 5, 11, 11] {
        world.take_out(3);
        assert_eq!([world.run(out), world.run(2)], ["", "+3"]);
    }
    world.take_out(3);
    world.incarnation += 1;
    assert_eq!(world.run(1), "+3");
}

#[test]
fn a_postponed_probe_adds_neither_silence_nor_weight() {
    let mut world = World::new(2);
    let (leaf, rest) = (world.id(0), Duration::from_secs(10));
    assert!(world.fencing.latencies().is_calm(leaf) && !world.fencing.latencies().is_suspect(leaf));
    world.now += rest + PAUSE;
    world.fencing.latencies_mut().postponed(leaf, rest);
    assert!(world.fencing.latencies().heartbeat_delay(leaf, world.now).is_some());
    world.sync[0] = 600;
    world.probe(0);
    let latencies = world.fencing.latencies();
    assert!(latencies.is_suspect(leaf) && !latencies.is_calm(leaf));
    assert!(latencies.leaves[&leaf].slow_for <= PAUSE * 2);
}

#[test]
fn one_late_reply_makes_no_outlier_in_a_slow_cluster() {
    let mut world = World { round_trip: [150; 4], ..World::new(2) };
    assert_eq!(world.run(20), "");
    world.round_trip[1] = 20_000;
    (world.next_probe[1], world.now) = (Duration::ZERO, world.now + MAX_WEIGHT);
    world.probe(1);
    world.round_trip[1] = 200;
    assert_eq!(world.run(20), "");
}
