//! Where a join runs, and which of its inputs move.

use super::{FILTER_KEYS, HashKey, Place, Placing, Reader, can_route, equates, exchange, merged, place_for, skew};
use crate::cost::COSTS;
use crate::optimizer::index_joins::is_index_join;
use crate::{ColumnId, DataType, ExchangeKind, Expr, FilterId, Join, JoinKind, Plan, Side, Skew};

/// Keys that a place remembers at most; more would only cost time.
const MAX_KEYS: usize = 16;

/// Adds the exchanges of a join and of its inputs, and returns where its rows are. In an ASOF join each left row must meet all right rows
/// of its key in one place, as in a left join.
pub(super) fn place_join(join: &mut Join, is_asof: bool, net: Placing<'_>) -> Place {
    let (build, probe) = (join.build, join.build.other());
    // Otherwise the build side can be sent to the scan.
    let keeps_build = emits(&join.kind, build) && net.indexes.is_some_and(|indexes| is_index_join(join, indexes));
    let has_many_keys = net.leaves > 1 && (net.always_shuffle || join.side(build).rows > COSTS.max_selective_filter);
    let is_relayed = |key: u32| net.has_relays() && join.keys(build).nth(key as usize).is_some_and(is_sendable_key);
    let own = join.publishes.iter().filter(|(_, key)| has_many_keys || is_relayed(*key)).map(|(id, _)| *id);
    let sent_filters: Vec<FilterId> = net.sent_filters.iter().copied().chain(own).collect();
    let with_own = Placing { sent_filters: &sent_filters, ..net };
    let build_place = place_side(join.side_mut(build), net);
    // Such a build side meets shuffled rows only through an exchange, which has the keys of its filters.
    let is_sent = matches!(build_place, Place::Partitioned(_) | Place::Merged);
    let probe_place = place_side(join.side_mut(probe), if is_sent { with_own } else { net });
    let filtered = with_own.awaits_filters(&join.left) || with_own.awaits_filters(&join.right);
    let (left, right) = if build == Side::Left { (build_place, probe_place) } else { (probe_place, build_place) };
    let shape = Shape {
        kind: if is_asof { &JoinKind::Left } else { &join.kind },
        on: &join.on,
        build,
        rows: (join.left.rows, join.right.rows),
        bytes: (bytes(&join.left), bytes(&join.right)),
        publishes: !join.publishes.is_empty(),
        filtered,
        keeps_build,
        net,
    };
    let decision = decide(&shape, &left, &right);
    let skewed = if is_asof { None } else { with_skew(&decision, &shape, join, &left, &right) };
    add_exchanges(skewed.unwrap_or(decision), join, &left, &right)
}

/// Whether leaves can make a runtime filter of any number of values of this build key.
fn is_sendable_key(key: &Expr) -> bool {
    key.as_column().is_some() && key.data_type() != DataType::Utf8
}

/// A shuffle that keeps some rows local, if the decision would send too many to one leaf.
fn with_skew(decision: &Decision, shape: &Shape<'_>, join: &Join, left: &Place, right: &Place) -> Option<Decision> {
    match decision {
        Decision::Shuffle(..) => {}
        Decision::Route(..) if !shape.filtered => {}
        _ => return None,
    }
    let keys = shuffle_keys(shape, left, right)?;
    let local = skew::local_rows(join, [(left, &keys.exprs.0), (right, &keys.exprs.1)], shape.net);
    // The result is still partitioned by the keys if none of the local rows reach it.
    let is_hidden = |(side, skew): (Side, Skew)| {
        !(skew.nulls && emits(shape.kind, side) || skew.frequent && shape.kind.searched() != Some(side))
    };
    let mut after = keys_after(shape, &[HashKey::columns(&keys.left)], &[HashKey::columns(&keys.right)]);
    if ![Side::Left, Side::Right].into_iter().zip(local).all(is_hidden) {
        after.clear();
    }
    (local != [Skew::default(); 2]).then_some(Decision::Shuffle(keys.exprs, local, Place::Spread(after)))
}

fn place_side(side: &mut Plan, net: Placing<'_>) -> Place {
    let (placed, place) = place_for(side.take(), Reader::Join, net);
    *side = placed;
    place
}

/// Carries out a decision for sides in these places: where the join's rows are.
fn add_exchanges(decision: Decision, join: &mut Join, left: &Place, right: &Place) -> Place {
    let send = |side: &mut Plan, kind| *side = exchange(side.take(), kind);
    let is_there = |at: &Place, keys: &[Expr]| {
        matches!(at, Place::Spread(_)) && is_key(at, &keys.iter().filter_map(Expr::as_column).collect::<Vec<_>>())
    };
    match decision {
        Decision::Stay(place) => place,
        Decision::Broadcast(side, place) => {
            send(join.side_mut(side), ExchangeKind::Broadcast);
            place
        }
        Decision::Swap(side, place) => {
            // Its run-time filters were about the other side's keys.
            (join.build, join.publishes) = (side, vec![]);
            send(join.side_mut(side), ExchangeKind::Broadcast);
            place
        }
        Decision::Route(side, keys, place) => {
            if !is_there(if side == Side::Left { left } else { right }, &keys) || !join.publishes.is_empty() {
                send(join.side_mut(side), ExchangeKind::Shuffle(keys));
            }
            place
        }
        Decision::Shuffle(keys, local, place) => {
            // Matches of frequent keys are copied from the rows of an exchange.
            let has_copies = local.iter().any(|skew| skew.frequent);
            for (side, at, keys, skew) in [(Side::Left, left, keys.0, local[0]), (Side::Right, right, keys.1, local[1])] {
                if skew != Skew::default() {
                    send(join.side_mut(side), ExchangeKind::SkewedShuffle(keys, skew));
                } else if !is_there(at, &keys) || has_copies || side == join.build && !join.publishes.is_empty() {
                    send(join.side_mut(side), ExchangeKind::Shuffle(keys));
                }
            }
            place
        }
        Decision::Merge => {
            (join.left, join.right) = (merged(join.left.take(), left), merged(join.right.take(), right));
            Place::Merged
        }
    }
}

struct Shape<'a> {
    kind: &'a JoinKind,
    on: &'a [(Expr, Expr)],
    build: Side,
    rows: (f64, f64),
    /// Of both sides, about.
    bytes: (f64, f64),
    publishes: bool,
    /// What it reads awaits run-time filters: see [`Placing::awaits_filters`].
    filtered: bool,
    /// It is an index join that emits its build side. After a swap or a shuffle, the probe side would scan its whole table.
    keeps_build: bool,
    net: Placing<'a>,
}

impl Shape<'_> {
    fn rows(&self, side: Side) -> f64 {
        if side == Side::Left { self.rows.0 } else { self.rows.1 }
    }

    fn bytes(&self, side: Side) -> f64 {
        if side == Side::Left { self.bytes.0 } else { self.bytes.1 }
    }
}

/// About how many bytes the rows of a plan are.
fn bytes(plan: &Plan) -> f64 {
    plan.rows * row_bytes(plan.fields().iter().map(|field| field.ty))
}

/// About how many bytes a row of these types is.
pub(crate) fn row_bytes(types: impl Iterator<Item = DataType>) -> f64 {
    let width = |ty| if matches!(ty, DataType::Utf8 | DataType::Binary) { 24.0 } else { 8.0 };
    types.map(width).sum::<f64>().max(8.0)
}

#[derive(Debug, PartialEq)]
enum Decision {
    /// Both inputs are where they are needed.
    Stay(Place),
    /// The build side goes to every fragment.
    Broadcast(Side, Place),
    /// The other side becomes the build side and goes to every fragment.
    Swap(Side, Place),
    /// The build side goes to the leaves that have the partitions of its keys, by which the other side is sharded.
    Route(Side, Vec<Expr>, Place),
    /// Both sides go to the leaves that have the partitions of their keys, except for the rows that each keeps local.
    Shuffle((Vec<Expr>, Vec<Expr>), [Skew; 2], Place),
    /// Both inputs go to the merging fragment.
    Merge,
}

/// Whether the join emits rows of `side` by themselves (unmatched, or once if marked): then each must be in one fragment only,
/// together with all that may match it.
pub(super) fn emits(kind: &JoinKind, side: Side) -> bool {
    match kind {
        JoinKind::Inner => false,
        JoinKind::Full => true,
        JoinKind::Left | JoinKind::LeftSemi | JoinKind::LeftAnti | JoinKind::LeftMark(_) => side == Side::Left,
        JoinKind::Right | JoinKind::RightSemi | JoinKind::RightAnti => side == Side::Right,
    }
}

/// Whether each left row must see all right rows, and not only those with its keys: one NULL among them makes every `IN` that is not
/// true unknown.
fn needs_all(kind: &JoinKind) -> bool {
    matches!(kind, JoinKind::LeftMark(mark) if mark.nullable)
}

fn decide(shape: &Shape<'_>, left: &Place, right: &Place) -> Decision {
    use Place::{Everywhere, Merged, Partitioned, Spread};
    match (left, right) {
        (Everywhere, Everywhere) => Decision::Stay(Everywhere),
        (Merged | Everywhere, Merged | Everywhere) => Decision::Stay(Merged),
        (Partitioned(l), Partitioned(r)) | (Spread(l), Spread(r)) => match collocated(shape, l, r) {
            Some(keys) => Decision::Stay(left.with_keys(keys)),
            None => cheapest(shape, left, right),
        },
        (Partitioned(_), Spread(_)) | (Spread(_), Partitioned(_)) => cheapest(shape, left, right),
        (_, Everywhere) if !emits(shape.kind, Side::Right) => Decision::Stay(surviving(shape, left, Side::Left)),
        (Everywhere, _) if !emits(shape.kind, Side::Left) => Decision::Stay(surviving(shape, right, Side::Right)),
        (_, Merged) | (Merged, _) => move_one(shape, left, right),
        (_, Everywhere) | (Everywhere, _) => Decision::Merge,
    }
}

/// Shuffles where that moves less than what else could be done.
fn cheapest(shape: &Shape<'_>, left: &Place, right: &Place) -> Decision {
    let otherwise = move_one(shape, left, right);
    let leaves = shape.net.leaves as f64;
    if (shape.net.leaves < 2 || shape.keeps_build) && !shape.net.always_shuffle {
        return otherwise;
    }
    let Some(keys) = shuffle_keys(shape, left, right) else { return otherwise };
    if let Decision::Broadcast(side, place) = &otherwise
        && let (probe, columns) = if *side == Side::Left { (right, &keys.right) } else { (left, &keys.left) }
        && is_key(probe, columns)
        && !shape.net.always_shuffle
    {
        // The keys would be broadcast for the runtime filter anyway, after the shuffle.
        let filters_shuffle = shape.publishes && matches!(probe, Place::Spread(_));
        if filters_shuffle && shape.net.has_relays() && shape.bytes(*side) <= COSTS.max_relayed_broadcast {
            return otherwise;
        }
        let exprs = if *side == Side::Left { keys.exprs.0 } else { keys.exprs.1 };
        return Decision::Route(*side, exprs, place.clone());
    }
    let cost = match &otherwise {
        Decision::Broadcast(side, _) | Decision::Swap(side, _) => {
            // The side that stays needs no exchange, now or to return to its partitions.
            let saved = COSTS.exchange(leaves) / COSTS.send_byte;
            (shape.bytes(*side) + build_cost(shape, *side)) * (leaves - 1.0) - saved
        }
        _ => shape.bytes.0 + shape.bytes.1,
    };
    // Rows that are in the right place already are only read once more. What is shuffled is written, sent and read, by all leaves at
    // once.
    let moves = |place: &Place, columns: &[ColumnId], bytes: f64| {
        bytes * if is_key(place, columns) { 0.2 } else { (leaves - 1.0) / leaves }
    };
    let shuffled = moves(left, &keys.left, shape.bytes.0) + moves(right, &keys.right, shape.bytes.1);
    let is_cheaper = !shape.filtered && 2.0 * shuffled < cost;
    if shape.net.always_shuffle || is_cheaper || otherwise == Decision::Merge && is_too_large_to_merge(shape) {
        let place = Place::Spread(keys_after(shape, &[HashKey::columns(&keys.left)], &[HashKey::columns(&keys.right)]));
        return Decision::Shuffle(keys.exprs, [Skew::default(); 2], place);
    }
    otherwise
}

/// What it costs to make a table of a side, in bytes that could be sent meanwhile. Every leaf pays that for a broadcast, all together pay it
/// once for a shuffle.
fn build_cost(shape: &Shape<'_>, side: Side) -> f64 {
    let may_be_dense = matches!(shape.on, [(key, _)] if key.data_type().is_integer());
    (shape.rows(side) - COSTS.max_cached_table).max(0.0) * if may_be_dense { COSTS.dense_insert } else { COSTS.hash_insert }
}

/// Whether all leaves should share a join that one node would do otherwise. There the probe side is read with run-time filters, which
/// outweighs that while it is far larger than the build side, and that is small enough for its filters to be sent.
fn is_too_large_to_merge(shape: &Shape<'_>) -> bool {
    let (built, probed) = (shape.rows(shape.build), shape.rows(shape.build.other()));
    if shape.filtered {
        built > COSTS.max_gathered_join && (probed < 4.0 * built || built > FILTER_KEYS as f64)
    } else {
        built + probed > COSTS.max_gathered_join
    }
}

/// The keys by which both sides can be shuffled.
struct ShuffleKeys {
    left: Vec<ColumnId>,
    right: Vec<ColumnId>,
    exprs: (Vec<Expr>, Vec<Expr>),
}

/// The equal columns of the join: in the order of one side's shard key if that is among them, so that this side stays where it is.
fn shuffle_keys(shape: &Shape<'_>, left: &Place, right: &Place) -> Option<ShuffleKeys> {
    if needs_all(shape.kind) {
        return None;
    }
    let columns = |(l, r): &(Expr, Expr)| {
        let same = l.data_type() == r.data_type() && can_route(l.data_type());
        same.then_some((l.as_column()?, r.as_column()?, l.data_type()))
    };
    let pairs: Vec<(ColumnId, ColumnId, DataType)> = shape.on.iter().filter_map(columns).collect();
    let in_order = |key: &Vec<HashKey>, is: &dyn Fn(&(ColumnId, ColumnId, DataType)) -> ColumnId| {
        let found: Option<Vec<_>> = key.iter().map(|id| pairs.iter().find(|pair| *id == is(pair).into()).copied()).collect();
        found.filter(|found| !found.is_empty())
    };
    let aligned = left.keys().iter().find_map(|key| in_order(key, &|pair| pair.0));
    let aligned = aligned.or_else(|| right.keys().iter().find_map(|key| in_order(key, &|pair| pair.1)));
    let pairs = aligned.unwrap_or(pairs);
    (!pairs.is_empty()).then(|| ShuffleKeys {
        left: pairs.iter().map(|pair| pair.0).collect(),
        right: pairs.iter().map(|pair| pair.1).collect(),
        exprs: (
            pairs.iter().map(|pair| Expr::Column(pair.0, pair.2)).collect(),
            pairs.iter().map(|pair| Expr::Column(pair.1, pair.2)).collect(),
        ),
    })
}

/// Whether rows are on the leaves by the hash of exactly these columns.
fn is_key(place: &Place, columns: &[ColumnId]) -> bool {
    place.keys().contains(&HashKey::columns(columns))
}

/// Broadcasts the build side if that is legal; otherwise swaps sides or merges, whichever moves less.
fn move_one(shape: &Shape<'_>, left: &Place, right: &Place) -> Decision {
    let place_of = |side| if side == Side::Left { left } else { right };
    let (build, probe) = (shape.build, shape.build.other());
    let legal = |side: Side| !emits(shape.kind, side) && place_of(side.other()).is_apart();
    let is_narrow = !shape.publishes
        && COSTS.min_swap_size * shape.bytes(probe) < shape.bytes(build)
        && shape.rows(probe) < COSTS.min_swap_size * shape.rows(build);
    if legal(build) && is_narrow && legal(probe) {
        return Decision::Swap(probe, surviving(shape, place_of(build), build));
    }
    if legal(build) {
        return Decision::Broadcast(build, surviving(shape, place_of(probe), probe));
    }
    // The estimate of the probe side does not know of the run-time filters that the build side may publish to it.
    let margin = if shape.publishes { 1.0 } else { 4.0 };
    if legal(probe) && !shape.keeps_build && shape.rows(probe) <= margin * shape.rows(build) {
        return Decision::Swap(probe, surviving(shape, place_of(build), build));
    }
    Decision::Merge
}

/// How the result is partitioned where `side` stays and the other side is in every fragment.
fn surviving(shape: &Shape<'_>, place: &Place, side: Side) -> Place {
    match shape.kind {
        // The rows of the side that is padded with NULLs are still where they were, by their columns.
        JoinKind::Full => place.with_keys(vec![]),
        JoinKind::Inner => place.with_keys(with_equals(place.keys().to_vec(), shape.on, side)),
        _ => place.clone(),
    }
}

/// Adds, for every key, those with columns replaced by the other side's equal columns.
fn with_equals(mut keys: Vec<Vec<HashKey>>, on: &[(Expr, Expr)], side: Side) -> Vec<Vec<HashKey>> {
    let mut at = 0;
    while at < keys.len() && keys.len() < MAX_KEYS {
        for (left, right) in on {
            let (mine, theirs) = if side == Side::Left { (left, right) } else { (right, left) };
            let (Some(mine), Some(theirs)) = (HashKey::of(mine), HashKey::of(theirs)) else { continue };
            let Some(position) = keys[at].iter().position(|id| *id == mine) else { continue };
            let mut key = keys[at].clone();
            key[position] = theirs;
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        at += 1;
    }
    keys
}

/// By which columns the result is apart if the equalities cover both sides' keys in corresponding order.
fn collocated(shape: &Shape<'_>, left: &[Vec<HashKey>], right: &[Vec<HashKey>]) -> Option<Vec<Vec<HashKey>>> {
    if needs_all(shape.kind) {
        return None;
    }
    let matches = |l: &Vec<HashKey>, r: &Vec<HashKey>| {
        !l.is_empty() && l.len() == r.len() && l.iter().zip(r).all(|(l, r)| equates(shape.on, *l, *r))
    };
    left.iter().any(|l| right.iter().any(|r| matches(l, r))).then(|| keys_after(shape, left, right))
}

/// By which columns the result of a join is apart whose sides are apart by these, which are equal.
fn keys_after(shape: &Shape<'_>, left: &[Vec<HashKey>], right: &[Vec<HashKey>]) -> Vec<Vec<HashKey>> {
    match shape.kind {
        JoinKind::Inner => {
            let mut keys = with_equals(left.to_vec(), shape.on, Side::Left);
            for key in with_equals(right.to_vec(), shape.on, Side::Right) {
                if !keys.contains(&key) && keys.len() < MAX_KEYS {
                    keys.push(key);
                }
            }
            keys
        }
        JoinKind::Left | JoinKind::LeftSemi | JoinKind::LeftAnti | JoinKind::LeftMark(_) => left.to_vec(),
        JoinKind::Right | JoinKind::RightSemi | JoinKind::RightAnti => right.to_vec(),
        JoinKind::Full => vec![],
    }
}
