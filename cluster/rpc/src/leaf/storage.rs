//! Requests and reports about the storage of tables on a leaf.

/// What is done to a table by [`super::LeafService::optimize`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptimizeHow {
    /// What the background would merge by and by.
    Merge,
    /// All segments of a partition into one run.
    Full,
    /// Rows in memory go to segments.
    Flush,
    /// Builds the missing states of its materialized views.
    ViewStates,
}

/// What is listed by [`super::LeafService::storage`]. Without names of tables or columns all are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageRequest {
    /// The database.
    pub database: String,
    /// The partitions; [`super::REFERENCE`]: the REFERENCE tables.
    pub ordinals: Vec<u32>,
    /// What a row is about.
    pub detail: StorageDetail,
    /// Names of tables.
    pub tables: Vec<String>,
    /// Names of columns.
    pub columns: Vec<String>,
}

/// What a row of a [`StorageRequest`] is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StorageDetail {
    /// A column: sums over its segments.
    #[default]
    Columns,
    /// A segment.
    Segments,
    /// A column of a segment.
    ColumnSegments,
    /// A materialized view: sums over its states.
    MaterializedViews,
}

/// How a partition of a table stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeStatus {
    /// The table.
    pub table: String,
    /// The partition, or [`super::REFERENCE`].
    pub ordinal: u32,
    /// Its segments.
    pub segments: u64,
    /// Those that are to be merged.
    pub to_merge: u64,
    /// Rows that are in memory only.
    pub rows_in_memory: u64,
    /// Rows that are deleted and still take room.
    pub deleted_rows: u64,
    /// What happens to it: idle, flushing, merging, waiting, failed; empty if the leaf does not report it.
    pub state: String,
    /// Why what was tried last failed; empty if it did not.
    pub error: String,
}
