//! Quotients of exact numbers in MySQL. They are shown with four more digits behind the point than the dividend has, and are computed with
//! more, so that `1 / 3 * 100` is 33.3333 and not 33.3300.

use stoa_plan::functions::{ConditionFunction, Function, MySqlFunction, NumberFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Value};

use crate::SqlError;
use crate::bind::literals::{cast, folded};
use crate::bind::{Columns, Conversions, integer, null, numbers};
use crate::dialect::SqlMode;

/// Digits behind the point that a quotient shows more than its dividend: MySQL's `div_precision_increment`.
const SHOWN: i8 = 4;
/// Digits that it has besides.
const HIDDEN: i8 = 5;
/// The most digits behind the point that are shown.
const MAX_SHOWN: i8 = 30;
/// The most digits of a DECIMAL.
const MAX_DIGITS: i8 = 38;

impl Conversions<'_> {
    /// `left / right`.
    pub(super) fn quotient(&self, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let types = (left.data_type(), right.data_type());
        let (left, right) = (numbers::as_operand(left, types.1)?, numbers::as_operand(right, types.0)?);
        let right = self.divisor(right)?;
        let is_exact = |expr: &Expr| expr.data_type().is_integer() || matches!(expr.data_type(), DataType::Decimal { .. });
        if !is_exact(&left) || !is_exact(&right) {
            return numbers::arithmetic(BinaryOp::Div, left, right);
        }
        let ((digits, scale), (_, divisor)) = (numbers::digits(left.data_type()), numbers::digits(right.data_type()));
        let whole = (digits - scale + divisor) as i8;
        let shown = (self.columns.scale(&left) + SHOWN).min(MAX_SHOWN);
        if whole + shown >= MAX_DIGITS && !self.settings.dialect.has(SqlMode::CONVERSIONS) {
            // A hidden digit would take the place of one before the point.
            let wide = |scale: i8| DataType::Decimal { precision: MAX_DIGITS as u8, scale };
            let args = vec![cast(left, wide(scale as i8))?, cast(right, wide(divisor as i8))?, integer(shown.into())];
            return Ok(folded(Expr::Function {
                function: Function::MySql(MySqlFunction::RoundedQuotient),
                args,
                ty: wide(shown),
            }));
        }
        // The division truncates, so rounding needs at least one hidden digit.
        let fewest = if self.settings.dialect.has(SqlMode::CONVERSIONS) && shown <= 2 * HIDDEN { HIDDEN } else { 1 };
        let scale = (shown + HIDDEN).min((MAX_DIGITS - whole).max(shown + fewest));
        let ty = DataType::Decimal { precision: (whole + scale).min(MAX_DIGITS) as u8, scale };
        let value = Expr::Binary { op: BinaryOp::Div, left: Box::new(left), right: Box::new(right), ty };
        // A constant without hidden digits can be compared with integers.
        let (known, fewer) = (folded(value.clone()), rounded(ty, shown));
        match cast(known.clone(), fewer)? {
            short @ Expr::Literal(_) if cast(short.clone(), ty)? == known => Ok(short),
            _ => Ok(value),
        }
    }

    /// What a number is divided by: NULL in the place of 0, but in statements that change rows, where that is an error.
    pub(in crate::bind) fn divisor(&self, value: Expr) -> Result<Expr, SqlError> {
        let ty = value.data_type();
        if !self.settings.dialect.is_mysql() || self.settings.changes || !ty.is_numeric() {
            return Ok(value);
        }
        let zero = cast(integer(0), ty)?;
        if value == zero {
            return Ok(null(ty));
        }
        if matches!(value, Expr::Literal(_)) {
            return Ok(value);
        }
        let function = Function::Condition(ConditionFunction::NullIf);
        Ok(Expr::Function { function, args: vec![value, zero], ty })
    }

    /// A value with the digits that MySQL shows of it.
    pub(in crate::bind) fn as_shown(&self, value: Expr) -> Expr {
        if !self.settings.dialect.is_mysql() {
            return value;
        }
        let ty = value.data_type();
        match self.columns.shown_scale(&value) {
            Some(shown) => Expr::Cast { input: Box::new(value), ty: rounded(ty, shown), safe: false },
            None => value,
        }
    }
}

/// The operands of a comparison. MySQL compares exact numbers by the digits that it shows.
///
/// Without `mysql_conversions` a quotient stays exact, except beside a column or subquery that may hold the same quotient rounded.
pub(super) fn compared(rules: &Conversions<'_>, mut values: Vec<Expr>) -> Vec<Expr> {
    let is_approximate = |value: &Expr| matches!(value.data_type(), DataType::Float32 | DataType::Float64);
    if rules.columns.has_legacy_rules || values.iter().any(is_approximate) {
        return values;
    }
    let scale = |value: &Expr| if let DataType::Decimal { scale, .. } = value.data_type() { Some(scale) } else { None };
    let scales: Vec<i8> = values.iter().filter(|value| !matches!(value, Expr::Literal(_))).filter_map(scale).collect();
    for value in &mut values {
        if rules.columns.shown_scale(value).is_some_and(|shown| super::has_all_conversions(rules) || scales.contains(&shown)) {
            *value = rounded_to(value.clone(), rules.columns.scale(value));
        }
    }
    values
}

/// The input of an explicit cast. A DECIMAL with a larger scale shows the hidden digits.
pub(super) fn cast_input(rules: &Conversions<'_>, value: Expr, ty: DataType) -> Expr {
    match (ty, rules.columns.shown_scale(&value)) {
        (DataType::Decimal { scale, .. }, Some(shown)) if shown < scale && !rules.columns.has_legacy_rules => {
            rounded_to(value, scale)
        }
        _ => value,
    }
}

/// `round(value, digits)`, which hides no digits.
fn rounded_to(value: Expr, digits: i8) -> Expr {
    let function = Function::Number(NumberFunction::Round);
    let ty = function.signature().result(&[value.data_type(), DataType::Int64], &[None, Some(Value::Int(digits.into()))]);
    folded(Expr::Function { function, args: vec![folded(value), integer(digits.into())], ty })
}

impl Columns {
    /// Digits behind the point that are shown.
    fn scale(&self, value: &Expr) -> i8 {
        let own = if let DataType::Decimal { scale, .. } = value.data_type() { scale } else { 0 };
        self.shown_scale(value).unwrap_or(own)
    }

    /// The same if the value has more.
    pub(in crate::bind) fn shown_scale(&self, value: &Expr) -> Option<i8> {
        let DataType::Decimal { scale, .. } = value.data_type() else { return None };
        let most = |parts: &mut dyn Iterator<Item = &Expr>| parts.map(|part| self.scale(part)).max();
        let shown = match value {
            Expr::Column(id, _) => *self.quotients.get(id)?,
            Expr::Parameter(id, _) => *self.quotients.get(&self.parameters.get(id.0 as usize)?.0)?,
            Expr::Binary { op: BinaryOp::Div, left, .. } => (self.scale(left) + SHOWN).min(MAX_SHOWN),
            Expr::Binary { op: BinaryOp::Mul, left, right, .. } => self.scale(left) + self.scale(right),
            Expr::Binary { left, right, .. } => self.scale(left).max(self.scale(right)),
            Expr::Unary { input, .. } => self.scale(input),
            Expr::Cast { input, .. } if matches!(input.data_type(), DataType::Decimal { .. }) => self.shown_scale(input)?,
            Expr::Case { branches, otherwise, .. } => {
                most(&mut branches.iter().map(|(_, result)| result).chain(otherwise.as_deref()))?
            }
            Expr::Function { function: Function::Condition(_) | Function::Number(NumberFunction::Abs), args, .. } => {
                most(&mut args.iter())?
            }
            _ => return None,
        };
        (shown < scale).then_some(shown)
    }
}

/// A DECIMAL with fewer digits behind the point.
fn rounded(ty: DataType, shown: i8) -> DataType {
    match ty {
        DataType::Decimal { precision, scale } if shown < scale => {
            DataType::Decimal { precision: (precision - (scale - shown) as u8 + 1).min(MAX_DIGITS as u8), scale: shown }
        }
        ty => ty,
    }
}
