//! Cycles in a wait-for graph, and the rule that breaks them.
//!
//! A waiter has one edge. Everyone who finds a cycle chooses the same resolution, so exactly one of its members acts.

use stoa_error::Cause;

use crate::Error;

/// An edge of the wait-for graph, between transaction IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockWait {
    /// The transaction that waits.
    pub waiter: u64,
    /// The transaction that has the lock.
    pub holder: u64,
    /// The holder has only reserved the lock, for a statement that it will restart.
    pub reserved: bool,
}

/// A cycle of waits.
#[derive(Debug, PartialEq, Eq)]
pub struct Deadlock(Vec<LockWait>);

/// What one member of a cycle does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// It takes the reservations of this holder, and nothing fails.
    Preempt(u64),
    /// It rolls back.
    Abort,
}

impl Deadlock {
    /// The cycle through a transaction, if there is one.
    pub fn through(start: u64, edge_from: impl Fn(u64) -> Option<LockWait>) -> Option<Deadlock> {
        let (mut path, mut next) = (Vec::<LockWait>::new(), start);
        while path.iter().all(|edge| edge.waiter != next) {
            let edge = edge_from(next)?;
            next = edge.holder;
            path.push(edge);
        }
        (next == start).then_some(Deadlock(path))
    }

    /// The member that acts: the lowest ID that waits for a reservation, or else the highest ID.
    #[must_use]
    pub fn resolution(&self) -> (u64, Resolution) {
        match self.0.iter().filter(|edge| edge.reserved).min_by_key(|edge| edge.waiter) {
            Some(edge) => (edge.waiter, Resolution::Preempt(edge.holder)),
            None => (self.0.iter().fold(0, |victim, edge| edge.waiter.max(victim)), Resolution::Abort),
        }
    }
}

/// The error of the transaction that rolls back.
#[must_use]
pub fn deadlock_error() -> Error {
    Error::Known(Cause::Deadlock, "deadlock detected while waiting for a lock: run the transaction again".into())
}
