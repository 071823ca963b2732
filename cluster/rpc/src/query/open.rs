//! The leaf's side of [`super::direct`].
//!
//! Calls are not ordered. Rows of other leaves may arrive before their query has begun, and wait for it. The end of a query may overtake
//! its first fragment, so recent ends are remembered.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use stoa_scheduler::internal::release_permits;
use stoa_schema::internal::statement_capnp::run_fragment;
use stoa_schema::leaf_capnp::leaf::{deliver_params, progress_params};
use stoa_schema::leaf_capnp::query::run_results;

use super::messages::{read_fragment, read_outputs, read_setup, write_ran};
use super::{LeafQuery, RunProfile};
use crate::direct::endpoint::Endpoint;
use crate::direct::{decode, encode};
use crate::io::{gone, guarded};
use crate::row_stream::LastInReply;
use crate::{ChunkSink, Failure, FailureKind, Result};

/// How many ended queries are remembered.
const REMEMBERED: usize = 1 << 14;
/// How long rows wait for a query of which the leaf has heard nothing.
const ARRIVAL_LIMIT: Duration = Duration::from_secs(10);

/// The queries of all connections to a port.
#[derive(Default)]
pub(crate) struct PortQueries {
    state: Mutex<State>,
    settled: Condvar,
}

#[derive(Default)]
struct State {
    /// `None`: it has ended.
    entries: HashMap<u64, Option<Box<Entry>>>,
    ended: VecDeque<u64>,
}

struct Entry {
    owner: Arc<AtomicBool>,
    /// `None` while it waits for its snapshot or for admission.
    begun: Option<Result<Arc<dyn LeafQuery>>>,
}

/// The queries of a port as one connection sees them.
pub(crate) struct OpenQueries {
    port: Arc<PortQueries>,
    /// Also identifies the connection.
    is_closed: Arc<AtomicBool>,
}

fn not_running(number: u64) -> Failure {
    Failure::new(FailureKind::Retryable, format!("query {number} is no longer running on this leaf"))
}

impl OpenQueries {
    pub fn new(port: Arc<PortQueries>) -> OpenQueries {
        OpenQueries { port, is_closed: Arc::default() }
    }

    /// A query, which only its first call begins.
    fn enter(&self, number: u64, begin: impl FnOnce() -> Result<Arc<dyn LeafQuery>>) -> Result<Arc<dyn LeafQuery>> {
        let mut state = self.port.state.lock();
        if self.is_closed.load(Ordering::Relaxed) {
            return Err(gone());
        }
        if state.entries.contains_key(&number) {
            drop(state);
            return self.wait_for(number);
        }
        state.entries.insert(number, Some(Box::new(Entry { owner: self.is_closed.clone(), begun: None })));
        let begun = MutexGuard::unlocked(&mut state, || guarded(begin));
        let Some(Some(entry)) = state.entries.get_mut(&number) else { return Err(Failure::cancelled()) };
        entry.begun = Some(begun.clone());
        drop(state);
        self.port.settled.notify_all();
        begun
    }

    /// Waits until a query has begun. If it cannot, all callers get the reason, so the coordinator sees the same from every leaf.
    pub fn wait_for(&self, number: u64) -> Result<Arc<dyn LeafQuery>> {
        let (mut state, deadline) = (self.port.state.lock(), Instant::now() + ARRIVAL_LIMIT);
        loop {
            match state.entries.get(&number).map(Option::as_deref) {
                Some(Some(Entry { begun: Some(begun), .. })) => return begun.clone(),
                Some(None) => return Err(not_running(number)),
                None if Instant::now() >= deadline => return Err(not_running(number)),
                _ => release_permits(),
            }
            self.port.settled.wait_for(&mut state, ARRIVAL_LIMIT / 10);
        }
    }

    fn end(&self, number: u64) {
        let mut state = self.port.state.lock();
        let entry = state.entries.insert(number, None);
        state.ended.push_back(number);
        if state.ended.len() > REMEMBERED
            && let Some(oldest) = state.ended.pop_front()
        {
            state.entries.remove(&oldest);
        }
        drop(state);
        self.port.settled.notify_all();
        if let Some(Ok(query)) = entry.flatten().and_then(|entry| entry.begun) {
            query.cancel();
        }
    }

    /// Ends the queries of the connection, and refuses new ones.
    pub fn close(&self) {
        let state = self.port.state.lock();
        self.is_closed.store(true, Ordering::Relaxed);
        let own = state
            .entries
            .iter()
            .filter(|(_, entry)| entry.as_ref().is_some_and(|entry| Arc::ptr_eq(&entry.owner, &self.is_closed)));
        let own = Vec::from_iter(own.map(|(number, _)| *number));
        drop(state);
        own.into_iter().for_each(|number| self.end(number));
    }
}

impl Endpoint {
    /// Serves a `RunFragment`. Rows go to `rows`, except for a small last chunk.
    pub fn run_fragment(&self, message: &[u8], rows: &mut dyn ChunkSink) -> Result<Vec<u8>> {
        let (setup, context, fragment, given, confirms, ends) = decode::<run_fragment::Owned, _>(message, |from| {
            let (setup, context) = (read_setup(from.get_setup()?)?, from.get_context()?.to_vec());
            let (fragment, given) = (read_fragment(from.get_fragment()?)?.0, read_outputs(from.get_given()?)?);
            Ok((setup, context, fragment, given, from.get_confirms(), from.get_ends()))
        })?;
        let number = setup.query;
        // The transaction reaches the leaf even if the query is already cancelled.
        let transaction = (!context.is_empty()).then(|| self.transactions.join(&*self.service, &context));
        let query = self.queries.enter(number, || match transaction {
            Some(transaction) => transaction?.limited_query(number, setup.limits),
            None => self.service.begin(setup),
        })?;
        if confirms {
            rows.write(vec![])?;
        }
        self.service.deliver(number, given)()?;
        let mut sink = LastInReply::new(rows);
        let is_empty = fragment.plan.is_empty() && fragment.chain.is_empty();
        let profile = if is_empty { RunProfile::default() } else { query.run(fragment, &mut sink)? };
        if ends {
            self.queries.port.state.lock().entries.remove(&number);
        }
        encode::<run_results::Owned>(|mut to| {
            to.set_rows(&sink.last());
            write_ran(Ok(profile), to.init_result())
        })
    }

    pub fn end_query(&self, message: &[u8]) -> Result<Vec<u8>> {
        self.queries.end(decode::<progress_params::Owned, _>(message, |from| Ok(from.get_query()))?);
        Ok(vec![])
    }

    pub fn deliver(&self, message: &[u8]) -> Result<Vec<u8>> {
        let (query, outputs) =
            decode::<deliver_params::Owned, _>(message, |from| Ok((from.get_query(), read_outputs(from.get_outputs()?)?)))?;
        // Queries that began through RPC objects are not listed here.
        if outputs.first().is_some_and(|first| self.service.receive(query, first.number).is_err()) {
            self.queries.wait_for(query)?;
        }
        self.service.deliver(query, outputs)().map(|()| vec![])
    }
}
