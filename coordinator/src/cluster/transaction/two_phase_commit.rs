//! Two-phase commit: the first of the changed partitions is the decider. The others prepare, then the decider commits together with the
//! decision, then the others are resolved. From the decision on the transaction is committed, whatever fails; before it, it never happened.
//! The client usually gets its reply at the decision, while the resolution runs in the background ([`crate::cluster::resolution`]).
//! Partitions that were not resolved are so later ([`crate::cluster::in_doubt`]). The coordinator asks the decider when the reply to a commit
//! is lost ([`crate::cluster::outcome`]): a transaction that the decider does not know never commits, so that one of a single partition has a
//! number too. The client asks when its coordinator is lost ([`crate::cluster::client_transactions`]).
//!
//! A transaction on one leaf prepares and decides in one call. The last write of an autocommit statement carries the first call.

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

/// How far the commit has got.
#[derive(Default)]
pub(super) enum Ending {
    #[default]
    Open,
    Prepared(Commit),
    Over(Result<()>),
}

/// The partitions of a commit, and their votes.
pub(super) struct Commit {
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
            calls.entry(address.clone()).or_default().push(Step::Prepare { ordinals, decider: self.decider.1 });
        }
    }
}

impl ClusterTransaction {
    /// Commits on all partitions that were changed, or on none.
    pub(super) fn commit_in_two_phases(&mut self, cancel: &CancelToken) -> Result<()> {
        let purpose = if self.reads.is_some() { Purpose::Statement } else { Purpose::Control };
        loop {
            (_, self.ending) = match std::mem::take(&mut self.ending) {
                Ending::Over(outcome) => return outcome,
                _ if self.touched.is_empty() => return self.usable(),
                Ending::Open => {
                    self.stage(cancel)?;
                    self.begin_commit(self.usable().and_then(|()| self.validate())?, &self.touched, purpose, cancel)?
                }
                Ending::Prepared(commit) => match self.client_transactions.check_session() {
                    Ok(()) => self.decide(commit, (vec![], 0), Purpose::Control, cancel)?,
                    Err(error) => return self.conclude(commit, Err(error), cancel),
                },
            };
        }
    }

    /// Runs steps that may change `places` besides the touched ones. With `commits`, they are the last of their statement, and the commit of
    /// an autocommit transaction begins in the same calls. [`stoa_engine::Transaction::commit`] completes it and reports its errors.
    pub(super) fn change(&mut self, calls: Calls, places: Vec<Place>, commits: Option<&CancelToken>) -> Result<Vec<Output>> {
        let own = &self.participants;
        // A statement that meets a lock runs again in the same transaction, so no other leaf may have prepared.
        let is_final = !own.locks_writes
            || (calls.len() == 1 && self.touched.iter().all(|(leaf, ordinal)| calls.contains_key(leaf) && *ordinal != REFERENCE));
        let needs_no_checks = self.reads.is_none() && !self.has_locking_reads && !self.needs_staging();
        let Some(cancel) = commits.filter(|_| self.is_autocommit && own.has_direct_calls() && is_final && needs_no_checks) else {
            return Ok(own.run(&calls, Purpose::Statement)?);
        };
        cancel.check()?;
        let (outputs, ending) =
            self.begin_commit(calls, &self.touched.iter().cloned().chain(places).collect(), Purpose::Statement, cancel)?;
        self.ending = ending;
        Ok(outputs)
    }

    /// Makes the first calls of a commit, which begin with some other work. Returns the outputs or the error of that work.
    fn begin_commit(
        &self,
        mut calls: Calls,
        places: &BTreeSet<Place>,
        purpose: Purpose,
        cancel: &CancelToken,
    ) -> Result<(Vec<Output>, Ending)> {
        let (own, decider) = (&self.participants, self.decider(places)?);
        self.client_transactions.note(own.number)?;
        let others = places.iter().filter(|place| **place != decider).cloned().collect();
        // A lower bound keeps serializable commits in order even on a leaf that has not heard of feature level 1 yet.
        let mut commit = Commit { decider, others, bound: self.reads.is_some().into(), votes: vec![] };
        commit.add_prepares(&mut calls);
        let work = |steps: &[Step]| steps.iter().take_while(|step| !matches!(step, Step::Prepare { .. })).count();
        if calls.keys().all(|address| *address == commit.decider.0) {
            let steps = calls.into_values().next().unwrap_or_default();
            let count = work(&steps);
            return self.decide(commit, (steps, count), purpose, cancel);
        }
        let (mut worked, mut prepared) = (vec![], vec![]);
        for ((address, steps), Reply { mut outputs, failure, .. }) in calls.iter().zip(own.exchange(&calls, purpose, false)?) {
            let failure = failure.or_else(|| (outputs.len() < steps.len()).then(Output::unexpected));
            if let Some(Output::Timestamp(vote @ 1..)) = outputs.pop_if(|last| matches!(last, Output::Timestamp(_))) {
                commit.bound = commit.bound.max(vote);
                commit.votes.extend((*address != commit.decider.0).then(|| ClockReading::new(vote)));
            }
            worked.push((address, failure.clone().filter(|_| outputs.len() < work(steps)).map_or(Ok(outputs), Err)));
            prepared.push((address, failure.map_or(Ok(()), Err)));
        }
        let ending = match own.all_or_first(prepared.into_iter()) {
            Ok(_) => Ending::Prepared(commit),
            Err(failure) => Ending::Over(self.conclude(commit, Err(failure.into()), cancel)),
        };
        Ok((own.all_or_first(worked.into_iter())?.concat(), ending))
    }

    /// Commits on the decider, and with that everywhere, after some steps of which the first `work` are not part of the commit.
    fn decide(
        &self,
        commit: Commit,
        (mut steps, work): (Vec<Step>, usize),
        purpose: Purpose,
        cancel: &CancelToken,
    ) -> Result<(Vec<Output>, Ending)> {
        let (own, (address, ordinal), position) = (&self.participants, commit.decider.clone(), steps.len());
        let ends = commit.others.is_empty() || self.may_reply_early();
        steps.push(Step::Commit { ordinal, prepared: commit.bound });
        steps.extend((ends && (self.may_hold_locks || self.reads.is_some())).then_some(Step::Lock(LockRequest::Release(0))));
        let calls = Calls::from([(address.clone(), steps)]);
        let Reply { mut outputs, failure, is_lost, is_current, .. } =
            own.exchange(&calls, purpose, ends).map_or_else(Reply::from, |mut all| all.remove(0));
        let steps = &calls[&address][..work];
        let outcome = match (outputs.get(position), failure) {
            (Some(Output::Timestamp(timestamp)), _) => Ok(*timestamp),
            (_, None) if outputs.len() == work && steps.iter().any(|step| step.expected().is_some()) => {
                return Ok((outputs, Ending::Open));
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
            return outcome.map(|()| (steps.iter().map(assumed).collect(), Ending::Over(Ok(()))));
        }
        outputs.truncate(work);
        Ok((outputs, Ending::Over(outcome)))
    }

    /// Aborts the partitions that a statement has prepared.
    pub(super) fn abort_prepared(&mut self) {
        if let Ending::Prepared(commit) = std::mem::take(&mut self.ending) {
            let _ = self.conclude(commit, Err(Failure::cancelled().into()), &CancelToken::default());
        }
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
