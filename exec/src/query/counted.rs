//! Counts the build side of a large join on the leaves before its probe side moves, so that the query can change its plan.
//!
//! A broadcast is too expensive to find out afterwards that it was large. Its rows first stay on their leaves, and are sent from there.

use std::sync::atomic::Ordering;

use stoa_plan::distribute::runs_per_partition;
use stoa_plan::internal::{Basis, Observed};
use stoa_plan::{Node, NodeId, Plan, Query};

use crate::Result;
use crate::context::adaptation::Adaptation;
use crate::query::executor::Executor;
use crate::query::remote::{Destination, Leaves};
use crate::query::sent::KnownRows;

/// The exchange that is the build side of a join, unless the statistics tell its size.
pub(super) fn uncertain_build(plan: &Plan) -> Option<NodeId> {
    let (Node::Join(join) | Node::AsofJoin(join)) = &plan.node else { return None };
    let build = join.side(join.build);
    let Node::Exchange { input, .. } = &build.node else { return None };
    (!matches!(&input.node, Node::Scan(scan) if scan.filters.is_empty())).then_some(build.id)
}

impl Leaves<'_> {
    /// Whether the rows of an exchange are sent by [`Leaves::send_counted`].
    pub(super) fn is_counted(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan) -> bool {
        exec.progress.adaptation().is_some_and(Adaptation::counts_exchanges)
            && self.uncertain_builds.contains(&exchange.id)
            && runs_per_partition(input)
    }

    /// Runs the fragment below an exchange, waits for it, and reports its rows.
    pub(super) fn send_counted(&self, exec: &Executor<'_>, (exchange, input): (&Plan, &Plan), to: Destination) -> Result<()> {
        let kept = matches!(to, Destination::Leaves(_)).then(|| self.next.fetch_add(1, Ordering::Relaxed));
        let output = self.run_elsewhere(exec, exchange, input, kept.map_or_else(|| to.clone(), Destination::Stay))?;
        self.run_deferred(exec)?;
        let rows = exec.recorder.rows(input.id).map(|rows| rows as f64);
        if let Some((adaptation, rows)) = exec.progress.adaptation().zip(rows) {
            adaptation.observe(&Observed { node: input.id, rows, basis: Basis::Counted }, input.rows)?;
        }
        let Some(kept) = kept else { return Ok(()) };
        let mut subplans = vec![];
        let root =
            Plan { rows: rows.unwrap_or(input.rows), ..Plan::new(KnownRows::whole(kept, output.clone()).scan(&mut subplans)) };
        self.defer_unshown(exec, Query { subplans, root, output }, to)
    }
}
