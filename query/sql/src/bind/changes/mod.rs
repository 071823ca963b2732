//! Statements that change rows. UPDATE, DELETE and ON DUPLICATE KEY UPDATE are each bound as a SELECT from the table that they
//! change.
//!
//! That table is offered under a name of its own, with one more column: the address of the row. Its other uses in the same
//! statement, in subqueries, are those of the catalog and do not have the column.

mod assignments;
pub(super) mod declared;
mod defaults;
pub(super) mod guard;
mod insert;
mod literal_rows;
mod merge;
mod on_conflict;
pub(super) mod own_table;
mod pipeline;
mod returning;
mod source_names;

use std::ops::ControlFlow;

use sqlparser::ast::{
    Array, Assignment, BinaryOperator, Expr, Ident, LimitClause, ObjectName, OrderBy, OrderByExpr, OrderByKind, Query as Select,
    SelectItem, SetExpr, Spanned, Statement as Ast, TableFactor, TableWithJoins, Visitor, With,
};
use sqlparser::tokenizer::{Span, Token};
use stoa_error::Cause;
use stoa_plan::names::TableName;
use stoa_plan::{DataType, Query};

use assignments::Assigned;
pub use insert::{bind_insert, bind_table_rows};
pub use merge::{BoundMerge, StepKind, bind_merge_steps};
pub use on_conflict::bind_duplicate_update;
use own_table::{ADDRESS, TARGET};
pub use own_table::{CHANGED, DUPLICATES};
pub use pipeline::{BoundPipeline, BoundStream, PipelineField, bind_pipeline, bind_stream};

use super::{Binder, Namespace, OwnTable, Plans, Relation, aggregates, column, project, template};
use crate::bind::column_privileges::may_read_target;
use crate::error::nearest;
use crate::parse::change::{SetTarget, set_targets};
use crate::parse::target::Target;
use crate::statement::ROW_COLUMN;
use crate::token::folded;
use crate::{Catalog, Delete, Dialect, QueryText, SqlError, TableInfo, Update, walk};

/// Binds an UPDATE: the plan yields the address of each row that changes, as `$row`, and then every column of the table in its
/// order and type, as it is to be.
///
/// # Errors
/// What is wrong with the statement, with the place where it is known.
pub fn bind_update(update: &Update, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    Ok(updated_rows(update, catalog)?.0)
}

/// As [`bind_update`], and whether the plan is the same whenever it is bound.
pub(crate) fn updated_rows(update: &Update, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
    update.source.bound(|| {
        let (Ast::Update(ast), with) = statement(&update.source)? else { return Err(SqlError::new("expected UPDATE")) };
        let target = Target::of_update(&ast, update.target.as_ref())?;
        let info = changed_table(&update.table, &update.source, catalog)?;
        may_read_target(catalog, &update.table)?;
        let (alias, condition) = (target.alias.clone(), target_rows(&target, ast.selection));
        let dialect = update.source.dialect();
        let (first, literals) = (First { order_by: ast.order_by, limit: ast.limit }, Some(&update.source));
        let change = Change { info: &info, alias: &alias, catalog, dialect, table: TARGET, with, first, literals };
        change.new_rows(target.replaced_by(&quoted(TARGET)), ast.assignments, condition)
    })
}

/// Binds a DELETE: the plan yields the address of each row that goes, as `$row`. A join may repeat it.
///
/// # Errors
/// What is wrong with the statement, with the place where it is known.
pub fn bind_delete(delete: &Delete, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    Ok(deleted_rows(delete, catalog)?.0)
}

/// As [`bind_delete`], and whether the plan is the same whenever it is bound.
pub(crate) fn deleted_rows(delete: &Delete, catalog: &dyn Catalog) -> Result<(Query, bool), SqlError> {
    delete.source.bound(|| {
        let (Ast::Delete(ast), with) = statement(&delete.source)? else { return Err(SqlError::new("expected DELETE")) };
        let target = Target::of_delete(&ast)?;
        let further = target.further(&ast)?;
        let info = changed_table(&delete.table, &delete.source, catalog)?;
        if ast.selection.is_some() || target.is_joined() {
            may_read_target(catalog, &delete.table)?;
        }
        let alias = target.alias.clone();
        let dialect = delete.source.dialect();
        let (first, literals) = (First { order_by: ast.order_by, limit: ast.limit }, Some(&delete.source));
        let change = Change { info: &info, alias: &alias, catalog, dialect, table: TARGET, with, first, literals };
        let rows = if further.is_empty() {
            let condition = target_rows(&target, ast.selection);
            select(vec![address_item(&alias)], target.replaced_by(&quoted(TARGET)), condition)?
        } else {
            addresses_of_all(target, further, ast.selection)?
        };
        let mut binder = change.binder();
        let relation = binder.queries().query(&change.with_clauses(rows))?;
        let mut bound = binder.finish(relation)?;
        // As an alias, this name would be visible to WHERE and ORDER BY.
        ROW_COLUMN.clone_into(&mut bound.0.output[0].name);
        Ok(bound)
    })
}

/// The addresses in `DELETE a, b FROM t AS a JOIN t AS b`, from one evaluation of the join.
fn addresses_of_all(first: Target, further: Vec<Target>, condition: Option<Expr>) -> Result<Select, SqlError> {
    let (mut from, mut elem) = (first.from.clone(), vec![]);
    for target in std::iter::once(first).chain(further) {
        elem.push(Expr::CompoundIdentifier(vec![target.alias.clone(), quoted(ADDRESS)]));
        from = Target { from, ..target }.replaced_by(&quoted(TARGET));
    }
    let each = crate::syntax::call("unnest", vec![Expr::Array(Array { elem, named: true })]);
    let rows = template::derived(
        select(vec![template::item(each, quoted(ADDRESS))], from, condition)?,
        "addresses",
        [quoted(ROW_COLUMN)],
    );
    template::query(r#"SELECT DISTINCT "$row" FROM source WHERE "$row" IS NOT NULL"#, Some(rows), &[])
}

/// A statement that changes rows, and its WITH.
pub(super) fn statement(text: &QueryText) -> Result<(Ast, Option<With>), SqlError> {
    text.dml_tree()
}

/// The table that a statement changes.
pub(super) fn changed_table(name: &str, text: &QueryText, catalog: &dyn Catalog) -> Result<TableInfo, SqlError> {
    if let Some(info) = catalog.table(name) {
        return Ok(info);
    }
    let error = match catalog.view(name) {
        Some(_) => SqlError::new(format!("'{}' is a view and cannot be modified", stoa_plan::names::shown(name))),
        None => Namespace::new(catalog).missing_table(name),
    };
    Err(at_word(error, name, text))
}

/// An error at the first word of a statement that is a name.
fn at_word(mut error: SqlError, name: &str, text: &QueryText) -> SqlError {
    let name = TableName::decode(name).table;
    let is = |token: &Token| matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case(name));
    error.location = text.tokens().iter().find(|token| is(&token.token)).map(|token| token.span.start.into());
    error
}

/// A statement that changes a table.
pub(super) struct Change<'a> {
    pub(super) info: &'a TableInfo,
    pub(super) alias: &'a Ident,
    pub(super) catalog: &'a dyn Catalog,
    pub(super) dialect: Dialect,
    /// What the table with the addresses of its rows is called.
    pub(super) table: &'static str,
    pub(super) with: Option<With>,
    pub(super) first: First,
    /// The text whose literals may become parameters.
    pub(super) literals: Option<&'a QueryText>,
}

/// `ORDER BY keys LIMIT n`: which of the rows change.
#[derive(Default)]
pub(super) struct First {
    order_by: Vec<OrderByExpr>,
    limit: Option<Expr>,
}

impl First {
    fn order(&self) -> Option<OrderBy> {
        (!self.order_by.is_empty()).then(|| OrderBy { kind: OrderByKind::Expressions(self.order_by.clone()), interpolate: None })
    }
}

impl Change<'_> {
    /// The address and the new columns of the rows of `from`, and whether the plan is the same whenever it is bound.
    pub(super) fn new_rows(
        &self,
        from: Vec<TableWithJoins>,
        mut assignments: Vec<Assignment>,
        condition: Option<Expr>,
    ) -> Result<(Query, bool), SqlError> {
        defaults::in_assignments(&mut assignments, self.alias, self.info)?;
        let in_order = self.dialect.is_mysql() && from.len() == 1 && from[0].joins.is_empty();
        let assigned = self.assigned(&assignments)?;
        // The values are part of the query so that their references to CTEs are counted.
        let values = assigned.iter().map(|set| SelectItem::UnnamedExpr(set.value.clone())).collect();
        let mut query = self.with_clauses(select(values, from, condition)?);
        if self.dialect.is_mysql() && assigned.iter().any(|set| super::user_variables::assigns_variable(set.value)) {
            query.order_by = self.first.order();
        }
        let mut binder = self.binder();
        let relation = binder.queries().updated_rows(self, &query, &assigned, in_order)?;
        let types: Vec<DataType> = self.info.columns.iter().map(|column| column.ty).collect();
        let relation = binder.plans().as_table(relation, 1, &types)?;
        binder.finish(relation)
    }

    /// Resolves the assigned columns.
    fn assigned<'v>(&self, assignments: &'v [Assignment]) -> Result<Vec<Assigned<'v>>, SqlError> {
        let mut found = Vec::with_capacity(assignments.len());
        for (SetTarget { column: name, fields }, assignment) in set_targets(assignments, self.alias)?.into_iter().zip(assignments)
        {
            let column = match position(name, self.info) {
                Some(column) => column,
                None if fields.is_empty() => return Err(missing_column(name, self.info)),
                None => {
                    let message = format!("column '{}' does not exist in the target table", assignment.target);
                    return Err(SqlError::at(message, assignment.target.span().start).because(Cause::NoColumn));
                }
            };
            broken(walk::visit(&assignment.value, &mut OneRow::new("SET")))?;
            found.push(Assigned { column, fields, value: &assignment.value });
        }
        Ok(found)
    }

    /// Adds the WITH, ORDER BY and LIMIT of the statement to a SELECT.
    fn with_clauses(&self, mut select: Select) -> Select {
        select.with.clone_from(&self.with);
        // Without a LIMIT the order does not affect which rows change.
        if let Some(limit) = &self.first.limit {
            select.limit_clause = Some(LimitClause::LimitOffset { limit: Some(limit.clone()), offset: None, limit_by: vec![] });
            select.order_by = self.first.order();
        }
        select
    }

    /// A binder that knows the changed table.
    fn binder(&self) -> Binder<'_> {
        let table = OwnTable { name: self.table, info: self.info.clone() };
        let mut binder = Binder::with_table(self.catalog, self.dialect, table);
        binder.settings.changes = true;
        if let Some(text) = self.literals {
            binder.begin_text(text);
        }
        binder
    }
}

impl Plans<'_, '_> {
    /// The columns from `first` on in the types of a table's. What does not fit is found where there is a row to name.
    pub(super) fn as_table(&mut self, relation: Relation, first: usize, types: &[DataType]) -> Result<Relation, SqlError> {
        if relation.columns.iter().skip(first).zip(types).all(|(own, ty)| own.ty == *ty) {
            return Ok(relation);
        }
        let exprs = relation.columns.iter().enumerate().map(|(at, own)| {
            let ty = at.checked_sub(first).and_then(|at| types.get(at)).copied().unwrap_or(own.ty);
            if own.ty == ty {
                return (own.clone(), column(own));
            }
            let value = self.conversions().stored_later(column(own), ty);
            (self.field_of(&own.name, &value), value)
        });
        let mut exprs: Vec<_> = exprs.collect();
        let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
        let mut seen = std::collections::HashSet::new();
        exprs.retain(|(field, _)| seen.insert(field.id));
        Ok(Relation { plan: project(relation.plan, exprs), columns })
    }
}

/// The column of a name, as an ordinal.
fn position(name: &Ident, info: &TableInfo) -> Option<usize> {
    let exact = info.columns.iter().position(|column| column.name == folded(name));
    exact.or_else(|| info.columns.iter().position(|column| super::scope::matches(name, &column.name)))
}

pub(super) fn missing_column(name: &Ident, info: &TableInfo) -> SqlError {
    let mut message = format!("column '{}' does not exist", name.value);
    if let Some(near) = nearest(&name.value, info.columns.iter().map(|c| c.name.as_str())) {
        message.push_str(&format!("; did you mean '{near}'?"));
    }
    SqlError::at(message, name.span.start).because(Cause::NoColumn)
}

pub(super) fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

fn address_item(table: &Ident) -> SelectItem {
    template::item(Expr::CompoundIdentifier(vec![table.clone(), quoted(ADDRESS)]), quoted(ADDRESS))
}

pub(super) fn broken(flow: ControlFlow<SqlError>) -> Result<(), SqlError> {
    match flow {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(error) => Err(error),
    }
}

/// `SELECT items [FROM tables] [WHERE condition]`.
pub(super) fn select(items: Vec<SelectItem>, from: Vec<TableWithJoins>, condition: Option<Expr>) -> Result<Select, SqlError> {
    let mut query = template::query("SELECT 1", None, &[])?;
    if let SetExpr::Select(select) = &mut *query.body {
        select.projection = items;
        select.from = from;
        select.selection = condition;
    }
    Ok(query)
}

/// `table AS alias`.
pub(super) fn table_as(table: &str, alias: &Ident) -> Result<TableWithJoins, SqlError> {
    let query = template::query("SELECT 1 FROM t AS a", None, &[])?;
    let SetExpr::Select(select) = *query.body else { return Err(SqlError::new("expected SELECT")) };
    let mut from = select.from.into_iter().next().ok_or_else(|| SqlError::new("expected a table"))?;
    if let TableFactor::Table { name, alias: Some(own), .. } = &mut from.relation {
        *name = ObjectName::from(vec![quoted(table)]);
        own.name = alias.clone();
    }
    Ok(from)
}

/// The condition that a row must meet to change. In a join, the changed table may be the side that is padded with NULLs.
fn target_rows(target: &Target, condition: Option<Expr>) -> Option<Expr> {
    if !target.is_joined() {
        return condition;
    }
    let address = Expr::CompoundIdentifier(vec![target.alias.clone(), quoted(ADDRESS)]);
    let is_there = Expr::IsNotNull(Box::new(address));
    Some(match condition {
        Some(condition) => {
            let condition = Box::new(Expr::Nested(Box::new(condition)));
            Expr::BinaryOp { left: condition, op: BinaryOperator::And, right: Box::new(is_there) }
        }
        None => is_there,
    })
}

pub(super) fn reject(what: &str, span: Span) -> ControlFlow<SqlError> {
    ControlFlow::Break(SqlError::unsupported(what).placed(span.start))
}

/// Refuses what makes one value of many rows, outside of subqueries.
pub(super) struct OneRow {
    clause: &'static str,
    depth: usize,
}

impl OneRow {
    /// For expressions of a clause.
    pub(super) fn new(clause: &'static str) -> Self {
        OneRow { clause, depth: 0 }
    }
}

impl Visitor for OneRow {
    type Break = SqlError;

    fn pre_visit_query(&mut self, _query: &Select) -> ControlFlow<SqlError> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _query: &Select) -> ControlFlow<SqlError> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<SqlError> {
        match expr {
            Expr::Function(function) if self.depth == 0 => {
                let name = function.name.to_string().to_lowercase();
                if function.over.is_some() || aggregates::named(&name).is_some() {
                    let what = format!("an aggregate or window function outside of a subquery, in {},", self.clause);
                    return reject(&what, expr.span());
                }
                ControlFlow::Continue(())
            }
            _ => ControlFlow::Continue(()),
        }
    }
}
