//! CASE.

use sqlparser::ast::{CaseWhen, Expr as Ast};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::literals::cast_later;
use super::string_constants::resolved;
use super::{Calls, Functions, common_type, null, placed};
use crate::SqlError;

impl Calls<'_, '_> {
    /// `CASE [operand] WHEN ... THEN ... ELSE ... END`.
    pub(super) fn case(&mut self, operand: Option<&Ast>, cases: &[CaseWhen], otherwise: Option<&Ast>) -> Result<Expr, SqlError> {
        let operand = operand.map(|operand| self.expr(operand)).transpose()?;
        let mut conditions = Vec::with_capacity(cases.len());
        let mut results = Vec::with_capacity(cases.len() + 1);
        for CaseWhen { condition, result } in cases {
            let when = self.expr(condition)?;
            let when = match &operand {
                Some(operand) => self
                    .functions()
                    .copied(operand)
                    .and_then(|operand| self.conversions().case_operand(operand, &when))
                    .and_then(|operand| self.conversions().compared(BinaryOp::Eq, operand, when)),
                None => self.conversions().truth(when),
            };
            conditions.push(when.map_err(|error| placed(error, condition))?);
            results.push(self.expr(result)?);
        }
        results.extend(otherwise.map(|otherwise| self.expr(otherwise)).transpose()?);
        super::coercibility::yield_to_binary(&mut results);
        let results = self.conversions().times_chosen(results)?;
        let results = resolved(self.conversions().settings, results, cases.iter().map(|case| &case.result).chain(otherwise));
        chosen(conditions, self.conversions().strings_beside(self.conversions().truths_beside(results, false)?)?)
    }
}

impl Functions<'_, '_> {
    /// NULLIF as a CASE, for operands that are converted to be compared. The result is the unconverted `value`.
    pub(super) fn null_if(&mut self, value: &Expr, other: &Expr) -> Result<Expr, SqlError> {
        let equal = self.conversions().compared(BinaryOp::Eq, value.clone(), other.clone())?;
        chosen(vec![equal], vec![null(DataType::Null), self.copied(value)?])
    }
}

/// The result of the first condition that is true; there may be one more for none.
pub(super) fn chosen(conditions: Vec<Expr>, results: Vec<Expr>) -> Result<Expr, SqlError> {
    let ty = common_type::result_type(&results)?;
    // A text beside a number is no constant of the statement that must be read: it may never be asked for.
    let mut results = results.into_iter().map(|result| cast_later(result, ty));
    let mut branches: Vec<(Expr, Expr)> = Vec::with_capacity(conditions.len());
    for (condition, result) in conditions.into_iter().zip(results.by_ref()) {
        match condition {
            Expr::Literal(Literal { value: Value::Bool(true), .. }) => return Ok(case(branches, Some(result), ty)),
            Expr::Literal(_) => {}
            condition => branches.push((condition, result)),
        }
    }
    Ok(case(branches, results.next(), ty))
}

fn case(branches: Vec<(Expr, Expr)>, otherwise: Option<Expr>, ty: DataType) -> Expr {
    if branches.is_empty() {
        return otherwise.unwrap_or_else(|| null(ty));
    }
    Expr::Case { branches, otherwise: otherwise.map(Box::new), ty }
}
