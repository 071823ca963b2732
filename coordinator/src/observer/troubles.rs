//! What is not as it should be in a cluster, each in a line for people: pure, from the catalog and what the nodes answered.

use std::collections::BTreeMap;

use stoa_catalog::decisions::Fencing;
use stoa_catalog::{Catalog, Leaf, LeafState, NodeId, partitions_are, ranges};

use crate::admin::probes::{Majority, Standing};

/// Free bytes under which a leaf's disk is a trouble.
pub const LITTLE_ROOM: u64 = 1 << 30;
/// Seconds by which clocks may be apart. They are some thousandths apart where they are kept right.
const APART: f64 = 0.5;

/// What is wrong with a coordinator that cannot write its log.
pub(crate) const FAILED_DISK: &str = "this coordinator cannot accept catalog changes because its disk is failing";

/// What a trouble is about. It is the same one as long as this is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// The coordinators can change nothing.
    Majority,
    /// This coordinator has an outdated catalog, or that of a second cluster.
    Catalog,
    /// A coordinator does not answer, or makes no progress.
    Coordinator(NodeId),
    /// A leaf takes no part.
    Leaf(NodeId),
    /// Partitions of a database are offline.
    Offline(String),
    /// Partitions of a database lack a replica.
    Replicas(String),
    /// Copies of a database on a leaf cannot do what they are to.
    Copies(NodeId, String),
    /// A leaf has damaged files, or has just repaired one.
    Damage(NodeId),
    /// A leaf has set copies aside.
    Orphans(NodeId),
    /// The expiry of a table is paused.
    Expiry(String),
    /// A leaf has little room.
    Disk(NodeId),
    /// A node's clock is apart from the one here.
    Clock(NodeId),
    /// A node has a fault for which it is fenced, if it can be spared.
    Fencing(NodeId),
    /// This coordinator cannot reach an online leaf.
    Unreachable(NodeId),
}

impl Subject {
    /// Whether every coordinator sees it for itself; the others are for the one that leads.
    pub fn is_of_coordinators(&self) -> bool {
        matches!(
            self,
            Subject::Majority | Subject::Catalog | Subject::Coordinator(_) | Subject::Clock(_) | Subject::Unreachable(_)
        )
    }

    /// Whether statements fail until an operator acts, if it does not end soon.
    pub fn needs_operator(&self) -> bool {
        matches!(self, Subject::Majority | Subject::Catalog | Subject::Offline(_) | Subject::Copies(..))
    }
}

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Trouble {
    pub subject: Subject,
    pub text: String,
}

/// All that is not as it should be.
pub(super) fn troubles(catalog: &Catalog, standing: &Standing, majority: Majority) -> Vec<Trouble> {
    let mut all = Vec::new();
    let mut add = |subject, text| all.push(Trouble { subject, text });
    of_coordinators(catalog, standing, majority, &mut add);
    of_leaves(catalog, standing, &mut add);
    of_databases(catalog, &mut add);
    all
}

/// The warning about a table whose expiry is paused.
pub(super) fn of_expiry(text: String) -> Trouble {
    Trouble { subject: Subject::Expiry(text.clone()), text }
}

fn of_coordinators(catalog: &Catalog, standing: &Standing, majority: Majority, add: &mut dyn FnMut(Subject, String)) {
    let (all, silent) = (catalog.coordinators.len(), standing.coordinators.values().filter(|reply| reply.is_none()).count());
    let (answer, must) = (all.saturating_sub(silent), all / 2 + 1);
    let what = match majority {
        Majority::There => None,
        Majority::Failed => Some(FAILED_DISK.to_owned()),
        Majority::Lost if answer >= must => Some("no leader: an election is pending".to_owned()),
        Majority::Lost => Some(format!("no majority of the coordinators: {answer} of {all} are reachable, {must} required")),
    };
    if let Some(what) = what {
        add(Subject::Majority, format!("{what}. The catalog is read-only here, but queries still run"));
    }
    for (id, reply) in &standing.coordinators {
        let Some(node) = catalog.coordinators.get(id) else { continue };
        match reply {
            None => add(Subject::Coordinator(*id), format!("coordinator {} {}", node.address, standing.absence(*id))),
            Some(reply) => of_clock(*id, &format!("coordinator {}", node.address), reply.ahead, add),
        }
    }
}

/// The nodes with a wrong clock or a broken link.
pub(super) fn of_fencing(catalog: &Catalog, verdicts: &Fencing) -> Vec<Trouble> {
    let coordinators = catalog.coordinators.iter().map(|(id, node)| (*id, "coordinator", &node.address));
    let leaves = catalog.leaves.iter().map(|(id, leaf)| (*id, "leaf", &leaf.address));
    let troubles = coordinators.chain(leaves).filter_map(|(id, kind, address)| {
        let fault = verdicts.fault(catalog, id)?;
        let state = if verdicts.is_fenced(catalog, id) { "is fenced:" } else { "is still online, but" };
        Some(Trouble { subject: Subject::Fencing(id), text: format!("{kind} {address} {state} {fault}") })
    });
    troubles.collect()
}

pub(super) fn of_unreachable((id, address): (NodeId, &str)) -> Trouble {
    let text = format!("this coordinator cannot reach leaf {address}: statements that need it fail here");
    Trouble { subject: Subject::Unreachable(id), text }
}

fn of_clock(id: NodeId, node_name: &str, ahead: Option<f64>, add: &mut dyn FnMut(Subject, String)) {
    let Some(text) = ahead.and_then(|ahead| clock(node_name, ahead)) else { return };
    add(Subject::Clock(id), text);
}

/// What is wrong with a clock, if it is too far from the one here.
pub(crate) fn clock(node_name: &str, ahead: f64) -> Option<String> {
    let side = if ahead > 0.0 { "ahead of" } else { "behind" };
    let what = "a node beyond --max-clock-offset from the majority is fenced";
    let text =
        || format!("the clock of {node_name} is {:.1} s {side} the local clock: {what}. Synchronize the clocks", ahead.abs());
    (ahead.abs() >= APART).then(text)
}

/// What is wrong with the disk of a leaf, if it has little room.
pub(crate) fn room(free: u64) -> Option<String> {
    (free < LITTLE_ROOM).then(|| format!("its disk has {} MiB free: writes will fail when the disk is full", free >> 20))
}

fn of_leaves(catalog: &Catalog, standing: &Standing, add: &mut dyn FnMut(Subject, String)) {
    let kept_out: BTreeMap<&String, &String> = standing
        .coordinators
        .values()
        .flatten()
        .flat_map(|reply| reply.answer.kept_out.iter().map(|(leaf, why)| (leaf, why)))
        .collect();
    for (id, Leaf { address, .. }) in catalog.leaves.iter().filter(|(_, leaf)| leaf.state == LeafState::Offline) {
        let why = kept_out.get(address).map_or("it is not responding", |why| why.as_str());
        add(Subject::Leaf(*id), format!("leaf {address} is offline: {why}"));
    }
    for (id, reply) in &standing.leaves {
        let (Some(Leaf { address, .. }), Some(reply)) = (catalog.leaves.get(id), reply) else { continue };
        let node_name = format!("leaf {address}");
        of_clock(*id, &node_name, reply.ahead, add);
        if let Some(what) = reply.answer.free.and_then(room) {
            add(Subject::Disk(*id), format!("{node_name}: {what}"));
        }
        if !reply.answer.damage.is_empty() {
            add(Subject::Damage(*id), format!("{node_name}: {}", reply.answer.damage.join("; ")));
        }
        if reply.answer.copies.iter().any(|copy| copy.set_aside_from().is_some()) {
            let what = "keeps damaged or diverged copies as orphans, which may hold acknowledged writes";
            add(Subject::Orphans(*id), format!("{node_name} {what}: see EXPLAIN CLEAR ORPHAN DATABASES"));
        }
        let mut failed: BTreeMap<&String, (Vec<u32>, &String)> = BTreeMap::new();
        for copy in reply.answer.copies.iter().filter(|copy| !copy.failure.is_empty() && copy.set_aside_from().is_none()) {
            failed.entry(&copy.database).or_insert((vec![], &copy.failure)).0.push(copy.ordinal);
        }
        for (database, (mut ordinals, failure)) in failed {
            ordinals.sort_unstable();
            let text = format!("{node_name}: copies of partitions {} of '{database}' are failing: {failure}", ranges(&ordinals));
            add(Subject::Copies(*id, database.clone()), text);
        }
    }
}

fn of_databases(catalog: &Catalog, add: &mut dyn FnMut(Subject, String)) {
    for (key, database) in catalog.live_databases() {
        let (offline, lacking) = (catalog.offline(database), catalog.without_replica(database));
        if !offline.is_empty() {
            let text =
                format!("{} offline: {}", partitions_are(&offline, database.sql_name()), catalog.way_back(database, &offline));
            add(Subject::Offline(key.clone()), text);
        }
        let has_replica =
            |ordinal: &u32| database.partitions[*ordinal as usize].copies.replicas.iter().any(|copy| catalog.is_online(*copy));
        let (double, single): (Vec<u32>, Vec<u32>) = lacking.into_iter().partition(has_replica);
        let kinds = [(single, "without a replica"), (double, "missing one of two replicas")];
        let found = kinds.iter().filter(|(ordinals, _)| !ordinals.is_empty());
        let texts: Vec<String> =
            found.map(|(ordinals, what)| format!("{} {what}", partitions_are(ordinals, database.sql_name()))).collect();
        if !texts.is_empty() {
            add(Subject::Replicas(key.clone()), texts.join("; "));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use stoa_catalog::Command;
    use stoa_catalog::placement::PlacementKind;
    use stoa_rpc::peer::PeerStatus;
    use stoa_rpc::replication::{CopyReport, Report};

    use super::*;
    use crate::admin::probes::Probe;

    fn answered<T>(answer: T, ahead: f64) -> Option<Probe<T>> {
        Some(Probe { answer, took: Duration::ZERO, ahead: Some(ahead) })
    }

    /// Three coordinators, two leaves, a database with a copy of each of its two partitions; all nodes answer.
    fn cluster() -> (Catalog, Standing) {
        let mut catalog = Catalog::default();
        let mut apply = |command: Command| catalog.apply(&command).unwrap();
        for address in ["x:1", "x:2", "x:3"] {
            apply(Command::AddCoordinator { address: address.into() });
        }
        for address in ["a:1", "b:1"] {
            apply(Command::AddLeaf { address: address.into(), group: Some(1) });
        }
        let placement = PlacementKind::LoadBalanced;
        apply(Command::CreateDatabase { name: "Shop".into(), partitions: 2, redundancy: 1, placement, asynchronous: false });
        let coordinators = catalog.coordinators.keys().map(|id| (*id, answered(PeerStatus::default(), 0.0))).collect();
        let report = Report { free: Some(LITTLE_ROOM), ..Report::default() };
        let leaves = catalog.leaves.keys().map(|id| (*id, answered(report.clone(), 0.1))).collect();
        (catalog, Standing { coordinators, leaves, ..Standing::default() })
    }

    fn texts(catalog: &Catalog, standing: &Standing, majority: Majority) -> Vec<String> {
        troubles(catalog, standing, majority).into_iter().map(|trouble| trouble.text).collect()
    }

    #[test]
    fn a_cluster_that_is_well_has_no_troubles() {
        let (catalog, standing) = cluster();
        assert_eq!(texts(&catalog, &standing, Majority::There), [""; 0]);
    }

    #[test]
    fn coordinators_that_are_lost_or_have_another_time_are_named() {
        let (catalog, mut standing) = cluster();
        let ids: Vec<NodeId> = catalog.coordinators.keys().copied().collect();
        standing.coordinators.insert(ids[0], answered(PeerStatus::default(), -3600.0));
        standing.coordinators.insert(ids[1], None);
        standing.coordinators.insert(ids[2], None);
        let reply = texts(&catalog, &standing, Majority::Lost);
        assert!(reply[0].contains("1 of 3 are reachable, 2 required"), "{reply:?}");
        assert!(reply[1].contains("the clock of coordinator x:1 is 3600.0 s behind the local clock"), "{reply:?}");
        assert_eq!(reply[2..], ["coordinator x:2 is not responding", "coordinator x:3 is not responding"]);
    }

    #[test]
    fn full_disks_failed_copies_and_lost_leaves_are_named() {
        let (mut catalog, mut standing) = cluster();
        let (a, _) = catalog.leaf("a:1").unwrap();
        let failed =
            |ordinal| CopyReport { database: "shop".into(), ordinal, failure: "no space".into(), ..CopyReport::default() };
        let report = Report { free: Some(3 << 20), copies: vec![failed(1), failed(0)], ..Report::default() };
        standing.leaves.insert(a, answered(report, 2.0));
        let reply = texts(&catalog, &standing, Majority::There);
        assert!(reply[0].contains("the clock of leaf a:1 is 2.0 s ahead of the local clock"), "{reply:?}");
        assert!(reply[1].starts_with("leaf a:1: its disk has 3 MiB free"), "{reply:?}");
        assert_eq!(reply[2..], ["leaf a:1: copies of partitions 0, 1 of 'shop' are failing: no space"]);

        standing.leaves.remove(&a);
        let leader = PeerStatus { kept_out: vec![("a:1".into(), "it has another secret".into())], ..PeerStatus::default() };
        standing.coordinators.insert(NodeId(1), answered(leader, 0.0));
        for address in ["a:1", "b:1"] {
            catalog.apply(&Command::TakeOut { address: address.into(), state: LeafState::Offline }).unwrap();
        }
        let reply = texts(&catalog, &standing, Majority::There);
        assert_eq!(reply[..2], ["leaf a:1 is offline: it has another secret", "leaf b:1 is offline: it is not responding"]);
        assert_eq!(reply[2], "partitions 0, 1 of 'Shop' are offline: their copies are on a:1, b:1, which must be brought online");
        catalog.apply(&Command::RemoveLeaf { address: "a:1".into(), force: true }).unwrap();
        catalog.apply(&Command::RemoveLeaf { address: "b:1".into(), force: true }).unwrap();
        let reply = texts(&catalog, &standing, Majority::There);
        assert!(reply[0].contains("no leaf has a copy: DROP DATABASE, and RESTORE DATABASE"), "{reply:?}");
    }
}
