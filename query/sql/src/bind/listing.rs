//! The query of a SHOW statement: rows of a table of `information_schema` under other column names.

use sqlparser::ast::{BinaryOperator, Expr, Value};
use stoa_plan::Query;

use super::shorthand::text;
use super::template::{self, column, derived, ident, item};
use super::{Binder, Instants};
use crate::token::on_deep_stack;
use crate::{Catalog, Dialect, ShowFilter, SqlError};

/// What a SHOW statement lists.
#[derive(Clone, Debug, Default)]
pub struct Listing<'a> {
    /// The table of `information_schema`.
    pub table: &'a str,
    /// Its columns that are shown, each with its name in the result.
    pub columns: Vec<(&'a str, String)>,
    /// Columns that must have a value.
    pub equal: Vec<(&'a str, String)>,
    /// The same, compared case-insensitively.
    pub equal_ignoring_case: Vec<(&'a str, String)>,
    /// The user's filter on the result.
    pub filter: Option<&'a ShowFilter>,
}

impl Listing<'_> {
    /// Binds the query.
    ///
    /// # Errors
    /// If the filter is invalid.
    pub fn bind(&self, catalog: &dyn Catalog) -> Result<Query, SqlError> {
        let always = || Expr::value(Value::Boolean(true));
        let stored = |name: &str| Expr::Identifier(name.into());
        let exact = self.equal.iter().map(|pair| ("$1 = $2", pair));
        let tests = exact.chain(self.equal_ignoring_case.iter().map(|pair| ("lower($1) = lower($2)", pair)));
        let tests = tests.map(|(test, (name, value))| template::expr(test, &[&stored(name), &text(value)]));
        let condition = template::joined(tests.collect::<Result<Vec<_>, _>>()?, &BinaryOperator::And).unwrap_or_else(always);
        let items = self.columns.iter().map(|(name, shown)| item(stored(name), ident(shown))).collect();
        let table = template::table(vec!["information_schema".into(), self.table.into()]);
        let rows = template::select("SELECT * FROM source WHERE $1", items, Some(table), &[&condition])?;
        let written = match self.filter {
            Some(ShowFilter::Where(condition)) => template::stored_tokens(condition)?,
            _ => vec![],
        };
        on_deep_stack(&written, || {
            // LIKE matches the name, which for routines follows the database.
            let filter = match (self.filter, self.columns.get(usize::from(self.table == "ROUTINES"))) {
                (Some(ShowFilter::Like(pattern)), Some((_, first))) => {
                    template::expr("lower($1) LIKE $2", &[&column(first), &text(&pattern.to_lowercase())])?
                }
                (Some(ShowFilter::Where(_)), _) => template::expr_of_tokens(&written)?,
                _ => always(),
            };
            let query = template::query("SELECT * FROM source WHERE $1", Some(derived(rows, "shown", [])), &[&filter])?;
            Ok(Binder::new(catalog, self.dialect(catalog)).bind(&query, Instants::Shown)?.0)
        })
    }

    /// A WHERE clause compares strings in the collation of the connection.
    fn dialect(&self, catalog: &dyn Catalog) -> Dialect {
        if let Some(ShowFilter::Where(_)) = self.filter
            && let Ok(setting) = catalog.variable(&crate::Variable::System("collation_connection".to_owned()))
            && let stoa_plan::Value::Str(name) = &setting.value
            && let Some(collation) = stoa_plan::Collation::written(name).filter(|collation| collation.ignores_case())
        {
            return Dialect::mysql("").with_collation(Some(collation));
        }
        Dialect::Stoa
    }
}
