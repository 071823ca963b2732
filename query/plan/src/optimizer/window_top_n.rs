//! `row_number() <= 3` and its like above a window: the window keeps so many rows of a partition, which may be dropped before they are sent.
//!
//! The same below an `ORDER BY ... LIMIT` by a rank, or by the order of the window.

use super::predicates::split_conjuncts;
use crate::cost::COSTS;
use crate::{
    BinaryOp, Expr, FirstRows, FrameBound, FrameUnits, Literal, Node, Query, SortKey, Value, Window, WindowCall,
    WindowFunction as F,
};

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query) {
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Filter { input, predicate } = &mut node.node
                && let Node::Window(window) = &mut input.node
            {
                let mut conjuncts = vec![];
                split_conjuncts(predicate.clone(), &mut conjuncts);
                let wanted = conjuncts.iter().filter_map(|conjunct| first(conjunct, window));
                window.first = wanted.min_by_key(|first| first.rank);
            }
            if let Node::Sort { input, keys, fetch: Some(fetch), skip } = &mut node.node
                && let Node::Window(window) = &mut input.node
                && let rank = fetch.saturating_add(*skip)
                && rank <= COSTS.max_pushed_limit
            {
                window.first = window.first.or(sorted_by(keys, window).map(|by| FirstRows { by, rank }));
            }
        });
    }
}

/// The rank that ascends with the keys of a sort, within each partition, if no call of the window reads rows of a higher one.
fn sorted_by(keys: &[SortKey], window: &Window) -> Option<F> {
    let first = keys.first()?;
    let by = match window.calls.iter().find(|(field, _)| first.expr.as_column() == Some(field.id)) {
        Some((_, call)) if matches!(call.function, F::RowNumber | F::Rank | F::DenseRank) && !first.descending => call.function,
        None if !window.order_by.is_empty() && keys.starts_with(&window.order_by) => F::Rank,
        _ => return None,
    };
    let is_stable = !keys.iter().any(|key| super::is_volatile(&key.expr));
    (is_stable && window.calls.iter().all(|(_, call)| looks_back(call, by))).then_some(by)
}

/// The rows that pass a condition, if no call of the window reads others.
fn first(condition: &Expr, window: &Window) -> Option<FirstRows> {
    let Expr::Binary { op, left, right, .. } = condition else { return None };
    let (op, column, literal) = match (&**left, &**right) {
        (Expr::Column(column, _), Expr::Literal(literal)) => (*op, column, literal),
        (Expr::Literal(literal), Expr::Column(column, _)) => (op.mirrored()?, column, literal),
        _ => return None,
    };
    let by = window.calls.iter().find(|(field, _)| field.id == *column)?.1.function;
    let Literal { value: Value::Int(most), .. } = literal else { return None };
    let most = match op {
        BinaryOp::LtEq | BinaryOp::Eq => *most,
        BinaryOp::Lt => most.saturating_sub(1),
        _ => return None,
    };
    let ranks = matches!(by, F::RowNumber | F::Rank | F::DenseRank);
    let rank = u64::try_from(most).unwrap_or(0);
    (ranks && window.calls.iter().all(|(_, call)| looks_back(call, by))).then_some(FirstRows { by, rank })
}

/// Whether a call reads no row behind the last one that is kept.
fn looks_back(call: &WindowCall, by: F) -> bool {
    match call.function {
        F::RowNumber | F::Rank | F::DenseRank => true,
        function if function.has_frame() => match call.frame.end {
            // Where rows are numbered, peers of the last one may be gone.
            FrameBound::CurrentRow | FrameBound::Preceding(_) => call.frame.units == FrameUnits::Rows || by != F::RowNumber,
            _ => false,
        },
        _ => false,
    }
}
