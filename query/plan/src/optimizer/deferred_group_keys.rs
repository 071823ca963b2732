//! Keys that are computed from several columns with few values, as `flag || '-' || mode`, are computed once for each combination: a first
//! aggregation groups by the columns. Expressions of one column need no plan for that, as they are computed by entry of its dictionary.
//! Collation keys are deferred too, so that the representative of a group is chosen among distinct values instead of rows.

use super::estimate::Estimator;
use super::predicates::is_volatile;
use super::two_steps::{TwoSteps, is_exact, typed_columns};
use crate::{Aggregate, ColumnId, DataType, Expr, Node, Phase, Plan, Query};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let mut next = query.next_column();
    query.plans_mut().into_iter().for_each(|plan| rewrite(plan, false, estimator, &mut next));
}

/// `limited`: a LIMIT reads the rows, which ends a DISTINCT early unless that has two steps.
fn rewrite(plan: &mut Plan, limited: bool, estimator: &Estimator<'_>, next: &mut ColumnId) {
    let passes = matches!(plan.node, Node::Limit { .. }) || limited && matches!(plan.node, Node::Project { .. });
    plan.inputs_mut().into_iter().for_each(|input| rewrite(input, passes, estimator, next));
    if let Node::Aggregate(aggregate) = &mut plan.node
        && !(limited && aggregate.calls.is_empty())
    {
        let has = |test: fn(&Expr) -> bool| aggregate.keys.iter().any(|(_, key)| test(key));
        let (has_late, has_collated) = (has(is_late), has(|key| key.as_collation_key().is_some()) && !has(is_volatile));
        if has_late
            && let Some(steps) = split(aggregate, estimator, TwoSteps::with_late_keys(aggregate, is_late, next).by_spelling())
        {
            *plan = steps.plan(aggregate.input.take());
        } else if has_collated && let Some(steps) = split(aggregate, estimator, TwoSteps::new(aggregate, next).by_spelling()) {
            *plan = steps.plan(aggregate.input.take());
        }
    }
}

/// Whether a key costs more than to group by its columns: it reads or makes strings.
fn is_late(key: &Expr) -> bool {
    let columns = typed_columns(key);
    let has_strings = key.data_type() == DataType::Utf8 || columns.iter().any(|column| column.data_type() == DataType::Utf8);
    columns.len() > 1 && has_strings && columns.iter().all(|column| is_exact(column.data_type())) && !is_volatile(key)
}

/// The two aggregations, if the first leaves few rows.
fn split<'a>(aggregate: &Aggregate, estimator: &Estimator<'_>, mut steps: TwoSteps<'a>) -> Option<TwoSteps<'a>> {
    let are_plain = aggregate.calls.iter().all(|(_, call)| !call.distinct && call.filter.is_none() && call.order_by.is_empty());
    if aggregate.phase != Phase::Single || !are_plain {
        return None;
    }
    let input = estimator.plan(&aggregate.input);
    let groups: f64 = steps.first_keys().map(|key| input.distinct(key)).product();
    if groups > estimator.costs.max_cached_table
        || input.rows < estimator.costs.min_rewrite_input.max(estimator.costs.min_large_group * groups)
    {
        return None;
    }
    for (field, call) in &aggregate.calls {
        let value = steps.in_parts(call)?;
        steps.output(field, value);
    }
    Some(steps)
}
