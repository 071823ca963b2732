//! Plans that only create or drop replicas. Masters stay in place.

use std::collections::BTreeMap;

use super::rebalance::{Action, Step};
use super::{Copies, Leaf, PlacementError, group_of, has_third_group, targets};
use crate::NodeId;

const COPY: u32 = 1;
const DROP: u32 = 2;

/// Plans the missing replicas of partitions that have a master. Each goes to a group without one: to a leaf with a spare copy, else to the
/// master's pair, else to the leaf with the fewest copies. A copy on a lost leaf is forgotten once it is replaced, so that it is not
/// refilled when the leaf returns. Run again on the outcome, it has nothing to do.
///
/// # Errors
/// If there is nothing to place on, as for [`super::place`].
pub fn restore_redundancy(current: &[Copies], redundancy: u8, leaves: &[Leaf]) -> Result<Vec<Step>, PlacementError> {
    plan(current, redundancy, leaves, |planner| {
        if redundancy > 1 {
            planner.drop_spares(|spare| leaves.iter().all(|leaf| leaf.id != spare));
        }
    })
}

/// Plans as [`restore_redundancy`] does, and also drops all spares and, from the fullest leaves, the replicas beyond `redundancy`.
///
/// # Errors
/// As [`restore_redundancy`].
pub fn change_redundancy(current: &[Copies], redundancy: u8, leaves: &[Leaf]) -> Result<Vec<Step>, PlacementError> {
    plan(current, redundancy, leaves, |planner| {
        planner.drop_spares(|_| true);
        while planner.now.roles().count() > usize::from(redundancy)
            && let Some(fullest) = planner.now.replicas.iter().copied().max_by_key(|leaf| (planner.load.get(leaf), *leaf))
        {
            planner.drop_copy(fullest);
        }
    })
}

/// Adds the missing replicas of each partition, and then lets `trim` drop copies.
fn plan(current: &[Copies], redundancy: u8, leaves: &[Leaf], trim: impl Fn(&mut Planner)) -> Result<Vec<Step>, PlacementError> {
    let open = targets(redundancy, leaves)?;
    let mut planner = Planner::default();
    for copy in current.iter().flat_map(Copies::all) {
        *planner.load.entry(copy).or_default() += 1;
    }
    for (partition, copies) in (0u32..).zip(current) {
        let Some(master) = leaves.iter().find(|leaf| copies.master == Some(leaf.id)) else { continue };
        let pair = master.pair.filter(|_| !has_third_group(&open));
        (planner.partition, planner.now) = (partition, copies.clone());
        for _ in copies.roles().count()..usize::from(redundancy) {
            let used: Vec<u8> = planner.now.roles().filter_map(|copy| group_of(leaves, copy)).collect();
            let free = open.iter().filter(|leaf| !used.contains(&leaf.group)).map(|leaf| leaf.id);
            let rank =
                |leaf: &NodeId| (!copies.spares.contains(leaf), pair != Some(*leaf), planner.load.get(leaf).copied(), *leaf);
            if let Some(target) = free.min_by_key(rank) {
                planner.add_replica(target);
            }
        }
        trim(&mut planner);
    }
    let mut steps = planner.steps;
    steps.sort_by_key(|step| (step.phase, step.partition));
    if steps.first().is_some_and(|step| step.phase > 1) {
        steps.iter_mut().for_each(|step| step.phase = 1);
    }
    Ok(steps)
}

#[derive(Default)]
struct Planner {
    /// The partition that is being planned, and its copies after the steps so far.
    partition: u32,
    now: Copies,
    /// The number of copies on each leaf.
    load: BTreeMap<NodeId, usize>,
    steps: Vec<Step>,
}

impl Planner {
    fn add_replica(&mut self, target: NodeId) {
        *self.load.entry(target).or_default() += usize::from(!self.now.spares.contains(&target));
        self.now.spares.retain(|copy| *copy != target);
        self.now.replicas.push(target);
        self.steps.push(Step { phase: COPY, action: Action::Copy, partition: self.partition, target, after: self.now.clone() });
    }

    fn drop_spares(&mut self, unwanted: impl Fn(NodeId) -> bool) {
        self.now.spares.clone().into_iter().filter(|spare| unwanted(*spare)).for_each(|spare| self.drop_copy(spare));
    }

    fn drop_copy(&mut self, target: NodeId) {
        self.load.entry(target).and_modify(|load| *load -= 1);
        self.now.replicas.retain(|copy| *copy != target);
        self.now.spares.retain(|copy| *copy != target);
        self.steps.push(Step { phase: DROP, action: Action::Drop, partition: self.partition, target, after: self.now.clone() });
    }
}
