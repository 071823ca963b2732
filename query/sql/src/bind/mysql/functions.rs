//! Functions that mean something else in MySQL, written in Stoa's.

use sqlparser::ast::{BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName, Value};

use crate::bind::operators::CONCAT;
use crate::bind::spelling::{binary, call, case, plain_args};

/// Functions that have another name in Stoa.
const NAMES: [(&str, &str); 4] =
    [("length", "octet_length"), ("substr", "mid"), ("stddev", "stddev_pop"), ("variance", "var_pop")];

/// What takes the place of a call, if anything does.
pub(in crate::bind) fn rewritten(function: &Function) -> Option<Expr> {
    let name = function.name.to_string().to_ascii_lowercase();
    if let Some((_, other)) = NAMES.iter().find(|(own, _)| *own == name) {
        return Some(Expr::Function(renamed(function, other)));
    }
    match name.as_str() {
        // A quotient has the digits that MySQL shows.
        "avg" => {
            let [sum, count] = ["sum", "count"].map(|name| Box::new(Expr::Function(renamed(function, name))));
            Some(binary(sum, BinaryOperator::Divide, count))
        }
        "log" => <[Expr; 1]>::try_from(plain_args(function)?).ok().map(|args| call("ln", args.into())),
        "concat" => concat(plain_args(function)?),
        "greatest" | "least" => unless_null(function, plain_args(function)?),
        "regexp_like" => {
            let [expr, pattern] = <[Expr; 2]>::try_from(plain_args(function)?).ok()?.map(Box::new);
            Some(Expr::RLike { negated: false, expr, pattern, regexp: true })
        }
        _ => None,
    }
}

fn renamed(function: &Function, name: &str) -> Function {
    Function { name: ObjectName::from(vec![Ident::new(name)]), ..function.clone() }
}

/// The function of the name itself, which is written so that it is not replaced again.
fn own(function: &Function, args: Vec<Expr>) -> Expr {
    let mut other = renamed(function, "");
    other.name = ObjectName::from(vec![Ident::with_quote('"', function.name.to_string().to_ascii_lowercase())]);
    if let FunctionArguments::List(list) = &mut other.args {
        list.args = args.into_iter().map(|arg| FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))).collect();
    }
    Expr::Function(other)
}

/// NULL if one of the texts is.
fn concat(args: Vec<Expr>) -> Option<Expr> {
    let join = |left: Expr, right: Expr| binary(Box::new(left), BinaryOperator::Custom(CONCAT.into()), Box::new(right));
    let empty = Expr::value(Value::SingleQuotedString(String::new()));
    let single = args.len() == 1;
    crate::bind::template::balanced(args.into_iter().chain(single.then_some(empty)).collect(), &join)
}

/// NULL if one of the arguments is.
fn unless_null(function: &Function, args: Vec<Expr>) -> Option<Expr> {
    let missing = args.iter().map(|arg| (Expr::IsNull(Box::new(arg.clone())), Expr::value(Value::Null)));
    let missing: Vec<(Expr, Expr)> = missing.collect();
    (args.len() > 1).then(|| case(None, missing, Some(own(function, args))))
}
