//! Array functions that are bound as JSON functions.

use sqlparser::ast::{
    BinaryOperator, DataType as SqlType, Expr as Ast, Function, FunctionArguments, Ident, SelectItem, SetExpr, TableFactor,
};
use stoa_plan::Expr;

use super::Binder;
use super::spelling::call;
use super::template::{self, ident};
use crate::SqlError;

/// Functions that give an array.
const ARRAYS: [&str; 33] = [
    "array_zip",
    "list_zip",
    "list_top_k",
    "list_reverse_sort",
    "array_union",
    "array_intersect",
    "list_intersect",
    "array_except",
    "array_pop_back",
    "array_pop_front",
    "array_agg",
    "list",
    "array_sort",
    "array_distinct",
    "array_reverse",
    "array_slice",
    "array_remove",
    "array_replace",
    "list_sort",
    "list_distinct",
    "regexp_match",
    "list_value",
    "json_split",
    "array_append",
    "list_append",
    "array_prepend",
    "list_prepend",
    "array_cat",
    "array_concat",
    "list_concat",
    "list_transform",
    "list_filter",
    "regexp_extract_all",
];
/// Functions that give the parts of a text: rows in FROM, and an array in expressions.
const SPLITS: [&str; 4] = ["string_to_array", "string_split", "str_split", "split"];
/// Functions that count: the same.
const SERIES: [&str; 2] = ["range", "generate_series"];
/// The parts of a text by a regular expression.
const PATTERN_SPLITS: [&str; 3] = ["regexp_split_to_array", "string_split_regex", "str_split_regex"];

fn is_call(written: &Ast, names: &[&str]) -> bool {
    matches!(written, Ast::Function(call) if names.iter().any(|name| call.name.to_string().eq_ignore_ascii_case(name)))
}

/// Whether an expression makes an array.
pub(super) fn is_array(written: &Ast) -> bool {
    match written {
        Ast::Nested(inner) => is_array(inner),
        Ast::Array(_) | Ast::Cast { data_type: SqlType::Array(_), .. } => true,
        Ast::BinaryOp { left, op: BinaryOperator::StringConcat, right } => is_array(left) || is_array(right),
        Ast::Subquery(query) => match &*query.body {
            SetExpr::Select(select) => matches!(
                &select.projection[..],
                [SelectItem::UnnamedExpr(item) | SelectItem::ExprWithAlias { expr: item, .. }] if is_array(item)
            ),
            _ => false,
        },
        other => [&ARRAYS[..], &SPLITS, &SERIES, &PATTERN_SPLITS].into_iter().any(|names| is_call(other, names)),
    }
}

/// Whether it is a function that counts.
pub(super) fn is_series(written: &Ast) -> bool {
    is_call(written, &SERIES)
}

/// An expression where an array is asked for.
pub(super) fn as_array(written: &Ast) -> Ast {
    match written {
        Ast::Nested(inner) => as_array(inner),
        Ast::Function(function) if is_call(written, &SPLITS) => match super::spelling::plain_args(function) {
            Some(args) if args.len() == 2 => call("json_split", args),
            _ => written.clone(),
        },
        _ if is_series(written) => collected(written.clone()).unwrap_or_else(|| written.clone()),
        other => other.clone(),
    }
}

/// The array of the rows that a function gives.
fn collected(call: Ast) -> Option<Ast> {
    let rows = numbered_rows(call, [ident("part"), ident("place")])?;
    let query = template::query("SELECT part FROM source ORDER BY place", Some(rows), &[]).ok()?;
    let Ast::Function(array) = self::call("array", vec![]) else { return None };
    Some(Ast::Function(Function { args: FunctionArguments::Subquery(Box::new(query)), ..array }))
}

/// `call WITH ORDINALITY`, with names for the value and its number.
pub(super) fn numbered_rows(call: Ast, columns: [Ident; 2]) -> Option<TableFactor> {
    let Ast::Function(call) = call else { return None };
    super::spelling::plain_args(&call)?;
    let FunctionArguments::List(list) = call.args else { return None };
    let alias = Some(template::alias("the elements", columns));
    Some(TableFactor::Function { lateral: false, name: call.name, args: list.args, with_ordinality: true, alias })
}

impl Binder<'_> {
    pub(super) fn transform_list(
        &mut self,
        _list: Expr,
        _body: impl FnOnce(&mut Self, Expr) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        Err(SqlError::unsupported("ANY or ALL over a computed array"))
    }
}
