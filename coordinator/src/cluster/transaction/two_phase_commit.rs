//! Two-phase commit: the first of the changed partitions is the decider. The others prepare, then the decider commits together with the
//! decision, then the others are resolved. From the decision on the transaction is committed, whatever fails; before it, it never happened.
//! The client usually gets its reply at the decision, while the resolution runs in the background ([`crate::cluster::resolution`]).
//! Partitions that were not resolved are so later ([`crate::cluster::in_doubt`]). The coordinator asks the decider when the reply to a commit
//! is lost ([`crate::cluster::outcome`]): a transaction that the decider does not know never commits, so that one of a single partition has a
//! number too. The client asks when its coordinator is lost ([`crate::cluster::client_transactions`]).
//!
//! A transaction on one leaf prepares and decides in one call. For an autocommit statement, that call also has its last write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use stoa_catalog::FeatureLevel;
use stoa_engine::{Error, Result};
use stoa_exec::CancelToken;
use stoa_rpc::internal::{Output, Reply, Step, WriteReply};
use stoa_rpc::leaf::{LockRequest, REFERENCE};
use stoa_rpc::{Failure, FailureKind};

use super::participants::{Calls, Purpose};
use super::{ClusterTransaction, Place};
use crate::cluster::outcome::IN_DOUBT_DELAY;
use crate::cluster::read_time::ClockReading;
use crate::cluster::resolution::Decided;

/// The partitions of a commit, and their votes.
struct Commit {
    decider: Place,
    others: Vec<Place>,
    /// The lower bound of its timestamp.
    bound: u64,
    /// Those of the leaves other than the decider's.
    votes: Vec<ClockReading>,
}

impl Commit {
    fn add_prepares(&self, calls: &mut Calls) {
        let mut leaves: BTreeMap<&String, Vec<u32>> = BTreeMap::new();
        self.others.iter().for_each(|(address, ordinal)| leaves.entry(address).or_default().push(*ordinal));
        for (address, ordinals) in leaves {
            let elsewhere = self.others.iter().filter(|(leaf, _)| leaf != address).map(|(_, ordinal)| *ordinal).collect();
            calls.entry(address.clone()).or_default().push(Step::Prepare { ordinals, decider: self.decider.1, elsewhere });
        }
    }
}

impl ClusterTransaction {
    /// Commits on all partitions that were changed, or on none.
    pub(super) fn commit_in_two_phases(&mut self, cancel: &CancelToken) -> Result<()> {
        if let Some(outcome) = self.outcome.take() {
            return outcome;
        }
        self.usable()?;
        if self.touched.is_empty() {
            return Ok(());
        }
        self.stage(cancel)?;
        let mut calls = self.validate()?;
        let mut commit = self.plan_commit(&self.touched)?;
        commit.add_prepares(&mut calls);
        let purpose = if self.reads.is_some() { Purpose::Statement } else { Purpose::Control };
        if calls.keys().any(|address| *address != commit.decider.0)
            && let Err(error) = self.prepare(&mut commit, &std::mem::take(&mut calls), purpose)
        {
            return self.conclude(commit, Err(error), cancel);
        }
        let (_, outcome) = self.decide(commit, (calls.into_values().next().unwrap_or_default(), 0), purpose, cancel)?;
        outcome.unwrap_or_else(|| Err(Output::unexpected().into()))
    }

    /// Runs steps that may change `places` besides the touched ones. With `commits`, they are the last of their statement, and an autocommit
    /// transaction on one leaf commits in the same call. [`stoa_engine::Transaction::commit`] then reports the outcome.
    ///
    /// On several leaves it must not prepare yet. A write waits for the prepared transactions on its table, so two could wait for each other.
    pub(super) fn change(&mut self, mut calls: Calls, places: Vec<Place>, commits: Option<&CancelToken>) -> Result<Vec<Output>> {
        let own = &self.participants;
        let is_on_one_leaf =
            || calls.len() == 1 && self.touched.iter().all(|(leaf, ordinal)| calls.contains_key(leaf) && *ordinal != REFERENCE);
        let needs_no_checks = self.reads.is_none() && !self.has_locking_reads && !self.needs_staging();
        let Some(cancel) =
            commits.filter(|_| self.is_autocommit && own.has_direct_calls() && needs_no_checks && is_on_one_leaf())
        else {
            return Ok(own.run(&calls, Purpose::Statement)?);
        };
        cancel.check()?;
        let commit = self.plan_commit(&self.touched.iter().cloned().chain(places).collect())?;
        let work = calls.values().flatten().count();
        commit.add_prepares(&mut calls);
        let (outputs, outcome) =
            self.decide(commit, (calls.into_values().flatten().collect(), work), Purpose::Statement, cancel)?;
        self.outcome = outcome;
        Ok(outputs)
    }

    fn plan_commit(&self, places: &BTreeSet<Place>) -> Result<Commit> {
        let decider = self.decider(places)?;
        self.client_transactions.note(self.participants.number)?;
        let others = places.iter().filter(|place| **place != decider).cloned().collect();
        // A lower bound keeps serializable commits in order even on a leaf that has not heard of feature level 1 yet.
        Ok(Commit { decider, others, bound: self.reads.is_some().into(), votes: vec![] })
    }

    /// Makes the calls of the first phase, and collects their votes.
    fn prepare(&self, commit: &mut Commit, calls: &Calls, purpose: Purpose) -> Result<()> {
        let leaves = calls.iter().flat_map(|(address, steps)| steps.iter().map(move |step| (address, step)));
        let mut outputs = self.participants.run(calls, purpose)?.into_iter();
        for (address, step) in leaves {
            match (step, outputs.next()) {
                (Step::Prepare { .. }, Some(Output::Timestamp(vote))) => {
                    commit.bound = commit.bound.max(vote);
                    commit.votes.extend((vote > 0 && *address != commit.decider.0).then(|| ClockReading::new(vote)));
                }
                (Step::Prepare { .. }, _) | (_, None) => return Err(Output::unexpected().into()),
                _ => {}
            }
        }
        self.client_transactions.check_session()
    }

    /// Commits on the decider, and with that everywhere, after some steps of which the first `work` are not part of the commit.
    /// Returns their outputs or their error, and the outcome unless they stopped the call.
    fn decide(
        &self,
        commit: Commit,
        (mut steps, work): (Vec<Step>, usize),
        purpose: Purpose,
        cancel: &CancelToken,
    ) -> Result<(Vec<Output>, Option<Result<()>>)> {
        let (own, (address, ordinal), position) = (&self.participants, commit.decider.clone(), steps.len());
        let ends = commit.others.is_empty() || self.may_reply_early();
        steps.push(Step::Commit { ordinal, prepared: commit.bound });
        steps.extend((ends && (self.may_hold_locks || self.reads.is_some())).then_some(Step::Lock(LockRequest::Release(0))));
        let calls = Calls::from([(address.clone(), steps)]);
        let Reply { mut outputs, failure, is_lost, is_current, clock, .. } =
            own.exchange(&calls, purpose, ends).map_or_else(Reply::from, |mut all| all.remove(0));
        // In an archive, the resolutions must be later than the decision.
        own.clock.observe(clock);
        let steps = &calls[&address][..work];
        let outcome = match (outputs.get(position), failure) {
            (Some(Output::Timestamp(timestamp)), _) => Ok(*timestamp),
            (_, None) if outputs.len() == work && steps.iter().any(|step| step.expected().is_some()) => {
                return Ok((outputs, None));
            }
            (_, None) => self.ask_decider(ordinal, Output::unexpected(), cancel),
            (_, Some(failure)) if is_lost || (is_current && outputs.len() == position && !is_refusal(&failure)) => {
                self.ask_decider(ordinal, failure, cancel)
            }
            (_, Some(failure)) if outputs.len() < work => return Err(own.note_conflict(&address, failure).into()),
            (_, Some(failure)) => Err(failure.into()),
        };
        let outcome = self.conclude(commit, outcome, cancel);
        if outputs.len() < work {
            // The reply was lost. The leaf has committed only if the work had the expected result.
            let assumed = |step: &Step| {
                step.expected()
                    .cloned()
                    .map_or(Output::Nothing, |counts| Output::Written(WriteReply { counts, ..WriteReply::default() }))
            };
            return outcome.map(|()| (steps.iter().map(assumed).collect(), Some(Ok(()))));
        }
        outputs.truncate(work);
        Ok((outputs, Some(outcome)))
    }

    /// Tells the prepared partitions the outcome.
    fn conclude(&self, commit: Commit, outcome: Result<u64>, cancel: &CancelToken) -> Result<()> {
        let Commit { decider, others, votes, .. } = commit;
        let (database, transaction) = (&self.database().name, self.participants.number);
        let mut decided = Decided { database: database.clone(), transaction, commit: None, places: others };
        let timestamp = outcome.inspect_err(|error| {
            // Where the outcome is not known, those that prepared wait for it.
            if !matches!(error, Error::Unknown(_)) {
                decided.try_resolve(&self.shared);
            }
        })?;
        // Queries through this coordinator see it from now on.
        self.participants.clock.observe(timestamp);
        if !decided.places.is_empty() {
            let is_past = votes.iter().all(|vote| vote.time_to_pass(timestamp).is_zero());
            self.resolve(Decided { commit: Some(timestamp), ..decided }, is_past, cancel);
        }
        self.client_transactions.forget(database, decider.1, transaction);
        Ok(())
    }

    /// Resolves a commit, in the background if possible. `is_past`: the clocks of all participants have passed its timestamp, so every
    /// later snapshot includes it and waits for the resolution.
    fn resolve(&self, decided: Decided, is_past: bool, cancel: &CancelToken) {
        let (transactions, began) = (&self.shared.transactions, Instant::now());
        transactions.unconfirmed.add(decided.clone());
        if is_past && self.may_reply_early() {
            let shared = self.shared.clone();
            transactions.resolving.spawn(move || {
                decided.resolve(&shared, &CancelToken::default());
            });
        } else if !decided.resolve(&self.shared, cancel) {
            std::thread::sleep(IN_DOUBT_DELAY.saturating_sub(began.elapsed()));
        }
    }

    /// A SERIALIZABLE transaction must hold its claims until it is visible, and the leader compares REFERENCE tables by their resolved commits.
    /// Bulk loads would gain nothing.
    fn may_reply_early(&self) -> bool {
        self.shared.admin.catalog().feature_level >= FeatureLevel::V1
            && self.reads.is_none()
            && !self.participants.blind
            && self.touched.iter().all(|(_, ordinal)| *ordinal != REFERENCE)
    }

    /// The partition that decides: the first one that is changed, so that those that decide do not wait for each other in a circle, or any
    /// if only REFERENCE tables are.
    fn decider(&self, places: &BTreeSet<Place>) -> Result<Place> {
        let changed = places.iter().filter(|(_, ordinal)| *ordinal != REFERENCE);
        if let Some(place) = changed.min_by_key(|(_, ordinal)| *ordinal) {
            return Ok(place.clone());
        }
        let masters = (0u32..).zip(&self.database().masters);
        let online = masters.into_iter().find_map(|(ordinal, master)| Some((master.clone()?, ordinal)));
        online.map_or_else(|| self.master(0), Ok)
    }

    /// The commit timestamp after a failure that may have followed the decision. Asks the partition on whichever leaf it is by then.
    fn ask_decider(&self, ordinal: u32, failure: Failure, cancel: &CancelToken) -> Result<u64> {
        match self.shared.ask((&self.database().name, ordinal), self.participants.number, cancel, &|| false) {
            Some(Some(timestamp)) => Ok(timestamp),
            Some(None) => Err(failure.into()),
            None => Err(Error::Unknown(format!(
                "the commit outcome is unknown: the deciding partition {ordinal} of database '{}' is not responding ({failure}). \
                 The commit is atomic: once SHOW LEAVES reports all leaves online, check for the changes before retrying",
                self.database().name
            ))),
        }
    }
}

/// Whether the leaf refused, so that nothing was committed.
fn is_refusal(failure: &Failure) -> bool {
    !matches!(failure.kind, FailureKind::Retryable | FailureKind::Fatal | FailureKind::Cancelled)
}
