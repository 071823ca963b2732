//! Map lookups and list functions that return what they find. Their result rules out replacing the arguments with comparison keys, so
//! they search with `list_position` where their kernels would not compare as `=` does.

use stoa_plan::functions::NestedFunction as F;
use stoa_plan::{DataType, Expr, UnaryOp};

use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::constructors::typed_list;
use crate::bind::literals::is_text;
use crate::bind::{Functions, integer};

/// The value of a call, or `None` if its kernel is right for these arguments.
pub(super) fn by_position(binder: &mut Functions<'_, '_>, function: F, args: &[Expr]) -> Result<Option<Expr>, SqlError> {
    let [container, sought, rest @ ..] = args else { return Ok(None) };
    let (ty, native_types) = (sought.data_type(), binder.settings.native_types);
    // Whether strings meet another scalar type. A string constant takes that type anyway.
    let converts = |own: DataType, other: DataType| {
        let is_scalar =
            |ty: DataType| ty != DataType::Null && !ty.is_nested() && !ty.is_json() && (native_types || !ty.is_numeric());
        let adapts = is_text(other) && matches!(sought, Expr::Literal(_));
        is_text(own) != is_text(other) && is_scalar(own) && is_scalar(other) && !adapts
    };
    match (function, container.data_type(), container.data_type().element()) {
        (F::MapExtract | F::MapLookUp | F::MapContains, DataType::Map(map), _) if rest.is_empty() => {
            let is_collated = is_text(map.key()) && matches!(ty, DataType::Collated(collation) if !collation.is_coercible());
            if is_collated || converts(map.key(), ty) { look_up(binder, function, container, sought).map(Some) } else { Ok(None) }
        }
        (F::ListRemove, _, Some(own)) if rest.is_empty() && converts(own, ty) => {
            filtered(binder, container, typed_list(vec![sought.clone()], ty)?, UnaryOp::IsNull).map(Some)
        }
        (F::ListReplace, _, Some(own)) if rest.len() == 1 && converts(own, ty) => {
            replaced(binder, container, sought, &rest[0]).map(Some)
        }
        (F::ListIntersect | F::ListExcept, _, Some(own)) if ty.element().is_some_and(|other| converts(own, other)) => {
            let shared = filtered(binder, container, sought.clone(), UnaryOp::IsNotNull)?;
            let mut args = vec![binder.copied(container)?, chosen(vec![binder.is_present(sought)?], vec![shared])?];
            args.extend_from_slice(rest);
            binder.native_call(function, args).map(Some)
        }
        _ => Ok(None),
    }
}

fn look_up(binder: &mut Functions<'_, '_>, function: F, map: &Expr, key: &Expr) -> Result<Expr, SqlError> {
    let args = vec![binder.native_call(F::MapKeys, vec![map.clone()])?, key.clone()];
    let (search, select) = match function {
        F::MapContains => return binder.nested_call(F::ListContains, args),
        F::MapExtract => (F::ListPosition, F::ListExtract),
        _ => (F::ListPositions, F::ListSelect),
    };
    let map = binder.copied(map)?;
    let args = vec![binder.native_call(F::MapValues, vec![map])?, binder.nested_call(search, args)?];
    binder.native_call(select, args)
}

/// `array_replace`, in the type that `list_append` gives the list and the new value.
fn replaced(binder: &mut Functions<'_, '_>, list: &Expr, old: &Expr, new: &Expr) -> Result<Expr, SqlError> {
    let sought = typed_list(vec![old.clone()], old.data_type())?;
    binder.transform_list(list.clone(), |binder, element| {
        let position = binder.nested_call(F::ListPosition, vec![sought, element.clone()])?;
        let differs = Expr::Unary { op: UnaryOp::IsNull, input: Box::new(position) };
        let (index, ty) = (chosen(vec![differs], vec![integer(1), integer(2)])?, element.data_type());
        let pair = binder.nested_call(F::ListAppend, vec![typed_list(vec![element], ty)?, new.clone()])?;
        binder.nested_call(F::ListExtract, vec![pair, index])
    })
}

/// The elements of a list whose position in another passes a NULL test.
fn filtered(binder: &mut Functions<'_, '_>, list: &Expr, other: Expr, op: UnaryOp) -> Result<Expr, SqlError> {
    let mask = binder.transform_list(list.clone(), |binder, element| {
        Ok(Expr::Unary { op, input: Box::new(binder.nested_call(F::ListPosition, vec![other, element])?) })
    })?;
    let list = binder.copied(list)?;
    binder.native_call(F::ListWhere, vec![list, mask])
}
