//! `COPY` and `LOAD DATA`: rows of files into tables, and rows into files.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_admin::quote_identifier;
use stoa_error::Cause;

use super::cursor::{Cursor, is_word};
use super::{delimited, query};
use crate::token::{self, Lines};
use crate::{Copy, CopyFrom, FileOptions, OnDuplicate, QueryText, SqlError, Statement};

/// `COPY table [(columns)] FROM 'file' [options]`, `COPY table [(columns)] | (query) TO 'file' [options]`.
pub(super) fn copy(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let rows = if cursor.peek() == Some(&Token::LParen) {
        let inner = enclosed(&mut cursor)?;
        query(inner, lines)?
    } else {
        let start = cursor.rest();
        let table = cursor.table()?;
        let name_length = start.len() - cursor.rest().len();
        let columns = if cursor.peek() == Some(&Token::LParen) { cursor.names()? } else { vec![] };
        if cursor.take("FROM") {
            let path = path(&mut cursor)?;
            let options = options(&mut cursor)?;
            cursor.expect_end()?;
            return Ok(Statement::Copy(Copy::From(CopyFrom { table, columns, path, options, ..CopyFrom::default() })));
        }
        let quoted = |name: &str| Token::make_word(name, Some('"'));
        let items = columns.iter().flat_map(|name| [Token::Comma, quoted(name)]).skip(1);
        let name = start[..name_length].iter().map(|part| match &part.token {
            Token::Word(word) => quoted(&token::fold(&word.value, word.quote_style)),
            period => period.clone(),
        });
        let select = [Token::make_keyword("SELECT")].into_iter().chain(items).chain(columns.is_empty().then_some(Token::Mul));
        let tokens = select.chain([Token::make_keyword("FROM")]).chain(name);
        // The text is for display only.
        let list = if columns.is_empty() {
            "*".to_owned()
        } else {
            columns.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
        };
        let sql = format!("SELECT {list} FROM {}", quote_identifier(&table));
        QueryText::new(tokens.map(|token| TokenWithSpan::new(token, start[0].span)).collect(), sql)
    };
    cursor.expect("TO")?;
    let path = path(&mut cursor)?;
    let options = options(&mut cursor)?;
    cursor.expect_end()?;
    Ok(Statement::Copy(Copy::To { query: rows, path, options }))
}

/// What is between a parenthesis, which is next, and the one that closes it.
fn enclosed<'a>(cursor: &mut Cursor<'a>) -> Result<&'a [TokenWithSpan], SqlError> {
    let rest = cursor.rest();
    let mut depth = 0;
    let end = rest.iter().position(|token| {
        depth += match token.token {
            Token::LParen => 1,
            Token::RParen => -1,
            _ => 0,
        };
        depth == 0
    });
    let end = end.ok_or_else(|| cursor.error("missing closing parenthesis"))?;
    *cursor = Cursor::new(&rest[end + 1..]);
    Ok(&rest[1..end])
}

fn path(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    if is_word(cursor.peek(), "STDIN") || is_word(cursor.peek(), "STDOUT") || is_word(cursor.peek(), "PROGRAM") {
        return Err(cursor.error("expected a quoted file name; use `stoa load TABLE -` to read standard input"));
    }
    text(cursor).ok_or_else(|| cursor.error("expected a quoted file name"))
}

/// A text in quotes, if one is next.
pub(super) fn text(cursor: &mut Cursor<'_>) -> Option<String> {
    let text = match cursor.peek()? {
        Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) | Token::DoubleQuotedString(text) => text.clone(),
        _ => return None,
    };
    cursor.next();
    Some(text)
}

/// `[WITH] (FORMAT csv, HEADER, DELIMITER ';')`, or as in older PostgreSQL `[WITH] CSV HEADER DELIMITER ';'`.
fn options(cursor: &mut Cursor<'_>) -> Result<FileOptions, SqlError> {
    cursor.take("WITH");
    let listed = cursor.take_token(&Token::LParen);
    let mut found = vec![];
    while cursor.peek().is_some() {
        if listed && cursor.take_token(&Token::RParen) {
            return Ok(found);
        }
        let name = cursor.word()?.to_lowercase();
        if !listed && ["csv", "text", "parquet", "json", "arrow"].contains(&name.as_str()) {
            found.push(("format".to_owned(), name));
            continue;
        }
        if !cursor.take_token(&Token::Eq) && !listed {
            cursor.take("AS");
        }
        if cursor.take_token(&Token::LParen) {
            loop {
                found.push((name.clone(), value(cursor, true)?));
                if !cursor.take_token(&Token::Comma) {
                    break;
                }
            }
            cursor.expect_token(&Token::RParen)?;
        } else {
            found.push((name, value(cursor, listed)?));
        }
        if listed && !cursor.take_token(&Token::Comma) && cursor.peek() != Some(&Token::RParen) {
            return Err(cursor.error("expected ',' or ')'"));
        }
    }
    if listed { Err(cursor.error("expected ')'")) } else { Ok(found) }
}

/// The value of an option, nothing if none follows; `words`: it may be a word.
pub(super) fn value(cursor: &mut Cursor<'_>, words: bool) -> Result<String, SqlError> {
    if let Some(text) = text(cursor) {
        return Ok(text);
    }
    match cursor.peek() {
        Some(Token::Number(number, _)) => {
            cursor.next();
            Ok(number.clone())
        }
        Some(Token::Word(_)) if words => cursor.word(),
        _ => Ok(String::new()),
    }
}

/// `LOAD DATA [LOCAL] INFILE 'file' INTO TABLE table ...`, as in MySQL.
pub(super) fn load_data(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    cursor.expect("DATA")?;
    let _ = cursor.take("LOW_PRIORITY") || cursor.take("CONCURRENT");
    let local = cursor.take("LOCAL");
    cursor.expect("INFILE")?;
    let path = path(&mut cursor)?;
    let on_duplicate = match () {
        () if cursor.take("REPLACE") => OnDuplicate::Replace,
        () if cursor.take("IGNORE") => OnDuplicate::Skip,
        () => OnDuplicate::Refuse,
    };
    cursor.expect("INTO")?;
    cursor.expect("TABLE")?;
    let table = cursor.table()?;
    let mut options = vec![];
    let mut set = |name: &str, value: String| options.push((name.to_owned(), value));
    if let Some(encoding) = delimited::encoding(&mut cursor)? {
        set("encoding", encoding);
    }
    if cursor.take("FIELDS") || cursor.take("COLUMNS") {
        // The default of MySQL; a later one wins.
        set("escape", "\\".into());
        for (name, value) in delimited::fields(&mut cursor)? {
            set(&name, value);
        }
    }
    let terminator = line_terminator(&mut cursor)?;
    if lines.dialect.has_mysql_column_types() {
        set("mysql_fields", "true".into());
        set("keep_cr", (terminator == "\n").to_string());
    }
    if cursor.take("IGNORE") {
        set("skip", value(&mut cursor, false)?);
        set("header", "false".into());
        if !cursor.take("LINES") {
            cursor.expect("ROWS")?;
        }
    }
    let columns = if cursor.peek() == Some(&Token::LParen) { cursor.names()? } else { vec![] };
    if is_word(cursor.peek(), "SET") {
        return Err(cursor
            .error("SET is not supported: load another table, and INSERT ... SELECT from it")
            .because(Cause::NotSupported));
    }
    cursor.expect_end()?;
    Ok(Statement::Copy(Copy::From(CopyFrom { table, columns, path, options, load_data: true, local, on_duplicate })))
}

/// `[LINES [STARTING BY ''] [TERMINATED BY 'text']]`.
fn line_terminator(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let mut terminator = "\n".to_owned();
    if cursor.take("LINES") {
        for (name, value) in delimited::lines(cursor)? {
            match (name.as_str(), value.as_str()) {
                ("terminator", "\n" | "\r\n" | "\r") => terminator = value,
                _ => return Err(cursor.error("custom line terminators and prefixes are not supported")),
            }
        }
    }
    Ok(terminator)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse;

    fn from(sql: &str) -> (String, Vec<String>, String, Vec<String>) {
        match parse(sql).unwrap().remove(0) {
            Statement::Copy(Copy::From(CopyFrom { table, columns, path, options, .. })) => {
                (table, columns, path, options.iter().map(|(name, value)| format!("{name}={value}")).collect())
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn copy_is_taken_as_people_of_several_systems_write_it() {
        let read =
            |options: &[&str]| ("t".to_owned(), vec![], "x.csv".to_owned(), options.iter().map(|o| (*o).to_owned()).collect());
        assert_eq!(from("COPY t FROM 'x.csv'"), read(&[]));
        assert_eq!(
            from("COPY t FROM 'x.csv' WITH (FORMAT csv, HEADER, DELIMITER ';')"),
            read(&["format=csv", "header=", "delimiter=;"])
        );
        assert_eq!(from("COPY t FROM 'x.csv' CSV HEADER NULL AS 'NA'"), read(&["format=csv", "header=", "null=NA"]));
        assert_eq!(from("COPY t FROM 'x.csv' (NULL ('a', 'b'), SKIP 3)"), read(&["null=a", "null=b", "skip=3"]));
        let mysql = "LOAD DATA LOCAL INFILE 'x.csv' INTO TABLE t FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '\"' \
                     LINES TERMINATED BY '\\n' IGNORE 1 LINES";
        assert_eq!(from(mysql), read(&["escape=\\", "delimiter=,", "quote=\"", "skip=1", "header=false"]));
        assert_eq!(from("COPY t (b, a) FROM 'x.csv'").1, ["b", "a"]);
        for (sql, expected) in [
            ("LOAD DATA LOCAL INFILE 'x' REPLACE INTO TABLE t", (true, OnDuplicate::Replace)),
            ("LOAD DATA INFILE 'x' IGNORE INTO TABLE t", (false, OnDuplicate::Skip)),
            (mysql, (true, OnDuplicate::Refuse)),
        ] {
            let Statement::Copy(Copy::From(load)) = parse(sql).unwrap().remove(0) else { panic!("{sql}") };
            assert_eq!((load.local, load.on_duplicate), expected, "{sql}");
        }
    }

    #[test]
    fn copy_writes_tables_and_queries() {
        for (sql, rows) in [
            ("COPY t TO 'x.parquet'", "SELECT * FROM \"t\""),
            ("COPY t (a) TO 'x.parquet'", "SELECT \"a\" FROM \"t\""),
            ("COPY (SELECT (1) AS a) TO 'x.parquet'", "SELECT (1) AS a"),
        ] {
            let Statement::Copy(Copy::To { query, path, options }) = parse(sql).unwrap().remove(0) else { panic!("{sql}") };
            assert_eq!((query.sql(), path.as_str(), options), (rows, "x.parquet", vec![]));
        }
        for sql in [
            "COPY t",
            "COPY t FROM STDIN",
            "COPY t TO 'x' (FORMAT",
            "COPY (SELECT 1 TO 'x'",
            "COPY t FROM x",
            "LOAD DATA INFILE 'x' INTO TABLE t SET a = 1",
        ] {
            assert!(parse(sql).is_err(), "{sql}");
        }
    }
}
