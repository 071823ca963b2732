//! The scan node and the sources of its rows.

use super::{ColumnId, Field, FilterId};
use crate::Expr;
use crate::names::TableName;

/// Reads a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Scan {
    /// Table name as the catalog knows it.
    pub table: String,
    /// Columns to produce.
    pub columns: Vec<ScanColumn>,
    /// Conjuncts over columns of this table; ids are those of `columns` or of `filter_columns`.
    pub filters: Vec<Expr>,
    /// Columns that only `filters` and `runtime_filters` read; they are not produced.
    pub filter_columns: Vec<ScanColumn>,
    /// Run-time filters that may be applied if they are ready when the scan starts; results are right without them.
    pub runtime_filters: Vec<(FilterId, ColumnId)>,
    /// Whether the table is a REFERENCE table: a copy on every leaf, so that each fragment may read it whole.
    pub reference: bool,
    /// The columns of the table's shard key: ordinals, with their collations as in [`crate::types::KeyColumn::encode`].
    pub shard_key: Vec<u32>,
    /// The encoded [`Scan::source`]; 0 is [`ScanSource::Latest`].
    pub revision: u64,
}

/// Where the rows of a [`Scan`] come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanSource {
    /// Whichever table has the name when the scan starts.
    Latest,
    /// A stored table, which must still have the definition that the ordinals refer to.
    Stored {
        /// The revision of that definition.
        revision: u64,
    },
    /// Files or given rows, which the merge fragment of a cluster reads.
    Coordinator,
    /// Files of which each leaf reads a share. A leaf without a share refuses the scan.
    LeafFiles,
}

impl Scan {
    /// The name of its table.
    #[must_use]
    pub fn name(&self) -> TableName<'_> {
        TableName::decode(&self.table)
    }

    /// Where its rows come from.
    #[must_use]
    pub fn source(&self) -> ScanSource {
        ScanSource::decode(self.revision)
    }

    /// Changes where its rows come from.
    pub fn set_source(&mut self, source: ScanSource) {
        self.revision = source.encode();
    }

    /// Whether its source is [`ScanSource::Coordinator`].
    #[must_use]
    pub fn is_external(&self) -> bool {
        self.source() == ScanSource::Coordinator
    }

    /// Whether its source is [`ScanSource::LeafFiles`].
    #[must_use]
    pub fn is_on_leaves(&self) -> bool {
        self.source() == ScanSource::LeafFiles
    }
}

/// The address of a row in its table, as an ordinal of a scan: a UInt64 that UPDATE and DELETE name their rows by.
///
/// As the only column of a scan it may be Binary: each value is then a Roaring bitmap of addresses. That needs feature level 1.
pub const ROW_ADDRESS: u32 = u32::MAX;

/// A column that a scan reads.
#[derive(Clone, Debug, PartialEq)]
pub struct ScanColumn {
    /// Position in the table, or [`ROW_ADDRESS`].
    pub ordinal: u32,
    /// Output column.
    pub field: Field,
}
