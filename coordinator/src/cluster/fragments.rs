//! A query on its leaves.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_columnstore::KeySet;
use stoa_columnstore::predicate::KeyMembers;
use stoa_engine::FileTables;
use stoa_exec::context::profile::{Profile, ScanCounters};
use stoa_exec::{Destination, Fragment, Fragments, HowFar, Inbox, LeafBatches, QueryContext, ReadLeaves};
use stoa_plan::codec::encode;
use stoa_rpc::ipc::write_rows;
use stoa_rpc::leaf::{
    Filter, FilterMembers, FragmentRequest, LeafQuery, LeafService, QuerySetup, RowDestination, RunProfile, common_form,
};
use stoa_rpc::{Cause, Failure, FailureKind, Gather, RemoteProgress, Running};

use super::reader::Reader;
use super::transaction::Participants;
use super::{Database, Shared};

/// A query on the leaves that have its database. It begins on them with its first fragment, and ends when this is dropped.
pub(super) struct QueryOnLeaves<'a> {
    number: u64,
    database: Arc<Database>,
    shared: &'a Shared,
    /// What it reads is as it was then.
    timestamp: u64,
    /// The transaction that it is a part of.
    within: Option<&'a Participants>,
    begun: Mutex<Option<Arc<Vec<OneLeaf>>>>,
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
    /// Whether it has partitions that are read, or is the only leaf of a query that reads none.
    partitions: bool,
}

impl<'a> QueryOnLeaves<'a> {
    pub fn new(
        database: Arc<Database>,
        shared: &'a Shared,
        number: u64,
        within: Option<&'a Participants>,
        files: &'a FileTables,
    ) -> QueryOnLeaves<'a> {
        let (timestamp, begun, progress) = (shared.clock.tick(), Mutex::default(), Arc::default());
        QueryOnLeaves { number, database, shared, timestamp, within, begun, progress, files }
    }

    /// The same over what there was at a time.
    pub fn at(self, timestamp: u64) -> QueryOnLeaves<'a> {
        QueryOnLeaves { timestamp, ..self }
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

    /// Fails if a leaf of the query went offline. The other leaves would wait for its rows.
    fn lost(&self, leaves: &[String]) -> Result<(), Failure> {
        let Ok(now) = self.shared.admin.database(&self.database.name) else { return Ok(()) };
        match leaves.iter().find(|leaf| !now.leaves.contains(leaf) && !now.detached.contains(leaf)) {
            Some(gone) => Err(Failure::new(FailureKind::Retryable, format!("leaf {gone} is not online any more"))),
            None => Ok(()),
        }
    }

    /// The leaves of the query; begins on them if it has not.
    fn leaves(&self) -> stoa_exec::Result<Arc<Vec<OneLeaf>>> {
        let mut begun = self.begun.lock();
        if let Some(leaves) = &*begun {
            return Ok(leaves.clone());
        }
        let leaves = Arc::new(self.begin().map_err(|e| self.failed(e.into_failure()))?);
        *begun = Some(leaves.clone());
        Ok(leaves)
    }

    fn setup(&self, address: &str, ordinals: &[u32]) -> QuerySetup {
        QuerySetup {
            query: self.number,
            database: self.database.name.clone(),
            address: address.to_owned(),
            ordinals: ordinals.to_vec(),
            // All leaves read the snapshot of one timestamp: transactions over several leaves are visible as a whole or not at all.
            timestamp: self.timestamp,
        }
    }

    /// Begins on every leaf.
    fn begin(&self) -> stoa_engine::Result<Vec<OneLeaf>> {
        let placement = self.database.readers()?;
        let connect = |(address, ordinals): (&String, &Vec<u32>)| {
            let partitions = !ordinals.is_empty() || placement.len() == 1;
            Ok((self.setup(address, ordinals), self.shared.leaves.leaf(address)?, partitions))
        };
        let leaves = placement.iter().map(connect).collect::<Result<Vec<_>, Failure>>()?;
        let queries = match self.within {
            Some(transaction) => in_parallel(&leaves, |(QuerySetup { address, .. }, ..)| {
                transaction.leaf(address)?.query(self.number).map_err(|e| at(address, e))
            })?,
            None => {
                let asked: Vec<_> =
                    leaves.iter().map(|(setup, leaf, _)| (&setup.address, leaf.begin_soon(setup.clone()))).collect();
                all_or_worst(asked.into_iter().map(|(address, begun)| begun().map_err(|e| at(address, e))))?
            }
        };
        let begun = leaves.into_iter().zip(queries);
        Ok(begun
            .map(|((setup, service, partitions), query)| OneLeaf { address: setup.address, service, query, partitions })
            .collect())
    }
}

/// A fragment that runs on leaves, each by its address.
struct Started {
    addresses: Vec<String>,
    running: Vec<Running>,
    queries: Vec<Arc<dyn LeafQuery>>,
}

impl QueryOnLeaves<'_> {
    /// Starts a fragment on the leaves that run it; `codes`: its rows are kept, so that strings may come as codes.
    fn start(&self, fragment: &Fragment, codes: bool) -> stoa_exec::Result<Started> {
        let plan = encode(&fragment.query).map_err(|e| stoa_exec::Error::Internal(e.to_string()))?;
        let filters: Vec<Filter> = fragment.filters.iter().map(|(id, keys)| filter(id.0, keys)).collect();
        let request = |destination, leaf, of| -> stoa_engine::Result<FragmentRequest> {
            let files = self.files.share(&fragment.query, leaf, of)?;
            Ok(FragmentRequest { plan: plan.clone(), destination, filters: filters.clone(), files, codes, packed: true })
        };
        if fragment.only && self.within.is_none() && self.begun.lock().is_none() {
            return self.start_only(fragment, &request).map_err(|e| self.failed(e.into_failure()));
        }
        let all = self.leaves()?;
        let destination = self.destination(&fragment.destination, &all);
        let leaves = all.iter().filter(|leaf| fragment.once || leaf.partitions).take(if fragment.once { 1 } else { all.len() });
        let leaves: Vec<&OneLeaf> = leaves.collect();
        let mut started = Started { addresses: vec![], running: vec![], queries: vec![] };
        for (place, leaf) in leaves.iter().enumerate() {
            let destination = match fragment.destination {
                Destination::Stay(number) => RowDestination::Leaves { number, addresses: vec![leaf.address.clone()] },
                _ => destination.clone(),
            };
            let request = request(destination, place, leaves.len()).map_err(|e| self.failed(e.into_failure()))?;
            let running = leaf.query.clone().start(request);
            self.progress.add(&leaf.address, &running);
            started.addresses.push(leaf.address.clone());
            started.running.push(running);
            started.queries.push(leaf.query.clone());
        }
        Ok(started)
    }

    /// Starts a fragment that is all that its query does on leaves: it begins and ends with it.
    fn start_only(
        &self,
        fragment: &Fragment,
        request: &dyn Fn(RowDestination, usize, usize) -> stoa_engine::Result<FragmentRequest>,
    ) -> stoa_engine::Result<Started> {
        let placement = self.database.readers()?;
        let leaves = placement.iter().filter(|(_, ordinals)| fragment.once || !ordinals.is_empty() || placement.len() == 1);
        let leaves: Vec<_> = leaves.take(if fragment.once { 1 } else { placement.len() }).collect();
        let mut started = Started { addresses: vec![], running: vec![], queries: vec![] };
        for (place, (address, ordinals)) in leaves.iter().enumerate() {
            let leaf = self.shared.leaves.leaf(address)?;
            let running = leaf.query(self.setup(address, ordinals), request(RowDestination::Caller, place, leaves.len())?);
            let running = running.map_err(|e| at(address, e))?;
            self.progress.add(address, &running);
            started.running.push(running);
            started.addresses.push((*address).clone());
        }
        Ok(started)
    }
}

impl QueryOnLeaves<'_> {
    /// Where rows go, by the addresses of leaves.
    fn destination(&self, to: &Destination, leaves: &[OneLeaf]) -> RowDestination {
        let addresses = |leaves: &[&OneLeaf]| leaves.iter().map(|leaf| leaf.address.clone()).collect();
        match to {
            // Where rows stay, each leaf gets its own address alone.
            Destination::Caller | Destination::Stay(_) => RowDestination::Caller,
            Destination::Leaves(number) => {
                RowDestination::Leaves { number: *number, addresses: addresses(&leaves.iter().collect::<Vec<_>>()) }
            }
            Destination::Shuffle { number, keys } => {
                let leaves: Vec<&OneLeaf> = leaves.iter().filter(|leaf| leaf.partitions).collect();
                let place = |master: &Option<String>| leaves.iter().position(|leaf| Some(&leaf.address) == master.as_ref());
                // A partition that the query does not read: what would meet its rows may be anywhere, but all of it in one place.
                let owner = |(ordinal, master)| place(master).unwrap_or(ordinal % leaves.len().max(1)) as u32;
                let owners = self.database.masters.iter().enumerate().map(owner).collect();
                RowDestination::Shuffle { number: *number, keys: keys.clone(), addresses: addresses(&leaves), owners }
            }
        }
    }
}

impl QueryOnLeaves<'_> {
    /// Waits for fragments while `read` reads their rows: what each did.
    fn wait(&self, started: Vec<Started>, ctx: &QueryContext, read: &mut ReadLeaves<'_>) -> stoa_exec::Result<Vec<Profile>> {
        let counts: Vec<usize> = started.iter().map(|fragment| fragment.addresses.len()).collect();
        let (mut addresses, mut running, mut queries) = (vec![], vec![], vec![]);
        for mut fragment in started {
            addresses.append(&mut fragment.addresses);
            running.append(&mut fragment.running);
            queries.append(&mut fragment.queries);
        }
        let mut poll = || ctx.cancel.check().map_err(|_| Failure::cancelled()).and_then(|()| self.lost(&addresses));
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
        let mut ran = ended.zip(&addresses);
        let of_fragment = |leaves: usize| {
            let ran = ran.by_ref().take(leaves).filter_map(|(ran, address)| Some((address, ran.ok()?)));
            profile(ran.collect(), leaves)
        };
        Ok(counts.into_iter().map(of_fragment).collect())
    }
}

impl Fragments for QueryOnLeaves<'_> {
    fn run(&self, fragment: &Fragment, ctx: &QueryContext, read: &mut ReadLeaves<'_>) -> stoa_exec::Result<Profile> {
        let started = self.start(fragment, false)?;
        Ok(self.wait(vec![started], ctx, read)?.pop().unwrap_or_default())
    }

    fn run_all(&self, fragments: &[Fragment], ctx: &QueryContext) -> stoa_exec::Result<Vec<(LeafBatches, Profile)>> {
        let started = fragments.iter().map(|fragment| self.start(fragment, true)).collect::<stoa_exec::Result<Vec<_>>>()?;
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

    fn give(&self, number: u32, batches: &[RecordBatch], ctx: &QueryContext) -> stoa_exec::Result<()> {
        ctx.cancel.check()?;
        let leaves = self.leaves()?;
        let give = || {
            let open = |leaf: &OneLeaf| leaf.service.receive(self.number, number);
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
    let Some((first, others)) = items.split_first() else { return Ok(vec![]) };
    std::thread::scope(|scope| {
        let threads: Vec<_> = others.iter().map(|item| scope.spawn(|| each(item))).collect();
        let defect = |_| Err(Failure::new(FailureKind::Fatal, "a defect stopped a call to a leaf").because(Cause::Defect));
        let of_first = each(first);
        let of_others = threads.into_iter().map(|thread| thread.join().unwrap_or_else(defect));
        all_or_worst(std::iter::once(of_first).chain(of_others))
    })
}

/// All results, or the error that caused the others.
pub(crate) fn all_or_worst<R>(results: impl Iterator<Item = Result<R, Failure>>) -> Result<Vec<R>, Failure> {
    let mut failures = Vec::new();
    let all = results.filter_map(|result| result.map_err(|failure| failures.push(failure)).ok()).collect();
    failures.into_iter().min_by_key(consequence).map_or(Ok(all), Err)
}

/// The number of the node at the top of what a leaf ran.
fn root(ran: &RunProfile) -> Option<u32> {
    ran.nodes.iter().map(|node| node.node).min()
}

fn rows_of_root(ran: &RunProfile) -> u64 {
    ran.nodes.iter().min_by_key(|node| node.node).map_or(0, |node| node.rows)
}

/// What leaves did, each by its address, of so many.
fn profile(ran: Vec<(&String, RunProfile)>, leaves: usize) -> Profile {
    let mut profile = Profile::default();
    let rows: Vec<u64> = ran.iter().map(|(_, ran)| rows_of_root(ran)).collect();
    let root = ran.iter().filter_map(|(_, ran)| root(ran)).min();
    ran.into_iter().for_each(|(address, ran)| add(&mut profile, address, leaves, ran));
    if let Some(entry) = root.and_then(|root| profile.nodes.get_mut(&root))
        && let (Some(most), all @ 1..) = (rows.iter().max(), rows.iter().sum::<u64>())
        && rows.len() > 1
    {
        entry.notes.push(format!("skew {:.2}", *most as f64 * rows.len() as f64 / all as f64));
    }
    profile
}

/// Adds the profile of a leaf; where there are several, with a note for each.
fn add(profile: &mut Profile, address: &str, leaves: usize, ran: RunProfile) {
    profile.wall = profile.wall.max(ran.wall);
    profile.peak_memory = profile.peak_memory.max(ran.peak_memory);
    let (root, sent) = (root(&ran), ran.sent_bytes);
    for node in ran.nodes {
        let entry = profile.nodes.entry(node.node).or_default();
        entry.rows += node.rows;
        entry.batches += node.batches;
        entry.cpu += node.cpu;
        entry.memory += node.memory;
        if let Some(scan) = node.scan {
            entry.scan.get_or_insert_default().add(&ScanCounters::from_array(scan));
        }
        for note in node.notes {
            if !entry.notes.contains(&note) {
                entry.notes.push(note);
            }
        }
        if Some(node.node) == root && leaves > 1 {
            entry.notes.push(format!("leaf {address}: rows={} sent={sent}B wall={:.3?}", node.rows, round(ran.wall)));
        }
    }
}

fn round(time: Duration) -> Duration {
    Duration::from_micros(time.as_micros() as u64)
}
