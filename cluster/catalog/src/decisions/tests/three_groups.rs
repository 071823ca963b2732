//! Decisions with three availability groups.

use super::*;
use crate::FeatureLevel;

fn shape(more: &[u8], partitions: u32, redundancy: u8) -> Shape {
    let groups = [&[1, 2, 3], more].concat();
    Shape { first: groups.len(), groups, partitions, redundancy, kind: PlacementKind::LoadBalanced }
}

fn clusters() -> impl Strategy<Value = Shape> {
    (proptest::collection::vec(1..=3u8, 0..=5), 1..=12u32).prop_map(|(more, partitions)| shape(&more, partitions, 3))
}

proptest! {
    #![proptest_config(cases(100))]

    #[test]
    fn any_two_leaves_can_be_lost(shape in clusters(), order in any_order(), together in any::<bool>()) {
        let mut world = World::new(&shape)?;
        for leaf in order.iter().filter(|leaf| leaf.0 as usize <= shape.first).take(2) {
            lose(&mut world, &BTreeSet::from([*leaf]), &order)?;
            if !together {
                world.rest()?;
            }
        }
        world.rest()?;
        for partition in 0..shape.partitions {
            world.write(partition as usize);
            prop_assert_eq!(world.acknowledged(partition), 2);
        }
        world.run(Job::RestoreRedundancy)?;
        prop_assert_eq!(world.catalog.without_replica(world.database()).is_empty(), world.catalog.online_groups() == 3);
    }

    #[test]
    fn changes_of_redundancy_keep_the_last_copy(
        shape in clusters(), changes in proptest::collection::vec((1..=3u8, interruptions()), 1..4),
    ) {
        let mut world = World::new(&shape)?;
        for (redundancy, events) in changes {
            [Event::Cancel, Event::SetRedundancy(redundancy)].into_iter().chain(events).try_for_each(|event| world.happen(event))?;
        }
        world.rest()?;
    }
}

#[test]
fn both_replicas_share_the_masters_of_a_lost_leaf() {
    let mut world = World::new(&shape(&[], 12, 3)).unwrap();
    world.happen(Event::TakeOut(0)).unwrap();
    assert_eq!(masters(&world).iter().filter(|master| **master == Some(NodeId(2))).count(), 6);
}

#[test]
fn a_replica_is_dropped_only_after_its_master_has_compared_it() {
    let mut world = World::new(&shape(&[], 1, 2)).unwrap();
    world.happen(Event::SetRedundancy(1)).unwrap();
    let steps = world.steps(Job::ChangeRedundancy).unwrap();
    assert_eq!([false, true].map(|compared| moves(&world.catalog, "d", &steps, &|_, _| compared).dropped.len()), [0, 1]);
    let other = Command::SetRedundancy { database: "d".into(), redundancy: 3 };
    assert!(world.catalog.apply(&other).unwrap_err().to_string().contains("is changing to redundancy 1"));
    assert_eq!(other.level(), FeatureLevel::V1);
}

#[test]
fn leaves_join_the_third_group_only_once_it_exists() {
    let mut catalog = Catalog::default();
    for (id, group) in (1..).zip([None, None, None, Some(3), None, None]) {
        let join = Command::Join { address: address(NodeId(id)), group };
        assert_eq!(join.level() == FeatureLevel::V1, group.is_some());
        catalog.apply(&join).unwrap();
    }
    assert_eq!(Vec::from_iter(catalog.leaves.values().map(|leaf| leaf.group)), [1, 2, 1, 3, 2, 3]);
}
