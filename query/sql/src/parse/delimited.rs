//! The clauses of LOAD DATA and CREATE PIPELINE that describe delimited text. Each yields file options.

use sqlparser::tokenizer::Token;

use super::copy::text;
use super::cursor::{Cursor, is_word};
use crate::{FileOptions, SqlError};

/// `CHARACTER SET name`, as the name of an encoding.
pub(super) fn encoding(cursor: &mut Cursor<'_>) -> Result<Option<String>, SqlError> {
    if !cursor.take_two("CHARACTER", "SET") && !cursor.take("CHARSET") {
        return Ok(None);
    }
    let name = text(cursor).map_or_else(|| cursor.word(), Ok)?;
    let is_verbatim = name.starts_with("utf8") || name.eq_ignore_ascii_case("binary");
    Ok(Some(if is_verbatim { "utf-8".to_owned() } else { name.replace("latin1", "windows-1252") }))
}

/// `[TERMINATED BY s] [[OPTIONALLY] ENCLOSED BY s] [ESCAPED BY s]`, after FIELDS.
pub(super) fn fields(cursor: &mut Cursor<'_>) -> Result<FileOptions, SqlError> {
    let mut options = vec![];
    loop {
        let name = if cursor.take("TERMINATED") {
            "delimiter"
        } else if cursor.take("OPTIONALLY") || is_word(cursor.peek(), "ENCLOSED") {
            cursor.expect("ENCLOSED")?;
            "quote"
        } else if cursor.take("ESCAPED") {
            "escape"
        } else {
            return Ok(options);
        };
        options.push((name.to_owned(), by(cursor)?));
    }
}

/// `[STARTING BY s] [TERMINATED BY s]`, after LINES. An empty prefix is omitted.
pub(super) fn lines(cursor: &mut Cursor<'_>) -> Result<FileOptions, SqlError> {
    let mut options = vec![];
    while let Some((_, name)) =
        [("TERMINATED", "terminator"), ("STARTING", "prefix")].into_iter().find(|(word, _)| cursor.take(word))
    {
        let value = by(cursor)?;
        if name == "terminator" || !value.is_empty() {
            options.push((name.to_owned(), value));
        }
    }
    Ok(options)
}

/// `BY 'text'` or `BY X'01'`. A backslash is an ordinary character in Stoa's strings, but here it has MySQL's meaning.
fn by(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    by_with(cursor, |text| text.replace("\\t", "\t").replace("\\r", "\r").replace("\\n", "\n"))
}

/// The marker after NULL DEFINED. It is compared with fields as they are written, so `\null` contains no line break.
pub(super) fn null_marker(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    by_with(cursor, |text| text)
}

fn by_with(cursor: &mut Cursor<'_>, unescape: fn(String) -> String) -> Result<String, SqlError> {
    cursor.expect("BY")?;
    if let Some(Token::HexStringLiteral(digits)) = cursor.peek()
        && let Some(text) = crate::constants::bytes(digits).and_then(|bytes| String::from_utf8(bytes).ok())
    {
        cursor.next();
        return Ok(text);
    }
    Ok(unescape(string(cursor)?.replace("\\\\", "\\")))
}

/// A string in a place where no name can stand, so that double quotes are unambiguous.
pub(super) fn string(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let value = match cursor.peek() {
        Some(Token::Word(word)) if word.quote_style == Some('"') => word.value.clone(),
        Some(Token::DollarQuotedString(string)) => string.value.clone(),
        _ => return text(cursor).ok_or_else(|| cursor.error("expected a string")),
    };
    cursor.next();
    Ok(value)
}
