//! `SUMMARIZE t` and `SUMMARIZE SELECT ...` become queries over the query that they are about, wherever one may stand.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::positions::{begins_join, follows_name, opens_subquery, precedes_main_query};
use crate::token::{keyword, marker};

/// The name of a query in FROM that stands for its summary.
pub(crate) const SUMMARY: &str = "summarized query";

fn is_word(token: &TokenWithSpan) -> bool {
    matches!(&token.token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("SUMMARIZE"))
}

/// Whether the word between these tokens begins a summary.
fn begins(before: &[TokenWithSpan], after: &[TokenWithSpan]) -> bool {
    let [next, rest @ ..] = after else { return false };
    // In parentheses it may also be the first column of an expression or the first table of a join.
    let is_name = || match keyword(Some(next)) {
        Keyword::SELECT | Keyword::WITH | Keyword::VALUES | Keyword::FROM => false,
        _ => follows_name(Some(next)) || begins_join(keyword(rest.first())),
    };
    matches!(next.token, Token::Word(_) | Token::SingleQuotedString(_) | Token::LParen)
        && (precedes_main_query(before) || opens_subquery(before) && !is_name())
}

/// The tokens of a text with these queries.
pub(crate) fn as_queries(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    if !tokens.iter().any(is_word) {
        return tokens;
    }
    let mut out = Vec::with_capacity(tokens.len() + 16);
    // How many parentheses are open, and how many were where each summary began.
    let (mut depth, mut open) = (0usize, vec![]);
    let close = [Token::RParen, Token::make_keyword("AS"), marker(SUMMARY)];
    let end = |out: &mut Vec<TokenWithSpan>, at: &TokenWithSpan| {
        out.extend(close.iter().map(|token| TokenWithSpan::new(token.clone(), at.span)));
    };
    for (at, token) in tokens.iter().enumerate() {
        if is_word(token) && begins(&tokens[..at], &tokens[at + 1..]) {
            let query = [Token::make_keyword("SELECT"), Token::Mul, Token::make_keyword("FROM"), Token::LParen];
            let is_query =
                [Keyword::SELECT, Keyword::WITH, Keyword::VALUES, Keyword::FROM].contains(&keyword(tokens.get(at + 1)));
            let all = query.iter().chain(query[..3].iter().filter(|_| !is_query));
            out.extend(all.map(|part| TokenWithSpan::new(part.clone(), token.span)));
            open.push(depth);
            continue;
        }
        match token.token {
            Token::LParen => depth += 1,
            Token::RParen | Token::SemiColon => {
                if open.pop_if(|begun| *begun == depth).is_some() {
                    end(&mut out, &tokens[at - 1]);
                }
                depth = depth.saturating_sub(usize::from(token.token == Token::RParen));
            }
            _ => {}
        }
        out.push(token.clone());
    }
    if let (Some(last), true) = (tokens.last(), !open.is_empty()) {
        end(&mut out, last);
    }
    out
}

#[cfg(test)]
mod tests {
    use crate::rewrite::tokenize;

    #[test]
    fn summaries_are_queries_over_queries() {
        let read = |text: &str| {
            let tokens = tokenize(text).unwrap();
            tokens.iter().map(|token| token.token.to_string()).collect::<Vec<_>>().join(" ")
        };
        for (text, query) in [
            ("SUMMARIZE t", "SELECT * FROM ( SELECT * FROM t ) AS summarized query"),
            ("SUMMARIZE SELECT (1);", "SELECT * FROM ( SELECT ( 1 ) ) AS summarized query ;"),
            (
                "SELECT min FROM (SUMMARIZE a.t) s",
                "SELECT min FROM ( SELECT * FROM ( SELECT * FROM a . t ) AS summarized query ) s",
            ),
            ("SELECT summarize FROM t", "SELECT summarize FROM t"),
            ("SELECT summarize(a), (summarize) FROM t", "SELECT summarize ( a ) , ( summarize ) FROM t"),
        ] {
            assert_eq!(read(text), query);
        }
    }
}
