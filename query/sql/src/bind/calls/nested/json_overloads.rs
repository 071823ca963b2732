//! List and map functions of JSON arguments. A function without a JSON counterpart casts them to lists or maps of JSON, and back.

use stoa_plan::functions::{Function, JsonFunction, NestedFunction, OperatorFunction, Takes, TimeFunction};
use stoa_plan::{BinaryOp, DataType, Expr, UnaryOp};

use super::coercion::{classes, is_container};
use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::literals::{cast, folded, string};
use crate::bind::results::{exact_json, has_instant};
use crate::bind::{Functions, integer, json, zones};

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

/// Replaces the instants in lists and structs with JSON strings. A local time gets its UTC offset if it could be read as another instant:
/// in a repeated hour, or once it is stored, by a session in another zone.
fn with_offsets(binder: &mut Functions<'_, '_>, value: Expr) -> Result<Expr, SqlError> {
    let is_stored = binder.settings.changes || binder.settings.stores_result || binder.settings.keeps_result_types();
    match value.data_type() {
        ty if !has_instant(ty) || !is_stored && zones::is_even() => Ok(value),
        DataType::List(_) => binder.transform_list(value, with_offsets),
        DataType::Struct(own) => {
            let (mut fields, mut args) = (vec![], vec![]);
            for (at, (name, ty)) in (0..).zip(own.fields()) {
                let function = Function::Nested(NestedFunction::StructExtract);
                let field = with_offsets(binder, Expr::Function { function, args: vec![value.clone(), integer(at)], ty: *ty })?;
                fields.push((name.clone(), field.data_type()));
                args.push(field);
            }
            let ty = DataType::structure(fields)?;
            let packed = Expr::Function { function: Function::Nested(NestedFunction::StructPack), args, ty };
            let is_present = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value) };
            Ok(Expr::Case { branches: vec![(is_present, packed)], otherwise: None, ty })
        }
        DataType::Instant => {
            let exact =
                binder.call(Function::Time(TimeFunction::Strftime), vec![value.clone(), string("%Y-%m-%d %H:%M:%S%.f%:z")])?;
            if is_stored {
                return cast(json::as_json(exact)?, DataType::Json);
            }
            let read_back = cast(cast(value.clone(), DataType::Timestamp)?, DataType::Instant)?;
            let is_ambiguous = binder.conversions().compared(BinaryOp::NotEq, read_back, value.clone())?;
            cast(chosen(vec![is_ambiguous], vec![json::as_json(exact)?, json::as_json(value)?])?, DataType::Json)
        }
        _ if is_stored => Err(SqlError::new("storing list_zip of maps with TIMESTAMPTZ values requires native_types")),
        _ => Ok(value),
    }
}

impl Functions<'_, '_> {
    /// A document, or the JSON text `default` if it is NULL.
    fn document_or(&self, document: Expr, default: &str) -> Result<Expr, SqlError> {
        if !self.columns.is_nullable(&document) {
            return Ok(document);
        }
        let ty = document.data_type();
        Ok(folded(Expr::Function { function: Function::COALESCE, args: vec![document, cast(string(default), ty)?], ty }))
    }

    /// Makes a JSON function treat NULL as the list function does.
    fn adapt_nulls(&mut self, function: JsonFunction, args: &mut [Expr]) -> Result<(), SqlError> {
        use JsonFunction as J;
        match (function, args) {
            (J::Position | J::Without | J::Exchange, [_, values @ ..]) => {
                for value in values {
                    *value = self.document_or(json::as_json(value.clone())?, "null")?;
                }
            }
            (J::Distinct | J::Overlaps | J::Contains, [.., list]) => {
                let given = json::document(list.clone())?;
                *list = json::call(J::Without, vec![given.clone(), json::document(string("null"))?]);
                // A document that is not an array is searched for as it is.
                if function != J::Distinct && !json::is_array(&given) {
                    let found = json::call(J::Position, vec![self.copied(&given)?, json::document(string("null"))?]);
                    *list = chosen(vec![self.is_present(&found)?], vec![list.clone(), given])?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Concatenates arrays, of which those that are NULL count as empty.
    fn joined_arrays(&self, arrays: impl IntoIterator<Item = Expr>) -> Result<Expr, SqlError> {
        let mut arrays = arrays.into_iter().map(|array| self.document_or(json::document(exact_json(array)?)?, "[]"));
        let first = arrays.next().unwrap_or_else(|| Ok(string("[]")))?;
        cast(arrays.try_fold(first, |all, array| json::joined(all, array?))?, DataType::JsonArray)
    }

    pub(super) fn json_overload(&mut self, function: NestedFunction, args: Vec<Expr>) -> Result<Expr, SqlError> {
        use NestedFunction as F;
        let args: Vec<Expr> = match function {
            F::ListZip => args.into_iter().map(|list| with_offsets(self, list)).collect::<Result<_, _>>()?,
            _ => args,
        };
        let document = |(takes, arg): (Takes, Expr)| {
            if is_container(takes) && arg.data_type().is_nested() { json::document(exact_json(arg)?) } else { Ok(arg) }
        };
        let documents = |args: Vec<Expr>| classes(function).zip(args).map(document).collect::<Result<Vec<_>, _>>();
        if let Some(own) = counterpart(function, args.len()) {
            let mut args = documents(args)?;
            self.adapt_nulls(own, &mut args)?;
            let result = self.call(Function::Json(own), args)?;
            // The inner arrays are indexed from 1 too.
            return if own == JsonFunction::Zip { cast(result, DataType::list(DataType::JsonArray)) } else { Ok(result) };
        }
        let array_of =
            |value: &Expr| Ok::<_, SqlError>(json::call(JsonFunction::Array, vec![json::as_json(exact_json(value.clone())?)?]));
        match (function, &args[..]) {
            (F::ListConcat, _) => self.joined_arrays(args),
            (F::ConcatOperator, [first, rest @ ..]) => {
                cast(rest.iter().cloned().try_fold(json::document(first.clone())?, json::joined)?, DataType::JsonArray)
            }
            (F::ListAppend, [list, value]) => self.joined_arrays([list.clone(), array_of(value)?]),
            (F::ListPrepend, [value, list]) => self.joined_arrays([array_of(value)?, list.clone()]),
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
                chosen(vec![self.is_present(object)?], vec![cast(self.document_or(values, "[]")?, DataType::JsonArray)?])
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
