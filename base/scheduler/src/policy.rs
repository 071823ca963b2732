//! Decides which workers run. It reads no clock and blocks no thread.
//!
//! Groups share the slots by stride scheduling. Each group is a multilevel feedback queue: a task sinks through the levels as it uses CPU time,
//! and each level has half the share of the one before, again by stride scheduling. The tasks of a level take turns. Shares belong to levels
//! and not to tasks, so no number of long tasks delays a short one much, and no number of short tasks starves a long one.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::thread::Worker;
use crate::{DEFAULT_WEIGHT, Group, Task};

pub(crate) const QUANTUM: Duration = Duration::from_millis(2);
/// A task leaves each level after this many rounds in total. A round is one quantum on every slot.
const LEVEL_ROUNDS: [u64; 4] = [1, 8, 64, 512];
const LEVELS: usize = LEVEL_ROUNDS.len() + 1;
/// Tasks in this many levels are too short to wait for the end of a quantum, or to take turns with each other.
const INTERACTIVE_LEVELS: usize = 2;
/// New tasks do not start while this many interactive workers per slot wait in their group. Interleaving more short tasks would finish
/// none of them sooner, and each needs threads, memory and cache space.
const BACKLOG_PER_SLOT: usize = 2;
/// An idle group or level saves up credit for at most this many rounds of its competitor.
const CREDIT_ROUNDS: u128 = 4;
/// How long a worker that reaches no checkpoint may delay a task that is interactive, of an earlier level, or neither.
const PATIENCE: [Duration; 3] = [Duration::from_millis(5), Duration::from_millis(20), Duration::from_secs(1)];
/// The stride of a group of weight one.
const GROUP_STRIDE: u128 = 1 << 32;

pub(crate) struct Policy {
    pub slots: usize,
    running: Vec<Entry>,
    /// In order of arrival.
    waiting: Vec<Entry>,
    /// The first is for tasks without a group.
    groups: Vec<Passes>,
    last_ticket: u64,
}

struct Entry {
    worker: Arc<Worker>,
    task: Task,
    group: usize,
    since: Instant,
}

/// The CPU time of a group and of its levels, multiplied by their strides.
#[derive(Default)]
struct Passes {
    owner: Weak<AtomicU32>,
    group: u128,
    levels: [u128; LEVELS],
}

/// A level of a group. The smallest runs first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    group_pass: u128,
    group: usize,
    level_pass: u128,
    level: usize,
}

impl Policy {
    pub fn new(slots: usize) -> Policy {
        Policy { slots, running: vec![], waiting: vec![], groups: vec![Passes::default()], last_ticket: 0 }
    }

    /// The numbers of running and waiting workers.
    pub fn load(&self) -> (usize, usize) {
        (self.running.len(), self.waiting.len())
    }

    pub fn enqueue(&mut self, worker: &Arc<Worker>, task: &Task, now: Instant) {
        if task.0.ticket.load(Relaxed) == 0 {
            self.move_to_back(task);
        }
        let group = self.group_of(task);
        self.waiting.push(Entry { worker: worker.clone(), task: task.clone(), group, since: now });
    }

    /// Frees a worker's slot.
    pub fn revoke(&mut self, worker: &Arc<Worker>) {
        worker.may_run.store(false, Relaxed);
        self.running.retain(|entry| !Arc::ptr_eq(&entry.worker, worker));
    }

    /// Frees a worker's slot or its place in the queue.
    pub fn remove(&mut self, worker: &Arc<Worker>) {
        self.revoke(worker);
        self.waiting.retain(|entry| !Arc::ptr_eq(&entry.worker, worker));
    }

    pub fn charge(&mut self, task: &Task, used: Duration) {
        let (nanos, round) = (used.as_nanos() as u64, self.round_nanos());
        if nanos == 0 {
            return;
        }
        let before = task.0.cpu_nanos.fetch_add(nanos, Relaxed);
        if (before + nanos) / round > before / round && self.level(before + nanos) >= INTERACTIVE_LEVELS {
            self.move_to_back(task);
        }
        // Returns the lowest pass that competitors may keep.
        let advance = |pass: &mut u128, stride: u128| {
            *pass += u128::from(nanos) * stride;
            pass.saturating_sub(u128::from(nanos).max(CREDIT_ROUNDS * u128::from(round)) * stride)
        };
        let (level, group) = (self.level(before), self.group_of(task));
        let passes = &mut self.groups[group];
        let floor = advance(&mut passes.levels[level], 1 << level);
        passes.levels.iter_mut().for_each(|pass| *pass = floor.max(*pass));
        let weight = task.0.group.as_ref().map_or(DEFAULT_WEIGHT, Group::weight);
        let floor = advance(&mut passes.group, GROUP_STRIDE / u128::from(weight));
        self.groups.iter_mut().for_each(|passes| passes.group = floor.max(passes.group));
    }

    /// Gives a waiting worker a slot if it is its turn. A worker that it preempts runs on until its next checkpoint.
    pub fn try_start(&mut self, worker: &Arc<Worker>, now: Instant) -> bool {
        let Some(index) = self.waiting.iter().rposition(|entry| Arc::ptr_eq(&entry.worker, worker)) else { return false };
        if self.running.len() + self.waiting.len() > self.slots {
            let own = self.order(index);
            let first: Vec<_> = self.candidates(now).filter(|other| *other <= own).collect();
            if !first.contains(&own) || self.blockers(own.0, now) + first.len() > self.slots {
                return false;
            }
            let staying = || self.running.iter().filter(|entry| entry.worker.may_run.load(Relaxed));
            if staying().count() >= self.slots
                && let Some(last) = staying().max_by_key(|entry| self.rank(entry, now - entry.since))
            {
                last.worker.may_run.store(false, Relaxed);
            }
        }
        self.waiting[index].task.0.started.store(true, Relaxed);
        self.running.push(Entry { since: now, ..self.waiting.remove(index) });
        worker.may_run.store(true, Relaxed);
        worker.progressed.store(true, Relaxed);
        true
    }

    /// The first worker for which [`Policy::try_start`] would succeed.
    pub fn next(&self, now: Instant) -> Option<&Arc<Worker>> {
        self.candidates(now).min().map(|(_, _, index)| &self.waiting[index].worker)
    }

    /// Ends the quanta that are over. Returns the workers that keep others waiting and passed no checkpoint since the last tick.
    pub fn tick(&self, now: Instant) -> Vec<Arc<Worker>> {
        for entry in self.running.iter().filter(|entry| now - entry.since >= QUANTUM) {
            entry.worker.may_run.store(false, Relaxed);
        }
        let is_silent = |entry: &&Entry| !entry.worker.progressed.swap(false, Relaxed) && !self.waiting.is_empty();
        self.running.iter().filter(is_silent).map(|entry| entry.worker.clone()).collect()
    }

    /// The sort keys of the waiting workers for which there is a slot.
    fn candidates(&self, now: Instant) -> impl Iterator<Item = (Rank, u64, usize)> {
        let mut has_slot = vec![[None; LEVELS]; self.groups.len()];
        let has_started = |entry: &Entry| entry.task.0.started.load(Relaxed);
        let mut backlog = vec![0; self.groups.len()];
        for entry in self.waiting.iter().filter(|entry| has_started(entry)) {
            backlog[entry.group] += usize::from(self.rank(entry, Duration::ZERO).level < INTERACTIVE_LEVELS);
        }
        let is_admitted = move |entry: &Entry| has_started(entry) || backlog[entry.group] < BACKLOG_PER_SLOT * self.slots;
        (0..self.waiting.len()).filter(move |index| is_admitted(&self.waiting[*index])).map(|index| self.order(index)).filter(
            move |(rank, ..)| *has_slot[rank.group][rank.level].get_or_insert_with(|| self.blockers(*rank, now) < self.slots),
        )
    }

    /// The number of running workers that one of this rank has to wait for.
    fn blockers(&self, own: Rank, now: Instant) -> usize {
        let blocks = |entry: &&Entry| {
            let held = now - entry.since;
            let other = self.rank(entry, held);
            match (own.level < other.level, own.level < INTERACTIVE_LEVELS) {
                (true, true) => own > other && held < PATIENCE[0],
                (true, false) => held < PATIENCE[1],
                (false, _) => held < PATIENCE[2],
            }
        };
        self.running.iter().filter(blocks).count()
    }

    fn order(&self, index: usize) -> (Rank, u64, usize) {
        let entry = &self.waiting[index];
        (self.rank(entry, Duration::ZERO), entry.task.0.ticket.load(Relaxed), index)
    }

    fn rank(&self, entry: &Entry, uncharged: Duration) -> Rank {
        let level = self.level(entry.task.0.cpu_nanos.load(Relaxed) + uncharged.as_nanos() as u64);
        let passes = &self.groups[entry.group];
        Rank { group_pass: passes.group, group: entry.group, level_pass: passes.levels[level], level }
    }

    fn level(&self, cpu_nanos: u64) -> usize {
        LEVEL_ROUNDS.iter().filter(|rounds| cpu_nanos >= **rounds * self.round_nanos()).count()
    }

    fn round_nanos(&self) -> u64 {
        QUANTUM.as_nanos() as u64 * self.slots as u64
    }

    fn move_to_back(&mut self, task: &Task) {
        self.last_ticket += 1;
        task.0.ticket.store(self.last_ticket, Relaxed);
    }

    /// The index of a task's group. A new group takes the index of a dropped one.
    fn group_of(&mut self, task: &Task) -> usize {
        let Some(Group(group)) = &task.0.group else { return 0 };
        if let Some(index) = self.groups.iter().position(|passes| passes.owner.as_ptr() == Arc::as_ptr(group)) {
            return index;
        }
        let lowest = self.groups.iter().map(|passes| passes.group).min().unwrap_or(0);
        let index = (1..self.groups.len()).find(|index| self.groups[*index].owner.strong_count() == 0).unwrap_or_else(|| {
            self.groups.push(Passes::default());
            self.groups.len() - 1
        });
        self.groups[index] = Passes { owner: Arc::downgrade(group), group: lowest, levels: [0; LEVELS] };
        index
    }
}

#[cfg(test)]
mod tests;
