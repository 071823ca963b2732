//! Spellings that the parser does not take, in tokens that it takes: MATERIALIZED behind AS, PostgreSQL's operators with a question mark,
//! and `1_000`.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::positions::begins_columns;
use crate::token::marker;

/// What `a AS MATERIALIZED (SELECT ...)` is read as has a table of this name: `a AS (SELECT * FROM (SELECT ...) AS marker)`.
pub(crate) const ONCE: &str = "materialized query";

fn is(token: Option<&TokenWithSpan>, keyword: Keyword) -> bool {
    matches!(token.map(|token| &token.token), Some(Token::Word(word)) if word.keyword == keyword && word.quote_style.is_none())
}

/// Whether something that is respelled may begin with a token.
fn may_begin(token: &TokenWithSpan) -> bool {
    match &token.token {
        Token::Word(word) => word.keyword == Keyword::MATERIALIZED || word.value.starts_with('_'),
        Token::Placeholder(written) => written == "?",
        _ => false,
    }
}

/// The tokens of a statement with all of these.
pub(crate) fn respelled(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    if !tokens.iter().any(may_begin) {
        return tokens;
    }
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len() + 2);
    let recursive = tokens.windows(2).any(|pair| is(pair.first(), Keyword::WITH) && is(pair.last(), Keyword::RECURSIVE));
    // How many parentheses are open, and those of queries that are computed once.
    let (mut depth, mut once, mut at) = (0usize, vec![], 0);
    while let Some(token) = tokens.get(at) {
        let (next, before) = (tokens.get(at + 1), out.last());
        let opens = || next.is_some_and(|next| next.token == Token::LParen) && !begins_columns(&tokens[at + 2..]);
        match &token.token {
            Token::LParen => depth += 1,
            Token::RParen => {
                depth = depth.saturating_sub(1);
                if once.pop_if(|begun| *begun == depth).is_some() {
                    out.extend(closing().map(|mark| TokenWithSpan::new(mark, token.span)));
                }
            }
            Token::Word(_) if is(Some(token), Keyword::NOT) && is(next, Keyword::MATERIALIZED) && is(before, Keyword::AS) => {
                at += 2;
                continue;
            }
            Token::Word(_) if is(Some(token), Keyword::MATERIALIZED) && is(before, Keyword::AS) && opens() => {
                at += 1;
                // A recursive query has to be seen as it is, and so have changes.
                if !recursive && !changes(tokens.get(at + 1)) {
                    once.push(depth);
                    depth += 1;
                    out.extend(opening().map(|mark| TokenWithSpan::new(mark, token.span)));
                    at += 1;
                }
                continue;
            }
            _ if joined(&tokens[at..], &mut out) => {
                at += 1;
                continue;
            }
            Token::Placeholder(written) if written == "?" => {
                if let Some((operator, length)) = question(&tokens[at..], out.last()) {
                    out.push(TokenWithSpan::new(operator, token.span));
                    at += length;
                    continue;
                }
            }
            _ => {}
        }
        out.push(token.clone());
        at += 1;
    }
    out
}

/// Whether a statement that changes rows begins with a token.
fn changes(token: Option<&TokenWithSpan>) -> bool {
    [Keyword::INSERT, Keyword::UPDATE, Keyword::DELETE, Keyword::MERGE].into_iter().any(|change| is(token, change))
}

/// What stands in front of a query that is computed once, and of its parenthesis.
fn opening() -> [Token; 5] {
    [Token::LParen, Token::make_keyword("SELECT"), Token::Mul, Token::make_keyword("FROM"), Token::LParen]
}

/// What stands behind it, in front of its last parenthesis.
fn closing() -> [Token; 3] {
    [Token::RParen, Token::make_keyword("AS"), marker(ONCE)]
}

/// Adds the rest of a number such as `1_000.5` to its beginning, if that is the first token.
fn joined(tokens: &[TokenWithSpan], out: &mut [TokenWithSpan]) -> bool {
    let Some(TokenWithSpan { token, span }) = tokens.first() else { return false };
    let Some(TokenWithSpan { token: Token::Number(digits, _), span: before }) = out.last_mut() else { return false };
    let rest = match token {
        Token::Word(word) if word.quote_style.is_none() && continues(&word.value) => &word.value,
        Token::Number(fraction, _) if fraction.starts_with('.') && !digits.contains('.') => fraction,
        _ => return false,
    };
    let is_rest = before.end == span.start;
    if is_rest {
        digits.extend(rest.chars().filter(|digit| *digit != '_'));
        before.end = span.end;
    }
    is_rest
}

/// Whether a word is the rest of a number such as `1_000`.
fn continues(word: &str) -> bool {
    word.starts_with('_')
        && word.split('_').skip(1).all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()))
}

/// `document ? 'key'`, `document ?| ARRAY['a', 'b']` and `?&`, where `?` by itself is a parameter: a text never follows one.
fn question(tokens: &[TokenWithSpan], before: Option<&TokenWithSpan>) -> Option<(Token, usize)> {
    let operand =
        |token: &Token| matches!(token, Token::Word(_) | Token::RParen | Token::RBracket | Token::SingleQuotedString(_));
    before.filter(|before| operand(&before.token))?;
    let glued = tokens.get(1).is_some_and(|next| next.span.start == tokens[0].span.end);
    let is_list = |at: usize| match tokens.get(at).map(|token| &token.token) {
        Some(Token::Word(word)) => word.keyword == Keyword::ARRAY,
        Some(Token::SingleQuotedString(text)) => text.trim_start().starts_with('{'),
        other => other == Some(&Token::LBracket),
    };
    match &tokens.get(1)?.token {
        Token::SingleQuotedString(_) => Some((Token::Question, 1)),
        Token::Pipe if glued && is_list(2) => Some((Token::QuestionPipe, 2)),
        Token::Ampersand if glued && is_list(2) => Some((Token::QuestionAnd, 2)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::rewrite::tokenize;

    #[test]
    fn the_parser_takes_what_is_written_otherwise() {
        let read = |text: &str| {
            let tokens = tokenize(text).unwrap();
            tokens.iter().map(|token| token.token.to_string()).collect::<Vec<_>>().join(" ")
        };
        for (text, respelled) in [
            ("WITH a AS MATERIALIZED (SELECT (1))", "WITH a AS ( SELECT * FROM ( SELECT ( 1 ) ) AS materialized query )"),
            ("WITH a AS NOT MATERIALIZED (SELECT 1)", "WITH a AS ( SELECT 1 )"),
            ("SELECT materialized FROM t", "SELECT materialized FROM t"),
            ("(WITH RECURSIVE a AS MATERIALIZED (SELECT 1))", "( WITH RECURSIVE a AS ( SELECT 1 ) )"),
            ("1_000_000 + 1 _0 + 1__0 + _1", "1000000 + 1 _0 + 1 __0 + _1"),
            ("1_000.5 + 1_000 .5", "1000.5 + 1000 .5"),
        ] {
            assert_eq!(read(text), respelled);
        }
    }

    #[test]
    fn question_marks_are_operators_before_keys_only() {
        let count = |text: &str| crate::parameters(text).unwrap().1.len();
        for (text, parameters) in [
            ("SELECT data ? 'a' FROM t WHERE b = ?", 1),
            ("SELECT data ?| ARRAY['a', 'b'], data ?& '{a,b}'", 0),
            ("SELECT ? | 1, ? & 2, ?", 3),
            ("SELECT a FROM t WHERE a LIKE ? ESCAPE '!'", 1),
        ] {
            assert_eq!(count(text), parameters, "{text}");
        }
    }
}
