//! Removes secrets from statements and messages that are logged.

use sqlparser::tokenizer::Token;

use crate::dialect::StoredSql;
use crate::parse::{catalog_database, pipeline};
use crate::token::is_word;
use crate::{SqlError, token};

/// Strings after a word that contains one of these are masked.
const SENSITIVE: [&str; 7] = ["IDENTIFIED", "PASSWORD", "SECRET", "CREDENTIAL", "TOKEN", "ACCESS_KEY", "API_KEY"];

/// A statement without comments, the credentials of URLs, and strings that may be secrets.
#[must_use]
pub fn redact_statement(sql: &str) -> String {
    let StoredSql { text: sql, dialect, .. } = StoredSql::decode(sql);
    let tokens = token::lex(sql, dialect).unwrap_or_default();
    let (mut redacted, mut end, mut is_sensitive) = (String::new(), None, false);
    let (has_properties, mut awaits_properties) = (pipeline::begins(&tokens) || catalog_database::may_begin(&tokens), false);
    for token in tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_))) {
        if end.replace(token.span.end).is_some_and(|end| end != token.span.start) {
            redacted.push(' ');
        }
        let text = token.token.to_string();
        // The argument of these clauses may be in double quotes, and a secret in CONFIG may have a misspelled key.
        if token.token != Token::Eq {
            let is_clause = has_properties && ["CONFIG", "CREDENTIALS"].iter().any(|word| is_word(Some(&token.token), word));
            if std::mem::replace(&mut awaits_properties, is_clause) && text.ends_with(['\'', '"', '$']) {
                redacted += "'***'";
                continue;
            }
        }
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

/// Whether a text may contain the credentials of a pipeline or catalog. It is not parsed, because mistyped statements contain credentials too.
#[must_use]
pub fn has_credentials(text: &str) -> bool {
    let upper = text.to_ascii_uppercase();
    let has_json = |clause: &str| {
        let is_quoting = |c: char| c.is_whitespace() || "S='\"$\\".contains(c);
        upper.contains(clause) && upper.split(clause).skip(1).any(|after| after.trim_start_matches(is_quoting).starts_with('{'))
    };
    if has_json("CREDENTIAL") || upper.contains("AWS_SECRET_ACCESS_KEY") {
        return true;
    }
    // Most statements end here, without being split into words.
    let names_iceberg = upper.contains("ICEBERG");
    if !names_iceberg && !upper.contains("PIPELINE") && !upper.contains("LOAD") && !upper.contains("ALTER") {
        return false;
    }
    let words = || upper.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty());
    let is_definition = |pair| {
        matches!(
            pair,
            ("CREATE" | "REPLACE" | "AGGREGATOR" | "ALTER", "PIPELINE")
                | ("DATA", "S3" | "KAFKA" | "FS")
                | ("SET", "CONFIG" | "CREDENTIALS")
        ) || names_iceberg && matches!(pair, ("CREATE", "DATABASE" | "SCHEMA"))
    };
    let has_user =
        || upper.split(['\'', '"']).any(|part| part.contains(':') && !part.contains("<-") && part.rfind('@') > part.find(':'));
    words().zip(words().skip(1)).any(is_definition)
        && (["{", "CONFIG", "CREDENTIAL"].iter().any(|part| upper.contains(part)) || has_user() || redact_urls(text) != text)
}

/// A syntax error without the token that it quotes, if that may be a secret. Its position remains.
pub(crate) fn syntax_error(text: &str, mut error: SqlError) -> SqlError {
    let quoted = [", found ", " at or near ", " start with "].into_iter().filter_map(|words| error.message.find(words)).min();
    if let Some(at) = quoted.filter(|_| has_credentials(text)) {
        error.message =
            if error.message[at..].starts_with(',') { error.message[..at].to_owned() } else { "syntax error".to_owned() };
    }
    error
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
