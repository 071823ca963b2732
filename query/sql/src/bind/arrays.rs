//! Arrays of SQL, which are arrays of JSON: how they are written, their functions, and comparisons with `ANY` and `ALL` of their elements.

use sqlparser::ast::{
    Array, ArrayElemTypeDef, BinaryOperator, CastKind, DataType as SqlType, Expr as Ast, Function, FunctionArgumentClause,
    FunctionArguments, Ident, OrderByExpr, OrderByKind, OrderByOptions, Query, SelectItem, SetExpr, TableFactor, UnaryOperator,
    Value as Written, WindowType,
};
use stoa_plan::functions::{Function as Scalar, JsonFunction, OperatorFunction, TextFunction};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::lambdas;
use super::shorthand::{number, string, text};
use super::spelling::{binary, call};
use super::template::{self, ident};
use super::{Binder, boolean};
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

/// Whether all elements of an array are texts.
fn is_of_texts(array: &Ast) -> bool {
    is_call(array, &["json_split", "regexp_match"])
}

fn typed(element: Ast, ty: &ArrayElemTypeDef) -> Ast {
    let data_type = match ty {
        ArrayElemTypeDef::None => return element,
        ArrayElemTypeDef::AngleBracket(ty) | ArrayElemTypeDef::SquareBracket(ty, _) | ArrayElemTypeDef::Parenthesis(ty) => {
            (**ty).clone()
        }
    };
    Ast::Cast { kind: CastKind::Cast, expr: Box::new(element), data_type, array: false, format: None }
}

/// The elements of an array that is written out: `ARRAY[1, 2]`, `'{1,2}'`, `'{1,2}'::INT[]`.
pub(super) fn elements(written: &Ast) -> Option<Vec<Ast>> {
    match written {
        Ast::Nested(inner) => elements(inner),
        Ast::Array(array) => Some(array.elem.clone()),
        Ast::Cast { expr, data_type: SqlType::Array(ty), .. } => {
            Some(elements(expr)?.into_iter().map(|element| typed(element, ty)).collect())
        }
        Ast::Value(value) => match &value.value {
            Written::SingleQuotedString(text) => of_text(text),
            _ => None,
        },
        _ => None,
    }
}

/// The array of a text such as `'{1,a}'`, with numbers as these.
pub(super) fn of_literal(written: &Ast) -> Option<Ast> {
    let number = |element: Ast| match &element {
        Ast::Value(value) => match &value.value {
            Written::SingleQuotedString(text) if text.parse::<f64>().is_ok_and(|number| number.to_string() == *text) => {
                Ast::value(Written::Number(text.clone(), false))
            }
            _ => element,
        },
        _ => element,
    };
    let elem = elements(written)?.into_iter().map(number).collect();
    Some(Ast::Array(Array { elem, named: true }))
}

/// The elements of PostgreSQL's `{1,"a b",NULL}`.
fn of_text(text: &str) -> Option<Vec<Ast>> {
    let inner = text.trim().strip_prefix('{')?.strip_suffix('}')?;
    let (mut elements, mut element, mut quoted, mut open) = (vec![], String::new(), false, false);
    let mut finish = |element: &mut String, quoted: &mut bool| {
        let text = std::mem::take(element);
        let was_quoted = std::mem::take(quoted);
        let is_null = !was_quoted && text.trim().eq_ignore_ascii_case("null");
        let text = if was_quoted { text } else { text.trim().to_owned() };
        elements.push(Ast::value(if is_null { Written::Null } else { Written::SingleQuotedString(text) }));
    };
    let mut characters = inner.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => element.extend(characters.next()),
            '"' => {
                if !open && element.trim().is_empty() {
                    element.clear();
                }
                (open, quoted) = (!open, true);
            }
            ',' if !open => finish(&mut element, &mut quoted),
            // An array of arrays.
            '{' | '}' if !open => return None,
            character => element.push(character),
        }
    }
    if !inner.trim().is_empty() {
        finish(&mut element, &mut quoted);
    }
    (!open).then_some(elements)
}

/// Whether an array has a value; with `unknown` NULL where it may have it in the place of a NULL.
fn has_element(array: &Ast, value: &Ast, unknown: bool) -> Ast {
    let array = as_array(array);
    let value = if is_of_texts(&array) { typed(value.clone(), &of_type(SqlType::Text)) } else { value.clone() };
    call("has element", vec![array, call("to_json", vec![value]), number(unknown.into())])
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

/// Whether a text that is put together begins with another.
fn begins(value: &Expr, start: &str) -> bool {
    match value {
        Expr::Binary { op: stoa_plan::BinaryOp::Concat, left, .. } => begins(left, start),
        Expr::Cast { input, .. } => begins(input, start),
        other => super::expression::constant_text(other) == Some(start),
    }
}

fn of_type(ty: SqlType) -> ArrayElemTypeDef {
    ArrayElemTypeDef::AngleBracket(Box::new(ty))
}

/// What takes the place of an array that is not written as `ARRAY[...]`.
pub(super) fn written_otherwise(written: &Ast) -> Option<Ast> {
    match written {
        Ast::Cast { data_type: SqlType::Array(_), .. } => Some(Ast::Array(Array { elem: elements(written)?, named: true })),
        // A single value becomes an element.
        Ast::BinaryOp { left, op: BinaryOperator::StringConcat, right } if is_array(written) => {
            let side = |side: &Ast| match side {
                Ast::Value(_) => elements(side)
                    .map_or_else(|| call("json_array", vec![side.clone()]), |elem| Ast::Array(Array { elem, named: true })),
                side => as_array(side),
            };
            Some(call("jsonb_concat", vec![side(left), side(right)]))
        }
        _ => None,
    }
}

/// PostgreSQL's operators of documents and arrays.
pub(super) fn operator(left: &Ast, op: &BinaryOperator, right: &Ast) -> Option<Ast> {
    let has = |key: Ast| call("jsonb_exists", vec![left.clone(), key]);
    let joined = |op: &BinaryOperator| template::joined(elements(right)?.into_iter().map(has), op);
    let list = |side: &Ast| match side {
        Ast::Value(_) => elements(side).map_or_else(|| side.clone(), |elem| Ast::Array(Array { elem, named: true })),
        side => as_array(side),
    };
    match op {
        BinaryOperator::Question => Some(has(right.clone())),
        BinaryOperator::QuestionPipe => joined(&BinaryOperator::Or),
        BinaryOperator::QuestionAnd => joined(&BinaryOperator::And),
        BinaryOperator::PGOverlap => Some(call("json_overlaps", vec![list(left), list(right)])),
        _ => None,
    }
}

/// `ARRAY(SELECT x ... ORDER BY y)`: the values of a query in its order.
pub(super) fn of_query(query: &Query) -> Option<Ast> {
    let mut query = query.clone();
    let by = |column: &str, options| Some(OrderByExpr { expr: template::column(column), options, with_fill: None });
    let mut columns = vec![ident("element")];
    let order = match (query.order_by.as_ref().map(|order| &order.kind), &mut *query.body) {
        (None, _) => None,
        (Some(OrderByKind::All(options)), _) => by("element", *options),
        (Some(OrderByKind::Expressions(keys)), SetExpr::Select(select)) if select.distinct.is_none() => {
            let [item] = &select.projection[..] else { return None };
            select.projection.push(SelectItem::UnnamedExpr(row_number(item, keys.clone())?));
            columns.push(ident("place"));
            by("place", OrderByOptions::default())
        }
        // The only item is all that such a query can be ordered by.
        (Some(OrderByKind::Expressions(keys)), _) => by("element", keys.first()?.options),
    };
    let mut all = call("array_agg", vec![template::column("element")]);
    if let Ast::Function(Function { args: FunctionArguments::List(list), .. }) = &mut all {
        list.clauses.extend(order.map(|key| FunctionArgumentClause::OrderBy(vec![key])));
    }
    let rows = template::derived(query, "elements", columns);
    let query = template::query("SELECT coalesce($1, json_array()) FROM source", Some(rows), &[&all]).ok()?;
    Some(Ast::Subquery(Box::new(query)))
}

/// The number of a row in the ORDER BY of a query, which may name its only item by position or alias.
fn row_number(item: &SelectItem, mut keys: Vec<OrderByExpr>) -> Option<Ast> {
    let (SelectItem::UnnamedExpr(value) | SelectItem::ExprWithAlias { expr: value, .. }) = item else { return None };
    let is_item = |key: &Ast| match (key, item) {
        (Ast::Identifier(name), SelectItem::ExprWithAlias { alias, .. }) => {
            super::scope::matches(name, &crate::token::folded(alias))
        }
        _ => super::order::position(key).is_some(),
    };
    keys.iter_mut().filter(|key| is_item(&key.expr)).for_each(|key| key.expr = value.clone());
    let mut number = template::expr("row_number() OVER ()", &[]).ok()?;
    if let Ast::Function(Function { over: Some(WindowType::WindowSpec(window)), .. }) = &mut number {
        window.order_by = keys;
    }
    Some(number)
}

impl Binder<'_> {
    /// Whether a value is an array of SQL, to which `||` adds an element.
    pub(super) fn is_list(&self, value: &Expr) -> bool {
        use JsonFunction as F;
        match value {
            Expr::Column(id, _) => self.lists.contains(id),
            Expr::Literal(Literal { ty: DataType::Json, value: Value::Str(text) }) => text.trim_start().starts_with('['),
            Expr::Function { function: Scalar::Json(F::Concat), args, .. } => args.iter().any(|arg| self.is_list(arg)),
            // An element of `unnest`.
            Expr::Function { function: Scalar::Json(F::Part), args, .. } if args.len() == 1 => self.is_list(&args[0]),
            Expr::Function { function: Scalar::Json(function), .. } => matches!(
                function,
                F::Array
                    | F::Split
                    | F::Sorted
                    | F::Distinct
                    | F::Reversed
                    | F::Slice
                    | F::Without
                    | F::Exchange
                    | F::Zip
                    | F::MostFrequent
            ),
            // `array_agg`: a bracket before the texts of all elements.
            Expr::Function { function: Scalar::Operator(OperatorFunction::KnownJson), args, .. } => {
                args.first().is_some_and(|text| begins(text, "["))
            }
            _ => false,
        }
    }

    /// What `length`, `contains` or `reverse` are of an array, and the arguments of that.
    pub(super) fn of_array(&self, function: Scalar, args: &mut Vec<Expr>) -> Result<Option<Scalar>, SqlError> {
        let Scalar::Text(function) = function else { return Ok(None) };
        Ok(match (function, &mut args[..]) {
            // That of a document that is written out is that of its text.
            (TextFunction::Length, [Expr::Literal(_)]) => None,
            (TextFunction::Length, [array]) if self.is_list(array) => Some(Scalar::Json(JsonFunction::Length)),
            (TextFunction::Reverse, [array]) if self.is_list(array) => Some(Scalar::Json(JsonFunction::Reversed)),
            (TextFunction::Contains, [array, value]) if self.is_list(array) => {
                *value = super::json::as_json(value.clone())?;
                args.push(super::integer(0));
                Some(Scalar::Operator(OperatorFunction::HasElement))
            }
            _ => None,
        })
    }

    /// Whether the elements of an array are arrays too, for certain.
    pub(super) fn has_lists(&self, array: &Expr) -> bool {
        match array {
            Expr::Literal(Literal { ty: DataType::Json, value: Value::Str(text) }) => {
                text.trim_start().strip_prefix('[').is_some_and(|inner| inner.trim_start().starts_with('['))
            }
            Expr::Function { function: Scalar::Json(JsonFunction::Array), args, .. } => {
                args.first().is_some_and(|arg| self.is_list(arg))
            }
            Expr::Function { function: Scalar::Json(JsonFunction::Zip), .. } => true,
            _ => false,
        }
    }

    /// `value op ANY (array)`, `value op ALL (array)`.
    pub(super) fn compared_with_elements(
        &mut self,
        value: &Ast,
        op: &BinaryOperator,
        array: &Ast,
        all: bool,
    ) -> Result<Expr, SqlError> {
        let negated = match (op, all) {
            (BinaryOperator::Eq, false) => Some(false),
            (BinaryOperator::NotEq, true) => Some(true),
            _ => None,
        };
        match (elements(array), negated) {
            (Some(elements), _) if elements.is_empty() => Ok(boolean(all)),
            (Some(elements), Some(negated)) => self.in_list(value, &elements, negated),
            (Some(elements), None) => {
                let joint = if all { BinaryOperator::And } else { BinaryOperator::Or };
                let one = |element| Ast::Nested(Box::new(binary(Box::new(value.clone()), op.clone(), Box::new(element))));
                let chain = template::joined(elements.into_iter().map(one), &joint);
                chain.map_or_else(|| Ok(boolean(all)), |chain| self.expr(&chain))
            }
            (None, Some(negated)) => {
                let found = has_element(array, value, true);
                let not = |found| Ast::UnaryOp { op: UnaryOperator::Not, expr: Box::new(found) };
                self.expr(&if negated { not(found) } else { found })
            }
            (None, None) => Err(SqlError::unsupported(format!("{op} with ANY or ALL over a computed array"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_arrays_have_elements() {
        for (text, wanted) in [
            ("{1,2}", vec!["'1'", "'2'"]),
            ("{}", vec![]),
            (" { a , \"b, c\",NULL,\"null\"} ", vec!["'a'", "'b, c'", "NULL", "'null'"]),
            ("{a\\,b}", vec!["'a,b'"]),
        ] {
            let elements: Vec<String> = of_text(text).unwrap().iter().map(ToString::to_string).collect();
            assert_eq!(elements, wanted, "{text}");
        }
        for other in ["1,2", "{1", "{{1},{2}}", "{\"a}"] {
            assert!(of_text(other).is_none(), "{other}");
        }
    }
}
