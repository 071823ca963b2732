//! Background purging of the recycle bin. Every coordinator keeps the timers, so that they survive an election; the leader purges.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stoa_engine::{Expiry, RetryLimit};

use crate::CLUSTER;
use crate::cluster::{Cluster, Shared};
use crate::reconciliation::Reconciler;

const INTERVAL: Duration = Duration::from_millis(100);
const EXPIRY_ROUNDS: u64 = 5;

/// Runs until `ended` is set.
pub(crate) fn run(shared: &Shared, ended: &AtomicBool) {
    let shared = &Shared { retry_limit: RetryLimit::NEVER, ..shared.clone() };
    let (store, mut expiry) = (Cluster::named("", CLUSTER, shared), Expiry::default());
    let mut reconciler = Reconciler::default();
    for round in (1u64..).take_while(|_| !ended.load(Ordering::Relaxed)) {
        if round.is_multiple_of(EXPIRY_ROUNDS) {
            expiry.tick(&store, shared.admin.leads() && shared.admin.clock_is_trusted());
        }
        reconciler.tick(shared);
        std::thread::sleep(INTERVAL);
    }
}
