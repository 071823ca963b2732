//! RETURNING: a SELECT from the rows that a statement has added, changed or deleted.

use std::ops::ControlFlow;

use sqlparser::ast::{Ident, OutputClause, Query as Select, SelectItem, Spanned, Statement as Ast, Visitor};
use stoa_plan::Query;

use super::{CHANGED, OneRow, broken, changed_table, quoted, reject, select, statement, table_as};
use crate::bind::column_privileges::may_read_target;
use crate::bind::{Binder, Instants, OwnTable};
use crate::parse::target::Target;
use crate::{Catalog, Delete, Insert, Merge, QueryText, SqlError, TableInfo, Update, walk};

impl Insert {
    /// Binds RETURNING: the plan scans a table named [`CHANGED`]. Also whether it is the same whenever it is bound.
    ///
    /// # Errors
    /// What is wrong with the statement, with the place where it is known.
    pub fn bind_returning(&self, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
        bind(&self.table, &self.source, catalog, |ast| match ast {
            Ast::Insert(insert) => Ok((insert.returning, self.alias.clone().unwrap_or_else(|| quoted(&self.table)))),
            _ => Err(SqlError::new("expected INSERT")),
        })
    }
}

impl Update {
    /// As [`Insert::bind_returning`]; the rows are as they have become.
    ///
    /// # Errors
    /// What is wrong with the statement, with the place where it is known.
    pub fn bind_returning(&self, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
        bind(&self.table, &self.source, catalog, |ast| match ast {
            Ast::Update(update) => Ok((update.returning.clone(), Target::of_update(&update, self.target.as_ref())?.alias)),
            _ => Err(SqlError::new("expected UPDATE")),
        })
    }
}

impl Delete {
    /// As [`Insert::bind_returning`]; the rows are as they were.
    ///
    /// # Errors
    /// What is wrong with the statement, with the place where it is known.
    pub fn bind_returning(&self, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
        bind(&self.table, &self.source, catalog, |ast| match ast {
            Ast::Delete(delete) => Ok((delete.returning.clone(), Target::of_delete(&delete)?.alias)),
            _ => Err(SqlError::new("expected DELETE")),
        })
    }
}

impl Merge {
    /// As [`Insert::bind_returning`]; the rows are as they have become, deleted ones as they were.
    ///
    /// # Errors
    /// What is wrong with the statement, with the place where it is known.
    pub fn bind_returning(&self, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
        bind(&self.table, &self.source, catalog, |ast| match &ast {
            Ast::Merge(merge) if let Some(OutputClause::Returning { select_items, .. }) = &merge.output => {
                Ok((Some(select_items.clone()), Target::of_merge(merge)?.alias))
            }
            _ => Err(SqlError::new("expected MERGE with RETURNING")),
        })
    }
}

impl TableInfo {
    /// The plan of `RETURNING *`, which converts rows of this table for a client. Privileges are not checked.
    ///
    /// # Errors
    /// If the statement is cancelled.
    pub fn bind_result(self, dialect: crate::Dialect, catalog: &dyn Catalog) -> Result<Query, SqlError> {
        let mut binder = Binder::new(catalog, dialect);
        let rows = OwnTable { name: CHANGED, info: self }.scan(&mut binder.queries())?;
        let shown = binder.plans().shown(rows, Instants::Shown)?;
        Ok(binder.finish(shown)?.0)
    }
}

/// What RETURNING lists, and what the columns of the table are qualified with.
type Returning = (Option<Vec<SelectItem>>, Ident);

fn bind(
    table: &str,
    text: &QueryText,
    catalog: &dyn Catalog,
    returning: impl FnOnce(Ast) -> Result<Returning, SqlError> + Send,
) -> Result<(Query, bool), SqlError> {
    text.bound(|| {
        let (items, alias) = returning(statement(text)?.0)?;
        let items = items.ok_or_else(|| SqlError::new("expected RETURNING"))?;
        let info = changed_table(table, text, catalog)?;
        may_read_target(catalog, table)?;
        for item in &items {
            broken(walk::visit(item, &mut NoQuery))?;
            broken(walk::visit(item, &mut OneRow::new("RETURNING")))?;
        }
        let query = select(items, vec![table_as(CHANGED, &alias)?], None)?;
        let table = OwnTable { name: CHANGED, info };
        Binder::with_table(catalog, text.dialect(), table).bind(&query, Instants::Shown)
    })
}

/// The rows are looked at where no other table is.
struct NoQuery;

impl Visitor for NoQuery {
    type Break = SqlError;

    fn pre_visit_query(&mut self, query: &Select) -> ControlFlow<SqlError> {
        reject("a subquery in RETURNING", query.span())
    }
}
