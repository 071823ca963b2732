//! What coordinators remember to recognize a leaf whose disk was rolled back.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stoa_replication::{CopyReport, CopyRole, FedReport, FedState, ReferenceCommit, ReferenceState, Report};

use crate::{Catalog, NodeId};

/// The progress that leaves have reported to this coordinator. It is not in the catalog, because it changes with every commit.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Watermarks {
    /// The last LSN that a master and an in-sync copy both had, by database and ordinal.
    partitions: BTreeMap<String, BTreeMap<u32, u64>>,
    /// The fields of the last [`ReferenceCommit`], by leaf and database.
    reference: BTreeMap<NodeId, BTreeMap<String, [u64; 3]>>,
    /// The leaves whose REFERENCE tables this process has noted.
    #[serde(skip)]
    heard: BTreeSet<NodeId>,
}

impl Watermarks {
    /// Notes a report, and returns the part of it to decide on. A master that has lost replicated records is left out while it waits for an
    /// in-sync copy, so that the catalog does not let it continue without that copy.
    pub fn screen(&mut self, catalog: &Catalog, report: &Report) -> Report {
        self.partitions.retain(|database, _| catalog.databases.contains_key(database));
        self.reference.retain(|leaf, commits| {
            commits.retain(|database, _| catalog.databases.contains_key(database));
            catalog.leaves.contains_key(leaf)
        });
        let mut report = report.clone();
        report.copies.retain(|copy| {
            let partition = catalog.databases.get(&copy.database).and_then(|d| d.partitions.get(copy.ordinal as usize));
            if copy.role != CopyRole::Master || partition.is_none_or(|partition| partition.term != copy.term) {
                return true;
            }
            let known = self.partitions.entry(copy.database.clone()).or_default();
            if let Some(lsn) = copy.fed.iter().filter(|fed| fed.state == FedState::InSync).map(|fed| fed.lsn).min() {
                let durable = copy.first_lazy_lsn.map_or(copy.position.lsn, |lazy| copy.position.lsn.min(lazy.saturating_sub(1)));
                known.insert(copy.ordinal, lsn.min(durable));
                return true;
            }
            let waits = copy.fed.iter().any(|fed| fed.failure == FedReport::UNCOMPARED);
            !waits || known.get(&copy.ordinal).is_none_or(|lsn| copy.position.lsn >= *lsn)
        });
        report
    }

    /// Notes the state of a leaf's REFERENCE tables.
    pub fn note_reference(&mut self, leaf: NodeId, states: Vec<ReferenceState>) {
        let entry = |ReferenceState { database, last, .. }| (database, [last.timestamp, last.transaction, last.version]);
        self.reference.insert(leaf, states.into_iter().map(entry).collect());
        self.heard.insert(leaf);
    }

    /// Whether the REFERENCE tables of every online leaf other than `leaf` have been noted.
    #[must_use]
    pub fn knows_others(&self, catalog: &Catalog, leaf: NodeId) -> bool {
        catalog.leaves.keys().all(|id| *id == leaf || !catalog.is_online(*id) || self.heard.contains(id))
    }

    /// By database, the last commit to REFERENCE tables on the other leaves from which `leaf` could get them.
    #[must_use]
    pub fn reference_commits(&self, catalog: &Catalog, leaf: NodeId) -> BTreeMap<String, ReferenceCommit> {
        let is_source = |id: &NodeId| *id != leaf && catalog.leaves.get(id).is_some_and(|other| !other.behind);
        let states = self.reference.iter().filter(|(id, _)| is_source(id)).flat_map(|(_, states)| states);
        let mut commits = BTreeMap::new();
        for (database, &[timestamp, transaction, version]) in states.filter(|(name, _)| catalog.databases.contains_key(*name)) {
            let last: &mut ReferenceCommit = commits.entry(database.clone()).or_default();
            *last = ReferenceCommit { timestamp, transaction, version }.max(*last);
        }
        commits
    }
}

/// Whether a job may delete the copy on a leaf. A spare with data that its master has not examined may hold acknowledged writes.
#[must_use]
pub fn is_superseded(catalog: &Catalog, reports: &BTreeMap<NodeId, Report>, name: &str, ordinal: u32, leaf: NodeId) -> bool {
    let partition = catalog.databases.get(name).and_then(|database| database.partitions.get(ordinal as usize));
    let (Some(partition), Some(node)) = (partition, catalog.leaves.get(&leaf)) else { return false };
    let copy = |id: NodeId| reports.get(&id)?.copies.iter().find(|copy| copy.database == name && copy.ordinal == ordinal);
    let follows = |master: &CopyReport| master.fed.iter().any(|fed| fed.address == node.address && fed.lsn > 0);
    partition.copies.roles().any(|role| role == leaf)
        || partition.copies.master.and_then(copy).is_some_and(follows)
        || copy(leaf).is_some_and(|copy| copy.position.lsn == 0)
}

/// Whether the master has yet to reach the spare on a leaf, as after a promotion. Dropping the spare now would leave a needless orphan.
#[must_use]
pub fn awaits_comparison(catalog: &Catalog, reports: &BTreeMap<NodeId, Report>, name: &str, ordinal: u32, leaf: NodeId) -> bool {
    let partition = catalog.databases.get(name).and_then(|database| database.partitions.get(ordinal as usize));
    let (Some(report), Some(node)) = (partition.and_then(|p| reports.get(&p.copies.master?)), catalog.leaves.get(&leaf)) else {
        return false;
    };
    let gave_up = |master: &CopyReport| {
        !master.failure.is_empty() || master.fed.iter().any(|fed| fed.address == node.address && fed.state == FedState::Failed)
    };
    let master = report.copies.iter().find(|copy| copy.database == name && copy.ordinal == ordinal);
    catalog.is_online(leaf) && !master.is_none_or(gave_up) && !is_superseded(catalog, reports, name, ordinal, leaf)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Command;
    use crate::placement::PlacementKind;

    #[test]
    fn a_spare_is_dropped_once_its_master_has_compared_it_or_failed_to() {
        let mut catalog = Catalog::default();
        for address in ["a:1", "b:1"] {
            catalog.apply(&Command::AddLeaf { address: address.into(), group: None }).unwrap();
        }
        catalog.create_database("d", 1, 2, PlacementKind::Paired, false).unwrap();
        let copies = &catalog.databases["d"].partitions[0].copies;
        let (master, spare) = (copies.master.unwrap(), copies.spares[0]);
        let verdict = |state, lsn| {
            let fed =
                FedReport { address: catalog.leaves[&spare].address.clone(), state, lsn, failure: String::new(), copied: (0, 0) };
            let copy = CopyReport { database: "d".into(), fed: vec![fed], ..CopyReport::default() };
            let reports = BTreeMap::from([(master, Report { copies: vec![copy], ..Report::default() })]);
            (awaits_comparison(&catalog, &reports, "d", 0, spare), is_superseded(&catalog, &reports, "d", 0, spare))
        };
        assert_eq!(verdict(FedState::Connecting, 0), (true, false));
        assert_eq!(verdict(FedState::Following, 5), (false, true));
        assert_eq!(verdict(FedState::Failed, 0), (false, false));
    }
}
