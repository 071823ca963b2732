//! Computes a sorted partition on disk, chunk by chunk.
//!
//! A call loads the neighbouring chunks that its offsets reach. Chunks that lie completely inside the frames of all current rows are not
//! loaded: their [summaries](super::summaries) stand in for them.

use std::cell::RefCell;
use std::ops::Range;

use arrow::array::{Array, ArrayRef, BooleanArray};
use stoa_plan::{Frame, FrameBound, FrameExclusion, FrameUnits, NodeId, WindowFunction};

use super::arguments::Arguments;
use super::arrange::Arranged;
use super::chunks::{Chunk, equal_runs, memory_share};
use super::frames::{Frames, bound};
use super::ranks::{self, Position};
use super::selection::{self, Selection};
use super::summaries::Summaries;
use super::{Call, Compiled, Sorted, column, number, occurrences, picks};
use crate::batch::columns::{concat_batches, distinct_bytes};
use crate::context::OperatorContext;
use crate::operators::Each;
use crate::{Batch, Error, QueryContext, Reservation, Result};

/// Whether the given rows need more rows before and after the loaded ones.
type Lacks<'a> = dyn Fn(&Sorted<'_>, &Range<usize>) -> Result<(bool, bool)> + 'a;

/// The strings and lists of one output batch take at most about this fraction of the memory.
const RESULTS_IN_MEMORY: usize = 16;

/// Passes the output of each chunk to `each`. Returns false once that does.
pub(super) fn compute(
    compiled: &Compiled,
    chunks: &[Chunk],
    operator: (OperatorContext<'_>, NodeId),
    each: &mut Each<'_>,
) -> Result<bool> {
    let partition = Partition::new(compiled, chunks, operator)?;
    let summaries = partition.summaries(operator)?;
    let (mut first, mut groups) = (0, 0);
    for linked in chunks.chunk_by(|_, next| next.groups == 0) {
        let peers = first..first + linked.len();
        for at in peers.clone() {
            let own = partition.load(at..at + 1)?;
            let starts = &partition.starts;
            let position =
                Position { row: starts[at], groups, peers: starts[peers.start]..starts[peers.end], total: starts[chunks.len()] };
            if !partition.emit(&summaries, &own, &peers, &position, each)? {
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
    fn summaries(&self, operator: (OperatorContext<'_>, NodeId)) -> Result<Vec<Option<Summaries>>> {
        let new = |call: &Call| -> Result<Option<Summaries>> {
            let Some(frame) = call.frame.map(|at| &self.compiled.frames[at]) else { return Ok(None) };
            let has_peers = frame.units != FrameUnits::Rows;
            let spans_partition = frame.is_unbounded() || has_peers && self.compiled.order_by.is_empty();
            if !spans_partition {
                return Ok(Summaries::new(call).filter(|_| has_peers && frame.exclude == FrameExclusion::NoOthers));
            }
            if selection::applies(call) {
                let load = |at: usize| self.load(at..at + 1).map(|chunk| chunk.sorted.rows);
                let selection = Selection::new(self.compiled, call, &self.starts, operator, &load)?;
                return Ok(Some(Summaries::Selection(Box::new(RefCell::new(selection)))));
            }
            Ok(Some(Summaries::new(call).unwrap_or_else(|| Summaries::Arguments(Box::new(Arguments::new(call, self.ctx))))))
        };
        let mut all = self.calls.iter().map(new).collect::<Result<Vec<_>>>()?;
        if all.iter().any(Option::is_some) {
            for at in 0..self.chunks.len() {
                let chunk = self.load(at..at + 1)?;
                all.iter_mut().flatten().try_for_each(|summaries| summaries.push(&chunk.sorted))?;
            }
        }
        Ok(all)
    }

    /// Passes the output of a chunk to `each`. Returns false once that does.
    fn emit(
        &self,
        summaries: &[Option<Summaries>],
        own: &Loaded<'a>,
        peers: &Range<usize>,
        position: &Position,
        each: &mut Each<'_>,
    ) -> Result<bool> {
        let all = 0..own.sorted.rows.rows;
        let mut known: Vec<Option<ArrayRef>> = vec![None; self.calls.len()];
        for rows in self.batches(summaries, &own.sorted) {
            let mut columns = own.sorted.rows.columns[..self.compiled.payload].to_vec();
            for ((call, summaries), known) in self.calls.iter().zip(summaries).zip(&mut known) {
                if let Some(frame) = self.compiled.growing_frame(call) {
                    columns.push(self.framed(call, frame, summaries.as_ref(), own, peers, &rows)?);
                    continue;
                }
                let values = match (known.take(), call.frame, call.function) {
                    (Some(values), ..) => values,
                    (_, Some(frame), _) => {
                        self.framed(call, &self.compiled.frames[frame], summaries.as_ref(), own, peers, &all)?
                    }
                    (.., WindowFunction::Lag | WindowFunction::Lead) => self.shifted(call, own)?,
                    _ => ranks::of_chunk(call, &own.sorted, position)?,
                };
                *known = Some(values.clone());
                columns.push(values);
            }
            if !each(Batch { columns, rows: all.end }.slice(rows.start, rows.len()))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Divides a chunk into batches whose strings and lists fit in memory.
    fn batches(&self, summaries: &[Option<Summaries>], chunk: &Sorted<'_>) -> Vec<Range<usize>> {
        let (mut bytes, mut peers_differ, rows) = (1usize, false, chunk.rows.rows);
        for (call, summaries) in self.calls.iter().zip(summaries) {
            if let (Some(frame), Some(Summaries::Arguments(arguments))) = (self.compiled.growing_frame(call), summaries) {
                bytes += arguments.result_bytes;
                peers_differ |= frame.units == FrameUnits::Rows || frame.exclude != FrameExclusion::NoOthers;
            }
        }
        let step = (memory_share(self.compiled, self.ctx) / RESULTS_IN_MEMORY / bytes).max(1);
        let mut starts: Vec<usize> = if peers_differ {
            (0..rows).step_by(step).collect()
        } else {
            chunk.places.peers().step_by(step).map(|peers| peers.start).collect()
        };
        starts.push(rows);
        starts.array_windows().map(|[start, end]| *start..*end).collect()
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

    /// A call with a frame, which is meaningful for the rows `wanted` of `own`. `peers` are the chunks with peers of its rows.
    fn framed(
        &self,
        call: &Call,
        frame: &Frame,
        summaries: Option<&Summaries>,
        own: &Loaded<'a>,
        peers: &Range<usize>,
        wanted: &Range<usize>,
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
            let rows = first + wanted.start..first + wanted.end;
            let Some(summaries) = summaries else {
                frames.restrict(rows);
                return call.column(&loaded.sorted, Some(&frames));
            };
            let before = covered.start.min(loaded.chunks.start)..loaded.chunks.start;
            summaries.column(&loaded.sorted, &frames, rows, &[before, loaded.chunks.end..covered.end.max(loaded.chunks.end)])
        };
        let needed = match (summaries, frame.exclude) {
            (None, _) => &covered,
            (_, FrameExclusion::Group | FrameExclusion::Ties) => peers,
            _ => &own.chunks,
        };
        self.with_neighbours(own, needed.clone(), &lacks, &evaluate)
    }
}
