//! Background purging of the recycle bin. Every coordinator keeps the timers, so that they survive an election; the leader purges.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stoa_engine::{Expiry, RetryLimit};

use crate::access::CLUSTER;
use crate::cluster::{Cluster, Shared, delete_purged_tables};

const INTERVAL: Duration = Duration::from_millis(100);
const EXPIRY_ROUNDS: u64 = 5;
/// Rounds between two searches for purged tables on the leaves.
const SWEEP_ROUNDS: u64 = 300;

/// Runs until `ended` is set.
pub(crate) fn run(shared: &Shared, ended: &AtomicBool) {
    let shared = &Shared { retry_limit: RetryLimit::NEVER, ..shared.clone() };
    let (store, mut expiry) = (Cluster::named("", CLUSTER, shared), Expiry::default());
    // The catalog version at which each leaf was last searched.
    let mut swept = HashMap::new();
    for round in (1u64..).take_while(|_| !ended.load(Ordering::Relaxed)) {
        if round.is_multiple_of(EXPIRY_ROUNDS) {
            expiry.tick(&store, shared.admin.leads() && shared.admin.clock_is_trusted());
        }
        if round.is_multiple_of(SWEEP_ROUNDS) && shared.admin.leads() {
            let catalog = shared.admin.catalog();
            for (id, leaf) in catalog.leaves.iter().filter(|(id, _)| catalog.is_online(**id)) {
                if swept.get(id) != Some(&catalog.version) && delete_purged_tables(shared, &leaf.address).is_ok() {
                    swept.insert(*id, catalog.version);
                }
            }
        }
        std::thread::sleep(INTERVAL);
    }
}
