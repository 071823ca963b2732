//! Other spellings of function calls: `pg_catalog.f(x)` and `NEXT VALUE FOR s`.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::schemas::{FUNCTIONS, qualifiers};
use crate::sequence_calls::{NumberCall, call_at};
use crate::token::is_one_of;

/// Drops `pg_catalog.` before calls, so that the parser recognizes functions with a syntax of their own.
pub(crate) fn unqualified_functions(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let qualifiers = qualifiers(&tokens, FUNCTIONS);
    if qualifiers.is_empty() {
        return tokens;
    }
    let mut dropped = qualifiers.into_iter().flat_map(|at| [at, at + 1]).peekable();
    let mut positions = 0..;
    tokens.retain(|_| positions.next().is_some_and(|at| dropped.next_if_eq(&at).is_none()));
    tokens
}

/// `NEXT VALUE FOR s`, which the parser does not take everywhere, as `nextval('s')`.
pub(crate) fn next_values(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_next = |at: usize| is_one_of(&tokens[at].token, &["NEXT"]);
    if !(0..tokens.len()).any(|at| is_next(at) && matches!(call_at(&tokens[at..]), Some((NumberCall::Next(_), _)))) {
        return tokens;
    }
    let (mut all, mut at) = (Vec::with_capacity(tokens.len() + 1), 0);
    while at < tokens.len() {
        match call_at(&tokens[at..]).filter(|_| is_next(at)) {
            Some((NumberCall::Next(name), length)) => {
                let name = Token::SingleQuotedString(stoa_admin::quote_identifier(&name));
                let call = [Token::make_word("nextval", None), Token::LParen, name, Token::RParen];
                // The span reaches to the name, where the text of the statement may end.
                let span = tokens[at].span.union(&tokens[at + length - 1].span);
                all.extend(call.into_iter().map(|token| TokenWithSpan::new(token, span)));
                at += length;
            }
            _ => {
                all.push(tokens[at].clone());
                at += 1;
            }
        }
    }
    all
}
