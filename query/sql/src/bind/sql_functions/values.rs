//! The conversion of an argument or a result to its declared type: the assignment cast, and the rules that storage applies to a column.
//!
//! A value that does not fit fails where it is evaluated, even if it is a constant, because its call may be in a branch that no row takes.

use stoa_plan::functions::{Function, TextFunction};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::types::Declaration;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Literal, UnaryOp, Value, barrier};

use super::misfit::Misfit;
use crate::SqlError;
use crate::bind::access::extracted;
use crate::bind::changes::declared::as_declared;
use crate::bind::common_type::comparison;
use crate::bind::constructors::typed_list;
use crate::bind::conversion::constant;
use crate::bind::lifting::is_temporal;
use crate::bind::literals::{cast, folded, is_text, plain_text, string};
use crate::bind::{Functions, Plans, collations, column, integer, mysql, volatile, zones};
use crate::dialect::SqlMode;
use crate::statement::function::ValueType;

/// A larger expression is computed once for its checks. Copies of it would double at each level of nested calls.
const MAX_COPIED: usize = 48;

/// A value in a declared type. `what` names it in errors.
pub(in crate::bind) fn converted(plans: &mut Plans<'_, '_>, value: Expr, ty: &ValueType, what: &str) -> Result<Expr, SqlError> {
    let changes = std::mem::replace(&mut plans.settings.changes, true);
    let value = evaluated_once(plans, value, |functions, value| fitted(functions, value, ty, what));
    plans.settings.changes = changes;
    let (value, declared, rules) = (value?, ty.column_type(), plans.conversions());
    Ok(match (declared.collation, declared.form.length) {
        // Without a collation it compares as a literal does, whatever it was computed from.
        (None, _) if ty.ty == DataType::Utf8 => collations::applied(value, rules.connection_text().text_collation()),
        _ if ty.ty == DataType::Utf8 => collations::applied(value, declared.logical.text_collation()),
        (_, Some(digits @ ..=6)) if is_temporal(ty.ty) && rules.settings.dialect.is_mysql() => {
            let is_shown = digits < 6 || rules.settings.dialect.has(SqlMode::DATETIME_PRECISION);
            if is_shown { rules.with_digits(value, digits as u8) } else { value }
        }
        _ => value,
    })
}

/// The result of `convert`, which may copy its operand.
fn evaluated_once(
    plans: &mut Plans<'_, '_>,
    value: Expr,
    convert: impl Fn(&mut Functions<'_, '_>, Expr) -> Result<Expr, SqlError>,
) -> Result<Expr, SqlError> {
    if volatile::has_only_identified_calls(&value) && count(&value, |_| true) <= MAX_COPIED {
        return convert(&mut plans.functions(), value);
    }
    let field = plans.field_of("value", &value);
    let body = convert(&mut plans.functions(), column(&field))?;
    if count(&body, |part| part.as_column() == Some(field.id)) <= 1 {
        return convert(&mut plans.functions(), value);
    }
    in_lambda(&mut plans.functions(), &field, value, body)
}

/// `body` with a volatile value, which is evaluated once, in place of a column.
pub(super) fn with_value(functions: &mut Functions<'_, '_>, field: &Field, value: Expr, body: Expr) -> Result<Expr, SqlError> {
    if !volatile::has_only_identified_calls(&value) {
        return in_lambda(functions, field, value, body);
    }
    let copies = count(&body, |part| part.as_column() == Some(field.id));
    functions.budget.charge(copies.saturating_mul(count(&value, |_| true)), functions.columns)?;
    Ok(replaced(body, field, &value))
}

/// `list_transform([value], field -> body)[1]`.
fn in_lambda(functions: &mut Functions<'_, '_>, field: &Field, value: Expr, body: Expr) -> Result<Expr, SqlError> {
    let (list, ty) = (typed_list(vec![value], field.ty)?, body.data_type());
    let values = functions.transform_list(list, |_, element| {
        let element = if element.data_type() == field.ty { element } else { zones::retyped(element, field.ty) };
        Ok(replaced(body, field, &element))
    })?;
    Ok(extracted(stoa_plan::functions::NestedFunction::ListExtract, values, integer(1), ty))
}

fn replaced(mut body: Expr, field: &Field, value: &Expr) -> Expr {
    body.walk_mut(&mut |part| {
        if part.as_column() == Some(field.id) {
            *part = value.clone();
        }
    });
    body
}

fn count(value: &Expr, counts: impl Fn(&Expr) -> bool) -> usize {
    let mut found = 0;
    value.walk(&mut |part| found += usize::from(counts(part)));
    found
}

fn fitted(functions: &mut Functions<'_, '_>, value: Expr, ty: &ValueType, what: &str) -> Result<Expr, SqlError> {
    let (declared, is_constant) = (ty.column_type(), constant(&value).is_some());
    let is_year = ty.ty == DataType::Int16 && declared.form.strict;
    let value = if is_year { mysql::assigned_year(value) } else { value };
    let (rules, shown) = (functions.conversions(), declared.to_string());
    let (what, is_narrowed) =
        ((what, shown.as_str()), value.data_type().is_numeric() && ty.ty.is_numeric() && value.data_type() != ty.ty);
    let value = match is_constant {
        true if is_narrowed => rules.assigned(value, ty.ty).unwrap_or_else(|_| Misfit::OutOfRange.raise(what, ty.ty)),
        true => rules.stored_later(value, ty.ty),
        false if is_narrowed => within_range(rules.assigned(value, ty.ty)?, what),
        false => rules.assigned(value, ty.ty)?,
    };
    let mut value = functions.columns.without_origin(value);
    if !ty.nullable {
        let is_null = folded(Expr::Unary { op: UnaryOp::IsNull, input: Box::new(value.clone()) });
        value = unless(is_null, value, Misfit::Null, what);
    }
    if let (DataType::Utf8 | DataType::Binary, Some(length)) = (ty.ty, declared.form.length) {
        value = within_length(functions, value, length, what)?;
    }
    let digits = functions.columns.second_digits(&value, functions.settings.dialect);
    let is_rounded = is_temporal(ty.ty) && declared.form.length.is_none_or(|most| u64::from(digits) <= most);
    let stored = if is_rounded { value.clone() } else { as_declared(functions, value.clone(), &ty.sql_type)? };
    let stored = if is_constant { computed(stored) } else { stored };
    Ok(match outside_domain(&value, &stored, &declared.form)? {
        Some(misfit) if ty.ty.is_numeric() => unless(misfit, stored, Misfit::OutOfRange, what),
        Some(misfit) => unless(misfit, stored, Misfit::Invalid, what),
        None => stored,
    })
}

/// A cast between numbers, with the error of a misfit instead of an overflow.
fn within_range(value: Expr, what: (&str, &str)) -> Expr {
    let Expr::Cast { input, ty, safe: false } = &value else { return value };
    let cast = |input, safe| Expr::Cast { input: Box::new(input), ty: *ty, safe };
    if !barrier::may_fail(&cast(Expr::Column(ColumnId(0), input.data_type()), false), &|_| false) {
        return value;
    }
    let (tried, test) = (cast(Expr::clone(input), true), |op, input| Box::new(Expr::Unary { op, input: Box::new(input) }));
    let (left, right) = (test(UnaryOp::IsNull, tried.clone()), test(UnaryOp::IsNotNull, Expr::clone(input)));
    unless(Expr::Binary { op: BinaryOp::And, left, right, ty: DataType::Bool }, tried, Misfit::OutOfRange, what)
}

/// A string or bytes of at most `length`. As in standard SQL, trailing spaces that do not fit are dropped.
fn within_length(functions: &mut Functions<'_, '_>, value: Expr, length: u64, what: (&str, &str)) -> Result<Expr, SqlError> {
    let length = i64::try_from(length).unwrap_or(i64::MAX);
    let mut call = |function, args| functions.bytewise_call(Function::Text(function), args);
    let exceeds = |size| comparison(BinaryOp::Gt, size, integer(length));
    if value.data_type() == DataType::Binary {
        return Ok(unless(exceeds(call(TextFunction::OctetLength, vec![value.clone()])?)?, value, Misfit::TooLong, what));
    }
    if longest(&value).is_some_and(|longest| longest <= length) {
        return Ok(value);
    }
    let trimmed = call(TextFunction::TrimEnd, vec![value.clone(), string(" ")])?;
    let checked = unless(exceeds(call(TextFunction::Length, vec![trimmed])?)?, value, Misfit::TooLong, what);
    call(TextFunction::Left, vec![checked, integer(length)])
}

/// The most characters of a string that has passed [`within_length`].
fn longest(value: &Expr) -> Option<i64> {
    match value {
        Expr::Cast { input, .. } if is_text(input.data_type()) => longest(input),
        Expr::Function { function: Function::Text(TextFunction::Left), args, .. } => match constant(args.last()?)?.value {
            Value::Int(length @ 0..) => Some(length),
            _ => None,
        },
        _ => None,
    }
}

/// The condition that a value breaks a rule of its declaration. `stored` is its normal form.
fn outside_domain(value: &Expr, stored: &Expr, declared: &Declaration<'_>) -> Result<Option<Expr>, SqlError> {
    use DataType as T;
    let connected = |op, left, right| folded(Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty: T::Bool });
    let ty = value.data_type();
    let compared = |op, bound| {
        let number = if let T::Bit(_) = ty { zones::retyped(stored.clone(), T::UInt64) } else { stored.clone() };
        comparison(op, cast(number, T::Float64)?, Expr::Literal(Literal { ty: T::Float64, value: Value::Float(bound) }))
    };
    let outside = |least, end| Ok(Some(connected(BinaryOp::Or, compared(BinaryOp::Lt, least)?, compared(BinaryOp::GtEq, end)?)));
    match (ty, declared.length.zip(declared.scale)) {
        (T::Enum(labels), _) => {
            let input = Box::new(plain_text(if labels.is_numbered() { stored } else { value }.clone()));
            Ok(Some(folded(Expr::InList {
                input,
                list: labels.labels().iter().map(|label| string(label)).collect(),
                negated: true,
            })))
        }
        (T::Bit(width @ ..64), _) => compared(BinaryOp::GtEq, 2f64.powi(width.into())).map(Some),
        (T::Int16, _) if declared.strict => {
            let is_year = compared(BinaryOp::NotEq, 0.0)?;
            outside(1901.0, 2156.0).map(|misfit| misfit.map(|misfit| connected(BinaryOp::And, is_year, misfit)))
        }
        (T::Int32, _) if declared.strict => outside(-8_388_608.0, 8_388_608.0),
        (T::UInt32, _) if declared.strict => outside(0.0, 16_777_216.0),
        (T::Float32 | T::Float64, Some((digits, scale))) if declared.strict => {
            let end = 10f64.powi(digits.saturating_sub(scale).min(255) as i32);
            outside(if declared.unsigned { 0.0 } else { (-end).next_up() }, end)
        }
        (T::Float32 | T::Float64 | T::Decimal { .. }, _) if declared.unsigned => compared(BinaryOp::Lt, 0.0).map(Some),
        _ => Ok(None),
    }
}

/// A value, or an error where `fails` is true.
fn unless(fails: Expr, value: Expr, misfit: Misfit, what: (&str, &str)) -> Expr {
    let ty = value.data_type();
    match fails {
        Expr::Literal(Literal { value: Value::Bool(true), .. }) => misfit.raise(what, ty),
        Expr::Literal(_) => value,
        fails => Expr::Case { branches: vec![(fails, misfit.raise(what, ty))], otherwise: Some(Box::new(value)), ty },
    }
}

/// An expression of constants, folded from its leaves.
fn computed(mut value: Expr) -> Expr {
    for part in value.children_mut() {
        *part = computed(std::mem::replace(part, integer(0)));
    }
    if is_volatile(&value) { value } else { folded(value) }
}
