//! Recognizes the operators that need only the first rows of a scan in some order, and finds an index that has this order.

use stoa_columnstore::TableDef;
use stoa_columnstore::internal::{KeyRanges, MAX_KEY_BYTES, TableIndex, ordered_column, table_indexes};
use stoa_plan::types::KeyColumn;
use stoa_plan::{Aggregate, AggregateCall, Expr, Node, NodeId, Phase, Plan, SortKey};

use super::{IndexFilter, describe_index};
use crate::operators::scan::extremes::extreme_key;
use crate::operators::scan::keys::KeyBounds;
use crate::operators::scan::stored_columns;

/// The most combinations of values in the columns of an index that precede the order.
const MOST_PREFIXES: usize = 256;

/// The rows of a scan that are read above it: those that come first in any of some orders.
pub(crate) struct FirstRows {
    /// The scan.
    pub node: NodeId,
    /// How many rows of each order.
    pub rows: usize,
    pub(super) orders: Vec<RowOrder>,
}

pub(super) struct RowOrder {
    /// The leading keys, as far as they are columns.
    keys: Vec<OrderKey>,
    /// Whether there are no others.
    is_whole: bool,
    /// Only the value of the key is read, and NULLs are ignored, as by MIN and MAX.
    pub is_extreme: bool,
}

#[derive(Clone, Copy)]
pub(super) struct OrderKey {
    column: KeyColumn,
    pub descending: bool,
    /// Whether NULLs count as greater than all values. In an index they are less.
    pub nulls_high: bool,
}

impl FirstRows {
    /// The rows that a sort with a limit or an aggregation reads.
    pub fn of(plan: &Plan) -> Option<FirstRows> {
        match &plan.node {
            Node::Sort { input, keys, fetch: Some(fetch), skip } => {
                FirstRows::of_sort(input, keys, usize::try_from(fetch.checked_add(*skip)?).ok()?)
            }
            Node::Aggregate(aggregate) => FirstRows::of_aggregate(aggregate),
            _ => None,
        }
    }

    pub fn of_sort(input: &Plan, keys: &[SortKey], rows: usize) -> Option<FirstRows> {
        Some(FirstRows { node: scan_below(input)?, rows, orders: vec![RowOrder::new(input, keys)?] })
    }

    pub fn of_aggregate(aggregate: &Aggregate) -> Option<FirstRows> {
        let Aggregate { input, keys, grouping_sets, calls, phase, .. } = aggregate;
        if !matches!(phase, Phase::Single | Phase::Partial) || !keys.is_empty() || !grouping_sets.is_empty() || calls.is_empty() {
            return None;
        }
        let orders = calls.iter().map(|(_, call)| RowOrder::of_call(input, call));
        Some(FirstRows { node: scan_below(input)?, rows: 1, orders: orders.collect::<Option<_>>()? })
    }
}

/// The scan of which a plan yields every row.
fn scan_below(mut plan: &Plan) -> Option<NodeId> {
    while let Node::Project { input, .. } = &plan.node {
        plan = input;
    }
    matches!(&plan.node, Node::Scan(scan) if scan.runtime_filters.is_empty()).then_some(plan.id)
}

/// The stored column of which an expression over a plan is the value or the collation key.
fn stored_key<'p>(mut plan: &'p Plan, mut expr: &'p Expr) -> Option<KeyColumn> {
    let mut collation = None;
    loop {
        if let (None, Some((text, own))) = (collation, expr.as_collation_key()) {
            (expr, collation) = (text, Some(own));
        }
        let id = expr.as_column()?;
        match &plan.node {
            Node::Project { input, exprs } => (plan, expr) = (&**input, &exprs.iter().find(|(field, _)| field.id == id)?.1),
            Node::Scan(scan) => {
                let ordinal = stored_columns(scan).find(|column| column.field.id == id)?.ordinal;
                return Some(KeyColumn { ordinal, collation, prefix: None });
            }
            _ => return None,
        }
    }
}

impl RowOrder {
    fn new(input: &Plan, all: &[SortKey]) -> Option<RowOrder> {
        let keys = Vec::from_iter(all.iter().map_while(|&SortKey { ref expr, descending, nulls_first }| {
            Some(OrderKey { column: stored_key(input, expr)?, descending, nulls_high: nulls_first == descending })
        }));
        (!keys.is_empty()).then_some(RowOrder { is_whole: keys.len() == all.len(), keys, is_extreme: false })
    }

    fn of_call(input: &Plan, call: &AggregateCall) -> Option<RowOrder> {
        let (compared, descending) = extreme_key(call)?;
        let key = OrderKey { column: stored_key(input, compared)?, descending, nulls_high: false };
        Some(RowOrder { keys: vec![key], is_whole: true, is_extreme: true })
    }
}

/// How an index yields rows in an order.
pub(super) struct IndexOrder<'a> {
    index: TableIndex<'a>,
    /// The columns of its ordered index.
    pub key: &'a [u32],
    /// The values of the columns before `sorted`. The rows of each are in order.
    pub prefixes: KeyRanges,
    /// The positions of its columns that the order begins with.
    pub sorted: std::ops::Range<usize>,
    pub first: OrderKey,
    /// Whether they are all keys of the order.
    pub is_whole: bool,
    pub bounds: KeyBounds,
}

impl IndexOrder<'_> {
    /// How many columns of the index are compared.
    pub fn columns(&self) -> usize {
        self.sorted.end.max(self.bounds.columns)
    }

    pub fn describe(&self, def: &TableDef) -> String {
        let direction = if self.first.descending { "descending" } else { "ascending" };
        format!("{} in {direction} order", describe_index(def, self.index, self.columns()))
    }
}

impl IndexFilter {
    /// The index that suits an order best. `lacks_nulls` tells whether a nullable column is known to have none.
    pub(super) fn order<'a>(
        &self,
        def: &'a TableDef,
        order: &RowOrder,
        lacks_nulls: &dyn Fn(usize) -> bool,
    ) -> Option<IndexOrder<'a>> {
        if self.paths.first().is_some_and(|path| path[0].is_unique) {
            return None;
        }
        let mut keys = order.keys.clone();
        keys.retain(|key| self.conditions.points(key.column).is_none_or(|values| values.count() > 1));
        keys.extend(keys.is_empty().then_some(order.keys[0]));
        let first = keys[0];
        let follows = |(key, column): &(&OrderKey, &KeyColumn)| {
            let ordinal = column.ordinal as usize;
            (key.column, key.descending) == (**column, first.descending)
                && (!key.nulls_high || !def.columns[ordinal].nullable || lacks_nulls(ordinal))
        };
        let suited = table_indexes(def).filter(|index| index.columns.contains(&first.column.ordinal)).filter_map(|index| {
            let key = index.ordered(def);
            let columns = Vec::from_iter(key.iter().map(|ordinal| ordered_column(def, *ordinal)));
            let fixed = columns.iter().position(|column| *column == first.column)?;
            let prefixes = self.prefixes(&columns[..fixed])?;
            let sorted = fixed..fixed + 1 + keys.iter().zip(&columns[fixed..]).skip(1).take_while(follows).count();
            let bounds = self.conditions.bounds(&columns).unwrap_or_else(|| KeyBounds { ranges: KeyRanges::all(), columns: 0 });
            Some(IndexOrder {
                index,
                key,
                prefixes,
                is_whole: order.is_whole && sorted.len() == keys.len(),
                sorted,
                first,
                bounds,
            })
        });
        suited.max_by_key(|own| (own.bounds.columns, own.sorted.len(), usize::MAX - own.key.len()))
    }

    /// The values of some columns, if they are few and leave room in a key.
    fn prefixes(&self, columns: &[KeyColumn]) -> Option<KeyRanges> {
        let prefixes = columns.iter().try_fold(KeyRanges::all(), |before, column| {
            let next = self.conditions.points(*column)?;
            (before.count() * next.count() <= MOST_PREFIXES).then(|| before.followed_by(&next))
        });
        prefixes.filter(|prefixes| prefixes.point_bytes() < MAX_KEY_BYTES - 1)
    }
}
