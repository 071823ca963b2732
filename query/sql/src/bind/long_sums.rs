//! Sums with more terms than an expression may have levels, such as a linear model over a wide table.
//!
//! They become one call with a list of terms, so that nothing recurses over them. Terms are still added from left to right, each in the
//! type that its operator would have.

use sqlparser::ast::{BinaryOperator, Expr as Ast};
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::budget::MAX_EXPRESSION_DEPTH;
use super::{Expressions, placed};
use crate::SqlError;

pub(super) const SUM: Function = Function::Operator(OperatorFunction::SumInOrder);
/// Shorter sums stay operators, which the optimizer understands. They leave some levels to their terms and to the expressions around them.
const LEAST_STEPS: usize = MAX_EXPRESSION_DEPTH - 50;

/// An addition or a subtraction: its left operand, its operator and its right operand.
type Step<'w> = (&'w Ast, &'w BinaryOperator, &'w Ast);

fn step(written: &Ast) -> Option<Step<'_>> {
    let Ast::BinaryOp { left, op: op @ (BinaryOperator::Plus | BinaryOperator::Minus), right } = written else { return None };
    // MySQL's INTERVAL is part of its operator.
    (!matches!(**right, Ast::Interval(_)) && !matches!(**left, Ast::Interval(_))).then_some((left, op, right))
}

impl Expressions<'_, '_> {
    /// `None` unless the expression is a long sum.
    pub(super) fn long_sum(&mut self, written: &Ast) -> Result<Option<Expr>, SqlError> {
        let steps = || std::iter::successors(step(written), |(left, ..)| step(left));
        let Some((first, ..)) = steps().skip(LEAST_STEPS).last() else { return Ok(None) };
        let (mut sum, mut levels) = (self.expr(first)?, 0);
        for (left, op, right) in Vec::from_iter(steps()).into_iter().rev() {
            let term = self.expr(right)?;
            let is_extended;
            (sum, is_extended) =
                flattened(self.of_operands((sum, term), op, [left, right]).map_err(|error| placed(error, right))?);
            levels += usize::from(!is_extended && !matches!(sum, Expr::Literal(_)));
            if levels > MAX_EXPRESSION_DEPTH {
                return Err(super::budget::expression_too_deep());
            }
        }
        Ok(Some(sum))
    }
}

/// An addition or a subtraction as a call, if it keeps the type of its left operand. Also returns whether that was such a call before.
fn flattened(expr: Expr) -> (Expr, bool) {
    match expr {
        Expr::Binary { op: op @ (BinaryOp::Add | BinaryOp::Sub), left, right, ty }
            if ty.is_numeric() && left.data_type() == ty && right.data_type().is_numeric() =>
        {
            let (mut args, is_extended) = match *left {
                Expr::Function { function: SUM, args, .. } => (args, true),
                first => (vec![first, Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(String::new()) })], false),
            };
            if let Expr::Literal(Literal { value: Value::Str(signs), .. }) = &mut args[1] {
                signs.push(if op == BinaryOp::Add { '+' } else { '-' });
            }
            args.push(*right);
            (Expr::Function { function: SUM, args, ty }, is_extended)
        }
        other => (other, false),
    }
}
