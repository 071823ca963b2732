//! Statistics of tables, as segments and files know them. Only estimates of the optimizer depend on them.

use crate::materialized::ViewInfo;
use crate::optimizer::estimate::sampled::{SampleRequest, Sampled};
use crate::{Scan, Value};

/// Where the optimizer asks for statistics.
pub trait StatisticsSource: Send + Sync {
    /// The statistics of a table, or `None` if there is no such table or nothing is known.
    fn table(&self, name: &str) -> Option<TableStatistics>;

    /// The materialized views whose states are kept with a table.
    fn materialized_views(&self, _table: &str) -> Vec<ViewInfo> {
        vec![]
    }

    /// The ordinals of the columns of each unique key of a table.
    fn unique_keys(&self, _table: &str) -> Vec<Vec<u32>> {
        vec![]
    }

    /// The ordinals of the columns of each unique key and secondary index of a table.
    #[doc(hidden)]
    fn index_keys(&self, table: &str) -> Vec<Vec<u32>> {
        self.unique_keys(table)
    }

    /// Evaluates filters on a sample of the table of a scan; `None` if there is none.
    #[doc(hidden)]
    fn sample(&self, _scan: &Scan, _request: &SampleRequest) -> Option<Sampled> {
        None
    }

    /// Whether somebody will read the estimates.
    #[doc(hidden)]
    fn is_explained(&self) -> bool {
        false
    }

    /// Whether the statement was cancelled. The optimizer polls this.
    fn is_cancelled(&self) -> bool {
        false
    }
}

/// Statistics of one table over all partitions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TableStatistics {
    /// Live rows.
    pub rows: u64,
    /// One entry per column, in table order.
    pub columns: Vec<ColumnStatistics>,
    /// Number of partitions.
    pub partitions: usize,
}

/// Statistics of one column.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ColumnStatistics {
    /// Lower bound of the non-NULL values, if known.
    pub min: Option<Value>,
    /// Upper bound of the non-NULL values, if known.
    pub max: Option<Value>,
    /// Estimated number of distinct non-NULL values.
    pub distinct: Option<f64>,
    /// Number of NULLs.
    pub nulls: u64,
    /// Average length in bytes of strings.
    pub average_length: Option<f64>,
    /// Rows of the most frequent value, about; 0 if none stands out, or it is not known.
    pub most_frequent: u64,
    /// The same of the tenth most frequent one.
    pub tenth_frequent: u64,
}
