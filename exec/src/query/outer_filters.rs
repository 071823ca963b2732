//! Run-time filters whose join is in another fragment than their scan.
//!
//! Those that the merging fragment has published go out with the fragment. Those of a join on the leaves whose build side is broadcast are
//! made by each leaf, of the rows that it has received: so they thin out rows before these are shuffled or broadcast themselves. Of a
//! build side that is shuffled, leaves broadcast the keys for that (semi-join reduction).

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use stoa_columnstore::predicate::KeyMembers;
use stoa_columnstore::{Datum, KeySet, Predicate};
use stoa_plan::distribute::FILTER_KEYS;
use stoa_plan::optimizer::drop_unused_filters;
use stoa_plan::{
    Collation, ColumnId, DataType, ExchangeKind, Expr, Field, FilterId, Literal, Node, NodeId, Plan, Query, Subplan, SubplanKind,
};
use stoa_plan::{Value, Values};

use crate::Result;
use crate::context::held::{Held, rows};
use crate::operators::join::keys::Probes;
use crate::operators::join::runtime_filter::{FilterKeys, MOST_LISTED, MOST_STRINGS, drops_probe_rows};
use crate::query::executor::Executor;
use crate::query::join::side_key;
use crate::query::remote::Leaves;

/// Bytes up to which a run-time filter is always sent.
const SMALL_FILTER_BYTES: usize = 1 << 20;
/// Bytes of all larger ones that go with a fragment, at most.
const MOST_FILTER_BYTES: usize = 32 << 20;
/// Bytes of a bitmap that cost as much to send and read as one key in a list.
const BYTES_PER_LISTED: usize = 1024;
/// Strings of all run-time filters that go with a fragment, at most.
const MOST_FILTER_STRINGS: usize = 30_000;
/// Rows of a scan for each key of which leaves make a filter for it, at least.
const ROWS_A_KEY: f64 = 4.0;

/// The exchange that has all keys of a run-time filter.
pub(super) struct FilterSource {
    pub exchange: NodeId,
    pub key: ColumnId,
    /// Each leaf receives a share of them.
    pub is_shuffle: bool,
    rows: f64,
}

/// The filters of a query that have such a source.
pub(super) fn filter_sources(query: &Query) -> HashMap<FilterId, FilterSource> {
    let mut sources = HashMap::new();
    let mut add = |plan: &Plan| {
        let (Node::Join(join) | Node::AsofJoin(join)) = &plan.node else { return };
        let build = join.side(join.build);
        let Node::Exchange { kind, .. } = &build.node else { return };
        let is_shuffle = kind.shuffle_keys().is_some();
        if *kind != ExchangeKind::Gather && drops_probe_rows(join) {
            sources.extend(join.publishes.iter().filter_map(|(id, on)| {
                let key = side_key(join.on.get(*on as usize)?, join.build);
                // Leaves would not know the collation of received keys.
                if join.filter_collation(*on).is_some() {
                    return None;
                }
                // So many strings make no filter, and would be broadcast in vain.
                if is_shuffle && key.data_type() == DataType::Utf8 && build.rows > MOST_STRINGS as f64 {
                    return None;
                }
                Some((*id, FilterSource { exchange: build.id, key: key.as_column()?, is_shuffle, rows: build.rows }))
            }));
        }
    };
    // A broadcast reaches the leaves of one database.
    if !query.reads_elsewhere() {
        query.plans().into_iter().for_each(|plan| plan.walk(&mut add));
    }
    sources
}

impl Leaves<'_> {
    /// The source of a filter, if that is worth making for a scan of about so many rows.
    pub(super) fn source(&self, filter: FilterId, rows: f64) -> Option<&FilterSource> {
        self.sources.get(&filter).filter(|source| source.rows <= (rows / ROWS_A_KEY).min(FILTER_KEYS as f64))
    }

    /// Has the leaves broadcast those keys of shuffled build sides that the scans of a fragment are filtered by.
    pub(super) fn share_keys(&self, exec: &Executor<'_>, root: &Plan) -> Result<()> {
        let (own, mut sources) = (published(root), vec![]);
        root.walk(&mut |node| {
            let Node::Scan(scan) = &node.node else { return };
            let outer = scan.runtime_filters.iter().filter(|(id, _)| !own.contains(id));
            sources.extend(outer.filter_map(|(id, _)| self.source(*id, node.rows)));
        });
        sources.into_iter().filter(|source| source.is_shuffle).try_for_each(|source| self.broadcast_keys(exec, source))
    }

    /// Declares the filters from outside that a fragment can have by now, and drops the others: those that go out with it.
    pub(super) fn bind_filters(
        &self,
        root: &mut Plan,
        exec: &Executor<'_>,
        subplans: &mut Vec<Subplan>,
    ) -> Vec<(FilterId, Arc<KeySet>)> {
        let mut known = published(root);
        let (mut filters, mut strings, mut room) = (vec![], 0, MOST_FILTER_BYTES);
        root.walk_mut(&mut |node| {
            let Node::Scan(scan) = &mut node.node else { return };
            for (id, column) in &scan.runtime_filters {
                let mut fields = scan.columns.iter().chain(&scan.filter_columns).map(|column| &column.field);
                let Some(field) = fields.find(|field| field.id == *column).filter(|_| !known.contains(id)) else { continue };
                let keys = match exec.filter(&exec.once, *id) {
                    Some(keys) if are_sparse(&keys, field.ty) => {
                        scan.filters.extend(one_of_integers(field, &keys));
                        None
                    }
                    Some(FilterKeys::Integers(keys, _)) => {
                        let sent = sendable(&keys, node.rows, &mut room);
                        if !Arc::ptr_eq(&sent, &keys) {
                            exec.recorder.note(node.id, format!("run-time filter {} is too large: its range was sent", id.0));
                        }
                        filters.push((*id, sent));
                        Some(Node::Values(Values { fields: vec![field.clone()], rows: vec![] }))
                    }
                    Some(FilterKeys::Strings(keys, collation)) => {
                        strings += keys.len();
                        scan.filters.extend((strings <= MOST_FILTER_STRINGS).then(|| one_of(field, collation, &keys)));
                        None
                    }
                    None => self.source(*id, node.rows).and_then(|source| self.sent_keys(source, subplans)),
                };
                if let Some(keys) = keys {
                    known.insert(*id);
                    subplans.push(Subplan { kind: SubplanKind::Filter(*id), plan: Plan::new(keys) });
                }
            }
            scan.runtime_filters.retain(|(id, _)| known.contains(id));
        });
        drop_unused_filters(root);
        filters
    }
}

/// The filters that the joins of a fragment publish.
fn published(root: &Plan) -> HashSet<FilterId> {
    let mut published = HashSet::new();
    root.walk(&mut |node| {
        if let Node::Join(join) | Node::AsofJoin(join) = &node.node {
            published.extend(join.publishes.iter().map(|(id, _)| *id));
        }
    });
    published
}

/// Publishes the filters of a fragment whose keys are a column of received rows.
pub(super) fn publish_received(fragment: &Query, exec: &Executor<'_>) -> Result<()> {
    for subplan in &fragment.subplans {
        if let (SubplanKind::Filter(id), Node::SubplanScan(scan)) = (&subplan.kind, &subplan.plan.node)
            && let [(column, field)] = &scan.columns[..]
            && let Some(received) = exec.shared.get(&scan.subplan)
            && rows(&received.batches) <= FILTER_KEYS
            && !received.batches.iter().any(Held::is_on_disk)
        {
            let at = received.layout.position(*column)?;
            let keys =
                received.batches.iter().map(|batch| Ok(batch.load()?.columns.swap_remove(at))).collect::<Result<Vec<_>>>()?;
            if let Some(keys) = FilterKeys::of(&keys, field.ty, None, Probes::Many)? {
                exec.once.publish(*id, keys);
            }
        }
    }
    Ok(())
}

/// A filter of strings as a condition of the plan, which leaves of any version understand.
fn one_of(column: &Field, collation: Option<Collation>, keys: &[String]) -> Expr {
    let literal = |key: &String| Expr::Literal(Literal { ty: column.ty, value: Value::Str(key.clone()) });
    // A list has at least one value, and a filter may let rows pass that have no match.
    let list = if keys.is_empty() { vec![literal(&String::new())] } else { keys.iter().map(literal).collect() };
    let input = collation.into_iter().fold(Expr::Column(column.id, column.ty), Expr::collation_key);
    Expr::InList { input: Box::new(input), list, negated: false }
}

/// Whether integer keys are better sent as a list. An index cannot look up a Bloom filter, and a bitmap grows with the range of its keys.
fn are_sparse(keys: &FilterKeys, ty: DataType) -> bool {
    let FilterKeys::Integers(set, listed) = keys else { return false };
    let has_large_bitmap =
        matches!(&set.members, KeyMembers::Bits(words) if size_of_val(&words[..]) > BYTES_PER_LISTED * set.len());
    matches!(ty, DataType::Int32 | DataType::Int64 | DataType::Timestamp | DataType::Instant)
        && (1..=MOST_LISTED).contains(&set.len())
        && (listed.is_some() || has_large_bitmap)
}

/// Such keys as a condition of the plan.
fn one_of_integers(column: &Field, keys: &FilterKeys) -> Option<Expr> {
    let Predicate::In(keys) = keys.list()? else { return None };
    let literal = |key: Datum| {
        let Datum::Int(key) = key else { return None };
        Some(Expr::Literal(Literal { ty: column.ty, value: Value::Int(key.try_into().ok()?) }))
    };
    let list = keys.into_iter().map(literal).collect::<Option<_>>()?;
    Some(Expr::InList { input: Box::new(Expr::Column(column.id, column.ty)), list, negated: false })
}

/// The filter as it is sent to a scan of about so many rows: the range of its keys alone if their members are large, and have more bytes
/// than the scan has rows or than there is `room`.
fn sendable(keys: &Arc<KeySet>, rows: f64, room: &mut usize) -> Arc<KeySet> {
    let (KeyMembers::Bits(words) | KeyMembers::Bloom(words)) = &keys.members else { return keys.clone() };
    match size_of_val(&words[..]) {
        ..=SMALL_FILTER_BYTES => keys.clone(),
        bytes if bytes <= (rows as usize).min(*room) => {
            *room -= bytes;
            keys.clone()
        }
        _ => Arc::new(KeySet { min: keys.min, max: keys.max, keys: keys.keys, members: KeyMembers::All }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_filters_are_sent_to_large_scans_while_there_is_room() {
        let mut room = 10 << 20;
        let mut is_sent = |(words, rows): (usize, f64)| {
            let keys = Arc::new(KeySet { min: 0, max: 9, keys: 1, members: KeyMembers::Bits(vec![1; words]) });
            Arc::ptr_eq(&sendable(&keys, rows, &mut room), &keys)
        };
        let filters = [(1 << 20, 1e6), (1 << 20, 3e7), (1 << 20, 3e7), (1 << 17, 1.0)];
        assert_eq!(filters.map(&mut is_sent), [false, true, false, true]);
    }
}
