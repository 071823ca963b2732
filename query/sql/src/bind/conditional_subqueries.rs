//! Uncorrelated scalar subqueries in CASE, COALESCE and OR. They run before the query, but returning several rows is an error only if
//! some row needs the value.

use std::collections::{HashMap, HashSet};

use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{AggregateFunction, BinaryOp, Expr, Field, ParameterId, Plan, Subplan, SubplanKind};

use super::set_operations::grouped;
use super::subqueries::has_one_row_at_most;
use super::{Plans, column, order};

impl Plans<'_, '_> {
    /// Moves the check for a single row from such subqueries to the expressions that use them.
    pub(super) fn defer_row_checks(&mut self, root: &mut Plan) {
        if self.columns.parameters.is_empty() {
            return;
        }
        let mut conditional = HashSet::new();
        for plan in self.subplans.plans.iter().map(|subplan| &subplan.plan).chain([&*root]) {
            plan.walk(&mut |node| {
                node.expressions().into_iter().for_each(|expr| find_conditional(expr, false, &mut conditional));
            });
        }
        if conditional.is_empty() {
            return;
        }
        let mut checked = HashMap::new();
        for Subplan { kind, mut plan } in std::mem::take(&mut self.subplans.plans) {
            replace_parameters(&mut plan, &checked);
            match (&kind, &plan.fields()[..]) {
                (SubplanKind::Scalar(id), [value]) if conditional.contains(id) && !has_one_row_at_most(&plan) => {
                    checked.insert(*id, self.checked_value(plan, value));
                }
                _ => self.subplans.plans.push(Subplan { kind, plan }),
            }
        }
        replace_parameters(root, &checked);
    }

    /// An expression that returns the only value of a plan, and fails if there are several.
    fn checked_value(&mut self, plan: Plan, value: &Field) -> Expr {
        let any = self.aggregated(&value.name, AggregateFunction::AnyValue, vec![column(value)], value.ty);
        let plan = grouped(order::kept(plan, vec![], Some(2), 0), vec![], vec![any, self.counted_rows("rows", vec![])]);
        let fields = plan.fields();
        let number = self.subplans.share(plan);
        let args = fields.iter().map(|field| {
            let scan = self.scan_of(number, std::slice::from_ref(field));
            self.parameter(scan.plan, &scan.columns[0])
        });
        Expr::Function { function: Function::Operator(OperatorFunction::SingleRow), args: args.collect(), ty: value.ty }
    }
}

/// Collects the parameters that the evaluation of an expression may skip.
fn find_conditional(expr: &Expr, is_conditional: bool, found: &mut HashSet<ParameterId>) {
    if let (Expr::Parameter(id, _), true) = (expr, is_conditional) {
        found.insert(*id);
    }
    let short_circuits = matches!(
        expr,
        Expr::Case { .. } | Expr::Function { function: Function::COALESCE, .. } | Expr::Binary { op: BinaryOp::Or, .. }
    );
    for (at, child) in expr.children().into_iter().enumerate() {
        find_conditional(child, is_conditional || short_circuits && at > 0, found);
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
