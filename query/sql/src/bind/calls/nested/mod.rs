//! Calls of list, map, struct and vector functions. The argument types decide between the native function and its JSON overload.

mod coercion;
mod json_overloads;
mod names;
mod nulls;
mod searches;

use stoa_plan::functions::{Function, NestedFunction, Nulls, TextFunction};
use stoa_plan::{DataType, Expr, UnaryOp, Value};

use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::elements::unmarked;
use crate::bind::literals::{cast, folded};
use crate::bind::results::has_instant;
use crate::bind::{Functions, json, null};

impl Functions<'_, '_> {
    /// A call with bound arguments.
    pub(super) fn nested_call(&mut self, function: NestedFunction, args: Vec<Expr>) -> Result<Expr, SqlError> {
        let args = coercion::with_array_literals(function, args.into_iter().map(unmarked).collect());
        let args = coercion::with_unpacked_vectors(function, args);
        if let Some(value) = searches::by_position(self, function, &args)? {
            return Ok(value);
        }
        let args = crate::bind::comparison::search_arguments(self, function, args)?;
        let args = self.conversions().coerced_for_nested(function, args)?;
        if self.conversions().needs_json(function, &args) {
            self.json_overload(function, args)
        } else if self.settings.native_types {
            self.native_call(function, args)
        } else {
            self.compatible_call(function, args)
        }
    }

    /// Types, casts and folds a call.
    fn native_call(&mut self, function: NestedFunction, args: Vec<Expr>) -> Result<Expr, SqlError> {
        self.native_call_as(function, args, None)
    }

    fn native_call_as(&mut self, function: NestedFunction, args: Vec<Expr>, ty: Option<DataType>) -> Result<Expr, SqlError> {
        use NestedFunction as F;
        let signature = function.signature();
        let (args, passed) = self.passed(signature, args)?;
        let args = args.into_iter().zip(&passed).map(|(arg, ty)| cast(arg, *ty)).collect::<Result<Vec<_>, _>>()?;
        let constants: Vec<Option<Value>> = args.iter().map(super::constant).collect();
        let ty = ty.unwrap_or_else(|| signature.result(&passed, &constants)).check_limits()?;
        if ty == DataType::Null && matches!(function, F::StructConcat | F::MapFromLists | F::MapFromEntries | F::ListHistogram) {
            return Err(SqlError::of_type(format!("the result of {} has too many fields or levels", signature.name)));
        }
        if signature.nulls == Nulls::Propagate && constants.contains(&Some(Value::Null)) {
            return Ok(null(ty));
        }
        Ok(folded(Expr::Function { function: Function::Nested(function), args, ty }))
    }

    /// A native call with the result type of the JSON overload, for sessions without `native_types`.
    fn compatible_call(&mut self, function: NestedFunction, args: Vec<Expr>) -> Result<Expr, SqlError> {
        let result = self.native_call_as(function, args, (function == NestedFunction::ListSum).then_some(DataType::Float64))?;
        let has_text_keys = function == NestedFunction::MapKeys && !has_instant(result.data_type());
        if has_text_keys { cast(result, DataType::list(DataType::Utf8)) } else { Ok(result) }
    }

    /// Binds a call that has another meaning for lists, maps or documents. `None` leaves the arguments unchanged.
    pub(super) fn container_call(&mut self, function: Function, args: &mut Vec<Expr>) -> Result<Option<Expr>, SqlError> {
        if let Some(function) = self.nested_overload(function, args) {
            return self.nested_call(function, std::mem::take(args)).map(Some);
        }
        match (function, &args[..]) {
            (Function::Text(TextFunction::Repeat), [list, count])
                if self.settings.native_types && list.data_type().element().is_some() =>
            {
                let indexes = self.nested_call(NestedFunction::Range, vec![count.clone()])?;
                let copies = self.transform_list(indexes, |binder, _| binder.copied(list))?;
                let present = folded(Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(list.clone()) });
                chosen(vec![present], vec![self.nested_call(NestedFunction::Flatten, vec![copies])?]).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// The nested function of a call. Some string functions have one for lists and maps.
    fn nested_overload(&self, function: Function, args: &[Expr]) -> Option<NestedFunction> {
        let (function, first) = match function {
            Function::Nested(function) => return Some(function),
            Function::Text(function) => (function, args.first()?),
            _ => return None,
        };
        let (ty, is_array) = (first.data_type(), json::is_array(first));
        let is_list = ty.element().is_some() || ty == DataType::JsonArray;
        let is_map = self.settings.native_types && matches!(ty, DataType::Map(_));
        let given = || args.iter().map(Expr::data_type).filter(|ty| *ty != DataType::Null);
        match function {
            TextFunction::Concat
                if self.settings.native_types && given().next().is_some() && given().all(|ty| ty.element().is_some()) =>
            {
                Some(NestedFunction::ListConcat)
            }
            TextFunction::Length if is_list || is_map => Some(NestedFunction::ListLength),
            TextFunction::Reverse if is_list || is_array => Some(NestedFunction::ListReverse),
            TextFunction::Contains if is_list || is_array => Some(NestedFunction::ListContains),
            TextFunction::Contains if is_map => Some(NestedFunction::MapContains),
            _ => None,
        }
    }
}
