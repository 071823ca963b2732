//! Partitions that are off line or have one copy, and leaves that get none: what operators see of a catalog.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::{Catalog, Database, Leaf, LeafState, NodeId, Partition};
use crate::placement::Copies;

impl Catalog {
    /// Whether a leaf takes part.
    #[must_use]
    pub fn is_online(&self, leaf: NodeId) -> bool {
        self.leaves.get(&leaf).is_some_and(|leaf| leaf.state == LeafState::Online)
    }

    /// The partitions of a database that cannot be read or written: their masters are gone, and no replica has taken over.
    #[must_use]
    pub fn offline(&self, database: &Database) -> Vec<u32> {
        numbers(database, |partition| !partition.copies.master.is_some_and(|master| self.is_online(master)))
    }

    /// What brings partitions back that are off line.
    #[must_use]
    pub fn way_back(&self, database: &Database, offline: &[u32]) -> String {
        let copies =
            offline.iter().filter_map(|ordinal| database.partitions.get(*ordinal as usize)).map(|partition| &partition.copies);
        // Copies without a role are behind.
        let leaves: BTreeSet<NodeId> = copies.flat_map(Copies::roles).collect();
        let leaves: Vec<&str> = leaves.iter().filter_map(|id| self.leaves.get(id)).map(|leaf| leaf.address.as_str()).collect();
        if leaves.is_empty() {
            return "no leaf has a copy: DROP DATABASE, and RESTORE DATABASE from a backup".to_owned();
        }
        format!("their copies are on {}, which must be brought online", leaves.join(", "))
    }

    /// The partitions of a database that are online with fewer copies than its redundancy.
    #[must_use]
    pub fn without_replica(&self, database: &Database) -> Vec<u32> {
        let lacks = |partition: &Partition| {
            let online = partition.copies.roles().filter(|copy| self.is_online(*copy)).count();
            partition.copies.master.is_some_and(|master| self.is_online(master)) && online < usize::from(database.redundancy)
        };
        numbers(database, lacks)
    }

    /// Leaves that are online and get no copies of a database, as it places them on pairs and theirs is missing.
    #[must_use]
    pub fn unused(&self, database: &Database) -> Vec<&Leaf> {
        if database.redundancy < 2 || !database.placement.uses_pairs(&self.online_leaves(None)) {
            return vec![];
        }
        let has = |leaf: NodeId| database.partitions.iter().any(|partition| partition.copies.roles().any(|copy| copy == leaf));
        let unused = |(id, leaf): &(&NodeId, &Leaf)| {
            self.is_online(**id) && !leaf.pair.is_some_and(|pair| self.is_online(pair)) && !has(**id)
        };
        self.leaves.iter().filter(unused).map(|(_, leaf)| leaf).collect()
    }
}

/// The ordinals of the partitions that are so.
fn numbers(database: &Database, is_so: impl Fn(&Partition) -> bool) -> Vec<u32> {
    (0u32..).zip(&database.partitions).filter(|(_, partition)| is_so(partition)).map(|(ordinal, _)| ordinal).collect()
}

/// Ordinals in ascending order as people write them: `0-3, 7`.
#[must_use]
pub fn ranges(ordinals: &[u32]) -> String {
    let mut text = String::new();
    for run in ordinals.chunk_by(|a, b| a + 1 == *b) {
        let (Some(first), Some(last)) = (run.first(), run.last()) else { continue };
        let comma = if text.is_empty() { "" } else { ", " };
        // Writing to a string cannot fail.
        let _ = match last - first {
            0 => write!(text, "{comma}{first}"),
            1 => write!(text, "{comma}{first}, {last}"),
            _ => write!(text, "{comma}{first}-{last}"),
        };
    }
    text
}

/// Partitions of a database, with the verb that follows them: `partitions 0-3 of 'shop' are`.
#[must_use]
pub fn partitions_are(ordinals: &[u32], database: &str) -> String {
    let (noun, verb) = if ordinals.len() == 1 { ("partition", "is") } else { ("partitions", "are") };
    format!("{noun} {} of '{database}' {verb}", ranges(ordinals))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Command;
    use crate::placement::PlacementKind;

    /// Four leaves in two pairs, (a, b) and (c, d), with a database on both.
    fn catalog() -> Catalog {
        let mut catalog = Catalog::default();
        let mut apply = |command: Command| catalog.apply(&command).unwrap();
        for (address, group) in [("a:1", 1), ("b:1", 2), ("c:1", 1), ("d:1", 2)] {
            apply(Command::AddLeaf { address: address.into(), group: Some(group) });
        }
        let placement = PlacementKind::Paired;
        apply(Command::CreateDatabase { name: "Shop".into(), partitions: 4, redundancy: 2, placement, asynchronous: false });
        catalog
    }

    fn out(catalog: &mut Catalog, address: &str) {
        catalog.apply(&Command::TakeOut { address: address.into(), state: LeafState::Offline }).unwrap();
    }

    #[test]
    fn partitions_are_off_line_as_soon_as_their_last_leaf_is() {
        let mut catalog = catalog();
        // Copies are made, and have no role yet.
        let database = catalog.database("shop").unwrap();
        assert_eq!((catalog.offline(database), catalog.without_replica(database)), (vec![], vec![0, 1, 2, 3]));
        for partition in &mut catalog.databases.get_mut("shop").unwrap().partitions {
            let mut spares = std::mem::take(&mut partition.copies.spares);
            partition.copies.replicas.append(&mut spares);
        }
        let lacks = |catalog: &Catalog| {
            let database = catalog.database("shop").unwrap();
            (catalog.offline(database).len(), catalog.without_replica(database).len())
        };
        assert_eq!(lacks(&catalog), (0, 0));
        out(&mut catalog, "a:1");
        assert_eq!(lacks(&catalog), (0, 2));
        out(&mut catalog, "b:1");
        assert_eq!(lacks(&catalog), (2, 0));
        catalog.apply(&Command::SetLeafState { address: "b:1".into(), state: LeafState::Online }).unwrap();
        assert_eq!(lacks(&catalog), (0, 2));
        catalog.apply(&Command::RemoveLeaf { address: "b:1".into(), force: true }).unwrap();
        catalog.apply(&Command::RemoveLeaf { address: "a:1".into(), force: true }).unwrap();
        assert_eq!(lacks(&catalog), (2, 0));
    }

    #[test]
    fn a_leaf_without_its_pair_gets_nothing() {
        let mut catalog = catalog();
        let unused = |catalog: &Catalog| -> Vec<String> {
            catalog.unused(catalog.database("shop").unwrap()).into_iter().map(|leaf| leaf.address.clone()).collect()
        };
        assert_eq!(unused(&catalog), [""; 0]);
        catalog.apply(&Command::AddLeaf { address: "e:1".into(), group: Some(1) }).unwrap();
        assert_eq!(unused(&catalog), ["e:1"]);
        catalog.apply(&Command::AddLeaf { address: "f:1".into(), group: Some(2) }).unwrap();
        assert_eq!(unused(&catalog), [""; 0]);
        catalog.databases.get_mut("shop").unwrap().placement = PlacementKind::LoadBalanced;
        catalog.apply(&Command::RemoveLeaf { address: "f:1".into(), force: false }).unwrap();
        assert_eq!(unused(&catalog), [""; 0]);
    }

    #[test]
    fn ordinals_are_short() {
        let texts: Vec<String> = [&[][..], &[3], &[0, 1], &[0, 1, 2, 5, 7, 8, 9]].into_iter().map(ranges).collect();
        assert_eq!(texts, ["", "3", "0, 1", "0-2, 5, 7-9"]);
        assert_eq!(partitions_are(&[1], "d"), "partition 1 of 'd' is");
        assert_eq!(partitions_are(&[1, 2, 3], "d"), "partitions 1-3 of 'd' are");
    }
}
