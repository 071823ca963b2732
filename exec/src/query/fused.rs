//! Runs a pipeline into an aggregation, fused if the input is large enough to pay for the compilation.

use std::sync::Arc;

use parking_lot::Mutex;
use rayon::prelude::*;
use stoa_plan::{Expr, NodeId, ScanColumn};

use crate::Result;
use crate::context::fast_paths::FastPath;
use crate::expression::native_predicate;
use crate::operators::aggregate::{AggregateState, FusedPlan, FusedSink, FusedState};
use crate::operators::sink::AggregateSink;
use crate::pipeline::{Operator, Pipeline};
use crate::query::executor::Executor;

/// The least input, in vectors.
const LEAST_VECTORS: usize = 4;

impl Executor<'_> {
    /// Runs one partition. Its workers take their states from `idle`, and return them there.
    pub fn run_aggregation(
        &self,
        node: NodeId,
        pipeline: &Pipeline,
        general: AggregateSink<'_>,
        idle: &Mutex<Vec<FusedState>>,
    ) -> Result<()> {
        let settings = &self.ctx.settings;
        let adds_no_rows = || {
            pipeline
                .stages
                .iter()
                .all(|stage| matches!(stage.operator, Operator::Project(_) | Operator::Coalesce(_) | Operator::Filter { .. }))
        };
        // A limit that takes a quarter of the rows to reach saves less than fusion does.
        let ends_late = general.enough == usize::MAX || general.enough > pipeline.source_rows() / 4 && adds_no_rows();
        let reads_most_rows = !general.merge && general.first.is_none() && ends_late;
        let may_fuse = reads_most_rows
            && pipeline.source_rows() / LEAST_VECTORS >= settings.vector_size
            && settings.uses(FastPath::FusedAggregation);
        let plan =
            if may_fuse { FusedPlan::new(&general.aggregation, &|expr| self.compile(expr, &pipeline.layout).ok()) } else { None };
        let predicate = |condition: &Expr, at: usize| {
            let _budget = self.ctx.budget().enter();
            let column = ScanColumn { ordinal: 0, field: pipeline.layout.columns[at].field.clone() };
            native_predicate(condition, &column, &self.parameters, settings).ok()?
        };
        let plan = plan.map(|plan| Arc::new(plan.with_predicates(predicate)));
        // Filters always add a stage.
        let rows = if pipeline.stages.is_empty() { pipeline.source_rows() / rayon::current_num_threads() } else { 0 };
        let expected_rows = rows.min(LEAST_VECTORS * settings.vector_size);
        let locals = pipeline.run(self.context(), node, &FusedSink { general, plan, idle, ctx: self.ctx, expected_rows })?;
        idle.lock().extend(locals);
        Ok(())
    }

    /// Flushes the programs after the last partition.
    pub fn finish_aggregation(&self, node: NodeId, locals: Vec<FusedState>) -> Result<Vec<AggregateState>> {
        let (ctx, recorder) = (self.ctx, &self.recorder);
        let finish = |local: FusedState| local.finish(ctx, |text| recorder.note(node, text.to_owned()));
        if locals.len() > 1 && locals.iter().any(FusedState::has_many_groups) {
            locals.into_par_iter().map(finish).collect()
        } else {
            locals.into_iter().map(finish).collect()
        }
    }
}
