//! The list of optimizer passes. Their names are part of the SQL interface.

use std::str::FromStr;

use super::estimate::Estimator;
use super::{
    abbreviated_keys, adaptive_preaggregation, column_pruning, common_subplan, conditional_aggregation, count_pushdown,
    cte_filter_pushdown, deferred_group_keys, distinct_aggregate_rewrite, eager_aggregation, empty_result, filter_pushdown,
    group_key_elimination, heavy_hitters, join_elimination, late_materialization, limit_pushdown, materialized_views,
    mode_rewrite, null_safe_join_keys, path_pushdown, projection_elimination, runtime_filters, semi_join_deduplication,
    semi_join_reduction, sum_rewrite, union_pushdown, window_to_join, window_top_n,
};
use crate::distribute::Net;
use crate::{Query, SubplanKind};

/// A rewrite of a whole query.
#[derive(Debug)]
pub struct Pass {
    /// Its name in `disabled_optimizers`.
    pub name: &'static str,
    /// What it does.
    pub description: &'static str,
    /// Whether later stages depend on it, so that it cannot be disabled.
    pub required: bool,
    pub(super) run: Run,
}

type Run = fn(&mut Query, &mut Context<'_>);

/// The state that passes share.
pub(super) struct Context<'a> {
    pub estimator: Estimator<'a>,
    pub net: Net,
}

const fn optional(name: &'static str, description: &'static str, run: Run) -> Pass {
    Pass { name, description, required: false, run }
}

const fn required(name: &'static str, description: &'static str, run: Run) -> Pass {
    Pass { name, description, required: true, run }
}

/// All passes, in the order in which they run.
pub const PASSES: &[Pass] = &[
    required("projection_elimination", "Removes projections that only rename or drop columns", |query, _| {
        projection_elimination::run(query);
    }),
    optional("empty_result", "Skips the input of LIMIT 0 and of filters that are always false", |query, _| {
        empty_result::run(query);
    }),
    optional("null_safe_join_keys", "Turns IS NOT DISTINCT FROM into hash join keys", |query, _| null_safe_join_keys::run(query)),
    optional("early_column_pruning", "Removes unused columns before row widths are estimated", |query, _| {
        column_pruning::run(query);
    }),
    optional("materialized_views", "Answers aggregations from materialized views", |query, cx| {
        materialized_views::run(query, &cx.estimator);
    }),
    optional("group_key_elimination", "Removes group keys that depend on other keys", |query, _| {
        group_key_elimination::run(query);
    }),
    optional("sum_rewrite", "Derives sums of x + constant from one sum and one count", |query, cx| {
        sum_rewrite::run(query, cx.estimator.costs);
    }),
    optional("count_pushdown", "Counts the nullable side of an outer join before joining", |query, cx| {
        count_pushdown::run(query, &cx.estimator);
    }),
    optional("deferred_group_keys", "Evaluates group keys once per combination of their columns", |query, cx| {
        deferred_group_keys::run(query, &cx.estimator);
    }),
    optional("conditional_aggregation", "Preaggregates by the columns that conditional aggregates test", |query, cx| {
        conditional_aggregation::run(query, &cx.estimator);
    }),
    optional("mode_rewrite", "Computes mode() with two aggregations", |query, cx| mode_rewrite::run(query, &cx.estimator)),
    optional("distinct_aggregate_rewrite", "Computes DISTINCT aggregates with two aggregations on a cluster", |query, cx| {
        distinct_aggregate_rewrite::run(query, &cx.estimator, cx.net);
    }),
    optional("limit_pushdown", "Pushes LIMIT and top-N below left joins", |query, cx| limit_pushdown::run(query, &cx.estimator)),
    optional("sampling", "Estimates the inputs of joins from samples of their tables", |query, cx| {
        cx.estimator.use_samples(query);
    }),
    required("join_order", "Pushes filters down, simplifies outer joins and orders joins by cost", |query, cx| {
        reorder(query, &mut cx.estimator);
    }),
    optional(
        "cte_filter_pushdown",
        "Pushes the filters of all readers into a CTE or view that is evaluated once",
        |query, cx| {
            cte_filter_pushdown::run(query, &cx.estimator);
        },
    ),
    optional("join_elimination", "Removes joins, sorts and group keys that cannot affect the result", |query, cx| {
        join_elimination::run(query, &cx.estimator);
    }),
    optional("late_materialization", "Reads wide columns only for the rows that pass a top-N over joins", |query, cx| {
        late_materialization::run(query, &cx.estimator);
    }),
    optional("window_to_join", "Replaces window aggregates over whole partitions with a join", |query, cx| {
        window_to_join::run(query, &cx.estimator);
    }),
    optional("union_pushdown", "Pushes aggregation and top-N into the inputs of UNION ALL", |query, cx| {
        union_pushdown::run(query, &cx.estimator);
    }),
    optional("eager_aggregation", "Aggregates join inputs by their join keys", |query, cx| {
        eager_aggregation::run(query, &cx.estimator);
    }),
    optional("semi_join_deduplication", "Deduplicates the keys of semi and anti joins on a cluster", |query, cx| {
        semi_join_deduplication::run(query, &cx.estimator, cx.net);
    }),
    optional("common_subplan", "Computes repeated aggregations once", |query, cx| common_subplan::run(query, &mut cx.estimator)),
    optional("window_top_n", "Keeps only the first rows of each window partition", |query, _| window_top_n::run(query)),
    optional("path_pushdown", "Moves JSON paths and struct fields into scans", |query, _| path_pushdown::run(query)),
    optional("abbreviated_keys", "Filters a top-N of lists by their first elements", |query, _| abbreviated_keys::run(query)),
    required("column_pruning", "Removes unused columns", |query, _| column_pruning::run(query)),
    required("cardinality_estimation", "Records the estimated row count of each operator", |query, cx| {
        cx.estimator.annotate(query);
    }),
    optional("semi_join_reduction", "Filters the inputs of expanding and ASOF joins by the keys of other inputs", |query, cx| {
        semi_join_reduction::run(query, &mut cx.estimator);
    }),
    optional("heavy_hitters", "Finds the largest groups with a count-min sketch", |query, cx| {
        heavy_hitters::run(query, &cx.estimator, cx.net);
    }),
    optional("runtime_filters", "Filters scans by the keys of join build sides", |query, cx| {
        runtime_filters::run(query, &cx.estimator);
    }),
    optional(
        "adaptive_preaggregation",
        "Lets the leaves of a cluster decide at run time whether to preaggregate",
        |query, cx| adaptive_preaggregation::run(query, &cx.estimator, cx.net),
    ),
];

/// A set of optional passes, parsed from comma-separated names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PassSet(u64);

const _: () = assert!(PASSES.len() <= u64::BITS as usize);

impl PassSet {
    /// All of [`PASSES`], each with whether it is in the set.
    pub fn membership(self) -> impl Iterator<Item = (&'static Pass, bool)> {
        PASSES.iter().enumerate().map(move |(at, pass)| (pass, self.0 & (1 << at) != 0))
    }
}

impl FromStr for PassSet {
    type Err = String;

    fn from_str(names: &str) -> Result<PassSet, String> {
        let mut names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        names.try_fold(PassSet(0), |set, name| match PASSES.iter().position(|pass| pass.name.eq_ignore_ascii_case(name)) {
            Some(at) if PASSES[at].required => Err(format!("optimizer pass '{name}' is required and cannot be disabled")),
            Some(at) => Ok(PassSet(set.0 | (1 << at))),
            None => Err(format!("optimizer pass '{name}' does not exist: SHOW OPTIMIZERS lists the passes")),
        })
    }
}

/// Predicates to the scans, joins by cost; subplans first, for the plans that read them.
fn reorder(query: &mut Query, estimator: &mut Estimator<'_>) {
    for at in 0..query.subplans.len() {
        let plan = query.subplans[at].plan.take();
        let plan = filter_pushdown::Rewriter { estimator }.rewrite(plan, vec![], &[]);
        if let SubplanKind::Shared(number) = query.subplans[at].kind {
            estimator.remember(number, &plan);
        }
        query.subplans[at].plan = plan;
    }
    let root = query.root.take();
    query.root = filter_pushdown::Rewriter { estimator }.rewrite(root, vec![], &[]);
}
