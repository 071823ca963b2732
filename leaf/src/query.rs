//! A query on a leaf: its snapshot of the tables, its memory, the rows that other fragments sent for it.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_columnstore::KeySet;
use stoa_columnstore::predicate::KeyMembers;
use stoa_exec::batch::codes::to_send;
use stoa_exec::context::profile::Profile;
use stoa_exec::{AdmissionPermit, FragmentSink, MemoryBudget, Progress, QueryContext, Reservation, stream_fragment};
use stoa_plan::codec::decode;
use stoa_plan::{FilterId, SubplanKind};
use stoa_rpc::ipc::write_chunks;
use stoa_rpc::leaf::{
    Delivery, Filter, FilterMembers, FragmentRequest, LeafQuery, NodeProfile, QuerySetup, RowDestination, RunProfile,
};
use stoa_rpc::{ChunkSink, Failure, FailureKind, LeafPool, Result};

use crate::files::WithFiles;
use crate::received::Incoming;
use crate::routes::Routes;
use crate::tables::Tables;
use crate::together::Together;

/// Batches of fewer rows are shuffled together with the next one.
const SHUFFLED: usize = 1024;

/// A query.
pub(crate) struct Query {
    setup: QuerySetup,
    tables: Tables,
    context: QueryContext,
    permit: AdmissionPermit,
    received: Mutex<HashMap<u32, Received>>,
    /// Of all of its fragments.
    progress: Progress,
    pool: Arc<rayon::ThreadPool>,
    peers: Arc<LeafPool>,
    /// Folders whose files it may read.
    folders: Arc<[PathBuf]>,
}

/// Rows under one number, and the memory that they hold.
#[derive(Default)]
struct Received {
    batches: Vec<RecordBatch>,
    _reservations: Vec<Reservation>,
}

impl Query {
    pub fn new(
        setup: QuerySetup,
        tables: Tables,
        context: QueryContext,
        permit: AdmissionPermit,
        pool: Arc<rayon::ThreadPool>,
        peers: Arc<LeafPool>,
        folders: Arc<[PathBuf]>,
    ) -> Query {
        let (received, progress) = (Mutex::default(), Progress::default());
        Query { setup, tables, context, permit, received, progress, pool, peers, folders }
    }

    pub fn cancel(&self) {
        self.context.cancel.cancel();
    }

    pub fn memory(&self) -> &Arc<MemoryBudget> {
        &self.context.memory
    }

    /// Morsels that are done, and morsels of what has begun.
    pub fn progress(&self) -> (u64, u64) {
        self.progress.now()
    }

    pub fn is_cancelled(&self) -> bool {
        self.context.cancel.check().is_err()
    }

    /// Adds rows of another fragment.
    pub fn received(&self, number: u32, batches: Vec<RecordBatch>, reservation: Reservation) {
        let mut all = self.received.lock();
        let entry = all.entry(number).or_default();
        entry.batches.extend(batches);
        entry._reservations.push(reservation);
    }

    fn run(self: &Arc<Self>, fragment: &FragmentRequest, sink: &mut dyn ChunkSink) -> Result<RunProfile> {
        let plan = decode(&fragment.plan).map_err(|e| Failure::new(FailureKind::User, e.to_string()))?;
        let reads = |number: &u32| plan.subplans.iter().any(|subplan| subplan.kind == SubplanKind::Received(*number));
        let rows =
            self.received.lock().iter().filter(|(number, _)| reads(number)).map(|(n, rows)| (*n, rows.batches.clone())).collect();
        let filters = fragment.filters.iter().map(|filter| Ok((FilterId(filter.id), Arc::new(key_set(filter)?))));
        let received = stoa_exec::Received { rows, filters: filters.collect::<Result<_>>()? };
        let over = (&plan, &WithFiles::new(&self.tables, &fragment.files, &self.folders)?);
        let (profile_of, sent) = match &fragment.destination {
            RowDestination::Caller if fragment.codes => {
                let mut caller = Together::for_caller(sink);
                let (profile, sent) = self.stream(over, &received, true, &mut |batches| caller.take(batches))?;
                (profile, sent + self.permit.release_while(|| caller.finish())?)
            }
            RowDestination::Caller => self.stream(over, &received, false, &mut |batches| self.write(batches, sink))?,
            RowDestination::Leaves { number, addresses } => {
                let mut copies = Copies::new(self, *number, addresses);
                let (profile, sent) = self.stream(over, &received, true, &mut |batches| copies.take(batches))?;
                copies.finish()?;
                (profile, sent)
            }
            RowDestination::Shuffle { number, keys, addresses, owners } => {
                let mut shuffle = Shuffle::new(self, *number, addresses, Routes::new(keys, owners, addresses.len())?);
                let (profile, sent) = self.stream(over, &received, true, &mut |batches| shuffle.take(batches))?;
                (profile, sent + shuffle.finish()?)
            }
        };
        metrics::counter!("stoa_sent_bytes_total").increment(sent);
        Ok(profile(&profile_of, sent))
    }

    /// Runs a fragment and hands its rows to `send` while it runs, strings as codes if they may be: what it did, and the bytes that went
    /// out.
    fn stream(
        &self,
        (plan, tables): (&stoa_plan::Query, &WithFiles<'_>),
        received: &stoa_exec::Received,
        codes: bool,
        send: &mut dyn FnMut(&[RecordBatch]) -> Result<u64>,
    ) -> Result<(Profile, u64)> {
        let mut sent = 0;
        let mut each = |batches: &[RecordBatch]| {
            // A fragment that waits for the network gives its thread to the next query.
            sent += self.permit.release_while(|| send(batches))?;
            Ok(())
        };
        let sink = FragmentSink { codes, take: &mut each };
        let profile = stream_fragment(plan, tables, received, &self.context, &self.progress, &self.pool, sink)?;
        Ok((profile, sent))
    }

    /// Writes rows into a sink: their bytes.
    fn write(&self, batches: &[RecordBatch], sink: &mut dyn ChunkSink) -> Result<u64> {
        let mut sent = 0;
        write_chunks(batches, &mut |chunk| {
            self.context.cancel.check()?;
            sent += chunk.len() as u64;
            sink.write(chunk)
        })?;
        Ok(sent)
    }

    /// The way to the query on each of these leaves, `None` for this one.
    fn ways(&self, number: u32, addresses: &[String]) -> Vec<Option<Way<'_>>> {
        let way = |address: &String| Way { query: self, number, address: address.clone(), open: None };
        addresses.iter().map(|address| (*address != self.setup.address).then(|| way(address))).collect()
    }
}

/// The way to a query on another leaf. It is opened with the first rows: many a fragment has none for it.
struct Way<'a> {
    query: &'a Query,
    number: u32,
    address: String,
    open: Option<Box<dyn Delivery>>,
}

impl Way<'_> {
    fn open(&mut self) -> Result<&mut Box<dyn Delivery>> {
        match &mut self.open {
            Some(open) => Ok(open),
            none => Ok(none.insert(self.query.peers.leaf(&self.address)?.receive(self.query.setup.query, self.number)?)),
        }
    }
}

impl ChunkSink for Way<'_> {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        self.open()?.write(chunk)
    }
}

impl Delivery for Way<'_> {
    fn takes_codes(&mut self) -> Result<bool> {
        self.open()?.takes_codes()
    }

    fn finish(&mut self) -> Result<()> {
        self.open.as_mut().map_or(Ok(()), |open| open.finish())
    }
}

/// Rows that go to several leaves, to this one without a detour.
struct Copies<'a> {
    query: &'a Query,
    /// This leaf, if it is one of them.
    own: Option<Incoming>,
    others: Vec<Way<'a>>,
}

impl<'a> Copies<'a> {
    fn new(query: &'a Arc<Query>, number: u32, addresses: &[String]) -> Copies<'a> {
        let (here, others): (Vec<_>, Vec<_>) = query.ways(number, addresses).into_iter().partition(Option::is_none);
        let own = (!here.is_empty()).then(|| Incoming::new(query.clone(), number));
        Copies { query, own, others: others.into_iter().flatten().collect() }
    }

    fn take(&mut self, batches: &[RecordBatch]) -> Result<u64> {
        if let Some(own) = &mut self.own {
            own.take(batches)?;
        }
        if self.others.is_empty() {
            return Ok(0);
        }
        let codes = self.others.iter_mut().map(Way::takes_codes).collect::<Result<Vec<bool>>>()?.into_iter().all(|takes| takes);
        let batches = batches.iter().map(|batch| to_send(batch, codes)).collect::<stoa_exec::Result<Vec<_>>>()?;
        let mut sent = 0;
        // A chunk is of columns in one form.
        for alike in batches.chunk_by(|a, b| a.schema() == b.schema()) {
            write_chunks(alike, &mut |chunk| {
                self.query.context.cancel.check()?;
                sent += (chunk.len() * self.others.len()) as u64;
                self.others.iter_mut().try_for_each(|other| other.write(chunk.clone()))
            })?;
        }
        Ok(sent)
    }

    fn finish(mut self) -> Result<()> {
        self.own.iter_mut().try_for_each(Delivery::finish)?;
        self.others.iter_mut().try_for_each(Delivery::finish)
    }
}

/// Rows of which each goes to the leaf that it belongs to.
struct Shuffle<'a> {
    query: &'a Query,
    routes: Routes,
    own: Incoming,
    /// By the places of the leaves in the routes; `None` is this one.
    leaves: Vec<Option<Together<'a>>>,
}

impl<'a> Shuffle<'a> {
    fn new(query: &'a Arc<Query>, number: u32, addresses: &[String], routes: Routes) -> Shuffle<'a> {
        let leaves = query.ways(number, addresses).into_iter().map(|to| to.map(Together::for_leaf)).collect();
        Shuffle { query, routes, own: Incoming::new(query.clone(), number), leaves }
    }

    fn take(&mut self, batches: &[RecordBatch]) -> Result<u64> {
        let mut sent = 0;
        for group in batches.chunk_by(|a, _| a.num_rows() < SHUFFLED) {
            self.query.context.cancel.check()?;
            for (leaf, rows) in self.leaves.iter_mut().zip(self.routes.split(group)?) {
                match leaf {
                    None => self.own.take(&rows)?,
                    Some(leaf) => sent += leaf.take(&rows)?,
                }
            }
        }
        Ok(sent)
    }

    fn finish(mut self) -> Result<u64> {
        self.own.finish()?;
        self.leaves.iter_mut().flatten().map(Together::finish).sum()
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
        let began = Instant::now();
        let ran = self.0.run(&fragment, sink);
        let (query, took) = (self.0.setup.query, began.elapsed());
        let outcome = if ran.is_ok() { "done" } else { "failed" };
        metrics::counter!("stoa_fragments_total", "outcome" => outcome).increment(1);
        metrics::histogram!("stoa_fragment_seconds").record(took.as_secs_f64());
        match &ran {
            Ok(profile) => tracing::debug!(query, ?took, peak_memory = profile.peak_memory, "fragment done"),
            Err(failure) => tracing::info!(query, ?took, error = %failure, "fragment failed"),
        }
        ran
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
        notes: node.notes.clone(),
    };
    RunProfile {
        nodes: profile.nodes.iter().map(node).collect(),
        wall: profile.wall,
        peak_memory: profile.peak_memory,
        sent_bytes,
    }
}
