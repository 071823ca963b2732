//! Variables and session functions in DDL. A definition captures the values of variables and keeps its calls. The query of
//! CREATE TABLE AS binds both like any other query.

use stoa_columnstore::TableDef;
use stoa_sql::internal::{calls_session_function, capture_variables};
use stoa_sql::{ParsedStatement, Source, SourceBuf, Statement};

use super::Ddl;
use crate::Result;

/// Whether a default or a CHECK constraint of a table calls a session function.
#[must_use]
pub fn stores_session_function(def: &TableDef) -> bool {
    let defaults = (0..def.columns.len()).filter_map(|ordinal| def.computed(ordinal)?.expression());
    defaults.chain(def.checks.iter().map(|check| check.condition.as_str())).any(|text| calls_session_function(Source::of(text)))
}

impl Ddl<'_> {
    /// A statement whose definitions have the current values of their variables.
    pub(crate) fn capture_variables(&self, parsed: ParsedStatement) -> Result<ParsedStatement> {
        if !parsed.needs_inlining {
            return Ok(parsed);
        }
        let (source, catalog) = (Source::of(&parsed.text), self.writes.queries().view());
        let replaced = match self.needs_constants(&parsed.statement) {
            true => stoa_sql::inline_variables(source, &catalog)?,
            false => capture_variables(source, &catalog)?,
        };
        Ok(reparsed(replaced)?.unwrap_or(parsed))
    }

    /// Whether the query of CREATE TABLE AS does not bind. It may have a variable where only a constant can be, such as a file name.
    fn needs_constants(&self, statement: &Statement) -> bool {
        let Statement::CreateTableAs { query, .. } = statement else { return false };
        let bind = || {
            let own = self.writes.queries();
            match own.with_file_tables(statement)? {
                Some((queries, Statement::CreateTableAs { query, .. })) => {
                    Ok(stoa_sql::bind_table_query(&query, &queries.view())?)
                }
                _ => Ok(stoa_sql::bind_table_query(query, &own.view())?),
            }
        };
        self.writes.transactions().with_fresh_catalog(bind).is_err()
    }
}

/// The statement of a text whose variables were replaced.
pub(crate) fn reparsed(replaced: Option<SourceBuf>) -> Result<Option<ParsedStatement>> {
    replaced.map_or(Ok(None), |source| Ok(source.as_source().parse()?.pop()))
}
