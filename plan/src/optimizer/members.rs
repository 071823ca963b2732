//! Between leaves, the side of a semi, anti or mark join that only has the keys to look for is made distinct where it is, before it moves.

use super::estimate::Estimator;
use super::two_steps::column;
use crate::distribute::{Net, spans_partitions};
use crate::{Aggregate, ColumnId, Expr, Field, Join, Node, Phase, Plan, Query, Side};

/// Fewer rows move in no time.
const FEW_ROWS: f64 = 50_000.0;
/// Rows for each key that a leaf sends, from which on the aggregation is worth its cost.
const WORTHWHILE: f64 = 4.0;

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>, net: Net) {
    if net.leaves <= 1 {
        return;
    }
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Join(join) = &mut node.node
                && let Some(side) = members(join)
            {
                make_distinct(join, side, estimator, net, &mut next);
            }
        });
    }
}

/// The side of which only the set of its keys matters.
fn members(join: &Join) -> Option<Side> {
    join.kind.searched().filter(|_| join.residual.is_none() && !join.on.is_empty())
}

fn make_distinct(join: &mut Join, side: Side, estimator: &Estimator<'_>, net: Net, next: &mut ColumnId) {
    let key = |(id, (left, right)): (u32, &(Expr, Expr))| {
        let key = if side == Side::Left { left } else { right };
        key.as_column()
            .map(|_| (Field { id: ColumnId(id), name: "key".to_owned(), ty: key.data_type(), nullable: true }, key.clone()))
    };
    let Some(keys) = (next.0..).zip(&join.on).map(key).collect::<Option<Vec<_>>>() else { return };
    let rows = estimator.plan(join.side(side));
    if !net.always_shuffle && rows.rows < FEW_ROWS.max(WORTHWHILE * net.leaves as f64 * rows.groups(&keys)) {
        return;
    }
    let (input, grouping_sets) = (join.side_mut(side).take(), vec![]);
    let distinct = Aggregate { input, keys, grouping_sets, grouping_id: None, calls: vec![], phase: Phase::Local };
    // Rows that are apart by their keys, or not at all, need not move.
    if !spans_partitions(&distinct) {
        *join.side_mut(side) = distinct.input;
        return;
    }
    for ((left, right), (field, _)) in join.on.iter_mut().zip(&distinct.keys) {
        *(if side == Side::Left { left } else { right }) = column(field);
    }
    next.0 += distinct.keys.len() as u32;
    *join.side_mut(side) = Plan::new(Node::Aggregate(Box::new(distinct)));
}
