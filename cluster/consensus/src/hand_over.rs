//! Leadership transfer, which `openraft` 0.9 lacks: the leader asks the follower with the longest log to start an ordinary election.
//!
//! The leader's own vote decides among three voters. Other followers refuse theirs until the leader's lease ends, so larger clusters need
//! a second election.

use std::time::Duration;

use openraft::network::RaftNetworkFactory;

use super::Raft;
use super::network::Peers;

/// Returns whether another node leads.
pub(super) async fn hand_over(raft: Raft, mut peers: Peers, lease: Duration) -> bool {
    let metrics = raft.metrics().borrow().clone();
    let (own, membership) = (metrics.id, metrics.membership_config.membership());
    let mut followers: Vec<u64> = membership.voter_ids().filter(|id| *id != own).collect();
    followers.sort_by_key(|id| std::cmp::Reverse(metrics.replication.as_ref().and_then(|matched| matched.get(id).copied())));
    for id in followers {
        let Some(node) = membership.get_node(&id) else { continue };
        let peer = peers.new_client(id, node).await;
        for _ in 0..2 {
            let term = raft.metrics().borrow().current_term;
            if !peer.campaign(term, lease / 2).await {
                break;
            }
            let wait = raft.wait(Some(lease + lease / 10));
            if wait.metrics(|now| now.current_leader.is_some_and(|leader| leader != own), "hand-over").await.is_ok() {
                return true;
            }
        }
    }
    false
}
