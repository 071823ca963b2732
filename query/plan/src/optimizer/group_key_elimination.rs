//! Keys that other keys determine, as `a` does `a - 1` and any key does a constant, are computed once a group and not grouped by.

use hashbrown::HashMap;

use super::predicates::{is_volatile, substitute};
use super::two_steps::{column, is_exact};
use crate::{Aggregate, ColumnId, Expr, Field, Node, Phase, Plan, Query};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query) {
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Aggregate(aggregate) = &mut node.node
                && let Some(exprs) = without_dependent(aggregate)
            {
                *node = Plan::new(Node::Project { input: Box::new(node.take()), exprs });
            }
        });
    }
}

/// Takes such keys out of an aggregation: its former columns, by those that it has left.
fn without_dependent(aggregate: &mut Aggregate) -> Option<Vec<(Field, Expr)>> {
    if aggregate.phase != Phase::Single || !aggregate.grouping_sets.is_empty() || aggregate.keys.len() < 2 {
        return None;
    }
    let bare = aggregate.keys.iter().filter(|(field, _)| is_exact(field.ty));
    let bare: HashMap<ColumnId, Expr> = bare.filter_map(|(field, key)| Some((key.as_column()?, column(field)))).collect();
    let mut computed: HashMap<ColumnId, Expr> = HashMap::new();
    for (field, key) in aggregate.keys.iter().filter(|(field, key)| key.as_column().is_none() && is_exact(field.ty)) {
        if !is_volatile(key) && key.columns().iter().all(|id| bare.contains_key(id)) {
            let mut key = key.clone();
            substitute(&mut key, &bare);
            computed.insert(field.id, key);
        }
    }
    // Without keys there would be a group over no rows.
    if computed.is_empty() || computed.len() == aggregate.keys.len() {
        return None;
    }
    let fields = aggregate.fields();
    aggregate.keys.retain(|(field, _)| !computed.contains_key(&field.id));
    Some(fields.iter().map(|field| (field.clone(), computed.remove(&field.id).unwrap_or_else(|| column(field)))).collect())
}
