//! Build sides that turn out to be much larger than the other side: an inner or outer join builds that one then, and probes with these
//! rows.

use parking_lot::Mutex;
use stoa_plan::{Expr, Join, JoinKind, Node, Plan};

use crate::context::held::{Held, Rows};
use crate::operators::join::build::TablePlan;
use crate::pipeline::Pipeline;
use crate::query::exchange::probe_side;
use crate::query::executor::Executor;
use crate::{Batch, Layout, Reservation};

/// Rows of a build side below which it is not worth it.
const MANY: usize = if cfg!(test) { 100 } else { 100_000 };
/// How many times the rows of the other side they must be.
const TIMES: usize = 3;

/// The rows of a build side that probe.
pub(crate) struct SwappedBuild {
    /// Columns, then the computed keys.
    layout: Layout,
    keys: Vec<Expr>,
    rows: Mutex<(Vec<Batch>, Vec<Reservation>)>,
}

impl SwappedBuild {
    pub fn new(plan: TablePlan, batches: Vec<Batch>, reservations: Vec<Reservation>) -> SwappedBuild {
        let keys = plan.keys.iter().map(|(at, ty)| Expr::Column(plan.columns.columns[*at].field.id, *ty)).collect();
        SwappedBuild { layout: plan.columns, keys, rows: Mutex::new((batches, reservations)) }
    }

    /// The pipeline over its rows.
    pub fn pipeline(&self, exec: &Executor<'_>) -> Pipeline {
        let mut rows = self.rows.lock();
        let batches = rows.0.iter().cloned().map(Held::from).collect();
        exec.rows(Rows { layout: self.layout.clone(), batches, reservations: std::mem::take(&mut rows.1) }, false)
    }

    /// The keys, which are among its columns.
    pub fn keys(&self) -> Vec<Expr> {
        self.keys.clone()
    }
}

/// Whether the probe side of a join cannot have but a fraction of so many build rows.
pub(crate) fn is_better(exec: &Executor<'_>, join: &Join, rows: usize) -> bool {
    matches!(join.kind, JoinKind::Inner | JoinKind::Left | JoinKind::Right)
        && !join.on.is_empty()
        && rows >= MANY
        && most_rows(exec, probe_side(join)).is_some_and(|most| most.saturating_mul(TIMES) < rows)
}

/// The most rows that a plan can have, if that is known before it runs. A coordinator has no tables to look at.
pub(crate) fn most_rows(exec: &Executor<'_>, plan: &Plan) -> Option<usize> {
    match &plan.node {
        Node::Scan(scan) => usize::try_from(exec.storage.table(&scan.table).ok()?.rows()).ok(),
        Node::Values(values) => Some(values.rows.len()),
        Node::SubplanScan(scan) => exec.shared.get(&scan.subplan).map(|rows| rows.batches.iter().map(Held::rows).sum()),
        Node::Filter { input, .. } | Node::Project { input, .. } | Node::Exchange { input, .. } => most_rows(exec, input),
        Node::Aggregate(aggregate) if aggregate.grouping_sets.is_empty() => most_rows(exec, &aggregate.input),
        Node::Join(join) if matches!(join.kind, JoinKind::LeftSemi | JoinKind::LeftAnti) => most_rows(exec, &join.left),
        Node::Join(join) if matches!(join.kind, JoinKind::RightSemi | JoinKind::RightAnti) => most_rows(exec, &join.right),
        _ => None,
    }
}
