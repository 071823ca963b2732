//! The identity of a leaf: it accepts only orders that name it, and announces a new address to its coordinators.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use stoa_replication::internal::Periods;
use stoa_rpc::identity::{NodeDirectory, refusal};
use stoa_rpc::leaf::REFERENCE;
use stoa_rpc::replication::{CopyOrder, FeatureLevel, HeldCopy, Mismatch, NodeInfo, Roster};
use stoa_rpc::{Failure, FailureKind, PeerPool, Result};

use crate::identity_file::IdentityFile;

/// The time before each announcement.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(500);

/// What a leaf knows about itself and the other nodes.
pub(crate) struct LeafIdentity {
    directory: PathBuf,
    fsync: bool,
    listen: OnceLock<SocketAddr>,
    current: RwLock<IdentityFile>,
    /// Node IDs by address; empty until the first orders.
    leaves: RwLock<HashMap<String, u64>>,
    /// When it last accepted current orders.
    ordered: Mutex<Option<Instant>>,
    /// Locked while a roster is applied, so that handshakes do not wait for the disk.
    stored: Mutex<Stored>,
}

struct Stored {
    /// The content of both files, if they agree.
    file: Option<IdentityFile>,
    failing: bool,
    /// The roster and the listening address that the files were last found to reflect.
    source: Option<(Roster, Option<SocketAddr>)>,
}

impl LeafIdentity {
    /// Reads the identity files. Fails if a later release has raised the feature level.
    pub fn open(directory: &Path, fsync: bool) -> Result<Arc<LeafIdentity>> {
        let [first, second] = IdentityFile::read(directory);
        let file = first.clone().filter(|_| first == second);
        let current = first.or(second).unwrap_or_default();
        if current.level > FeatureLevel::SUPPORTED {
            let mismatch = Mismatch::TooOld { supported: FeatureLevel::SUPPORTED, level: current.level };
            return Err(Failure::new(FailureKind::User, format!("this leaf {mismatch}")));
        }
        Ok(Arc::new(LeafIdentity {
            directory: directory.to_owned(),
            fsync,
            listen: OnceLock::new(),
            current: RwLock::new(current),
            leaves: RwLock::default(),
            ordered: Mutex::default(),
            stored: Mutex::new(Stored { file, failing: false, source: None }),
        }))
    }

    /// Until the cluster has an ID, a leaf takes the node ID of its address. It declines if it lacks ordered partitions and has others
    /// instead, because the ID would make a swap of addresses permanent.
    pub fn check_unbound(&self, roster: &Roster, ordered: &[CopyOrder], held: impl FnOnce() -> Vec<HeldCopy>) -> Result<()> {
        let (found, expected) = (self.local().identity, roster.recipient);
        if found.cluster != 0 || found.node == expected.node {
            return Ok(());
        }
        let held = held();
        let same = |order: &CopyOrder, copy: &HeldCopy| order.database == copy.database && order.ordinal == copy.ordinal;
        let is_unexpected = |copy: &&HeldCopy| copy.ordinal != REFERENCE && !ordered.iter().any(|order| same(order, copy));
        let mut missing = ordered.iter().filter(|order| !held.iter().any(|copy| same(order, copy)));
        if missing.any(|order| held.iter().filter(is_unexpected).any(|copy| copy.database == order.database)) {
            return Err(refusal("this leaf", Mismatch::Node { expected, found }));
        }
        Ok(())
    }

    /// The feature level in the identity files, if they are synced.
    pub fn durable_level(&self) -> Option<FeatureLevel> {
        self.stored.lock().file.as_ref().filter(|_| self.fsync).map(|file| file.level)
    }

    /// Checks that orders are meant for this leaf, and applies their roster unless they are outdated.
    pub fn accept(&self, roster: &Roster, outdated: bool) -> Result<()> {
        let mut stored = self.stored.lock();
        let (before, identity) = (self.local(), roster.recipient);
        if !roster.is_for(before.identity) {
            return Err(refusal("this leaf", Mismatch::Node { expected: identity, found: before.identity }));
        }
        if before.identity != identity {
            tracing::info!("this leaf is now {identity}");
        } else if outdated {
            return Ok(());
        }
        *self.ordered.lock() = Some(Instant::now());
        let listen = self.listen.get().copied();
        if stored.source.as_ref().is_some_and(|source| source.0 == *roster && source.1 == listen) {
            return Ok(());
        }
        let registered = roster.leaves.iter().find(|(node, _)| *node == identity.node);
        let file = IdentityFile {
            identity,
            level: if before.identity == identity { before.level.max(roster.level) } else { roster.level },
            registered: registered.map(|(_, address)| address.clone()).unwrap_or_default(),
            listen: listen.as_ref().map(SocketAddr::to_string).unwrap_or_default(),
            coordinators: roster.coordinators.clone(),
        };
        *self.leaves.write() = roster.leaves.iter().map(|(node, address)| (address.clone(), *node)).collect();
        self.current.write().clone_from(&file);
        if stored.file.as_ref() != Some(&file) {
            // A leaf with a full disk still serves reads. The next heartbeat tries again.
            let written = file.write(&self.directory, self.fsync);
            if let (Err(error), false) = (&written, stored.failing) {
                tracing::warn!(%error, "cannot write the identity files");
            }
            *stored = Stored { failing: written.is_err(), file: written.ok().map(|()| file), source: None };
        }
        stored.source = stored.file.is_some().then(|| (roster.clone(), listen));
        Ok(())
    }

    /// Whether the leader's heartbeats have stopped.
    pub fn misses_leader(&self) -> bool {
        self.ordered.lock().is_some_and(|at| at.elapsed() >= Periods::current().health_check())
    }

    /// The addresses of the coordinators.
    pub fn coordinators(&self) -> Vec<String> {
        self.current.read().coordinators.clone()
    }

    /// Records the listening address. A thread announces the leaf until the first orders arrive, even at its old address, which the
    /// catalog may have dropped meanwhile.
    pub fn announce(self: &Arc<Self>, listen: SocketAddr, pool: PeerPool) -> Result<()> {
        let file = self.current.read().clone();
        if self.listen.set(listen).is_err() {
            return Ok(());
        }
        // The pool stays anonymous because RECOVER changes the cluster ID. The leader connects back to check the identity.
        let identity = self.clone();
        let address = if may_have_moved(&file, listen) { listen.to_string() } else { file.registered };
        let run = move || {
            if file.identity.cluster != 0 {
                identity.keep_announcing(&address, &pool, &file.coordinators);
            }
            let watched = Arc::downgrade(&identity);
            drop(identity);
            claim_coordinators(&watched, &pool);
        };
        let spawned = std::thread::Builder::new().name("stoa-announce".into()).spawn(run);
        spawned.map(drop).map_err(|error| Failure::new(FailureKind::Fatal, format!("cannot start a thread: {error}")))
    }

    fn keep_announcing(&self, address: &str, pool: &PeerPool, coordinators: &[String]) {
        let mut logged = HashMap::new();
        for coordinator in coordinators.iter().cycle() {
            std::thread::sleep(ANNOUNCE_INTERVAL);
            if !self.leaves.read().is_empty() {
                return;
            }
            let leader = pool.peer(coordinator).and_then(|peer| match peer.status()?.leader.as_str() {
                "" => Err(Failure::new(FailureKind::Retryable, "the cluster has no leader")),
                leader => pool.peer(leader),
            });
            let failure = match leader.map(|leader| leader.announce(address)) {
                Ok(Ok(())) => continue,
                // A clone must not take over later, when the original restarts.
                Ok(Err(failure)) if failure.kind == FailureKind::User => {
                    return tracing::warn!(%failure, "the cluster rejected the address of this leaf");
                }
                Ok(Err(failure)) | Err(failure) => failure,
            };
            if logged.insert(coordinator, failure.message.clone()).as_ref() != Some(&failure.message) {
                tracing::info!(coordinator, %failure, "cannot announce the address of this leaf yet");
            }
        }
    }
}

/// While there is no leader, announces the leaf to each of its coordinators that has no cluster ID. Such a coordinator has lost its data
/// directory, and nothing else would tell it.
fn claim_coordinators(identity: &Weak<LeafIdentity>, pool: &PeerPool) {
    while let Some(identity) = identity.upgrade() {
        let file = identity.current.read().clone();
        for coordinator in file.coordinators.iter().filter(|_| file.identity.cluster != 0 && identity.misses_leader()) {
            let _ = pool
                .inspect(coordinator, |peer| (peer.node_info().identity.cluster == 0).then(|| peer.announce(&file.registered)));
        }
        std::thread::sleep(Periods::current().health_check());
    }
}

/// Whether the registered address may no longer lead to this leaf. A host name is expected to follow its machine.
fn may_have_moved(file: &IdentityFile, listen: SocketAddr) -> bool {
    let before = file.listen.parse::<SocketAddr>().ok();
    match file.registered.parse::<SocketAddr>() {
        Ok(_) => before != Some(listen) || listen.ip().is_unspecified(),
        Err(_) => before.is_none_or(|before| before.port() != listen.port()),
    }
}

impl NodeDirectory for LeafIdentity {
    fn local(&self) -> NodeInfo {
        let current = self.current.read();
        NodeInfo::new(current.identity, current.level)
    }

    fn node_at(&self, address: &str) -> Option<u64> {
        self.leaves.read().get(address).copied()
    }
}
