//! The bounds and NULL counts of the files in a manifest or log file, by column. They stay encoded, since their types depend on the snapshot.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;

use arrow::array::{Array, ArrayBuilder, LargeBinaryArray, LargeBinaryBuilder, UInt64Array, UInt64Builder};

/// Two offsets and a count.
const CELL_BYTES: usize = 25;

/// A value for each file, NULL where it is unknown.
pub(crate) struct ColumnMetrics {
    pub lower: LargeBinaryArray,
    pub upper: LargeBinaryArray,
    pub nulls: UInt64Array,
}

/// What a file says about one column.
pub(crate) enum Metric<'a> {
    Lower(&'a [u8]),
    Upper(&'a [u8]),
    Nulls(u64),
}

struct Builders {
    lower: LargeBinaryBuilder,
    upper: LargeBinaryBuilder,
    nulls: UInt64Builder,
}

/// Collects metrics in the order of the files.
pub(crate) struct MetricsBuilder<K> {
    columns: HashMap<K, Builders>,
    value_bytes: usize,
}

impl<K> Default for MetricsBuilder<K> {
    fn default() -> Self {
        MetricsBuilder { columns: HashMap::new(), value_bytes: 0 }
    }
}

impl<K: Hash + Eq> MetricsBuilder<K> {
    /// Records a metric, unless the file already has it.
    pub fn add<Q: Hash + Eq + ToOwned<Owned = K> + ?Sized>(&mut self, file: usize, column: &Q, metric: &Metric<'_>)
    where
        K: Borrow<Q>,
    {
        if !self.columns.contains_key(column) {
            let bytes = || LargeBinaryBuilder::with_capacity(0, 0);
            self.columns
                .insert(column.to_owned(), Builders { lower: bytes(), upper: bytes(), nulls: UInt64Builder::with_capacity(0) });
        }
        let Some(Builders { lower, upper, nulls }) = self.columns.get_mut(column) else { return };
        let (bounds, value) = match *metric {
            Metric::Lower(value) => (lower, value),
            Metric::Upper(value) => (upper, value),
            Metric::Nulls(count) => {
                if let Some(unknown) = file.checked_sub(nulls.len()) {
                    nulls.append_nulls(unknown);
                    nulls.append_value(count);
                }
                return;
            }
        };
        if let Some(unknown) = file.checked_sub(bounds.len()) {
            bounds.append_nulls(unknown);
            bounds.append_value(value);
            self.value_bytes += value.len();
        }
    }

    /// The size of the result for so many files.
    pub fn bytes(&self, files: usize) -> usize {
        self.value_bytes + self.columns.len() * (files * CELL_BYTES + size_of::<ColumnMetrics>())
    }

    pub fn finish(self, files: usize) -> HashMap<K, ColumnMetrics> {
        let finish = |(column, Builders { mut lower, mut upper, mut nulls })| {
            lower.append_nulls(files - lower.len());
            upper.append_nulls(files - upper.len());
            nulls.append_nulls(files - nulls.len());
            (column, ColumnMetrics { lower: lower.finish(), upper: upper.finish(), nulls: nulls.finish() })
        };
        self.columns.into_iter().map(finish).collect()
    }
}

impl ColumnMetrics {
    /// Whether a file with so many rows has only NULLs. A bound contradicts that.
    pub fn is_all_null(&self, file: usize, rows: u64) -> bool {
        self.nulls.is_valid(file) && self.nulls.value(file) == rows && self.lower.is_null(file) && self.upper.is_null(file)
    }
}
