//! Two-phase commit: the first of the changed partitions is the decider. The others prepare, then the decider commits together with the
//! decision, then the others are resolved. From the decision on the transaction is committed, whatever fails; before it, it never happened.
//! Partitions that were not resolved are so later ([`crate::cluster::in_doubt`]). The coordinator asks the decider when the reply to a commit
//! is lost ([`crate::cluster::outcome`]): a transaction that the decider does not know never commits, so that one of a single partition has a
//! number too. The client asks when its coordinator is lost ([`crate::cluster::client_transactions`]).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use stoa_engine::{Error, Result, wait};
use stoa_exec::CancelToken;
use stoa_rpc::leaf::{LeafTransaction, REFERENCE};
use stoa_rpc::{Failure, FailureKind};

use super::{ClusterTransaction, Place};
use crate::cluster::fragments::{at, in_parallel};
use crate::cluster::outcome::{ASK, IN_DOUBT_DELAY};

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
        let decided = self.prepare(&others, &decider).and_then(|(leaf, latest)| self.decide(&*leaf, &decider, latest, cancel));
        let timestamp = match decided {
            Ok(timestamp) => timestamp,
            Err(error) => {
                // Where the outcome is not known, those that prepared wait for it.
                if !matches!(error, Error::Unknown(_)) {
                    self.resolve(&others, None);
                }
                return Err(error);
            }
        };
        // Queries through this coordinator see it from now on.
        self.participants.clock.observe(timestamp);
        if self.resolve_all(others, timestamp, cancel) {
            self.client_transactions.forget(&self.database().name, decider.1, self.participants.number);
        }
        Ok(())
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

    /// Prepares the changes of these places. Returns the transaction on the decider's leaf, and the latest of the timestamps.
    fn prepare(&self, places: &[Place], decider: &Place) -> Result<(Arc<dyn LeafTransaction>, u64)> {
        let mut leaves: BTreeMap<&String, Vec<u32>> = BTreeMap::new();
        for (address, ordinal) in places {
            leaves.entry(address).or_default().push(*ordinal);
        }
        // Connects to the decider first: without it no partition needs to prepare.
        let decides = self.participants.leaf(&decider.0)?;
        let timestamps = in_parallel(&leaves.into_iter().collect::<Vec<_>>(), |(address, ordinals)| {
            self.participants.leaf(address)?.prepare(ordinals, decider.1).map_err(|e| at(address, e))
        })?;
        // A commit in one partition may be backdated, unless it has a lower bound. Serializable commits must keep their order.
        Ok((decides, timestamps.into_iter().max().unwrap_or(0).max(self.reads.is_some().into())))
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

    /// The leaf that has a place now: partitions get other masters.
    fn address_now(&self, (address, ordinal): &Place) -> Option<String> {
        let now = self.shared.admin.database(&self.database().name).ok()?;
        if *ordinal == REFERENCE {
            return now.leaves.contains(address).then(|| address.clone());
        }
        now.masters.get(*ordinal as usize)?.clone()
    }

    /// Resolves the partitions that prepared, for a while: queries read the changes from then on. Returns whether all are resolved; the others
    /// are so later.
    fn resolve_all(&self, mut places: Vec<Place>, timestamp: u64, cancel: &CancelToken) -> bool {
        let (began, all) = (Instant::now(), places.len());
        loop {
            places = self.resolve(&places, Some(timestamp));
            // A copy of the REFERENCE tables on a leaf that is away is resolved when that is back.
            let waits = places.iter().any(|place| place.1 != REFERENCE || self.address_now(place).is_some());
            if !waits || began.elapsed() > self.shared.retry_limit.0 || wait(ASK, cancel).is_err() {
                break;
            }
        }
        if !places.is_empty() {
            std::thread::sleep(IN_DOUBT_DELAY.saturating_sub(began.elapsed()));
            let (transaction, left) = (self.participants.number, places.len());
            tracing::warn!(
                transaction,
                left,
                all,
                "a committed transaction is in doubt in some partitions: they will be resolved"
            );
        }
        places.is_empty()
    }

    /// Resolves partitions that prepared, with the commit timestamp if there is one. Returns those that are not resolved.
    fn resolve(&self, places: &[Place], commit: Option<u64>) -> Vec<Place> {
        let (mut leaves, mut left) = (BTreeMap::<String, Vec<&Place>>::new(), Vec::new());
        for place in places {
            match self.address_now(place) {
                Some(address) => leaves.entry(address).or_default().push(place),
                None => left.push(place.clone()),
            }
        }
        let (database, number) = (&self.database().name, self.participants.number);
        let resolve = |(address, places): &(String, Vec<&Place>)| {
            let leaf = self.participants.pool.leaf(address).ok();
            let resolved =
                |place: &&&Place| leaf.as_ref().is_some_and(|leaf| leaf.resolve(database, place.1, number, commit).is_ok());
            // A leaf that did not answer once is not asked the rest.
            let done = places.iter().take_while(resolved).count();
            Ok(places[done..].iter().copied().cloned().collect::<Vec<Place>>())
        };
        let leaves: Vec<(String, Vec<&Place>)> = leaves.into_iter().collect();
        let of_leaves = in_parallel(&leaves, resolve).map_or_else(|_| places.to_vec(), |left| left.concat());
        left.extend(of_leaves);
        left
    }
}

/// Whether the leaf refused, so that nothing was committed.
fn is_refusal(failure: &Failure) -> bool {
    !matches!(failure.kind, FailureKind::Retryable | FailureKind::Fatal | FailureKind::Cancelled)
}
