//! How a copy becomes the master: it compares positions with the other copies and waits out the leases that it granted.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use stoa_rpc::replication::{CopyHistory, LeaseRequest, Position};

use super::{Partition, Role, State};
use crate::replication::{Election, Fork, Lineage, Promises, ReplicaSender, Shipping, Target, Verdict, sent, uptime};
use crate::{deletion, state_file};

const LINEAGE: &str = "lineage";
/// How often a copy that does not answer is asked.
const ASK: Duration = Duration::from_millis(100);
/// How often a candidate checks whether its predecessor's lease has ended.
const POLL: Duration = Duration::from_millis(5);

/// What lease requests touch. It has a lock of its own, because that of the copy is held while the log is synced.
#[derive(Default)]
pub(super) struct Grants {
    pub promises: Promises,
    /// The copy has taken a write from its current master.
    pub follows: bool,
    /// The lineage of a master that has since found the copy in sync.
    pub in_sync: Option<Lineage>,
}

/// Reads the lineage of the copy in a folder. If it is unreadable, any diverging copy is kept.
pub(crate) fn read_lineage(folder: &Path) -> Lineage {
    match state_file::read(&folder.join(LINEAGE)) {
        Ok(None) => Lineage::default(),
        Ok(Some([origin, epoch, term, lsn, unchanged])) => {
            let fork = Fork { position: Position { lsn, term, checksum: 0 }, unchanged };
            Lineage { origin, epoch, fork: (unchanged != u64::MAX).then_some(fork) }
        }
        Err(error) => {
            tracing::warn!(%error, "could not read {}", folder.join(LINEAGE).display());
            Lineage { origin: 0, epoch: 0, fork: Some(Fork { position: Position::default(), unchanged: 0 }) }
        }
    }
}

impl Partition {
    /// Whether a more complete copy could still take over, because this one has led without a comparison but written nothing.
    pub fn may_yield(&self) -> bool {
        let fork = self.state.lock().lineage.fork;
        fork.is_some_and(|fork| self.database().position().lsn <= fork.unchanged)
    }

    /// How complete the copy is.
    pub fn history(&self) -> CopyHistory {
        let state = self.state.lock();
        CopyHistory { abandoned: state.abandoned, ..state.lineage.history(sent(self.database().position())) }
    }

    /// Grants or releases the lease of a master. Returns whether it was granted.
    pub fn answer_lease(&self, request: &LeaseRequest) -> bool {
        let mut grants = self.grants.lock();
        let granted = grants.promises.answer(request, uptime());
        if granted && request.in_sync && grants.follows {
            grants.in_sync = Some(Lineage { origin: request.origin, epoch: request.epoch, fork: None });
        }
        granted
    }

    /// The master had no more records to send.
    pub fn caught_up(&self, feeder: u64) {
        let mut state = self.state.lock();
        state.verified |= self.check_feeder(&state, feeder).is_ok();
    }

    /// Ends the doubts about a copy that is in sync with another.
    pub(super) fn note_in_sync(&self, state: &mut State, version: u64) {
        let as_replica = self.grants.lock().in_sync.take();
        let lineage = match &state.role {
            Role::Master(shipping) => shipping.close_fork(version),
            _ => as_replica,
        };
        if let Some(lineage) = lineage {
            (state.verified, state.abandoned) = (true, false);
            self.set_lineage(state, lineage);
        }
    }

    /// Creates the folder and its lineage again if they were deleted. An operator may delete a copy that the catalog does not have.
    pub fn recreate_folder(&self) {
        let mut state = self.state.lock();
        if !matches!(state.role, Role::None { .. }) && deletion::recreate(self.database().root()) {
            let lineage = std::mem::take(&mut state.lineage);
            self.set_lineage(&mut state, lineage);
        }
    }

    pub(super) fn set_lineage(&self, state: &mut State, lineage: Lineage) {
        if std::mem::replace(&mut state.lineage, lineage) != lineage {
            let Fork { position, unchanged } =
                lineage.fork.unwrap_or(Fork { position: Position::default(), unchanged: u64::MAX });
            let fsync = self.home.options.fsync && lineage.fork.is_some();
            let words = [lineage.origin, lineage.epoch, position.term, position.lsn, unchanged];
            state_file::write(&self.database().root().join(LINEAGE), &words, fsync);
        }
    }

    /// Follows an order to be the master of `state.term`. `repeated`: the last order had that term too.
    pub(super) fn campaign(
        self: &Arc<Self>,
        state: &mut State,
        repeated: bool,
        (in_sync, feed): (&[String], &[String]),
        sender: &Arc<ReplicaSender>,
    ) {
        let begins = !(repeated && matches!(state.role, Role::Candidate(_)));
        if begins {
            if let Role::Master(before) = &state.role {
                before.end("a new term began");
                state.verified &= before.behind().is_none();
            }
            let own = (!state.verified).then(|| state.lineage.history(sent(self.database().position())));
            state.role = Role::Candidate(Election::new(own, uptime()));
            state.failure.clear();
            // A candidate takes only the records that it fetches itself.
            state.feeder += 1;
        }
        let Role::Candidate(election) = &mut state.role else { return };
        for address in election.keep(in_sync, feed) {
            self.repeat(state.term, sender, ASK, move |copy, term, sender| copy.ask(&address, term, sender));
        }
        for address in if begins { election.plan_fetches() } else { vec![] } {
            self.repeat(state.term, sender, ASK, move |copy, term, sender| copy.catch_up(&address, term, sender));
        }
        if !self.try_to_lead(state, sender) && begins {
            self.repeat(state.term, sender, POLL, |copy, _, sender| copy.try_to_lead(&mut copy.state.lock(), sender));
        }
    }

    /// Runs `step` on a thread until it returns true or the election of `term` is over.
    fn repeat(
        self: &Arc<Self>,
        term: u64,
        sender: &Arc<ReplicaSender>,
        pause: Duration,
        step: impl Fn(&Arc<Partition>, u64, &Arc<ReplicaSender>) -> bool + Send + 'static,
    ) {
        let (copy, sender) = (self.clone(), sender.clone());
        let run = move || {
            while copy.state.lock().election(term).is_some() && !step(&copy, term, &sender) {
                std::thread::sleep(pause);
            }
        };
        if let Err(error) = std::thread::Builder::new().name("stoa-election".to_owned()).spawn(run) {
            tracing::error!("cannot start a replication thread: {error}");
        }
    }

    /// Asks another copy for its history. Returns whether that is settled.
    fn ask(&self, address: &str, term: u64, sender: &Arc<ReplicaSender>) -> bool {
        let answer = sender.peers.leaf(address).and_then(|leaf| leaf.copy_history(&self.home.database, self.ordinal));
        let mut state = self.state.lock();
        let Some(election) = state.election(term).filter(|election| election.awaits(address)) else { return true };
        let Ok(history) = answer else {
            election.unreachable(address);
            return false;
        };
        election.answer(address, history);
        if let Verdict::Yield(ahead) = election.verdict(uptime()) {
            tracing::warn!("{} is behind the copy on leaf {ahead}, which takes over", self.name());
        }
        self.try_to_lead(&mut state, sender);
        true
    }

    /// Begins the term if the election is won. Returns false while a lease of an earlier master may be valid.
    pub(super) fn try_to_lead(&self, state: &mut State, sender: &Arc<ReplicaSender>) -> bool {
        let Role::Candidate(election) = &state.role else { return true };
        let (database, term, now) = (self.database(), state.term, uptime());
        let end = sent(database.position());
        if !self.grants.lock().promises.allow(term, end.term, now) {
            return false;
        }
        let Verdict::Lead { forks } = election.verdict(now) else { return true };
        self.incoming.close();
        let lineage = state.lineage.begin(term, end, forks);
        let target = Target { database: self.home.database.clone(), ordinal: self.ordinal, term, sender: sender.clone() };
        let shipping = Shipping::new(target, end.lsn, lineage);
        let (in_sync, feed) = election.copies();
        shipping.keep(in_sync, feed, 0);
        self.set_lineage(state, lineage);
        state.role = Role::Master(shipping.clone());
        match database.become_master(term, shipping.clone()) {
            Ok(()) => {
                (state.verified, state.abandoned) = (true, false);
                shipping.begin(&database);
                tracing::info!(database = self.home.database, ordinal = self.ordinal, term, "master");
            }
            Err(error) => state.failure = error.to_string(),
        }
        true
    }
}

impl State {
    pub(super) fn election(&mut self, term: u64) -> Option<&mut Election> {
        match &mut self.role {
            Role::Candidate(election) if self.term == term => Some(election),
            _ => None,
        }
    }
}
