//! From the front end's logical plan to the plan that runs: rules in a fixed order.
//!
//! What it keeps true: the rows of a query never change, only how they are found. In debug builds the plan is checked after every rule.
//!
//! On a cluster, the cost of a join order includes the data that moves between leaves.

mod apart;
mod cancellation;
mod dependent_keys;
mod distinct;
mod eager;
mod eager_keys;
mod early_limits;
mod empty;
mod estimate;
pub(crate) mod fallible;
mod first_rows;
mod largest_groups;
mod late_keys;
mod late_payload;
mod members;
mod modes;
mod null_safe;
mod order;
mod outer;
mod pivot;
pub(crate) mod predicates;
pub(crate) mod prune;
mod pushdown;
pub(crate) mod region;
mod renames;
mod repeated;
pub(crate) mod runtime_filters;
mod selectivity;
mod shifted_sums;
mod totals;
pub(crate) mod two_steps;
mod unions;
mod unread;
mod unsure;

use crate::distribute::Net;
use crate::{Query, StatisticsSource, SubplanKind};
use estimate::Estimator;
pub use predicates::is_volatile;
pub use runtime_filters::drop_unused_filters;

/// What the optimizer refuses.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptimizeError {
    /// The plan is not one that the front end may emit; the text has the reason.
    #[error("invalid plan: {0}")]
    Invalid(String),
    /// The statement was cancelled.
    #[error("the query was cancelled")]
    Cancelled,
}

/// The optimizer's result.
pub type Result<T> = std::result::Result<T, OptimizeError>;

/// Optimizes a query with the statistics of its tables, for tables that are on so many leaves: between several rows move at a price.
///
/// # Errors
/// [`OptimizeError::Invalid`] if the plan is malformed, [`OptimizeError::Cancelled`] if the statement is cancelled.
pub fn optimize(query: Query, statistics: &dyn StatisticsSource, net: Net) -> Result<Query> {
    crate::stack::with_depth(query.depth(), || cancellation::cancellable(|| run_rules(query, statistics, net)))
}

fn run_rules(mut query: Query, statistics: &dyn StatisticsSource, net: Net) -> Result<Query> {
    after("the front end", &mut query)?;
    renames::run(&mut query);
    after("renames", &mut query)?;
    fold(&mut query);
    empty::run(&mut query);
    null_safe::run(&mut query);
    after("null-safe keys", &mut query)?;
    // What rows cost to move depends on how wide they are.
    prune::run(&mut query);
    dependent_keys::run(&mut query);
    after("dependent keys", &mut query)?;
    shifted_sums::run(&mut query);
    after("shifted sums", &mut query)?;
    let mut estimator = Estimator::new(statistics, net.leaves);
    eager::run(&mut query, &estimator);
    after("eager aggregation", &mut query)?;
    late_keys::run(&mut query, &estimator);
    after("late keys", &mut query)?;
    pivot::run(&mut query, &estimator);
    after("conditional sums", &mut query)?;
    modes::run(&mut query, &estimator);
    after("modes", &mut query)?;
    distinct::run(&mut query, &estimator, net);
    after("distinct arguments", &mut query)?;
    early_limits::run(&mut query, &estimator);
    after("limits below outer joins", &mut query)?;
    reorder(&mut query, &mut estimator);
    after("join order", &mut query)?;
    unread::run(&mut query, &estimator);
    after("unread joins and sorts", &mut query)?;
    late_payload::run(&mut query, &estimator);
    after("late payload", &mut query)?;
    totals::run(&mut query, &estimator);
    after("totals of partitions", &mut query)?;
    unions::run(&mut query, &estimator);
    after("inputs of unions", &mut query)?;
    eager_keys::run(&mut query, &estimator);
    after("eager aggregation by join keys", &mut query)?;
    members::run(&mut query, &estimator, net);
    after("distinct members", &mut query)?;
    repeated::run(&mut query, &mut estimator);
    after("shared subplans", &mut query)?;
    first_rows::run(&mut query);
    prune::run(&mut query);
    after("column pruning", &mut query)?;
    estimator.annotate(&mut query);
    largest_groups::run(&mut query, &estimator, net);
    after("largest groups", &mut query)?;
    runtime_filters::run(&mut query, &estimator);
    unsure::run(&mut query, &estimator, net);
    after("run-time filters", &mut query)?;
    query.number();
    Ok(query)
}

fn fold(query: &mut Query) {
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| node.expressions_mut().into_iter().for_each(predicates::fold));
    }
}

/// Predicates to the scans, joins by cost; subplans first, for the plans that read them.
fn reorder(query: &mut Query, estimator: &mut Estimator<'_>) {
    for at in 0..query.subplans.len() {
        let plan = query.subplans[at].plan.take();
        let plan = pushdown::Rewriter { estimator }.rewrite(plan, vec![], &[]);
        if let SubplanKind::Shared(number) = query.subplans[at].kind {
            let estimate = estimator.plan(&plan);
            estimator.remember(number, estimate);
        }
        query.subplans[at].plan = plan;
    }
    let root = query.root.take();
    query.root = pushdown::Rewriter { estimator }.rewrite(root, vec![], &[]);
}

/// In debug builds, that a rule left a proper plan.
fn after(rule: &str, query: &mut Query) -> Result<()> {
    if cfg!(debug_assertions) {
        query.number();
        crate::validate::validate(query).map_err(|e| OptimizeError::Invalid(format!("after {rule}: {e}")))?;
    }
    Ok(())
}
