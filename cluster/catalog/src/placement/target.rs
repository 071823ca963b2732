//! Where a rebalance wants the copies to be: as even as can be, at the fewest copies made.

use std::collections::BTreeMap;

use super::assign::{Bin, Choice, assign, assign_copies};
use super::{Copies, Leaf, Others, PlacementError, PlacementKind, groups, masters, pairs, targets};
use crate::NodeId;

/// Cost of making a copy where there is none. It outweighs everything below over all partitions.
pub(super) const FRESH: i64 = 1 << 44;
/// Cost of bringing a copy without a role up to date.
const CATCH_UP: i64 = 1 << 34;
/// Cost of taking the master's copy away rather than a replica's.
const UNSEAT: i64 = 1 << 24;

/// What one partition should look like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Goal {
    /// The partition's ordinal.
    pub partition: u32,
    pub master: NodeId,
    pub replicas: Vec<NodeId>,
}

/// A partition that has a live copy with a role, and what is known of its copies.
pub(super) struct Item<'a> {
    pub partition: u32,
    pub copies: &'a Copies,
}

impl Item<'_> {
    /// What it costs to have a copy on a leaf.
    pub(super) fn cost(&self, leaf: NodeId) -> i64 {
        if self.copies.roles().any(|copy| copy == leaf) {
            0
        } else if self.copies.spares.contains(&leaf) {
            CATCH_UP
        } else {
            FRESH
        }
    }

    /// What it costs to have the partition on one of several leaves: a copy, and a new master if the old one is among the leaves that
    /// compete for this copy and does not get it.
    fn weigh(&self, leaf: NodeId, competitors: &BTreeMap<NodeId, usize>) -> i64 {
        let unseats = self.copies.master.is_some_and(|master| master != leaf && competitors.contains_key(&master));
        self.cost(leaf) + if unseats { UNSEAT } else { 0 }
    }
}

/// The goal for each partition that has a live copy with a role. The others stay as they are.
pub(super) fn goals(
    current: &[Copies],
    redundancy: u8,
    kind: PlacementKind,
    leaves: &[Leaf],
    others: &Others,
) -> Result<Vec<Goal>, PlacementError> {
    let open = targets(redundancy, leaves)?;
    let live = |copies: &Copies| copies.roles().any(|copy| leaves.iter().any(|leaf| leaf.id == copy));
    let numbered = (0u32..).zip(current).map(|(partition, copies)| Item { partition, copies });
    let items: Vec<Item<'_>> = numbered.filter(|item| live(item.copies)).collect();
    optimize(&items, redundancy, kind, &open, others)
}

/// The goals of partitions on the `open` leaves, which have at least `redundancy` groups.
pub(super) fn optimize(
    items: &[Item<'_>],
    redundancy: u8,
    kind: PlacementKind,
    open: &[Leaf],
    others: &Others,
) -> Result<Vec<Goal>, PlacementError> {
    let (groups, copies) = (groups(open), usize::from(redundancy));
    let holders = if copies == 1 || copies < groups.len() {
        spread(items, open.to_vec(), copies, others)
    } else if kind.uses_pairs(open) {
        spread_pairs(items, &pairs(open)?, others)
    } else {
        // Every group holds every partition, so the groups are independent.
        let mut holders = vec![Vec::new(); items.len()];
        for group in groups {
            let members = open.iter().filter(|leaf| leaf.group == group).copied().collect();
            holders.iter_mut().zip(spread(items, members, 1, others)).for_each(|(all, one)| all.extend(one));
        }
        holders
    };
    Ok(masters::elect(items, holders, open, others))
}

/// So many copies of each partition, in different groups and evenly over these leaves.
fn spread(items: &[Item<'_>], mut leaves: Vec<Leaf>, copies: usize, others: &Others) -> Vec<Vec<NodeId>> {
    leaves.sort_unstable_by_key(|leaf| leaf.id);
    let ids: Vec<NodeId> = leaves.iter().map(|leaf| leaf.id).collect();
    let bins: BTreeMap<NodeId, usize> = ids.iter().copied().zip(0..).collect();
    let choice = |item: &Item<'_>, (index, leaf): (usize, NodeId)| {
        let cost = item.weigh(leaf, &bins);
        // Among leaves that cost the same, partitions next to each other take different ones.
        let turn = if cost >= FRESH { (item.partition as usize + index) % ids.len() } else { 0 };
        Choice { bin: index, cost: cost + turn as i64 }
    };
    let choices: Vec<Vec<Choice>> =
        items.iter().map(|item| ids.iter().copied().enumerate().map(|leaf| choice(item, leaf)).collect()).collect();
    let bins: Vec<Bin> = leaves.iter().map(|leaf| Bin { besides: others.copies(leaf.id), item: 1, group: leaf.group }).collect();
    assign_copies(&choices, &bins, copies).chunks(copies).map(|bins| bins.iter().map(|bin| ids[*bin]).collect()).collect()
}

/// Both copies of each partition on one pair, evenly over the pairs.
fn spread_pairs(items: &[Item<'_>], pairs: &[(NodeId, NodeId)], others: &Others) -> Vec<Vec<NodeId>> {
    let mut pairs = pairs.to_vec();
    pairs.sort_unstable();
    let choice = |item: &Item<'_>, (index, (first, second)): (usize, (NodeId, NodeId))| {
        let cost = item.cost(first) + item.cost(second);
        let unseats = item.copies.master.is_some_and(|master| master != first && master != second);
        let turn = if cost >= FRESH { (item.partition as usize + index) % pairs.len() } else { 0 };
        Choice { bin: index, cost: cost + turn as i64 + if unseats { UNSEAT } else { 0 } }
    };
    let choices: Vec<Vec<Choice>> =
        items.iter().map(|item| pairs.iter().copied().enumerate().map(|pair| choice(item, pair)).collect()).collect();
    let bin = |pair: &(NodeId, NodeId)| Bin { besides: others.copies(pair.0) + others.copies(pair.1), item: 2, group: 0 };
    let bins: Vec<Bin> = pairs.iter().map(bin).collect();
    assign(&choices, &bins).into_iter().map(|bin| vec![pairs[bin].0, pairs[bin].1]).collect()
}
