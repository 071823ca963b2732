//! From the front end's logical plan to the plan that runs: the driver of [`PASSES`].
//!
//! What it keeps true: the rows of a query never change, only how they are found. In debug builds the plan is checked after every pass.
//!
//! On a cluster, the cost of a join order includes the data that moves between leaves.

mod abbreviated_keys;
mod adaptive_preaggregation;
mod asof_join;
mod cancellation;
pub(crate) mod column_pruning;
mod common_subplan;
mod conditional_aggregation;
mod count_pushdown;
mod cte_filter_pushdown;
mod deferred_group_keys;
mod distinct_aggregate_rewrite;
mod eager_aggregation;
mod empty_result;
pub(crate) mod estimate;
pub(crate) mod fallible;
pub(crate) mod filter_pushdown;
mod group_key_elimination;
mod heavy_hitters;
pub(crate) mod index_joins;
mod join_elimination;
mod join_order;
mod late_materialization;
pub(crate) mod limit_pushdown;
mod materialized_views;
mod mode_rewrite;
mod null_safe_join_keys;
mod outer_join_simplification;
mod passes;
pub(crate) mod path_pushdown;
pub(crate) mod predicates;
mod projection_elimination;
pub(crate) mod region;
pub(crate) mod replan;
pub(crate) mod runtime_filters;
mod selectivity;
mod semi_join_deduplication;
mod semi_join_reduction;
mod single_row;
mod split_distinct_aggregates;
mod sum_rewrite;
mod transitive_filters;
pub(crate) mod two_steps;
mod union_pushdown;
pub(crate) mod window_to_join;
mod window_top_n;

use std::time::{Duration, Instant};

use crate::cost::{COSTS, FORCED};
use crate::distribute::Net;
use crate::{Query, StatisticsSource};
use estimate::Estimator;
pub use materialized_views::{define_view, explain_views};
use passes::Context;
pub use passes::{PASSES, Pass, PassSet};
pub use predicates::{conjunction, is_volatile};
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
    optimize_with(query, statistics, net, Options::default(), None)
}

/// The optimizer settings of a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The passes to skip.
    pub disabled: PassSet,
    /// Applies rewrites regardless of their estimated benefit, for tests.
    pub forced: bool,
}

impl Options {
    fn estimator(self, statistics: &dyn StatisticsSource, net: Net) -> Estimator<'_> {
        Estimator::new(statistics, net.leaves, if self.forced { &FORCED } else { &COSTS })
    }

    fn runs(self, name: &str) -> bool {
        !self.disabled.membership().any(|(pass, disabled)| disabled && pass.name == name)
    }

    /// Removes the runtime filters that distribution added, if their pass is disabled.
    #[must_use]
    pub fn after_distribution(self, mut query: Query) -> Query {
        if !self.runs("runtime_filters") {
            query.plans_mut().into_iter().for_each(runtime_filters::remove_all);
        }
        query
    }
}

/// What one pass did to a query.
#[derive(Clone, Copy, Debug)]
pub struct PassReport {
    /// The name of the pass.
    pub name: &'static str,
    /// Whether it changed the plan, or the basis of its estimates.
    pub fired: bool,
    /// Its running time, or `None` if it is disabled.
    pub time: Option<Duration>,
}

/// As [`optimize`], with options. `trace` receives a report for each pass, at the cost of one copy of the plan per pass.
///
/// # Errors
/// As [`optimize`].
pub fn optimize_with(
    query: Query,
    statistics: &dyn StatisticsSource,
    net: Net,
    options: Options,
    trace: Option<&mut Vec<PassReport>>,
) -> Result<Query> {
    run_passes(query, options.estimator(statistics, net), net, options, trace)
}

fn run_passes(
    mut query: Query,
    estimator: Estimator<'_>,
    net: Net,
    options: Options,
    mut trace: Option<&mut Vec<PassReport>>,
) -> Result<Query> {
    let depth = query.depth();
    let run = || {
        let mut context = Context { estimator, net };
        let validates = cfg!(debug_assertions) || options.forced;
        if validates {
            validate_after("the front end", &mut query)?;
        }
        for (pass, disabled) in options.disabled.membership() {
            match (&mut trace, disabled) {
                (None, false) => (pass.run)(&mut query, &mut context),
                (None, true) => {}
                (Some(trace), false) => trace.push(run_traced(pass, &mut query, &mut context)),
                (Some(trace), true) => trace.push(PassReport { name: pass.name, fired: false, time: None }),
            }
            if validates && !disabled {
                validate_after(pass.name, &mut query)?;
            }
        }
        query.number();
        Ok(query)
    };
    crate::stack::with_depth(depth, || cancellation::cancellable(run))
}

fn run_traced(pass: &Pass, query: &mut Query, context: &mut Context<'_>) -> PassReport {
    query.number();
    let (before, had_samples, start) = (query.clone(), context.estimator.has_samples(), Instant::now());
    (pass.run)(query, context);
    let time = Some(start.elapsed());
    query.number();
    let fired = before != *query || had_samples != context.estimator.has_samples();
    PassReport { name: pass.name, fired, time }
}

fn validate_after(pass: &str, query: &mut Query) -> Result<()> {
    query.number();
    crate::validate::validate(query).map_err(|e| OptimizeError::Invalid(format!("after {pass}: {e}")))
}
