//! The connection pool for leaves.

use std::sync::Arc;
use std::time::Duration;

use stoa_replication::FeatureLevel;
use stoa_replication::internal::LatencyReport;

use super::{OpenLeaf, RemoteLeaf};
use crate::connection::{Connections, SHORT};
use crate::identity::NodeDirectory;
use crate::leaf::metadata::{self, PendingStatistics};
use crate::leaf::{Delivery, LeafService, QuerySetup};
use crate::query::direct::{DirectQuery, Snapshot};
use crate::replication::append::CommitLink;
use crate::statement::participant::Participant;
use crate::{Io, Result, Security};

/// The shortest silence after which a leaf counts as hung.
const LEAST_SILENCE: Duration = Duration::from_millis(100);

/// Connections to leaves, made when they are first needed and again after they broke.
pub struct LeafPool {
    connections: Connections<OpenLeaf>,
    silence: Duration,
}

impl LeafPool {
    /// An empty pool.
    #[must_use]
    pub fn new(io: Io, security: Security) -> LeafPool {
        LeafPool { connections: Connections::new(io, security, SHORT), silence: SHORT }
    }

    /// The same, for leaves that count as hung when they do not answer for so long: what runs on them then fails. It is no limit on how
    /// long a query takes; status calls run beside it.
    #[must_use]
    pub fn with_silence(self, silence: Duration) -> LeafPool {
        let silence = silence.max(LEAST_SILENCE);
        LeafPool { connections: self.connections.with_entry_limit(silence), silence }
    }

    /// Checks every connection against the identities in `directory` from now on.
    pub fn set_directory(&self, directory: Arc<dyn NodeDirectory>) {
        self.connections.set_directory(directory);
    }

    /// Runs `task` on a temporary connection to whichever leaf is at an address.
    ///
    /// # Errors
    /// If it cannot be reached, has another secret, or does not support the cluster's feature level.
    pub fn inspect<R>(&self, address: &str, task: impl FnOnce(&dyn LeafService) -> R) -> Result<R> {
        self.connections.inspect(address, |open| task(&self.remote(open)))
    }

    /// The cluster's feature level, as far as this node knows.
    #[must_use]
    pub fn feature_level(&self) -> FeatureLevel {
        self.connections.local().level
    }

    /// The round-trip time to the leaf at an address, and its own measurements.
    ///
    /// # Errors
    /// If it does not answer.
    #[doc(hidden)]
    pub fn probe_latency(&self, address: &str) -> Result<(Duration, LatencyReport)> {
        crate::direct::periodic::probe_latency(&self.remote(self.connections.get(address)?))
    }

    /// Starts [`LeafService::table_statistics`], and returns the wait for it.
    ///
    /// # Errors
    /// As [`LeafPool::leaf`].
    #[doc(hidden)]
    pub fn statistics(&self, address: &str, database: &str, ordinals: &[u32], tables: &[String]) -> Result<PendingStatistics> {
        metadata::statistics(&self.remote(self.connections.get(address)?), database, ordinals, tables)
    }

    /// Gives up the leaf at an address: what waits for it now fails, and may be tried again elsewhere.
    pub fn hang_up(&self, address: &str) {
        self.connections.hang_up(address);
    }

    /// The leaf at an address.
    ///
    /// # Errors
    /// If it cannot be reached, speaks another version, or has another secret.
    pub fn leaf(&self, address: &str) -> Result<Arc<dyn LeafService>> {
        Ok(Arc::new(self.remote(self.connections.get(address)?)))
    }

    /// The connection to a leaf, if it is open and takes direct calls. Does not block.
    #[doc(hidden)]
    #[must_use]
    pub fn commit_link(&self, address: &str) -> Option<CommitLink> {
        Some(self.remote(self.connections.if_open(address)?)).filter(|leaf| leaf.has_direct_calls).map(CommitLink)
    }

    /// A transaction on the leaf at an address. `has_direct_calls`: the cluster had feature level 2 when the transaction began.
    ///
    /// # Errors
    /// As [`LeafPool::leaf`].
    #[doc(hidden)]
    pub fn participant(&self, address: &str, has_direct_calls: bool) -> Result<Participant> {
        Ok(Participant::new(RemoteLeaf { open: self.connections.get(address)?, silence: self.silence, has_direct_calls }))
    }

    /// A query on the leaf that the setup names. Needs feature level 2.
    ///
    /// # Errors
    /// As [`LeafPool::leaf`].
    #[doc(hidden)]
    pub fn query(&self, setup: QuerySetup) -> Result<DirectQuery> {
        Ok(DirectQuery::new(self.remote(self.connections.get(&setup.address)?), setup.query, Snapshot::Committed(setup)))
    }

    /// As [`LeafService::receive`], for a query that may not have begun on that leaf yet.
    ///
    /// # Errors
    /// As [`LeafPool::leaf`].
    #[doc(hidden)]
    pub fn delivery(&self, address: &str, query: u64, number: u32) -> Result<Box<dyn Delivery>> {
        let leaf = self.remote(self.connections.get(address)?);
        Ok(leaf.open_delivery(query, number, leaf.has_direct_calls))
    }

    fn remote(&self, open: Arc<OpenLeaf>) -> RemoteLeaf {
        RemoteLeaf { open, silence: self.silence, has_direct_calls: self.feature_level() >= FeatureLevel::V2 }
    }
}
