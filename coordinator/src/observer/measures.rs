//! The metrics of the cluster, for Prometheus. Every coordinator has them all; their descriptions are where the recorder is made.

use std::collections::BTreeMap;

use metrics::{counter, gauge};
use stoa_catalog::{Catalog, LeafState};
use stoa_rpc::replication::{CopyRole, Report};

use super::Observer;
use crate::admin::probes::{Majority, Standing};

impl Observer {
    /// Sets the gauges to how things stand.
    pub fn record(&self) {
        let (catalog, standing) = (self.admin.catalog(), self.standing.lock().clone());
        let (majority, leads) = (self.admin.majority() == Majority::There, self.admin.leads());
        gauge!("stoa_cluster_feature_level").set(f64::from(catalog.feature_level.0));
        gauge!("stoa_coordinators_majority").set(f64::from(u8::from(majority)));
        gauge!("stoa_coordinator_leads").set(f64::from(u8::from(majority && leads)));
        let silent = standing.coordinators.values().filter(|reply| reply.is_none()).count();
        gauge!("stoa_coordinators_offline").set(silent as f64);
        for (state, name) in [(LeafState::Online, "online"), (LeafState::Offline, "offline"), (LeafState::Detached, "detached")] {
            let count = catalog.leaves.values().filter(|leaf| leaf.state == state).count();
            gauge!("stoa_leaves", "state" => name).set(count as f64);
        }
        let all = |of: &dyn Fn(&stoa_catalog::Database) -> usize| {
            catalog.live_databases().map(|(_, database)| of(database)).sum::<usize>() as f64
        };
        gauge!("stoa_partitions").set(all(&|database| database.partitions.len()));
        gauge!("stoa_partitions_offline").set(all(&|database| catalog.offline(database).len()));
        gauge!("stoa_partitions_without_replica").set(all(&|database| catalog.without_replica(database).len()));
        gauge!("stoa_clock_difference_seconds").set(difference(&standing));
        gauge!("stoa_ttl_paused_tables").set(crate::ttl::warnings(&self.admin).len() as f64);
        stoa_engine::ttl_counters().into_iter().for_each(|(name, value)| counter!(name).absolute(value));
        self.record_databases(&catalog, &standing);
        self.record_fencing(&catalog);
    }

    fn record_fencing(&self, catalog: &Catalog) {
        let verdicts = self.admin.monitor().verdicts(catalog);
        let nodes = || catalog.coordinators.keys().chain(catalog.leaves.keys()).copied();
        let fenced = nodes().filter(|node| verdicts.is_fenced(catalog, *node));
        gauge!("stoa_nodes_fenced").set(fenced.count() as f64);
        gauge!("stoa_clocks_out_of_bounds").set(nodes().filter_map(|node| verdicts.clock_fault(node)).count() as f64);
        gauge!("stoa_leaves_slow").set(nodes().filter_map(|node| verdicts.latencies().fault(node)).count() as f64);
        gauge!("stoa_links_broken").set(verdicts.broken_links() as f64);
    }

    fn record_databases(&self, catalog: &Catalog, standing: &Standing) {
        let reports: Vec<&Report> = standing.leaves.values().flatten().map(|reply| &reply.answer).collect();
        let found = sizes(&reports);
        let mut measured = self.measured.lock();
        measured.extend(catalog.live_databases().map(|(_, database)| database.sql_name().to_lowercase()));
        for name in &*measured {
            // A database that was dropped has nothing.
            let Size { bytes, lag } = catalog
                .resolve(name)
                .ok()
                .and_then(|database| found.get(&database.name.to_lowercase()))
                .copied()
                .unwrap_or_default();
            gauge!("stoa_database_bytes", "database" => name.clone()).set(bytes as f64);
            gauge!("stoa_replica_lag_records", "database" => name.clone()).set(lag as f64);
        }
    }
}

/// The largest difference between the clock here and another.
fn difference(standing: &Standing) -> f64 {
    let coordinators = standing.coordinators.values().flatten().filter_map(|reply| reply.ahead);
    let leaves = standing.leaves.values().flatten().filter_map(|reply| reply.ahead);
    coordinators.chain(leaves).map(f64::abs).fold(0.0, f64::max)
}

/// The reports of masters about a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Size {
    /// Of one copy of each partition.
    bytes: u64,
    /// Log records that the copy lacks that is furthest behind.
    lag: u64,
}

fn sizes(reports: &[&Report]) -> BTreeMap<String, Size> {
    let mut sizes: BTreeMap<String, Size> = BTreeMap::new();
    let copies = reports.iter().flat_map(|report| &report.copies);
    for master in copies.filter(|copy| copy.role == CopyRole::Master) {
        let size = sizes.entry(master.database.clone()).or_default();
        size.bytes = size.bytes.saturating_add(master.bytes);
        let lag = master.fed.iter().map(|copy| master.position.lsn.saturating_sub(copy.lsn)).max();
        size.lag = size.lag.max(lag.unwrap_or(0));
    }
    sizes
}

#[cfg(test)]
mod tests {
    use stoa_rpc::replication::{CopyReport, FedReport, FedState, Position};

    use super::*;

    #[test]
    fn databases_are_as_large_as_their_masters_and_as_late_as_the_last_copy() {
        let fed =
            |lsn| FedReport { address: "b:1".into(), state: FedState::Following, lsn, failure: String::new(), copied: (0, 0) };
        let copy = |role, lsn, lsns: &[u64]| CopyReport {
            database: "shop".into(),
            role,
            position: Position { lsn, ..Position::default() },
            fed: lsns.iter().copied().map(fed).collect(),
            bytes: 100,
            ..CopyReport::default()
        };
        let one =
            Report { copies: vec![copy(CopyRole::Master, 50, &[50, 20]), copy(CopyRole::Replica, 9, &[])], ..Report::default() };
        let other = Report { copies: vec![copy(CopyRole::Master, 7, &[])], ..Report::default() };
        assert_eq!(sizes(&[&one, &other]), BTreeMap::from([("shop".to_owned(), Size { bytes: 200, lag: 30 })]));
    }
}
