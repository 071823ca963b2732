//! The parameters of a query whose values can decide whether a materialized view matches.

use super::Shape;
use crate::{ColumnId, DataType, Expr, Node, ParameterId, Query, StatisticsSource};

/// The parameters that an aggregating query compares with a column that a view also compares with a constant.
///
/// A view with the filter `kind = 'click'` matches only some values of `kind = $1`, so these values cannot share a plan.
#[must_use]
pub fn deciding_parameters(query: &Query, statistics: &dyn StatisticsSource) -> Vec<ParameterId> {
    let mut aggregates = false;
    for plan in query.plans() {
        plan.walk(&mut |node| aggregates |= matches!(node.node, Node::Aggregate(_)));
    }
    if !aggregates {
        return vec![];
    }
    let mut tested: Vec<ColumnId> = vec![];
    for scan in query.scans() {
        let ordinals: Vec<u32> =
            statistics.materialized_views(&scan.table).iter().flat_map(|view| tested_ordinals(&view.shape)).collect();
        let columns = scan.columns.iter().chain(&scan.filter_columns);
        tested.extend(columns.filter(|column| ordinals.contains(&column.ordinal)).map(|column| column.field.id));
    }
    if tested.is_empty() {
        return vec![];
    }
    let mut found = vec![];
    let mut visit = |expr: &Expr| {
        if matches!(expr, Expr::Binary { .. } | Expr::InList { .. } | Expr::Like { .. })
            && let [input, values @ ..] = &expr.children()[..]
            && input.columns().iter().any(|column| tested.contains(column))
        {
            found.extend(values.iter().filter_map(|value| if let Expr::Parameter(id, _) = **value { Some(id) } else { None }));
        }
    };
    for plan in query.plans() {
        plan.walk(&mut |node| node.expressions().into_iter().for_each(|expr| expr.walk(&mut visit)));
    }
    found
}

/// The columns of the filters and boolean keys that contain a literal.
fn tested_ordinals(shape: &Shape) -> Vec<u32> {
    let has_literal = |expr: &&Expr| {
        let mut found = false;
        expr.walk(&mut |part| found |= matches!(part, Expr::Literal(_)));
        found
    };
    let predicates = shape.filters.iter().chain(shape.keys.iter().filter(|key| key.data_type() == DataType::Bool));
    let columns = predicates.filter(has_literal).flat_map(Expr::columns);
    columns.filter_map(|id| shape.columns.get(id.0 as usize)).map(|column| column.ordinal).collect()
}
