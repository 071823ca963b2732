//! Feeds [`Fencing`] with clock samples and reports, and fences this coordinator if its own clock is wrong.
//!
//! Every coordinator measures for itself, so this needs no leader, and a new leader already knows the faults. A statement starts only if
//! the wall clock has not jumped since the majority confirmed it: `now()`, backups and dropped tables do not get the time of a jump.
//! The exception is a cluster in which no coordinator has a correct clock: it keeps serving.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard, RwLock};
use stoa_catalog::decisions::{Fencing, LeafTimeouts};
use stoa_catalog::{Catalog, FeatureLevel, NodeId};
use stoa_columnstore::Clock;
use stoa_rpc::replication::{Orders, Report};
use stoa_rpc::{Failure, FailureKind, LeafPool, Result};

use super::ClusterAdmin;
use super::freshness::Freshness;
use super::probes::now as wall_clock;
use crate::cluster::Shared;

/// How often a coordinator samples the nodes to which it sends no orders.
pub(crate) const SAMPLE_PERIOD: Duration = Duration::from_secs(1);
/// How often it checks its own clock.
const CHECK_PERIOD: Duration = Duration::from_millis(100);
/// How long a statement waits for the verdict after a jump or a start.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(10);
/// After so many failed heartbeats in a row, over at least as many seconds, a leaf counts as unreachable.
const MISSES: u64 = 5;

/// The observations of one coordinator.
pub(crate) struct Monitor {
    epoch: Instant,
    pub freshness: Freshness,
    fencing: Mutex<Fencing>,
    own: RwLock<OwnClock>,
    /// Since when and how often the heartbeats of a leaf have failed.
    misses: Mutex<BTreeMap<NodeId, (Instant, u64)>>,
}

#[derive(Default)]
struct OwnClock {
    /// `None`: clocks are not supervised.
    max_offset: Option<Duration>,
    /// The wall clock at the epoch, by the last sample, if that is trusted.
    trusted: Option<i128>,
    /// Why this coordinator is fenced.
    fault: Option<String>,
    /// The clock is wrong, but no other coordinator can take over.
    tolerated: bool,
}

impl Default for Monitor {
    fn default() -> Monitor {
        Monitor {
            epoch: Instant::now(),
            freshness: Freshness::default(),
            fencing: Mutex::default(),
            own: RwLock::default(),
            misses: Mutex::default(),
        }
    }
}

impl Monitor {
    pub fn configure(&self, max_offset: Duration, timeouts: LeafTimeouts, slow: Duration) {
        *self.fencing.lock() = Fencing::new(max_offset, timeouts);
        self.fencing.lock().latencies_mut().set_threshold(slow);
        self.own.write().max_offset = Some(max_offset);
        self.freshness.enable();
    }

    /// The observations, and the time on their clock.
    pub fn observations(&self) -> (MutexGuard<'_, Fencing>, Duration) {
        (self.fencing.lock(), self.epoch.elapsed())
    }

    /// The verdicts on all observations so far.
    pub fn verdicts(&self, catalog: &Catalog) -> MutexGuard<'_, Fencing> {
        let mut fencing = self.fencing.lock();
        fencing.update(catalog, self.epoch.elapsed());
        fencing
    }

    /// The fault that a leaf shows in its `/health`; empty if it has none.
    pub fn fault(&self, catalog: &Catalog, leaf: NodeId) -> String {
        self.fencing.lock().fault(catalog, leaf).unwrap_or_default()
    }

    /// Sends a heartbeat, exchanges logical clocks with it, and records the outcome.
    pub fn heartbeat(&self, pool: &LeafPool, (id, address): (NodeId, &str), clock: &Clock, orders: Orders) -> Result<Report> {
        let began = Instant::now();
        let reply = pool.leaf(address).and_then(|leaf| {
            let sent = self.epoch.elapsed();
            let report = leaf.heartbeat(&Arc::new(Orders { timestamp: clock.tick(), ..orders }))?;
            clock.observe(report.timestamp);
            self.freshness.note_leaf(id, &report, self.epoch + sent);
            self.fencing.lock().heard(id, &report, sent, self.epoch.elapsed());
            Ok(report)
        });
        if reply.is_ok() {
            self.misses.lock().remove(&id);
        } else {
            self.freshness.note_failure(id, began.elapsed());
            self.fencing.lock().missed(id);
            self.misses.lock().entry(id).or_insert((Instant::now(), 0)).1 += 1;
        }
        reply
    }

    /// The addresses of the online leaves that this coordinator cannot reach.
    pub fn unreachable<'a>(&self, catalog: &'a Catalog) -> Vec<(NodeId, &'a str)> {
        let mut misses = self.misses.lock();
        misses.retain(|id, _| catalog.is_online(*id));
        let lasting = misses.iter().filter(|(_, (since, count))| since.elapsed().as_secs().min(*count) >= MISSES);
        lasting.filter_map(|(id, _)| Some((*id, catalog.leaves.get(id)?.address.as_str()))).collect()
    }

    /// Fails if this coordinator is fenced.
    pub fn check(&self) -> Result<()> {
        let refuse = |fault| Failure::new(FailureKind::Retryable, format!("this coordinator is fenced: {fault}"));
        self.own.read().fault.as_ref().map_or(Ok(()), |fault| Err(refuse(fault.clone())))
    }
}

impl ClusterAdmin {
    pub(crate) fn monitor(&self) -> &Monitor {
        &self.supervision.monitor
    }

    /// Whether the wall clock is within bounds and has not jumped since that was established.
    pub(crate) fn clock_is_trusted(&self) -> bool {
        let (own, epoch) = (self.monitor().own.read(), self.monitor().epoch);
        let at_epoch = i128::from(wall_clock()) - epoch.elapsed().as_micros() as i128;
        own.max_offset.is_none_or(|limit| own.trusted.is_some_and(|trusted| trusted.abs_diff(at_epoch) <= limit.as_micros()))
    }

    /// Waits until the wall clock is trusted or tolerated. Fails if this coordinator is fenced instead.
    pub(crate) fn wait_for_clock(&self) -> Result<()> {
        let mut began = None;
        while !self.clock_is_trusted() && !self.monitor().own.read().tolerated {
            self.monitor().check()?;
            if began.get_or_insert_with(Instant::now).elapsed() > VERDICT_TIMEOUT {
                return Err(Failure::new(FailureKind::Retryable, "this coordinator is fenced: its clock cannot be verified"));
            }
            std::thread::sleep(CHECK_PERIOD / 10);
        }
        Ok(())
    }

    /// Asks the other coordinators for the time, without waiting for them.
    fn sample_coordinators(self: &Arc<Self>, catalog: &Catalog) {
        for (&id, other) in catalog.coordinators.iter().filter(|(id, _)| id.0 != self.node()) {
            let (admin, address) = (self.clone(), other.address.clone());
            stoa_rpc::parallel::detach(move || {
                let (monitor, began) = (admin.monitor(), Instant::now());
                let reply =
                    admin.membership.peers().peer(&address).and_then(|peer| Ok((monitor.epoch.elapsed(), peer.status()?)));
                let Ok((sent, status)) = reply else { return monitor.freshness.note_failure(id, began.elapsed()) };
                monitor.freshness.note_coordinator(id, &status, monitor.epoch + sent);
                monitor.fencing.lock().sample(id, status.time, sent, monitor.epoch.elapsed());
            });
        }
    }

    /// Samples the own clock and applies the verdict. `on_trusted` gets the sample before statements may rely on it.
    fn check_own_clock(&self, catalog: &Catalog, on_trusted: impl FnOnce(u64)) {
        let (monitor, id) = (self.monitor(), NodeId(self.node()));
        let (before, wall, now) = (monitor.epoch.elapsed(), wall_clock(), monitor.epoch.elapsed());
        monitor.fencing.lock().sample(id, wall, before, now);
        let verdicts = monitor.verdicts(catalog);
        // A sample during which the thread was suspended agrees with too much.
        let (trusted, fault) = (verdicts.is_trusted(id, now) && now - before < CHECK_PERIOD, verdicts.clock_fault(id));
        let tolerated = fault.is_some() && !verdicts.is_fenced(catalog, id);
        let fault = fault.filter(|_| !tolerated);
        drop(verdicts);
        if trusted {
            on_trusted(wall);
        }
        if let Ok(consensus) = self.membership.consensus() {
            consensus.set_yielding(fault.is_some());
        }
        let mut own = monitor.own.write();
        match (&own.fault, &fault) {
            (None, Some(fault)) => tracing::warn!("this coordinator is fenced and refuses statements: {fault}"),
            (Some(_), None) => tracing::info!("this coordinator is no longer fenced and accepts statements"),
            _ => {}
        }
        own.tolerated = tolerated;
        (own.trusted, own.fault) = (trusted.then(|| i128::from(wall) - now.as_micros() as i128), fault);
    }
}

/// Watches the clocks of the coordinators until `ended` is set.
pub(crate) fn watch_clocks(shared: &Shared, ended: &AtomicBool) {
    let (admin, mut next_samples, mut members, mut anchored) = (&shared.admin, Instant::now(), 0, false);
    while !ended.load(Ordering::Relaxed) {
        let catalog = admin.catalog();
        if catalog.coordinators.contains_key(&NodeId(admin.node())) {
            if Instant::now() >= next_samples || members != catalog.coordinators.len() {
                admin.sample_coordinators(&catalog);
                (next_samples, members) = (Instant::now() + SAMPLE_PERIOD, catalog.coordinators.len());
            }
            admin.check_own_clock(&catalog, |wall| {
                // Older releases take timestamps from their wall clocks, so the logical clock keeps up while any may be present.
                if !catalog.leaves.is_empty() && (!anchored || catalog.feature_level < FeatureLevel::V1) {
                    shared.clock.observe(wall);
                    anchored = true;
                }
            });
        }
        admin.wait_for_change(catalog.version, CHECK_PERIOD);
    }
}
