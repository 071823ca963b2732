//! Names by which ON DUPLICATE KEY UPDATE reads the new row: the aliases of `AS new (a, b)`, and the columns that INSERT ... SELECT selects.

use sqlparser::ast::{Expr, Ident, Insert as InsertAst, Select, SelectItem, SetExpr};
use stoa_plan::DataType;

use super::insert::{parsed, targets};
use crate::bind::literals::is_text;
use crate::bind::scope::matches;
use crate::bind::{Binder, name_of};
use crate::parse::insert::{column_aliases, new_row};
use crate::{Catalog, Insert, SqlError};

/// A name for one value of the new row.
pub(super) struct SourceName {
    /// The qualifiers that it may have.
    tables: Vec<Ident>,
    name: String,
    /// The ordinal of the column that receives the value.
    pub(super) column: usize,
}

impl SourceName {
    pub(super) fn is(&self, table: Option<&Ident>, name: &Ident) -> bool {
        matches(name, &self.name) && table.is_none_or(|table| self.tables.iter().any(|own| matches(table, &own.value)))
    }
}

/// The qualifier and the name of a column reference.
pub(super) fn reference(expr: &Expr) -> Option<(Option<&Ident>, &Ident)> {
    match expr {
        Expr::Identifier(name) => Some((None, name)),
        Expr::CompoundIdentifier(parts) if parts.len() == 2 => Some((Some(&parts[0]), &parts[1])),
        _ => None,
    }
}

pub(super) fn of(insert: &Insert, ast: &InsertAst, catalog: &dyn Catalog) -> Result<Vec<SourceName>, SqlError> {
    let aliases = column_aliases(ast);
    if !aliases.is_empty() {
        let (info, columns, _) = parsed(insert, catalog)?;
        let columns = targets(&info, &columns)?;
        if aliases.len() != columns.len() {
            return Err(SqlError::at(format!("the new row needs {} column aliases", columns.len()), aliases[0].span.start));
        }
        let named = |(name, column): (&Ident, usize)| SourceName { tables: vec![new_row(ast)], name: name.value.clone(), column };
        return Ok(aliases.iter().zip(columns).map(named).collect());
    }
    Ok(match ast.source.as_ref().map(|source| &*source.body) {
        // Errors in the query are reported when it is bound as the source of the rows.
        Some(SetExpr::Select(select)) if insert.source.dialect().is_mysql() => {
            selected(insert, select, catalog).unwrap_or_default()
        }
        _ => vec![],
    })
}

/// The selected columns whose values reach the new row unchanged.
fn selected(insert: &Insert, select: &Select, catalog: &dyn Catalog) -> Result<Vec<SourceName>, SqlError> {
    let (info, columns, query) = parsed(insert, catalog)?;
    let fields = Binder::new(catalog, insert.source.dialect()).queries().query(&query)?.columns;
    let factors = select.from.iter().flat_map(|from| from.joins.iter().map(|join| &join.relation).chain([&from.relation]));
    let tables: Vec<Ident> = factors.filter_map(name_of).collect();
    let mut names = vec![];
    for (at, (field, column)) in fields.iter().zip(targets(&info, &columns)?).enumerate() {
        let (table, name) = match (&select.projection[..], select.projection.get(at)) {
            _ if !keeps_value(field.ty, info.columns[column].ty) => continue,
            ([SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)], _) if tables.len() == 1 => (None, &field.name),
            (items, Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }))
                if items.len() == fields.len() =>
            {
                let Some((table, name)) = reference(expr) else { continue };
                (table, &name.value)
            }
            _ => continue,
        };
        let tables = table.map_or_else(|| tables.clone(), |table| vec![table.clone()]);
        names.push(SourceName { tables, name: name.clone(), column });
    }
    Ok(names)
}

fn keeps_value(from: DataType, to: DataType) -> bool {
    let scale = |ty: DataType| if let DataType::Decimal { scale, .. } = ty { Some(scale) } else { ty.is_integer().then_some(0) };
    from == to || (is_text(from) && is_text(to)) || scale(from).zip(scale(to)).is_some_and(|(from, to)| from <= to)
}
