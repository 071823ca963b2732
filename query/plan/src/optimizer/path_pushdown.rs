//! Path pushdown: JSON paths and struct fields move into a projection directly above their scan, which then reads them from child
//! columns. Joins, sorts and exchanges carry only the extracted values.

use crate::paths::{Path, has_path, replace_paths};
use crate::{ColumnId, Expr, Field, Node, Plan, Query, Scan};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query) {
    let mut found = false;
    for plan in query.plans() {
        plan.walk(&mut |node| found = found || node.expressions().into_iter().any(has_path));
    }
    if found {
        let mut next = query.next_column();
        query.plans_mut().into_iter().for_each(|plan| rewrite(plan, &mut next));
    }
}

/// Works bottom-up, so that a node sees its scan before any projection is put between them.
fn rewrite(plan: &mut Plan, next: &mut ColumnId) {
    plan.inputs_mut().into_iter().for_each(|input| crate::stack::recurse(|| rewrite(input, next)));
    let above_scan = matches!(plan.inputs()[..], [Plan { node: Node::Scan(_), .. }]);
    if above_scan && matches!(plan.node, Node::Project { .. }) {
        return;
    }
    let mut inputs: Vec<Plan> = plan.inputs_mut().into_iter().map(Plan::take).collect();
    let mut column =
        |expr: &Expr, path: &Path<'_>| inputs.iter_mut().find_map(|input| push(input, expr, path, next)).map(|field| field.id);
    if let Node::Aggregate(aggregate) = &mut plan.node {
        aggregate.keys.iter_mut().for_each(|(_, key)| replace_paths(key, above_scan, &mut column));
        for (_, call) in &mut aggregate.calls {
            call.filter.iter_mut().for_each(|filter| replace_paths(filter, above_scan, &mut column));
            let same_rows = above_scan && call.filter.is_none();
            call.expressions_mut().into_iter().for_each(|expr| replace_paths(expr, same_rows, &mut column));
        }
    } else {
        let same_rows = above_scan && matches!(plan.node, Node::Sort { .. });
        plan.expressions_mut().into_iter().for_each(|expr| replace_paths(expr, same_rows, &mut column));
    }
    plan.inputs_mut().into_iter().zip(inputs).for_each(|(place, input)| *place = input);
}

/// Adds a path to the output of a plan; `None` if its column does not come straight from a scan.
fn push(plan: &mut Plan, expr: &Expr, path: &Path<'_>, next: &mut ColumnId) -> Option<Field> {
    let passed = |field: Field| {
        let column = Expr::Column(field.id, field.ty);
        (field, column)
    };
    match &mut plan.node {
        Node::Scan(scan) if can_read(scan, path) => {
            let exprs = plan.fields().into_iter().map(passed).collect();
            *plan = Plan::new(Node::Project { input: Box::new(plan.take()), exprs });
            push(plan, expr, path, next)
        }
        Node::Project { input, exprs } => {
            exprs.iter().find(|(field, own)| field.id == path.column && own.as_column() == Some(path.column))?;
            let output = match &input.node {
                Node::Scan(scan) if !can_read(scan, path) => return None,
                Node::Scan(_) => exprs.iter().find(|(_, own)| own == expr).cloned().unwrap_or_else(|| {
                    let (id, name) = (*next, crate::explain::expression(expr, &input.fields()));
                    next.0 += 1;
                    (Field { id, name, ty: expr.data_type(), nullable: true }, expr.clone())
                }),
                _ => passed(Field { nullable: true, ..crate::stack::recurse(|| push(input, expr, path, next))? }),
            };
            if exprs.iter().all(|(field, _)| field.id != output.0.id) {
                exprs.push(output.clone());
            }
            Some(output.0)
        }
        Node::Filter { .. }
        | Node::Join(_)
        | Node::AsofJoin(_)
        | Node::Sort { .. }
        | Node::Limit { .. }
        | Node::Repeat { .. }
        | Node::Generate(_)
        | Node::Window(_) => {
            plan.inputs_mut().into_iter().find_map(|input| crate::stack::recurse(|| push(input, expr, path, next)))
        }
        _ => None,
    }
}

/// Files have child columns for structs, but not for JSON.
fn can_read(scan: &Scan, path: &Path<'_>) -> bool {
    let is_stored = !scan.is_external() && !scan.is_on_leaves();
    (is_stored || path.is_field()) && scan.columns.iter().any(|column| column.field.id == path.column)
}
