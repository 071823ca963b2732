//! Functions that call an expression for each element of an array: `list_transform([1, 2], x -> x + 1)`. Each is a query over the elements.

use sqlparser::ast::{BinaryOperator, Expr as Ast, Ident, Value};

use super::spelling::call;
use super::{json_arrays as arrays, template};

/// The names that an expression gives an element and its number, and the expression.
struct Lambda {
    names: Vec<Ident>,
    body: Ast,
}

/// The operand that an expression begins with.
fn leftmost(written: &mut Ast) -> Option<&mut Ast> {
    match written {
        Ast::BinaryOp { left: inner, .. }
        | Ast::Cast { expr: inner, .. }
        | Ast::IsNull(inner)
        | Ast::IsNotNull(inner)
        | Ast::IsTrue(inner)
        | Ast::IsNotTrue(inner)
        | Ast::IsFalse(inner)
        | Ast::IsNotFalse(inner)
        | Ast::IsDistinctFrom(inner, _)
        | Ast::IsNotDistinctFrom(inner, _)
        | Ast::InList { expr: inner, .. }
        | Ast::InSubquery { expr: inner, .. }
        | Ast::Between { expr: inner, .. }
        | Ast::Like { expr: inner, .. }
        | Ast::ILike { expr: inner, .. }
        | Ast::SimilarTo { expr: inner, .. }
        | Ast::RLike { expr: inner, .. }
        | Ast::CompoundFieldAccess { root: inner, .. }
        | Ast::AtTimeZone { timestamp: inner, .. } => Some(inner),
        _ => None,
    }
}

fn names(written: &Ast) -> Option<Vec<Ident>> {
    let name = |written: &Ast| match written {
        Ast::Identifier(name) => Some(name.clone()),
        _ => None,
    };
    match written {
        Ast::Identifier(_) => Some(vec![name(written)?]),
        Ast::Nested(inner) => Some(vec![name(inner)?]),
        Ast::Tuple(all) => all.iter().map(name).collect(),
        _ => None,
    }
}

/// `x -> x + 1`, where the parser takes the arrow for the operator of JSON, which binds tighter than others: `(x -> x) + 1`.
fn lambda(mut written: Ast) -> Option<Lambda> {
    let mut at = &mut written;
    loop {
        let found = match &*at {
            Ast::BinaryOp { left, op: BinaryOperator::Arrow, .. } => names(left),
            _ => None,
        };
        if let (Some(names), Ast::BinaryOp { right, .. }) = (found, &mut *at) {
            let body =
                std::mem::replace(&mut **right, Ast::Wildcard(sqlparser::ast::helpers::attached_token::AttachedToken::empty()));
            *at = body;
            return Some(Lambda { names, body: written });
        }
        at = leftmost(at)?;
    }
}

/// The array and the condition of `list_filter(array, x -> condition)`.
fn filtered(written: &Ast) -> Option<(Ast, Lambda)> {
    let Ast::Function(function) = written else { return None };
    let args = function.name.to_string().eq_ignore_ascii_case("list_filter").then(|| super::spelling::plain_args(function))??;
    let [array, each] = &args[..] else { return None };
    Some((array.clone(), lambda(each.clone())?))
}

/// What takes the place of `list_transform` and `list_filter`.
pub(super) fn applied(name: &str, args: &[Ast]) -> Option<Ast> {
    let [array, each] = args else { return None };
    let filters = match name {
        "list_transform" | "array_transform" | "list_apply" | "array_apply" | "apply" | "transform" => false,
        "list_filter" | "array_filter" | "filter" => true,
        _ => return None,
    };
    let Lambda { names, body } = lambda(each.clone())?;
    // What is left out need not become an array first.
    let (array, kept) = match (filters, &names[..], filtered(array)) {
        (false, [name], Some((array, kept))) if kept.names == [name.clone()] => (array, kept.body),
        _ => (array.clone(), Ast::value(Value::Boolean(true))),
    };
    let series = arrays::is_series(&array).then(|| array.clone());
    let array = arrays::as_array(&array);
    let columns = match &names[..] {
        [element] => [element.clone(), template::ident("number of the element")],
        [element, number] => [element.clone(), number.clone()],
        _ => return None,
    };
    let [element, number] = columns.clone().map(Ast::Identifier);
    let (value, condition) = if filters { (element, body) } else { (body, kept) };
    let rows = arrays::numbered_rows(series.unwrap_or_else(|| call("unnest", vec![array.clone()])), columns)?;
    let mapped = "SELECT coalesce(array_agg($1 ORDER BY $2), json_array()) FROM source WHERE $3";
    let mapped = template::query(mapped, Some(rows), &[&value, &number, &condition]).ok()?;
    template::expr("CASE WHEN $1 IS NOT NULL THEN $2 END", &[&array, &Ast::Subquery(Box::new(mapped))]).ok()
}
