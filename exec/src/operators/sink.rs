//! The sinks of pipelines: collect, aggregate, limit. Top-k is in [`crate::operators::sort`].

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::batch::columns::distinct_bytes;
use crate::context::held::Held;
use crate::operators::aggregate::{AggregateState, GroupedAggregation, RadixPartitions};
use crate::operators::first_groups::GroupFilter;
use crate::operators::scan::EncodedMorsel;
use crate::{Batch, QueryContext, Reservation, Result};

/// The order in which a sink needs the rows of an external source.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowOrder {
    Any,
    /// Batches may come in any order, with numbers that restore it.
    Numbered,
    Sequential,
}

impl RowOrder {
    pub fn of<S: Sink>() -> RowOrder {
        match (S::KEEPS_ORDER, S::SORTS_BATCHES) {
            (false, _) => RowOrder::Any,
            (true, true) => RowOrder::Numbered,
            (true, false) => RowOrder::Sequential,
        }
    }
}

/// Where the batches of a pipeline end.
pub(crate) trait Sink: Sync {
    /// What one worker gathers.
    type Local: Send;

    /// Whether the order of the source's rows shows in what it makes of them.
    const KEEPS_ORDER: bool = true;

    /// Whether it takes all batches, which are then sorted by their numbers.
    const SORTS_BATCHES: bool = false;

    /// Whether it stores the rows that it consumes.
    const KEEPS_ROWS: bool = true;

    /// An empty local state.
    fn local(&self) -> Result<Self::Local>;

    /// Takes a batch; `order` is the number of its morsel. False if no more rows are wanted.
    fn consume(&self, local: &mut Self::Local, batch: Batch, order: usize) -> Result<bool>;

    /// May take rows straight from a scan, before they are decoded. Returns their number.
    fn consume_encoded(&self, _local: &mut Self::Local, _morsel: &mut EncodedMorsel<'_>) -> Result<usize> {
        Ok(0)
    }
}

/// Keeps all batches, in the order of the morsels that they came from. What does not fit memory goes to disk.
pub(crate) struct Collect<'a> {
    ctx: &'a QueryContext,
    operator: &'static str,
}

impl<'a> Collect<'a> {
    /// A collector whose memory is held by `operator`.
    pub fn new(ctx: &'a QueryContext, operator: &'static str) -> Collect<'a> {
        Collect { ctx, operator }
    }
}

/// What one worker collected.
pub(crate) struct Collected<B> {
    /// With the numbers of their morsels.
    pub batches: Vec<(usize, B)>,
    /// Bytes of those in memory.
    pub bytes: usize,
    pub reservation: Reservation,
}

impl Sink for Collect<'_> {
    type Local = Collected<Held>;
    const SORTS_BATCHES: bool = true;

    fn local(&self) -> Result<Collected<Held>> {
        Ok(Collected { batches: vec![], bytes: 0, reservation: self.ctx.memory.reserve(self.operator) })
    }

    fn consume(&self, local: &mut Collected<Held>, batch: Batch, order: usize) -> Result<bool> {
        if batch.rows == 0 {
            return Ok(true);
        }
        // Once rows do not fit, further ones are written while they are in the cache.
        if local.batches.first().is_some_and(|(_, first)| first.is_on_disk()) {
            local.batches.push((order, Held::store(&self.ctx.file()?, &batch)?));
            return Ok(true);
        }
        local.bytes += distinct_bytes(&batch);
        local.batches.push((order, Held::Memory(batch)));
        if !self.ctx.hold(&mut local.reservation, local.bytes)? && !self.ctx.is_little(local.bytes) {
            let file = self.ctx.file()?;
            for (_, batch) in &mut local.batches {
                if let Held::Memory(rows) = batch {
                    *batch = Held::store(&file, rows)?;
                }
            }
            local.bytes = 0;
            local.reservation.resize(0)?;
        }
        Ok(true)
    }
}

/// All batches of all workers in morsel order, and the memory that they hold.
pub(crate) fn in_order<B>(locals: Vec<Collected<B>>) -> (Vec<B>, Vec<Reservation>) {
    let mut tagged = Vec::with_capacity(locals.iter().map(|l| l.batches.len()).sum());
    let mut reservations = Vec::with_capacity(locals.len());
    for local in locals {
        tagged.extend(local.batches);
        reservations.push(local.reservation);
    }
    tagged.sort_by_key(|(order, _)| *order);
    (tagged.into_iter().map(|(_, batch)| batch).collect(), reservations)
}

/// Feeds an aggregation.
pub(crate) struct AggregateSink<'a> {
    pub aggregation: Arc<GroupedAggregation>,
    /// Input batches are partial states.
    pub merge: bool,
    /// States of workers of earlier pipelines, to go on with.
    pub left: &'a Mutex<Vec<AggregateState>>,
    pub parts: &'a Arc<RadixPartitions>,
    /// The input ends when a state has so many groups.
    pub enough: usize,
    /// Drops the rows of groups that are not read.
    pub first: Option<GroupFilter>,
}

impl Sink for AggregateSink<'_> {
    type Local = AggregateState;
    const KEEPS_ORDER: bool = false;
    const KEEPS_ROWS: bool = false;

    fn local(&self) -> Result<AggregateState> {
        let left = self.left.lock().pop();
        Ok(left.unwrap_or_else(|| self.aggregation.new_state().with_parts(self.parts)))
    }

    fn consume(&self, state: &mut AggregateState, batch: Batch, _order: usize) -> Result<bool> {
        if self.merge {
            state.merge_partial(&batch)?;
        } else if let Some(first) = &self.first {
            first.passing(batch)?.map_or(Ok(()), |batch| state.update(&batch))?;
        } else {
            state.update(&batch)?;
        }
        state.reserve_or_spill()?;
        Ok(state.groups() < self.enough)
    }
}

/// Keeps the first rows that come, and then stops the source.
pub(crate) struct LimitSink<'a> {
    collect: Collect<'a>,
    wanted: usize,
    seen: AtomicUsize,
}

impl<'a> LimitSink<'a> {
    /// Keeps about `wanted` rows, at least that many if there are.
    pub fn new(ctx: &'a QueryContext, wanted: usize) -> LimitSink<'a> {
        LimitSink { collect: Collect::new(ctx, "a limit"), wanted, seen: AtomicUsize::new(0) }
    }
}

impl Sink for LimitSink<'_> {
    type Local = Collected<Held>;

    fn local(&self) -> Result<Collected<Held>> {
        self.collect.local()
    }

    fn consume(&self, local: &mut Collected<Held>, batch: Batch, order: usize) -> Result<bool> {
        let before = self.seen.fetch_add(batch.rows, Ordering::Relaxed);
        if before < self.wanted {
            let rows = batch.rows.min(self.wanted - before);
            let batch = if rows < batch.rows { batch.slice(0, rows) } else { batch };
            self.collect.consume(local, batch, order)?;
        }
        Ok(before.saturating_add(0) < self.wanted && self.seen.load(Ordering::Relaxed) < self.wanted)
    }
}
