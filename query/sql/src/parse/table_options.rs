//! The table options of MySQL, MariaDB and SingleStore, and `COMMENT ON`.

use sqlparser::tokenizer::Token;
use stoa_plan::names::qualified;

use super::cursor::{Cursor, is_word};
use super::{collations, copy, ignored, session};
use crate::{Alter, AlterTable, Computed, CreateTable, Declare, SqlError, Statement};

/// Tuning options that SHOW CREATE TABLE repeats.
const KEPT: &str = "AVG_ROW_LENGTH CHECKSUM DELAY_KEY_WRITE KEY_BLOCK_SIZE MAX_ROWS MIN_ROWS PACK_KEYS ROW_FORMAT \
    STATS_AUTO_RECALC STATS_PERSISTENT STATS_SAMPLE_PAGES";
/// Tuning options that only some servers could restore.
const DISCARDED: &str = "AUTOEXTEND_SIZE AUTOSTATS_CARDINALITY_MODE AUTOSTATS_ENABLED AUTOSTATS_HISTOGRAM_MODE AUTOSTATS_SAMPLING \
    COMPRESSION ENCRYPTION_KEY_ID ENGINE_ATTRIBUTE IETF_QUOTES INSERT_METHOD PAGE_CHECKSUM PAGE_COMPRESSED PAGE_COMPRESSION_LEVEL \
    PASSWORD SECONDARY_ENGINE SECONDARY_ENGINE_ATTRIBUTE SQL_MODE STORAGE TABLESPACE TABLE_CHECKSUM TRANSACTIONAL";
/// Options that matter unless they are off, and the consequence of ignoring each.
const WARNED: [(&str, &str); 6] = [
    ("ENCRYPTION", "the table is stored unencrypted"),
    ("ENCRYPTED", "the table is stored unencrypted"),
    ("CONNECTION", "the table does not read or write remote rows"),
    ("UNION", "the table does not contain the rows of other tables"),
    ("DATA DIRECTORY", "the table is stored in the data directory"),
    ("INDEX DIRECTORY", "indexes are stored in the data directory"),
];
const PARTITION_BY: &str = "PARTITION BY is ignored: rows are distributed by the shard key, values outside all partitions are \
    accepted, and statements cannot name a partition";

/// The options after the columns of a table.
pub(super) fn parse(cursor: &mut Cursor<'_>, table: &mut CreateTable) -> Result<(), SqlError> {
    loop {
        cursor.take_token(&Token::Comma);
        if collations::option(cursor, table)? || auto_increment(cursor, table)? {
            continue;
        }

        match alter_clause(cursor)? {
            Some(AlterTable::Declare(option)) => table.declared.push(option),
            Some(AlterTable::Notice(what)) => ignored::notice(cursor, table, what),
            Some(_) => {}
            None => return Ok(()),
        }
    }
}

/// Takes `AUTO_INCREMENT [=] n`, if it is next.
pub(super) fn auto_increment(cursor: &mut Cursor<'_>, table: &mut CreateTable) -> Result<bool, SqlError> {
    if !cursor.take("AUTO_INCREMENT") {
        return Ok(false);
    }
    let start = value(cursor)?.parse::<i64>().map_err(|_| cursor.error("AUTO_INCREMENT must be a BIGINT"))?;
    for column in &mut table.columns {
        if let Some(Computed::Numbered { sequence, .. }) = &mut column.computed {
            sequence.start = Some(start.max(1));
        }
    }
    Ok(true)
}

fn engine(cursor: &mut Cursor<'_>) -> Result<AlterTable, SqlError> {
    let name = value(cursor)?;
    let consequence = match name.to_ascii_uppercase().as_str() {
        "COLUMNSTORE" => return Ok(AlterTable::Compound(vec![])),
        "BLACKHOLE" => "inserted rows are stored",
        "MEMORY" | "HEAP" => "rows are stored on disk and survive a restart",
        "FEDERATED" | "MERGE" | "MRG_MYISAM" | "CONNECT" | "SPIDER" => "the table has only the rows that are inserted into it",
        _ => "all tables are columnar and transactional",
    };
    Ok(AlterTable::Notice(format!("ENGINE={name} is ignored: {consequence}")))
}

/// Takes an option other than AUTO_INCREMENT and the collation, if one is next.
pub(super) fn alter_clause(cursor: &mut Cursor<'_>) -> Result<Option<AlterTable>, SqlError> {
    if cursor.take("ENGINE") {
        return engine(cursor).map(Some);
    }
    if cursor.take("COMMENT") {
        cursor.take_token(&Token::Eq);
        return Ok(Some(AlterTable::Declare(Declare::Comment(comment(cursor)?))));
    }
    if cursor.take_two("PARTITION", "BY") {
        partitioning(cursor)?;
        return Ok(Some(AlterTable::Notice(PARTITION_BY.to_owned())));
    }
    // MariaDB quotes the options of storage engines.
    let Some(Token::Word(word)) = cursor.peek() else { return Ok(None) };
    let suffix = if is_word(cursor.peek_at(1), "DIRECTORY") { " DIRECTORY" } else { "" };
    let name = word.value.to_ascii_uppercase() + suffix;
    let [kept, discarded] = [KEPT, DISCARDED].map(|names| names.split(' ').any(|known| known == name));
    let warned = WARNED.iter().find(|(known, _)| *known == name);
    if !kept && !discarded && warned.is_none() {
        return Ok(None);
    }
    cursor.next();
    cursor.take("DIRECTORY");
    let value = value(cursor)?.to_ascii_uppercase();
    if let Some((_, consequence)) = warned.filter(|_| !["N", "NO", "DEFAULT"].contains(&value.as_str())) {
        return Ok(Some(AlterTable::Notice(format!("{name} is ignored: {consequence}"))));
    }
    let is_shown = kept && value != "DEFAULT" && value.chars().all(|c| c.is_ascii_alphanumeric());
    Ok(Some(AlterTable::Declare(Declare::Option(name, if is_shown { value } else { String::new() }))))
}

/// `[=] value`. A list in parentheses gives an empty value.
pub(super) fn value(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    cursor.take_token(&Token::Eq);
    let value = match cursor.peek() {
        Some(Token::LParen) => return list(cursor).map(|()| String::new()),
        Some(Token::Word(word)) => word.value.clone(),
        Some(Token::Number(digits, _)) => digits.clone(),
        _ => return copy::text(cursor).ok_or_else(|| cursor.error("expected the value of an option")),
    };
    cursor.next();
    let _ = ["K", "M", "G"].iter().any(|unit| cursor.take(unit));
    Ok(value)
}

/// Skips a list in parentheses.
fn list(cursor: &mut Cursor<'_>) -> Result<(), SqlError> {
    cursor.expect_token(&Token::LParen)?;
    loop {
        ignored::skip(cursor);
        if !cursor.take_token(&Token::Comma) {
            return cursor.expect_token(&Token::RParen);
        }
    }
}

/// Skips what follows PARTITION BY.
fn partitioning(cursor: &mut Cursor<'_>) -> Result<(), SqlError> {
    loop {
        cursor.take("LINEAR");
        if !["HASH", "KEY", "RANGE", "LIST"].iter().any(|method| cursor.take(method)) {
            return Err(cursor.error("expected HASH, KEY, RANGE or LIST"));
        }
        if !cursor.take("COLUMNS") && cursor.take("ALGORITHM") {
            value(cursor)?;
        }
        list(cursor)?;
        if cursor.take("PARTITIONS") || cursor.take("SUBPARTITIONS") {
            value(cursor)?;
        }
        if !cursor.take_two("SUBPARTITION", "BY") {
            return if is_word(cursor.peek_at(1), "PARTITION") { list(cursor) } else { Ok(()) };
        }
    }
}

/// The string after COMMENT.
pub(super) fn comment(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let text = match cursor.peek() {
        Some(Token::DollarQuotedString(text)) => text.value.clone(),
        Some(Token::Word(word)) if word.quote_style == Some('"') => word.value.clone(),
        _ => return copy::text(cursor).ok_or_else(|| cursor.error("expected a string after COMMENT")),
    };
    cursor.next();
    Ok(text)
}

/// `COMMENT ON {TABLE t | COLUMN t.c} IS {'text' | NULL}`. Dumps comment on other objects too, which is only a notice.
pub(super) fn comment_on(cursor: Cursor<'_>) -> Statement {
    commented(cursor).map_or_else(|| session::done("only comments on tables and columns are kept"), Statement::Alter)
}

fn commented(mut cursor: Cursor<'_>) -> Option<Alter> {
    cursor.take_two("COMMENT", "ON").then_some(())?;
    let of_column = cursor.take("COLUMN");
    (of_column || cursor.take("TABLE")).then_some(())?;
    let mut path = vec![cursor.word().ok()?];
    while cursor.take_token(&Token::Period) {
        path.push(cursor.word().ok()?);
    }
    cursor.expect("IS").ok()?;
    let text = if cursor.take("NULL") { String::new() } else { comment(&mut cursor).ok()? };
    cursor.expect_end().ok()?;
    let change = if of_column { Declare::ColumnComment(path.pop()?, text) } else { Declare::Comment(text) };
    let table = match &path[..] {
        [table] => table.clone(),
        [database, table] => qualified(database, table),
        _ => return None,
    };
    Some(Alter { if_exists: true, ..Alter::of(table, AlterTable::Declare(change)) })
}
