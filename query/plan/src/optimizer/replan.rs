//! Plans a running query again when an input or the output of a join is far from its estimate.
//!
//! The count becomes a [correction](super::estimate::corrections), and the bound query is optimized and distributed with it. The new plan
//! starts from the beginning, so it replaces the running one only if it saves more than the work that is lost. If the output of a join is
//! projected to explode, a plan that is estimated to cost up to a quarter more replaces it too.

use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use super::estimate::Estimator;
use super::estimate::corrections::{Corrections, Sources};
use super::{Options, cancellation, join_order, run_passes, runtime_filters};
use crate::cost::COSTS;
use crate::distribute::Net;
use crate::distribute::joins::row_bytes;
use crate::{ExchangeKind, Node, NodeId, Plan, Query, Side, StatisticsSource};

/// The rows of a node in a running plan.
#[derive(Clone, Copy, Debug)]
pub struct Observed {
    /// The node.
    pub node: NodeId,
    /// Its rows in all.
    pub rows: f64,
    /// How they are known.
    pub basis: Basis,
}

/// How the rows of an [`Observed`] are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// It has finished, and all of them were counted.
    Counted,
    /// It has finished in one partition, which stands for the others.
    OnePartition,
    /// It is a join that has only begun. The rows are projected from the part of its input that it has seen.
    Projected,
}

impl Observed {
    /// Whether the rows are so far from an estimate that another plan may be better. Only a count can show that they are fewer.
    #[must_use]
    pub fn is_far_from(&self, estimate: f64) -> bool {
        let ratio = self.rows.max(1.0) / estimate.max(1.0);
        ratio >= COSTS.min_misestimate || self.basis == Basis::Counted && ratio * COSTS.min_misestimate <= 1.0
    }
}

/// What planning a query again needs.
pub struct Replanner<'a> {
    /// Makes the query as it was before its optimization.
    pub bound: &'a dyn Fn() -> Query,
    /// Of its tables.
    pub statistics: &'a dyn StatisticsSource,
    /// Where they are.
    pub net: Net,
    /// Of the session.
    pub options: Options,
    /// Makes an optimized query ready to run; `None` if it cannot replace the first plan.
    pub finish: &'a dyn Fn(Query) -> Option<Query>,
    /// Takes every new plan, for tests.
    pub is_forced: bool,
}

/// A plan, and what runs of its query have shown.
#[derive(Clone, Debug)]
pub struct Feedback {
    /// The distributed plan.
    pub plan: Arc<Query>,
    corrections: Option<Corrections>,
    /// The counts in this plan that have been considered.
    seen: Vec<(NodeId, f64)>,
}

impl Feedback {
    /// Of a plan that has not run.
    #[must_use]
    pub fn new(plan: Arc<Query>) -> Feedback {
        Feedback { plan, corrections: None, seen: vec![] }
    }

    /// Whether no count has been considered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.corrections.is_none()
    }

    /// Whether a count is far from what is expected of its node.
    #[must_use]
    pub fn is_surprised_by(&self, observed: &Observed) -> bool {
        let Some(plan) = find(&self.plan, observed.node) else { return false };
        let expected = self.seen.iter().rfind(|(node, _)| *node == observed.node).map_or(plan.rows, |(_, rows)| *rows);
        // Estimates leave out the runtime filters from above.
        observed.is_far_from(expected) && (observed.rows > expected || runtime_filters::awaited(plan).next().is_none())
    }

    /// Takes a count into account. Returns whether the plan was replaced.
    pub fn revise(&mut self, observed: &Observed, replanner: &Replanner<'_>) -> bool {
        self.seen.push((observed.node, observed.rows));
        let depth = self.plan.depth();
        let better = crate::stack::with_depth(depth, || cancellation::cancellable(|| Ok(self.better(observed, replanner))));
        better.ok().flatten().map(|plan| (self.plan, self.seen) = (Arc::new(plan), vec![])).is_some()
    }

    fn better(&mut self, observed: &Observed, replanner: &Replanner<'_>) -> Option<Query> {
        let Replanner { statistics, net, options, is_forced, .. } = *replanner;
        let corrections = self.corrections.get_or_insert_with(|| Corrections::of(&(replanner.bound)()));
        let is_known = corrections.can_learn_from(find(&self.plan, observed.node)?);
        (is_known || is_forced).then_some(())?;
        let (mut estimator, mut current) = (options.estimator(statistics, net), Query::clone(&self.plan));
        if options.runs("sampling") {
            estimator.use_samples(&current);
        }
        estimator.corrections = corrections.clone();
        estimator.annotate(&mut current);
        let counted = find(&current, observed.node)?;
        // An earlier correction may explain it.
        (observed.is_far_from(counted.rows) || is_forced).then_some(())?;
        if is_known {
            corrections.add(counted, observed.rows.max(1.0) / counted.rows.max(1.0));
        }
        estimator.corrections = corrections.clone();
        estimator.annotate(&mut current);
        let (old, nodes) = (total_cost(&current, &estimator), shape(&current, corrections));
        let lost = match find(&current, observed.node)? {
            Plan { node: Node::Join(join), .. } if observed.basis == Basis::Projected => cost(join.side(join.build), &estimator),
            finished => cost(finished, &estimator),
        };
        (old - lost >= COSTS.min_replanned_work * nodes.len() as f64 || is_forced).then_some(())?;
        let mut fresh = options.estimator(statistics, net);
        fresh.corrections = corrections.clone();
        let plan = (replanner.finish)(run_passes((replanner.bound)(), fresh, net, options, None).ok()?)?;
        let mut priced = plan.clone();
        estimator.annotate(&mut priced);
        let new = total_cost(&priced, &estimator);
        // The model cannot see what a semi join saves before an expansion, but that has hardly begun.
        let is_better = new + lost <= old * if observed.basis == Basis::Projected { 1.25 } else { 0.75 };
        (is_forced || is_better && shape(&plan, corrections) != nodes).then_some(plan)
    }
}

/// The node with a number, unless it is in a recursive term, where it runs many times.
#[must_use]
pub fn find(query: &Query, node: NodeId) -> Option<&Plan> {
    let mut open = query.plans();
    while let Some(plan) = open.pop() {
        match &plan.node {
            _ if plan.id == node => return Some(plan),
            Node::Recursive(recursive) => open.push(&recursive.seed.0),
            _ => open.extend(plan.inputs()),
        }
    }
    None
}

type Operator = (Discriminant<Node>, Sources, Option<Discriminant<ExchangeKind>>);

/// The operators of a query, with the build side of each join before its probe side.
fn shape(query: &Query, corrections: &Corrections) -> Vec<Operator> {
    let (mut open, mut operators) = (query.plans(), vec![]);
    while let Some(plan) = open.pop() {
        let exchange = if let Node::Exchange { kind, .. } = &plan.node { Some(discriminant(kind)) } else { None };
        operators.push((discriminant(&plan.node), corrections.sources(plan), exchange));
        let mut inputs = plan.inputs();
        inputs.rotate_left(usize::from(matches!(&plan.node, Node::Join(join) if join.build == Side::Left)));
        open.extend(inputs);
    }
    operators
}

fn total_cost(query: &Query, estimator: &Estimator<'_>) -> f64 {
    query.plans().into_iter().map(|plan| cost(plan, estimator)).sum()
}

/// The work of a distributed plan on all nodes, in hash table probes.
fn cost(plan: &Plan, estimator: &Estimator<'_>) -> f64 {
    let (inputs, others) = (plan.inputs(), estimator.leaves.saturating_sub(1) as f64);
    let own = match &plan.node {
        Node::Scan(scan) => COSTS.scan_row * estimator.table(&scan.table).map_or(plan.rows, |table| table.rows as f64),
        Node::Join(join) | Node::AsofJoin(join) => {
            join_order::work(join.side(join.build.other()).rows, join.side(join.build).rows, plan.rows)
        }
        Node::Exchange { kind, .. } => {
            let sent = COSTS.send_byte * row_bytes(plan.fields().iter().map(|field| field.ty));
            plan.rows * if *kind == ExchangeKind::Broadcast { others * (sent + COSTS.build_row) } else { others.min(1.0) * sent }
        }
        Node::Project { .. } | Node::Filter { .. } | Node::Limit { .. } | Node::Union { .. } => 0.0,
        _ => COSTS.group_row * inputs.iter().map(|input| input.rows).sum::<f64>(),
    };
    own + inputs.into_iter().map(|input| cost(input, estimator)).sum::<f64>()
}
