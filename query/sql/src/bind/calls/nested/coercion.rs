//! Adapts the arguments of nested functions to each other, and decides whether they have a native overload.

use stoa_functions::internal::vectors::unpacked;
use stoa_plan::functions::{NestedFunction, Takes, common_type};
use stoa_plan::{DataType, Expr};

use crate::SqlError;
use crate::bind::Conversions;
use crate::bind::common_type::converted;
use crate::bind::constructors::prints_alike;
use crate::bind::literals::{cast, is_text, is_text_literal, plain_text};
use crate::bind::results::has_instant;
use crate::bind::string_constants::{parsed_like, read_as, read_as_array};

/// The class of each argument.
pub(super) fn classes(function: NestedFunction) -> impl Iterator<Item = Takes> {
    let parameters = function.signature().parameters;
    parameters.iter().chain(parameters.last().into_iter().cycle()).map(|parameter| parameter.takes)
}

pub(super) fn is_container(takes: Takes) -> bool {
    !matches!(takes, Takes::Element | Takes::Value | Takes::Boolean | Takes::Integer | Takes::Text)
}

/// The type that an argument contributes to the common element type of a call.
fn shared_type((takes, arg): (Takes, &Expr)) -> Option<DataType> {
    match (takes, arg.data_type()) {
        (Takes::CommonList | Takes::Vector, ty) => ty.element(),
        (Takes::Map, DataType::Map(map)) => Some(map.key()),
        (Takes::Element, ty) => Some(ty),
        _ => None,
    }
    .filter(|ty| *ty != DataType::Null)
}

/// Whether the result has values of several arguments.
fn mixes_values(function: NestedFunction) -> bool {
    use NestedFunction as F;
    matches!(function, F::ListConcat | F::ConcatOperator | F::ListAppend | F::ListPrepend | F::ListReplace | F::ListResize)
}

/// Reads PostgreSQL's `'{a,b}'` in the place of a list. The other arguments give the element type.
pub(super) fn with_array_literals(function: NestedFunction, args: Vec<Expr>) -> Vec<Expr> {
    if !args.iter().any(is_text_literal) {
        return args;
    }
    let has_json = args.iter().any(|arg| arg.data_type().is_json());
    let element = classes(function).zip(&args).find_map(shared_type).unwrap_or(DataType::Utf8);
    let read = |(takes, arg): (Takes, Expr)| match takes {
        Takes::CommonList if has_json => read_as_array(&arg, DataType::JsonArray).unwrap_or(arg),
        Takes::CommonList | Takes::Texts | Takes::Collection => read_as_array(&arg, DataType::list(element)).unwrap_or(arg),
        _ => arg,
    };
    classes(function).zip(args).map(read).collect()
}

/// Reads a BLOB in the place of a vector as packed floats.
pub(super) fn with_unpacked_vectors(function: NestedFunction, args: Vec<Expr>) -> Vec<Expr> {
    let read = |(takes, arg): (Takes, Expr)| {
        if (takes, arg.data_type()) == (Takes::Vector, DataType::Binary) { unpacked(arg) } else { arg }
    };
    if classes(function).next() == Some(Takes::Vector) { classes(function).zip(args).map(read).collect() } else { args }
}

impl Conversions<'_> {
    /// Gives constants the element type of a column where that is exact, so that the column needs no cast.
    pub(super) fn coerced_for_nested(&self, function: NestedFunction, args: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
        let containers = || classes(function).zip(&args).filter(|(takes, _)| is_container(*takes));
        let of_column = containers().filter(|(_, arg)| !matches!(arg, Expr::Literal(_))).find_map(shared_type);
        let Some(element) = of_column.or_else(|| containers().find_map(shared_type)) else { return Ok(args) };
        let adapts = of_column.is_some() || self.settings.native_types || !mixes_values(function);
        let parses = self.settings.native_types || !(element.is_numeric() || element.is_nested() || element == DataType::Bool);
        let has_text = classes(function).zip(&args).filter_map(shared_type).any(|ty| ty == DataType::Utf8);
        // A column of strings is not converted to the type of what is added to it.
        let is_text_column =
            |(takes, arg): (Takes, &Expr)| !matches!(arg, Expr::Literal(_)) && shared_type((takes, arg)) == Some(DataType::Utf8);
        let becomes_text = self.settings.native_types && mixes_values(function) && containers().any(is_text_column);
        let coerce = |(takes, arg): (Takes, Expr)| {
            let (own, is_constant) = (shared_type((takes, &arg)), matches!(arg, Expr::Literal(_)));
            let target = if takes == Takes::Element { element } else { DataType::list(element) };
            match (takes, own) {
                (Takes::Vector, _) if own.is_none() || is_constant && of_column.is_some() => {
                    cast(arg, if element == DataType::Float32 { target } else { DataType::list(DataType::Float64) })
                }
                (Takes::Vector | Takes::Map, _) | (_, None) => Ok(arg),
                (Takes::Element, _) if element.is_json() => {
                    cast(read_as(&arg, DataType::JsonMember).map_or_else(|| crate::bind::json::as_json(arg), Ok)?, element)
                }
                (_, Some(own)) if becomes_text && !own.is_nested() && !own.is_json() => {
                    cast(arg, if takes == Takes::Element { DataType::Utf8 } else { DataType::list(DataType::Utf8) })
                }
                (_, Some(own)) if own.is_nested() && (self.settings.native_types || has_instant(element)) => {
                    Ok(parsed_like(arg, target))
                }
                // A string need not be a label.
                (Takes::CommonList, Some(DataType::Enum(_))) if has_text && mixes_values(function) => {
                    cast(arg, DataType::list(DataType::Utf8))
                }
                (_, Some(own)) if is_text(own) && is_text(element) => Ok(plain_text(arg)),
                (Takes::Element, _) if is_text_literal(&arg) => Ok(read_as(&arg, element).unwrap_or(arg)),
                (_, Some(own)) if adapts && own != element && !element.is_json() => Ok(match &arg {
                    Expr::Literal(_) if own == DataType::Utf8 && parses => cast(arg.clone(), target).unwrap_or(arg),
                    Expr::Literal(literal) if own.is_numeric() && element.is_numeric() => {
                        converted(literal, target).map_or(arg, Expr::Literal)
                    }
                    _ => arg,
                }),
                _ => Ok(arg),
            }
        };
        classes(function).zip(args).map(coerce).collect()
    }

    /// Whether the call works on JSON: an argument is a document, or the values fit no single list.
    pub(super) fn needs_json(&self, function: NestedFunction, args: &[Expr]) -> bool {
        let is_document = |(takes, arg): (Takes, &Expr)| match (takes, arg.data_type()) {
            (Takes::Map | Takes::CommonMap | Takes::Collection, DataType::Struct(_)) => true,
            (Takes::Numbers | Takes::Doubles | Takes::Vector, ty) if ty.element().is_some_and(is_text) => {
                !self.settings.native_types
            }
            (Takes::Lists, ty) if ty.element().is_some_and(DataType::is_json) => true,
            (_, ty) => is_container(takes) && (ty.is_json() || is_text(ty)),
        };
        let arguments = || classes(function).zip(args);
        if arguments().any(is_document) {
            return true;
        }
        let shared: Vec<DataType> = arguments().filter(|(takes, _)| *takes != Takes::Vector).filter_map(shared_type).collect();
        let differ = |test: fn(DataType) -> bool| shared.iter().any(|ty| test(*ty) != test(shared[0]));
        if function == NestedFunction::ListValue || self.settings.native_types {
            return function != NestedFunction::ListValue && differ(DataType::is_json);
        }
        let types: Vec<DataType> = args.iter().map(Expr::data_type).collect();
        let is_rejected = types.iter().any(|ty| ty.is_nested()) && function.signature().pass(&types).is_err();
        let shown = if mixes_values(function) { shared.len() } else { usize::from(returns_elements(function)) };
        let prints_otherwise = common_type(&shared)
            .is_none_or(|common| !has_instant(common) && shared.iter().take(shown).any(|ty| !prints_alike(*ty, common)));
        // JSON containment is recursive.
        let recurses = function == NestedFunction::ListHasAll && shared.iter().any(|ty| ty.is_nested() || ty.is_json());
        function == NestedFunction::ListZip
            || recurses
            || is_rejected
            || prints_otherwise
            || differ(DataType::is_json)
            || differ(is_text)
    }
}

/// Whether the result has elements of the first argument, which are compared with the second.
fn returns_elements(function: NestedFunction) -> bool {
    matches!(function, NestedFunction::ListRemove | NestedFunction::ListIntersect | NestedFunction::ListExcept)
}
