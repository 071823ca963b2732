//! Where groups are made: where their rows are, of shuffled rows, or of the partial groups of leaves, which are shuffled or gathered.

use super::{Place, Placing, can_shuffle, exchange, has_whole_groups, place_for, project, skew, sums};
use crate::cost::COSTS;
use crate::optimizer::estimate::surviving;
use crate::optimizer::two_steps::typed_columns;
use crate::{
    Aggregate, AggregateCall, AggregateFunction, ColumnId, DataType, ExchangeKind, Expr, Field, Node, Phase, Plan, Query,
};

/// What reads the groups.
#[derive(Clone, Copy)]
pub(super) enum Reader<'a> {
    Join,
    /// Window functions that partition them by these columns.
    Window(&'a [ColumnId]),
    /// An aggregation by these columns, which spread evenly.
    Aggregate(&'a [ColumnId]),
    Other,
}

impl Reader<'_> {
    /// The keys by which groups are best shuffled: those of the reader, which then needs no shuffle of its own, or all.
    fn keys<'k>(&self, keys: &'k [(Field, Expr)]) -> Option<Vec<&'k (Field, Expr)>> {
        let (Reader::Window(by) | Reader::Aggregate(by)) = self else { return None };
        let key = |id: &ColumnId| keys.iter().find(|(field, key)| field.id == *id && key.as_column().is_some());
        by.iter().map(key).collect::<Option<Vec<_>>>().filter(|keys| !keys.is_empty())
    }
}

/// Whether so many groups of so many rows are made of the shuffled rows: each leaf's own groups would be hardly fewer.
pub(crate) fn few_meet(groups: f64, rows: f64) -> bool {
    groups > COSTS.min_shuffled_groups.max(COSTS.max_groups_per_row * rows)
}

/// Whether the partial groups of all leaves are too many for the coordinator.
fn merges_faster_on_leaves(groups: f64, rows: f64, net: Placing<'_>) -> bool {
    let leaves = net.leaves as f64;
    let partial = rows.min(groups * leaves);
    // After a shuffle each leaf merges its share, and the coordinator may still receive every group once.
    partial > COSTS.max_gathered_groups || partial - partial / leaves - groups > COSTS.min_merge_saving
}

/// Whether each leaf has too few rows of a group to preaggregate, if the rows are spread at random.
fn few_meet_on_a_leaf(groups: f64, rows: f64, net: Placing<'_>) -> bool {
    let leaves = net.leaves as f64;
    if groups > COSTS.min_uncached_table {
        return few_meet(groups * leaves, rows);
    }
    groups > COSTS.max_cached_table && surviving(groups, rows, rows / leaves) > COSTS.max_leaf_groups_per_row * rows / leaves
}

/// The columns of `keys`, if `input` is an aggregation whose own shuffle could use them without skew.
pub(super) fn shared_keys(input: &Plan, keys: &[(Field, Expr)], net: Placing<'_>) -> Option<Vec<ColumnId>> {
    let Node::Aggregate(inner) = &input.node else { return None };
    let by: Vec<ColumnId> = keys.iter().map(|(_, key)| key.as_column()).collect::<Option<_>>()?;
    let below: Vec<ColumnId> = Reader::Aggregate(&by).keys(&inner.keys)?.iter().filter_map(|(_, key)| key.as_column()).collect();
    skew::is_even(&inner.input, &below, net).then_some(by)
}

/// Places the input. If that is an aggregation too, as for DISTINCT, one shuffle by the outer keys may serve both.
fn place_input(outer: &mut Aggregate, groups: f64, net: Placing<'_>) -> (Plan, Place) {
    let shuffles = outer.grouping_sets.is_empty() && merges_faster_on_leaves(groups, outer.input.rows, net);
    let by = if shuffles { shared_keys(&outer.input, &outer.keys, net) } else { None };
    place_for(outer.input.take(), by.as_deref().map_or(Reader::Other, Reader::Aggregate), net)
}

/// Places an aggregation that makes about so many groups.
pub(super) fn place_aggregate(
    again: impl Fn(Node) -> Plan,
    mut aggregate: Aggregate,
    groups: f64,
    reader: Reader<'_>,
    net: Placing<'_>,
) -> (Plan, Place) {
    let (input, place) = place_input(&mut aggregate, groups, net);
    let whole = aggregate.phase == Phase::Local || has_whole_groups(&aggregate, &place);
    let is_unsure = aggregate.phase == Phase::Unsure;
    let phase = if is_unsure || aggregate.phase == Phase::Local { Phase::Single } else { aggregate.phase };
    let Aggregate { keys, grouping_sets, grouping_id, calls, .. } = aggregate;
    let build = |input, phase| {
        let (keys, grouping_sets) = (keys.clone(), grouping_sets.clone());
        let (grouping_id, calls) = (grouping_id.clone(), calls.clone());
        again(Node::Aggregate(Box::new(Aggregate { input, keys, grouping_sets, grouping_id, calls, phase })))
    };
    if phase == Phase::Final && place.is_apart() && matches!(input.node, Node::Project { .. }) {
        // The states of the first groups of each partition: see `limits`.
        return (build(exchange(input, ExchangeKind::Gather), phase), Place::Merged);
    }
    if phase != Phase::Single || whole || !place.is_apart() {
        let after = project(&place, &keys);
        return (build(input, phase), after);
    }
    let of_reader = reader.keys(&keys);
    let is_read = of_reader.is_some() || matches!(reader, Reader::Join);
    let many_groups = merges_faster_on_leaves(groups, input.rows, net) || is_read && groups > COSTS.min_shuffled_groups;
    let by = of_reader.unwrap_or_else(|| keys.iter().collect());
    let routed = grouping_sets.is_empty() && !by.is_empty() && by.iter().all(|(field, _)| can_shuffle(field.ty));
    let spread = Place::Spread(vec![by.iter().map(|(field, _)| field.id.into()).collect()]);
    let any = |of: fn(&AggregateCall) -> bool| calls.iter().any(|(_, call)| of(call));
    let many_values = input.rows > COSTS.max_state_values && groups > COSTS.min_parallel_groups;
    let mostly_new = few_meet(groups, input.rows) || net.always_shuffle && groups > COSTS.max_groups_per_row * input.rows;
    let many_states =
        groups > COSTS.min_shuffled_groups.max(COSTS.max_states_per_row * input.rows / net.leaves as f64) && any(has_state);
    // Rows of a group that lie apart are on different leaves, those that lie together meet in a small table.
    let few_on_a_leaf = few_meet_on_a_leaf(groups, input.rows, net);
    let tries_groups = (is_unsure || few_on_a_leaf && !mostly_new) && sums::need_no_states(&calls, &input);
    let as_rows = (mostly_new || few_on_a_leaf && tries_groups || many_states && !reduces_strings(&keys, &calls))
        && !are_attributes(&keys, &input);
    let kept = net.leaves > 1
        && input.rows > COSTS.max_state_values
        && any(keeps_rows)
        && (many_values || !reduces_strings(&keys, &calls));
    let by_groups = ExchangeKind::Shuffle(by.iter().map(|(field, _)| Expr::Column(field.id, field.ty)).collect());
    if (net.leaves > 1 && as_rows || kept) && routed && !net.awaits_filters(&input) {
        if tries_groups {
            return (build(exchange(build(input, Phase::Local), by_groups), Phase::Final), spread);
        }
        let by = by.iter().map(|(_, key)| key.clone()).collect();
        return (build(exchange(input, ExchangeKind::Shuffle(by)), Phase::Single), spread);
    }
    // The states of each set would have the distinct arguments again, which the aggregation below has made as few as they can be.
    let repeats = !grouping_sets.is_empty() && any(|call| call.distinct) && matches!(input.node, Node::Aggregate(_));
    if kept && !routed || net.leaves > 1 && repeats {
        return (build(exchange(input, ExchangeKind::Gather), Phase::Single), Place::Merged);
    }
    let partial = build(input, Phase::Partial);
    let many = net.leaves > 1 && (many_groups || many_values && any(|call| call.distinct || keeps_rows(call)));
    let many = net.always_shuffle || (many && !net.awaits_filters(&partial));
    if many && routed {
        return (build(exchange(partial, by_groups), Phase::Final), spread);
    }
    (build(exchange(partial, ExchangeKind::Gather), Phase::Final), Place::Merged)
}

/// Whether all keys describe rows that were broadcast, strings among them, and none is what these are joined by. Such keys have far fewer
/// combinations than estimates give them, and leaves group them by the numbers of those rows, which a shuffle would lose.
fn are_attributes(keys: &[(Field, Expr)], input: &Plan) -> bool {
    let (mut attributes, mut at) = (Vec::new(), input);
    loop {
        at = match &at.node {
            Node::Filter { input, .. } => input,
            Node::Join(join) if matches!(join.side(join.build).node, Node::Exchange { kind: ExchangeKind::Broadcast, .. }) => {
                let is_joined = |id: &ColumnId| join.on.iter().any(|(l, r)| [l.as_column(), r.as_column()].contains(&Some(*id)));
                attributes.extend(join.side(join.build).fields().iter().map(|field| field.id).filter(|id| !is_joined(id)));
                join.side(join.build.other())
            }
            _ => break,
        };
    }
    keys.iter().all(|(_, key)| key.columns().iter().all(|id| attributes.contains(id)))
        && keys.iter().any(|(field, _)| field.ty == DataType::Utf8)
}

/// Whether strings are read by expressions, whose values may be far shorter than the rows.
fn reduces_strings(keys: &[(Field, Expr)], calls: &[(Field, AggregateCall)]) -> bool {
    let all = keys.iter().map(|(_, key)| key).chain(calls.iter().flat_map(|(_, call)| call.expressions()));
    let all: Vec<&Expr> = all.collect();
    // Strings that are arguments themselves are in the states too.
    let is_reduced = |part: &Expr| matches!(part, Expr::Column(_, DataType::Utf8 | DataType::Binary)) && !all.contains(&part);
    all.iter().flat_map(|expr| typed_columns(expr)).any(|column| is_reduced(&column))
}

/// Whether leaves can only send states of a call, and no plain values of parts: see [`super::sums`].
fn has_state(call: &AggregateCall) -> bool {
    use AggregateFunction::{Avg, BitAnd, BitOr, BitXor, BoolAnd, BoolOr, Count, Max, Min, Sum};
    call.distinct || !matches!(call.function, Count | Sum | Avg | Min | Max | BoolAnd | BoolOr | BitAnd | BitOr | BitXor)
}

/// Whether the state of a group has the values of all its rows.
fn keeps_rows(call: &AggregateCall) -> bool {
    use AggregateFunction::{Kurtosis, Median, Mode, PercentileCont, PercentileDisc, Product, Skewness, StringAgg};
    let keeps =
        matches!(call.function, Median | PercentileCont | PercentileDisc | Mode | StringAgg | Product | Skewness | Kurtosis);
    (keeps || call.function == AggregateFunction::ArrayAgg) && !call.distinct
}

/// Computes group keys by which rows are shuffled before they are sent.
pub(super) fn compute_keys(query: &mut Query) {
    let mut next = query.next_column().0;
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Aggregate(aggregate) = &mut node.node
                && let Node::Exchange { input, kind: ExchangeKind::Shuffle(by) } = &mut aggregate.input.node
                && by.iter().any(|key| key.as_column().is_none())
            {
                // Exchanges below send no column that only this projection would name.
                let bare = aggregate.keys.iter().filter_map(|(_, key)| key.as_column());
                let read: Vec<ColumnId> =
                    aggregate.calls.iter().flat_map(|(_, call)| call.expressions()).flat_map(Expr::columns).chain(bare).collect();
                let passed = input.fields().into_iter().filter(|field| read.contains(&field.id));
                let mut exprs: Vec<_> = passed.map(|f| (f.clone(), Expr::Column(f.id, f.ty))).collect();
                for (by, (field, key)) in by.iter_mut().zip(&mut aggregate.keys).filter(|(by, _)| by.as_column().is_none()) {
                    let field = Field { id: ColumnId(next), ..field.clone() };
                    next += 1;
                    *by = Expr::Column(field.id, field.ty);
                    exprs.push((field, std::mem::replace(key, by.clone())));
                }
                let (rows, below) = (input.rows, input.take());
                **input = Plan { rows, ..Plan::new(Node::Project { input: Box::new(below), exprs }) };
            }
        });
    }
}
