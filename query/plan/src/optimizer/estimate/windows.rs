//! The rows of a window. Ranks go from 1 to the size of a partition, so that a condition on them keeps some rows of each.

use super::{ColumnEstimate, Estimate};
use crate::{ColumnId, DataType, Field, Window, WindowFunction};

/// The estimate of a window over this input.
pub fn estimate(window: &Window, mut rows: Estimate) -> Estimate {
    let unnamed = Field { id: ColumnId(0), name: String::new(), ty: DataType::Null, nullable: true };
    let keys: Vec<_> = window.partition_by.iter().map(|key| (unnamed.clone(), key.clone())).collect();
    let mut size = (rows.rows / rows.groups(&keys).max(1.0)).max(1.0);
    if let Some(first) = window.first.map(|first| (first.rank as f64).clamp(1.0, size)) {
        rows.reduce(first / size);
        size = first;
    }
    for (field, call) in &window.calls {
        let column = match call.function {
            WindowFunction::RowNumber | WindowFunction::Rank | WindowFunction::DenseRank => {
                // Some partitions are larger than the average.
                ColumnEstimate { min: Some(1.0), max: window.first.map(|_| size), ..ColumnEstimate::of(size) }
            }
            _ => ColumnEstimate::of(rows.rows),
        };
        rows.columns.insert(field.id, column);
    }
    rows
}
