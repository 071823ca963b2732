//! EXCLUDE in the frame of a window, which the parser does not know: it becomes a call among the PARTITION BY keys, which the binder takes out
//! again.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::token;

/// An EXCLUDE of a window's frame, among its PARTITION BY keys: the parser does not know it.
pub(crate) const EXCLUDE: &str = "$exclude ";

/// The tokens without the EXCLUDE of any frame.
pub(crate) fn as_keys(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    if !tokens.iter().any(|token| token::keyword(Some(token)) == Keyword::EXCLUDE) {
        return tokens;
    }
    let mut out: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let mut rest = &tokens[..];
    while let [token, after @ ..] = rest {
        match excluded(token, after).filter(|_| out.last().is_some_and(ends_frame)) {
            Some((what, words)) => {
                if !what.is_empty() {
                    add_key(&mut out, what, token);
                }
                rest = &after[words..];
            }
            None => {
                out.push(token.clone());
                rest = after;
            }
        }
    }
    out
}

/// The text of an expression with each EXCLUDE where it was written. A text that is cut off is left as it is.
pub(crate) fn as_written(text: &str) -> String {
    let mut text = text.to_owned();
    while let Some((before, behind)) = text.split_once(EXCLUDE) {
        let Some((what, rest)) = behind.split_once("()").filter(|(what, _)| ["current", "group", "ties"].contains(what)) else {
            break;
        };
        let (before, rest) = match rest.strip_prefix(", ") {
            Some(rest) => (before, rest),
            // It was the only key.
            None => (before.strip_suffix("PARTITION BY ").unwrap_or(before), rest.trim_start()),
        };
        let Some(end) = end_of_window(rest) else { break };
        let what = if what == "current" { "CURRENT ROW".to_owned() } else { what.to_uppercase() };
        text = format!("{before}{} EXCLUDE {what}{}", &rest[..end], &rest[end..]);
    }
    text
}

/// Where the parenthesis closes that is open at the beginning of a text.
fn end_of_window(text: &str) -> Option<usize> {
    let (mut depth, mut quote) = (0, None);
    text.bytes().position(|byte| {
        match (quote, byte) {
            (Some(open), _) => quote = Some(open).filter(|open| *open != byte),
            (None, b'\'' | b'"') => quote = Some(byte),
            (None, b'(') => depth += 1,
            (None, b')') => depth -= 1,
            _ => {}
        }
        depth < 0
    })
}

fn word(token: &TokenWithSpan) -> String {
    match &token.token {
        Token::Word(word) if word.quote_style.is_none() => word.value.to_lowercase(),
        Token::RParen => ")".to_owned(),
        _ => String::new(),
    }
}

/// What is excluded, and by how many words behind the first.
fn excluded(token: &TokenWithSpan, after: &[TokenWithSpan]) -> Option<(&'static str, usize)> {
    if word(token) != "exclude" {
        return None;
    }
    let words: Vec<String> = after.iter().take(3).map(word).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    Some(match words[..] {
        ["current", "row", ")"] => ("current", 2),
        ["no", "others", ")"] => ("", 2),
        ["group", ")", ..] => ("group", 1),
        ["ties", ")", ..] => ("ties", 1),
        _ => return None,
    })
}

fn ends_frame(token: &TokenWithSpan) -> bool {
    matches!(word(token).as_str(), "row" | "preceding" | "following")
}

/// Adds a key to the window that the tokens end in.
fn add_key(tokens: &mut Vec<TokenWithSpan>, what: &str, place: &TokenWithSpan) {
    let mut depth = 0;
    let open = tokens.iter().rposition(|token| {
        match token.token {
            Token::RParen => depth += 1,
            Token::LParen => depth -= 1,
            _ => {}
        }
        depth < 0
    });
    let mut at = open.map_or(0, |open| open + 1);
    let keyword = |at: usize| match tokens.get(at).map(|token| &token.token) {
        Some(Token::Word(word)) => Some(word.keyword),
        _ => None,
    };
    // The name of another window.
    at += usize::from(keyword(at) == Some(Keyword::NoKeyword));
    let mut key = vec![token::marker(&format!("{EXCLUDE}{what}")), Token::LParen, Token::RParen];
    if keyword(at) == Some(Keyword::PARTITION) {
        at += 2;
        key.push(Token::Comma);
    } else {
        key.splice(0..0, [Token::make_keyword("PARTITION"), Token::make_keyword("BY")]);
    }
    tokens.splice(at..at, key.into_iter().map(|token| TokenWithSpan { token, span: place.span }));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::tree::parser;
    use crate::rewrite::tokenize;

    #[test]
    fn exclusions_are_shown_as_they_are_written() {
        for text in [
            "sum(a) OVER (PARTITION BY b ORDER BY c ROWS BETWEEN 1 PRECEDING AND CURRENT ROW EXCLUDE CURRENT ROW)",
            "sum(a) OVER (ORDER BY f(')') ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE TIES) + 1",
            "sum(a) OVER (w ROWS 1 PRECEDING EXCLUDE GROUP) / sum(a) OVER (ROWS 2 PRECEDING EXCLUDE TIES)",
        ] {
            let parsed = parser(&tokenize(text).unwrap()).parse_expr().unwrap().to_string();
            assert!(parsed.contains(EXCLUDE), "{parsed}");
            assert_eq!(as_written(&parsed), text);
        }
        let cut = format!("sum(a) OVER (PARTITION BY {EXCLUDE}cur");
        assert_eq!(as_written(&cut), cut);
    }
}
