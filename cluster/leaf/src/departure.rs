//! Before a leaf stops, it asks the leader to move its roles to other copies.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use stoa_replication::internal::Periods;
use stoa_rpc::identity::NodeDirectory;
use stoa_rpc::internal::{Departure, HandOverStep};
use stoa_rpc::replication::FeatureLevel;
use stoa_rpc::{Failure, FailureKind, PeerPool, Result, parallel};

use crate::Leaf;

const RETRY: Duration = Duration::from_millis(100);

impl Leaf {
    /// Hands over the masters, within `limit`. After a failure, stopping causes an ordinary failover.
    #[doc(hidden)]
    pub fn hand_over(&self, pool: PeerPool, limit: Duration) {
        let (node, began, pool) = (self.identity.local(), Instant::now(), Arc::new(pool));
        if node.level < FeatureLevel::V2 || self.silence().is_none() {
            return;
        }
        while let Some(limit) = limit.checked_sub(began.elapsed()) {
            let Some(leader) = find_leader(&pool, self.identity.coordinators(), limit) else { return };
            let departure = Departure { leaf: node.identity.node, incarnation: self.incarnation, limit };
            match request(&pool, leader, departure) {
                Ok(()) => return,
                // The leader may be stopping too.
                Err(_) if began.elapsed() < Periods::current().election * 4 => std::thread::sleep(RETRY),
                Err(failure) => return tracing::warn!(%failure, "could not hand over the masters of this leaf"),
            }
        }
    }
}

/// The leader's address, which is empty during an election. `None` unless a majority of the coordinators responds.
fn find_leader(pool: &Arc<PeerPool>, coordinators: Vec<String>, limit: Duration) -> Option<String> {
    let deadline = Instant::now() + limit.min(Periods::DEFAULT.heartbeat_timeout * 2);
    let (majority, (sender, replies)) = (coordinators.len() / 2 + 1, mpsc::channel());
    for address in coordinators {
        let (pool, sender) = (pool.clone(), sender.clone());
        parallel::detach(move || drop(sender.send(pool.peer(&address).and_then(|peer| peer.status()))));
    }
    drop(sender);
    let replies = std::iter::from_fn(|| replies.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok());
    let leaders: Vec<String> = replies.flatten().take(majority).map(|status| status.leader).collect();
    (leaders.len() == majority).then(|| leaders.into_iter().max())?
}

fn request(pool: &Arc<PeerPool>, leader: String, departure: Departure) -> Result<()> {
    let failure = |what: &str| Err(Failure::new(FailureKind::Retryable, what));
    if leader.is_empty() {
        return failure("the cluster has no leader");
    }
    // Connecting to a hung node can take longer than the limit.
    let (pool, (sender, reply)) = (pool.clone(), mpsc::channel());
    parallel::detach(move || {
        drop(sender.send(pool.peer(&leader).and_then(|peer| peer.hand_over(HandOverStep::Request, departure))));
    });
    reply.recv_timeout(departure.limit).unwrap_or_else(|_| failure("the leader is not responding"))
}
