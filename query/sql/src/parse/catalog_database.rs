//! `CREATE DATABASE ... FROM ICEBERG`.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;
use super::delimited::string;
use crate::statement::catalog_database::{CatalogDatabase, IcebergCatalog};
use crate::statement::pipeline::{PipelineProperties, check_url};
use crate::{SqlError, Statement};

/// Whether the tokens begin a statement that may be one.
pub(crate) fn may_begin(tokens: &[TokenWithSpan]) -> bool {
    let mut cursor = Cursor::new(tokens);
    cursor.take_two("CREATE", "DATABASE") || cursor.take_two("CREATE", "SCHEMA")
}

/// `ICEBERG 'url' CONFIG 'json' [CREDENTIALS 'json']`, after FROM.
pub(super) fn create(mut cursor: Cursor<'_>, name: String, if_not_exists: bool) -> Result<Statement, SqlError> {
    cursor.expect("ICEBERG")?;
    let url = string(&mut cursor)?;
    check_url(&url)?;
    cursor.expect("CONFIG")?;
    let config = properties(&mut cursor, "CONFIG")?;
    let credentials = cursor.take("CREDENTIALS").then(|| properties(&mut cursor, "CREDENTIALS")).transpose()?;
    cursor.expect_end()?;
    let catalog = IcebergCatalog::new(url, config, credentials.unwrap_or_default())?;
    Ok(Statement::CatalogDatabase(Box::new(CatalogDatabase { name, if_not_exists, catalog })))
}

fn properties(cursor: &mut Cursor<'_>, clause: &str) -> Result<PipelineProperties, SqlError> {
    cursor.take_token(&Token::Eq);
    PipelineProperties::parse(clause, &string(cursor)?)
}
