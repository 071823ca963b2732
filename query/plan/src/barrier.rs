//! Pushdown barriers: a predicate that may fail is never evaluated on rows that a subquery or view filters out.
//!
//! Such an evaluation would fail a valid query, and the error would show a value of a hidden row. The binder puts a barrier above the
//! filters and joins of each query block, and [`remove_unneeded`] keeps only those that a fallible predicate would cross. Predicate
//! pushdown lets all other predicates through and then removes the barrier.
//!
//! A barrier is `LIMIT ALL OFFSET 0`, so it needs no node of its own and every other rule treats it as opaque.

use hashbrown::HashSet;

use crate::functions::Function;
use crate::optimizer::fallible::operator_may_fail;
use crate::unnest::free_columns;
use crate::{BinaryOp, ColumnId, Expr, JoinKind, Node, Plan, Query};

/// Whether an expression may raise an error. `constant_fails` decides for the parts without columns, such as `1 / (SELECT 0)`, whose
/// values are known only at run time.
#[must_use]
pub fn may_fail(expr: &Expr, constant_fails: &dyn Fn(&Expr) -> bool) -> bool {
    may_fail_by_row(expr) || any_constant(expr, constant_fails)
}

/// Tests the largest computed parts that read no column.
fn any_constant(expr: &Expr, test: &dyn Fn(&Expr) -> bool) -> bool {
    match expr {
        Expr::Column(..) | Expr::Literal(_) | Expr::Parameter(..) => false,
        _ if expr.columns().is_empty() => test(expr),
        _ => expr.children().into_iter().any(|child| any_constant(child, test)),
    }
}

/// Whether an expression may raise an error for some rows and not for others. Barriers let failing constants through: their errors show
/// no hidden value, and `x > 2 * (SELECT ...)` has to reach its scan.
pub(crate) fn may_fail_by_row(expr: &Expr) -> bool {
    !fallible_columns(expr).is_empty()
}

/// Whether an operator may skip its operands after the first.
pub(crate) fn short_circuits(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Case { .. } | Expr::Function { function: Function::COALESCE, .. } | Expr::Binary { op: BinaryOp::Or, .. }
    )
}

/// The columns whose values can make an expression fail.
fn fallible_columns(expr: &Expr) -> Vec<ColumnId> {
    // A branch fails depending on the conditions that select it, even if it is constant.
    let is_conditional = short_circuits(expr);
    let mut fails = operator_may_fail(expr);
    if is_conditional {
        expr.walk(&mut |part| fails |= operator_may_fail(part));
    }
    match (fails, is_conditional) {
        (true, _) => expr.columns(),
        (false, true) => vec![],
        (false, false) => expr.children().into_iter().flat_map(fallible_columns).collect(),
    }
}

/// Puts a barrier above a plan whose root may filter out rows.
#[must_use]
pub fn above(plan: Plan) -> Plan {
    let filters = match &plan.node {
        Node::Filter { .. } => true,
        // The conditions of a bare cross product are in the outer query, and must become its join keys.
        Node::Join(_) => !is_product_of_tables(&plan),
        Node::AsofJoin(_) => true,
        Node::Generate(generate) => !generate.input.fields().is_empty(),
        _ => false,
    };
    if filters { Plan::new(Node::Limit { input: Box::new(plan), fetch: None, skip: 0 }) } else { plan }
}

fn is_product_of_tables(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(_) => true,
        Node::Join(join) if join.kind == JoinKind::Inner && join.on.is_empty() && join.residual.is_none() => {
            is_product_of_tables(&join.left) && is_product_of_tables(&join.right)
        }
        _ => false,
    }
}

/// Removes the barriers that no fallible predicate reaches, since a barrier restricts the join order.
pub fn remove_unneeded(query: &mut Query) {
    query.plans_mut().into_iter().for_each(|plan| Predicates::default().visit(plan));
}

/// The columns that the predicates above a node would read if they were pushed down to it.
#[derive(Default)]
struct Predicates {
    read: HashSet<ColumnId>,
    fallible: HashSet<ColumnId>,
}

impl Predicates {
    fn add(&mut self, predicate: &Expr) {
        self.read.extend(predicate.columns());
        self.fallible.extend(fallible_columns(predicate));
    }

    /// Follows the predicates on a column to its definition.
    fn inline(&mut self, column: ColumnId, definition: &Expr) {
        if self.read.contains(&column) {
            self.add(definition);
        }
        if self.fallible.contains(&column) {
            self.fallible.extend(definition.columns());
        }
    }

    /// Whether a barrier above `input` stops any predicate. Barriers further down are not needed for that one.
    fn stop_above(&mut self, input: &Plan) -> bool {
        !self.fallible.is_empty() && input.fields().iter().filter(|field| self.fallible.remove(&field.id)).count() > 0
    }

    fn visit(&mut self, plan: &mut Plan) {
        while let Node::Limit { input, fetch: None, skip: 0 } = &mut plan.node
            && !self.stop_above(input)
        {
            *plan = input.take();
        }
        match &plan.node {
            Node::Filter { .. } | Node::Join(_) | Node::AsofJoin(_) => {
                plan.expressions().into_iter().for_each(|predicate| self.add(predicate));
            }
            Node::Project { exprs, .. } => exprs.iter().for_each(|(field, value)| self.inline(field.id, value)),
            Node::Aggregate(aggregate) => aggregate.keys.iter().for_each(|(field, key)| self.inline(field.id, key)),
            Node::Generate(generate) => self.fallible.extend(generate.args.iter().flat_map(Expr::columns)),
            Node::Union { inputs, fields } => {
                for (field, id) in inputs.iter().flat_map(|(_, ids)| fields.iter().zip(ids)) {
                    self.inline(field.id, &Expr::Column(*id, field.ty));
                }
            }
            _ => {}
        }
        // The result of a correlated subquery can contain the values of the outer row.
        if let Node::Join(join) = &plan.node
            && !self.fallible.is_empty()
            && join.right.fields().iter().any(|field| self.fallible.contains(&field.id))
        {
            self.fallible.extend(free_columns(&join.right));
        }
        // The right side of a join may have correlated predicates on the left side.
        plan.inputs_mut().into_iter().rev().for_each(|input| self.visit(input));
    }
}
