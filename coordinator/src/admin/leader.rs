//! Statements that change the cluster run on the coordinator that leads: whichever was asked has that one run them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use stoa_consensus::{Consensus, ConsensusError};
use stoa_engine::{Error, Outcome, Result};
use stoa_exec::CancelToken;
use stoa_replication::internal::Periods;
use stoa_rpc::ipc::read_chunk;
use stoa_rpc::peer::{Decided, ForLeader};
use stoa_rpc::session::Cancelled;

use super::ClusterAdmin;
use crate::membership::consensus_error;

/// How long a statement waits for the newest catalog before it fails because something is missing or not allowed.
const CATCH_UP: Duration = Duration::from_millis(1500);
/// How long a coordinator may be behind the leader before a session goes on without the change that it made.
const BEHIND: Duration = Duration::from_secs(5);

const NO_MAJORITY: &str = "nothing was changed: a majority of the coordinators must be up and connected (see SHOW AGGREGATORS)";

/// The outcome of a statement for the leader.
enum Asked {
    /// This coordinator leads.
    Here,
    Done {
        outcome: Outcome,
        /// How many rows it changed, if it is a statement that does.
        changed: Option<u64>,
        version: u64,
        warnings: Vec<String>,
    },
    /// Nothing was done, for this reason.
    NoLeader(String),
}

impl ClusterAdmin {
    /// Has the leader run a statement, and waits until this coordinator has its changes: what it gives. `None` if this coordinator leads;
    /// it has every change made so far then, and runs the statement itself. The number is that of the rows that it changed, if it is one that does.
    pub(crate) fn forward(
        &self,
        statement: &ForLeader,
        cancel: &CancelToken,
        raised: &mut Vec<String>,
    ) -> Result<Option<(Outcome, Option<u64>)>> {
        let began = Instant::now();
        loop {
            cancel.check()?;
            match self.ask_leader(statement, cancel)? {
                Asked::Here => return Ok(None),
                Asked::Done { outcome, changed, version, warnings } => {
                    raised.extend(warnings);
                    self.wait_for(version, BEHIND);
                    return Ok(Some((outcome, changed)));
                }
                Asked::NoLeader(why) if began.elapsed() > Periods::current().leader_wait() => return Err(Error::retryable(why)),
                Asked::NoLeader(_) => std::thread::sleep(Duration::from_millis(50)),
            }
        }
    }

    fn ask_leader(&self, statement: &ForLeader, cancel: &CancelToken) -> Result<Asked> {
        let consensus = self.membership.consensus()?;
        if consensus.is_leader() {
            return match consensus.confirm_leader() {
                Ok(_) => Ok(Asked::Here),
                Err(error @ (ConsensusError::NotLeader { .. } | ConsensusError::Unknown(_))) => {
                    Ok(Asked::NoLeader(error.to_string()))
                }
                Err(error) => Err(consensus_error(error)),
            };
        }
        let Some(leader) = consensus.leader() else {
            return Ok(Asked::NoLeader(NO_MAJORITY.to_owned()));
        };
        let peer = match self.membership.peers().peer(&leader.address) {
            Ok(peer) => peer,
            Err(failure) => return Ok(Asked::NoLeader(format!("the leader is not responding: {failure}"))),
        };
        let replaced = || consensus.leader().is_some_and(|other| other.id != leader.id);
        let end = Cancelled::default();
        let (done, end) = (&AtomicBool::new(false), &end);
        let ran = std::thread::scope(|scope| {
            // A leader that hangs is replaced, which ends this call; it may have run the statement before.
            let watch = move || {
                while !done.load(Ordering::Relaxed) {
                    end.fetch_or(cancel.check().is_err() || replaced(), Ordering::Relaxed);
                    std::thread::sleep(Duration::from_millis(10));
                }
            };
            scope.spawn(watch);
            let ran = peer.decide_with_warnings(statement, end);
            done.store(true, Ordering::Relaxed);
            ran
        });
        cancel.check()?;
        match ran {
            Ok((Decided::Done { text, changed, rows, version }, warnings)) => {
                Ok(Asked::Done { outcome: given(text, rows)?, changed, version, warnings })
            }
            Ok((Decided::NotLeader, _)) => Ok(Asked::NoLeader(format!("{} is no longer the leader", leader.address))),
            Err(_) if end.load(Ordering::Relaxed) => {
                Err(Error::retryable("the leader changed during the statement: its outcome is unknown, check it before retrying"))
            }
            Err(failure) => Err(failure.into()),
        }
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

    /// Waits briefly until the other coordinators have this one's catalog. Leaves refuse a plan on an outdated table, but know no views.
    pub(crate) fn wait_for_followers(&self) {
        let (catalog, began) = (self.catalog(), Instant::now());
        let others = catalog.coordinators.iter().filter(|(id, _)| id.0 != self.node());
        let version = catalog.version;
        self.ask_peers(others.map(|(_, other)| other.address.clone()), CATCH_UP, move |peer| {
            while peer.status()?.version < version && began.elapsed() < CATCH_UP {
                std::thread::sleep(Duration::from_millis(5));
            }
            Ok(())
        });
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

    pub(super) fn wait_for(&self, version: u64, limit: Duration) {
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
