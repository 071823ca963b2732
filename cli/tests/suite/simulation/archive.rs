//! The consistent cut of a continuous archive, with the product's spools, uploads, heads and replay.
//!
//! Each phase of a round visits one leaf per step, so commits, failovers and crashes happen in between. Logical clocks run at different
//! rates, jump ahead of each other by seconds, and restart at zero. The archive is then restored at the times around decisions, where a cut would tear them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use stoa_backup::Place;
use stoa_backup::internal::{
    Anchor, ClockSteps, Cut, Demand, Head, Layout, LogCut, Point, Round, SchemaHistory, SchemaItem, Source, Writer,
    begin_timeline, upload,
};
use stoa_catalog::{NodeId, Partition};
use stoa_columnstore::internal::ArchivedLog;
use stoa_columnstore::{Database, Options, encode_definition};
use stoa_rpc::Failure;
use tempfile::TempDir;

use super::clients::assert_fresh;
use super::events::Event;
use super::storage::{Image, Operation, ROOT, Rows, rows};
use super::world::{DATABASE, LEAVES, PARTITIONS, World};

type State = [Rows; PARTITIONS as usize];

/// Steps after which a round is given up.
const PATIENCE: u32 = 150;
/// Times after a commit timestamp, among which its decision and its resolution are logged.
const TICKS: [u64; 7] = [0, 2, 4, 8, 16, 32, 64];
/// Decisions per seed around which the archive is restored.
const DECISIONS: usize = 12;

pub struct Archive {
    random: SmallRng,
    folder: TempDir,
    timeline: String,
    /// With the number of its leader.
    writer: (u64, Writer),
    round: Option<OpenRound>,
    heads: Vec<Covered>,
    /// Whether resolutions get the clock of their deciders, as in the product.
    carries_clocks: bool,
    decider_clocks: BTreeMap<u64, u64>,
    /// For each write, a time before its first record and one after the record that commits it, with its partitions.
    begun: BTreeMap<u64, u64>,
    committed: Vec<(u64, u64, Vec<u32>)>,
    commit_timestamps: Vec<u64>,
}

/// The restorable times of a head.
struct Covered {
    number: u64,
    times: std::ops::RangeInclusive<u64>,
    /// What was acknowledged when its round began.
    expected: State,
}

struct OpenRound {
    leader: u64,
    partitions: Vec<Partition>,
    /// The online leaves, with their incarnations.
    leaves: Vec<(NodeId, u64)>,
    expected: State,
    /// Counts the visits of all three phases.
    visits: usize,
    steps: u32,
    time: u64,
    logs: BTreeMap<u32, LogCut>,
    /// Whether the cut of each partition has finished, once it has begun.
    cuts: BTreeMap<u32, bool>,
}

fn empty_database() -> Arc<Database> {
    Database::open_on(Image::default().to_disk(0), Path::new(ROOT), Options::default(), Box::new(())).unwrap()
}

fn log_of(name: String, database: &Arc<Database>) -> LogCut {
    let log = ArchivedLog(database.clone());
    LogCut { name, state: log.state(), end: database.position(), log, previous: None, origin: None }
}

impl Archive {
    pub fn new(seed: u64, carries_clocks: bool) -> Archive {
        let folder = tempfile::tempdir().unwrap();
        let timeline = begin_timeline(&Place::open(folder.path().to_str().unwrap(), true, &|| false).unwrap()).unwrap();
        let (random, writer) = (SmallRng::seed_from_u64(seed), (0, Writer::new(timeline.clone(), None)));
        let (round, heads, decider_clocks, begun, committed, commit_timestamps) = Default::default();
        Archive {
            random,
            folder,
            timeline,
            writer,
            round,
            heads,
            carries_clocks,
            decider_clocks,
            begun,
            committed,
            commit_timestamps,
        }
    }

    fn place(&self) -> Place<'static> {
        Place::open(self.folder.path().to_str().unwrap(), false, &|| false).unwrap()
    }

    /// The clock that a leaf gets with an operation. `now` is its own.
    pub fn before(&mut self, operation: Operation, now: u64) -> u64 {
        match operation {
            Operation::Insert { write } | Operation::Prepare { write, .. } => {
                self.begun.insert(write, now);
                0
            }
            Operation::Resolve { write, .. } | Operation::ResolveLazily { write, .. } | Operation::Confirm { write, .. } => {
                self.decider_clocks.get(&write).copied().filter(|_| self.carries_clocks).unwrap_or(0)
            }
            _ => 0,
        }
    }

    /// An operation has finished on a leaf whose clock shows `now`.
    pub fn after(&mut self, (operation, commit): (Operation, Option<u64>), partition: u32, now: u64) {
        match operation {
            Operation::Insert { write } => self.committed.push((now, write, vec![partition])),
            Operation::Decide { write, participant, .. } | Operation::AskOutcome { write, participant } => {
                self.decider_clocks.insert(write, now);
                self.committed.extend(commit.map(|_| (now, write, vec![partition, participant])));
                self.commit_timestamps.extend(commit);
            }
            Operation::Cut { time } => {
                self.round.iter_mut().filter(|round| round.time == time).for_each(|round| _ = round.cuts.insert(partition, true));
            }
            _ => {}
        }
    }

    fn restore(&self, head: u64, time: u64) -> State {
        let (place, point) = (self.place(), Point { timeline: self.timeline.clone(), head, time }.to_string());
        std::array::from_fn(|ordinal| {
            let database = empty_database();
            place.restore(&database, (&point, &ordinal.to_string())).map_err(|error| format!("{point}: {error}")).unwrap();
            rows(&database.snapshot())
        })
    }
}

/// A round whose logs are cut.
struct Uploads(Anchor, Vec<LogCut>);

impl Source for Uploads {
    fn cut(&self, round: &Round<'_>) -> Result<Option<Cut>, Failure> {
        let continued = |cut: &LogCut| LogCut {
            previous: round.previous.and_then(|head| head.streams.iter().find(|stream| stream.name == cut.name).cloned()),
            state: cut.state.clone(),
            end: cut.end,
            ..log_of(cut.name.clone(), &cut.log.0)
        };
        let streams = upload(round.place, &round.assignment, &Vec::from_iter(self.1.iter().map(continued)))?;
        let table = SchemaItem::Table(encode_definition(&self.1[0].log.0.tables()[0].def));
        let schema = SchemaHistory { current: [(String::new(), table)].into(), replaced: vec![] };
        let layout = Layout {
            storage: DATABASE.into(),
            partitions: PARTITIONS,
            is_split: false,
            has_reference: false,
            schema: String::new(),
        };
        Ok(Some(Cut { end: self.0, steps: ClockSteps::default(), streams, layout: Some(layout), schema: Some(schema) }))
    }

    fn archived(&self, _: &Head) {}

    fn is_single(&self) -> bool {
        false
    }
}

impl World {
    pub fn step_archive(&mut self) {
        let Some(mut archive) = self.archive.take_if(|_| !self.is_split) else { return };
        if archive.random.random_bool(0.01) {
            let clock = self.leaves[&LEAVES[archive.random.random_range(0..LEAVES.len())]].options.clock.as_ref().unwrap();
            clock.observe(clock.tick() + archive.random.random_range(0..3_000_000));
        }
        match archive.round.take() {
            None if archive.random.random_bool(0.02) => archive.round = self.begin_round(&archive),
            Some(round) if round.visits == 3 * round.leaves.len() && round.cuts.values().all(|is_cut| *is_cut) => {
                self.finish_round(&mut archive, round);
            }
            Some(mut round) => {
                round.steps += 1;
                let goes_on = round.steps < PATIENCE && (archive.random.random_bool(0.6) || self.visit(&mut round).is_some());
                archive.round = Some(round).filter(|round| goes_on && round.leader == self.leader.number);
            }
            None => {}
        }
        self.archive = Some(archive);
        LEAVES.into_iter().for_each(|id| self.collect_commits(id));
    }

    fn begin_round(&self, archive: &Archive) -> Option<OpenRound> {
        let partitions = self.catalog.databases[DATABASE].partitions.clone();
        let is_served = |partition: &Partition| partition.copies.master.is_some_and(|id| self.catalog.is_online(id));
        let leaves = LEAVES.into_iter().filter(|id| self.catalog.is_online(*id)).map(|id| (id, self.leaves[&id].incarnation));
        let (leader, leaves, expected) = (self.leader.number, leaves.collect(), self.clients.acknowledged.clone());
        self.coordinators[&self.leader.node()].clock.observe(archive.heads.last().map_or(0, |head| *head.times.end()));
        let (visits, steps, time, logs, cuts) = Default::default();
        (partitions.iter().all(is_served) && !expected.iter().any(Rows::is_empty)).then_some(OpenRound {
            leader,
            partitions,
            leaves,
            expected,
            visits,
            steps,
            time,
            logs,
            cuts,
        })
    }

    fn reaches(&self, (id, incarnation): (NodeId, u64)) -> bool {
        self.connect(self.leader.node(), &self.address(id), id) == Some(id)
            && self.is_linked(self.leader.node(), id)
            && self.leaves[&id].incarnation == incarnation
    }

    /// The next call of a round: it captures states, reads a clock, or cuts logs. `None` if it fails.
    fn visit(&mut self, round: &mut OpenRound) -> Option<()> {
        let (phase, (id, incarnation)) = (round.visits / round.leaves.len(), round.leaves[round.visits % round.leaves.len()]);
        self.reaches((id, incarnation)).then_some(())?;
        let (now, clock) = (self.time.now(), &self.coordinators[&self.leader.node()].clock);
        let leaf = self.leaves.get_mut(&id).unwrap();
        if phase == 1 {
            clock.observe(leaf.clock.exchange(clock.tick()));
            round.time = clock.tick();
        } else if phase == 2 {
            leaf.clock.exchange(round.time);
        }
        for ordinal in (0..PARTITIONS).filter(|ordinal| round.partitions[*ordinal as usize].copies.master == Some(id)) {
            let copy = leaf.copies.get_mut(&ordinal)?;
            if phase == 0 {
                round.logs.insert(ordinal, copy.serves(now).then(|| log_of(ordinal.to_string(), &copy.database))?);
            } else if phase == 2 && !round.cuts.contains_key(&ordinal) {
                let log = round.logs.get_mut(&ordinal).filter(|log| Arc::ptr_eq(&log.log.0, &copy.database))?;
                log.end = copy.database.position();
                if !(copy.serves(now) && copy.start(Operation::Cut { time: round.time }, None)) {
                    return Some(());
                }
                round.cuts.insert(ordinal, false);
            }
        }
        round.visits += usize::from(phase < 3);
        Some(())
    }

    fn finish_round(&mut self, archive: &mut Archive, round: OpenRound) {
        let terms = |partitions: &[Partition]| Vec::from_iter(partitions.iter().map(|one| (one.term, one.copies.master)));
        if terms(&round.partitions) != terms(&self.catalog.databases[DATABASE].partitions)
            || !round.leaves.iter().all(|leaf| self.reaches(*leaf))
        {
            return;
        }
        if archive.writer.0 != round.leader {
            archive.writer = (round.leader, Writer::new(archive.timeline.clone(), None));
        }
        let end = Anchor { time: round.time, utc: self.wall_clock(self.leader.node()) as i64 };
        let logs = round.logs.into_values().collect();
        let gaps = self.events.counts.get(&Event::ArchiveGap).copied().unwrap_or(0);
        // A short retention period makes bases frequent. Nothing is collected here.
        let keep = if archive.random.random_bool(0.2) { Duration::from_micros(2) } else { Duration::MAX };
        if let Err(failure) = archive.writer.1.round(&archive.place(), &Uploads(end, logs), keep, Demand::Head) {
            return self.trace(failure.kind);
        }
        let head = archive.writer.1.last().unwrap();
        let start = archive.heads.last().filter(|_| head.gaps == gaps).map_or(round.time, |last| *last.times.end());
        self.record(if head.gaps == gaps { Event::ArchiveHead } else { Event::ArchiveGap }, (head.number, round.time));
        archive.heads.push(Covered { number: head.number, times: start..=round.time, expected: round.expected });
    }

    /// Restores the archive at many times.
    pub fn check_archive(&mut self) {
        let Some(mut archive) = self.archive.take() else { return };
        let mut points = Vec::new();
        for _ in 0..DECISIONS.min(archive.heads.len()) {
            let head = &archive.heads[archive.random.random_range(0..archive.heads.len())];
            let found = archive.restore(head.number, *head.times.end());
            (0..).zip(&head.expected).for_each(|(at, expected)| assert_fresh(expected, &found[at as usize], at, NodeId(0)));
            points.extend([*head.times.end(), archive.random.random_range(head.times.clone())]);
            let decision = archive.commit_timestamps[archive.random.random_range(0..archive.commit_timestamps.len())];
            points.extend(TICKS.map(|ticks| decision + ticks));
        }
        for time in points {
            let Some(head) = archive.heads.iter().find(|head| head.times.contains(&time)) else { continue };
            let found = archive.restore(head.number, time);
            let has = |write: &u64, partition: &u32| found[*partition as usize].contains(write);
            for (write, [one, other]) in &self.clients.distributed {
                assert!(has(write, one) == has(write, other), "the archive tore write {write} at {time}");
            }
            for (_, write, partitions) in archive.committed.iter().filter(|(at, ..)| *at <= time) {
                assert!(partitions.iter().all(|at| has(write, at)), "the archive lacks write {write} at {time}");
            }
            let later = found.iter().flatten().find(|write| archive.begun[*write] > time);
            assert!(later.is_none(), "the archive has the later write {later:?} at {time}");
            self.events.count(Event::ArchiveRestore);
        }
    }
}
