//! Decides which leaf a process is, when it is not the one that the catalog has at its address.
//!
//! Roles belong to node IDs, so they follow a data directory to a new address. At most one address has each ID.

use stoa_replication::{HeldCopy, Holdings, Identity, Mismatch, NodeInfo, REFERENCE, Roster};

use crate::{Catalog, CatalogError, NodeId, Partition, missing};

/// A leaf process that answered at an address.
#[derive(Clone, Copy, Debug)]
pub struct Sighting<'a> {
    /// Where it answered.
    pub address: &'a str,
    /// The identity in its data directory.
    pub identity: Identity,
    /// Its data; needed only if it has no node ID.
    pub holdings: &'a Holdings,
    /// Whether an operator named it in a statement, or the leaf with its ID has missed several probes.
    pub confirmed: bool,
}

/// What to do about a [`Sighting`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is the leaf that the catalog has at its address.
    Expected,
    /// It gets the ID of the leaf that the catalog has at its address.
    Assign(NodeId),
    /// It is this leaf at a new address: [`crate::Command::MoveLeaf`].
    Move(NodeId),
    /// This leaf still answers at its registered address: the process is a clone, or the address is an alias.
    Duplicate(NodeId),
    /// It stays out for now; a predicate about it says why.
    Refuse(String),
}

/// Identifies a leaf. `probe` returns the identity of the leaf that answers at an address, if one does.
#[must_use]
pub fn identify(catalog: &Catalog, seen: &Sighting<'_>, probe: &dyn Fn(&str) -> Option<Identity>) -> Verdict {
    let registered = catalog.leaf(seen.address).map(|(id, _)| id);
    if registered.is_some_and(|id| seen.identity.may_act_as(catalog.identity(id))) {
        return Verdict::Expected;
    }
    if let Some(refusal) = refuse_foreign(catalog, seen.identity.cluster) {
        return refusal;
    }
    let Some(id) = catalog.leaf_with(seen.identity) else {
        return match (seen.identity.node, registered) {
            (0, Some(id)) => identify_by_data(catalog, id, seen, probe),
            (0, None) => Verdict::Refuse("is not a leaf of this cluster: use ADD LEAF".to_owned()),
            (node, _) => Verdict::Refuse(format!("has the data directory of node {node}, which was removed from the cluster")),
        };
    };
    if registered == Some(id) {
        return Verdict::Assign(id);
    }
    // Node IDs repeat between clusters.
    if seen.identity.cluster == 0 && registered.is_none() && !seen.confirmed {
        return Verdict::Refuse(format!("has no cluster ID: if it is node {}, run ATTACH LEAF '{}'", id.0, seen.address));
    }
    let previous = &catalog.leaves[&id].address;
    match probe(previous) {
        Some(there) if catalog.leaf_with(there) == Some(id) => Verdict::Duplicate(id),
        // One missed probe does not prove that the original is gone.
        None if catalog.is_online(id) && !seen.confirmed => {
            Verdict::Refuse(format!("is node {}, which is still online at {previous}", id.0))
        }
        _ => Verdict::Move(id),
    }
}

fn refuse_foreign(catalog: &Catalog, found: u64) -> Option<Verdict> {
    let expected = catalog.cluster_id;
    (found != 0 && !catalog.has_had_id(found)).then(|| Verdict::Refuse(Mismatch::Cluster { expected, found }.to_string()))
}

/// A directory without an ID is at the address of leaf `id`. It is empty, older than IDs, or has lost its identity files.
fn identify_by_data(catalog: &Catalog, id: NodeId, seen: &Sighting<'_>, probe: &dyn Fn(&str) -> Option<Identity>) -> Verdict {
    let copies = &seen.holdings.copies;
    if (seen.confirmed || catalog.leaves[&id].behind) && copies.iter().all(|copy| copy.ordinal == REFERENCE) {
        return Verdict::Assign(id);
    }
    if copies.is_empty() {
        return identify_empty(catalog, id, probe);
    }
    let kept = Catalog::decode_copy(&seen.holdings.catalog).unwrap_or_default();
    if let Some(refusal) = refuse_foreign(catalog, kept.cluster_id) {
        return refusal;
    }
    let is_of_cluster = kept.cluster_id != 0 || kept.leaf(seen.address).is_some_and(|(known, _)| known == id);
    // The directory could belong to any other leaf with one of its partitions, unless that leaf answers elsewhere.
    let partitions = copies.iter().filter_map(|copy| partition_of(catalog, copy));
    let owners: Vec<NodeId> = partitions.flat_map(|partition| partition.copies.all()).collect();
    let mut others = catalog.leaves.iter().filter(|(other, _)| **other != id && owners.contains(other));
    let leaf_at = |address: &str| catalog.leaf_with(probe(address)?);
    if seen.confirmed || is_of_cluster && others.all(|(other, leaf)| leaf_at(&leaf.address) == Some(*other)) {
        return Verdict::Assign(id);
    }
    Verdict::Refuse(format!("has data but no node ID: if it is node {}, run ATTACH LEAF '{}'", id.0, seen.address))
}

/// An empty directory replaces leaf `id`, unless that leaf may have swapped addresses with it.
fn identify_empty(catalog: &Catalog, id: NodeId, probe: &dyn Fn(&str) -> Option<Identity>) -> Verdict {
    let others = catalog.leaves.iter().filter(|(other, _)| **other != id);
    let answers: Vec<Identity> = others.filter_map(|(_, leaf)| probe(&leaf.address)).collect();
    if answers.iter().any(|other| catalog.leaf_with(*other) == Some(id)) {
        Verdict::Refuse(format!("is empty, and node {} answers at another address", id.0))
    } else if answers.is_empty() && catalog.leaves.len() > 1 {
        Verdict::Refuse("is empty, and no other leaf answers to refill it".to_owned())
    } else {
        Verdict::Assign(id)
    }
}

/// Whether a [`Verdict::Duplicate`] is the original directory of leaf `id`: it has a partition that the registered replacement lacks, and
/// every partition of the replacement has an online master elsewhere.
#[must_use]
pub fn reclaims_id(catalog: &Catalog, id: NodeId, duplicate: &Holdings, registered: &Holdings) -> bool {
    let own_data = |copy: &HeldCopy| {
        partition_of(catalog, copy).filter(|partition| copy.position.lsn > 0 && partition.copies.all().any(|leaf| leaf == id))
    };
    let is_missing = |copy: &HeldCopy| registered.history(&copy.database, copy.ordinal).position.lsn == 0;
    let is_led_elsewhere =
        |partition: &Partition| partition.copies.master.is_some_and(|leaf| leaf != id && catalog.is_online(leaf));
    duplicate.copies.iter().any(|copy| own_data(copy).is_some() && is_missing(copy))
        && registered.copies.iter().filter_map(own_data).all(is_led_elsewhere)
}

fn partition_of<'a>(catalog: &'a Catalog, copy: &HeldCopy) -> Option<&'a Partition> {
    catalog.databases.get(&copy.database)?.partitions.get(copy.ordinal as usize)
}

impl Catalog {
    /// The identity of a node of this cluster.
    #[must_use]
    pub fn identity(&self, node: NodeId) -> Identity {
        Identity { cluster: self.cluster_id, node: node.0 }
    }

    /// How a coordinator with this catalog introduces itself.
    #[must_use]
    pub fn node_info(&self, node: NodeId) -> NodeInfo {
        NodeInfo::new(self.identity(node), self.feature_level)
    }

    /// Whether this is the cluster's ID, or was before a RECOVER.
    #[must_use]
    pub fn has_had_id(&self, cluster: u64) -> bool {
        cluster == self.cluster_id || self.former_ids.contains(&cluster)
    }

    /// The leaf that a data directory belongs to.
    #[must_use]
    pub fn leaf_with(&self, identity: Identity) -> Option<NodeId> {
        let stored = NodeId(identity.node);
        let is_current = [0, self.cluster_id].contains(&identity.cluster);
        let id = self.renumbered.get(&stored).copied().or(is_current.then_some(stored))?;
        ((is_current || self.has_had_id(identity.cluster)) && self.leaves.contains_key(&id)).then_some(id)
    }

    /// The roster for the orders of a leaf.
    #[must_use]
    pub fn roster(&self, leaf: NodeId) -> Roster {
        Roster {
            recipient: self.identity(leaf),
            replaces: None,
            level: self.feature_level,
            leaves: self.leaves.iter().map(|(id, leaf)| (id.0, leaf.address.clone())).collect(),
            coordinators: self.coordinators.values().map(|node| node.address.clone()).collect(),
        }
    }

    pub(crate) fn move_leaf(&mut self, node: NodeId, address: &str) -> Result<(), CatalogError> {
        if self.coordinator(address).is_some() {
            return Err(CatalogError::Refused(format!("{address} is a coordinator of this cluster")));
        }
        let displaced = self.leaf(address).map(|(id, _)| id);
        let leaf = self.leaves.get_mut(&node).ok_or_else(|| missing("node", &node.0.to_string()))?;
        let vacated = std::mem::replace(&mut leaf.address, address.to_owned());
        if let Some(other) = displaced.and_then(|id| self.leaves.get_mut(&id)) {
            other.address = vacated;
        }
        // Masters track and report their replicas by address. A new term discards that state, and fences a process at the old address.
        for partition in self.databases.values_mut().flat_map(|database| &mut database.partitions) {
            partition.term += u64::from(partition.copies.all().any(|copy| copy == node || Some(copy) == displaced));
        }
        Ok(())
    }
}
