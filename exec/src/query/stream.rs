//! A fragment whose rows leave while it runs. Like a [whole query](super::entry), it begins with an attempt on the calling thread.

use std::time::Instant;

use arrow::array::RecordBatch;
use rayon::ThreadPool;
use stoa_columnstore::Reads;
use stoa_plan::Query;
use stoa_scheduler::Workers;

use crate::context::fast_paths::FastPath;
use crate::context::profile::{Profile, Progress};
use crate::query::entry::PreparedQuery;
use crate::query::flow::Flow;
use crate::query::inline::{InlineBudget, Mode};
use crate::query::outbound::Outbound;
use crate::query::pool::Pool;
use crate::query::remote::fragment_executor;
use crate::query::{Storage, guarded};
use crate::{QueryContext, Received, Result};

/// Takes the rows of a fragment.
pub struct FragmentSink<'a> {
    /// Strings may be codes of dictionaries: see [`crate::batch::codes`].
    pub codes: bool,
    /// Takes some of them.
    pub take: &'a mut dyn FnMut(&[RecordBatch]) -> Result<()>,
}

/// Runs a fragment over all partitions that `storage` has, with the rows that other fragments sent, on the threads of `pool`. Hands its rows
/// to `sink` on the calling thread: while it runs, if nothing in it must see all of them first. Another thread may watch `progress`.
///
/// # Errors
/// As [`crate::stream_query`], and those of the sink.
pub fn stream_fragment(
    query: &Query,
    storage: &dyn Storage,
    received: &Received,
    ctx: &QueryContext,
    progress: &Progress,
    pool: &ThreadPool,
    sink: FragmentSink<'_>,
) -> Result<Profile> {
    stream(Pool::Fixed(pool), query, storage, received, ctx, progress, sink)
}

/// As [`stream_fragment`], on scheduled workers.
///
/// # Errors
/// As [`stream_fragment`].
pub fn stream_fragment_on(
    workers: &Workers,
    query: &Query,
    storage: &dyn Storage,
    received: &Received,
    ctx: &QueryContext,
    progress: &Progress,
    sink: FragmentSink<'_>,
) -> Result<Profile> {
    stream(Pool::Leased(workers, query.depth()), query, storage, received, ctx, progress, sink)
}

fn stream(
    pool: Pool<'_>,
    query: &Query,
    storage: &dyn Storage,
    received: &Received,
    ctx: &QueryContext,
    progress: &Progress,
    sink: FragmentSink<'_>,
) -> Result<Profile> {
    let FragmentSink { codes, take } = sink;
    let started = Instant::now();
    let computes = query.subplans.iter().any(|subplan| !matches!(subplan.kind, stoa_plan::SubplanKind::Received(_)));
    let seems_small = !computes
        && !ctx.settings.spill
        && PreparedQuery::borrowed(query).seems_small()
        && ctx.settings.uses(FastPath::InlineFragment);
    let attempt = |reads: &Reads| {
        let mut exec = fragment_executor(query, storage, received, ctx, &Progress::default(), reads)?.sending_codes(codes);
        exec.inline = Some(InlineBudget::new(Mode::Start, &ctx.settings));
        let (mut outbound, mut parts) = (Outbound::new(&query.output, codes), vec![]);
        Flow::new(&exec, pool.inline()).fragment(&query.root, &mut |rows| {
            parts.push(outbound.batches(&rows, &ctx.cancel)?);
            Ok(true)
        })?;
        Ok((parts, exec.recorder.finish(started.elapsed(), ctx.memory.peak())))
    };
    if let Some(Ok((parts, profile))) = seems_small.then(|| guarded(attempt)) {
        progress.add_total(1);
        progress.add_done(1);
        return parts.iter().try_for_each(|batches| take(batches)).map(|()| profile);
    }
    guarded(|reads| {
        let begin = || fragment_executor(query, storage, received, ctx, progress, reads);
        let exec = if computes { pool.install(begin) } else { begin() }?.sending_codes(codes);
        let mut outbound = Outbound::new(&query.output, codes);
        Flow::new(&exec, Some(pool)).fragment(&query.root, &mut |rows| {
            let batches = outbound.batches(&rows, &ctx.cancel)?;
            reads.check()?;
            take(&batches)?;
            Ok(true)
        })?;
        Ok(exec.recorder.finish(started.elapsed(), ctx.memory.peak()))
    })
}
