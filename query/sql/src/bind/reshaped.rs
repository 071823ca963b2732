//! Items of FROM that stand for a query: those of [`super::pivot`], TABLESAMPLE, JSON_TABLE, and functions of JSON whose columns are named with
//! their types.

use sqlparser::ast::{
    DataType as SqlType, FunctionArg, FunctionArgExpr, Join, JoinOperator, Query, Spanned, TableAlias, TableFactor, TableSample,
    TableSampleKind, TableSampleUnit, TableWithJoins,
};

use super::shorthand::{as_type, text};
use super::template::{self, item};
use super::{Queries, pivot};
use crate::SqlError;
use crate::token::folded;

/// Each of these clauses is a subquery with a copy of all earlier ones.
const MAX_PIVOTS: usize = 49;

/// Functions that give a row for each object, or one for the only object.
const RECORDS: [(&str, bool); 4] =
    [("json_to_recordset", true), ("jsonb_to_recordset", true), ("json_to_record", false), ("jsonb_to_record", false)];

impl Queries<'_, '_> {
    /// The item with its joins, where one of its tables stands for a query; `None` if none does.
    pub(super) fn reshaped(&mut self, table: &TableWithJoins) -> Result<Option<TableWithJoins>, SqlError> {
        let applies = |join: &Join| matches!(join.join_operator, JoinOperator::CrossApply | JoinOperator::OuterApply);
        if let (Some(alias), false) = (alias_of(&table.relation), table.joins.is_empty())
            && !alias.explicit
            && alias.name.quote_style.is_none()
            && ["positional", "asof"].contains(&folded(&alias.name).as_str())
        {
            return Err(SqlError::at(
                format!("{} JOIN is not supported", alias.name.value.to_uppercase()),
                alias.name.span.start,
            ));
        }
        if !is_reshaped(&table.relation) && !table.joins.iter().any(|join| applies(join) || is_reshaped(&join.relation)) {
            return Ok(None);
        }
        let mut table = table.clone();
        let joins = std::mem::take(&mut table.joins);
        table.relation = self.of_factor(table.relation)?;
        for mut join in joins {
            let applied = applies(&join);
            join.relation = self.of_factor(join.relation)?;
            if let (TableFactor::Derived { lateral, .. }, true) = (&mut join.relation, applied) {
                *lateral = true;
            }
            table.joins.push(join);
        }
        Ok(Some(table))
    }

    fn of_factor(&mut self, factor: TableFactor) -> Result<TableFactor, SqlError> {
        let place = factor.span().start;
        let pivots = std::iter::successors(Some(&factor), |factor| match factor {
            TableFactor::Pivot { table, .. } | TableFactor::Unpivot { table, .. } => Some(table),
            _ => None,
        });
        if pivots.skip(1).count() > MAX_PIVOTS {
            return Err(SqlError::at(format!("more than {MAX_PIVOTS} PIVOT and UNPIVOT clauses on one table"), place));
        }
        let (query, alias) = match &factor {
            TableFactor::Pivot { alias, .. } => {
                (self.pivoted(&factor), alias.clone().filter(|alias| !pivot::names_groups(alias)))
            }
            TableFactor::Unpivot { alias, .. } => (pivot::unpivoted(&factor), alias.clone()),
            TableFactor::JsonTable { json_expr, json_path, columns, alias } => {
                (super::json_table::query(json_expr, json_path, columns, self.settings.dialect.is_mysql()), alias.clone())
            }
            TableFactor::Table { sample: Some(_), .. } | TableFactor::Derived { sample: Some(_), .. } => sampled(&factor),
            TableFactor::Table { name, args: Some(args), alias: Some(alias), .. } if is_reshaped(&factor) => {
                (records(&name.to_string(), &args.args, alias), Some(TableAlias { columns: vec![], ..alias.clone() }))
            }
            TableFactor::Function { name, args, alias: Some(alias), .. } if is_reshaped(&factor) => {
                (records(&name.to_string(), args, alias), Some(TableAlias { columns: vec![], ..alias.clone() }))
            }
            _ if is_reshaped(&factor) => (Err(SqlError::new("a column definition list is required: AS t(a INT, b TEXT)")), None),
            _ => return Ok(factor),
        };
        let subquery = Box::new(query.map_err(|error| error.placed(place))?);
        Ok(TableFactor::Derived { lateral: true, subquery, alias, sample: None })
    }
}

fn alias_of(factor: &TableFactor) -> Option<&TableAlias> {
    match factor {
        TableFactor::Table { alias, .. } | TableFactor::Derived { alias, .. } => alias.as_ref(),
        _ => None,
    }
}

fn is_reshaped(factor: &TableFactor) -> bool {
    match factor {
        TableFactor::Pivot { .. } | TableFactor::Unpivot { .. } | TableFactor::JsonTable { .. } => true,
        TableFactor::Table { sample: Some(_), .. } | TableFactor::Derived { sample: Some(_), .. } => true,
        TableFactor::Table { name, args: Some(_), .. } => of_records(&name.to_string()).is_some(),
        TableFactor::Function { name, .. } => of_records(&name.to_string()).is_some(),
        _ => false,
    }
}

fn of_records(name: &str) -> Option<bool> {
    RECORDS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, all)| *all)
}

/// `t TABLESAMPLE (10 PERCENT)`: each row with that chance; `(10 ROWS)`: so many rows, each as likely as any other.
fn sampled(factor: &TableFactor) -> (Result<Query, SqlError>, Option<TableAlias>) {
    let mut table = factor.clone();
    let (sample, alias) = match &mut table {
        TableFactor::Table { name, alias, sample, .. } => {
            let own = name.0.last().and_then(|part| part.as_ident()).cloned();
            let own = own.map(|name| TableAlias { explicit: true, name, columns: vec![], at: None });
            (sample.take(), alias.clone().or(own))
        }
        TableFactor::Derived { alias, sample, .. } => (sample.take(), alias.clone()),
        _ => (None, None),
    };
    let alias = alias.map(|alias| TableAlias { columns: vec![], ..alias });
    let Some(TableSampleKind::BeforeTableAlias(sample) | TableSampleKind::AfterTableAlias(sample)) = sample else {
        return (Err(SqlError::unsupported("TABLESAMPLE")), alias);
    };
    let TableSample { quantity: Some(quantity), seed: None, bucket: None, offset: None, .. } = &*sample else {
        return (Err(SqlError::unsupported("TABLESAMPLE with REPEATABLE or BUCKET")), alias);
    };
    let query = match quantity.unit {
        Some(TableSampleUnit::Rows) => "SELECT * FROM source ORDER BY random() LIMIT $1",
        _ => "SELECT * FROM source WHERE random() * 100 < $1",
    };
    (template::query(query, Some(table), &[&quantity.value]), alias)
}

/// `json_to_recordset(document) AS t(a INT, b TEXT)`.
fn records(function: &str, args: &[FunctionArg], alias: &TableAlias) -> Result<Query, SqlError> {
    let [FunctionArg::Unnamed(FunctionArgExpr::Expr(document))] = args else {
        return Err(SqlError::new(format!("{function}() requires one JSON document")));
    };
    let items = alias.columns.iter().map(|column| {
        let key = text(&folded(&column.name));
        let value = match &column.data_type {
            Some(SqlType::JSON | SqlType::JSONB) => template::expr(r#""element" -> $1"#, &[&key])?,
            Some(ty) => as_type(template::expr(r#""element" ->> $1"#, &[&key])?, ty.clone()),
            None => return Err(SqlError::new(format!("{function}() needs the type of column {}", column.name))),
        };
        Ok(item(value, column.name.clone()))
    });
    let items = items.collect::<Result<Vec<_>, _>>()?;
    if items.is_empty() {
        return Err(SqlError::new(format!("{function}() requires a column definition list: AS t(a INT, b TEXT)")));
    }
    let elements = if of_records(function) == Some(true) {
        document.clone()
    } else {
        template::expr("json_array(json_parse(CAST($1 AS TEXT)))", &[document])?
    };
    template::select(r#"SELECT * FROM json_array_elements($1) AS e("element")"#, items, None, &[&elements])
}
