//! Cuts a query into fragments: what runs once a partition, and the merge above it.
//!
//! Tables are hash-partitioned on their shard key. [`distribute`] follows where the rows of every node are ([`Place`]) and puts a
//! [`Node::Exchange`] wherever a node needs them elsewhere. What it keeps true:
//! - Every plan ends in the merging fragment: there is an exchange between its root and every scan of a partitioned table.
//! - A fragment runs once a partition if it reads a partitioned table without an exchange between ([`runs_per_partition`]), else once
//!   a leaf if it reads what was shuffled, else once.
//! - A shuffle sends a row to the leaf that has the partition of the hash of its keys, as if they were a shard key: rows with equal
//!   keys meet, and where the other side of a join is sharded by those keys they meet its rows without that one moving.
//! - A shared subplan whose rows are apart and many stays on the leaves ([`shared`]).
//! - What fragments send of an aggregation are sums and the like where those make its results, otherwise states ([`sums`]).
//! - A sort of rows that are apart is done where they are; above the gather what is in order is merged ([`sorted_below`]).
//! - No row of a result is made by two fragments: a join that emits unmatched or marked rows of its build side never has that side
//!   broadcast or replicated under a partitioned probe side.

pub(crate) mod aggregates;
mod databases;
mod files;
mod hash_key;
mod join_keys;
pub(crate) mod joins;
mod limits;
pub(crate) mod local;
pub(crate) mod old_leaves;
mod relays;
pub mod shared;
mod skew;
mod stages;
mod sums;
#[cfg(test)]
mod tests;
mod windows;

use std::mem::discriminant;

use crate::functions::Function;
use crate::repeatability::Repeatability;
use crate::types::KeyColumn;
use crate::{
    Aggregate, ColumnId, DataType, ExchangeKind, Expr, Field, FilterId, Node, Plan, Query, ROW_ADDRESS, Scan, SortKey,
    StatisticsSource,
};
use aggregates::{Reader, compute_keys, place_aggregate};
pub(crate) use hash_key::HashKey;
pub use old_leaves::distribute_over_old_leaves;
pub use relays::{is_in_place, relay_limit};

/// The most keys of which leaves make a run-time filter for another fragment: one thread of each does that.
pub const FILTER_KEYS: usize = 8 << 20;

/// Where the rows of a node are.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Place {
    /// In the merging fragment.
    Merged,
    /// Every fragment has, or may compute, all of them: REFERENCE tables, literal rows, shared subplans.
    Everywhere,
    /// Each in one partition's fragment. Each entry is a list of columns by whose hash they are partitioned, in shard key order.
    Partitioned(Vec<Vec<HashKey>>),
    /// Each on one leaf, in a fragment that runs once there. Each entry is a list of columns by whose hash they were shuffled.
    Spread(Vec<Vec<HashKey>>),
}

impl Place {
    /// Whether the rows are on the leaves, each in one fragment.
    pub(crate) fn is_apart(&self) -> bool {
        matches!(self, Place::Partitioned(_) | Place::Spread(_))
    }

    /// By which columns the rows are apart.
    fn keys(&self) -> &[Vec<HashKey>] {
        match self {
            Place::Partitioned(keys) | Place::Spread(keys) => keys,
            Place::Merged | Place::Everywhere => &[],
        }
    }

    /// The same place, apart by other columns.
    fn with_keys(&self, keys: Vec<Vec<HashKey>>) -> Place {
        match self {
            Place::Partitioned(_) => Place::Partitioned(keys),
            Place::Spread(_) => Place::Spread(keys),
            Place::Merged | Place::Everywhere => self.clone(),
        }
    }
}

/// Between what rows move.
#[derive(Clone, Copy, Debug)]
pub struct Net {
    /// Leaves; with 1 nothing moves.
    pub leaves: usize,
    /// Shuffle wherever that is possible: for tests of it.
    pub always_shuffle: bool,
}

impl Net {
    /// One process: exchanges move nothing.
    pub const ONE: Net = Net { leaves: 1, always_shuffle: false };
}

/// A [`Net`], and what is known of the joins above a plan.
#[derive(Clone, Copy)]
struct Placing<'a> {
    leaves: usize,
    always_shuffle: bool,
    /// Run-time filters whose keys will be sent to all leaves, so that they hold below shuffles too.
    sent_filters: &'a [FilterId],
    /// Present if the leaves support relays, skewed shuffles and multi-stage plans.
    statistics: Option<&'a dyn StatisticsSource>,
    /// Present if the indexes of the tables are known.
    indexes: Option<&'a dyn StatisticsSource>,
}

impl From<Net> for Placing<'_> {
    fn from(Net { leaves, always_shuffle }: Net) -> Self {
        Placing { leaves, always_shuffle, sent_filters: &[], statistics: None, indexes: None }
    }
}

impl Placing<'_> {
    /// Whether scans in a plan have run-time filters from above it that may leave few rows, or that a shuffle would lose.
    fn awaits_filters(&self, plan: &Plan) -> bool {
        crate::optimizer::runtime_filters::awaited(plan).any(|id| !self.sent_filters.contains(&id))
    }
}

/// Adds exchanges, splits aggregates into phases, numbers the nodes.
#[must_use]
pub fn distribute(query: Query) -> Query {
    distribute_on(query, Net::ONE.into(), false)
}

/// `keeps`: leaves may keep rows of shared subplans.
fn distribute_on(mut query: Query, placing: Placing<'_>, keeps: bool) -> Query {
    let net = Net { leaves: placing.leaves, always_shuffle: placing.always_shuffle };
    if net.leaves > 1 {
        limits::run(&mut query);
    }
    let mut stages = (placing.statistics.is_some() && net.leaves > 1).then(|| stages::Stages::new(&query, placing));
    let mut rewrite = |plan: &mut Plan| stages.as_mut().map_or_else(Vec::new, |stages| stages.rewrite(plan));
    let mut later = std::mem::take(&mut query.subplans).into_iter();
    while let Some(mut subplan) = later.next() {
        query.subplans.extend(rewrite(&mut subplan.plan));
        let (placed, place) = place(subplan.plan, placing);
        subplan.plan = match subplan.kind {
            crate::SubplanKind::Shared(number) if keeps && shared::is_kept(&placed, &place, net) => {
                let readers = later.as_mut_slice().iter_mut().map(|subplan| &mut subplan.plan);
                shared::keep(number, placed, &place, readers.chain([&mut query.root]))
            }
            _ => merged(placed, &place),
        };
        query.subplans.push(subplan);
    }
    query.subplans.extend(rewrite(&mut query.root));
    let (placed, place) = place(query.root.take(), placing);
    query.root = merged(placed, &place);
    if net.leaves > 1 {
        sums::run(&mut query);
    }
    compute_keys(&mut query);
    query.number();
    query
}

/// As [`distribute`], for an engine whose merging fragment is not where the tables are: what it would read of them is gathered.
#[must_use]
pub fn distribute_over_leaves(query: Query, net: Net) -> Query {
    distribute_with(query, net, None)
}

/// As [`distribute_over_leaves`], with multi-stage plans and the statistics that reveal skewed keys.
#[must_use]
pub fn distribute_with_statistics(query: Query, net: Net, statistics: &dyn StatisticsSource) -> Query {
    distribute_with(query, net, Some(statistics))
}

fn distribute_with(mut query: Query, net: Net, statistics: Option<&dyn StatisticsSource>) -> Query {
    join_keys::run(&mut query, net);
    let elsewhere = query.reads_elsewhere();
    if elsewhere {
        query.plans_mut().into_iter().for_each(|plan| databases::gather(plan, net));
    }
    let placing = Placing { statistics: statistics.filter(|_| !elsewhere), indexes: statistics, ..net.into() };
    finish_for_leaves(distribute_on(query, placing, !elsewhere), net)
}

fn finish_for_leaves(mut query: Query, net: Net) -> Query {
    query.plans_mut().into_iter().for_each(files::list_here);
    query.plans_mut().into_iter().for_each(gather_tables);
    if net.leaves > 1 {
        crate::optimizer::runtime_filters::within_fragments(&mut query);
    }
    query.number();
    query
}

/// Puts a gather above the largest parts of a merging fragment that read tables and have no exchange in them.
fn gather_tables(plan: &mut Plan) {
    if let Node::Exchange { input, kind: ExchangeKind::Broadcast } = &mut plan.node
        && !runs_per_partition(input)
    {
        return gather_tables(input);
    }
    if let Node::Exchange { input, .. } = &mut plan.node {
        // A fragment of the leaves; what it is sent may again be a merging fragment's.
        return broadcasts(input);
    }
    let (mut exchanges, mut tables) = (false, false);
    plan.walk(&mut |node| match &node.node {
        // A recursive query stays here, where its rounds are.
        Node::Exchange { .. } | Node::Recursive(_) => exchanges = true,
        // So does a table that is here.
        Node::Scan(scan) if scan.is_external() => exchanges = true,
        Node::Scan(_) => tables = true,
        _ => {}
    });
    match (exchanges || plan.uses_sequences(), tables) {
        (false, true) => *plan = exchange(plan.take(), ExchangeKind::Gather),
        (false, false) => {}
        (true, _) => plan.inputs_mut().into_iter().for_each(gather_tables),
    }
}

fn broadcasts(plan: &mut Plan) {
    match &plan.node {
        Node::Exchange { .. } => gather_tables(plan),
        _ => plan.inputs_mut().into_iter().for_each(broadcasts),
    }
}

/// Where the rows of a plan without exchanges will be.
pub(crate) fn partitioning(plan: &Plan) -> Place {
    place(plan.clone(), Net::ONE.into()).1
}

/// Whether the fragment whose root is `plan` runs once a partition; otherwise it runs once. Does not look below exchanges.
#[must_use]
pub fn runs_per_partition(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(scan) => !scan.reference && !scan.is_external(),
        Node::Exchange { kind, .. } => kind.shuffle_keys().is_some(),
        _ => plan.inputs().into_iter().any(runs_per_partition),
    }
}

/// Whether a group of an aggregation may have rows in several partitions.
#[must_use]
pub fn spans_partitions(aggregate: &Aggregate) -> bool {
    let place = partitioning(&aggregate.input);
    place.is_apart() && !has_whole_groups(aggregate, &place)
}

/// Whether all rows of a group are in one place.
fn has_whole_groups(aggregate: &Aggregate, place: &Place) -> bool {
    let has = |by: HashKey| aggregate.keys.iter().any(|(_, key)| by.is_determined_by(key));
    aggregate.grouping_sets.is_empty() && covers(place, &has)
}

/// `plan` in the merging fragment.
fn merged(plan: Plan, place: &Place) -> Plan {
    match place {
        Place::Partitioned(_) | Place::Spread(_) => exchange(plan, ExchangeKind::Gather),
        Place::Merged | Place::Everywhere => plan,
    }
}

fn exchange(input: Plan, kind: ExchangeKind) -> Plan {
    Plan { id: input.id, rows: input.rows, node: Node::Exchange { input: Box::new(input), kind } }
}

/// Places a node that needs the session in the merging fragment, with all of its input.
fn place_in_session(mut plan: Plan, net: Placing<'_>) -> (Plan, Place) {
    for input in plan.inputs_mut() {
        let (placed, at) = place(input.take(), net);
        *input = merged(placed, &at);
    }
    (plan, Place::Merged)
}

fn place(plan: Plan, net: Placing<'_>) -> (Plan, Place) {
    place_for(plan, Reader::Other, net)
}

fn place_node(plan: Plan, reader: Reader<'_>, net: Placing<'_>) -> (Plan, Place) {
    if plan.calls(Function::runs_in_one_place) {
        return place_in_session(plan, net);
    }
    let Plan { id, rows, node } = plan;
    let again = |node| Plan { id, rows, node };
    match node {
        Node::Scan(scan) => {
            let place = scan_place(&scan);
            (again(Node::Scan(scan)), place)
        }
        node @ (Node::Values(_) | Node::SubplanScan(_)) => (again(node), Place::Everywhere),
        Node::Filter { input, predicate } => {
            let (input, place) = place(*input, net);
            (again(Node::Filter { input: Box::new(input), predicate }), place)
        }
        Node::Repeat { input, times } => {
            let (input, place) = place(*input, net);
            (again(Node::Repeat { input: Box::new(input), times }), place)
        }
        Node::Recursive(mut recursive) => {
            for (input, _) in [&mut recursive.seed, &mut recursive.step] {
                let (placed, at) = place(input.take(), net);
                *input = merged(placed, &at);
            }
            (again(Node::Recursive(recursive)), Place::Merged)
        }
        Node::Generate(mut generate) => {
            let (input, place) = place(generate.input.take(), net);
            generate.input = input;
            (again(Node::Generate(generate)), place)
        }
        Node::Project { input, exprs } => {
            let (input, place) = place(*input, net);
            let place = project(&place, &exprs);
            (again(Node::Project { input: Box::new(input), exprs }), place)
        }
        Node::Join(mut join) => {
            let place = joins::place_join(&mut join, false, net);
            (again(Node::Join(join)), place)
        }
        Node::AsofJoin(mut join) => {
            let place = joins::place_join(&mut join, true, net);
            (again(Node::AsofJoin(join)), place)
        }
        Node::Aggregate(aggregate) => place_aggregate(again, *aggregate, rows, reader, net),
        Node::Window(window) => {
            let (window, place) = windows::place_window(*window, rows, reader, net);
            (again(Node::Window(Box::new(window))), place)
        }
        Node::Sort { input, keys, fetch, skip } => place_sort(again, *input, keys, (fetch, skip), net),
        Node::Limit { input, fetch, skip } => (place_limit(again, *input, fetch, skip, net), Place::Merged),
        Node::Union { inputs, fields } => {
            let (inputs, place) = place_union(inputs, &fields, net);
            (again(Node::Union { inputs, fields }), place)
        }
        Node::Exchange { input, kind: ExchangeKind::Shuffle(by) } => {
            let place = shared::place_of(&by);
            (again(Node::Exchange { input, kind: ExchangeKind::Shuffle(by) }), place)
        }
        node @ Node::Exchange { .. } => (again(node), Place::Merged),
    }
}

fn scan_place(scan: &Scan) -> Place {
    if scan.is_external() {
        return Place::Merged;
    }
    if scan.reference {
        // Addresses are those of one copy, which the merging fragment reads.
        let addressed = scan.columns.iter().any(|column| column.ordinal == ROW_ADDRESS);
        return if addressed { Place::Merged } else { Place::Everywhere };
    }
    // Equal floats may be in several partitions: a shard key places NaNs by their bits.
    let column = |encoded: &u32| {
        let KeyColumn { ordinal, collation, .. } = KeyColumn::decode(*encoded);
        let read = scan.columns.iter().find(|c| c.ordinal == ordinal && can_route(c.field.ty))?;
        Some(HashKey { column: read.field.id, collation })
    };
    let key: Option<Vec<HashKey>> = scan.shard_key.iter().map(column).collect();
    Place::Partitioned(key.filter(|k| !k.is_empty()).into_iter().collect())
}

/// The place under new column names; keys with a column that has none are forgotten.
fn rename(place: &Place, new: &dyn Fn(ColumnId) -> Option<ColumnId>) -> Place {
    map_keys(place, &|key| Some(HashKey { column: new(key.column)?, ..key }))
}

/// The place of the columns that these expressions compute.
fn project(place: &Place, exprs: &[(Field, Expr)]) -> Place {
    let output = |key| exprs.iter().find(|(_, expr)| HashKey::of(expr) == Some(key)).map(|(field, _)| field.id);
    map_keys(place, &|key| output(key).map(HashKey::from).or_else(|| Some(HashKey { column: output(key.column.into())?, ..key })))
}

fn map_keys(place: &Place, new: &dyn Fn(HashKey) -> Option<HashKey>) -> Place {
    place.with_keys(place.keys().iter().filter_map(|key| key.iter().copied().map(new).collect()).collect())
}

/// Whether rows that agree on the columns `has` accepts are all in one fragment.
pub(crate) fn covers(place: &Place, has: &dyn Fn(HashKey) -> bool) -> bool {
    match place {
        Place::Partitioned(keys) | Place::Spread(keys) => keys.iter().any(|key| key.iter().all(|id| has(*id))),
        Place::Merged | Place::Everywhere => true,
    }
}

/// Each fragment sorts its rows, which are merged unless the sort is a local one.
fn place_sort(
    again: impl Fn(Node) -> Plan,
    input: Plan,
    keys: Vec<SortKey>,
    (fetch, skip): (Option<u64>, u64),
    net: Placing<'_>,
) -> (Plan, Place) {
    let is_local = limits::is_local(&input);
    let (mut input, mut place) = place(input, net);
    if !is_local {
        if place.is_apart() {
            let below = |input, fetch| Node::Sort { input, keys: keys.clone(), fetch, skip: 0 };
            input = first_rows(input, fetch.and_then(|fetch| fetch.checked_add(skip)), below);
        }
        place = Place::Merged;
    }
    (again(Node::Sort { input: Box::new(input), keys, fetch, skip }), place)
}

/// Each fragment sends no more rows than a limit reads.
fn place_limit(again: impl Fn(Node) -> Plan, input: Plan, fetch: Option<u64>, skip: u64, net: Placing<'_>) -> Plan {
    let is_local = limits::is_local(&input);
    let (input, place) = place(input, net);
    let input = match fetch.and_then(|fetch| fetch.checked_add(skip)) {
        Some(keep) if place.is_apart() => first_rows(input, Some(keep), |input, fetch| Node::Limit { input, fetch, skip: 0 }),
        _ => merged(input, &place),
    };
    if is_local { input } else { again(Node::Limit { input: Box::new(input), fetch, skip }) }
}

/// A gather over `below`, by which each fragment sends the first `keep` of its rows, or all of them in order.
fn first_rows(input: Plan, keep: Option<u64>, below: impl FnOnce(Box<Plan>, Option<u64>) -> Node) -> Plan {
    let rows = keep.map_or(input.rows, |keep| input.rows.min(keep as f64));
    let first = Plan { id: input.id, rows, node: below(Box::new(input), keep) };
    exchange(first, ExchangeKind::Gather)
}

/// The sort of the fragments if a sort by `keys` over `input` has only to merge what each of them has sorted.
#[must_use]
pub fn sorted_below<'a>(input: &'a Plan, keys: &[SortKey]) -> Option<&'a Plan> {
    let Node::Exchange { input: below, kind: ExchangeKind::Gather } = &input.node else { return None };
    let Node::Sort { keys: own, skip: 0, .. } = &below.node else { return None };
    (own == keys).then_some(below)
}

/// As [`place`], of the input of a reader on which it depends by which keys groups and windows are best shuffled.
fn place_for(plan: Plan, reader: Reader<'_>, net: Placing<'_>) -> (Plan, Place) {
    match place_node(plan, reader, net) {
        // Each fragment would compute different rows.
        (plan, Place::Everywhere) if Repeatability::of_operator(&plan) != Repeatability::Repeatable => (plan, Place::Merged),
        placed => placed,
    }
}

type UnionInput = (Plan, Vec<ColumnId>);

/// A union stays where its inputs are if that is the same kind of place for all of them.
fn place_union(inputs: Vec<UnionInput>, fields: &[crate::Field], net: Placing<'_>) -> (Vec<UnionInput>, Place) {
    let placed: Vec<(Plan, Place, Vec<ColumnId>)> = inputs
        .into_iter()
        .map(|(plan, ids)| {
            let (plan, place) = place(plan, net);
            let place =
                rename(&place, &|id| ids.iter().position(|other| *other == id).and_then(|i| fields.get(i)).map(|field| field.id));
            (plan, place, ids)
        })
        .collect();
    let common = |all: Place, next: &Place| {
        let keys = all.keys().iter().filter(|key| next.keys().contains(key)).cloned().collect();
        (discriminant(&all) == discriminant(next)).then(|| all.with_keys(keys))
    };
    let first = placed.first().map_or(Place::Everywhere, |(_, place, _)| place.clone());
    if let Some(place) = placed.iter().map(|(_, place, _)| place).try_fold(first, common) {
        return (placed.into_iter().map(|(plan, _, ids)| (plan, ids)).collect(), place);
    }
    (placed.into_iter().map(|(plan, place, ids)| (merged(plan, &place), ids)).collect(), Place::Merged)
}

/// Whether shuffled rows with equal values of a type meet. A shuffle makes one value of all NaNs, which a shard key does not.
fn can_shuffle(ty: DataType) -> bool {
    can_route(ty) || matches!(ty, DataType::Float32 | DataType::Float64)
}

/// Whether values of a type that are equal have equal hashes.
fn can_route(ty: DataType) -> bool {
    !ty.is_nested() && !matches!(ty, DataType::Float32 | DataType::Float64 | DataType::Interval | DataType::Null)
}

/// Whether `left` and `right` are the two sides of one of the equalities.
fn equates(on: &[(Expr, Expr)], left: HashKey, right: HashKey) -> bool {
    on.iter().any(|(l, r)| HashKey::of(l) == Some(left) && HashKey::of(r) == Some(right) && l.data_type() == r.data_type())
}
