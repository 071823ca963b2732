//! `SELECT DISTINCT ... LIMIT n` between leaves: each fragment stops at its first n distinct rows, among all of which there are enough.
//!
//! `GROUP BY k ORDER BY k LIMIT n` likewise: the first n groups of all are among the first n of each fragment that has rows of them.

use crate::cost::COSTS;
use crate::optimizer::two_steps::{TwoSteps, as_it_is, column, is_exact};
use crate::{Aggregate, ColumnId, Field, Node, Phase, Plan, Query, SortKey};

/// Puts a limited [`Phase::Local`] aggregation below each limited DISTINCT, and below groups of which the first keys are wanted.
pub(super) fn run(query: &mut Query) {
    let mut next = query.next_column();
    query.plans_mut().into_iter().for_each(|plan| rewrite(plan, &mut next));
}

fn rewrite(plan: &mut Plan, next: &mut ColumnId) {
    match &mut plan.node {
        // What is below has its place already. An aggregation there would stay a local one, whose groups need not be whole.
        Node::Exchange { .. } => return,
        Node::Limit { input, fetch: Some(fetch), skip } if fetch.saturating_add(*skip) <= COSTS.max_gathered_limit => {
            limit(input, *fetch + *skip, next);
        }
        Node::Sort { input, keys, fetch: Some(fetch), skip } => {
            if let wanted = fetch.saturating_add(*skip)
                && wanted <= COSTS.max_gathered_limit
                && input.rows > COSTS.min_limited_groups.max(COSTS.min_limit_reduction * wanted as f64)
                && let Some(first) = first_groups(input, keys, wanted, next)
            {
                **input = first;
            }
        }
        _ => {}
    }
    plan.inputs_mut().into_iter().for_each(|input| rewrite(input, next));
}

/// Whether a limit or a sort over this input takes the rows of each fragment by themselves.
pub(super) fn is_local(input: &Plan) -> bool {
    matches!(&input.node, Node::Aggregate(aggregate) if matches!(aggregate.phase, Phase::Local | Phase::Partial))
}

fn limit(plan: &mut Plan, fetch: u64, next: &mut ColumnId) {
    match &mut plan.node {
        Node::Project { input, .. } => limit(input, fetch, next),
        Node::Aggregate(all) if all.is_distinct() => {
            let mut keys = vec![];
            for (field, key) in &mut all.keys {
                let own = Field { id: *next, ..field.clone() };
                next.0 += 1;
                keys.push((own.clone(), std::mem::replace(key, column(&own))));
            }
            let (input, grouping_sets) = (all.input.take(), vec![]);
            let local = Aggregate { input, keys, grouping_sets, grouping_id: None, calls: vec![], phase: Phase::Local };
            plan.rows = plan.rows.min(fetch as f64);
            let input = Box::new(Plan { rows: plan.rows, ..Plan::new(Node::Aggregate(Box::new(local))) });
            all.input = Plan { rows: plan.rows, ..Plan::new(Node::Limit { input, fetch: Some(fetch), skip: 0 }) };
        }
        _ => {}
    }
}

/// An aggregation over the first groups of each fragment. The sort gets the keys of the groups that it lacks, so that all fragments break
/// ties as it does.
fn first_groups(plan: &mut Plan, order: &mut Vec<SortKey>, wanted: u64, next: &mut ColumnId) -> Option<Plan> {
    let Node::Aggregate(all) = &mut plan.node else { return None };
    let is_plain = matches!(all.phase, Phase::Single | Phase::Unsure) && all.grouping_sets.is_empty();
    if !is_plain || !all.keys.iter().all(|(field, _)| is_exact(field.ty)) || !super::spans_partitions(all) {
        return None;
    }
    let others = all.keys.iter().map(|(field, _)| column(field)).filter(|key| order.iter().all(|own| own.expr != *key));
    let others: Vec<SortKey> = others.map(|expr| SortKey { expr, descending: false, nulls_first: false }).collect();
    let Some(steps) = TwoSteps::of_parts(all, next) else {
        let is_key = |key: &SortKey| all.keys.iter().any(|(field, _)| key.expr.as_column() == Some(field.id));
        (wanted <= COSTS.max_gathered_state_limit && order.iter().all(is_key)).then_some(())?;
        order.extend(others);
        let partial = Aggregate { input: all.input.take(), phase: Phase::Partial, ..(**all).clone() };
        let partial = Plan { rows: plan.rows, ..Plan::new(Node::Aggregate(Box::new(partial))) };
        (all.input, all.phase) = (first_of_partition(partial, order.clone(), wanted), Phase::Final);
        return Some(Plan { rows: wanted as f64, ..plan.take() });
    };
    let local = |key: &SortKey| Some(SortKey { expr: steps.second_key(key.expr.as_column()?)?.clone(), ..*key });
    let keys = order.iter().chain(&others).map(local).collect::<Option<_>>()?;
    order.extend(others);
    let mut first = steps.plan_with(all.input.take(), |mut groups, _| {
        if let Node::Aggregate(local) = &mut groups.node {
            (local.phase, groups.rows) = (Phase::Local, plan.rows);
        }
        first_of_partition(groups, keys, wanted)
    });
    first.rows = wanted as f64;
    first.inputs_mut().into_iter().for_each(|groups| groups.rows = wanted as f64);
    Some(first)
}

/// The first groups of each partition.
fn first_of_partition(groups: Plan, keys: Vec<SortKey>, wanted: u64) -> Plan {
    // A sort at the root of a fragment is one over all partitions of a leaf, whose first rows may have a group several times.
    let exprs = groups.fields().into_iter().map(as_it_is).collect();
    let few = |node| Plan { rows: wanted as f64, ..Plan::new(node) };
    let input = Box::new(few(Node::Sort { input: Box::new(groups), keys, fetch: Some(wanted), skip: 0 }));
    few(Node::Project { input, exprs })
}
