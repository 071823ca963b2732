//! DISTINCT as two aggregations, where there are several leaves: the first groups by the keys and the distinct argument, the second by
//! the keys.
//!
//! Each leaf merges its share of the first groups then, where otherwise one node would merge the distinct arguments of all. One process
//! needs no plan for that: the operator groups distinct arguments like this by itself.
//!
//! Of grouping sets the first aggregation makes the finest, and the second counts its distinct arguments for each set.
//!
//! Beside other aggregates the first groups would carry the parts of these through the network: see [`super::split_distinct_aggregates`].

use super::estimate::Estimator;
use super::predicates::is_volatile;
use super::split_distinct_aggregates;
use super::two_steps::{TwoSteps, call, column};
use crate::distribute::Net;
use crate::distribute::aggregates::few_meet;
use crate::{Aggregate, AggregateCall, AggregateFunction as F, ColumnId, Expr, Node, Phase, Query};

/// Each distinct argument is a scan and a shuffle.
const MOST_ARGUMENTS: usize = 16;

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>, net: Net) {
    if net.leaves <= 1 {
        return;
    }
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            let Node::Aggregate(aggregate) = &mut node.node else { return };
            aggregate.calls.iter_mut().for_each(|(_, call)| filter_argument(call));
            if let Some(arguments) = arguments(aggregate)
                && (net.always_shuffle || arguments.iter().any(|argument| is_worthwhile(aggregate, argument, estimator)))
            {
                if split_distinct_aggregates::is_worthwhile(aggregate, &arguments, estimator) {
                    *node = split_distinct_aggregates::plan(aggregate, &arguments, &mut next);
                } else if let Some(steps) = split(aggregate, &arguments, &mut next) {
                    *node = steps.plan(aggregate.input.take());
                }
            }
        });
    }
}

/// Makes the FILTER of a distinct call that skips NULLs a condition of its argument.
fn filter_argument(call: &mut AggregateCall) {
    if let ([argument], true, F::Count | F::Sum | F::Avg) = (&mut call.args[..], call.distinct, call.function)
        && let Some(filter) = call.filter.take()
    {
        *argument = Expr::Case { branches: vec![(filter, argument.clone())], otherwise: None, ty: argument.data_type() };
    }
}

/// The arguments of the distinct calls, each once, if they can be keys.
pub(super) fn arguments(aggregate: &Aggregate) -> Option<Vec<Expr>> {
    // Grouping sets over groups may be the second of two aggregations already.
    let is_second = !aggregate.grouping_sets.is_empty() && matches!(aggregate.input.node, Node::Aggregate(_));
    if aggregate.phase != Phase::Single || is_second {
        return None;
    }
    let mut arguments = vec![];
    for (_, call) in aggregate.calls.iter().filter(|(_, call)| call.distinct) {
        let [argument] = call.args.as_slice() else { return None };
        if is_volatile(argument) {
            return None;
        }
        if !arguments.contains(argument) {
            arguments.push(argument.clone());
        }
    }
    (1..=MOST_ARGUMENTS).contains(&arguments.len()).then_some(arguments)
}

fn is_worthwhile(aggregate: &Aggregate, argument: &Expr, estimator: &Estimator<'_>) -> bool {
    let input = estimator.plan(&aggregate.input);
    // The rows themselves are shuffled by the keys then.
    if !aggregate.keys.is_empty() && aggregate.grouping_sets.is_empty() && few_meet(input.groups(&aggregate.keys), input.rows) {
        return false;
    }
    let keys = aggregate.keys.iter().map(|(_, key)| key).chain([argument]);
    keys.map(|key| input.distinct(key)).product::<f64>().min(input.rows) > estimator.costs.min_split_distinct
}

/// The two aggregations, where all calls can be split. Without grouping sets the second needs no DISTINCT, if there is one argument.
fn split<'a>(aggregate: &Aggregate, arguments: &[Expr], next: &'a mut ColumnId) -> Option<TwoSteps<'a>> {
    let has_sets = !aggregate.grouping_sets.is_empty();
    if arguments.len() > 1 && !has_sets {
        return None;
    }
    let mut steps = TwoSteps::new(aggregate, next);
    let keys: Vec<Expr> = arguments.iter().map(|argument| column(&steps.key("distinct", argument))).collect();
    for (field, of) in &aggregate.calls {
        if of.filter.is_some() || !of.order_by.is_empty() {
            return None;
        }
        let value = if of.distinct {
            let key = &keys[arguments.iter().position(|argument| of.args.first() == Some(argument))?];
            steps.then(AggregateCall { distinct: has_sets, ..call(of.function, vec![key.clone()], of.ty) })
        } else {
            steps.in_parts(of)?
        };
        steps.output(field, value);
    }
    Some(steps)
}
