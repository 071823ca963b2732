//! Raises the cluster's feature level once all nodes support a higher one, and shows it in SHOW CLUSTER NODES.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stoa_catalog::{Catalog, Command, FeatureLevel, LeafState, NodeId};
use stoa_engine::{Outcome, Result, text_table};

use super::ClusterAdmin;
use super::show::parts;

/// How often the leader checks whether the level can rise.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for the reply of another coordinator.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// A random ID: the standard library seeds its hashers from the operating system.
pub(super) fn new_cluster_id() -> u64 {
    RandomState::new().hash_one(0u8).max(1)
}

impl ClusterAdmin {
    /// Raises the level when possible, until `ended` is set. A cluster without databases keeps its level, so that it can still be
    /// assembled from two releases.
    pub(crate) fn watch_feature_level(&self, ended: &AtomicBool) {
        while !ended.load(Ordering::Relaxed) {
            if self.leads() && !self.catalog().databases.is_empty() {
                self.raise_feature_level();
            }
            std::thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Raises the level if all nodes answer and support a higher one.
    pub(super) fn raise_feature_level(&self) {
        if !self.catalog().leaves.is_empty() {
            self.raise_if_supported();
        }
    }

    /// Raises the level for a feature that precedes the first database, even in a cluster without leaves.
    pub(super) fn require_level(&self, level: FeatureLevel, feature: &str) -> Result<()> {
        self.raise_if_supported();
        self.catalog().require(level, feature).map_err(super::invalid)
    }

    fn raise_if_supported(&self) {
        let catalog = self.catalog();
        let incomplete = catalog.leaves.values().any(|leaf| leaf.state == LeafState::Offline);
        if catalog.feature_level >= FeatureLevel::SUPPORTED || incomplete {
            return;
        }
        let supported = self.supported_levels(&catalog);
        if let Some(level) = catalog.next_level(|id| supported.get(&id).copied())
            && let Err(error) = self.raise_to(&catalog, level)
        {
            tracing::info!(%error, "raising the feature level was interrupted");
        }
    }

    fn raise_to(&self, catalog: &Catalog, level: FeatureLevel) -> Result<()> {
        let leaves: Vec<String> = catalog.leaves.values().map(|leaf| leaf.address.clone()).collect();
        // Every leaf stores its node ID before IDs become binding.
        self.order(&leaves)?;
        self.confirm()?;
        {
            let _changing = self.changing.lock();
            self.decide(&Command::RaiseLevel { level, cluster_id: new_cluster_id(), last_node: catalog.last_node })?;
        }
        tracing::info!("raised the cluster feature level to {level}");
        self.order(&leaves)
    }

    /// The highest level of each node that answers. The status calls prove that the process of the handshake is still there.
    fn supported_levels(&self, catalog: &Catalog) -> BTreeMap<NodeId, FeatureLevel> {
        let own = NodeId(self.node());
        let others = catalog.coordinators.iter().filter(|(id, _)| **id != own);
        let addresses = others.clone().map(|(_, node)| node.address.clone());
        let peers = self.ask_peers(addresses, PEER_TIMEOUT, |peer| peer.status().map(|_| peer.node_info().supported));
        let peers = others.zip(peers).filter_map(|((id, _), (_, level))| Some((*id, level?)));
        let leaves = self.ask_leaves(|_| true, |leaf| leaf.status().map(|_| leaf.node_info().supported));
        let leaves = leaves.into_iter().filter_map(|(id, _, level)| Some((id, level.ok()?)));
        peers.chain(leaves).chain([(own, FeatureLevel::SUPPORTED)]).collect()
    }

    pub(super) fn show_cluster_nodes(&self) -> Result<Outcome> {
        let catalog = self.catalog();
        let supported = self.supported_levels(&catalog);
        let cluster = if catalog.cluster_id == 0 { String::new() } else { format!("{:016x}", catalog.cluster_id) };
        let row = |id: &NodeId, kind: &str, address: &str| {
            let (host, port) = parts(address);
            let supported = supported.get(id).map(FeatureLevel::to_string).unwrap_or_default();
            [id.0.to_string(), kind.to_owned(), host, port, cluster.clone(), catalog.feature_level.to_string(), supported]
        };
        let coordinators = catalog.coordinators.iter().map(|(id, node)| row(id, "coordinator", &node.address));
        let rows: Vec<_> = coordinators.chain(catalog.leaves.iter().map(|(id, leaf)| row(id, "leaf", &leaf.address))).collect();
        text_table(&["Node_ID", "Type", "Host", "Port", "Cluster_ID", "Feature_Level", "Supported_Feature_Level"], &rows)
    }
}
