//! PIVOT and UNPIVOT, as queries. A PIVOT without a list of values has a query run for them, before the statement is planned.

use sqlparser::ast::{
    CaseWhen, ExcludeSelectItem, Expr, ExprWithAlias, Function, Ident, NullInclusion, ObjectName, OrderByKind, PivotValueSource,
    Query, SelectItem, TableAlias, TableFactor, WildcardAdditionalOptions,
};

use super::shorthand::{number, text};
use super::spelling::call;
use super::template::{self, derived, ident, item};
use super::{Binder, Queries};
use crate::rewrite::pivots::GROUPS;
use crate::token::folded;
use crate::{SqlError, walk};

/// Columns that the values of a query may make: each costs a pass over every row.
const MAX_VALUES: usize = 1000;

/// Whether an alias stands for the GROUP BY of a PIVOT statement.
pub(super) fn names_groups(alias: &TableAlias) -> bool {
    crate::token::is_marker(&alias.name, GROUPS)
}

impl Queries<'_, '_> {
    /// `t PIVOT (sum(x) FOR c IN (1, 2))`: an aggregate with a FILTER for each value, for groups of all other columns.
    pub(super) fn pivoted(&mut self, factor: &TableFactor) -> Result<Query, SqlError> {
        let TableFactor::Pivot { table, aggregate_functions, value_column, value_source, default_on_null, alias } = factor else {
            return Err(SqlError::unsupported("PIVOT"));
        };
        let mut items = match alias.as_ref().filter(|alias| names_groups(alias)) {
            Some(groups) => {
                groups.columns.iter().map(|column| SelectItem::UnnamedExpr(Expr::Identifier(column.name.clone()))).collect()
            }
            None => vec![others(&columns(aggregate_functions.iter().map(|call| &call.expr).chain(value_column)))],
        };
        for value in &self.pivot_values(table, value_column, value_source)? {
            for call in aggregate_functions {
                let Expr::Function(aggregate @ Function { filter: None, over: None, .. }) = &call.expr else {
                    return Err(SqlError::new(format!("PIVOT requires aggregates, not {}", call.expr)));
                };
                let name = match &call.alias {
                    Some(alias) => format!("{}_{}", label(value), folded(alias)),
                    None if aggregate_functions.len() > 1 => format!("{}_{}", label(value), call.expr),
                    None => label(value),
                };
                let condition = match &value_column[..] {
                    [column] => Expr::IsNotDistinctFrom(Box::new(column.clone()), Box::new(value.expr.clone())),
                    several => template::expr("$1 = $2", &[&Expr::Tuple(several.to_vec()), &value.expr])?,
                };
                let mut filtered = Expr::Function(Function { filter: Some(Box::new(condition)), ..aggregate.clone() });
                if let Some(other) = default_on_null {
                    filtered = self::call("coalesce", vec![filtered, other.clone()]);
                }
                self.budget.charge(super::budget::syntax_size(&filtered), self.columns)?;
                items.push(item(filtered, ident(name)));
            }
        }
        template::select("SELECT * FROM source GROUP BY ALL", items, Some((**table).clone()), &[])
    }

    /// The values that become columns; of several keys all combinations.
    fn pivot_values(
        &mut self,
        table: &TableFactor,
        keys: &[Expr],
        source: &PivotValueSource,
    ) -> Result<Vec<ExprWithAlias>, SqlError> {
        let queries: Vec<Query> = match source {
            PivotValueSource::List(values) => return Ok(values.clone()),
            PivotValueSource::Subquery(query) if keys.len() == 1 => vec![(**query).clone()],
            PivotValueSource::Subquery(_) => {
                return Err(SqlError::unsupported("a subquery for the values of a multi-column PIVOT"));
            }
            PivotValueSource::Any(order) => {
                let values = |key| {
                    let mut query = template::query("SELECT $1 FROM source GROUP BY 1 ORDER BY 1", Some(table.clone()), &[key])?;
                    if let Some(by) = query.order_by.as_mut().filter(|_| !order.is_empty()) {
                        by.kind = OrderByKind::Expressions(order.clone());
                    }
                    Ok(query)
                };
                keys.iter().map(values).collect::<Result<_, SqlError>>()?
            }
        };
        let mut rows: Vec<Vec<Expr>> = vec![vec![]];
        for query in queries {
            let values = self.texts_of(query)?;
            if rows.len() * values.len() > MAX_VALUES {
                return Err(SqlError::new(format!("PIVOT has more than {MAX_VALUES} values: list them, or use GROUP BY")));
            }
            let with = |row: &Vec<Expr>, value: &String| [&row[..], &[text(value)]].concat();
            rows = rows.iter().flat_map(|row| values.iter().map(|value| with(row, value))).collect();
        }
        let value = |mut row: Vec<Expr>| if row.len() == 1 { row.swap_remove(0) } else { Expr::Tuple(row) };
        Ok(rows.into_iter().map(|row| ExprWithAlias { expr: value(row), alias: None }).collect())
    }

    /// The values of a query as texts, without NULL and each once; of too many, one more than are allowed.
    fn texts_of(&mut self, query: Query) -> Result<Vec<String>, SqlError> {
        if self.namespace.definition.is_some() {
            return Err(SqlError::new("PIVOT in a view requires an explicit value list: FOR column IN (1, 2)"));
        }
        self.settings.mark_single_use();
        let distinct = "SELECT CAST(v AS TEXT) FROM (SELECT v, row_number() OVER () AS n FROM source) AS r WHERE v IS NOT NULL
                        GROUP BY v ORDER BY min(n) LIMIT $1";
        let query = template::query(distinct, Some(derived(query, "q", [ident("v")])), &[&number(MAX_VALUES + 1)])?;
        let mut binder = Binder::new(self.namespace.catalog, self.settings.dialect);
        binder.scopes.named = self.scopes.named.iter().map(super::with::Named::for_other_statement).collect();
        (binder.budget, binder.namespace.search_path, binder.namespace.views) =
            (*self.budget, self.namespace.search_path, self.namespace.views);
        binder.namespace.database.clone_from(&self.namespace.database);
        let relation = binder.queries().query(&query);
        *self.budget = binder.budget;
        let (query, _) = binder.finish(relation?)?;
        self.namespace.catalog.texts(query)
    }
}

/// The columns that expressions read, each once.
fn columns<'e>(expressions: impl IntoIterator<Item = &'e Expr>) -> Vec<Ident> {
    let mut names: Vec<Ident> = vec![];
    for expr in expressions {
        // Visits never break off.
        let _ = walk::expressions(expr, |part| {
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
fn others(without: &[Ident]) -> SelectItem {
    let names = without.iter().map(|name| ObjectName::from(vec![name.clone()]));
    let opt_exclude = (!without.is_empty()).then(|| ExcludeSelectItem::Multiple(names.collect()));
    SelectItem::Wildcard(WildcardAdditionalOptions { opt_exclude, ..WildcardAdditionalOptions::default() })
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
pub(super) fn unpivoted(factor: &TableFactor) -> Result<Query, SqlError> {
    let TableFactor::Unpivot { table, value, name, columns: written, null_inclusion, .. } = factor else {
        return Err(SqlError::unsupported("UNPIVOT"));
    };
    let Expr::Identifier(value) = value else {
        return Err(SqlError::new("UNPIVOT supports only one value column: UNPIVOT (value FOR name IN (a, b))"));
    };
    let case = |of: &dyn Fn(&ExprWithAlias) -> Expr| {
        let mut case = template::expr(r#"CASE "number of the column" WHEN 1 THEN NULL END"#, &[])?;
        if let Expr::Case { conditions, .. } = &mut case {
            *conditions =
                written.iter().zip(1..).map(|(column, at)| CaseWhen { condition: number(at), result: of(column) }).collect();
        }
        Ok::<_, SqlError>(case)
    };
    let names = case(&|column| text(&label(column)))?;
    let values = case(&|column| column.expr.clone())?;
    let mut gone = columns(written.iter().map(|column| &column.expr));
    gone.push(ident("number of the column"));
    let items = vec![others(&gone), item(names, name.clone()), item(values, value.clone())];
    let all = r#"SELECT * FROM source CROSS JOIN generate_series(1, $1) AS "the columns"("number of the column")"#;
    let all = template::select(all, items, Some((**table).clone()), &[&number(written.len())])?;
    if matches!(null_inclusion, Some(NullInclusion::IncludeNulls)) {
        return Ok(all);
    }
    let value = Expr::Identifier(value.clone());
    template::query("SELECT * FROM source WHERE $1 IS NOT NULL", Some(derived(all, "unpivoted", [])), &[&value])
}
