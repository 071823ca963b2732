//! The row counts of joins that the [adaptation](crate::context::adaptation) of a query is told.

use stoa_plan::Plan;
use stoa_plan::internal::{Basis, Observed};

use crate::Result;
use crate::operators::join::probe::Expected;
use crate::query::executor::{Executor, Scope};

/// The number of partitions among which the rows of a plan are divided in a scope.
fn shares(exec: &Executor<'_>, plan: &Plan, scope: &Scope) -> Result<usize> {
    if scope.partition.is_some() { Ok(exec.partitions(plan)?.0) } else { Ok(1) }
}

/// Reports a finished build side.
pub(super) fn report_build(exec: &Executor<'_>, side: &Plan, rows: usize, scope: &Scope) -> Result<()> {
    let Some(adaptation) = exec.progress.adaptation() else { return Ok(()) };
    let shares = shares(exec, side, scope)?;
    let basis = if shares > 1 { Basis::OnePartition } else { Basis::Counted };
    adaptation.observe(&Observed { node: side.id, rows: (rows * shares) as f64, basis }, side.rows)
}

/// What the output of a join is compared with while it runs.
pub(super) fn expected(exec: &Executor<'_>, (join, probe): (&Plan, &Plan), scope: &Scope) -> Result<Option<Expected>> {
    exec.progress
        .adaptation()
        .map(|_| Ok(Expected { rows: join.rows, probe_rows: probe.rows, shares: shares(exec, join, scope)? }))
        .transpose()
}
