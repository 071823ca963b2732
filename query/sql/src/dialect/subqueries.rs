//! Scalar subqueries that start with a parenthesized operand: `((SELECT ...) UNION (SELECT ...))`.

use sqlparser::keywords::Keyword as K;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use crate::token::keyword;

/// Whether a set operation of this form follows the parenthesis just read.
pub(super) fn is_set_operation(parser: &Parser<'_>) -> bool {
    let start = parser.index();
    let is_open = |at: usize| parser.token_at(at).token == Token::LParen;
    let word = |at: usize| keyword(Some(parser.token_at(at)));
    let mut depth = (start..).take_while(|at| is_open(*at)).count();
    let mut at = start + depth;
    if start == 0 || !is_open(start - 1) || !matches!(word(at), K::SELECT | K::WITH) {
        return false;
    }
    while depth > 0 {
        match parser.token_at(at).token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            Token::EOF => return false,
            _ => {}
        }
        at += 1;
    }
    matches!(word(at), K::UNION | K::EXCEPT | K::INTERSECT)
}
