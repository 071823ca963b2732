//! Supervision of the leaves by the leader: it sends them their roles from the catalog, gets reports about their copies, and changes the
//! catalog when a leaf is gone, back, behind or has caught up.
//!
//! A thread a leaf sends heartbeats. What follows from a report is decided ([`decisions`]) and changed in the catalog before the next one
//! is dealt with, one report at a time over all leaves: a master relies on it that a report was dealt with when orders name it. Data
//! moves only to copies that the catalog names: a leaf that is gone loses its roles to replicas that have everything, and a leaf that
//! is back brings its own copies up to date.

mod catalog_copies;
mod failover;
mod jobs;
mod latency;
mod orders;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_catalog::decisions::{self, LeafTimeouts, Line, MAX_CLOCK_OFFSET};
use stoa_catalog::internal::SLOW_LEAF_LATENCY;
use stoa_catalog::{Catalog, Command, LeafState, NodeId, Partition};
use stoa_engine::{Error, Result};
use stoa_replication::internal::Periods;
use stoa_rpc::LeafPool;
use stoa_rpc::identity::is_refusal;
use stoa_rpc::internal::until_tick;
use stoa_rpc::replication::{OrderSender, Orders, Report};

use crate::admin::fencing::{Monitor, SAMPLE_PERIOD, watch_clocks};
use crate::admin::stale_reference::EXCLUSION_DELAY;
use crate::admin::{Rejoin, mark_offline};
use crate::cluster::{Shared, archives};
use crate::verification::DropChecks;
use catalog_copies::{CatalogSender, UpdateCache};

/// A leaf whose log fails again and again begins a new term so often.
const NEW_TERM: Duration = Duration::from_secs(2);

/// The state of the leaves by their reports. Without heartbeats it is empty.
#[derive(Default)]
pub struct Supervision {
    /// Held while it is decided what follows from a report or from silence.
    deciding: Mutex<()>,
    known: Mutex<BTreeMap<NodeId, Known>>,
    /// Copies that jobs bring up to date, and since when.
    copying: Mutex<BTreeMap<Place, Instant>>,
    alarm: latency::Alarm,
    catalog_updates: UpdateCache,
    pub(crate) monitor: Monitor,
    pub(crate) drop_checks: DropChecks,
}

/// Database, partition and leaf of a copy.
type Place = (String, u32, NodeId);

/// What is known of a leaf.
struct Known {
    heard: Instant,
    /// Since when its next report is awaited; `None` while the last one is being applied.
    awaited: Option<Instant>,
    refused: Option<Instant>,
    report: Report,
    /// The incarnation and the number of the last report that was dealt with.
    processed: (u64, u64),
    /// When a partition of it began a new term because its log had failed.
    new_term: Option<Instant>,
    /// The incarnation that was found to have every database.
    whole: u64,
    /// When it could last not take part again, and why.
    kept_out: Option<(Instant, String)>,
}

impl Known {
    fn new() -> Known {
        Known {
            heard: Instant::now(),
            awaited: Some(Instant::now()),
            refused: None,
            report: Report::default(),
            processed: (0, 0),
            new_term: None,
            whole: 0,
            kept_out: None,
        }
    }
}

impl Supervision {
    /// Makes a decision while no report is being dealt with.
    pub(crate) fn exclusively<T>(&self, decide: impl FnOnce() -> T) -> T {
        let _deciding = self.deciding.lock();
        decide()
    }

    /// Whether a leaf has reported within `age` that it has no prepared transactions.
    pub(crate) fn has_none_prepared(&self, leaf: NodeId, age: Duration) -> bool {
        self.known.lock().get(&leaf).is_some_and(|known| known.report.none_prepared && known.heard.elapsed() < age)
    }

    /// Whether a leaf has missed two heartbeats in a row.
    pub(crate) fn is_silent(&self, leaf: NodeId) -> bool {
        let awaited = self.known.lock().get(&leaf).and_then(|known| known.awaited);
        awaited.is_some_and(|since| since.elapsed() >= Periods::current().heartbeat_timeout * 2)
    }

    /// A leaf has answered another call, while there were no heartbeats.
    pub(crate) fn heard(&self, leaf: NodeId) {
        let mut known = self.known.lock();
        let known = known.entry(leaf).or_insert_with(Known::new);
        (known.heard, known.refused) = (Instant::now(), None);
    }

    /// Notes which copies jobs bring up to date now. Every coordinator does.
    fn note_copies(&self, catalog: &Catalog) {
        let jobs = catalog.databases.iter().filter(|(_, database)| database.job.is_some());
        let copies = jobs.flat_map(|(name, database)| {
            let of = move |(ordinal, partition): (u32, &Partition)| {
                partition.copies.spares.iter().map(move |leaf| (name.clone(), ordinal, *leaf)).collect::<Vec<Place>>()
            };
            (0u32..).zip(&database.partitions).flat_map(of)
        });
        let mut known = self.copying.lock();
        *known = copies
            .map(|copy| (known.get(&copy).copied().unwrap_or_else(Instant::now), copy))
            .map(|(at, copy)| (copy, at))
            .collect();
    }

    /// For how long a job has brought a copy up to date, as far as this coordinator knows.
    pub(crate) fn copied_for(&self, name: &str, partition: u32, leaf: NodeId) -> Option<Duration> {
        self.copying.lock().get(&(name.to_owned(), partition, leaf)).map(Instant::elapsed)
    }

    /// Leaves that answer and take no part, and why, as the coordinator that leads knows it.
    pub(crate) fn kept_out(&self) -> BTreeMap<NodeId, String> {
        let why = |(id, known): (&NodeId, &Known)| Some((*id, known.kept_out.as_ref()?.1.clone()));
        self.known.lock().iter().filter_map(why).collect()
    }

    /// The last reports of the leaves.
    pub(crate) fn reports(&self) -> BTreeMap<NodeId, Report> {
        self.known.lock().iter().map(|(id, known)| (*id, known.report.clone())).collect()
    }
}

/// Looks after the leaves as long as it lives, whenever this coordinator leads.
pub struct Supervisor {
    ended: Arc<AtomicBool>,
    _pipelines: stoa_engine::PipelineScheduler,
}

impl Supervisor {
    /// Begins; `leaves` leads to the leaves, and is used for heartbeats alone.
    ///
    /// # Errors
    /// If there is no thread for it.
    pub fn start(shared: &Shared, leaves: LeafPool, timeouts: LeafTimeouts) -> Result<Supervisor> {
        Supervisor::with_max_clock_offset(shared, leaves, timeouts, MAX_CLOCK_OFFSET)
    }

    /// The same, and fences nodes whose clocks differ from the majority by more than `offset`.
    ///
    /// # Errors
    /// If there is no thread for it.
    pub fn with_max_clock_offset(
        shared: &Shared,
        leaves: LeafPool,
        timeouts: LeafTimeouts,
        offset: Duration,
    ) -> Result<Supervisor> {
        Supervisor::with_probes(shared, leaves, shared.leaves.clone(), timeouts, offset, None)
    }

    /// The same, with a pool for latency probes, and optionally another latency below which no leaf is slow.
    ///
    /// # Errors
    /// If there is no thread for it.
    #[doc(hidden)]
    pub fn with_probes(
        shared: &Shared,
        leaves: LeafPool,
        probes: Arc<LeafPool>,
        timeouts: LeafTimeouts,
        offset: Duration,
        slow: Option<Duration>,
    ) -> Result<Supervisor> {
        let ended = Arc::new(AtomicBool::new(false));
        shared.admin.check_identities(&leaves);
        shared.admin.check_identities(&probes);
        let (admin, level_ended) = (shared.admin.clone(), ended.clone());
        thread("stoa-feature-level", move || admin.watch_feature_level(&level_ended))?;
        shared.admin.monitor().configure(offset, timeouts, slow.unwrap_or(SLOW_LEAF_LATENCY));
        let (watched, clocks_ended) = (shared.clone(), ended.clone());
        thread("stoa-clocks", move || watch_clocks(&watched, &clocks_ended))?;
        let (clock, pool) = (shared.clock.clone(), shared.leaves.clone());
        shared.admin.membership.timer.get_or_init(|| Box::new(move |catalog| archives::change_time(&clock, &pool, catalog)));
        let (archived, archives_ended) = (shared.clone(), ended.clone());
        thread("stoa-archives", move || archives::run(&archived, &archives_ended))?;
        let watch = Watch { shared: shared.clone(), leaves: Arc::new(leaves), probes, timeouts, ended: ended.clone() };
        thread("stoa-supervisor", move || watch.run())?;
        let (shared, recovery_ended) = (shared.clone(), ended.clone());
        let (expiry_shared, expiry_ended) = (shared.clone(), recovery_ended.clone());
        thread("stoa-expiry", move || crate::expiry::run(&expiry_shared, &expiry_ended))?;
        let (ttl_shared, ttl_ended) = (shared.clone(), ended.clone());
        thread("stoa-ttl", move || crate::ttl::run(&ttl_shared, &ttl_ended))?;
        let (admin, cluster) = (shared.admin.clone(), crate::cluster::Cluster::named("", crate::CLUSTER, &shared));
        let pipelines = stoa_engine::PipelineScheduler::start(Arc::new(cluster), move || admin.leads())?;
        thread("stoa-ddl-recovery", move || crate::ddl_recovery::run(&shared, &recovery_ended))?;
        Ok(Supervisor { ended, _pipelines: pipelines })
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
    }
}

fn log(line: &Line) {
    if line.warns { tracing::warn!("{}", line.text) } else { tracing::info!("{}", line.text) }
}

/// Starts a detached thread.
pub(crate) fn thread(name: &str, run: impl FnOnce() + Send + 'static) -> Result<()> {
    let spawned = std::thread::Builder::new().name(name.to_owned()).spawn(run);
    spawned.map(drop).map_err(|e| Error::Invalid(format!("cannot start a thread: {e}")))
}

#[derive(Clone)]
struct Watch {
    shared: Shared,
    leaves: Arc<LeafPool>,
    probes: Arc<LeafPool>,
    timeouts: LeafTimeouts,
    ended: Arc<AtomicBool>,
}

impl Watch {
    fn over(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    fn supervision(&self) -> &Supervision {
        self.shared.admin.supervision()
    }

    /// Has two threads for every leaf, and takes out those that are gone.
    fn run(&self) {
        let mut asked: HashMap<NodeId, Arc<AtomicBool>> = HashMap::new();
        let mut led = false;
        while !self.over() {
            let leads = self.shared.admin.leads();
            let catalog = self.shared.admin.catalog();
            if leads && !led {
                // No leaf is lost because this coordinator was suspended.
                let mut known = self.supervision().known.lock();
                known.values_mut().for_each(|k| (k.heard, k.refused) = (Instant::now(), None));
            }
            led = leads;
            self.supervision().note_copies(&catalog);
            asked.retain(|id, ended| {
                let stays = catalog.leaves.contains_key(id);
                ended.store(!stays, Ordering::Relaxed);
                stays
            });
            for id in catalog.leaves.keys() {
                if !asked.contains_key(id) {
                    let ended = Arc::new(AtomicBool::new(false));
                    let start = |name: &str, run: fn(&Watch, NodeId, &AtomicBool)| {
                        let (watch, leaf, end) = (self.clone(), *id, ended.clone());
                        thread(name, move || run(&watch, leaf, &end)).is_ok()
                    };
                    if start("stoa-latency", Watch::measure) && start("stoa-heartbeat", Watch::ask) {
                        asked.insert(*id, ended);
                    } else {
                        ended.store(true, Ordering::Relaxed);
                    }
                }
            }
            if leads {
                self.look(&catalog);
                self.fence();
                self.finish_jobs(&catalog);
                self.shared.admin.resume_splits(&catalog);
                if let Err(error) = self.shared.admin.end_receiving(&catalog) {
                    tracing::warn!(%error, "REFERENCE tables cannot be changed yet");
                }
            }
            std::thread::sleep(until_tick(Periods::current().failure_check()));
        }
        asked.values().for_each(|ended| ended.store(true, Ordering::Relaxed));
        self.supervision().alarm.raise();
    }

    /// Asks a leaf again and again.
    fn ask(&self, id: NodeId, ended: &AtomicBool) {
        let (monitor, clock, mut next_sample) = (self.shared.admin.monitor(), &self.shared.clock, Instant::now());
        let (mut sender, mut orders) = (CatalogSender::default(), OrderSender::default());
        while !self.over() && !ended.load(Ordering::Relaxed) {
            let catalog = self.shared.admin.catalog();
            if self.shared.admin.leads()
                && let Some(leaf) = catalog.leaves.get(&id)
            {
                let (supersedes, began) = (self.foreign_version(id).unwrap_or(0), Instant::now());
                match self.send_orders(&mut orders, (id, &leaf.address), supersedes) {
                    Ok(mut report) => {
                        sender.update(&self.shared, &leaf.address, report.kept);
                        if !report.links.is_empty() {
                            monitor.verdicts(&catalog).defer_failures(&catalog, id, &mut report);
                        }
                        self.hear(id, &leaf.address, &report);
                        self.supervision().known.lock().entry(id).and_modify(|known| known.awaited = Some(Instant::now()));
                    }
                    Err(failure) if is_refusal(&failure) => self.identify(id, &leaf.address, began),
                    Err(failure) => {
                        tracing::debug!(leaf = leaf.address, %failure, "heartbeat failed");
                        let mut known = self.supervision().known.lock();
                        let known = known.entry(id).or_insert_with(Known::new);
                        known.kept_out = None;
                        if began.elapsed() < Periods::current().refusal() {
                            known.refused.get_or_insert(began);
                        }
                    }
                }
            } else if let Some(leaf) = catalog.leaves.get(&id).filter(|_| Instant::now() >= next_sample) {
                next_sample = Instant::now() + until_tick(SAMPLE_PERIOD);
                let reply = monitor.heartbeat(self.heartbeat_pool(id), (id, &leaf.address), clock, Orders::default());
                if reply.is_err() && catalog.is_online(id) {
                    self.supervision().alarm.raise();
                }
            }
            // A leaf hears at once of a catalog that changed.
            self.shared.admin.wait_for_change(catalog.version, until_tick(Periods::current().heartbeat));
        }
    }

    /// Another node answered at the address of a leaf. Unless it is recognized, the leaf counts as stopped.
    fn identify(&self, id: NodeId, address: &str, began: Instant) {
        let Err(error) = self.shared.admin.recognize_leaf(address, false).map_err(|error| error.to_string()) else { return };
        let mut known = self.supervision().known.lock();
        let known = known.entry(id).or_insert_with(Known::new);
        known.refused.get_or_insert(began);
        if known.kept_out.replace((began, error.clone())).is_none_or(|(_, before)| before != error) {
            tracing::warn!(leaf = address, error, "refusing the node at the address of a leaf");
        }
    }

    /// A leaf has reported.
    fn hear(&self, id: NodeId, address: &str, report: &Report) {
        let (renewed, whole) = {
            let mut known = self.supervision().known.lock();
            let known = known.entry(id).or_insert_with(Known::new);
            (known.heard, known.refused) = (Instant::now(), None);
            (known.report, known.awaited) = (report.clone(), None);
            (known.new_term.is_some_and(|at| at.elapsed() < NEW_TERM), known.whole == report.incarnation)
        };
        match self.shared.admin.compare_reference(self.heartbeat_pool(id), id, &report.reference) {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => return tracing::debug!(leaf = address, %error, "cannot compare REFERENCE tables"),
        }
        let state = || self.shared.admin.catalog().leaves.get(&id).map(|leaf| leaf.state);
        if state() == Some(LeafState::Offline) && !self.shared.admin.departures.is_stopping(id, report.incarnation) {
            self.let_return(id, address);
            if state() != Some(LeafState::Offline) {
                return;
            }
        }
        let state = state();
        if !whole
            && state == Some(LeafState::Online)
            && let Err(error) = self.look_through(id, address, report.incarnation)
        {
            tracing::warn!(leaf = address, %error, "cannot verify the databases of a restarted leaf");
            return;
        }
        let _deciding = self.supervision().deciding.lock();
        if let Err(error) = self.deal_with(id, report, renewed) {
            // A lost majority is logged once.
            tracing::info!(leaf = address, %error, "cannot apply a leaf report to the catalog");
        }
    }

    /// A leaf that was gone takes part again, if it can.
    fn let_return(&self, id: NodeId, address: &str) {
        let kept_out = self.supervision().known.lock().get(&id).and_then(|known| known.kept_out.clone());
        if kept_out.as_ref().is_some_and(|(at, _)| at.elapsed() < Periods::current().rejoin_retry()) {
            return;
        }
        let (admin, catalog) = (&self.shared.admin, self.shared.admin.catalog());
        let verdicts = admin.monitor().verdicts(&catalog);
        if !verdicts.is_informed(&catalog) || !verdicts.latencies().was_probed(id) {
            return;
        }
        let fault = verdicts.keeps_out(&catalog, id);
        drop(verdicts);
        let rejoin = || admin.try_rejoin(&self.shared, address, Rejoin::Automatic).map_err(|error| error.to_string());
        let rejoined = fault.map_or_else(rejoin, Err);
        // Once, as long as it is the same one.
        if let Some(error) = rejoined.as_ref().err().filter(|error| kept_out.is_none_or(|(_, before)| before != **error)) {
            tracing::warn!(leaf = address, error, "leaf is reachable but cannot rejoin yet");
        }
        // Waiting is not a fault: the running copy is usually that of ADD LEAF, for this same leaf.
        let reason = rejoined.map_or_else(Some, |done| (!done).then(|| "it is waiting for the REFERENCE tables".to_owned()));
        if let Some(known) = self.supervision().known.lock().get_mut(&id) {
            known.kept_out = reason.map(|reason| (Instant::now(), reason));
        }
    }

    /// A leaf that was restarted before it was missed may have lost its disk: then it is taken out, and comes back as an empty one.
    fn look_through(&self, id: NodeId, address: &str, incarnation: u64) -> Result<()> {
        let admin = &self.shared.admin;
        if !admin.is_whole(address)? {
            let _deciding = self.supervision().deciding.lock();
            mark_offline(admin, id)?;
            admin.decide(&Command::FallBehind { address: address.to_owned() })?;
            tracing::warn!(leaf = address, "leaf restarted without its data: copying it from other leaves");
        } else if let Some(known) = self.supervision().known.lock().get_mut(&id) {
            known.whole = incarnation;
        }
        Ok(())
    }

    /// Changes the catalog as a report wants it.
    fn deal_with(&self, id: NodeId, report: &Report, renewed: bool) -> Result<()> {
        let admin = &self.shared.admin;
        let report = &admin.watermarks.lock().screen(&admin.catalog(), report);
        if !decisions::commands(&admin.catalog(), id, report).is_empty() {
            admin.confirm()?;
            for command in decisions::commands(&admin.catalog(), id, report) {
                let new_term = matches!(command, Command::BeginTerm { .. });
                let lines = decisions::of_command(&admin.catalog(), &command);
                if new_term && renewed {
                    continue;
                }
                if matches!(command, Command::FallBehind { .. }) {
                    std::thread::sleep(EXCLUSION_DELAY);
                }
                match admin.decide(&command) {
                    Ok(()) => lines.iter().for_each(log),
                    // Whether it was taken is not known: the report counts as not dealt with.
                    Err(error) if error.is_retryable() => return Err(error),
                    Err(error) => tracing::warn!(%error, "a catalog change based on a leaf report was rejected"),
                }
                if new_term && let Some(known) = self.supervision().known.lock().get_mut(&id) {
                    known.new_term = Some(Instant::now());
                }
            }
        }
        self.move_copies(id)?;
        if let Some(known) = self.supervision().known.lock().get_mut(&id) {
            known.processed = (report.incarnation, report.sequence);
        }
        Ok(())
    }
}
