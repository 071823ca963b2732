//! A query on its leaves.
//!
//! A query with one gather takes one call per leaf, and the response carries the last rows if they are few. While it waits, the
//! coordinator polls each leaf once per second for liveness and progress.

mod calls;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_catalog::FeatureLevel;
use stoa_columnstore::KeySet;
use stoa_columnstore::predicate::KeyMembers;
use stoa_engine::FileTables;
use stoa_exec::context::profile::Profile;
use stoa_exec::scheduler::blocking;
use stoa_exec::{CancelToken, Destination, Fragment, Fragments, HowFar, Inbox, LeafBatches, QueryContext, ReadLeaves};
use stoa_plan::codec::encode;
use stoa_plan::distribute::Net;
use stoa_plan::{Node, NodeId, Phase, Plan, Query, Subplan, SubplanKind};
use stoa_rpc::ipc::write_rows;
use stoa_rpc::leaf::{Filter, FilterMembers, FragmentRequest, QueryLimits, Routing, RowDestination, SmallOutput, common_form};
use stoa_rpc::{Failure, FailureKind, Gather, RemoteProgress, Running};

use self::calls::{OneLeaf, Started};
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
    /// See [`stoa_rpc::leaf::QuerySetup::tables`].
    pub tables: Vec<String>,
    /// The transaction that it is a part of.
    within: Option<&'a Participants>,
    /// See [`last_fragment`].
    pub last: Option<NodeId>,
    /// Its calls need feature level 2.
    is_direct: bool,
    placement: Result<BTreeMap<String, Vec<u32>>, Failure>,
    begun: Mutex<Option<Vec<OneLeaf>>>,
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
            last: None,
            is_direct: within
                .map_or_else(|| shared.admin.catalog().feature_level >= FeatureLevel::V2, Participants::has_direct_calls),
            placement: database.readers().map_err(stoa_engine::Error::into_failure),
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

    /// Its leaves, and the partitions that it reads there.
    fn placement(&self) -> Result<&BTreeMap<String, Vec<u32>>, Failure> {
        self.placement.as_ref().map_err(Failure::clone)
    }

    fn addresses(&self) -> Result<Vec<&String>, Failure> {
        Ok(self.placement()?.keys().collect())
    }

    fn runs_chains(&self) -> Result<bool, Failure> {
        let ask = |all: bool, address: &String| self.shared.leaves.leaf(address).map(|leaf| all && leaf.runs_chains());
        Ok(self.is_direct || self.placement()?.keys().try_fold(true, ask)?)
    }

    pub fn number(&self) -> u64 {
        self.number.load(Ordering::Relaxed)
    }

    /// The requests for the leaves that run a fragment, which are the first ones. `streams`: its rows are read as they come.
    fn requests(&self, fragment: &Fragment, streams: bool) -> stoa_exec::Result<Vec<FragmentRequest>> {
        let addresses = &self.addresses()?;
        let common = FragmentRequest {
            plan: encode(&fragment.query).map_err(|e| stoa_exec::Error::Internal(e.to_string()))?,
            filters: fragment.filters.iter().map(|(id, keys)| filter(id.0, keys)).collect(),
            awaited: self.chain.lock().awaited(fragment),
            codes: !streams || fragment.destination == Destination::Client,
            packed: true,
            blocking: !streams || matches!(fragment.destination, Destination::Write { .. }) || is_blocking(&fragment.query.root),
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

    /// Starts fragments, after those that are deferred.
    fn start(&self, fragments: &[Fragment], streams: bool, ctx: &QueryContext) -> stoa_exec::Result<Vec<Started>> {
        let _waits = blocking();
        let is_gathered = |fragment: &Fragment| matches!(fragment.destination, Destination::Caller | Destination::Client);
        let is_last = matches!(fragments, [one] if is_gathered(one) && (one.only || self.last == Some(one.query.root.id)));
        let requests = fragments.iter().map(|fragment| self.requests(fragment, streams)).collect::<stoa_exec::Result<_>>()?;
        self.call(requests, is_last, ctx).map_err(|e| self.failed(e))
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
        let _waits = blocking();
        let started = self.call(vec![requests], false, ctx).map_err(|e| self.failed(e))?;
        let mut profiles = self.wait(started, ctx, &mut |rows| {
            while rows.any()?.is_some() {}
            Ok(())
        })?;
        Ok(profiles.pop().unwrap_or_default())
    }

    /// Waits for fragments while `read` reads their rows: what each did.
    fn wait(&self, mut started: Vec<Started>, ctx: &QueryContext, read: &mut ReadLeaves<'_>) -> stoa_exec::Result<Vec<Profile>> {
        let _waits = blocking();
        let (mut addresses, mut running) = (vec![], vec![]);
        for fragment in &mut started {
            addresses.extend_from_slice(&fragment.addresses);
            running.append(&mut fragment.running);
        }
        let mut poll = || self.poll(&addresses, ctx);
        // The other fragments need not finish: their rows will not be read.
        let mut give_up = || self.begun.lock().iter().flatten().for_each(OneLeaf::cancel);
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

/// The root of the fragment that all others of a query precede, if there is one.
pub(super) fn last_fragment(query: &Query) -> Option<NodeId> {
    let mut plan = &query.root;
    loop {
        match (&plan.node, &plan.inputs()[..]) {
            (Node::Exchange { input, .. }, _) => {
                return query.subplans.last().is_none_or(|last| reads_value(input, last)).then_some(input.id);
            }
            (_, [input]) => plan = *input,
            _ => return None,
        }
    }
}

/// Whether a plan must wait for a scalar subquery, and so for all earlier subplans.
fn reads_value(plan: &Plan, subplan: &Subplan) -> bool {
    matches!(subplan.kind, SubplanKind::Scalar(parameter) if plan.has_parameter(|id| id == parameter))
}

impl Fragments for QueryOnLeaves<'_> {
    fn run(&self, fragment: &Fragment, ctx: &QueryContext, read: &mut ReadLeaves<'_>) -> stoa_exec::Result<Profile> {
        let started = self.start(std::slice::from_ref(fragment), true, ctx)?;
        Ok(self.wait(started, ctx, read)?.pop().unwrap_or_default())
    }

    fn run_all(&self, fragments: &[Fragment], ctx: &QueryContext) -> stoa_exec::Result<Vec<(LeafBatches, Profile)>> {
        let started = self.start(fragments, false, ctx)?;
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
        let (leaves, requests) = (self.addresses()?, self.requests(fragment, false)?);
        if !self.runs_chains()? {
            return self.run_to_leaves(requests, ctx);
        }
        let is_full = self.chain.lock().is_full();
        let earlier = if is_full { self.run_to_leaves(vec![], ctx)? } else { Profile::default() };
        let can_relay = self.shared.admin.catalog().feature_level >= FeatureLevel::V1;
        let net = Net { leaves: leaves.len(), always_shuffle: ctx.settings.always_shuffle };
        self.chain.lock().push(fragment, requests, &leaves, can_relay.then_some(net));
        Ok(earlier)
    }

    fn run_deferred(&self, ctx: &QueryContext) -> stoa_exec::Result<Vec<Profile>> {
        if self.chain.lock().is_empty() { Ok(vec![]) } else { Ok(vec![self.run_to_leaves(vec![], ctx)?]) }
    }

    fn give(&self, number: u32, batches: &[RecordBatch], ctx: &QueryContext) -> stoa_exec::Result<()> {
        let _waits = blocking();
        ctx.cancel.check()?;
        let (leaves, pool) = (self.addresses()?, &self.shared.leaves);
        let small = small_output(batches)?.map(|chunk| SmallOutput { number, chunk });
        if self.is_direct && self.chain.lock().give(number, small.as_ref()) {
            return Ok(());
        }
        let give = || {
            self.ensure_begun(ctx)?;
            if let Some(output) = &small
                && self.runs_chains()?
            {
                let deliver = |leaf: &&String| pool.leaf(leaf).map(|leaf| leaf.deliver(self.number(), vec![output.clone()]));
                let sent = leaves.iter().map(deliver).collect::<Result<Vec<_>, _>>()?;
                return all_or_worst(leaves.iter().zip(sent).map(|(leaf, arrived)| arrived().map_err(|e| at(leaf, e))));
            }
            let mut deliveries =
                leaves.iter().map(|leaf| pool.delivery(leaf, self.number(), number)).collect::<Result<Vec<_>, _>>()?;
            write_rows(batches, common_form(&mut deliveries)?, &mut |chunk| {
                let mut all = deliveries.iter_mut().zip(leaves.iter());
                all.try_for_each(|(delivery, leaf)| delivery.write(chunk.clone()).map_err(|e| at(leaf, e)))
            })?;
            deliveries.iter_mut().for_each(|delivery| delivery.close());
            let all = deliveries.iter_mut().zip(leaves.iter());
            all_or_worst(all.map(|(delivery, leaf)| delivery.finish().map_err(|e| at(leaf, e))))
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
