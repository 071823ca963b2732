//! Fragments: what runs once a partition, what is prepared once for all of them, and where their rows go.
//!
//! In one process every fragment sees the same memory. A broadcast input is therefore computed once and shared, a join table over
//! rows that are the same in every fragment is built once, and a fragment with a shuffle below it runs once over all partitions,
//! where moving rows between fragments is nothing at all.

use std::sync::atomic::Ordering;
use std::time::Instant;

use parking_lot::Mutex;
use stoa_plan::{ExchangeKind, Join, JoinKind, Node, Phase, Plan, ROW_ADDRESS, Side};

use crate::context::fast_paths::FastPath;
use crate::context::held::{Rows, rows};
use crate::context::profile::LocalCounts;
use crate::pipeline::Pipeline;
use crate::query::executor::{Executor, Scope};
use crate::query::join::{Built, table_of};
use crate::{Error, Layout, Result};

/// Fragments over fewer rows than this run one after the other on the calling thread.
const SMALL_FRAGMENTS: u64 = 24 * 1024;
/// Join and group tables over more rows gain more from fitting the cache, a partition at a time, than they cost to set up.
const SMALL_SHARE: u64 = 512 * 1024;

impl Executor<'_> {
    /// The pipeline over an exchange's rows.
    pub fn exchange(&self, plan: &Plan, input: &Plan, kind: &ExchangeKind, scope: &Scope) -> Result<Pipeline> {
        match kind {
            ExchangeKind::Gather if self.inline.is_some() && !self.recorder.is_on() => self.open(input, scope),
            ExchangeKind::Gather => {
                let rows = self.gather(plan, input)?;
                Ok(self.rows(rows, false))
            }
            ExchangeKind::Broadcast => {
                let kept = self.broadcast(plan.id, || self.gather(plan, input))?;
                let rows = Rows { layout: kept.layout.clone(), batches: kept.batches.clone(), reservations: vec![] };
                Ok(self.rows(rows, false))
            }
            // Fragments that hold a shuffle run once over all partitions: its rows just pass.
            ExchangeKind::Shuffle(_) | ExchangeKind::SkewedShuffle(..) => self.open(input, scope),
        }
    }

    /// Runs the fragment below an exchange and keeps its rows.
    pub fn gather(&self, plan: &Plan, input: &Plan) -> Result<Rows> {
        if let Some(leaves) = &self.leaves
            && crate::query::remote::of_leaves(input)
        {
            return leaves.gather(self, plan, input);
        }
        let started = Instant::now();
        let all = self.all_partitions(input)?;
        let rows = rows(&all.batches) as u64;
        let nanos = started.elapsed().as_nanos() as u64;
        self.recorder.add(plan.id, &LocalCounts { rows, batches: all.batches.len() as u64, nanos: 0 });
        self.recorder.note(plan.id, format!("wall {:.3?}", std::time::Duration::from_nanos(nanos)));
        Ok(all)
    }

    /// The rows of a fragment of all partitions, one behind the other.
    pub fn all_partitions(&self, fragment: &Plan) -> Result<Rows> {
        let mut all = Rows { layout: Layout::default(), batches: vec![], reservations: vec![] };
        for rows in self.fragments(fragment, |scope| self.collect(fragment, scope, "an exchange"))? {
            all.layout = rows.layout;
            all.batches.extend(rows.batches);
            all.reservations.extend(rows.reservations);
        }
        Ok(all)
    }

    /// Runs a fragment once a partition, partitions in parallel: the results in the order of partitions.
    pub fn fragments<T: Send>(&self, plan: &Plan, run: impl Fn(&Scope) -> Result<T> + Sync) -> Result<Vec<T>> {
        self.run_fragments(plan, false, run)
    }

    /// As [`Executor::fragments`], but `together` they run once, over all partitions.
    pub fn run_fragments<T: Send>(
        &self,
        plan: &Plan,
        together: bool,
        run: impl Fn(&Scope) -> Result<T> + Sync,
    ) -> Result<Vec<T>> {
        let (partitions, rows) = self.partitions(plan)?;
        if partitions <= 1 || runs_once(plan) || self.prepare(plan)? {
            return Ok(vec![run(&Scope::default())?]);
        }
        let together = together || self.is_small_share(plan, (partitions, rows));
        self.partitioned.fetch_add(1, Ordering::SeqCst);
        let results = if together {
            run(&Scope::default()).map(|all| vec![all])
        } else if rows < SMALL_FRAGMENTS {
            (0..partitions).map(|p| run(&Scope::of_partition(p))).collect()
        } else {
            Self::in_parallel(partitions, &run)
        };
        // Later pipelines reuse the memory of its tables. Inside another fragment, a sibling partition may still need them.
        if self.partitioned.fetch_sub(1, Ordering::SeqCst) == 1 {
            let mut joins = Vec::new();
            shared_builds(plan, &mut joins);
            joins.iter().for_each(|(join, _)| self.once.release_table(join.id));
        }
        results
    }

    /// Whether a leaf runs a fragment faster over all its partitions at once. Each would compile the pipelines again, and clear bitmaps and
    /// arrays over the key range of the whole table. Neither cost shrinks as leaves are added.
    pub fn is_small_share(&self, plan: &Plan, (partitions, rows): (usize, u64)) -> bool {
        if !self.is_on_leaf || rows > SMALL_SHARE || !self.ctx.settings.uses(FastPath::SmallShare) {
            return false;
        }
        let (mut is_suited, mut has_tables) = (true, false);
        plan.walk(&mut |inner| {
            has_tables |= matches!(inner.node, Node::Join(_) | Node::Aggregate(_));
            is_suited &= match &inner.node {
                // Rows are changed a partition at a time.
                Node::Scan(scan) => scan.columns.iter().all(|column| column.ordinal != ROW_ADDRESS),
                Node::Filter { .. } | Node::Project { .. } | Node::Join(_) | Node::SubplanScan(_) => true,
                Node::Sort { .. } => std::ptr::eq(inner, plan),
                // Many rows gain more from arriving in key order, as they may within one partition.
                Node::Aggregate(aggregate) => {
                    aggregate.phase == Phase::Local
                        || aggregate.phase == Phase::Single && aggregate.input.rows <= SMALL_SHARE as f64
                }
                _ => false,
            };
        });
        // With a thread for each, the tables of all partitions take no longer than one.
        is_suited && (rows < SMALL_FRAGMENTS || has_tables && partitions > rayon::current_num_threads())
    }

    fn in_parallel<T: Send>(partitions: usize, run: &(impl Fn(&Scope) -> Result<T> + Sync)) -> Result<Vec<T>> {
        let results: Vec<Mutex<Option<Result<T>>>> = (0..partitions).map(|_| Mutex::new(None)).collect();
        rayon::scope(|threads| {
            for (p, slot) in results.iter().enumerate() {
                threads.spawn(move |_| {
                    *slot.lock() = Some(run(&Scope::of_partition(p)));
                    stoa_scheduler::release();
                });
            }
        });
        let missing = || Err(Error::Internal("a fragment did not run".into()));
        let results: Vec<Result<T>> = results.into_iter().map(|r| r.into_inner().unwrap_or_else(missing)).collect();
        results.into_iter().collect()
    }

    /// Number of partitions of the tables that a fragment reads in parts (1 if none), and the rows of the largest.
    /// Selective scans read all partitions together. So do tables with different numbers of them, whose keys are not co-located.
    pub fn partitions(&self, plan: &Plan) -> Result<(usize, u64)> {
        let mut most = (1, 0);
        if self.inline.is_some() {
            return Ok(most);
        }
        let (mut stack, mut fewest) = (vec![plan], usize::MAX);
        while let Some(plan) = stack.pop() {
            match &plan.node {
                Node::Scan(scan) if self.storage.external(&scan.table).is_some() => most.1 = u64::MAX,
                Node::Scan(scan) if !scan.reference => {
                    let table = self.storage.table(&scan.table)?;
                    fewest = fewest.min(table.partitions.len());
                    most = (most.0.max(table.partitions.len()), most.1.max(table.rows()));
                }
                Node::Exchange { .. } => {}
                _ => stack.extend(plan.inputs()),
            }
        }
        Ok(if fewest < most.0 { (1, most.1) } else { most })
    }

    /// Builds once what is the same in every fragment: join tables over rows that do not depend on the partition, smallest first,
    /// so that the run-time filters of each help the next. True if the fragment should run once over all partitions, as one of them has
    /// rows that probe instead, or is on disk, where each partition would make its tables again.
    pub fn prepare(&self, plan: &Plan) -> Result<bool> {
        let mut joins = Vec::new();
        shared_builds(plan, &mut joins);
        joins.sort_by(|a, b| build_side(a.1).rows.total_cmp(&build_side(b.1).rows));
        let mut once = false;
        for (plan, join) in joins {
            let (built, _) = table_of(self, plan, join, &self.once)?;
            once |= !matches!(built, Built::Table(_));
        }
        Ok(once)
    }
}

/// The side of a join that is built into a table.
pub(crate) fn build_side(join: &Join) -> &Plan {
    match join.build {
        Side::Left => &join.left,
        Side::Right => &join.right,
    }
}

/// The side of a join that probes the table.
pub(crate) fn probe_side(join: &Join) -> &Plan {
    match join.build {
        Side::Left => &join.right,
        Side::Right => &join.left,
    }
}

/// Whether the rows of a join end with build rows that must have seen the whole probe side.
pub(crate) fn has_tail(join: &Join) -> bool {
    match (&join.kind, join.build) {
        (JoinKind::Inner, _) => false,
        (JoinKind::Full, _) => true,
        (JoinKind::Left | JoinKind::LeftSemi | JoinKind::LeftAnti | JoinKind::LeftMark(_), side) => side == Side::Left,
        (JoinKind::Right | JoinKind::RightSemi | JoinKind::RightAnti, side) => side == Side::Right,
    }
}

/// Whether a plan reads different rows in different fragments.
fn is_partitioned(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(scan) => !scan.reference,
        Node::Exchange { .. } => false,
        _ => plan.inputs().into_iter().any(is_partitioned),
    }
}

/// Whether a fragment is one pipeline over a scan, with the same join tables in all partitions.
pub(crate) fn is_one_pipeline(mut plan: &Plan) -> bool {
    loop {
        plan = match &plan.node {
            Node::Filter { input, .. } | Node::Project { input, .. } => input,
            Node::Join(join) | Node::AsofJoin(join) if !has_tail(join) && !is_partitioned(build_side(join)) => probe_side(join),
            node => return matches!(node, Node::Scan(_)),
        };
    }
}

/// Whether a fragment runs once over all partitions: it reads what was shuffled or gathered.
pub(crate) fn runs_once(plan: &Plan) -> bool {
    match &plan.node {
        Node::Exchange { kind, .. } => *kind != ExchangeKind::Broadcast,
        _ => plan.inputs().into_iter().any(runs_once),
    }
}

/// The joins of a fragment whose table is the same in every partition.
fn shared_builds<'a>(plan: &'a Plan, joins: &mut Vec<(&'a Plan, &'a Join)>) {
    if let Node::Exchange { .. } = &plan.node {
        return;
    }
    if let Node::Join(join) | Node::AsofJoin(join) = &plan.node
        && !has_tail(join)
        && !is_partitioned(build_side(join))
    {
        joins.push((plan, join));
        shared_builds(probe_side(join), joins);
        return;
    }
    for input in plan.inputs() {
        shared_builds(input, joins);
    }
}
