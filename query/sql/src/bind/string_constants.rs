//! String literals have an unknown type until they meet a typed value, as in PostgreSQL.
//!
//! [`read_as`] decides what a string means in a type, and [`resolve`] applies it to values that get a common type. A string that is not a
//! value of that type stays TEXT. Parameters are bound as literals, and a cached plan has the literals that are resolved here in its key.
//!
//! A computed constant such as `'1'::TEXT` is TEXT, and so is a literal in the MySQL dialect. Those still take the types that have no
//! constants other than strings. The strings inside a constant list or struct do so at any depth, as in `dates = ['2024-1-31']`.

use sqlparser::ast::{BinaryOperator, Expr as Ast};
use stoa_plan::functions::{Function, NestedFunction, common_type, matches_by_position};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::common_type::{converted, of_types};
use super::expression::constant_text;
use super::literals::{cast, is_text, is_text_literal};
use super::results::has_instant;
use super::{Settings, json, null, numbers};

/// Whether an expression is written as a literal, and not computed.
pub(super) fn is_literal(written: &Ast) -> bool {
    match written {
        Ast::Nested(inner) => is_literal(inner),
        other => matches!(other, Ast::Value(_)),
    }
}

/// A string constant as a value beside one of type `ty`. A number that needs more digits gets a wider type.
pub(super) fn read_as(string: &Expr, ty: DataType) -> Option<Expr> {
    let text = constant_text(string).filter(|_| is_text_literal(string))?;
    let ty = match ty {
        DataType::Null | DataType::Utf8 | DataType::Collated(_) | DataType::Bit(_) => return None,
        DataType::Enum(labels) if labels.is_numbered() || labels.position(text).is_none() => return None,
        // A member is shown without quotes, so a string beside it is not JSON text.
        DataType::JsonMember if !text.trim_start().starts_with(['[', '{']) => return None,
        _ if ty.is_integer() || matches!(ty, DataType::Decimal { .. }) => {
            let Expr::Literal(number) = numbers::as_operand(string.clone(), ty).ok()? else { return None };
            return Some(Expr::Literal(converted(&number, ty).unwrap_or(number)));
        }
        _ if is_rounded(string, ty) => return None,
        _ => ty.map_leaves(&|leaf| if leaf == DataType::Null { DataType::Utf8 } else { leaf }).ok()?,
    };
    // A cast in the session's zone is left to the executor if it fails.
    cast(string.clone(), ty).ok().filter(|value| matches!(value, Expr::Literal(literal) if literal.value != Value::Null))
}

/// PostgreSQL's `'{a,b}'` as an array like one of type `other`. JSON text remains a document.
pub(super) fn read_as_array(string: &Expr, other: DataType) -> Option<Expr> {
    constant_text(string).map(str::trim).filter(|text| text.starts_with('{') && (*text == "{}" || !json::is_document(string)))?;
    match other.element() {
        Some(element) => read_as(string, DataType::list(element))
            .or_else(|| read_as(string, DataType::list(element.is_numeric().then_some(DataType::Float64)?))),
        None => read_as(string, (other == DataType::JsonArray).then_some(other)?),
    }
}

/// Gives the string constants among values the common type of the others, if all can be read as that. `are_unknown`: which are literals.
pub(super) fn resolve(settings: &Settings<'_>, values: Vec<Expr>, are_unknown: impl IntoIterator<Item = bool>) -> Vec<Expr> {
    use DataType::{Date, Instant, Interval, Timestamp, Uuid};
    let is_deep = settings.native_types || values.iter().any(|value| has_instant(value.data_type()));
    let values = if is_deep { parsed_beside(values) } else { values };
    if !values.iter().any(is_text_literal) {
        return values;
    }
    let known: Vec<DataType> = values.iter().filter(|value| !is_text_literal(value)).map(Expr::data_type).collect();
    let Ok(ty) = of_types(&known) else { return values };
    let read = |(value, is_unknown): (&Expr, bool)| match ty {
        _ if !is_text_literal(value) => Some(value.clone()),
        // A struct would show all of its fields.
        DataType::Struct(_) if constant_text(value) == Some("{}") => read_as(value, DataType::Json),
        // `'[none]'` is a label.
        DataType::List(_) if constant_text(value).is_some_and(|text| text.starts_with('[')) && !json::is_document(value) => None,
        _ if ty.is_nested() => read_as(value, ty).or_else(|| {
            let document = if ty.element().is_some() { DataType::JsonArray } else { DataType::Json };
            read_as(value, document).filter(|_| json::is_document(value))
        }),
        _ if is_unknown || matches!(ty, Date | Timestamp | Instant | Interval | Uuid) => read_as(value, ty),
        _ => None,
    };
    let resolved: Option<Vec<Expr>> =
        values.iter().zip(are_unknown.into_iter().chain(std::iter::repeat(false))).map(read).collect();
    resolved.unwrap_or(values)
}

/// As [`resolve`], for values that were bound from `written`.
pub(super) fn resolved<'w>(settings: &Settings<'_>, values: Vec<Expr>, written: impl IntoIterator<Item = &'w Ast>) -> Vec<Expr> {
    resolve(settings, values, written.into_iter().map(|written| is_literal(written) && !settings.dialect.is_mysql()))
}

/// The same for the elements of a list, for which MySQL has no rule. Strings beside numbers or booleans make a mixed array, unless
/// `native_types` is on and they fit the type exactly.
pub(super) fn resolved_elements<'w>(
    settings: &Settings<'_>,
    values: Vec<Expr>,
    written: impl IntoIterator<Item = &'w Ast>,
) -> Vec<Expr> {
    let known: Vec<DataType> = values.iter().filter(|value| !is_text_literal(value)).map(Expr::data_type).collect();
    let is_mixed = of_types(&known).is_ok_and(|ty| {
        let fits = |string: &Expr| settings.native_types && cast(string.clone(), ty).is_ok() && !is_rounded(string, ty);
        (ty.is_numeric() || ty == DataType::Bool) && !values.iter().filter(|value| is_text_literal(value)).all(fits)
    });
    if is_mixed { values } else { resolve(settings, values, written.into_iter().map(is_literal)) }
}

/// Resolves the value and the default of `lag` or `lead`.
pub(super) fn resolve_default(settings: &Settings<'_>, args: &mut [Expr], written: &[&Ast]) {
    if let [value, _, default] = args {
        let both = resolved(settings, vec![value.clone(), default.clone()], written.iter().copied().step_by(2));
        [value, default].into_iter().zip(both).for_each(|(arg, resolved)| *arg = resolved);
    }
}

/// Resolves an operand whose type depends on the operator. Otherwise arithmetic reads a string as a number, or beside a time as an interval.
pub(super) fn resolved_operands(
    settings: &Settings<'_>,
    op: &BinaryOperator,
    (left, right): (Expr, Expr),
    written: [&Ast; 2],
) -> (Expr, Expr) {
    use {BinaryOperator as O, DataType as T};
    let read = |value: &Expr, written: &Ast, other: DataType| match (op, other) {
        _ if !is_text_literal(value) => None,
        // TEXT is an element of a list that can hold it.
        (O::StringConcat, _) if is_literal(written) || other.element().is_some_and(|ty| !is_text(ty)) => {
            read_as_array(value, other)
        }
        _ if settings.dialect.is_mysql() => None,
        (O::Minus, T::Date | T::Timestamp | T::Instant) => read_as(value, T::Interval).or_else(|| read_as(value, other)),
        (O::Multiply | O::Divide, T::Interval) | (O::Plus | O::Minus | O::Multiply | O::Divide, T::Float64) => {
            read_as(value, T::Float64)
        }
        (O::BitwiseAnd | O::BitwiseOr | O::PGBitwiseXor | O::PGBitwiseShiftLeft | O::PGBitwiseShiftRight, _) => {
            read_as(value, other)
        }
        _ => None,
    };
    let both = (read(&left, written[0], right.data_type()), read(&right, written[1], left.data_type()));
    (both.0.unwrap_or(left), both.1.unwrap_or(right))
}

/// Nested values that are about to get a common type, with the string constants inside them parsed where that succeeds.
pub(super) fn parsed_beside(values: Vec<Expr>) -> Vec<Expr> {
    if !values.iter().any(|value| value.data_type().is_nested()) {
        return values;
    }
    let mut known: Vec<DataType> = values.iter().map(|value| with_strings_as(value, None)).collect();
    known.dedup();
    let Some(common) = common_type(&known) else { return values };
    // A whole string needs a type for every part.
    let whole = values.iter().filter(|value| !is_text_literal(value)).map(|value| with_strings_as(value, Some(common)));
    let common = common_type(&whole.collect::<Vec<_>>()).unwrap_or(common);
    values.into_iter().map(|value| parsed_like(value, common)).collect()
}

/// Whether the strings of a constant have numbers that a type would round.
fn is_rounded(text: &Expr, ty: DataType) -> bool {
    let is_exact = |leaf: DataType| leaf.is_integer() || matches!(leaf, DataType::Decimal { .. });
    if !matches!(text, Expr::Literal(_)) || !ty.contains(&is_exact) {
        return false;
    }
    let Ok(wide) = ty.map_leaves(&|leaf| if is_exact(leaf) { DataType::Float64 } else { leaf }) else { return false };
    match (cast(text.clone(), wide), cast(text.clone(), ty).and_then(|value| cast(value, wide))) {
        (Ok(written), Ok(kept)) => written != kept,
        _ => false,
    }
}

/// `value` with its string constants in the types that `model` has in their place, or unchanged if one is not valid.
pub(super) fn parsed_like(value: Expr, model: DataType) -> Expr {
    let ty = with_strings_as(&value, Some(model));
    if ty == value.data_type() || is_rounded(&value, ty) {
        return value;
    }
    // A cast in the session's zone is left to the executor if it fails.
    let is_constant = |value: &Expr| matches!(value, Expr::Literal(_));
    cast(value.clone(), ty).ok().filter(|parsed| is_constant(parsed) == is_constant(&value)).unwrap_or(value)
}

/// The type of `value` if its string constants had the types of `model`. Without a model they have the type of NULL.
fn with_strings_as(value: &Expr, model: Option<DataType>) -> DataType {
    let own = value.data_type();
    let part = |value: &Expr, ty: Option<DataType>| with_strings_as(value, model.map(|_| ty.unwrap_or(DataType::Null)));
    let constants: Vec<Expr>;
    let parts = match value {
        Expr::Literal(Literal { ty: DataType::Utf8, .. }) => {
            let keeps_text = |ty: DataType| ty == DataType::Null || ty.is_json() || is_text(ty);
            return model.map_or(DataType::Null, |ty| if keeps_text(ty) { own } else { ty });
        }
        Expr::Literal(_) => {
            constants = own.children().into_iter().map(null).collect();
            &constants
        }
        Expr::Function { function: Function::Nested(NestedFunction::StructPack | NestedFunction::ListValue), args, .. } => args,
        _ => return own,
    };
    let ty = match (own, &parts[..]) {
        (DataType::List(_), [_, ..]) => {
            let types: Vec<DataType> = parts.iter().map(|value| part(value, model.and_then(DataType::element))).collect();
            types.iter().all(|ty| *ty == types[0]).then(|| DataType::list(types[0]))
        }
        (DataType::Map(_), [key, value]) => {
            let model = if let Some(DataType::Map(model)) = model { Some((model.key(), model.value())) } else { None }.unzip();
            DataType::map(part(key, model.0), part(value, model.1)).ok()
        }
        (DataType::Struct(own), _) => {
            let field = |at: usize, name: &str| {
                let DataType::Struct(model) = model? else { return None };
                let by_position = || (matches_by_position(own, model) || matches_by_position(model, own)).then_some(at);
                Some(model.fields()[model.position(name).or_else(by_position)?].1)
            };
            let fields = own.fields().iter().zip(parts).enumerate();
            DataType::structure(fields.map(|(at, ((name, _), value))| (name.clone(), part(value, field(at, name)))).collect())
                .ok()
        }
        _ => None,
    };
    ty.unwrap_or(own)
}
