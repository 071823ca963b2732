//! Walks over syntax trees.
//!
//! `sqlparser` instantiates its walk of the whole grammar, about 80 KB of code, for every visitor type and every closure. These functions
//! put the visitor behind a trait object, so that the walk is compiled twice: for reading and for writing.

#![expect(clippy::disallowed_methods, reason = "the only calls of the generic walk")]

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, ObjectName, Query, Select, Statement, TableFactor, ValueWithSpan, Visit, VisitMut, Visitor, VisitorMut,
};

/// Runs a visitor over a tree.
pub(crate) fn visit<V: Visitor>(tree: &impl Visit, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut typed = Adapter { visitor, result: None };
    let _ = tree.visit(&mut Adapter::<dyn Visitor<Break = ()>, ()> { visitor: &mut typed, result: None });
    typed.result.map_or(ControlFlow::Continue(()), ControlFlow::Break)
}

/// Runs a visitor that may change the tree.
pub(crate) fn visit_mut<V: VisitorMut>(tree: &mut impl VisitMut, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut typed = Adapter { visitor, result: None };
    let _ = tree.visit(&mut Adapter::<dyn VisitorMut<Break = ()>, ()> { visitor: &mut typed, result: None });
    typed.result.map_or(ControlFlow::Continue(()), ControlFlow::Break)
}

/// Calls `each` for every expression, before its operands.
pub(crate) fn expressions<B>(tree: &impl Visit, each: impl FnMut(&Expr) -> ControlFlow<B>) -> ControlFlow<B> {
    visit(tree, &mut Expressions(each))
}

/// Calls `each` for every expression, after its operands: a replacement is not visited.
pub(crate) fn expressions_mut<B>(tree: &mut impl VisitMut, each: impl FnMut(&mut Expr) -> ControlFlow<B>) -> ControlFlow<B> {
    visit_mut(tree, &mut Expressions(each))
}

struct Expressions<F>(F);

impl<B, F: FnMut(&Expr) -> ControlFlow<B>> Visitor for Expressions<F> {
    type Break = B;

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<B> {
        self.0(expr)
    }
}

impl<B, F: FnMut(&mut Expr) -> ControlFlow<B>> VisitorMut for Expressions<F> {
    type Break = B;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<B> {
        self.0(expr)
    }
}

/// Forwards to a visitor and stores the value that it breaks with, so that all adapters have the same `Break` type.
struct Adapter<'a, V: ?Sized, B> {
    visitor: &'a mut V,
    result: Option<B>,
}

macro_rules! forward {
    ($($node:ty: $($hook:ident)*;)*) => {
        #[deny(clippy::missing_trait_methods)]
        impl<V: Visitor + ?Sized> Visitor for Adapter<'_, V, V::Break> {
            type Break = ();

            $($(fn $hook(&mut self, node: &$node) -> ControlFlow<()> {
                self.visitor.$hook(node).map_break(|value| self.result = Some(value))
            })*)*
        }

        #[deny(clippy::missing_trait_methods)]
        impl<V: VisitorMut + ?Sized> VisitorMut for Adapter<'_, V, V::Break> {
            type Break = ();

            $($(fn $hook(&mut self, node: &mut $node) -> ControlFlow<()> {
                self.visitor.$hook(node).map_break(|value| self.result = Some(value))
            })*)*
        }
    };
}

forward! {
    Query: pre_visit_query post_visit_query;
    Select: pre_visit_select post_visit_select;
    ObjectName: pre_visit_relation post_visit_relation;
    TableFactor: pre_visit_table_factor post_visit_table_factor;
    Expr: pre_visit_expr post_visit_expr;
    Statement: pre_visit_statement post_visit_statement;
    ValueWithSpan: pre_visit_value post_visit_value;
}
