//! Empty results: nothing runs below `LIMIT 0` and `WHERE 1 = 0`, by which tools ask for the columns of a query.

use super::predicates::{constant, fold};
use crate::{Node, Plan, Query, Values};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query) {
    query.plans_mut().into_iter().for_each(replace);
    if has_no_rows(&query.root) {
        query.root = without_rows(&query.root);
        // An initializer such as `(SELECT @n := 0)` still runs.
        if !query.uses_sequences() {
            query.subplans.clear();
        }
    }
}

fn has_no_rows(plan: &Plan) -> bool {
    match &plan.node {
        Node::Values(values) => values.rows.is_empty(),
        Node::Project { input, .. } | Node::Limit { input, .. } | Node::Sort { input, .. } => has_no_rows(input),
        _ => false,
    }
}

fn without_rows(plan: &Plan) -> Plan {
    Plan::new(Node::Values(Values { fields: plan.fields(), rows: vec![] }))
}

fn replace(plan: &mut Plan) {
    let is_empty = match &mut plan.node {
        Node::Limit { fetch, .. } | Node::Sort { fetch, .. } => *fetch == Some(0),
        Node::Filter { predicate, .. } => {
            fold(predicate);
            constant(predicate) == Some(false)
        }
        // Its step has to read the round before.
        Node::Recursive(_) => return,
        _ => false,
    };
    if is_empty {
        *plan = without_rows(plan);
    }
    plan.inputs_mut().into_iter().for_each(replace);
}
