//! The field list of CREATE PIPELINE: `(a, @v, @)` or `(a <- x::y DEFAULT 0, @v <- %)`.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_plan::names;
use stoa_plan::pipeline::RecordFormat;

use crate::SqlError;
use crate::parse::cursor::Cursor;
use crate::parse::delimited::string;
use crate::statement::pipeline::{FieldMapping, FieldTarget};

/// Separates a lone `@` from the character after it. The tokenizer reads `@,b` and `@)` as one word.
pub(super) fn split_at_signs(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let mut split = Vec::with_capacity(tokens.len());
    for token in tokens {
        if let Token::Word(word) = &token.token
            && let Some(after) = word.value.strip_prefix('@').filter(|_| word.quote_style.is_none())
            && let Some(rest) = after.strip_prefix([',', ')', '<', '\n', '\r', '\t'])
        {
            let symbols = [(',', Token::Comma), (')', Token::RParen), ('<', Token::Lt)];
            let symbol = symbols.into_iter().find(|(character, _)| after.starts_with(*character)).map(|(_, symbol)| symbol);
            let rest = match rest {
                "" => None,
                "@" => Some(Token::AtSign),
                word => Some(Token::make_word(word, None)),
            };
            split.extend(
                [Some(Token::AtSign), symbol, rest].into_iter().flatten().map(|part| TokenWithSpan::new(part, token.span)),
            );
        } else {
            split.push(token.clone());
        }
    }
    split
}

/// The list after its opening parenthesis. Columns may be qualified with `table`.
pub(super) fn list(cursor: &mut Cursor<'_>, table: &str) -> Result<Vec<FieldMapping>, SqlError> {
    let mut fields = vec![];
    loop {
        let mut field = FieldMapping { target: target(cursor, table)?, path: None, default: None };
        if cursor.take_token(&Token::Lt) {
            cursor.expect_token(&Token::Minus)?;
            field.path = Some(path(cursor)?);
            field.default = cursor.take("DEFAULT").then(|| literal(cursor)).transpose()?;
        }
        fields.push(field);
        if cursor.take_token(&Token::RParen) {
            return Ok(fields);
        }
        if !cursor.take_token(&Token::Comma) {
            return Err(cursor.error("expected ',' or ')' after a field of the form column or column <- a::b"));
        }
    }
}

/// CSV fields have no paths.
pub(super) fn check_format(fields: &[FieldMapping], format: &RecordFormat) -> Result<(), SqlError> {
    if matches!(format, RecordFormat::Csv(_)) && fields.iter().any(|field| field.path.is_some()) {
        return Err(SqlError::new("a field mapping with <- requires FORMAT JSON, AVRO or PARQUET"));
    }
    Ok(())
}

fn target(cursor: &mut Cursor<'_>, table: &str) -> Result<FieldTarget, SqlError> {
    if let Some((name, length)) = cursor.peek().and_then(|first| crate::token::user_name(first, || cursor.peek_at(1))) {
        for _ in 0..length {
            cursor.next();
        }
        return Ok(FieldTarget::Variable(name));
    }
    if cursor.take_token(&Token::AtSign) {
        return Ok(FieldTarget::Discard);
    }
    let (place, first) = (cursor.place(), cursor.word()?);
    if !cursor.take_token(&Token::Period) {
        return Ok(FieldTarget::Column(first));
    }
    if first.to_lowercase() != names::parted(table).1.to_lowercase() {
        return Err(SqlError::at(format!("'{first}' is not the target table of the pipeline"), place));
    }
    cursor.name().map(FieldTarget::Column)
}

/// `%` or `[%::]a::b`. Member names keep their case.
pub(super) fn path(cursor: &mut Cursor<'_>) -> Result<Vec<String>, SqlError> {
    let mut names = vec![];
    let mut continues = !cursor.take_token(&Token::Mod) || cursor.take_token(&Token::DoubleColon);
    while continues {
        names.push(match cursor.peek() {
            Some(Token::Word(word)) => word.value.clone(),
            Some(Token::Number(name, _) | Token::SingleQuotedString(name)) => name.clone(),
            _ => return Err(cursor.error("expected a field name or %")),
        });
        cursor.next();
        continues = cursor.take_token(&Token::DoubleColon);
    }
    Ok(names)
}

/// The text of a literal; `None` for NULL.
fn literal(cursor: &mut Cursor<'_>) -> Result<Option<String>, SqlError> {
    // Digits convert to both BOOLEAN and integer columns.
    if let Some((_, text)) =
        [("NULL", None), ("TRUE", Some("1")), ("FALSE", Some("0"))].into_iter().find(|(word, _)| cursor.take(word))
    {
        return Ok(text.map(str::to_owned));
    }
    if let Ok(text) = string(cursor) {
        return Ok(Some(text));
    }
    let sign = if !cursor.take_token(&Token::Plus) && cursor.take_token(&Token::Minus) { "-" } else { "" };
    let Some(Token::Number(digits, _)) = cursor.peek() else { return Err(cursor.error("expected a literal after DEFAULT")) };
    cursor.next();
    Ok(Some(format!("{sign}{digits}")))
}
