//! Lowers the logical scalar types of a plan to their stored types, after comparison keys have replaced the values that need them.

use stoa_plan::functions::{Function, MySqlTimeFunction};
use stoa_plan::{Expr, Node, Query};

use super::boolean;
use super::elements::{as_marked, unmarked};

/// The query with types that plans have. The columns of its output keep theirs.
pub(super) fn stored(mut query: Query) -> Query {
    super::keys::lower_keys(&mut query);
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut expression));
            node.defines_mut().into_iter().for_each(|field| field.ty = field.ty.stored());
            if let Node::Aggregate(aggregate) = &mut node.node {
                aggregate.calls.iter_mut().for_each(|(_, call)| call.ty = call.ty.stored());
            }
        });
    }
    query
}

fn expression(expr: &mut Expr) {
    // Annotations and casts to the same stored type change nothing.
    loop {
        *expr = match expr {
            Expr::Cast { input, ty, .. } if input.data_type().stored() == ty.stored() => {
                std::mem::replace(&mut **input, boolean(true))
            }
            Expr::Function { function: Function::MySqlTime(MySqlTimeFunction::Precision), args, .. } => args.swap_remove(0),
            _ if as_marked(expr).is_some() => unmarked(std::mem::replace(expr, boolean(true))),
            _ => break,
        };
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
