//! A coordinator: the cluster as a store for sessions of the engine, the supervision of leaves, administration, and the services of the
//! node.
//!
//! On disk, `node.json` holds the coordinator's id and `catalog/raft.redb` the Raft log and catalog snapshots.

#![forbid(unsafe_code)]

mod accounts;
mod admin;
pub mod cluster;
mod ddl_recovery;
mod directory;
mod expiry;
mod membership;
mod mysql;
mod observer;
mod prepared;
mod processes;
mod reconciliation;
mod service;
mod statements;
mod supervision;
mod ttl;
mod verification;
mod watermark_file;

/// Items for the `stoa` program. They are not part of the Rust API.
#[doc(hidden)]
pub mod internal {
    pub use crate::admin::settings::{current_settings, follow_settings};
}

use stoa_engine::internal::INTERNAL_USER as CLUSTER;

pub use admin::ClusterAdmin;
pub use cluster::Cluster;
pub use membership::Membership;
pub use mysql::MySqlBackend;
pub use observer::{LITTLE_ROOM, Observer};
pub use processes::Processes;
pub use service::{Coordinator, DEFAULT_DATABASE};
pub use stoa_catalog::decisions::LeafTimeouts;
pub use supervision::Supervisor;
pub use watermark_file::WatermarkFile;
