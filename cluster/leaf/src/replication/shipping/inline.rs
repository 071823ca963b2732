//! Committing threads send their own records, with one call per leaf for any number of partitions.
//!
//! The thread of a copy that has caught up *lends* its session and sleeps. It takes the session back for whatever may take long: large
//! records, segment files, probes and failures. At most one call per copy is in flight, which keeps its records in order.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_columnstore::internal::small_records;
use stoa_rpc::internal::{Append, AppendCall, CommitLink, ConcurrentPrepares};
use stoa_rpc::replication::Position;
use stoa_rpc::{Failure, FailureKind, Result, parallel};

use super::{IDLE, Session, Shipping, State, Target};

/// Most bytes for one copy in a call. More could block the sender, and would delay the other partitions.
const MAX_BYTES: usize = 64 << 10;
/// After this time another thread waits for the reply, because a commit must notice when its replica is dropped or its term ends.
const HAND_OFF: Duration = Duration::from_millis(50);

/// A session that commits may use.
pub(super) struct Loan {
    route: Arc<Route>,
    /// The last record that the copy has acknowledged.
    at: u64,
    /// The last record of the call in flight.
    sending: Option<u64>,
    /// Its thread continues once no call is in flight.
    is_recalled: bool,
    failure: Option<Failure>,
}

struct Route {
    shipping: Arc<Shipping>,
    address: String,
    thread: u64,
    link: CommitLink,
    feeder: u64,
    latency: metrics::Histogram,
}

impl Session<'_> {
    /// Waits while the copy needs nothing from its thread, and moves `at` past what commits have sent. Returns whether a probe is due.
    pub(super) fn rest(&self, feeder: u64, at: &mut u64, probes: u64) -> Result<bool> {
        let &Session { shipping, address, thread, .. } = self;
        let link = shipping.target.sender.peers.commit_link(address).filter(|_| feeder != 0);
        let mut state = shipping.state.lock();
        let is_idle = |state: &State, at: u64| state.wants(address, thread) && state.copies.head() <= at;
        let Some(link) = link.filter(|_| is_idle(&state, *at) && state.copies.is_in_sync(address)) else {
            shipping.changed.wait_while_for(&mut state, |state| is_idle(state, *at) && state.probes == probes, IDLE);
            return Ok(is_idle(&state, *at));
        };
        let route = Arc::new(Route {
            shipping: shipping.clone(),
            address: address.to_owned(),
            thread,
            link,
            feeder,
            latency: self.latency.clone(),
        });
        state.loans.insert(thread, Loan { route, at: *at, sending: None, is_recalled: false, failure: None });
        let mut deadline = Instant::now() + IDLE;
        while state.wants(address, thread) {
            let is_probed = state.probes != probes;
            let Some(loan) = state.loans.get_mut(&thread) else { break };
            loan.is_recalled |= is_probed;
            if Instant::now() >= deadline {
                // Acknowledgements make a probe unnecessary.
                loan.is_recalled |= std::mem::replace(at, loan.at) == loan.at && loan.sending.is_none();
                deadline = Instant::now() + IDLE;
            }
            if loan.is_recalled && loan.sending.is_none() {
                break;
            }
            shipping.changed.wait_until(&mut state, deadline);
        }
        if let Some(loan) = state.loans.remove(&thread) {
            *at = loan.at;
            loan.failure.map_or(Ok(()), Err)?;
        }
        Ok(is_idle(&state, *at))
    }
}

impl State {
    /// Whether the thread of some copy sends new records itself.
    pub(super) fn has_active_threads(&self) -> bool {
        self.threads.iter().any(|(address, thread)| !self.loans.contains_key(thread) && self.copies.has(address))
    }
}

impl Shipping {
    /// Whether a commit up to a record need not wait for any copy.
    pub fn is_replicated(&self, lsn: u64) -> bool {
        self.state.lock().copies.all_have(lsn)
    }

    /// Takes the lent sessions that lack records up to `lsn`. Those that cannot be used go back to their threads.
    fn borrow_sessions(&self, lsn: u64) -> Vec<(Arc<Route>, Append<'_>)> {
        let (Target { database, ordinal, .. }, mut borrowed) = (&self.target, Vec::new());
        let Some(log) = self.log() else { return borrowed };
        let mut state = self.state.lock();
        let is_master = state.over.is_none();
        for loan in state.loans.values_mut().filter(|loan| is_master && loan.sending.unwrap_or(loan.at) < lsn) {
            if loan.sending.is_some() || loan.is_recalled {
                loan.is_recalled = true;
            } else if let Some(records) = small_records(&log, loan.at, lsn, MAX_BYTES) {
                loan.sending = Some(lsn);
                let records = records.into_iter().map(|record| (record.lsn, record.term, record.body)).collect();
                borrowed.push((loan.route.clone(), Append { database, ordinal: *ordinal, feeder: loan.route.feeder, records }));
            } else {
                loan.is_recalled = true;
                self.changed.notify_all();
            }
        }
        borrowed
    }
}

impl Route {
    /// Ends the call in flight.
    fn settle(&self, reply: Result<Position>) {
        let Route { shipping, address, thread, .. } = self;
        let state = &mut *shipping.state.lock();
        let is_wanted = state.wants(address, *thread);
        let Some(loan) = state.loans.get_mut(thread).filter(|_| is_wanted) else { return };
        let Some(sent) = loan.sending.take() else { return };
        match reply.and_then(|position| super::stands(address, position, sent)) {
            Ok(lsn) => {
                loan.at = lsn;
                state.copies.acknowledge(address, lsn);
            }
            Err(failure) => (loan.failure, loan.is_recalled) = (Some(failure), true),
        }
        if loan.is_recalled || state.waiting_commits > 0 {
            shipping.changed.notify_all();
        }
    }
}

/// A call to one leaf. Dropping it fails the sessions that have no reply.
struct Call {
    request: Result<AppendCall>,
    routes: Vec<Arc<Route>>,
    sent: Instant,
}

impl Call {
    /// Returns whether the call has ended.
    fn wait_for(&mut self, limit: Duration) -> bool {
        let Ok(request) = &mut self.request else { return true };
        match request.wait_for(limit) {
            None => return false,
            Some(Ok(replies)) if replies.len() == self.routes.len() => {
                self.routes[0].latency.record(self.sent.elapsed());
                self.routes.drain(..).zip(replies).for_each(|(route, reply)| route.settle(reply));
            }
            Some(Ok(_)) => {}
            Some(Err(failure)) => self.request = Err(failure),
        }
        true
    }

    fn is_wanted(&self) -> bool {
        self.routes.iter().any(|route| route.shipping.wants(&route.address, route.thread))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        for route in &self.routes {
            let unanswered =
                || Failure::new(FailureKind::Retryable, format!("{} did not acknowledge log records", route.address));
            route.settle(Err(self.request.as_ref().err().cloned().unwrap_or_else(unanswered)));
        }
    }
}

/// Records on their way to replicas.
#[must_use]
pub(crate) struct Shipment(Vec<Call>);

impl Shipment {
    /// Sends the log of each master up to a record, or leaves that to the threads of its copies.
    pub fn send<'a>(masters: impl IntoIterator<Item = (&'a Shipping, u64)>, others: ConcurrentPrepares<'_>) -> Shipment {
        let mut leaves: BTreeMap<String, (Vec<Arc<Route>>, Vec<Append<'a>>)> = BTreeMap::new();
        for (route, append) in masters.into_iter().flat_map(|(master, lsn)| master.borrow_sessions(lsn)) {
            let (routes, appends) = leaves.entry(route.address.clone()).or_default();
            routes.push(route);
            appends.push(append);
        }
        Shipment(
            leaves
                .into_values()
                .map(|(routes, appends)| Call { sent: Instant::now(), request: routes[0].link.append(&appends, others), routes })
                .collect(),
        )
    }

    /// Reads the acknowledgements that arrive soon. The others are read in the background.
    pub fn receive(self) {
        let deadline = Instant::now() + HAND_OFF;
        for mut call in self.0 {
            if !call.wait_for(deadline.saturating_duration_since(Instant::now())) {
                parallel::detach(move || while !call.wait_for(IDLE) && call.is_wanted() {});
            }
        }
    }
}
