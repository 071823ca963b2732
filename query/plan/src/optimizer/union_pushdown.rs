//! Aggregation and top-N pushdown into the inputs of a UNION ALL that would gather all rows of a table, because another input is not
//! partitioned: literal rows, groups, a REFERENCE table.

use hashbrown::HashMap;

use super::estimate::Estimator;
use super::predicates::is_volatile;
use super::two_steps::{TwoSteps, new_field, one_group};
use crate::copies::rename;
use crate::distribute::partitioning;
use crate::{Aggregate, ColumnId, Field, Node, Phase, Plan, Query, SortKey};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if !matches!(node.node, Node::Aggregate(_) | Node::Sort { fetch: Some(_), .. }) || !is_worthwhile(node, estimator) {
                return;
            }
            match &mut node.node {
                Node::Sort { input, keys, fetch: Some(fetch), skip } => first_rows(input, keys, fetch.saturating_add(*skip)),
                Node::Aggregate(aggregate) => {
                    if let Some(plan) = in_two_steps(aggregate, &mut next) {
                        *node = plan;
                    }
                }
                _ => {}
            }
        });
    }
}

/// Whether a node leaves few rows of a union that gathers many.
fn is_worthwhile(plan: &Plan, estimator: &Estimator<'_>) -> bool {
    let [union @ Plan { node: Node::Union { inputs, .. }, .. }] = plan.inputs()[..] else { return false };
    let least = estimator.costs.min_rewrite_input.max(estimator.costs.min_preaggregation_reduction * estimator.plan(plan).rows);
    // Groups may be those that this rule has made.
    let is_gathered = |(input, _): &(Plan, _)| {
        !matches!(input.node, Node::Aggregate(_)) && estimator.plan(input).rows > least && partitioning(input).is_apart()
    };
    inputs.iter().any(is_gathered) && !partitioning(union).is_apart() && !plan.expressions().into_iter().any(is_volatile)
}

/// The columns of an input by those of its union.
fn of_input(fields: &[Field], ids: &[ColumnId]) -> HashMap<ColumnId, ColumnId> {
    fields.iter().map(|field| field.id).zip(ids.iter().copied()).collect()
}

fn first_rows(union: &mut Plan, keys: &[SortKey], rows: u64) {
    let Node::Union { inputs, fields } = &mut union.node else { return };
    for (input, ids) in inputs {
        let (mut keys, own) = (keys.to_vec(), of_input(fields, ids));
        keys.iter_mut().for_each(|key| rename(&mut key.expr, &own));
        *input = Plan::new(Node::Sort { input: Box::new(input.take()), keys, fetch: Some(rows), skip: 0 });
    }
}

/// An aggregation over the groups of each input, if its calls can be made of parts.
fn in_two_steps(aggregate: &mut Aggregate, next: &mut ColumnId) -> Option<Plan> {
    if aggregate.phase != Phase::Single {
        return None;
    }
    let mut steps = TwoSteps::of_parts(aggregate, next)?;
    if aggregate.keys.is_empty() {
        steps.key("all", &one_group());
    }
    Some(steps.plan_with(aggregate.input.take(), |mut first, next| {
        let Some(Plan { node: Node::Union { inputs, fields }, .. }) = first.inputs_mut().pop().map(Plan::take) else {
            return first;
        };
        let grouped = |(mut input, ids): (Plan, Vec<ColumnId>)| {
            let (mut groups, own) = (first.clone(), of_input(&fields, &ids));
            groups.expressions_mut().into_iter().for_each(|expr| rename(expr, &own));
            groups.defines_mut().into_iter().for_each(|field| *field = new_field(next, &field.name, field.ty));
            groups.inputs_mut().into_iter().for_each(|below| *below = input.take());
            let ids = groups.fields().iter().map(|field| field.id).collect();
            (groups, ids)
        };
        Plan::new(Node::Union { inputs: inputs.into_iter().map(grouped).collect(), fields: first.fields() })
    }))
}
