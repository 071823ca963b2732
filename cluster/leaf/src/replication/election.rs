//! Which copy leads after a restart, and which copies must not be overwritten: pure, so that it can be simulated.
//!
//! A copy that was found on disk may have been rolled back. It is *unverified* until it has been in sync with a master or has compared itself
//! with the other copies ([`Election`]). If the catalog lets it lead without an in-sync copy to compare with, it records a [`Fork`]: another
//! copy that is ahead of the fork may hold acknowledged writes. Without a fork, records that the master lacks were never acknowledged.
//!
//! With two replicas, a failed master may have sent its last records to only one. If the other began its term without them, the first would
//! need a full copy, and one failure would cost two copies. A verified candidate therefore first fetches them ([`Election::plan_fetches`]).

use std::collections::BTreeMap;
use std::time::Duration;

use stoa_rpc::replication::{CopyHistory, FedReport, FedState, Position};

/// How long a copy that does not answer is waited for, unless the catalog drops it earlier.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long the first question to a copy is waited for even if the catalog drops it: its leaf may be offline but reachable.
const FIRST_ANSWER: Duration = Duration::from_secs(1);

/// Where a master continued its log without knowing that it was complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fork {
    /// The end of the log before.
    pub position: Position,
    /// Up to this LSN, only term records follow it.
    pub unchanged: u64,
}

/// What a copy stores about the history of its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// See [`CopyHistory::origin`].
    pub origin: u64,
    /// See [`CopyHistory::epoch`].
    pub epoch: u64,
    /// Cleared once the copy is in sync with another.
    pub fork: Option<Fork>,
}

/// What a master does with a copy whose last record is not in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Divergence {
    /// Overwrite it: the master has all of its acknowledged writes.
    Replace,
    /// Keep it as an orphan, and fill a new copy.
    SetAside,
    /// Step down in its favor: it is more complete, and the master has written nothing.
    Yield,
}

impl Lineage {
    /// The history of this copy, whose log ends at `end`.
    #[must_use]
    pub fn history(&self, end: Position) -> CopyHistory {
        let position = self.fork.filter(|fork| end.lsn <= fork.unchanged && end.lsn >= fork.position.lsn);
        CopyHistory {
            position: position.map_or(end, |fork| fork.position),
            origin: self.origin,
            abandoned: false,
            epoch: self.epoch,
        }
    }

    /// The lineage of a master whose copies are in sync at a catalog version. Copies that are away remain suspect through the epoch.
    #[must_use]
    pub fn close(self, version: u64) -> Lineage {
        Lineage { epoch: self.fork.map_or(self.epoch, |_| version), fork: None, ..self }
    }

    /// The lineage to store before the record of `term` is appended at `end`; `forks` as in [`Verdict::Lead`].
    #[must_use]
    pub fn begin(self, term: u64, end: Position, forks: bool) -> Lineage {
        let unchanged = end.lsn + u64::from(term > end.term);
        let fork = match self.fork {
            Some(fork) if end.lsn > fork.unchanged => Some(fork),
            None if !forks => None,
            _ => Some(Fork { position: self.history(end).position, unchanged }),
        };
        Lineage { fork, ..self }
    }

    /// What this master, whose last record is `head`, does with a copy that it cannot continue.
    #[must_use]
    pub fn judge(&self, head: u64, other: &CopyHistory) -> Divergence {
        let own = self.history(self.fork.map(|fork| fork.position).unwrap_or_default());
        if other.missed_epoch_of(&own) {
            return Divergence::SetAside;
        }
        match self.fork.filter(|_| other.is_ahead_of(&own)) {
            None => Divergence::Replace,
            Some(fork) if head <= fork.unchanged && !other.abandoned => Divergence::Yield,
            Some(_) => Divergence::SetAside,
        }
    }

    /// Whether this copy, which ends at `end`, becomes an orphan when a full copy that ends at `new` replaces it.
    #[must_use]
    pub fn must_keep(&self, end: Position, new: Position) -> bool {
        self.history(end).position.is_after(new) || self.fork.is_some_and(|fork| end.lsn > fork.unchanged)
    }
}

/// The outcome of an [`Election`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The copy at this address has not answered yet.
    Wait(String),
    /// The copy at this address is more complete.
    Yield(String),
    /// The term may begin.
    Lead {
        /// No in-sync copy has confirmed that the log is complete.
        forks: bool,
    },
}

/// The comparison that precedes the term of a master.
#[derive(Clone, Debug)]
pub struct Election {
    /// `None`: the copy is verified, and has nothing to compare.
    own: Option<CopyHistory>,
    began: Duration,
    in_sync: Vec<String>,
    feed: Vec<String>,
    /// The copies whose first question is on its way.
    asked: Vec<String>,
    answers: BTreeMap<String, CopyHistory>,
    /// The in-sync copies whose last records have yet to be fetched.
    unfetched: Vec<String>,
}

impl Election {
    /// Begins with the history of an unverified copy, or with `None` for a verified one.
    #[must_use]
    pub fn new(own: Option<CopyHistory>, now: Duration) -> Election {
        Election { own, began: now, in_sync: vec![], feed: vec![], asked: vec![], answers: BTreeMap::new(), unfetched: vec![] }
    }

    /// Takes the copies of the latest order. Returns the new ones to ask.
    pub fn keep(&mut self, in_sync: &[String], feed: &[String]) -> Vec<String> {
        let before: Vec<String> = self.all().cloned().collect();
        (self.in_sync, self.feed) = (in_sync.to_vec(), feed.to_vec());
        let new: Vec<String> = self.all().filter(|address| !before.contains(address) && self.awaits(address)).cloned().collect();
        self.unfetched.retain(|address| in_sync.contains(address));
        self.asked.extend_from_slice(&new);
        new
    }

    /// Chooses the copies to fetch records from, after the first order. With a single other copy there are none: it is the old master.
    pub fn plan_fetches(&mut self) -> Vec<String> {
        if self.own.is_none() && self.in_sync.len() > 1 {
            self.unfetched.clone_from(&self.in_sync);
        }
        self.unfetched.clone()
    }

    /// Whether the last records of a copy have yet to be fetched.
    #[must_use]
    pub fn fetches(&self, address: &str) -> bool {
        self.unfetched.iter().any(|other| other == address)
    }

    /// Records the end of an attempt to fetch. A copy that was not `reached` is tried again for a while.
    pub fn fetched(&mut self, address: &str, reached: bool, now: Duration) {
        if reached || now >= self.began + PATIENCE {
            self.unfetched.retain(|other| other != address);
        }
    }

    /// The in-sync copies and the spares of the latest order.
    #[must_use]
    pub fn copies(&self) -> (&[String], &[String]) {
        (&self.in_sync, &self.feed)
    }

    fn all(&self) -> impl Iterator<Item = &String> {
        self.in_sync.iter().chain(&self.feed)
    }

    /// Whether a copy still has to be asked.
    #[must_use]
    pub fn awaits(&self, address: &str) -> bool {
        self.own.is_some() && !self.answers.contains_key(address) && self.all().chain(&self.asked).any(|other| other == address)
    }

    /// Records the answer of a copy.
    pub fn answer(&mut self, address: &str, history: CopyHistory) {
        self.answers.insert(address.to_owned(), history);
    }

    /// Records that a question to a copy failed.
    pub fn unreachable(&mut self, address: &str) {
        self.asked.retain(|other| other != address);
    }

    /// The outcome so far. Only the catalog ends the wait for an in-sync copy.
    #[must_use]
    pub fn verdict(&self, now: Duration) -> Verdict {
        let Some(own) = &self.own else {
            return self.unfetched.first().cloned().map_or(Verdict::Lead { forks: false }, Verdict::Wait);
        };
        let ahead = || self.answers.iter().filter(|(_, other)| other.is_ahead_of(own));
        let eligible =
            ahead().filter(|(address, other)| !(other.abandoned || other.missed_epoch_of(own)) || self.in_sync.contains(address));
        if let Some((address, _)) = eligible.reduce(|best, next| if next.1.is_ahead_of(best.1) { next } else { best }) {
            return Verdict::Yield(address.clone());
        }
        let has_data = |address: &String| self.answers.get(address).is_some_and(|other| other.position.lsn > 0);
        let confirmed = self.in_sync.iter().any(has_data);
        let spares = self.feed.iter().filter(|_| now < self.began + PATIENCE);
        let asked = self.asked.iter().filter(|_| now < self.began + FIRST_ANSWER);
        match self.in_sync.iter().chain(spares).chain(asked).find(|address| self.awaits(address)) {
            Some(address) => Verdict::Wait(address.clone()),
            None => Verdict::Lead { forks: !confirmed },
        }
    }

    /// Why the term has not begun, as a predicate about the partition. Only the comparison with an in-sync copy can need an operator.
    pub(crate) fn explain_wait(&self, now: Duration) -> Option<String> {
        let Verdict::Wait(other) = self.verdict(now) else { return None };
        let hint = if self.own.is_some() && self.in_sync.contains(&other) {
            "start that leaf, or use REMOVE LEAF with FORCE if it is permanently lost"
        } else {
            "try again"
        };
        Some(format!("is waiting for leaf {other}, which may have a more complete copy: {hint}"))
    }

    /// The `failure` and the `fed` of the copy's report, in which its role is master.
    #[must_use]
    pub fn report(&self, now: Duration) -> (String, Vec<FedReport>) {
        if let Verdict::Yield(address) = self.verdict(now) {
            return report_behind(&address);
        }
        let state = if now < self.began + PATIENCE { FedState::Connecting } else { FedState::Failed };
        let awaited = self.all().filter(|address| self.awaits(address));
        (String::new(), awaited.map(|address| unfed(address, state, FedReport::UNCOMPARED)).collect())
    }
}

/// The `failure` and the `fed` that a master reports when it yields to the copy at an address.
#[must_use]
pub fn report_behind(address: &str) -> (String, Vec<FedReport>) {
    (format!("it is behind the copy on leaf {address}"), vec![unfed(address, FedState::Connecting, FedReport::AHEAD)])
}

fn unfed(address: &str, state: FedState, failure: &str) -> FedReport {
    FedReport { address: address.to_owned(), state, lsn: 0, failure: failure.to_owned(), copied: (0, 0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(term: u64, lsn: u64) -> CopyHistory {
        CopyHistory { position: Position { lsn, term, checksum: 0 }, origin: 5, ..CopyHistory::default() }
    }

    #[test]
    fn the_most_complete_copy_leads() {
        let (leads, yields) = (Verdict::Lead { forks: false }, Verdict::Yield("b".into()));
        let recreated = CopyHistory { origin: 6, ..at(1, 1) };
        for (other, verdict) in [(at(2, 10), &leads), (at(1, 99), &leads), (at(2, 11), &yields), (recreated, &yields)] {
            let mut election = Election::new(Some(at(2, 10)), Duration::ZERO);
            assert_eq!(election.keep(&["b".into()], &[]), ["b"]);
            assert_eq!(election.verdict(PATIENCE), Verdict::Wait("b".into()));
            assert!(election.explain_wait(PATIENCE).unwrap().contains("FORCE"));
            election.answer("b", other);
            assert_eq!(election.verdict(PATIENCE), *verdict);
        }
    }

    #[test]
    fn a_promoted_replica_fetches_until_the_others_answer_or_are_dropped() {
        let (mut election, others) = (Election::new(None, Duration::ZERO), ["master".to_owned(), "replica".to_owned()]);
        election.keep(&others, &[]);
        assert_eq!(election.plan_fetches(), others);
        election.keep(&others[1..], &[]);
        election.fetched("replica", false, Duration::ZERO);
        assert_eq!(election.verdict(PATIENCE), Verdict::Wait("replica".into()));
        assert!(election.explain_wait(PATIENCE).unwrap().ends_with("try again"));
        election.fetched("replica", false, PATIENCE);
        assert_eq!(election.verdict(PATIENCE), Verdict::Lead { forks: false });
    }

    #[test]
    fn a_copy_that_was_away_during_a_fork_is_kept() {
        let lineage = |forks| Lineage { origin: 5, ..Lineage::default() }.begin(2, at(1, 10).position, forks).close(7);
        assert_eq!(lineage(true).judge(99, &at(1, 11)), Divergence::SetAside);
        assert_eq!(lineage(true).judge(99, &CopyHistory { epoch: 7, ..at(2, 50) }), Divergence::Replace);
        assert_eq!(lineage(false).judge(99, &at(1, 11)), Divergence::Replace);
    }

    #[test]
    fn term_records_do_not_hide_a_fork() {
        let forked = Lineage::default().begin(2, at(1, 10).position, true).begin(3, at(2, 11).position, false);
        assert_eq!(forked.history(at(3, 12).position).position, at(1, 10).position);
        assert_eq!(forked.judge(12, &at(1, 11)), Divergence::Yield);
        assert_eq!(forked.judge(13, &at(1, 11)), Divergence::SetAside);
        assert_eq!(forked.judge(13, &at(1, 9)), Divergence::Replace);
        assert!(forked.must_keep(at(3, 13).position, at(4, 99).position));
        assert!(!forked.must_keep(at(3, 12).position, at(4, 99).position));
        let failover = Lineage::default().begin(2, at(1, 10).position, false);
        assert_eq!(failover.judge(13, &at(1, 11)), Divergence::Replace);
    }
}
