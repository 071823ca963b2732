//! Lease renewal: one thread and one call per other leaf, for all partitions. It is separate from log shipping, so that a slow disk or a
//! large segment does not stop reads.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::thread::Thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_replication::internal::Periods;
use stoa_rpc::replication::LeaseRequest;
use stoa_rpc::{Failure, FailureKind, Result};

use super::{ReplicaSender, Shipping};

/// The monotonic time of this process.
pub(crate) fn uptime() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed()
}

/// The leaves that grant leases, by address.
#[derive(Default)]
pub(crate) struct Renewals(Mutex<BTreeMap<String, Peer>>);

struct Peer {
    thread: Thread,
    masters: Vec<Arc<Shipping>>,
}

impl Renewals {
    /// Sends the next requests now.
    pub fn wake(&self) {
        self.0.lock().values().for_each(|peer| peer.thread.unpark());
    }

    /// The next requests to a leaf. If there are none, its thread must end.
    fn requests(&self, address: &str) -> (Vec<Arc<Shipping>>, Vec<LeaseRequest>) {
        let (mut peers, mut all) = (self.0.lock(), Vec::new());
        if let Some(peer) = peers.get_mut(address) {
            peer.masters.retain(|master| {
                let Some(request) = master.lease_request(address) else { return false };
                let continues = !request.release;
                all.push((master.clone(), request));
                continues
            });
        }
        if all.is_empty() {
            peers.remove(address);
        }
        all.into_iter().unzip()
    }
}

impl ReplicaSender {
    /// Renews the lease of a master at a leaf for as long as it feeds the copy there.
    pub fn keep_lease(self: &Arc<Self>, address: &str, master: &Arc<Shipping>) -> Result<()> {
        let mut peers = self.renewals.0.lock();
        if let Some(peer) = peers.get_mut(address) {
            peer.masters.retain(|other| !Arc::ptr_eq(other, master));
            peer.masters.push(master.clone());
            peer.thread.unpark();
            return Ok(());
        }
        let (sender, to) = (self.clone(), address.to_owned());
        let spawned = std::thread::Builder::new().name("stoa-lease".to_owned()).spawn(move || sender.renew(&to));
        let spawned = spawned.map_err(|e| Failure::new(FailureKind::Retryable, format!("cannot start a thread: {e}")))?;
        peers.insert(address.to_owned(), Peer { thread: spawned.thread().clone(), masters: vec![master.clone()] });
        Ok(())
    }

    fn renew(&self, address: &str) {
        loop {
            let (masters, requests) = self.renewals.requests(address);
            if masters.is_empty() {
                return;
            }
            let sent = uptime();
            // Log shipping reports a leaf that does not answer.
            let granted = self.peers.leaf(address).and_then(|leaf| leaf.renew_leases(requests)).unwrap_or_default();
            for (index, master) in masters.iter().enumerate() {
                if granted.get(index) == Some(&true) { master.granted(address, sent) } else { master.refused() }
            }
            std::thread::park_timeout((sent + Periods::current().lease_renewal()).saturating_sub(uptime()));
        }
    }
}
