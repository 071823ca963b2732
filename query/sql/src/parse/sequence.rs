//! CREATE SEQUENCE and DROP SEQUENCE.

use sqlparser::tokenizer::Token;
use stoa_plan::names::TableName;

use super::Cursor;
use crate::{CreateSequence, SqlError, Statement};

/// Parses what follows `CREATE SEQUENCE`.
pub(super) fn create(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let if_not_exists = cursor.take("IF");
    if if_not_exists {
        cursor.expect("NOT")?;
        cursor.expect("EXISTS")?;
    }
    let mut sequence = CreateSequence { name: cursor.table()?, if_not_exists, ..CreateSequence::default() };
    if cursor.take("AS") {
        cursor.data_type()?;
    }
    while option(&mut cursor, &mut sequence)? {}
    cursor.expect_end()?;
    Ok(Statement::CreateSequence(sequence))
}

/// Parses what follows `DROP SEQUENCE`.
pub(super) fn drop(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let if_exists = cursor.take("IF");
    if if_exists {
        cursor.expect("EXISTS")?;
    }
    let mut names = vec![cursor.table()?];
    while cursor.take_token(&Token::Comma) {
        names.push(cursor.table()?);
    }
    cursor.expect_end()?;
    Ok(Statement::DropSequence { names, if_exists })
}

/// `START WITH 1`, `INCREMENT BY 1` and the like; whether there was one.
pub(super) fn option(cursor: &mut Cursor<'_>, sequence: &mut CreateSequence) -> Result<bool, SqlError> {
    let place = cursor.place();
    if cursor.take_two("SEQUENCE", "NAME") {
        // The sequence of a column is in the database of its table.
        let name = cursor.table()?;
        sequence.name = match TableName::decode(&name) {
            TableName { database: Some(schema), table: plain } if crate::DEFAULT_SCHEMAS.contains(&schema) => plain.to_owned(),
            _ => name,
        };
    } else if cursor.take("START") {
        cursor.take("WITH");
        sequence.start = Some(number(cursor)?);
    } else if cursor.take("INCREMENT") {
        cursor.take("BY");
        sequence.increment = number(cursor)?;
        if sequence.increment < 1 {
            return Err(SqlError::at("descending sequences are not supported: INCREMENT must be 1 or more", place));
        }
    } else if cursor.take("MINVALUE") {
        let least = number(cursor)?;
        sequence.start.get_or_insert(least);
    } else if cursor.take("MAXVALUE") {
        sequence.max = number(cursor)?;
    } else if cursor.take("CACHE") {
        number(cursor)?;
    } else if cursor.take("NO") || cursor.take("NOCYCLE") || cursor.take("NOCACHE") {
        let _ = ["MINVALUE", "MAXVALUE", "CYCLE", "CACHE"].into_iter().any(|word| cursor.take(word));
    } else {
        return Ok(false);
    }
    Ok(true)
}

fn number(cursor: &mut Cursor<'_>) -> Result<i64, SqlError> {
    let negative = cursor.take_token(&Token::Minus);
    let error = cursor.error("expected an integer");
    let Some(Token::Number(digits, _)) = cursor.next() else { return Err(error) };
    format!("{}{digits}", if negative { "-" } else { "" }).parse().map_err(|_| error)
}
