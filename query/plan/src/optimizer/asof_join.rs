//! Predicate pushdown through an ASOF join.
//!
//! Any left row may be dropped early. Dropping a right row could make a farther one the nearest, so the right side only loses whole keys,
//! and values that are beyond all left rows.

use super::filter_pushdown::{Rewriter, filtered};
use super::outer_join_simplification::narrow;
use super::predicates::is_volatile;
use super::transitive_filters::transferred;
use crate::{BinaryOp, Expr, Join, JoinKind, Node, Plan};

/// The join with `predicates`, conjuncts over its output, applied as far down as they go.
pub(super) fn rewrite(rewriter: &Rewriter<'_>, mut join: Box<Join>, predicates: Vec<Expr>) -> Plan {
    let fields = join.left.fields();
    let is_of_left = |test: &Expr| test.reads_only(&fields) && !test.columns().is_empty() && !is_volatile(test);
    let (mut left, above): (Vec<Expr>, Vec<Expr>) = predicates.into_iter().partition(is_of_left);
    narrow(&mut join, &Vec::from_iter(&left));
    let keys = || join.on.iter().filter(|(left, right)| left.data_type() == right.data_type());
    if join.kind == JoinKind::Inner {
        left.extend(keys().flat_map(|(left, right)| transferred(&above, right, left)));
    }
    let mut right = Vec::from_iter(keys().flat_map(|(own, right)| transferred(&left, own, right)));
    if let Some((own, op, other)) = join.asof_order() {
        right.extend(transferred(&left, own, other).into_iter().filter_map(|test| bound(test, op)));
    }
    join.left = rewriter.rewrite(join.left.take(), left, &[]);
    join.right = rewriter.rewrite(join.right.take(), right, &[]);
    filtered(Plan::new(Node::AsofJoin(join)), above)
}

/// What holds for the right value of `left op right`, given a test of the left value that was rewritten for the right one.
fn bound(mut test: Expr, order: BinaryOp) -> Option<Expr> {
    use BinaryOp::{Eq, Gt, GtEq, Lt, LtEq};
    let Expr::Binary { op, .. } = &mut test else { return None };
    *op = match (order, *op) {
        (Gt | GtEq, Eq | Lt | LtEq) => LtEq,
        (Lt | LtEq, Eq | Gt | GtEq) => GtEq,
        _ => return None,
    };
    Some(test)
}
