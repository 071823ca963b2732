//! Schemas of other systems: where there is no database of the name, `public.t` and `main.t` are the tables of the session's, and functions are
//! found without `pg_catalog`.

use std::borrow::Cow;

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::dialect::StoredSql;
use crate::token::{Lines, lex};

/// What PostgreSQL, and what SQLite and DuckDB call the schema of a new session.
pub const DEFAULT_SCHEMAS: [&str; 2] = ["public", "main"];
/// The schema of PostgreSQL's functions.
pub(crate) const FUNCTIONS: &str = "pg_catalog";

/// Whether a text may name a table of such a schema.
fn may_name(sql: &str, schema: &str) -> bool {
    let ends = |before: &[u8]| {
        let before = before.strip_suffix(b"\"").or_else(|| before.strip_suffix(b"`")).unwrap_or(before);
        before.len().checked_sub(schema.len()).is_some_and(|start| before[start..].eq_ignore_ascii_case(schema.as_bytes()))
    };
    memchr::memchr_iter(b'.', sql.as_bytes()).any(|point| ends(&sql.as_bytes()[..point]))
}

/// The text with blanks in the place of these schemas, so that all else stays in its place. `is_database`: whether there is one of a name.
///
/// Sessions do not call this: they resolve qualified names, which then skip CTEs and temporary tables.
#[must_use]
pub fn without_schemas<'s>(sql: &'s str, is_database: &dyn Fn(&str) -> bool) -> Cow<'s, str> {
    let schemas: Vec<&str> =
        DEFAULT_SCHEMAS.into_iter().chain([FUNCTIONS]).filter(|schema| may_name(sql, schema) && !is_database(schema)).collect();
    let dialect = StoredSql::decode(sql).dialect;
    let Some(tokens) = (!schemas.is_empty()).then(|| lex(sql, dialect).ok()).flatten() else { return Cow::Borrowed(sql) };
    let lines = Lines::new(sql);
    let mut text = sql.to_owned();
    for statement in tokens.split(|token| token.token == Token::SemiColon) {
        for schema in &schemas {
            for at in qualifiers(statement, schema) {
                let range = lines.offset(statement[at].span.start)..lines.offset(statement[at + 1].span.end);
                let blanks = " ".repeat(range.len());
                text.replace_range(range, &blanks);
            }
        }
    }
    Cow::Owned(text)
}

/// Where a schema stands before the name of a table or a function. Where the statement has another thing of that name too, such as an alias, it is none.
pub(crate) fn qualifiers(statement: &[TokenWithSpan], schema: &str) -> Vec<usize> {
    let is = |at: usize, wanted: &Token| statement.get(at).is_some_and(|token| token.token == *wanted);
    let is_named = |at: &usize| match &statement[*at].token {
        Token::Word(word) => word.value.eq_ignore_ascii_case(schema) && (*at == 0 || !is(at - 1, &Token::Period)),
        _ => false,
    };
    let found: Vec<usize> = (0..statement.len()).filter(is_named).collect();
    let is_right = |at: &usize| {
        is(at + 1, &Token::Period) && matches!(statement.get(at + 2), Some(TokenWithSpan { token: Token::Word(_), .. }))
    };
    match schema == FUNCTIONS {
        true => found.into_iter().filter(|at| is_right(at) && is(at + 3, &Token::LParen)).collect(),
        false if found.iter().all(is_right) => found,
        false => vec![],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_schema_is_the_database_of_the_session() {
        let read = |sql: &str| without_schemas(sql, &|name| name == "main").split_whitespace().collect::<Vec<_>>().join(" ");
        for (sql, plain) in [
            ("SELECT public.t.a FROM public.t", "SELECT t.a FROM t"),
            ("SELECT * FROM \"public\".\"T\" WHERE a = 'public.t'", "SELECT * FROM \"T\" WHERE a = 'public.t'"),
            ("SELECT * FROM main.t, other.public.t", "SELECT * FROM main.t, other.public.t"),
            ("SELECT public FROM t; SELECT * FROM public.t", "SELECT public FROM t; SELECT * FROM t"),
            ("SELECT public.a, b.a FROM t AS public, t AS b", "SELECT public.a, b.a FROM t AS public, t AS b"),
            ("SELECT pg_catalog.now(), pg_catalog.t", "SELECT now(), pg_catalog.t"),
        ] {
            assert_eq!(read(sql), plain);
        }
        let sql = "SELECT x FROM public.t WHERE";
        assert_eq!(without_schemas(sql, &|_| false).len(), sql.len());
    }
}
