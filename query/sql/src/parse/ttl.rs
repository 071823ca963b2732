//! The TTL clauses of CREATE TABLE and ALTER TABLE.

use sqlparser::tokenizer::Token;
use stoa_error::Cause;

use super::cursor::{Cursor, is_word};
use crate::{AlterTtl, SqlError, TtlClause};

/// `{MODIFY TTL ... | REMOVE TTL | PAUSE TTL | RESUME TTL}`, if it is next.
pub(super) fn alter(cursor: &mut Cursor<'_>) -> Result<Option<AlterTtl>, SqlError> {
    for (verb, change) in [("REMOVE", AlterTtl::Remove), ("PAUSE", AlterTtl::Pause), ("RESUME", AlterTtl::Resume)] {
        if cursor.take_two(verb, "TTL") {
            return Ok(Some(change));
        }
    }
    let mut rest = cursor.clone();
    if !rest.take_two("MODIFY", "TTL") {
        return Ok(None);
    }
    // `MODIFY ttl BIGINT` changes a column of that name.
    if rest.peek_at(1) != Some(&Token::Plus) && is_type(rest.clone()) {
        return Ok(None);
    }
    *cursor = rest;
    Ok(Some(AlterTtl::Modify(clause(cursor)?)))
}

fn is_type(mut cursor: Cursor<'_>) -> bool {
    ["AS", "STRUCT", "MAP"].iter().any(|word| is_word(cursor.peek(), word))
        || super::computed::serial(&mut cursor).is_some()
        || cursor.data_type().is_ok_and(|ty| crate::types::from_sql(&ty).is_ok())
}

/// `column [+ INTERVAL n unit] [TIME ZONE 'zone'] [DELETE]`, after TTL.
pub(super) fn clause(cursor: &mut Cursor<'_>) -> Result<TtlClause, SqlError> {
    cursor.take_token(&Token::Eq);
    let column = cursor.name()?;
    let (count, unit) = match cursor.take_token(&Token::Plus) {
        true => interval(cursor).ok_or_else(|| unsupported(cursor))?,
        false => (0, "SECOND".to_owned()),
    };
    let zone = match cursor.take_two("TIME", "ZONE").then(|| cursor.next()) {
        Some(Some(Token::SingleQuotedString(zone))) => Some(zone.clone()),
        Some(_) => return Err(cursor.error("expected a time zone, such as 'Europe/Berlin'")),
        None => None,
    };
    cursor.take("DELETE");
    if let Some(word) = ["ROLLUP", "WHERE", "GROUP", "TO", "RECOMPRESS"].iter().find(|word| is_word(cursor.peek(), word)) {
        return Err(cursor.error(&format!("TTL ... {word} is not supported")).because(Cause::NotSupported));
    }
    match cursor.peek() {
        None | Some(Token::Comma | Token::Word(_)) => Ok(TtlClause { column, count, unit, zone }),
        Some(_) => Err(unsupported(cursor)),
    }
}

/// `INTERVAL 30 DAY`, `INTERVAL '30' DAY` or `INTERVAL '30 days'`.
fn interval(cursor: &mut Cursor<'_>) -> Option<(u32, String)> {
    cursor.expect("INTERVAL").ok()?;
    let (Token::Number(text, _) | Token::SingleQuotedString(text)) = cursor.next()? else { return None };
    let (count, unit) = match text.split_whitespace().collect::<Vec<_>>()[..] {
        [count] => (count, cursor.word().ok()?.to_uppercase()),
        [count, unit] => (count, unit.to_uppercase()),
        _ => return None,
    };
    Some((count.parse().ok()?, unit.strip_suffix('S').unwrap_or(&unit).to_owned()))
}

fn unsupported(cursor: &Cursor<'_>) -> SqlError {
    let form = "use a column plus a non-negative integer of one unit, as in TTL ts + INTERVAL 30 DAY";
    cursor.error(&format!("this TTL expression is not supported: {form}")).because(Cause::NotSupported)
}
