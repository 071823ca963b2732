//! Grouping sets with many groups. Each leaf computes all sets of its rows, and a shuffle by the keys and the grouping ID brings the
//! parts of each group together.
//!
//! If one set has all keys, its groups are completed first, so that the leaves derive the other sets from disjoint groups.
//! Where all sets but the grand total share evenly spread keys, as in a ROLLUP, both shuffles use these, and the second moves only the total.

use super::Stages;
use crate::construct::{aggregate, grouping, node, project};
use crate::cost::COSTS;
use crate::distribute::aggregates::{Reader, shared_keys};
use crate::distribute::sums::Sums;
use crate::distribute::{can_shuffle, exchange, place_for};
use crate::optimizer::two_steps::{as_it_is, call, column};
use crate::{Aggregate, AggregateCall, AggregateFunction as F, DataType, ExchangeKind, Expr, Field, Node, Phase, Plan};

pub(super) fn plan(stages: &mut Stages<'_>, sets: &Aggregate, groups: f64) -> Option<Plan> {
    let gathered = sets.input.rows.min(groups * stages.net.leaves as f64);
    let is_large = stages.net.always_shuffle || gathered > COSTS.max_gathered_set_groups;
    if !is_large || !matches!(sets.phase, Phase::Single | Phase::Unsure) || !stages.is_distributed(&sets.input) {
        return None;
    }
    let id = sets.grouping_id.clone().unwrap_or_else(|| stages.field("grouping id", DataType::UInt32));
    let mut sums = Sums::new(&mut stages.next_column, true, &sets.input);
    // Only partial states distinguish the copies of a repeated set.
    let (merged, computed) = if !has_repeated_set(sets) && sums.split(&sets.calls) {
        let Sums { below, above, computed, .. } = sums;
        let partial = partial_values(stages, sets, below, groups);
        let parts = partial.keys.iter().map(|(field, _)| field).chain(&partial.grouping_id).map(column);
        let keys = sets.fields().into_iter().take(sets.keys.len()).chain([id]).zip(parts).collect();
        (aggregate(shuffled(stages, partial, groups)?, keys, above, groups), computed)
    } else {
        let partial = Aggregate { grouping_id: Some(id), phase: Phase::Partial, ..sets.clone() };
        let last = Aggregate { input: shuffled(stages, partial.clone(), groups)?, phase: Phase::Final, ..partial };
        (node(groups, Node::Aggregate(Box::new(last))), vec![])
    };
    let output = |field: Field| computed.iter().find(|(own, _)| own.id == field.id).cloned().unwrap_or_else(|| as_it_is(field));
    Some(project(merged, sets.fields().into_iter().map(output).collect()))
}

fn has_repeated_set(sets: &Aggregate) -> bool {
    let mut seen = hashbrown::HashSet::new();
    !sets.grouping_sets.iter().all(|set| seen.insert(set.iter().collect::<std::collections::BTreeSet<_>>()))
}

/// The aggregation by which each leaf computes `calls` for all sets.
fn partial_values(stages: &mut Stages<'_>, sets: &Aggregate, mut calls: Vec<(Field, AggregateCall)>, groups: f64) -> Aggregate {
    let mut keys: Vec<_> = sets.keys.iter().map(|(field, key)| (stages.field(&field.name, field.ty), key.clone())).collect();
    let mut input = sets.input.clone();
    if sets.grouping_sets.iter().any(|set| (0..keys.len() as u32).all(|key| set.contains(&key))) {
        let (mut finest_keys, mut finest_calls, mut finest_outputs) = (vec![], vec![], (keys.clone(), calls.clone()));
        for (field, key) in &mut finest_outputs.0 {
            *key = stages.define(&mut finest_keys, &field.name, field.ty, key.clone());
        }
        for (field, part) in &mut finest_outputs.1 {
            let function = if part.function == F::Count { F::Sum } else { part.function };
            *part = call(function, vec![stages.define(&mut finest_calls, &field.name, field.ty, part.clone())], field.ty);
        }
        // The estimate counts the groups of the finest set once per set.
        let finest_groups = (groups / sets.grouping_sets.len() as f64).min(input.rows);
        let finest = aggregate(input.clone(), finest_keys, finest_calls, finest_groups);
        if stages.is_distributed(&finest) {
            (input, (keys, calls)) = (finest, finest_outputs);
        }
    }
    let grouping_id = Some(stages.field("grouping id", DataType::UInt32));
    Aggregate { grouping_sets: sets.grouping_sets.clone(), grouping_id, ..grouping(input, keys, calls) }
}

/// Runs an aggregation where its input is, and shuffles its groups.
fn shuffled(stages: &Stages<'_>, mut partial: Aggregate, groups: f64) -> Option<Plan> {
    let keys = partial.keys.iter().zip(0u32..).filter(|((field, _), _)| can_shuffle(field.ty));
    let is_common = |key: &u32| partial.grouping_sets.iter().all(|set| set.is_empty() || set.contains(key));
    let common: Vec<(Field, Expr)> = keys.clone().filter(|(_, at)| is_common(at)).map(|(key, _)| key.clone()).collect();
    let shared = shared_keys(&partial.input, &common, stages.net);
    let (reader, by): (_, Vec<Expr>) = match &shared {
        Some(columns) => (Reader::Aggregate(columns), common.iter().map(|(field, _)| column(field)).collect()),
        None => (Reader::Other, keys.map(|((field, _), _)| field).chain(&partial.grouping_id).map(column).collect()),
    };
    let (input, at) = place_for(partial.input.take(), reader, stages.net);
    partial.input = input;
    at.is_apart().then(|| exchange(node(groups, Node::Aggregate(Box::new(partial))), ExchangeKind::Shuffle(by)))
}
