//! Keeps the leaves' copies of the catalog current, without delaying heartbeats.
//!
//! A leaf gets a delta from the last version that it accepted from this coordinator. Without one, or on request, it gets the whole catalog.

use std::thread::JoinHandle;

use parking_lot::Mutex;
use stoa_catalog::FeatureLevel;
use stoa_catalog::internal::Metadata;
use stoa_rpc::leaf::{CatalogReply, CatalogUpdate};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::cluster::Shared;

/// The last encoded update. Most leaves need the same one.
#[derive(Default)]
pub(super) struct UpdateCache(Mutex<Option<CatalogUpdate>>);

impl UpdateCache {
    fn get(&self, old: Option<&Metadata>, new: &Metadata) -> Result<CatalogUpdate> {
        let (mut last, base, version) = (self.0.lock(), old.map(|old| old.catalog.version), new.catalog.version);
        if let Some(update) = last.as_ref().filter(|last| (last.base, last.version) == (base, version)) {
            return Ok(update.clone());
        }
        let data = new.encode_copy(old);
        let data = data.map_err(|error| Failure::new(FailureKind::Fatal, format!("cannot encode the catalog: {error}")))?;
        Ok(last.insert(CatalogUpdate { cluster: new.catalog.cluster_id, base, version, data: data.into() }).clone())
    }
}

/// Sends the catalog to one leaf. Each of its threads returns the last catalog that the leaf accepted.
#[derive(Default)]
pub(super) struct CatalogSender(Option<JoinHandle<Option<Metadata>>>);

impl CatalogSender {
    /// Starts an update if the leaf has reported another version than the current one, unless one is running.
    pub fn update(&mut self, shared: &Shared, address: &str, reported: u64) {
        let (catalog, is_running) = (shared.admin.catalog(), self.0.as_ref().is_some_and(|thread| !thread.is_finished()));
        if is_running || catalog.version == reported || catalog.feature_level < FeatureLevel::V1 {
            return;
        }
        let mut accepted = self.0.take().and_then(|thread| thread.join().ok()?);
        let (shared, address) = (shared.clone(), address.to_owned());
        let run = move || {
            if let Err(failure) = send(&shared, &address, &mut accepted) {
                tracing::debug!(leaf = address, %failure, "cannot update the catalog copy of a leaf");
            }
            accepted
        };
        self.0 = std::thread::Builder::new().name("stoa-catalog".into()).spawn(run).ok();
    }
}

fn send(shared: &Shared, address: &str, accepted: &mut Option<Metadata>) -> Result<()> {
    let (admin, leaf) = (&shared.admin, shared.leaves.leaf(address)?);
    while admin.leads() {
        let metadata = admin.metadata();
        let update = admin.supervision().catalog_updates.get(accepted.as_ref(), &metadata)?;
        let is_done = match leaf.store_catalog(update)? {
            CatalogReply::Stored => accepted.insert(metadata).catalog.version == admin.catalog().version,
            CatalogReply::NeedsFull => accepted.take().is_none(),
        };
        if is_done {
            break;
        }
    }
    Ok(())
}
