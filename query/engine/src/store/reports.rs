//! What the nodes of a store report about themselves and their files.

use arrow::array::RecordBatch;

/// The findings of [`super::Store::check_table`].
#[derive(Clone, Debug, Default)]
pub struct TableCheck {
    /// Files that were repaired, and copies that could not be checked.
    pub warnings: Vec<String>,
    /// Files that remain damaged.
    pub errors: Vec<String>,
    /// No copy of some partition could be checked.
    pub incomplete: bool,
}

/// Rows that a node has for a table of `information_schema`, in columns with the names that these have there.
#[derive(Clone, Debug)]
pub struct NodeRows {
    /// The address of the node; empty: this process, which is no part of a cluster.
    pub address: String,
    /// The rows.
    pub rows: RecordBatch,
}
