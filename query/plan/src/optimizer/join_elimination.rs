//! Elimination of joins, sorts and group keys: work whose outcome nothing above reads.
//!
//! `DISTINCT`, `min`, `EXISTS` and their like ignore duplicates. Below them a join with a side whose columns are not read only tests for a
//! match: an inner join is a semi join, and an outer join is none. Nor is an outer join with the groups of its keys.

use hashbrown::HashSet;

use super::estimate::{Estimate, Estimator};
use super::predicates::is_volatile;
use super::two_steps::{has_room, is_exact};
use crate::repeatability::has_volatile_calls;
use crate::{Aggregate, AggregateCall, AggregateFunction as F, ColumnId, Expr, Join, JoinKind, Node, Phase, Plan, Query, Side};

/// What the readers of a plan depend on beside its columns.
#[derive(Clone, Copy)]
struct Reads {
    duplicates: bool,
    order: bool,
    /// Whether they may stop after the first rows.
    may_stop: bool,
}

const ALL: Reads = Reads { duplicates: true, order: true, may_stop: true };

/// Runs the rule on all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let whole = Reads { may_stop: false, ..ALL };
    rewrite(&mut query.root, query.output.iter().map(|field| field.id).collect(), whole, estimator);
    for subplan in &mut query.subplans {
        let columns = subplan.plan.fields().iter().map(|field| field.id).collect();
        rewrite(&mut subplan.plan, columns, ALL, estimator);
    }
}

fn rewrite(plan: &mut Plan, mut columns: HashSet<ColumnId>, reads: Reads, estimator: &Estimator<'_>) {
    while let Some(input) = simplify(plan, &columns, reads, estimator) {
        *plan = input;
    }
    if let Node::Aggregate(aggregate) = &mut plan.node {
        drop_unread_keys(aggregate);
        if is_distinct_of_columns(aggregate) {
            drop_distincts(&mut aggregate.input, estimator);
        }
    }
    let expressions = plan.expressions();
    columns.extend(expressions.iter().flat_map(|expr| expr.columns()));
    let is_stable = !expressions.into_iter().any(is_volatile);
    match &plan.node {
        Node::Union { inputs, .. } => columns.extend(inputs.iter().flat_map(|(_, ids)| ids)),
        Node::Recursive(_) | Node::Exchange { .. } => return,
        _ => {}
    }
    let below: Vec<Reads> = (0..plan.inputs().len()).map(|at| if is_stable { of_input(plan, at, reads) } else { ALL }).collect();
    for (input, reads) in plan.inputs_mut().into_iter().zip(below) {
        let own = input.fields().into_iter().map(|field| field.id).filter(|id| columns.contains(id)).collect();
        rewrite(input, own, reads, estimator);
    }
}

/// What a node depends on of its input at a position.
fn of_input(plan: &Plan, at: usize, reads: Reads) -> Reads {
    match &plan.node {
        Node::Join(join) if join.kind.searched() == Some([Side::Left, Side::Right][at]) => {
            Reads { duplicates: false, order: false, may_stop: join.on.is_empty() }
        }
        Node::Join(_) | Node::Filter { .. } | Node::Project { .. } | Node::Union { .. } => reads,
        Node::Sort { input, .. } => Reads { duplicates: true, order: !matches!(input.node, Node::Aggregate(_)), may_stop: false },
        Node::Aggregate(aggregate) if aggregate.phase == Phase::Single => Reads {
            duplicates: !aggregate.calls.iter().all(|(_, call)| call.ignores_duplicates()),
            // Groups of sorted rows often come in their order, which queries rely on.
            order: reads.order && !aggregate.keys.is_empty() || !aggregate.calls.iter().all(|(_, call)| ignores_order(call)),
            may_stop: reads.may_stop && aggregate.calls.is_empty(),
        },
        _ => ALL,
    }
}

/// Whether a call has the same value for rows in any order, to the last digit.
fn ignores_order(call: &AggregateCall) -> bool {
    match call.function {
        F::Sum | F::Avg => call.args.iter().all(|arg| is_exact(arg.data_type())),
        function => matches!(function, F::Count | F::Min | F::Max | F::BoolAnd | F::BoolOr | F::ApproxDistinct),
    }
}

/// Makes a semi join of a node, or gives the input that can stand for it.
fn simplify(plan: &mut Plan, columns: &HashSet<ColumnId>, reads: Reads, estimator: &Estimator<'_>) -> Option<Plan> {
    let join = match &mut plan.node {
        Node::Sort { input, fetch: None, skip: 0, .. } if !reads.order => return Some(input.take()),
        Node::Join(join) => join,
        _ => return None,
    };
    let side = match join.kind {
        JoinKind::Left => Side::Right,
        JoinKind::Right => Side::Left,
        JoinKind::Inner if !reads.duplicates => {
            if let Some(side) = searched_side(join, columns, reads, estimator) {
                join.kind = if side == Side::Right { JoinKind::LeftSemi } else { JoinKind::RightSemi };
            }
            return None;
        }
        _ => return None,
    };
    let keys: Vec<ColumnId> = join.keys(side).filter_map(Expr::as_column).collect();
    let is_needless = is_unread(join.side(side), columns) && (!reads.duplicates || is_grouped_by(join.side(side), &keys));
    is_needless.then(|| join.side_mut(side.other()).take())
}

fn is_unread(side: &Plan, columns: &HashSet<ColumnId>) -> bool {
    !side.fields().iter().any(|field| columns.contains(&field.id)) && !has_volatile_calls(side)
}

/// The side of an inner join that only repeats the rows of the other one.
fn searched_side(join: &Join, columns: &HashSet<ColumnId>, reads: Reads, estimator: &Estimator<'_>) -> Option<Side> {
    if is_unread(join.side(join.build), columns) {
        return repeats_keys(join, estimator).then_some(join.build);
    }
    // A semi join that returns its build rows needs all probe rows on one node, and returns nothing before the last of them.
    let (probe, costs) = (join.build.other(), estimator.costs);
    (estimator.leaves <= 1 && !reads.may_stop && !join.on.is_empty() && is_unread(join.side(probe), columns)).then_some(())?;
    let facts = estimator.plan(join.side(probe));
    let keys: f64 = join.keys(probe).map(|key| facts.distinct(key)).product();
    (facts.rows >= costs.min_rewrite_input.max(costs.min_large_group * keys)).then_some(probe)
}

/// Sums of sums and their like are the same over coarser groups: the aggregation below needs only the keys that the one above reads.
fn drop_unread_keys(above: &mut Aggregate) {
    let Node::Aggregate(below) = &mut above.input.node else { return };
    let is_key = |id: &ColumnId| below.keys.iter().any(|(field, _)| field.id == *id);
    let of_keys = |expr: &Expr| expr.columns().iter().all(is_key) && !is_volatile(expr);
    // A sum below then overflows only if the one above does.
    let same_groups = above.grouping_sets.is_empty()
        && above.keys.iter().all(|(_, key)| key.as_column().is_some())
        && !above.calls.iter().flat_map(|(_, call)| call.expressions()).flat_map(Expr::columns).any(|id| is_key(&id));
    let adds_up = |call: &AggregateCall| {
        let part = below.calls.iter().find(|(field, _)| call.args.first().and_then(Expr::as_column) == Some(field.id));
        part.is_some_and(|(_, part)| {
            let fits =
                matches!((call.function, part.function), (F::Sum, F::Sum | F::Count) | (F::Min, F::Min) | (F::Max, F::Max));
            fits && call.is_plain()
                && !part.distinct
                && (same_groups && call.ty == part.ty || part.function != F::Sum || has_room(part))
        })
    };
    let holds = |call: &AggregateCall| {
        adds_up(call) || call.ignores_duplicates() && ignores_order(call) && call.expressions().into_iter().all(of_keys)
    };
    if !below.grouping_sets.is_empty()
        || !above.keys.iter().all(|(_, key)| of_keys(key))
        || !above.calls.iter().all(|(_, call)| holds(call))
    {
        return;
    }
    let read = above.keys.iter().map(|(_, key)| key).chain(above.calls.iter().flat_map(|(_, call)| call.expressions()));
    let read: Vec<ColumnId> = read.flat_map(Expr::columns).collect();
    // Without keys there would be a group over no rows.
    if read.iter().any(is_key) {
        below.keys.retain(|(field, _)| read.contains(&field.id));
    }
}

fn is_distinct_of_columns(aggregate: &Aggregate) -> bool {
    aggregate.is_distinct() && aggregate.keys.iter().all(|(_, key)| key.as_column().is_some())
}

/// Drops the DISTINCTs within a union that is made distinct, unless they are thought to halve their rows: `a UNION b UNION c` needs one.
fn drop_distincts(union: &mut Plan, estimator: &Estimator<'_>) {
    let Node::Union { inputs, .. } = &mut union.node else { return };
    for (input, _) in inputs {
        let Node::Aggregate(distinct) = &mut input.node else { continue };
        let keeps_most = |rows: Estimate| 2.0 * rows.groups(&distinct.keys) > rows.rows;
        if is_distinct_of_columns(distinct) && keeps_most(estimator.plan(&distinct.input)) {
            drop_distincts(&mut distinct.input, estimator);
            *input =
                Plan::new(Node::Project { input: Box::new(distinct.input.take()), exprs: std::mem::take(&mut distinct.keys) });
        }
    }
}

/// Whether the build side is thought to have several rows for a key.
fn repeats_keys(join: &Join, estimator: &Estimator<'_>) -> bool {
    let built = estimator.plan(join.side(join.build));
    built.unfiltered.max(built.rows)
        > estimator.costs.min_key_repetition * join.keys(join.build).map(|key| built.domain(key)).product::<f64>()
}

/// Whether a plan has one row at most for any values of these columns.
fn is_grouped_by(plan: &Plan, keys: &[ColumnId]) -> bool {
    match &plan.node {
        Node::Filter { input, .. } | Node::Project { input, .. } => is_grouped_by(input, keys),
        Node::Aggregate(aggregate) if aggregate.phase == Phase::Single && aggregate.grouping_sets.is_empty() => {
            aggregate.keys.iter().all(|(field, _)| keys.contains(&field.id) && is_exact(field.ty))
        }
        _ => false,
    }
}
