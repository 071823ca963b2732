//! Items of FROM that stand for a query: those of [`super::pivot`], TABLESAMPLE, JSON_TABLE, and functions of JSON whose columns are named with
//! their types.

use sqlparser::ast::{
    FunctionArg, Join, JoinOperator, JsonTableColumn, JsonTableColumnErrorHandling, Spanned, TableAlias, TableFactor,
    TableSample, TableSampleKind, TableSampleUnit, TableWithJoins, Value,
};

use super::defined::without_places;
use super::{Binder, pivot};
use crate::SqlError;
use crate::token::{self, folded};

/// Functions that give a row for each object, or one for the only object.
const RECORDS: [(&str, bool); 4] =
    [("json_to_recordset", true), ("jsonb_to_recordset", true), ("json_to_record", false), ("jsonb_to_record", false)];

impl Binder<'_> {
    /// The item with its joins, where one of its tables stands for a query; `None` if none does.
    pub(super) fn reshaped(&mut self, table: &TableWithJoins) -> Result<Option<TableWithJoins>, SqlError> {
        let applies = |join: &Join| matches!(join.join_operator, JoinOperator::CrossApply | JoinOperator::OuterApply);
        if let (Some(alias), false) = (alias_of(&table.relation), table.joins.is_empty())
            && !alias.explicit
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
        let (text, alias) = match &factor {
            TableFactor::Pivot { alias, .. } => {
                (self.pivoted(&factor), alias.clone().filter(|alias| !pivot::names_groups(alias)))
            }
            TableFactor::Unpivot { alias, .. } => (pivot::unpivoted(&factor), alias.clone()),
            TableFactor::JsonTable { alias, .. } => (json_table(&factor), alias.clone()),
            TableFactor::Table { sample: Some(_), .. } | TableFactor::Derived { sample: Some(_), .. } => sampled(&factor),
            TableFactor::Table { name, args: Some(args), alias: Some(alias), .. } if is_reshaped(&factor) => {
                (records(&name.to_string(), &args.args, alias), Some(TableAlias { columns: vec![], ..alias.clone() }))
            }
            TableFactor::Function { name, args, alias: Some(alias), .. } if is_reshaped(&factor) => {
                (records(&name.to_string(), args, alias), Some(TableAlias { columns: vec![], ..alias.clone() }))
            }
            _ if is_reshaped(&factor) => (Err(SqlError::new("name the columns with their types: AS t(a INT, b TEXT)")), None),
            _ => return Ok(factor),
        };
        let query = text.and_then(|text| token::parse_query(&without_places(&text)?));
        let subquery = Box::new(query.map_err(|error| SqlError::at(error.message, place))?);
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

pub(super) fn text(value: &str) -> String {
    Value::SingleQuotedString(value.to_owned()).to_string()
}

pub(super) fn list(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().collect::<Vec<_>>().join(", ")
}

/// `t TABLESAMPLE (10 PERCENT)`: each row with that chance; `(10 ROWS)`: so many rows, each as likely as any other.
fn sampled(factor: &TableFactor) -> (Result<String, SqlError>, Option<TableAlias>) {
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
    let text = match quantity.unit {
        Some(TableSampleUnit::Rows) => format!("SELECT * FROM {table} ORDER BY random() LIMIT {}", quantity.value),
        _ => format!("SELECT * FROM {table} WHERE random() * 100 < {}", quantity.value),
    };
    (Ok(text), alias)
}

/// `JSON_TABLE(document, '$[*]' COLUMNS (a INT PATH '$.a'))`.
fn json_table(factor: &TableFactor) -> Result<String, SqlError> {
    let TableFactor::JsonTable { json_expr, json_path, columns, .. } = factor else {
        return Err(SqlError::unsupported("JSON_TABLE"));
    };
    let path = json_path.value.clone().into_string().unwrap_or_default();
    let elements = match path.trim().strip_suffix("[*]") {
        Some(array) => format!("json_extract({json_expr}, {})", text(array)),
        None => {
            let value = format!("json_extract({json_expr}, {})", text(&path));
            format!("CASE WHEN {value} IS NOT NULL THEN json_array({value}) END")
        }
    };
    let items = columns.iter().map(|column| match column {
        JsonTableColumn::ForOrdinality(name) => Ok(format!("\"number\" AS {name}")),
        JsonTableColumn::Nested(_) => Err(SqlError::unsupported("NESTED PATH in JSON_TABLE")),
        JsonTableColumn::Named(column) => {
            let (name, ty, path) = (&column.name, &column.r#type, &column.path);
            let is_json = matches!(ty, sqlparser::ast::DataType::JSON | sqlparser::ast::DataType::JSONB);
            let value = match () {
                () if column.exists => format!("CAST(json_exists(\"element\", {path}) AS {ty})"),
                () if is_json => format!("json_extract(\"element\", {path})"),
                () => format!("TRY_CAST(json_value(\"element\", {path}) AS {ty})"),
            };
            if [&column.on_empty, &column.on_error].into_iter().flatten().any(|how| *how == JsonTableColumnErrorHandling::Error) {
                return Err(SqlError::unsupported("ERROR ON EMPTY or ON ERROR in JSON_TABLE"));
            }
            match &column.on_empty {
                Some(JsonTableColumnErrorHandling::Default(other)) => Ok(format!(
                    "CASE WHEN json_exists(\"element\", {path}) THEN {value} ELSE CAST({other} AS {ty}) END AS {name}"
                )),
                _ => Ok(format!("{value} AS {name}")),
            }
        }
    });
    let items = items.collect::<Result<Vec<_>, SqlError>>()?;
    Ok(format!("SELECT {} FROM json_array_elements({elements}) WITH ORDINALITY AS e(\"element\", \"number\")", list(items)))
}

/// `json_to_recordset(document) AS t(a INT, b TEXT)`.
fn records(function: &str, args: &[FunctionArg], alias: &TableAlias) -> Result<String, SqlError> {
    let [document] = args else { return Err(SqlError::new(format!("{function}() takes one document of JSON"))) };
    let items = alias.columns.iter().map(|column| {
        let key = text(&folded(&column.name));
        match &column.data_type {
            Some(sqlparser::ast::DataType::JSON | sqlparser::ast::DataType::JSONB) => {
                Ok(format!("\"element\" -> {key} AS {}", column.name))
            }
            Some(ty) => Ok(format!("CAST(\"element\" ->> {key} AS {ty}) AS {}", column.name)),
            None => Err(SqlError::new(format!("{function}() needs the type of column {}", column.name))),
        }
    });
    let items = items.collect::<Result<Vec<_>, _>>()?;
    if items.is_empty() {
        return Err(SqlError::new(format!("name the columns of {function}() with their types: AS t(a INT, b TEXT)")));
    }
    let elements = if of_records(function) == Some(true) {
        document.to_string()
    } else {
        format!("json_array(json_parse(CAST({document} AS TEXT)))")
    };
    Ok(format!("SELECT {} FROM json_array_elements({elements}) AS e(\"element\")", list(items)))
}
