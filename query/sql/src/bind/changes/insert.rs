//! INSERT: the rows of its query or VALUES as those of the table.

use sqlparser::ast::{Ident, ObjectName, Query as Select, SetExpr, Spanned, Statement as Ast};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;
use stoa_plan::{ColumnId, DataType, Expr, Field, Literal, Node, Plan, Query};

use super::{changed_table, defaults, missing_column, statement};
use crate::bind::mysql::{assigned_year, year_targets};
use crate::bind::{Binder, Queries, Relation, column, null, numbered, placed, project};
use crate::rewrite::dml::BY_NAME;
use crate::{Catalog, Insert, QueryText, SqlError, TableColumn, TableInfo};

impl Insert {
    /// An `INSERT ... BY NAME` with the list of the columns that its query has; `None` if it is another INSERT.
    ///
    /// # Errors
    /// What is wrong with the query.
    pub fn with_names(&self, catalog: &dyn Catalog) -> Result<Option<Insert>, SqlError> {
        let marked = || self.source.tokens().iter().position(|token| token.token == crate::token::marker(BY_NAME));
        let Some(at) = (self.columns == [BY_NAME]).then(marked).flatten() else { return Ok(None) };
        let given = self
            .source
            .bound(|| Ok(Binder::new(catalog, self.source.dialect()).queries().query(&parsed(self, catalog)?.2)?.columns))?;
        let info = changed_table(&self.table, &self.source, catalog)?;
        let own = |name: String| {
            info.columns.iter().find(|own| own.name.eq_ignore_ascii_case(&name)).map_or(name, |own| own.name.clone())
        };
        let columns: Vec<String> = given.into_iter().map(|column| own(column.name)).collect();
        let list = columns.iter().flat_map(|name| [Token::Comma, Token::make_word(name, Some('"'))]).skip(1);
        let mut tokens = self.source.tokens().to_vec();
        let place = tokens[at].span;
        tokens.splice(at..=at, list.map(|token| TokenWithSpan::new(token, place)));
        Ok(Some(Insert { columns, source: self.source.with_tokens(tokens), ..self.clone() }))
    }
}

/// The table of an INSERT, the columns that it names, and its query.
pub(super) fn parsed(insert: &Insert, catalog: &dyn Catalog) -> Result<(TableInfo, Vec<ObjectName>, Select), SqlError> {
    let (Ast::Insert(mut ast), with) = statement(&insert.source)? else { return Err(SqlError::new("expected INSERT")) };
    let info = changed_table(&insert.table, &insert.source, catalog)?;
    defaults::in_insert(&mut ast, &info)?;
    let Some(mut source) = ast.source else { return Err(SqlError::new("INSERT requires VALUES or a query")) };
    if let Some(with) = with {
        source.with.get_or_insert(with);
    }
    Ok((info, ast.columns, *source))
}

/// Binds the source of an INSERT: the plan yields exactly the columns of the table, in their order and types; columns that the
/// statement does not name are NULL. What becomes of rows whose key is there already is no part of it.
///
/// # Errors
/// What is wrong with the statement, with the place where it is known.
pub fn bind_insert(insert: &Insert, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    insert.source.bound(|| {
        let (info, columns, source) = parsed(insert, catalog)?;
        let mut binder = Binder::new(catalog, insert.source.dialect());
        binder.settings.changes = true;
        binder.begin_text(&insert.source);
        let relation = binder.queries().rows_for(&info, &columns, &source)?;
        Ok(binder.finish(relation)?.0)
    })
}

/// As [`bind_insert`], for CREATE TABLE AS, whose query gives the last columns of the table.
///
/// # Errors
/// What is wrong with the query.
pub fn bind_table_rows(query: &QueryText, info: &TableInfo, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    query.bound(|| {
        let mut binder = Binder::of(query, catalog);
        let relation = binder.queries().query(&*query.tree()?)?;
        let targets = Vec::from_iter(info.columns.len().saturating_sub(relation.columns.len())..info.columns.len());
        let types = Vec::from_iter(targets.iter().map(|at| info.columns[*at].ty));
        let relation = binder.plans().without_inferred_types(relation, &types);
        let relation = binder.queries().as_rows_of(info, &targets, relation)?;
        Ok(binder.finish(relation)?.0)
    })
}

impl Queries<'_, '_> {
    /// The rows of a query as those of a table, of whose columns some are named; none: all.
    fn rows_for(&mut self, info: &TableInfo, names: &[ObjectName], source: &Select) -> Result<Relation, SqlError> {
        let targets = targets(info, names)?;
        let types: Vec<DataType> = targets.iter().map(|at| info.columns[*at].ty).collect();
        let is_plain =
            source.order_by.is_none() && source.limit_clause.is_none() && source.fetch.is_none() && source.with.is_none();
        let relation = match &*source.body {
            SetExpr::Values(values) if is_plain => {
                let columns = Vec::from_iter(types.iter().copied().zip(year_targets(self.namespace.catalog, info, &targets)));
                self.values(values, Some(&columns))?
            }
            _ => self.query(source)?,
        };
        if relation.columns.len() != targets.len() {
            let (given, found) = (targets.len(), relation.columns.len());
            let error = SqlError::new(format!("INSERT has {given} target columns, but its query returns {found}"));
            return Err(placed(error.because(Cause::ValueCount), source));
        }
        let relation = self.plans().without_inferred_types(relation, &types);
        self.as_rows_of(info, &targets, relation)
    }

    /// Assigns the columns of a relation to those of a table at the ordinals `targets`.
    fn as_rows_of(&mut self, info: &TableInfo, targets: &[usize], relation: Relation) -> Result<Relation, SqlError> {
        let relation = self.plans().with_exact_quotients(relation);
        let in_order = targets.iter().copied().eq(0..info.columns.len());
        if in_order && relation.columns.iter().zip(&info.columns).all(|(column, own)| column.ty == own.ty) {
            let named =
                relation.columns.into_iter().zip(&info.columns).map(|(column, own)| Field { name: own.name.clone(), ..column });
            return Ok(Relation { plan: relation.plan, columns: named.collect() });
        }
        let years = year_targets(self.namespace.catalog, info, targets);
        let mut exprs: Vec<(Field, Expr)> = Vec::with_capacity(info.columns.len());
        for (at, own) in info.columns.iter().enumerate() {
            let given = targets.iter().position(|target| *target == at).map(|from| (&relation.columns[from], years[from]));
            let value = match given {
                Some((given, is_year)) => {
                    let needs_value = self.settings.dialect.is_mysql() && numbered::depends_on_value(given.ty, own.ty);
                    let constant = needs_value.then(|| selected_constant(&relation.plan, given.id)).flatten();
                    let value = constant.unwrap_or_else(|| column(given));
                    self.conversions().stored_later(if is_year { assigned_year(value) } else { value }, own.ty)
                }
                None => default(own)?,
            };
            exprs.push((self.plans().field_of(&own.name, &value), value));
        }
        let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
        Ok(Relation { plan: project(relation.plan, exprs), columns })
    }
}

/// The constant that a SELECT list has for a column.
fn selected_constant(mut plan: &Plan, mut id: ColumnId) -> Option<Expr> {
    loop {
        plan = match &plan.node {
            Node::Sort { input, .. } | Node::Limit { input, .. } => input,
            Node::Project { input, exprs } => {
                let (_, value) = exprs.iter().find(|(field, _)| field.id == id)?;
                if matches!(value, Expr::Literal(_)) {
                    return Some(value.clone());
                }
                id = value.as_column()?;
                input
            }
            _ => return None,
        };
    }
}

/// What a column holds where nothing is given.
pub(super) fn default(own: &TableColumn) -> Result<Expr, SqlError> {
    match &own.default {
        Some(array) => {
            let value = stoa_functions::value_at(array, 0).map_err(|error| crate::error::of_arrow(&error))?;
            Ok(Expr::Literal(Literal { ty: own.ty, value }))
        }
        None => Ok(null(own.ty)),
    }
}

/// The columns that the values are for, as ordinals.
pub(super) fn targets(info: &TableInfo, names: &[ObjectName]) -> Result<Vec<usize>, SqlError> {
    if names.is_empty() {
        return Ok((0..info.columns.len()).collect());
    }
    let mut targets = Vec::with_capacity(names.len());
    for name in names {
        let plain: Option<&Ident> = match &name.0[..] {
            [part] => part.as_ident(),
            _ => None,
        };
        let plain = plain.ok_or_else(|| SqlError::at(format!("'{name}' is not a simple identifier"), name.span().start))?;
        let at = super::position(plain, info).ok_or_else(|| missing_column(plain, info))?;
        if targets.contains(&at) {
            return Err(SqlError::at(
                format!("column '{}' is specified more than once in INSERT", plain.value),
                plain.span.start,
            ));
        }
        targets.push(at);
    }
    Ok(targets)
}
