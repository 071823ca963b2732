//! The values by whose hash rows are partitioned.

use crate::{Collation, ColumnId, Expr};

/// A column, or its collation key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct HashKey {
    pub column: ColumnId,
    pub collation: Option<Collation>,
}

impl HashKey {
    /// The key that an expression computes, if it is one.
    pub fn of(expr: &Expr) -> Option<HashKey> {
        match expr.as_collation_key() {
            Some((text, collation)) => Some(HashKey { column: text.as_column()?, collation: Some(collation) }),
            None => expr.as_column().map(HashKey::from),
        }
    }

    /// The keys that are these columns.
    pub fn columns(ids: &[ColumnId]) -> Vec<HashKey> {
        ids.iter().copied().map(HashKey::from).collect()
    }

    /// Whether rows that agree on an expression agree on this key.
    pub fn is_determined_by(self, expr: &Expr) -> bool {
        expr.as_column() == Some(self.column) || HashKey::of(expr) == Some(self)
    }
}

impl From<ColumnId> for HashKey {
    fn from(column: ColumnId) -> HashKey {
        HashKey { column, collation: None }
    }
}
