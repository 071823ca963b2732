//! Subqueries that are correlated on an expression of outer columns, such as a collation key or a cast.
//!
//! An equality with an outer column needs no domain, but one with an expression does, which evaluates the outer query twice. So the left
//! side computes the expression, and the subquery is correlated on that column instead.

use super::identity::extend;
use super::{Unnester, column, free_columns, outer_columns};
use crate::barrier::may_fail_by_row;
use crate::optimizer::predicates::{is_volatile, operands_mut};
use crate::{BinaryOp, ColumnId, Expr, Field, Join, Node};

impl Unnester<'_> {
    /// Replaces such expressions, if the subquery has no other use for their columns.
    pub(super) fn correlate_on_computed_keys(&mut self, join: &mut Join, outer: &mut Vec<Field>) {
        let ids: Vec<ColumnId> = outer.iter().map(|field| field.id).collect();
        let (mut right, mut keys) = (join.right.clone(), Vec::<(Field, Expr)>::new());
        right.walk_mut(&mut |plan| {
            let Node::Filter { predicate, .. } = &mut plan.node else { return };
            for key in computed_keys(predicate, &ids) {
                let field = keys.iter().find(|(_, known)| known == key).map(|(field, _)| field.clone()).unwrap_or_else(|| {
                    let field = self.field("key", key.data_type(), true);
                    keys.push((field.clone(), key.clone()));
                    field
                });
                *key = column(&field);
            }
        });
        let free = free_columns(&right);
        if !keys.is_empty() && !keys.iter().flat_map(|(_, key)| key.columns()).any(|id| free.contains(&id)) {
            extend(&mut join.left, keys);
            join.right = right;
            *outer = outer_columns(join);
        }
    }
}

/// The outer operands of the conjuncts that equate an expression of outer columns with one of other columns.
fn computed_keys<'e>(predicate: &'e mut Expr, outer: &[ColumnId]) -> Vec<&'e mut Expr> {
    // Both operands will be evaluated for rows that other conditions would have dropped.
    let reads = |expr: &Expr, is_outer: bool| {
        let columns = expr.columns();
        !columns.is_empty()
            && columns.iter().all(|id| outer.contains(id) == is_outer)
            && !is_volatile(expr)
            && !may_fail_by_row(expr)
    };
    let mut keys = vec![];
    for part in operands_mut(predicate, BinaryOp::And) {
        if let Expr::Binary { op: BinaryOp::Eq, left, right, .. } = part
            && left.data_type() == right.data_type()
        {
            let (key, inner) = if reads(left, true) { (left, right) } else { (right, left) };
            if key.as_column().is_none() && reads(key, true) && reads(inner, false) {
                keys.push(&mut **key);
            }
        }
    }
    keys
}
