//! Latency probes of the leaves. Every coordinator sends them, also to offline leaves, so a new leader already knows the slow ones.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use metrics::gauge;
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
            if let Some(probed) = &probed {
                let (reply, catalog) = (self.probes.probe_latency(probed), admin.catalog());
                let (mut fencing, now) = monitor.observations();
                let latencies = fencing.latencies_mut();
                match reply {
                    Ok((round_trip, report)) => pause = latencies.sample(&catalog, id, round_trip, &report, now),
                    Err(_) => latencies.missed(id),
                }
                export(probed, |signal| latencies.mean(id, signal));
            }
            std::thread::sleep(pause);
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
