//! Rows of values: `(a, b) < (1, 2)`, `(a, b) = (SELECT x, y ...)`, `SET (a, b) = (SELECT x, y ...)`.

use std::borrow::Cow;

use sqlparser::ast::{BinaryOperator, Expr as Ast, Function as Call, Query, Value as Written};
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{AggregateFunction, BinaryOp, DataType, Expr, JoinKind};

use super::operators::{balanced, not};
use super::set_operations::grouped;
use super::spelling::{binary, number, plain_args};
use super::subqueries::{has_one_row_at_most, subquery};
use super::{Expressions, Relation, boolean, column};
use crate::SqlError;
pub(super) use crate::syntax::{PART, row};

/// `(a, b) IS [NOT] NULL`, which is true if the test is true for every value.
pub(super) fn null_test(values: &[Ast], test: fn(Box<Ast>) -> Ast) -> Option<Ast> {
    match values {
        [] => None,
        // A nested row is a value that is not NULL.
        [value] => Some(test(Box::new(if row(value).is_some() { number(0) } else { value.clone() }))),
        _ => {
            let (left, right) = values.split_at(values.len() / 2);
            Some(binary(Box::new(null_test(left, test)?), BinaryOperator::And, Box::new(null_test(right, test)?)))
        }
    }
}

/// A side of a comparison of rows.
enum Side<'r> {
    Written(Cow<'r, [Ast]>),
    /// Of a subquery.
    Bound(Vec<Expr>),
}

impl Side<'_> {
    fn len(&self) -> usize {
        match self {
            Side::Written(values) => values.len(),
            Side::Bound(values) => values.len(),
        }
    }
}

impl Expressions<'_, '_> {
    /// `(a, b) op (x, y)`; `None` if neither side is a row.
    pub(super) fn compared_rows(&mut self, op: BinaryOp, left: &Ast, right: &Ast) -> Result<Option<Expr>, SqlError> {
        if row(left).is_none() && row(right).is_none() {
            return Ok(None);
        }
        let (left, right) = match (self.side(left)?, self.side(right)?) {
            (Some(left), Some(right)) => (left, right),
            (None, _) => {
                return self.struct_and_row(left, right).and_then(|(a, b)| self.conversions().compared(op, a, b)).map(Some);
            }
            (_, None) => {
                return self.struct_and_row(right, left).and_then(|(b, a)| self.conversions().compared(op, a, b)).map(Some);
            }
        };
        if left.len() != right.len() {
            return Err(SqlError::new(format!("cannot compare rows of {} and {} values", left.len(), right.len())));
        }
        self.by_first_difference(op, &left, &right).map(Some)
    }

    fn side<'r>(&mut self, written: &'r Ast) -> Result<Option<Side<'r>>, SqlError> {
        if let Some(values) = row(written) {
            return Ok(Some(Side::Written(values)));
        }
        subquery(written).map(|query| self.row_of(query).map(Side::Bound)).transpose()
    }

    /// The operands of a comparison between a struct and a row constructor.
    fn struct_and_row(&mut self, written: &Ast, other: &Ast) -> Result<(Expr, Expr), SqlError> {
        let (value, values) = (self.expr(written)?, row(other).unwrap_or_default());
        match value.data_type() {
            DataType::Struct(ty) if ty.fields().len() == values.len() => Ok((value, self.calls().row_constructor(&values)?)),
            _ => Err(super::placed(SqlError::new(format!("{written} is not a row of {} values", values.len())), written)),
        }
    }

    /// The first values that differ decide on the order of rows.
    fn by_first_difference(&mut self, op: BinaryOp, left: &Side<'_>, right: &Side<'_>) -> Result<Expr, SqlError> {
        use BinaryOp::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
        let both = |op, parts| balanced(op, parts).ok_or_else(|| SqlError::new("an empty row"));
        let (equal, negated) = match op {
            Eq | IsNotDistinctFrom => (op, false),
            NotEq => (Eq, true),
            IsDistinctFrom => (IsNotDistinctFrom, true),
            _ => {
                let (strict, loose) = if matches!(op, Lt | LtEq) { (Lt, LtEq) } else { (Gt, GtEq) };
                let last = left.len().saturating_sub(1);
                // Each value adds two levels.
                let most = super::budget::MAX_EXPRESSION_DEPTH / 2;
                if last >= most {
                    return Err(SqlError::new(format!("rows of more than {most} values can only be compared for equality")));
                }
                let mut condition = self.values_compared(op, left, right, last)?;
                for at in (0..last).rev() {
                    let equal = self.values_compared(Eq, left, right, at)?;
                    let differs = self.values_compared(strict, left, right, at)?;
                    condition = both(BinaryOp::Or, vec![differs, both(BinaryOp::And, vec![equal, condition])?])?;
                }
                // It follows from the others, and scans can use it.
                let first = if last > 0 { self.values_compared(loose, left, right, 0)? } else { boolean(true) };
                return both(BinaryOp::And, vec![first, condition]);
            }
        };
        let parts = (0..left.len()).map(|at| self.values_compared(equal, left, right, at)).collect::<Result<Vec<_>, _>>()?;
        let all = both(BinaryOp::And, parts)?;
        Ok(if negated { not(all) } else { all })
    }

    fn values_compared(&mut self, op: BinaryOp, left: &Side<'_>, right: &Side<'_>, at: usize) -> Result<Expr, SqlError> {
        let mut value = |side: &Side<'_>| match side {
            Side::Written(values) => self.expr(&values[at]),
            Side::Bound(values) => Ok(values[at].clone()),
        };
        match (left, right) {
            (Side::Written(left), Side::Written(right)) => self.compare(op, &left[at], &right[at]),
            _ => {
                let (left, right) = (value(left)?, value(right)?);
                self.conversions().compared(op, left, right)
            }
        }
    }

    /// The values of the only row of a subquery.
    fn row_of(&mut self, query: &Query) -> Result<Vec<Expr>, SqlError> {
        let Relation { plan, columns } = self.query(query)?;
        if has_one_row_at_most(&plan) {
            self.scopes.wait(JoinKind::Left, plan, vec![])?;
            self.columns.pad(&columns);
            return Ok(columns.iter().map(column).collect());
        }
        // More than one row is an error where a value is asked for.
        let rows = self.plans().counted_rows("rows", vec![]);
        let mut calls = vec![rows.clone()];
        let values = columns.iter().map(|own| {
            let one = self.plans().aggregated(&own.name, AggregateFunction::AnyValue, vec![column(own)], own.ty);
            let args = vec![column(&one.0), column(&rows.0)];
            calls.push(one);
            Expr::Function { function: Function::Operator(OperatorFunction::SingleRow), args, ty: own.ty }
        });
        let values = values.collect();
        self.scopes.wait(JoinKind::Left, grouped(plan, vec![], calls), vec![])?;
        Ok(values)
    }

    /// A value of [`PART`]. All parts are of the same row.
    pub(super) fn part_of_row(&mut self, call: &Call) -> Result<Expr, SqlError> {
        let args = plain_args(call).unwrap_or_default();
        let [Ast::Subquery(query), at, columns] = &args[..] else { return Err(SqlError::new("expected a subquery")) };
        let known = self.scopes.current()?.rows.iter().find(|(known, _)| known == &**query);
        let values = match known.map(|(known, values)| (sqlparser::ast::Spanned::span(known), values.clone())) {
            Some((place, values)) => {
                if place != sqlparser::ast::Spanned::span(&**query) {
                    self.lifter().share_no_literals();
                }
                values
            }
            None => {
                let values = self.row_of(query)?;
                self.scopes.current()?.rows.push(((**query).clone(), values.clone()));
                values
            }
        };
        let wanted = digits(columns).unwrap_or_default();
        match digits(at).and_then(|at| values.get(at)).filter(|_| values.len() == wanted) {
            Some(value) => Ok(value.clone()),
            None => Err(SqlError::new(format!("cannot assign {wanted} columns from a subquery that returns {}", values.len()))),
        }
    }
}

fn digits(written: &Ast) -> Option<usize> {
    match written {
        Ast::Value(value) => match &value.value {
            Written::Number(digits, _) => digits.parse().ok(),
            _ => None,
        },
        _ => None,
    }
}
