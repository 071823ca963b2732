//! Calls to the coordinator that leads, and waits for its catalog.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use stoa_catalog::NodeId;
use stoa_consensus::{Consensus, ConsensusError};
use stoa_engine::{Error, Outcome, Result};
use stoa_exec::CancelToken;
use stoa_replication::internal::Periods;
use stoa_rpc::internal::OUTCOME_UNKNOWN;
use stoa_rpc::ipc::read_chunk;
use stoa_rpc::peer::{Decided, ForLeader, PeerService};
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Cause, Failure, FailureKind};

use super::ClusterAdmin;
use crate::membership::{consensus_error, unknown_outcome};

/// How long a statement waits for the newest catalog before it fails because something is missing or not allowed.
const CATCH_UP: Duration = Duration::from_millis(1500);
/// How long a coordinator may be behind the leader before a session goes on without the change that it made.
pub(crate) const BEHIND: Duration = Duration::from_secs(5);

const NO_MAJORITY: &str = "nothing was changed: a majority of the coordinators must be up and connected (see SHOW AGGREGATORS)";

/// How often a call to the leader looks whether it should give up.
const POLL: Duration = Duration::from_millis(10);

/// The outcome of one attempt of [`ask_leader`].
pub(crate) enum Asked<T> {
    Done(T),
    /// Nothing was done, for this reason.
    NoLeader(String),
}

/// Another coordinator that leads.
#[derive(Clone)]
pub(crate) struct Leader {
    consensus: Arc<Consensus>,
    id: NodeId,
    address: String,
    peer: Arc<dyn PeerService>,
}

impl Leader {
    /// Makes a call; `None` if it was dropped because the caller gave up, or because the leader was replaced, as a hung one is.
    pub fn call<T>(
        &self,
        gives_up: impl Fn() -> bool + Sync,
        call: impl FnOnce(&dyn PeerService, &Cancelled) -> stoa_rpc::Result<T>,
    ) -> Option<stoa_rpc::Result<T>> {
        let replaced = || self.consensus.leader().is_some_and(|other| other.id != self.id);
        let (done, end) = (AtomicBool::new(false), Cancelled::default());
        let result = std::thread::scope(|scope| {
            let watch = scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    end.fetch_or(gives_up() || replaced(), Ordering::Relaxed);
                    std::thread::park_timeout(POLL);
                }
            });
            let result = call(&*self.peer, &end);
            done.store(true, Ordering::Relaxed);
            watch.thread().unpark();
            result
        });
        (result.is_ok() || !end.load(Ordering::Relaxed)).then_some(result)
    }

    pub fn resigned<T>(&self) -> Asked<T> {
        Asked::NoLeader(format!("{} is no longer the leader", self.address))
    }
}

/// Repeats a request until it reaches a leader. `None` if this coordinator leads; it has every change made so far then.
pub(crate) fn ask_leader<T>(
    admin: &ClusterAdmin,
    cancel: &CancelToken,
    mut ask: impl FnMut(Leader) -> Result<Asked<T>>,
) -> Result<Option<T>> {
    let began = Instant::now();
    loop {
        cancel.check()?;
        let consensus = admin.membership.consensus()?;
        let asked = if consensus.is_leader() {
            match consensus.confirm_leader() {
                Ok(_) => return Ok(None),
                Err(error @ (ConsensusError::NotLeader { .. } | ConsensusError::Unknown(_))) => {
                    Asked::NoLeader(error.to_string())
                }
                Err(error) => return Err(consensus_error(error)),
            }
        } else if let Some(member) = consensus.leader() {
            match admin.membership.peers().peer(&member.address) {
                Ok(peer) => ask(Leader { consensus, id: member.id, address: member.address, peer })?,
                Err(failure) => Asked::NoLeader(format!("the leader is not responding: {failure}")),
            }
        } else {
            Asked::NoLeader(NO_MAJORITY.to_owned())
        };
        match asked {
            Asked::Done(done) => return Ok(Some(done)),
            Asked::NoLeader(why) if began.elapsed() > Periods::current().leader_wait() => return Err(Error::retryable(why)),
            Asked::NoLeader(_) => std::thread::sleep(Duration::from_millis(50)),
        }
    }
}

/// Whether some coordinator is known to lead.
pub(crate) fn knows_leader(admin: &ClusterAdmin) -> bool {
    admin.membership.consensus().is_ok_and(|consensus| consensus.leader().is_some())
}

/// The term in which this coordinator leads.
pub(crate) fn leader_term(admin: &ClusterAdmin) -> Option<u64> {
    admin.membership.consensus().ok()?.leader_term()
}

impl ClusterAdmin {
    /// Has the leader run a statement, and waits until this coordinator has its changes. Returns its outcome and the number of rows that
    /// it changed; `None` if this coordinator leads.
    pub(crate) fn forward(
        &self,
        statement: &ForLeader,
        cancel: &CancelToken,
        raised: &mut Vec<String>,
    ) -> Result<Option<(Outcome, Option<u64>)>> {
        ask_leader(self, cancel, |leader| {
            let ran = leader.call(|| cancel.check().is_err(), |peer, end| peer.decide_with_warnings(statement, end));
            // A cancellation must not hide that the statement has completed, or may have.
            match (&ran, cancel.check()) {
                (Some(Ok((Decided::Done { .. }, _))), _) => {}
                (Some(Err(failure)), _) if failure.cause == Cause::UnknownOutcome => {}
                (None, Err(cancelled)) => {
                    let message = format!("{cancelled}, but the leader may have completed it");
                    return Err(Failure::new(FailureKind::Cancelled, message).because(Cause::UnknownOutcome).into());
                }
                (_, checked) => checked?,
            }
            match ran.ok_or_else(|| unknown_outcome(OUTCOME_UNKNOWN))?? {
                (Decided::Done { text, changed, rows, version }, warnings) => {
                    raised.extend(warnings);
                    self.wait_for(version, BEHIND);
                    Ok(Asked::Done((given(text, rows)?, changed)))
                }
                (Decided::NotLeader, _) => Ok(leader.resigned()),
            }
        })
    }

    /// Waits for the changes that the leader has made so far, unless this coordinator leads. Returns whether the catalog is newer than a version
    /// then: what is missing here, or not allowed, may have been made shortly before through another coordinator.
    pub(crate) fn catch_up(&self, known: u64) -> bool {
        // One that leads knows everything; one whose disk failed learns nothing any more.
        let learns = |consensus: &Arc<Consensus>| !consensus.is_leader() && consensus.failure().is_none();
        let consensus = self.membership.consensus().ok().filter(learns);
        let leader = consensus.and_then(|consensus| consensus.leader()).map(|leader| leader.address);
        let reply = self.ask_peers(leader, CATCH_UP, |peer| peer.status()).pop().and_then(|(_, status)| status);
        if let Some(status) = reply {
            self.wait_for(status.version, CATCH_UP);
        }
        self.catalog().version > known
    }

    /// Whether every coordinator is known to apply batches of commands. Those that are not known to are asked.
    pub(crate) fn all_apply_batches(&self) -> bool {
        let (catalog, own) = (self.catalog(), self.node());
        let unknown: Vec<_> =
            catalog.coordinators.iter().filter(|(id, _)| id.0 != own && !self.upgraded.lock().contains(id)).collect();
        let answers =
            self.ask_peers(unknown.iter().map(|(_, other)| other.address.clone()), CATCH_UP, |peer| Ok(peer.has_atomic_ddl()));
        let mut upgraded = self.upgraded.lock();
        upgraded.extend(unknown.iter().zip(answers).filter(|(_, (_, answer))| *answer == Some(true)).map(|((id, _), _)| **id));
        unknown.iter().all(|(id, _)| upgraded.contains(id))
    }

    pub(crate) fn wait_for(&self, version: u64, limit: Duration) {
        let began = Instant::now();
        loop {
            let (now, left) = (self.catalog().version, limit.saturating_sub(began.elapsed()));
            if now >= version || left.is_zero() {
                return;
            }
            self.wait_for_change(now, left);
        }
    }
}

/// What a statement gave: rows, or a text.
fn given(text: String, rows: Vec<u8>) -> Result<Outcome> {
    if rows.is_empty() {
        return Ok(Outcome::Done(text));
    }
    let (schema, batches) = read_chunk(rows)?;
    Ok(Outcome::Rows { schema, batches })
}
