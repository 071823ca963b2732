//! Lambdas and list comprehensions in Python's syntax. They have the trees of the arrow syntax, so that the binder knows one form:
//! `lambda x: x + 1` is `x -> (x + 1)`, and `[x * 2 FOR x IN l IF x > 1]` is `list_transform(list_filter(l, x -> (x > 1)), x -> (x * 2))`.

use sqlparser::ast::{Array, BinaryOperator, Expr, Ident, ObjectName};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

/// Whether parameters and a colon follow the word LAMBDA that is next. Otherwise it is a name.
pub(super) fn is_lambda(parser: &Parser<'_>) -> bool {
    // Peeking takes linear time, because it skips white space. These tokens have none.
    let token = |at: usize| &parser.token_at(parser.index() + at).token;
    let mut separators = (1..).step_by(2).map_while(|at| matches!(token(at), Token::Word(_)).then(|| token(at + 1)));
    separators.find(|separator| **separator != Token::Comma) == Some(&Token::Colon)
}

/// `lambda x, i: body`.
pub(super) fn lambda(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.advance_token();
    let parameters = parameters(parser)?;
    parser.expect_token(&Token::Colon)?;
    Ok(arrow(parameters, body(parser)?))
}

/// `[a, b]` or `[value FOR x IN list IF condition]`.
pub(super) fn list(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    let span = parser.next_token().span;
    let elem = parser.parse_comma_separated0(Parser::parse_expr, Token::RBracket)?;
    if !parser.parse_keyword(Keyword::FOR) {
        parser.expect_token(&Token::RBracket)?;
        return Ok(Expr::Array(Array { elem, named: false }));
    }
    let parameters = parameters(parser)?;
    let apply = |name, list, body| {
        let mut call = crate::syntax::call(name, vec![list, arrow(parameters.clone(), body)]);
        if let Expr::Function(function) = &mut call {
            function.name = ObjectName::from(vec![Ident::with_span(span, name)]);
        }
        call
    };
    parser.expect_keyword(Keyword::IN)?;
    let mut list = parser.parse_expr()?;
    if parser.parse_keyword(Keyword::IF) {
        list = apply("list_filter", list, body(parser)?);
    }
    parser.expect_token(&Token::RBracket)?;
    let value = <[Expr; 1]>::try_from(elem).map_or_else(Expr::Tuple, |[value]| Expr::Nested(Box::new(value)));
    Ok(apply("list_transform", list, value))
}

/// `x` or `x, i`.
fn parameters(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    let names = parser.parse_comma_separated(|parser| parser.parse_identifier().map(Expr::Identifier))?;
    Ok(<[Expr; 1]>::try_from(names).map_or_else(Expr::Tuple, |[name]| name))
}

/// An expression or a query, as if it were in parentheses.
fn body(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    if parser.peek_keyword(Keyword::SELECT) || parser.peek_keyword(Keyword::WITH) {
        return parser.parse_query().map(Expr::Subquery);
    }
    Ok(Expr::Nested(Box::new(parser.parse_expr()?)))
}

fn arrow(parameters: Expr, body: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(parameters), op: BinaryOperator::Arrow, right: Box::new(body) }
}
