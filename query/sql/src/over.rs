//! Queries over one table that no catalog has: the expressions of a definition, over rows that are about to be written.

use sqlparser::tokenizer::Token;
use stoa_admin::quote_identifier;
use stoa_plan::{Literal, Query};

use crate::parameters::Parameters;
use crate::rewrite;
use crate::token::Lines;
use crate::{Catalog, QueryText, SessionNames, SqlError, TableInfo, Variable, bind};

/// Binds a query that reads `table` only, and whether its plan can be kept, as [`crate::bind_query_once`] does.
///
/// # Errors
/// What is wrong with the query.
pub fn bind_over(sql: &str, table: &TableInfo, session: &SessionNames) -> Result<(Query, bool), SqlError> {
    let query = QueryText::new(rewrite::tokenize(sql)?, sql);
    bind::bind_stored(&query, &OneTable { table: Some(table), session, values: &[], parameters: None })
}

/// An expression in which a column has another name; `None` if it does not name that column.
/// It matches words, keywords included: [`crate::column_references`] resolves names and is the safe way to rename.
///
/// # Errors
/// If the text is none.
pub fn rename_column(expression: &str, from: &str, to: &str) -> Result<Option<String>, SqlError> {
    let tokens = rewrite::tokenize(expression)?;
    let (lines, mut renamed, mut end) = (Lines::new(expression), String::new(), 0);
    for (at, token) in tokens.iter().enumerate() {
        let Token::Word(word) = &token.token else { continue };
        let next = tokens.get(at + 1).map(|next| &next.token);
        // The name of a function, or of the table before that of a column.
        if !word.value.eq_ignore_ascii_case(from) || matches!(next, Some(Token::LParen | Token::Period)) {
            continue;
        }
        renamed.push_str(expression.get(end..lines.offset(token.span.start)).unwrap_or_default());
        renamed.push_str(&quote_identifier(to));
        end = lines.offset(token.span.end);
    }
    renamed.push_str(expression.get(end..).unwrap_or_default());
    Ok((end > 0).then_some(renamed))
}

/// A catalog with at most one table.
pub(crate) struct OneTable<'a> {
    pub(crate) table: Option<&'a TableInfo>,
    pub(crate) session: &'a SessionNames,
    /// The results of session functions.
    pub(crate) values: &'a [(Variable, Literal)],
    pub(crate) parameters: Option<&'a Parameters>,
}

impl Catalog for OneTable<'_> {
    fn table(&self, name: &str) -> Option<TableInfo> {
        self.table.filter(|table| table.name == name).cloned()
    }

    fn view(&self, _name: &str) -> Option<String> {
        None
    }

    fn refuses_functions(&self) -> Option<&'static str> {
        Some("a default, generated column, constraint or index")
    }

    fn names(&self) -> Vec<String> {
        Vec::new()
    }

    fn variable(&self, variable: &Variable) -> Result<Literal, SqlError> {
        let known = self.values.iter().find(|(own, _)| own == variable);
        known.map_or_else(|| crate::variables::unknown_value(variable), |(_, value)| Ok(value.clone()))
    }

    fn parameters(&self) -> Option<&Parameters> {
        self.parameters
    }

    fn session(&self) -> SessionNames {
        self.session.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_renamed_where_they_are_named() {
        let renamed = |text: &str| rename_column(text, "a", "New").unwrap();
        assert_eq!(renamed("A + t.a > a(1) AND b <> 'a'").as_deref(), Some("\"New\" + t.\"New\" > a(1) AND b <> 'a'"));
        assert_eq!(renamed("b + 1"), None);
    }
}
