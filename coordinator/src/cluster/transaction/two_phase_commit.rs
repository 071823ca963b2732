//! Two-phase commit: the first of the changed partitions is the decider. The others prepare, then the decider commits together with the
//! decision, then the others are resolved. From the decision on the transaction is committed, whatever fails; before it, it never happened.
//! The client usually gets its reply at the decision, while the resolution runs in the background ([`crate::cluster::resolution`]).
//! Partitions that were not resolved are so later ([`crate::cluster::in_doubt`]). The coordinator asks the decider when the reply to a commit
//! is lost ([`crate::cluster::outcome`]): a transaction that the decider does not know never commits, so that one of a single partition has a
//! number too. The client asks when its coordinator is lost ([`crate::cluster::client_transactions`]).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use stoa_catalog::FeatureLevel;
use stoa_engine::{Error, Result};
use stoa_exec::CancelToken;
use stoa_rpc::leaf::{LeafTransaction, REFERENCE};
use stoa_rpc::{Failure, FailureKind};

use super::{ClusterTransaction, Place};
use crate::cluster::fragments::{at, in_parallel};
use crate::cluster::outcome::IN_DOUBT_DELAY;
use crate::cluster::read_time::ClockReading;
use crate::cluster::resolution::Decided;

impl ClusterTransaction {
    /// Commits on all partitions that were changed, or on none.
    pub(super) fn commit_in_two_phases(&self, cancel: &CancelToken) -> Result<()> {
        self.usable()?;
        if self.touched.is_empty() {
            return Ok(());
        }
        self.validate()?;
        let decider = self.decider()?;
        self.client_transactions.note(self.participants.number)?;
        let others: Vec<Place> = self.touched.iter().filter(|place| **place != decider).cloned().collect();
        let outcome = self.prepare(&others, &decider).and_then(|(leaf, votes)| {
            // A lower bound keeps serializable commits in order even on a leaf that has not heard of feature level 1 yet.
            let bound = votes.iter().map(|vote| vote.timestamp).fold(self.reads.is_some().into(), u64::max);
            Ok((self.decide(&*leaf, &decider, bound, cancel)?, votes))
        });
        let (database, transaction) = (&self.database().name, self.participants.number);
        let mut decided = Decided { database: database.clone(), transaction, commit: None, places: others };
        let (timestamp, votes) = outcome.inspect_err(|error| {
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
    fn decider(&self) -> Result<Place> {
        let changed = self.touched.iter().filter(|(_, ordinal)| *ordinal != REFERENCE);
        if let Some(place) = changed.min_by_key(|(_, ordinal)| *ordinal) {
            return Ok(place.clone());
        }
        let masters = (0u32..).zip(&self.database().masters);
        let online = masters.into_iter().find_map(|(ordinal, master)| Some((master.clone()?, ordinal)));
        online.map_or_else(|| self.master(0), Ok)
    }

    /// Prepares the changes of these places. Returns the transaction on the decider's leaf, and the votes of the leaves with changes,
    /// which are lower bounds of the commit timestamp.
    fn prepare(&self, places: &[Place], decider: &Place) -> Result<(Arc<dyn LeafTransaction>, Vec<ClockReading>)> {
        let mut leaves: BTreeMap<&String, Vec<u32>> = BTreeMap::new();
        for (address, ordinal) in places {
            leaves.entry(address).or_default().push(*ordinal);
        }
        // Connects to the decider first: without it no partition needs to prepare.
        let decides = self.participants.leaf(&decider.0)?;
        let mut votes = in_parallel(&leaves.into_iter().collect::<Vec<_>>(), |(address, ordinals)| {
            let timestamp = self.participants.leaf(address)?.prepare(ordinals, decider.1).map_err(|e| at(address, e))?;
            Ok(ClockReading::new(timestamp))
        })?;
        votes.retain(|vote| vote.timestamp > 0);
        Ok((decides, votes))
    }

    /// Commits on the decider, and with that everywhere; returns the commit timestamp. If the reply is lost the partition is asked for its
    /// decision, on whichever leaf it is by then.
    fn decide(&self, leaf: &dyn LeafTransaction, decider: &Place, prepared: u64, cancel: &CancelToken) -> Result<u64> {
        let failure = match leaf.commit(decider.1, true, prepared) {
            Ok(timestamp) => return Ok(timestamp),
            Err(failure) => at(&decider.0, failure),
        };
        if is_refusal(&failure) {
            return Err(failure.into());
        }
        match self.shared.ask((&self.database().name, decider.1), self.participants.number, cancel, &|| false) {
            Some(Some(timestamp)) => Ok(timestamp),
            Some(None) => Err(failure.into()),
            None => Err(Error::Unknown(format!(
                "the commit outcome is unknown: the deciding partition {} of database '{}' is not responding ({failure}). \
                 The commit is atomic: once SHOW LEAVES reports all leaves online, check for the changes before retrying",
                decider.1,
                self.database().name
            ))),
        }
    }
}

/// Whether the leaf refused, so that nothing was committed.
fn is_refusal(failure: &Failure) -> bool {
    !matches!(failure.kind, FailureKind::Retryable | FailureKind::Fatal | FailureKind::Cancelled)
}
