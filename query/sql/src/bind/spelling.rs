//! Functions that are another way to write an operator, a CASE or a call, and are bound as that.

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    BinaryOperator, CaseWhen, CastKind, DataType, DateTimeField, DuplicateTreatment, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList, FunctionArguments, Ident, Interval, ObjectName,
    ObjectNamePart, OrderByExpr, OrderByOptions, Value,
};

pub(super) use crate::syntax::{call, number, plain_args, unnamed};

/// What takes the place of a call, if anything does.
pub(super) fn rewritten(function: &Function) -> Option<Expr> {
    let name = function.name.to_string().to_ascii_lowercase();
    if let Some(other) = super::shorthand::called(&name, function) {
        return Some(other);
    }
    match name.as_str() {
        "addtime" => as_operator(function, BinaryOperator::Plus),
        "subtime" => as_operator(function, BinaryOperator::Minus),
        "mod" | "fmod" => as_operator(function, BinaryOperator::Modulo),
        "div" => as_operator(function, BinaryOperator::MyIntegerDivide),
        // The operator has paths of its own for constant patterns.
        "regexp_like" => as_operator(function, BinaryOperator::PGRegexMatch),
        "if" | "iff" | "iif" => {
            let [condition, result, otherwise]: [Expr; 3] = plain_args(function)?.try_into().ok()?;
            Some(case(None, vec![(condition, result)], Some(otherwise)))
        }
        "isnull" => {
            let [x]: [Expr; 1] = plain_args(function)?.try_into().ok()?;
            Some(Expr::IsNull(Box::new(x)))
        }
        "nvl2" => {
            let [x, present, missing]: [Expr; 3] = plain_args(function)?.try_into().ok()?;
            Some(case(None, vec![(Expr::IsNotNull(Box::new(x)), present)], Some(missing)))
        }
        "decode" => decode(plain_args(function)?),
        "field" | "elt" => numbered(plain_args(function)?, name == "field"),
        "week" if plain_args(function)?.len() == 2 => {
            let [date, mode]: [Expr; 2] = plain_args(function)?.try_into().ok()?;
            week(date, constant(&mode)?)
        }
        "year" | "quarter" | "month" | "week" | "day" | "hour" | "minute" | "second" => date_field(function, &name),
        "dayofmonth" => date_field(function, "day"),
        "dayofyear" => date_field(function, "doy"),
        "timestampdiff" => {
            let [unit, start, end]: [Expr; 3] = plain_args(function)?.try_into().ok()?;
            Some(call("timestampdiff", vec![unit_name(unit), start, end]))
        }
        "timezone" => {
            let [time_zone, timestamp]: [Expr; 2] = plain_args(function)?.try_into().ok()?;
            Some(Expr::AtTimeZone { timestamp: Box::new(timestamp), time_zone: Box::new(time_zone) })
        }
        "age" => {
            let [start]: [Expr; 1] = plain_args(function)?.try_into().ok()?;
            Some(call("age", vec![call("current_date", vec![]), start]))
        }
        "unix_timestamp" if plain_args(function)?.is_empty() => Some(call("unix_timestamp", vec![call("now", vec![])])),
        "char" => Some(call("concat", plain_args(function)?.into_iter().map(|number| call("chr", vec![number])).collect())),
        "count_if" | "countif" => count_if(function),
        "arg_max" | "max_by" | "argmax" => extreme(function, false),
        "arg_min" | "min_by" | "argmin" => extreme(function, true),
        "mode" => ordered(function, &[]),
        "percentile_disc" => {
            let share: [Expr; 1] = aggregated(function)?.try_into().ok()?;
            ordered(function, &share)
        }
        "json_value" => returning(function),
        "json_agg" | "jsonb_agg" | "json_arrayagg" | "json_group_array" => json_array(function),
        "json_object_agg" | "jsonb_object_agg" | "json_objectagg" | "json_group_object" => json_object(function),
        "jsonb_set" => json_set(plain_args(function)?),
        _ => None,
    }
}

pub(super) fn case(operand: Option<Expr>, branches: Vec<(Expr, Expr)>, otherwise: Option<Expr>) -> Expr {
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: operand.map(Box::new),
        conditions: branches.into_iter().map(|(condition, result)| CaseWhen { condition, result }).collect(),
        else_result: otherwise.map(Box::new),
    }
}

/// Oracle's `decode`; with two arguments it is PostgreSQL's.
fn decode(args: Vec<Expr>) -> Option<Expr> {
    let mut args = args.into_iter();
    let x = args.next().filter(|_| args.len() > 1)?;
    let mut branches = Vec::new();
    while let Some(wanted) = args.next() {
        let Some(result) = args.next() else { return Some(case(None, branches, Some(wanted))) };
        branches.push((Expr::IsNotDistinctFrom(Box::new(x.clone()), Box::new(wanted)), result));
    }
    Some(case(None, branches, None))
}

/// `field(x, a, b)` gives the number of a value, `elt(n, a, b)` the value of a number.
fn numbered(args: Vec<Expr>, gives_number: bool) -> Option<Expr> {
    let mut args = args.into_iter();
    let first = args.next().filter(|_| args.len() > 0)?;
    let pair = |(at, value)| if gives_number { (value, number(at + 1)) } else { (number(at + 1), value) };
    Some(case(Some(first), args.enumerate().map(pair).collect(), gives_number.then(|| number(0))))
}

/// `year(x)`: `date_part('year', x)`.
fn date_field(function: &Function, field: &str) -> Option<Expr> {
    let [date]: [Expr; 1] = plain_args(function)?.try_into().ok()?;
    Some(call("date_part", vec![Expr::value(Value::SingleQuotedString(field.to_owned())), date]))
}

fn constant(written: &Expr) -> Option<usize> {
    match written {
        Expr::Value(value) => match &value.value {
            Value::Number(digits, _) => digits.parse().ok(),
            _ => None,
        },
        _ => None,
    }
}

/// The week of a date by one of MySQL's modes, from 0 to 7. In half of them days before the first week of a year are in week 0, and those behind
/// the last one in week 53.
fn week(date: Expr, mode: usize) -> Option<Expr> {
    if mode > 7 {
        return None;
    }
    let year_and_week = call("yearweek", vec![date.clone(), number(mode)]);
    let part = |op| Box::new(binary(Box::new(year_and_week.clone()), op, Box::new(number(100))));
    let week = part(BinaryOperator::Modulo);
    if mode & 2 != 0 {
        return Some(*week);
    }
    let year = Box::new(call("year", vec![date]));
    let is_of_other = |op| binary(part(BinaryOperator::MyIntegerDivide), op, year.clone());
    let branches = vec![(is_of_other(BinaryOperator::Lt), number(0)), (is_of_other(BinaryOperator::Gt), number(53))];
    Some(case(None, branches, Some(*week)))
}

/// `mod(a, b)` is `a % b`.
fn as_operator(function: &Function, op: BinaryOperator) -> Option<Expr> {
    let [left, right]: [Expr; 2] = plain_args(function)?.try_into().ok()?;
    Some(binary(Box::new(left), op, Box::new(right)))
}

/// A unit of time that is written as a name.
fn unit_name(unit: Expr) -> Expr {
    match unit {
        Expr::Identifier(name) => Expr::value(Value::SingleQuotedString(name.value)),
        other => other,
    }
}

/// An INTERVAL of one unit of time, which is written as a name or a text.
pub(super) fn one_of_unit(unit: &Expr) -> Option<Expr> {
    let name = match unit_name(unit.clone()) {
        Expr::Value(unit) => unit.value.into_string()?.to_ascii_uppercase(),
        _ => return None,
    };
    let (field, factor) = match name.trim_start_matches("SQL_TSI_").trim_end_matches('S') {
        "MICROSECOND" | "FRAC_SECOND" => (DateTimeField::Microsecond, 1),
        "SECOND" => (DateTimeField::Second, 1),
        "MINUTE" => (DateTimeField::Minute, 1),
        "HOUR" => (DateTimeField::Hour, 1),
        "DAY" => (DateTimeField::Day, 1),
        "WEEK" => (DateTimeField::Day, 7),
        "MONTH" => (DateTimeField::Month, 1),
        "QUARTER" => (DateTimeField::Month, 3),
        "YEAR" => (DateTimeField::Year, 1),
        _ => return None,
    };
    Some(Expr::Interval(Interval {
        value: Box::new(Expr::value(Value::SingleQuotedString(factor.to_string()))),
        leading_field: Some(field),
        leading_precision: None,
        last_field: None,
        fractional_seconds_precision: None,
    }))
}

/// An aggregate over the rows for which a condition holds, beside the ones of its FILTER.
fn filtered(aggregate: Expr, original: &Function, condition: Expr) -> Option<Expr> {
    let Expr::Function(mut aggregate) = aggregate else { return None };
    aggregate.over.clone_from(&original.over);
    aggregate.filter = Some(Box::new(match &original.filter {
        Some(filter) => binary(filter.clone(), BinaryOperator::And, Box::new(condition)),
        None => condition,
    }));
    Some(Expr::Function(aggregate))
}

/// The arguments of an aggregate, which may have a FILTER.
fn aggregated(function: &Function) -> Option<Vec<Expr>> {
    plain_args(&Function { filter: None, over: None, ..function.clone() })
}

fn count_if(function: &Function) -> Option<Expr> {
    let [condition]: [Expr; 1] = aggregated(function)?.try_into().ok()?;
    filtered(call("count", vec![number(1)]), function, condition)
}

/// DuckDB's: rows in which either argument is NULL do not count.
fn extreme(function: &Function, ascending: bool) -> Option<Expr> {
    let [value, key]: [Expr; 2] = aggregated(function)?.try_into().ok()?;
    let present = |expr: &Expr| Box::new(Expr::IsNotNull(Box::new(expr.clone())));
    let condition = binary(present(&value), BinaryOperator::And, present(&key));
    let order = OrderByExpr { expr: key, options: OrderByOptions { asc: Some(ascending), nulls_first: None }, with_fill: None };
    filtered(with_order(call("first_value", vec![value]), order), function, condition)
}

/// An aggregate over the values that WITHIN GROUP orders, or over its argument: `mode(x)` is `mode() WITHIN GROUP (ORDER BY x)`.
fn ordered(function: &Function, further: &[Expr]) -> Option<Expr> {
    let order = match &function.within_group[..] {
        [order] => order.clone(),
        _ => {
            let [value]: [Expr; 1] = aggregated(function)?.try_into().ok().filter(|_| further.is_empty())?;
            OrderByExpr { expr: value, options: OrderByOptions::default(), with_fill: None }
        }
    };
    let (value, condition) = (order.expr.clone(), Expr::IsNotNull(Box::new(order.expr.clone())));
    let mut args = vec![value];
    args.extend_from_slice(further);
    filtered(with_order(call(&function.name.to_string().to_ascii_lowercase(), args), order), function, condition)
}

/// `f(x ORDER BY key)`. A number is a value there; without parentheses the front end takes it for a position.
fn with_order(mut aggregate: Expr, mut order: OrderByExpr) -> Expr {
    order.expr = Expr::Nested(Box::new(order.expr));
    if let Expr::Function(Function { args: FunctionArguments::List(list), .. }) = &mut aggregate {
        list.clauses.push(FunctionArgumentClause::OrderBy(vec![order]));
    }
    aggregate
}

fn as_text(value: Expr) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(value), data_type: DataType::Text, array: false, format: None }
}

/// A value as the text of JSON; NULL is null there.
fn json_text(value: Expr) -> Expr {
    let null = Expr::value(Value::SingleQuotedString("null".to_owned()));
    call("coalesce", vec![as_text(call("to_json", vec![value])), null])
}

/// `json_value(document, path RETURNING type)`.
fn returning(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let [FunctionArgumentClause::JsonReturningClause(clause)] = &list.clauses[..] else { return None };
    let args = list.args.iter().map(unnamed).collect::<Option<Vec<_>>>()?;
    let (expr, data_type) = (Box::new(call("json_value", args)), clause.data_type.clone());
    Some(Expr::Cast { kind: CastKind::Cast, expr, data_type, array: false, format: None })
}

/// An aggregate of JSON: `open`, the texts with commas between them, and `close`.
fn json_of_texts(function: &Function, args: Vec<Expr>, (open, close): (&str, &str)) -> Option<Expr> {
    let text = |value: &str| Expr::value(Value::SingleQuotedString(value.to_owned()));
    let FunctionArguments::List(list) = &function.args else { return None };
    let args = args.into_iter().chain([text(",")]).map(|arg| FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))).collect();
    let list = FunctionArgumentList { args, ..list.clone() };
    let name = ObjectName(vec![ObjectNamePart::Identifier(Ident::new("string_agg"))]);
    let texts = Expr::Function(Function { name, args: FunctionArguments::List(list), ..function.clone() });
    let opened = binary(Box::new(text(open)), BinaryOperator::StringConcat, Box::new(texts));
    let closed = binary(Box::new(opened), BinaryOperator::StringConcat, Box::new(text(close)));
    Some(call("known json", vec![closed]))
}

/// The arguments of an aggregate that may have any of the clauses of one.
fn all_args<const N: usize>(function: &Function) -> Option<[Expr; N]> {
    let FunctionArguments::List(list) = &function.args else { return None };
    list.args.iter().map(unnamed).collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// `json_agg(x ORDER BY ...)`.
fn json_array(function: &Function) -> Option<Expr> {
    let [value] = all_args(function)?;
    let expr = Box::new(if is_distinct(function) {
        distinct_json_array(function)
    } else {
        json_of_texts(function, vec![json_text(value)], ("[", "]"))?
    });
    let data_type = DataType::Array(sqlparser::ast::ArrayElemTypeDef::SquareBracket(Box::new(DataType::JSON), None));
    Some(Expr::Cast { kind: CastKind::Cast, expr, data_type, array: false, format: None })
}

/// DISTINCT compares the values, so they become JSON afterwards.
fn distinct_json_array(function: &Function) -> Expr {
    let values = Expr::Function(Function { name: Ident::new("array_agg").into(), ..function.clone() });
    let value = Expr::Identifier(Ident::new("distinct value"));
    let (left, right) = (Box::new(value.clone()), Box::new(call("to_json", vec![value])));
    call("to_json", vec![call("list_transform", vec![values, Expr::BinaryOp { left, op: BinaryOperator::Arrow, right }])])
}

/// `json_object_agg(key, value)`.
fn json_object(function: &Function) -> Option<Expr> {
    let [key, value] = all_args(function)?;
    let text = |value: &str| Expr::value(Value::SingleQuotedString(value.to_owned()));
    let concat = |left: Expr, right: Expr| binary(Box::new(left), BinaryOperator::StringConcat, Box::new(right));
    let member = |key: Expr, value: Expr| concat(concat(as_text(call("json_quote", vec![key])), text(":")), json_text(value));
    if !is_distinct(function) {
        return json_of_texts(function, vec![member(key, value)], ("{", "}"));
    }
    // DISTINCT compares the pairs, not their text.
    let FunctionArguments::List(list) = &function.args else { return None };
    let args = vec![FunctionArg::Unnamed(FunctionArgExpr::Expr(call("row", vec![key, value])))];
    let args = FunctionArguments::List(FunctionArgumentList { args, ..list.clone() });
    let pairs = Expr::Function(Function { name: Ident::new("array_agg").into(), args, ..function.clone() });
    let pair = Ident::new("distinct pair");
    let field = |name: &str| Expr::CompoundIdentifier(vec![pair.clone(), Ident::new(name)]);
    let right = Box::new(member(as_text(field("f1")), field("f2")));
    let lambda = Expr::BinaryOp { left: Box::new(Expr::Identifier(pair)), op: BinaryOperator::Arrow, right };
    let members = call("array_to_string", vec![call("list_transform", vec![pairs, lambda]), text(",")]);
    Some(call("known json", vec![concat(concat(text("{"), call("nullif", vec![members, text("")])), text("}"))]))
}

fn is_distinct(function: &Function) -> bool {
    matches!(&function.args, FunctionArguments::List(list) if list.duplicate_treatment == Some(DuplicateTreatment::Distinct))
}

/// PostgreSQL's `jsonb_set(document, path, new[, create])`, whose value is a document itself.
fn json_set(args: Vec<Expr>) -> Option<Expr> {
    let mut args = args.into_iter();
    let (document, path, new) = (args.next()?, args.next()?, args.next()?);
    let new = call("json_parse", vec![as_text(new)]);
    match args.next() {
        None => Some(call("json_set", vec![document, path, new])),
        Some(create) => {
            let changed = ["json_set", "json_replace"].map(|name| call(name, vec![document.clone(), path.clone(), new.clone()]));
            let [set, replaced] = changed;
            Some(case(None, vec![(create, set)], Some(replaced)))
        }
    }
}

pub(super) fn binary(left: Box<Expr>, op: BinaryOperator, right: Box<Expr>) -> Expr {
    Expr::Nested(Box::new(Expr::BinaryOp { left, op, right }))
}

/// As [`plain_args`], without copies. A call without parentheses has no arguments.
pub(super) fn borrowed_args(function: &Function) -> Option<Vec<&Expr>> {
    let has_clauses =
        matches!(&function.args, FunctionArguments::List(list) if !list.clauses.is_empty() || list.duplicate_treatment.is_some());
    if has_clauses || function.over.is_some() || function.filter.is_some() {
        return None;
    }
    super::calls::plain_arguments("", function).ok()
}
