//! A new value as its column will store it, for the parts of an UPDATE that read it before storage has rounded, trimmed or padded it.
//! The arguments and results of SQL functions get the same form.
//!
//! These expressions never fail and are never stored: storage still checks and normalizes the assigned value. They consist of functions
//! that leaves of every release have. `cli/tests/suite/assignment/declared.rs` compares them with storage.

use stoa_plan::functions::{Function, MySqlFunction, NestedFunction, NumberFunction, OperatorFunction, TextFunction};
use stoa_plan::types::internal::{ColumnType, sql_type};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, UnaryOp, Value};

use crate::SqlError;
use crate::bind::literals::{plain_text, string};
use crate::bind::table_functions::unnest::fields_of;
use crate::bind::zones::retyped;
use crate::bind::{Functions, integer, null};

/// In microseconds.
const DAY: i64 = 86_400_000_000;
const YEAR_10000: i64 = 2_932_897 * DAY;

/// `value` has the type of the column. It may be evaluated several times.
pub(in crate::bind) fn as_declared(functions: &mut Functions<'_, '_>, value: Expr, sql_type: &str) -> Result<Expr, SqlError> {
    use DataType as T;
    let ty = value.data_type();
    let declared = ColumnType::decode(ty, sql_type).form;
    Ok(match (ty, declared.length, declared.scale) {
        (T::List(_) | T::Struct(_) | T::Map(_), ..) => with_declared_parts(functions, value, sql_type)?,
        (T::Timestamp | T::Instant, Some(digits @ ..6), _) => {
            retyped(cast(rounded(cast(retyped(value, T::Timestamp), T::Int64), digits, YEAR_10000), T::Timestamp), ty)
        }
        (T::Time, Some(digits @ ..6), _) => {
            let (micros, negated) = (cast(value, T::Int64), |value| binary(BinaryOp::Sub, integer(0), value));
            let negative = negated(rounded(negated(micros.clone()), digits, i64::MAX));
            cast(case(vec![(between(&micros, i64::MIN, -1), negative)], rounded(micros, digits, DAY)), ty)
        }
        (T::Enum(labels), ..) if labels.is_numbered() => retyped(label(plain_text(value), &labels.name()), ty),
        _ if !declared.strict => value,
        (T::Utf8 | T::Collated(_), ..) if declared.is("CHAR") => {
            retyped(call(Function::Text(TextFunction::TrimEnd), vec![plain_text(value), string(" ")], T::Utf8), ty)
        }
        (T::Binary, Some(length), _) => functions.conversions().zero_padded(value, length)?,
        (T::Int16, ..) => {
            let year = cast(value, T::Int64);
            let century = |low, high, first| (between(&year, low, high), binary(BinaryOp::Add, year.clone(), integer(first)));
            cast(case(vec![century(1, 69, 2000), century(70, 99, 1900)], year.clone()), ty)
        }
        (T::Float32 | T::Float64, _, Some(scale)) => cast(with_scale(cast(value, T::Float64), scale), ty),
        _ => value,
    })
}

/// A nested value whose times are rounded. Storage changes no other elements.
fn with_declared_parts(functions: &mut Functions<'_, '_>, value: Expr, declared: &str) -> Result<Expr, SqlError> {
    let ty = value.data_type();
    let parts = |fields: &[_]| sql_type::children(&ty.to_arrow(), declared, fields).collect::<Vec<_>>();
    let mut is_changed = false;
    let mut part = |functions: &mut Functions<'_, '_>, given: Expr, declared: &str| {
        if !given.data_type().contains(&|leaf| matches!(leaf, DataType::Time | DataType::Timestamp | DataType::Instant)) {
            return Ok(given);
        }
        let copy = functions.copied(&given)?;
        as_declared(functions, copy, declared).inspect(|stored| is_changed |= *stored != given)
    };
    let stored = match ty {
        DataType::List(list) => functions
            .transform_list(value.clone(), |functions, element| part(functions, element, &parts(&[list.arrow_field()])[0]))?,
        DataType::Map(_) => {
            let entries = functions.call(Function::Nested(NestedFunction::MapEntries), vec![value.clone()])?;
            let entries = functions.transform_list(entries, |functions, entry| part(functions, entry, declared))?;
            call(Function::Nested(NestedFunction::MapFromEntries), vec![entries], ty)
        }
        DataType::Struct(row) => {
            let fields = fields_of(&value).into_iter().zip(parts(&row.arrow_fields()));
            let fields = fields.map(|(field, declared)| part(functions, field, &declared)).collect::<Result<_, _>>()?;
            let is_null = Expr::Unary { op: UnaryOp::IsNull, input: Box::new(value.clone()) };
            case(vec![(is_null, null(ty))], call(Function::Nested(NestedFunction::StructPack), fields, ty))
        }
        _ => return Ok(value),
    };
    Ok(if is_changed { stored } else { value })
}

/// Microseconds, rounded to digits of a second. A time before `end` stays before it.
fn rounded(micros: Expr, digits: u64, end: i64) -> Expr {
    let last = end - 10i64.pow(6 - digits as u32);
    let (is_last, args) = (between(&micros, last, end - 1), vec![cast(micros, DataType::Timestamp), integer(digits as i64)]);
    let time = call(Function::Operator(OperatorFunction::RoundTime), args, DataType::Timestamp);
    case(vec![(is_last, integer(last))], cast(time, DataType::Int64))
}

/// The declared spelling of an ENUM or SET value. An invalid one is empty.
fn label(text: Expr, declared: &str) -> Expr {
    let number = call(Function::Operator(OperatorFunction::LabelNumber), vec![text, string(declared)], DataType::UInt64);
    let number = cast(number, DataType::Utf8);
    let is_empty = binary(BinaryOp::Eq, number.clone(), string("0"));
    case(
        vec![(is_empty, string(""))],
        call(Function::Operator(OperatorFunction::NumberLabel), vec![number, string(declared)], DataType::Utf8),
    )
}

fn with_scale(number: Expr, scale: u64) -> Expr {
    let unit = Expr::Literal(Literal { ty: DataType::Float64, value: Value::Float(10f64.powi(scale.min(255) as i32)) });
    let whole = call(Function::Number(NumberFunction::Floor), vec![number.clone()], DataType::Float64);
    let units = binary(BinaryOp::Mul, binary(BinaryOp::Sub, number, whole.clone()), unit.clone());
    let units = call(Function::MySql(MySqlFunction::RoundEven), vec![units], DataType::Float64);
    binary(BinaryOp::Add, whole, binary(BinaryOp::Div, units, unit))
}

fn between(value: &Expr, low: i64, high: i64) -> Expr {
    binary(
        BinaryOp::And,
        binary(BinaryOp::GtEq, value.clone(), integer(low)),
        binary(BinaryOp::LtEq, value.clone(), integer(high)),
    )
}

fn binary(op: BinaryOp, left: Expr, right: Expr) -> Expr {
    let ty = if matches!(op, BinaryOp::Eq | BinaryOp::LtEq | BinaryOp::GtEq) { DataType::Bool } else { left.data_type() };
    Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty }
}

fn case(branches: Vec<(Expr, Expr)>, otherwise: Expr) -> Expr {
    Expr::Case { branches, ty: otherwise.data_type(), otherwise: Some(Box::new(otherwise)) }
}

/// The executor's cast, for which a time is its microseconds.
fn cast(value: Expr, ty: DataType) -> Expr {
    if value.data_type() == ty { value } else { Expr::Cast { input: Box::new(value), ty, safe: false } }
}

fn call(function: Function, args: Vec<Expr>, ty: DataType) -> Expr {
    Expr::Function { function, args, ty }
}
