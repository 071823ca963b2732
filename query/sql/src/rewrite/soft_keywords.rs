//! Soft keywords: everyday words that the parser reserves for clauses of some dialect. They are names where their clause cannot follow.

use sqlparser::keywords::Keyword as K;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::positions::{begins_columns, follows_name};
use crate::token::keyword;

const SOFT: [K; 15] = [
    K::CLUSTER,
    K::CONNECT,
    K::DISTRIBUTE,
    K::EXPLAIN,
    K::FORMAT,
    K::MEMBER,
    K::OPEN,
    K::OUTPUT,
    K::SAMPLE,
    K::SETTINGS,
    K::SORT,
    K::START,
    K::TOP,
    K::TRIM,
    K::VIEW,
];

/// Makes these words plain ones where they are names.
pub(crate) fn as_names(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    for at in 1..tokens.len() {
        let own = keyword(tokens.get(at));
        // The parser would read `f(lambda value: x)` as the named argument `lambda VALUE :x`.
        let is_parameter = own == K::VALUE
            && keyword(tokens.get(at - 1)) == K::LAMBDA
            && tokens.get(at + 1).is_some_and(|next| next.token == Token::Colon);
        if (is_parameter || SOFT.contains(&own) && !begins_clause(own, &tokens[at + 1..]))
            && let Token::Word(word) = &mut tokens[at].token
        {
            word.keyword = K::NoKeyword;
        }
    }
    tokens
}

/// Whether the clause of a word may go on with the tokens after it.
fn begins_clause(word: K, after: &[TokenWithSpan]) -> bool {
    let next = after.first();
    match (word, next.map(|next| &next.token)) {
        (K::CLUSTER | K::CONNECT | K::DISTRIBUTE | K::SORT, _) => keyword(next) == K::BY,
        (K::MEMBER, _) => keyword(next) == K::OF,
        (_, Some(Token::LParen)) => word == K::TRIM || !begins_columns(&after[1..]),
        (_, Some(Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_))) => true,
        (K::TOP | K::TRIM, _) => false,
        (_, Some(Token::Word(_))) => !follows_name(next),
        _ => false,
    }
}
