//! A query over leaves: the merging fragment runs here, every other one where its rows are.
//!
//! The executor meets an exchange and hands the fragment below it to [`Fragments`]. Exchanges inside that fragment come first: the
//! leaves send each other the rows of a broadcast, or this process sends them what only it has. A fragment that goes out therefore
//! is a query of its own: parameters are literals, and what other fragments sent is read as [`SubplanKind::Received`] rows.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_columnstore::{KeySet, Reads};
use stoa_plan::distribute::{runs_per_partition, spans_partitions};
use stoa_plan::{Expr, Field, FilterId, Node, NodeId, Phase, Plan, Query, SubplanKind};

use crate::context::held::Rows;
use crate::context::profile::{LocalCounts, Profile, Progress};
use crate::operators::join::runtime_filter::FilterKeys;
use crate::pipeline::Pipeline;
use crate::query::counted::uncertain_build;
use crate::query::executor::{Executor, Scope};
use crate::query::flow::streams_several;
use crate::query::outer_filters::{FilterSource, filter_sources, publish_received};
use crate::query::received::{Inbox, ReceivedRows, received_rows};
use crate::query::sent::Sent;
use crate::query::{self, Storage};
use crate::{Error, QueryContext, Result};

/// A part of a query that leaves run.
#[derive(Clone, Debug)]
pub struct Fragment {
    /// Its plan, complete in itself.
    pub query: Query,
    /// It reads nothing that is partitioned: one leaf runs it. Otherwise every leaf does, over its partitions.
    pub once: bool,
    /// It is all that leaves do for its query.
    pub only: bool,
    /// Where its rows go.
    pub destination: Destination,
    /// The run-time filters that it may use and this process has published.
    pub filters: Vec<(FilterId, Arc<KeySet>)>,
}

/// What other fragments sent for a fragment.
#[derive(Clone, Debug, Default)]
pub struct Received {
    /// The rows of each sender, by the number under which they were sent.
    pub rows: HashMap<u32, Vec<ReceivedRows>>,
    /// Run-time filters.
    pub filters: Vec<(FilterId, Arc<KeySet>)>,
}

/// Where the rows of a fragment go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// Back to the caller.
    Caller,
    /// Through the caller to its client, which decodes them.
    Client,
    /// Into a write operator that is open on the leaves.
    Write {
        /// The number of the operator.
        write: u64,
        /// The step that the rows belong to.
        step: u32,
    },
    /// To every leaf that takes part in the query, to be received under this number.
    Leaves(u32),
    /// Nowhere: each leaf receives its own rows under this number.
    Stay(u32),
    /// Each to the leaf that has the partition of the hash of these columns, to be received under this number.
    Shuffle {
        /// The number.
        number: u32,
        /// Positions among the fragment's columns.
        keys: Vec<u32>,
    },
    /// As `Shuffle`, but some rows stay on their leaf.
    SkewedShuffle {
        /// The number.
        number: u32,
        /// Positions among the fragment's columns.
        keys: Vec<u32>,
        /// Rows with a NULL key stay.
        nulls: bool,
        /// Rows with frequent keys stay. Each leaf receives these keys and its position under this number.
        kept_keys: Option<u32>,
    },
    /// Each to the leaf that one of its columns names.
    Addressed {
        /// The number.
        number: u32,
        /// The column with the position of the leaf. It is not sent.
        leaf: u32,
        /// Readers of `number` also get the rows of this number.
        extends: u32,
    },
}

/// The leaves that have a query's partitions, and run its fragments.
pub trait Fragments: Send + Sync {
    /// Runs a fragment for `read`, which takes its rows, none if they go elsewhere; ends what still runs when `read` returns. What the
    /// leaves did that ran to the end.
    ///
    /// # Errors
    /// The first error of any leaf, [`Error::Cancelled`], and those of `read`.
    fn run(&self, fragment: &Fragment, ctx: &QueryContext, read: &mut ReadLeaves<'_>) -> Result<Profile>;

    /// Runs several fragments at once: the rows of each, by leaf, and what the leaves did.
    ///
    /// # Errors
    /// As [`Fragments::run`].
    fn run_all(&self, fragments: &[Fragment], ctx: &QueryContext) -> Result<Vec<(LeafBatches, Profile)>> {
        let one = |fragment: &Fragment| {
            let mut leaves: LeafBatches = vec![];
            let profile = self.run(fragment, ctx, &mut |rows| {
                leaves.resize_with(rows.leaves(), || Inbox::new(ctx));
                while let Some((leaf, batches)) = rows.any()? {
                    leaves[leaf].add(&batches)?;
                }
                Ok(())
            })?;
            Ok((leaves, profile))
        };
        fragments.iter().map(one).collect()
    }

    /// Runs a fragment whose rows go to leaves: at once, or before the next one that is waited for, whose profile then includes it.
    ///
    /// # Errors
    /// As [`Fragments::run`].
    fn defer(&self, fragment: &Fragment, ctx: &QueryContext) -> Result<Profile> {
        Ok(self.run_all(std::slice::from_ref(fragment), ctx)?.pop().unwrap_or_default().1)
    }

    /// Runs the fragments that are deferred.
    ///
    /// # Errors
    /// As [`Fragments::run`].
    fn run_deferred(&self, _: &QueryContext) -> Result<Vec<Profile>> {
        Ok(vec![])
    }

    /// Gives every leaf these rows, to be received under this number.
    ///
    /// # Errors
    /// If a leaf cannot take them.
    fn give(&self, number: u32, batches: &[RecordBatch], ctx: &QueryContext) -> Result<()>;
}

/// All rows of leaves, by leaf.
pub type LeafBatches = Vec<Inbox>;

/// Reads the rows of leaves.
pub type ReadLeaves<'a> = dyn FnMut(&mut dyn LeafRows) -> Result<()> + 'a;

/// Rows of leaves, with backpressure: a leaf whose rows are not taken makes no more of them.
pub trait LeafRows {
    /// How many leaves there are.
    fn leaves(&self) -> usize;

    /// The next rows of a leaf; waits for them. `None`: it has no more.
    ///
    /// # Errors
    /// If a leaf has failed, or [`Error::Cancelled`].
    fn next(&mut self, leaf: usize) -> Result<Option<Vec<RecordBatch>>>;

    /// The next rows of any leaf, with its number. `None`: no leaf has more, and all that they sent elsewhere has arrived.
    ///
    /// # Errors
    /// As [`LeafRows::next`].
    fn any(&mut self) -> Result<Option<(usize, Vec<RecordBatch>)>>;

    /// As [`LeafRows::any`], in the encoding in which they came.
    ///
    /// # Errors
    /// As [`LeafRows::next`].
    fn any_chunk(&mut self) -> Result<Option<Vec<u8>>>;
}

/// An executor for a fragment, which has run all but its root.
pub(crate) fn fragment_executor<'a>(
    query: &Query,
    storage: &'a dyn Storage,
    received: &Received,
    ctx: &'a QueryContext,
    progress: &Progress,
    reads: &Reads,
) -> Result<Executor<'a>> {
    let mut exec = Executor::new(storage, ctx, progress.clone()).reading(reads);
    exec.is_on_leaf = true;
    for subplan in &query.subplans {
        if let SubplanKind::Received(number) = subplan.kind {
            let senders = received.rows.get(&number).map_or(&[][..], Vec::as_slice);
            exec.shared.insert(number, received_rows(&subplan.plan.fields(), senders, ctx)?.into());
        }
    }
    received.filters.iter().for_each(|(id, keys)| exec.once.publish(*id, FilterKeys::Integers(keys.clone(), None)));
    publish_received(query, &exec)?;
    query::run_subplans(query, &mut exec)?;
    Ok(exec)
}

impl Executor<'_> {
    /// The pipeline over the rows of a whole fragment, run once a partition. The parts of one group and rows in order are merged before
    /// they leave.
    pub fn fragment_pipeline(&self, root: &Plan) -> Result<Pipeline> {
        match &root.node {
            Node::Aggregate(aggregate) if matches!(aggregate.phase, Phase::View(_)) => self.open(root, &Scope::default()),
            Node::Aggregate(aggregate) if aggregate.phase == Phase::Partial || spans_partitions(aggregate) => {
                self.grouped(root, aggregate, self.aggregate_states(root, aggregate, None)?)
            }
            Node::Sort { input, keys, fetch, skip: 0 } => crate::query::sort::fragment(self, root, input, keys, *fetch),
            _ => Ok(self.rows(self.all_partitions(root)?, false)),
        }
    }
}

/// The number under which leaves keep rows, and their columns.
pub(super) type Kept = (u32, Vec<Field>);

/// The leaves of a query in progress, and what they have been given.
pub(crate) struct Leaves<'a> {
    pub fragments: &'a dyn Fragments,
    /// Number of the next rows that are sent.
    pub(super) next: Arc<AtomicU32>,
    /// Shared subplans whose rows the leaves have.
    pub(super) given: Arc<Mutex<HashSet<u32>>>,
    /// Shared subplans whose rows they made and keep.
    pub(super) kept: Arc<Mutex<HashMap<u32, Kept>>>,
    /// What they have sent each other.
    pub(super) sent: Mutex<Sent>,
    /// Run-time filters that they can make of rows that they sent each other.
    pub(super) sources: HashMap<FilterId, FilterSource>,
    /// See [`uncertain_build`].
    pub(super) uncertain_builds: HashSet<NodeId>,
    /// Fragments may follow one whose rows are handed on as they come.
    streams_several: bool,
    /// Rows that came ahead of time, by their exchange.
    pub(super) ahead: Mutex<HashMap<NodeId, Gathered>>,
    /// Exchanges of the query; those of rounds run several times.
    pub(super) exchanges: usize,
}

/// The rows of a fragment, by leaf.
pub(super) struct Gathered {
    pub fields: Vec<Field>,
    pub leaves: LeafBatches,
}

impl<'a> Leaves<'a> {
    pub fn new(fragments: &'a dyn Fragments, query: &Query) -> Leaves<'a> {
        let (mut exchanges, mut uncertain_builds) = (0, HashSet::new());
        let mut count = |plan: &Plan| match plan.node {
            Node::Exchange { .. } => exchanges += 1,
            Node::Recursive(_) => exchanges += 2,
            _ => uncertain_builds.extend(uncertain_build(plan)),
        };
        query.plans().into_iter().for_each(|plan| plan.walk(&mut count));
        let next = Arc::new(AtomicU32::new(query.next_shared()));
        let (given, kept, sent, ahead) = (Arc::default(), Arc::default(), Mutex::default(), Mutex::default());
        Leaves {
            fragments,
            next,
            given,
            kept,
            sent,
            sources: filter_sources(query),
            uncertain_builds,
            streams_several: streams_several(&query.root),
            ahead,
            exchanges,
        }
    }

    /// The same leaves for another round of a recursive query, and the number that its rows have there.
    pub fn again(&self) -> (Leaves<'a>, u32) {
        let (next, given, kept) = (self.next.clone(), self.given.clone(), self.kept.clone());
        let number = next.fetch_add(1, Ordering::Relaxed);
        // What was sent in one round is not what the next one reads.
        let (sent, ahead) = (Mutex::default(), Mutex::default());
        (Leaves { next, given, kept, sent, sources: HashMap::new(), uncertain_builds: HashSet::new(), ahead, ..*self }, number)
    }

    /// Runs a fragment for `read`, which need not take all of its rows.
    pub fn stream(&self, exec: &Executor<'_>, fragment: &Fragment, read: &mut ReadLeaves<'_>) -> Result<()> {
        // Deferred fragments would be given up together with this one, and later ones may read their rows.
        if self.streams_several {
            self.run_deferred(exec)?;
        }
        exec.recorder.add_all(&self.fragments.run(fragment, exec.ctx, read)?);
        Ok(())
    }

    /// Runs the deferred fragments to their end, and records their profiles.
    pub(super) fn run_deferred(&self, exec: &Executor<'_>) -> Result<()> {
        self.fragments.run_deferred(exec.ctx)?.iter().for_each(|profile| exec.recorder.add_all(profile));
        Ok(())
    }

    /// The rows of the fragment below `exchange`.
    pub fn gather(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan) -> Result<Rows> {
        self.gather_parts(exec, exchange, input).map(|(rows, _)| rows)
    }

    /// The rows of the fragment below `exchange`, those of one leaf behind those of the other, and how many each has.
    pub fn gather_parts(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan) -> Result<(Rows, Vec<usize>)> {
        let known = self.ahead.lock().remove(&exchange.id);
        let Gathered { fields, leaves } = known.map_or_else(|| self.gather_now(exec, exchange, input), Ok)?;
        let (leaves, reservations): (Vec<ReceivedRows>, _) = leaves.into_iter().map(Inbox::finish).unzip();
        let rows = Rows { reservations, ..received_rows(&fields, &leaves, exec.ctx)? };
        exec.count(exchange, &rows.batches);
        exec.recorder.written(exchange.id, leaves.iter().map(ReceivedRows::bytes_on_disk).sum());
        Ok((rows, leaves.iter().map(ReceivedRows::count).collect()))
    }

    pub(super) fn gather_now(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan) -> Result<Gathered> {
        let started = Instant::now();
        let fragment = self.fragment(exec, exchange, input, Destination::Caller)?;
        let (leaves, profile) = self
            .fragments
            .run_all(std::slice::from_ref(&fragment), exec.ctx)?
            .pop()
            .ok_or_else(|| Error::Internal("a fragment did not run".into()))?;
        exec.recorder.add_all(&profile);
        exec.recorder.note(exchange.id, format!("wall {:.3?}", started.elapsed()));
        Ok(Gathered { fields: fragment.query.output, leaves })
    }

    /// The fragment below an exchange, ready to go out.
    pub fn fragment(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan, destination: Destination) -> Result<Fragment> {
        let output: Vec<Field> = input.fields().into_iter().filter(|f| exec.required.wants(exchange, f.id)).collect();
        let mut subplans = Vec::new();
        let mut root = input.clone();
        self.cut(exec, &mut root, &mut subplans)?;
        self.share_keys(exec, &root)?;
        let filters = self.bind_filters(&mut root, exec, &mut subplans);
        bind_parameters(&mut root, exec);
        let mut query = Query { subplans, root, output };
        number_subplans(&mut query);
        let only = self.exchanges == 1 && self.given.lock().is_empty();
        Ok(Fragment { query, once: !runs_per_partition(input), only, destination, filters })
    }
}

/// Whether leaves must run a plan: it reads tables, or what was shuffled.
pub(crate) fn of_leaves(plan: &Plan) -> bool {
    reads_tables(plan) || runs_per_partition(plan)
}

/// Whether a plan reads a table without an exchange between, so that leaves must run it.
fn reads_tables(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(scan) => !scan.is_external(),
        Node::Exchange { .. } => false,
        _ => plan.inputs().into_iter().any(reads_tables),
    }
}

/// Makes the parameters of a fragment literals.
fn bind_parameters(root: &mut Plan, exec: &Executor<'_>) {
    root.walk_mut(&mut |node| {
        for expr in node.expressions_mut() {
            expr.walk_mut(&mut |e| {
                if let Expr::Parameter(id, _) = e
                    && let Some(value) = exec.parameters.get(id)
                {
                    *e = Expr::Literal(value.clone());
                }
            });
        }
    });
}

/// Gives the subplans of a fragment numbers that none of its nodes has.
fn number_subplans(query: &mut Query) {
    let mut most = 0;
    query.root.walk(&mut |node| most = most.max(node.id.0));
    for (i, subplan) in query.subplans.iter_mut().enumerate() {
        subplan.plan.id = NodeId(most.saturating_add(1 + i as u32));
    }
}

impl crate::context::profile::Recorder {
    /// Adds what another node did for this query.
    pub fn add_all(&self, profile: &Profile) {
        for (id, node) in &profile.nodes {
            let id = NodeId(*id);
            self.add(id, &LocalCounts { rows: node.rows, batches: node.batches, nanos: node.cpu.as_nanos() as u64 });
            self.memory(id, usize::try_from(node.memory).unwrap_or(usize::MAX));
            if let Some(scan) = &node.scan {
                self.add_scan(id, scan);
            }
            node.notes.iter().for_each(|note| self.note(id, note.clone()));
        }
    }
}
