//! Tells the participants of a two-phase commit its outcome, with one call per leaf.
//!
//! Partitions apply a commit without a sync, so a power failure can leave it in doubt again. A few seconds later it is *confirmed*: resolved
//! once more, durably, which is free where a later commit has synced the log. Only then may the decider forget the decision.

use std::collections::{BTreeMap, HashMap};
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
    let batches = shared.admin.catalog().feature_level >= FeatureLevel::V1;
    let replies = parallel::map(leaves, usize::MAX, |(address, resolutions)| {
        let (leaf, request) = (shared.leaves.leaf(address)?, ResolveRequest { database: now.name.clone(), resolutions, lazy });
        let resolved = if batches { leaf.resolve_all(request) } else { request.one_by_one(&*leaf) };
        resolved
            .map(|()| address)
            .inspect_err(|failure| tracing::debug!(leaf = address, %failure, "could not resolve transactions"))
    });
    let resolved: Vec<&String> = replies.into_iter().flatten().collect();
    for decided in all {
        decided.places.retain(|place| address_now(&now, place).is_none_or(|address| resolved.binary_search(&address).is_err()));
    }
}

/// The commits whose resolution may not be durable everywhere, by number, each with its age in rounds.
#[derive(Default)]
pub(super) struct Unconfirmed(Mutex<HashMap<u64, (Decided, u32)>>);

impl Unconfirmed {
    pub fn add(&self, decided: Decided) {
        self.0.lock().insert(decided.transaction, (decided, 0));
    }

    pub fn contains(&self, transaction: u64) -> bool {
        self.0.lock().contains_key(&transaction)
    }

    /// Ends a round, and confirms the commits that are old enough.
    pub fn confirm(&self, shared: &Shared) {
        let rounds = if self.0.lock().len() > BUSY_COMMITS { 1 } else { CONFIRM_ROUNDS };
        let is_due = |(decided, age): &mut (Decided, u32)| {
            *age += 1;
            (*age > rounds).then(|| decided.clone())
        };
        let mut due: Vec<Decided> = self.0.lock().values_mut().filter_map(is_due).collect();
        due.sort_unstable_by(|a, b| (&a.database, a.commit).cmp(&(&b.database, b.commit)));
        for of_database in due.chunk_by_mut(|a, b| a.database == b.database) {
            resolve(shared, of_database, false);
        }
        let mut all = self.0.lock();
        for decided in due {
            if decided.places.is_empty() {
                all.remove(&decided.transaction);
            } else {
                all.insert(decided.transaction, (decided, CONFIRM_ROUNDS));
            }
        }
    }
}
