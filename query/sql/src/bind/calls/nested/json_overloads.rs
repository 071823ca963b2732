//! List and map functions of JSON arguments. A function without a JSON counterpart casts them to lists or maps of JSON, and back.

use stoa_plan::functions::{Function, JsonFunction, NestedFunction, OperatorFunction, Takes};
use stoa_plan::{DataType, Expr};

use super::coercion::{classes, is_container};
use crate::SqlError;
use crate::bind::literals::{cast, string};
use crate::bind::{Functions, integer, json};

/// The JSON function that takes the same arguments.
fn counterpart(function: NestedFunction, arguments: usize) -> Option<JsonFunction> {
    use {JsonFunction as J, NestedFunction as F};
    Some(match (function, arguments) {
        (F::ListLength, 1) => J::Length,
        (F::ListHasAny, 2) => J::Overlaps,
        (F::ListHasAll, 2) => J::Contains,
        (F::MapContains, 2) => J::HasKey,
        (F::MapKeys, 1) => J::Keys,
        (F::MapExtract, 2) => J::Extract,
        _ => match Function::Nested(function).names().find_map(Function::named)? {
            Function::Json(J::Length) => return None,
            Function::Json(own) if own.signature().repeats || arguments <= own.signature().parameters.len() => own,
            _ => return None,
        },
    })
}

impl Functions<'_, '_> {
    pub(super) fn json_overload(&mut self, function: NestedFunction, args: Vec<Expr>) -> Result<Expr, SqlError> {
        use NestedFunction as F;
        let document = |(takes, arg): (Takes, Expr)| {
            if is_container(takes) && arg.data_type().is_nested() { json::document(arg) } else { Ok(arg) }
        };
        let documents = |args: Vec<Expr>| classes(function).zip(args).map(document).collect::<Result<Vec<_>, _>>();
        if let Some(own) = counterpart(function, args.len()) {
            let result = self.call(Function::Json(own), documents(args)?)?;
            // The inner arrays are indexed from 1 too.
            return if own == JsonFunction::Zip { cast(result, DataType::list(DataType::JsonArray)) } else { Ok(result) };
        }
        let array_of = |value: &Expr| Ok::<_, SqlError>(json::call(JsonFunction::Array, vec![json::as_json(value.clone())?]));
        match (function, &args[..]) {
            (F::ListConcat | F::ConcatOperator, [first, rest @ ..]) => {
                cast(rest.iter().cloned().try_fold(json::document(first.clone())?, json::joined)?, DataType::JsonArray)
            }
            (F::ListAppend, [list, value]) => json::joined(list.clone(), array_of(value)?),
            (F::ListPrepend, [value, list]) => json::joined(array_of(value)?, list.clone()),
            (F::ListContains | F::EqualsAny, [list, value]) => {
                let args = vec![
                    json::document(list.clone())?,
                    json::as_json(value.clone())?,
                    integer((function == F::EqualsAny).into()),
                ];
                self.call(Function::Operator(OperatorFunction::HasElement), args)
            }
            (F::ListMin | F::ListMax, [list]) => {
                let args = vec![json::document(list.clone())?, integer((function == F::ListMax).into())];
                Ok(json::call(JsonFunction::Part, vec![self.call(Function::Operator(OperatorFunction::ExtremeElement), args)?]))
            }
            (F::ListExtract, [list, index]) => {
                self.subscript(cast(json::document(list.clone())?, DataType::JsonArray)?, cast(index.clone(), DataType::Int64)?)
            }
            (F::MapValues, [object]) => {
                let values =
                    json::call(JsonFunction::Extract, vec![json::document(object.clone())?, string("$.*"), string("$[*]")]);
                cast(self.call(Function::COALESCE, vec![values, json::call(JsonFunction::Array, vec![])])?, DataType::JsonArray)
            }
            _ => self.through_casts(function, args),
        }
    }

    fn through_casts(&mut self, function: NestedFunction, args: Vec<Expr>) -> Result<Expr, SqlError> {
        let (list, of_map) = (DataType::list(DataType::Json), classes(function).next() == Some(Takes::Map));
        let native = |(takes, arg): (Takes, Expr)| match takes {
            Takes::Element if of_map => cast(arg, DataType::Utf8),
            Takes::Element => cast(json::as_json(arg)?, DataType::Json),
            Takes::Map | Takes::CommonMap => cast(json::document(arg)?, DataType::map(DataType::Utf8, DataType::Json)?),
            Takes::Lists => cast(json::document(arg)?, DataType::list(list)),
            Takes::Doubles | Takes::Vector => cast(json::document(arg)?, DataType::list(DataType::Float64)),
            Takes::Struct | Takes::Entries => Ok(arg),
            _ if !is_container(takes) || takes != Takes::CommonList && arg.data_type().element().is_some() => Ok(arg),
            // The slice of a document that is not an array is empty.
            _ => cast(json::call(JsonFunction::Slice, vec![json::document(arg)?, integer(1)]), list),
        };
        let args = classes(function).zip(args).map(native).collect::<Result<Vec<_>, _>>()?;
        let result = self.compatible_call(function, args)?;
        match result.data_type() {
            DataType::Json => Ok(json::call(JsonFunction::Part, vec![result])),
            ty if ty.contains(&DataType::is_json) => json::document(result),
            _ => Ok(result),
        }
    }
}
