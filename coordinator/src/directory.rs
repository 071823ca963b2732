//! The node identities that a coordinator checks its connections against. They come from its copy of the catalog.

use std::sync::Arc;

use parking_lot::RwLock;
use stoa_catalog::{Catalog, NodeId};
use stoa_consensus::Consensus;
use stoa_rpc::identity::NodeDirectory;
use stoa_rpc::replication::NodeInfo;

type CatalogReader = Box<dyn Fn() -> Arc<Catalog> + Send + Sync>;

/// This coordinator's ID and catalog. It does not hold the consensus, whose own connections use it.
#[derive(Default)]
pub(crate) struct CatalogDirectory(RwLock<Option<(NodeId, CatalogReader)>>);

impl CatalogDirectory {
    pub fn follow(&self, consensus: &Consensus) {
        *self.0.write() = Some((consensus.id(), Box::new(consensus.catalog_reader())));
    }
}

impl NodeDirectory for CatalogDirectory {
    fn local(&self) -> NodeInfo {
        self.0.read().as_ref().map_or(NodeInfo::ANONYMOUS, |(id, catalog)| catalog().node_info(*id))
    }

    fn node_at(&self, address: &str) -> Option<u64> {
        let catalog = self.0.read().as_ref().map(|(_, catalog)| catalog())?;
        catalog.leaf(address).map(|(id, _)| id.0).or_else(|| catalog.coordinator(address).map(|(id, _)| id.0))
    }
}
