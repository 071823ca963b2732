//! Eager aggregation by the keys of joins (Yan and Larson, "Eager aggregation and lazy aggregation", VLDB 1995): where it pays.
//!
//! - Below a join that gives many times the rows of a side, so that the cost follows the tables and not the pairs. The new aggregations
//!   are split again, down a chain of such joins.
//! - On the large side of `dimension LEFT JOIN facts`, which would move as a whole since the other side cannot be broadcast.
//! - Below the join that brings the strings which are grouped by: each of these is looked at once a key.
//! - On facts with many rows for each key of a dimension, whose columns are then fetched and grouped once per key.

pub(super) mod calls;
mod side;

use super::estimate::{Estimate, Estimator};
use super::filter_pushdown::filtered;
use super::predicates::{is_volatile, substitute};
use super::{distinct_aggregate_rewrite, split_distinct_aggregates, window_to_join};
use crate::cost::CostModel;
use crate::distribute::{covers, partitioning};

use crate::{Aggregate, ColumnId, DataType, Expr, Join, Node, Phase, Plan, Query, Side};
use side::GroupedSide;

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let mut rule = Rule { estimator, next: query.next_column() };
    query.plans_mut().into_iter().for_each(|plan| rule.rewrite(plan));
}

struct Rule<'a> {
    estimator: &'a Estimator<'a>,
    next: ColumnId,
}

impl Rule<'_> {
    fn rewrite(&mut self, plan: &mut Plan) {
        if let Node::Aggregate(aggregate) = &plan.node
            && let Some(better) = self.each_argument_apart(aggregate).or_else(|| self.split(aggregate))
        {
            *plan = better;
            return;
        }
        plan.inputs_mut().into_iter().for_each(|input| self.rewrite(input));
    }

    /// Distinct arguments keep the rows of their tables apart. With an aggregation for each of them the other tables can be grouped.
    fn each_argument_apart(&mut self, aggregate: &Aggregate) -> Option<Plan> {
        let arguments = distinct_aggregate_rewrite::arguments(aggregate)
            .filter(|arguments| split_distinct_aggregates::has_parts(aggregate, arguments))?;
        let read = window_to_join::rows_read(&aggregate.input, self.estimator)?;
        if !self.multiplies(&aggregate.input)
            || !arguments.iter().all(|argument| super::two_steps::is_exact(argument.data_type()))
        {
            return None;
        }
        let mut apart = split_distinct_aggregates::plan(&mut aggregate.clone(), &arguments, &mut self.next);
        self.rewrite(&mut apart);
        let together = self.split(aggregate);
        let (cost, other) = (self.pairs(&apart), self.pairs(together.as_ref().unwrap_or(&aggregate.input)));
        let costs = self.estimator.costs;
        let is_cheaper = costs.min_eager_reduction * cost + read * arguments.len() as f64 / costs.min_join_expansion < other;
        if is_cheaper { Some(apart) } else { together }
    }

    /// The aggregation with those sides of its join grouped for which that pays. Between leaves each groups its own rows: those of a key
    /// need not meet before the join, unless each of their groups would bring the strings of the other side once more.
    fn split(&mut self, aggregate: &Aggregate) -> Option<Plan> {
        let (mut above, mut condition, joined) = over_join(aggregate)?;
        let Node::Join(join) = &joined.node else { return None };
        let mut next = self.next;
        let sides = [Side::Left, Side::Right].map(|side| GroupedSide::new(&above, condition.as_ref(), join, side, &mut next));
        let mut sides = self.worthwhile(&above, joined, join, sides.into_iter().flatten().collect());
        if sides.is_empty() {
            return None;
        }
        let outputs = calls::split(&mut above, &mut sides, &mut next)?;
        self.next = next;
        let mut join = join.clone();
        for side in sides {
            let pairs = join.on.iter_mut().flat_map(|(left, right)| [left, right]).chain(&mut join.residual);
            let arguments = above.calls.iter_mut().flat_map(|(_, call)| call.expressions_mut());
            let keys = above.keys.iter_mut().map(|(_, key)| key);
            pairs.chain(&mut condition).chain(keys).chain(arguments).for_each(|expr| side.read_groups(expr));
            let merges = side.saves_strings && !is_placed_by_keys(&join, side.side.other());
            let phase = if self.estimator.leaves > 1 && !merges { Phase::Local } else { Phase::Single };
            side.group(&mut join, phase);
        }
        self.rewrite(&mut join.left);
        self.rewrite(&mut join.right);
        above.input = filtered(Plan::new(Node::Join(join)), condition.into_iter().collect());
        let plan = Plan::new(Node::Aggregate(Box::new(above)));
        let is_computed = outputs.iter().any(|(field, value)| value.as_column() != Some(field.id));
        Some(if is_computed { Plan::new(Node::Project { input: Box::new(plan), exprs: outputs }) } else { plan })
    }

    /// The sides that are worth an aggregation. The smaller one is decided on first, and leaves fewer pairs for the other to save.
    fn worthwhile(&self, above: &Aggregate, joined: &Plan, join: &Join, sides: Vec<GroupedSide>) -> Vec<GroupedSide> {
        let costs = self.estimator.costs;
        let mut pairs = self.estimator.plan(joined).rows;
        let mut sides: Vec<_> = sides.into_iter().map(|side| (self.estimator.plan(join.side(side.side)), side)).collect();
        sides.sort_by(|a, b| a.0.rows.total_cmp(&b.0.rows));
        sides.retain_mut(|(input, side)| {
            let (rows, groups) = (input.rows, input.groups(&side.keys).max(1.0));
            let (a_group, leaves) = (rows / groups, self.estimator.leaves as f64);
            let saves_pairs = pairs > costs.min_rewrite_input && pairs - pairs / a_group >= costs.min_eager_saving * rows
                || a_group >= costs.min_join_expansion && self.multiplies(join.side(side.side));
            let saves_moves = side.is_padded
                && a_group >= costs.min_eager_outer_reduction
                && (leaves > 1.0 || join.build == side.side || groups < costs.min_rewrite_input);
            let pays = pays(costs, a_group, leaves);
            side.saves_strings = pays && {
                let (other, keys) = (join.side(side.side.other()), above.keys.iter().map(|(_, key)| key.without_collation_key()));
                let fields = other.fields();
                let strings = keys.filter(|key| matches!(key, Expr::Column(_, DataType::Utf8)) && key.reads_only(&fields));
                saves_strings(costs, rows, pairs, &self.estimator.plan(other), strings)
            };
            let saves_lookups = joins_many_rows(costs, rows, pairs)
                && a_group >= costs.min_eager_fact_reduction * leaves
                && groups <= costs.max_cached_table
                && groups_facts_by_dimension(above, join, side);
            let pays =
                pays && (saves_pairs || rows > costs.min_rewrite_input && saves_moves || side.saves_strings || saves_lookups);
            pairs /= if pays { a_group } else { 1.0 };
            pays
        });
        sides.into_iter().map(|(_, side)| side).collect()
    }

    /// Whether the joins of a plan give many times the rows of their inputs.
    fn multiplies(&self, plan: &Plan) -> bool {
        self.estimator.plan(plan).rows
            > self.estimator.costs.min_rewrite_input.max(self.estimator.costs.min_join_expansion * self.rows_below_joins(plan))
    }

    fn rows_below_joins(&self, plan: &Plan) -> f64 {
        match plan.node {
            Node::Join(_) | Node::Filter { .. } | Node::Project { .. } => {
                plan.inputs().into_iter().map(|input| self.rows_below_joins(input)).sum()
            }
            _ => self.estimator.plan(plan).rows,
        }
    }

    /// The rows of all joins in a plan.
    fn pairs(&self, plan: &Plan) -> f64 {
        let own = if let Node::Join(_) = plan.node { self.estimator.plan(plan).rows } else { 0.0 };
        own + plan.inputs().into_iter().map(|input| self.pairs(input)).sum::<f64>()
    }
}

/// Whether the probe side has cheap keys, and the aggregation above groups by columns of the build side. A DISTINCT is left alone,
/// because a LIMIT can end it early.
fn groups_facts_by_dimension(above: &Aggregate, join: &Join, facts: &GroupedSide) -> bool {
    let fields = join.side(facts.side).fields();
    facts.side != join.build
        && !above.calls.is_empty()
        && facts.keys.iter().all(|(field, _)| field.ty.is_integer() || field.ty == DataType::Date)
        && above.keys.iter().any(|(_, key)| !key.reads_only(&fields))
}

/// Whether all rows of a side with equal join keys are on one leaf, where the groups of those keys meet in any case.
fn is_placed_by_keys(join: &Join, side: Side) -> bool {
    covers(&partitioning(join.side(side)), &|by| join.keys(side).any(|key| by.is_determined_by(key)))
}

/// Whether so many rows a group are enough for an aggregation below a join. A leaf with as many rows as there are keys has a third fewer
/// groups than rows even if keys come at random.
pub(super) fn pays(costs: &CostModel, a_group: f64, leaves: f64) -> bool {
    costs.is_forced || a_group >= costs.min_eager_reduction.max(leaves)
}

/// Whether many rows make about as many pairs, or more.
fn joins_many_rows(costs: &CostModel, rows: f64, pairs: f64) -> bool {
    rows > costs.min_rewrite_input && pairs * 2.0 >= rows
}

/// Whether many rows are joined with another side, whose strings have many combinations and are grouped by.
pub(super) fn saves_strings<'k>(
    costs: &CostModel,
    rows: f64,
    pairs: f64,
    other: &Estimate,
    strings: impl Iterator<Item = &'k Expr>,
) -> bool {
    joins_many_rows(costs, rows, pairs) && strings.map(|key| other.distinct(key)).product::<f64>() > costs.max_dictionary_groups
}

/// An aggregation without its input, over the columns of the join below it; the condition between them; the join.
fn over_join(aggregate: &Aggregate) -> Option<(Aggregate, Option<Expr>, &Plan)> {
    let (below, computed) = match &aggregate.input.node {
        Node::Project { input, exprs } => (&**input, &exprs[..]),
        _ => (&aggregate.input, &[][..]),
    };
    let (joined, condition) = match &below.node {
        Node::Filter { input, predicate } => (&**input, Some(predicate)),
        _ => (below, None),
    };
    if !matches!(joined.node, Node::Join(_)) || !matches!(aggregate.phase, Phase::Single | Phase::Local) {
        return None;
    }
    let (mut keys, mut calls) = (aggregate.keys.clone(), aggregate.calls.clone());
    let computed = computed.iter().map(|(field, value)| (field.id, value.clone())).collect();
    let mut varies = joined.expressions().into_iter().chain(condition).any(is_volatile);
    for expr in keys.iter_mut().map(|(_, key)| key).chain(calls.iter_mut().flat_map(|(_, call)| call.expressions_mut())) {
        substitute(expr, &computed);
        varies |= is_volatile(expr);
    }
    let (grouping_sets, grouping_id) = (aggregate.grouping_sets.clone(), aggregate.grouping_id.clone());
    let above = Aggregate { input: Plan::empty(), keys, grouping_sets, grouping_id, calls, phase: aggregate.phase };
    (!varies).then(|| (above, condition.cloned(), joined))
}
