//! The lines of EXPLAIN that name the materialized views of a plan, or say why they are not used.

use hashbrown::HashSet;

use super::{Constants, Reasons, prepare, run, tables, views_of};
use crate::cost::COSTS;
use crate::optimizer::Options;
use crate::optimizer::cancellation::cancellable;
use crate::optimizer::estimate::Estimator;
use crate::{Node, NodeId, Phase, Plan, Query, StatisticsSource};

/// Lines for the nodes of `planned`, the final plan of `bound`. Each view of a scanned table is mentioned.
///
/// A reason may quote the definition, so an unused view is left out unless `is_visible` accepts its table and name.
#[must_use]
pub fn explain_views(
    bound: Query,
    planned: &Query,
    statistics: &dyn StatisticsSource,
    options: Options,
    is_visible: &dyn Fn(&str, &str) -> bool,
) -> Vec<(NodeId, String)> {
    let is_disabled = options.disabled.membership().any(|(pass, disabled)| disabled && pass.name == "materialized_views");
    let (mut reasons, default) = if is_disabled {
        (Reasons::new(), "pass disabled by disabled_optimizers")
    } else {
        (reasons_of(bound, statistics), "the query does not aggregate the table")
    };
    let mut nodes: Vec<&Plan> = vec![];
    for plan in planned.plans() {
        plan.walk(&mut |node| nodes.push(node));
    }
    let (constants, mut lines, mut mentioned) = (Constants::of(planned), vec![], HashSet::new());
    for plan in &nodes {
        if let Node::Aggregate(lower) = &plan.node
            && let Some((scan, _)) = tables(&lower.input).pop()
            && let Some(view) = views_of(scan, statistics).into_iter().find(|view| lower.phase == Phase::View(view.id))
        {
            // Later passes may have added filters.
            if let Err(reason) = constants.check(&view.shape, (**lower).clone()) {
                reasons.insert((scan.table.clone(), view.id), reason);
            } else {
                mentioned.insert((scan.table.clone(), view.id));
                lines.push((plan.id, format!("materialized view {}", view.name)));
            }
        }
    }
    for plan in nodes {
        let Node::Scan(scan) = &plan.node else { continue };
        for view in views_of(scan, statistics) {
            let key = (scan.table.clone(), view.id);
            let reason = reasons.get(&key).map_or(default, |reason| reason.0.as_str());
            if mentioned.insert(key) && is_visible(&scan.table, &view.name) {
                lines.push((plan.id, format!("materialized view {} not used: {reason}", view.name)));
            }
        }
    }
    lines
}

fn reasons_of(mut bound: Query, statistics: &dyn StatisticsSource) -> Reasons {
    crate::stack::with_depth(bound.depth(), || {
        prepare(&mut bound);
        cancellable(|| Ok(run(&mut bound, &Estimator::new(statistics, 1, &COSTS)))).unwrap_or_default()
    })
}
