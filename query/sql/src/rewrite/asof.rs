//! `ASOF [LEFT] JOIN t ON ...` in the form that the parser knows: with a MATCH_CONDITION, which has the kind of the join as a text.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::positions::precedes_name;
use crate::token::keyword;

/// The condition of a join that keeps rows without a match.
pub(crate) const OUTER: &str = "outer";
/// The condition of a join that leaves them out.
pub(crate) const INNER: &str = "inner";

/// The tokens of a statement with such joins in that form.
pub(crate) fn with_conditions(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    if !tokens.iter().any(|token| keyword(Some(token)) == Keyword::ASOF) {
        return tokens;
    }
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len() + 4);
    // Joins whose condition comes later: how many parentheses are open there, and the kind.
    let (mut depth, mut waiting, mut at) = (0usize, vec![], 0);
    while let Some(token) = tokens.get(at) {
        match (&token.token, keyword(Some(token))) {
            (Token::LParen, _) => depth += 1,
            (Token::RParen, _) => depth = depth.saturating_sub(1),
            (_, Keyword::ASOF) if !precedes_name(tokens[..at].last()) => {
                if let Some((kind, words)) = kind(&tokens[at + 1..]) {
                    waiting.push((depth, kind));
                    out.push(token.clone());
                    at += words;
                }
            }
            (_, Keyword::MATCH_CONDITION) if waiting.last().is_some_and(|(open, _)| *open == depth) => {
                waiting.pop();
            }
            (_, Keyword::ON | Keyword::USING) => {
                if let Some((_, kind)) = waiting.pop_if(|(open, _)| *open == depth) {
                    let text = Token::SingleQuotedString(kind.to_owned());
                    let condition = [Token::make_keyword("MATCH_CONDITION"), Token::LParen, text, Token::RParen];
                    out.extend(condition.into_iter().map(|part| TokenWithSpan::new(part, token.span)));
                }
            }
            _ => {}
        }
        out.push(tokens[at].clone());
        at += 1;
    }
    out
}

/// The kind of a join, and how many words behind ASOF the JOIN is.
fn kind(behind: &[TokenWithSpan]) -> Option<(&'static str, usize)> {
    let words = [0, 1, 2].map(|at| keyword(behind.get(at)));
    match words {
        [Keyword::JOIN, ..] => Some((INNER, 1)),
        [Keyword::INNER, Keyword::JOIN, _] => Some((INNER, 2)),
        [Keyword::LEFT, Keyword::JOIN, _] => Some((OUTER, 2)),
        [Keyword::LEFT, Keyword::OUTER, Keyword::JOIN] => Some((OUTER, 3)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joins_get_the_condition_that_the_parser_wants() {
        let read = |text: &str| {
            let tokens = with_conditions(crate::rewrite::tokenize(text).unwrap());
            tokens.iter().map(|token| token.token.to_string()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            read("a ASOF LEFT JOIN (b JOIN c ON x) ON y ASOF JOIN d USING (z)"),
            "a ASOF JOIN ( b JOIN c ON x ) MATCH_CONDITION ( 'outer' ) ON y ASOF JOIN d MATCH_CONDITION ( 'inner' ) USING ( z )"
        );
        let written = "a ASOF JOIN b MATCH_CONDITION ( a.t >= b.t ) ON x";
        assert_eq!(read(written).replace(" . ", "."), written);
    }
}
