//! Aggregations that a query has several times, mostly by a common table expression or a view that is read more than once, run once:
//! they become a shared subplan.

use std::sync::Arc;

use hashbrown::HashMap;

use super::estimate::Estimator;
use crate::copies::read_instead;
use crate::nameless::nameless;
use crate::repeatability::has_volatile_calls;
use crate::{Node, ParameterId, Plan, Query, Subplan, SubplanKind};

/// Shares what is worth it.
pub fn run(query: &mut Query, estimator: &mut Estimator<'_>) {
    let mut next = query.next_shared();
    while let Some(shared) = repeated(query, estimator) {
        let mut plan = None;
        for within in query.plans_mut() {
            replace(within, &shared, next, &mut plan);
        }
        let Some(plan) = plan else { return };
        estimator.remember(next, &plan);
        let constants = query.subplans.iter().take_while(|subplan| is_constant(subplan)).count();
        let last_input =
            query.subplans.iter().rposition(|subplan| scalar(subplan).is_some_and(|id| plan.has_parameter(|own| own == id)));
        let at = last_input.map_or(0, |at| at + 1).max(constants);
        query.subplans.insert(at, Subplan { kind: SubplanKind::Shared(next), plan });
        next += 1;
    }
}

/// The largest aggregation that is there more than once, without the names of its columns.
fn repeated(query: &Query, estimator: &Estimator<'_>) -> Option<Plan> {
    let mut found: HashMap<Vec<Arc<str>>, Vec<&Plan>> = HashMap::new();
    for plan in query.plans() {
        plan.walk(&mut |node| {
            if let Node::Aggregate(_) = &node.node {
                found.entry(tables(node)).or_default().push(node);
            }
        });
    }
    let mut candidates: Vec<_> = found.into_iter().filter(|(tables, nodes)| !tables.is_empty() && nodes.len() > 1).collect();
    candidates.sort_by_key(|(tables, _)| std::cmp::Reverse(tables.len()));
    let scalars: Vec<ParameterId> = query.subplans.iter().filter_map(scalar).collect();
    for (_, nodes) in candidates {
        let mut seen: Vec<(usize, Plan)> = Vec::new();
        for node in nodes.into_iter().filter(|node| is_shareable(node, &scalars)) {
            let (size, nameless) = (size(node), nameless(node));
            if seen.iter().any(|(other, plan)| *other == size && *plan == nameless) {
                if estimator.leaves <= 1
                    || estimator.plan(node).rows <= estimator.costs.max_materialized * estimator.leaves as f64
                {
                    return Some(nameless);
                }
                continue;
            }
            seen.push((size, nameless));
        }
    }
    None
}

/// The tables that a plan reads, in its order.
fn tables(plan: &Plan) -> Vec<Arc<str>> {
    let mut tables = Vec::new();
    plan.walk(&mut |node| {
        if let Node::Scan(scan) = &node.node {
            tables.push(scan.table.as_str().into());
        }
    });
    tables
}

fn size(plan: &Plan) -> usize {
    let mut size = 0;
    plan.walk(&mut |_| size += 1);
    size
}

/// The parameter whose value a subplan computes.
fn scalar(subplan: &Subplan) -> Option<ParameterId> {
    if let SubplanKind::Scalar(id) = subplan.kind { Some(id) } else { None }
}

/// Whether a subplan gives a parameter the value of a literal.
fn is_constant(subplan: &Subplan) -> bool {
    scalar(subplan).is_some() && matches!(subplan.plan.node, Node::Values(_))
}

/// Whether a plan calls no volatile function, and needs nothing that runs before but scalar subplans.
fn is_shareable(plan: &Plan, scalars: &[ParameterId]) -> bool {
    let mut reads_subplan = false;
    plan.walk(&mut |node| reads_subplan |= matches!(node.node, Node::SubplanScan(_)));
    !reads_subplan && !has_volatile_calls(plan) && !plan.has_parameter(|id| !scalars.contains(&id))
}

/// Puts scans of a shared subplan in the place of every plan that is `shared`; the first of them becomes the subplan.
fn replace(within: &mut Plan, shared: &Plan, number: u32, kept: &mut Option<Plan>) {
    let same = matches!(within.node, Node::Aggregate(_)) && size(within) == size(shared) && nameless(within) == *shared;
    if !same {
        return within.inputs_mut().into_iter().for_each(|input| replace(input, shared, number, kept));
    }

    let of_kept = kept.get_or_insert_with(|| within.clone()).fields();
    read_instead(within, number, &of_kept.iter().map(|field| field.id).collect::<Vec<_>>());
}
