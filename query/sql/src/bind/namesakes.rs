//! Functions and operators whose shared kernel alone would not give the result of the system that their name comes from.

use stoa_functions::Zone;
use stoa_functions::calendar::DAY;
use stoa_plan::functions::{Function, JsonFunction as J, OperatorFunction, TextFunction, TimeFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::cases::chosen;
use super::common_type::comparison;
use super::expression::constant_text;
use super::literals::{cast, folded, is_text, plain_text, string};
use super::{Functions, boolean, integer, json, mysql, numbers};
use crate::{SqlError, Variable};

/// The value of a call; `None` if the kernel is right for the arguments as this leaves them.
pub(super) fn call(binder: &mut Functions<'_, '_>, function: Function, args: &mut Vec<Expr>) -> Result<Option<Expr>, SqlError> {
    let is_mysql = mysql::has_all_conversions(&binder.conversions());
    match (function, &args[..]) {
        (Function::Text(TextFunction::Upper | TextFunction::Lower), [text])
            if is_mysql && (is_text(text.data_type()) || text.data_type().is_json()) =>
        {
            args.push(boolean(true));
            Ok(None)
        }
        (Function::Json(J::Merge), [document, patches @ ..]) if is_mysql && !patches.is_empty() => {
            patches.iter().try_fold(document.clone(), |document, patch| patched(binder, document, patch)).map(Some)
        }
        (Function::Json(function), _) if is_mysql => mysql::json_call(&binder.conversions(), function, args),
        (Function::Time(TimeFunction::DatePart) | Function::Operator(OperatorFunction::SecondsPart), [field, time])
            if time.data_type() == DataType::Time =>
        {
            time_field(binder, function, field, time)
        }
        _ => Ok(None),
    }
}

/// One step of `json_merge_patch`. A patch that is not an object replaces the document, even an unknown one.
fn patched(binder: &mut Functions<'_, '_>, document: Expr, patch: &Expr) -> Result<Expr, SqlError> {
    let args = vec![plain_text(document), plain_text(binder.copied(patch)?)];
    let merged = binder.bytewise_call(Function::Json(J::Merge), args)?;
    let patch = cast(plain_text(binder.copied(patch)?), DataType::Json)?;
    let replaces = comparison(BinaryOp::NotEq, json::call(J::TypeOf, vec![patch.clone()]), string("object"))?;
    chosen(vec![replaces], vec![patch, merged])
}

/// A field of a TIME that may be negative or longer than a day. As in MySQL's EXTRACT, each field has the sign of the time.
fn time_field(binder: &mut Functions<'_, '_>, function: Function, field: &Expr, time: &Expr) -> Result<Option<Expr>, SqlError> {
    let name = constant_text(field).unwrap_or_default().to_ascii_lowercase();
    if name == "epoch" || matches!(time, Expr::Literal(Literal { value: Value::Null | Value::Int(0..DAY), .. })) {
        return Ok(None);
    }
    // For the executor's cast, a time is its microseconds.
    let raw = |value, ty| folded(Expr::Cast { input: Box::new(value), ty, safe: false });
    let micros = raw(binder.copied(time)?, DataType::Int64);
    let of_day = binder.bytewise_call(function, vec![field.clone(), time.clone()])?;
    let ty = of_day.data_type();
    if name.starts_with("hour") {
        return cast(numbers::arithmetic(BinaryOp::Div, micros, integer(DAY / 24))?, ty).map(Some);
    }
    let size = raw(numbers::negated(binder.copied(&micros)?)?, DataType::Timestamp);
    let negative = cast(numbers::negated(binder.bytewise_call(function, vec![field.clone(), size])?)?, ty)?;
    chosen(vec![comparison(BinaryOp::Lt, micros, integer(0))?], vec![negative, of_day]).map(Some)
}

/// `whole @> part`. Unlike MySQL's `json_contains`, PostgreSQL's containment of documents does not look into deeper arrays.
pub(super) fn containment(binder: &mut Functions<'_, '_>, whole: Expr, part: Expr) -> Result<Expr, SqlError> {
    let is_document = |side: &Expr| matches!(side.data_type(), DataType::Json | DataType::JsonMember);
    let is_list = |side: &Expr| constant_text(side).is_some_and(|text| text.starts_with('{')) && !json::is_document(side);
    let suits = |side: &Expr| is_document(side) || is_text(side.data_type()) && !is_list(side);
    let are_documents = (is_document(&whole) || is_document(&part)) && suits(&whole) && suits(&part);
    if !are_documents {
        return binder.contains(whole, part);
    }
    let document = |side| json::document(plain_text(binder.conversions().as_member(side)?));
    let args = vec![document(whole)?, document(part)?, string("$"), boolean(true)];
    binder.call(Function::Json(J::Contains), args)
}

/// `jsonb_contains(whole, part)`.
pub(super) fn jsonb_contains(binder: &mut Functions<'_, '_>, args: &[Expr]) -> Result<Expr, SqlError> {
    let mut args = args.to_vec();
    if args.len() == 2 {
        args.extend([string("$"), boolean(true)]);
    }
    binder.call(Function::Json(J::Contains), args)
}

/// `set_config(name, value, is_local)`. A query cannot change a setting, so this accepts only calls that would change none.
pub(super) fn set_config(binder: &mut Functions<'_, '_>, args: &[Expr]) -> Result<Expr, SqlError> {
    let [name, value, _] = args else { return Err(SqlError::new("set_config requires 3 arguments")) };
    let (name, text) = (constant_text(name).map(str::to_ascii_lowercase), constant_text(value));
    let changes_nothing = match name.as_deref() {
        None => false,
        Some("timezone" | "time_zone") => text.and_then(|text| Zone::parse(text).ok()) == Some(binder.settings.session().zone),
        // Dumps of PostgreSQL clear it.
        Some("search_path") => true,
        Some(name) => match binder.settings.variable(&Variable::System(name.to_owned())) {
            Ok(current) => {
                let current = cast(Expr::Literal(current), DataType::Utf8)?;
                constant_text(&current).zip(text).is_some_and(|(current, text)| current.eq_ignore_ascii_case(text))
            }
            Err(_) => true,
        },
    };
    if changes_nothing { Ok(value.clone()) } else { Err(SqlError::unsupported("changing a setting with set_config (use SET)")) }
}
