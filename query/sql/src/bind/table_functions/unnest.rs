//! The arguments and columns of `unnest` and `generate_subscripts`.

use stoa_plan::functions::{Function, JsonFunction, NestedFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Generate};

use crate::SqlError;
use crate::bind::common_type::comparison;
use crate::bind::literals::cast;
use crate::bind::{Binder, integer, json, lambdas};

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

/// The fields of a struct.
pub(in crate::bind) fn fields_of(row: &Expr) -> Vec<Expr> {
    let function = Function::Nested(NestedFunction::StructExtract);
    let field = |(ty, at)| Expr::Function { function, args: vec![row.clone(), integer(at)], ty };
    row.data_type().children().into_iter().zip(0..).map(field).collect()
}

impl Binder<'_> {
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
