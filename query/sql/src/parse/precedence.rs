//! How tightly operators bind: expressions and their trees.

use sqlparser::ast::{Expr, Spanned};

use super::tree;
use crate::{Dialect, rewrite};

/// An expression with parentheses around every part that has parts itself.
fn tree(expr: &Expr) -> String {
    let part = |expr: &Expr| match expr {
        Expr::Identifier(_) | Expr::Value(_) | Expr::Function(_) | Expr::CompoundIdentifier(_) => tree(expr),
        Expr::Nested(inner) => tree(&Expr::Nested(inner.clone())),
        _ => format!("({})", tree(expr)),
    };
    match expr {
        Expr::Nested(inner) => match &**inner {
            Expr::Identifier(_) | Expr::Value(_) => tree(inner),
            inner => format!("({})", tree(inner)),
        },
        Expr::BinaryOp { left, op, right } => format!("{} {op} {}", part(left), part(right)),
        Expr::UnaryOp { op, expr } => format!("{op} {}", part(expr)),
        Expr::IsNull(expr) => format!("{} IS NULL", part(expr)),
        Expr::IsNotNull(expr) => format!("{} IS NOT NULL", part(expr)),
        Expr::IsTrue(expr) => format!("{} IS TRUE", part(expr)),
        Expr::IsDistinctFrom(left, right) => format!("{} IS DISTINCT FROM {}", part(left), part(right)),
        Expr::Between { expr, low, high, .. } => format!("{} BETWEEN {} AND {}", part(expr), part(low), part(high)),
        Expr::Like { expr, pattern, .. } => format!("{} LIKE {}", part(expr), part(pattern)),
        Expr::RLike { expr, pattern, .. } => format!("{} RLIKE {}", part(expr), part(pattern)),
        Expr::InList { expr, list, .. } => {
            format!("{} IN ({})", part(expr), list.iter().map(tree).collect::<Vec<_>>().join(", "))
        }
        Expr::Cast { expr, data_type, .. } => format!("{}::{data_type}", part(expr)),
        Expr::Collate { expr, collation } => format!("{} COLLATE {collation}", part(expr)),
        Expr::Interval(interval) => {
            let unit = interval.leading_field.as_ref().map(|unit| format!(" {unit}")).unwrap_or_default();
            format!("INTERVAL {}{unit}", part(&interval.value))
        }
        Expr::AtTimeZone { timestamp, time_zone } => format!("{} AT TIME ZONE {}", part(timestamp), part(time_zone)),
        other => other.to_string(),
    }
}

fn parsed(text: &str, dialect: Dialect) -> String {
    let tokens = rewrite::tokenize_as(text, dialect).unwrap();
    let mut parser = tree::parser(&tokens);
    let expr = parser.parse_expr().unwrap_or_else(|error| panic!("{text}: {error}"));
    tree::expect_end(&parser).unwrap_or_else(|error| panic!("{text}: {error}, behind {expr} at {:?}", expr.span()));
    tree(&expr)
}

/// Those that both dialects share.
const SHARED: [(&str, &str); 65] = [
    ("a + b * c", "a + (b * c)"),
    ("a * b + c", "(a * b) + c"),
    ("a - b - c", "(a - b) - c"),
    ("a / b * c", "(a / b) * c"),
    ("a % b * c", "(a % b) * c"),
    ("a DIV b + c", "(a DIV b) + c"),
    ("a + b DIV c", "a + (b DIV c)"),
    ("a MOD b + c", "(a % b) + c"),
    ("a + b MOD (c)", "a + (b % c)"),
    ("-a + b", "(- a) + b"),
    ("-a * b", "(- a) * b"),
    ("-a ^ b", "(- a) ^ b"),
    ("a ^ b * c", "(a ^ b) * c"),
    ("a * b ^ c", "a * (b ^ c)"),
    ("~a & b", "(~ a) & b"),
    ("- - a", "- (- a)"),
    ("a - -b", "a - (- b)"),
    ("a << b + c", "a << (b + c)"),
    ("a & b << c", "a & (b << c)"),
    ("a | b & c", "a | (b & c)"),
    ("a & b = c", "(a & b) = c"),
    ("a | b < c", "(a | b) < c"),
    ("a = b + c", "a = (b + c)"),
    ("a = b = c", "(a = b) = c"),
    ("a < b = c", "(a < b) = c"),
    ("a <=> b AND c", "(a <=> b) AND c"),
    ("a IS NULL = b", "(a IS NULL) = b"),
    ("a = b IS NULL", "(a = b) IS NULL"),
    ("a + b IS NOT NULL", "(a + b) IS NOT NULL"),
    ("a IS DISTINCT FROM b AND c", "(a IS DISTINCT FROM b) AND c"),
    ("a LIKE b = c", "(a LIKE b) = c"),
    ("a = b LIKE c", "a = (b LIKE c)"),
    ("a LIKE b AND c", "(a LIKE b) AND c"),
    ("a + b RLIKE c", "(a + b) RLIKE c"),
    ("a BETWEEN b AND c AND d", "(a BETWEEN b AND c) AND d"),
    ("a BETWEEN b + c AND d | e", "a BETWEEN (b + c) AND (d | e)"),
    ("a = b BETWEEN c AND d", "a = (b BETWEEN c AND d)"),
    ("a BETWEEN b AND c = d", "(a BETWEEN b AND c) = d"),
    ("a NOT BETWEEN b AND c OR d", "(a BETWEEN b AND c) OR d"),
    ("a = b IN (c)", "a = (b IN (c))"),
    ("a + b IN (c, d)", "(a + b) IN (c, d)"),
    ("NOT a = b", "NOT (a = b)"),
    ("NOT a AND b", "(NOT a) AND b"),
    ("NOT a IS NULL", "NOT (a IS NULL)"),
    ("NOT a BETWEEN b AND c", "NOT (a BETWEEN b AND c)"),
    ("NOT a LIKE b", "NOT (a LIKE b)"),
    ("NOT NOT a", "NOT (NOT a)"),
    ("!a = b", "(! a) = b"),
    ("!a + b", "(! a) + b"),
    ("!a AND b", "(! a) AND b"),
    ("a AND b OR c", "(a AND b) OR c"),
    ("a OR b AND c", "a OR (b AND c)"),
    ("a && b OR c", "(a && b) OR c"),
    ("a XOR b AND c", "a XOR (b AND c)"),
    ("a OR b XOR c", "a OR (b XOR c)"),
    ("a = b XOR c = d", "(a = b) XOR (c = d)"),
    ("a + INTERVAL days - 1 DAY", "a + (INTERVAL (days - 1) DAY)"),
    ("a + INTERVAL b DAY", "a + (INTERVAL b DAY)"),
    ("a - INTERVAL f(b) - 1 DAY", "a - (INTERVAL (f(b) - 1) DAY)"),
    ("INTERVAL '1' DAY + a", "(INTERVAL '1' DAY) + a"),
    ("a + b COLLATE c = d", "(a + (b COLLATE c)) = d"),
    ("-a::INT", "- (a::INT)"),
    ("a -> 'b' = c", "(a -> 'b') = c"),
    ("a ->> 'b' + c", "(a ->> 'b') + c"),
    ("CASE WHEN a THEN b END + c", "(CASE WHEN a THEN b END) + c"),
];

#[test]
fn operators_bind_as_in_both_dialects() {
    for (text, expected) in SHARED {
        for dialect in [Dialect::Stoa, Dialect::mysql("")] {
            assert_eq!(parsed(text, dialect), expected, "{text}");
        }
    }
}

#[test]
fn pipes_are_or_or_join_texts() {
    for (text, stoa, mysql) in [
        ("a || b = c", "(a || b) = c", "a OR (b = c)"),
        ("a || b AND c", "(a || b) AND c", "a OR (b AND c)"),
        ("a + b || c", "(a + b) || c", "(a + b) OR c"),
        ("a LIKE b || c", "a LIKE (b || c)", "(a LIKE b) OR c"),
    ] {
        assert_eq!(parsed(text, Dialect::Stoa), stoa, "{text}");
        assert_eq!(parsed(text, Dialect::mysql("ANSI")), stoa, "{text}");
        assert_eq!(parsed(text, Dialect::mysql("")), mysql, "{text}");
    }
}

#[test]
fn names_may_be_words_of_operators() {
    for text in ["SELECT a mod FROM t", "SELECT mod, a mod, interval FROM t", "SELECT interval x FROM t"] {
        let tokens = rewrite::tokenize(text).unwrap();
        assert!(tree::parse_query(&tokens).is_ok(), "{text}");
    }
}

#[test]
fn other_spellings_have_standard_trees() {
    for (text, standard) in [
        ("trim(LEADING FROM x)", "TRIM(LEADING x)"),
        ("trim(LEADING 'a' FROM x)", "TRIM(LEADING 'a' FROM x)"),
        ("trim(BOTH FROM x, 'a')", "TRIM(x, 'a')"),
        ("x + 1 ISNULL AND (y NOTNULL)", "((x + 1) IS NULL) AND (y IS NOT NULL)"),
        ("isnull(x) OR isnull", "isnull(x) OR isnull"),
        ("decades + INTERVAL 3 decades", "decades + (INTERVAL 3 DECADE)"),
        ("INTERVAL '2' Centuries", "INTERVAL '2' CENTURY"),
        ("f(a, lambda x: x + 1, 2)", "f(a, x -> (x + 1), 2)"),
        ("f(lambda x, i: f(b, lambda y: y))", "f((x, i) -> (f(b, y -> (y))))"),
        ("f(lambda, x)", "f(lambda, x)"),
        ("[x for x in [1, 2] if x in (1)]", "list_transform(list_filter([1, 2], x -> (x IN (1))), x -> (x))"),
        ("[substring(x FROM 1 FOR 2), 3]", "[SUBSTRING(x FROM 1 FOR 2), 3]"),
        ("[[y FOR y IN x] FOR x IN l]", "list_transform(l, x -> (list_transform(x, y -> (y))))"),
    ] {
        assert_eq!(parsed(text, Dialect::Stoa), standard, "{text}");
    }
}
