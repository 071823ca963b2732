//! A query on its leaves.
//!
//! A query whose only exchange is a gather takes one call per leaf, and the response carries the last rows if they are few. While
//! it waits, the coordinator polls each leaf once per second for liveness and progress.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_columnstore::KeySet;
use stoa_columnstore::predicate::KeyMembers;
use stoa_engine::FileTables;
use stoa_exec::context::profile::Profile;
use stoa_exec::scheduler::blocking;
use stoa_exec::{CancelToken, Destination, Fragment, Fragments, HowFar, Inbox, LeafBatches, QueryContext, ReadLeaves};
use stoa_plan::codec::encode;
use stoa_plan::distribute::Net;
use stoa_plan::{Node, Phase, Plan};
use stoa_rpc::ipc::write_rows;
use stoa_rpc::leaf::{
    Filter, FilterMembers, FragmentRequest, LeafQuery, LeafService, QueryLimits, QuerySetup, Routing, RowDestination,
    SmallOutput, common_form,
};
use stoa_rpc::{Failure, FailureKind, Gather, RemoteProgress, Running};

use super::chain::{Chain, small_output};
use super::read_time::ReadTime;
use super::reader::Reader;
use super::transaction::Participants;
use super::{Database, Shared, profiles};

/// A query on the leaves that have its database. It begins on them with its first fragment, and ends when this is dropped.
pub(super) struct QueryOnLeaves<'a> {
    number: AtomicU64,
    pub database: Arc<Database>,
    shared: &'a Shared,
    /// The timestamp that it shares with reads of other databases; `None`: it chooses its own.
    pub pinned: Option<Arc<ReadTime>>,
    /// See [`QuerySetup::tables`].
    pub tables: Vec<String>,
    /// The transaction that it is a part of.
    within: Option<&'a Participants>,
    begun: Mutex<Option<Arc<Vec<OneLeaf>>>>,
    chain: Mutex<Chain>,
    progress: Arc<ProgressOfLeaves>,
    /// Those that it scans.
    files: &'a FileTables,
}

/// The progress of a query on leaves, as each of its fragments there has it.
#[derive(Default)]
struct ProgressOfLeaves(Mutex<BTreeMap<String, Vec<Arc<RemoteProgress>>>>);

impl ProgressOfLeaves {
    fn add(&self, address: &str, running: &Running) {
        self.0.lock().entry(address.to_owned()).or_default().push(running.progress().clone());
    }

    fn now(&self) -> (u64, u64) {
        // A leaf reports the progress of the whole query there, and it never decreases.
        let of_leaf = |progress: &Vec<Arc<RemoteProgress>>| {
            progress.iter().map(|progress| progress.now()).max_by_key(|(done, total)| (*total, *done))
        };
        let leaves = self.0.lock();
        leaves.values().filter_map(of_leaf).fold((0, 0), |sum, now| (sum.0 + now.0, sum.1 + now.1))
    }
}

struct OneLeaf {
    address: String,
    service: Arc<dyn LeafService>,
    query: Arc<dyn LeafQuery>,
}

impl<'a> QueryOnLeaves<'a> {
    pub fn new(
        database: Arc<Database>,
        shared: &'a Shared,
        number: u64,
        within: Option<&'a Participants>,
        files: &'a FileTables,
    ) -> QueryOnLeaves<'a> {
        let (number, begun, progress) = (AtomicU64::new(number), Mutex::default(), Arc::default());
        QueryOnLeaves {
            number,
            database,
            shared,
            pinned: None,
            tables: vec![],
            within,
            begun,
            chain: Mutex::default(),
            progress,
            files,
        }
    }

    /// The progress on all leaves together, by their last reports.
    pub fn how_far(&self) -> HowFar {
        let progress = self.progress.clone();
        Arc::new(move || progress.now())
    }

    /// A failure of a leaf as the executor takes it.
    fn failed(&self, failure: Failure) -> stoa_exec::Error {
        self.shared.clock.observe(failure.oldest());
        failure.into()
    }

    /// The leaves of the query; begins on them if it has not.
    fn leaves(&self, ctx: &QueryContext) -> stoa_exec::Result<Arc<Vec<OneLeaf>>> {
        let mut begun = self.begun.lock();
        if let Some(leaves) = &*begun {
            return Ok(leaves.clone());
        }
        let leaves = Arc::new(self.begin(ctx).map_err(|e| self.failed(e.into_failure()))?);
        *begun = Some(leaves.clone());
        Ok(leaves)
    }

    pub fn number(&self) -> u64 {
        self.number.load(Ordering::Relaxed)
    }

    /// Calls `begin` with a setup for each leaf. If a leaf refuses the timestamp, calls it once more with a pinned one.
    fn with_setups<T>(
        &self,
        placement: &BTreeMap<String, Vec<u32>>,
        ctx: &QueryContext,
        begin: impl Fn(Vec<QuerySetup>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let begin_at = |time: &ReadTime| {
            let setup = |(address, ordinals): (&String, &Vec<u32>)| {
                Ok(QuerySetup {
                    query: self.number(),
                    database: self.database.name.clone(),
                    address: address.clone(),
                    ordinals: ordinals.clone(),
                    // One timestamp for all leaves: a transaction over several of them is visible as a whole or not at all.
                    timestamp: time.timestamp,
                    freshness: time.freshness(address)?,
                    limits: limits(&ctx.cancel),
                    tables: self.tables.clone(),
                })
            };
            begin(placement.iter().map(setup).collect::<Result<_, Failure>>()?)
        };
        if let Some(time) = &self.pinned {
            return begin_at(time);
        }
        let Shared { clock, leaves, numbers, admin, .. } = self.shared;
        match begin_at(&ReadTime::optimistic(clock, placement.len())) {
            Err(refusal) if refusal.oldest() > 0 => {
                metrics::counter!("stoa_read_restarts_total").increment(1);
                clock.observe(refusal.oldest());
                // The first attempt may still be running on other leaves.
                self.number.store(numbers.next(admin.node()), Ordering::Relaxed);
                // Any master may have decided a transaction that is still in doubt on the leaves of the query.
                begin_at(&ReadTime::pinned(clock, leaves, placement.keys().chain(self.database.serving())))
            }
            begun => begun,
        }
    }

    /// Begins on every leaf.
    fn begin(&self, ctx: &QueryContext) -> stoa_engine::Result<Vec<OneLeaf>> {
        let placement = self.database.readers()?;
        let connect = |address: &String| Ok((address.clone(), self.shared.leaves.leaf(address)?));
        let leaves = placement.keys().map(connect).collect::<Result<Vec<_>, Failure>>()?;
        let queries = match self.within {
            Some(transaction) => {
                transaction.will_read(placement.keys())?;
                in_parallel(&leaves, |(address, _)| {
                    transaction.leaf(address)?.limited_query(self.number(), limits(&ctx.cancel)).map_err(|e| at(address, e))
                })?
            }
            None => self.with_setups(&placement, ctx, |setups| {
                let asked: Vec<_> =
                    leaves.iter().zip(setups).map(|((address, leaf), setup)| (address, leaf.begin_soon(setup))).collect();
                all_or_worst(asked.into_iter().map(|(address, begun)| begun().map_err(|e| at(address, e))))
            })?,
        };
        let begun = leaves.into_iter().zip(queries);
        Ok(begun.map(|((address, service), query)| OneLeaf { address, service, query }).collect())
    }
}

/// Calls that run a fragment and its chain on leaves, each by its address.
#[derive(Default)]
struct Started {
    addresses: Vec<String>,
    running: Vec<Running>,
    queries: Vec<Arc<dyn LeafQuery>>,
    /// How many of the leaves run the fragment, and each one of its chain.
    leaves: usize,
    chain: Vec<usize>,
}

impl QueryOnLeaves<'_> {
    /// The requests for those of these leaves that run a fragment, which are the first ones; `codes`: its rows are kept or relayed, so that
    /// strings may come as codes.
    fn requests(&self, fragment: &Fragment, addresses: &[&String], codes: bool) -> stoa_exec::Result<Vec<FragmentRequest>> {
        let common = FragmentRequest {
            plan: encode(&fragment.query).map_err(|e| stoa_exec::Error::Internal(e.to_string()))?,
            filters: fragment.filters.iter().map(|(id, keys)| filter(id.0, keys)).collect(),
            awaited: self.chain.lock().awaited(fragment),
            codes,
            packed: true,
            blocking: is_blocking(&fragment.query.root),
            routing: match fragment.destination {
                Destination::SkewedShuffle { nulls, kept_keys, .. } => Routing::Skewed { nulls, kept_keys },
                Destination::Addressed { .. } => Routing::Addressed,
                _ => Routing::Hashed,
            },
            ..FragmentRequest::default()
        };
        let leaves = if fragment.once { 1 } else { addresses.len() };
        let request = |(place, common)| {
            let files = self.files.share(&fragment.query, place, leaves).map_err(|e| self.failed(e.into_failure()))?;
            Ok(FragmentRequest { destination: self.destination(&fragment.destination, addresses, place), files, ..common })
        };
        std::iter::repeat_n(common, leaves).enumerate().map(request).collect()
    }

    /// Starts a fragment, behind those that are deferred.
    fn start(&self, fragment: &Fragment, codes: bool, ctx: &QueryContext) -> stoa_exec::Result<Started> {
        let _waits = blocking();
        if fragment.only && self.within.is_none() && self.begun.lock().is_none() {
            return self.start_only(fragment, codes, ctx);
        }
        self.call(ctx, self.requests(fragment, &addresses(&self.leaves(ctx)?), codes)?)
    }

    /// Sends the first leaves a request each, and all leaves the deferred fragments.
    fn call(&self, ctx: &QueryContext, mut requests: Vec<FragmentRequest>) -> stoa_exec::Result<Started> {
        let leaves = requests.len();
        let mut started = Started { leaves, chain: self.chain.lock().move_into(&mut requests), ..Started::default() };
        for (leaf, request) in self.leaves(ctx)?.iter().zip(requests) {
            let running = leaf.query.clone().start(request);
            self.progress.add(&leaf.address, &running);
            started.addresses.push(leaf.address.clone());
            started.running.push(running);
            started.queries.push(leaf.query.clone());
        }
        Ok(started)
    }

    /// Starts a fragment that is all that its query does on leaves: it begins and ends with it.
    fn start_only(&self, fragment: &Fragment, codes: bool, ctx: &QueryContext) -> stoa_exec::Result<Started> {
        let mut placement = self.database.readers().map_err(|e| self.failed(e.into_failure()))?;
        let requests = self.requests(fragment, &placement.keys().collect::<Vec<_>>(), codes)?;
        placement = placement.into_iter().take(requests.len()).collect();
        let addresses: Vec<String> = placement.keys().cloned().collect();
        let start = |setups: Vec<QuerySetup>| {
            let mut running = Vec::new();
            for ((address, setup), request) in addresses.iter().zip(setups).zip(&requests) {
                running.push(self.shared.leaves.leaf(address)?.query(setup, request.clone()).map_err(|e| at(address, e))?);
            }
            // Before the wait, which lasts until a blocking fragment has its result.
            addresses.iter().zip(&running).for_each(|(address, running)| self.progress.add(address, running));
            // No row may reach the client while the query can still restart.
            match Running::accepted(&mut running, &|| self.poll(&addresses, ctx)) {
                Ok(()) => Ok(running),
                Err((Some(index), failure)) => Err(at(&addresses[index], failure)),
                Err((None, failure)) => Err(failure),
            }
        };
        let running = self.with_setups(&placement, ctx, start).map_err(|e| self.failed(e))?;
        Ok(Started { leaves: requests.len(), addresses, running, ..Started::default() })
    }

    /// Fails if there is no point in waiting for these leaves.
    fn poll(&self, leaves: &[String], ctx: &QueryContext) -> Result<(), Failure> {
        ctx.cancel.check().map_err(|_| Failure::cancelled()).and_then(|()| check_online(self.shared, &self.database.name, leaves))
    }

    /// Where the rows of the leaf at a place go.
    fn destination(&self, to: &Destination, leaves: &[&String], place: usize) -> RowDestination {
        let addresses = |leaves: &[&String]| leaves.iter().copied().cloned().collect();
        match to {
            Destination::Caller | Destination::Client => RowDestination::Caller,
            Destination::Write { write, step } => RowDestination::Write { write: *write, step: *step },
            Destination::Stay(number) => RowDestination::Leaves { number: *number, addresses: addresses(&leaves[place..=place]) },
            Destination::Leaves(number) => RowDestination::Leaves { number: *number, addresses: addresses(leaves) },
            Destination::Addressed { number, leaf, .. } => {
                self.destination(&Destination::Shuffle { number: *number, keys: vec![*leaf] }, leaves, place)
            }
            Destination::Shuffle { number, keys } | Destination::SkewedShuffle { number, keys, .. } => {
                let place = |master: &Option<String>| leaves.iter().position(|leaf| Some(*leaf) == master.as_ref());
                // A partition that the query does not read: what would meet its rows may be anywhere, but all of it in one place.
                let owner = |(ordinal, master)| place(master).unwrap_or(ordinal % leaves.len().max(1)) as u32;
                let owners = self.database.masters.iter().enumerate().map(owner).collect();
                RowDestination::Shuffle { number: *number, keys: keys.clone(), addresses: addresses(leaves), owners }
            }
        }
    }

    /// Runs the deferred fragments, and then these requests, whose rows go to leaves too.
    fn run_to_leaves(&self, requests: Vec<FragmentRequest>, ctx: &QueryContext) -> stoa_exec::Result<Profile> {
        let mut profiles = self.wait(vec![self.call(ctx, requests)?], ctx, &mut |rows| {
            while rows.any()?.is_some() {}
            Ok(())
        })?;
        Ok(profiles.pop().unwrap_or_default())
    }

    /// Waits for fragments while `read` reads their rows: what each did.
    fn wait(&self, mut started: Vec<Started>, ctx: &QueryContext, read: &mut ReadLeaves<'_>) -> stoa_exec::Result<Vec<Profile>> {
        let _waits = blocking();
        let (mut addresses, mut running, mut queries) = (vec![], vec![], vec![]);
        for fragment in &mut started {
            addresses.extend_from_slice(&fragment.addresses);
            running.append(&mut fragment.running);
            queries.append(&mut fragment.queries);
        }
        let mut poll = || self.poll(&addresses, ctx);
        // The other fragments need not finish: their rows will not be read.
        let mut give_up = || queries.iter().for_each(|query| query.cancel());
        let mut gather = Gather::new(running, &mut poll, &mut give_up);
        let done = read(&mut Reader::new(&mut gather, &ctx.cancel));
        let failed = gather.has_failed();
        let ended = gather.ended().into_iter().zip(&addresses).map(|(ran, address)| ran.map_err(|e| at(address, e)));
        if failed {
            let failure = all_or_worst(ended).err().unwrap_or_else(Failure::cancelled);
            return Err(self.failed(failure));
        }
        done?;
        let mut ran = ended.map(Result::ok);
        let of_fragment = |started: &Started| {
            profiles::of_leaves(started.addresses.iter().zip(&mut ran).collect(), started.leaves, &started.chain)
        };
        Ok(started.iter().map(of_fragment).collect())
    }
}

/// Fails if a leaf of a query or write went offline. The other leaves would wait for its rows.
pub(super) fn check_online(shared: &Shared, database: &str, leaves: &[String]) -> Result<(), Failure> {
    let Ok(now) = shared.admin.database(database) else { return Ok(()) };
    let is_finishing = |leaf: &str| shared.admin.departures.is_finishing(&shared.admin.catalog(), leaf);
    match leaves.iter().find(|leaf| !now.leaves.contains(leaf) && !now.detached.contains(leaf) && !is_finishing(leaf)) {
        Some(gone) => Err(Failure::new(FailureKind::Retryable, format!("leaf {gone} is no longer online"))),
        None => Ok(()),
    }
}

/// Whether the merge of a fragment's rows needs those of all leaves before it produces any.
fn is_blocking(root: &Plan) -> bool {
    match &root.node {
        Node::Aggregate(aggregate) => aggregate.phase == Phase::Partial || aggregate.keys.is_empty(),
        node => matches!(node, Node::Sort { .. }),
    }
}

pub(super) fn limits(cancel: &CancelToken) -> QueryLimits {
    let (pool, limits) = cancel.pool().map(|pool| (pool.name().to_owned(), pool.limits())).unwrap_or_default();
    let stoa_exec::PoolLimits { memory_percentage, query_memory_percentage, cpu_percentage, .. } = limits;
    QueryLimits { pool, memory_percentage, query_memory_percentage, cpu_percentage, timeout: cancel.time_left() }
}

fn addresses(leaves: &[OneLeaf]) -> Vec<&String> {
    leaves.iter().map(|leaf| &leaf.address).collect()
}

impl Fragments for QueryOnLeaves<'_> {
    fn run(&self, fragment: &Fragment, ctx: &QueryContext, read: &mut ReadLeaves<'_>) -> stoa_exec::Result<Profile> {
        let started = self.start(fragment, fragment.destination == Destination::Client, ctx)?;
        Ok(self.wait(vec![started], ctx, read)?.pop().unwrap_or_default())
    }

    fn run_all(&self, fragments: &[Fragment], ctx: &QueryContext) -> stoa_exec::Result<Vec<(LeafBatches, Profile)>> {
        let started = fragments.iter().map(|fragment| self.start(fragment, true, ctx)).collect::<stoa_exec::Result<Vec<_>>>()?;
        let counts: Vec<usize> = started.iter().map(|fragment| fragment.addresses.len()).collect();
        let mut rows: LeafBatches = (0..counts.iter().sum()).map(|_| Inbox::new(ctx)).collect();
        let profiles = self.wait(started, ctx, &mut |leaves| {
            while let Some((at, batches)) = leaves.any()? {
                rows[at].add(&batches)?;
            }
            Ok(())
        })?;
        let mut rows = rows.into_iter();
        Ok(counts.into_iter().map(|leaves| rows.by_ref().take(leaves).collect()).zip(profiles).collect())
    }

    fn defer(&self, fragment: &Fragment, ctx: &QueryContext) -> stoa_exec::Result<Profile> {
        let _waits = blocking();
        let leaves = self.leaves(ctx)?;
        let requests = self.requests(fragment, &addresses(&leaves), true)?;
        if !leaves.iter().all(|leaf| leaf.service.runs_chains()) {
            return self.run_to_leaves(requests, ctx);
        }
        let is_full = self.chain.lock().is_full();
        let earlier = if is_full { self.run_to_leaves(vec![], ctx)? } else { Profile::default() };
        let can_relay = self.shared.admin.catalog().feature_level >= stoa_catalog::FeatureLevel::V1;
        let net = Net { leaves: leaves.len(), always_shuffle: ctx.settings.always_shuffle };
        self.chain.lock().push(fragment, requests, &addresses(&leaves), can_relay.then_some(net));
        Ok(earlier)
    }

    fn run_deferred(&self, ctx: &QueryContext) -> stoa_exec::Result<Vec<Profile>> {
        if self.chain.lock().is_empty() { Ok(vec![]) } else { Ok(vec![self.run_to_leaves(vec![], ctx)?]) }
    }

    fn give(&self, number: u32, batches: &[RecordBatch], ctx: &QueryContext) -> stoa_exec::Result<()> {
        let _waits = blocking();
        ctx.cancel.check()?;
        let leaves = self.leaves(ctx)?;
        let give = || {
            if let Some(chunk) = small_output(batches)?.filter(|_| leaves.iter().all(|leaf| leaf.service.runs_chains())) {
                let deliver =
                    |leaf: &OneLeaf| leaf.service.deliver(self.number(), vec![SmallOutput { number, chunk: chunk.clone() }]);
                let sent: Vec<_> = leaves.iter().map(|leaf| (&leaf.address, deliver(leaf))).collect();
                return all_or_worst(sent.into_iter().map(|(address, arrived)| arrived().map_err(|e| at(address, e))));
            }
            let open = |leaf: &OneLeaf| leaf.service.receive(self.number(), number);
            let mut deliveries = leaves.iter().map(open).collect::<Result<Vec<_>, _>>()?;
            write_rows(batches, common_form(&mut deliveries)?, &mut |chunk| {
                let mut all = deliveries.iter_mut().zip(leaves.iter());
                all.try_for_each(|(delivery, leaf)| delivery.write(chunk.clone()).map_err(|e| at(&leaf.address, e)))
            })?;
            deliveries.iter_mut().for_each(|delivery| delivery.close());
            let all = deliveries.iter_mut().zip(leaves.iter());
            all_or_worst(all.map(|(delivery, leaf)| delivery.finish().map_err(|e| at(&leaf.address, e))))
        };
        give().map(drop).map_err(|e| self.failed(e))
    }
}

/// A run-time filter for the wire.
fn filter(id: u32, keys: &KeySet) -> Filter {
    let members = match &keys.members {
        KeyMembers::All => FilterMembers::All,
        KeyMembers::Bits(words) => FilterMembers::Bits(words.clone()),
        KeyMembers::Bloom(words) => FilterMembers::Bloom(words.clone()),
    };
    Filter { id, min: keys.min, max: keys.max, keys: keys.keys as u64, members }
}

/// Names the leaf of a failed call; errors of the statement itself are the same on every leaf. A failure to connect has the address
/// already, so this is for calls on an open connection.
pub(crate) fn at(address: &str, failure: Failure) -> Failure {
    match failure.kind {
        FailureKind::User | FailureKind::Cancelled | FailureKind::Memory => failure,
        FailureKind::Conflict | FailureKind::DuplicateKey | FailureKind::Altered => failure,
        _ => Failure { message: format!("leaf {address}: {}", failure.message), ..failure },
    }
}

/// Orders failures by cause and consequence: when one leaf fails the others are cancelled, and those that send it rows fail too. The
/// cause has the smallest number.
fn consequence(failure: &Failure) -> u8 {
    match failure.kind {
        FailureKind::Cancelled => 3,
        FailureKind::Fatal => 2,
        FailureKind::Retryable => 1,
        _ => 0,
    }
}

/// Calls `each` for all items in parallel. Returns the results in order, or the error that caused the others.
pub(crate) fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    each: impl Fn(&T) -> Result<R, Failure> + Sync,
) -> Result<Vec<R>, Failure> {
    all_or_worst(stoa_rpc::parallel::map(items, items.len(), each).into_iter())
}

/// All results, or the error that caused the others.
pub(crate) fn all_or_worst<R>(results: impl Iterator<Item = Result<R, Failure>>) -> Result<Vec<R>, Failure> {
    let mut failures = Vec::new();
    let all = results.filter_map(|result| result.map_err(|failure| failures.push(failure)).ok()).collect();
    failures.into_iter().min_by_key(consequence).map_or(Ok(all), Err)
}
