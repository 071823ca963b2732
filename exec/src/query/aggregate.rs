//! Runs an aggregation: into states that are then merged, into direct tables, or streamed by ranges of a key.

use std::sync::Arc;

use parking_lot::Mutex;
use stoa_plan::{Aggregate, Node, Phase, Plan};

use crate::batch::columns::distinct_bytes;
use crate::context::fast_paths::FastPath;
use crate::context::held::{Held, Rows};
use crate::context::profile::LocalCounts;
use crate::operators::aggregate::{
    AggregateState, DirectGroups, DirectSink, FusedState, GroupedAggregation, Merged, RadixPartitions,
};
use crate::operators::first_groups::GroupFilter;
use crate::operators::project::Output;
use crate::operators::pushed_key::PushedKey;
use crate::operators::scan::{FirstRows, orders_of_extremes};
use crate::operators::sink::{AggregateSink, Sink};
use crate::pipeline::later::{GroupOutput, Later};
use crate::pipeline::range_groups::RangeGroups;
use crate::pipeline::{Operator, Pipeline, Source, Stage};
use crate::query::exchange::is_one_pipeline;
use crate::query::executor::{Executor, Scope};
use crate::query::join::most_rows;
use crate::{Batch, Error, Layout, Result};

/// Rows of an aggregation from which on its radix partitions are worth their fixed cost.
const MANY_ROWS: f64 = 100_000.0;

/// Streaming needs this many vectors of estimated groups. Fewer are cheap to store and merge.
const STREAMED_VECTORS: usize = 4;
/// With more input rows per group, fused aggregation saves more than streaming.
const STREAMED_ROWS_PER_GROUP: f64 = 32.0;
/// With more scanned rows per group, the groups of a range may not pay for its state: estimates after joins are often too high.
const SCANNED_ROWS_PER_GROUP: f64 = 16.0;

/// The states that no worker is using. Those of a later partition continue them.
#[derive(Default)]
struct IdleStates {
    general: Mutex<Vec<AggregateState>>,
    fused: Mutex<Vec<FusedState>>,
}

impl Executor<'_> {
    /// The pipeline over the rows of an aggregation.
    pub fn aggregate(&self, plan: &Plan, aggregate: &Aggregate, scope: &Scope) -> Result<Pipeline> {
        if aggregate.phase == Phase::Final
            && self.leaves.is_none()
            && let Node::Exchange { input, kind: stoa_plan::ExchangeKind::Gather } = &aggregate.input.node
            && let Node::Aggregate(partial) = &input.node
            && partial.phase == Phase::Partial
        {
            let grouped = self.aggregate_states(input, partial, None)?;
            let layout = Layout::of(&partial.fields(), &grouped.aggregation.output_bounds());
            let aggregation = GroupedAggregation::new(aggregate, &layout, &self.parameters, self.ctx)?;
            return self.grouped(plan, aggregate, Grouped { aggregation, ..grouped });
        }
        self.grouped(plan, aggregate, self.aggregate_states(plan, aggregate, Some(scope))?)
    }

    /// The estimated rows of a plan on this node. The plan's own estimate covers all leaves.
    fn local_rows(&self, plan: &Plan) -> f64 {
        let most = if plan.rows > MANY_ROWS { most_rows(self, plan) } else { None };
        most.map_or(plan.rows, |most| plan.rows.min(most as f64))
    }

    /// Runs the input of an aggregation into states, one per worker that took part: the input in a scope, or a fragment once a partition.
    pub fn aggregate_states(&self, plan: &Plan, aggregate: &Aggregate, scope: Option<&Scope>) -> Result<Grouped> {
        self.passing.read_only(FirstRows::of_aggregate(aggregate));
        // A limit counts the groups in a table, and coarser grouping sets are made of them.
        let needs_table = self.passing.enough(plan) < usize::MAX || !aggregate.grouping_sets.is_empty();
        let rows = Some(self.local_rows(&aggregate.input)).filter(|rows| *rows > MANY_ROWS && !needs_table);
        let parts = RadixPartitions::new(self.ctx, rows.map(|rows| rows as usize / rayon::current_num_threads()));
        let states = IdleStates::default();
        let is_alone = |own: &Scope| scope.is_some() || own.partition.is_none();
        let run = |own: &Scope| self.aggregate_into(plan, aggregate, own, is_alone(own), &states, &parts);
        // Key ranges and direct tables span all partitions.
        let together = self.has_many_groups(plan)
            && !needs_table
            && is_one_pipeline(&aggregate.input)
            && self.ctx.settings.uses(FastPath::JointPartitions);
        // Reading the states of a view has a high fixed cost.
        let together =
            together || matches!(&aggregate.input.node, Node::Aggregate(input) if matches!(input.phase, Phase::View(_)));
        let ran = match scope {
            Some(scope) => Some(run(scope)?),
            None => self.run_fragments(&aggregate.input, together, run)?.pop(),
        };
        let (aggregation, deferred) = ran.ok_or_else(|| Error::Internal("a fragment did not run".into()))?;
        let flushed = self.finish_aggregation(plan.id, states.fused.into_inner())?;
        let states: Vec<AggregateState> = states.general.into_inner().into_iter().chain(flushed).collect();
        let mut groups = states.iter().map(|state| state.groups() as u64).sum();
        if let Some(Deferred::Direct(direct)) = &deferred {
            groups = direct.partial_groups();
            self.recorder.groups(plan.id, "direct array of accumulators".into(), groups);
            self.recorder.memory(plan.id, direct.memory());
        }
        if states.is_empty() && deferred.is_none() {
            self.recorder.note(plan.id, aggregation.strategy());
        }
        for state in states.iter().map(AggregateState::filled) {
            self.recorder.groups(plan.id, state.strategy(), state.groups() as u64);
        }
        self.recorder.memory(plan.id, states.iter().map(AggregateState::memory).sum());
        if aggregate.phase == Phase::Partial {
            self.recorder.add(plan.id, &LocalCounts { rows: groups, batches: states.len() as u64, nanos: 0 });
        }
        Ok(Grouped { aggregation, states, parts, deferred })
    }

    /// Runs the input of an aggregation in a scope. Workers go on with states that others have left, and leave theirs: groups that several
    /// partitions have are one group then. A scope that `is_alone` has all rows of its groups, so it may stream them later instead.
    fn aggregate_into(
        &self,
        plan: &Plan,
        aggregate: &Aggregate,
        scope: &Scope,
        is_alone: bool,
        states: &IdleStates,
        parts: &Arc<RadixPartitions>,
    ) -> Result<(Arc<GroupedAggregation>, Option<Deferred>)> {
        let mut pipeline = self.open(&aggregate.input, scope)?;
        let known = self.aggregations.lock().get(&plan.id).cloned();
        let aggregation = match known {
            Some(known) => known,
            None => {
                let rows = self.local_rows(&aggregate.input);
                let new = GroupedAggregation::for_rows(aggregate, rows, &pipeline.layout, &self.parameters, self.ctx)?;
                self.aggregations.lock().entry(plan.id).or_insert(new).clone()
            }
        };
        let merge = aggregate.phase == Phase::Final;
        let first = self.first_groups(plan, aggregate, &mut pipeline)?;
        if is_alone
            && first.is_none()
            && self.gains_by_streaming(plan, aggregate, &pipeline)
            && let Some(division) = pipeline.divide(aggregate)?
        {
            return Ok((
                aggregation.clone(),
                Some(Deferred::Ranges(Box::new(RangeGroups::new(plan.id, aggregation, pipeline, division)))),
            ));
        }
        let sink = AggregateSink {
            aggregation: aggregation.clone(),
            merge,
            first,
            left: &states.general,
            parts,
            enough: self.passing.enough(plan),
        };
        if scope.partition.is_none()
            && let Some(direct) = self.direct_sink(plan, aggregate, &pipeline, &sink)
        {
            let locals = pipeline.run(self.context(), plan.id, &direct)?;
            return Ok((aggregation, direct.finish(locals)?.map(Deferred::Direct)));
        }
        if let Some(orders) = orders_of_extremes(aggregate, &pipeline.layout)
            && pipeline.stages.iter().all(keeps_columns)
            && let Source::Scan(scan) = &mut pipeline.source
            && self.ctx.settings.uses(FastPath::ZoneMapExtremes)
            && let Some(batch) = scan.take_extremes(&orders)?
        {
            let mut state = sink.local()?;
            state.update(&batch)?;
            states.general.lock().push(state);
        }
        self.run_aggregation(plan.id, &pipeline, sink, &states.fused)?;
        Ok((aggregation, None))
    }

    /// The sink for a dense integer key, if all groups are needed.
    fn direct_sink<'s>(
        &'s self,
        plan: &Plan,
        aggregate: &Aggregate,
        input: &Pipeline,
        general: &'s AggregateSink<'s>,
    ) -> Option<DirectSink<'s>> {
        if general.merge || general.first.is_some() || general.enough < usize::MAX {
            return None;
        }
        DirectSink::new(general, input.source_rows().min(aggregate.input.rows as usize), plan.rows as usize, self.ctx)
            .filter(|_| self.ctx.settings.uses(FastPath::DirectAggregation))
    }

    /// Whether the estimated groups are many, and all of them are needed.
    fn has_many_groups(&self, plan: &Plan) -> bool {
        self.inline.is_none()
            && self.passing.enough(plan) == usize::MAX
            && plan.rows as usize / STREAMED_VECTORS >= self.ctx.settings.vector_size
    }

    fn gains_by_streaming(&self, plan: &Plan, aggregate: &Aggregate, input: &Pipeline) -> bool {
        self.has_many_groups(plan)
            && plan.rows * STREAMED_ROWS_PER_GROUP >= aggregate.input.rows
            && plan.rows * SCANNED_ROWS_PER_GROUP >= input.source_rows() as f64
            && self.ctx.settings.uses(FastPath::RangeAggregation)
    }

    /// What drops the rows of groups that a sort above does not read. The scan of the pipeline gets its threshold.
    fn first_groups(&self, plan: &Plan, aggregate: &Aggregate, pipeline: &mut Pipeline) -> Result<Option<GroupFilter>> {
        let Some(first) = self.passing.first_groups(plan).filter(|_| self.ctx.settings.uses(FastPath::FirstGroups)) else {
            return Ok(None);
        };
        let keys =
            first.keys.iter().map(|at| self.compile(&aggregate.keys[*at].1, &pipeline.layout)).collect::<Result<Vec<_>>>()?;
        if let Some(column) = keys[0].column() {
            pipeline.attach(vec![PushedKey::Column(column)], &first.threshold, false)?;
        }
        self.recorder.note(plan.id, format!("first {} groups by their keys", first.wanted));
        Ok(Some(GroupFilter { first, keys }))
    }

    /// The pipeline over what leaves an aggregation. Of many groups, the rows are made when they are read.
    pub fn grouped(&self, plan: &Plan, aggregate: &Aggregate, grouped: Grouped) -> Result<Pipeline> {
        let Grouped { aggregation, states, parts, deferred } = grouped;
        let started = std::time::Instant::now();
        let partial = aggregate.phase == Phase::Partial;
        let mut layout = Layout::of(&aggregate.fields(), &if partial { vec![] } else { aggregation.output_bounds() });
        let keep = if partial { (0..layout.columns.len()).collect() } else { self.narrow(plan, &mut layout) };
        let output = || GroupOutput { aggregation: aggregation.clone(), keep: keep.clone(), node: plan.id, counted: !partial };
        let later = |later, layout| Pipeline { source: Source::Later(Box::new(later)), stages: vec![], layout, ordered: false };
        match deferred {
            Some(Deferred::Ranges(ranges)) => return Ok(later(Later::Ranges(ranges, output()), layout)),
            Some(Deferred::Direct(groups)) => return Ok(later(Later::Direct(groups, output()), layout)),
            None => {}
        }
        let pipeline = match aggregation.merge(states)? {
            Merged::Whole(state) => {
                let batches: Vec<Batch> = aggregation.rows(*state)?.iter().map(|batch| batch.columns_at(&keep)).collect();
                let mut reservation = self.ctx.memory.reserve("an aggregation");
                reservation.grow(batches.iter().map(distinct_bytes).sum())?;
                let batches: Vec<Held> = batches.into_iter().map(Held::from).collect();
                if !partial {
                    self.count(plan, &batches);
                }
                self.rows(Rows { layout, batches, reservations: vec![reservation] }, false)
            }
            Merged::Parts(groups) => later(Later::Groups(groups, output()), layout),
        };
        self.recorder.add(plan.id, &LocalCounts { nanos: started.elapsed().as_nanos() as u64, ..LocalCounts::default() });
        self.recorder.written(plan.id, parts.written());
        Ok(pipeline)
    }
}

/// Whether a stage passes on its leading columns unchanged, as a projection of paths does.
fn keeps_columns(stage: &Stage) -> bool {
    let Operator::Project(outputs) = &stage.operator else { return false };
    outputs.iter().enumerate().all(|(at, output)| matches!(output, Output::Column(input) if *input == at))
}

/// An aggregation, the states of the workers that fed it, and what they share.
pub(crate) struct Grouped {
    aggregation: Arc<GroupedAggregation>,
    states: Vec<AggregateState>,
    parts: Arc<RadixPartitions>,
    deferred: Option<Deferred>,
}

/// Groups that are in no state yet.
enum Deferred {
    /// The input has not run.
    Ranges(Box<RangeGroups>),
    Direct(DirectGroups),
}
