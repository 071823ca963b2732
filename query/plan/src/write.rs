//! Write operators: the root of a statement that changes a table.

mod casts;
mod distributed;
#[doc(hidden)]
pub mod internal;
mod nextval;

use std::sync::Arc;

use crate::explain::{Explained, tree};
use crate::{ColumnId, DataType, ExchangeKind, Expr, Node, NodeId, Plan, Query, ROW_ADDRESS, SortKey};

pub use distributed::{DistributedWrite, IdRule, LeafOperator, RowRules, WriteStep, is_point_write, leaf_input};
pub use nextval::defer_nextval;

/// Applies the rows of a query to a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Write {
    /// The table.
    pub table: String,
    /// What the rows mean.
    pub kind: WriteKind,
    /// A distributed query, which reads the table as it was before the statement.
    pub input: Arc<Query>,
}

/// What a [`Write`] does with its input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteKind {
    /// The input has the columns of the table.
    Insert,
    /// The same, but unique keys may already exist.
    Upsert(OnConflict),
    /// The input has one column: row addresses, or bitmaps of them ([`ROW_ADDRESS`]).
    Delete,
    /// The input has the address of a row, then its new columns.
    Update {
        /// A row may come several times, and must get the same values each time. The input is [`ordered_by_address`].
        joined: bool,
        /// No unique key changes, so none is checked.
        keeps_keys: bool,
    },
}

/// What an upsert does with a row whose unique key already exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConflictAction {
    /// Deletes all conflicting rows and inserts the new one.
    Replace,
    /// Discards the new row.
    Skip,
    /// Updates the row that conflicts on the first key.
    Update,
    /// The same, but affecting a row twice is an error.
    UpdateOnce,
}

/// REPLACE, INSERT IGNORE, ON DUPLICATE KEY UPDATE or ON CONFLICT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnConflict {
    /// The action.
    pub action: ConflictAction,
    /// The ordinal of the unique key that is the conflict target; `None` for all keys. A conflict on another key is an error.
    pub key: Option<usize>,
}

impl Write {
    /// Makes the scan of a DELETE yield bitmaps instead of addresses, unless an operator above it needs single rows.
    #[must_use]
    pub fn with_bitmap_scan(mut self) -> Write {
        if self.kind == WriteKind::Delete {
            let Query { root, output, .. } = Arc::make_mut(&mut self.input);
            if let [address] = &mut output[..]
                && scan_bitmaps(root, address.id)
            {
                address.ty = DataType::Binary;
            }
        }
        self
    }

    /// As [`tree`], with this operator above the last plan.
    #[must_use]
    pub fn tree(&self) -> Vec<(String, Explained)> {
        let (verb, detail) = match self.kind {
            WriteKind::Insert => ("Insert into", None),
            WriteKind::Upsert(OnConflict { action, .. }) => {
                let detail = match action {
                    ConflictAction::Replace => "on conflict: replace",
                    ConflictAction::Skip => "on conflict: skip",
                    ConflictAction::Update => "on conflict: update",
                    ConflictAction::UpdateOnce => "on conflict: update at most once",
                };
                ("Upsert into", Some(detail))
            }
            WriteKind::Delete => {
                let bitmaps = self.input.output.iter().any(|field| field.ty == DataType::Binary);
                ("Delete from", bitmaps.then_some("by segment bitmaps"))
            }
            WriteKind::Update { keeps_keys, .. } => ("Update", (!keeps_keys).then_some("checks unique keys")),
        };
        let mut last = 0;
        self.input.plans().iter().for_each(|plan| plan.walk(&mut |node| last = last.max(node.id.0)));
        let mut plans = tree(&self.input);
        if let Some((purpose, input)) = plans.pop() {
            let title = format!("{verb} {}", crate::names::shown(&self.table));
            let details = detail.into_iter().map(str::to_owned).collect();
            plans.push((purpose, Explained { id: NodeId(last + 1), title, details, rows: input.rows, inputs: vec![input] }));
        }
        plans
    }

    /// As [`Write::tree`] for a [`leaf_input`], whose gather the operator replaces.
    #[must_use]
    pub fn tree_on_leaves(&self) -> Vec<(String, Explained)> {
        let mut plans = self.tree();
        if let Some((_, operator)) = plans.last_mut() {
            operator.details.push("on the leaves".to_owned());
            operator.inputs = operator.inputs.iter_mut().flat_map(|gather| std::mem::take(&mut gather.inputs)).collect();
        }
        plans
    }
}

/// Sorts a logical query by its first column, so that the repetitions of a row are adjacent.
#[must_use]
pub fn ordered_by_address(mut query: Query) -> Query {
    let address = query.output.iter().take(1).map(|field| Expr::Column(field.id, field.ty));
    let keys = address.map(|expr| SortKey { expr, descending: false, nulls_first: false }).collect();
    query.root = Plan::new(Node::Sort { input: Box::new(query.root.take()), keys, fetch: None, skip: 0 });
    query
}

/// Changes the type of the address column if it is all that the plan yields, straight from a scan.
fn scan_bitmaps(plan: &mut Plan, address: ColumnId) -> bool {
    match &mut plan.node {
        Node::Exchange { input, kind: ExchangeKind::Gather } => scan_bitmaps(input, address),
        Node::Project { input, exprs } => {
            let [(field, Expr::Column(below, ty))] = &mut exprs[..] else { return false };
            let changed = scan_bitmaps(input, *below);
            if changed {
                (field.ty, *ty) = (DataType::Binary, DataType::Binary);
            }
            changed
        }
        Node::Scan(scan) => match &mut scan.columns[..] {
            [column]
                if column.ordinal == ROW_ADDRESS && !scan.filters.iter().any(|filter| filter.columns().contains(&address)) =>
            {
                column.field.ty = DataType::Binary;
                true
            }
            _ => false,
        },
        _ => false,
    }
}
