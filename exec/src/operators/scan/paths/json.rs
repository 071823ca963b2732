//! Rewrites a JSON path expression for each form in which a segment may store its values.

use std::ops::RangeInclusive;

use arrow::array::{Array, ArrayRef, AsArray};
use stoa_columnstore::encoding::shredded::{JsonType, ShreddedPath};
use stoa_columnstore::{Datum, Zone};
use stoa_functions::json::{PathStep, number_of_key, path_steps};
use stoa_plan::functions::{Function, JsonFunction};
use stoa_plan::paths::{Path, Usage, failure, with_casts};
use stoa_plan::{BinaryOp, DataType, Expr, Field, Literal, Value};

use super::compile;
use crate::Layout;
use crate::expression::{Expression, bounds};
use crate::operators::scan::ScanInput;

/// Longer paths are evaluated on whole documents.
const MAX_STEPS: usize = 32;
const ALL_INTEGERS: RangeInclusive<i128> = i64::MIN as i128..=i64::MAX as i128;

pub(super) struct JsonPath {
    /// The leading steps that can only be object keys.
    pub keys: Vec<String>,
    /// The expression over the JSON text at the first key, at the first two, and so on. Empty if it needs the enclosing document.
    pub of_json: Vec<Expression>,
    /// The extraction function, if the expression is just that and all of its steps are keys.
    pub plain: Option<JsonFunction>,
    pub usage: Usage,
    /// The expression over the typed values at all keys, by [`JsonType`].
    pub by_type: [Option<Typed>; JsonType::ALL.len()],
}

/// A path expression over a typed child. Its input has the id of the path column.
pub(super) struct Typed {
    pub expr: Expr,
    pub compiled: Expression,
    /// The integers that its casts neither change nor reject; `None` if that may happen to any value.
    lossless: Option<RangeInclusive<i128>>,
    /// Lossless results equal their input as a [`Datum`].
    pub keeps_values: bool,
    /// It needs the digits that a double was written with.
    needs_short_doubles: bool,
}

impl Typed {
    pub fn is_lossless(&self, zone: &Zone) -> bool {
        self.lossless.as_ref().is_some_and(|range| match (&zone.min, &zone.max) {
            (Some(Datum::Int(min)), Some(Datum::Int(max))) => range.contains(min) && range.contains(max),
            _ => true,
        })
    }

    fn new(expr: &Expr, path: &Path<'_>, ty: JsonType, field: &Field, input: &ScanInput<'_>) -> Option<Typed> {
        let child = Field { ty: sql_type(ty), ..field.clone() };
        let column = Expr::Column(child.id, child.ty);
        let casts = if path.usage == Usage::Comparison { vec![] } else { typed_casts(path, ty)? };
        let cast = with_casts(column.clone(), casts.iter().copied());
        let lossless = casts.iter().try_fold(ALL_INTEGERS, |range, (target, _)| match (ty, *target) {
            (JsonType::Integer, target) => {
                exact_integers(target).map(|(low, high)| low.max(*range.start())..=high.min(*range.end()))
            }
            (JsonType::Timestamp, DataType::Date) => Some(range),
            (_, target) => (target == child.ty).then_some(range),
        });
        let keeps_values = path.usage == Usage::Value && (cast == column || ty == JsonType::Integer && field.ty.is_integer());
        let expr = match path.usage {
            Usage::Value => cast,
            Usage::Failure => failure(cast, column.cast(DataType::Utf8)),
            Usage::Comparison => comparison(expr, column, input)?,
        };
        let needs_short_doubles = matches!(casts.first(), Some((DataType::Decimal { .. }, _)));
        Some(Typed { compiled: compile(&expr, &child, input)?, expr, lossless, keeps_values, needs_short_doubles })
    }
}

impl JsonPath {
    /// `None` if the path does not start with a key.
    pub fn new(expr: &Expr, path: &Path<'_>, field: &Field, input: &ScanInput<'_>) -> Option<JsonPath> {
        let Function::Json(function) = path.function() else { return None };
        let (mut calls, mut is_single) = (vec![], true);
        for (function, args) in &path.calls {
            let text = |arg| Some(constant(arg, input)?.as_string_view_opt()?.value(0).to_owned());
            let steps;
            (steps, is_single) = path_steps(&args.iter().map(text).collect::<Option<Vec<_>>>()?)?;
            calls.push((*function, steps));
            if !is_single {
                break;
            }
        }
        let steps = || calls.iter().flat_map(|(_, steps)| steps);
        let keys: Vec<String> = steps().map_while(|step| step.key.clone()).collect();
        if keys.is_empty() || steps().count() > MAX_STEPS {
            return None;
        }
        let json = Field { ty: DataType::Utf8, ..field.clone() };
        let of_json = |depth| {
            let rest = remaining_calls(&calls, depth, Expr::Column(json.id, json.ty), path.value.data_type());
            compile(&substitute(expr, path.value, &rest), &json, input)
        };
        // `json_exists` distinguishes a missing path from a NULL document.
        let depths = if is_single && function != JsonFunction::Exists { keys.len() } else { 0 };
        let only_keys = is_single && keys.len() == steps().count();
        Some(JsonPath {
            of_json: (1..=depths).map(of_json).collect::<Option<_>>()?,
            plain: (only_keys && expr == path.value).then_some(function),
            usage: path.usage,
            by_type: JsonType::ALL.map(|ty| only_keys.then(|| Typed::new(expr, path, ty, field, input)).flatten()),
            keys,
        })
    }

    pub fn typed(&self, path: &ShreddedPath) -> Option<&Typed> {
        let typed = self.by_type[path.ty as usize].as_ref()?;
        (path.depth == self.keys.len() && !(typed.needs_short_doubles && path.has_long_doubles)).then_some(typed)
    }
}

pub(super) fn sql_type(ty: JsonType) -> DataType {
    match ty {
        JsonType::Text => DataType::Utf8,
        JsonType::Integer => DataType::Int64,
        JsonType::Double => DataType::Float64,
        JsonType::Boolean => DataType::Bool,
        JsonType::Timestamp => DataType::Timestamp,
    }
}

/// Replaces each occurrence of a subexpression.
pub(super) fn substitute(expr: &Expr, old: &Expr, new: &Expr) -> Expr {
    let mut result = expr.clone();
    let mut open = vec![&mut result];
    while let Some(part) = open.pop() {
        if part == old { part.clone_from(new) } else { open.extend(part.children_mut()) }
    }
    result
}

/// The value of a constant that is not NULL.
fn constant(expr: &Expr, input: &ScanInput<'_>) -> Option<ArrayRef> {
    let compiled = Expression::compile(expr, &Layout::default(), input.parameters, input.settings).ok()?;
    crate::batch::canonical(compiled.constant()?, compiled.data_type()).ok().filter(|value| value.logical_null_count() == 0)
}

/// The calls without their first `skip` steps, applied to `value`. The last has the type `ty`.
fn remaining_calls(calls: &[(Function, Vec<PathStep>)], mut skip: usize, mut value: Expr, ty: DataType) -> Expr {
    const EXTRACT: Function = Function::Json(JsonFunction::Extract);
    let call = |function, input, step: Option<&PathStep>, ty| {
        let path = step.map(|step| Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(step.text.clone()) }));
        if function == EXTRACT && path.is_none() {
            input
        } else {
            Expr::Function { function, args: [input].into_iter().chain(path).collect(), ty }
        }
    };
    for (at, (function, steps)) in calls.iter().enumerate() {
        if let Some(rest) = steps.get(skip..) {
            let inner = rest[..rest.len().saturating_sub(1)]
                .iter()
                .fold(value, |input, step| call(EXTRACT, input, Some(step), DataType::Utf8));
            value = call(*function, inner, rest.last(), if at + 1 == calls.len() { ty } else { DataType::Utf8 });
        }
        skip = skip.saturating_sub(steps.len());
    }
    value
}

/// The casts of a typed value that equal the conversion of its text.
fn typed_casts(path: &Path<'_>, ty: JsonType) -> Option<Vec<(DataType, bool)>> {
    let mut casts = match (path.function(), ty) {
        (Function::Json(JsonFunction::ExtractText), JsonType::Text) => return Some(path.casts.clone()),
        (Function::Json(JsonFunction::ExtractText), _) => path.casts.clone(),
        (Function::Json(JsonFunction::ExtractDouble | JsonFunction::ExtractInteger), _) => vec![(path.value.data_type(), false)],
        _ => return None,
    };
    // The cast of JSON to an integer goes through a wide decimal.
    if let (JsonType::Integer, [(DataType::Decimal { precision: 38, scale: 0..=18 }, _), (next, _), ..]) = (ty, &casts[..])
        && next.is_integer()
    {
        casts.remove(0);
    }
    let agrees = match (ty, casts.first()?.0) {
        (JsonType::Integer, target) => exact_integers(target).is_some(),
        (JsonType::Double, DataType::Float64 | DataType::Decimal { .. })
        | (JsonType::Boolean, DataType::Bool)
        | (JsonType::Timestamp, DataType::Timestamp | DataType::Date) => true,
        _ => false,
    };
    agrees.then_some(casts)
}

/// The integers that a numeric type represents exactly.
fn exact_integers(ty: DataType) -> Option<(i128, i128)> {
    let limit = match ty {
        DataType::Float64 => 1 << f64::MANTISSA_DIGITS,
        DataType::Decimal { precision, scale } => {
            bounds::power_of_ten(precision.checked_sub(u8::try_from(scale).ok()?)?.into())? - 1
        }
        _ => return bounds::of_type(ty).filter(|_| ty.is_integer()),
    };
    Some((-limit, limit))
}

/// A comparison of number keys as a comparison of a numeric column.
fn comparison(expr: &Expr, column: Expr, input: &ScanInput<'_>) -> Option<Expr> {
    let ty = column.data_type();
    // The constant, and whether it was rounded down.
    let number = |key: &Expr| {
        let (digits, _, scale) = number_of_key(constant(key, input)?.as_binary_opt::<i32>()?.value(0))?;
        let unit = bounds::power_of_ten(scale.try_into().ok()?)?;
        let (value, rounded) = match ty {
            DataType::Int64 => (Value::Int(digits.div_euclid(unit).try_into().ok()?), digits % unit != 0),
            // A stored double equals that of a constant of up to 15 digits only if their decimal values are equal.
            DataType::Float64 if digits.abs() < 10i128.pow(f64::DIGITS) && scale <= 22 => {
                (Value::Float(digits as f64 / unit as f64), false)
            }
            _ => return None,
        };
        Some((Expr::Literal(Literal { ty, value }), rounded))
    };
    match expr {
        Expr::Binary { op, left, right, ty } => {
            let (op, (value, rounded)) =
                if left.columns().is_empty() { (op.mirrored()?, number(left)?) } else { (*op, number(right)?) };
            let op = match op {
                _ if !rounded => op,
                BinaryOp::Lt | BinaryOp::LtEq => BinaryOp::LtEq,
                BinaryOp::Gt | BinaryOp::GtEq => BinaryOp::Gt,
                _ => return None,
            };
            Some(Expr::Binary { op, left: Box::new(column), right: Box::new(value), ty: *ty })
        }
        Expr::InList { list, negated, .. } => {
            let list = list
                .iter()
                .map(|key| number(key).and_then(|(value, rounded)| (!rounded).then_some(value)))
                .collect::<Option<_>>()?;
            Some(Expr::InList { input: Box::new(column), list, negated: *negated })
        }
        _ => None,
    }
}
