//! The entry points of parsing. They are above the binder, because a constant DEFAULT is evaluated while its statement is parsed.

use crate::parse::{Script, script};
use crate::{ParsedStatement, Source, SqlError, Statement, bind};

/// Splits a text at its semicolons and parses each statement.
///
/// # Errors
/// The first statement that cannot be parsed, with line and column.
pub fn parse(sql: &str) -> Result<Vec<Statement>, SqlError> {
    Ok(Source::of(sql).parse()?.into_iter().map(|parsed| parsed.statement).collect())
}

/// As [`parse()`], with the text of each statement.
///
/// # Errors
/// As [`parse()`].
pub fn split(sql: &str) -> Result<Vec<(Statement, String)>, SqlError> {
    Ok(Source::of(sql).parse()?.into_iter().map(|parsed| (parsed.statement, parsed.text)).collect())
}

impl Source<'_> {
    /// As [`split`].
    ///
    /// # Errors
    /// As [`parse()`].
    pub fn parse(self) -> Result<Vec<ParsedStatement>, SqlError> {
        Ok(self.script()?.statements)
    }

    pub(crate) fn script(self) -> Result<Script, SqlError> {
        script(self, bind::constant)
    }
}
