//! Top-N by a list sorts by the list's first element, and then by the original keys.
//!
//! Lists compare lexicographically, so the order is the same. The threshold of a top-N tests only the first key, and the whole list is
//! then encoded only for the rows that pass it.

use super::predicates::binary;
use super::sum_rewrite::bounds;
use crate::functions::{Function, NestedFunction, OperatorFunction};
use crate::keys::sort_key;
use crate::{BinaryOp, DataType, Expr, Literal, Node, Query, SortKey, Value};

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
    let Expr::Function { function: Function::Operator(OperatorFunction::SortKey), args, .. } = &key.expr else { return None };
    let [list @ Expr::Column(_, ty @ DataType::List(_))] = &args[..] else { return None };
    let prefix = || sort_key(call(NestedFunction::ListSlice, vec![list.clone(), bigint(1), bigint(1)], *ty));
    Some(SortKey { expr: first_integer(list).unwrap_or_else(prefix), ..*key })
}

/// The first element of a list of integers, which needs no encoding. An empty list ties with the smallest value of the type, and a NULL
/// element with the largest.
fn first_integer(list: &Expr) -> Option<Expr> {
    let ty = list.data_type().element()?;
    let (smallest, largest) = bounds(ty)?;
    let length = call(NestedFunction::ListLength, vec![list.clone()], DataType::Int64);
    let value = |bound: i64| if smallest == 0 { Value::UInt(bound.unsigned_abs()) } else { Value::Int(bound) };
    let branch = |op, bound| (binary(op, length.clone(), bigint(0)), Expr::Literal(Literal { ty, value: value(bound) }));
    let missing =
        Expr::Case { ty, branches: vec![branch(BinaryOp::Eq, smallest), branch(BinaryOp::Gt, largest)], otherwise: None };
    let first = call(NestedFunction::ListExtract, vec![list.clone(), bigint(1)], ty);
    Some(Expr::Function { function: Function::COALESCE, args: vec![first, missing], ty })
}

fn call(function: NestedFunction, args: Vec<Expr>, ty: DataType) -> Expr {
    Expr::Function { function: Function::Nested(function), args, ty }
}

fn bigint(value: i64) -> Expr {
    Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(value) })
}
