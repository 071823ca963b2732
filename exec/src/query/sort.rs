//! Sorts as pipelines: fragments sort their rows, and the sort above the gather merges their runs.

use std::sync::Arc;

use arrow::array::UInt32Array;
use arrow::compute::SortOptions;
use rayon::iter::{IntoParallelIterator, ParallelIterator};
use stoa_plan::distribute::sorted_below;
use stoa_plan::{ColumnId, Field, Node, Plan, SortKey};

use crate::batch::columns::{concat_batches, distinct_bytes, gather_batch};
use crate::context::fast_paths::FastPath;
use crate::context::held::{Held, Rows, load};
use crate::operators::project::Output;
use crate::operators::pushed_key::PushedKey;
use crate::operators::sink::{Collect, in_order};
use crate::operators::sort::cutoff::Cutoff;
use crate::operators::sort::runs::{LaterRuns, StoredRun};
use crate::operators::sort::ties::Ties;
use crate::operators::sort::{Order, ROOM, Sorted, Sorting, TopK, Unsorted, page};
use crate::operators::threshold::Threshold;
use crate::pipeline::later::Later;
use crate::pipeline::{Operator, Pipeline, Source, Stage};
use crate::query::executor::{Executor, Scope};
use crate::query::remote::of_leaves;
use crate::{Error, Layout, LayoutColumn, Reservation, Result};

/// The most rows that top-k keeps; a larger limit sorts all rows that pass a [`Cutoff`].
const TOP_K_LIMIT: usize = 64 * 1024;

/// The pipeline over sorted rows.
pub(crate) fn open(
    exec: &Executor<'_>,
    plan: &Plan,
    input: &Plan,
    keys: &[SortKey],
    fetch: Option<u64>,
    skip: u64,
    scope: &Scope,
) -> Result<Pipeline> {
    let rows = match sorted_below(input, keys) {
        Some(below) => fragments(exec, plan, input, below, keys)?,
        None => SortInput::new(exec, input, keys, wanted(fetch, skip))?.of((plan, plan), input, scope)?,
    };
    merged(exec, plan, rows, fetch, skip)
}

/// The rows of a fragment whose last step is the sort `plan`: those of all partitions in one order.
pub(crate) fn fragment(exec: &Executor<'_>, plan: &Plan, input: &Plan, keys: &[SortKey], fetch: Option<u64>) -> Result<Pipeline> {
    let first = SortInput::new(exec, input, keys, wanted(fetch, 0))?;
    let parts = exec.fragments(plan, |scope| first.of((plan, plan), input, scope))?;
    drop(first);
    merged(exec, plan, Unsorted::joined(parts)?, fetch, 0)
}

/// The rows of the fragments below a sort: `below` is their sort, `exchange` what gathers their rows. Leaves have sorted theirs.
fn fragments(exec: &Executor<'_>, plan: &Plan, exchange: &Plan, below: &Plan, keys: &[SortKey]) -> Result<Unsorted> {
    let Node::Sort { input, fetch, .. } = &below.node else {
        return Err(Error::Internal("rows that are not sorted are not merged".into()));
    };
    if let Some(leaves) = &exec.leaves
        && of_leaves(below)
    {
        let (rows, parts) = leaves.gather_parts(exec, exchange, below)?;
        let held: usize = rows.reservations.iter().map(Reservation::bytes).sum();
        let fits = !rows.batches.iter().any(Held::is_on_disk)
            && (exec.ctx.is_little(held) || exec.ctx.hold(&mut exec.ctx.memory.reserve("a sort"), held * ROOM)?);
        let mut pipeline = exec.rows(rows, false);
        if !fits {
            return SortInput::new(exec, exchange, keys, wanted(*fetch, 0))?.of_pipeline((plan, plan), pipeline);
        }
        let order = compute_keys(exec, plan, keys, &mut pipeline)?;
        let (batches, reservations) = in_order(pipeline.run(exec.context(), plan.id, &Collect::new(exec.ctx, "a sort"))?);
        return Ok(Unsorted { order, batches: load(&batches)?, parts, stored: vec![], reservations });
    }
    let first = SortInput::new(exec, input, keys, wanted(*fetch, 0))?;
    let parts = exec.fragments(below, |scope| {
        let part = first.of((below, plan), input, scope)?;
        exec.recorder.add(below.id, &part.counts());
        Ok(part)
    })?;
    let rows = Unsorted::joined(parts)?;
    exec.recorder.add(exchange.id, &rows.counts());
    Ok(rows)
}

/// Collects the rows of a sort, or its first ones. The partitions of a fragment share one, so that the rows of each lower the threshold of all.
struct SortInput<'a> {
    exec: &'a Executor<'a>,
    keys: &'a [SortKey],
    wanted: Option<usize>,
    threshold: Option<Arc<Threshold>>,
    /// For a limit that is too large for top-k.
    cutoff: Option<Cutoff<'a>>,
}

impl<'a> SortInput<'a> {
    fn new(exec: &'a Executor<'a>, input: &Plan, keys: &'a [SortKey], wanted: Option<usize>) -> Result<SortInput<'a>> {
        let mut first = SortInput { exec, keys, wanted, threshold: None, cutoff: None };
        let (Some(wanted @ 1..), Some(key)) = (wanted, keys.first()) else { return Ok(first) };
        let mut threshold = Threshold::new(key.expr.data_type(), options(key), wanted)?;
        let settings = &exec.ctx.settings;
        threshold.settings = settings.clone();
        if keys.len() > 1 && wanted <= TOP_K_LIMIT && settings.uses(FastPath::TopNTies) {
            let (types, options): (_, Vec<_>) =
                keys.iter().enumerate().map(|(at, key)| ((at, key.expr.data_type()), options(key))).unzip();
            threshold.ties = Some(Ties::new(Order::new(0, types, &options, Layout::default(), exec.ctx)?, wanted));
        }
        let threshold = first.threshold.insert(Arc::new(threshold));
        first.cutoff = Cutoff::new(threshold.clone(), input.rows, exec.ctx)
            .filter(|_| wanted > TOP_K_LIMIT && settings.uses(FastPath::SortCutoff));
        Ok(first)
    }

    /// [`SortInput::of_pipeline`] of the input of a sort.
    fn of(&self, nodes: (&Plan, &Plan), input: &Plan, scope: &Scope) -> Result<Unsorted> {
        if let Some(wanted) = self.wanted {
            self.exec.passing.read_first(input, self.keys, wanted)?;
        }
        self.of_pipeline(nodes, self.exec.open(input, scope)?)
    }

    /// Rows of a pipeline among which the first ones of the sort `plan` are, with the columns that are read above `reader`.
    fn of_pipeline(&self, (plan, reader): (&Plan, &Plan), mut pipeline: Pipeline) -> Result<Unsorted> {
        let exec = self.exec;
        let top = self.wanted.filter(|wanted| *wanted <= TOP_K_LIMIT);
        let order = compute_keys(exec, reader, self.keys, &mut pipeline)?;
        if let Some(threshold) = self.threshold.as_ref().filter(|_| top.is_some() || self.cutoff.is_some())
            && exec.ctx.settings.uses(FastPath::TopNPushdown)
        {
            let keys = (order.payload..order.layout.columns.len()).map(PushedKey::Column).collect();
            pipeline.attach(keys, threshold, top.is_some())?;
        }
        let sink = Sorting::new(&order, self.cutoff.as_ref(), exec.ctx);
        let (batches, reservations) = match top {
            Some(0) => (vec![], vec![]),
            Some(wanted) => {
                let sink = TopK::new(&order, wanted, self.threshold.as_deref(), exec.ctx);
                let locals = pipeline.run(exec.context(), plan.id, &sink)?;
                exec.recorder.note(plan.id, format!("top {wanted}"));
                sink.finish(locals)?
            }
            None => {
                exec.recorder.note(plan.id, if self.cutoff.is_some() { "sort below a cutoff" } else { "full sort" }.into());
                in_order(pipeline.run(exec.context(), plan.id, &sink)?)
            }
        };
        let stored = sink.finish();
        Ok(Unsorted { order, parts: vec![batches.iter().map(|batch| batch.rows).sum()], batches, stored, reservations })
    }
}

fn options(key: &SortKey) -> SortOptions {
    SortOptions { descending: key.descending, nulls_first: key.nulls_first }
}

/// The pipeline over the first `fetch` rows behind `skip` of all parts in one order.
fn merged(exec: &Executor<'_>, plan: &Plan, rows: Unsorted, fetch: Option<u64>, skip: u64) -> Result<Pipeline> {
    let cancel = &exec.ctx.cancel;
    if u32::try_from(rows.batches.iter().map(|batch| batch.rows).sum::<usize>()).is_err() {
        return Err(Error::Unsupported("sorts of more than 4 billion rows".into()));
    }
    let runs = rows.parts.len() + rows.stored.len();
    if runs > 1 {
        exec.recorder.note(plan.id, format!("merge of {runs} runs"));
    }
    let page = usize::try_from(skip).unwrap_or(usize::MAX)..wanted(fetch, skip).unwrap_or(usize::MAX);
    let sorted = rows.sorted(&page, cancel)?;
    if !sorted.stored.is_empty() {
        return merged_later(exec, plan, sorted, fetch, skip);
    }
    let Sorted { layout, batches, runs, dropped, mut reservations, .. } = sorted;
    let held: usize = batches.iter().map(distinct_bytes).sum();
    let reserved: usize = reservations.iter().map(Reservation::bytes).sum();
    let mut more = exec.ctx.memory.reserve("a sort");
    more.grow(held.saturating_mul(ROOM).saturating_sub(reserved))?;
    let page = page.start - dropped..page.end - dropped;
    let mut parts = runs.merge(Some(page.end), cancel)?;
    drop(runs);
    page::trim(&mut parts, &page);
    let batches = page::drop_unlisted(batches, &mut parts, cancel)?;
    let all = concat_batches(&batches, &layout)?;
    drop(batches);
    let gathered = parts.into_par_iter().map(|rows| {
        cancel.check()?;
        gather_batch(&all, &UInt32Array::from(rows))
    });
    let batches = gathered.map(|batch| batch.map(Held::from)).collect::<Result<Vec<Held>>>()?;
    reservations.clear();
    more.resize(held)?;
    exec.count(plan, &batches);
    exec.recorder.memory(plan.id, held);
    Ok(exec.rows(Rows { layout, batches, reservations: vec![more] }, true))
}

/// As [`merged`], where runs are on disk: the others go there too, and all are merged when they are read.
fn merged_later(exec: &Executor<'_>, plan: &Plan, sorted: Sorted, fetch: Option<u64>, skip: u64) -> Result<Pipeline> {
    let Sorted { layout, batches, runs, mut stored, reservations, .. } = sorted;
    let all = concat_batches(&batches, &layout)?;
    drop(batches);
    for run in runs.runs.iter().filter(|run| !run.is_empty()) {
        stored.push(StoredRun::new(exec.ctx, &all, &runs.keys, run)?);
    }
    drop((all, runs, reservations));
    exec.recorder.written(plan.id, stored.iter().map(|run| run.bytes() as u64).sum());
    let runs = LaterRuns::new(stored, layout.clone(), plan.id, skip, fetch);
    Ok(Pipeline { source: Source::Later(Box::new(Later::Runs(runs))), stages: vec![], layout, ordered: true })
}

/// How many of the first rows are to be known for `fetch` rows behind `skip`.
fn wanted(fetch: Option<u64>, skip: u64) -> Option<usize> {
    fetch.map(|fetch| fetch.saturating_add(skip)).and_then(|rows| usize::try_from(rows).ok())
}

/// Adds a stage to the pipeline that keeps the columns that leave the sort and computes the keys.
pub(crate) fn compute_keys(exec: &Executor<'_>, plan: &Plan, keys: &[SortKey], pipeline: &mut Pipeline) -> Result<Order> {
    let input = &pipeline.layout;
    let kept: Vec<usize> = (0..input.columns.len()).filter(|i| exec.required.wants(plan, input.columns[*i].field.id)).collect();
    let mut outputs: Vec<Output> = kept.iter().map(|i| Output::Column(*i)).collect();
    let mut layout = Layout { columns: kept.iter().map(|i| input.columns[*i].clone()).collect() };
    let payload = layout.columns.len();
    let mut positions = Vec::with_capacity(keys.len());
    for (n, key) in keys.iter().enumerate() {
        let expression = exec.compile(&key.expr, input)?;
        let ty = expression.data_type();
        positions.push((layout.columns.len(), ty));
        layout.columns.push(LayoutColumn::new(
            Field { id: ColumnId(u32::MAX - n as u32), name: "sort key".into(), ty, nullable: true },
            expression.bounds(),
        ));
        outputs.push(Output::Computed(expression));
    }
    pipeline.layout = layout.clone();
    pipeline.stages.push(Stage { node: plan.id, operator: Operator::Project(outputs), counted: false });
    Order::new(payload, positions, &keys.iter().map(options).collect::<Vec<_>>(), layout, exec.ctx)
}
