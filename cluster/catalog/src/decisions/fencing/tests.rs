//! Fencing decisions over simulated heartbeats.

use stoa_replication::FailingLink;

use super::*;
use crate::placement::PlacementKind;
use crate::{Command, LeafState};

const BEAT: Duration = Duration::from_millis(200);
const HOUR: i64 = 3_600_000;

/// Four leaves, named by their index; 0 and 1 are a pair, and so are 2 and 3.
#[derive(Default)]
struct World {
    catalog: Catalog,
    fencing: Fencing,
    now: Duration,
    offset_millis: [i64; 4],
    latency: [Duration; 4],
    down: Option<usize>,
    /// From, to, and since when.
    cuts: Vec<(usize, usize, Duration)>,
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
        let mut world = World { catalog, now: Duration::from_secs(10), ..World::default() };
        assert_eq!(world.run(2), "");
        world
    }

    fn heartbeat(&mut self, index: usize, leaf: NodeId) {
        if self.down == Some(index) {
            return self.fencing.missed(leaf);
        }
        let sent = self.now - self.latency[index];
        let time = (10 * HOUR + sent.as_millis() as i64 + self.offset_millis[index]) as u64 * 1000;
        let cuts = self.cuts.iter().filter(|cut| cut.0 == index);
        let links = cuts.map(|cut| FailingLink { address: format!("leaf:{}", cut.1), duration: self.now - cut.2, failures: 3 });
        self.fencing.heard(leaf, &Report { time, links: links.collect(), ..Report::default() }, sent, self.now);
    }

    /// Returns the events: `-1` if leaf 1 is taken out, and `+1` if it returns.
    fn run(&mut self, seconds: usize) -> String {
        let leaves: Vec<NodeId> = self.catalog.leaves.keys().copied().collect();
        let mut events = Vec::new();
        for (index, leaf) in leaves.into_iter().enumerate().cycle().take(seconds * 20) {
            self.now += BEAT / 4;
            self.heartbeat(index, leaf);
            self.fencing.update(&self.catalog, self.now);
            let (catalog, address) = (&mut self.catalog, format!("leaf:{index}"));
            if self.fencing.to_take_out(catalog).is_some_and(|(chosen, _)| chosen == leaf) {
                catalog.apply(&Command::TakeOut { address, state: LeafState::Offline }).unwrap();
                events.push(format!("-{index}"));
            } else if !catalog.is_online(leaf)
                && self.down != Some(index)
                && self.fencing.is_informed(catalog)
                && self.fencing.keeps_out(catalog, leaf).is_none()
            {
                catalog.apply(&Command::SetLeafState { address, state: LeafState::Online }).unwrap();
                events.push(format!("+{index}"));
            }
        }
        events.concat()
    }
}

#[test]
fn a_skewed_leaf_is_fenced_until_its_clock_is_right() {
    for sign in [1, -1] {
        let mut world = World::new(2);
        for (offset, events) in [(490, ""), (510, "-1"), (490, ""), (HOUR, ""), (0, "+1")] {
            world.offset_millis[1] = sign * offset;
            assert_eq!(world.run(4), events, "{offset}");
        }
    }
}

#[test]
fn slow_replies_common_jumps_and_ties_fence_nobody() {
    let mut world = World::new(2);
    world.latency[2] = Duration::from_secs(3);
    for offsets in [[0; 4], [HOUR; 4], [-HOUR; 4], [0, 0, HOUR, HOUR], [0, HOUR, 2 * HOUR, 3 * HOUR]] {
        world.offset_millis = offsets;
        assert_eq!(world.run(10), "", "{offsets:?}");
    }
}

#[test]
fn the_last_copy_is_never_fenced() {
    let mut world = World::new(1);
    (world.offset_millis[0], world.cuts) = (HOUR, vec![(2, 3, world.now)]);
    assert_eq!((world.run(10).as_str(), world.fencing.broken_links()), ("", 1));

    let mut world = World::new(2);
    world.offset_millis[0] = HOUR;
    assert_eq!(world.run(3), "-0");
    world.down = Some(1);
    world.catalog.apply(&Command::TakeOut { address: "leaf:1".into(), state: LeafState::Offline }).unwrap();
    assert_eq!(world.run(10), "+0");
}

#[test]
fn an_isolated_leaf_stays_out_across_leaders_and_longer_after_a_relapse() {
    let mut world = World::new(2);
    world.cuts = (1..4).map(|from| (from, 0, world.now)).collect();
    assert_eq!(world.run(30), "-0");
    world.fencing = Fencing::default();
    assert_eq!(world.run(30), "");
    world.cuts.clear();
    assert_eq!(world.run(4), "+0");
    world.cuts = vec![(2, 0, world.now)];
    assert_eq!(world.run(4), "-0");
    world.cuts.clear();
    assert_eq!([world.run(4), world.run(4)], ["", "+0"]);
}

#[test]
fn a_leaf_that_is_down_is_not_a_broken_link() {
    let mut world = World::new(2);
    (world.down, world.cuts) = (Some(0), vec![(2, 0, world.now)]);
    assert_eq!(world.run(30), "");
    world.down = None;
    assert_eq!((world.run(1).as_str(), world.fencing.broken_links()), ("", 0));
}
