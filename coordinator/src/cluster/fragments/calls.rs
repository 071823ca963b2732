//! Sends fragments to leaves. The first call also begins the query on all of them, and is repeated if one refuses the timestamp.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use stoa_exec::QueryContext;
use stoa_rpc::internal::{DirectQuery, FragmentCall};
use stoa_rpc::leaf::{FragmentRequest, LeafQuery, LeafService, QuerySetup, RowDestination, SmallOutput};
use stoa_rpc::{Failure, Gather, Result, Running};

use super::{QueryOnLeaves, all_or_worst, at, in_parallel, limits};
use crate::cluster::Shared;
use crate::cluster::read_time::ReadTime;

/// The query on one leaf.
pub(super) struct OneLeaf {
    address: String,
    route: Route,
}

enum Route {
    Direct(DirectQuery),
    /// Below feature level 2, a call of its own has begun the query.
    Object(Arc<dyn LeafQuery>),
    /// Below feature level 2, a query with one fragment.
    Whole(Arc<dyn LeafService>, QuerySetup),
}

impl OneLeaf {
    fn start(&self, call: FragmentCall<'_>) -> Result<Running> {
        match &self.route {
            Route::Direct(query) => query.start(call),
            Route::Object(query) => Ok(query.clone().start(call.fragment.clone())),
            Route::Whole(leaf, setup) => leaf.query(setup.clone(), call.fragment.clone()),
        }
        .map_err(|failure| at(&self.address, failure))
    }

    pub fn cancel(&self) {
        match &self.route {
            Route::Direct(query) => query.cancel(),
            Route::Object(query) => query.cancel(),
            Route::Whole(..) => {}
        }
    }
}

/// Calls that run a fragment and its chain on leaves, each by its address.
pub(super) struct Started {
    pub addresses: Vec<String>,
    pub running: Vec<Running>,
    /// How many of the leaves run the fragment, and each one of its chain.
    pub leaves: usize,
    pub chain: Vec<usize>,
}

/// The requests of one fragment, for the first so many leaves.
#[derive(Default)]
struct Call {
    requests: Vec<FragmentRequest>,
    given: Vec<SmallOutput>,
    leaves: usize,
    chain: Vec<usize>,
    ends: bool,
}

type Placement = BTreeMap<String, Vec<u32>>;

impl QueryOnLeaves<'_> {
    /// Starts fragments after those that are deferred. `is_last`: the query has no further ones.
    pub(super) fn call(&self, fragments: Vec<Vec<FragmentRequest>>, is_last: bool, ctx: &QueryContext) -> Result<Vec<Started>> {
        let writes = fragments.iter().flatten().any(|request| matches!(request.destination, RowDestination::Write { .. }));
        // Rows must not be staged twice.
        if writes && self.may_restart()? {
            self.ensure_begun(ctx)?;
        }
        let (mut begun, all) = (self.begun.lock(), self.placement()?.len());
        let mut calls =
            Vec::from_iter(fragments.into_iter().map(|requests| Call { leaves: requests.len(), requests, ..Call::default() }));
        let Some(first) = calls.first_mut() else { return Ok(vec![]) };
        let mut chain = self.chain.lock();
        (first.chain, first.given) = (chain.move_into(&mut first.requests), chain.take_given());
        first.ends = is_last && chain.is_all_awaited();
        let is_whole = is_last && chain.is_unused() && begun.is_none();
        drop(chain);
        if self.is_direct && !is_whole && (begun.is_none() || !first.given.is_empty()) {
            first.requests.resize_with(all, FragmentRequest::default);
        }
        let whole = is_whole.then_some(first.leaves);
        if let Some(leaves) = &*begun {
            return self.send(leaves, &calls, false);
        }
        let (leaves, started) = self.begin(&calls, whole, ctx)?;
        *begun = Some(leaves);
        Ok(started)
    }

    /// Begins the query on all leaves without a fragment, unless it has begun.
    pub(super) fn ensure_begun(&self, ctx: &QueryContext) -> Result<()> {
        let mut begun = self.begun.lock();
        if begun.is_none() {
            let requests = vec![FragmentRequest::default(); if self.is_direct { self.placement()?.len() } else { 0 }];
            *begun = Some(self.begin(&[Call { requests, ..Call::default() }], None, ctx)?.0);
        }
        Ok(())
    }

    fn send(&self, leaves: &[OneLeaf], calls: &[Call], begins: bool) -> Result<Vec<Started>> {
        let send = |call: &Call| {
            let mut started = Started { addresses: vec![], running: vec![], leaves: call.leaves, chain: call.chain.clone() };
            for (leaf, fragment) in leaves.iter().zip(&call.requests) {
                let confirms = begins && leaves.len() > 1 && !fragment.blocking && !fragment.plan.is_empty();
                let running = leaf.start(FragmentCall { fragment, given: &call.given, confirms, ends: call.ends })?;
                self.progress.add(&leaf.address, &running);
                started.addresses.push(leaf.address.clone());
                started.running.push(running);
            }
            Ok(started)
        };
        calls.iter().map(send).collect()
    }

    fn may_restart(&self) -> Result<bool> {
        let mut leaves = self.placement()?.keys();
        Ok(self.within.map_or(self.pinned.is_none(), |within| self.is_direct && leaves.any(|leaf| within.may_refuse(leaf))))
    }

    /// Makes the first calls. `whole`: they are all that the query does, on so many leaves.
    fn begin(&self, calls: &[Call], whole: Option<usize>, ctx: &QueryContext) -> Result<(Vec<OneLeaf>, Vec<Started>)> {
        let placement: Placement = self.placement()?.clone().into_iter().take(whole.unwrap_or(usize::MAX)).collect();
        let Shared { clock, leaves: pool, numbers, admin, .. } = self.shared;
        self.within.iter().try_for_each(|within| within.will_read(placement.keys()))?;
        let attempt = |time: &ReadTime| {
            let routes = self.routes(&placement, time, whole.is_some(), ctx)?;
            let leaves = Vec::from_iter(placement.keys().cloned().zip(routes).map(|(address, route)| OneLeaf { address, route }));
            let mut started = self.send(&leaves, calls, true)?;
            // No row may reach the client while the query can still restart.
            self.await_acceptance(&leaves, &mut started[0], ctx)?;
            Ok::<_, Failure>((leaves, started))
        };
        let (may_restart, optimistic) = (self.may_restart()?, ReadTime::optimistic(clock, placement.len()));
        let refusal = match attempt(self.pinned.as_deref().unwrap_or(&optimistic)) {
            Err(refusal) if may_restart && refusal.oldest() > 0 => refusal,
            begun => return begun,
        };
        metrics::counter!("stoa_read_restarts_total").increment(1);
        clock.observe(refusal.oldest());
        // The first attempt may still be running on other leaves.
        self.number.store(numbers.next(admin.node()), Ordering::Relaxed);
        match self.within {
            Some(within) if placement.keys().all(|leaf| within.note_refusal(leaf, &refusal.clone().into())) => {
                attempt(&optimistic)
            }
            Some(_) => Err(refusal),
            // Any master may have decided a transaction that is still in doubt on the leaves of the query.
            None => attempt(&ReadTime::pinned(clock, pool, placement.keys().chain(self.database.serving()))),
        }
    }

    fn await_acceptance(&self, leaves: &[OneLeaf], first: &mut Started, ctx: &QueryContext) -> Result<()> {
        let Started { addresses, running, .. } = first;
        match Running::accepted(running, &|| self.poll(addresses, ctx)) {
            Ok(()) => Ok(()),
            Err((None, failure)) => Err(failure),
            Err((Some(index), refusal)) if refusal.oldest() > 0 => Err(at(&addresses[index], refusal)),
            // Another leaf may be about to report the cause.
            Err((index, failure)) => {
                let (mut poll, mut give_up) = (|| Ok(()), || leaves.iter().for_each(OneLeaf::cancel));
                let mut all = Gather::new(std::mem::take(running), &mut poll, &mut give_up);
                all.fail(index, failure);
                all_or_worst(all.ended().into_iter().zip(&*addresses).map(|(ran, leaf)| ran.map_err(|e| at(leaf, e)))).map(drop)
            }
        }
    }

    /// A transaction has its own snapshot, and ignores `time`.
    fn routes(&self, placement: &Placement, time: &ReadTime, is_whole: bool, ctx: &QueryContext) -> Result<Vec<Route>> {
        let (pool, query, limits) = (&self.shared.leaves, self.number(), limits(&ctx.cancel));
        let setups = placement.iter().map(|(address, ordinals)| {
            Ok(QuerySetup {
                query,
                database: self.database.name.clone(),
                address: address.clone(),
                ordinals: ordinals.clone(),
                // One timestamp for all leaves: a transaction over several of them is visible as a whole or not at all.
                timestamp: time.timestamp,
                freshness: time.freshness(address)?,
                limits: limits.clone(),
                tables: self.tables.clone(),
            })
        });
        let connect = |setup: Result<QuerySetup>| setup.and_then(|setup| Ok((pool.leaf(&setup.address)?, setup)));
        match self.within {
            Some(within) if self.is_direct => {
                placement.keys().map(|leaf| within.query(leaf, query, limits.clone()).map(Route::Direct)).collect()
            }
            None if self.is_direct => setups.map(|setup: Result<QuerySetup>| pool.query(setup?).map(Route::Direct)).collect(),
            Some(within) => in_parallel(&Vec::from_iter(placement.keys()), |leaf| {
                within.leaf(leaf)?.limited_query(query, limits.clone()).map(Route::Object).map_err(|e| at(leaf, e))
            }),
            None if is_whole => setups.map(|setup| connect(setup).map(|(leaf, setup)| Route::Whole(leaf, setup))).collect(),
            None => {
                let asked =
                    setups.map(|setup| connect(setup).map(|(leaf, setup)| leaf.begin_soon(setup))).collect::<Result<Vec<_>>>()?;
                all_or_worst(placement.keys().zip(asked).map(|(leaf, begun)| begun().map(Route::Object).map_err(|e| at(leaf, e))))
            }
        }
    }
}
