//! Subscripts, slices and field access. The type of the container decides what they mean.

use sqlparser::ast::{AccessExpr, Expr as Ast, FunctionArguments, Ident, Subscript};
use stoa_error::Cause;
use stoa_plan::functions::{Function, JsonFunction, NestedFunction, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, StructType, Value};

use super::constructors::typed_list;
use super::elements::unmarked;
use super::expression::constant_text;
use super::literals::{cast, folded, is_text, string};
use super::{Calls, Conversions, Expressions, Functions, integer, json, null, numbers, spelling};
use crate::SqlError;
use crate::error::did_you_mean;

/// The name after a dot. The parser takes `user` and a few others for calls.
fn field_name(access: &AccessExpr) -> Option<&Ident> {
    match access {
        AccessExpr::Dot(Ast::Identifier(name)) => Some(name),
        AccessExpr::Dot(Ast::Function(call)) if call.args == FunctionArguments::None => call.name.0.last()?.as_ident(),
        _ => None,
    }
}

/// Whether an expression is a call of `json_array`. With constant arguments that is a document literal, indexed from 0.
fn is_json_array_call(written: &Ast) -> bool {
    match written {
        Ast::Nested(inner) => is_json_array_call(inner),
        Ast::Function(call) => {
            Function::named(&call.name.to_string().to_lowercase()) == Some(Function::Json(JsonFunction::Array))
        }
        _ => false,
    }
}

impl Expressions<'_, '_> {
    /// The operand of a subscript or of `length`.
    pub(super) fn collection(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let value = self.list_argument(written)?;
        if matches!(value, Expr::Literal(_)) && is_json_array_call(written) { cast(value, DataType::Json) } else { Ok(value) }
    }

    /// `root[1].name[2:3]`.
    pub(super) fn subscripts(&mut self, root: &Ast, chain: &[AccessExpr]) -> Result<Expr, SqlError> {
        let (mut value, used) = match root {
            // The leading names may be those of a database, a table and a column.
            Ast::Identifier(first) if chain.first().and_then(field_name).is_some() && !first.value.starts_with('@') => {
                let names: Vec<Ident> = std::iter::once(first).chain(chain.iter().map_while(field_name)).cloned().collect();
                (self.name(&names)?, names.len() - 1)
            }
            _ => (self.collection(root)?, 0),
        };
        for (at, access) in chain.iter().enumerate().skip(used) {
            let substring = |first: Ast, last: Ast| {
                let text = Ast::CompoundFieldAccess { root: Box::new(root.clone()), access_chain: chain[..at].to_vec() };
                spelling::call("text slice", vec![text, first, last])
            };
            value = match access {
                AccessExpr::Subscript(Subscript::Index { index }) if self.settings.native_types && is_text(value.data_type()) => {
                    self.expr(&substring(index.clone(), index.clone()))?
                }
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    let index = self.expr(index)?;
                    let is_keyed = matches!(value.data_type(), DataType::Struct(_) | DataType::Map(_));
                    let found = self.functions().subscript(value, index)?;
                    if is_keyed && found.data_type() != DataType::Json { self.conversions().entry(found) } else { found }
                }
                AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride: None })
                    if is_text(value.data_type()) =>
                {
                    let bound = |written: &Option<Ast>, open| written.clone().unwrap_or_else(|| spelling::number(open));
                    self.expr(&substring(bound(lower_bound, 1), bound(upper_bound, i32::MAX as usize)))?
                }
                AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride }) => {
                    self.calls().slice(value, [lower_bound, upper_bound, stride].map(Option::as_ref))?
                }
                AccessExpr::Dot(_) => {
                    let name = field_name(access).ok_or_else(|| SqlError::unsupported(format!("{access} after a value")))?;
                    self.functions().member(value, &name.value)?
                }
            };
        }
        Ok(value)
    }
}

impl Calls<'_, '_> {
    /// `value[first:last:step]`.
    fn slice(&mut self, value: Expr, [first, last, step]: [Option<&Ast>; 3]) -> Result<Expr, SqlError> {
        let step = step.map(|step| self.expr(step)).transpose()?;
        let start = if matches!(step, Some(Expr::Literal(Literal { value: Value::Int(..0), .. }))) { -1 } else { 1 };
        let first = first.map_or(Ok(integer(start)), |bound| self.expr(bound))?;
        let last = last.map(|bound| self.expr(bound)).transpose()?.or_else(|| step.is_some().then(|| integer(-start)));
        let (function, value) = match value.data_type().element() {
            Some(_) => (Function::Nested(NestedFunction::ListSlice), unmarked(value)),
            None => (Function::Json(JsonFunction::Slice), self.conversions().container(value)?),
        };
        self.functions().call(function, [value, first].into_iter().chain(last).chain(step).collect())
    }

    /// The new value for `SET list[index] = value`. As in PostgreSQL, a list that is too short is padded with NULLs.
    pub(super) fn with_element_at(&mut self, list: &Ast, index: &Ast, value: &Ast) -> Result<Expr, SqlError> {
        let (list, index, value) = (self.expr(list)?, self.expr(index)?, self.expr(value)?);
        if let DataType::Map(map) = list.data_type() {
            let single = |value, ty| typed_list(vec![self.conversions().stored_later(value, ty)], ty);
            let (function, args) =
                (Function::Nested(NestedFunction::MapFromLists), vec![single(index, map.key())?, single(value, map.value())?]);
            let entry = Expr::Function { function, args, ty: list.data_type() };
            return self.functions().call(Function::Nested(NestedFunction::MapConcat), vec![list, entry]);
        }
        let Some(element) = list.data_type().element() else {
            return Err(SqlError::of_type(format!(
                "cannot assign to an element of {}: expected a list or a map",
                list.data_type().name()
            )));
        };
        // A NULL index must fail like 0 does, instead of dropping the other elements.
        let index = self.functions().call(Function::COALESCE, vec![cast(index, DataType::Int64)?, integer(0)])?;
        if matches!(index, Expr::Literal(Literal { value: Value::Int(..1), .. })) {
            return Err(SqlError::new("the subscript in an assignment must be at least 1").because(Cause::OutOfRange));
        }
        let list = self.functions().call(Function::COALESCE, vec![list, typed_list(vec![], element)?])?;
        let mut part = |function, op| {
            self.functions()
                .call(Function::Nested(function), vec![list.clone(), numbers::arithmetic(op, index.clone(), integer(1))?])
        };
        let (before, after) = (part(NestedFunction::ListResize, BinaryOp::Sub)?, part(NestedFunction::ListSlice, BinaryOp::Add)?);
        let value = typed_list(vec![self.conversions().stored(value, element, false)?], element)?;
        self.functions().call(Function::Nested(NestedFunction::ListConcat), vec![before, value, after])
    }
}

impl Functions<'_, '_> {
    /// `value[index]`.
    pub(super) fn subscript(&mut self, value: Expr, index: Expr) -> Result<Expr, SqlError> {
        let index = unmarked(index);
        let position = value.data_type().element().and_then(|_| super::string_constants::read_as(&index, DataType::Int64));
        let index = position.unwrap_or(index);
        let is_position = index.data_type().is_integer() || index.data_type() == DataType::Null;
        match (value.data_type(), &index) {
            (DataType::Null, _) => Ok(value),
            (ty, _) if let Some(element) = ty.element().filter(|_| is_position) => {
                let (list, index) = (cast(unmarked(value), DataType::list(element))?, cast(index, DataType::Int64)?);
                let element =
                    split_element(&list, &index).unwrap_or_else(|| extracted(NestedFunction::ListExtract, list, index, element));
                Ok(self.conversions().element(element))
            }
            (DataType::JsonArray, _) if is_position => {
                let position = cast(json_position(cast(index, DataType::Int64)?), DataType::Utf8)?;
                Ok(json::call(JsonFunction::Part, vec![unmarked(value), position]))
            }
            (DataType::Struct(ty), _)
                if let Some(name) =
                    constant_text(&index).filter(|name| self.settings.native_types || ty.position(name).is_some()) =>
            {
                self.member(value, name)
            }
            (DataType::Struct(ty), Expr::Literal(Literal { value: Value::Int(position @ 1..), .. }))
                if *position as usize <= ty.fields().len() =>
            {
                Ok(self.conversions().struct_field(value, ty, *position as usize - 1))
            }
            (DataType::Map(map), _) if self.settings.native_types || is_text(map.key()) == is_text(index.data_type()) => {
                let found = self.call(Function::Nested(NestedFunction::MapExtract), vec![unmarked(value), index])?;
                Ok(self.conversions().element(found))
            }
            (ty, _) if ty.is_nested() && self.settings.native_types => {
                let wanted = if ty.element().is_some() { "an integer" } else { "a constant field name" };
                Err(SqlError::of_type(format!("a subscript of {} must be {wanted}", ty.name())))
            }
            _ => json::at(self.conversions().container(value)?, index, false),
        }
    }

    /// `value.name`.
    pub(super) fn member(&mut self, value: Expr, name: &str) -> Result<Expr, SqlError> {
        match value.data_type() {
            DataType::Struct(ty) => match ty.position(name) {
                Some(at) => Ok(self.conversions().struct_field(value, ty, at)),
                None if self.settings.native_types => Err(missing_field(ty, name)),
                None => Ok(null(DataType::JsonMember)),
            },
            DataType::Map(map) if is_text(map.key()) => self.subscript(value, string(name)),
            ty if !ty.is_json() && self.settings.native_types => {
                Err(SqlError::of_type(format!("cannot read field '{name}' of a value of type {}", ty.name())))
            }
            _ => Ok(json::call(JsonFunction::Part, vec![self.conversions().container(value)?, string(name)])),
        }
    }
}

impl Conversions<'_> {
    pub(super) fn struct_field(&self, value: Expr, ty: StructType, at: usize) -> Expr {
        self.element(extracted(NestedFunction::StructExtract, unmarked(value), integer(at as i64), ty.fields()[at].1))
    }

    /// A value as the document that a subscript reads.
    fn container(&self, value: Expr) -> Result<Expr, SqlError> {
        let value = self.as_member(value)?;
        match value.data_type() {
            ty if ty.is_json() || ty.is_nested() => json::document(value),
            ty => Err(SqlError::new(format!(
                "cannot subscript a value of type {}: expected JSON, a list, a struct or a map",
                ty.name()
            ))),
        }
    }
}

pub(super) fn missing_field(ty: StructType, name: &str) -> SqlError {
    let near = did_you_mean(name, ty.fields().iter().map(|(name, _)| name.as_str()));
    SqlError::new(format!("field '{name}' does not exist in {}{near}", DataType::Struct(ty).name())).because(Cause::NoColumn)
}

pub(super) fn extracted(function: NestedFunction, container: Expr, position: Expr, ty: DataType) -> Expr {
    folded(Expr::Function { function: Function::Nested(function), args: vec![container, position], ty })
}

/// An element of `string_to_array` or `string_split`, without building the list.
fn split_element(list: &Expr, index: &Expr) -> Option<Expr> {
    let Expr::Function { function: Function::Nested(function), args, .. } = list else { return None };
    let call = |function, args| Expr::Function { function, args, ty: DataType::Utf8 };
    let element = || {
        call(
            Function::Operator(OperatorFunction::SplitElement),
            args.iter().cloned().chain([json_position(index.clone())]).collect(),
        )
    };
    match (function, &args[..], index) {
        (NestedFunction::StringToArray, ..) => Some(element()),
        // With a separator, the two differ only in that an empty string has one part.
        (NestedFunction::StringSplit, [text, separator], Expr::Literal(Literal { value: Value::Int(at), .. }))
            if constant_text(separator).is_some_and(|separator| !separator.is_empty()) =>
        {
            match at {
                1 | -1 => text.as_column().map(|_| call(Function::COALESCE, vec![element(), text.clone()])),
                _ => Some(element()),
            }
        }
        _ => None,
    }
}

/// Converts a 1-based index to a 0-based one. Negative indexes count from the end in both, and there is no element 0.
fn json_position(index: Expr) -> Expr {
    if let Expr::Literal(Literal { value: Value::Int(index), .. }) = index {
        return if index == 0 { null(DataType::Int64) } else { integer(index - i64::from(index > 0)) };
    }
    let binary = |op, right, ty| Expr::Binary { op, left: Box::new(index.clone()), right: Box::new(integer(right)), ty };
    let from_start = (binary(BinaryOp::Gt, 0, DataType::Bool), binary(BinaryOp::Sub, 1, DataType::Int64));
    let from_end = (binary(BinaryOp::Lt, 0, DataType::Bool), index);
    Expr::Case { branches: vec![from_start, from_end], otherwise: None, ty: DataType::Int64 }
}
