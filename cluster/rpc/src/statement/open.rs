//! The transactions that one connection has open on a leaf. [`super::handles`] is the other side.
//!
//! A coordinator that hangs keeps its connections open, and must not block other writers. Its silence is counted in intervals, so that a
//! pause of the leaf itself counts as one.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use stoa_replication::internal::Periods;
use stoa_schema::internal::statement_capnp as wire;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::context::{Applied, not_open};
use super::handles::interval;
use super::messages::{Header, read_header, read_steps, write_reply};
use super::operator::{self, OpenOperator};
use super::step::Step;
use super::{CALL_BYTES, Reply};
use crate::Result;
use crate::direct::{decode, encode};
use crate::io::urgent;
use crate::leaf::{LeafService, LeafTransaction, LeafWrite, LockRequest};
use crate::transaction::lease::expired;

/// After so many silent intervals, prepared transactions count as abandoned.
const ABANDONED_INTERVALS: u32 = 3;

/// See the module.
#[derive(Default)]
pub(crate) struct OpenTransactions {
    state: Mutex<State>,
    opened: Notify,
}

#[derive(Default)]
struct State {
    entries: HashMap<u64, Arc<Entry>>,
    /// Of the handles below this, only `listed` may be open.
    next: u64,
    listed: HashSet<u64>,
    silent_intervals: u32,
}

#[derive(Default)]
struct Entry {
    number: u64,
    operator: OpenOperator,
    applied: Mutex<Applied>,
    may_hold_locks: AtomicBool,
    has_expired: AtomicBool,
}

impl OpenTransactions {
    /// Serves a request.
    pub fn execute(&self, leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
        let (header, steps, ends) = decode::<wire::request::Owned, _>(message, |from| {
            Ok((read_header(from.get_context()?)?, read_steps(from.get_steps()?)?, from.get_ends()))
        })?;
        let (count, entered) = (steps.len(), self.enter(leaf, &header, steps.iter().any(Step::takes_locks)));
        let reply = entered.map_or_else(Reply::from, |transaction| super::run(&*transaction, steps, CALL_BYTES));
        if ends && reply.outputs.len() == count {
            // Dropped after the lock is released.
            let _ended = self.state.lock().entries.remove(&header.handle);
        }
        encode::<wire::reply::Owned>(|to| write_reply(reply, to))
    }

    /// The transaction of a `Context` message, for calls that stream rows or wait for locks.
    pub fn join(&self, leaf: &dyn LeafService, message: &[u8]) -> Result<Arc<dyn LeafTransaction>> {
        let header = decode::<wire::context::Owned, _>(message, read_header)?;
        let transaction = self.enter(leaf, &header, false)?;
        if header.operator.is_some() {
            self.operator(transaction.clone(), &header)?;
        }
        Ok(transaction)
    }

    /// Serves an `OperatorCall`. It does not hold the entry, so the end of the transaction cancels it.
    pub fn call_operator(&self, leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
        let serve = |call: wire::operator_call::Reader<'_>| -> Result<Vec<u8>> {
            let header = decode::<wire::context::Owned, _>(call.get_context()?, read_header)?;
            let open = self.operator(self.enter(leaf, &header, false)?, &header)?;
            operator::serve(&*open, call, || self.close_operator(&header))
        };
        decode::<wire::operator_call::Owned, _>(message, |call| Ok(serve(call)))?
    }

    /// Ends the operator of a `Context` message.
    pub fn end_operator(&self, message: &[u8]) -> Result<Vec<u8>> {
        self.close_operator(&decode::<wire::context::Owned, _>(message, read_header)?);
        Ok(vec![])
    }

    fn operator(&self, transaction: Arc<dyn LeafTransaction>, header: &Header) -> Result<Arc<dyn LeafWrite>> {
        self.entry(header)?.operator.enter(transaction, header.operator.as_ref().ok_or_else(not_open)?)
    }

    fn close_operator(&self, header: &Header) {
        let entry = self.state.lock().entries.get(&header.handle).cloned();
        if let (Some(entry), Some(setup)) = (entry, &header.operator) {
            entry.operator.end(setup.number);
        }
    }

    fn enter(&self, leaf: &dyn LeafService, header: &Header, takes_locks: bool) -> Result<Arc<dyn LeafTransaction>> {
        metrics::counter!("stoa_transaction_calls_total").increment(1);
        let entry = self.entry(header)?;
        if entry.has_expired.load(Ordering::Relaxed) {
            return Err(expired());
        }
        entry.may_hold_locks.fetch_or(takes_locks || header.context.locks_writes, Ordering::Relaxed);
        entry.applied.lock().catch_up(leaf, &header.context, &header.marks)
    }

    fn entry(&self, Header { handle, context, .. }: &Header) -> Result<Arc<Entry>> {
        let mut state = self.state.lock();
        state.silent_intervals = 0;
        if let Some(entry) = state.entries.get(handle) {
            return Ok(entry.clone());
        }
        let setup = context.setup.as_ref().filter(|_| *handle >= state.next || state.listed.contains(handle));
        let entry = Arc::new(Entry { number: setup.ok_or_else(not_open)?.transaction, ..Entry::default() });
        state.entries.insert(*handle, entry.clone());
        self.opened.notify_one();
        Ok(entry)
    }

    /// Of the handles below `next`, renews those that are listed and ends the others.
    ///
    /// Call it on the I/O thread. A rollback may delete files, so it runs in the returned task.
    pub fn renew(&self, next: u64, listed: HashSet<u64>) -> Option<JoinHandle<()>> {
        let mut state = self.state.lock();
        let ended = Vec::from_iter(state.entries.extract_if(|handle, _| *handle < next && !listed.contains(handle)));
        (state.next, state.listed, state.silent_intervals) = (next, listed, 0);
        drop(state);
        let runtime = Handle::try_current().ok().filter(|_| !ended.is_empty())?;
        Some(runtime.spawn_blocking(move || drop(ended)))
    }

    /// Ends all transactions, and refuses new ones.
    pub fn close(&self) {
        self.renew(u64::MAX, HashSet::new());
    }

    /// The numbers of the transactions that their coordinator still renews.
    pub fn renewed(&self) -> Vec<u64> {
        let state = self.state.lock();
        state.entries.values().filter(|_| state.silent_intervals < ABANDONED_INTERVALS).map(|entry| entry.number).collect()
    }

    /// Counts silent intervals and releases expired locks, until the future is dropped.
    pub async fn watch(self: Arc<Self>) {
        loop {
            if self.state.lock().entries.is_empty() {
                self.opened.notified().await;
            }
            tokio::time::sleep(interval()).await;
            for entry in self.expire() {
                tokio::task::spawn_local(urgent(move || {
                    entry.applied.lock().transaction.as_ref().map(|open| open.lock(LockRequest::Release(0))).transpose()
                }));
            }
        }
    }

    fn expire(&self) -> Vec<Arc<Entry>> {
        let mut state = self.state.lock();
        state.silent_intervals = state.silent_intervals.saturating_add(1);
        if interval() * state.silent_intervals < Periods::current().lock_lease {
            return vec![];
        }
        let locking = state.entries.values().filter(|entry| entry.may_hold_locks.load(Ordering::Relaxed));
        locking.filter(|entry| !entry.has_expired.swap(true, Ordering::Relaxed)).cloned().collect()
    }
}
