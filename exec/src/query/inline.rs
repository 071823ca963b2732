//! The budget of an attempt to run a query on the calling thread, where waking a worker would take longer than the work.
//!
//! The operators are the ordinary ones. Sources and joins, from which all rows come, fail the attempt when they exceed the budget.

use std::sync::atomic::{AtomicUsize, Ordering};

use stoa_functions::budget::Budget;
use stoa_plan::Join;

use crate::context::held::rows;
use crate::operators::scan::Effort;
use crate::pipeline::Pipeline;
use crate::pipeline::run::SMALL_SOURCE;
use crate::query::exchange::probe_side;
use crate::query::executor::Executor;
use crate::query::join::Built;
use crate::{Error, Result, Settings};

/// Bytes that the operators may hold.
pub(super) const MEMORY: usize = 16 << 20;
/// An attempt may have no way to be cancelled, so its expressions have a fixed number of steps.
pub(super) const EXPRESSION_BUDGET: Budget = Budget::Fixed(MEMORY);
/// The rows of all sources, on a thread that must not wait. Other threads take a vector of rows.
const NO_WAIT_ROWS: usize = 1024;
/// About the most bytes that all scans decode.
const DECODED_BYTES: usize = 1 << 20;
/// The rows that all scans filter. One scan filters at most [`SMALL_SOURCE`].
const FILTERED_ROWS: usize = 4 * SMALL_SOURCE;
/// A join may look at this many vectors of pairs.
const PAIR_VECTORS: usize = 16;

/// Who makes an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// A thread that serves other connections too. It uses only pages that are already loaded.
    NoWait,
    /// A thread that may wait for the disk.
    Lookup,
    /// The same at the start of a whole execution, whose files are checked for changes like those of any scan.
    Start,
}

impl Mode {
    pub fn may_wait(self) -> bool {
        self != Mode::NoWait
    }
}

/// What is left of one resource.
pub(super) struct Allowance(AtomicUsize);

impl Allowance {
    pub fn left(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub fn spend(&self, amount: usize) -> Result<()> {
        self.0.store(self.left().checked_sub(amount).ok_or_else(declined)?, Ordering::Relaxed);
        Ok(())
    }
}

/// What an attempt may still do. Only the calling thread spends it.
pub(crate) struct InlineBudget {
    pub mode: Mode,
    /// Rows that sources yield.
    pub(super) rows: Allowance,
    /// Bytes that scans decode.
    pub(super) bytes: Allowance,
    /// Rows that scans filter.
    pub(super) filtered: Allowance,
}

impl InlineBudget {
    pub fn new(mode: Mode, settings: &Settings) -> InlineBudget {
        let rows = settings.vector_size.min(if mode.may_wait() { SMALL_SOURCE } else { NO_WAIT_ROWS });
        let [rows, bytes, filtered] = [rows, DECODED_BYTES, FILTERED_ROWS].map(|amount| Allowance(amount.into()));
        InlineBudget { mode, rows, bytes, filtered }
    }

    /// What the next scan may do to find its rows.
    pub(super) fn effort(&self) -> Effort {
        Effort { rows: self.filtered.left().min(SMALL_SOURCE) }
    }
}

/// Ends an attempt. No caller sees it.
pub(super) fn declined() -> Error {
    Error::Unsupported(String::new())
}

impl Executor<'_> {
    /// Charges the rows of a source, if this is an attempt.
    pub(super) fn spend_rows(&self, rows: usize) -> Result<()> {
        self.inline.as_ref().map_or(Ok(()), |budget| budget.rows.spend(rows))
    }

    /// The probe side of a join. An attempt runs it first, which bounds the pairs before any is looked at.
    pub(super) fn bounded_probe(&self, join: &Join, built: &Built, probe: Pipeline) -> Result<Pipeline> {
        if self.inline.is_none() {
            return Ok(probe);
        }
        let Built::Table(table) = built else { return Err(declined()) };
        let (ordered, vector) = (probe.ordered, self.ctx.settings.vector_size);
        let probing = self.collect_pipeline(probe, probe_side(join), "a join")?;
        let matches = if !join.on.is_empty() && table.index.is_unique() { 1 } else { table.rows };
        let count = rows(&probing.batches);
        if count > vector || count.saturating_mul(matches) > vector.saturating_mul(PAIR_VECTORS) {
            return Err(declined());
        }
        Ok(self.rows(probing, ordered))
    }
}
