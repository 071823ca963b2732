//! Window functions.
//!
//! Rows are scattered by the hash of their PARTITION BY keys ([`parts`]), in memory or on disk, and each part is computed by itself when a
//! pipeline reads it: its rows are put in order ([`arrange`]), the frames of the calls become ranges of rows ([`frames`]), and every call
//! makes a column from them. What it keeps true: the cost of a row does not depend on the width of its frame, and no value is taken out of a
//! floating-point sum again.
//!
//! A partition that exceeds the memory limit is sorted on disk ([`chunks`]) and computed chunk by chunk ([`spilled`]).

mod aggregates;
mod arguments;
mod arrange;
mod bags;
mod chunks;
mod compiled;
mod frames;
mod lists;
mod occurrences;
mod offsets;
mod parts;
mod picks;
mod rank_set;
mod ranks;
mod selection;
mod sliding;
mod spilled;
mod summaries;
#[cfg(test)]
mod tests;
mod whole;

use std::sync::Arc;
use std::time::Instant;

use arrow::array::{ArrayRef, NullArray, UInt32Array};
use stoa_plan::{FrameUnits, NodeId, WindowFunction};

use crate::batch::canonical;
use crate::batch::columns::{SameCodes, gather, own_bytes};
use crate::context::OperatorContext;
use crate::context::profile::LocalCounts;
use crate::operators::Each;
use crate::{Batch, QueryContext, Result};
use arrange::Arranged;
pub(crate) use compiled::{Call, Compiled};
use frames::Frames;
use parts::Partitions;
pub(crate) use parts::Parts;

/// Memory of a part by that of its rows: the rows in order, and keys and frames, take about as much each.
const ROOM: usize = 3;
/// The working memory of a percentile per row: its value, its rank and the two values around its result.
const PERCENTILE_BYTES: usize = 96;

/// The rows of a window, computed part by part.
pub(crate) struct LaterWindow {
    pub compiled: Arc<Compiled>,
    pub parts: Parts,
    pub node: NodeId,
}

impl LaterWindow {
    /// Number of parts.
    pub fn parts(&self) -> usize {
        self.parts.count()
    }

    /// Number of rows.
    pub fn rows(&self) -> usize {
        self.parts.rows()
    }

    /// The rows of a part.
    pub fn part(&self, context: OperatorContext<'_>, index: usize, each: &mut Each<'_>) -> Result<()> {
        let vector_size = context.query.settings.vector_size.max(1);
        let mut started = Instant::now();
        let mut emit = |all: Batch| {
            let batches = all.rows.div_ceil(vector_size) as u64;
            let nanos = started.elapsed().as_nanos() as u64;
            context.recorder.add(self.node, &LocalCounts { rows: all.rows as u64, batches, nanos });
            let mut start = 0;
            while start < all.rows {
                let batch = lists::expand_first(all.slice(start, vector_size.min(all.rows - start)))?;
                start += batch.rows;
                if !each(batch)? {
                    return Ok(false);
                }
            }
            started = Instant::now();
            Ok(true)
        };
        self.parts.take(index, &mut |partitions| match partitions {
            Partitions::Loaded(rows, _memory) => {
                let all = self.compiled.compute(&rows, context.query)?;
                drop(rows);
                emit(all)
            }
            Partitions::Streamed(rows) => ranks::stream_row_numbers(&self.compiled, rows, &mut emit),
            Partitions::Oversized(rows) => chunks::compute(&self.compiled, (context, self.node), rows, &mut emit),
        })
    }
}

/// What the calls of a window are computed from: rows in order.
struct Sorted<'a> {
    rows: Batch,
    places: Arranged,
    ctx: &'a QueryContext,
}

impl Compiled {
    /// The memory needed to compute rows of this total size.
    fn room(&self, rows: usize, bytes: usize) -> usize {
        use stoa_plan::AggregateFunction::{ApproxPercentile, Median, PercentileCont};
        let is_percentile =
            |call: &Call| matches!(call.function, WindowFunction::Aggregate(Median | PercentileCont | ApproxPercentile));
        let working = if self.calls.iter().any(is_percentile) { rows.saturating_mul(PERCENTILE_BYTES) } else { 0 };
        bytes.saturating_mul(ROOM).saturating_add(working)
    }

    /// An upper estimate of the bytes that some rows add to the running strings and lists of each other row. With PARTITION BY it is
    /// zero, because the rows may belong to many partitions.
    fn result_growth(&self, rows: &Batch) -> Result<usize> {
        let growing = self.calls.iter().filter(|call| self.partition_by.is_empty() && self.growing_frame(call).is_some());
        let mut bytes = 0;
        for call in growing {
            bytes += own_bytes(&canonical(&rows.columns[call.args[0]], call.arg_type()?)?) + rows.rows * call.element_overhead();
        }
        Ok(bytes)
    }

    /// The rows in an order. Columns that were only needed to find that order become NULL.
    fn reordered(&self, rows: &Batch, order: &UInt32Array) -> Result<Batch> {
        let range_key = self.order_by.first().filter(|_| self.frames.iter().any(|frame| frame.units == FrameUnits::Range));
        let is_read = |at: usize| {
            at < self.payload
                || range_key.is_some_and(|key| key.0 == at)
                || self.calls.iter().any(|call| call.args.contains(&at) || call.filter == Some(at))
        };
        let mut codes = SameCodes::default();
        let columns = rows.columns.iter().enumerate().map(|(at, own)| match is_read(at) {
            true => codes.column(own, |own| gather(own, order)),
            false => Ok(column(NullArray::new(order.len()))),
        });
        Ok(Batch { columns: columns.collect::<Result<_>>()?, rows: order.len() })
    }

    /// The output columns of whole partitions.
    fn compute(&self, rows: &Batch, ctx: &QueryContext) -> Result<Batch> {
        ctx.cancel.check()?;
        let (order, places) = arrange::arrange(self, rows, ctx)?;
        let rows = order.map_or(Ok(rows.clone()), |order| self.reordered(rows, &order))?;
        let sorted = Sorted { rows, places, ctx };
        let frames = self.frames.iter().map(|frame| Frames::new(frame, self, &sorted)).collect::<Result<Vec<_>>>()?;
        let mut columns: Vec<ArrayRef> = sorted.rows.columns[..self.payload].to_vec();
        for call in &self.calls {
            ctx.cancel.check()?;
            columns.push(call.column(&sorted, call.frame.map(|frame| &frames[frame]))?);
        }
        Ok(Batch { columns, rows: sorted.rows.rows })
    }
}

impl Call {
    fn column(&self, sorted: &Sorted<'_>, frames: Option<&Frames>) -> Result<ArrayRef> {
        use WindowFunction::{Aggregate, FirstValue, Lag, LastValue, Lead, NthValue};
        match (self.function, frames) {
            (Aggregate(function), Some(frames)) => aggregates::column(self, function, sorted, frames),
            (FirstValue | LastValue | NthValue, Some(frames)) => picks::of_frame(self, sorted, frames),
            (Lag | Lead, _) => picks::beside(self, sorted),
            _ => ranks::column(self, sorted),
        }
    }
}

/// So many rows as a `u32`; what is larger is refused before.
fn number(rows: usize) -> u32 {
    rows as u32
}

/// A column of an array.
fn column(array: impl arrow::array::Array + 'static) -> ArrayRef {
    Arc::new(array)
}
