//! Keeps a coordinator from serving an outdated catalog, without a call on the path of a statement.
//!
//! Every coordinator samples the other nodes once per second, and each reply has a committed catalog version. A statement starts only if:
//!
//! - the catalog is as new as every sample, and
//! - within [`LEASE`], a majority of the coordinators has replied, or a leaf has replied and no silent part of the cluster can be at work.
//!   Such a part needs a majority of the coordinators and an online leaf. Nodes that refuse connections have stopped and are not silent.
//!
//! The leader sends each version to the leaves at once. So a coordinator that is cut off from the others learns that it is behind, while
//! one that has survived them keeps serving. The leader acknowledges DDL once the followers have it, or their lease has ended.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use stoa_catalog::{Catalog, NodeId, Privilege, Scope};
use stoa_replication::internal::Periods;
use stoa_rpc::peer::PeerStatus;
use stoa_rpc::replication::Report;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, Result};

use super::ClusterAdmin;

/// How long a sample confirms the catalog, from when it was requested. It spans two samples.
const LEASE: Duration = Duration::from_secs(2);
/// The longest wait of a login, whose handshake times out after ten seconds.
const LOGIN_WAIT: Duration = Duration::from_secs(8);
/// How often a waiting statement looks for new samples.
const POLL: Duration = Duration::from_millis(10);

/// What this coordinator knows about the catalogs of the other nodes.
#[derive(Default)]
pub(crate) struct Freshness {
    evidence: RwLock<Evidence>,
    /// A version that another coordinator lacked, and since when.
    lagging: Mutex<BTreeMap<NodeId, (u64, Instant)>>,
    /// A version for which the leader waited in vain. It does not wait for that follower again until it has caught up.
    missed: Mutex<BTreeMap<NodeId, u64>>,
    /// The catalog of a leaf that was ahead, and when it was fetched.
    newer: Mutex<Option<(Arc<Catalog>, Instant)>>,
}

#[derive(Clone, Copy)]
struct Sample {
    version: u64,
    requested: Instant,
}

#[derive(Default)]
struct Evidence {
    /// False for a coordinator without a supervisor, which takes no samples.
    is_sampled: bool,
    samples: BTreeMap<NodeId, Sample>,
    /// The nodes whose last sample failed, and when it was refused. `None` after a timeout, which may precede fast routing errors.
    refused: BTreeMap<NodeId, Option<Instant>>,
    /// The highest version in the samples.
    newest: u64,
    /// The start of the lease, as of the last verdict.
    confirmed: Option<Instant>,
    /// The first version that this coordinator was found to lack, and when.
    behind: Option<(u64, Instant)>,
    /// When the lease was found to have ended.
    isolated: Option<Instant>,
}

/// Why the catalog cannot be used now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doubt {
    Behind { version: u64, since: Instant },
    Isolated { since: Instant },
}

impl Doubt {
    fn age(self) -> Duration {
        let (Doubt::Behind { since, .. } | Doubt::Isolated { since }) = self;
        since.elapsed()
    }

    fn failure(self) -> Failure {
        let what = match self {
            Doubt::Behind { version, .. } => {
                format!("has an outdated catalog: it has not received version {version} from the leader")
            }
            Doubt::Isolated { .. } => "cannot confirm that its catalog is current: \
                                       it reaches neither a majority of the coordinators nor all leaves"
                .to_owned(),
        };
        Failure::new(FailureKind::Retryable, format!("this coordinator {what}; use another coordinator"))
    }
}

/// How long a coordinator may lack a version before it is reported. It outlasts an election.
fn lag_limit() -> Duration {
    Periods::current().quorum_timeout / 2
}

/// The time since which half of these events have happened; the present if there are none.
fn half(times: impl Iterator<Item = Option<Instant>>) -> Option<Instant> {
    let mut times: Vec<_> = times.collect();
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_else(|| Some(Instant::now()))
}

impl Evidence {
    fn replied(&self, id: NodeId) -> Option<Instant> {
        self.samples.get(&id).map(|sample| sample.requested)
    }

    /// Since when a majority has replied. Half of the other coordinators are one with this one.
    fn majority_replied(&self, catalog: &Catalog, own: NodeId) -> Option<Instant> {
        half(catalog.coordinators.keys().filter(|id| **id != own).map(|id| self.replied(*id)))
    }

    /// Since when the leaves confirm the catalog in place of a majority.
    fn leaves_confirmed(&self, catalog: &Catalog, own: NodeId) -> Option<Instant> {
        let accounted_for = |id: &NodeId| self.replied(*id).max(self.refused.get(id).copied().flatten());
        let coordinators = half(catalog.coordinators.keys().filter(|id| **id != own).map(accounted_for));
        let online = || catalog.leaves.keys().filter(|id| catalog.is_online(**id));
        let Some(any_leaf) = online().map(|id| self.replied(*id)).max() else { return coordinators };
        any_leaf.min(coordinators.max(online().map(accounted_for).min().flatten()))
    }

    fn has_lease(&self, at: Instant) -> bool {
        self.confirmed.is_some_and(|confirmed| at < confirmed + LEASE)
    }

    /// The verdict for a request that arrived at this time.
    fn judge(&mut self, catalog: &Catalog, own: NodeId, arrived: Instant) -> Option<Doubt> {
        let now = Instant::now();
        // A leaf can have a version from before a RECOVER, until the leader corrects it or takes it out.
        let is_alone = catalog.coordinators.keys().all(|id| *id == own);
        self.samples.retain(|id, _| !is_alone && (catalog.is_online(*id) || catalog.coordinators.contains_key(id)));
        self.newest = self.samples.values().map(|sample| sample.version).max().unwrap_or(0);
        self.confirmed = self.majority_replied(catalog, own).max(self.leaves_confirmed(catalog, own));
        let lacking = self.behind.filter(|(version, _)| catalog.version < *version);
        self.behind = (catalog.version < self.newest).then_some(lacking.unwrap_or((self.newest, now)));
        self.isolated = (!self.has_lease(arrived)).then_some(self.isolated.unwrap_or(now));
        let behind = self.behind.map(|(version, since)| Doubt::Behind { version, since });
        behind.or(self.isolated.map(|since| Doubt::Isolated { since }))
    }
}

impl Freshness {
    /// Samples arrive from now on.
    pub fn enable(&self) {
        self.evidence.write().is_sampled = true;
    }

    pub fn note_leaf(&self, id: NodeId, report: &Report, requested: Instant) {
        // A restarted leaf has no orders yet.
        self.note(id, Sample { version: if report.version == 0 { report.kept } else { report.version }, requested });
    }

    /// Records a sample that failed after this time.
    pub fn note_failure(&self, id: NodeId, took: Duration) {
        let (mut evidence, requested) = (self.evidence.write(), Instant::now().checked_sub(took));
        if evidence.replied(id) <= requested {
            let refused = evidence.refused.entry(id).or_insert(requested);
            *refused = refused.and(requested).filter(|_| took < Periods::current().refusal());
        }
    }

    pub fn note_coordinator(&self, id: NodeId, status: &PeerStatus, requested: Instant) {
        if status.node == id.0 {
            self.note(id, Sample { version: status.version, requested });
        } else {
            self.note_failure(id, requested.elapsed());
        }
    }

    fn note(&self, id: NodeId, sample: Sample) {
        let mut evidence = self.evidence.write();
        evidence.refused.remove(&id);
        if evidence.samples.get(&id).is_none_or(|last| last.requested <= sample.requested) {
            evidence.samples.insert(id, sample);
            evidence.newest = evidence.newest.max(sample.version);
        }
    }

    fn version_of(&self, id: NodeId) -> u64 {
        self.evidence.read().samples.get(&id).map_or(0, |sample| sample.version)
    }

    /// Why a coordinator that replies does not count toward the majority. `version` is that of the local catalog.
    pub fn fault_of(&self, id: NodeId, status: &PeerStatus, version: u64) -> Option<String> {
        if status.node != id.0 {
            return Some("has no working catalog log: check its disk, and run ADD AGGREGATOR if its data was lost".to_owned());
        }
        let mut lagging = self.lagging.lock();
        let before = lagging.remove(&id).filter(|(lacked, _)| status.version < *lacked);
        let (lacked, since) = before.or_else(|| (status.version < version).then(|| (version, Instant::now())))?;
        lagging.insert(id, (lacked, since));
        (since.elapsed() >= lag_limit()).then(|| format!("does not follow the leader: it lacks catalog version {lacked}"))
    }
}

fn doubt(admin: &ClusterAdmin, arrived: Instant) -> Option<Doubt> {
    let (evidence, catalog) = (&admin.monitor().freshness.evidence, admin.catalog());
    let is_certain = {
        let evidence = evidence.read();
        !evidence.is_sampled || evidence.newest <= catalog.version && evidence.has_lease(arrived)
    };
    if is_certain {
        return None;
    }
    let own = NodeId(admin.node());
    evidence.write().judge(&catalog, own, arrived)
}

/// Waits until the catalog is current, or `gives_up` holds for the doubt. Returns that doubt.
fn wait(admin: &ClusterAdmin, gives_up: impl Fn(Doubt) -> bool) -> Result<Option<Doubt>> {
    admin.membership.check_unclaimed()?;
    let (arrived, mut needed) = (Instant::now(), None);
    while let Some(doubt) = doubt(admin, arrived) {
        let (version, evidence) = (admin.catalog().version, admin.monitor().freshness.evidence.read());
        // Under continuous DDL, a distant follower may never have the newest version.
        if evidence.has_lease(arrived) && version >= *needed.get_or_insert(evidence.newest) {
            break;
        }
        drop(evidence);
        if gives_up(doubt) {
            return Ok(Some(doubt));
        }
        if doubt.age() >= Periods::current().leader_wait() {
            return Err(doubt.failure());
        }
        admin.wait_for_change(version, POLL);
    }
    Ok(None)
}

/// Waits until a statement may use the catalog.
pub(crate) fn admit_statement(admin: &ClusterAdmin, cancelled: &Cancelled) -> Result<()> {
    wait(admin, |_| cancelled.load(Ordering::Relaxed))?.map_or(Ok(()), |_| Err(Failure::cancelled()))
}

/// The same for a login.
pub(crate) fn admit_login(admin: &ClusterAdmin) -> Result<()> {
    let began = Instant::now();
    wait(admin, |_| began.elapsed() >= LOGIN_WAIT)?.map_or(Ok(()), |doubt| Err(doubt.failure()))
}

pub(crate) fn is_operator(catalog: &Catalog, user: &str) -> bool {
    catalog.users.is_empty() || catalog.allows(user, Privilege::Cluster, &Scope::Everywhere)
}

/// The same for a login or a diagnostic statement. A lasting doubt refuses neither to an operator: this may be the last coordinator.
/// Returns whether the doubt remains.
pub(crate) fn admit_diagnosis(admin: &ClusterAdmin, user: &str) -> Result<bool> {
    let catalog = admin.catalog();
    if !is_operator(&catalog, user) {
        return admit_login(admin).map(|()| false);
    }
    let began = Instant::now();
    let Some(doubt) = wait(admin, |doubt| doubt.age().max(began.elapsed()) >= LEASE)? else { return Ok(false) };
    match newer_catalog(admin) {
        Some(newer) if !is_operator(&newer, user) || !crate::accounts::keeps_password(&catalog, &newer, user) => {
            Err(doubt.failure())
        }
        _ => Ok(true),
    }
}

/// The copy of the catalog on a leaf that is ahead of this coordinator. It is cached, because the caller may not be authenticated yet.
fn newer_catalog(admin: &ClusterAdmin) -> Option<Arc<Catalog>> {
    let (freshness, catalog) = (&admin.monitor().freshness, admin.catalog());
    let fetch = || {
        let samples = freshness.evidence.read().samples.clone();
        let ahead = samples.iter().filter(|(_, sample)| sample.version > catalog.version && sample.requested.elapsed() < LEASE);
        let (_, address) = ahead.filter_map(|(id, sample)| Some((sample.version, &catalog.leaves.get(id)?.address))).max()?;
        let held = admin.leaves.leaf(address).and_then(|leaf| leaf.holdings()).ok()?;
        Some((Arc::new(Catalog::decode_copy(&held.catalog).ok()?), Instant::now()))
    };
    let mut cached = freshness.newer.lock();
    if cached.as_ref().is_none_or(|(_, fetched)| fetched.elapsed() >= LEASE) {
        *cached = fetch().or_else(|| cached.take());
    }
    cached.as_ref().map(|(newer, _)| newer.clone()).filter(|newer| newer.version > catalog.version)
}

/// Whether a majority of the coordinators has replied lately. A follower's Raft state shows only whether the leader has.
pub(crate) fn hears_majority(admin: &ClusterAdmin) -> bool {
    let (catalog, own) = (admin.catalog(), NodeId(admin.node()));
    let replied = admin.monitor().freshness.evidence.read().majority_replied(&catalog, own);
    replied.is_some_and(|at| at.elapsed() < LEASE * 2)
}

/// Why clients should use another coordinator.
pub(crate) fn fault(admin: &ClusterAdmin) -> Option<String> {
    let doubt = doubt(admin, Instant::now());
    let has_served = admin.monitor().freshness.evidence.read().confirmed.is_some();
    let lasting = doubt.filter(|doubt| !has_served || doubt.age() >= lag_limit());
    admin.membership.claim().or_else(|| lasting.map(|doubt| doubt.failure().message))
}

/// Waits until the other coordinators have this one's catalog, or would notice that they lack it.
pub(crate) fn publish(admin: &ClusterAdmin) {
    let (freshness, catalog, began) = (&admin.monitor().freshness, admin.catalog(), Instant::now());
    let (version, own, missed) = (catalog.version, admin.node(), freshness.missed.lock().clone());
    let is_awaited = |id: &NodeId| (missed.get(id).copied().unwrap_or(0)..version).contains(&freshness.version_of(*id));
    let awaited: Vec<_> = catalog.coordinators.iter().filter(|(id, _)| id.0 != own && is_awaited(id)).collect();
    let replies = admin.ask_peers(awaited.iter().map(|(_, other)| other.address.clone()), LEASE, move |peer| {
        loop {
            let (requested, status) = (Instant::now(), peer.status()?);
            if status.version >= version || status.node == 0 || began.elapsed() >= LEASE {
                return Ok((status, requested));
            }
            std::thread::sleep((began.elapsed() / 4).min(POLL));
        }
    });
    for ((id, _), (_, reply)) in awaited.into_iter().zip(replies) {
        match reply.filter(|(status, _)| status.version >= version) {
            Some((status, requested)) => freshness.note_coordinator(*id, &status, requested),
            None if began.elapsed() >= LEASE => drop(freshness.missed.lock().insert(*id, version)),
            None => {}
        }
    }
}
