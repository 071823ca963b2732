//! Brings a transaction on a leaf up to date: begin, savepoints, lock mode and snapshot.
//!
//! A context describes a state, so calls may repeat it, overlap or be abandoned.

use std::sync::Arc;

use crate::leaf::{Freshness, LeafService, LeafTransaction, LockRequest, TransactionSetup};
use crate::{Failure, FailureKind, Result};

/// The state that a transaction must have on a leaf. The default applies only its marks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// Begins the transaction, unless it has begun.
    pub setup: Option<TransactionSetup>,
    /// As [`LockRequest::Writes`].
    pub locks_writes: bool,
    /// As [`LeafTransaction::record_reads`].
    pub records_reads: bool,
    /// Counts the snapshots of the transaction. A late call must not bring back an earlier one.
    pub epoch: u32,
    /// The read view, if it has one.
    pub view: Option<ReadPoint>,
    /// Its snapshot. `None`: the read view, or else the snapshot that the leaf has.
    pub current: Option<ReadPoint>,
}

/// A snapshot. Each one of a transaction has a later timestamp than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadPoint {
    /// The coordinator's timestamp.
    pub timestamp: u64,
    /// How the leaf treats later commits.
    pub freshness: Freshness,
}

/// A call of [`LeafTransaction`] that can wait for the next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the methods document them")]
pub enum Mark {
    Savepoint,
    Undo,
    SetSavepoint(u32),
    UndoTo(u32),
}

/// The marks that a leaf has not acknowledged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    /// The number of earlier ones.
    pub first: u64,
    pub list: Vec<Mark>,
}

impl Marks {
    pub fn acknowledge(&mut self, sent: &Marks) {
        let done = (sent.first + sent.list.len() as u64).saturating_sub(self.first);
        self.list.drain(..done as usize);
        self.first += done;
    }
}

/// A transaction, and the contexts that it has applied.
#[derive(Default)]
pub(super) struct Applied {
    pub transaction: Option<Arc<dyn LeafTransaction>>,
    marks: u64,
    locks_writes: bool,
    records_reads: bool,
    epoch: u32,
    timestamp: u64,
    /// Whether queries see the read view, once the leaf keeps it.
    is_rewound: Option<bool>,
}

pub(super) fn not_open() -> Failure {
    Failure::new(FailureKind::Retryable, "the transaction is no longer open on this leaf")
}

impl Applied {
    pub fn catch_up(&mut self, leaf: &dyn LeafService, context: &Context, marks: &Marks) -> Result<Arc<dyn LeafTransaction>> {
        let transaction = match (&self.transaction, &context.setup) {
            (Some(transaction), _) => transaction.clone(),
            (None, Some(setup)) => {
                self.timestamp = setup.timestamp;
                self.transaction.insert(leaf.begin_transaction(setup.clone())?).clone()
            }
            (None, None) => return Err(not_open()),
        };
        for mark in marks.list.iter().skip(self.marks.checked_sub(marks.first).ok_or_else(not_open)? as usize) {
            match *mark {
                Mark::Savepoint => transaction.savepoint(),
                Mark::Undo => transaction.undo(),
                Mark::SetSavepoint(number) => transaction.set_savepoint(number),
                Mark::UndoTo(number) => transaction.undo_to(number),
            }?;
            self.marks += 1;
        }
        if context.locks_writes && !self.locks_writes {
            transaction.lock(LockRequest::Writes)?;
            self.locks_writes = true;
        }
        if context.records_reads && !self.records_reads {
            transaction.record_reads()?;
            self.records_reads = true;
        }
        if context.view.or(context.current).is_some() {
            self.move_to_snapshot(&*transaction, context)?;
        }
        Ok(transaction)
    }

    fn move_to_snapshot(&mut self, transaction: &dyn LeafTransaction, context: &Context) -> Result<()> {
        if context.epoch < self.epoch {
            return Err(Failure::cancelled());
        }
        self.epoch = context.epoch;
        if let Some(view) = context.view {
            let must_rewind = match self.is_rewound {
                // A leaf only moves forward, so it learns of the read view before it moves past it.
                None => context.current.is_some() || self.timestamp != view.timestamp,
                Some(is_rewound) => context.current.is_none() && !is_rewound,
            };
            if must_rewind {
                transaction.rewind(view.timestamp, view.freshness)?;
                self.is_rewound = Some(true);
            }
        }
        if let Some(ReadPoint { timestamp, freshness }) = context.current.filter(|point| point.timestamp > self.timestamp) {
            transaction.lock(LockRequest::Refresh { timestamp, freshness })?;
            (self.timestamp, self.is_rewound) = (timestamp, self.is_rewound.map(|_| false));
        }
        Ok(())
    }
}
