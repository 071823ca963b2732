//! Guards: the clauses of a MERGE share their input, but an expression must not fail or take effect on the rows of another clause.

use stoa_plan::barrier::may_fail;
use stoa_plan::unnest::free_columns;
use stoa_plan::{BinaryOp, DataType, Expr, Plan};

use crate::SqlError;
use crate::bind::scope::Waiting;
use crate::bind::{Binder, boolean, column, extended, integer};

/// The condition that selects the rows of a clause; `None` if all rows belong to it.
pub(super) struct Guard(pub(super) Option<Expr>);

impl Guard {
    /// Makes a value NULL in the other rows.
    fn mask(&self, value: &mut Expr) {
        if let Some(condition) = &self.0 {
            let own = std::mem::replace(value, boolean(true));
            *value = Expr::Case { ty: own.data_type(), branches: vec![(condition.clone(), own)], otherwise: None };
        }
    }

    /// Skips the computation of a value in the other rows.
    pub(super) fn protect(&self, value: &mut Expr) {
        if !matches!(value, Expr::Column(..) | Expr::Literal(_)) {
            self.mask(value);
        }
    }
}

/// `tag = number`.
pub(super) fn equals(tag: &Expr, number: usize) -> Expr {
    Expr::Binary { op: BinaryOp::Eq, left: Box::new(tag.clone()), right: Box::new(integer(number as i64)), ty: DataType::Bool }
}

impl Binder<'_> {
    /// Joins subqueries. One that may fail reads NULL in place of the values of the other rows.
    pub(super) fn with_guarded(&mut self, mut plan: Plan, waiting: Vec<Waiting>, guard: &Guard) -> Plan {
        for mut subquery in waiting {
            subquery.on.iter_mut().for_each(|(outer, _)| guard.protect(outer));
            if guard.0.is_some() && is_fallible(&subquery.plan) {
                plan = self.with_masked_columns(plan, &mut subquery.plan, guard);
            }
            plan = self.with_waiting(plan, vec![subquery]);
        }
        plan
    }

    fn with_masked_columns(&mut self, plan: Plan, subquery: &mut Plan, guard: &Guard) -> Plan {
        let (read, mut masked) = (free_columns(subquery), vec![]);
        for outer in plan.fields().iter().filter(|field| read.contains(&field.id)) {
            let (copy, mut value) = (self.copy_of(outer, true), column(outer));
            let mut rename = |expr: &mut Expr| match expr {
                Expr::Column(id, _) if *id == outer.id => *id = copy.id,
                _ => {}
            };
            subquery.walk_mut(&mut |node| node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut rename)));
            guard.mask(&mut value);
            masked.push((copy, value));
        }
        extended(plan, masked)
    }

    /// Adds the set-returning functions of the open scope. They would also multiply the rows of other clauses.
    pub(super) fn with_set_functions(&mut self, plan: Plan, guard: &Guard) -> Result<Plan, SqlError> {
        let generated = std::mem::take(&mut self.scope()?.generated);
        if guard.0.is_some() && !generated.is_empty() {
            return Err(SqlError::unsupported("a set-returning function in a MERGE with several actions"));
        }
        self.with_generated(plan, generated)
    }
}

fn is_fallible(plan: &Plan) -> bool {
    let mut found = false;
    plan.walk(&mut |node| found |= node.expressions().into_iter().any(|expr| may_fail(expr, &|_| false)));
    found
}
