//! PIVOT and UNPIVOT, as the text of a query. A PIVOT without a list of values has a query run for them, before the statement is planned.

use sqlparser::ast::{
    Expr, ExprWithAlias, Function, Ident, NullInclusion, PivotValueSource, TableAlias, TableFactor, visit_expressions,
};

use super::defined::without_places;
use super::reshaped::{list, text};
use super::view_text::quoted;
use super::{Binder, Instants, shorthand};
use crate::SqlError;
use crate::pivots::GROUPS;
use crate::token::{self, folded};

/// Columns that the values of a query may make: each costs a pass over every row.
const MAX_VALUES: usize = 1000;

/// Whether an alias stands for the GROUP BY of a PIVOT statement.
pub(super) fn names_groups(alias: &TableAlias) -> bool {
    alias.name.value == GROUPS
}

impl Binder<'_> {
    /// `t PIVOT (sum(x) FOR c IN (1, 2))`: an aggregate with a FILTER for each value, for groups of all other columns.
    pub(super) fn pivoted(&mut self, factor: &TableFactor) -> Result<String, SqlError> {
        let TableFactor::Pivot { table, aggregate_functions, value_column, value_source, default_on_null, alias } = factor else {
            return Err(SqlError::unsupported("PIVOT"));
        };
        let mut items = match alias.as_ref().filter(|alias| names_groups(alias)) {
            Some(groups) => groups.columns.iter().map(|column| column.name.to_string()).collect(),
            None => vec![others(&columns(aggregate_functions.iter().map(|call| &call.expr).chain(value_column)))],
        };
        for value in &self.pivot_values(table, value_column, value_source)? {
            for call in aggregate_functions {
                let Expr::Function(Function { filter: None, over: None, .. }) = &call.expr else {
                    return Err(SqlError::new(format!("PIVOT takes aggregates, not {}", call.expr)));
                };
                let name = match &call.alias {
                    Some(alias) => format!("{}_{}", label(value), folded(alias)),
                    None if aggregate_functions.len() > 1 => format!("{}_{}", label(value), call.expr),
                    None => label(value),
                };
                let condition = match &value_column[..] {
                    [column] => format!("{column} IS NOT DISTINCT FROM {}", value.expr),
                    several => format!("({}) = {}", list(several.iter().map(ToString::to_string)), value.expr),
                };
                let filtered = format!("{} FILTER (WHERE {condition})", call.expr);
                let filtered =
                    default_on_null.as_ref().map_or(filtered.clone(), |other| format!("coalesce({filtered}, {other})"));
                items.push(format!("{filtered} AS {}", quoted(&name)));
            }
        }
        Ok(format!("SELECT {} FROM {table} GROUP BY ALL", list(items)))
    }

    /// The values that become columns; of several keys all combinations.
    fn pivot_values(
        &mut self,
        table: &TableFactor,
        keys: &[Expr],
        source: &PivotValueSource,
    ) -> Result<Vec<ExprWithAlias>, SqlError> {
        let queries: Vec<String> = match source {
            PivotValueSource::List(values) => return Ok(values.clone()),
            PivotValueSource::Subquery(query) if keys.len() == 1 => vec![query.to_string()],
            PivotValueSource::Subquery(_) => {
                return Err(SqlError::unsupported("a query for the values of several columns of PIVOT"));
            }
            PivotValueSource::Any(order) => {
                let order = if order.is_empty() { "1".to_owned() } else { list(order.iter().map(ToString::to_string)) };
                keys.iter().map(|key| format!("SELECT {key} FROM {table} GROUP BY 1 ORDER BY {order}")).collect()
            }
        };
        let mut rows: Vec<Vec<Expr>> = vec![vec![]];
        for query in queries {
            let values = self.texts_of(&query)?;
            if rows.len() * values.len() > MAX_VALUES {
                return Err(SqlError::new(format!(
                    "PIVOT would make columns of more than {MAX_VALUES} values: list them, or use GROUP BY"
                )));
            }
            let with = |row: &Vec<Expr>, value: &String| [&row[..], &[shorthand::text(value)]].concat();
            rows = rows.iter().flat_map(|row| values.iter().map(|value| with(row, value))).collect();
        }
        let value = |mut row: Vec<Expr>| if row.len() == 1 { row.swap_remove(0) } else { Expr::Tuple(row) };
        Ok(rows.into_iter().map(|row| ExprWithAlias { expr: value(row), alias: None }).collect())
    }

    /// The values of a query as texts, without NULL and each once; of too many, one more than are allowed.
    fn texts_of(&mut self, query: &str) -> Result<Vec<String>, SqlError> {
        if self.definition.is_some() {
            return Err(SqlError::new("a view keeps its columns, so that its PIVOT lists the values: FOR column IN (1, 2)"));
        }
        self.timeless = false;
        let text = format!(
            "SELECT CAST(v AS TEXT) FROM (SELECT v, row_number() OVER () AS n FROM ({query}) AS q(v)) AS r WHERE v IS NOT NULL \
             GROUP BY v ORDER BY min(n) LIMIT {}",
            MAX_VALUES + 1
        );
        let mut binder = Binder::new(self.catalog, self.dialect);
        binder.named = self.named.iter().map(super::with::Named::for_other_statement).collect();
        let (query, _) = binder.bind(&token::parse_query(&without_places(&text)?)?, Instants::Shown)?;
        self.catalog.texts(query)
    }
}

/// The columns that expressions read, each once.
fn columns<'e>(expressions: impl IntoIterator<Item = &'e Expr>) -> Vec<Ident> {
    let mut names: Vec<Ident> = vec![];
    for expr in expressions {
        // Visits never break off.
        let _ = visit_expressions(expr, |part| {
            let name = match part {
                Expr::Identifier(name) => Some(name),
                Expr::CompoundIdentifier(parts) => parts.last(),
                _ => None,
            };
            if let Some(name) = name.filter(|name| names.iter().all(|known| folded(known) != folded(name))) {
                names.push(name.clone());
            }
            std::ops::ControlFlow::<()>::Continue(())
        });
    }
    names
}

/// All columns but some.
fn others(without: &[Ident]) -> String {
    if without.is_empty() { "*".to_owned() } else { format!("* EXCLUDE ({})", list(without.iter().map(ToString::to_string))) }
}

/// How a value names a column.
fn label(value: &ExprWithAlias) -> String {
    match (&value.alias, &value.expr) {
        (Some(alias), _) => folded(alias),
        (None, Expr::Value(written)) => written.value.clone().into_string().unwrap_or_else(|| written.value.to_string()),
        (None, Expr::Identifier(name)) => folded(name),
        (None, Expr::CompoundIdentifier(parts)) => parts.last().map(folded).unwrap_or_default(),
        (None, Expr::Tuple(values)) => {
            let label = |value: &Expr| self::label(&ExprWithAlias { expr: value.clone(), alias: None });
            values.iter().map(label).collect::<Vec<_>>().join("_")
        }
        (None, other) => other.to_string(),
    }
}

/// `t UNPIVOT (value FOR name IN (a, b))`: each row once for each of the columns.
pub(super) fn unpivoted(factor: &TableFactor) -> Result<String, SqlError> {
    const NUMBER: &str = "\"number of the column\"";
    let TableFactor::Unpivot { table, value, name, columns: written, null_inclusion, .. } = factor else {
        return Err(SqlError::unsupported("UNPIVOT"));
    };
    let Expr::Identifier(value) = value else {
        return Err(SqlError::new("UNPIVOT makes one column of values: UNPIVOT (value FOR name IN (a, b))"));
    };
    let case = |of: &dyn Fn(&ExprWithAlias) -> String| {
        let branches = written.iter().enumerate().map(|(at, column)| format!("WHEN {} THEN {}", at + 1, of(column)));
        format!("CASE {NUMBER} {} END", branches.collect::<Vec<_>>().join(" "))
    };
    let names = case(&|column| text(&label(column)));
    let values = case(&|column| column.expr.to_string());
    let mut gone = columns(written.iter().map(|column| &column.expr));
    gone.push(Ident::with_quote('"', NUMBER.trim_matches('"')));
    let count = written.len();
    let all = format!(
        "SELECT {}, {names} AS {name}, {values} AS {value} FROM {table} CROSS JOIN generate_series(1, {count}) AS n({NUMBER})",
        others(&gone)
    );
    Ok(match null_inclusion {
        Some(NullInclusion::IncludeNulls) => all,
        _ => format!("SELECT * FROM ({all}) AS \"unpivoted\" WHERE {value} IS NOT NULL"),
    })
}
