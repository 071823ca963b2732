//! Uncorrelated scalar subqueries in CASE, COALESCE and OR. They run before the query, but returning several rows is an error only if
//! some row needs the value.

use hashbrown::{HashMap, HashSet};

use super::column;
use crate::barrier::short_circuits;
use crate::construct::{aggregate, count};
use crate::functions::{Function, OperatorFunction};
use crate::optimizer::two_steps::{call, new_field};
use crate::{AggregateFunction, ColumnId, DataType, Expr, Node, ParameterId, Plan, Query, Subplan, SubplanKind, SubplanScan};

/// Moves the check for a single row from such subqueries to the expressions that use them.
pub(super) fn defer(query: &mut Query, next: &mut ColumnId) {
    let (mut conditional, mut checked) = (HashSet::new(), HashMap::new());
    for plan in query.plans() {
        plan.walk(&mut |node| node.expressions().into_iter().for_each(|expr| find_conditional(expr, false, &mut conditional)));
    }
    if conditional.is_empty() {
        return;
    }
    let after = |subplan: &Subplan| if let SubplanKind::Scalar(id) = subplan.kind { id.0 + 1 } else { 0 };
    let (mut parameter, mut number) = (query.subplans.iter().map(after).max().unwrap_or(0), query.next_shared());
    for Subplan { kind, mut plan } in std::mem::take(&mut query.subplans) {
        replace_parameters(&mut plan, &checked);
        match kind {
            SubplanKind::Scalar(id) if conditional.contains(&id) && !plan.has_at_most_one_row(&|_| false) => {
                let (plan, mut value) =
                    single_row(Plan::new(Node::Limit { input: Box::new(plan), fetch: Some(2), skip: 0 }), next);
                let fields = plan.fields();
                query.subplans.push(Subplan { kind: SubplanKind::Shared(number), plan });
                for (operand, field) in value.children_mut().into_iter().zip(fields) {
                    let scan = SubplanScan { subplan: number, columns: vec![(field.id, new_field(next, &field.name, field.ty))] };
                    let id = ParameterId(parameter);
                    query.subplans.push(Subplan { kind: SubplanKind::Scalar(id), plan: Plan::new(Node::SubplanScan(scan)) });
                    (*operand, parameter) = (Expr::Parameter(id, field.ty), parameter + 1);
                }
                checked.insert(id, value);
                number += 1;
            }
            kind => query.subplans.push(Subplan { kind, plan }),
        }
    }
    replace_parameters(&mut query.root, &checked);
}

/// A scalar subquery with at most one row, and an expression for its value that fails if it had several.
pub(super) fn single_row(plan: Plan, next: &mut ColumnId) -> (Plan, Expr) {
    let value = plan.fields().remove(0);
    if plan.has_at_most_one_row(&|_| false) {
        return (plan, column(&value));
    }
    let (any, rows) = (new_field(next, &value.name, value.ty), new_field(next, "rows", DataType::Int64));
    let (function, args) = (Function::Operator(OperatorFunction::SingleRow), vec![column(&any), column(&rows)]);
    let calls = vec![(any, call(AggregateFunction::AnyValue, vec![column(&value)], value.ty)), (rows, count())];
    (aggregate(plan, vec![], calls, 0.0), Expr::Function { function, args, ty: value.ty })
}

/// Collects the parameters that the evaluation of an expression may skip.
fn find_conditional(expr: &Expr, is_conditional: bool, found: &mut HashSet<ParameterId>) {
    if let (Expr::Parameter(id, _), true) = (expr, is_conditional) {
        found.insert(*id);
    }
    for (at, child) in expr.children().into_iter().enumerate() {
        find_conditional(child, is_conditional || short_circuits(expr) && at > 0, found);
    }
}

fn replace_parameters(plan: &mut Plan, values: &HashMap<ParameterId, Expr>) {
    let mut replace = |expr: &mut Expr| {
        if let Expr::Parameter(id, _) = expr
            && let Some(value) = values.get(id)
        {
            *expr = value.clone();
        }
    };
    plan.walk_mut(&mut |node| node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut replace)));
}
