//! What a plan has of JSON: texts. The binder knows which texts are documents; where a plan compares, groups or sorts them, keys by
//! which equal documents are equal take their place.

use stoa_plan::functions::{Function, JsonFunction};
use stoa_plan::{AggregateCall, AggregateFunction, DataType, Expr, Node, Plan, Query};

use super::json;
use super::literals::folded;

/// The query with types that plans have. The columns of its output keep theirs.
pub(super) fn stored(mut query: Query) -> Query {
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            keys(node);
            node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut expression));
            node.defines_mut().into_iter().for_each(|field| field.ty = field.ty.stored());
            if let Node::Aggregate(aggregate) = &mut node.node {
                aggregate.calls.iter_mut().for_each(|(_, call)| call.ty = call.ty.stored());
            }
        });
    }
    query
}

/// Puts a key in the place of an expression that is JSON.
fn with_key(expr: &mut Expr, function: JsonFunction) {
    if expr.data_type() == DataType::Json {
        *expr = key(expr.clone(), function);
    }
}

/// A text, or bytes, by which equal documents are equal.
pub(super) fn key(expr: Expr, function: JsonFunction) -> Expr {
    // A string that was written in quotes here has one text already.
    if let (JsonFunction::Normal, Expr::Function { function: Function::Json(JsonFunction::Part), args, .. }) = (function, &expr)
        && let [Expr::Function { function: quote @ Function::Json(JsonFunction::Quote), args, .. }] = &args[..]
    {
        return Expr::Function { function: *quote, args: args.clone(), ty: DataType::Utf8 };
    }
    let ty = if function == JsonFunction::Key { DataType::Binary } else { DataType::Utf8 };
    folded(Expr::Function { function: Function::Json(function), args: vec![expr], ty })
}

/// The keys that a node groups, sorts or joins by.
fn keys(plan: &mut Plan) {
    let normal = |expr: &mut Expr| with_key(expr, JsonFunction::Normal);
    let sorted = |expr: &mut Expr| with_key(expr, JsonFunction::Key);
    match &mut plan.node {
        Node::Aggregate(aggregate) => {
            aggregate.keys.iter_mut().for_each(|(_, key)| normal(key));
            for (_, call) in &mut aggregate.calls {
                if counts_distinct(call) {
                    call.args.iter_mut().for_each(normal);
                }
                call.order_by.iter_mut().for_each(|key| sorted(&mut key.expr));
            }
        }
        Node::Sort { keys, .. } => keys.iter_mut().for_each(|key| sorted(&mut key.expr)),
        Node::Window(window) => window.order_by.iter_mut().for_each(|key| sorted(&mut key.expr)),
        Node::Join(join) => join.on.iter_mut().for_each(|(left, right)| {
            normal(left);
            normal(right);
        }),
        _ => {}
    }
}

fn counts_distinct(call: &AggregateCall) -> bool {
    call.distinct || matches!(call.function, AggregateFunction::ApproxDistinct | AggregateFunction::Mode)
}

fn expression(expr: &mut Expr) {
    // Of subqueries that became joins.
    if let Expr::Binary { op, left, right, .. } = expr {
        for side in [left, right] {
            let value = std::mem::replace(&mut **side, super::boolean(true));
            **side = json::to_compare(value, *op);
        }
    }
    // A cast to the same stored type changes nothing.
    while let Expr::Cast { input, ty, .. } = expr {
        if input.data_type().stored() != ty.stored() {
            break;
        }
        let input = std::mem::replace(&mut **input, super::boolean(true));
        *expr = input;
    }
    match expr {
        Expr::Column(_, ty)
        | Expr::Parameter(_, ty)
        | Expr::Binary { ty, .. }
        | Expr::Cast { ty, .. }
        | Expr::Case { ty, .. }
        | Expr::Function { ty, .. } => *ty = ty.stored(),
        Expr::Lambda(call) => {
            call.ty = call.ty.stored();
            call.body.walk_mut(&mut expression);
        }
        Expr::Literal(literal) => literal.ty = literal.ty.stored(),
        Expr::Unary { .. } | Expr::InList { .. } | Expr::Like { .. } => {}
    }
}
