//! Runs a query and delivers its result to a sink: whole if it is small, otherwise in the parts that [`Flow`] produces.

use std::time::Instant;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use rayon::ThreadPool;
use stoa_columnstore::Reads;
use stoa_plan::{Field, Query};
use stoa_scheduler::Workers;

use crate::batch::columns::distinct_bytes;
use crate::context::fast_paths::FastPath;
use crate::context::held::{Held, Rows};
use crate::context::profile::{Profile, Progress};
use crate::expression::sequences::SerialPool;
use crate::pipeline::Pipeline;
use crate::query::entry::{Execution, PreparedQuery};
use crate::query::executor::Executor;
use crate::query::flow::{Flow, on};
use crate::query::pool::Pool;
use crate::query::relay::{Relay, relay_rows};
use crate::query::remote::{Fragments, Leaves};
use crate::query::spellings::group_by_bytes;
use crate::query::{
    ResultSink, Storage, TakeResult, guarded, output_batches, output_schema, record_batches, run_subplans, with_schema,
};
use crate::{Batch, QueryContext, Reservation, Result};

/// Bytes of a result that are held back: one that is no larger comes whole, and the query may be run again until then.
const HELD: usize = 1 << 20;

/// Where a query finds its tables.
#[derive(Clone, Copy)]
pub enum Tables<'a> {
    /// In this process. Operators run on the threads of the pool; without one, on those that the caller is on.
    Local(&'a dyn Storage, Option<&'a ThreadPool>),
    /// On leaves, which run the fragments that read them. Those whose rows are not in storage are here.
    OnLeaves(&'a dyn Fragments, &'a dyn Storage),
}

/// Runs a distributed query and hands its rows to the sink on the calling thread. Another thread may watch `progress`.
///
/// # Errors
/// See [`crate::Error`], and those of the sink. A panic of an operator, which would be a defect, is an [`crate::Error::Internal`].
pub fn stream_query(
    query: &Query,
    tables: Tables<'_>,
    ctx: &QueryContext,
    progress: &Progress,
    sink: &mut ResultSink<'_>,
) -> Result<Profile> {
    let on = Execution { tables, workers: None, admission: None, context: &|| ctx.clone(), progress };
    PreparedQuery::borrowed(query).execute(&[], on, sink)
}

/// As [`stream_query`], on scheduled workers instead of a pool in `tables`.
///
/// # Errors
/// As [`stream_query`].
pub fn stream_query_on(
    workers: &Workers,
    query: &Query,
    tables: Tables<'_>,
    ctx: &QueryContext,
    progress: &Progress,
    sink: &mut ResultSink<'_>,
) -> Result<Profile> {
    let on = Execution { tables, workers: Some(workers), admission: None, context: &|| ctx.clone(), progress };
    PreparedQuery::borrowed(query).execute(&[], on, sink)
}

/// Runs a query without a budget of work.
pub(super) fn run_on_workers(
    workers: Option<&Workers>,
    query: &Query,
    tables: Tables<'_>,
    ctx: &QueryContext,
    progress: &Progress,
    sink: &mut ResultSink<'_>,
) -> Result<Profile> {
    let (depth, take) = (query.depth(), &mut *sink.take);
    let take = &mut |schema: &_, batches| {
        progress.adaptation().inspect(|adaptation| adaptation.close());
        take(schema, batches)
    };
    let sink =
        &mut ResultSink { take, whole: sink.whole, complete: sink.complete, relay: sink.relay.map(|relay| relay as Relay<'_>) };
    let run = |reads: &_| {
        let started = Instant::now();
        let (storage, pool, leaves): (&dyn Storage, _, _) = match tables {
            Tables::Local(storage, pool) => (storage, pool, None),
            Tables::OnLeaves(leaves, here) => (here, None, Some(Leaves::new(leaves, query))),
        };
        let by_bytes = leaves.is_none().then(|| group_by_bytes(query, storage)).flatten();
        let by_bytes = by_bytes.filter(|_| ctx.settings.uses(FastPath::GroupByBytes));
        let query = by_bytes.as_ref().map_or(query, |(rewritten, _)| rewritten);
        let pool = workers.map(|workers| Pool::Leased(workers, depth)).or(pool.map(Pool::Fixed));
        let serial = SerialPool::for_query(query)?;
        let pool = serial.as_ref().map(|serial| Pool::serial(&serial.0, pool)).or(pool);
        let mut exec = Executor::new(storage, ctx, progress.clone()).reading(reads);
        exec.leaves = leaves;
        for node in by_bytes.iter().flat_map(|(_, nodes)| nodes) {
            exec.recorder.note(*node, "strings with one spelling are compared as bytes".into());
        }
        on(pool.filter(|_| !query.subplans.is_empty()), || run_subplans(query, &mut exec))?;
        // Preparing any other fragment may compute rows here, which takes workers.
        let merge = exec.leaves.as_ref().filter(|leaves| leaves.exchanges == 1 || !leaves.ahead.lock().is_empty());
        let is_small = merge.map_or(Ok(false), |leaves| leaves.gather_small(&exec, &query.root))?;
        let pool = pool.filter(|_| is_small).and_then(Pool::inline).or(pool);
        deliver(query, &exec, &Flow::new(&exec, pool), sink)?;
        Ok(exec.recorder.finish(started.elapsed(), ctx.memory.peak()))
    };
    stoa_plan::stack::with_depth(depth, || guarded(run))
}

/// Runs the root of a query.
pub(super) fn deliver(query: &Query, exec: &Executor<'_>, flow: &Flow<'_>, sink: &mut ResultSink<'_>) -> Result<()> {
    let (root, whole) = (&query.root, sink.whole);
    if !whole && flow.comes_in_parts(root)? {
        let mut result = Delivery::new(&query.output, exec, sink.take);
        if !sink.relay.map_or(Ok(false), |relay| relay_rows(query, exec, &mut result, relay))? {
            flow.plan(root, &mut |rows| result.part(&rows))?;
        }
        return result.finish();
    }
    let ran = flow.on(|| {
        let pipeline = exec.open(root, &exec.once)?;
        if pipeline.is_later() && !whole {
            return Ok(Ran::Later(pipeline));
        }
        let rows = exec.collect_pipeline(pipeline, root, "the result")?;
        let on_disk = rows.batches.iter().map(Held::bytes_on_disk).sum();
        if on_disk > 0 && !whole {
            return Ok(Ran::Later(exec.rows(rows, true)));
        }
        let mut memory = exec.ctx.memory.reserve("the result");
        memory.grow(on_disk)?;
        let (schema, batches) = record_batches(&query.output, &rows, &exec.ctx.cancel)?;
        Ok(Ran::Whole(schema, batches, rows.reservations))
    })?;
    match ran {
        Ran::Whole(schema, batches, _reserved) => {
            exec.reads.finish()?;
            (sink.take)(&schema, batches)
        }
        Ran::Later(pipeline) => {
            let mut result = Delivery::new(&query.output, exec, sink.take);
            flow.pipeline(root, || Ok(pipeline), &mut |rows| result.part(&rows))?;
            result.finish()
        }
    }
}

/// The root of a query that has run.
enum Ran {
    /// All its rows, and their memory.
    Whole(SchemaRef, Vec<RecordBatch>, Vec<Reservation>),
    /// Its rows are on disk, or made when they are read.
    Later(Pipeline),
}

/// A result on its way.
pub(super) struct Delivery<'a, 'b> {
    output: &'a [Field],
    ctx: &'a QueryContext,
    reads: &'a Reads,
    held: Vec<Batch>,
    memory: Reservation,
    /// Its columns, once rows have been handed on.
    schema: Option<SchemaRef>,
    take: &'a mut TakeResult<'b>,
}

impl<'a, 'b> Delivery<'a, 'b> {
    fn new(output: &'a [Field], exec: &'a Executor<'_>, take: &'a mut TakeResult<'b>) -> Delivery<'a, 'b> {
        let (ctx, reads) = (exec.ctx, &exec.reads);
        Delivery { output, ctx, reads, held: vec![], memory: ctx.memory.reserve("the result"), schema: None, take }
    }

    /// Whether rows have been handed on.
    pub fn has_begun(&self) -> bool {
        self.schema.is_some()
    }

    pub fn part(&mut self, rows: &Rows) -> Result<bool> {
        let batches = output_batches(self.output, rows, &self.ctx.cancel)?;
        if let Some(schema) = &self.schema {
            self.reads.check()?;
            (self.take)(schema, with_schema(schema, batches)?)?;
            return Ok(true);
        }
        let bytes = batches.iter().map(distinct_bytes).sum::<usize>();
        self.held.extend(batches);
        if self.memory.bytes() + bytes <= HELD {
            self.memory.grow(bytes)?;
        } else {
            self.reads.check()?;
            // Whether a NULL comes is only known at the end.
            let schema = output_schema(self.output, |_| true);
            (self.take)(&schema, with_schema(&schema, std::mem::take(&mut self.held))?)?;
            self.memory.resize(0)?;
            self.schema = Some(schema);
        }
        Ok(true)
    }

    fn finish(mut self) -> Result<()> {
        if self.has_begun() {
            return Ok(());
        }
        self.reads.finish()?;
        let held = std::mem::take(&mut self.held);
        let schema = output_schema(self.output, |i| held.iter().any(|b| b.columns[i].null_count() > 0));
        (self.take)(&schema, with_schema(&schema, held)?)
    }
}
