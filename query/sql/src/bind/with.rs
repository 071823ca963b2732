//! Queries of WITH. Each use is a copy of the query, unless it is volatile or MATERIALIZED.
//!
//! `evaluate_copies_once` later merges the parts of these copies that could disagree.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{
    Cte, Expr as Ast, Ident, ObjectName, ObjectNamePart, Query, SetExpr, Spanned, TableAlias, TableFactor, Visit, Visitor, With,
};
use stoa_plan::functions::{Function, Volatility};
use stoa_plan::internal::has_volatile_calls;
use stoa_plan::{ColumnId, Field, Node, Plan, SubplanScan};

use super::recursion::reads_itself;
use super::scope::matches;
use super::{Plans, Queries, Relation, Scopes};
use crate::dialect::{Dialect, SqlMode};
use crate::rewrite::respelled;
use crate::token::folded;
use crate::{SqlError, walk};

/// A query that has a name.
#[derive(Clone)]
pub(super) struct Named {
    name: String,
    query: Arc<Cte>,
    recursive: bool,
    /// How many queries were around its definition: it does not see the columns of others.
    depth: usize,
    /// How many recursive queries were around its definition.
    rounds: usize,
    /// Whether the text references it more than once.
    reused: bool,
    /// Its number and columns, once it is a shared subplan.
    shared: Option<(u32, Vec<Field>)>,
}

impl Named {
    /// The same for a binder that has neither the subplans of this one nor its queries around.
    pub(super) fn for_other_statement(&self) -> Named {
        Named { depth: 0, rounds: 0, shared: None, ..self.clone() }
    }
}

impl Queries<'_, '_> {
    /// The rows of the innermost CTE of a name; within a recursive one, those of its previous round.
    pub(super) fn named(&mut self, name: &Ident) -> Option<Result<Relation, SqlError>> {
        let at = self.scopes.named.iter().rposition(|named| matches(name, &named.name));
        let hidden = at.map_or(0, |at| self.scopes.named[at].rounds);
        let outer: Vec<_> = self.scopes.rounds.drain(..hidden).collect();
        let round = self.round(name);
        self.scopes.rounds.splice(..0, outer);
        round.map(Ok).or_else(|| Some(self.of_named(at?)))
    }

    /// Binds the query of a CTE. It sees what was defined before it, and the columns around its definition.
    fn in_own_scope(&mut self, at: usize, named: &Named) -> Result<Relation, SqlError> {
        let (later, inner) = (self.scopes.named.split_off(at), self.scopes.stack.split_off(named.depth.min(self.scopes.depth())));
        let rounds = self.scopes.rounds.split_off(named.rounds);
        let recursive = named.recursive && reads_itself(&named.name, &named.query.query);
        let values: Vec<_> = self.scopes.values.extract_if(.., |(_, ctes, _)| *ctes > at || recursive).collect();
        let in_recursive_with = self.scopes.in_recursive_with;
        self.scopes.in_recursive_with |= named.recursive;
        let relation = match recursive {
            true => self.recursive(&named.name, &named.query),
            false => {
                self.query(&named.query.query).and_then(|relation| renamed(relation, &named.query.alias, self.settings.dialect))
            }
        };
        if recursive && let Ok(relation) = &relation {
            relation.columns.iter().for_each(|field| self.columns.lineages.forget(field.id));
        }
        self.scopes.in_recursive_with = in_recursive_with;
        self.scopes.named.extend(later);
        self.scopes.stack.extend(inner);
        self.scopes.rounds.extend(rounds);
        self.scopes.values.extend(values);
        relation
    }

    fn of_named(&mut self, at: usize) -> Result<Relation, SqlError> {
        let named = self.scopes.named[at].clone();
        if let Some((number, fields)) = &named.shared {
            return Ok(self.plans().scan_of(*number, fields));
        }
        let subplans = self.subplans.plans.len();
        let relation = self.in_own_scope(at, &named)?;
        // A single reference in a subquery or a recursive step may still run many times.
        let repeated = named.reused || self.scopes.depth() > named.depth || self.scopes.rounds.len() > named.rounds;
        let plans = || self.subplans.plans.iter().skip(subplans).map(|subplan| &subplan.plan).chain([&relation.plan]);
        let volatile = repeated && plans().any(has_volatile_calls);
        if !volatile && !is_marked(&named.query.query) {
            return Ok(relation);
        }
        if named.rounds > 0 || !stoa_plan::unnest::free_columns(&relation.plan).is_empty() {
            let unshared =
                || SqlError::unsupported(format!("reading the volatile correlated CTE '{}' more than once", named.name));
            return if volatile && named.reused { Err(unshared()) } else { Ok(relation) };
        }

        let fields = relation.columns.clone();
        let number = self.subplans.share(relation.plan);
        self.scopes.named[at].shared = Some((number, fields.clone()));
        Ok(self.plans().scan_of(number, &fields))
    }
}

impl Plans<'_, '_> {
    /// Reads rows that are kept under a number.
    pub(super) fn scan_of(&mut self, number: u32, fields: &[Field]) -> Relation {
        let columns: Vec<(ColumnId, Field)> =
            fields.iter().map(|field| (field.id, self.copy_of(field, field.nullable))).collect();
        let own = columns.iter().map(|(_, field)| field.clone()).collect();
        Relation { plan: Plan::new(Node::SubplanScan(SubplanScan { subplan: number, columns })), columns: own }
    }
}

impl Scopes {
    /// Notes the queries of a WITH, for `query` and each other.
    pub(super) fn define(&mut self, with: &With, query: &Query) {
        let mut references = References::default();
        // Visits never break off.
        let _ = walk::visit(query, &mut references);
        let (depth, rounds) = (self.stack.len(), self.rounds.len());
        for cte in &with.cte_tables {
            let name = folded(&cte.alias.name);
            let own = if with.recursive { uses_of(&name, &cte.query) } else { 0 };
            let reused = references.0.get(&name.to_lowercase()).is_some_and(|count| *count > own + 1);
            let query = Arc::new(cte.clone());
            self.named.push(Named { name, query, recursive: with.recursive, depth, rounds, reused, shared: None });
        }
    }

    /// Ends the scope of all but the first CTEs, and of the scalar subqueries that may have read them.
    pub(super) fn undefine(&mut self, kept: usize) {
        if self.named.len() > kept {
            self.named.truncate(kept);
            self.values.retain(|(_, ctes, _)| *ctes <= kept);
        }
    }

    /// Whether a CTE may hide the table of a name.
    pub(super) fn may_be_cte(&self, name: &Ident) -> bool {
        self.in_recursive_with || self.named.iter().any(|named| matches(name, &named.name))
    }
}

/// Whether a query is written `AS MATERIALIZED`.
fn is_marked(query: &Query) -> bool {
    let SetExpr::Select(select) = &*query.body else { return false };
    let table = select.from.first().map(|table| &table.relation);
    matches!(table, Some(TableFactor::Derived { alias: Some(alias), .. }) if crate::token::is_marker(&alias.name, respelled::ONCE))
}

/// A relation whose columns have the names of an alias.
pub(super) fn renamed(mut relation: Relation, alias: &TableAlias, dialect: Dialect) -> Result<Relation, SqlError> {
    if alias.columns.len() > relation.columns.len() {
        let (name, has, given) = (folded(&alias.name), relation.columns.len(), alias.columns.len());
        return Err(SqlError::at(
            format!("'{name}' has {has} columns, but {given} aliases were specified"),
            alias.name.span.start,
        ));
    }
    for (column, name) in relation.columns.iter_mut().zip(&alias.columns) {
        column.name = if dialect.has(SqlMode::COLUMN_CASE) { name.name.value.clone() } else { folded(&name.name) };
    }
    Ok(relation)
}

/// How often a part of a statement reads a table of a name.
fn uses_of(name: &str, part: &impl Visit) -> usize {
    let mut uses = Uses { name, count: 0 };
    // Visits never break off.
    let _ = walk::visit(part, &mut uses);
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
    let _ = walk::visit(part, &mut calls);
    calls.0
}

/// Counts the references to each unqualified table, by its name in lower case.
#[derive(Default)]
struct References(HashMap<String, usize>);

impl Visitor for References {
    type Break = ();

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        if let [ObjectNamePart::Identifier(name)] = &name.0[..] {
            *self.0.entry(name.value.to_lowercase()).or_default() += 1;
        }
        ControlFlow::Continue(())
    }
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
