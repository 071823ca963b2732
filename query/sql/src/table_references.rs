//! Counts the table references in a syntax tree, without a catalog.

use std::convert::Infallible;
use std::ops::ControlFlow;

use sqlparser::ast::{Query, SetExpr, TableFactor, Visit, Visitor};

use crate::parse::tree;
use crate::rewrite;
use crate::{QueryText, ShowFilter, SqlError, token, walk};

impl QueryText {
    /// The number of FROM items in the query and its subqueries; 0 if it does not parse.
    #[must_use]
    pub fn table_references(&self) -> usize {
        self.bound(|| Ok(count(&*self.tree()?))).unwrap_or(0)
    }
}

impl ShowFilter {
    /// The number of FROM items in its subqueries; 0 if it does not parse.
    #[must_use]
    pub fn table_references(&self) -> usize {
        let ShowFilter::Where(condition) = self else { return 0 };
        let tokens = rewrite::tokenize(condition).unwrap_or_default();
        let parse = || tree::parser(&tokens).parse_expr().map_err(SqlError::from_parser);
        token::on_deep_stack(&tokens, || Ok(count(&parse()?))).unwrap_or(0)
    }
}

fn count(tree: &impl Visit) -> usize {
    let mut counter = Counter(0);
    let ControlFlow::Continue(()) = walk::visit(tree, &mut counter);
    counter.0
}

struct Counter(usize);

impl Visitor for Counter {
    type Break = Infallible;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<Infallible> {
        self.0 += table_commands(&query.body);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, _: &TableFactor) -> ControlFlow<Infallible> {
        self.0 += 1;
        ControlFlow::Continue(())
    }
}

/// `TABLE t` has no table factor.
fn table_commands(body: &SetExpr) -> usize {
    match body {
        SetExpr::Table(_) => 1,
        SetExpr::SetOperation { left, right, .. } => table_commands(left) + table_commands(right),
        _ => 0,
    }
}
