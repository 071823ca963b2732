//! What tables take in storage, for `information_schema`: column by column, segment by segment. It comes from the footers of segments, so
//! that no column is read for it.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray, temporal_conversions};
use arrow::datatypes::{DataType, Decimal128Type, DecimalType};

use super::materialized::ViewCoverage;
use super::{Stored, Table};
use crate::segment::StoredColumn;
use crate::{Datum, Error, Result};

/// Rows of a listing at most: they are in memory while a query runs over them.
const MOST_ROWS: usize = 100_000;

/// What a row of a listing is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StorageDetail {
    /// A column: sums over its segments.
    #[default]
    Columns,
    /// A segment.
    Segments,
    /// A column of a segment.
    ColumnSegments,
    /// A materialized view: sums over its states in all partitions.
    MaterializedViews,
}

/// What is listed. Names are compared without regard to case; without any, all are listed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageRequest {
    /// What a row is about.
    pub detail: StorageDetail,
    /// Names of tables.
    pub tables: Vec<String>,
    /// Names of columns.
    pub columns: Vec<String>,
    /// Ordinals of partitions; `None`: all.
    pub partitions: Option<Vec<u32>>,
}

/// Collects the rows of a listing.
pub struct StorageListing {
    request: StorageRequest,
    lines: Vec<Line>,
}

/// A row; what does not belong to its detail is absent.
#[derive(Default)]
struct Line {
    table: Arc<str>,
    /// Name, place and declared type.
    column: Option<(String, usize, String)>,
    /// The place of the column in the sort key, counted from 1.
    sort_key: Option<usize>,
    /// Ordinal of the partition, number of the segment and its file.
    segment: Option<(u32, u64, String)>,
    segments: u64,
    rows: u64,
    deleted: u64,
    nulls: u64,
    distinct: Option<u64>,
    encodings: Vec<&'static str>,
    raw_bytes: u64,
    bytes: u64,
    index_bytes: u64,
    bounds: [Option<String>; 2],
    /// Those of the first column of the sort key.
    sort_bounds: [Option<String>; 2],
    /// The name of a materialized view, and its states.
    view: Option<(String, ViewCoverage)>,
}

impl Line {
    /// Adds what a column takes in a segment.
    fn add(&mut self, stored: &Stored, column: &StoredColumn<'_>) {
        self.segments += 1;
        self.rows += stored.segment.rows() as u64;
        self.deleted += stored.deleted_rows();
        self.nulls += column.zone.nulls;
        self.raw_bytes += column.raw_bytes;
        self.bytes += column.bytes;
        self.index_bytes += column.index_bytes;
        if !self.encodings.contains(&column.encoding.name()) {
            self.encodings.push(column.encoding.name());
        }
    }
}

fn is_wanted(names: &[String], name: &str) -> bool {
    names.is_empty() || names.iter().any(|wanted| wanted.eq_ignore_ascii_case(name))
}

impl StorageListing {
    /// An empty listing.
    #[must_use]
    pub fn new(request: StorageRequest) -> StorageListing {
        StorageListing { request, lines: vec![] }
    }

    /// Adds a table under a name, if it is asked for.
    ///
    /// # Errors
    /// If a footer cannot be read, or the listing becomes too long.
    pub fn add(&mut self, table: &Table, name: &str) -> Result<()> {
        if !is_wanted(&self.request.tables, name) {
            return Ok(());
        }
        let (name, detail): (Arc<str>, _) = (name.into(), self.request.detail);
        if detail == StorageDetail::MaterializedViews {
            return table.def.materialized_views().iter().try_for_each(|view| {
                let view = Some((view.name.clone(), table.view_coverage(view)));
                self.push(Line { table: name.clone(), view, ..Line::default() })
            });
        }
        let columns = table.def.columns.iter().enumerate();
        let columns: Vec<usize> =
            columns.filter(|(_, column)| is_wanted(&self.request.columns, &column.name)).map(|(at, _)| at).collect();
        let of_column = |at: usize| Line {
            table: name.clone(),
            column: Some((table.def.columns[at].name.clone(), at + 1, table.def.columns[at].sql_type.clone())),
            sort_key: table.def.sort_key.iter().position(|key| *key as usize == at).map(|place| place + 1),
            ..Line::default()
        };
        let mut sums: Vec<Line> = columns.iter().map(|at| of_column(*at)).collect();
        for (number, partition) in table.partitions.iter().enumerate() {
            let ordinal = table.ordinal(number);
            if self.request.partitions.as_ref().is_some_and(|wanted| !wanted.contains(&ordinal)) {
                continue;
            }
            for stored in &partition.segments {
                let place = || Some((ordinal, stored.segment.id(), file_name(stored)));
                match detail {
                    StorageDetail::MaterializedViews => {}
                    StorageDetail::Segments => self.push(of_segment(table, &name, stored, place())?)?,
                    StorageDetail::Columns => {
                        for (sum, at) in sums.iter_mut().zip(&columns) {
                            sum.add(stored, &stored.segment.pin_footer(*at, &[])?.stored());
                            sum.index_bytes += stored.segment.index_files().bytes(*at);
                        }
                    }
                    StorageDetail::ColumnSegments => {
                        for at in &columns {
                            let footer = stored.segment.pin_footer(*at, &[])?;
                            let column = footer.stored();
                            let bounds = bounds(&column, &table.def.columns[*at].ty);
                            let distinct = Some(column.distinct);
                            let mut line = Line { segment: place(), distinct, bounds, ..of_column(*at) };
                            line.add(stored, &column);
                            line.index_bytes += stored.segment.index_files().bytes(*at);
                            self.push(line)?;
                        }
                    }
                }
            }
        }
        if detail == StorageDetail::Columns {
            sums.into_iter().try_for_each(|sum| self.push(sum))?;
        }
        Ok(())
    }

    fn push(&mut self, line: Line) -> Result<()> {
        if self.lines.len() >= MOST_ROWS {
            let way_out = "filter with WHERE table_name = '...', column_name = '...' or partition = ...";
            return Err(Error::Invalid(format!("the storage listing has more than {MOST_ROWS} rows: {way_out}")));
        }
        self.lines.push(line);
        Ok(())
    }

    /// The rows, in columns with the names that `information_schema` has for them.
    ///
    /// # Errors
    /// If there is no memory for them.
    pub fn finish(self) -> Result<RecordBatch> {
        let lines = &self.lines;
        let texts = |of: &dyn Fn(&Line) -> Option<&str>| Arc::new(lines.iter().map(of).collect::<StringViewArray>()) as ArrayRef;
        let numbers = |of: &dyn Fn(&Line) -> Option<u64>| {
            let number = |line| of(line).map(|number| i64::try_from(number).unwrap_or(i64::MAX));
            Arc::new(lines.iter().map(number).collect::<Int64Array>()) as ArrayRef
        };
        if self.request.detail == StorageDetail::MaterializedViews {
            let counts = |of: fn(&ViewCoverage) -> u64| numbers(&|line| Some(of(&line.view.as_ref()?.1)));
            return batch_of([
                ("TABLE_NAME", texts(&|line| Some(&line.table))),
                ("VIEW_NAME", texts(&|line| Some(&line.view.as_ref()?.0))),
                ("SEGMENTS", counts(|view| view.segments)),
                ("COVERED_SEGMENTS", counts(|view| view.covered_segments)),
                ("SKIPPED_SEGMENTS", counts(|view| view.skipped_segments)),
                ("TABLE_ROWS", counts(|view| view.rows)),
                ("COVERED_ROWS", counts(|view| view.covered_rows)),
                ("STATE_ROWS", counts(|view| view.groups)),
                ("STATE_BYTES", counts(|view| view.bytes)),
                ("SKIP_REASON", texts(&|line| line.view.as_ref()?.1.skip_reason.as_deref())),
            ]);
        }
        let encodings: Vec<String> = lines.iter().map(|line| line.encodings.join(", ")).collect();
        let columns: [(&str, ArrayRef); 21] = [
            ("TABLE_NAME", texts(&|line| Some(&line.table))),
            ("COLUMN_NAME", texts(&|line| Some(&line.column.as_ref()?.0))),
            ("COLUMN_ID", numbers(&|line| Some(line.column.as_ref()?.1 as u64))),
            ("COLUMN_TYPE", texts(&|line| Some(&line.column.as_ref()?.2))),
            ("SORT_KEY", numbers(&|line| Some(line.sort_key? as u64))),
            ("PARTITION", numbers(&|line| Some(line.segment.as_ref()?.0.into()))),
            ("SEGMENT_ID", numbers(&|line| Some(line.segment.as_ref()?.1))),
            ("FILE", texts(&|line| Some(&line.segment.as_ref()?.2))),
            ("SEGMENTS", numbers(&|line| Some(line.segments))),
            ("ROWS_COUNT", numbers(&|line| Some(line.rows))),
            ("DELETED_ROWS_COUNT", numbers(&|line| Some(line.deleted))),
            ("NULLS", numbers(&|line| Some(line.nulls))),
            ("DISTINCT_VALUES", numbers(&|line| line.distinct)),
            ("ENCODING", Arc::new(StringViewArray::from_iter_values(&encodings))),
            ("UNCOMPRESSED_SIZE", numbers(&|line| Some(line.raw_bytes))),
            ("COMPRESSED_SIZE", numbers(&|line| Some(line.bytes))),
            ("INDEX_SIZE", numbers(&|line| Some(line.index_bytes))),
            ("MIN_VALUE", texts(&|line| line.bounds[0].as_deref())),
            ("MAX_VALUE", texts(&|line| line.bounds[1].as_deref())),
            ("SEGMENT_MIN_VALUE", texts(&|line| line.sort_bounds[0].as_deref())),
            ("SEGMENT_MAX_VALUE", texts(&|line| line.sort_bounds[1].as_deref())),
        ];
        batch_of(columns)
    }
}

fn batch_of<const N: usize>(columns: [(&str, ArrayRef); N]) -> Result<RecordBatch> {
    Ok(RecordBatch::try_from_iter_with_nullable(columns.map(|(name, column)| (name, column, true)))?)
}

fn file_name(stored: &Stored) -> String {
    stored.segment.path().file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned())
}

fn of_segment(table: &Table, name: &Arc<str>, stored: &Stored, segment: Option<(u32, u64, String)>) -> Result<Line> {
    let sorted_by = table.def.sort_key.first().map(|key| *key as usize);
    let sort_bounds = match sorted_by {
        Some(at) => bounds(&stored.segment.pin_footer(at, &[])?.stored(), &table.def.columns[at].ty),
        None => [None, None],
    };
    Ok(Line {
        table: name.clone(),
        segment,
        segments: 1,
        rows: stored.segment.rows() as u64,
        deleted: stored.deleted_rows(),
        bytes: stored.segment.bytes_on_disk(),
        sort_bounds,
        ..Line::default()
    })
}

fn bounds(column: &StoredColumn<'_>, ty: &DataType) -> [Option<String>; 2] {
    [&column.zone.min, &column.zone.max].map(|bound| bound.as_ref().map(|bound| bound_text(bound, ty)))
}

/// A bound of a column of a type as SQL shows it.
#[must_use]
pub fn bound_text(bound: &Datum, ty: &DataType) -> String {
    let time = |text: Option<String>, value: &i128| text.unwrap_or_else(|| value.to_string());
    match (bound, ty) {
        (Datum::Int(v), DataType::Boolean) => (*v != 0).to_string(),
        (Datum::Int(v), DataType::Decimal64(precision, scale) | DataType::Decimal128(precision, scale)) => {
            Decimal128Type::format_decimal(*v, *precision, *scale)
        }
        (Datum::Int(v), DataType::Date32) => {
            let date = i32::try_from(*v).ok().and_then(temporal_conversions::date32_to_datetime);
            time(date.map(|date| date.date().to_string()), v)
        }
        (Datum::Int(v), DataType::Timestamp(..)) => {
            let date = i64::try_from(*v).ok().and_then(temporal_conversions::timestamp_us_to_datetime);
            time(date.map(|date| date.to_string()), v)
        }
        (Datum::Int(v), DataType::Time64(_)) => {
            let found = i64::try_from(*v).ok().and_then(temporal_conversions::time64us_to_time);
            time(found.map(|found| found.to_string()), v)
        }
        (Datum::Int(v), _) => v.to_string(),
        (Datum::Float(v), _) => v.to_string(),
        (Datum::Bytes(v), DataType::Utf8View) => String::from_utf8_lossy(v).into_owned(),
        (Datum::Bytes(v), _) => stoa_types::internal::to_hex(v, false),
    }
}
