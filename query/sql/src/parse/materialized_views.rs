//! CREATE, ALTER and REFRESH MATERIALIZED VIEW.

use sqlparser::tokenizer::TokenWithSpan;
use stoa_plan::names::TableName;

use super::cursor::{Cursor, is_word};
use super::views::{self, Header, Options};
use crate::token::Lines;
use crate::{MaterializedViewStatement, SqlError, Statement, file_tables, variables};

/// The first words of the storage and refresh options of other systems.
const OPTIONS: [&str; 11] =
    ["WITH", "USING", "TABLESPACE", "REFRESH", "BUILD", "ENGINE", "POPULATE", "TO", "PARTITION", "DISTRIBUTED", "PROPERTIES"];

/// The rest after `CREATE MATERIALIZED VIEW`.
pub(super) fn create(mut cursor: Cursor<'_>, options: Options, lines: &Lines<'_>) -> Result<Statement, SqlError> {
    if options.temporary {
        return Err(unsupported("a temporary materialized view", &cursor));
    }
    let Header { name, if_not_exists, columns } = views::header(&mut cursor, lines)?;
    if let Some(option) = OPTIONS.iter().find(|word| is_word(cursor.peek(), word)) {
        return Err(unsupported(&format!("the option {option} of a materialized view"), &cursor));
    }
    cursor.expect("AS")?;
    let tokens = without_data_clause(cursor.rest())?;
    // DDL gets constants in place of its variables before it is bound.
    if variables::has_references(tokens, lines.dialect) {
        return Err(unsupported("a variable or session function in a materialized view", &cursor));
    }
    if !file_tables::of_view(tokens.to_vec())?.1.is_empty() {
        return Err(unsupported("a materialized view over files", &cursor));
    }
    let query = views::definition(tokens, &columns, options.security, lines)?;
    let or_replace = options.or_replace;
    Ok(Statement::MaterializedView(MaterializedViewStatement::Create { name, or_replace, if_not_exists, query }))
}

/// The rest after `ALTER MATERIALIZED VIEW`.
pub(super) fn alter(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let if_exists = cursor.take_two("IF", "EXISTS");
    let name = cursor.table()?;
    if cursor.take_two("OWNER", "TO") {
        return Ok(super::session::done("view ownership is not supported: use GRANT"));
    }
    if !cursor.take_two("RENAME", "TO") {
        return Err(cursor.error("expected RENAME TO"));
    }
    let to = TableName::decode(&name).sibling(&cursor.name()?);
    cursor.expect_end()?;
    Ok(Statement::MaterializedView(MaterializedViewStatement::Rename { name, to, if_exists }))
}

/// `REFRESH MATERIALIZED VIEW [CONCURRENTLY] name [WITH DATA]`.
pub(super) fn refresh(tokens: &[TokenWithSpan]) -> Result<Statement, SqlError> {
    let mut cursor = Cursor::new(without_data_clause(tokens)?);
    ["REFRESH", "MATERIALIZED", "VIEW"].into_iter().try_for_each(|word| cursor.expect(word))?;
    cursor.take("CONCURRENTLY");
    let name = cursor.table()?;
    cursor.expect_end()?;
    Ok(Statement::MaterializedView(MaterializedViewStatement::Refresh { name }))
}

/// The tokens before `WITH DATA`. A view always equals its query, so it cannot be left unpopulated.
fn without_data_clause(tokens: &[TokenWithSpan]) -> Result<&[TokenWithSpan], SqlError> {
    let start_of = |words: &[&str]| {
        let start = tokens.len().checked_sub(words.len())?;
        tokens[start..].iter().zip(words).all(|(token, word)| is_word(Some(&token.token), word)).then_some(start)
    };
    match start_of(&["WITH", "NO", "DATA"]) {
        Some(start) => Err(unsupported("WITH NO DATA for a materialized view", &Cursor::new(&tokens[start..]))),
        None => Ok(&tokens[..start_of(&["WITH", "DATA"]).unwrap_or(tokens.len())]),
    }
}

fn unsupported(what: &str, cursor: &Cursor<'_>) -> SqlError {
    SqlError::unsupported(what).placed(cursor.place())
}
