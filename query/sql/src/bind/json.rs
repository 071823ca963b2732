//! JSON: its operators, and what it is beside values of other types.

use sqlparser::ast::{AccessExpr, Expr as Ast, Ident, Subscript};
use stoa_plan::functions::{Function, JsonFunction, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::expression::constant_text;
use super::literals::{cast, cast_as, folded};
use super::{Binder, arrays, integer, null, spelling, stored};
use crate::SqlError;

/// What holds every number that becomes an integer.
const EXACT: DataType = DataType::Decimal { precision: 38, scale: 10 };

/// A call of a function of JSON. Constants are computed.
pub(super) fn call(function: JsonFunction, mut args: Vec<Expr>) -> Expr {
    // The text of a part is found at once.
    if let (JsonFunction::ExtractText, [Expr::Function { function: Function::Json(JsonFunction::Part), args: part, .. }]) =
        (function, &mut args[..])
    {
        args = std::mem::take(part);
    }
    if let (JsonFunction::ExtractText, [Expr::Function { function: Function::Json(JsonFunction::Quote), args: text, .. }]) =
        (function, &mut args[..])
        && let Some(text) = text.pop()
    {
        return text;
    }
    let ty = match function.signature().gives {
        stoa_plan::functions::Gives::Type(ty) => ty,
        _ => DataType::Json,
    };
    folded(Expr::Function { function: Function::Json(function), args, ty })
}

pub(super) fn text(value: &str) -> Expr {
    Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(value.to_owned()) })
}

/// A cast from JSON or to it. With `safe`, what has no value of the type is NULL.
///
/// # Errors
/// If a constant has none.
pub(super) fn converted(expr: Expr, ty: DataType, safe: bool) -> Result<Expr, SqlError> {
    match (expr.data_type(), ty) {
        (DataType::Json, DataType::Utf8) => Ok(match expr {
            Expr::Literal(literal) => Expr::Literal(Literal { ty, ..literal }),
            expr => Expr::Cast { input: Box::new(expr), ty, safe: false },
        }),
        (DataType::Json, _) => {
            let value = call(JsonFunction::ExtractText, vec![expr]);
            // As of other numbers with a fraction, that is cut off.
            let value = if ty.is_integer() { cast_as(value, EXACT, safe)? } else { value };
            cast_as(value, ty, safe)
        }
        (DataType::Utf8, _) => {
            let parsed = call(JsonFunction::Parse, vec![expr.clone()]);
            if safe {
                let valid = call(JsonFunction::Valid, vec![expr]);
                let otherwise = Some(Box::new(null(DataType::Json)));
                return Ok(folded(Expr::Case { branches: vec![(valid, parsed)], otherwise, ty }));
            }
            match (&expr, &parsed) {
                (Expr::Literal(_), Expr::Function { .. }) => match stoa_functions::interpret(&parsed, &|_| None) {
                    Err(error) => Err(crate::error::of_arrow(&error)),
                    Ok(_) => Ok(parsed),
                },
                _ => Ok(parsed),
            }
        }
        _ => as_json(expr),
    }
}

/// Any value as JSON: a text is a string.
pub(super) fn as_json(expr: Expr) -> Result<Expr, SqlError> {
    Ok(match expr.data_type() {
        DataType::Json => expr,
        DataType::Null => null(DataType::Json),
        DataType::Instant => call(JsonFunction::ToJson, vec![cast(expr, DataType::Timestamp)?]),
        _ => call(JsonFunction::ToJson, vec![expr]),
    })
}

/// The arguments of a function whose parameters are values, or paths that are checked when they are constants.
pub(super) fn arguments(function: JsonFunction, args: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    use JsonFunction as F;
    if function == F::ToJson && args.iter().any(|arg| matches!(arg.data_type(), DataType::Json | DataType::Null)) {
        return Ok(args);
    }
    let values = match function {
        F::Array | F::Object => 0,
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
    Ok(call(function, vec![cast(document, DataType::Json)?, cast(place, DataType::Utf8)?]))
}

/// `document @> part`.
pub(super) fn contains(document: Expr, part: Expr) -> Result<Expr, SqlError> {
    Ok(call(JsonFunction::Contains, vec![cast(document, DataType::Json)?, cast(part, DataType::Json)?]))
}

/// `document #- path`, `document - key`.
pub(super) fn without(document: Expr, place: Expr) -> Result<Expr, SqlError> {
    check_path(&place)?;
    Ok(call(JsonFunction::Remove, vec![cast(document, DataType::Json)?, cast(place, DataType::Utf8)?]))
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

/// What an operator compares of a value: of JSON a key, by which equal documents are equal.
pub(super) fn to_compare(value: Expr, op: BinaryOp) -> Expr {
    use BinaryOp::{Eq, IsDistinctFrom, IsNotDistinctFrom, NotEq};
    if value.data_type() != DataType::Json {
        return value;
    }
    let by_equality = matches!(op, Eq | NotEq | IsDistinctFrom | IsNotDistinctFrom);
    stored::key(value, if by_equality { JsonFunction::Normal } else { JsonFunction::Key })
}

/// The number that JSON is, as a DOUBLE.
pub(super) fn as_number(value: Expr) -> Expr {
    if value.data_type() == DataType::Json { call(JsonFunction::ExtractDouble, vec![value]) } else { value }
}

/// Values of which some are JSON and others are not, in types in which they can be compared.
pub(super) fn beside_others(exprs: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
    let is_json = |expr: &Expr| expr.data_type() == DataType::Json;
    let others: Vec<DataType> =
        exprs.iter().map(Expr::data_type).filter(|ty| !matches!(ty, DataType::Json | DataType::Null)).collect();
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
    Ok(call(JsonFunction::Concat, vec![cast(left, DataType::Json)?, cast(right, DataType::Json)?]))
}

/// Whether a text that is written out can only mean JSON: an object, an array or a string in quotes.
pub(super) fn is_document(expr: &Expr) -> bool {
    let begins = |text: &str| text.trim_start().starts_with(['{', '[', '"']);
    constant_text(expr).is_some_and(|text| begins(text) && cast(expr.clone(), DataType::Json).is_ok())
}

/// The element of the array that a text is split into, as a document, without making the array.
fn split_element(array: &Expr, place: &Expr) -> Option<Expr> {
    let Expr::Function { function: Function::Json(JsonFunction::Split), args, .. } = array else { return None };
    let (function, args) = (Function::Operator(OperatorFunction::SplitElement), [args, std::slice::from_ref(place)].concat());
    let element = Expr::Function { function, args, ty: DataType::Utf8 };
    Some(call(JsonFunction::Part, vec![call(JsonFunction::Quote, vec![element])]))
}

/// The place of an element of SQL's, from 1 on or below 0 from the end, as JSON has it. There is no element 0.
fn element_place(place: Expr) -> Result<Expr, SqlError> {
    if let Expr::Literal(Literal { value: Value::Int(place), .. }) = place {
        return Ok(match place {
            0 => null(DataType::Int64),
            place => integer(place - i64::from(place > 0)),
        });
    }
    let place = cast(place, DataType::Int64)?;
    let binary = |op, left: Expr, right, ty| Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty };
    let from_start = binary(BinaryOp::Gt, place.clone(), integer(0), DataType::Bool);
    let before = binary(BinaryOp::Sub, place.clone(), integer(1), DataType::Int64);
    let from_end = binary(BinaryOp::Lt, place.clone(), integer(0), DataType::Bool);
    Ok(Expr::Case { branches: vec![(from_start, before), (from_end, place)], otherwise: None, ty: DataType::Int64 })
}

impl Binder<'_> {
    /// `document.key` or the element of an array, which are values of their own for people.
    pub(super) fn part(&mut self, document: Expr, place: Expr) -> Expr {
        let part = call(JsonFunction::Part, vec![document, place]);
        self.note_part(Function::Json(JsonFunction::Part), &part);
        part
    }

    /// Remembers that a constant is a part of a document.
    pub(super) fn note_part(&mut self, function: Function, value: &Expr) {
        if let (Function::Json(JsonFunction::Part), Expr::Literal(_)) = (function, value) {
            self.parts.push(value.clone());
        }
    }

    /// `document[0]`, `document['key']`.
    pub(super) fn subscripts(&mut self, root: &Ast, chain: &[AccessExpr]) -> Result<Expr, SqlError> {
        let mut value = self.expr(&arrays::as_array(root))?;
        if let (DataType::Utf8, [AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride: None })]) =
            (value.data_type(), chain)
        {
            let bound = |written: &Option<Ast>, open| written.clone().unwrap_or_else(|| spelling::number(open));
            let args = vec![root.clone(), bound(lower_bound, 1), bound(upper_bound, i32::MAX as usize)];
            return self.expr(&spelling::call("text slice", args));
        }
        // A document that is written out is no array of SQL.
        let mut of_array = arrays::is_array(root) || !matches!(value, Expr::Literal(_)) && self.is_list(&value);
        for access in chain {
            if let AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride: None }) = access
                && value.data_type() == DataType::Json
            {
                let first = lower_bound.as_ref().map_or(Ok(integer(1)), |bound| self.expr(bound))?;
                let last = upper_bound.as_ref().map(|bound| self.expr(bound)).transpose()?;
                let args = std::iter::once(value).chain([first]).chain(last).collect();
                value = self.call(Function::Json(JsonFunction::Slice), args)?;
                continue;
            }
            if let AccessExpr::Dot(Ast::Identifier(key)) = access
                && value.data_type() == DataType::Json
            {
                value = self.part(value, text(&key.value));
                of_array = false;
                continue;
            }
            let AccessExpr::Subscript(Subscript::Index { index }) = access else {
                return Err(SqlError::unsupported(format!("{access} after a value")));
            };
            if value.data_type() != DataType::Json {
                let ty = value.data_type().name();
                return Err(SqlError::new(format!("cannot subscript a value of type {ty}: expected JSON")));
            }
            let index = self.expr(index)?;
            // Arrays of SQL count from 1, and their elements are values of SQL.
            let is_element = of_array && (index.data_type().is_integer() || index.data_type() == DataType::Null);
            of_array = is_element && self.has_lists(&value);
            if !is_element {
                value = at(value, index, false)?;
                continue;
            }
            let place = element_place(index)?;
            value = match split_element(&value, &place) {
                Some(element) => element,
                None => self.part(value, cast(place, DataType::Utf8)?),
            };
        }
        Ok(value)
    }
}
