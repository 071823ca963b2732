//! Groups collated columns by their bytes, where the query's snapshot has only one spelling of each value.
//!
//! Such a group needs neither a collation key nor a `min` that chooses its spelling. The optimizer cannot decide this, because its
//! plans outlive snapshots. Nor can a leaf, which does not know the spellings of the others.

use stoa_columnstore::internal::Alphabet;
use stoa_plan::internal::COSTS;
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction, ColumnId, ExchangeKind, Expr, Field, Node, NodeId, Phase, Plan, Query, UnaryOp,
};

use crate::query::Storage;
use crate::query::required::Required;

/// The rewritten query and its changed aggregations; `None` if there are none.
pub(super) fn group_by_bytes(query: &Query, storage: &dyn Storage) -> Option<(Query, Vec<NodeId>)> {
    // Aggregations, each with one of its keys or calls.
    let (mut found, mut required) = (Vec::<(NodeId, ColumnId)>::new(), None);
    for root in query.plans() {
        root.walk(&mut |plan| {
            if let Node::Project { input, exprs } = &plan.node
                && let Some((first, aggregate)) = first_step(input).filter(|(_, own)| !own.grouping_sets.is_empty())
            {
                let is_plain = |key: &Expr| has_one_spelling(key, &aggregate.input, storage) == Some(true);
                let keys = aggregate.keys.iter().filter(|key| only_masks_spelling(key, aggregate, exprs) && is_plain(&key.1));
                found.extend(keys.flat_map(|(field, _)| [plan.id, input.id, first].map(|node| (node, field.id))));
            }
            let Some((first, aggregate)) = first_step(plan).filter(|(_, own)| own.grouping_sets.is_empty()) else { return };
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
            for (_, id) in found.iter().filter(|(node, _)| *node == plan.id) {
                match &mut plan.node {
                    Node::Aggregate(aggregate) => use_bytes(aggregate, *id),
                    Node::Project { exprs, .. } => exprs.iter_mut().for_each(|(_, expr)| {
                        if let Some(spelling) = masked_by(expr, *id) {
                            *expr = spelling.clone();
                        }
                    }),
                    _ => {}
                }
            }
        });
    }
    Some((query, found.into_iter().map(|(node, _)| node).collect()))
}

/// The step that reads the rows of the aggregation which ends at this node.
fn first_step(plan: &Plan) -> Option<(NodeId, &Aggregate)> {
    let Node::Aggregate(last) = &plan.node else { return None };
    match (&last.phase, &last.input.node) {
        (Phase::Single, _) => Some((plan.id, last)),
        (Phase::Final, Node::Exchange { input, kind: ExchangeKind::Gather }) => {
            let Node::Aggregate(first) = &input.node else { return None };
            (first.phase == Phase::Partial && first.keys == last.keys && first.calls == last.calls)
                .then_some((input.id, &**first))
        }
        _ => None,
    }
}

/// The value of `CASE WHEN key IS NOT NULL THEN value END`, which hides a spelling in the grouping sets without its key.
fn masked_by(expr: &Expr, key: ColumnId) -> Option<&Expr> {
    let Expr::Case { branches, otherwise: None, .. } = expr else { return None };
    let [(Expr::Unary { op: UnaryOp::IsNotNull, input }, value)] = &branches[..] else { return None };
    (input.as_column() == Some(key)).then_some(value)
}

/// Whether the projection above an aggregation reads a key and its spelling only as in [`masked_by`].
fn only_masks_spelling((field, key): &(Field, Expr), aggregate: &Aggregate, exprs: &[(Field, Expr)]) -> bool {
    let Some(at) = spelling_call(aggregate, key.without_collation_key()) else { return false };
    let spelling = aggregate.calls[at].0.id;
    let is_masked = |expr: &Expr| masked_by(expr, field.id).and_then(Expr::as_column) == Some(spelling);
    exprs.iter().all(|(_, expr)| is_masked(expr) || !expr.columns().iter().any(|id| [field.id, spelling].contains(id)))
}

/// The position of the call that chooses the spelling of a text.
fn spelling_call(aggregate: &Aggregate, text: &Expr) -> Option<usize> {
    let is_spelling = |call: &AggregateCall| {
        call.function == AggregateFunction::Min && call.filter.is_none() && call.args.first() == Some(text)
    };
    aggregate.calls.iter().position(|(_, call)| is_spelling(call))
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
    if let Some(at) = aggregate.keys.iter().position(|(field, _)| field.id == id) {
        let text = aggregate.keys[at].1.without_collation_key().clone();
        if let Some(call) = spelling_call(aggregate, &text) {
            aggregate.keys[at].0 = aggregate.calls.remove(call).0;
        }
        aggregate.keys[at].1 = text;
    } else if let Some((_, call)) = aggregate.calls.iter_mut().find(|(field, _)| field.id == id) {
        call.args[0] = call.args[0].without_collation_key().clone();
    }
}
