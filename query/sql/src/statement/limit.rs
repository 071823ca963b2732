//! The top-level LIMIT of a query, which `sql_select_limit` and `SQL_CALC_FOUND_ROWS` depend on.

use sqlparser::ast::{LimitClause, SetExpr};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use crate::rewrite::tokenize;
use crate::token::keyword;
use crate::{QueryText, SqlError};

impl QueryText {
    /// Whether the query limits its own rows.
    ///
    /// # Errors
    /// If it cannot be parsed.
    pub fn has_limit(&self) -> Result<bool, SqlError> {
        if let Some(is_limited) = self.is_limited {
            return Ok(is_limited);
        }
        self.bound(|| {
            let tree = self.tree()?;
            let mut query = &*tree;
            loop {
                let unlimited = matches!(query.limit_clause, None | Some(LimitClause::LimitOffset { limit: None, .. }));
                match &*query.body {
                    _ if !unlimited || query.fetch.is_some() => return Ok(true),
                    SetExpr::Query(inner) => query = inner,
                    body => return Ok(matches!(body, SetExpr::Select(select) if select.top.is_some())),
                }
            }
        })
    }

    /// For `SELECT SQL_CALC_FOUND_ROWS ... LIMIT n`: a query that counts the rows without the LIMIT.
    #[must_use]
    pub fn found_rows_query(&self) -> Option<QueryText> {
        let (tokens, mut depth) = (self.counts_found_rows.then(|| self.tokens())?, 0);
        let limit = tokens.iter().position(|token| {
            depth += i32::from(token.token == Token::LParen) - i32::from(token.token == Token::RParen);
            depth == 0 && keyword(Some(token)) == Keyword::LIMIT
        })?;
        let template = tokenize("SELECT count(*) AS n FROM () AS unlimited").ok()?;
        let (before, after) = template.split_at(template.len() - 3);
        Some(QueryText::new([before, &tokens[..limit], after].concat(), self.sql()).of(self.dialect()))
    }
}
