//! Empty results: nothing runs below `LIMIT 0` and `WHERE 1 = 0`, by which tools ask for the columns of a query.

use super::predicates::constant;
use crate::{Node, Plan, Query, Values};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query) {
    query.plans_mut().into_iter().for_each(replace);
}

fn replace(plan: &mut Plan) {
    let is_empty = match &plan.node {
        Node::Limit { fetch, .. } | Node::Sort { fetch, .. } => *fetch == Some(0),
        Node::Filter { predicate, .. } => constant(predicate) == Some(false),
        // Its step has to read the round before.
        Node::Recursive(_) => return,
        _ => false,
    };
    if is_empty {
        *plan = Plan::new(Node::Values(Values { fields: plan.fields(), rows: vec![] }));
    }
    plan.inputs_mut().into_iter().for_each(replace);
}
