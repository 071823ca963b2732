//! Proofs that a plan returns at most one row. They never rely on the estimated selectivity of a condition.

use super::estimate::Estimator;
use crate::{BinaryOp, Expr, JoinKind, Node, Phase, Plan, Scan};

impl Plan {
    /// Whether the operators alone guarantee at most one row. `otherwise` decides for the node at which that proof ends.
    #[doc(hidden)]
    #[must_use]
    pub fn has_at_most_one_row(&self, otherwise: &dyn Fn(&Plan) -> bool) -> bool {
        match &self.node {
            Node::Project { input, .. } | Node::Filter { input, .. } => input.has_at_most_one_row(otherwise),
            Node::Aggregate(aggregate) if aggregate.keys.is_empty() && aggregate.grouping_sets.is_empty() => {
                aggregate.phase == Phase::Single
            }
            Node::Sort { input, fetch, .. } | Node::Limit { input, fetch, .. } => {
                fetch.is_some_and(|rows| rows <= 1) || input.has_at_most_one_row(otherwise)
            }
            Node::Values(values) => values.rows.len() <= 1,
            _ => otherwise(self),
        }
    }
}

/// Whether a plan has at most one row, given the keys and row counts of its tables. Counts change, so no result may depend on this.
pub(super) fn is_single_row(plan: &Plan, estimator: &Estimator<'_>) -> bool {
    let is_single = |input: &Plan| is_single_row(input, estimator);
    plan.has_at_most_one_row(&|plan| match &plan.node {
        // A count of zero proves nothing: it can be extrapolated from the first of many files.
        Node::Scan(scan) => {
            estimator.table(&scan.table).is_some_and(|table| table.rows == 1) || is_key_lookup(scan, 1, estimator)
        }
        Node::SubplanScan(scan) => estimator.single_row_subplans.contains(&scan.subplan),
        Node::Aggregate(aggregate) => aggregate.grouping_sets.is_empty() && is_single(&aggregate.input),
        Node::Window(window) => is_single(&window.input),
        Node::Join(join) => match join.kind.searched() {
            Some(side) => is_single(join.side(side.other())),
            None => join.kind != JoinKind::Full && is_single(&join.left) && is_single(&join.right),
        },
        _ => false,
    })
}

/// Whether the filters of a scan restrict each column of a unique key to at most `max_values` constants.
pub(super) fn is_key_lookup(scan: &Scan, max_values: usize, estimator: &Estimator<'_>) -> bool {
    let keys = estimator.statistics.unique_keys(&scan.table);
    keys.iter().any(|key| key.iter().all(|ordinal| is_fixed(scan, *ordinal, max_values)))
}

/// Whether the filters of a scan restrict a column to at most `max_values` constants.
pub(super) fn is_fixed(scan: &Scan, ordinal: u32, max_values: usize) -> bool {
    let is_column = |expr: &Expr| {
        let id = expr.as_collation_key().map_or(expr, |(text, _)| text).as_column();
        scan.columns.iter().chain(&scan.filter_columns).any(|column| column.ordinal == ordinal && Some(column.field.id) == id)
    };
    let is_constant = |expr: &Expr| expr.columns().is_empty();
    scan.filters.iter().any(|filter| match filter {
        Expr::Binary { op: BinaryOp::Eq, left, right, .. } => {
            is_column(left) && is_constant(right) || is_column(right) && is_constant(left)
        }
        Expr::InList { input, list, negated: false } => {
            is_column(input) && list.len() <= max_values && list.iter().all(is_constant)
        }
        _ => false,
    })
}
