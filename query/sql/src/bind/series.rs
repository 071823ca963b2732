//! SingleStore's time series functions, whose time argument defaults to the SERIES TIMESTAMP column.

use sqlparser::ast::{Expr as Ast, Function as Call, FunctionArg, FunctionArgExpr, FunctionArguments, Ident};

use super::scope::Visible;
use super::{Columns, Queries, Relation, Scopes};
use crate::{SqlError, TableInfo};

impl Queries<'_, '_> {
    /// Scans a table and remembers its SERIES TIMESTAMP.
    pub(super) fn scan_series(&mut self, info: TableInfo) -> Relation {
        let ordinal = self.namespace.catalog.series_timestamp(&info.name);
        let relation = self.scan_named(info);
        self.columns.series.extend(ordinal.and_then(|at| relation.columns.get(at)).map(|field| field.id));
        relation
    }
}

impl Scopes {
    /// `FIRST(v)`, `LAST(v)` or `TIME_BUCKET(width)` with its time argument; `None` for other calls, and without such a column.
    pub(super) fn with_series_timestamp(&self, call: &Call, columns: &Columns) -> Result<Option<Call>, SqlError> {
        let (FunctionArguments::List(list), Some(scope)) = (&call.args, self.stack.last()) else { return Ok(None) };
        if columns.series.is_empty() || list.args.len() != 1 || !list.clauses.is_empty() || call.over.is_some() {
            return Ok(None);
        }
        let name = call.name.to_string().to_ascii_lowercase();
        if !matches!(name.as_str(), "first" | "last" | "time_bucket") {
            return Ok(None);
        }
        let is_series =
            |column: &&Visible| column.table.is_some() && column.value.as_column().is_some_and(|id| columns.series.contains(&id));
        let mut columns = scope.columns().iter().filter(is_series);
        let Some(column) = columns.next() else { return Ok(None) };
        if columns.next().is_some() {
            return Err(SqlError::new(format!("{name} needs a time argument: several tables have a SERIES TIMESTAMP")));
        }
        let path = column.table.iter().chain([&column.name]).map(|part| Ident::with_quote('"', part.clone()));
        let mut list = list.clone();
        list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(Ast::CompoundIdentifier(path.collect()))));
        Ok(Some(Call { args: FunctionArguments::List(list), ..call.clone() }))
    }
}
