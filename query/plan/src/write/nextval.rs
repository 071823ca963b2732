//! Moves `nextval` from the select list of an insert into its write operator, so that the rows can stay on the leaves.

use crate::functions::{Function, OperatorFunction};
use crate::{ColumnId, DataType, ExchangeKind, Expr, Literal, Node, Plan, Query, Value};

/// Replaces the calls of `nextval` in a distributed query with NULL. Returns the output position and the sequence of each, in the
/// order of evaluation. `None` unless every sequence function is a `nextval` whose only use is to be one output column.
#[must_use]
pub fn defer_nextval(query: &Query) -> Option<(Query, Vec<(u32, String)>)> {
    let (mut query, mut calls) = (query.uses_sequences().then(|| query.clone())?, vec![]);
    for (id, sequence) in defer(&mut query.root)? {
        let (position, field) = only((0u32..).zip(&mut query.output).filter(|(_, field)| field.id == id))?;
        field.nullable = true;
        calls.push((position, sequence));
    }
    (!query.uses_sequences()).then_some((query, calls))
}

/// Rewrites the projections at the top of a plan, and returns the columns that stand for calls.
fn defer(plan: &mut Plan) -> Option<Vec<(ColumnId, String)>> {
    if !plan.uses_sequences() {
        return Some(vec![]);
    }
    let Node::Project { input, exprs } = &mut plan.node else { return None };
    let mut calls = vec![];
    for (id, sequence) in crate::stack::recurse(|| defer(input))? {
        let (field, expr) = only(exprs.iter_mut().filter(|(_, expr)| expr.columns().contains(&id)))?;
        without_narrowing(expr).as_column()?;
        field.nullable = true;
        calls.push((field.id, sequence));
    }
    for (field, expr) in exprs {
        if let Expr::Function { function: Function::Operator(OperatorFunction::NextValue), args, .. } = without_narrowing(expr)
            && let [Expr::Literal(Literal { value: Value::Str(sequence), .. })] = &args[..]
        {
            calls.push((field.id, sequence.clone()));
            field.nullable = true;
            *expr = Expr::Literal(Literal { ty: field.ty, value: Value::Null });
        }
    }
    // Only the calls kept the projection above the gather.
    let (id, rows) = (input.id, input.rows);
    if let Node::Exchange { input: fragment, kind: ExchangeKind::Gather } = &mut input.node {
        **input = fragment.take();
        *plan = Plan { id, rows, node: Node::Exchange { input: Box::new(plan.take()), kind: ExchangeKind::Gather } };
    }
    Some(calls)
}

/// Skips a cast from BIGINT to another integer type, which the write operator makes itself.
fn without_narrowing(expr: &Expr) -> &Expr {
    match expr {
        Expr::Cast { input, ty, safe: false } if input.data_type() == DataType::Int64 && ty.is_integer() => input,
        _ => expr,
    }
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}
