//! `SUMMARIZE`: a row for each column of a query, with its bounds, distinct values and spread. All are computed in one pass.

use sqlparser::ast::{Query, SelectItem, SetExpr, SetOperator, SetQuantifier, TableAlias};
use stoa_plan::{DataType, Field};

use super::shorthand::{number, text};
use super::template::{self, column, derived, ident, item};
use super::{Queries, Relation};
use crate::SqlError;
use crate::rewrite::summaries::SUMMARY;
use crate::token::is_marker;

/// Each column becomes a branch of a UNION ALL.
const MAX_COLUMNS: usize = 1000;
/// What the templates of a column count as in the size of a statement.
const COLUMN_SIZE: usize = 200;

/// Whether a query in FROM stands for its summary.
pub(super) fn is_summary(alias: Option<&TableAlias>) -> bool {
    alias.is_some_and(|alias| is_marker(&alias.name, SUMMARY))
}

/// The statistics of a column `$1`, by their names in the result.
fn statistics(ty: DataType) -> [(&'static str, &'static str); 10] {
    let [min, max] = match ty {
        DataType::Binary => ["CAST(NULL AS TEXT)"; 2],
        ty if ty.is_json() || ty.is_nested() => ["min(CAST($1 AS TEXT))", "max(CAST($1 AS TEXT))"],
        _ => ["CAST(min($1) AS TEXT)", "CAST(max($1) AS TEXT)"],
    };
    let numeric = |template| if ty.is_numeric() { template } else { "CAST(NULL AS DOUBLE)" };
    [
        ("min", min),
        ("max", max),
        ("approx_unique", "approx_distinct($1)"),
        ("avg", numeric("CAST(avg($1) AS DOUBLE)")),
        ("std", numeric("CAST(stddev($1) AS DOUBLE)")),
        // The relative error of a sketch exceeds the whole spread of years or Unix times.
        ("q25", numeric("CAST(percentile_cont($1, 0.25) AS DOUBLE)")),
        ("q50", numeric("CAST(percentile_cont($1, 0.5) AS DOUBLE)")),
        ("q75", numeric("CAST(percentile_cont($1, 0.75) AS DOUBLE)")),
        ("count", "count(*)"),
        ("null_percentage", "round(100.0 * (count(*) - count($1)) / nullif(count(*), 0), 2)"),
    ]
}

/// One row with the statistics of all columns, and a UNION ALL that reads those of each.
fn summary(query: &Query, columns: &[Field]) -> Result<Query, SqlError> {
    let (mut totals, mut rows): (Vec<SelectItem>, _) = (vec![], vec![]);
    for (at, field) in columns.iter().enumerate() {
        let head = [("place", number(at)), ("column_name", text(&field.name)), ("column_type", text(&field.ty.name()))];
        let mut row = head.map(|(name, value)| item(value, ident(name))).to_vec();
        for (name, statistic) in statistics(field.ty) {
            let own = format!("{name} {at}");
            totals.push(item(template::expr(statistic, &[&column(format!("c{at}"))])?, ident(&own)));
            row.push(item(column(own), ident(name)));
        }
        rows.push(template::select("SELECT * FROM totals", row, None, &[])?.body);
    }
    let source = derived(query.clone(), "q", (0..columns.len()).map(|at| ident(format!("c{at}"))));
    let totals = derived(template::select("SELECT * FROM source", totals, Some(source), &[])?, "t", []);
    let mut all = template::query("WITH totals AS MATERIALIZED (SELECT * FROM source) SELECT 1", Some(totals), &[])?;
    let union =
        |left, right| Box::new(SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier: SetQuantifier::All, right });
    all.body = template::balanced(rows, &union).ok_or_else(|| SqlError::new("SUMMARIZE needs at least one column"))?;
    template::query("SELECT * EXCLUDE (place) FROM source ORDER BY place", Some(derived(all, "s", [])), &[])
}

impl Queries<'_, '_> {
    pub(super) fn summarized(&mut self, query: &Query) -> Result<Relation, SqlError> {
        let mut columns = self.query(query)?.columns;
        for field in &mut columns {
            field.ty = self.conversions().reported_type(&super::column(field));
        }
        if columns.len() > MAX_COLUMNS {
            return Err(SqlError::new(format!("SUMMARIZE takes at most {MAX_COLUMNS} columns")));
        }
        self.budget.charge(columns.len() * COLUMN_SIZE, self.columns)?;
        self.query(&summary(query, &columns)?)
    }
}
