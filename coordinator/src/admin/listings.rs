//! What other nodes have for tables of `information_schema`. Nodes that do not answer, or are of a version without these calls, are left out:
//! lists of what happens are worth having without them.

use stoa_catalog::{LeafState, NodeId};
use stoa_engine::internal::AuthContext;
use stoa_engine::{History, NodeRows, PipelineStatus, Result};
use stoa_exec::MetricsHistory;
use stoa_rpc::ipc::read_chunk;
use stoa_rpc::peer::PeerService;

use super::ClusterAdmin;
use super::processes::REPLY_LIMIT;

/// Rows as they came; nothing if they are damaged.
fn node(address: String, chunk: Vec<u8>) -> Option<NodeRows> {
    let rows = read_chunk(chunk).ok()?.1.into_iter().next()?;
    Some(NodeRows { address, rows })
}

impl ClusterAdmin {
    /// The statements that ended last on every coordinator, as far as a user may see them.
    pub(crate) fn ended_statements(&self, history: &History, auth: &AuthContext<'_>) -> Result<Vec<NodeRows>> {
        let own = NodeRows { address: self.membership.address().to_owned(), rows: history.visible_to(auth)? };
        let user = auth.user.to_owned();
        Ok(self.with_peers(own, move |peer| peer.statements(&user)))
    }

    /// The metrics of every node over the last hour.
    pub(crate) fn metrics(&self, names: &[String]) -> Result<Vec<NodeRows>> {
        let rows = MetricsHistory::of_process().listing(names)?;
        let own = NodeRows { address: self.membership.address().to_owned(), rows };
        let asked = names.to_vec();
        let mut all = self.with_peers(own, move |peer| peer.metrics(&asked));
        let leaves = self.ask_leaves(|leaf| leaf.state == LeafState::Online, |leaf| leaf.metrics(names));
        all.extend(leaves.into_iter().filter_map(|(_, leaf, reply)| node(leaf.address, reply.ok()?)));
        Ok(all)
    }

    /// The status of the pipelines on the leader, unless that is this coordinator.
    pub(crate) fn leader_pipelines(&self, with_files: bool) -> Vec<PipelineStatus> {
        let leader = self.membership.consensus().ok().and_then(|consensus| consensus.leader()).filter(|_| !self.leads());
        let mut asked = self.ask_peers(leader.map(|leader| leader.address), REPLY_LIMIT, move |peer| peer.pipelines(with_files));
        asked.pop().and_then(|(_, reply)| serde_json::from_slice(&reply?).ok()).unwrap_or_default()
    }

    /// The rows of this coordinator, and what the others answer.
    fn with_peers(
        &self,
        own: NodeRows,
        question: impl Fn(&dyn PeerService) -> stoa_rpc::Result<Vec<u8>> + Clone + Send + 'static,
    ) -> Vec<NodeRows> {
        let (catalog, id) = (self.catalog(), NodeId(self.node()));
        let others = catalog.coordinators.iter().filter(|(other, _)| **other != id).map(|(_, other)| other.address.clone());
        let asked = self.ask_peers(others, REPLY_LIMIT, question);
        std::iter::once(own).chain(asked.into_iter().filter_map(|(address, reply)| node(address, reply?))).collect()
    }
}
