//! Plans that run apart from the main plan: scalar subqueries, and rows that are computed once and read several times.

use stoa_plan::{Expr, Field, Node, Plan, Subplan, SubplanKind};

use super::{Plans, column, project};

#[derive(Default)]
pub(super) struct Subplans {
    /// In the order in which they run.
    pub(super) plans: Vec<Subplan>,
    numbers: u32,
}

impl Subplans {
    /// A new number for a shared subplan or a recursive query.
    pub(super) fn next_number(&mut self) -> u32 {
        self.numbers += 1;
        self.numbers - 1
    }

    /// Adds a plan that runs once. Returns the number by which it is scanned.
    pub(super) fn share(&mut self, plan: Plan) -> u32 {
        let number = self.next_number();
        self.plans.push(Subplan { kind: SubplanKind::Shared(number), plan });
        number
    }
}

impl Plans<'_, '_> {
    /// A parameter that holds the only value of a plan.
    pub(super) fn parameter(&mut self, plan: Plan, value: &Field) -> Expr {
        let id = self.columns.parameter(value.id, has_one_row(&plan));
        // Its rows are that value and nothing else.
        let plan = match plan.fields().len() {
            1 => plan,
            _ => project(plan, vec![(value.clone(), column(value))]),
        };
        self.subplans.plans.push(Subplan { kind: SubplanKind::Scalar(id), plan });
        Expr::Parameter(id, value.ty)
    }
}

/// Whether a plan has exactly one row.
fn has_one_row(plan: &Plan) -> bool {
    match &plan.node {
        Node::Project { input, .. } => has_one_row(input),
        Node::Aggregate(aggregate) => aggregate.keys.is_empty() && aggregate.grouping_sets.is_empty(),
        Node::Values(values) => values.rows.len() == 1,
        _ => false,
    }
}
