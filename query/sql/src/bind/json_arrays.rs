//! Array functions that are bound as JSON functions.

use sqlparser::ast::{
    BinaryOperator, DataType as SqlType, Expr as Ast, Function, FunctionArguments, Ident, SelectItem, SetExpr, TableFactor,
};
use stoa_plan::Expr;

use super::Binder;
use super::lambdas;
use super::shorthand::{number, string, text};
use super::spelling::{binary, call};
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
/// Aggregates that are functions of arrays too, with `list_` in front.
const OF_LISTS: [&str; 11] = [
    "count",
    "median",
    "mode",
    "product",
    "stddev_samp",
    "stddev_pop",
    "var_samp",
    "var_pop",
    "bool_and",
    "bool_or",
    "string_agg",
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

/// The array of the parts of a text; `None` if a call is no such function.
pub(super) fn of_parts(call: &Function) -> Option<Ast> {
    let written = Ast::Function(call.clone());
    if is_call(&written, &SPLITS) {
        return Some(as_array(&written)).filter(|array| is_call(array, &["json_split"]));
    }
    let args = is_call(&written, &PATTERN_SPLITS).then(|| super::spelling::plain_args(call)).flatten()?;
    collected(self::call("regexp_split_to_table", args))
}

/// Whether an array has a value; with `unknown` NULL where it may have it in the place of a NULL.
fn has_element(array: &Ast, value: &Ast, unknown: bool) -> Ast {
    let array = as_array(array);
    call("has element", vec![array, call("to_json", vec![value.clone()]), number(unknown.into())])
}

/// What takes the place of a function of arrays.
pub(super) fn rewritten(name: &str, args: &[Ast]) -> Option<Ast> {
    let one = |value: &Ast| call("json_array", vec![value.clone()]);
    let joined = |first: Ast, second: Ast| Some(call("jsonb_concat", vec![first, second]));
    match (name, args) {
        ("array_length" | "list_length" | "array_size", [array]) => Some(call("json_length", vec![as_array(array)])),
        // Further dimensions are those of the first element.
        ("array_length" | "list_length" | "array_size", [array, dimension]) => {
            let below = binary(Box::new(dimension.clone()), BinaryOperator::Minus, Box::new(number(1)));
            let path = call("concat", vec![text("$"), call("repeat", vec![text("[0]"), below])]);
            Some(call("json_length", vec![as_array(array), path]))
        }
        ("list_sort" | "array_sort", [array, order]) => match string(order)?.to_ascii_lowercase().as_str() {
            "asc" => Some(call("array_sort", vec![array.clone()])),
            "desc" => Some(call("list_reverse_sort", vec![array.clone()])),
            _ => None,
        },
        ("len" | "length" | "cardinality", [array]) if is_array(array) => Some(call("json_length", vec![as_array(array)])),
        ("array_contains" | "list_contains" | "list_has" | "array_has", [array, value]) => Some(has_element(array, value, false)),
        ("array_append" | "list_append", [array, value]) => joined(as_array(array), one(value)),
        ("array_prepend" | "list_prepend", [value, array]) => joined(one(value), as_array(array)),
        ("array_cat" | "array_concat" | "list_concat", [first, second]) => joined(as_array(first), as_array(second)),
        ("list_value" | "make_array" | "array_construct", elements) => Some(call("json_array", elements.to_vec())),
        ("array_to_string" | "array_join" | "array_position", [array, rest @ ..]) if is_call(array, &SPLITS) => {
            Some(call(name, std::iter::once(as_array(array)).chain(rest.iter().cloned()).collect()))
        }
        ("list_aggregate" | "list_aggr" | "array_aggregate" | "array_aggr", [array, Ast::Value(aggregate)]) => {
            let aggregate = aggregate.value.clone().into_string().filter(|name| super::aggregates::named(name).is_some())?;
            let total = call(&aggregate, vec![template::column("value")]);
            template::expr("(SELECT $1 FROM unnest($2) AS elements(value))", &[&total, &as_array(array)]).ok()
        }
        (_, [array]) if let Some(aggregate) = name.strip_prefix("list_").filter(|name| OF_LISTS.contains(name)) => {
            rewritten("list_aggregate", &[array.clone(), text(aggregate)])
        }
        _ => lambdas::applied(name, args),
    }
}

impl Binder<'_> {
    pub(super) fn list_argument(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        self.expr(&as_array(written))
    }

    pub(super) fn transform_list(
        &mut self,
        _list: Expr,
        _body: impl FnOnce(&mut Self, Expr) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        Err(SqlError::unsupported("ANY or ALL over a computed array"))
    }
}
