//! Limit pushdown below left joins: each left row gives at least one row, so that the first n rows come from the first n left ones.
//!
//! The keys of these then thin out the right side by a run-time filter. That side may be a subquery of the SELECT list.

use super::estimate::Estimator;
use super::fallible::is_total;
use super::filter_pushdown::filtered;
use super::predicates::{is_volatile, substitute};
use super::runtime_filters::filterable;
use crate::cost::{COSTS, CostModel};
use crate::{Expr, Join, JoinKind, Node, ParameterId, Plan, Query, SortKey};

/// The rows that are read of a plan: the first so many of those that pass the conditions.
#[derive(Clone)]
struct Wanted {
    rows: u64,
    order: Vec<SortKey>,
    conditions: Vec<Expr>,
}

/// Limits the left side of a join if that pays; whether it did.
type Limit<'a> = dyn FnMut(&mut Join, Wanted) -> bool + 'a;

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    offer_limits(query, estimator.costs, &mut |join, wanted| limit_left(join, wanted, estimator));
}

/// The parameters in the conditions of a page of one table, to which others are joined afterwards. The LIMIT decides such a plan,
/// whatever their values are. The query does not change.
pub fn page_bounds(query: &mut Query) -> Vec<ParameterId> {
    let mut found = vec![];
    offer_limits(query, &COSTS, &mut |join, Wanted { mut conditions, .. }| {
        let mut left = &join.left;
        while let Node::Filter { input, .. } | Node::Project { input, .. } = &left.node {
            if let Node::Filter { predicate, .. } = &left.node {
                conditions.push(predicate.clone());
            }
            left = input;
        }
        let is_table = matches!(left.node, Node::Scan(_));
        for condition in conditions.iter().filter(|_| is_table) {
            condition.walk(&mut |part| found.extend(if let Expr::Parameter(id, _) = part { Some(*id) } else { None }));
        }
        is_table
    });
    found
}

fn offer_limits(query: &mut Query, costs: &CostModel, limit: &mut Limit<'_>) {
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            let (input, order, rows) = match &mut node.node {
                Node::Sort { input, keys, fetch: Some(fetch), skip } => (input, keys.clone(), fetch.saturating_add(*skip)),
                // Pages without an order would overlap.
                Node::Limit { input, fetch: Some(fetch), skip: 0 } if !is_sorted(input) => (input, vec![], *fetch),
                _ => return,
            };
            if rows <= costs.max_pushed_limit {
                push(input, Wanted { rows, order, conditions: vec![] }, limit);
            }
        });
    }
}

/// Whether rows come from a sorted subquery. They keep its order while they probe, which queries rely on.
fn is_sorted(plan: &Plan) -> bool {
    matches!(plan.node, Node::Sort { .. }) || plan.inputs().first().is_some_and(|input| is_sorted(input))
}

/// Limits the left side of the lowest join that gains by it; whether there was one.
fn push(plan: &mut Plan, mut wanted: Wanted, limit: &mut Limit<'_>) -> bool {
    match &mut plan.node {
        Node::Project { input, exprs } => {
            let passes = |(field, value): &(crate::Field, Expr)| is_total(value).then(|| (field.id, value.clone()));
            let values = exprs.iter().filter_map(passes).collect();
            // What reads other values stays above any join, which does not have these.
            wanted
                .order
                .iter_mut()
                .filter(|key| key.expr.as_column().is_some())
                .for_each(|key| substitute(&mut key.expr, &values));
            push(input, wanted, limit)
        }
        Node::Filter { input, predicate } => {
            wanted.conditions.insert(0, predicate.clone());
            push(input, wanted, limit)
        }
        Node::Join(join) if join.kind == JoinKind::Left && is_decided_left(join, &wanted) => {
            push(&mut join.left, wanted.clone(), limit) || limit(join, wanted)
        }
        _ => false,
    }
}

/// Whether the left rows decide on the first rows of a join, and their keys can filter its right side.
fn is_decided_left(join: &Join, wanted: &Wanted) -> bool {
    let fields = join.left.fields();
    let mut read = wanted.order.iter().map(|key| &key.expr).chain(&wanted.conditions);
    let filters = !join.null_equals_null && join.on.iter().any(|pair| pair.1.as_column().is_some() && filterable(pair));
    filters && read.all(|expr| expr.reads_only(&fields) && !is_volatile(expr))
}

fn limit_left(join: &mut Join, Wanted { rows, order, conditions }: Wanted, estimator: &Estimator<'_>) -> bool {
    let input = Box::new(filtered(join.left.clone(), conditions));
    if estimator.plan(&input).rows.min(estimator.plan(&join.right).rows) < estimator.costs.min_limit_reduction * rows as f64 {
        return false;
    }
    let fetch = Some(rows);
    join.left = Plan::new(if order.is_empty() {
        Node::Limit { input, fetch, skip: 0 }
    } else {
        Node::Sort { input, keys: order, fetch, skip: 0 }
    });
    true
}
