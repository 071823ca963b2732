//! Substitutes table names in the text of DDL. The leader of a cluster receives statements as text, and knows temporary tables only by their
//! internal names.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_admin::quote_identifier;
use stoa_plan::names::TableName;

use super::alter;
use super::cursor::{Cursor, is_word};
use crate::SqlError;
use crate::dialect::StoredSql;
use crate::rewrite;
use crate::token::Lines;

/// The text of a statement that creates, changes or drops tables, with other table names and without TEMPORARY. `names` has pairs of old and
/// new name in the order of the text. Columns, keywords and queries are left alone.
///
/// # Errors
/// If the text is not such a statement.
pub fn rename_tables(statement: &str, names: &[(String, String)]) -> Result<String, SqlError> {
    let sql @ StoredSql { text: statement, dialect, .. } = StoredSql::decode(statement);
    let (tokens, lines) = (rewrite::tokenize_as(statement, dialect)?, Lines::new(statement).of(dialect));
    let (mut renamed, mut end) = (String::new(), 0);
    let mut replace = |tokens: &[TokenWithSpan], text: &str| {
        let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else { return };
        renamed.push_str(statement.get(end..lines.offset(first.span.start)).unwrap_or_default());
        renamed.push_str(text);
        end = lines.offset(last.span.end);
    };
    let header = tokens
        .iter()
        .take_while(|token| !["COMMENT", "TABLE", "INDEX", "TRUNCATE"].iter().any(|word| is_word(Some(&token.token), word)));
    for token in header.filter(|token| ["TEMPORARY", "TEMP", "LOCAL"].iter().any(|word| is_word(Some(&token.token), word))) {
        replace(std::slice::from_ref(token), "");
    }
    let mut names = names.iter().peekable();
    for mut cursor in places(Cursor::new(&tokens), &lines)? {
        let (start, written) = (cursor.rest(), cursor.table()?);
        let pair =
            names.next_if(|(from, _)| TableName::decode(from).table.eq_ignore_ascii_case(TableName::decode(&written).table));
        if let Some((_, to)) = pair.filter(|(from, to)| from != to) {
            replace(&start[..start.len() - cursor.rest().len()], &quote_identifier(to));
        }
    }
    renamed.push_str(statement.get(end..).unwrap_or_default());
    Ok(StoredSql { text: &renamed, ..sql }.encode())
}

/// A cursor at each table name.
fn places<'t>(mut cursor: Cursor<'t>, lines: &Lines<'_>) -> Result<Vec<Cursor<'t>>, SqlError> {
    let verb = cursor.peek_word().unwrap_or_default();
    cursor.next();
    if verb == "TRUNCATE" {
        cursor.take("TABLE");
        return Ok(vec![cursor]);
    }
    if cursor.take_two("ON", "COLUMN") {
        let end = cursor.rest().iter().rposition(|token| token.token == Token::Period).unwrap_or(0);
        return Ok(vec![Cursor::new(&cursor.rest()[..end])]);
    }
    let before_name =
        if cursor.take_two("UNIQUE", "INDEX") || super::indexes::created_kind(&mut cursor).is_some() { "ON" } else { "TABLE" };
    while !cursor.take(before_name) && cursor.next().is_some() {}
    let _ = cursor.take_two("IF", "EXISTS") || super::indexes::if_not_exists(&mut cursor);
    let _ = (verb == "ALTER" || before_name == "ON") && matches!(cursor.peek_at(1), Some(Token::Word(_))) && cursor.take("ONLY");
    let mut places = vec![cursor.clone()];
    cursor.table()?;
    match verb.as_str() {
        "ALTER" => places.extend(alter::rename_targets(cursor, lines)?),
        "CREATE" => {
            cursor.take_token(&Token::LParen);
            if cursor.take("LIKE") && matches!(cursor.peek(), Some(Token::Word(_))) {
                places.push(cursor);
            }
        }
        _ => {
            while cursor.take_token(&Token::Comma) || cursor.take("TO") {
                places.push(cursor.clone());
                cursor.table()?;
            }
        }
    }
    Ok(places)
}
