//! Functions that search a list for a value, or for the elements of another list.
//!
//! Their kernels compare values of one type. Arguments of different types are replaced with keys, which keeps the hash lookups.

use stoa_plan::functions::{Function, NestedFunction as F, TextFunction};
use stoa_plan::{DataType, Expr, Literal, UnaryOp, Value};

use super::operand_pair;
use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::grouping::replace;
use crate::bind::keys::{Purpose, key_bytes};
use crate::bind::literals::{cast, cast_as, folded, is_text, plain_text};
use crate::bind::{Functions, collations, column};

/// Whether a search is for the elements of a second list, and whether it returns elements. `None` for other functions.
fn search_kind(function: F) -> Option<(bool, bool)> {
    match function {
        F::EqualsAny | F::ListContains | F::ListPosition | F::ListPositions => Some((false, false)),
        F::ListHasAny | F::ListHasAll => Some((true, false)),
        F::ListRemove | F::ListReplace => Some((false, true)),
        F::ListIntersect | F::ListExcept => Some((true, true)),
        _ => None,
    }
}

/// Whether the arguments of a call must keep their collations for [`search_arguments`].
pub(in crate::bind) fn is_search(function: Function, args: &[Expr]) -> bool {
    let of_map = args.first().is_some_and(|map| matches!(map.data_type(), DataType::Map(_)));
    match function {
        Function::Nested(F::MapExtract | F::MapLookUp | F::MapContains) => of_map,
        Function::Nested(function) => search_kind(function).is_some(),
        Function::Text(TextFunction::Contains) => args.first().is_some_and(|list| list.data_type().element().is_some()),
        _ => false,
    }
}

/// The arguments with which the kernel of a function compares as `=` does.
pub(in crate::bind) fn search_arguments(
    binder: &mut Functions<'_, '_>,
    function: F,
    mut args: Vec<Expr>,
) -> Result<Vec<Expr>, SqlError> {
    let Some((seeks_list, returns_elements)) = search_kind(function) else { return Ok(args) };
    let [list, sought, ..] = &mut args[..] else { return Ok(args) };
    let Some(ty) = (if seeks_list { sought.data_type().element() } else { Some(sought.data_type()) }) else { return Ok(args) };
    let Some(element) = list.data_type().element() else { return Ok(args) };
    // Without `native_types`, functions follow their JSON overloads, in which no string equals a number.
    let has = |is: fn(DataType) -> bool| is(element) || is(ty);
    if !binder.settings.native_types && function != F::EqualsAny && has(is_text) && has(DataType::is_numeric) {
        return Ok(args);
    }
    if is_text(element) && is_text(ty) {
        if let Some(collation) = collations::common([element, ty])?.filter(|collation| !collation.is_coercible()) {
            let collated = DataType::list(DataType::Collated(collation.implicit()));
            *list = cast(list.clone(), collated)?;
            *sought = if seeks_list { cast(sought.clone(), collated)? } else { plain_text(sought.clone()) };
        }
    } else if !returns_elements && needs_keys(element, ty) {
        let stand_ins = [element, ty].map(|ty| column(&binder.columns.field("element", ty, true)));
        let values = [stand_ins[0].clone(), if seeks_list { stand_ins[1].clone() } else { sought.clone() }];
        // Values that cannot be compared are left to the overloads of the function.
        let Ok(converted) = operand_pair(&binder.conversions(), values.clone(), Purpose::Equality) else { return Ok(args) };
        if converted[0] == values[0] && matches!(converted[1], Expr::Literal(_)) && converted[1].data_type() == element {
            sought.clone_from(&converted[1]);
            return Ok(args);
        }
        for (at, (arg, converted)) in [list, sought].into_iter().zip(converted).enumerate() {
            let mut key = search_key(binder, function, &values[at], converted, values[1 - at].data_type())?;
            if at == 0 || seeks_list {
                key = binder.transform_list(arg.clone(), |_, element| {
                    replace(&mut key, &[(values[at].clone(), element)]);
                    Ok(key)
                })?;
            }
            *arg = key;
        }
    }
    Ok(args)
}

/// Whether a cast to the common type would compare otherwise than `=`.
fn needs_keys(a: DataType, b: DataType) -> bool {
    let are_alike = a == b || a.is_numeric() && b.is_numeric() || a.is_json() && b.is_json();
    !are_alike && [a, b].into_iter().all(|ty| ty != DataType::Null && !ty.is_nested())
}

/// The key of a value that is compared with another type. One that cannot be converted has the empty key, which equals no other.
fn search_key(
    binder: &mut Functions<'_, '_>,
    function: F,
    value: &Expr,
    converted: Expr,
    other: DataType,
) -> Result<Expr, SqlError> {
    let is_present = |value: Expr| folded(Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value) });
    let target = if other.is_numeric() { DataType::Float64 } else { converted.data_type() };
    let key = key_bytes(converted);
    // MySQL reads any string as a number or a date.
    let is_lenient =
        binder.settings.dialect.is_mysql() && other.is_numeric() || binder.conversions().is_mysql_time(&crate::bind::null(other));
    let converts = if is_text(value.data_type()) && !is_lenient && !other.is_json() {
        is_present(cast_as(plain_text(binder.copied(value)?), target, true)?)
    } else if function == F::EqualsAny {
        // As with `=`, the outcome for such a value is unknown.
        return Ok(key);
    } else {
        is_present(binder.copied(&key)?)
    };
    let empty = Expr::Literal(Literal { ty: DataType::Binary, value: Value::Bytes(vec![]) });
    chosen(vec![converts, is_present(binder.copied(value)?)], vec![key, empty])
}
