//! Injects one fault at a time. A disk is damaged or rolled back only while another leaf has a healthy copy.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use stoa_testing::{let_time_pass, wait_until};

use super::nodes::Nodes;
use super::{ARCHIVE_QUERY, COORDINATORS, NODES};
use crate::binary::files;
use crate::faults::{DiskSnapshot, Link, flip_bit, truncate};
use crate::history::workload;

/// Clock offsets in milliseconds, within the bound and beyond it.
const CLOCK_JUMPS: [i64; 6] = [200, -200, 10_000, -10_000, 3_600_000, -3_600_000];
/// The kinds of files that are damaged in turn, and whether their leaf keeps running.
const DAMAGE: [(&str, bool); 6] =
    [("archive", true), ("log", false), ("segment", false), ("manifest", false), ("log", true), ("manifest", true)];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    Leaf,
    Coordinator,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Kill(Target),
    Freeze(Target),
    /// Only clients reach the node.
    Isolate(Target),
    ClockJump(Target),
    /// The node cannot reach one leaf.
    CutLink(Target),
    /// A coordinator and a leaf reach only each other and the clients.
    Split,
    FullDisk,
    BitFlip,
    Truncation,
    Rollback,
    AddressSwap,
}

impl Fault {
    /// The faults that are possible here.
    pub fn all(nodes: &Nodes<'_>) -> Vec<Fault> {
        let mut all = vec![Fault::Split, Fault::BitFlip, Fault::Truncation, Fault::Rollback, Fault::AddressSwap];
        for target in [Target::Leaf, Target::Coordinator] {
            all.extend([Fault::Kill(target), Fault::Freeze(target), Fault::ClockJump(target), Fault::CutLink(target)]);
            all.push(Fault::Isolate(target));
        }
        all.extend(nodes.disks[COORDINATORS..].iter().all(Option::is_some).then_some(Fault::FullDisk));
        all
    }

    fn target(self) -> Target {
        match self {
            Fault::Kill(of) | Fault::Freeze(of) | Fault::Isolate(of) | Fault::ClockJump(of) | Fault::CutLink(of) => of,
            _ => Target::Leaf,
        }
    }
}

pub struct Nemesis<'a, 'n> {
    pub nodes: &'a mut Nodes<'n>,
    pub random: StdRng,
    /// The correct result of [`ARCHIVE_QUERY`].
    pub archive: String,
    /// The number of files damaged so far.
    pub damaged: usize,
}

impl Nemesis<'_, '_> {
    /// Injects a fault for at least `time`, and ends it. Panics if the fault has no effect.
    pub fn inject(&mut self, fault: Fault, time: Duration) {
        let node = self.random.random_range(if fault.target() == Target::Leaf { COORDINATORS..NODES } else { 0..COORDINATORS });
        eprintln!("{fault:?} of node {node} for {time:?}");
        let nodes = &mut *self.nodes;
        match fault {
            Fault::Kill(_) => {
                nodes.kill(node);
                let_time_pass("the duration of the fault", time);
                nodes.start_again(node);
            }
            Fault::Freeze(_) => {
                nodes.running[node].signal("STOP");
                let_time_pass("the duration of the fault", time);
                nodes.running[node].signal("CONT");
            }
            Fault::Isolate(_) => self.cut_until_felt(time, |_| (0..NODES).partition(|other| *other == node)),
            Fault::FullDisk => {
                let disk = nodes.disks[node].as_ref().unwrap();
                disk.fill();
                let_time_pass("the duration of the fault", time);
                disk.make_room();
            }
            Fault::ClockJump(_) => self.jump_clock(node, time),
            Fault::CutLink(_) => self.cut_until_felt(time, |nemesis| (vec![node], vec![nemesis.other_leaf(node)])),
            Fault::Split => self.cut_until_felt(time, |nemesis| {
                let side = [node, nemesis.random.random_range(0..COORDINATORS)];
                (0..NODES).partition(|node| side.contains(node))
            }),
            Fault::BitFlip | Fault::Truncation => self.damage(fault, node),
            Fault::Rollback => self.roll_back(node, time),
            Fault::AddressSwap => self.swap_addresses(node, time),
        }
        self.nodes.wait_for_coordinators();
    }

    fn other_leaf(&mut self, node: usize) -> usize {
        let others: Vec<usize> = (COORDINATORS..NODES).filter(|other| *other != node).collect();
        *others.choose(&mut self.random).unwrap()
    }

    fn jump_clock(&mut self, node: usize, time: Duration) {
        let (control, offset) = (self.nodes.control(node), *CLOCK_JUMPS.choose(&mut self.random).unwrap());
        let (before, began) = (control.shifted_readings(), Instant::now());
        eprintln!("  by {offset} ms");
        control.shift_clock(offset);
        wait_until("the node reads the wrong time", || control.shifted_readings() != before);
        let_time_pass("the duration of the fault", time.saturating_sub(began.elapsed()));
        control.shift_clock(0);
    }

    /// Cuts the links between two sets of nodes. If these links were idle, chooses again.
    fn cut_until_felt(&mut self, time: Duration, choose: impl Fn(&mut Self) -> (Vec<usize>, Vec<usize>)) {
        wait_until("a cut link loses traffic", || {
            let (left, right) = choose(self);
            let cut = *[Link::Silent, Link::Silent, Link::Reset].choose(&mut self.random).unwrap();
            eprintln!("  {cut:?} between {left:?} and {right:?}");
            let set = |link| left.iter().for_each(|a| right.iter().for_each(|b| self.nodes.set_link(*a, *b, link)));
            let undelivered = || left.iter().chain(&right).map(|node| self.nodes.control(*node).blocked_calls()).sum::<u64>();
            let before = undelivered();
            set(cut);
            let_time_pass("the duration of the fault", time);
            set(Link::Up);
            undelivered() > before
        });
    }

    /// Damages a file of a leaf, and waits for its repair.
    fn damage(&mut self, fault: Fault, node: usize) {
        self.nodes.wait_until_redundant();
        let database = self.nodes.data(node).join("databases/stoa");
        let (kind, running) = DAMAGE[self.damaged % DAMAGE.len()];
        self.damaged += 1;
        if running {
            self.nodes.running[node].freeze();
        } else {
            self.nodes.kill(node);
        }
        let candidates = victims(&database, kind);
        let position: f64 = self.random.random();
        let path = candidates.choose(&mut self.random).unwrap_or_else(|| panic!("node {node} has no {kind} file"));
        // A log ends with preallocated zeros, where damage would change nothing.
        let offset = (used_bytes(path) as f64 * position) as u64;
        eprintln!("  at byte {offset} of {}", path.display());
        if fault == Fault::BitFlip {
            flip_bit(path, |_| offset);
        } else {
            truncate(path, |_| offset);
        }
        if running {
            self.nodes.running[node].signal("CONT");
        } else {
            self.nodes.start_again(node);
        }
        assert_eq!(self.nodes.retry(ARCHIVE_QUERY), self.archive, "wrong result from a damaged file");
        self.nodes.wait_until_redundant();
        let tables = ["archive", "rows", "transfers", "accounts", "rates", "probes", "reference_probe"];
        let tables = [&tables[..], &workload::TABLES[..]].concat();
        self.nodes.wait_for(&format!("CHECK TABLE {}", tables.join(", ")), ",OK", tables.len());
    }

    /// Takes a snapshot of a leaf's disk, commits to all its copies, and restarts it from the snapshot.
    fn roll_back(&mut self, node: usize, time: Duration) {
        self.nodes.running[node].freeze();
        let snapshot = DiskSnapshot::take(&self.nodes.data(node));
        self.nodes.running[node].signal("CONT");
        let_time_pass("the age of the snapshot", time);
        self.nodes.wait_until_redundant();
        // Without coordinators there is no failover that could hide the rollback.
        let stopped: Vec<usize> = if self.random.random() { vec![node] } else { (0..NODES).collect() };
        eprintln!("  restarting {stopped:?}");
        stopped.iter().for_each(|node| self.nodes.kill(*node));
        let logs = || Vec::from_iter(files(&self.nodes.data(node), "log").iter().map(|log| fs::read(log).unwrap()));
        let newer = logs();
        snapshot.roll_back();
        assert!(logs() != newer, "the rollback lost nothing");
        stopped.iter().rev().for_each(|node| self.nodes.start_again(*node));
        self.nodes.wait_until_redundant();
    }

    /// One leaf misses some commits. Then it and another one restart at each other's address.
    fn swap_addresses(&mut self, node: usize, time: Duration) {
        let other = self.other_leaf(node);
        eprintln!("  with node {other}");
        self.nodes.kill(node);
        let_time_pass("the duration of the fault", time);
        self.nodes.kill(other);
        self.nodes.hosts.swap(node, other);
        self.nodes.start_again(node);
        self.nodes.start_again(other);
        self.nodes.wait_until_redundant();
    }
}

fn used_bytes(path: &Path) -> usize {
    fs::read(path).unwrap().iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

/// The files of a kind in the copies of a database.
fn victims(database: &Path, kind: &str) -> Vec<PathBuf> {
    let copies = fs::read_dir(database).unwrap().flatten().map(|copy| copy.path());
    let in_use = copies.filter(|copy| copy.extension().is_none() && copy.join("manifest").exists());
    let of_copy = |copy: PathBuf| match kind {
        "manifest" => vec![copy.join("manifest")],
        "archive" if copy.to_string_lossy().contains("/reference") => vec![],
        // The first table. No client reads it: bytes that change during a scan are outside the fault model.
        "archive" => files(&copy.join("tables/0"), "segment"),
        extension => files(&copy, extension),
    };
    let mut found: Vec<PathBuf> = in_use.flat_map(of_copy).filter(|path| used_bytes(path) > 0).collect();
    found.sort();
    found
}
