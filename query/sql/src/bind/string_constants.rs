//! String constants take the type of the values beside them at any depth, as in `dates = ['2024-1-31']`.
//! With `native_types` off, that applies only to the UUIDs, times and intervals of a comparison.

use stoa_plan::functions::{Function, NestedFunction, common_type, matches_by_position};
use stoa_plan::{DataType, Expr, Literal};

use super::literals::{cast, is_text, is_text_literal};
use super::null;

/// Values that are about to get a common type, with their string constants parsed where that succeeds.
pub(super) fn parsed_beside(values: Vec<Expr>) -> Vec<Expr> {
    // Other scalars have rules of their own.
    if !values.iter().any(|value| value.data_type().is_nested() || value.data_type() == DataType::Uuid) {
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
pub(super) fn is_rounded(text: &Expr, ty: DataType) -> bool {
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
