//! The digest of a statement: its shape in one spelling, with IN lists and VALUES rows of any length folded.
//!
//! The store caches digests by shape, so this runs once per shape. A text without a shape is its own key, and loses its literals here.

use stoa_sql::Shape;

use super::{HIDDEN, has_password, without_password};

/// Bytes of a shape that its digest depends on.
const READ: usize = 16 << 10;
/// Bytes of a digest's text that are kept.
const SHOWN: usize = 1024;
const FOLDED: &str = "(...)";

/// These are printed in upper case, and other unquoted words in lower case.
const KEYWORDS: &str = "ADD ALL ALTER ANALYZE AND AS ASC BEGIN BETWEEN BY CASE COLUMN COMMIT COPY CREATE CROSS DATABASE DEFAULT DELETE \
    DESC DISTINCT DROP DUPLICATE ELSE END EXCEPT EXECUTE EXISTS EXPLAIN FOR FROM FULL GRANT GROUP HAVING IF IGNORE IN INDEX INNER INSERT \
    INTERSECT INTERVAL INTO IS JOIN KEY LEFT LIKE LIMIT MERGE NOT NULL OFFSET ON OR ORDER OUTER OVER PARTITION PREPARE PRIMARY REPLACE \
    RETURNING REVOKE RIGHT ROLLBACK SELECT SET SHOW START TABLE THEN TO TRANSACTION TRUNCATE UNION UPDATE USE USING VALUES VIEW WHEN WHERE \
    WITH";

#[derive(Clone, Copy, PartialEq)]
enum Token<'a> {
    Keyword(&'static str),
    Word(&'a str),
    Quoted(&'a str),
    Literal,
    Symbol(&'a str),
}

/// The part of a shape's key that determines its digest.
pub(super) fn key(shape: &Shape) -> &str {
    &shape.key()[..shape.key().floor_char_boundary(READ)]
}

/// The digest and its text, which has no secrets.
pub(super) fn digest(shape: &Shape) -> (u64, String) {
    let key = key(shape);
    let text = printed(&folded(&tokens(key)));
    // With unbalanced or double quotes, a password may look like a name.
    let has_only_names = !shape.literals().is_empty() && !key.contains('"');
    let mut text = match (has_password(key), has_only_names) {
        (true, true) => text,
        (true, false) => HIDDEN.to_owned(),
        (false, _) => without_password(&text),
    };
    // A record stores numbers below the maximum.
    let digest = stoa_columnstore::checksum(text.as_bytes()) >> 1;
    text.truncate(text.floor_char_boundary(SHOWN));
    (digest, text)
}

fn tokens(mut text: &str) -> Vec<Token<'_>> {
    let mut all = vec![];
    while !text.is_empty() {
        let (token, length) = first_token(text);
        text = text.get(length..).unwrap_or_default();
        let is_sign = matches!(all[..], [.., Token::Keyword(_) | Token::Symbol(_), Token::Symbol("-")])
            && !matches!(all[..], [.., Token::Symbol(")" | "]"), _]);
        if is_sign && token == Some(Token::Literal) {
            all.pop();
        }
        all.extend(token);
    }
    while matches!(all.last(), Some(Token::Symbol(";" | ","))) {
        all.pop();
    }
    all
}

/// The first token of a text that is not empty, and its length. White space and comments are no tokens.
fn first_token(text: &str) -> (Option<Token<'_>>, usize) {
    let run = |is_part: fn(char) -> bool| text.find(|c| !is_part(c)).unwrap_or(text.len());
    let until = |from: usize, end: &str| text[from..].find(end).map_or(text.len(), |at| from + at + end.len());
    let in_word = |c: char| c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii();
    match text.as_bytes() {
        [b'-', b'-', ..] => (None, until(2, "\n")),
        [b'/', b'*', ..] => (None, until(2, "*/")),
        [1 | b'?', ..] => (Some(Token::Literal), 1),
        [byte, ..] if byte.is_ascii_control() || *byte == b' ' => (None, 1),
        [b'\'', ..] => (Some(Token::Literal), quoted_length(text, 1, false)),
        [prefix @ (b'e' | b'E' | b'x' | b'X' | b'n' | b'N' | b'b' | b'B'), b'\'', ..] => {
            (Some(Token::Literal), quoted_length(text, 2, prefix.eq_ignore_ascii_case(&b'e')))
        }
        [b'"' | b'`', ..] => {
            let length = quoted_length(text, 1, false);
            (Some(Token::Quoted(&text[..length])), length)
        }
        [b'$', rest @ ..] => {
            let tag = 1 + rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_').count();
            (Some(Token::Literal), if text[tag..].starts_with('$') { until(tag + 1, &text[..=tag]) } else { tag })
        }
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            (Some(Token::Literal), run(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_')))
        }
        _ if text.starts_with(in_word) => {
            let word = &text[..run(in_word)];
            let keyword = KEYWORDS.split(' ').find(|keyword| keyword.eq_ignore_ascii_case(word));
            (Some(keyword.map_or(Token::Word(word), Token::Keyword)), word.len())
        }
        [b'-', b'>', b'>', ..] => (Some(Token::Symbol("->>")), 3),
        [b'-', b'>', ..] => (Some(Token::Symbol("->")), 2),
        _ => {
            let length = run(|c| "<>=!|&:~@".contains(c)).max(1);
            (Some(Token::Symbol(&text[..length])), length)
        }
    }
}

/// The length of a string or name whose opening quote precedes `at`. An unterminated one extends to the end.
fn quoted_length(text: &str, mut at: usize, has_escapes: bool) -> usize {
    let quote = text.as_bytes()[at - 1];
    loop {
        match text.as_bytes().get(at..).unwrap_or_default() {
            [] => return text.len(),
            [first, second, ..] if [*first, *second] == [quote; 2] => at += 2,
            [b'\\', ..] if has_escapes => at += 2,
            [first, ..] if *first == quote => return at + 1,
            _ => at += 1,
        }
    }
}

/// Replaces IN lists of constants, and the rows after VALUES.
fn folded<'a>(mut tokens: &[Token<'a>]) -> Vec<Token<'a>> {
    use Token::{Keyword, Literal, Symbol, Word};
    let is_constant = |token: &Token<'_>| matches!(token, Literal | Keyword("NULL") | Symbol("(" | ")" | "," | ";"));
    let mut all = vec![];
    while let [first, rest @ ..] = tokens {
        let is_next_row = matches!(all[..], [.., Keyword("VALUES"), Symbol(FOLDED), Symbol(",")]);
        let is_row = is_next_row || all.last() == Some(&Keyword("VALUES"));
        if *first == Symbol("(") && (is_row || all.last() == Some(&Keyword("IN"))) {
            let (list, after) = tokens.split_at(list_length(tokens));
            // `VALUES(column)` is a function.
            let is_plain = !list.contains(&Keyword("SELECT")) && !matches!(list, [_, Word(_) | Token::Quoted(_), _]);
            if is_row && is_plain || list.iter().all(is_constant) {
                all.truncate(all.len() - if is_next_row { 2 } else { 0 });
                all.push(Symbol(FOLDED));
                tokens = after;
                continue;
            }
        }
        all.push(*first);
        tokens = rest;
    }
    all
}

/// The number of tokens up to the parenthesis that closes the first one, or to the end.
fn list_length(tokens: &[Token<'_>]) -> usize {
    let mut depth = 0;
    let closes = |token: &Token<'_>| {
        depth += i32::from(*token == Token::Symbol("(")) - i32::from(*token == Token::Symbol(")"));
        depth == 0
    };
    tokens.iter().position(closes).map_or(tokens.len(), |at| at + 1)
}

fn printed(tokens: &[Token<'_>]) -> String {
    use Token::{Keyword, Literal, Quoted, Symbol, Word};
    let (mut text, mut previous) = (String::new(), Symbol("("));
    for token in tokens {
        let is_attached = matches!(
            (previous, token),
            (Symbol("(" | "[" | "." | "::" | "@" | "@@"), _)
                | (_, Symbol(")" | "]" | "," | ";" | "." | "::"))
                | (Word(_) | Quoted(_), Symbol("(" | "["))
        );
        text.extend((!is_attached).then_some(' '));
        match token {
            Keyword(part) | Quoted(part) | Symbol(part) => text.push_str(part),
            Word(word) => text.push_str(&word.to_ascii_lowercase()),
            Literal => text.push('?'),
        }
        previous = *token;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(sql: &str) -> String {
        digest(&Shape::of(sql)).1
    }

    #[test]
    fn literals_lists_and_spelling_do_not_matter() {
        let long = |item: &str| vec![item; 20_000].join(", ");
        let lists = ["1", "1, 2", "1,2,3", "-1, NULL, 'a'", "e'\\'', $a$)$a$", &long("7")];
        for list in lists {
            assert_eq!(text(&format!("select A from t /* x */ where b=-1 and c in({list});")), SELECT, "{list:.40}");
        }
        for rows in ["(1, 'a')", "(1, now()), (2, now())", "(1 + 1, NULL),(2, DEFAULT)", &long("(1, 'it''s')")] {
            assert_eq!(text(&format!("INSERT INTO t VALUES {rows}")), "INSERT INTO t VALUES (...)", "{rows:.40}");
        }
        assert_eq!(text("set @a = 'é' || 1.5"), "SET @a = ? || ?");
        assert_eq!(text("SELECT count(*) - 1 FROM t WHERE a IN (SELECT 2)"), "SELECT count(*) - ? FROM t WHERE a IN (SELECT ?)");
        assert_eq!(text(r#"SELECT "a""b" FROM t"#), r#"SELECT "a""b" FROM t"#);
        assert_ne!(digest(&Shape::of("SELECT a FROM t")).0, digest(&Shape::of("SELECT b FROM t")).0);
    }

    const SELECT: &str = "SELECT a FROM t WHERE b = ? AND c IN (...)";

    #[test]
    fn secrets_are_not_part_of_a_digest() {
        for sql in [
            "CREATE USER u IDENTIFIED BY hush",
            "UPDATE u SET password = 'it's hush'",
            "UPDATE u SET password = \"hush\" WHERE id = 1",
            "CREATE SECRET (TYPE s3, SECRET hush)",
            "SELECT * FROM \"s3://key:hush@bucket/a?signature=hush\"",
            "COPY t FROM 's3://key:hush@bucket/a'",
        ] {
            assert!(!text(sql).contains("hush"), "{sql}");
        }
        assert_eq!(text("SELECT password FROM u WHERE id = 7"), "SELECT password FROM u WHERE id = ?");
    }

    #[test]
    fn any_text_has_a_digest() {
        let pieces =
            ["'", "\"", "`", "$", "e", "\\", "é", "(", ")", "VALUES", " IN ", "-", "/*", ".", "1", ",", "\u{1}", "\0", "#"];
        for pair in pieces.iter().flat_map(|a| pieces.map(|b| format!("{a}{b}"))) {
            for sql in pieces.map(|c| format!("{pair}{c}")) {
                assert!(text(&sql).len() < 40, "{sql}");
            }
        }
    }
}
