//! Streaming aggregation: if the scanned table is clustered by a group key, each range of that key is aggregated on its own.
//!
//! No group spans two ranges. So the groups of a range are final, and go to the next operators while they are in the cache. Nothing is
//! merged, and a thread holds the groups of one range at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use stoa_plan::{Aggregate, NodeId, Phase};

use super::later::GroupOutput;
use super::run::{PipelineRun, RunState};
use super::{Operator, Pipeline, Source, Stage};
use crate::context::OperatorContext;
use crate::context::profile::LocalCounts;
use crate::expression::bounds;
use crate::operators::Each;
use crate::operators::aggregate::{AggregateState, GroupedAggregation, RadixPartitions};
use crate::operators::project::Output;
use crate::operators::pushed_key::PushedKey;
use crate::operators::scan::key_ranges::KeyRange;
use crate::operators::sink::Sink;
use crate::{Batch, Result};

/// The ranges of one of the group keys.
pub(crate) struct Division {
    key: usize,
    ranges: Vec<KeyRange>,
}

impl Pipeline {
    /// Divides its scan by the first group key that the table is clustered by.
    pub fn divide(&mut self, aggregate: &Aggregate) -> Result<Option<Division>> {
        if aggregate.phase == Phase::Final || !aggregate.grouping_sets.is_empty() || self.ordered || !self.can_run_by_morsel() {
            return Ok(None);
        }
        for (key, (field, expr)) in aggregate.keys.iter().enumerate() {
            if bounds::of_type(field.ty).is_some()
                && let Some(at) = self.layout.columns.iter().position(|column| Some(column.field.id) == expr.as_column())
                && let Some(output) = self.stages.iter().rev().try_fold(at, column_before)
                && let Source::Scan(scan) = &mut self.source
                && let Some(ranges) = scan.divide(output, self.layout.columns[at].bounds)?
            {
                return Ok(Some(Division { key, ranges }));
            }
        }
        Ok(None)
    }
}

/// The input column that a stage passes on unchanged.
fn column_before(at: usize, stage: &Stage) -> Option<usize> {
    if matches!(&stage.operator, Operator::Project(outputs) if matches!(outputs[at], Output::Computed(_))) {
        return None;
    }
    if let PushedKey::Column(input) = stage.operator.key_before(&PushedKey::Column(at))? { Some(input) } else { None }
}

/// An aggregation whose input runs when its groups are read.
pub(crate) struct RangeGroups {
    node: NodeId,
    aggregation: Arc<GroupedAggregation>,
    pub input: Pipeline,
    division: Division,
    state: RunState<()>,
    /// The number of finished ranges, and the groups of the last one.
    done: AtomicUsize,
    expected: AtomicUsize,
    /// Bytes that ranges have spilled.
    written: AtomicU64,
}

impl RangeGroups {
    pub fn new(node: NodeId, aggregation: Arc<GroupedAggregation>, input: Pipeline, division: Division) -> RangeGroups {
        RangeGroups {
            node,
            aggregation,
            input,
            division,
            state: RunState::default(),
            done: 0.into(),
            expected: 0.into(),
            written: 0.into(),
        }
    }

    /// Number of ranges.
    pub fn parts(&self) -> usize {
        self.division.ranges.len()
    }

    /// Aggregates a range and passes on its groups.
    pub fn part(&self, context: OperatorContext<'_>, index: usize, output: &GroupOutput, each: &mut Each<'_>) -> Result<()> {
        let (range, parts) = (&self.division.ranges[index], RadixPartitions::new(context.query, None));
        let state = self.aggregation.range_state(self.division.key, range.keys, self.expected.load(Ordering::Relaxed))?;
        let sink = RangeSink(Mutex::new(state.with_parts(&parts)));
        let run = PipelineRun::new(context, &self.input, &sink, &self.state);
        range.morsels.clone().try_for_each(|morsel| run.one_morsel(morsel))?;
        self.written.fetch_add(parts.written(), Ordering::Relaxed);
        if self.done.fetch_add(1, Ordering::AcqRel) + 1 == self.parts() {
            run.finish(self.node)?;
            context.recorder.written(output.node, self.written.load(Ordering::Relaxed));
        }
        let (state, recorder, mut started) = (sink.0.into_inner(), context.recorder, Instant::now());
        self.expected.store(state.groups(), Ordering::Relaxed);
        recorder.memory(self.node, state.memory());
        output.aggregation.merge_range(state, &mut |state| {
            let rows = state.groups() as u64;
            recorder.groups(self.node, "streamed by key ranges".into(), rows);
            if output.node != self.node || !output.counted {
                recorder.add(self.node, &LocalCounts { rows, batches: 1, nanos: 0 });
            }
            output.emit(context, state, &mut started, each)
        })?;
        Ok(())
    }
}

/// The groups of one range.
struct RangeSink(Mutex<AggregateState>);

impl Sink for RangeSink {
    type Local = ();
    const KEEPS_ROWS: bool = false;

    fn local(&self) -> Result<()> {
        Ok(())
    }

    fn consume(&self, _: &mut (), batch: Batch, _order: usize) -> Result<bool> {
        let mut state = self.0.lock();
        state.update(&batch)?;
        state.reserve_or_spill().map(|()| true)
    }
}
