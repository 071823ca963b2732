//! Resolves the names of nested functions, and binds those whose arguments are field or aggregate names.

use sqlparser::ast::{Expr as Ast, Function as Call, FunctionArg, FunctionArgExpr, FunctionArguments};
use stoa_plan::functions::{Function, JsonFunction, NestedFunction, TextFunction};
use stoa_plan::{BinaryOp, DataType, Expr};

use super::coercion::{classes, is_container};
use crate::SqlError;
use crate::bind::calls::{plain_arguments, refuse_clauses};
use crate::bind::elements::unmarked;
use crate::bind::literals::{cast, string};
use crate::bind::results::has_instant;
use crate::bind::string_constants::resolved_elements;
use crate::bind::{Calls, Expressions, Functions, arrays, integer, json, shorthand};

/// The list function that computes an aggregate, with its default argument.
fn of_aggregate(name: &str) -> Option<(NestedFunction, Option<Expr>)> {
    use NestedFunction as F;
    Some(match name {
        "first" => (F::ListExtract, Some(integer(1))),
        "last" => (F::ListExtract, Some(integer(-1))),
        "string_agg" | "group_concat" | "listagg" => (F::ListToString, Some(string(","))),
        "stddev" => (F::ListStddevSamp, None),
        "variance" => (F::ListVarSamp, None),
        "count" | "sum" | "avg" | "mean" | "min" | "max" | "product" | "median" | "mad" | "mode" | "entropy" | "histogram"
        | "var_samp" | "var_pop" | "stddev_samp" | "stddev_pop" | "bool_and" | "bool_or" => {
            (F::named(&format!("list_{name}"))?, None)
        }
        _ => return None,
    })
}

fn has_times(list: &Expr) -> bool {
    use DataType::{Date, Instant, Interval, Time, Timestamp};
    matches!(list.data_type().element(), Some(Date | Time | Timestamp | Instant | Interval))
}

/// Whether a call splits a string. Without `native_types`, only such a list of strings can contain a number.
fn is_split(written: &Ast) -> bool {
    use NestedFunction::{RegexpMatch, StringSplit, StringToArray};
    let Ast::Function(call) = written else { return false };
    matches!(NestedFunction::named(&call.name.to_string().to_ascii_lowercase()), Some(StringToArray | StringSplit | RegexpMatch))
}

impl Expressions<'_, '_> {
    /// Binds an expression where a list is expected. `range` and `generate_series` return a list there, and not rows.
    pub(in crate::bind) fn list_argument(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let call = match written {
            Ast::Nested(inner) if matches!(**inner, Ast::Nested(_) | Ast::Function(_)) => return self.list_argument(inner),
            Ast::Function(call) => call,
            _ => return self.expr(written),
        };
        let name = call.name.to_string().to_ascii_lowercase();
        let function = match name.as_str() {
            "range" => NestedFunction::Range,
            "generate_series" => NestedFunction::Series,
            _ => return self.expr(written),
        };
        refuse_clauses(&name, call)?;
        let args = self.calls().arguments(&name, call)?;
        if args.iter().all(|arg| arg.data_type().is_integer() || arg.data_type() == DataType::Null) {
            return self.functions().nested_call(function, args);
        }
        // Only the table function counts in dates, timestamps and decimals.
        self.series_subquery(written)
    }

    /// Binds a call of a nested function; `None` for other names.
    pub(in crate::bind::calls) fn nested_function(&mut self, name: &str, call: &Call) -> Result<Option<Expr>, SqlError> {
        use NestedFunction as F;
        let Some(function) = F::named(name) else { return self.derived_function(name, call) };
        refuse_clauses(name, call)?;
        if let F::StructPack | F::StructConcat = function {
            return self.calls().struct_call(name, call).map(Some);
        }
        let (written, mut args) = (plain_arguments(name, call)?, Vec::new());
        for (takes, arg) in classes(function).zip(&written) {
            args.push(if is_container(takes) { self.list_argument(arg)? } else { self.expr(arg)? });
        }
        Ok(Some(match (function, &args[..]) {
            (F::ListValue, _) => {
                let values = resolved_elements(self.settings, args, written);
                self.functions().list(values)?
            }
            (F::ListSum | F::ListAverage | F::ListMedian, [list]) if has_times(list) => {
                self.aggregate_subquery(written[0], function.signature().name.trim_start_matches("list_"), &[])?
            }
            (F::ListContains, [list, value]) if !self.settings.native_types && is_split(written[0]) => {
                let text = self.conversions().text(value.clone())?;
                self.functions().nested_call(function, vec![list.clone(), text])?
            }
            (F::MapFromLists, []) => self.calls().map_literal(&[])?,
            (F::ListLength, [_, _]) if name == "cardinality" => {
                self.functions().call(Function::Json(JsonFunction::Length), args)?
            }
            (F::ListLength, [list, dimension]) => self.functions().dimension_length(list.clone(), dimension.clone())?,
            (F::StructExtract | F::MapExtract, [value, key]) if name != "map_extract_value" => {
                self.functions().keyed(value.clone(), key.clone())?
            }
            (F::ListExtract | F::ListMin | F::ListMax | F::ListMode, _) => {
                let value = self.functions().nested_call(function, args)?;
                self.conversions().element(value)
            }
            _ => self.functions().named_call(name, function, args)?,
        }))
    }

    /// Functions that have no kernel of their own.
    fn derived_function(&mut self, name: &str, call: &Call) -> Result<Option<Expr>, SqlError> {
        let is_aggregate = matches!(name, "list_aggregate" | "list_aggr" | "array_aggregate" | "array_aggr");
        if !is_aggregate && !matches!(name, "struct_keys" | "len" | "length") {
            return Ok(None);
        }
        refuse_clauses(name, call)?;
        match (name, &plain_arguments(name, call)?[..]) {
            (_, [list, aggregate, rest @ ..]) if let Some(aggregate) = shorthand::string(aggregate).filter(|_| is_aggregate) => {
                self.list_aggregate(list, &aggregate.to_ascii_lowercase(), rest).map(Some)
            }
            _ if is_aggregate => Err(SqlError::new(format!("{name} requires a list and the name of an aggregate as a constant"))),
            ("struct_keys", [value]) => match self.expr(value)?.data_type() {
                DataType::Struct(ty) => {
                    self.functions().list(ty.fields().iter().map(|(name, _)| string(name)).collect()).map(Some)
                }
                other => Err(SqlError::of_type(format!("struct_keys requires a struct, not {}", other.name()))),
            },
            (_, [value]) => {
                let value = self.collection(value)?;
                self.functions().call(Function::Text(TextFunction::Length), vec![value]).map(Some)
            }
            _ => Ok(None),
        }
    }

    fn list_aggregate(&mut self, list: &Ast, aggregate: &str, rest: &[&Ast]) -> Result<Expr, SqlError> {
        let Some((function, default)) = of_aggregate(aggregate) else { return self.aggregate_subquery(list, aggregate, rest) };
        let mut args = vec![unmarked(self.list_argument(list)?)];
        for arg in rest {
            args.push(self.expr(arg)?);
        }
        args.extend(default.filter(|_| rest.is_empty()));
        // As in `unnest`, the items of an array literal are ordinary values.
        let has_elements = arrays::elements(list).is_none();
        match function {
            NestedFunction::ListSum | NestedFunction::ListAverage | NestedFunction::ListMedian if has_times(&args[0]) => {
                self.aggregate_subquery(list, aggregate, rest)
            }
            NestedFunction::ListSum if args[0].data_type().element().is_some() => self
                .functions()
                .native_call(function, args)
                .map(|sum| if has_elements { self.conversions().element_sum(sum) } else { sum }),
            NestedFunction::ListExtract | NestedFunction::ListMin | NestedFunction::ListMax | NestedFunction::ListMode
                if has_elements =>
            {
                self.functions().nested_call(function, args).map(|value| self.conversions().element(value))
            }
            // The aggregate of no strings is NULL.
            NestedFunction::ListToString => {
                let list = self.functions().copied(&args[0])?;
                let count = self.functions().nested_call(NestedFunction::ListCount, vec![list])?;
                let branches = vec![(
                    self.conversions().compared(BinaryOp::Gt, count, integer(0))?,
                    self.functions().nested_call(function, args)?,
                )];
                Ok(Expr::Case { branches, otherwise: None, ty: DataType::Utf8 })
            }
            _ => self.functions().nested_call(function, args),
        }
    }
}

impl Calls<'_, '_> {
    /// `struct_pack`, and the functions that add named arguments to structs.
    fn struct_call(&mut self, name: &str, call: &Call) -> Result<Expr, SqlError> {
        let (mut structs, mut fields, packs) = (Vec::new(), Vec::new(), name == "struct_pack");
        let args = if let FunctionArguments::List(list) = &call.args { &list.args[..] } else { &[] };
        for arg in args {
            match arg {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) if !packs => structs.push(unmarked(self.expr(value)?)),
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. }
                | FunctionArg::ExprNamed { name: Ast::Identifier(name), arg: FunctionArgExpr::Expr(value), .. }
                | FunctionArg::Unnamed(FunctionArgExpr::Expr(value @ Ast::Identifier(name))) => {
                    fields.push((name.value.clone(), self.expr(value)?));
                }
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value @ Ast::CompoundIdentifier(parts)))
                    if let Some(name) = parts.last() =>
                {
                    fields.push((name.value.clone(), self.expr(value)?));
                }
                other => return Err(SqlError::new(format!("the argument {other} of {name} needs a name: write name := value"))),
            }
        }
        if packs {
            return self.functions().structure(fields);
        }
        if !fields.is_empty() {
            structs.push(self.functions().structure(fields)?);
        }
        let given: usize = structs.iter().map(|value| value.data_type().children().len()).sum();
        let merged = self.functions().native_call(NestedFunction::StructConcat, structs)?;
        if name != "struct_update" && merged.data_type().children().len() < given {
            return Err(SqlError::new(format!("{name} cannot repeat a field: use struct_update to replace one")));
        }
        Ok(merged)
    }
}

impl Functions<'_, '_> {
    /// `struct_extract` and `element_at`: a subscript, or `->` for JSON and for sessions without `native_types`.
    fn keyed(&mut self, value: Expr, key: Expr) -> Result<Expr, SqlError> {
        match (value.data_type(), self.settings.native_types) {
            (DataType::Struct(_) | DataType::Map(_), false) => {
                let found = unmarked(self.subscript(value, key)?);
                if has_instant(found.data_type()) {
                    Ok(self.conversions().entry(found))
                } else {
                    cast(json::as_json(found)?, DataType::Json)
                }
            }
            (ty, true) if ty.is_nested() => self.subscript(value, key),
            _ => json::at(value, key, false),
        }
    }
}
