//! A master feeds the other copies of its partition: a thread for each. Commits send small records themselves ([`inline`]).

mod inline;
mod session;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use stoa_columnstore::internal::NewFile;
use stoa_columnstore::{Database, Replication};
use stoa_rpc::internal::ConcurrentPrepares;
use stoa_rpc::replication::{CopyHistory, FedReport, LeaseRequest, Position};
use stoa_rpc::{Failure, FailureKind, LeafPool, Result};

use super::copies::FedCopies;
use super::staging::Staging;
use super::{Divergence, Lineage, Pace, Renewals, uptime};
use crate::databases::CATCH_UP;
use inline::Loan;
pub(crate) use inline::Shipment;
use session::Session;

/// A copy that has everything is asked so often whether it is still there.
const IDLE: Duration = Duration::from_millis(500);
/// How long a copy that could not be fed is left alone.
const PAUSE: Duration = Duration::from_millis(200);
/// Failed tries to feed a new copy before the failure is reported.
const QUIET: u32 = 5;

/// The way to the other leaves, for all partitions.
pub(crate) struct ReplicaSender {
    pub peers: LeafPool,
    pub pace: Pace,
    pub renewals: Renewals,
}

/// Of which partition a master feeds the copies.
#[derive(Clone)]
pub(crate) struct Target {
    pub database: String,
    pub ordinal: u32,
    pub term: u64,
    pub sender: Arc<ReplicaSender>,
}

/// The copies that the master of a term feeds.
pub(crate) struct Shipping {
    target: Target,
    state: Mutex<State>,
    changed: Condvar,
    /// See [`LeaseRequest::holder`].
    holder: u64,
    staging: Arc<Staging>,
}

struct State {
    /// The data directory, once this copy is the master.
    log: Weak<Database>,
    copies: FedCopies,
    /// Each copy's thread, by address.
    threads: BTreeMap<String, u64>,
    last_thread: u64,
    /// By thread.
    loans: BTreeMap<u64, Loan>,
    waiting_commits: usize,
    /// Counts the requests to probe idle copies early.
    probes: u64,
    /// Why this copy is not the master any more.
    over: Option<String>,
    lineage: Lineage,
    /// The more complete copy for which it stepped down.
    behind: Option<String>,
    /// The unreadable file for which it stepped down.
    failure: Option<String>,
}

impl Shipping {
    /// For the master of a term whose log ends with a record.
    pub fn new(target: Target, head: u64, lineage: Lineage) -> Arc<Shipping> {
        let (log, copies) = (Weak::new(), FedCopies::new(head));
        let state = State {
            log,
            copies,
            threads: BTreeMap::new(),
            last_thread: 0,
            loans: BTreeMap::new(),
            waiting_commits: 0,
            probes: 0,
            over: None,
            lineage,
            behind: None,
            failure: None,
        };
        let holder = RandomState::new().hash_one(head).max(1);
        Arc::new(Shipping {
            staging: Staging::new(target.clone()),
            target,
            state: Mutex::new(state),
            changed: Condvar::new(),
            holder,
        })
    }

    /// The data directory is there to be read.
    pub fn begin(&self, log: &Arc<Database>) {
        let mut state = self.state.lock();
        state.log = Arc::downgrade(log);
        state.copies.begin(log.position().lsn);
        self.changed.notify_all();
    }

    /// Whether queries may read what is here.
    pub fn serves(&self) -> bool {
        let mut state = self.state.lock();
        state.over.is_none() && state.copies.serves()
    }

    /// Whether [`Shipping::wait_for_lease`] would succeed at once.
    pub fn has_lease(&self) -> bool {
        let state = self.state.lock();
        state.over.is_none() && state.copies.has_lease(uptime())
    }

    /// Waits briefly until it is certain that this copy was the master when the call began. Any later grant proves that, however slow.
    pub fn wait_for_lease(&self) -> Result<()> {
        let now = uptime();
        let mut state = self.state.lock();
        if !state.copies.has_lease(now) {
            MutexGuard::unlocked(&mut state, || self.target.sender.renewals.wake());
            self.changed.wait_while_for(&mut state, |state| state.over.is_none() && !state.copies.has_lease(now), CATCH_UP);
        }
        let silent = || state.copies.expired(now).map(|address| format!("leaf {address} has not renewed it"));
        let Some(why) = state.over.clone().or_else(silent) else { return Ok(()) };
        let Target { database, ordinal, .. } = &self.target;
        Err(Failure::new(
            FailureKind::Retryable,
            format!("the master of partition {ordinal} of '{database}' has no lease: {why}"),
        ))
    }

    /// The next request to a copy, if it is still fed.
    pub fn lease_request(&self, address: &str) -> Option<LeaseRequest> {
        let state = self.state.lock();
        state.copies.has(address).then(|| LeaseRequest {
            database: self.target.database.clone(),
            ordinal: self.target.ordinal,
            term: self.target.term,
            holder: self.holder,
            release: state.over.is_some(),
            in_sync: state.copies.is_in_sync(address),
            origin: state.lineage.origin,
            epoch: state.lineage.epoch,
        })
    }

    /// A copy has granted the lease that was requested at `sent`.
    pub fn granted(&self, address: &str, sent: Duration) {
        let mut state = self.state.lock();
        let expired = !state.copies.has_lease(uptime());
        state.copies.granted(address, sent);
        if expired {
            self.changed.notify_all();
        }
    }

    /// A copy has refused the lease or has not answered. A probe finds out why.
    pub fn refused(&self) {
        self.state.lock().probes += 1;
        self.changed.notify_all();
    }

    /// The more complete copy for which this master stepped down.
    pub fn behind(&self) -> Option<String> {
        self.state.lock().behind.clone()
    }

    /// Why a replica must take over; empty if none must.
    pub fn failure(&self) -> String {
        self.state.lock().failure.clone().unwrap_or_default()
    }

    /// Steps down if a copy that commits wait for needs an unreadable file. The file's commit was never acknowledged, and dropping that
    /// copy would leave only the damaged one.
    fn cannot_send(&self, address: &str, error: &stoa_columnstore::Error) {
        let mut state = self.state.lock();
        if state.copies.counts(address) {
            state.failure = Some(error.to_string());
            drop(state);
            self.end("a new segment file is damaged");
        }
    }

    /// Closes the fork if the other copies are in sync at a catalog version, and returns the lineage then.
    pub fn close_fork(&self, version: u64) -> Option<Lineage> {
        let mut state = self.state.lock();
        (state.over.is_none() && state.copies.all_in_sync()).then(|| {
            state.lineage = state.lineage.close(version);
            state.lineage
        })
    }

    /// Decides about a copy that cannot be continued. Stepping down shares the lock with commits, so none is acknowledged in between.
    fn judge(&self, address: &str, history: &CopyHistory) -> Divergence {
        let mut state = self.state.lock();
        let divergence = state.lineage.judge(state.copies.head(), history);
        if divergence == Divergence::Yield {
            let Target { database, ordinal, .. } = &self.target;
            tracing::warn!("partition {ordinal} of '{database}' is behind the copy on leaf {address}, which takes over");
            (state.behind, state.over) = (Some(address.to_owned()), Some("another copy is more complete".to_owned()));
            self.changed.notify_all();
        }
        divergence
    }

    /// This copy is not the master any more: commits that wait fail.
    pub fn end(&self, why: &str) {
        self.state.lock().over.get_or_insert_with(|| why.to_owned());
        self.changed.notify_all();
        self.target.sender.renewals.wake();
    }

    /// Keeps to orders that were made when this leaf's report of the number `processed` had been dealt with.
    pub fn keep(self: &Arc<Self>, in_sync: &[String], feed: &[String], processed: u64) {
        let mut state = self.state.lock();
        if state.copies.is_settled(in_sync, feed) {
            return;
        }
        state.probes += 1;
        for address in state.copies.keep(in_sync, feed, processed) {
            state.last_thread += 1;
            let thread = state.last_thread;
            state.threads.insert(address.clone(), thread);
            let shipping = self.clone();
            let run = move || shipping.feed(&address, thread);
            let name = format!("stoa-feed-{}", self.target.ordinal);
            if let Err(e) = std::thread::Builder::new().name(name).spawn(run) {
                tracing::error!("cannot start a replication thread: {e}");
            }
        }
        self.changed.notify_all();
    }

    /// How the copies stand, for the report of a number.
    pub fn report(&self, number: u64) -> Vec<FedReport> {
        self.state.lock().copies.report(number)
    }

    /// Feeds a copy until it is not wanted any more.
    fn feed(self: Arc<Self>, address: &str, thread: u64) {
        let (mut failures, mut next_offer) = (0, None);
        while self.wants(address, thread) {
            let Some(log) = self.log() else {
                self.pause();
                continue;
            };
            let mut session = Session::new(&self, log, address, thread);
            let result = session.run(&mut next_offer);
            session.staged = None;
            failures = if session.fed { 1 } else { failures + 1 };
            if let Err(failure) = result {
                tracing::debug!(address, partition = self.target.ordinal, %failure, "replication to a copy failed");
                // A connection that broke is tried again once before the failure is reported, and more often for a copy that no commit waits
                // for: its leaf may not have the order for it yet.
                let quiet = if self.counts(address) { 1 } else { QUIET };
                self.update(address, thread, |copies| copies.fail(address, failure.to_string(), failures > quiet));
                if failures > 1 {
                    self.pause();
                }
            }
        }
    }

    fn log(&self) -> Option<Arc<Database>> {
        self.state.lock().log.upgrade()
    }

    fn pause(&self) {
        let mut state = self.state.lock();
        if state.over.is_none() {
            self.changed.wait_for(&mut state, PAUSE);
        }
    }

    fn wants(&self, address: &str, thread: u64) -> bool {
        self.state.lock().wants(address, thread)
    }

    /// Whether a copy counts as one that has everything.
    fn counts(&self, address: &str) -> bool {
        self.state.lock().copies.counts(address)
    }

    fn update(&self, address: &str, thread: u64, update: impl FnOnce(&mut FedCopies)) {
        let mut state = self.state.lock();
        if state.wants(address, thread) {
            update(&mut state.copies);
        }
        self.changed.notify_all();
    }
}

impl State {
    fn wants(&self, address: &str, thread: u64) -> bool {
        self.over.is_none() && self.copies.has(address) && self.threads.get(address) == Some(&thread)
    }
}

impl Replication for Shipping {
    fn written(&self, lsn: u64) {
        let mut state = self.state.lock();
        state.copies.written(lsn);
        if state.has_active_threads() {
            self.changed.notify_all();
        }
    }

    fn send_during(&self, lsn: u64, sync: &mut dyn FnMut()) {
        let shipment = Shipment::send([(self, lsn)], ConcurrentPrepares::default());
        sync();
        shipment.receive();
    }

    fn wait(&self, lsn: u64) -> std::result::Result<(), String> {
        let mut state = self.state.lock();
        loop {
            if let Some(why) = &state.over {
                return Err(why.clone());
            }
            if state.copies.all_have(lsn) {
                return Ok(());
            }
            state.waiting_commits += 1;
            self.changed.wait(&mut state);
            state.waiting_commits -= 1;
        }
    }

    fn acknowledged(&self) -> u64 {
        self.state.lock().copies.acknowledged()
    }

    fn required_replicas(&self) -> usize {
        self.state.lock().copies.required().count()
    }

    fn stage(&self, file: NewFile) {
        self.staging.add(file);
    }

    fn wait_staged(&self, files: &[NewFile], timeout: Duration) -> std::result::Result<bool, String> {
        self.staging.wait(files, timeout, || {
            let state = self.state.lock();
            state.over.clone().map_or_else(|| Ok(state.copies.required().cloned().collect()), Err)
        })
    }
}

/// Checks that a copy has the records that it was sent.
fn stands(address: &str, position: Position, expected: u64) -> Result<u64> {
    if position.lsn == expected {
        return Ok(expected);
    }
    let what = format!("{address} has records up to {} and was sent those up to {expected}", position.lsn);
    Err(Failure::new(FailureKind::Retryable, what))
}
