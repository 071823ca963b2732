//! Which exchanges go through one leaf, at a linear instead of a quadratic number of messages, and which need none.

use super::joins::row_bytes;
use super::{HashKey, Net, Placing, partitioning};
use crate::cost::{COSTS, FORCED};
use crate::{Expr, Node, Plan, Query};

/// The bytes up to which each leaf sends the output of a fragment through a relay; `None`: it is too large to try.
/// A leaf with more rows sends them directly, so a wrong estimate costs one round trip.
#[must_use]
pub fn relay_limit(fragment: &Query, is_broadcast: bool, net: Net) -> Option<u32> {
    let (costs, leaves) = (if net.always_shuffle { &FORCED } else { &COSTS }, net.leaves as f64);
    let limit = if is_broadcast { costs.max_relayed_broadcast / leaves } else { costs.max_relayed_output };
    let estimate = fragment.root.rows * row_bytes(fragment.output.iter().map(|field| field.ty)) / leaves;
    // Estimates ignore the effect of runtime filters.
    let mut is_filtered = false;
    fragment.root.walk(&mut |plan| is_filtered |= matches!(&plan.node, Node::Scan(scan) if !scan.runtime_filters.is_empty()));
    (net.leaves >= costs.min_relay_leaves && (is_filtered || estimate <= costs.max_relay_overestimate * limit))
        .then_some(limit as u32)
}

/// Whether a shuffle of a plan by these keys would leave every row on its leaf.
#[must_use]
pub fn is_in_place(plan: &Plan, keys: &[Expr]) -> bool {
    let mut only_scans = true;
    plan.walk(&mut |plan| only_scans &= matches!(plan.node, Node::Scan(_) | Node::Filter { .. } | Node::Project { .. }));
    let keys: Option<Vec<HashKey>> = keys.iter().map(HashKey::of).collect();
    only_scans && keys.is_some_and(|keys| partitioning(plan).keys().contains(&keys))
}

impl Placing<'_> {
    /// Whether small exchanges between the leaves cost less than a round trip of the coordinator.
    pub(super) fn has_relays(&self) -> bool {
        self.statistics.is_some() && self.leaves >= COSTS.min_relay_leaves
    }
}
