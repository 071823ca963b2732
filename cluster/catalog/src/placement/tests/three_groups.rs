//! The same properties with a third availability group, and changes of redundancy.

use super::*;

const KIND: PlacementKind = PlacementKind::LoadBalanced;

fn with_third(mut leaves: Vec<Leaf>, third: u64) -> Vec<Leaf> {
    leaves.extend((1..=third).map(|n| Leaf { id: NodeId(200 + n), group: THIRD_GROUP, pair: None, draining: false }));
    leaves
}

fn clusters() -> impl Strategy<Value = Vec<Leaf>> {
    (survivors(4), 1..=4u64).prop_map(|(leaves, third)| with_third(leaves, third))
}

fn placements() -> impl Strategy<Value = Placement> {
    let placed = (0..24u32, 1..=3u8, clusters())
        .prop_map(|(partitions, copies, leaves)| place(partitions, copies, KIND, &leaves).unwrap());
    prop_oneof![3 => placed, 1 => any_placement(24, 4)]
}

proptest! {
    #[test]
    fn a_new_placement_is_even(partitions in 0..60u32, redundancy in 1..=3u8, leaves in clusters()) {
        let placement = place(partitions, redundancy, PlacementKind::Paired, &leaves).unwrap();
        check(&placement, &Vec::from_iter(0..partitions as usize), redundancy, KIND, &leaves)?;
        prop_assert_eq!(rebalance(&placement, redundancy, PlacementKind::Paired, &leaves).unwrap(), vec![]);
    }

    #[test]
    fn two_copies_use_all_three_groups(partitions in 0..60u32, size in 1..=4u64) {
        let leaves = with_third(cluster(size, size), size);
        let placement = place(partitions, 2, KIND, &leaves).unwrap();
        prop_assert!(is_even(counts(&used(2, KIND, &leaves), placement.iter().flat_map(Copies::roles)).into_iter()));
    }

    #[test]
    fn a_rebalance_that_is_planned_again_ends_even(
        mut placement in placements(), redundancy in 1..=3u8, leaves in clusters(), stride in 4..20usize,
    ) {
        let alive = alive(&placement, &leaves);
        for round in 0.. {
            let mut steps = rebalance(&placement, redundancy, KIND, &leaves).unwrap();
            if steps.is_empty() {
                break;
            }
            prop_assert!(round < 300, "{steps:?}");
            // A spare that waits for its role is planned again each time.
            let is_spare = |copies: &Copies, step: &Step| copies.spares.contains(&step.target);
            steps.retain(|step| !is_spare(&placement[step.partition as usize], step) || !is_spare(&step.after, step));
            run(&mut placement, &steps, stride, &leaves)?;
        }
        check(&placement, &alive, redundancy, KIND, &leaves)?;
    }

    #[test]
    fn a_change_of_redundancy_moves_nothing_else(partitions in 0..40u32, from in 1..=3u8, to in 1..=3u8, leaves in clusters()) {
        let before = place(partitions, from, KIND, &leaves).unwrap();
        let (mut after, steps) = (before.clone(), change_redundancy(&before, to, &leaves).unwrap());
        prop_assert_eq!(steps.len(), before.len() * usize::from(from.abs_diff(to)));
        run(&mut after, &steps, usize::MAX, &leaves)?;
        for (before, after) in before.iter().zip(&after) {
            let groups: BTreeSet<_> = after.roles().map(|copy| group_of(&leaves, copy)).collect();
            prop_assert_eq!((after.master, after.all().count(), groups.len()), (before.master, usize::from(to), usize::from(to)));
        }
        prop_assert_eq!(change_redundancy(&after, to, &leaves).unwrap(), vec![]);
    }
}
