//! What stands between EXPLAIN and its query: `ANALYZE`, `(ANALYZE, FORMAT JSON)` as in PostgreSQL, `FORMAT = JSON` as in MySQL.

use sqlparser::tokenizer::Token;

use super::cursor::Cursor;
use crate::SqlError;

/// The options that a list in brackets may have.
const OPTIONS: [&str; 5] = ["ANALYZE", "ANALYSE", "OPTIMIZERS", "VERBOSE", "FORMAT"];

/// Whether the query is run, whether the answer is JSON, and whether it lists the optimizer passes.
pub(super) fn options(cursor: &mut Cursor<'_>) -> Result<(bool, bool, bool), SqlError> {
    let (mut analyze, mut json, mut optimizers) = (false, false, false);
    let mut inside = cursor.clone();
    if inside.take_token(&Token::LParen) && inside.peek_word().is_some_and(|word| OPTIONS.contains(&word.as_str())) {
        loop {
            if inside.take("FORMAT") {
                json = format(&mut inside)?;
            } else if inside.take("ANALYZE") || inside.take("ANALYSE") {
                analyze = is_on(&mut inside);
            } else if inside.take("OPTIMIZERS") {
                optimizers = is_on(&mut inside);
            } else if inside.take("VERBOSE") {
                is_on(&mut inside);
            } else {
                return Err(inside.error("expected ANALYZE, OPTIMIZERS, VERBOSE or FORMAT"));
            }
            if inside.take_token(&Token::RParen) {
                *cursor = inside;
                return Ok((analyze, json, optimizers));
            }
            inside.expect_token(&Token::Comma)?;
        }
    }
    loop {
        if cursor.take("ANALYZE") || cursor.take("ANALYSE") {
            analyze = true;
        } else if cursor.take("FORMAT") {
            cursor.expect_token(&Token::Eq)?;
            json = format(cursor)?;
        } else if !cursor.take("VERBOSE") {
            return Ok((analyze, json, optimizers));
        }
    }
}

/// A value behind an option, which is on without one.
fn is_on(cursor: &mut Cursor<'_>) -> bool {
    let is_off = cursor.take("FALSE") || cursor.take("OFF");
    if !is_off && !cursor.take("TRUE") {
        cursor.take("ON");
    }
    !is_off
}

fn format(cursor: &mut Cursor<'_>) -> Result<bool, SqlError> {
    let is_json = cursor.take("JSON");
    if is_json || cursor.take("TEXT") || cursor.take("TREE") || cursor.take("TRADITIONAL") {
        return Ok(is_json);
    }
    Err(cursor.error("expected the format JSON or TEXT"))
}

#[cfg(test)]
mod tests {
    use crate::{Statement, parse};

    #[test]
    fn the_options_of_explain() {
        for (sql, expected) in [
            ("EXPLAIN SELECT 1", (false, false)),
            ("EXPLAIN (SELECT 1)", (false, false)),
            ("EXPLAIN ANALYZE VERBOSE SELECT 1", (true, false)),
            ("EXPLAIN (ANALYZE, FORMAT JSON) SELECT 1", (true, true)),
            ("EXPLAIN (FORMAT text, VERBOSE off, ANALYZE FALSE) SELECT 1", (false, false)),
            ("EXPLAIN FORMAT = json SELECT 1", (false, true)),
            ("EXPLAIN ANALYZE FORMAT=JSON SELECT 1", (true, true)),
        ] {
            match &parse(sql).unwrap()[..] {
                [Statement::Explain { analyze, json, .. }] => assert_eq!((*analyze, *json), expected, "{sql}"),
                other => panic!("{sql}: {other:?}"),
            }
        }
        for (sql, why) in
            [("EXPLAIN (FORMAT XML) SELECT 1", "format JSON or TEXT"), ("EXPLAIN (ANALYZE, COST) SELECT 1", "VERBOSE or")]
        {
            assert!(parse(sql).unwrap_err().to_string().contains(why), "{sql}");
        }
    }
}
