//! Which copy of each partition is its master: as many on each leaf as on any other, at the fewest promotions.

use std::collections::{BTreeMap, BTreeSet};

use super::assign::{Bin, Choice, assign};
use super::target::{Goal, Item};
use super::{Leaf, Others, group_of};
use crate::NodeId;

/// Chooses the master among the holders of each partition. Where promotions alone cannot make masters even, two partitions exchange a
/// copy, so `holders` is where copies are wanted and not yet a decision.
pub(super) fn elect(items: &[Item<'_>], mut holders: Vec<Vec<NodeId>>, open: &[Leaf], others: &Others) -> Vec<Goal> {
    // Each exchange makes masters more even by one, so there are never more of them than partitions.
    let mut left = items.len();
    loop {
        let leaves: BTreeSet<NodeId> = holders.iter().flatten().copied().collect();
        let leaves: Vec<NodeId> = leaves.into_iter().collect();
        let masters = choose(items, &holders, &leaves, others);
        let single = holders.first().is_none_or(|copies| copies.len() < 2);
        if single || left == 0 || !exchange(items, &mut holders, &masters, &leaves, open) {
            return goals(items, &holders, &masters);
        }
        left -= 1;
    }
}

/// The masters for these holders.
fn choose(items: &[Item<'_>], holders: &[Vec<NodeId>], leaves: &[NodeId], others: &Others) -> Vec<NodeId> {
    let bins: BTreeMap<NodeId, usize> = leaves.iter().copied().zip(0..).collect();
    let choice = |item: &Item<'_>, leaf: NodeId| {
        let promoted = item.copies.master != Some(leaf);
        // A copy that is there already takes over sooner than one that is still to be made.
        let cost = if promoted { 2 + i64::from(item.cost(leaf) > 0) } else { 0 };
        Choice { bin: bins.get(&leaf).copied().unwrap_or_default(), cost }
    };
    let choices: Vec<Vec<Choice>> =
        items.iter().zip(holders).map(|(item, copies)| copies.iter().map(|leaf| choice(item, *leaf)).collect()).collect();
    let bins: Vec<Bin> = leaves.iter().map(|leaf| Bin { besides: others.masters(*leaf), item: 1, group: 0 }).collect();
    assign(&choices, &bins).into_iter().map(|bin| leaves[bin]).collect()
}

fn goals(items: &[Item<'_>], holders: &[Vec<NodeId>], masters: &[NodeId]) -> Vec<Goal> {
    let goal = |((item, copies), master): ((&Item<'_>, &Vec<NodeId>), &NodeId)| Goal {
        partition: item.partition,
        master: *master,
        replicas: copies.iter().copied().filter(|copy| copy != master).collect(),
    };
    items.iter().zip(holders).zip(masters).map(goal).collect()
}

/// If masters are still uneven, exchanges a copy between two partitions so that the next choice is more even. False: they are even.
///
/// Let `full` have the most masters and `low` the fewest, two or more apart. As no promotions lead from `full` to `low`, the partitions
/// of the leaves that can be reached from `full` lie on those leaves alone. One of `full`'s partitions gets a copy on `low` (instead of
/// its copy in that group, or else instead of `full`'s own), and a partition of which `low` has the replica takes the place
/// that this frees. Every leaf keeps its number of copies; `low` can now have one master more and `full` one fewer.
fn exchange(items: &[Item<'_>], holders: &mut [Vec<NodeId>], masters: &[NodeId], leaves: &[NodeId], open: &[Leaf]) -> bool {
    let count = |leaf: NodeId| masters.iter().filter(|master| **master == leaf).count();
    let Some(full) = leaves.iter().copied().max_by_key(|leaf| count(*leaf)) else { return false };
    let Some(low) = leaves.iter().copied().min_by_key(|leaf| count(*leaf)) else { return false };
    if count(full) < count(low) + 2 {
        return false;
    }
    let in_group_of =
        |p: usize, leaf: NodeId| holders[p].iter().copied().find(|copy| group_of(open, *copy) == group_of(open, leaf));
    let change = |p: usize, old: NodeId, new: NodeId| items[p].cost(new) - items[p].cost(old);
    let givers = (0..items.len()).filter(|p| masters[*p] == full && !holders[*p].contains(&low));
    let giver = givers.map(|p| (p, in_group_of(p, low).unwrap_or(full))).min_by_key(|(p, freed)| change(*p, *freed, low));
    let Some((giver, freed)) = giver else { return false };
    let takes =
        |p: &usize| holders[*p].contains(&low) && masters[*p] != low && in_group_of(*p, freed).is_none_or(|copy| copy == low);
    let Some(taker) = (0..items.len()).filter(takes).min_by_key(|p| change(*p, low, freed)) else { return false };
    for (p, old, new) in [(giver, freed, low), (taker, low, freed)] {
        holders[p].iter_mut().filter(|copy| **copy == old).for_each(|copy| *copy = new);
    }
    true
}
