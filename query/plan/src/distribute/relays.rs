//! Which exchanges go through one leaf, at a linear instead of a quadratic number of messages, and which need none.

use super::joins::row_bytes;
use super::{HashKey, Net, Placing, partitioning, spans_partitions};
use crate::cost::{COSTS, FORCED};
use crate::{ExchangeKind, Expr, Node, Phase, Plan, Query};

/// The bytes up to which each leaf sends the output of a fragment through a relay; `None`: it is too large to try.
/// A leaf with more rows sends them directly, so a wrong estimate costs one round trip.
#[must_use]
pub fn relay_limit(fragment: &Query, is_broadcast: bool, net: Net) -> Option<u32> {
    let (costs, leaves) = (if net.always_shuffle { &FORCED } else { &COSTS }, net.leaves as f64);
    let limit = if is_broadcast { costs.max_relayed_broadcast / leaves } else { costs.max_relayed_output };
    let estimate = || rows_per_leaf(&fragment.root, leaves) * row_bytes(fragment.output.iter().map(|field| field.ty));
    let may_fit = || has_unknown_filters(&fragment.root) || estimate() <= costs.max_relay_overestimate * limit;
    (net.leaves >= costs.min_relay_leaves && may_fit()).then_some(limit as u32)
}

fn rows_per_leaf(root: &Plan, leaves: f64) -> f64 {
    match &root.node {
        // Every leaf may have a part of every group.
        Node::Aggregate(aggregate) if spans_partitions(aggregate) => root.rows.min(aggregate.input.rows / leaves),
        _ => root.rows / leaves,
    }
}

/// Whether runtime filters may leave far fewer rows than estimated: their keys come from another fragment or from an aggregation.
fn has_unknown_filters(root: &Plan) -> bool {
    fn has_statistics(plan: &Plan) -> bool {
        !matches!(plan.node, Node::SubplanScan(_) | Node::Aggregate(_)) && plan.inputs().into_iter().all(has_statistics)
    }
    let (mut used, mut estimated) = (vec![], vec![]);
    root.walk(&mut |plan| match &plan.node {
        Node::Scan(scan) => used.extend(scan.runtime_filters.iter().map(|(id, _)| *id)),
        Node::Join(join) | Node::AsofJoin(join) if has_statistics(join.side(join.build)) => {
            estimated.extend(join.publishes.iter().map(|(id, _)| *id));
        }
        _ => {}
    });
    used.iter().any(|id| !estimated.contains(id))
}

/// Whether a shuffle of a plan by these keys would leave every row on its leaf.
#[must_use]
pub fn is_in_place(plan: &Plan, keys: &[Expr]) -> bool {
    let keys: Option<Vec<HashKey>> = keys.iter().map(HashKey::of).collect();
    has_known_place(plan) && keys.is_some_and(|keys| partitioning(plan).keys().contains(&keys))
}

/// Whether placing a distributed plan again finds where its rows are.
fn has_known_place(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(_) | Node::Exchange { kind: ExchangeKind::Shuffle(_), .. } => true,
        Node::Filter { input, .. } | Node::Project { input, .. } => has_known_place(input),
        Node::Aggregate(aggregate) => {
            aggregate.phase == Phase::Single && has_known_place(&aggregate.input) && !spans_partitions(aggregate)
        }
        _ => false,
    }
}

impl Placing<'_> {
    /// Whether small exchanges between the leaves cost less than a round trip of the coordinator.
    pub(super) fn has_relays(&self) -> bool {
        self.statistics.is_some() && self.leaves >= COSTS.min_relay_leaves
    }
}
