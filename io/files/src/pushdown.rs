//! What the engine and a Parquet reader exchange besides rows: runtime filters, claims about columns, and counters.

use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt64Array};
use stoa_plan::{ColumnId, DataType, Expr};

use crate::filter::Bounds;

/// A filter that can exclude files, row groups and pages by the bounds of a column.
pub trait BoundsFilter: Send + Sync + fmt::Debug {
    /// For each part, whether one of its rows may pass; `None`: any may. Bounds are in the type of the column. Unknown bounds and
    /// NULL counts are NULL.
    fn may_pass(&self, min: &ArrayRef, max: &ArrayRef, nulls: Option<&UInt64Array>) -> Option<Vec<bool>>;
}

/// A condition on the bounds of columns.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Pruning {
    /// A filter on one column.
    Column(Expr, Arc<dyn BoundsFilter>),
    /// AND.
    Both(Box<[Pruning; 2]>),
    /// OR.
    Either(Box<[Pruning; 2]>),
}

impl Pruning {
    pub(crate) fn uses(&self, id: ColumnId) -> bool {
        match self {
            Pruning::Column(column, _) => column.as_column() == Some(id),
            Pruning::Both(sides) | Pruning::Either(sides) => sides.iter().any(|side| side.uses(id)),
        }
    }

    /// For each part, whether one of its rows may pass; `None`: any may.
    pub(crate) fn may_pass(&self, bounds: &dyn Fn(&Expr) -> Option<Bounds>) -> Option<Vec<bool>> {
        match self {
            Pruning::Column(column, filter) => {
                bounds(column).and_then(|Bounds { min, max, nulls }| filter.may_pass(&min, &max, nulls.as_ref()))
            }
            Pruning::Both(sides) => {
                let known = sides.iter().filter_map(|side| side.may_pass(bounds));
                known.reduce(|left, right| left.into_iter().zip(right).map(|(left, right)| left && right).collect())
            }
            Pruning::Either(sides) => {
                let (left, right) = (sides[0].may_pass(bounds)?, sides[1].may_pass(bounds)?);
                Some(left.into_iter().zip(right).map(|(left, right)| left || right).collect())
            }
        }
    }
}

/// Whether a cast never puts a smaller value above a larger one, so that it turns bounds into bounds.
#[must_use]
pub fn keeps_order(from: DataType, to: DataType) -> bool {
    from == to || (from.is_numeric() && to.is_numeric()) || (from == DataType::Date && to == DataType::Timestamp)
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
