//! The operands of comparisons. Every form of comparison converts them with [`operands`], and then compares their [`comparison_key`]s.

mod choices;
mod lists;

use stoa_plan::types::internal::is_float;
use stoa_plan::{BinaryOp, DataType, Expr};

pub(super) use self::choices::choice;
pub(super) use self::lists::{is_search, search_arguments};
use super::keys::{Purpose, comparison_key};
use super::literals::{cast_later, folded, is_text, is_text_literal};
use super::operators::{balanced, not};
use super::string_constants::read_as;
use super::{Conversions, Functions, common_type, json};
use crate::SqlError;

/// The conversions that depend on the dialect and the session.
fn prepared(rules: &Conversions<'_>, values: Vec<Expr>, purpose: Purpose) -> Result<Vec<Expr>, SqlError> {
    let values = if purpose == Purpose::Order { values } else { with_labels_as_text(rules, values) };
    let values = with_typed_elements(rules, rules.coerced(rules.times_compared(values)?));
    rules.numerals_beside(rules.truths_beside(values, purpose == Purpose::Order)?)
}

/// Whether `value` is a CASE that is compared with a string as text, since the string is no value of its type.
fn is_other_label(rules: &Conversions<'_>, value: &Expr, string: &Expr) -> bool {
    let ty = value.data_type();
    (ty.is_numeric() || matches!(ty, DataType::Bool | DataType::Time | DataType::Uuid))
        && !rules.settings.dialect.is_mysql()
        && is_text_literal(string)
        && rules.columns.may_be_label(value)
        && read_as(string, ty).is_none()
}

/// Makes `CASE ... ELSE '0' END = 'n/a'` false instead of an error.
fn with_labels_as_text(rules: &Conversions<'_>, mut values: Vec<Expr>) -> Vec<Expr> {
    if let Some(at) = values.iter().position(|value| !is_text_literal(value))
        && values.iter().any(|string| is_other_label(rules, &values[at], string))
    {
        values[at] = cast_later(values[at].clone(), DataType::Utf8);
    }
    values
}

/// Elements keep their type beside a column of strings. As JSON members they would be compared as text.
fn with_typed_elements(rules: &Conversions<'_>, values: Vec<Expr>) -> Vec<Expr> {
    let is_typed = |value: &Expr| !is_text(value.data_type()) && rules.columns.is_element(value);
    let is_string = |value: &Expr| is_text(value.data_type()) && !matches!(value, Expr::Literal(_));
    let is_scalar = |value: &Expr| !value.data_type().is_json() && !value.data_type().is_nested();
    if values.iter().any(is_string) && values.iter().any(is_typed) && values.iter().all(is_scalar) {
        values.into_iter().map(|value| rules.columns.without_origin(value)).collect()
    } else {
        values
    }
}

/// Values in the type in which they are compared. The results are not for output: they may have lost their spelling.
fn operands(rules: &Conversions<'_>, values: Vec<Expr>, purpose: Purpose) -> Result<Vec<Expr>, SqlError> {
    common_type::comparable(prepared(rules, values, purpose)?)
}

/// [`operands`] of two values.
pub(super) fn operand_pair(rules: &Conversions<'_>, values: [Expr; 2], purpose: Purpose) -> Result<[Expr; 2], SqlError> {
    pair(operands(rules, values.into(), purpose)?)
}

fn pair(values: Vec<Expr>) -> Result<[Expr; 2], SqlError> {
    values.try_into().map_err(|_| SqlError::new("a comparison requires two operands"))
}

impl Conversions<'_> {
    /// `left op right`.
    pub(super) fn compared(&self, op: BinaryOp, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let [left, right] = pair(prepared(self, vec![left, right], Purpose::of(op).unwrap_or(Purpose::Equality))?)?;
        common_type::comparison(op, left, right)
    }
}

/// `value [NOT] IN (items)`. No item affects how another is compared, so those that convert the value differently form separate lists.
pub(super) fn membership(binder: &mut Functions<'_, '_>, value: Expr, items: Vec<Expr>, negated: bool) -> Result<Expr, SqlError> {
    let mut lists: Vec<(Option<DataType>, Vec<Expr>)> = vec![];
    for item in items {
        let is_label = is_other_label(&binder.conversions(), &value, &item);
        let class = if is_label { Some(DataType::Utf8) } else { item_class(value.data_type(), &item) };
        match lists.iter_mut().find(|(known, _)| *known == class) {
            Some((_, list)) => list.push(item),
            None => lists.push((class, vec![item])),
        }
    }
    if lists.len() < 2 {
        return is_among(&binder.conversions(), value, lists.pop().unwrap_or_default().1, negated);
    }
    let mut tests = vec![];
    for (_, list) in lists {
        let value = binder.copied(&value)?;
        tests.push(is_among(&binder.conversions(), value, list, false)?);
    }
    let any = folded(balanced(BinaryOp::Or, tests).unwrap_or_else(|| super::boolean(false)));
    Ok(if negated { not(any) } else { any })
}

/// Items of one class agree on the conversion of the value. `None` is the class of those that adapt to it.
fn item_class(value: DataType, item: &Expr) -> Option<DataType> {
    let ty = item.data_type();
    let fits = || matches!(item, Expr::Literal(literal) if common_type::converted(literal, value).is_some());
    match ty {
        _ if value.is_json() && json::is_document(item) || ty.is_json() => Some(DataType::Json),
        _ if ty == DataType::Null || is_text(ty) => None,
        _ if value.is_json() || is_text(value) => Some(if ty.is_numeric() && !is_float(ty) { DataType::Int64 } else { ty }),
        _ if value == DataType::Float32 || value != DataType::Float64 && is_float(ty) => (!fits()).then_some(DataType::Float64),
        _ => None,
    }
}

fn is_among(rules: &Conversions<'_>, value: Expr, mut items: Vec<Expr>, negated: bool) -> Result<Expr, SqlError> {
    items.insert(0, value);
    let keys = operands(rules, items, Purpose::Equality)?.into_iter().map(|value| comparison_key(value, Purpose::Equality));
    let mut list: Vec<Expr> = keys.collect();
    let input = Box::new(list.remove(0));
    Ok(folded(if list.len() == 1 && !negated {
        Expr::Binary { op: BinaryOp::Eq, left: input, right: Box::new(list.remove(0)), ty: DataType::Bool }
    } else {
        Expr::InList { input, list, negated }
    }))
}
