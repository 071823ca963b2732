//! Resolution of transactions in doubt, the last step of two-phase commit when a coordinator or a leaf failed.
//!
//! The leader asks the leaves for their transactions in doubt, asks the deciding partitions for the outcomes, and resolves them. Asking aborts an
//! undecided transaction, so the leader leaves alone those that their coordinators renew, and waits a while for the others.
//! Every coordinator also has the deciding partitions forget outcomes that no participant needs.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_catalog::{Catalog, FeatureLevel, Leaf, NodeId};
use stoa_engine::Result;
use stoa_replication::internal::Periods;
use stoa_rpc::leaf::{InDoubt, LeafService, REFERENCE};
use stoa_rpc::parallel::Jobs;

use super::Shared;
use super::deadlocks::DeadlockDetector;
use super::fragments::in_parallel;
use super::lost_leaves::give_up;
use super::open_snapshots::OpenSnapshots;
use super::resolution::Unconfirmed;
use super::standby::Standbys;

/// Forgetting costs a sync per copy, so a partition does it for this many outcomes at once, or else once in [`FORGET_ROUNDS`].
const FORGET_BATCH: usize = 64;
const FORGET_ROUNDS: u64 = 16;

/// Outcomes that can be forgotten, by database and partition, and after how many rounds. Rounds are counted, not time: a coordinator that
/// stood still meanwhile gave no answers either.
#[derive(Default)]
pub struct Transactions {
    expiring: Mutex<BTreeMap<(String, u32), HashMap<u64, u32>>>,
    /// Their outcomes are kept even after they expire.
    pub(super) unconfirmed: Unconfirmed,
    /// The resolutions of acknowledged commits.
    pub(super) resolving: Jobs,
    pub(super) snapshots: Arc<OpenSnapshots>,
    pub(super) standbys: Standbys,
    pub(super) deadlocks: Arc<DeadlockDetector>,
}

impl Transactions {
    /// A partition may forget the outcome of a transaction once a time has passed, from now on.
    pub(super) fn forget(&self, database: &str, ordinal: u32, transaction: u64, after: Duration) {
        let rounds = (after.as_millis() / Periods::current().transaction_round().as_millis()) as u32;
        self.expiring.lock().entry((database.to_owned(), ordinal)).or_default().insert(transaction, rounds);
    }

    /// A round is over: what can be forgotten now.
    pub(super) fn due(&self) -> Vec<((String, u32), Vec<u64>)> {
        let mut all = self.expiring.lock();
        let due = all.iter_mut().map(|(place, transactions)| {
            let now = transactions.extract_if(|transaction, rounds| {
                std::mem::replace(rounds, rounds.saturating_sub(1)) == 0 && !self.unconfirmed.contains(*transaction)
            });
            (place.clone(), now.map(|(transaction, _)| transaction).collect::<Vec<u64>>())
        });
        let due = due.filter(|(_, transactions)| !transactions.is_empty()).collect();
        all.retain(|_, transactions| !transactions.is_empty());
        due
    }

    /// Takes the confirmed outcomes, with the time after which each partition may forget them.
    fn take_confirmed(&self) -> Vec<((String, u32), HandOver)> {
        let all = std::mem::take(&mut *self.expiring.lock());
        let confirmed = all.into_iter().filter_map(|(place, mut rounds)| {
            rounds.retain(|transaction, _| !self.unconfirmed.contains(*transaction));
            let delay = Periods::current().transaction_round() * (rounds.values().max()? + 1);
            Some((place, HandOver { transactions: rounds.into_keys().collect(), delay }))
        });
        confirmed.collect()
    }
}

/// The outcomes that a stopping coordinator leaves to one partition.
struct HandOver {
    transactions: Vec<u64>,
    delay: Duration,
}

/// Resolves transactions in doubt and gives up lost leaves, until it is dropped.
pub struct Watch(Arc<AtomicBool>, Shared);

impl Watch {
    /// Begins.
    ///
    /// # Errors
    /// If there is no thread for it.
    pub fn start(shared: &Shared) -> Result<Watch> {
        let watch = Watch(Arc::default(), shared.clone());
        for (name, work) in [
            ("stoa-in-doubt", resolve_all as fn(&Shared, &AtomicBool)),
            ("stoa-decisions", forget_all),
            ("stoa-snapshots", report_snapshots),
            ("stoa-lost-leaves", give_up),
        ] {
            let (shared, ended) = (shared.clone(), watch.0.clone());
            crate::supervision::thread(name, move || work(&shared, &ended))?;
        }
        Ok(watch)
    }
}

/// Confirms commits and forgets outcomes, until `ended` is set. A confirmation may wait for a transaction in doubt.
fn forget_all(shared: &Shared, ended: &AtomicBool) {
    for round in (0u64..).take_while(|_| !ended.load(Ordering::Relaxed)) {
        shared.transactions.unconfirmed.confirm(shared);
        forget(shared, if round.is_multiple_of(FORGET_ROUNDS) { 0 } else { FORGET_BATCH });
        std::thread::sleep(Periods::current().transaction_round());
    }
}

/// Reports the open snapshots and opens standby transactions, until `ended` is set.
fn report_snapshots(shared: &Shared, ended: &AtomicBool) {
    let jobs = Jobs::default();
    while !ended.load(Ordering::Relaxed) {
        shared.transactions.snapshots.report(shared, &jobs);
        shared.transactions.standbys.open_due(&shared.leaves, &jobs);
        std::thread::sleep(Periods::current().transaction_round());
    }
}

/// Resolves, until `ended` is set.
fn resolve_all(shared: &Shared, ended: &AtomicBool) {
    let mut since: HashMap<(String, InDoubt), Instant> = HashMap::new();
    while !ended.load(Ordering::Relaxed) {
        if shared.admin.leads() {
            resolve(shared, &mut since);
        }
        std::thread::sleep(Periods::current().transaction_round());
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
        let (shared, jobs) = (self.1.clone(), &self.1.transactions.resolving);
        shared.transactions.snapshots.report(&shared, jobs);
        jobs.spawn(move || hand_over(&shared));
        jobs.wait(Periods::current().in_doubt);
    }
}

/// Before a stop: confirms all commits and forgets their outcomes. The leaves take over those that clients may still ask for.
fn hand_over(shared: &Shared) {
    shared.transactions.unconfirmed.confirm_all(shared);
    forget(shared, 0);
    if shared.admin.catalog().feature_level < FeatureLevel::V1 {
        return;
    }
    on_deciders(shared, &shared.transactions.take_confirmed(), |leaf, database, ordinal, kept| {
        leaf.forget_later(database, ordinal, &kept.transactions, kept.delay)
    });
}

/// Has the partitions forget outcomes, `least` or more each. Where a leaf does not answer they stay, which costs a few bytes.
fn forget(shared: &Shared, least: usize) {
    let mut due = shared.transactions.due();
    for ((database, ordinal), few) in due.extract_if(.., |(_, transactions)| transactions.len() < least) {
        few.into_iter().for_each(|transaction| shared.transactions.forget(&database, ordinal, transaction, Duration::ZERO));
    }
    on_deciders(shared, &due, |leaf, database, ordinal, due| leaf.forget(database, ordinal, due));
}

/// Calls the masters of partitions, or of their descendants after a split.
fn on_deciders<T: Sync>(
    shared: &Shared,
    partitions: &[((String, u32), T)],
    call: impl Fn(&dyn LeafService, &str, u32, &T) -> stoa_rpc::Result<()> + Sync,
) {
    let called = in_parallel(partitions, |((database, ordinal), transactions)| {
        let (database, mut ordinals) = shared.admin.catalog().descendants(database, *ordinal);
        ordinals.try_for_each(|ordinal| match master(shared, &database, ordinal) {
            Some(address) => call(&*shared.leaves.leaf(&address)?, &database, ordinal, transactions),
            None => Ok(()),
        })
    });
    if let Err(failure) = called {
        tracing::debug!(%failure, "could not purge transaction outcomes from a partition");
    }
}

pub(super) fn master(shared: &Shared, database: &str, ordinal: u32) -> Option<String> {
    shared.admin.database(database).ok()?.masters.get(ordinal as usize)?.clone()
}

/// What is in doubt on each leaf that answers.
type Doubts = BTreeMap<String, Vec<InDoubt>>;

/// An offline leaf may be on its way back, and wait for leaves that wait for it. A silent one would delay each round by a timeout.
fn may_answer(shared: &Shared, catalog: &Catalog, leaf: NodeId) -> bool {
    catalog.is_online(leaf) || !shared.admin.supervision().is_silent(leaf)
}

/// Resolves what has been in doubt for a while.
fn resolve(shared: &Shared, since: &mut HashMap<(String, InDoubt), Instant>) {
    let catalog = shared.admin.catalog();
    let leaves = catalog
        .leaves
        .iter()
        .filter(|(id, _)| may_answer(shared, &catalog, **id))
        .filter(|(id, _)| !shared.admin.supervision().has_none_prepared(**id, Periods::current().transaction_round()));
    let addresses: Vec<String> = leaves.map(|(_, leaf)| leaf.address.clone()).collect();
    // A leaf that does not answer is asked again the next time.
    let asked = in_parallel(&addresses, |address| Ok(shared.leaves.leaf(address).and_then(|leaf| leaf.abandoned()).ok()));
    let Ok(asked) = asked else { return };
    let doubts: Doubts = addresses.into_iter().zip(asked).filter_map(|(address, asked)| Some((address, asked?))).collect();
    let mut known = HashMap::new();
    for (address, one) in doubts.iter().flat_map(|(address, all)| all.iter().map(move |one| (address, one))) {
        let key = (address.clone(), one.clone());
        let began = since.get(&key).copied().unwrap_or_else(Instant::now);
        if began.elapsed() >= Periods::current().in_doubt {
            resolve_one(shared, address, one, &doubts);
        }
        known.insert(key, began);
    }
    *since = known;
}

fn resolve_one(shared: &Shared, address: &str, one: &InDoubt, doubts: &Doubts) {
    let InDoubt { database, ordinal, transaction, decider } = one;
    let catalog = shared.admin.catalog();
    let partition = catalog.databases.get(database).and_then(|database| database.partitions.get(*decider as usize));
    let Some(copies) = partition.map(|partition| &partition.copies) else { return };
    let master = copies.master.filter(|id| may_answer(shared, &catalog, *id)).and_then(|id| catalog.leaves.get(&id));
    let outcome = match master {
        Some(master) => {
            shared.leaves.leaf(&master.address).and_then(|leaf| shared.decision(&*leaf, (database, *decider), *transaction))
        }
        None if copies.all().next().is_none() && may_give_up(&catalog, one, doubts) => Ok(None),
        None => return,
    };
    let resolved = outcome.and_then(|commit| {
        let leaf = shared.leaves.leaf(address)?;
        shared.exchange_clocks(&*leaf)?;
        leaf.resolve(database, *ordinal, *transaction, commit)?;
        Ok(commit)
    });
    match resolved {
        Ok(commit) => {
            let commit = commit.is_some();
            tracing::info!(transaction, ordinal, commit, leaf = address, "resolved an in-doubt transaction");
        }
        Err(failure) => tracing::debug!(transaction, %failure, "could not resolve an in-doubt transaction"),
    }
}

/// Whether a transaction may be rolled back whose deciding partition is lost for good. The copies of REFERENCE tables must stay equal: not if
/// a leaf may have committed it already.
fn may_give_up(catalog: &Catalog, one: &InDoubt, doubts: &Doubts) -> bool {
    let waits = |leaf: &Leaf| doubts.get(&leaf.address).is_some_and(|all| all.contains(one));
    one.ordinal != REFERENCE || catalog.leaves.values().filter(|leaf| !leaf.behind).all(waits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::resolution::Decided;

    #[test]
    fn a_stop_hands_over_confirmed_decisions_for_as_long_as_clients_may_ask() {
        let all = Transactions::default();
        for (ordinal, transaction, seconds) in [(0, 1, 0), (0, 2, 10), (0, 3, 90), (0, 4, 90), (1, 5, 0)] {
            all.forget("d", ordinal, transaction, Duration::from_secs(seconds));
        }
        for transaction in [4, 5] {
            all.unconfirmed.add(Decided { database: "d".into(), transaction, commit: Some(2), places: vec![("leaf".into(), 2)] });
        }
        assert_eq!(all.due(), [(("d".to_owned(), 0), vec![1])]);
        let mut taken = all.take_confirmed();
        let ((_, ordinal), HandOver { mut transactions, delay }) = taken.pop().unwrap();
        transactions.sort_unstable();
        assert_eq!((ordinal, transactions, delay), (0, vec![2, 3], Duration::from_secs(90)));
        assert!(taken.is_empty() && all.take_confirmed().is_empty());
    }
}
