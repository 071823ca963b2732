//! Ends joint configurations that a change of the members left behind.
//!
//! A change has two entries in the log: a joint configuration, in which majorities of the old and of the new members are needed, and the
//! new members alone. If the leader is lost between the two, or gave up waiting, the second one is missing. The coordinator that leads next
//! writes it here: without it the loss of one member could stop the catalog that the others should bear.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::{ChangeMembers, ServerState};
use tokio::sync::Mutex;

use super::Raft;

/// How long a leader waits before it tries again.
const AGAIN: Duration = Duration::from_millis(200);

/// Ends what is left behind for as long as the node runs. `changing` is held by changes that are under way, which end by themselves.
pub(super) async fn end_joint(raft: Raft, changing: Arc<Mutex<()>>, limit: Duration) {
    let mut metrics = raft.metrics();
    loop {
        if left_behind(&raft).is_some() {
            let changing = changing.lock().await;
            if let Some(members) = left_behind(&raft) {
                let change = raft.change_membership(ChangeMembers::ReplaceAllVoters(members), false);
                match tokio::time::timeout(limit, change).await {
                    Ok(Ok(_)) => tracing::info!("completed an interrupted coordinator membership change"),
                    Ok(Err(error)) => tracing::debug!(%error, "cannot complete an interrupted coordinator membership change yet"),
                    Err(_) => {
                        tracing::debug!("a majority of the coordinators is needed to complete an interrupted membership change");
                    }
                }
            }
            drop(changing);
            tokio::time::sleep(AGAIN).await;
        } else if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// The members that a joint configuration leads to, if this node leads and has one.
fn left_behind(raft: &Raft) -> Option<BTreeSet<u64>> {
    let metrics = raft.metrics().borrow().clone();
    let configurations = metrics.membership_config.membership().get_joint_config();
    let is_left = metrics.state == ServerState::Leader && configurations.len() > 1;
    configurations.last().filter(|_| is_left).cloned()
}
