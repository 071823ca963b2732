//! `SELECT DISTINCT ... LIMIT n` between leaves: each fragment stops at its first n distinct rows, among all of which there are enough.

use crate::optimizer::two_steps::column;
use crate::{Aggregate, ColumnId, Field, Node, Phase, Plan, Query};

/// The most rows of a limit for which all fragments send theirs to one node.
const FEW: u64 = 100_000;

/// Puts a limited [`Phase::Local`] aggregation below each limited DISTINCT.
pub(super) fn run(query: &mut Query) {
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Limit { input, fetch: Some(fetch), skip } = &mut node.node
                && fetch.saturating_add(*skip) <= FEW
            {
                limit(input, *fetch + *skip, &mut next);
            }
        });
    }
}

/// Whether a limit over this input counts the rows of each fragment by themselves.
pub(super) fn is_local(input: &Plan) -> bool {
    matches!(&input.node, Node::Aggregate(aggregate) if aggregate.phase == Phase::Local)
}

fn limit(plan: &mut Plan, fetch: u64, next: &mut ColumnId) {
    match &mut plan.node {
        Node::Project { input, .. } => limit(input, fetch, next),
        Node::Aggregate(all) if is_distinct(all) => {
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

fn is_distinct(aggregate: &Aggregate) -> bool {
    let is_plain = aggregate.phase == Phase::Single && aggregate.grouping_sets.is_empty();
    is_plain && aggregate.calls.is_empty() && !aggregate.keys.is_empty()
}
