//! Top-N by a list sorts by the list's first element, and then by the original keys.
//!
//! Lists compare lexicographically, so the order is the same. The threshold of a top-N tests only the first key, and the whole list is
//! then encoded only for the rows that pass it.

use crate::functions::{Function, NestedFunction, OperatorFunction};
use crate::{DataType, Expr, Literal, Node, Query, SortKey, Value};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query) {
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Sort { keys, fetch: Some(_), .. } = &mut node.node
                && let Some(prefix) = keys.first().and_then(abbreviated)
            {
                keys.insert(0, prefix);
            }
        });
    }
}

fn abbreviated(key: &SortKey) -> Option<SortKey> {
    let Expr::Function { function: function @ Function::Operator(OperatorFunction::SortKey), args, ty } = &key.expr else {
        return None;
    };
    let [list @ Expr::Column(_, DataType::List(_))] = &args[..] else { return None };
    let one = || Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(1) });
    let args = vec![list.clone(), one(), one()];
    let prefix = Expr::Function { function: Function::Nested(NestedFunction::ListSlice), args, ty: list.data_type() };
    Some(SortKey { expr: Expr::Function { function: *function, args: vec![prefix], ty: *ty }, ..*key })
}
