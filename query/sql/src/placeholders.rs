//! Substitutes the values of parameters in the syntax tree of a prepared statement, so that it is not parsed again.
//!
//! Invariant: the result equals the tree of the statement with literals in place of its parameters. Where the grammar depends on the kind
//! of literal, as in `INTERVAL ? DAY` or `DATE ?`, there is no result and the caller parses.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Value, ValueWithSpan, VisitMut};
use sqlparser::keywords::Keyword as K;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};
use stoa_plan::Literal;

use crate::literal_tokens::literal;
use crate::parse::tree;
use crate::token::keyword;
use crate::walk;

/// A copy of the tree of `tokens` with a value for each placeholder, in the order of the text.
pub(crate) fn filled<T: Clone + VisitMut>(tree: &T, tokens: &[TokenWithSpan], values: &[Literal]) -> Option<T> {
    let mut spans = Vec::with_capacity(values.len());
    for (at, token) in tokens.iter().enumerate().filter(|(_, token)| matches!(token.token, Token::Placeholder(_))) {
        spans.push(is_plain_operand(tokens[..at].last()?, tokens.get(at + 1)).then_some(token.span)?);
    }
    spans.sort_unstable();
    let mut missing: BTreeMap<_, _> = spans.iter().zip(values).collect();
    if missing.len() != spans.len() {
        return None;
    }
    let mut tree = tree.clone();
    let walked = walk::expressions_mut(&mut tree, |expr| {
        if let Expr::Value(ValueWithSpan { value: Value::Placeholder(_), span }) = *expr {
            let Some(value) = missing.remove(&span).and_then(|value| operand(value, span)) else { return ControlFlow::Break(()) };
            *expr = value;
        }
        ControlFlow::Continue(())
    });
    (walked.is_continue() && missing.is_empty()).then_some(tree)
}

/// Whether the parser treats all literals alike between two tokens.
fn is_plain_operand(before: &TokenWithSpan, after: Option<&TokenWithSpan>) -> bool {
    let begins = match before.token {
        Token::LParen | Token::Comma | Token::Eq | Token::Neq | Token::Lt | Token::LtEq | Token::Gt | Token::GtEq => true,
        Token::Plus | Token::Minus | Token::Mul | Token::Div | Token::Mod | Token::StringConcat => true,
        _ => [K::SELECT, K::WHERE, K::AND, K::OR, K::BETWEEN, K::LIKE, K::ILIKE, K::WHEN, K::THEN, K::ELSE, K::LIMIT, K::OFFSET]
            .contains(&keyword(Some(before))),
    };
    // A string in a window frame is an interval.
    begins
        && !matches!(keyword(after), K::PRECEDING | K::FOLLOWING)
        && !after.is_some_and(|after| matches!(after.token, Token::Colon | Token::Period | Token::SingleQuotedString(_)))
}

/// The expression of a value. An interval has none, because it may take the following word as its unit.
fn operand(value: &Literal, span: Span) -> Option<Expr> {
    let mut tokens = literal(value)?;
    let value = match &mut tokens[..] {
        [Token::Number(digits, _)] => Value::Number(std::mem::take(digits), false),
        [Token::SingleQuotedString(text)] => Value::SingleQuotedString(std::mem::take(text)),
        _ => {
            let tokens: Vec<_> = tokens.into_iter().map(|token| TokenWithSpan::new(token, span)).collect();
            return tree::parser(&tokens).parse_expr().ok().filter(|expr| !matches!(expr, Expr::Interval(_)));
        }
    };
    Some(Expr::Value(value.with_span(span)))
}

#[cfg(test)]
mod tests {
    use stoa_plan::{DataType, Value};

    use super::*;

    #[test]
    fn a_filled_tree_equals_the_parsed_one() {
        let values = [
            (DataType::Int64, Value::Int(7)),
            (DataType::Int64, Value::Int(-7)),
            (DataType::Utf8, Value::Str("it's".into())),
            (DataType::Null, Value::Null),
            (DataType::Date, Value::Int(9131)),
            (DataType::Float64, Value::Float(f64::NAN)),
        ]
        .map(|(ty, value)| Literal { ty, value });
        for (sql, fills) in [
            ("SELECT ?, -?, f(?) FROM t WHERE a IN (?, ?) AND b BETWEEN ? AND ? LIMIT ?", true),
            ("FROM (SELECT ? AS a) t SELECT a + ?", true),
            ("UPDATE t SET a = ? WHERE b LIKE ?", true),
            ("INSERT INTO t VALUES (?, 1 + ?)", true),
            ("SELECT a + INTERVAL ? DAY", false),
            ("SELECT sum(a) OVER (ORDER BY b RANGE BETWEEN ? PRECEDING AND CURRENT ROW)", false),
        ] {
            let prepared = crate::prepare(sql).unwrap();
            let tokens = prepared.statement().query_text().unwrap().tokens();
            let tree = tree::parse_statement(tokens).unwrap();
            for first in 0..values.len() {
                let values: Vec<_> = values.iter().cycle().skip(first).take(prepared.parameters()).cloned().collect();
                let bound = prepared.bind(&values).unwrap();
                let expected = fills.then(|| tree::parse_statement(bound.query_text().unwrap().tokens()).unwrap());
                assert!(filled(&tree, tokens, &values) == expected, "{sql} with {values:?}");
            }
        }
    }
}
