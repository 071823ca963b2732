//! Which keywords are names, depending on the tokens around them.

use sqlparser::dialect::{Dialect, GenericDialect};
use sqlparser::keywords::Keyword as K;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use crate::token::keyword;

/// Whether the word just read is a column alias. The parser also asks this to tell the next list item from a trailing comma.
pub(super) fn is_column_alias(word: K, parser: &mut Parser<'_>) -> bool {
    let next = parser.peek_token_ref();
    let ends_name = matches!(next.token, Token::Comma | Token::Period | Token::RParen | Token::Eq)
        || matches!(keyword(Some(next)), K::FROM | K::AS | K::ASC | K::DESC);
    match word {
        K::FOR if matches!(keyword(Some(next)), K::UPDATE | K::SHARE) => false,
        K::END if parser.token_at(parser.index().saturating_sub(2)).token == Token::Comma => true,
        K::END | K::OFFSET | K::EXCLUDE | K::RETURNING if ends_name => true,
        _ => GenericDialect.is_column_alias(&word, parser),
    }
}

/// Whether the word just read is a table alias.
pub(super) fn is_table_alias(word: K, parser: &mut Parser<'_>) -> bool {
    word != K::STRAIGHT_JOIN && GenericDialect.is_table_alias(&word, parser)
}
