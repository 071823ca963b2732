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

use std::sync::Arc;

use parking_lot::Mutex;
pub(crate) use terms::FusedPlan;
use worker::{Target, Worker};

use super::AggregateState;
use crate::operators::scan::EncodedMorsel;
use crate::operators::sink::{AggregateSink, Sink};
use crate::{Batch, QueryContext, Result};

/// Feeds an aggregation, through fused programs where possible.
pub(crate) struct FusedSink<'a> {
    pub general: AggregateSink<'a>,
    pub plan: Option<Arc<FusedPlan>>,
    /// The workers of earlier partitions, whose programs and totals are continued.
    pub idle: &'a Mutex<Vec<FusedState>>,
    pub ctx: &'a QueryContext,
    /// Rows that each worker can count on, so that it need not see them before it compiles.
    pub expected_rows: usize,
}

/// The state of one worker.
pub(crate) struct FusedState {
    general: AggregateState,
    plan: Option<Arc<FusedPlan>>,
    morsels: Worker,
    batches: Worker,
    filters: reader::SegmentFilters,
}

impl FusedState {
    /// Whether the last flush is worth a thread.
    pub fn has_many_groups(&self) -> bool {
        self.morsels.groups() + self.batches.groups() > program::FLUSHED_GROUPS
    }

    /// Flushes a worker's programs, and reports those that took rows.
    pub fn finish(mut self, ctx: &QueryContext, note: impl Fn(&str)) -> Result<AggregateState> {
        let Some(plan) = &self.plan else { return Ok(self.general) };
        for (mut worker, text) in [(self.morsels, "fused on encoded blocks"), (self.batches, "fused on batches")] {
            worker.finish(&mut Target { plan, ctx, state: &mut self.general })?;
            if worker.is_used {
                note(text);
            }
        }
        Ok(self.general)
    }
}

impl Sink for FusedSink<'_> {
    type Local = FusedState;
    const KEEPS_ORDER: bool = false;
    const KEEPS_ROWS: bool = false;

    fn local(&self) -> Result<FusedState> {
        let earlier = self.idle.lock().pop();
        let fits = |state: &FusedState| {
            self.plan.as_ref().is_none_or(|own| state.plan.as_ref().is_some_and(|other| own.is_equivalent(other)))
        };
        let general = match earlier {
            // Segment numbers start again in each partition.
            Some(state) if fits(&state) => return Ok(FusedState { filters: Default::default(), ..state }),
            Some(state) => state.finish(self.ctx, |_| ())?,
            None => self.general.local()?,
        };
        Ok(FusedState {
            general,
            plan: self.plan.clone(),
            morsels: Worker::new(self.ctx, self.expected_rows),
            batches: Worker::new(self.ctx, self.expected_rows),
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
