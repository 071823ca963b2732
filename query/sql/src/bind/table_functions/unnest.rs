//! The arguments and columns of `unnest` and `generate_subscripts`.

use sqlparser::ast::{Expr as Ast, Function as Call, FunctionArg, FunctionArgExpr, FunctionArguments, Value};
use stoa_plan::functions::{Function, JsonFunction, NestedFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Generate, TableFunction};

use crate::SqlError;
use crate::bind::common_type::comparison;
use crate::bind::literals::{cast, is_text};
use crate::bind::{Functions, integer, json, lambdas};

/// The arguments of [`stoa_plan::TableFunction::Unnest`], and the type of its values.
pub(in crate::bind) fn arguments(args: Vec<Expr>) -> Result<(Vec<Expr>, DataType), SqlError> {
    let (mut lists, mut fields) = (vec![], vec![]);
    let unfit = || SqlError::new("unnest() requires a list such as [1, 2], a JSON array, or a function that splits a string");
    for (arg, position) in args.into_iter().zip(1..) {
        let list = if arg.data_type().is_nested() { arg } else { lambdas::as_list("unnest", arg).map_err(|_| unfit())? };
        fields.push((format!("f{position}"), Generate::unnested_type(list.data_type()).ok_or_else(unfit)?));
        lists.push(list);
    }
    let ty = match fields[..] {
        [(_, only)] => only,
        _ => DataType::structure(fields)?,
    };
    Ok((lists, ty))
}

/// The positional arguments of `unnest`, and the number of levels that `recursive := true` or `max_depth := n` asks for.
pub(super) fn with_levels(call: &Call) -> Result<(Vec<&Ast>, usize), SqlError> {
    let FunctionArguments::List(list) = &call.args else { return Ok((crate::bind::calls::plain_arguments("unnest", call)?, 1)) };
    let (mut args, mut is_recursive, mut depth) = (vec![], false, None);
    for arg in &list.args {
        let invalid =
            || SqlError::new(format!("unnest() has no argument {arg}: expected recursive := true or a positive max_depth"));
        match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => args.push(value),
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(Ast::Value(option)), .. } => {
                match (name.value.to_ascii_lowercase().as_str(), &option.value) {
                    ("recursive", Value::Boolean(value)) => is_recursive = *value,
                    ("max_depth", Value::Number(digits, _)) if let Ok(levels @ 1..) = digits.parse::<usize>() => {
                        depth = Some(levels);
                    }
                    _ => return Err(invalid()),
                }
            }
            _ => return Err(invalid()),
        }
    }
    Ok((args, depth.unwrap_or(if is_recursive { usize::MAX } else { 1 })))
}

/// The fields of a struct.
pub(in crate::bind) fn fields_of(row: &Expr) -> Vec<Expr> {
    let function = Function::Nested(NestedFunction::StructExtract);
    let field = |(ty, at)| Expr::Function { function, args: vec![row.clone(), integer(at)], ty };
    row.data_type().children().into_iter().zip(0..).map(field).collect()
}

impl Functions<'_, '_> {
    /// The function and arguments for `unnest([a, b])`. The values have the type that they would have in the list.
    pub(super) fn literal_elements(&mut self, values: Vec<Expr>) -> Result<(TableFunction, Vec<Expr>), SqlError> {
        let has = |test: fn(DataType) -> bool| values.iter().any(|value| test(value.data_type()));
        let has_nested = has(DataType::is_nested);
        if !has_nested && (has(is_text) || !has(|ty| ty == DataType::Interval)) {
            return Ok((TableFunction::Elements, values));
        }
        let list = self.list(values.clone())?;
        let values = match list.data_type().element() {
            Some(DataType::Interval) => return Ok((TableFunction::Unnest, vec![list])),
            Some(ty) => values.into_iter().map(|value| cast(value, ty)).collect::<Result<_, _>>()?,
            None if has_nested => values.into_iter().map(json::as_json).collect::<Result<_, _>>()?,
            None => values,
        };
        Ok((TableFunction::Elements, values))
    }

    /// The bounds of the series that `generate_subscripts(list, dimension)` returns. Further dimensions are those of the first element.
    pub(in crate::bind) fn subscript_bounds(&mut self, args: &[Expr]) -> Result<Vec<Expr>, SqlError> {
        let (mut list, dimension) = match args {
            [list] | [list, _] if list.data_type().element().is_none() => {
                return Ok(vec![integer(1), json::call(JsonFunction::Length, vec![cast(list.clone(), DataType::Json)?])]);
            }
            [list] => (list.clone(), integer(1)),
            [list, dimension] => (list.clone(), cast(dimension.clone(), DataType::Int64)?),
            _ => return Err(SqlError::new("generate_subscripts() requires a list and a dimension")),
        };
        let mut branches = vec![];
        while let Some(ty) = list.data_type().element() {
            let is_wanted = comparison(BinaryOp::Eq, self.copied(&dimension)?, integer(branches.len() as i64 + 1))?;
            let args = vec![self.copied(&list)?];
            branches.push((is_wanted, self.call(Function::Nested(NestedFunction::ListLength), args)?));
            list = Expr::Function { function: Function::Nested(NestedFunction::ListExtract), args: vec![list, integer(1)], ty };
        }
        Ok(vec![integer(1), Expr::Case { branches, otherwise: None, ty: DataType::Int64 }])
    }
}
