//! The leaf's side of the global settings. They arrive with its copy of the catalog, which it does not interpret.

use std::path::PathBuf;
use std::sync::Arc;

use stoa_ingest::source::AllowedSource;
use stoa_rpc::Result;
use stoa_rpc::leaf::{CatalogReply, CatalogUpdate};

use crate::Leaf;

/// Applies the settings in a leaf's copy of the catalog.
pub trait SettingsFollower: Send {
    /// The leaf has stored a whole copy, or a delta.
    fn follow(&self, copy: &[u8], is_delta: bool);

    /// The settings in effect, in JSON.
    fn report(&self) -> Vec<u8>;
}

impl Leaf {
    /// Passes the stored copy of the catalog to `follower`, and then each update.
    #[doc(hidden)]
    pub fn follow_settings(&self, follower: Box<dyn SettingsFollower>) {
        self.follower.lock().insert(follower).follow(&self.kept.catalog(), false);
    }

    /// Replaces the folders and sources that queries and pipelines may read.
    #[doc(hidden)]
    pub fn set_allow_lists(&self, files: Arc<[PathBuf]>, sources: Arc<[AllowedSource]>) {
        *self.runner.files.lock() = files;
        *self.runner.pipeline_sources.lock() = sources;
    }

    pub(crate) fn store_and_follow(&self, update: &CatalogUpdate, cluster: u64, ordered: u64) -> Result<CatalogReply> {
        // Held throughout, so that updates are applied in the order in which they were stored.
        let follower = self.follower.lock();
        let reply = self.kept.store(update, cluster, ordered)?;
        if let (CatalogReply::Stored, Some(follower)) = (&reply, &*follower) {
            follower.follow(&update.data, update.base.is_some());
        }
        Ok(reply)
    }
}
