//! Estimates of a column from the footer of its file.

use arrow::datatypes::DataType as ArrowType;
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};
use parquet::file::statistics::Statistics;
use stoa_plan::{ColumnStatistics, Value};

use super::codes::dictionary_bytes;

/// Stored bytes of an entry of a dictionary, about.
const ENTRY_BYTES: i64 = 12;
/// Values that repeat so often within a row group are thought to be the same in all.
const REPEATS: u64 = 8;

/// Of the leaf column with this number, which is read as `ty`.
pub(super) fn of_column(groups: &[RowGroupMetaData], leaf: usize, ty: &ArrowType) -> ColumnStatistics {
    let chunks = || groups.iter().map(|group| group.column(leaf));
    let value = |value: i64| match ty {
        ArrowType::Decimal64(..) => Some(Value::Decimal(value.into())),
        _ => (ty.is_signed_integer() || *ty == ArrowType::Date32).then_some(Value::Int(value)),
    };
    let range = chunks().filter_map(range).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
    let (min, max) = (range.and_then(|range| value(range.0)), range.and_then(|range| value(range.1)));
    let largest = chunks().max_by_key(|chunk| chunk.num_values());
    let distinct = largest.filter(|_| min.is_none()).and_then(few_values).map(|distinct| distinct as f64);
    let nulls = chunks().filter_map(|chunk| chunk.statistics()?.null_count_opt()).fold(0, u64::saturating_add);
    ColumnStatistics { min, max, distinct, nulls, ..ColumnStatistics::default() }
}

fn range(chunk: &ColumnChunkMetaData) -> Option<(i64, i64)> {
    let range = match chunk.statistics()? {
        Statistics::Int32(known) => (i64::from(*known.min_opt()?), i64::from(*known.max_opt()?)),
        Statistics::Int64(known) => (*known.min_opt()?, *known.max_opt()?),
        _ => return None,
    };
    (range.0 <= range.1).then_some(range)
}

/// The distinct values of a chunk, if they are few.
fn few_values(chunk: &ColumnChunkMetaData) -> Option<u64> {
    let counted = chunk.statistics().and_then(Statistics::distinct_count_opt);
    let distinct = counted.or_else(|| Some((dictionary_bytes(chunk)? / ENTRY_BYTES).unsigned_abs()))?;
    (distinct <= chunk.num_values().unsigned_abs() / REPEATS).then_some(distinct)
}
