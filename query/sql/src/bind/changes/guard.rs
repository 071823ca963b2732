//! Guards: the clauses of a MERGE share their input, but an expression must not fail or take effect on the rows of another clause.

use stoa_plan::barrier::may_fail;
use stoa_plan::internal::into_conjuncts;
use stoa_plan::unnest::free_columns;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Generate, Node, Plan, UnaryOp};

use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::operators::balanced;
use crate::bind::scope::Waiting;
use crate::bind::{Plans, Queries, boolean, column, extended, filter, integer};

/// The condition that selects the rows of a clause; `None` if all rows belong to it.
pub(in crate::bind) struct Guard(pub Option<Expr>);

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

    /// Calls a set-returning function, which neither repeats nor removes the other rows.
    pub(in crate::bind) fn generate(&self, binder: &mut Plans<'_, '_>, mut call: Generate) -> Plan {
        let Some(is_own) = self.0.clone() else { return Plan::new(Node::Generate(Box::new(call))) };
        call.args.iter_mut().filter(|arg| !matches!(arg, Expr::Literal(_))).for_each(|arg| self.mask(arg));
        binder.columns.pad(std::slice::from_ref(&call.field));
        (call.outer, call.field.nullable) = (true, true);
        let number = column(call.ordinality.get_or_insert_with(|| binder.columns.field("ordinality", DataType::Int64, true)));
        let has_value = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(number.clone()) };
        let branches = vec![(is_own, has_value.clone()), (has_value, equals(&number, 1))];
        let is_kept = Expr::Case { ty: DataType::Bool, branches, otherwise: Some(Box::new(boolean(true))) };
        filter(Plan::new(Node::Generate(Box::new(call))), is_kept)
    }

    /// Joins the subqueries of the last of the conditions of a CASE. They are guarded by the earlier conditions and by its own conjuncts
    /// without subqueries. Those may be volatile, so they are evaluated once, into a column that the conditions then read.
    pub(super) fn last_condition(
        &self,
        binder: &mut Plans<'_, '_>,
        plan: Plan,
        conditions: &mut Vec<Expr>,
        waiting: Vec<Waiting>,
    ) -> Result<Plan, SqlError> {
        let Some(last) = conditions.pop_if(|_| !waiting.is_empty()) else { return Ok(plan) };
        let (before, after) = split_at_subqueries(last, &waiting);
        let own = conditions.len();
        conditions.push(before);
        let mut first_true = chosen(std::mem::take(conditions), (0..=own).map(|at| integer(at as i64)).collect())?;
        self.mask(&mut first_true);
        let field = binder.columns.field("condition", DataType::Int64, true);
        conditions.extend((0..own).map(|at| equals(&column(&field), at)));
        let is_own = equals(&column(&field), own);
        conditions.push(chosen(vec![is_own.clone()], vec![after, boolean(false)])?);
        Ok(binder.with_guarded(extended(plan, vec![(field, first_true)]), waiting, &Guard(Some(is_own))))
    }

    /// Guards the expressions that may fail although the `outer` columns are NULL: those that read them, as in `1 / coalesce(x, 0)`, and
    /// those that read the results of a correlated operator, as in `1 / count(*)`.
    fn protect_subquery(&self, subquery: &mut Plan, outer: &[ColumnId]) {
        let is_correlated = |plan: &Plan| free_columns(plan).iter().any(|id| outer.contains(id));
        let mut dependent = outer.to_vec();
        subquery.walk(&mut |plan| {
            if is_correlated(plan) {
                dependent.extend(new_columns(plan));
            }
        });
        subquery.walk_mut(&mut |plan| {
            if !is_correlated(plan) {
                return;
            }
            let is_call = matches!(plan.node, Node::Generate(_));
            let is_exposed =
                |expr: &Expr| (is_call || may_fail(expr, &|_| false)) && expr.columns().iter().any(|id| dependent.contains(id));
            plan.expressions_mut().into_iter().for_each(|expr| self.mask_operands(expr, &is_exposed));
            match &mut plan.node {
                Node::Project { exprs, .. } => exprs.iter_mut().for_each(|(field, _)| field.nullable = true),
                Node::Aggregate(aggregate) => aggregate.keys.iter_mut().for_each(|(field, _)| field.nullable = true),
                Node::Union { fields, .. } => fields.iter_mut().for_each(|field| field.nullable = true),
                _ => {}
            }
        });
    }

    /// Masks below conjunctions and equalities, so that they can still become join keys.
    fn mask_operands(&self, expr: &mut Expr, is_exposed: &dyn Fn(&Expr) -> bool) {
        if let Expr::Binary { op: BinaryOp::And | BinaryOp::Eq, left, right, .. } = expr {
            self.mask_operands(left, is_exposed);
            self.mask_operands(right, is_exposed);
        } else if is_exposed(expr) {
            self.mask(expr);
        }
    }
}

/// `tag = number`.
pub(super) fn equals(tag: &Expr, number: usize) -> Expr {
    Expr::Binary { op: BinaryOp::Eq, left: Box::new(tag.clone()), right: Box::new(integer(number as i64)), ty: DataType::Bool }
}

impl Queries<'_, '_> {
    /// Adds the set-returning functions of the open scope.
    pub(super) fn with_set_functions(&mut self, plan: Plan, guard: &Guard) -> Result<Plan, SqlError> {
        let generated = std::mem::take(&mut self.scopes.current()?.generated);
        self.plans().with_guarded_generated(plan, generated, guard)
    }
}

impl Plans<'_, '_> {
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
        if let Some(condition) = guard.0.clone().filter(|_| !masked.is_empty()) {
            let is_own = self.columns.field("guard", DataType::Bool, true);
            let outer: Vec<ColumnId> = masked.iter().map(|(copy, _)| copy.id).collect();
            Guard(Some(column(&is_own))).protect_subquery(subquery, &outer);
            masked.push((is_own, condition));
        }
        extended(plan, masked)
    }
}

/// The conjuncts that can be decided before the subqueries, and the others. One that may fail stays after a subquery that precedes it.
fn split_at_subqueries(condition: Expr, waiting: &[Waiting]) -> (Expr, Expr) {
    let results: Vec<ColumnId> = waiting.iter().flat_map(Waiting::defines).collect();
    let (mut before, mut after) = (vec![], vec![]);
    for part in into_conjuncts(condition) {
        let waits = part.columns().iter().any(|id| results.contains(id)) || (!after.is_empty() && may_fail(&part, &|_| true));
        if waits { &mut after } else { &mut before }.push(part);
    }
    let all = |parts| balanced(BinaryOp::And, parts).unwrap_or_else(|| boolean(true));
    (all(before), all(after))
}

/// A set-returning function may refuse any argument, such as a step of 0.
fn is_fallible(plan: &Plan) -> bool {
    let mut found = false;
    plan.walk(&mut |plan| {
        found |= matches!(plan.node, Node::Generate(_)) || plan.expressions().into_iter().any(|expr| may_fail(expr, &|_| false));
    });
    found
}

/// The columns that a node defines itself.
fn new_columns(plan: &Plan) -> Vec<ColumnId> {
    let given: Vec<ColumnId> = plan.inputs().into_iter().flat_map(Plan::fields).map(|field| field.id).collect();
    plan.fields().into_iter().map(|field| field.id).filter(|id| !given.contains(id)).collect()
}
