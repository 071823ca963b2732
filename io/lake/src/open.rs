//! Opens snapshots: from a location, which has no final slash, or from the identity that another process has pinned.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stoa_files::internal::Snapshot;

use crate::iceberg::Version;
use crate::storage::Storage;
use crate::{Result, delta, iceberg, invalid};

/// All that decides the files of a snapshot and their order.
#[derive(Serialize, Deserialize)]
pub(crate) enum Identity {
    Iceberg(iceberg::Pinned),
    Delta(delta::Pinned),
}

impl Identity {
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }
}

/// A snapshot of the Iceberg table with this metadata file, or in this folder.
///
/// # Errors
/// If the metadata cannot be read, uses an unsupported feature, or has no such snapshot.
pub fn open_iceberg(storage: &Storage, location: &str, version: Version) -> Result<Arc<dyn Snapshot>> {
    iceberg::open(storage, iceberg::pin_location(storage, location, version)?)
}

/// The current snapshot of the Iceberg table with this metadata. Errors call the table `name`.
///
/// # Errors
/// As [`open_iceberg`].
pub fn open_iceberg_metadata(storage: &Storage, name: &str, metadata: &[u8]) -> Result<Arc<dyn Snapshot>> {
    iceberg::open(storage, iceberg::pin_json(name, metadata)?)
}

/// A version of the Delta Lake table in a folder; `None`: the latest.
///
/// # Errors
/// If the log cannot be read, is incomplete, or requires an unsupported feature.
pub fn open_delta(storage: &Storage, root: &str, version: Option<u64>) -> Result<Arc<dyn Snapshot>> {
    delta::open(storage, delta::pin(storage, root, version)?)
}

/// The snapshot that [`Snapshot::encode`] has described.
///
/// # Errors
/// If its metadata is gone, or this process may not read it.
pub fn reopen(storage: &Storage, identity: &[u8]) -> Result<Arc<dyn Snapshot>> {
    match serde_json::from_slice(identity).map_err(|error| invalid("a shared snapshot", error))? {
        Identity::Iceberg(pinned) => iceberg::open(storage, pinned),
        Identity::Delta(pinned) => delta::open(storage, pinned),
    }
}
