//! `a[i] = x` and `j::key = x` in SET, after the marker that `rewrite::element_targets` puts before them.

use sqlparser::ast::{Expr, Value};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use crate::syntax::call;

/// The marker, and the name of the call that it becomes.
pub(crate) const SET_ELEMENT: &str = "set element";

/// Reads `MARKER a[i] = x` as a call with the arguments `a`, `i` and `x`.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.advance_token();
    let list = Expr::Identifier(parser.parse_identifier()?);
    if parser.peek_token_ref().token == Token::DoubleColon {
        return json_member(parser, list);
    }
    parser.expect_token(&Token::LBracket)?;
    let index = parser.parse_expr()?;
    parser.expect_token(&Token::RBracket)?;
    parser.expect_token(&Token::Eq)?;
    Ok(call(SET_ELEMENT, vec![list, index, parser.parse_expr()?]))
}

/// Reads `::a::$b = x` as a call of `json_set_string`. The prefix of the last key selects the type of the value.
fn json_member(parser: &mut Parser<'_>, document: Expr) -> Result<Expr, ParserError> {
    let (mut function, mut args) = ("json_set_json", vec![document]);
    while parser.consume_token(&Token::DoubleColon) {
        let name = parser.parse_identifier()?.value;
        let key;
        (function, key) = match name.split_at_checked(1) {
            Some(("$", key)) => ("json_set_string", key),
            Some(("%", key)) => ("json_set_double", key),
            _ => ("json_set_json", name.as_str()),
        };
        let is_index = key.parse::<u32>().is_ok();
        args.push(Expr::value(if is_index {
            Value::Number(key.to_owned(), false)
        } else {
            Value::SingleQuotedString(key.to_owned())
        }));
    }
    parser.expect_token(&Token::Eq)?;
    args.push(parser.parse_expr()?);
    Ok(call(function, args))
}
