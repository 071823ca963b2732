//! Where values of several types meet: in comparisons, and as results of one expression.

use stoa_functions::{cast_value, exact};
use stoa_plan::functions::{Function, OperatorFunction, common_type};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::keys::{Purpose, comparison_key};
use super::literals::{cast, folded, is_text_literal, plain_text};
use super::string_constants::parsed_like;
use super::{collations, json, null, zones};
use crate::SqlError;

/// What kind of value a type is of.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Family {
    Null,
    Bool,
    Integer,
    Decimal,
    Float,
    Text,
    Json,
    Nested,
    Uuid,
    Clock,
    Time,
    Interval,
    Binary,
}

fn family(ty: DataType) -> Family {
    match ty {
        DataType::Null => Family::Null,
        DataType::Bool => Family::Bool,
        DataType::Float32 | DataType::Float64 => Family::Float,
        DataType::Decimal { .. } => Family::Decimal,
        DataType::Utf8 | DataType::Enum(_) | DataType::Collated(_) => Family::Text,
        _ if ty.is_json() => Family::Json,
        _ if ty.is_nested() => Family::Nested,
        DataType::Uuid => Family::Uuid,
        DataType::Time => Family::Clock,
        DataType::Binary => Family::Binary,
        DataType::Date | DataType::Timestamp | DataType::Instant => Family::Time,
        DataType::Interval => Family::Interval,
        _ => Family::Integer,
    }
}

/// Expressions in one type, in which they can be compared. A constant takes the type of the others where that loses nothing.
pub(super) fn comparable(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let exprs = super::numbered::compared(exprs);
    let first = exprs[0].data_type();
    if exprs.iter().all(|expr| expr.data_type() == first) {
        return Ok(exprs);
    }
    let has = |wanted| exprs.iter().any(|expr| family(expr.data_type()) == wanted);
    let number = has(Family::Integer) || has(Family::Decimal) || has(Family::Float);
    if has(Family::Nested) {
        return comparable(with_nested(exprs)?);
    }
    if exprs.iter().any(|expr| matches!(expr.data_type(), DataType::Enum(_) | DataType::Collated(_))) {
        return comparable(with_strings(exprs)?);
    }
    if has(Family::Json) && exprs.iter().any(|expr| !matches!(family(expr.data_type()), Family::Json | Family::Null)) {
        return comparable(json::beside_others(exprs)?);
    }
    if has(Family::Json) {
        return exprs.into_iter().map(|expr| cast(expr, DataType::Json)).collect();
    }
    let is_raw_uuid =
        |expr: &Expr| matches!(expr, Expr::Literal(Literal { value: Value::Bytes(bytes), .. }) if bytes.len() == 16);
    if has(Family::Uuid) && exprs.iter().any(is_raw_uuid) {
        return comparable(exprs.into_iter().map(|expr| cast(expr, DataType::Uuid)).collect::<Result<_, _>>()?);
    }
    if has(Family::Uuid) && has(Family::Text) {
        // A constant has to be one; other texts need not.
        let constants = exprs.iter().all(|expr| family(expr.data_type()) != Family::Text || is_text_literal(expr));
        let ty = if constants { DataType::Uuid } else { DataType::Utf8 };
        return comparable(exprs.into_iter().map(|expr| cast(expr, ty)).collect::<Result<_, _>>()?);
    }
    let instants = exprs.iter().filter(|expr| expr.data_type() == DataType::Instant).count();
    if instants > 0 && exprs.iter().any(|expr| !matches!(expr.data_type(), DataType::Instant | DataType::Null)) && !number {
        return comparable(zones::beside_others(exprs)?);
    }
    if (has(Family::Time) || has(Family::Clock)) && number {
        return Err(SqlError::new("a DATE or TIMESTAMP and a number have no common type: use DATE '...' or an explicit cast"));
    }
    if has(Family::Bool)
        && has(Family::Integer)
        && exprs.iter().all(|expr| matches!(family(expr.data_type()), Family::Bool | Family::Integer | Family::Null))
    {
        return comparable(truths_as_numbers(exprs)?);
    }
    if has(Family::Bool) && (number || has(Family::Time) || has(Family::Interval)) {
        return Err(SqlError::new("a BOOLEAN and another value have no common type: use a condition or an explicit cast"));
    }
    let constants = exprs.iter().all(|expr| matches!(expr, Expr::Literal(_)));
    let texts = exprs.iter().any(|expr| family(expr.data_type()) == Family::Text && (constants || !is_text_literal(expr)));
    if (has(Family::Text) && has(Family::Decimal) || texts && has(Family::Integer)) && !has(Family::Float) {
        return as_numbers(exprs);
    }
    // What is neither a constant nor a text decides, else all do.
    let decides = |expr: &&Expr| !matches!(expr, Expr::Literal(_)) && expr.data_type() != DataType::Utf8;
    let decisive: Vec<DataType> = exprs.iter().filter(decides).map(Expr::data_type).collect();
    let known = common_type(&decisive).filter(|ty| *ty != DataType::Null);
    let all = || common_type(&exprs.iter().map(Expr::data_type).collect::<Vec<_>>());
    let known = known.filter(|ty| exprs.iter().all(|expr| fits(expr, *ty)));
    let Some(common) = known.or_else(all) else {
        let types: Vec<String> = exprs.iter().map(|expr| expr.data_type().name()).collect();
        return Err(SqlError::new(format!("{} cannot be compared: add an explicit cast", types.join(" and "))));
    };
    exprs.into_iter().map(|expr| to_compare(expr, common)).collect()
}

/// Nested values in their common type, or as JSON if there is none.
fn with_nested(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let own = exprs.iter().find(|expr| !matches!(expr, Expr::Literal(_))).map(Expr::data_type);
    let exprs: Vec<Expr> = exprs.into_iter().map(|expr| with_parsed_strings(expr, own.unwrap_or(DataType::Null))).collect();
    // JSON text is compared as JSON, since a cast could round its numbers or drop its keys.
    let is_array_literal = |expr: &Expr| is_text_literal(expr) && (!json::is_document(expr) || *expr == json::text("{}"));
    let types: Vec<DataType> = exprs.iter().filter(|expr| !is_array_literal(expr)).map(Expr::data_type).collect();
    // A constant takes the type of a column where that is lossless, and the precision of a vector in any case.
    let suits = |ty: &DataType| {
        exprs.iter().all(|expr| {
            expr.data_type() == *ty || matches!(expr, Expr::Literal(_)) && (matches!(ty, DataType::Vector(_)) || fits(expr, *ty))
        })
    };
    if let Some(common) = common_type(&types).filter(|ty| ty.is_nested()) {
        let is_collated = common.contains(&|leaf| matches!(leaf, DataType::Collated(_)));
        for ty in own.filter(|ty| !is_collated && suits(ty)).into_iter().chain([common]) {
            if let Ok(all) = exprs.iter().map(|expr| cast(expr.clone(), ty)).collect() {
                return Ok(all);
            }
        }
    }
    exprs.into_iter().map(|expr| if expr.data_type().is_nested() { cast(expr, DataType::Json) } else { Ok(expr) }).collect()
}

/// A constant whose strings are read as the UUIDs, times or intervals that `other` has in their place.
fn with_parsed_strings(expr: Expr, other: DataType) -> Expr {
    let is_parsed = |ty| matches!(family(ty), Family::Uuid | Family::Time | Family::Clock | Family::Interval);
    let is_list_of_these = std::iter::successors(Some(other), |ty| ty.element()).any(is_parsed);
    match other.map_leaves(&|leaf| if is_parsed(leaf) { leaf } else { DataType::Utf8 }) {
        Ok(model) if matches!(&expr, Expr::Literal(own) if is_list_of_these || own.ty.is_nested()) => parsed_like(expr, model),
        _ => expr,
    }
}

/// Values of which some are ENUMs or collated strings. A column that is compared with constants keeps its type.
fn with_strings(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    if !exprs.iter().all(|expr| matches!(family(expr.data_type()), Family::Text | Family::Null)) {
        return Ok(exprs.into_iter().map(plain_text).collect());
    }
    let ty = of_types(&exprs.iter().filter(|expr| !is_text_literal(expr)).map(Expr::data_type).collect::<Vec<_>>())?;
    let ty = ty.text_collation().map_or(ty, DataType::Collated);
    exprs.into_iter().map(|expr| cast(expr, ty)).collect()
}

/// Truth values beside integers: `active = 1` is `active = TRUE`, and otherwise they are 1 and 0.
fn truths_as_numbers(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let truth = |expr: &Expr| match expr {
        Expr::Literal(literal) if family(literal.ty) == Family::Integer => match converted(literal, DataType::Int64)?.value {
            Value::Int(number @ (0 | 1)) => Some(super::boolean(number == 1)),
            _ => None,
        },
        other => matches!(family(other.data_type()), Family::Bool | Family::Null).then(|| other.clone()),
    };
    if let Some(truths) = exprs.iter().map(truth).collect() {
        return Ok(truths);
    }
    let number = |expr: Expr| if expr.data_type() == DataType::Bool { cast(expr, DataType::Int64) } else { Ok(expr) };
    exprs.into_iter().map(number).collect()
}

/// Whether a constant is the same value in another type; others are cast there anyway.
fn fits(expr: &Expr, ty: DataType) -> bool {
    match expr {
        Expr::Literal(literal) => literal.ty == DataType::Utf8 || converted(literal, ty).is_some(),
        _ => true,
    }
}

/// A constant in another type, if nothing is lost.
pub(super) fn converted(literal: &Literal, ty: DataType) -> Option<Literal> {
    let value = cast_value(literal.value.clone(), literal.ty, ty, false).ok()?;
    let back = cast_value(value.clone(), ty, literal.ty, false).ok()?;
    (back == literal.value).then_some(Literal { ty, value })
}

/// DECIMALs of any scale can be compared, so that a column stays as it is.
fn to_compare(expr: Expr, common: DataType) -> Result<Expr, SqlError> {
    match (&expr, expr.data_type(), common) {
        (Expr::Literal(literal), _, _) if literal.value == Value::Null => Ok(null(common)),
        (Expr::Literal(literal), _, _) => match converted(literal, common) {
            Some(literal) => Ok(Expr::Literal(literal)),
            None => cast(expr, common),
        },
        (_, DataType::Decimal { .. }, DataType::Decimal { .. }) => Ok(expr),
        _ => cast(expr, common),
    }
}

/// Texts and exact numbers are compared as the numbers that they are, with all digits.
fn as_numbers(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let number = |expr: Expr| match &expr {
        Expr::Literal(Literal { value: Value::Str(text), .. }) => match exact(text) {
            Some((value, precision, scale)) => {
                Expr::Literal(Literal { ty: DataType::Decimal { precision, scale }, value: Value::Decimal(value) })
            }
            None => expr,
        },
        _ => expr,
    };
    let exprs: Vec<Expr> = exprs.into_iter().map(number).collect();
    if !exprs.iter().any(|expr| expr.data_type() == DataType::Utf8) {
        return comparable(exprs);
    }
    let key = |expr| {
        let function = Function::Operator(OperatorFunction::NumberKey);
        folded(Expr::Function { function, args: vec![expr], ty: DataType::Binary })
    };
    Ok(exprs.into_iter().map(key).collect())
}

/// `left op right`.
pub(super) fn comparison(op: BinaryOp, left: Expr, right: Expr) -> Result<Expr, SqlError> {
    if let Some(narrow) = with_whole_number(op, &left, &right) {
        return Ok(narrow);
    }
    let (op, left, right) = as_date(op, left, right);
    let mut both = comparable(vec![left, right])?.into_iter();
    let (Some(left), Some(right)) = (both.next(), both.next()) else {
        return Err(SqlError::new("a comparison requires two operands"));
    };
    let purpose = Purpose::of(op).unwrap_or(Purpose::Order);
    let (left, right) = (comparison_key(left, purpose), comparison_key(right, purpose));
    Ok(folded(Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty: DataType::Bool }))
}

/// `a > 1.5` of an integer is `a > 1`.
fn with_whole_number(op: BinaryOp, left: &Expr, right: &Expr) -> Option<Expr> {
    if let Expr::Literal(_) = left {
        return (!matches!(right, Expr::Literal(_))).then(|| with_whole_number(op.mirrored()?, right, left)).flatten();
    }
    let Expr::Literal(Literal { ty: DataType::Decimal { scale, .. }, value: Value::Decimal(value) }) = right else { return None };
    let unit = 10i128.checked_pow(u32::try_from(*scale).ok()?)?;
    if !left.data_type().is_integer() || value % unit == 0 {
        return None;
    }
    let op = match op {
        BinaryOp::Gt | BinaryOp::GtEq => BinaryOp::Gt,
        BinaryOp::Lt | BinaryOp::LtEq => BinaryOp::LtEq,
        _ => return None,
    };
    let below = Literal { ty: DataType::Int64, value: Value::Int(i64::try_from(value.div_euclid(unit)).ok()?) };
    let below = Expr::Literal(converted(&below, left.data_type())?);
    Some(Expr::Binary { op, left: Box::new(left.clone()), right: Box::new(below), ty: DataType::Bool })
}

const MICROS_PER_DAY: i64 = 86_400_000_000;

/// A DATE and a constant time are compared as dates: the first instant of a day is at or before any instant of it.
fn as_date(op: BinaryOp, left: Expr, right: Expr) -> (BinaryOp, Expr, Expr) {
    if let (Expr::Literal(_), Some(mirrored)) = (&left, op.mirrored())
        && !matches!(right, Expr::Literal(_))
    {
        return as_date(mirrored, right, left);
    }
    let Expr::Literal(literal) = &right else { return (op, left, right) };
    let (DataType::Timestamp, Value::Int(micros)) = (literal.ty, &literal.value) else { return (op, left, right) };
    if left.data_type() != DataType::Date || matches!(left, Expr::Literal(_)) {
        return (op, left, right);
    }
    let midnight = micros.rem_euclid(MICROS_PER_DAY) == 0;
    let op = match op {
        BinaryOp::Eq | BinaryOp::NotEq if midnight => op,
        BinaryOp::Lt if midnight => BinaryOp::Lt,
        BinaryOp::Lt | BinaryOp::LtEq => BinaryOp::LtEq,
        BinaryOp::GtEq if midnight => BinaryOp::GtEq,
        BinaryOp::Gt | BinaryOp::GtEq => BinaryOp::Gt,
        _ => return (op, left, right),
    };
    let day = Expr::Literal(Literal { ty: DataType::Date, value: Value::Int(micros.div_euclid(MICROS_PER_DAY)) });
    (op, left, day)
}

/// The type of the results of one expression. A string literal that is still TEXT makes texts of all, but has no say in the collation.
pub(super) fn result_type(exprs: &[Expr]) -> Result<DataType, SqlError> {
    let types: Vec<DataType> = exprs.iter().filter(|expr| !is_text_literal(expr)).map(Expr::data_type).collect();
    let ty = of_types(&types)?;
    Ok(if types.len() == exprs.len() || matches!(ty, DataType::Collated(_)) { ty } else { DataType::Utf8 })
}

/// The type of values of these types.
pub(super) fn of_types(types: &[DataType]) -> Result<DataType, SqlError> {
    let has = |wanted| types.iter().any(|ty| family(*ty) == wanted);
    let number = has(Family::Integer) || has(Family::Decimal) || has(Family::Float);
    if has(Family::Time) && number {
        return Err(SqlError::new("a DATE or TIMESTAMP and a number have no common type: add an explicit cast"));
    }
    if has(Family::Text) && !types.iter().all(|ty| matches!(family(*ty), Family::Text | Family::Null)) {
        return Ok(if has(Family::Binary) { DataType::Binary } else { collations::of_mixed(types) });
    }
    if let Some(collation) = collations::common(types.iter().copied())? {
        return Ok(DataType::Collated(collation));
    }
    common_type(types).ok_or_else(|| SqlError::new("the results have no common type: add an explicit cast"))
}
