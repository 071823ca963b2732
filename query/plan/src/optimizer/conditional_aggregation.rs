//! `sum(CASE WHEN day = 'Monday' THEN x END), sum(CASE WHEN day = 'Tuesday' ...` as one sum by day, of whose few groups the cases choose.

use super::estimate::Estimator;
use super::fallible::is_total;
use super::predicates::is_volatile;
use super::two_steps::{TwoSteps, is_exact, typed_columns};
use crate::{Aggregate, AggregateCall, ColumnId, DataType, Expr, Node, Phase, Plan, Query};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let mut next = query.next_column();
    query.plans_mut().into_iter().for_each(|plan| rewrite(plan, 0, estimator, &mut next));
}

/// Skips the next `own` aggregations, which are the output of this pass and would match again.
fn rewrite(plan: &mut Plan, mut own: usize, estimator: &Estimator<'_>, next: &mut ColumnId) {
    if own == 0
        && let Node::Aggregate(aggregate) = &mut plan.node
        && let Some(steps) = split(aggregate, estimator, next)
    {
        *plan = steps.plan(aggregate.input.take());
        own = 2;
    }
    let own = own.saturating_sub(matches!(plan.node, Node::Aggregate(_)).into());
    plan.inputs_mut().into_iter().for_each(|input| crate::stack::recurse(|| rewrite(input, own, estimator, next)));
}

/// The two aggregations, if the first leaves few rows.
fn split<'a>(aggregate: &Aggregate, estimator: &Estimator<'_>, next: &'a mut ColumnId) -> Option<TwoSteps<'a>> {
    if aggregate.phase != Phase::Single || !aggregate.grouping_sets.is_empty() {
        return None;
    }
    let calls: Vec<AggregateCall> = aggregate.calls.iter().map(|(_, call)| without_filter(call)).collect::<Option<_>>()?;
    let conditions = calls.iter().filter_map(|call| call.args.first()).filter_map(conditions);
    let (mut columns, mut many) = (vec![], 0);
    for condition in conditions {
        many += 1;
        for column in condition? {
            if !columns.contains(&column) {
                columns.push(column);
            }
        }
    }
    if many < estimator.costs.min_conditional_calls || !columns.iter().all(|column| is_exact(column.data_type())) {
        return None;
    }
    let input = estimator.plan(&aggregate.input);
    let further: Vec<Expr> = columns.into_iter().filter(|key| aggregate.keys.iter().all(|(_, own)| own != key)).collect();
    let keys = aggregate.keys.iter().map(|(_, key)| key).chain(&further);
    let groups = keys.map(|key| input.distinct(key)).product::<f64>();
    if input.rows < estimator.costs.min_rewrite_input || input.rows < estimator.costs.min_preaggregation_reduction * groups {
        return None;
    }
    let mut steps = TwoSteps::new(aggregate, next);
    further.iter().for_each(|key| drop(steps.key("condition", key)));
    for ((field, _), call) in aggregate.calls.iter().zip(&calls) {
        let value = steps.in_parts(call)?;
        steps.output(field, value);
    }
    Some(steps)
}

/// A call over every row, with its FILTER as a condition of its argument. `None` if it depends on more than the sum of its parts.
fn without_filter(call: &AggregateCall) -> Option<AggregateCall> {
    if call.distinct || !call.order_by.is_empty() || call.args.iter().any(is_volatile) {
        return None;
    }
    let mut call = call.clone();
    if let Some(filter) = call.filter.take() {
        let value = match &call.args[..] {
            [] => Expr::Literal(crate::Literal { ty: DataType::Int64, value: crate::Value::Int(1) }),
            [value] => value.clone(),
            _ => return None,
        };
        let ty = value.data_type();
        call.args = vec![Expr::Case { branches: vec![(filter, value)], otherwise: None, ty }];
    }
    Some(call)
}

/// The columns that choose a value; `Some(None)` if it may fail for rows that are not chosen.
fn conditions(value: &Expr) -> Option<Option<Vec<Expr>>> {
    let Expr::Case { branches, otherwise, .. } = value else { return None };
    let values = branches.iter().map(|(_, value)| value).chain(otherwise.as_deref());
    if !values.clone().all(is_total) {
        return Some(None);
    }
    let mut columns: Vec<Expr> = branches.iter().flat_map(|(condition, _)| typed_columns(condition)).collect();
    for nested in values.filter_map(conditions) {
        columns.extend(nested?);
    }
    Some(Some(columns))
}
