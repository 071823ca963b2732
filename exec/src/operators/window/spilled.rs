//! Computes a sorted partition on disk, chunk by chunk.
//!
//! A call loads the neighbouring chunks that its offsets reach. Chunks that lie completely inside the frames of all current rows are not
//! loaded: their [summaries](super::summaries) stand in for them.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, BooleanArray};
use stoa_plan::{Frame, FrameBound, FrameUnits, NodeId, WindowFunction};

use super::arrange::Arranged;
use super::chunks::{Chunk, equal_runs};
use super::frames::{Frames, bound};
use super::ranks::{self, Position};
use super::summaries::Summaries;
use super::{Call, Compiled, Sorted, column, number, occurrences, picks};
use crate::batch::columns::{concat_batches, distinct_bytes};
use crate::context::OperatorContext;
use crate::operators::Each;
use crate::{Batch, Error, QueryContext, Reservation, Result};

/// Whether the given rows need more rows before and after the loaded ones.
type Lacks<'a> = dyn Fn(&Sorted<'_>, &Range<usize>) -> Result<(bool, bool)> + 'a;

/// Whether no call needs a whole partition in memory.
pub(super) fn is_supported(compiled: &Compiled) -> bool {
    compiled.calls.iter().all(|call| {
        let Some(frame) = call.frame.map(|at| &compiled.frames[at]) else { return true };
        !frame.is_unbounded() && (frame.units == FrameUnits::Rows || !compiled.order_by.is_empty())
            || Summaries::new(occurrences::without_distinct(compiled, call).as_ref().unwrap_or(call), frame).is_some()
    })
}

/// Passes the output of each chunk to `each`. Returns false once that does.
pub(super) fn compute(
    compiled: &Compiled,
    chunks: &[Chunk],
    operator: (OperatorContext<'_>, NodeId),
    each: &mut Each<'_>,
) -> Result<bool> {
    let partition = Partition::new(compiled, chunks, operator)?;
    let summaries = partition.summaries()?;
    let (mut first, mut groups) = (0, 0);
    for linked in chunks.chunk_by(|_, next| next.groups == 0) {
        let peers = first..first + linked.len();
        for at in peers.clone() {
            let own = partition.load(at..at + 1)?;
            let starts = &partition.starts;
            let position =
                Position { row: starts[at], groups, peers: starts[peers.start]..starts[peers.end], total: starts[chunks.len()] };
            let mut columns = own.sorted.rows.columns[..compiled.payload].to_vec();
            for (call, summaries) in partition.calls.iter().zip(&summaries) {
                columns.push(match (call.frame, call.function) {
                    (Some(frame), _) => partition.framed(call, &compiled.frames[frame], summaries.as_ref(), &own, &peers)?,
                    (None, WindowFunction::Lag | WindowFunction::Lead) => partition.shifted(call, &own)?,
                    (None, _) => ranks::of_chunk(call, &own.sorted, &position)?,
                });
            }
            if !each(Batch { columns, rows: own.sorted.rows.rows })? {
                return Ok(false);
            }
        }
        (first, groups) = (peers.end, groups + linked[0].groups);
    }
    Ok(true)
}

struct Partition<'a> {
    compiled: &'a Compiled,
    chunks: &'a [Chunk],
    /// The first row of each chunk, and the end.
    starts: Vec<usize>,
    /// The calls, with `filters` in place of DISTINCT where possible.
    calls: Vec<Call>,
    /// Columns for the whole partition, which follow the stored ones in loaded rows.
    filters: Vec<BooleanArray>,
    ctx: &'a QueryContext,
    _memory: Reservation,
}

/// Consecutive chunks in memory.
struct Loaded<'a> {
    chunks: Range<usize>,
    sorted: Sorted<'a>,
    _memory: Reservation,
}

impl<'a> Partition<'a> {
    fn new(compiled: &'a Compiled, chunks: &'a [Chunk], operator: (OperatorContext<'a>, NodeId)) -> Result<Self> {
        let (ctx, mut starts) = (operator.0.query, vec![0]);
        chunks.iter().for_each(|chunk| starts.push(starts[starts.len() - 1] + chunk.rows.rows()));
        let (mut calls, mut filters, mut memory) = (compiled.calls.clone(), vec![], ctx.memory.reserve("a window"));
        for call in &mut calls {
            if let Some(plain) = occurrences::without_distinct(compiled, call) {
                memory.grow(starts[chunks.len()].div_ceil(8))?;
                let filter = Some(compiled.layout.columns.len() + filters.len());
                filters.push(occurrences::find(compiled, call, chunks, operator)?);
                *call = Call { filter, ..plain };
            }
        }
        Ok(Partition { compiled, chunks, starts, calls, filters, ctx, _memory: memory })
    }

    fn load(&self, chunks: Range<usize>) -> Result<Loaded<'a>> {
        if i32::try_from(self.starts[chunks.end] - self.starts[chunks.start]).is_err() {
            return Err(Error::Unsupported("2 billion rows in one frame of a window".into()));
        }
        let (mut memory, mut batches) = (self.ctx.memory.reserve("a window"), vec![]);
        for chunk in &self.chunks[chunks.clone()] {
            self.ctx.cancel.check()?;
            let batch = chunk.rows.load()?;
            memory.grow(self.compiled.room(batch.rows, distinct_bytes(&batch)))?;
            batches.push(batch);
        }
        let mut rows = concat_batches(&batches, &self.compiled.layout)?;
        let groups = equal_runs(self.compiled, &self.compiled.order_by, &rows, self.ctx)?;
        rows.columns.extend(self.filters.iter().map(|filter| column(filter.slice(self.starts[chunks.start], rows.rows))));
        let peers = groups.iter().map(|group| group.start).chain([rows.rows]).map(number).collect();
        let places = Arranged { partitions: vec![0, number(rows.rows)], peers };
        Ok(Loaded { chunks, sorted: Sorted { rows, places, ctx: self.ctx }, _memory: memory })
    }

    /// The summaries of all chunks, for each call that can use them.
    fn summaries(&self) -> Result<Vec<Option<Summaries>>> {
        let new = |call: &Call| {
            let frame = &self.compiled.frames[call.frame?];
            Summaries::new(call, frame).filter(|_| frame.is_unbounded() || frame.units != FrameUnits::Rows)
        };
        let mut all: Vec<_> = self.calls.iter().map(new).collect();
        if all.iter().any(Option::is_some) {
            for at in 0..self.chunks.len() {
                let chunk = self.load(at..at + 1)?;
                all.iter_mut().flatten().try_for_each(|summaries| summaries.push(&chunk.sorted))?;
            }
        }
        Ok(all)
    }

    /// Evaluates a call for the chunk `own`, with at least `chunks` in memory. `lacks` says whether the rows of `own`, which are at the
    /// given positions, may need earlier and later rows than those.
    fn with_neighbours(
        &self,
        own: &Loaded<'a>,
        mut chunks: Range<usize>,
        lacks: &Lacks<'_>,
        evaluate: &dyn Fn(&Loaded<'_>) -> Result<ArrayRef>,
    ) -> Result<ArrayRef> {
        loop {
            let wider = (chunks != own.chunks).then(|| self.load(chunks.clone())).transpose()?;
            let loaded = wider.as_ref().unwrap_or(own);
            let first = self.starts[own.chunks.start] - self.starts[chunks.start];
            let rows = first..first + own.sorted.rows.rows;
            let ((earlier, later), step) = (lacks(&loaded.sorted, &rows)?, chunks.len().div_ceil(2));
            chunks.start = chunks.start.saturating_sub(step * usize::from(earlier));
            chunks.end = (chunks.end + step * usize::from(later)).min(self.chunks.len());
            if chunks == loaded.chunks {
                return Ok(evaluate(loaded)?.slice(rows.start, rows.len()));
            }
        }
    }

    /// `lag` and `lead`.
    fn shifted(&self, call: &Call, own: &Loaded<'a>) -> Result<ArrayRef> {
        let (before, after) = picks::reach(call, &own.sorted)?;
        let lacks = |sorted: &Sorted<'_>, rows: &Range<usize>| {
            let values = &sorted.rows.columns[call.args[0]];
            let candidates =
                |start, rows| rows - if call.ignore_nulls { values.slice(start, rows).logical_null_count() } else { 0 };
            Ok((candidates(0, rows.start) < before, candidates(rows.end, values.len() - rows.end) < after))
        };
        self.with_neighbours(own, own.chunks.clone(), &lacks, &|loaded| picks::beside(call, &loaded.sorted))
    }

    /// A call with a frame. `peers` are the chunks with peers of the rows in `own`.
    fn framed(
        &self,
        call: &Call,
        frame: &Frame,
        summaries: Option<&Summaries>,
        own: &Loaded<'a>,
        peers: &Range<usize>,
    ) -> Result<ArrayRef> {
        let reached = |side: &FrameBound| match side {
            FrameBound::UnboundedPreceding | FrameBound::UnboundedFollowing => 0..self.chunks.len(),
            FrameBound::CurrentRow if frame.units != FrameUnits::Rows => peers.clone(),
            _ => own.chunks.clone(),
        };
        let covered = reached(&frame.start).start..reached(&frame.end).end;
        let lacks = |sorted: &Sorted<'_>, rows: &Range<usize>| {
            let (mut earlier, mut later) = (false, false);
            for (side, is_end) in [(&frame.start, false), (&frame.end, true)] {
                if matches!(side, FrameBound::Preceding(_) | FrameBound::Following(_)) {
                    let bounds = bound(side, frame.units, self.compiled, sorted, is_end)?;
                    earlier |= bounds[rows.start] == 0;
                    later |= bounds[rows.end - 1] == number(sorted.rows.rows);
                }
            }
            Ok((earlier, later))
        };
        let evaluate = |loaded: &Loaded<'_>| {
            let mut frames = Frames::new(frame, self.compiled, &loaded.sorted)?;
            let first = self.starts[own.chunks.start] - self.starts[loaded.chunks.start];
            let rows = first..first + own.sorted.rows.rows;
            let Some(summaries) = summaries else {
                frames.restrict(rows);
                return call.column(&loaded.sorted, Some(&frames));
            };
            let before = covered.start.min(loaded.chunks.start)..loaded.chunks.start;
            summaries.column(&loaded.sorted, &frames, rows, &[before, loaded.chunks.end..covered.end.max(loaded.chunks.end)])
        };
        self.with_neighbours(own, if summaries.is_some() { own.chunks.clone() } else { covered.clone() }, &lacks, &evaluate)
    }
}
