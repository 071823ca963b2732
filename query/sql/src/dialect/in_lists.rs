//! The forms of IN that the parser lacks.

use sqlparser::ast::Expr;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::grammar::operator;
use crate::token::keyword;

/// `IN` before an array in the place of a list in parentheses.
pub(super) fn in_array(parser: &Parser<'_>) -> Option<usize> {
    operator(parser, "IN", |array| match array {
        Token::Word(word) => !matches!(word.keyword, Keyword::UNNEST | Keyword::SELECT),
        other => *other == Token::LBracket,
    })
}

/// `x [NOT] IN ((SELECT ...), ...)`. The parser would take the first item for the whole list.
pub(super) fn list_after_subquery(parser: &mut Parser<'_>, expr: &Expr) -> Option<Result<Expr, ParserError>> {
    let tokens = operator(parser, "IN", |list| *list == Token::LParen)?;
    let (mut depth, ahead) = (0usize, (parser.index()..).map(|at| parser.token_at(at)));
    let mut ahead = ahead.filter(|token| !matches!(token.token, Token::Whitespace(_))).skip(tokens + 1).peekable();
    while ahead.next_if(|token| token.token == Token::LParen).is_some() {
        depth += 1;
    }
    (depth > 0 && matches!(keyword(ahead.next()), Keyword::SELECT | Keyword::WITH)).then_some(())?;
    while depth > 0 {
        match ahead.next()?.token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            Token::EOF => return None,
            _ => {}
        }
    }
    // A word continues the query, as UNION and LIMIT do.
    (!matches!(ahead.next()?.token, Token::RParen | Token::Word(_))).then_some(())?;
    (0..=tokens).for_each(|_| parser.advance_token());
    let list =
        parser.parse_comma_separated(Parser::parse_expr).and_then(|list| parser.expect_token(&Token::RParen).map(|_| list));
    Some(list.map(|list| Expr::InList { expr: Box::new(expr.clone()), list, negated: tokens == 2 }))
}
