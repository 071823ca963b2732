//! Whether a leaf is ready: it is online and its copies have caught up, so the next leaf may be restarted.
//!
//! The leaf's copy of the catalog decides, because only a replica that the catalog lists can take over.

use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use stoa_catalog::{Catalog, NodeId, partitions_are};
use stoa_leaf::{Leaf, kept_catalog};
use stoa_rpc::leaf::LeafService as _;

/// See the module.
pub(super) struct LeafReadiness {
    folder: PathBuf,
    /// The last catalog copy that was read; `None` until one is as new as the orders.
    catalog: Mutex<Option<Catalog>>,
}

impl LeafReadiness {
    pub fn new(folder: &Path) -> LeafReadiness {
        LeafReadiness { folder: folder.to_owned(), catalog: Mutex::default() }
    }

    /// Fails with the reason if the leaf is not ready.
    pub fn check(&self, leaf: &Leaf) -> Result<(), String> {
        let (id, (ordered, kept)) = (NodeId(leaf.node_info().identity.node), leaf.catalog_versions());
        if id.0 == 0 {
            // It is ready for ADD LEAF, which a deployment may run only once all nodes are ready.
            return Ok(());
        }
        if ordered == 0 {
            return Err("this leaf has not heard from the leader since it started".to_owned());
        }
        let mut cached = self.catalog.lock();
        if cached.as_ref().map_or(kept >= ordered, |catalog| catalog.version != kept) {
            *cached = kept_catalog(&self.folder).and_then(|bytes| Catalog::decode_copy(&bytes).ok()).or(cached.take());
        }
        let catalog = cached.as_ref().ok_or("this leaf has not stored the current catalog yet")?;
        if !catalog.is_online(id) {
            return Err("this leaf is not online in its cluster: see SHOW LEAVES".to_owned());
        }
        for (name, database) in catalog.live_databases() {
            let mut behind = vec![];
            for (ordinal, copies) in (0u32..).zip(database.partitions.iter().map(|partition| &partition.copies)) {
                if copies.spares.contains(&id) {
                    behind.push(ordinal);
                } else if catalog.version >= ordered && copies.all().any(|copy| copy == id) {
                    leaf.check_role(name, ordinal).map_err(|failure| failure.message)?;
                }
            }
            if !behind.is_empty() {
                return Err(format!("this leaf is catching up: {} not in sync", partitions_are(&behind, database.sql_name())));
            }
        }
        Ok(())
    }
}
