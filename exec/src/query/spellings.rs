//! Groups collated columns by their bytes, where the query's snapshot has only one spelling of each value.
//!
//! Such a group needs neither a collation key nor a `min` that chooses its spelling. The optimizer cannot decide this, because its
//! plans outlive snapshots. Nor can a leaf, which does not know the spellings of the others.

use stoa_columnstore::internal::Alphabet;
use stoa_plan::internal::COSTS;
use stoa_plan::{Aggregate, AggregateCall, AggregateFunction, ColumnId, ExchangeKind, Expr, Node, NodeId, Phase, Plan, Query};

use crate::query::Storage;
use crate::query::required::Required;

/// The rewritten query and its changed aggregations; `None` if there are none.
pub(super) fn group_by_bytes(query: &Query, storage: &dyn Storage) -> Option<(Query, Vec<NodeId>)> {
    // Aggregations, each with one of its keys or calls.
    let (mut found, mut required) = (Vec::<(NodeId, ColumnId)>::new(), None);
    for root in query.plans() {
        root.walk(&mut |plan| {
            let Some((first, aggregate)) = first_step(plan) else { return };
            let is_plain = |key: &Expr| has_one_spelling(key, &aggregate.input, storage) == Some(true);
            let mut is_read = |id| required.get_or_insert_with(|| Required::of(query)).wants(plan, id) || is_mentioned(query, id);
            let keys =
                aggregate.keys.iter().filter(|(field, key)| is_plain(key) && !is_read(field.id)).map(|(field, _)| field.id);
            let counts =
                aggregate.calls.iter().filter(|(_, call)| counted(call).is_some_and(is_plain)).map(|(field, _)| field.id);
            found.extend(keys.chain(counts).flat_map(|id| [(plan.id, id), (first, id)]));
        });
    }
    found.dedup();
    let mut query = (!found.is_empty()).then(|| query.clone())?;
    for root in query.plans_mut() {
        root.walk_mut(&mut |plan| {
            let Node::Aggregate(aggregate) = &mut plan.node else { return };
            found.iter().filter(|(node, _)| *node == plan.id).for_each(|(_, id)| use_bytes(aggregate, *id));
        });
    }
    Some((query, found.into_iter().map(|(node, _)| node).collect()))
}

/// The step that reads the rows of the aggregation which ends at this node.
fn first_step(plan: &Plan) -> Option<(NodeId, &Aggregate)> {
    let Node::Aggregate(last) = &plan.node else { return None };
    match (&last.phase, &last.input.node) {
        _ if !last.grouping_sets.is_empty() => None,
        (Phase::Single, _) => Some((plan.id, last)),
        (Phase::Final, Node::Exchange { input, kind: ExchangeKind::Gather }) => {
            let Node::Aggregate(first) = &input.node else { return None };
            (first.phase == Phase::Partial && first.keys == last.keys && first.calls == last.calls)
                .then_some((input.id, &**first))
        }
        _ => None,
    }
}

/// The argument of `count(DISTINCT ...)`.
fn counted(call: &AggregateCall) -> Option<&Expr> {
    call.args.first().filter(|_| call.function == AggregateFunction::Count && call.distinct && call.args.len() == 1)
}

fn is_mentioned(query: &Query, id: ColumnId) -> bool {
    let mut found = false;
    for root in query.plans() {
        root.walk(&mut |plan| found |= plan.expressions().into_iter().any(|expr| expr.columns().contains(&id)));
    }
    found
}

/// Whether this is the key of a stored column whose different strings have different keys. The scan reports any errors.
fn has_one_spelling(key: &Expr, input: &Plan, storage: &dyn Storage) -> Option<bool> {
    let (text, collation) = key.as_collation_key()?;
    let (id, mut source) = (text.as_column()?, None);
    input.walk(&mut |plan| {
        if let Node::Scan(scan) = &plan.node
            && let Some(column) = scan.columns.iter().find(|column| column.field.id == id)
            && storage.external(&scan.table).is_none()
        {
            source = storage.table(&scan.table).ok().map(|table| (table, column.ordinal as usize));
        }
    });
    let (table, ordinal) = source.filter(|(table, ordinal)| *ordinal < table.def.columns.len())?;
    let (mut alphabet, mut budget) = (Alphabet::EMPTY, (input.rows * COSTS.checked_spellings_per_row) as usize);
    for unit in (0..table.partitions.len()).flat_map(|partition| table.scan_units(partition)) {
        budget = budget.checked_sub(if unit.segment.is_in_memory() { unit.segment.rows() } else { 0 })?;
        alphabet = alphabet.union(unit.segment.alphabet(ordinal, collation).ok()??);
        if !alphabet.has_one_spelling(collation) {
            return Some(false);
        }
    }
    Some(true)
}

/// Replaces the collation key in a group key or a count. A group key takes over the column of its spelling.
fn use_bytes(aggregate: &mut Aggregate, id: ColumnId) {
    if let Some((field, key)) = aggregate.keys.iter_mut().find(|(field, _)| field.id == id) {
        *key = key.without_collation_key().clone();
        let is_spelling = |call: &AggregateCall| {
            call.function == AggregateFunction::Min && call.filter.is_none() && call.args.first() == Some(&*key)
        };
        if let Some(at) = aggregate.calls.iter().position(|(_, call)| is_spelling(call)) {
            *field = aggregate.calls.remove(at).0;
        }
    } else if let Some((_, call)) = aggregate.calls.iter_mut().find(|(field, _)| field.id == id) {
        call.args[0] = call.args[0].without_collation_key().clone();
    }
}
