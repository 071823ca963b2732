//! Decisions on the reports of leaves: catalog and observations in, commands and orders out.

use std::time::Duration;

use stoa_replication::{CopyOrder, CopyReport, CopyRole, FedReport, FedState, Report, RoleOrder};

use crate::placement::Copies;
use crate::{Catalog, Command, Leaf, LeafState, NodeId, Partition, PartitionChange};

/// When a leaf counts as gone.
#[derive(Clone, Copy, Debug)]
pub struct LeafTimeouts {
    /// Its connections have been refused for so long: its process has ended.
    pub refused: Duration,
    /// It has not answered for so long: it hangs, or is cut off.
    pub silent: Duration,
}

impl Default for LeafTimeouts {
    fn default() -> LeafTimeouts {
        LeafTimeouts { refused: Duration::from_secs(1), silent: Duration::from_secs(3) }
    }
}

/// What is known of a leaf's answers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contact {
    /// Time since its last answer, or since this coordinator began to ask.
    pub silent: Duration,
    /// Time since its connections are refused, if they are.
    pub refused: Option<Duration>,
}

/// Whether a leaf is to be taken out.
#[must_use]
pub fn is_gone(contact: Contact, timeouts: LeafTimeouts) -> bool {
    contact.silent >= timeouts.silent || contact.refused.is_some_and(|refused| refused >= timeouts.refused)
}

/// What a leaf is to have.
#[must_use]
pub fn orders(catalog: &Catalog, leaf: NodeId) -> Vec<CopyOrder> {
    let mut orders = Vec::new();
    for (name, database) in &catalog.databases {
        for (ordinal, partition) in (0u32..).zip(&database.partitions) {
            if !partition.copies.all().any(|copy| copy == leaf) {
                continue;
            }
            let role = if partition.copies.master == Some(leaf) {
                let address = |id: &NodeId| catalog.leaves.get(id).map(|leaf| leaf.address.clone());
                let online = |id: &&NodeId| catalog.leaves.get(id).is_some_and(|leaf| leaf.state == LeafState::Online);
                let in_sync = partition.copies.replicas.iter().filter_map(address).collect();
                let feed = partition.copies.spares.iter().filter(online).filter_map(address).collect();
                RoleOrder::Master { in_sync, feed }
            } else {
                RoleOrder::Replica
            };
            let (database, asynchronous) = (name.clone(), database.asynchronous);
            orders.push(CopyOrder { database, ordinal, term: partition.term, role, asynchronous });
        }
    }
    orders
}

/// What follows from a leaf's report.
#[must_use]
pub fn commands(catalog: &Catalog, leaf: NodeId, report: &Report) -> Vec<Command> {
    let mut changes = Vec::new();
    let mut decided = Vec::new();
    for copy in &report.copies {
        let database = catalog.databases.get(&copy.database);
        let partition = database.and_then(|database| database.partitions.get(copy.ordinal as usize));
        let (Some(partition), Some(database)) = (partition, database) else { continue };
        let copies = match copy.role {
            // A report from before the last change of the master is out of date.
            CopyRole::Master if partition.copies.master == Some(leaf) && partition.term == copy.term => {
                after(catalog, database.redundancy, partition, copy, report.version)
            }
            CopyRole::Replica => taking_over(catalog, partition, leaf, copy),
            _ => continue,
        };
        let (database, partition_number, term) = (copy.database.clone(), copy.ordinal, partition.term);
        if copies != partition.copies {
            changes.push(PartitionChange { database, partition: partition_number, term, copies });
        } else if copy.role == CopyRole::Master && !copy.failure.is_empty() && copy.position.lsn > 0 {
            decided.push(Command::BeginTerm { database, partition: partition_number, term });
        }
    }
    if !changes.is_empty() {
        decided.push(Command::SetPartitions(changes));
    }
    if is_online(catalog, leaf) {
        // It has all of the REFERENCE tables, was alive after the others were lost, and a statement has tried to change the tables since.
        // Leaves that do not report such attempts count as if there was one.
        let changed = |left: u64| report.reference_changed == 0 || report.reference_changed > left;
        let missed = |other: &Leaf| !other.behind && other.left <= report.version && changed(other.left);
        let left = |other: &&Leaf| other.state != LeafState::Online && missed(other);
        let left = catalog.leaves.values().filter(left);
        decided.extend(left.map(|leaf| Command::FallBehind { address: leaf.address.clone() }));
    }
    decided
}

/// Whether a leaf that reports may be the master of a partition. One that is off line is on its way back, and others may wait for what its
/// copies know.
fn may_lead(catalog: &Catalog, leaf: NodeId) -> bool {
    catalog.leaves.get(&leaf).is_some_and(|leaf| leaf.state != LeafState::Detached)
}

fn is_online(catalog: &Catalog, leaf: NodeId) -> bool {
    catalog.leaves.get(&leaf).is_some_and(|leaf| leaf.state == LeafState::Online)
}

/// The copies of a partition after a report of a replica: it takes over from a master that is lost, which stays in sync until the new
/// one is heard of.
fn taking_over(catalog: &Catalog, partition: &Partition, leaf: NodeId, report: &CopyReport) -> Copies {
    let mut copies = partition.copies.clone();
    // One that has nothing has lost what it had.
    if report.position.lsn > 0
        && may_lead(catalog, leaf)
        && let Some(lost) = copies.master.filter(|master| !is_online(catalog, *master))
        && let Some(at) = copies.replicas.iter().position(|copy| *copy == leaf)
    {
        copies.replicas[at] = lost;
        copies.master = Some(leaf);
    }
    copies
}

/// The copies of a partition after a report of its master, which knew a version of the catalog.
fn after(catalog: &Catalog, redundancy: u8, partition: &Partition, report: &CopyReport, version: u64) -> Copies {
    let mut copies = partition.copies.clone();
    let mut ahead = report.fed.iter().filter(|fed| fed.failure == FedReport::AHEAD).filter_map(|fed| catalog.leaf(&fed.address));
    if let Some((ahead, _)) = ahead.find(|(id, _)| copies.all().any(|copy| copy == *id)) {
        // The most complete copy leads, even a spare or one whose leaf is still rejoining. The others count again once they have caught up.
        // A second replica stays in sync if the first takes over: neither has followed the old master.
        let stays = |copy: &NodeId| copies.replicas.contains(&ahead) && copies.replicas.contains(copy);
        let (replicas, spares) = copies.all().filter(|copy| *copy != ahead).partition(stays);
        return Copies { master: Some(ahead), replicas, spares };
    }
    if report.failure.is_empty() && copies.master.is_some_and(|master| may_lead(catalog, master)) {
        // The master goes on without those that were lost before it was heard of.
        let lost = |id: &NodeId| catalog.leaves.get(id).is_some_and(|l| l.state != LeafState::Online && l.left <= version);
        copies.spares.extend(copies.replicas.extract_if(.., |copy| lost(copy)));
    }
    for fed in &report.fed {
        let Some((id, other)) = catalog.leaf(&fed.address) else { continue };
        match fed.state {
            FedState::Failed if copies.replicas.contains(&id) => {
                copies.replicas.retain(|copy| *copy != id);
                copies.spares.push(id);
            }
            FedState::InSync if copies.spares.contains(&id) && other.state == LeafState::Online => {
                let group = |id: NodeId| catalog.leaves.get(&id).map(|leaf| leaf.group);
                let free = copies.roles().count() < usize::from(redundancy);
                if free && !copies.roles().any(|copy| group(copy) == Some(other.group)) {
                    copies.spares.retain(|copy| *copy != id);
                    copies.replicas.push(id);
                }
            }
            _ => {}
        }
    }
    // A leaf that was detached as the only one that had everything hands over once another has it.
    let ends = !report.failure.is_empty() || !copies.master.is_some_and(|master| is_online(catalog, master));
    if ends && let Some(at) = copies.replicas.iter().position(|copy| is_online(catalog, *copy)) {
        let master = copies.master.replace(copies.replicas.remove(at));
        // As when it is lost: it counts until the new one is heard of, unless its log fails.
        let kept = if report.failure.is_empty() { &mut copies.replicas } else { &mut copies.spares };
        kept.extend(master);
    }
    copies
}
