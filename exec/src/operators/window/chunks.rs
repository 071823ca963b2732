//! Partitions that exceed the memory limit: an external sort, whose output is stored in chunks.
//!
//! A chunk has either whole peer groups or a part of one group, so all its rows have their other peers in the same chunks.

use std::ops::Range;

use arrow::compute::SortOptions;
use stoa_plan::NodeId;

use super::arrange::order_keys;
use super::compiled::Compiled;
use super::spilled;
use crate::batch::columns::{concat_batches, distinct_bytes};
use crate::context::OperatorContext;
use crate::context::held::Held;
use crate::context::profile::Recorder;
use crate::operators::Each;
use crate::operators::sort::runs::{LaterRuns, StoredRun};
use crate::{Batch, QueryContext, Result};

/// The memory that sorting or computing a row takes besides its columns.
const ROW_OVERHEAD: usize = 64;
/// Sorted runs and chunks that fit the memory limit.
const RUNS_IN_MEMORY: usize = 6;
const CHUNKS_IN_MEMORY: usize = 64;
const MAX_CHUNK_BYTES: usize = 8 << 20;
/// Chunks per sorted batch when spilling is forced.
const FORCED_CHUNKS: usize = 4;

/// Consecutive rows of a sorted partition.
pub(super) struct Chunk {
    pub rows: Held,
    /// The number of peer groups that start here. If there is none, the rows are peers of those in the previous chunk.
    pub groups: usize,
}

/// Computes the window over unsorted rows of whole partitions. Returns false once `each` does.
pub(super) fn compute(
    compiled: &Compiled,
    (context, node): (OperatorContext<'_>, NodeId),
    rows: &mut dyn Iterator<Item = Result<Batch>>,
    each: &mut Each<'_>,
) -> Result<bool> {
    let ctx = context.query;
    let partition_by: Vec<_> = compiled.partition_by.iter().map(|at| (*at, SortOptions::default())).collect();
    let keys = [&partition_by[..], &compiled.order_by[..]].concat();
    let memory = memory_share(compiled, ctx);
    let mut chunker = Chunker {
        compiled,
        ctx,
        operator: (context, node),
        partition_by,
        memory,
        chunks: vec![],
        pending: None,
        continues: false,
        written: 0,
    };
    let mut more = true;
    if keys.is_empty() {
        in_pieces(compiled, ctx, rows, memory / CHUNKS_IN_MEMORY, &mut |piece| chunker.push(&piece, each).map(drop))?;
    } else {
        more = sort(compiled, &keys, memory, (context, node), rows, &mut |batch| chunker.push(&batch, each))?;
    }
    more = more && chunker.finish_partition(each)?;
    context.recorder.written(node, chunker.written as u64);
    Ok(more)
}

/// One worker's share of the memory limit.
pub(super) fn memory_share(compiled: &Compiled, ctx: &QueryContext) -> usize {
    let workers = if compiled.partition_by.is_empty() { 1 } else { rayon::current_num_threads().max(1) };
    ctx.memory.limit() / workers
}

/// Sorts rows on disk. Returns false once `each` does.
pub(super) fn sort(
    compiled: &Compiled,
    keys: &[(usize, SortOptions)],
    memory: usize,
    (context, node): (OperatorContext<'_>, NodeId),
    rows: &mut dyn Iterator<Item = Result<Batch>>,
    each: &mut Each<'_>,
) -> Result<bool> {
    let (ctx, mut more) = (context.query, true);
    let mut runs = vec![];
    in_pieces(compiled, ctx, rows, memory / RUNS_IN_MEMORY, &mut |piece| {
        let keys = order_keys(compiled, keys, &piece, &ctx.cancel)?;
        let mut order = keys.all();
        keys.sort_unless_sorted(&mut order, &ctx.cancel)?;
        StoredRun::new(ctx, &piece, &keys, &order).map(|run| runs.push(run))
    })?;
    context.recorder.written(node, runs.iter().map(StoredRun::bytes).sum::<usize>() as u64);
    // The sorted rows are not output of the node.
    let (sorted, recorder) = (LaterRuns::new(runs, compiled.layout.clone(), node, 0, None), Recorder::default());
    for part in 0..sorted.parts() {
        sorted.part(OperatorContext { recorder: &recorder, ..context }, part, &mut |batch| {
            more = each(batch)?;
            Ok(more)
        })?;
        if !more {
            break;
        }
    }
    Ok(more)
}

fn footprint(rows: &Batch) -> usize {
    distinct_bytes(rows) + rows.rows * ROW_OVERHEAD
}

/// Concatenates batches into pieces of about `size` bytes.
fn in_pieces(
    compiled: &Compiled,
    ctx: &QueryContext,
    rows: &mut dyn Iterator<Item = Result<Batch>>,
    size: usize,
    each: &mut dyn FnMut(Batch) -> Result<()>,
) -> Result<()> {
    let (mut rows, mut batches, mut bytes) =
        (rows.filter(|batch| !matches!(batch, Ok(Batch { rows: 0, .. }))).peekable(), vec![], 0);
    let mut reservation = ctx.memory.reserve("a window");
    while let Some(batch) = rows.next().transpose()? {
        bytes += footprint(&batch);
        batches.push(batch);
        // Other operators may leave less memory than a whole piece needs.
        if bytes >= size.min(i32::MAX as usize) || reservation.resize(bytes).is_err() || rows.peek().is_none() {
            let piece = concat_batches(&std::mem::take(&mut batches), &compiled.layout)?;
            each(piece)?;
            bytes = 0;
        }
    }
    Ok(())
}

/// The runs of sorted rows with equal keys.
pub(super) fn equal_runs(
    compiled: &Compiled,
    keys: &[(usize, SortOptions)],
    rows: &Batch,
    ctx: &QueryContext,
) -> Result<Vec<Range<usize>>> {
    let mut starts = vec![0];
    if !keys.is_empty() {
        let keys = order_keys(compiled, keys, rows, &ctx.cancel)?;
        starts.extend((1..rows.rows).filter(|row| keys.row(*row as u32 - 1) != keys.row(*row as u32)));
    }
    starts.push(rows.rows);
    Ok(starts.array_windows().map(|[start, end]| *start..*end).collect())
}

/// Cuts sorted rows into partitions and chunks.
struct Chunker<'a> {
    compiled: &'a Compiled,
    ctx: &'a QueryContext,
    operator: (OperatorContext<'a>, NodeId),
    partition_by: Vec<(usize, SortOptions)>,
    /// This worker's share of the memory limit.
    memory: usize,
    chunks: Vec<Chunk>,
    /// The latest rows, whose peers may still follow.
    pending: Option<Batch>,
    /// Whether the first pending row has peers in the last chunk.
    continues: bool,
    written: usize,
}

impl Chunker<'_> {
    /// Takes the next rows, and computes the partitions that they complete.
    fn push(&mut self, batch: &Batch, each: &mut Each<'_>) -> Result<bool> {
        let chunk_bytes = (self.memory / CHUNKS_IN_MEMORY).clamp(1, MAX_CHUNK_BYTES);
        let chunks = if self.ctx.settings.spill { FORCED_CHUNKS } else { footprint(batch) / chunk_bytes + 1 };
        let size = batch.rows.div_ceil(chunks).max(1);
        for start in (0..batch.rows).step_by(size) {
            let both: Vec<Batch> =
                self.pending.take().into_iter().chain([batch.slice(start, size.min(batch.rows - start))]).collect();
            let rows = concat_batches(&both, &self.compiled.layout)?;
            for partition in equal_runs(self.compiled, &self.partition_by, &rows, self.ctx)? {
                if !self.finish_partition(each)? {
                    return Ok(false);
                }
                self.pending = Some(rows.slice(partition.start, partition.len()));
            }
            self.store_pending(false)?;
        }
        Ok(true)
    }

    /// Stores the pending rows. Unless they end their partition, at least one remains, for comparison with the next row.
    fn store_pending(&mut self, is_last: bool) -> Result<()> {
        let Some(rows) = self.pending.take() else { return Ok(()) };
        let mut groups = equal_runs(self.compiled, &self.compiled.order_by, &rows, self.ctx)?;
        let splits_group = !is_last && groups.len() == 1;
        if splits_group {
            groups[0].end -= 1;
        } else if !is_last {
            groups.pop();
        }
        let end = groups.last().map_or(0, |group| group.end);
        let continued = if self.continues { groups[0].end } else { 0 };
        for (range, groups) in [(0..continued, 0), (continued..end, groups.len() - usize::from(self.continues))] {
            if !range.is_empty() {
                let rows = Held::store(&self.ctx.file()?, &rows.slice(range.start, range.len()))?;
                self.written += rows.bytes_on_disk();
                self.chunks.push(Chunk { rows, groups });
            }
        }
        self.continues = splits_group && (self.continues || end > 0);
        self.pending = (!is_last).then(|| rows.slice(end, rows.rows - end));
        Ok(())
    }

    /// Computes the partition of the pending rows, if there are any.
    fn finish_partition(&mut self, each: &mut Each<'_>) -> Result<bool> {
        if let Some(rows) = self.pending.take_if(|_| self.chunks.is_empty()) {
            return each(self.compiled.compute(&rows, self.ctx)?);
        }
        if self.pending.is_none() {
            return Ok(true);
        }
        self.store_pending(true)?;
        spilled::compute(self.compiled, &std::mem::take(&mut self.chunks), self.operator, each)
    }
}
