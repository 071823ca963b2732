//! Comparisons with constants that hold for other keys too, because a join equates these keys.

use super::region::{Dependent, Region, Set, bit};
use crate::{BinaryOp, ColumnId, Expr, JoinKind};

/// A comparison of a column with a constant holds for every column of its class.
pub(super) fn spread_constants(region: &Region, inner: Set, pushed: &mut [Vec<Expr>]) {
    for class in &region.classes {
        let mut found: Vec<(ColumnId, Expr)> = Vec::new();
        for (id, _, item) in class.iter().filter(|(.., item)| bit(*item) & inner != 0) {
            found.extend(
                pushed[*item].iter().filter(|p| tested(p).and_then(Expr::as_column) == Some(*id)).map(|p| (*id, p.clone())),
            );
        }
        for (from, predicate) in found {
            for (to, ty, item) in class.iter().filter(|(to, _, item)| *to != from && bit(*item) & inner != 0) {
                let mut copy = predicate.clone();
                let map = [(from, Expr::Column(*to, *ty))].into_iter().collect();
                super::predicates::substitute(&mut copy, &map);
                if !pushed[*item].contains(&copy) {
                    pushed[*item].push(copy);
                }
            }
        }
    }
}

/// The same for equal collation keys, which form no class.
pub(super) fn spread_over_collation_keys(region: &Region, inner: Set, pushed: &mut [Vec<Expr>]) {
    let mut links = vec![];
    for condition in region.conditions.iter().filter(|condition| condition.reads & !inner == 0) {
        if let (Some((a, b)), Expr::Binary { left, right, .. }) = (condition.sides, &condition.expr)
            && is_key(left)
            && is_key(right)
        {
            let (left, right) = ((&**left, a.trailing_zeros() as usize), (&**right, b.trailing_zeros() as usize));
            links.extend([(left, right), (right, left)]);
        }
    }
    let mut changed = true;
    while std::mem::take(&mut changed) {
        for &((from, source), (to, target)) in &links {
            for test in transferred(&pushed[source], from, to) {
                if !pushed[target].contains(&test) {
                    pushed[target].push(test);
                    changed = true;
                }
            }
        }
    }
}

/// The comparisons of one key with constants, for another key.
pub(super) fn transferred(tests: &[Expr], from: &Expr, to: &Expr) -> Vec<Expr> {
    let mut copies: Vec<Expr> = tests.iter().filter(|test| tested(test) == Some(from)).cloned().collect();
    for copy in &mut copies {
        if let Expr::Binary { left: key, .. } | Expr::InList { input: key, .. } = copy {
            **key = to.clone();
        }
    }
    copies
}

/// Whether a value is a column or its collation key.
fn is_key(value: &Expr) -> bool {
    value.as_collation_key().map_or(value, |(text, _)| text).as_column().is_some()
}

/// The rows of a dependent that have a match pass the comparisons with constants that the other side's keys have passed.
pub(super) fn inherit_constants(dependent: &Dependent, tests: &mut Vec<Expr>, pushed: &mut Vec<Expr>) {
    // NULLs count there, which no comparison keeps.
    if dependent.null_equals_null || matches!(dependent.kind, JoinKind::LeftMark(_)) {
        return;
    }
    for (left, right) in dependent.on.iter().filter(|(left, right)| left.data_type() == right.data_type() && is_key(right)) {
        for test in transferred(tests, left, right) {
            if !pushed.contains(&test) {
                pushed.push(test.clone());
                tests.push(test);
            }
        }
    }
}

/// The key that a predicate compares with constants, if that is what it does.
pub(super) fn tested(predicate: &Expr) -> Option<&Expr> {
    let constant = |e: &Expr| matches!(e, Expr::Literal(_) | Expr::Parameter(..));
    match predicate {
        Expr::Binary { op, left, right, .. } => {
            let compares = matches!(op, BinaryOp::Eq | BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq);
            (is_key(left) && compares && constant(right)).then_some(&**left)
        }
        Expr::InList { input, list, negated: false } => (is_key(input) && list.iter().all(constant)).then_some(&**input),
        _ => None,
    }
}
