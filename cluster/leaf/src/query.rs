//! A query on a leaf: its snapshot of the tables, its memory, the rows that other fragments sent for it.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::array::RecordBatch;
use parking_lot::{Condvar, Mutex};
use stoa_columnstore::KeySet;
use stoa_columnstore::predicate::KeyMembers;
use stoa_exec::context::profile::Profile;
use stoa_exec::scheduler::Workers;
use stoa_exec::{AdmissionPermit, FragmentSink, Progress, QueryContext, ReceivedRows, stream_fragment_on};
use stoa_plan::codec::decode;
use stoa_plan::{FilterId, SubplanKind};
use stoa_rpc::leaf::{
    Awaited, Delivery, Filter, FilterMembers, FragmentRequest, LeafQuery, LeafService, NodeProfile, QuerySetup, RunProfile,
};
use stoa_rpc::{ChunkSink, Failure, FailureKind, LeafPool, Result};

use crate::chain::Chain;
use crate::destination::{Destination, relay};
use crate::files::WithFiles;
use crate::received::Arrived;
use crate::tables::Tables;
use crate::write::Writes;

/// The rows under one number.
#[derive(Default)]
struct Arrivals {
    senders: Vec<Arc<Arrived>>,
    /// Waiting fragments are woken when this many senders have delivered.
    awaited: usize,
}

/// A query.
pub(crate) struct Query {
    setup: QuerySetup,
    tables: Tables,
    context: QueryContext,
    permit: AdmissionPermit,
    /// By the number under which rows were sent.
    received: Mutex<HashMap<u32, Arrivals>>,
    arrival: Condvar,
    /// Of all of its fragments.
    progress: Progress,
    workers: Workers,
    peers: Arc<LeafPool>,
    writes: Arc<Writes>,
    /// Folders whose files it may read.
    folders: Arc<[PathBuf]>,
}

impl Query {
    pub fn new(
        setup: QuerySetup,
        tables: Tables,
        context: QueryContext,
        permit: AdmissionPermit,
        workers: Workers,
        peers: Arc<LeafPool>,
        folders: Arc<[PathBuf]>,
    ) -> Query {
        let (received, progress) = (Mutex::default(), Progress::default());
        Query {
            setup,
            tables,
            context,
            permit,
            received,
            arrival: Condvar::new(),
            progress,
            workers,
            peers,
            writes: Arc::default(),
            folders,
        }
    }

    /// Lets its fragments end in these write operators.
    pub fn feeding(self, writes: &Arc<Writes>) -> Query {
        Query { writes: writes.clone(), ..self }
    }

    pub fn writes(&self) -> &Writes {
        &self.writes
    }

    pub fn cancel(&self) {
        self.context.cancel.cancel();
    }

    pub fn context(&self) -> &QueryContext {
        &self.context
    }

    /// Morsels that are done, and morsels of what has begun.
    pub fn progress(&self) -> (u64, u64) {
        self.progress.now()
    }

    pub fn is_cancelled(&self) -> bool {
        self.context.cancel.check().is_err()
    }

    /// Adds rows of another fragment.
    pub fn received(&self, number: u32, rows: Arrived) {
        let mut received = self.received.lock();
        let arrivals = received.entry(number).or_default();
        arrivals.senders.push(Arc::new(rows));
        if arrivals.senders.len() == arrivals.awaited {
            self.arrival.notify_all();
        }
    }

    /// Whether these rows are here, or come within a time.
    pub fn has_received(&self, awaited: &[Awaited], within: Duration) -> bool {
        let lacks = |received: &mut HashMap<u32, Arrivals>| {
            awaited.iter().any(|rows| {
                let arrivals = received.entry(rows.number).or_default();
                arrivals.awaited = rows.senders as usize;
                arrivals.senders.len() < arrivals.awaited
            })
        };
        !self.arrival.wait_while_for(&mut self.received.lock(), lacks, within).timed_out()
    }

    /// The rows of each sender under a number.
    pub fn rows(&self, number: u32) -> Result<Vec<ReceivedRows>> {
        let senders = self.received.lock().get(&number).map(|arrivals| arrivals.senders.clone()).unwrap_or_default();
        senders.iter().map(|sender| sender.rows(&self.workers)).collect()
    }

    /// What other fragments sent for one.
    fn received_for(&self, plan: &stoa_plan::Query, fragment: &FragmentRequest) -> Result<stoa_exec::Received> {
        let mut rows = HashMap::new();
        for subplan in &plan.subplans {
            let SubplanKind::Received(number) = subplan.kind else { continue };
            let mut senders = self.rows(number)?;
            for part in fragment.awaited.iter().filter(|part| part.part_of == Some(number)) {
                senders.append(&mut self.rows(part.number)?);
            }
            rows.insert(number, senders);
        }
        let filters = fragment.filters.iter().map(|filter| Ok((FilterId(filter.id), Arc::new(key_set(filter)?))));
        Ok(stoa_exec::Received { rows, filters: filters.collect::<Result<_>>()? })
    }

    /// Runs the chain of a fragment, then the fragment.
    fn run_all(self: &Arc<Self>, fragment: &FragmentRequest, sink: &mut dyn ChunkSink) -> Result<RunProfile> {
        let chain = Chain::new(self);
        let (mut profiles, mut forwarded) = (vec![], 0);
        for (at, earlier) in fragment.chain.iter().enumerate() {
            // Fragments that need not wait run first, so that their outputs share messages.
            if !self.has_received(&earlier.awaited, Duration::ZERO) {
                relay::forward(self, &fragment.chain[forwarded..at], &chain)?;
                forwarded = at;
            }
            profiles.push(self.counted(|| self.run(earlier, Destination::new(self, earlier, sink, Some(&chain))?, &chain))?);
        }
        relay::forward(self, &fragment.chain[forwarded..], &chain)?;
        let last = if fragment.plan.is_empty() && !profiles.is_empty() {
            RunProfile::default()
        } else {
            self.counted(|| self.run(fragment, Destination::new(self, fragment, sink, None)?, &chain))?
        };
        chain.confirm()?;
        Ok(RunProfile { chain: profiles, ..last })
    }

    fn run(&self, fragment: &FragmentRequest, mut to: Destination<'_>, chain: &Chain<'_>) -> Result<RunProfile> {
        let mut plan = decode(&fragment.plan).map_err(|e| Failure::new(FailureKind::User, e.to_string()))?;
        to.take_casts(&mut plan)?;
        // The query counts as running meanwhile: another call of it may be making these rows.
        chain.wait_for(&fragment.awaited)?;
        let received = self.received_for(&plan, fragment)?;
        self.tables.settle(&plan)?;
        let tables = WithFiles::new(&self.tables, &fragment.files, &self.folders, &self.context.cancel)?;
        let codes = to.takes_codes();
        // A caller that reads another leaf first would not see a failure behind these rows.
        let confirm = || if fragment.chain.is_empty() { Ok(()) } else { chain.confirm() };
        // A fragment that waits for the network gives its thread to the next query.
        let mut take = |batches: &[RecordBatch]| Ok(self.permit.release_while(|| confirm().and_then(|()| to.take(batches)))?);
        let sink = FragmentSink { codes, take: &mut take };
        let ran = stream_fragment_on(&self.workers, &plan, &tables, &received, &self.context, &self.progress, sink)?;
        let sent = self.permit.release_while(|| to.finish())?;
        metrics::counter!("stoa_sent_bytes_total").increment(sent);
        Ok(profile(&ran, sent))
    }

    /// Runs a fragment with its metrics and its line in the log.
    fn counted(&self, run: impl FnOnce() -> Result<RunProfile>) -> Result<RunProfile> {
        let began = Instant::now();
        let ran = run();
        let (query, took) = (self.setup.query, began.elapsed());
        let outcome = if ran.is_ok() { "done" } else { "failed" };
        metrics::counter!("stoa_fragments_total", "outcome" => outcome).increment(1);
        metrics::histogram!("stoa_fragment_seconds").record(took.as_secs_f64());
        match &ran {
            Ok(profile) => tracing::debug!(query, ?took, peak_memory = profile.peak_memory, "fragment done"),
            Err(failure) => tracing::info!(query, ?took, error = %failure, "fragment failed"),
        }
        ran
    }

    pub fn workers(&self) -> &Workers {
        &self.workers
    }

    pub fn is_here(&self, address: &str) -> bool {
        address == self.setup.address
    }

    /// Its number on all leaves.
    pub fn number(&self) -> u64 {
        self.setup.query
    }

    /// Opens a stream of rows to this query on another leaf.
    pub fn delivery(&self, address: &str, number: u32) -> Result<Box<dyn Delivery>> {
        self.peers.delivery(address, self.number(), number)
    }

    /// Another leaf.
    pub fn peer(&self, address: &str) -> Result<Arc<dyn LeafService>> {
        self.peers.leaf(address)
    }
}

/// A run-time filter as scans use it.
fn key_set(filter: &Filter) -> Result<KeySet> {
    let range = (filter.max as u64).wrapping_sub(filter.min as u64);
    let fits = match &filter.members {
        FilterMembers::All => true,
        FilterMembers::Bits(words) => range / 64 < words.len() as u64,
        FilterMembers::Bloom(words) => words.len().is_power_of_two(),
    };
    if filter.min > filter.max || !fits {
        return Err(Failure::new(FailureKind::Fatal, format!("run-time filter {} is malformed", filter.id)));
    }
    let members = match filter.members.clone() {
        FilterMembers::All => KeyMembers::All,
        FilterMembers::Bits(words) => KeyMembers::Bits(words),
        FilterMembers::Bloom(words) => KeyMembers::Bloom(words),
    };
    Ok(KeySet { min: filter.min, max: filter.max, keys: usize::try_from(filter.keys).unwrap_or(usize::MAX), members })
}

/// The caller's handle of a query.
pub(crate) struct Handle(pub Arc<Query>);

impl LeafQuery for Handle {
    fn run(&self, fragment: FragmentRequest, sink: &mut dyn ChunkSink) -> Result<RunProfile> {
        self.0.permit.hold_while(|| self.0.run_all(&fragment, sink))
    }

    fn cancel(&self) {
        self.0.cancel();
    }
}

fn profile(profile: &Profile, sent_bytes: u64) -> RunProfile {
    let node = |(id, node): (&u32, &stoa_exec::context::profile::NodeProfile)| NodeProfile {
        node: *id,
        rows: node.rows,
        batches: node.batches,
        cpu: node.cpu,
        memory: node.memory,
        scan: node.scan.map(|scan| scan.to_array()),
        notes: node.remarks().collect(),
    };
    RunProfile {
        nodes: profile.nodes.iter().map(node).collect(),
        wall: profile.wall,
        peak_memory: profile.peak_memory,
        sent_bytes,
        chain: vec![],
    }
}
