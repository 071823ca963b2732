//! Write plans that leaves run in one call, as a store receives them.

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_exec::CancelToken;
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::write::internal::Reports;
use stoa_exec::write::{IdRange, WriteCounts};
use stoa_plan::internal::EncodedPlan;

/// An UPDATE, DELETE or upsert that moves no row to another partition.
pub struct SmallPlan {
    /// A [`stoa_plan::internal::SmallWrite`].
    pub encoded: EncodedPlan,
    /// Those of its last autocommit statement that changed rows. They affect only the number of calls.
    pub last_counts: Mutex<WriteCounts>,
}

/// One execution of a [`SmallPlan`].
pub struct SmallRun<'a> {
    /// The plan.
    pub plan: &'a SmallPlan,
    /// Its table.
    pub table: &'a str,
    /// Decides which leaves run it.
    pub source: SmallSource<'a>,
    /// The values of its parameters.
    pub values: &'a ParameterValues,
    /// The ids that the statement has generated, by column ordinal.
    pub generated: Vec<(usize, IdRange)>,
    /// What the session wants to know.
    pub reports: Reports,
    /// Present if nothing can fail the statement afterwards, so that an autocommit transaction may commit at once.
    pub commits: Option<&'a CancelToken>,
}

/// Where the rows of a [`SmallRun`] come from.
#[derive(Clone, Copy)]
pub enum SmallSource<'a> {
    /// The source of the plan.
    Query(&'a PreparedQuery<'a>),
    /// The input of an upsert.
    Proposed {
        /// With their ids, defaults and generated columns.
        rows: &'a RecordBatch,
        /// It skips no row.
        writes_all: bool,
    },
}

/// The result of a [`SmallRun`].
#[derive(Default)]
pub struct SmallOutcome {
    /// Over all leaves.
    pub counts: WriteCounts,
    /// The changed rows, if they were to be reported.
    pub rows: Vec<RecordBatch>,
}
