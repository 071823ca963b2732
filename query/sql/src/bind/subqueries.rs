//! Subqueries in expressions.
//!
//! One that reads nothing around it runs before the query, and its value is a parameter. Others are joined with the rows that the expression
//! is computed for: EXISTS and IN by mark joins, which become semi and anti joins where a condition asks for nothing else, values by left
//! joins.

use sqlparser::ast::{BinaryOperator, Expr as Ast, Query, UnaryOperator};
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::internal::has_volatile_calls;
use stoa_plan::internal::into_conjuncts;
use stoa_plan::{
    AggregateCall, AggregateFunction as F, BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Node, Plan, Side, UnaryOp,
};

use super::aggregates::normalized;
use super::comparison::operand_pair;
use super::expression::comparison_operator;
use super::keys::{Purpose, comparison_key};
use super::literals::folded;
use super::operators::{balanced, not};
use super::rows::row;
use super::scope::{Clause, Scope, Waiting};
use super::set_operations::grouped;
use super::{Expressions, Plans, Queries, Relation, Scopes, column, common_type, filter, integer};
use crate::SqlError;

impl Queries<'_, '_> {
    /// The rows of a plan for which a condition is true.
    pub(super) fn restricted(&mut self, plan: Plan, written: &Ast) -> Result<Plan, SqlError> {
        let mut parts = vec![];
        conditions(written, &mut parts);
        let mut all = vec![];
        for part in parts {
            all.push(match in_query(part) {
                Some((value, query, negated)) => {
                    self.expressions().in_subquery(value, query, negated, true).map_err(|error| super::placed(error, part))?
                }
                None => self.expressions().condition(part)?,
            });
        }
        let waiting = std::mem::take(&mut self.scopes.current()?.waiting);
        let condition = balanced(BinaryOp::And, all).unwrap_or_else(|| super::boolean(true));
        let condition = super::mysql::checked_filter(self, condition);
        Ok(self.plans().kept(plan, condition, waiting))
    }
}

impl Expressions<'_, '_> {
    /// The value of an expression with a subquery.
    pub(super) fn with_subquery(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        self.bound_once(written, |binder| binder.subquery_value(written))
    }

    /// Binds an expression that is planned as a subquery. GROUP BY and ORDER BY may repeat one of the SELECT list, and mean the same.
    pub(super) fn bound_once(
        &mut self,
        written: &Ast,
        bind: impl FnOnce(&mut Self) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        let repeats = |scope: &&Scope| matches!(scope.clause, Clause::Items | Clause::Rows("GROUP BY")) && !scope.in_aggregate;
        let Some(scope) = self.scopes.last().filter(repeats) else {
            return bind(self);
        };
        if let Some((_, value)) = scope.listed.iter().find(|(known, _)| known == written) {
            let value = value.clone();
            self.lifter().share_no_literals();
            return Ok(value);
        }
        let (subplans, waiting) = (self.subplans.plans.len(), scope.waiting.len());
        let value = bind(self)?;
        // Calls in views and CTEs appear only in the plan.
        let is_volatile = self.subplans.plans.iter().skip(subplans).any(|subplan| has_volatile_calls(&subplan.plan))
            || self.scopes.current()?.waiting.iter().skip(waiting).any(|join| has_volatile_calls(&join.plan));
        if !is_volatile && super::with::volatile(written).is_none() {
            self.scopes.current()?.listed.push((written.clone(), value.clone()));
        }
        Ok(value)
    }

    fn subquery_value(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        match written {
            Ast::Exists { subquery, negated } => {
                let exists = self.exists(subquery)?;
                Ok(if *negated { not(exists) } else { exists })
            }
            Ast::InSubquery { expr, subquery, negated } => self.in_subquery(expr, subquery, *negated, false),
            Ast::Subquery(query) => self.scalar(query),
            Ast::AnyOp { left, compare_op, right, .. } => self.compared_with(left, compare_op, right, false),
            Ast::AllOp { left, compare_op, right } => self.compared_with(left, compare_op, right, true),
            other => Err(SqlError::unsupported(format!("the expression {other}"))),
        }
    }

    fn exists(&mut self, query: &Query) -> Result<Expr, SqlError> {
        let plan = rows_alone(self.query(query)?.plan);
        if !self.scopes.is_apart(&plan) {
            let mark = self.plans().mark(false);
            let value = column(&mark);
            self.scopes.wait(JoinKind::LeftMark(mark), plan, vec![])?;
            return Ok(value);
        }
        let first = super::order::kept(plan, vec![], Some(1), 0);
        let count = self.plans().counted_rows("rows", vec![]);
        let value = self.plans().parameter(grouped(first, vec![], vec![count.clone()]), &count.0);
        common_type::comparison(BinaryOp::Gt, value, integer(0))
    }

    fn scalar(&mut self, query: &Query) -> Result<Expr, SqlError> {
        let outside = self.scopes.named.len();
        if let Some((.., value)) = self.scopes.values.iter().find(|(known, depth, _)| *depth == outside && known == query) {
            let value = value.clone();
            self.lifter().share_no_literals();
            return Ok(value);
        }
        let relation = self.query(query)?;
        // Only `mysql_conversions` rounds the hidden digits away in every comparison.
        let is_exact = super::mysql::has_all_conversions(&self.conversions())
            && !self.settings.changes
            && has_one_row_at_most(&relation.plan);
        let Relation { plan, columns } = if is_exact { self.plans().with_exact_quotients(relation) } else { relation };
        let [value] = &columns[..] else {
            return Err(SqlError::new("a scalar subquery must return one column"));
        };
        let repeatable = self.scopes.is_apart(&plan) && super::with::volatile(query).is_none() && !has_volatile_calls(&plan);
        let value = self.single_value(plan, value)?;
        if repeatable && self.namespace.views == 0 {
            self.scopes.values.push((query.clone(), outside, value.clone()));
        }
        Ok(value)
    }

    /// A column of a plan as a scalar subquery.
    pub(super) fn single_value(&mut self, plan: Plan, value: &Field) -> Result<Expr, SqlError> {
        if self.scopes.is_apart(&plan) {
            let parameter = self.plans().parameter(plan, value);
            return Ok(self.conversions().with_origin_of(value, parameter));
        }
        if has_one_row_at_most(&plan) {
            self.scopes.wait(JoinKind::Left, plan, vec![])?;
            self.columns.pad(std::slice::from_ref(value));
            return Ok(column(value));
        }
        // More than one row is an error where the value is asked for.
        let one = self.plans().aggregated(&value.name, F::AnyValue, vec![column(value)], value.ty);
        let rows = self.plans().counted_rows("rows", vec![]);
        let args = vec![column(&one.0), column(&rows.0)];
        self.scopes.wait(JoinKind::Left, grouped(plan, vec![], vec![one, rows]), vec![])?;
        Ok(self.conversions().with_origin_of(
            value,
            Expr::Function { function: Function::Operator(OperatorFunction::SingleRow), args, ty: value.ty },
        ))
    }

    /// `value IN (query)`. `filters`: only whether it is true matters.
    fn in_subquery(&mut self, value: &Ast, query: &Query, negated: bool, filters: bool) -> Result<Expr, SqlError> {
        let written = row(value).unwrap_or(std::borrow::Cow::Borrowed(std::slice::from_ref(value)));
        let values = written.iter().map(|value| self.expr(value)).collect::<Result<Vec<_>, _>>()?;
        let Relation { plan, columns } = self.query(query)?;
        if columns.len() != values.len() {
            let (a, b) = (values.len(), columns.len());
            return Err(SqlError::new(if a == 1 {
                format!("an IN subquery must return one column, not {b}")
            } else {
                format!("cannot compare rows of {a} and {b} values")
            }));
        }
        let mut on: Vec<(Expr, Expr)> = vec![];
        for (value, own) in values.into_iter().zip(&columns) {
            on.push(operand_pair(&self.conversions(), [value, column(own)], Purpose::Equality)?.into());
        }
        let nullable = on.iter().any(|(a, b)| self.columns.is_nullable(a) || self.columns.is_nullable(b));
        let apart = self.scopes.is_apart(&plan);
        // What is NULL counts as not found.
        let decided = !nullable || (filters && !negated);
        if decided || (apart && on.len() == 1) {
            let mark = self.plans().mark(!decided);
            let found = column(&mark);
            self.scopes.wait(JoinKind::LeftMark(mark), plan, on)?;
            return Ok(if negated { not(found) } else { found });
        }
        self.in_rows(query, plan, on, negated)
    }

    /// Rows of values, or a query that reads what is around it: also whether a row may be equal if what is NULL were known.
    fn in_rows(&mut self, query: &Query, plan: Plan, on: Vec<(Expr, Expr)>, negated: bool) -> Result<Expr, SqlError> {
        let mark = self.plans().mark(false);
        let found = column(&mark);
        let mut open = vec![];
        for of_query in [false, true] {
            if on.iter().any(|(value, own)| self.columns.is_nullable(if of_query { own } else { value })) {
                open.push(self.may_be_in(query, &on, of_query)?);
            }
        }
        self.scopes.wait(JoinKind::LeftMark(mark), plan, on)?;
        let open = balanced(BinaryOp::Or, open).unwrap_or_else(|| super::boolean(false));
        let branches = vec![(found, super::boolean(!negated)), (open, super::null(DataType::Bool))];
        Ok(Expr::Case { branches, otherwise: Some(Box::new(super::boolean(negated))), ty: DataType::Bool })
    }

    /// Whether a row of a query is not known to differ, among the pairs in which the row outside, or that `of_query`, has a NULL. Only these
    /// are compared one by one, and they are few as a rule.
    fn may_be_in(&mut self, query: &Query, on: &[(Expr, Expr)], of_query: bool) -> Result<Expr, SqlError> {
        let again = self.query(query)?;
        let (mut possible, mut nulls) = (vec![], vec![]);
        for ((value, own), field) in on.iter().zip(&again.columns) {
            // The columns of this copy in the place of those of the first.
            let mut other = own.clone();
            other.walk_mut(&mut |part| {
                if let Expr::Column(id, _) = part {
                    *id = field.id;
                }
            });
            nulls.push(folded(Expr::Unary {
                op: UnaryOp::IsNull,
                input: Box::new(if of_query { &other } else { value }.clone()),
            }));
            let equal = common_type::comparison(BinaryOp::Eq, value.clone(), other)?;
            possible.push(Expr::Unary { op: UnaryOp::IsNotFalse, input: Box::new(equal) });
        }
        let has_null = balanced(BinaryOp::Or, nulls).unwrap_or_else(|| super::boolean(false));
        let (rows, on) = match of_query {
            true => (filter(again.plan, has_null), vec![]),
            // A key that rows without a NULL do not find.
            false => (again.plan, vec![(has_null, super::boolean(true))]),
        };
        let mark = self.plans().mark(false);
        let open = column(&mark);
        // The condition reads the row outside: the subquery depends on it by that.
        let condition = balanced(BinaryOp::And, possible).unwrap_or_else(|| super::boolean(true));
        self.scopes.wait(JoinKind::LeftMark(mark), filter(rows, condition), on)?;
        Ok(open)
    }

    /// `value op ANY (query)`, `value op ALL (query)`.
    fn compared_with(&mut self, value: &Ast, op: &BinaryOperator, right: &Ast, all: bool) -> Result<Expr, SqlError> {
        let Some(query) = subquery(right) else { return self.compared_with_elements(value, op, right, all) };
        let Some(op) = comparison_operator(op) else {
            return Err(SqlError::unsupported("ANY or ALL without a comparison operator"));
        };
        match (op, all) {
            (BinaryOp::Eq, false) => return self.in_subquery(value, query, false, false),
            (BinaryOp::NotEq, true) => return self.in_subquery(value, query, true, false),
            _ => {}
        }
        let op = if all { opposite(op) } else { op };
        let value = self.expr(value)?;
        let Relation { plan, columns } = self.query(query)?;
        let [own] = &columns[..] else { return Err(SqlError::new("an ANY or ALL subquery must return one column")) };
        // The extremes are those of the comparison's order, which need not be the column's.
        let both = operand_pair(&self.conversions(), [value, column(own)], Purpose::Order)?;
        let [value, key] = both.map(|operand| comparison_key(operand, Purpose::Order));
        let least = self.plans().aggregated("least", F::Min, vec![key.clone()], key.data_type());
        let greatest = self.plans().aggregated("greatest", F::Max, vec![key.clone()], key.data_type());
        let (rows, known) = (self.plans().counted_rows("rows", vec![]), self.plans().counted_rows("known", vec![key]));
        let [low, high, count, present] = [&least, &greatest, &rows, &known].map(|(field, _)| column(field));
        self.scopes.wait(JoinKind::Left, grouped(plan, vec![], vec![least, greatest, rows, known]), vec![])?;
        let compare = |op, other: Expr| common_type::comparison(op, value.clone(), other);
        let holds = match op {
            BinaryOp::Lt | BinaryOp::LtEq => compare(op, high)?,
            BinaryOp::Gt | BinaryOp::GtEq => compare(op, low)?,
            _ => balanced(BinaryOp::Or, vec![compare(op, low)?, compare(op, high)?]).unwrap_or_else(|| super::boolean(false)),
        };
        let none = common_type::comparison(BinaryOp::Eq, count.clone(), integer(0))?;
        let missing = common_type::comparison(BinaryOp::Lt, present, count)?;
        let is_null = folded(Expr::Unary { op: UnaryOp::IsNull, input: Box::new(value) });
        let open = balanced(BinaryOp::Or, vec![is_null, missing]).unwrap_or_else(|| super::boolean(false));
        let branches = vec![(holds, super::boolean(true)), (none, super::boolean(false)), (open, super::null(DataType::Bool))];
        let any = Expr::Case { branches, otherwise: Some(Box::new(super::boolean(false))), ty: DataType::Bool };
        Ok(if all { not(any) } else { any })
    }
}

impl Plans<'_, '_> {
    /// Joins the subqueries of a condition and keeps the rows for which it is true.
    pub(super) fn kept(&mut self, plan: Plan, condition: Expr, mut waiting: Vec<Waiting>) -> Plan {
        let mut parts = Vec::from_iter(into_conjuncts(condition));
        for at in 0..waiting.len() {
            let JoinKind::LeftMark(mark) = &waiting[at].kind else { continue };
            let mark = mark.clone();
            let reads = |expr: &Expr| expr.columns().contains(&mark.id);
            let alone = parts.iter().filter(|part| reads(part)).count() == 1 && !others_read(&waiting, at, mark.id);
            let found = parts.iter().position(reads).filter(|_| alone);
            let Some(found) = found else { continue };
            let kind = match &parts[found] {
                Expr::Column(..) => JoinKind::LeftSemi,
                Expr::Unary { op: UnaryOp::Not, input } if !mark.nullable && input.as_column() == Some(mark.id) => {
                    JoinKind::LeftAnti
                }
                _ => continue,
            };
            waiting[at].kind = kind;
            parts.remove(found);
        }
        let plan = self.with_waiting(plan, waiting);
        match balanced(BinaryOp::And, parts) {
            Some(condition) => filter(plan, condition),
            None => plan,
        }
    }

    /// The rows of a plan beside what subqueries found for them.
    pub(super) fn with_waiting(&mut self, plan: Plan, waiting: Vec<Waiting>) -> Plan {
        waiting.into_iter().fold(plan, |left, Waiting { kind, plan: right, on, .. }| {
            let join =
                Join { kind, left, right, on, null_equals_null: false, residual: None, build: Side::Right, publishes: vec![] };
            Plan::new(Node::Join(Box::new(join)))
        })
    }

    fn mark(&mut self, nullable: bool) -> Field {
        self.columns.field("mark", DataType::Bool, nullable)
    }

    pub(super) fn counted_rows(&mut self, name: &str, args: Vec<Expr>) -> (Field, AggregateCall) {
        self.aggregated(name, F::Count, args, DataType::Int64)
    }

    pub(super) fn aggregated(&mut self, name: &str, function: F, args: Vec<Expr>, ty: DataType) -> (Field, AggregateCall) {
        let field = self.columns.field(name, ty, function != F::Count);
        (field, normalized(AggregateCall { function, args, distinct: false, filter: None, order_by: vec![], ty }))
    }
}

impl Scopes {
    pub(super) fn wait(&mut self, kind: JoinKind, plan: Plan, on: Vec<(Expr, Expr)>) -> Result<(), SqlError> {
        let scope = self.current()?;
        let of_rows = scope.in_aggregate;
        scope.waiting.push(Waiting { kind, plan, on, of_rows });
        Ok(())
    }

    /// Whether a subquery can run before the query.
    fn is_apart(&self, plan: &Plan) -> bool {
        stoa_plan::unnest::free_columns(plan).is_empty() && !self.reads_round(plan)
    }
}

fn others_read(waiting: &[Waiting], at: usize, mark: ColumnId) -> bool {
    let others = waiting.iter().enumerate().filter(|(other, _)| *other != at);
    let mut read = others.flat_map(|(_, other)| other.on.iter().flat_map(|(outer, _)| outer.columns()));
    read.any(|id| id == mark)
}

/// The conditions that AND connects.
fn conditions<'a>(written: &'a Ast, out: &mut Vec<&'a Ast>) {
    let mut rights = vec![];
    let mut at = written;
    loop {
        match at {
            Ast::Nested(inner) if matches!(&**inner, Ast::BinaryOp { op: BinaryOperator::And, .. }) => at = inner,
            Ast::BinaryOp { left, op: BinaryOperator::And, right } => {
                rights.push(&**right);
                at = left;
            }
            _ => break,
        }
    }
    out.push(at);
    for right in rights.into_iter().rev() {
        conditions(right, out);
    }
}

/// The parts of `value [NOT] IN (query)`, however it is written.
fn in_query(written: &Ast) -> Option<(&Ast, &Query, bool)> {
    match written {
        Ast::Nested(inner) => in_query(inner),
        Ast::UnaryOp { op: UnaryOperator::Not, expr } => in_query(expr).map(|(value, query, negated)| (value, query, !negated)),
        Ast::InSubquery { expr, subquery, negated } => Some((expr, subquery, *negated)),
        Ast::AnyOp { left, compare_op: BinaryOperator::Eq, right, .. } => Some((left, subquery(right)?, false)),
        Ast::AllOp { left, compare_op: BinaryOperator::NotEq, right } => Some((left, subquery(right)?, true)),
        _ => None,
    }
}

/// The query of a subquery, also in parentheses of its own.
pub(super) fn subquery(written: &Ast) -> Option<&Query> {
    match written {
        Ast::Subquery(query) => Some(query),
        Ast::Nested(inner) => subquery(inner),
        _ => None,
    }
}

/// The comparison that is true where this one is false.
fn opposite(op: BinaryOp) -> BinaryOp {
    match op {
        BinaryOp::Lt => BinaryOp::GtEq,
        BinaryOp::LtEq => BinaryOp::Gt,
        BinaryOp::Gt => BinaryOp::LtEq,
        BinaryOp::GtEq => BinaryOp::Lt,
        BinaryOp::Eq => BinaryOp::NotEq,
        other => other,
    }
}

/// What has a row exactly if the plan has one.
fn rows_alone(plan: Plan) -> Plan {
    match plan.node {
        Node::Project { input, .. } => rows_alone(*input),
        Node::Sort { input, fetch, skip: 0, .. } | Node::Limit { input, fetch, skip: 0 } if fetch != Some(0) => {
            rows_alone(*input)
        }
        Node::Aggregate(aggregate) if !aggregate.keys.is_empty() && aggregate.grouping_sets.is_empty() => {
            rows_alone(aggregate.input)
        }
        node => Plan { node, ..plan },
    }
}

pub(super) fn has_one_row_at_most(plan: &Plan) -> bool {
    plan.has_at_most_one_row(&|_| false)
}

/// Splits subqueries into those that are needed and the rest, both in their order. A subquery is needed if it is `required`, defines
/// a column in `read`, or is read by a needed one, as in `(SELECT ... FROM unnest((SELECT ...)))`.
pub(super) fn split_needed(
    mut waiting: Vec<Waiting>,
    mut read: Vec<ColumnId>,
    required: fn(&Waiting) -> bool,
) -> (Vec<Waiting>, Vec<Waiting>) {
    let (mut needed, mut rest) = (vec![], vec![]);
    while let Some(last) = waiting.pop() {
        if required(&last) || last.defines().iter().any(|id| read.contains(id)) {
            read.extend(stoa_plan::unnest::free_columns(&last.plan));
            read.extend(last.on.iter().flat_map(|(outer, _)| outer.columns()));
            needed.push(last);
        } else {
            rest.push(last);
        }
    }
    needed.reverse();
    rest.reverse();
    (needed, rest)
}
