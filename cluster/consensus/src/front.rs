//! The blocking front of the consensus: callers' threads on one side, a runtime on its own thread on the other.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use openraft::error::{ChangeMembershipError, ClientWriteError, ForwardToLeader, RaftError};
use openraft::{BasicNode, ChangeMembers, ServerState, SnapshotPolicy};
use parking_lot::Mutex;
use stoa_catalog::internal::{Metadata, Proposal};
use stoa_catalog::{Catalog, Command, NodeId};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use super::hand_over::hand_over;
use super::joint::end_joint;
use super::journal::Journal;
use super::machine::{Machine, Published};
use super::network::{self, Peers, Transport};
use super::store::Store;
use super::timing::Timing;
use super::{ConsensusError, Member, Options, Raft, Result};

/// How long the runtime's threads have to end.
const STOP: Duration = Duration::from_secs(5);
/// The majority of a leader is lost when it has been silent for so many of the longest elections.
const MISSED: u32 = 3;

type ChangeError = RaftError<u64, ClientWriteError<u64, BasicNode>>;

/// One coordinator's part in the consensus.
///
/// All calls may wait and are made from threads that may. Dropped, it stops.
pub struct Consensus {
    id: u64,
    address: String,
    options: Options,
    pub(super) raft: Raft,
    catalog: Arc<Published>,
    /// Held while the members change.
    pub(super) changing: Arc<tokio::sync::Mutex<()>>,
    yielding: AtomicBool,
    timing: Arc<Timing>,
    peers: Peers,
    runtime: Handle,
    thread: Mutex<Option<Running>>,
}

/// The thread of the runtime, and what ends it.
struct Running {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl Consensus {
    /// Starts a node on the folder where it keeps its log; the folder is made if it is not there. A node that is new takes no part until
    /// it is the first ([`Consensus::bootstrap`]) or another adds it ([`Consensus::add_voter`]).
    ///
    /// # Errors
    /// If the folder cannot be read, or another process has it.
    pub fn start(folder: &Path, id: NodeId, address: &str, transport: Arc<dyn Transport>, options: Options) -> Result<Consensus> {
        let failed = |error: &dyn std::fmt::Display| ConsensusError::Storage(error.to_string());
        let store = Arc::new(Store::open(folder).map_err(|error| failed(&error))?);
        let machine = Machine::open(store.clone()).map_err(|error| failed(&error))?;
        let catalog = machine.published();
        let timing = Timing::new(options.change_timeout / 2);
        let (peers, journal) = (Peers::new(transport, timing.clone()), Journal::new(store, timing.clone()));
        let config = Arc::new(config(&options).validate().map_err(|error| ConsensusError::Membership(error.to_string()))?);
        let runtime = Builder::new_current_thread().enable_time().thread_name("raft").build().map_err(|error| failed(&error))?;
        let handle = runtime.handle().clone();
        let (started, start) = mpsc::channel();
        let (stop, stopped) = oneshot::channel::<()>();
        let network = peers.clone();
        let raft = async move { Raft::new(id.0, config, network, journal, machine).await };
        let run = move || {
            let _ = started.send(runtime.block_on(raft));
            // It ends when the sender is used or dropped.
            let _ = runtime.block_on(stopped);
            runtime.shutdown_timeout(STOP);
        };
        let thread = thread::Builder::new().name(format!("raft-{}", id.0)).spawn(run).map_err(|error| failed(&error))?;
        let raft = start.recv().map_err(|_| ConsensusError::Stopped)?.map_err(|error| failed(&error))?;
        let (thread, changing) = (Mutex::new(Some(Running { stop, thread })), Arc::default());
        handle.spawn(end_joint(raft.clone(), Arc::clone(&changing), options.change_timeout));
        handle.spawn(timing.clone().pace_elections(raft.clone()));
        let (address, yielding) = (address.to_owned(), AtomicBool::new(false));
        Ok(Consensus { id: id.0, address, options, raft, catalog, changing, yielding, timing, peers, runtime: handle, thread })
    }

    /// This node's number.
    #[must_use]
    pub fn id(&self) -> NodeId {
        NodeId(self.id)
    }

    /// Makes this node the first of a new cluster, and its leader. Nothing happens if it has a part in one already.
    ///
    /// # Errors
    /// If the log cannot be written.
    pub fn bootstrap(&self) -> Result<()> {
        let (raft, limit) = (self.raft.clone(), self.options.change_timeout);
        let members = BTreeMap::from([(self.id, BasicNode::new(&self.address))]);
        let initialize = async move {
            if raft.is_initialized().await? {
                return Ok(());
            }
            raft.initialize(members).await
        };
        self.run(limit, initialize)?.map_err(|error| match error {
            RaftError::APIError(error) => ConsensusError::Membership(error.to_string()),
            RaftError::Fatal(error) => fatal(&error),
        })?;
        self.wait_for_leader(limit).map(|_| ())
    }

    /// Whether this node has a part in a cluster: it is bootstrapped, or was added to one.
    ///
    /// # Errors
    /// If the node has stopped.
    pub fn is_member(&self) -> Result<bool> {
        let raft = self.raft.clone();
        self.run(self.options.change_timeout, async move { raft.is_initialized().await })?.map_err(|error| fatal(&error))
    }

    /// Has a command carried out: on return it is durable on a majority, and in this node's catalog, which is returned.
    ///
    /// # Errors
    /// If the catalog refuses the command, this node does not lead, or no majority answers in time; see [`ConsensusError`] for what is
    /// known of the command then.
    pub fn propose(&self, command: &Command) -> Result<Arc<Catalog>> {
        self.submit(Proposal::Command(command.clone()))
    }

    /// As [`Consensus::propose`], also for changes of the supplement.
    ///
    /// # Errors
    /// As [`Consensus::propose`].
    #[doc(hidden)]
    pub fn submit(&self, proposal: Proposal) -> Result<Arc<Catalog>> {
        let raft = self.raft.clone();
        let written = self.run(self.options.change_timeout, async move { raft.client_write(proposal).await })?;
        match written.map_err(|error| self.change_failed(error))?.data.refused {
            Some(why) => Err(ConsensusError::Refused(why)),
            None => Ok(self.catalog()),
        }
    }

    /// The catalog as this node knows it: perhaps a little behind, but never with a change that is not acknowledged by a majority.
    #[must_use]
    pub fn catalog(&self) -> Arc<Catalog> {
        self.catalog.catalog()
    }

    /// [`Consensus::catalog`] with its supplement.
    #[doc(hidden)]
    #[must_use]
    pub fn metadata(&self) -> Metadata {
        self.catalog.metadata()
    }

    /// The drops that this node has applied. They are at least as new as an earlier [`Consensus::catalog`].
    #[doc(hidden)]
    #[must_use]
    pub fn tombstones(&self) -> Arc<stoa_catalog::internal::Tombstones> {
        self.catalog.tombstones()
    }

    /// [`Consensus::catalog`] as a function that does not keep the consensus alive.
    pub fn catalog_reader(&self) -> impl Fn() -> Arc<Catalog> + Send + Sync + use<> {
        let published = self.catalog.clone();
        move || published.catalog()
    }

    /// Waits until the catalog on this node is of another version, at most so long.
    pub fn wait_for_change(&self, version: u64, limit: Duration) {
        self.catalog.wait_for_change(version, limit);
    }

    /// Makes sure that this node leads and that its catalog has every change acknowledged so far, by asking a majority, again and again
    /// for as long as a change may take.
    ///
    /// # Errors
    /// If it does not lead, or no majority answers in time.
    pub fn confirm_leader(&self) -> Result<Arc<Catalog>> {
        use openraft::error::CheckIsLeaderError;
        let deadline = Instant::now() + self.options.change_timeout;
        loop {
            // A confirmation is a heartbeat, which would postpone the election.
            if self.yielding.load(Ordering::Relaxed) {
                return Err(ConsensusError::NotLeader { leader: None });
            }
            let raft = self.raft.clone();
            let confirmed = self.run(self.options.change_timeout, async move { raft.ensure_linearizable().await })?;
            match confirmed {
                Ok(_) => return Ok(self.catalog()),
                Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(forward))) => return Err(self.not_leader(&forward)),
                Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) if Instant::now() < deadline => {
                    thread::sleep(Duration::from_millis(20));
                }
                Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => {
                    return Err(ConsensusError::Unknown(self.options.change_timeout));
                }
                Err(RaftError::Fatal(error)) => return Err(fatal(&error)),
            }
        }
    }

    /// The leader, as far as this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<Member> {
        let leader = self.raft.metrics().borrow().current_leader?;
        self.members().into_iter().find(|member| member.id.0 == leader)
    }

    /// Whether this node leads, as far as it knows.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.raft.metrics().borrow().state == ServerState::Leader
    }

    /// The term in which this node leads, as far as it knows. Every election changes it.
    #[doc(hidden)]
    #[must_use]
    pub fn leader_term(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        (metrics.state == ServerState::Leader).then_some(metrics.current_term)
    }

    /// While set, this node sends no heartbeats as the leader, so that another one is elected.
    pub fn set_yielding(&self, yielding: bool) {
        self.yielding.store(yielding, Ordering::Relaxed);
        self.raft.runtime_config().heartbeat(!yielding);
    }

    /// Has another voter elected if this node leads, which then starts no more elections. Returns whether that happened within `limit`.
    #[doc(hidden)]
    pub fn hand_over(&self, limit: Duration) -> bool {
        if !self.is_leader() || !self.has_majority() {
            return false;
        }
        self.timing.retire();
        self.run(limit, hand_over(self.raft.clone(), self.peers.clone(), self.options.election_max)).unwrap_or(false)
    }

    /// Whether this node takes part. One whose disk failed does not, until [`Consensus::start`] has made another of it.
    #[must_use]
    pub fn takes_part(&self) -> bool {
        self.raft.metrics().borrow().running_state.is_ok()
    }

    /// Whether changes can be made, as far as this node knows: another one leads, or a majority answers this one. A leader that lost its
    /// majority still counts itself as one.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        let metrics = self.raft.metrics().borrow().clone();
        let silence = metrics.millis_since_quorum_ack.map_or(Duration::ZERO, Duration::from_millis);
        metrics.running_state.is_ok() && metrics.current_leader.is_some() && silence < self.options.election_max * MISSED
    }

    /// Waits until a leader is known.
    ///
    /// # Errors
    /// If none is after this long.
    pub fn wait_for_leader(&self, limit: Duration) -> Result<Member> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(leader) = self.leader() {
                return Ok(leader);
            }
            if let Err(error) = &self.raft.metrics().borrow().running_state {
                return Err(fatal(error));
            }
            if Instant::now() >= deadline {
                return Err(ConsensusError::NotLeader { leader: None });
            }
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// The members of the cluster, as far as this node knows. One that is just becoming a voter, or ceases to be one, is none.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        let metrics = self.raft.metrics().borrow().clone();
        let membership = metrics.membership_config.membership();
        let votes = |id: &u64| membership.get_joint_config().iter().all(|voters| voters.contains(id));
        let member = |(id, node): (&u64, &BasicNode)| Member { id: NodeId(*id), address: node.addr.clone(), voter: votes(id) };
        membership.nodes().map(member).collect()
    }

    /// Adds a coordinator that votes: it gets the catalog first, and votes when it has caught up. It has to be started already.
    ///
    /// # Errors
    /// As [`Consensus::propose`]. A node that could not be reached in time is left as one that does not vote.
    pub fn add_voter(&self, id: NodeId, address: &str) -> Result<()> {
        self.add_follower(id, address)?;
        self.change_members(&ChangeMembers::AddVoterIds(BTreeSet::from([id.0])))
    }

    /// Adds a coordinator that has the catalog and does not vote.
    ///
    /// # Errors
    /// As [`Consensus::propose`].
    pub fn add_follower(&self, id: NodeId, address: &str) -> Result<()> {
        if let Some(member) = self.members().into_iter().find(|member| member.id == id && member.address != address) {
            let what = format!("coordinator {} already exists at {}: a new coordinator needs a new ID", id.0, member.address);
            return Err(ConsensusError::Membership(what));
        }
        self.after_other_changes(|| {
            let (raft, node) = (self.raft.clone(), BasicNode::new(address));
            self.run(self.options.change_timeout, async move { raft.add_learner(id.0, node, true).await })
        })
    }

    /// Removes a coordinator. The leader may remove itself: another is elected then.
    ///
    /// # Errors
    /// As [`Consensus::propose`], or if it is the last that votes.
    pub fn remove_voter(&self, id: NodeId) -> Result<()> {
        let ids = BTreeSet::from([id.0]);
        let metrics = self.raft.metrics().borrow().clone();
        let membership = metrics.membership_config.membership();
        if membership.voter_ids().any(|voter| voter == id.0) {
            return self.change_members(&ChangeMembers::RemoveVoters(ids));
        }
        match membership.get_node(&id.0) {
            Some(_) => self.change_members(&ChangeMembers::RemoveNodes(ids)),
            None => Ok(()),
        }
    }

    fn change_members(&self, change: &ChangeMembers<u64, BasicNode>) -> Result<()> {
        self.after_other_changes(|| {
            let (raft, changing, change) = (self.raft.clone(), Arc::clone(&self.changing), change.clone());
            self.run(self.options.change_timeout, async move {
                let _changing = changing.lock().await;
                raft.change_membership(change, false).await
            })
        })
    }

    /// Has the members changed; while another change of theirs is not committed, which refuses this one, it is tried again.
    fn after_other_changes<T>(&self, change: impl Fn() -> Result<std::result::Result<T, ChangeError>>) -> Result<()> {
        let deadline = Instant::now() + self.options.change_timeout;
        loop {
            match change()? {
                Ok(_) => return Ok(()),
                Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_))))
                    if Instant::now() < deadline =>
                {
                    thread::sleep(Duration::from_millis(20));
                }
                Err(error) => return Err(self.change_failed(error)),
            }
        }
    }

    /// Answers a message that another node's [`Transport`] brought. Whatever the bytes are, there is an answer.
    #[must_use]
    pub fn handle(&self, message: Vec<u8>) -> Vec<u8> {
        let (raft, timing, id) = (self.raft.clone(), self.timing.clone(), self.id);
        let limit = self.options.change_timeout;
        self.run(limit, async move { network::answer(&raft, &timing, id, &message).await }).unwrap_or_default()
    }

    /// Why this node takes no part any more, if its disk failed.
    #[must_use]
    pub fn failure(&self) -> Option<ConsensusError> {
        let running = self.raft.metrics().borrow().running_state.clone();
        running.err().map(|error| fatal(&error)).filter(|error| *error != ConsensusError::Stopped)
    }

    /// Has a snapshot made now, after which the log up to it can go.
    ///
    /// # Errors
    /// If the node has stopped.
    pub fn snapshot(&self) -> Result<()> {
        let raft = self.raft.clone();
        self.run(self.options.change_timeout, async move { raft.trigger().snapshot().await })?.map_err(|error| fatal(&error))
    }

    /// Ends this node's part. What is on disk stays; calls under way and later ones fail.
    pub fn stop(&self) {
        let Some(running) = self.thread.lock().take() else { return };
        let raft = self.raft.clone();
        let _ = self.run(STOP, async move { raft.shutdown().await });
        let _ = running.stop.send(());
        // It only fails if the thread panicked, and then it has ended as well.
        let _ = running.thread.join();
    }

    /// Runs something on the runtime and waits for it.
    fn run<T: Send + 'static>(&self, limit: Duration, task: impl Future<Output = T> + Send + 'static) -> Result<T> {
        let (sender, receiver) = mpsc::sync_channel(1);
        self.runtime.spawn(async move {
            // The caller is gone; ignore the send error.
            let _ = sender.send(tokio::time::timeout(limit, task).await);
        });
        match receiver.recv() {
            Ok(Ok(outcome)) => Ok(outcome),
            Ok(Err(_late)) => Err(ConsensusError::Unknown(limit)),
            // The runtime dropped the task: it has ended.
            Err(_gone) => Err(ConsensusError::Stopped),
        }
    }

    fn change_failed(&self, error: ChangeError) -> ConsensusError {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => self.not_leader(&forward),
            RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => ConsensusError::Membership(error.to_string()),
            RaftError::Fatal(error) => fatal(&error),
        }
    }

    fn not_leader(&self, forward: &ForwardToLeader<u64, BasicNode>) -> ConsensusError {
        let known = |id: u64| self.members().into_iter().find(|member| member.id.0 == id);
        ConsensusError::NotLeader { leader: forward.leader_id.and_then(known) }
    }
}

impl Drop for Consensus {
    fn drop(&mut self) {
        self.stop();
    }
}

fn fatal(error: &openraft::error::Fatal<u64>) -> ConsensusError {
    match error {
        openraft::error::Fatal::Stopped => ConsensusError::Stopped,
        other => ConsensusError::Storage(other.to_string()),
    }
}

fn config(options: &Options) -> openraft::Config {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    openraft::Config {
        cluster_name: "stoa".to_owned(),
        heartbeat_interval: millis(options.heartbeat),
        election_timeout_min: millis(options.election_min),
        election_timeout_max: millis(options.election_max),
        install_snapshot_timeout: 5000,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(options.snapshot_every),
        max_in_snapshot_log_to_keep: options.keep_entries,
        replication_lag_threshold: options.keep_entries.max(options.snapshot_every),
        // In JSON, up to four times as much.
        snapshot_max_chunk_size: 1 << 20,
        ..openraft::Config::default()
    }
}
