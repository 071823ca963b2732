//! The lock table of a data directory: exclusive row and table locks with FIFO queues. It is in memory only.
//!
//! - A table lock covers all rows that no other transaction has locked, so escalation never waits for a row.
//! - A lock is *used* once a statement relies on it. It is only *reserved* if it was granted after a wait, or if its statement was
//!   undone. A reservation blocks others like any lock, but can be preempted to break a deadlock.
//! - An owner is in at most one queue, so it has at most one edge in the wait-for graph. Only joining a queue can close a cycle, which
//!   is broken at once.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::task::{Poll, Waker};

use super::deadlock::{Deadlock, LockWait, Resolution, deadlock_error};
use super::write_history::Footprints;
use crate::Result;

/// What a lock protects in a table. Rows move, so they are identified by hashes. A collision only causes a needless wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Table,
    /// The ordinal of a unique key, and the hash of its value.
    Key(u32, u64),
    /// The hash of all columns, for rows that may have no key.
    Row(u64),
}

/// A table ID and a target.
pub(super) type LockId = (u64, Target);

#[derive(Default)]
pub(super) struct Owner {
    /// The ID of its transaction in the wait-for graph.
    pub id: u64,
    /// Woken when it leaves the queues, or loses its locks.
    pub waker: Option<Waker>,
    /// Its caller follows the wait-for graph itself, and breaks the cycles that it closes.
    pub finds_deadlocks: bool,
    is_victim: bool,
    /// The locks to wait for, last first.
    pub wanted: Vec<LockId>,
    /// The reads that it has validated, which must not change until it ends.
    pub reads: Footprints,
    /// The writes that it is about to commit, whose readers cannot validate.
    pub writes: Footprints,
    /// Its table locks also stop the inserts of transactions that take no locks.
    pub blocks_inserts: bool,
    /// In the order of first use.
    used: Vec<LockId>,
    used_by_table: HashMap<u64, usize>,
    reserved: BTreeSet<LockId>,
    queued_for: Option<LockId>,
}

impl Owner {
    fn wake(&self) {
        self.waker.iter().for_each(Waker::wake_by_ref);
    }

    pub fn used(&self) -> usize {
        self.used.len()
    }

    pub fn used_in(&self, table: u64) -> usize {
        self.used_by_table.get(&table).copied().unwrap_or(0)
    }

    /// Turns all locks but the first `kept` into reservations.
    pub fn undo(&mut self, kept: usize) {
        for lock in self.used.drain(kept.min(self.used.len())..) {
            self.used_by_table.entry(lock.0).and_modify(|count| *count -= 1);
            self.reserved.insert(lock);
        }
    }
}

/// Owners are identified by the number that their transaction has in this directory.
#[derive(Default)]
pub(super) struct LockTable {
    holders: BTreeMap<LockId, u64>,
    queues: BTreeMap<LockId, Vec<u64>>,
    owners: BTreeMap<u64, Owner>,
}

impl LockTable {
    pub fn owner(&mut self, owner: u64) -> &mut Owner {
        self.owners.entry(owner).or_default()
    }

    pub fn others(&self, owner: u64) -> impl Iterator<Item = &Owner> {
        self.owners.iter().filter(move |(number, _)| **number != owner).map(|(_, other)| other)
    }

    /// Whether another owner has any lock in a table.
    pub fn is_contended(&self, owner: u64, table: u64) -> bool {
        let has_reserved =
            |other: &Owner| other.reserved.range((table, Target::Table)..).next().is_some_and(|lock| lock.0 == table);
        self.others(owner).any(|other| other.used_in(table) > 0 || has_reserved(other))
    }

    /// The locks of other owners in a table.
    pub fn foreign(&self, owner: u64, table: u64) -> impl Iterator<Item = Target> {
        let all = self.holders.range((table, Target::Table)..=(table, Target::Row(u64::MAX)));
        all.filter(move |(_, holder)| **holder != owner).map(|(lock, _)| lock.1)
    }

    pub fn holder(&self, lock: LockId) -> Option<u64> {
        self.holders.get(&lock).copied()
    }

    /// The lock itself if it is held, or else the table lock if that is, with the holder.
    fn covering(&self, lock: LockId) -> Option<(LockId, u64)> {
        [lock, (lock.0, Target::Table)].into_iter().find_map(|lock| Some((lock, self.holder(lock)?)))
    }

    pub fn is_blocked(&self, owner: u64, lock: LockId) -> bool {
        self.covering(lock).is_some_and(|(_, holder)| holder != owner)
    }

    /// Owners with row locks in the table are exempt: the holder of the table lock may be waiting for their commit.
    pub fn blocks_inserts(&self, owner: u64, table: u64) -> bool {
        let is_exempt = self.owners.get(&owner).is_some_and(|owner| owner.used_in(table) > 0);
        let holder = self.holder((table, Target::Table)).filter(|holder| *holder != owner && !is_exempt);
        holder.and_then(|holder| self.owners.get(&holder)).is_some_and(|holder| holder.blocks_inserts)
    }

    /// Acquires and uses a lock, unless another owner has it. A table lock that is only reserved does not replace row locks.
    pub fn try_lock(&mut self, owner: u64, lock: LockId) -> bool {
        let is_first_use = match self.covering(lock) {
            Some((_, holder)) if holder != owner => return false,
            Some((held, _)) if held == lock => self.owner(owner).reserved.remove(&lock),
            Some((table, _)) if !self.owner(owner).reserved.contains(&table) => false,
            _ => self.holders.insert(lock, owner).is_none(),
        };
        if is_first_use {
            let owner = self.owner(owner);
            owner.used.push(lock);
            *owner.used_by_table.entry(lock.0).or_default() += 1;
        }
        true
    }

    /// Replaces the locks that an owner wants. It joins no queue before [`LockTable::advance`].
    pub fn want(&mut self, owner: u64, locks: &[LockId]) {
        self.dequeue(owner);
        let owner = self.owner(owner);
        (owner.wanted, owner.is_victim) = (locks.iter().rev().copied().collect(), false);
    }

    /// Ready once an owner has the locks that it wants, or is the victim of a deadlock.
    pub fn poll(&mut self, owner: u64) -> Poll<Result<()>> {
        if !self.advance(owner) {
            self.break_cycles(owner);
        }
        let owner = self.owner(owner);
        if std::mem::take(&mut owner.is_victim) {
            return Poll::Ready(Err(deadlock_error()));
        }
        if owner.queued_for.is_some() { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    /// Breaks the cycles that an owner has closed by joining a queue.
    fn break_cycles(&mut self, mut start: u64) {
        let owner = self.owner(start);
        if owner.finds_deadlocks || owner.used.is_empty() && owner.reserved.is_empty() {
            return;
        }
        while let Some(deadlock) = Deadlock::through(start, |owner| self.edge_from(owner)) {
            let (member, resolution) = deadlock.resolution();
            match resolution {
                Resolution::Preempt(holder) => {
                    let holder = self.owner(holder).id;
                    self.preempt(member, holder);
                }
                Resolution::Abort => {
                    self.want(member, &[]);
                    self.owner(member).is_victim = true;
                }
            }
            self.owner(member).wake();
            // All edges that have changed begin or end there.
            start = member;
        }
    }

    /// Has all waiters check whether their locks are lost.
    pub fn wake_all(&self) {
        self.owners.values().for_each(Owner::wake);
    }

    /// Reserves wanted locks in order, and joins the queue of the first that is taken. Returns whether all are granted.
    fn advance(&mut self, owner: u64) -> bool {
        if self.owner(owner).queued_for.is_some() {
            return false;
        }
        while let Some(lock) = self.owner(owner).wanted.last().copied() {
            match self.covering(lock) {
                Some((held, holder)) if holder != owner => {
                    self.queues.entry(held).or_default().push(owner);
                    self.owner(owner).queued_for = Some(held);
                    return false;
                }
                Some(_) => {}
                None => self.reserve(owner, lock),
            }
            self.owner(owner).wanted.pop();
        }
        true
    }

    fn reserve(&mut self, owner: u64, lock: LockId) {
        if let Some(previous) = self.holders.insert(lock, owner) {
            self.owner(previous).reserved.remove(&lock);
        }
        self.owner(owner).reserved.insert(lock);
    }

    fn dequeue(&mut self, owner: u64) {
        if let Some(queue) = self.owner(owner).queued_for.take().and_then(|lock| self.queues.get_mut(&lock)) {
            queue.retain(|waiter| *waiter != owner);
        }
    }

    /// Grants an owner the locks that it waits for, as long as only reservations of the transaction `from` are in the way.
    pub fn preempt(&mut self, owner: u64, from: u64) {
        // The row may have been locked since the owner queued for the table.
        self.dequeue(owner);
        while !self.advance(owner) && self.wait_of(owner).is_some_and(|wait| wait.reserved && wait.holder == from) {
            self.dequeue(owner);
            if let Some(lock) = self.owner(owner).wanted.pop() {
                self.reserve(owner, lock);
            }
        }
    }

    /// The edge of an owner, between owner numbers.
    fn edge_from(&self, waiter: u64) -> Option<LockWait> {
        let queue = self.owners.get(&waiter)?.queued_for?;
        let (holder, table) = (self.holder(queue)?, (queue.0, Target::Table));
        let reserved = &self.owners.get(&holder)?.reserved;
        // Statements under a table lock do not mark each row as used.
        let uses_table = self.holder(table) == Some(holder) && !reserved.contains(&table);
        Some(LockWait { waiter, holder, reserved: reserved.contains(&queue) && !uses_table })
    }

    /// The same between transaction IDs.
    fn wait_of(&self, owner: u64) -> Option<LockWait> {
        let edge = self.edge_from(owner)?;
        Some(LockWait { waiter: self.owners.get(&owner)?.id, holder: self.owners.get(&edge.holder)?.id, ..edge })
    }

    pub fn waits(&self) -> Vec<LockWait> {
        self.owners.keys().filter_map(|owner| self.wait_of(*owner)).collect()
    }

    /// Ends an owner's wait and releases its reservations.
    pub fn release_unused(&mut self, owner: u64) {
        self.want(owner, &[]);
        self.owner(owner).waker.take().into_iter().for_each(Waker::wake);
        let reserved = std::mem::take(&mut self.owner(owner).reserved);
        self.hand_over(reserved);
    }

    pub fn release(&mut self, owner: u64) {
        self.dequeue(owner);
        if let Some(owner) = self.owners.remove(&owner) {
            owner.wake();
            self.hand_over(owner.used.into_iter().chain(owner.reserved));
        }
    }

    /// Waiters get the locks before anyone else can ask for them.
    fn hand_over(&mut self, locks: impl IntoIterator<Item = LockId>) {
        let mut waiters = Vec::new();
        for lock in locks {
            self.holders.remove(&lock);
            waiters.extend(self.queues.remove(&lock).unwrap_or_default());
        }
        waiters.iter().for_each(|waiter| self.owner(*waiter).queued_for = None);
        waiters.retain(|waiter| {
            let is_granted = self.advance(*waiter);
            if is_granted {
                self.owner(*waiter).wake();
            }
            !is_granted
        });
        waiters.into_iter().for_each(|waiter| self.break_cycles(waiter));
    }
}
