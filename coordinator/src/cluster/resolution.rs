//! Tells the participants of a two-phase commit its outcome, with one call per leaf.
//!
//! Partitions apply a commit without a sync, so a power failure can leave it in doubt again. A few seconds later it is *confirmed*: resolved
//! once more, durably, which is free where a later commit has synced the log. Only then may the decider forget the decision.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Instant;

use parking_lot::Mutex;
use stoa_catalog::FeatureLevel;
use stoa_engine::wait;
use stoa_exec::CancelToken;
use stoa_rpc::leaf::{REFERENCE, Resolution, ResolveRequest};
use stoa_rpc::parallel;

use super::outcome::ASK;
use super::transaction::Place;
use super::{Database, Shared};

/// Rounds for which a commit waits for later ones to sync its resolution.
const CONFIRM_ROUNDS: u32 = 8;
/// With more unconfirmed commits it waits one round: the logs are synced often then, and kept decisions slow down their partitions.
const BUSY_COMMITS: usize = 64;

/// A decided transaction.
#[derive(Clone)]
pub(super) struct Decided {
    pub database: String,
    pub transaction: u64,
    /// Its commit timestamp; `None`: it aborts.
    pub commit: Option<u64>,
    /// The participants that are not resolved yet.
    pub places: Vec<Place>,
}

/// The leaf that has a place now: partitions get other masters.
fn address_now<'a>(now: &'a Database, (address, ordinal): &Place) -> Option<&'a String> {
    if *ordinal == REFERENCE {
        return now.leaves.iter().find(|leaf| *leaf == address);
    }
    now.masters.get(*ordinal as usize)?.as_ref()
}

impl Decided {
    /// Makes one attempt to resolve the participants.
    pub fn try_resolve(&mut self, shared: &Shared) {
        resolve(shared, std::slice::from_mut(self), true);
    }

    /// Resolves the participants, retrying for a while. Returns whether all are resolved; the others are so later.
    pub fn resolve(mut self, shared: &Shared, cancel: &CancelToken) -> bool {
        let (began, all) = (Instant::now(), self.places.len());
        loop {
            self.try_resolve(shared);
            if self.places.is_empty() {
                return true;
            }
            // A copy of the REFERENCE tables on a leaf that is away is resolved when that is back.
            let now = shared.admin.database(&self.database);
            let waits =
                now.is_ok_and(|now| self.places.iter().any(|place| place.1 != REFERENCE || address_now(&now, place).is_some()));
            if !waits || began.elapsed() > shared.retry_limit.0 || wait(ASK, cancel).is_err() {
                break;
            }
        }
        let (transaction, left) = (self.transaction, self.places.len());
        tracing::warn!(transaction, left, all, "a committed transaction is in doubt in some partitions: they will be resolved");
        false
    }
}

/// Resolves transactions of one database, and removes the places where that succeeded.
fn resolve(shared: &Shared, all: &mut [Decided], lazy: bool) {
    let Some(now) = all.first().and_then(|first| shared.admin.database(&first.database).ok()) else {
        // The partitions no longer exist.
        return all.iter_mut().for_each(|decided| decided.places.clear());
    };
    let mut leaves: BTreeMap<&String, Vec<Resolution>> = BTreeMap::new();
    for &Decided { transaction, commit, ref places, .. } in &*all {
        for (address, ordinal) in places.iter().filter_map(|place| Some((address_now(&now, place)?, place.1))) {
            let resolutions = leaves.entry(address).or_default();
            match resolutions.last_mut().filter(|last| last.transaction == transaction) {
                Some(last) => last.ordinals.push(ordinal),
                None => resolutions.push(Resolution { transaction, commit, ordinals: vec![ordinal] }),
            }
        }
    }
    let request = |(address, resolutions)| (address, ResolveRequest { database: now.name.clone(), resolutions, lazy });
    let resolved = send(shared, leaves.into_iter().map(request));
    for decided in all {
        decided.places.retain(|place| address_now(&now, place).is_none_or(|address| !resolved.contains(address)));
    }
}

/// Calls all leaves at once. Returns those that succeeded.
fn send<'a>(shared: &Shared, requests: impl Iterator<Item = (&'a String, ResolveRequest)>) -> BTreeSet<&'a String> {
    let (mut sent, mut blocking) = (Vec::new(), Vec::new());
    for (address, request) in requests {
        match shared.leaves.commit_link(address) {
            Some(link) => sent.push((address, link.resolve(&request, shared.clock.tick()))),
            None => blocking.push((address, request)),
        }
    }
    // These leaves have no open connection, or the cluster is below feature level 2.
    let replies = parallel::map(blocking, usize::MAX, |(address, request)| {
        let (leaf, batches) = (shared.leaves.leaf(address)?, shared.admin.catalog().feature_level >= FeatureLevel::V1);
        shared.exchange_clocks(&*leaf)?;
        Ok((address, if batches { leaf.resolve_all(request) } else { request.one_by_one(&*leaf) }))
    });
    let mut resolved = BTreeSet::new();
    for (address, reply) in sent.into_iter().map(|(address, wait)| (address, wait())).chain(replies.into_iter().flatten()) {
        match reply {
            Ok(()) => drop(resolved.insert(address)),
            Err(failure) => tracing::debug!(leaf = address, %failure, "could not resolve transactions"),
        }
    }
    resolved
}

/// The commits whose resolution may not be durable everywhere, by number.
#[derive(Default)]
pub(super) struct Unconfirmed(Mutex<HashMap<u64, Confirmation>>);

struct Confirmation {
    decided: Decided,
    /// Rounds since the commit or the last attempt.
    age: u32,
    is_retry: bool,
}

impl Unconfirmed {
    pub fn add(&self, decided: Decided) {
        self.0.lock().insert(decided.transaction, Confirmation { decided, age: 0, is_retry: false });
    }

    pub fn contains(&self, transaction: u64) -> bool {
        self.0.lock().contains_key(&transaction)
    }

    /// Ends a round, and confirms the commits that are old enough.
    pub fn confirm(&self, shared: &Shared) {
        self.confirm_with(|batch| resolve(shared, batch, false));
    }

    /// Confirms all commits, whatever their age.
    pub fn confirm_all(&self, shared: &Shared) {
        self.0.lock().values_mut().for_each(|one| one.age = CONFIRM_ROUNDS);
        self.confirm(shared);
    }

    fn confirm_with(&self, send: impl Fn(&mut [Decided])) {
        // A call to a leaf fails as a whole, so a retry that keeps failing must not share one with new commits.
        for mut due in [self.due(false), self.due(true)] {
            due.chunk_by_mut(|a, b| a.database == b.database).for_each(&send);
            let mut all = self.0.lock();
            for decided in due {
                if decided.places.is_empty() {
                    all.remove(&decided.transaction);
                } else {
                    all.insert(decided.transaction, Confirmation { decided, age: 0, is_retry: true });
                }
            }
        }
    }

    /// Ages the first attempts or the retries by a round. Returns those that are due, by database and in commit order.
    fn due(&self, is_retry: bool) -> Vec<Decided> {
        let mut all = self.0.lock();
        let waiting: Vec<&mut Confirmation> = all.values_mut().filter(|one| one.is_retry == is_retry).collect();
        let rounds = if !is_retry && waiting.len() > BUSY_COMMITS { 1 } else { CONFIRM_ROUNDS };
        let mut due: Vec<Decided> = Vec::new();
        for one in waiting {
            one.age += 1;
            if one.age > rounds {
                due.push(one.decided.clone());
            }
        }
        drop(all);
        due.sort_unstable_by(|a, b| (&a.database, a.commit).cmp(&(&b.database, b.commit)));
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_confirmation_does_not_hold_back_later_ones() {
        let unconfirmed = Unconfirmed::default();
        let rounds = |failing: u64| {
            for _ in 0..=CONFIRM_ROUNDS {
                unconfirmed.confirm_with(|batch| {
                    if batch.iter().all(|decided| decided.transaction != failing) {
                        batch.iter_mut().for_each(|decided| decided.places.clear());
                    }
                });
            }
        };
        for transaction in [1, 2] {
            unconfirmed.add(Decided { database: "d".into(), transaction, commit: Some(2), places: vec![("leaf".into(), 1)] });
            rounds(1);
        }
        assert!(unconfirmed.contains(1) && !unconfirmed.contains(2));
        rounds(0);
        assert!(!unconfirmed.contains(1));
    }
}
