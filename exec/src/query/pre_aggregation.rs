//! Aggregations whose groups may come several times, as a stage of their input's pipeline.

use stoa_plan::{Aggregate, Expr, Node, Phase, Plan};

use crate::operators::aggregate::GroupedAggregation;
use crate::operators::pre_aggregation::PreAggregation;
use crate::operators::project::Output;
use crate::pipeline::{Operator, Pipeline, Stage};
use crate::query::executor::{Executor, Scope};
use crate::{Layout, Result};

/// The columns of a group of one row, if a plan is an aggregation that may hand on such groups.
pub(crate) fn of_one_row(plan: &Plan) -> Option<Vec<Expr>> {
    let Node::Aggregate(aggregate) = &plan.node else { return None };
    if aggregate.phase != Phase::Local || aggregate.keys.is_empty() || !aggregate.grouping_sets.is_empty() {
        return None;
    }
    let keys = aggregate.keys.iter().map(|(_, key)| Some(key.clone()));
    keys.chain(aggregate.calls.iter().map(|(_, call)| call.of_one_row())).collect()
}

/// The pipeline over its groups; `of_row` is what [`of_one_row`] gives.
pub(crate) fn open(exec: &Executor<'_>, plan: &Plan, aggregate: &Aggregate, of_row: &[Expr], scope: &Scope) -> Result<Pipeline> {
    let mut pipeline = exec.open(&aggregate.input, scope)?;
    let input = std::mem::replace(&mut pipeline.layout, Layout::of(&aggregate.fields(), &[]));
    let aggregation = GroupedAggregation::new(aggregate, &input, &exec.parameters, exec.ctx)?;
    let keep = exec.narrow(plan, &mut pipeline.layout);
    let output = |at: &usize| match &of_row[*at] {
        Expr::Column(id, _) => input.position(*id).map(Output::Column),
        value => exec.compile(value, &input).map(Output::Computed),
    };
    let of_row = keep.iter().map(output).collect::<Result<_>>()?;
    let operator = Operator::PreAggregate(Box::new(PreAggregation { aggregation, keep, of_row }));
    pipeline.stages.push(Stage { node: plan.id, operator, counted: true });
    Ok(pipeline)
}
