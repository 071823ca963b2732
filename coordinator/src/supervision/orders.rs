//! The orders for a leaf: a small header, and the lists that follow from the catalog version. Heartbeats build the lists only after a change.

use std::sync::Arc;

use stoa_catalog::{Catalog, FeatureLevel, LeafState, NodeId, decisions};
use stoa_rpc::Result;
use stoa_rpc::replication::{OrderSender, Orders, Report};

use super::{Supervision, Watch};
use crate::admin::ClusterAdmin;
use crate::verification::repair_peers;

impl Supervision {
    /// The full orders for a leaf.
    pub(crate) fn orders(&self, admin: &ClusterAdmin, leaf: NodeId) -> Arc<Orders> {
        let (header, catalog) = self.header(admin, leaf);
        Arc::new(complete(header, &catalog, leaf))
    }

    fn header(&self, admin: &ClusterAdmin, leaf: NodeId) -> (Orders, Arc<Catalog>) {
        // Read before the catalog, which must contain the consequences of this report.
        let (processed, kept) = self.known.lock().get(&leaf).map_or(((0, 0), None), |k| (k.processed, Some(k.report.kept)));
        let catalog = admin.catalog();
        // Older leaves take their copy of the catalog only from a heartbeat.
        let outdated = kept.filter(|kept| *kept != catalog.version && catalog.feature_level < FeatureLevel::V1);
        let keep = outdated.and_then(|_| serde_json::to_vec(&*catalog).ok());
        (Orders { version: catalog.version, processed, catalog: keep.unwrap_or_default(), ..Orders::default() }, catalog)
    }
}

fn complete(header: Orders, catalog: &Catalog, leaf: NodeId) -> Orders {
    let peers = catalog.leaves.iter().filter(|(id, peer)| **id != leaf && peer.state != LeafState::Detached);
    Orders {
        roster: Some(catalog.roster(leaf)),
        copies: decisions::orders(catalog, leaf),
        peers: peers.map(|(_, peer)| peer.address.clone()).collect(),
        repair_peers: repair_peers(catalog, leaf),
        splits: catalog.split_orders(),
        ..header
    }
}

impl Watch {
    /// Sends the leader's heartbeat to a leaf.
    pub(super) fn send_orders(&self, sender: &mut OrderSender, (id, address): (NodeId, &str), supersedes: u64) -> Result<Report> {
        let monitor = self.shared.admin.monitor();
        let (header, catalog) = self.supervision().header(&self.shared.admin, id);
        sender.send(
            Orders { supersedes, fault: monitor.fault(&catalog, id), ..header },
            |header| complete(header, &catalog, id),
            |orders| monitor.heartbeat(self.heartbeat_pool(id), (id, address), &self.shared.clock, orders),
        )
    }

    /// The version of a leaf's orders, if no leader of this cluster can have given them: another cluster uses the leaf.
    pub(super) fn foreign_version(&self, id: NodeId) -> Option<u64> {
        let reported = self.supervision().known.lock().get(&id)?.report.version;
        let admin = &self.shared.admin;
        (reported > admin.catalog().version && admin.confirm().is_ok() && reported > admin.catalog().version).then_some(reported)
    }
}
