//! Rewrites aggregations so that they can read the states of materialized views.
//!
//! ```text
//! Aggregate <- joins <- Scan    becomes    Aggregate <- joins <- Aggregate (view) <- Scan
//! ```
//!
//! The lower aggregation is an ordinary one over the base table, so the plan is correct with or without the view. Definitions and
//! queries go through the same [`split`], which is why a view's own query matches it.

mod calls;
mod define;
mod explain;
mod split;
mod star;
mod wide_sums;

use hashbrown::HashMap;

use super::estimate::Estimator;
use super::single_row::is_key_lookup;
use super::{column_pruning, empty_result, null_safe_join_keys, projection_elimination};
use crate::materialized::{Mismatch, Shape, ViewInfo};
use crate::{Aggregate, ColumnId, Expr, Node, ParameterId, Phase, Plan, Query, Scan, StatisticsSource, SubplanKind};
pub use define::define_view;
pub use explain::explain_views;
use split::Split;
use star::{Star, tables};

type Result<T> = std::result::Result<T, Mismatch>;

/// Why views were not used, by table and view id.
type Reasons = HashMap<(String, u64), Mismatch>;

fn refuse<T>(reason: impl Into<String>) -> Result<T> {
    Err(Mismatch(reason.into()))
}

/// Runs the rule on all plans of the query.
pub(super) fn run(query: &mut Query, estimator: &Estimator<'_>) -> Reasons {
    let (mut aggregates, statistics) = (false, estimator.statistics);
    for plan in query.plans() {
        plan.walk(&mut |node| aggregates |= matches!(node.node, Node::Aggregate(_)));
    }
    if !aggregates || query.scans().into_iter().all(|scan| views_of(scan, statistics).is_empty()) {
        return Reasons::new();
    }
    let mut rule = Rule { estimator, constants: Constants::of(query), next: query.next_column(), reasons: Reasons::new() };
    query.plans_mut().into_iter().for_each(|plan| rule.rewrite(plan));
    rule.reasons
}

/// Runs the passes that precede this one.
fn prepare(query: &mut Query) {
    projection_elimination::run(query);
    empty_result::run(query);
    null_safe_join_keys::run(query);
    column_pruning::run(query);
}

fn views_of(scan: &Scan, statistics: &dyn StatisticsSource) -> Vec<ViewInfo> {
    if scan.is_external() || scan.is_on_leaves() { vec![] } else { statistics.materialized_views(&scan.table) }
}

/// The current values of the literals that became parameters for the plan cache.
struct Constants(HashMap<ParameterId, Expr>);

impl Constants {
    fn of(query: &Query) -> Constants {
        let values = query.subplans.iter().filter_map(|subplan| match (&subplan.kind, &subplan.plan.node) {
            (SubplanKind::Scalar(id), Node::Values(values)) => Some((*id, values.rows.first()?.first()?.clone())),
            _ => None,
        });
        Constants(values.collect())
    }

    /// Checks that a shape answers an aggregation for these values.
    fn check(&self, shape: &Shape, lower: Aggregate) -> Result<()> {
        let mut plan = Plan::new(Node::Aggregate(Box::new(lower)));
        plan.inline_parameters(&|id| if let Expr::Literal(value) = self.0.get(&id)? { Some(value.clone()) } else { None });
        let Node::Aggregate(lower) = plan.node else { unreachable!("inlining keeps the node") };
        shape.matches(&lower).map(|_| ())
    }
}

struct Rule<'a> {
    estimator: &'a Estimator<'a>,
    constants: Constants,
    next: ColumnId,
    reasons: Reasons,
}

/// A rewrite of an aggregation with one view.
struct Candidate {
    table: String,
    view: ViewInfo,
    /// The rows of the table, less the estimated groups of the view.
    saving: f64,
    plan: Plan,
}

impl Rule<'_> {
    fn rewrite(&mut self, plan: &mut Plan) {
        plan.inputs_mut().into_iter().for_each(|input| crate::stack::recurse(|| self.rewrite(input)));
        let mut candidates = match &plan.node {
            Node::Aggregate(aggregate) if aggregate.phase == Phase::Single => self.candidates(aggregate),
            _ => return,
        };
        candidates.sort_by(|a, b| b.saving.total_cmp(&a.saving).then(a.view.shape.keys.len().cmp(&b.view.shape.keys.len())));
        let mut candidates = candidates.into_iter();
        let Some(best) = candidates.next() else { return };
        for other in candidates {
            let reason = Mismatch(format!("'{}' is estimated to save at least as many rows", best.view.name));
            self.reasons.insert((other.table, other.view.id), reason);
        }
        *plan = best.plan;
    }

    fn candidates(&mut self, aggregate: &Aggregate) -> Vec<Candidate> {
        let mut found = vec![];
        for (scan, path) in tables(&aggregate.input) {
            for view in views_of(scan, self.estimator.statistics) {
                let table = scan.table.clone();
                match Star::of(aggregate, &path).and_then(|star| self.with_view(star, &view)) {
                    Ok(plan) => found.push(Candidate { table, saving: self.saving(scan, &view.shape), view, plan }),
                    Err(reason) => {
                        self.reasons.entry((table, view.id)).or_insert(reason);
                    }
                }
            }
        }
        found
    }

    fn with_view(&mut self, star: Star, view: &ViewInfo) -> Result<Plan> {
        if is_key_lookup(&star.fact, usize::MAX, self.estimator) {
            return refuse("the query looks up rows by a unique key");
        }
        Ok(Split::of(star, Some((&*view.shape, &self.constants)), &mut self.next)?.plan(view.id))
    }

    fn saving(&self, scan: &Scan, shape: &Shape) -> f64 {
        let (columns, filters) = (shape.columns.clone(), shape.filters.clone());
        let rows = self.estimator.plan(&Plan::new(Node::Scan(Scan { columns, filters, filter_columns: vec![], ..scan.clone() })));
        rows.unfiltered - rows.groups_by(shape.keys.iter())
    }
}
