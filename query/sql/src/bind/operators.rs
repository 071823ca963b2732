//! Operators of two operands, lists and patterns.

use sqlparser::ast::{BinaryOperator, Expr as Ast, ValueWithSpan};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, UnaryOp, Value};

use super::comparison::membership;
use super::expression::{comparison_operator, constant_text};
use super::lifting::is_constant;
use super::literals::{cast, folded, is_text};
use super::nested_operators::is_container;
use super::rows::row;
use super::{Conversions, Expressions, Functions, collations, common_type, json, numbers};
use crate::SqlError;
use crate::dialect::SqlMode;

/// The operator for MySQL's `concat`. Unlike `||`, it never adds an element to an array.
pub(super) const CONCAT: &str = "concat";

impl Expressions<'_, '_> {
    pub(super) fn binary(&mut self, whole: &Ast, left: &Ast, op: &BinaryOperator, right: &Ast) -> Result<Expr, SqlError> {
        if let (BinaryOperator::And | BinaryOperator::Or, _) = (op, ()) {
            return self.chain(whole, op);
        }
        if *op == BinaryOperator::Spaceship
            && self.settings.native_types
            && !self.settings.dialect.is_mysql()
            && row(left).or(row(right)).is_none()
        {
            let (left, right) = (self.expr(left)?, self.expr(right)?);
            return self.functions().distance_or_equality(left, right);
        }
        if let Some(op) = comparison_operator(op) {
            return self.compare(op, left, right);
        }
        if self.settings.dialect.is_mysql()
            && let Some(time) = self.calls().interval_operation(left, op, right)?
        {
            return Ok(time);
        }
        let written = [left, right];
        let (mut left, mut right) = (self.expr(left)?, self.expr(right)?);
        use BinaryOperator as O;
        if self.lifting.is_some() && matches!(op, O::Plus | O::Minus | O::Multiply) {
            (left, right) = self.lifter().lifted_operands((left, right), written, *op != O::Multiply);
        }
        let (left, right) = super::string_constants::resolved_operands(self.settings, op, (left, right), written);
        self.functions().operation(left, op, right)
    }

    /// A chain of AND or OR as a tree of least depth, in the same order.
    fn chain(&mut self, whole: &Ast, op: &BinaryOperator) -> Result<Expr, SqlError> {
        let mut written = Vec::new();
        operands(whole, op, &mut written);
        let mut parts = Vec::with_capacity(written.len());
        for part in written {
            let value = self.expr(part)?;
            parts.push(self.conversions().truth(value).map_err(|error| super::placed(error, part))?);
        }
        let (op, neutral) = if *op == BinaryOperator::And { (BinaryOp::And, true) } else { (BinaryOp::Or, false) };
        let is = |part: &Expr, value: bool| matches!(part, Expr::Literal(literal) if literal.value == Value::Bool(value));
        parts.retain(|part| !is(part, neutral));
        if let Some(decided) = parts.iter().find(|part| is(part, !neutral)) {
            return Ok(decided.clone());
        }
        if op == BinaryOp::Or {
            parts = equalities_as_lists(parts);
        }
        Ok(balanced(op, parts).unwrap_or_else(|| super::boolean(neutral)))
    }

    /// `left op right`, of values or of rows of them.
    pub(super) fn compare(&mut self, op: BinaryOp, left: &Ast, right: &Ast) -> Result<Expr, SqlError> {
        if let Some(comparison) = self.compared_rows(op, left, right)? {
            return Ok(comparison);
        }
        let written = [left, right];
        let (left, right) = (self.expr(left)?, self.expr(right)?);
        let of_constant = written[usize::from(super::conversion::constant(&left).is_none())];
        let comparison = self.conversions().compared(op, left, right).map_err(|error| {
            // What is no value of the other type is the constant.
            let constant = written.into_iter().find(|side| matches!(side, Ast::Value(_)));
            constant.map_or(error.clone(), |constant| super::placed(error, constant))
        })?;
        Ok(self.lifter().lifted(comparison, of_constant))
    }

    pub(super) fn in_list(&mut self, value: &Ast, list: &[Ast], negated: bool) -> Result<Expr, SqlError> {
        if row(value).is_some() {
            let equal = |item| self.compare(BinaryOp::Eq, value, item).map_err(|error| super::placed(error, item));
            let parts = list.iter().map(equal).collect::<Result<Vec<_>, _>>()?;
            let any = balanced(BinaryOp::Or, parts).ok_or_else(|| SqlError::new("an empty list"))?;
            return Ok(if negated { not(any) } else { any });
        }
        let value = self.expr(value)?;
        let items = list.iter().map(|item| self.expr(item)).collect::<Result<_, _>>()?;
        let test = membership(&mut self.functions(), value, items, negated)?;
        Ok(self.lifter().lifted_list(test, list))
    }

    pub(super) fn pattern(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let (value, pattern, escape, how) = match written {
            Ast::Like { negated, expr, pattern, escape_char, .. } => (expr, pattern, escape_char, (*negated, false)),
            Ast::ILike { negated, expr, pattern, escape_char, .. } => (expr, pattern, escape_char, (*negated, true)),
            Ast::RLike { negated, expr, pattern, .. } => {
                let op = if *negated { BinaryOp::RegexNotMatch } else { BinaryOp::RegexMatch };
                let operands = [self.expr(expr)?, self.expr(pattern)?];
                return self.conversions().regex_match(op, operands);
            }
            Ast::SimilarTo { negated, expr, pattern, escape_char } => {
                let (value, pattern) = (self.expr(expr)?, self.expr(pattern)?);
                let escape = escape_of(escape_char.as_ref())?;
                let pattern = constant_text(&pattern).ok_or_else(|| SqlError::new("SIMILAR TO requires a constant pattern"))?;
                let pattern = Literal { ty: DataType::Utf8, value: Value::Str(similar(pattern, escape.unwrap_or('\\'))) };
                let op = if *negated { BinaryOp::RegexNotMatch } else { BinaryOp::RegexMatch };
                return regular(op, value, Expr::Literal(pattern));
            }
            _ => return Err(SqlError::unsupported(format!("the expression {written}"))),
        };
        let mut escape = escape_of(escape.as_ref())?;
        if self.settings.dialect.has(SqlMode::NO_BACKSLASH_ESCAPES) {
            escape = escape.or(Some('\0'));
        }
        let (tested, written_pattern, pattern) = (self.expr(value)?, pattern, self.expr(pattern)?);
        let [value, pattern] = self.conversions().like_arguments(tested.clone(), pattern)?;
        let is_array = pattern.data_type().element().is_some() || pattern.data_type() == DataType::JsonArray;
        if !is_array || !matches!(written, Ast::Like { any: true, .. } | Ast::ILike { any: true, .. }) {
            return Ok(self.lifter().lifted_pattern(like(value, pattern, escape, how)?, &tested, escape, written_pattern));
        }
        let found = self.functions().quantified(pattern, false, |_, pattern| like(value, pattern, escape, (false, how.1)))?;
        Ok(if how.0 { not(found) } else { found })
    }
}

impl Functions<'_, '_> {
    fn concatenate_text(&self, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let is_bytes = |value: &Expr| matches!(value.data_type(), DataType::Binary | DataType::Bit(_));
        if self.settings.dialect.is_mysql() && (is_bytes(&left) || is_bytes(&right)) {
            return self.conversions().concatenate_bytes(left, right);
        }
        let mut both = [left, right];
        super::coercibility::yield_to_binary(&mut both);
        let [left, right] = both;
        let collation = collations::derived([&left, &right]);
        Ok(collations::applied(concatenation(self.conversions().text(left)?, self.conversions().text(right)?)?, collation))
    }

    fn operation(&mut self, left: Expr, op: &BinaryOperator, right: Expr) -> Result<Expr, SqlError> {
        use BinaryOperator as O;
        match op {
            O::Arrow | O::HashArrow => json::at(self.conversions().as_member(left)?, right, false),
            O::LongArrow | O::HashLongArrow => self.conversions().unquoted_at(self.conversions().as_member(left)?, right),
            O::AtArrow => super::namesakes::containment(self, left, right),
            O::ArrowAt => super::namesakes::containment(self, right, left),
            O::PGOverlap => self.overlaps(left, right),
            O::HashMinus => json::without(self.conversions().as_member(left)?, right),
            O::Minus
                if is_container(&left)
                    && !(self.settings.native_types && left.data_type().element().is_some())
                    && is_place(&right) =>
            {
                self.without_member(left, right)
            }
            O::Plus => self.conversions().arithmetic(BinaryOp::Add, left, right),
            O::Minus => self.conversions().arithmetic(BinaryOp::Sub, left, right),
            O::Multiply => self.conversions().arithmetic(BinaryOp::Mul, left, right),
            O::Divide => self.conversions().arithmetic(BinaryOp::Div, left, right),
            O::Modulo => self.conversions().arithmetic(BinaryOp::Mod, left, right),
            O::MyIntegerDivide | O::DuckIntegerDivide => self.integer_division(left, right),
            O::StringConcat if is_container(&left) || is_container(&right) => self.concatenate(left, right),
            O::StringConcat => self.concatenate_text(left, right),
            O::Custom(name) if name == CONCAT && is_container(&left) && is_container(&right) => self.concatenate(left, right),
            O::Custom(name) if name == CONCAT => self.concatenate_text(left, right),
            O::BitwiseAnd => self.conversions().bitwise(BinaryOp::BitAnd, left, right),
            O::BitwiseOr => self.conversions().bitwise(BinaryOp::BitOr, left, right),
            O::BitwiseXor | O::PGBitwiseXor => self.conversions().bitwise(BinaryOp::BitXor, left, right),
            O::PGBitwiseShiftLeft => self.conversions().bitwise(BinaryOp::ShiftLeft, left, right),
            O::PGBitwiseShiftRight => self.conversions().bitwise(BinaryOp::ShiftRight, left, right),
            O::Xor => {
                let conditions = |ty| matches!(ty, DataType::Bool | DataType::Null);
                if !(self.settings.dialect.is_mysql() || conditions(left.data_type()) && conditions(right.data_type())) {
                    return Err(SqlError::new("XOR requires boolean operands: use a ^ b for bitwise XOR"));
                }
                common_type::comparison(BinaryOp::NotEq, self.conversions().truth(left)?, self.conversions().truth(right)?)
            }
            O::PGRegexMatch | O::Regexp => self.conversions().regex_match(BinaryOp::RegexMatch, [left, right]),
            O::PGRegexIMatch => regular(BinaryOp::RegexIMatch, left, right),
            O::PGRegexNotMatch => regular(BinaryOp::RegexNotMatch, left, right),
            O::PGRegexNotIMatch => regular(BinaryOp::RegexNotIMatch, left, right),
            O::PGLikeMatch => like(left, right, None, (false, false)),
            O::PGILikeMatch => like(left, right, None, (false, true)),
            O::PGNotLikeMatch => like(left, right, None, (true, false)),
            O::PGNotILikeMatch => like(left, right, None, (true, true)),
            other => Err(SqlError::unsupported(format!("the operator {other}"))),
        }
    }

    fn integer_division(&self, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let left = self.columns.record_text_as(left, self.columns.record_number_type());
        let (left, right) = (
            self.conversions().numeric_operand(self.conversions().number(left)?)?,
            self.conversions().divisor(self.conversions().numeric_operand(right)?)?,
        );
        let quotient = self.conversions().exact_whole_quotient(&left, &right).map_or_else(|| whole_quotient(left, right), Ok)?;
        Ok(self.columns.without_origin(quotient))
    }
}

impl Conversions<'_> {
    /// The operands of LIKE as the strings that the dialect matches.
    pub(super) fn like_arguments(&self, value: Expr, pattern: Expr) -> Result<[Expr; 2], SqlError> {
        let [value, pattern] = self.coerced([self.time_as_text(value)?, pattern]);
        self.like_strings(value, pattern)
    }

    fn regex_match(&self, op: BinaryOp, operands: [Expr; 2]) -> Result<Expr, SqlError> {
        let [value, pattern] = self.coerced(operands);
        let pattern = super::mysql::regex_operand(self, pattern)?;
        regular(op, value, pattern)
    }
}

fn escape_of(written: Option<&ValueWithSpan>) -> Result<Option<char>, SqlError> {
    let Some(written) = written else { return Ok(None) };
    let text = written.value.clone().into_string().unwrap_or_default();
    let mut characters = text.chars();
    match (characters.next(), characters.next()) {
        // Without one, a character that no text has.
        (None, _) => Ok(Some('\0')),
        (Some(escape), None) => Ok(Some(escape)),
        _ => Err(SqlError::at("ESCAPE requires one character", written.span.start)),
    }
}

/// A pattern of SIMILAR TO as a regular expression for the whole text.
fn similar(pattern: &str, escape: char) -> String {
    let mut expression = String::from("^(?:");
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        match character {
            '%' => expression.push_str(".*"),
            '_' => expression.push('.'),
            '.' | '^' | '$' => expression.extend(['\\', character]),
            _ if character == escape => {
                let literal = characters.next().unwrap_or(character);
                if literal.is_ascii_punctuation() {
                    expression.push('\\');
                }
                expression.push(literal);
            }
            _ => expression.push(character),
        }
    }
    expression + ")$"
}

/// The operands of a chain of one operator, without recursion to the left.
fn operands<'a>(written: &'a Ast, op: &BinaryOperator, out: &mut Vec<&'a Ast>) {
    let mut rights = Vec::new();
    let mut at = written;
    loop {
        match at {
            Ast::Nested(inner) if matches!(&**inner, Ast::BinaryOp { op: found, .. } if found == op) => at = inner,
            Ast::BinaryOp { left, op: found, right } if found == op => {
                rights.push(&**right);
                at = left;
            }
            _ => break,
        }
    }
    out.push(at);
    for right in rights.into_iter().rev() {
        match right {
            Ast::BinaryOp { op: found, .. } if found == op => operands(right, op, out),
            Ast::Nested(inner) if matches!(&**inner, Ast::BinaryOp { op: found, .. } if found == op) => operands(inner, op, out),
            _ => out.push(right),
        }
    }
}

pub(super) fn not(condition: Expr) -> Expr {
    folded(Expr::Unary { op: UnaryOp::Not, input: Box::new(condition) })
}

/// The operands under one operator, as a tree that is not deeper than it must be; `None` of nothing.
pub(super) fn balanced(op: BinaryOp, mut operands: Vec<Expr>) -> Option<Expr> {
    if operands.len() < 2 {
        return operands.pop();
    }
    let right = operands.split_off(operands.len().div_ceil(2));
    let (left, right) = (Box::new(balanced(op, operands)?), Box::new(balanced(op, right)?));
    Some(Expr::Binary { op, left, right, ty: DataType::Bool })
}

/// `x = 1 OR x = 2 OR y` is `x IN (1, 2) OR y`: scans want lists whole.
fn equalities_as_lists(operands: Vec<Expr>) -> Vec<Expr> {
    let mut collected: Vec<Expr> = Vec::with_capacity(operands.len());
    // Lists stay few: one for each column that is compared with literals.
    let mut lists: Vec<usize> = Vec::new();
    for operand in operands {
        let (input, mut candidates) = match operand {
            Expr::Binary { op: BinaryOp::Eq, left, right, .. } if matches!(*left, Expr::Column(..)) && is_constant(&right) => {
                (left, vec![*right])
            }
            Expr::InList { input, list, negated: false }
                if matches!(*input, Expr::Column(..))
                    && list.iter().all(|item| matches!(item, Expr::Literal(_)) || is_constant(item)) =>
            {
                (input, list)
            }
            other => {
                collected.push(other);
                continue;
            }
        };
        let known = lists.iter().find(|at| matches!(&collected[**at], Expr::InList { input: known, .. } if *known == input));
        match known {
            Some(at) => {
                if let Expr::InList { list, .. } = &mut collected[*at] {
                    list.append(&mut candidates);
                }
            }
            None => {
                lists.push(collected.len());
                collected.push(Expr::InList { input, list: candidates, negated: false });
            }
        }
    }
    let single = |expr| match expr {
        Expr::InList { input, mut list, negated: false } if list.len() == 1 => {
            Expr::Binary { op: BinaryOp::Eq, left: input, right: Box::new(list.remove(0)), ty: DataType::Bool }
        }
        other => other,
    };
    collected.into_iter().map(single).collect()
}

/// `a DIV b`: without the remainder the division leaves no fraction to round.
fn whole_quotient(left: Expr, right: Expr) -> Result<Expr, SqlError> {
    let rest = numbers::arithmetic(BinaryOp::Mod, left.clone(), right.clone())?;
    let without = numbers::arithmetic(BinaryOp::Sub, left, rest)?;
    let mut quotient = numbers::arithmetic(BinaryOp::Div, without, right)?;
    if matches!(quotient.data_type(), DataType::Float32 | DataType::Float64) {
        // A float can end just short of the integer, and only this cast rounds.
        quotient = cast(quotient, DataType::Decimal { precision: 38, scale: 0 })?;
    }
    cast(quotient, DataType::Int64)
}

fn as_text(value: Expr) -> Result<Expr, SqlError> {
    cast(value, DataType::Utf8)
}

/// Whether a value can be a key of JSON or a place in an array.
fn is_place(value: &Expr) -> bool {
    is_text(value.data_type()) || matches!(value, Expr::Literal(literal) if literal.ty.is_integer())
}

pub(super) fn concatenation(left: Expr, right: Expr) -> Result<Expr, SqlError> {
    let (left, right) = (Box::new(left), Box::new(right));
    Ok(folded(Expr::Binary { op: BinaryOp::Concat, left, right, ty: DataType::Utf8 }))
}

fn like(value: Expr, pattern: Expr, escape: Option<char>, (negated, case_insensitive): (bool, bool)) -> Result<Expr, SqlError> {
    let (input, pattern, escape) = collations::like_operands(value, pattern, escape)?;
    Ok(folded(Expr::Like { input: Box::new(input), pattern: Box::new(pattern), escape, negated, case_insensitive }))
}

pub(super) fn regular(op: BinaryOp, value: Expr, pattern: Expr) -> Result<Expr, SqlError> {
    if let Some(pattern) = constant_text(&pattern) {
        stoa_functions::check_regex(pattern).map_err(|error| crate::error::of_arrow(&error))?;
    }
    let op = collations::regex_operator(op, &value, &pattern)?;
    let (left, right) = (Box::new(as_text(value)?), Box::new(as_text(pattern)?));
    Ok(folded(Expr::Binary { op, left, right, ty: DataType::Bool }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_of_similar_to_are_for_the_whole_text() {
        for (pattern, text, matches) in
            [("a%", "abc", true), ("a", "abc", false), ("(a|x)_c", "abc", true), ("a.c", "abc", false), ("\\%", "%", true)]
        {
            let expression = stoa_functions::regex(&similar(pattern, '\\'), "").unwrap();
            assert_eq!(expression.is_match(text), matches, "{text} SIMILAR TO {pattern}");
        }
    }
}
