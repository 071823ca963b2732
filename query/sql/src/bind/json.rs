//! JSON: its operators, and what it is beside values of other types.

use sqlparser::ast::Ident;
pub(super) use stoa_functions::internal::json::EXACT;
use stoa_functions::internal::json::extract_text;
use stoa_plan::functions::{Function, JsonFunction, OperatorFunction};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::expression::constant_text;
use super::literals::{cast, cast_as, folded, plain_text};
use super::{arrays, zones};
use crate::SqlError;

/// A call of a function of JSON. Constants are computed.
pub(super) fn call(function: JsonFunction, args: Vec<Expr>) -> Expr {
    if function == JsonFunction::ExtractText {
        return extract_text(args);
    }
    let ty = match function.signature().gives {
        stoa_plan::functions::Gives::Type(ty) => ty,
        _ => DataType::Json,
    };
    let ty = result_kind(function, &args).unwrap_or(ty);
    folded(Expr::Function { function: Function::Json(function), args, ty })
}

/// The result type of a function that returns an array or a member instead of a plain document.
pub(super) fn result_kind(function: JsonFunction, args: &[Expr]) -> Option<DataType> {
    use JsonFunction as F;
    match function {
        F::Part => Some(DataType::JsonMember),
        F::Concat => args.iter().any(is_array).then_some(DataType::JsonArray),
        F::Array
        | F::Split
        | F::Sorted
        | F::Distinct
        | F::Reversed
        | F::Slice
        | F::Without
        | F::Exchange
        | F::Zip
        | F::MostFrequent => Some(DataType::JsonArray),
        _ => None,
    }
}

/// Whether a value is known to be a JSON array.
pub(super) fn is_array(value: &Expr) -> bool {
    match value.data_type() {
        DataType::Json => constant_text(value).is_some_and(|text| text.trim_start().starts_with('[')),
        ty => ty == DataType::JsonArray,
    }
}

/// A value as one of the JSON types. A string is parsed.
pub(super) fn document(value: Expr) -> Result<Expr, SqlError> {
    match value.data_type() {
        ty if ty.is_json() => Ok(value),
        ty => cast(value, if ty.element().is_some() { DataType::JsonArray } else { DataType::Json }),
    }
}

pub(super) fn text(value: &str) -> Expr {
    Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(value.to_owned()) })
}

/// Reads a constant such as `'{1,a}'` that becomes an array without an element type. Other values are unchanged.
pub(super) fn with_array_literal(value: Expr, ty: DataType) -> Expr {
    let text = constant_text(&value).filter(|_| ty == DataType::JsonArray && !value.data_type().is_json());
    text.filter(|text| text.trim() == "{}" || !is_document(&value)).and_then(arrays::untyped_literal).unwrap_or(value)
}

/// Any value as JSON: a text is a string.
pub(super) fn as_json(expr: Expr) -> Result<Expr, SqlError> {
    zones::casts().to_json(expr).map_err(|error| crate::error::of_arrow(&error))
}

/// The arguments of a function whose parameters are values, or paths that are checked when they are constants.
pub(super) fn arguments(function: JsonFunction, mut args: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    use JsonFunction as F;
    // SingleStore's functions name the type of their last argument.
    if let Some(last) = args.pop() {
        args.push(match function {
            F::SetJson | F::PushJson | F::HasJson => document(plain_text(last))?,
            F::SetString | F::PushString | F::HasString => as_json(cast(last, DataType::Utf8)?)?,
            F::SetDouble | F::PushDouble | F::HasDouble => call(F::Normal, vec![as_json(cast(last, DataType::Float64)?)?]),
            _ => last,
        });
    }
    let values = match function {
        F::Array | F::Object => 0,
        F::ArrayAppend | F::ArrayInsert | F::DeleteKey | F::SetJson | F::SetString | F::SetDouble => 1,
        F::Set | F::Insert | F::Replace | F::Position | F::Without | F::Exchange => 1,
        _ => usize::MAX,
    };
    let paths = match function {
        F::Extract | F::ExtractText | F::ExtractInteger | F::ExtractDouble | F::Exists | F::Remove => 1,
        F::Type | F::Length | F::Keys | F::Set | F::Insert | F::Replace => 1,
        F::Contains | F::ContainsPath => 2,
        _ => usize::MAX,
    };
    let of_changes = matches!(function, F::Set | F::Insert | F::Replace);
    let argument = |(at, arg): (usize, Expr)| {
        if at >= paths && (!of_changes || at % 2 == 1) {
            check_path(&arg)?;
        }
        if at >= values { as_json(arg) } else { Ok(arg) }
    };
    args.into_iter().enumerate().map(argument).collect()
}

fn check_path(path: &Expr) -> Result<(), SqlError> {
    let checked = constant_text(path).map_or(Ok(()), stoa_functions::json::check_path);
    checked.map_err(|error| crate::error::of_arrow(&error))
}

/// `document -> place`, or with `as_text` `document ->> place`.
pub(super) fn at(document: Expr, place: Expr, as_text: bool) -> Result<Expr, SqlError> {
    check_path(&place)?;
    let function = if as_text { JsonFunction::ExtractText } else { JsonFunction::Extract };
    Ok(call(function, vec![self::document(document)?, cast(place, DataType::Utf8)?]))
}

/// `document #- path`, `document - key`.
pub(super) fn without(document: Expr, place: Expr) -> Result<Expr, SqlError> {
    check_path(&place)?;
    Ok(call(JsonFunction::Remove, vec![self::document(document)?, cast(place, DataType::Utf8)?]))
}

/// SingleStore's `document::key`, `document::$key` for a text, `document::%key` for a number.
pub(super) fn key(document: Expr, key: &Ident) -> Expr {
    let (function, key) = match key.value.split_at_checked(1) {
        Some(("$", key)) => (JsonFunction::ExtractText, key),
        Some(("%", key)) => (JsonFunction::ExtractDouble, key),
        _ => (JsonFunction::Extract, key.value.as_str()),
    };
    call(function, vec![document, text(key)])
}

/// The number that JSON is, as a DOUBLE.
pub(super) fn as_number(value: Expr) -> Expr {
    if value.data_type().is_json() { call(JsonFunction::ExtractDouble, vec![value]) } else { value }
}

/// Values of which some are JSON and others are not, in types in which they can be compared.
pub(super) fn beside_others(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let is_json = |expr: &Expr| expr.data_type().is_json();
    let others: Vec<DataType> = exprs.iter().map(Expr::data_type).filter(|ty| !ty.is_json() && *ty != DataType::Null).collect();
    if others.iter().any(|ty| ty.is_numeric()) {
        let key = |expr: Expr| {
            let function = if is_json(&expr) { OperatorFunction::JsonNumberKey } else { OperatorFunction::NumberKey };
            folded(Expr::Function { function: Function::Operator(function), args: vec![expr], ty: DataType::Binary })
        };
        return Ok(exprs.into_iter().map(key).collect());
    }
    let other = others.iter().copied().find(|ty| *ty != DataType::Utf8).unwrap_or(DataType::Utf8);
    if other == DataType::Utf8 && exprs.iter().all(|expr| is_json(expr) || is_document(expr)) {
        return exprs.into_iter().map(|expr| cast(expr, DataType::Json)).collect();
    }
    let plain = |expr: Expr| {
        if is_json(&expr) { cast_as(call(JsonFunction::ExtractText, vec![expr]), other, true) } else { Ok(expr) }
    };
    exprs.into_iter().map(plain).collect()
}

/// `document || other`: of a text that is written out it is known whether it is a document.
pub(super) fn joined(left: Expr, right: Expr) -> Result<Expr, SqlError> {
    Ok(call(JsonFunction::Concat, vec![document(left)?, document(right)?]))
}

/// Whether a text that is written out can only mean JSON: an object, an array or a string in quotes.
pub(super) fn is_document(expr: &Expr) -> bool {
    let begins = |text: &str| text.trim_start().starts_with(['{', '[', '"']);
    constant_text(expr).is_some_and(|text| begins(text) && cast(expr.clone(), DataType::Json).is_ok())
}
