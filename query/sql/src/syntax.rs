//! Builds and takes apart nodes of syntax trees, for the grammar, the parser and the binder.

use std::borrow::Cow;

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident, ObjectName, ObjectNamePart,
    TableFactor, Value,
};

/// The function that a value of a row of several columns is written as: `(subquery, its place from 0, how many there are)`.
pub(crate) const PART: &str = "\u{1}part";

/// The function that a computed default is written as: `(expression, 'its stored definition', 'the type of its column')`.
pub(crate) const COMPUTED_DEFAULT: &str = "\u{1}default";

/// A plain call.
pub(crate) fn call(name: &str, args: Vec<Expr>) -> Expr {
    let args = args.into_iter().map(|arg| FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))).collect();
    Expr::Function(Function {
        name: ObjectName(vec![ObjectNamePart::Identifier(Ident::new(name))]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args, clauses: vec![] }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: vec![],
    })
}

pub(crate) fn number(value: usize) -> Expr {
    Expr::value(Value::Number(value.to_string(), false))
}

/// The arguments of a call that has nothing but plain ones.
pub(crate) fn plain_args(function: &Function) -> Option<Vec<Expr>> {
    let FunctionArguments::List(list) = &function.args else { return None };
    if !list.clauses.is_empty() || list.duplicate_treatment.is_some() || function.over.is_some() || function.filter.is_some() {
        return None;
    }
    list.args.iter().map(unnamed).collect()
}

pub(crate) fn unnamed(arg: &FunctionArg) -> Option<Expr> {
    match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr.clone()),
        _ => None,
    }
}

/// The values of a row that is written out: `(a, b)`, `ROW(a, b)`.
pub(crate) fn row(written: &Expr) -> Option<Cow<'_, [Expr]>> {
    match written {
        Expr::Tuple(values) => Some(Cow::Borrowed(values)),
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("row") => plain_args(call).map(Cow::Owned),
        _ => None,
    }
}

/// The values that several columns are assigned: one for each, if there are as many.
pub(crate) fn assigned(value: &Expr, columns: usize) -> Option<Vec<Expr>> {
    let values = match value {
        Expr::Nested(inner) => return assigned(inner, columns),
        Expr::Subquery(_) => (0..columns).map(|at| call(PART, vec![value.clone(), number(at), number(columns)])).collect(),
        value => row(value).map_or_else(|| vec![value.clone()], Cow::into_owned),
    };
    (values.len() == columns).then_some(values)
}

/// What columns of a table are called by.
pub(crate) fn name_of(factor: &TableFactor) -> Option<Ident> {
    match factor {
        TableFactor::Table { alias: Some(alias), .. } | TableFactor::Derived { alias: Some(alias), .. } => {
            Some(alias.name.clone())
        }
        TableFactor::Table { name, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}
