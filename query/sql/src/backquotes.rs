//! Rewrites the names of a stored text for clients that read double quotes as strings.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;
use stoa_admin::backquote_identifier;
use stoa_plan::Collation;

use crate::dialect::stored::{StoredRules, StoredSql};
use crate::token::{Lines, keyword};
use crate::{Dialect, rewrite};

/// An expression or query with its names in backquotes, which every dialect reads so; `mysql`: with the escapes of MySQL's strings, and
/// without the comment that names its dialect, which MySQL's clients have anyway.
#[must_use]
pub fn in_backquotes(text: &str, mysql: bool) -> String {
    let sql = StoredSql::decode(text);
    // The rules are not shown, because every new definition gets those of queries.
    let dialect = if mysql { Dialect::Stoa } else { sql.dialect };
    let shown = StoredSql { dialect, rules: StoredRules::default(), is_virtual: false, is_chained: false, ..sql };
    let bare = (mysql || shown != sql).then(|| shown.encode());
    let text = bare.as_deref().unwrap_or(text);
    let Ok(tokens) = rewrite::tokenize(text) else { return text.to_owned() };
    let (lines, mut written, mut end) = (Lines::new(text), String::new(), 0);
    for (at, token) in tokens.iter().enumerate() {
        let other = match &token.token {
            Token::Word(word) if word.quote_style == Some('"') && Dialect::of_call(&word.value).is_none() => {
                backquote_identifier(&word.value)
            }
            Token::Word(word) if at > 0 && keyword(tokens.get(at - 1)) == Keyword::COLLATE && word.quote_style.is_none() => {
                Collation::reported_type(&word.value)
            }
            Token::SingleQuotedString(value) if mysql && value.contains('\\') => {
                format!("'{}'", value.replace('\'', "''").replace('\\', "\\\\"))
            }
            _ => continue,
        };
        written.push_str(text.get(end..lines.offset(token.span.start)).unwrap_or_default());
        written.push_str(&other);
        end = lines.offset(token.span.end);
    }
    written.push_str(text.get(end..).unwrap_or_default());
    if mysql { StoredSql::decode(&written).encode_for(true) } else { written }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_written_for_every_dialect() {
        let text = r#""a""b" || 'c\d' || e"#;
        assert_eq!(in_backquotes(text, false), r#"`a"b` || 'c\d' || e"#);
        assert_eq!(in_backquotes(text, true), r#"`a"b` || 'c\\d' || e"#);
        let text = r#"/* dialect: mysql */now() + "a""#;
        assert_eq!(in_backquotes(text, false), "/* dialect: mysql */now() + `a`");
        assert_eq!(in_backquotes(text, true), "now() + `a`");
    }
}
