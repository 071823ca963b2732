//! Fused aggregation: counts, sums, minima and maxima over few groups, computed block by block in narrow lanes.
//!
//! [`terms`] splits the arguments into simple arithmetic on inputs. Each [`worker`] compiles that into a [`program`] for the ranges and
//! encodings that it meets ([`inputs`]): [`lowering`] picks the lanes, [`packing`] lays out a group's record and [`schedule`] allocates
//! registers. Directly above a scan, a program unpacks stored codes itself, and filtered rows go to a spare group instead of being removed.
//!
//! It is a pre-aggregation. Its [`totals`] are flushed into the general state, which merges, spills and finishes as usual. Any rows can be
//! declined, and all rows are that might raise an error.

mod inputs;
mod lowering;
mod packing;
mod program;
mod reader;
mod schedule;
mod terms;
mod totals;
mod worker;

pub(crate) use terms::FusedPlan;
use worker::{Target, Worker};

use super::AggregateState;
use crate::operators::scan::EncodedMorsel;
use crate::operators::sink::{AggregateSink, Sink};
use crate::{Batch, QueryContext, Result};

/// Feeds an aggregation, through fused programs where possible.
pub(crate) struct FusedSink<'a> {
    pub general: AggregateSink<'a>,
    pub plan: Option<FusedPlan>,
    pub ctx: &'a QueryContext,
}

/// The state of one worker.
pub(crate) struct FusedState {
    general: AggregateState,
    morsels: Worker,
    batches: Worker,
    filters: reader::SegmentFilters,
}

impl FusedState {
    /// Whether the last flush is worth a thread.
    pub fn has_many_groups(&self) -> bool {
        self.morsels.groups() + self.batches.groups() > program::FLUSHED_GROUPS
    }
}

impl FusedSink<'_> {
    /// Flushes a worker's programs, and reports those that took rows.
    pub fn finish(&self, mut local: FusedState, note: impl Fn(&str)) -> Result<AggregateState> {
        let Some(plan) = &self.plan else { return Ok(local.general) };
        for (mut worker, text) in [(local.morsels, "fused on encoded blocks"), (local.batches, "fused on batches")] {
            worker.finish(&mut Target { plan, ctx: self.ctx, state: &mut local.general })?;
            if worker.is_used {
                note(text);
            }
        }
        Ok(local.general)
    }
}

impl Sink for FusedSink<'_> {
    type Local = FusedState;
    const KEEPS_ORDER: bool = false;
    const KEEPS_ROWS: bool = false;

    fn local(&self) -> Result<FusedState> {
        Ok(FusedState {
            general: self.general.local()?,
            morsels: Worker::new(self.ctx),
            batches: Worker::new(self.ctx),
            filters: Default::default(),
        })
    }

    fn consume(&self, local: &mut FusedState, batch: Batch, order: usize) -> Result<bool> {
        if let Some(plan) = &self.plan
            && local.batches.add_batch(&mut Target { plan, ctx: self.ctx, state: &mut local.general }, &batch)?
        {
            return Ok(true);
        }
        self.general.consume(&mut local.general, batch, order)
    }

    fn consume_encoded(&self, local: &mut FusedState, morsel: &mut EncodedMorsel<'_>) -> Result<usize> {
        let Some(plan) = &self.plan else { return Ok(0) };
        local.morsels.add_morsel(&mut Target { plan, ctx: self.ctx, state: &mut local.general }, morsel, &mut local.filters)
    }
}
