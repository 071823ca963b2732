//! Queries of WITH. Each use is a copy of the query, unless it must give the same rows everywhere.

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{Cte, Expr as Ast, Ident, Query, SetExpr, Spanned, TableAlias, TableFactor, Visit, Visitor, With};
use stoa_plan::functions::{Function, Volatility};
use stoa_plan::{ColumnId, Field, Node, Plan, Subplan, SubplanKind, SubplanScan};

use super::recursion::reads_itself;
use super::scope::matches;
use super::{Binder, Relation};
use crate::token::folded;
use crate::{SqlError, respelled};

/// A query that has a name.
#[derive(Clone)]
pub(super) struct Named {
    name: String,
    query: Arc<Cte>,
    recursive: bool,
    /// How many queries were around its definition: it does not see the columns of others.
    depth: usize,
    /// Whether all uses must have the same rows.
    once: bool,
    /// Its number and columns, once it is a shared subplan.
    shared: Option<(u32, Vec<Field>)>,
}

impl Named {
    /// The same for a binder that has neither the subplans of this one nor its queries around.
    pub(super) fn for_other_statement(&self) -> Named {
        Named { depth: 0, shared: None, ..self.clone() }
    }
}

impl Binder<'_> {
    /// Notes the queries of a WITH, for `query` and each other.
    pub(super) fn define(&mut self, with: &With, query: &Query) {
        for (at, cte) in with.cte_tables.iter().enumerate() {
            let name = folded(&cte.alias.name);
            let later = &with.cte_tables[at + 1..];
            let uses = || uses_of(&name, &query.body) + later.iter().map(|cte| uses_of(&name, &cte.query)).sum::<usize>();
            let asked = is_marked(&cte.query);
            let once = asked || (is_volatile(&*cte.query) && uses() > 1);
            let query = Arc::new(cte.clone());
            self.named.push(Named { name, query, recursive: with.recursive, depth: self.scopes.len(), once, shared: None });
        }
    }

    /// The rows of a query of WITH, if there is one of the name.
    pub(super) fn named(&mut self, name: &Ident) -> Option<Result<Relation, SqlError>> {
        let at = self.named.iter().rposition(|named| matches(name, &named.name))?;
        Some(self.of_named(at))
    }

    fn of_named(&mut self, at: usize) -> Result<Relation, SqlError> {
        let named = self.named[at].clone();
        if let Some((number, fields)) = &named.shared {
            return Ok(self.scan_of(*number, fields));
        }
        // It sees what was defined before it, and the columns around its definition.
        let (later, inner) = (self.named.split_off(at), self.scopes.split_off(named.depth.min(self.scopes.len())));
        let relation = if named.recursive && reads_itself(&named.name, &named.query.query) {
            self.recursive(&named.name, &named.query)
        } else {
            let relation = self.query(&named.query.query);
            relation.and_then(|relation| renamed(relation, &named.query.alias))
        };
        self.named.extend(later);
        self.scopes.extend(inner);
        let relation = relation?;
        if !named.once || !self.rounds.is_empty() || !stoa_plan::unnest::free_columns(&relation.plan).is_empty() {
            return Ok(relation);
        }
        let number = self.shared;
        self.shared += 1;
        let fields = relation.columns.clone();
        self.subplans.push(Subplan { kind: SubplanKind::Shared(number), plan: relation.plan });
        self.named[at].shared = Some((number, fields.clone()));
        Ok(self.scan_of(number, &fields))
    }

    /// Reads rows that are kept under a number.
    pub(super) fn scan_of(&mut self, number: u32, fields: &[Field]) -> Relation {
        let columns: Vec<(ColumnId, Field)> =
            fields.iter().map(|field| (field.id, self.copy_of(field, field.nullable))).collect();
        let own = columns.iter().map(|(_, field)| field.clone()).collect();
        Relation { plan: Plan::new(Node::SubplanScan(SubplanScan { subplan: number, columns })), columns: own }
    }
}

/// Whether a query is written `AS MATERIALIZED`.
fn is_marked(query: &Query) -> bool {
    let SetExpr::Select(select) = &*query.body else { return false };
    let table = select.from.first().map(|table| &table.relation);
    matches!(table, Some(TableFactor::Derived { alias: Some(alias), .. }) if alias.name.value == respelled::ONCE)
}

/// A relation whose columns have the names of an alias.
pub(super) fn renamed(mut relation: Relation, alias: &TableAlias) -> Result<Relation, SqlError> {
    if alias.columns.len() > relation.columns.len() {
        let (name, has, given) = (folded(&alias.name), relation.columns.len(), alias.columns.len());
        return Err(SqlError::at(format!("'{name}' has {has} columns, but {given} names"), alias.name.span.start));
    }
    for (column, name) in relation.columns.iter_mut().zip(&alias.columns) {
        column.name = folded(&name.name);
    }
    Ok(relation)
}

/// How often a part of a statement reads a table of a name.
fn uses_of(name: &str, part: &impl Visit) -> usize {
    let mut uses = Uses { name, count: 0 };
    // Visits never break off.
    let _ = part.visit(&mut uses);
    uses.count
}

struct Uses<'a> {
    name: &'a str,
    count: usize,
}

impl Visitor for Uses<'_> {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, .. } = factor
            && let [part] = &name.0[..]
            && part.as_ident().is_some_and(|ident| matches(ident, self.name))
        {
            self.count += 1;
        }
        ControlFlow::Continue(())
    }
}

/// Whether a part of a statement reads a table of a name.
pub(super) fn reads(name: &str, part: &impl Visit) -> bool {
    uses_of(name, part) > 0
}

/// A function that gives another value each time, if a part of a statement calls one.
pub(super) fn volatile(part: &impl Visit) -> Option<String> {
    let mut calls = Calls(None);
    // Visits never break off.
    let _ = part.visit(&mut calls);
    calls.0
}

fn is_volatile(part: &impl Visit) -> bool {
    volatile(part).is_some()
}

struct Calls(Option<String>);

impl Visitor for Calls {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &Ast) -> ControlFlow<()> {
        if let Ast::Function(call) = expr {
            let name = call.name.to_string().to_lowercase();
            if Function::named(&name).is_some_and(|function| function.signature().volatility == Volatility::Volatile) {
                self.0.get_or_insert(name);
            }
        }
        ControlFlow::Continue(())
    }
}

/// An error where a query is defined.
pub(super) fn at_name(message: String, cte: &Cte) -> SqlError {
    SqlError::at(message, cte.alias.span().start)
}
