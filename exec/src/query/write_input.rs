//! Runs the input of a write operator on the leaves. Its last fragment feeds the operator instead of the coordinator.

#[doc(hidden)]
pub mod internal;

use std::time::Instant;

use stoa_plan::{ExchangeKind, Node, Query};
use stoa_scheduler::Workers;

use crate::context::profile::{Profile, Progress};
use crate::query::executor::Executor;
use crate::query::flow::on;
use crate::query::pool::Pool;
use crate::query::remote::{Destination, Fragment, Fragments, Leaves};
use crate::query::{Storage, guarded, run_subplans};
use crate::{Error, QueryContext, Result};

/// Runs a [`stoa_plan::write::leaf_input`], and returns when all its rows are at the destination.
///
/// # Errors
/// As [`crate::stream_query`], and those of the write operator.
pub fn run_write_input(
    workers: &Workers,
    query: &Query,
    tables: (&dyn Fragments, &dyn Storage),
    ctx: &QueryContext,
    progress: &Progress,
    destination: Destination,
) -> Result<Profile> {
    with_last_fragment(workers, query, tables, ctx, progress, |exec, leaves, mut fragment| {
        fragment.query.output.clone_from(&query.output);
        feed(exec, leaves, &Fragment { destination, ..fragment })
    })
}

fn feed(exec: &Executor<'_>, leaves: &Leaves<'_>, fragment: &Fragment) -> Result<()> {
    leaves.stream(exec, fragment, &mut |rows| {
        while rows.any()?.is_some() {}
        Ok(())
    })
}

/// Runs a query up to its last fragment, which `deliver` gives a destination and runs.
fn with_last_fragment(
    workers: &Workers,
    query: &Query,
    (fragments, here): (&dyn Fragments, &dyn Storage),
    ctx: &QueryContext,
    progress: &Progress,
    deliver: impl FnOnce(&Executor<'_>, &Leaves<'_>, Fragment) -> Result<()>,
) -> Result<Profile> {
    let run = |reads: &_| {
        let started = Instant::now();
        let mut exec = Executor::new(here, ctx, progress.clone()).reading(reads);
        exec.leaves = Some(Leaves::new(fragments, query));
        let pool = (!query.subplans.is_empty()).then(|| Pool::Leased(workers, query.depth()));
        on(pool, || run_subplans(query, &mut exec))?;
        let (Some(leaves), Node::Exchange { input, kind: ExchangeKind::Gather }) = (&exec.leaves, &query.root.node) else {
            return Err(Error::Internal("the input of a write operator is not on the leaves".into()));
        };
        let fragment = leaves.fragment(&exec, &query.root, input, Destination::Caller)?;
        // A fragment that is its whole query may be started twice, which would stage its rows twice.
        deliver(&exec, leaves, Fragment { only: false, ..fragment })?;
        Ok(exec.recorder.finish(started.elapsed(), ctx.memory.peak()))
    };
    stoa_plan::stack::with_depth(query.depth(), || guarded(run))
}
