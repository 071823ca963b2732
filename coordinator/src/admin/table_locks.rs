//! Sends the table locks and DDL barriers of this coordinator's sessions to the other coordinators.

use std::sync::Arc;
use std::time::Duration;

use stoa_admin::internal::BarrierRequest;
use stoa_admin::{LockStep, TableLock};
use stoa_catalog::{FeatureLevel, NodeId};
use stoa_replication::internal::Periods;

use super::ClusterAdmin;

/// The holder of a named lock counts its fixed lease from the start of a round, so two rounds must fit into it.
const NAME_REPLY_LIMIT: Duration = Duration::from_millis(2500);
/// Writers may be held back while a barrier waits for replies.
const BARRIER_REPLY_LIMIT: Duration = Duration::from_millis(750);

impl ClusterAdmin {
    /// See [`stoa_engine::ClusterStore::request_table_locks`].
    pub(crate) fn request_table_locks(&self, id: u64, step: LockStep, locks: &[TableLock]) -> Vec<(String, Option<bool>)> {
        let (catalog, own) = (self.catalog(), NodeId(self.node()));
        let others = catalog.coordinators.iter().filter(|(node, _)| **node != own).map(|(_, other)| other.address.clone());
        if catalog.feature_level < FeatureLevel::V1 {
            return others.map(|address| (address, None)).collect();
        }
        let locks: Arc<[TableLock]> = locks.into();
        // Two rounds must fit into the time for which the holder relies on its lease, even if a coordinator hangs.
        let table_limit = Periods::current().table_lease / 4;
        let limit = if matches!(step, LockStep::AcquireName | LockStep::ReleaseName) { NAME_REPLY_LIMIT } else { table_limit };
        self.ask_peers(others, limit, move |peer| peer.table_locks(id, step, &locks))
    }
}

/// See [`stoa_engine::ClusterStore::request_barrier`].
pub(crate) fn request_barrier(admin: &ClusterAdmin, request: &BarrierRequest, silent: &mut Vec<String>) -> Option<Duration> {
    let (catalog, own) = (admin.catalog(), NodeId(admin.node()));
    if catalog.feature_level < FeatureLevel::V2 {
        return None;
    }
    let others = catalog.coordinators.iter().filter(|(node, other)| **node != own && !silent.contains(&other.address));
    let addresses = others.map(|(_, other)| other.address.clone());
    let (request, version) = (request.clone(), catalog.version);
    let replies = admin.ask_peers(addresses, BARRIER_REPLY_LIMIT, move |peer| peer.barrier(&request, version));
    silent.extend(replies.iter().filter(|(_, reply)| reply.is_none()).map(|(address, _)| address.clone()));
    replies.into_iter().filter_map(|(_, reply)| reply.flatten()).max()
}

/// The transactions that a barrier releases must see the schema change, so the request waits for the sender's catalog.
pub(crate) fn serve_barrier(admin: &ClusterAdmin, request: &BarrierRequest, version: u64) -> Option<Duration> {
    admin.wait_for(version, BARRIER_REPLY_LIMIT / 2);
    admin.table_locks.serve_barrier(request)
}
