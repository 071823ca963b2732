//! Removes secrets from statements and messages that are logged.

use sqlparser::tokenizer::Token;

use crate::{Dialect, token};

/// Strings after a word that contains one of these are masked.
const SENSITIVE: [&str; 7] = ["IDENTIFIED", "PASSWORD", "SECRET", "CREDENTIAL", "TOKEN", "ACCESS_KEY", "API_KEY"];

/// A statement without comments, the credentials of URLs, and strings that may be secrets.
#[must_use]
pub fn redact_statement(sql: &str) -> String {
    let (dialect, sql) = Dialect::of(sql);
    let tokens = token::lex(sql, dialect).unwrap_or_default();
    let (mut redacted, mut end, mut is_sensitive) = (String::new(), None, false);
    for token in tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_))) {
        if end.replace(token.span.end).is_some_and(|end| end != token.span.start) {
            redacted.push(' ');
        }
        let text = token.token.to_string();
        if matches!(token.token, Token::Word(_)) {
            is_sensitive |= SENSITIVE.iter().any(|word| text.to_ascii_uppercase().contains(word));
        } else if is_sensitive && text.ends_with(['\'', '"', '$']) {
            redacted += "'***'";
            continue;
        }
        redacted += &redact_urls(&text);
    }
    redacted
}

/// A text whose URLs lack their user information, query and fragment.
#[must_use]
pub fn redact_urls(text: &str) -> String {
    let (mut redacted, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("://") {
        let (url, following) = after.split_at(after.find(['\'', '"', '`']).unwrap_or(after.len()));
        // Secret keys contain slashes, so the user information extends to the last `@`.
        let (start, end) = (url.rfind('@').unwrap_or(0), url.find(['?', '#']).map_or(url.len(), |at| at + 1));
        let mask = |is_cut: bool| if is_cut { "***" } else { "" };
        redacted.extend([before, "://", mask(start > 0), url.get(start..end).unwrap_or_default(), mask(end < url.len())]);
        rest = following;
    }
    redacted + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_removed() {
        for (sql, redacted) in [
            ("DROP /* x */ TABLE\n d.t, u", "DROP TABLE d.t, u"),
            ("CREATE USER 'a' IDENTIFIED BY 'x''y'", "CREATE USER 'a' IDENTIFIED BY '***'"),
            ("CREATE TABLE t (password TEXT DEFAULT $$x$$)", "CREATE TABLE t (password TEXT DEFAULT '***')"),
            ("BACKUP TO 's3://key:x/y@bucket/p?signature=x'", "BACKUP TO 's3://***@bucket/p?***'"),
            ("BACKUP TO 's3://bucket/p'", "BACKUP TO 's3://bucket/p'"),
        ] {
            assert_eq!(redact_statement(sql), redacted);
        }
    }
}
