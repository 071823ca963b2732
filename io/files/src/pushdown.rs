//! What the engine and a Parquet reader exchange besides rows: runtime filters, claims about columns, and counters.

use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt64Array};
use stoa_plan::Expr;

use crate::filter::Bounds;

/// A runtime filter that can exclude files, row groups and pages by the bounds of a column.
pub trait BoundsFilter: Send + Sync + fmt::Debug {
    /// For each part, whether one of its rows may pass; `None`: any may. Bounds are in the type of the column. Unknown bounds and
    /// NULL counts are NULL.
    fn may_pass(&self, min: &ArrayRef, max: &ArrayRef, nulls: Option<&UInt64Array>) -> Option<Vec<bool>>;
}

/// A [`BoundsFilter`] with its column.
#[derive(Clone, Debug)]
pub(crate) struct RuntimeFilter {
    pub column: Expr,
    pub filter: Arc<dyn BoundsFilter>,
}

impl RuntimeFilter {
    pub fn may_pass(&self, bounds: &Bounds) -> Option<Vec<bool>> {
        self.filter.may_pass(&bounds.min, &bounds.max, bounds.nulls.as_ref())
    }
}

/// What the footers say about a column. A scan that relies on a claim checks it against every value that it returns.
#[derive(Clone, Copy, Debug, Default)]
pub struct ColumnClaims {
    /// The smallest and largest integer, unscaled decimal, day or microsecond.
    pub range: Option<(i64, i64)>,
    /// No value is NULL.
    pub without_nulls: bool,
    /// Its strings come from small dictionaries. This affects only speed.
    pub has_few_strings: bool,
}

/// How much of its Parquet files a scan has read and skipped.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub files: usize,
    pub cached_footers: usize,
    pub row_groups: usize,
    pub by_statistics: usize,
    pub by_bloom_filters: usize,
    pub rows_by_page_index: u64,
    pub rows: u64,
}

impl Counters {
    /// Lines for EXPLAIN ANALYZE.
    pub fn lines(&self) -> [String; 2] {
        let Counters { files, cached_footers, row_groups, by_statistics, by_bloom_filters, rows_by_page_index, rows } = self;
        [
            format!("files={files} cached footers={cached_footers} row groups={row_groups} rows read={rows}"),
            format!(
                "skipped: row groups by statistics={by_statistics} by Bloom filter={by_bloom_filters} rows by page index={rows_by_page_index}"
            ),
        ]
    }
}
