//! Argument and result types of the functions of nested values. A result type that cannot be formed is `Null`.

use super::{Gives, Takes, common_type};
use crate::{DataType, Value};

pub(super) const SECOND: Gives = Gives::Derived(|types, _| nth(types, 1));
pub(super) const LIST: Gives = Gives::Derived(|types, _| DataType::list(nth(types, 0)));
pub(super) const ELEMENT: Gives = Gives::Derived(|types, _| element(nth(types, 0)));
pub(super) const INTEGERS: Gives = Gives::Derived(|_, _| DataType::list(DataType::Int64));
pub(super) const STRINGS: Gives = Gives::Derived(|_, _| DataType::list(DataType::Utf8));
pub(super) const STRUCT: Gives = Gives::Derived(|types, _| tuple(types.iter().copied()));
pub(super) const ZIPPED: Gives = Gives::Derived(|types, _| DataType::list(tuple(types.iter().copied().map(element))));
pub(super) const MAP: Gives = Gives::Derived(|types, _| map(element(nth(types, 0)), element(nth(types, 1))));
pub(super) const HISTOGRAM: Gives = Gives::Derived(|types, _| map(element(nth(types, 0)), DataType::Int64));
pub(super) const KEYS: Gives = Gives::Derived(|types, _| DataType::list(entry(nth(types, 0)).0));
pub(super) const VALUE: Gives = Gives::Derived(|types, _| entry(nth(types, 0)).1);
pub(super) const VALUES: Gives = Gives::Derived(|types, _| DataType::list(entry(nth(types, 0)).1));
pub(super) const ENTRIES: Gives = Gives::Derived(|types, _| {
    let (key, value) = entry(nth(types, 0));
    DataType::list(structure(vec![("key".to_owned(), key), ("value".to_owned(), value)]))
});
pub(super) const MAP_OF_ENTRIES: Gives = Gives::Derived(|types, _| match fields(element(nth(types, 0)))[..] {
    [(_, key), (_, value)] => map(key, value),
    _ => DataType::Null,
});
pub(super) const SUM: Gives = Gives::Derived(|types, _| match element(nth(types, 0)) {
    DataType::Decimal { scale, .. } => DataType::Decimal { precision: 38, scale },
    DataType::UInt64 => DataType::Decimal { precision: 38, scale: 0 },
    ty if ty.is_integer() => DataType::Int64,
    _ => DataType::Float64,
});
pub(super) const FIELD: Gives = Gives::Derived(|types, constants| match (nth(types, 0), constants) {
    (DataType::Struct(of), [_, Some(Value::Int(at))]) => of.fields().get(*at as usize).map_or(DataType::Null, |(_, ty)| *ty),
    _ => DataType::Null,
});
pub(super) const MERGED: Gives = Gives::Derived(|types, _| {
    let mut merged: Vec<(String, DataType)> = Vec::new();
    for (name, ty) in types.iter().copied().flat_map(fields) {
        match merged.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(&name)) {
            Some(field) => field.1 = ty,
            None => merged.push((name, ty)),
        }
    }
    structure(merged)
});

fn nth(types: &[DataType], at: usize) -> DataType {
    types.get(at).copied().unwrap_or(DataType::Null)
}

fn element(list: DataType) -> DataType {
    list.element().unwrap_or(DataType::Null)
}

fn entry(ty: DataType) -> (DataType, DataType) {
    if let DataType::Map(map) = ty { (map.key(), map.value()) } else { (DataType::Null, DataType::Null) }
}

fn fields(ty: DataType) -> Vec<(String, DataType)> {
    if let DataType::Struct(of) = ty { of.fields().to_vec() } else { vec![] }
}

fn map(key: DataType, value: DataType) -> DataType {
    DataType::map(key, value).unwrap_or(DataType::Null)
}

fn structure(fields: Vec<(String, DataType)>) -> DataType {
    DataType::structure(fields).unwrap_or(DataType::Null)
}

/// A struct with the field names of PostgreSQL's anonymous records.
fn tuple(types: impl Iterator<Item = DataType>) -> DataType {
    structure(types.enumerate().map(|(at, ty)| (format!("f{}", at + 1), ty)).collect())
}

/// The type in which an argument is passed to a parameter that takes nested values, before [`unify`].
pub(super) fn pass(takes: Takes, given: DataType) -> Option<DataType> {
    use DataType::{Bool, Float32, Float64, Int64, List, Map, Null, Struct, Utf8, Vector};
    let element = match (takes, given) {
        (Takes::Map | Takes::CommonMap | Takes::Collection, Map(_))
        | (Takes::Struct, Struct(_))
        | (Takes::Vector | Takes::Collection, Vector(_)) => return Some(given),
        (Takes::Map | Takes::CommonMap, Null) => return Some(map(Null, Null)),
        (_, Null | List(_) | Vector(_)) => element(given),
        _ => return None,
    };
    let untyped = matches!(element, Null | Utf8) || element.is_json();
    Some(DataType::list(match takes {
        Takes::List | Takes::CommonList | Takes::Collection => element,
        Takes::Lists => pass(Takes::List, element)?,
        Takes::Entries if fields(element).len() == 2 => element,
        Takes::Numbers if element.is_numeric() => element,
        Takes::Vector if element == Float32 => element,
        Takes::Numbers | Takes::Doubles | Takes::Vector if untyped || element.is_numeric() || element == Bool => Float64,
        Takes::Integers if untyped || element.is_integer() => Int64,
        Takes::Booleans if untyped || element == Bool => Bool,
        Takes::Texts => Utf8,
        _ => return None,
    }))
}

/// Gives one type to the list elements, map keys and single values that a function combines.
///
/// # Errors
/// The types that have no common type.
pub(super) fn unify(takes: impl Iterator<Item = Takes> + Clone, passed: &mut [DataType]) -> Result<(), Vec<DataType>> {
    let arguments = || takes.clone().zip(passed.iter().copied());
    let has_vector = passed.iter().any(|ty| matches!(ty, DataType::Vector(_)));
    let inner = arguments().filter_map(|(takes, ty)| match takes {
        Takes::Vector if has_vector => Some(DataType::Float32),
        Takes::CommonList | Takes::Vector => Some(element(ty)),
        Takes::Map => Some(entry(ty).0),
        Takes::CommonMap => Some(ty),
        _ => None,
    });
    let mut types: Vec<DataType> = inner.collect();
    // In a plan, single values have their stored type while elements keep their logical type.
    let stored = types.first().map(|ty| ty.stored());
    types.extend(arguments().filter(|(takes, ty)| *takes == Takes::Element && Some(*ty) != stored).map(|(_, ty)| ty));
    let Some(common) = common_type(&types) else { return Err(types) };
    for (takes, ty) in takes.zip(passed) {
        *ty = match (takes, *ty) {
            (Takes::Element | Takes::CommonMap, _) => common,
            (Takes::CommonList | Takes::Vector, DataType::List(_)) => DataType::list(common),
            (Takes::Map, DataType::Map(of)) => map(common, of.value()),
            (_, other) => other,
        };
    }
    Ok(())
}
