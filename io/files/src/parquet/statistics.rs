//! Summaries of the columns of a file, from its footer. Those of several files add up.

use arrow::datatypes::{DataType as ArrowType, TimeUnit};
use parquet::arrow::arrow_reader::ArrowReaderMetadata;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::statistics::Statistics;
use stoa_plan::{ColumnStatistics, DataType, Value};

use super::codes::{dictionary_bytes, has_few_entries};
use super::validate;
use crate::ColumnClaims;
use crate::arrays::{Meaning, Stored};
use crate::remote::Bytes;

/// Stored bytes of an entry of a dictionary, about.
const ENTRY_BYTES: i64 = 12;
/// Values that repeat so often within a row group are thought to be the same in all.
const REPEATS: u64 = 8;

/// The rows and the flat columns of a file.
pub(crate) struct Summary {
    pub rows: u64,
    /// Sorted by name.
    columns: Vec<(String, ColumnSummary)>,
}

/// The chunks of a column.
#[derive(Clone, Copy)]
pub(crate) struct ColumnSummary {
    pub ty: DataType,
    /// The number of values that are not NULL.
    values: f64,
    nulls: Option<u64>,
    /// The bounds of the chunks that have them.
    range: Option<(i64, i64)>,
    /// All chunks with values have bounds.
    is_bounded: bool,
    /// The sum, over all values, of the width of their chunk's range.
    widths: f64,
    /// The values and distinct values of the largest chunk.
    sample: Option<(u64, u64)>,
    has_few_entries: bool,
}

impl Summary {
    pub(super) fn new(metadata: &ArrowReaderMetadata, stored: &[Stored], file: &Bytes) -> Summary {
        let (schema, groups) = (metadata.parquet_schema(), metadata.metadata().row_groups());
        let column = |leaf: usize| {
            let stored = stored.get(schema.get_column_root_idx(leaf)).filter(|stored| !stored.field.data_type().is_nested())?;
            let chunks = groups.iter().map(|group| group.column(leaf));
            let sample = chunks.clone().max_by_key(|chunk| chunk.num_values()).and_then(|chunk| sample(chunk, file));
            let all = chunks.map(|chunk| ColumnSummary::of_chunk(chunk, stored)).reduce(ColumnSummary::merge)?;
            Some((stored.field.name().clone(), ColumnSummary { sample, ..all }))
        };
        let mut columns: Vec<_> = (0..schema.num_columns()).filter_map(column).collect();
        columns.sort_by(|a, b| a.0.cmp(&b.0));
        Summary { rows: groups.iter().map(|group| group.num_rows().unsigned_abs()).fold(0, u64::saturating_add), columns }
    }

    pub fn column(&self, name: &str) -> Option<ColumnSummary> {
        self.columns.binary_search_by(|(own, _)| own.as_str().cmp(name)).ok().map(|at| self.columns[at].1)
    }
}

impl ColumnSummary {
    fn of_chunk(chunk: &ColumnChunkMetaData, stored: &Stored) -> ColumnSummary {
        let range = range(chunk, stored.field.data_type()).filter(|_| stored.meaning == Meaning::Plain);
        let summary = ColumnSummary::of_rows(stored.sql_type(), chunk.num_values().unsigned_abs(), nulls(chunk), range);
        ColumnSummary { has_few_entries: has_few_entries(chunk), ..summary }
    }

    /// The summary of a chunk or a file.
    pub fn of_rows(ty: DataType, rows: u64, nulls: Option<u64>, range: Option<(i64, i64)>) -> ColumnSummary {
        let values = rows.saturating_sub(nulls.unwrap_or(0));
        let range = range.filter(|(min, max)| values > 0 && min <= max);
        ColumnSummary {
            ty,
            values: values as f64,
            nulls,
            range,
            is_bounded: range.is_some() || values == 0,
            widths: range.map_or(0.0, width) * values as f64,
            sample: None,
            has_few_entries: false,
        }
    }

    /// The same with the distinct values that the footer of one of its files shows.
    pub fn with_sample(self, file: ColumnSummary) -> ColumnSummary {
        ColumnSummary { sample: file.sample, has_few_entries: file.has_few_entries, ..self }
    }

    /// The summary of both, which have one type.
    pub fn merge(self, other: ColumnSummary) -> ColumnSummary {
        ColumnSummary {
            ty: self.ty,
            values: self.values + other.values,
            nulls: self.nulls.zip(other.nulls).map(|(a, b)| a.saturating_add(b)),
            range: self.range.into_iter().chain(other.range).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))),
            is_bounded: self.is_bounded && other.is_bounded,
            widths: self.widths + other.widths,
            sample: self.sample.max(other.sample),
            has_few_entries: if self.values < other.values { other.has_few_entries } else { self.has_few_entries },
        }
    }

    pub fn claims(&self) -> ColumnClaims {
        let repeats = self.sample.is_some_and(|(values, distinct)| distinct <= values / REPEATS);
        ColumnClaims {
            range: self.range.filter(|_| self.is_bounded),
            without_nulls: self.nulls == Some(0),
            has_few_strings: self.ty == DataType::Utf8 && self.has_few_entries && repeats,
        }
    }

    /// Estimates for the optimizer.
    pub fn statistics(&self) -> ColumnStatistics {
        let value = |value: i64| match self.ty {
            DataType::Decimal { .. } => Value::Decimal(value.into()),
            DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => Value::UInt(value as u64),
            _ => Value::Int(value),
        };
        let (min, max) = self.range.map(|(min, max)| (value(min), value(max))).unzip();
        ColumnStatistics { min, max, distinct: self.distinct(), nulls: self.nulls.unwrap_or(0), ..ColumnStatistics::default() }
    }

    /// Extrapolates from the sample. Chunks with disjoint ranges have different values, and overlapping ones draw from one domain.
    fn distinct(&self) -> Option<f64> {
        let (drawn, distinct) = self.sample.map(|(drawn, distinct)| (drawn as f64, distinct as f64))?;
        let disjoint = self.range.filter(|_| self.is_bounded).map_or(1.0, |range| width(range) * self.values / self.widths);
        let disjoint = disjoint.min(self.values / drawn).max(1.0);
        let seen = |domain: f64, draws: f64| -domain * (-draws / domain).exp_m1();
        let (mut low, mut high) = (distinct, distinct * 1e9);
        for _ in 0..16 {
            let middle = (low * high).sqrt();
            (low, high) = if seen(middle, drawn) < distinct { (middle, high) } else { (low, middle) };
        }
        Some((disjoint * seen(low, self.values / disjoint)).round())
    }
}

fn width((min, max): (i64, i64)) -> f64 {
    max.abs_diff(min) as f64 + 1.0
}

fn nulls(chunk: &ColumnChunkMetaData) -> Option<u64> {
    if chunk.column_descr().max_def_level() == 0 { Some(0) } else { chunk.statistics()?.null_count_opt() }
}

fn values(chunk: &ColumnChunkMetaData) -> u64 {
    chunk.num_values().unsigned_abs().saturating_sub(nulls(chunk).unwrap_or(0))
}

/// The bounds of a chunk whose values are the stored integers.
fn range(chunk: &ColumnChunkMetaData, ty: &ArrowType) -> Option<(i64, i64)> {
    let (min, max) = match chunk.statistics()? {
        Statistics::Int32(known) => (i64::from(*known.min_opt()?), i64::from(*known.max_opt()?)),
        Statistics::Int64(known) => (*known.min_opt()?, *known.max_opt()?),
        _ => return None,
    };
    let (least, most) = match ty {
        ArrowType::Int8 => (i8::MIN.into(), i8::MAX.into()),
        ArrowType::Int16 => (i16::MIN.into(), i16::MAX.into()),
        ArrowType::UInt8 => (0, u8::MAX.into()),
        ArrowType::UInt16 => (0, u16::MAX.into()),
        ArrowType::UInt32 | ArrowType::UInt64 => (0, i64::MAX),
        ArrowType::Int32 | ArrowType::Date32 => (i32::MIN.into(), i32::MAX.into()),
        ArrowType::Int64 | ArrowType::Timestamp(TimeUnit::Microsecond, None) => (i64::MIN, i64::MAX),
        ArrowType::Decimal64(precision, _) => 10i64.checked_pow((*precision).into()).map(|limit| (1 - limit, limit - 1))?,
        _ => return None,
    };
    [least, min, max, most].is_sorted().then_some((min, max))
}

/// The values and distinct values of a chunk.
fn sample(chunk: &ColumnChunkMetaData, file: &Bytes) -> Option<(u64, u64)> {
    let counted = chunk.statistics().and_then(Statistics::distinct_count_opt);
    let distinct = counted.or_else(|| dictionary_entries(chunk, file))?;
    (1..=values(chunk)).contains(&distinct).then(|| (values(chunk), distinct))
}

/// The entries of a dictionary that has all values of its chunk.
fn dictionary_entries(chunk: &ColumnChunkMetaData, file: &Bytes) -> Option<u64> {
    let bytes = dictionary_bytes(chunk)?;
    if let Bytes::Remote(_) = file {
        // The page header is not worth a request.
        let is_text = matches!(chunk.statistics(), Some(Statistics::ByteArray(_)) | None);
        return Some((bytes / ENTRY_BYTES).unsigned_abs()).filter(|entries| is_text && *entries <= values(chunk) / REPEATS);
    }
    u64::try_from(validate::header_field(file, chunk.byte_range().0, validate::DICTIONARY_VALUES)?).ok()
}
