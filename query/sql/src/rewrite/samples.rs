//! `FROM t USING SAMPLE 10%` and `USING SAMPLE 100 [ROWS]`, as `TABLESAMPLE`. It is a sample of all of FROM, so that only that of one table is taken.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token::keyword;

/// The tokens of a statement with TABLESAMPLE in the place of each.
pub(crate) fn of_tables(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut at = 0;
    while let Some(found) = tokens[at..].windows(3).position(begins) {
        at += found;
        if is_behind_one_table(&tokens[..at]) {
            let (span, count) = (tokens[at].span, tokens[at + 2].token.clone());
            let (unit, length) = match (tokens.get(at + 3).map(|token| &token.token), keyword(tokens.get(at + 3))) {
                (Some(Token::Mod), _) | (_, Keyword::PERCENT) => ("PERCENT", 4),
                (_, word) => ("ROWS", 3 + usize::from(word == Keyword::ROWS)),
            };
            let sample = [Token::make_keyword("TABLESAMPLE"), Token::LParen, count, Token::make_keyword(unit), Token::RParen];
            let end = at + length + method(&tokens[at + length..]);
            // The text of a view ends where its last token does.
            let span = span.union(&tokens[end - 1].span);
            tokens.splice(at..end, sample.map(|token| TokenWithSpan::new(token, span)));
        }
        at += 1;
    }
    tokens
}

fn begins(tokens: &[TokenWithSpan]) -> bool {
    keyword(tokens.first()) == Keyword::USING
        && keyword(tokens.get(1)) == Keyword::SAMPLE
        && matches!(tokens[2].token, Token::Number(..))
}

/// The tokens of `(bernoulli)` or another method: each row is as likely as any other with all of them.
fn method(tokens: &[TokenWithSpan]) -> usize {
    let [open, TokenWithSpan { token: Token::Word(word), .. }, close, ..] = tokens else { return 0 };
    let is_method = ["bernoulli", "system", "reservoir"].iter().any(|method| word.value.eq_ignore_ascii_case(method));
    if is_method && open.token == Token::LParen && close.token == Token::RParen { 3 } else { 0 }
}

/// Whether a FROM with one item is what the tokens end with.
fn is_behind_one_table(before: &[TokenWithSpan]) -> bool {
    let mut depth = 0usize;
    for token in before.iter().rev() {
        match (&token.token, keyword(Some(token))) {
            (Token::RParen, _) => depth += 1,
            (Token::LParen, _) if depth > 0 => depth -= 1,
            _ if depth > 0 => {}
            (_, Keyword::FROM) => return true,
            (Token::LParen | Token::Comma, _) | (_, Keyword::JOIN | Keyword::WHERE | Keyword::APPLY | Keyword::USING) => {
                return false;
            }
            _ => {}
        }
    }
    false
}
