//! MySQL's options of ALTER TABLE that leave the definition as it is.

use sqlparser::tokenizer::Token;

use super::cursor::{Cursor, is_word};
use crate::{AlterTable, SqlError};

/// Takes one option, if it is next.
pub(super) fn option(cursor: &mut Cursor<'_>) -> Result<Option<AlterTable>, SqlError> {
    if cursor.take("AUTO_INCREMENT") {
        cursor.take_token(&Token::Eq);
        let next = if let Some(Token::Number(digits, _)) = cursor.peek() { digits.parse::<i64>().ok() } else { None };
        let next = next.ok_or_else(|| cursor.error("expected an integer in the range of BIGINT"))?;
        cursor.next();
        return Ok(Some(AlterTable::RestartAutoIncrement(next)));
    }
    if cursor.take("ALGORITHM") || cursor.take("LOCK") {
        cursor.take_token(&Token::Eq);
        // LOCK needs no clause: a statement that blocks writes warns with or without it.
        let is_instant = matches!(cursor.word()?.as_str(), "instant" | "nocopy");
        return Ok(Some(if is_instant { AlterTable::ExpectOnline } else { AlterTable::Compound(vec![]) }));
    }
    if cursor.take_two("ORDER", "BY") {
        loop {
            cursor.name()?;
            let _ = cursor.take("ASC") || cursor.take("DESC");
            if !cursor.take_token(&Token::Comma) {
                let notice = "ORDER BY is ignored: a query without ORDER BY returns rows in any order";
                return Ok(Some(AlterTable::Notice(notice.to_owned())));
            }
        }
    }
    if cursor.take("FORCE") {
        return Ok(Some(AlterTable::Notice("FORCE is ignored: use OPTIMIZE TABLE t FULL to rewrite a table".to_owned())));
    }
    if names_partition(cursor) {
        return Err(SqlError::unsupported("changing a PARTITION"));
    }
    let silent =
        [("REMOVE", "PARTITIONING"), ("DISABLE", "KEYS"), ("ENABLE", "KEYS"), ("WITH", "VALIDATION"), ("WITHOUT", "VALIDATION")];
    Ok(silent.into_iter().any(|(first, second)| cursor.take_two(first, second)).then(|| AlterTable::Compound(vec![])))
}

/// A column may be called `partition` too.
fn names_partition(cursor: &Cursor<'_>) -> bool {
    let (verb, next) = (cursor.peek(), cursor.peek_at(2));
    let is_name = matches!(next, Some(Token::Word(_))) && !is_word(next, "CASCADE") && !is_word(next, "RESTRICT");
    is_word(cursor.peek_at(1), "PARTITION")
        && (["TRUNCATE", "REORGANIZE", "COALESCE", "EXCHANGE"].iter().any(|word| is_word(verb, word))
            || is_word(verb, "DROP") && is_name
            || is_word(verb, "ADD") && next == Some(&Token::LParen))
}
