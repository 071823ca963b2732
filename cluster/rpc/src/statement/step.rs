//! The steps of a request, and their outputs.

use std::sync::Arc;

use crate::leaf::{IdSlice, LeafTransaction, LockReply, LockRequest, NumberedRows, Written};
use crate::{Failure, FailureKind, Result};

/// A call of [`LeafTransaction`] as data. The fields are the arguments of its method.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "the methods document them")]
pub enum Step {
    Lock(LockRequest),
    Insert { table: String, partitions: Vec<(u32, NumberedRows)>, keeps_keys: bool },
    Delete { table: String, ordinal: u32, addresses: Vec<u64> },
    DeleteSet { table: String, ordinal: u32, rows: Vec<u8> },
    DeleteRows { table: String, ordinal: u32, chunk: Vec<u8> },
    Duplicates { table: String, ordinal: u32, rows: NumberedRows },
    Read { table: String, ordinal: u32, addresses: Vec<u64> },
    Truncate { table: String, ordinal: u32 },
    DisplacedKeys { table: String, ordinal: u32, key: u32 },
    HideKeys { table: String, ordinal: u32, key: u32, chunk: Vec<u8> },
    Query { plan: PlanCall, locks: Option<ResultLocks> },
    Write(Box<WriteRequest>),
    Stage,
    Prepare { ordinals: Vec<u32>, decider: u32, elsewhere: Vec<u32> },
    Commit { ordinal: u32, prepared: u64 },
}

/// An execution of a plan that the leaf caches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanCall {
    /// No other plan has it.
    pub id: (u64, u64),
    /// Its message, which a connection sends once. It is empty in later calls.
    pub plan: Arc<[u8]>,
    /// The encoded values of its parameters. Below feature level 2, a plan has none.
    pub arguments: Vec<u8>,
    /// The partitions that it runs on.
    pub ordinals: Vec<u32>,
}

/// Locks the rows behind a result, whose last column has their addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultLocks {
    /// Their table.
    pub table: String,
    /// The result is cut to so many rows first.
    pub limit: u64,
}

/// An execution of a small write plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteRequest {
    /// The plan.
    pub plan: PlanCall,
    /// The number of partitions in the database.
    pub partitions: u32,
    /// The complete rows that an upsert proposes.
    pub rows: Option<NumberedRows>,
    /// The ids that were generated for them, by column ordinal.
    pub generated: Vec<(u32, IdSlice)>,
    /// Counts the updates that keep all values.
    pub counts_unchanged: bool,
    /// Returns the changed rows.
    pub returns_rows: bool,
    /// Any other result stops the request. A caller that learns of a commit after a lost reply therefore knows the counts.
    pub expected: Option<Written>,
}

/// The result of a [`WriteRequest`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WriteReply {
    /// The changed rows and partitions.
    pub counts: Written,
    /// Chunks of the changed rows.
    pub rows: Vec<Vec<u8>>,
    /// The same change for the other copies of a REFERENCE table.
    pub replay: Vec<Step>,
}

/// The result of a step.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// The step has none.
    Nothing,
    /// Of [`Step::Lock`].
    Locked(LockReply),
    /// Of [`Step::Duplicates`].
    Duplicates(Vec<(u32, u64)>),
    /// A chunk.
    Rows(Vec<u8>),
    /// Of [`Step::Write`].
    Written(WriteReply),
    /// A vote or a commit timestamp.
    Timestamp(u64),
    /// The plan has changed nothing, and must run in fragments. These also report the errors of its query.
    /// Of [`Step::Stage`]: the step must be repeated.
    Declined,
    /// The leaf has not cached the plan.
    UnknownPlan,
}

impl Output {
    /// The failure for an output that does not belong to its step.
    #[must_use]
    pub fn unexpected() -> Failure {
        Failure::new(FailureKind::Fatal, "the reply of a leaf does not match its request")
    }
}

impl Step {
    /// `vote` is that of an earlier [`Step::Prepare`] in the same request.
    pub(super) fn run(self, on: &dyn LeafTransaction, vote: u64) -> Result<Output> {
        let nothing = |()| Output::Nothing;
        match self {
            Step::Lock(request) => on.lock(request).map(Output::Locked),
            Step::Insert { table, partitions, keeps_keys } => on.insert_all(&table, partitions, keeps_keys).map(nothing),
            Step::Delete { table, ordinal, addresses } => on.delete(&table, ordinal, &addresses).map(nothing),
            Step::DeleteSet { table, ordinal, rows } => on.delete_set(&table, ordinal, rows).map(nothing),
            Step::DeleteRows { table, ordinal, chunk } => on.delete_rows(&table, ordinal, chunk).map(nothing),
            Step::Duplicates { table, ordinal, rows } => on.duplicates(&table, ordinal, rows).map(Output::Duplicates),
            Step::Read { table, ordinal, addresses } => on.read(&table, ordinal, &addresses).map(Output::Rows),
            Step::Truncate { table, ordinal } => on.truncate(&table, ordinal).map(nothing),
            Step::DisplacedKeys { table, ordinal, key } => {
                on.displaced_keys(&table, ordinal, key).map(|chunk| chunk.map_or(Output::Nothing, Output::Rows))
            }
            Step::HideKeys { table, ordinal, key, chunk } => on.hide_keys(&table, ordinal, key, chunk).map(nothing),
            Step::Query { plan, locks } => on.query_small(plan, locks),
            Step::Write(request) => on.write_small(*request),
            Step::Stage => on.stage().map(|is_staged| if is_staged { Output::Nothing } else { Output::Declined }),
            Step::Prepare { ordinals, decider, elsewhere } => {
                on.prepare_with(&ordinals, decider, &elsewhere).map(Output::Timestamp)
            }
            Step::Commit { ordinal, prepared } => on.commit(ordinal, true, prepared.max(vote)).map(Output::Timestamp),
        }
    }

    /// See [`WriteRequest::expected`].
    #[must_use]
    pub fn expected(&self) -> Option<&Written> {
        if let Step::Write(request) = self { request.expected.as_ref() } else { None }
    }

    pub(super) fn takes_locks(&self) -> bool {
        matches!(self, Step::Lock(_) | Step::Query { locks: Some(_), .. })
    }

    /// The size of the rows and addresses in a step that a request may have many of.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Step::Insert { partitions, .. } => partitions.iter().map(|(_, rows)| rows.chunk.len()).sum(),
            Step::Delete { addresses, .. } | Step::Read { addresses, .. } | Step::Lock(LockRequest::Rows { addresses, .. }) => {
                8 * addresses.len()
            }
            Step::DeleteSet { rows: bytes, .. } | Step::DeleteRows { chunk: bytes, .. } | Step::HideKeys { chunk: bytes, .. } => {
                bytes.len()
            }
            Step::Duplicates { rows, .. } => rows.chunk.len(),
            _ => 0,
        }
    }
}
