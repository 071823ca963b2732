//! Run-time filters: the keys of a join's build side, published when it is complete, thin out the scans below the probe side.
//!
//! A filter holds for a column where every row whose value is not among the keys is dropped further up. It goes down to the scan
//! that has the column, on the way also to the other side of joins that equate the column with theirs, and below aggregates
//! and windows that group by it. It goes up too: what passed a join has only keys of its build side, so the other inputs of the joins above
//! that equate the column need no others. Which builds run first is the executor's choice; a filter that is not ready is skipped.

use hashbrown::HashSet;

use super::estimate::{Estimate, Estimator};
use crate::cost::CostModel;
use crate::{Collation, ColumnId, DataType, ExchangeKind, Expr, FilterId, Join, JoinKind, Node, Phase, Plan, Query, Side};

/// Assigns filters to all plans of the query.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let mut next = 0;
    for plan in query.plans_mut() {
        assign(plan, estimator, &mut next);
        drop_unused_filters(plan);
    }
}

/// Leaves the joins of a plan only those filters that its scans use.
pub fn drop_unused_filters(plan: &mut Plan) {
    let mut used = HashSet::new();
    plan.walk(&mut |node| {
        if let Node::Scan(scan) = &node.node {
            used.extend(scan.runtime_filters.iter().map(|(id, _)| *id));
        }
    });
    plan.walk_mut(&mut |node| {
        if let Node::Join(join) | Node::AsofJoin(join) = &mut node.node {
            join.publishes.retain(|(id, _)| used.contains(id));
        }
    });
}

/// The filters that the scans of a plan use, and that joins outside of it publish.
pub(crate) fn awaited(plan: &Plan) -> impl Iterator<Item = FilterId> {
    let (mut used, mut published) = (vec![], vec![]);
    plan.walk(&mut |node| match &node.node {
        Node::Scan(scan) => used.extend(scan.runtime_filters.iter().map(|(id, _)| *id)),
        Node::Join(join) | Node::AsofJoin(join) => published.extend(join.publishes.iter().map(|(id, _)| *id)),
        _ => {}
    });
    used.into_iter().filter(move |id| !published.contains(id))
}

pub(super) fn remove_all(plan: &mut Plan) {
    plan.walk_mut(&mut |node| match &mut node.node {
        Node::Join(join) | Node::AsofJoin(join) => join.publishes.clear(),
        Node::Scan(scan) => scan.runtime_filters.clear(),
        _ => {}
    });
}

/// Leaves below feature level 2 would compare collation keys with values.
pub(crate) fn remove_collated(plan: &mut Plan) {
    let mut removed = vec![];
    plan.walk(&mut |node| {
        if let Node::Join(join) | Node::AsofJoin(join) = &node.node {
            removed.extend(collated(join));
        }
    });
    remove(plan, &removed);
}

/// The filters of a join that have collation keys.
pub(crate) fn collated(join: &Join) -> impl Iterator<Item = FilterId> {
    join.publishes.iter().filter(|(_, at)| join.filter_collation(*at).is_some()).map(|(id, _)| *id)
}

/// Removes filters from the joins and scans of a plan.
pub(crate) fn remove(plan: &mut Plan, filters: &[FilterId]) {
    plan.walk_mut(&mut |node| match &mut node.node {
        Node::Join(join) | Node::AsofJoin(join) => join.publishes.retain(|(id, _)| !filters.contains(id)),
        Node::Scan(scan) => scan.runtime_filters.retain(|(id, _)| !filters.contains(id)),
        _ => {}
    });
}

/// Gives a distributed query the filters that were not thought worthwhile, where their scans run in the fragment of their joins, or below
/// its shuffles if the build side is broadcast: all leaves have its keys then.
pub fn within_fragments(query: &mut Query) {
    let mut next = 0;
    for plan in query.plans() {
        plan.walk(&mut |node| match &node.node {
            Node::Join(join) | Node::AsofJoin(join) => join.publishes.iter().for_each(|(id, _)| next = next.max(id.0 + 1)),
            Node::Scan(scan) => scan.runtime_filters.iter().for_each(|(id, _)| next = next.max(id.0 + 1)),
            _ => {}
        });
    }
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Join(join) | Node::AsofJoin(join) = &mut node.node {
                publish_others(join, &mut next);
            }
        });
    }
}

/// Publishes the keys that a join does not, if its build side may lack some.
fn publish_others(join: &mut Join, next: &mut u32) {
    let probe = join.build.other();
    if join.null_equals_null || !droppable(&join.kind, probe) || !is_reduced(join.side(join.build)) {
        return;
    }
    let below_shuffles = matches!(join.side(join.build).node, Node::Exchange { kind: ExchangeKind::Broadcast, .. });
    for at in 0..join.on.len() {
        let filter = Pushed { id: FilterId(*next), collation: None, below_shuffles };
        let probed = if probe == Side::Left { &join.on[at].0 } else { &join.on[at].1 };
        let Some(column) = probed.as_column().filter(|_| filterable(&join.on[at])) else { continue };
        if join.publishes.iter().all(|(_, key)| *key != at as u32) && push(join.side_mut(probe), filter, column) {
            join.publishes.push((filter.id, at as u32));
            *next += 1;
        }
    }
}

/// Filters that hold for a column in all rows of an output.
type Held = Vec<(Pushed, ColumnId)>;

fn assign(plan: &mut Plan, estimator: &Estimator<'_>, next: &mut u32) -> Held {
    let mut held: Vec<Held> = plan.inputs_mut().into_iter().map(|input| assign(input, estimator, next)).collect();
    match &mut plan.node {
        Node::Join(join) | Node::AsofJoin(join) => {
            let right = held.pop().unwrap_or_default();
            let left = held.pop().unwrap_or_default();
            at_join(join, left, right, estimator, next)
        }
        Node::Filter { .. } | Node::Sort { .. } | Node::Limit { .. } | Node::Project { .. } => {
            let kept: HashSet<ColumnId> = plan.fields().iter().map(|f| f.id).collect();
            held.pop().unwrap_or_default().into_iter().filter(|(_, id)| kept.contains(id)).collect()
        }
        Node::Aggregate(aggregate) if aggregate.grouping_sets.is_empty() => {
            let renamed = |(filter, id): &(Pushed, ColumnId)| {
                let key = aggregate.keys.iter().find(|(_, e)| e.as_column() == Some(*id))?;
                Some((*filter, key.0.id))
            };
            held.pop().unwrap_or_default().iter().filter_map(renamed).collect()
        }
        _ => vec![],
    }
}

/// Whether rows of `side` without a match may be dropped before the join.
pub(super) fn droppable(kind: &JoinKind, side: Side) -> bool {
    match kind {
        JoinKind::Inner | JoinKind::LeftSemi | JoinKind::RightSemi => true,
        JoinKind::Left | JoinKind::LeftAnti => side == Side::Right,
        JoinKind::Right | JoinKind::RightAnti => side == Side::Left,
        // A mark is NULL if the right side has a NULL: all of it must be seen.
        JoinKind::Full | JoinKind::LeftMark(_) => false,
    }
}

/// Whether `side`'s rows, in part, are the output (with their own columns never padded).
pub(super) fn passes(kind: &JoinKind, side: Side) -> bool {
    match kind {
        JoinKind::Inner => true,
        JoinKind::Left | JoinKind::LeftSemi | JoinKind::LeftAnti | JoinKind::LeftMark(_) => side == Side::Left,
        JoinKind::Right | JoinKind::RightSemi | JoinKind::RightAnti => side == Side::Right,
        JoinKind::Full => false,
    }
}

fn at_join(join: &mut Join, left: Held, right: Held, estimator: &Estimator<'_>, next: &mut u32) -> Held {
    let (build_side, probe_side) = match join.build {
        Side::Left => (Side::Left, Side::Right),
        Side::Right => (Side::Right, Side::Left),
    };
    let mut held = Held::new();
    if !join.null_equals_null {
        // What holds in the probe side may thin the build side, whose rows are needed for those that pass only.
        let (probe_held, _) = if probe_side == Side::Left { (&left, &right) } else { (&right, &left) };
        if droppable(&join.kind, build_side) {
            for (filter, column) in probe_held.clone() {
                for other in equals(join, probe_side, filter, column) {
                    push(join.side_mut(build_side), filter, other);
                }
            }
        }
        if droppable(&join.kind, probe_side) {
            held.extend(publish(join, build_side, probe_side, estimator, next));
        }
    }
    for (side, from) in [(Side::Left, left), (Side::Right, right)] {
        if passes(&join.kind, side) {
            held.extend(from);
        }
    }
    let fields: HashSet<ColumnId> = join.fields().iter().map(|f| f.id).collect();
    held.retain(|(_, id)| fields.contains(id));
    held
}

/// The column of a join key, if the key has the form of the filter's keys.
fn column_of(key: &Expr, filter: Pushed) -> Option<ColumnId> {
    let collation = key.as_collation_key().map(|(_, collation)| collation);
    key.without_collation_key().as_column().filter(|_| collation == filter.collation)
}

/// The columns that `join` equates with `column` of `side`.
fn equals(join: &Join, side: Side, filter: Pushed, column: ColumnId) -> Vec<ColumnId> {
    let pair = |(l, r): &(Expr, Expr)| {
        let (mine, other) = if side == Side::Left { (l, r) } else { (r, l) };
        (column_of(mine, filter) == Some(column)).then(|| column_of(other, filter)).flatten()
    };
    join.on.iter().filter(|pair| filterable(pair)).filter_map(pair).collect()
}

fn publish(join: &mut Join, build_side: Side, probe_side: Side, estimator: &Estimator<'_>, next: &mut u32) -> Held {
    narrow_keys(join);
    let build = estimator.plan(join.side(build_side));
    let probe = estimator.plan(join.side(probe_side));
    let mut held = Held::new();
    // Estimates of conditions may be far off, and a scan skips a filter that keeps most rows. Between leaves a filter also decides whether
    // rows are shuffled, so that the others are added after that.
    let is_reduced = estimator.leaves <= 1 && is_reduced(join.side(build_side));
    for at in 0..join.on.len() {
        let (l, r) = &join.on[at];
        let (key, probed) = if build_side == Side::Left { (l, r) } else { (r, l) };
        let filter = Pushed { id: FilterId(*next), collation: join.filter_collation(at as u32), below_shuffles: false };
        let Some(column) = column_of(probed, filter) else { continue };
        if !filterable(&join.on[at]) || !(is_reduced || worthwhile(estimator.costs, key, probed, &build, &probe)) {
            continue;
        }
        let key = column_of(key, filter);
        if push(join.side_mut(probe_side), filter, column) || passes(&join.kind, probe_side) {
            *next += 1;
            join.publishes.push((filter.id, at as u32));
            held.push((filter, column));
            held.extend(key.map(|key| (filter, key)));
        }
    }
    held
}

/// Where a probed integer column is cast to the wider type of the build side's keys, casts these to its type instead, so that they can
/// filter it. A key that does not fit is NULL, and has no match either way.
fn narrow_keys(join: &mut Join) {
    use DataType::{Int8, Int16, Int32, Int64, UInt8, UInt16, UInt32};
    if !is_reduced(join.side(join.build)) {
        return;
    }
    for (left, right) in &mut join.on {
        let (key, probed) = if join.build == Side::Left { (left, right) } else { (right, left) };
        if let Expr::Cast { input, ty: wide, .. } = probed
            && let Expr::Column(id, ty) = **input
            && matches!((ty, *wide), (Int8 | Int16 | UInt8 | UInt16, Int32 | Int64) | (Int32 | UInt32, Int64))
        {
            (*key, *probed) = (Expr::Cast { input: Box::new(key.clone()), ty, safe: true }, Expr::Column(id, ty));
        }
    }
}

/// Whether the keys of one side of an equality can filter the other. Decimals may be of different scales.
pub(super) fn filterable((left, right): &(Expr, Expr)) -> bool {
    use DataType as T;
    let ty = left.data_type();
    ty == right.data_type()
        && (ty.is_integer() || matches!(ty, T::Date | T::Timestamp | T::Instant | T::Decimal { precision: ..=18, .. } | T::Utf8))
}

/// Whether a plan may lack rows of its tables.
fn is_reduced(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(scan) => !scan.filters.is_empty(),
        Node::Project { .. }
        | Node::Exchange { .. }
        | Node::Aggregate(_)
        | Node::Join(_)
        | Node::Sort { fetch: None, skip: 0, .. } => plan.inputs().into_iter().any(is_reduced),
        _ => true,
    }
}

/// Whether the keys are thought to leave few enough of the probed column's values.
fn worthwhile(costs: &CostModel, key: &Expr, probed: &Expr, build: &Estimate, probe: &Estimate) -> bool {
    let (key, probed) = (key.without_collation_key(), probed.without_collation_key());
    build.distinct(key) <= costs.max_filter_selectivity * probe.domain(probed).max(probe.reach(probed, build, key))
}

/// A filter on its way to scans.
#[derive(Clone, Copy)]
struct Pushed {
    id: FilterId,
    /// See [`Join::filter_collation`].
    collation: Option<Collation>,
    below_shuffles: bool,
}

/// Gives the filter to every scan below that may use it, but for those below gathers and broadcasts; whether there was one.
fn push(plan: &mut Plan, filter: Pushed, column: ColumnId) -> bool {
    match &mut plan.node {
        Node::Scan(scan) => {
            let has = scan.columns.iter().chain(&scan.filter_columns).any(|c| c.field.id == column);
            if has && !scan.runtime_filters.contains(&(filter.id, column)) {
                scan.runtime_filters.push((filter.id, column));
            }
            has
        }
        Node::Filter { input, .. } | Node::Sort { input, fetch: None, skip: 0, .. } => push(input, filter, column),
        Node::Project { input, exprs } => {
            let below = exprs.iter().find(|(field, _)| field.id == column).and_then(|(_, e)| e.as_column());
            below.is_some_and(|id| push(input, filter, id))
        }
        Node::Aggregate(aggregate) if aggregate.grouping_sets.is_empty() => {
            // Partial groups have the keys under the same numbers.
            let of_input = |key: &Expr| if aggregate.phase == Phase::Final { Some(column) } else { key.as_column() };
            let below = aggregate.keys.iter().find(|(field, _)| field.id == column).and_then(|(_, key)| of_input(key));
            below.is_some_and(|id| push(&mut aggregate.input, filter, id))
        }
        // Whole partitions are dropped, so that the others have the same rows.
        Node::Window(window) if window.partition_by.iter().any(|key| key.as_column() == Some(column)) => {
            push(&mut window.input, filter, column)
        }
        Node::Exchange { input, kind } if filter.below_shuffles && kind.shuffle_keys().is_some() => push(input, filter, column),
        Node::Generate(generate) => push(&mut generate.input, filter, column),
        Node::Union { inputs, fields } => {
            let Some(at) = fields.iter().position(|f| f.id == column) else { return false };
            let mut any = false;
            for (input, ids) in inputs {
                any |= ids.get(at).is_some_and(|id| push(input, filter, *id));
            }
            any
        }
        Node::Join(join) => push_join(join, filter, column),
        // Without some rows of a key, others would be the nearest.
        Node::AsofJoin(join) => {
            let is_left = join.left.fields().iter().any(|field| field.id == column);
            (is_left || !equals(join, Side::Right, filter, column).is_empty()) && push_join(join, filter, column)
        }
        _ => false,
    }
}

fn push_join(join: &mut Join, filter: Pushed, column: ColumnId) -> bool {
    let mut any = false;
    for (side, other) in [(Side::Left, Side::Right), (Side::Right, Side::Left)] {
        let mine = join.side(side).fields().iter().any(|f| f.id == column);
        if !mine || !passes(&join.kind, side) {
            continue;
        }
        any |= push(join.side_mut(side), filter, column);
        // Rows of the other side with other keys match only rows that are dropped.
        if join.null_equals_null || !(droppable(&join.kind, other)) {
            continue;
        }
        for equal in equals(join, side, filter, column) {
            any |= push(join.side_mut(other), filter, equal);
        }
    }
    any
}
