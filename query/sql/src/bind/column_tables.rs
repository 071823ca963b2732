//! The tables that result columns come from, by which drivers distinguish columns of the same name.

use sqlparser::ast::{Expr as Ast, Ident, SelectItem, SelectItemQualifiedWildcardKind as Qualifier, SetExpr};

use super::Binder;
use super::scope::{Visible, matches};
use crate::{Catalog, QueryText, SqlError};

/// The table name or alias of each column of a SELECT list; `None` for a computed column. Empty for set operations.
///
/// # Errors
/// If the FROM clause cannot be bound.
pub fn column_tables(query: &QueryText, catalog: &dyn Catalog) -> Result<Vec<Option<String>>, SqlError> {
    query.bound(|| {
        let (tree, mut binder) = (query.tree()?, Binder::of(query, catalog));
        let SetExpr::Select(select) = &*tree.body else { return Ok(vec![]) };
        if let Some(with) = &tree.with {
            binder.define(with, &tree);
        }
        let columns = binder.from(&select.from)?.columns;
        Ok(select.projection.iter().flat_map(|item| tables(item, &columns)).collect())
    })
}

fn tables(item: &SelectItem, columns: &[Visible]) -> Vec<Option<String>> {
    let of = |table: Option<&Ident>, column: &Visible| table.map_or(column.bare, |table| column.is_of(table, None, true));
    let all =
        |wanted: &dyn Fn(&Visible) -> bool| columns.iter().filter(|c| wanted(c)).map(|c| c.table.clone()).collect::<Vec<_>>();
    let one = |table, name: &Ident| vec![all(&|column| of(table, column) && matches(name, &column.name)).pop().flatten()];
    match item {
        SelectItem::Wildcard(_) => all(&|column| column.starred),
        SelectItem::QualifiedWildcard(Qualifier::ObjectName(table), _) => {
            all(&|column| of(table.0.last().and_then(|part| part.as_ident()), column))
        }
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => match expr {
            Ast::Identifier(name) => one(None, name),
            Ast::CompoundIdentifier(parts) if let [.., table, name] = &parts[..] => one(Some(table), name),
            _ => vec![None],
        },
        _ => vec![None],
    }
}
