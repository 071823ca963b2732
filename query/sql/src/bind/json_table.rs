//! JSON_TABLE. One function expands a document into rows, whose cells are then cast to the column types.

use sqlparser::ast::{
    CastKind, Expr, JsonTableColumn, JsonTableColumnErrorHandling as Action, JsonTableNamedColumn, Query, SelectItem,
    ValueWithSpan,
};
use stoa_plan::functions::OperatorFunction;

use super::shorthand::{as_type, text};
use super::spelling::{call, case};
use super::template::{self, item};
use crate::SqlError;

/// `JSON_TABLE(document, path COLUMNS (...))`.
pub(super) fn query(
    document: &Expr,
    path: &ValueWithSpan,
    columns: &[JsonTableColumn],
    is_mysql: bool,
) -> Result<Query, SqlError> {
    let mut table = Table { definitions: vec![], items: vec![], is_mysql };
    table.row_path(0, path, columns)?;
    let definitions = table.definitions.iter().flatten().map(|field| text(field));
    let rows = call(OperatorFunction::JsonTable.signature().name, std::iter::once(document.clone()).chain(definitions).collect());
    template::select(r#"SELECT * FROM json_array_elements($1) AS e("element")"#, table.items, None, &[&rows])
}

struct Table {
    /// The arguments of [`OperatorFunction::JsonTable`].
    definitions: Vec<[String; 5]>,
    items: Vec<SelectItem>,
    is_mysql: bool,
}

impl Table {
    /// Returns the number of the new definition.
    fn define(&mut self, kind: &str, parent: usize, path: String, actions: [Option<&Action>; 2]) -> usize {
        let [on_empty, on_error] = actions.map(|action| match action {
            None | Some(Action::Null) => "=null".to_owned(),
            Some(Action::Default(value)) if value.value == sqlparser::ast::Value::Null => "=null".to_owned(),
            Some(Action::Default(value)) => format!("={}", content(value)),
            Some(Action::Error) => "error".to_owned(),
        });
        self.definitions.push([kind.to_owned(), parent.to_string(), path, on_empty, on_error]);
        self.definitions.len() - 1
    }

    fn row_path(&mut self, parent: usize, path: &ValueWithSpan, columns: &[JsonTableColumn]) -> Result<(), SqlError> {
        let own = self.define("rows", parent, content(path), [None; 2]);
        for column in columns {
            match column {
                JsonTableColumn::Nested(nested) => self.row_path(own, &nested.path, &nested.columns)?,
                JsonTableColumn::ForOrdinality(name) => {
                    let at = self.define("ordinality", own, "$".to_owned(), [None; 2]);
                    self.items.push(item(cell("json_extract_bigint", at), name.clone()));
                }
                JsonTableColumn::Named(column) => {
                    let value = self.column(own, column)?;
                    self.items.push(item(value, column.name.clone()));
                }
            }
        }
        Ok(())
    }

    fn column(&mut self, parent: usize, column: &JsonTableNamedColumn) -> Result<Expr, SqlError> {
        let ty = crate::types::from_sql(&column.r#type)?;
        let kind = match ty {
            _ if column.exists => "exists",
            _ if ty.is_integer() => "integer",
            // The default dialect reads arrays and objects as their text.
            _ if ty.is_json() || ty.is_nested() || !self.is_mysql => "json",
            _ => "scalar",
        };
        let at = self.define(kind, parent, content(&column.path), [column.on_empty.as_ref(), column.on_error.as_ref()]);
        if ty.is_json() {
            // A member would print a string without its quotes.
            return Ok(as_type(call("json_extract", vec![cell("json_part", at), text("$")]), column.r#type.clone()));
        }
        let expr = Box::new(cell("json_value", at));
        let kind = if column.on_error == Some(Action::Error) { CastKind::Cast } else { CastKind::TryCast };
        let value = Expr::Cast { kind, expr: expr.clone(), data_type: column.r#type.clone(), array: false, format: None };
        let Some(Action::Default(default)) = &column.on_error else { return Ok(value) };
        let default = as_type(call("json_unquote", vec![Expr::Value(default.clone())]), column.r#type.clone());
        Ok(case(None, vec![(Expr::IsNotNull(expr), call("coalesce", vec![value, default]))], None))
    }
}

fn cell(function: &str, at: usize) -> Expr {
    call(function, vec![template::column("element"), text(&format!("$[{at}]"))])
}

fn content(value: &ValueWithSpan) -> String {
    value.value.clone().into_string().unwrap_or_else(|| value.to_string())
}
