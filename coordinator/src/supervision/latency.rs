//! Latency probes of the leaves. Every coordinator sends them, also to offline leaves, so a new leader already knows the slow ones.
//!
//! Probes are rare while all is well. A slow sample or a late heartbeat speeds up those of all leaves, so that a common delay does not
//! make an outlier of the leaf that was probed first.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use metrics::gauge;
use parking_lot::{Condvar, Mutex};
use stoa_catalog::NodeId;
use stoa_catalog::internal::Signal;
use stoa_replication::internal::Periods;
use stoa_rpc::LeafPool;

use super::Watch;

const METRICS: [(Signal, &str); 3] = [
    (Signal::RoundTrip, "stoa_leaf_round_trip_seconds"),
    (Signal::Sync, "stoa_leaf_sync_seconds"),
    (Signal::Link, "stoa_leaf_link_seconds"),
];

/// What the leader and a follower add to the pause between probes while all is well.
const LEADER_REST: Duration = Duration::from_millis(1600);
const FOLLOWER_REST: Duration = Duration::from_millis(9600);
/// How long an alarm lasts.
const ALARM: Duration = Duration::from_secs(5);
/// The gap between two reports that raises it. One retransmission exceeds it.
pub(super) const LATE_REPORT: Duration = Periods::DEFAULT.heartbeat.saturating_add(Duration::from_millis(150));

/// Makes the probes frequent for a while.
#[derive(Default)]
pub(super) struct Alarm {
    raised: Mutex<Option<Instant>>,
    changed: Condvar,
}

impl Alarm {
    pub fn raise(&self) {
        *self.raised.lock() = Some(Instant::now());
        self.changed.notify_all();
    }

    /// Waits for an alarm, and returns for how long.
    fn wait(&self, limit: Duration) -> Duration {
        let (began, mut raised) = (Instant::now(), self.raised.lock());
        if raised.is_none_or(|at| at.elapsed() >= ALARM) {
            self.changed.wait_for(&mut raised, limit);
        }
        began.elapsed()
    }
}

fn export(address: &str, latency: impl Fn(Signal) -> Option<Duration>) {
    for (signal, name) in METRICS {
        gauge!(name, "leaf" => address.to_owned()).set(latency(signal).unwrap_or_default().as_secs_f64());
    }
}

impl Watch {
    /// Probes a leaf until it is removed.
    pub(super) fn measure(&self, id: NodeId, ended: &AtomicBool) {
        let (admin, monitor) = (&self.shared.admin, self.shared.admin.monitor());
        let address = || admin.catalog().leaves.get(&id).map(|leaf| leaf.address.clone());
        while !self.over() && !ended.load(Ordering::Relaxed) {
            let (probed, mut pause) = (address(), Periods::current().heartbeat);
            let (alarm, mut is_calm) = (&self.supervision().alarm, false);
            if let Some(probed) = &probed {
                let (reply, catalog) = (self.probes.probe_latency(probed), admin.catalog());
                let (mut fencing, now) = monitor.observations();
                let latencies = fencing.latencies_mut();
                match reply {
                    Ok((round_trip, report)) => pause = latencies.sample(&catalog, id, round_trip, &report, now),
                    Err(_) => latencies.missed(id),
                }
                export(probed, |signal| latencies.mean(id, signal));
                is_calm = catalog.is_online(id) && latencies.is_calm(id);
                if catalog.is_online(id) && latencies.is_suspect(id) {
                    alarm.raise();
                }
            }
            std::thread::sleep(pause);
            if is_calm && !self.over() {
                let rest = alarm.wait(if admin.leads() { LEADER_REST } else { FOLLOWER_REST });
                monitor.observations().0.latencies_mut().postponed(id, rest);
            }
            if let Some(former) = probed.filter(|probed| address().as_ref() != Some(probed)) {
                export(&former, |_| None);
            }
        }
    }

    /// The pool for the next heartbeat. That of the probes has a longer timeout, without which a slow leaf could never report.
    pub(super) fn heartbeat_pool(&self, id: NodeId) -> &LeafPool {
        let (fencing, now) = self.shared.admin.monitor().observations();
        let delay = fencing.latencies().heartbeat_delay(id, now).unwrap_or_default();
        if delay > Periods::current().heartbeat_timeout * 2 { &self.probes } else { &self.leaves }
    }
}
