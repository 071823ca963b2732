//! ON DUPLICATE KEY UPDATE and ON CONFLICT DO UPDATE: a SELECT from rows that are there, beside those that were to be inserted.

use std::ops::ControlFlow;

use sqlparser::ast::{
    AccessExpr, Assignment, Expr, Ident, OnConflictAction, OnInsert, Query as Select, Spanned, Statement as Ast, VisitorMut,
};
use stoa_plan::Query;

use super::own_table::{DUPLICATES, proposed};
use super::source_names::{self, SourceName};
use super::{Change, First, broken, changed_table, missing_column, position, quoted, reject, statement, table_as};
use crate::bind::column_privileges::{column_denied, may_read_target};
use crate::parse::insert::{is_values, new_row, new_value};
use crate::{Catalog, Dialect, Insert, QueryText, SqlError, TableInfo, walk};

/// Binds what `ON DUPLICATE KEY UPDATE` or `ON CONFLICT ... DO UPDATE` does: the plan scans a table named [`DUPLICATES`], whose columns
/// are `$row`, then those of the row that is there, then, as `values$...`, those of the row that was to be inserted. It yields what
/// [`crate::bind_update`] does. Also whether the plan is the same whenever it is bound.
///
/// # Errors
/// What is wrong with the statement, with the place where it is known.
pub fn bind_duplicate_update(insert: &Insert, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
    insert.source.bound(|| {
        let (Ast::Insert(ast), _) = statement(&insert.source)? else { return Err(SqlError::new("expected INSERT")) };
        let new = new_row(&ast);
        let sources = source_names::of(insert, &ast, catalog)?;
        let (assignments, condition) = update(ast.on)?;
        let alias = insert.alias.clone().unwrap_or_else(|| quoted(&insert.table));
        let info = changed_table(&insert.table, &insert.source, catalog)?;
        may_read_target(catalog, &insert.table)?;
        let new_values =
            NewValues { info: &info, alias: &alias, new: &new, sources: &sources, inserted: &insert.columns, catalog };
        let (query, is_immutable) = new_values.bind(assignments, condition, (insert.source.dialect(), Some(&insert.source)))?;
        // Source names depend on more than the text of this clause.
        Ok((query, is_immutable && sources.is_empty()))
    })
}

/// As [`bind_duplicate_update`], for an ON DUPLICATE KEY UPDATE that is not part of an INSERT.
pub(super) fn bind_assignments(
    assignments: Vec<Assignment>,
    info: &TableInfo,
    alias: &Ident,
    dialect: Dialect,
    catalog: &dyn Catalog,
) -> Result<(Query, bool), SqlError> {
    NewValues { info, alias, new: &quoted("excluded"), sources: &[], inserted: &[], catalog }.bind(
        assignments,
        None,
        (dialect, None),
    )
}

/// What is assigned, and under which condition.
fn update(on: Option<OnInsert>) -> Result<(Vec<Assignment>, Option<Expr>), SqlError> {
    match on {
        Some(OnInsert::DuplicateKeyUpdate(assignments)) => Ok((assignments, None)),
        Some(OnInsert::OnConflict(on)) => match on.action {
            OnConflictAction::DoUpdate(update) => Ok((update.assignments, update.selection)),
            OnConflictAction::DoNothing => Err(SqlError::new("expected DO UPDATE")),
        },
        _ => Err(SqlError::new("expected ON DUPLICATE KEY UPDATE")),
    }
}

/// `VALUES(c)` and `excluded.c` become the column of the row that was to be inserted.
struct NewValues<'a> {
    info: &'a TableInfo,
    alias: &'a Ident,
    /// What that row is called.
    new: &'a Ident,
    sources: &'a [SourceName],
    /// The columns that the statement inserts; empty for all.
    inserted: &'a [String],
    catalog: &'a dyn Catalog,
}

impl NewValues<'_> {
    fn bind(
        mut self,
        mut assignments: Vec<Assignment>,
        mut condition: Option<Expr>,
        (dialect, literals): (Dialect, Option<&QueryText>),
    ) -> Result<(Query, bool), SqlError> {
        for value in assignments.iter_mut().map(|assignment| &mut assignment.value).chain(condition.as_mut()) {
            broken(walk::visit_mut(value, &mut self))?;
        }
        let NewValues { info, alias, catalog, .. } = self;
        let change = Change { info, alias, catalog, dialect, table: DUPLICATES, with: None, first: First::default(), literals };
        change.new_rows(vec![table_as(DUPLICATES, alias)?], assignments, condition)
    }

    /// The column of the new row that a source name refers to. Columns of the table take precedence.
    fn source_column(&self, expr: &Expr) -> Option<usize> {
        let (table, name) = source_names::reference(expr)?;
        let is_own =
            table.is_none_or(|table| table.value.eq_ignore_ascii_case(&self.alias.value)) && position(name, self.info).is_some();
        self.sources.iter().find(|source| !is_own && source.is(table, name)).map(|source| source.column)
    }

    fn column(&self, at: usize) -> Expr {
        Expr::CompoundIdentifier(vec![self.alias.clone(), quoted(&proposed(at))])
    }
}

impl VisitorMut for NewValues<'_> {
    type Break = SqlError;

    fn pre_visit_query(&mut self, query: &mut Select) -> ControlFlow<SqlError> {
        reject("a subquery in ON DUPLICATE KEY UPDATE or DO UPDATE", query.span())
    }

    /// Makes the column an operand of its own in `excluded.a[1]` and `excluded.s.x`.
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<SqlError> {
        let (names, access_chain) = match &*expr {
            Expr::CompoundIdentifier(parts) if parts.len() > 2 => {
                (parts[..2].to_vec(), parts[2..].iter().cloned().map(Expr::Identifier).map(AccessExpr::Dot).collect())
            }
            Expr::CompoundFieldAccess { root, access_chain } => match (&**root, &access_chain[..]) {
                (Expr::Identifier(row), [AccessExpr::Dot(Expr::Identifier(name)), rest @ ..]) => {
                    (vec![row.clone(), name.clone()], rest.to_vec())
                }
                _ => return ControlFlow::Continue(()),
            },
            _ => return ControlFlow::Continue(()),
        };
        let root = Box::new(Expr::CompoundIdentifier(names));
        if new_value(&root, self.new).is_some() {
            *expr = Expr::CompoundFieldAccess { root, access_chain };
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<SqlError> {
        if let Some(at) = self.source_column(expr) {
            *expr = self.column(at);
            return ControlFlow::Continue(());
        }
        let Some(name) = new_value(expr, self.new) else {
            return match expr {
                Expr::Function(function) if is_values(function) => {
                    let message = "VALUES() in ON DUPLICATE KEY UPDATE requires a column name";
                    ControlFlow::Break(SqlError::at(message, expr.span().start))
                }
                _ => ControlFlow::Continue(()),
            };
        };
        let Some(at) = position(name, self.info) else {
            let (mut info, readable) = (self.info.clone(), self.catalog.readable_columns(&self.info.name));
            info.columns.retain(|column| readable.as_ref().is_none_or(|readable| readable.contains(&column.name.to_lowercase())));
            return ControlFlow::Break(missing_column(name, &info));
        };
        // The new value of another column is its default, which is as private as its old one.
        let own = self.info.columns[at].name.to_lowercase();
        let is_inserted = self.inserted.is_empty() || self.inserted.iter().any(|column| column.to_lowercase() == own);
        if !is_inserted && self.catalog.readable_columns(&self.info.name).is_some_and(|readable| !readable.contains(&own)) {
            return ControlFlow::Break(column_denied(
                &format!("column '{}'", name.value),
                &stoa_plan::names::shown(&self.info.name),
            ));
        }
        *expr = self.column(at);
        ControlFlow::Continue(())
    }
}
