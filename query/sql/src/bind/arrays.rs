//! Array syntax: PostgreSQL's literals, and comparisons with `ANY` and `ALL` elements.

use sqlparser::ast::{BinaryOperator, CastKind, DataType as SqlType, Expr as Ast, Value as Written};
use stoa_plan::functions::{Function as Scalar, JsonFunction, NestedFunction, OperatorFunction};
use stoa_plan::{DataType, Expr};

use super::elements::unmarked;
use super::expression::comparison_operator;
use super::literals::{self, cast};
use super::operators::not;
use super::shorthand::string;
use super::spelling::{binary, call};
use super::{Expressions, Functions, boolean, integer, json, null, template};
use crate::{SqlError, types};

fn typed(element: Ast, array: &SqlType) -> Ast {
    let Some(data_type) = types::element(array).filter(|ty| types::from_sql(ty).is_ok()).cloned() else { return element };
    Ast::Cast { kind: CastKind::Cast, expr: Box::new(element), data_type, array: false, format: None }
}

/// The elements of an array that is written out: `ARRAY[1, 2]`, `'{1,2}'`, `'{1,2}'::INT[]`.
pub(super) fn elements(written: &Ast) -> Option<Vec<Ast>> {
    match written {
        Ast::Nested(inner) => elements(inner),
        Ast::Array(array) => Some(array.elem.clone()),
        Ast::Cast { expr, data_type: ty @ SqlType::Array(_), kind: CastKind::Cast | CastKind::DoubleColon, .. } => {
            Some(elements(expr)?.into_iter().map(|element| typed(element, ty)).collect())
        }
        Ast::Value(value) => match &value.value {
            Written::SingleQuotedString(text) => of_text(text),
            _ => None,
        },
        _ => None,
    }
}

/// A literal such as `{1,a}` as a JSON array. There is no element type, so anything that looks like a number is one.
pub(super) fn untyped_literal(text: &str) -> Option<Expr> {
    let element = |written: &Ast| match string(written) {
        Some(text) if text.parse::<f64>().is_ok_and(|number| number.is_finite() && number.to_string() == text) => {
            cast(literals::string(text), DataType::Json).ok()
        }
        Some(text) => json::as_json(literals::string(text)).ok(),
        None => Some(null(DataType::Json)),
    };
    Some(json::call(JsonFunction::Array, of_text(text)?.iter().map(element).collect::<Option<_>>()?))
}

/// The elements of PostgreSQL's `{1,"a b",NULL}`.
fn of_text(text: &str) -> Option<Vec<Ast>> {
    let inner = text.trim().strip_prefix('{')?.strip_suffix('}')?;
    let (mut elements, mut element, mut quoted, mut open) = (vec![], String::new(), false, false);
    let mut finish = |element: &mut String, quoted: &mut bool| {
        let text = std::mem::take(element);
        let was_quoted = std::mem::take(quoted);
        let is_null = !was_quoted && text.trim().eq_ignore_ascii_case("null");
        let text = if was_quoted { text } else { text.trim().to_owned() };
        elements.push(Ast::value(if is_null { Written::Null } else { Written::SingleQuotedString(text) }));
    };
    let mut characters = inner.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => element.extend(characters.next()),
            '"' => {
                if !open && element.trim().is_empty() {
                    element.clear();
                }
                (open, quoted) = (!open, true);
            }
            ',' if !open => finish(&mut element, &mut quoted),
            // An array of arrays.
            '{' | '}' if !open => return None,
            character => element.push(character),
        }
    }
    if !inner.trim().is_empty() {
        finish(&mut element, &mut quoted);
    }
    (!open).then_some(elements)
}

/// PostgreSQL's `?`, `?|` and `?&`.
pub(super) fn operator(left: &Ast, op: &BinaryOperator, right: &Ast) -> Option<Ast> {
    let has = |key: Ast| call("jsonb_exists", vec![left.clone(), key]);
    let joined = |op: &BinaryOperator| template::joined(elements(right)?.into_iter().map(has), op);
    match op {
        BinaryOperator::Question => Some(has(right.clone())),
        BinaryOperator::QuestionPipe => joined(&BinaryOperator::Or),
        BinaryOperator::QuestionAnd => joined(&BinaryOperator::And),
        _ => None,
    }
}

impl Expressions<'_, '_> {
    /// `value op ANY (array)`, `value op ALL (array)`.
    pub(super) fn compared_with_elements(
        &mut self,
        value: &Ast,
        op: &BinaryOperator,
        array: &Ast,
        all: bool,
    ) -> Result<Expr, SqlError> {
        let negated = match (op, all) {
            (BinaryOperator::Eq, false) => Some(false),
            (BinaryOperator::NotEq, true) => Some(true),
            _ => None,
        };
        match (elements(array), negated) {
            (Some(elements), _) if elements.is_empty() => Ok(boolean(all)),
            (Some(elements), Some(negated)) => self.in_list(value, &elements, negated),
            (Some(elements), None) => {
                let joint = if all { BinaryOperator::And } else { BinaryOperator::Or };
                let one = |element| Ast::Nested(Box::new(binary(Box::new(value.clone()), op.clone(), Box::new(element))));
                let chain = template::joined(elements.into_iter().map(one), &joint);
                chain.map_or_else(|| Ok(boolean(all)), |chain| self.expr(&chain))
            }
            (None, Some(negated)) => {
                let (value, array) = (self.expr(value)?, self.list_argument(array)?);
                let found = self.functions().equals_any(unmarked(value), unmarked(array))?;
                Ok(if negated { not(found) } else { found })
            }
            (None, None) => {
                let op = comparison_operator(op)
                    .ok_or_else(|| SqlError::unsupported(format!("{op} with ANY or ALL over a computed array")))?;
                let (value, array) = (self.expr(value)?, self.list_argument(array)?);
                self.functions().quantified(array, all, |binder, element| binder.conversions().compared(op, value, element))
            }
        }
    }
}

impl Functions<'_, '_> {
    fn equals_any(&mut self, value: Expr, array: Expr) -> Result<Expr, SqlError> {
        if self.settings.native_types && matches!(array.data_type(), DataType::Map(_)) {
            return self.call(Scalar::Nested(NestedFunction::MapContains), vec![array, value]);
        }
        if array.data_type().element().is_none() {
            return self.call(Scalar::Operator(OperatorFunction::HasElement), vec![array, json::as_json(value)?, integer(1)]);
        }
        self.call(Scalar::Nested(NestedFunction::EqualsAny), vec![array, value])
    }

    /// Whether a predicate holds for any or for all elements, in three-valued logic.
    pub(super) fn quantified(
        &mut self,
        array: Expr,
        all: bool,
        predicate: impl FnOnce(&mut Self, Expr) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        let element = match array.data_type() {
            DataType::Null => return Ok(null(DataType::Bool)),
            DataType::JsonArray => DataType::Json,
            ty => ty.element().ok_or_else(|| SqlError::of_type(format!("ANY and ALL require an array, not {}", ty.name())))?,
        };
        let results = self.transform_list(cast(unmarked(array), DataType::list(element))?, predicate)?;
        let found = self.equals_any(boolean(!all), results)?;
        Ok(if all { not(found) } else { found })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_arrays_have_elements() {
        for (text, wanted) in [
            ("{1,2}", vec!["'1'", "'2'"]),
            ("{}", vec![]),
            (" { a , \"b, c\",NULL,\"null\"} ", vec!["'a'", "'b, c'", "NULL", "'null'"]),
            ("{a\\,b}", vec!["'a,b'"]),
        ] {
            let elements: Vec<String> = of_text(text).unwrap().iter().map(ToString::to_string).collect();
            assert_eq!(elements, wanted, "{text}");
        }
        for other in ["1,2", "{1", "{{1},{2}}", "{\"a}"] {
            assert!(of_text(other).is_none(), "{other}");
        }
    }
}
