//! What the statistics of row groups and pages say of the values in them.

use arrow::array::{ArrayRef, UInt64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType as ArrowType, TimeUnit};
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, RowSelection, RowSelector};
use parquet::file::statistics::Statistics;

use crate::arrays::{Meaning, Stored};
use crate::filter::{Bounds, Filters};

/// The column of a name, and its statistics, if these are of the values that queries see.
fn converter<'a>(metadata: &'a ArrowReaderMetadata, stored: &[Stored], name: &str) -> Option<StatisticsConverter<'a>> {
    let column = stored.iter().find(|column| column.field.name().eq_ignore_ascii_case(name))?;
    let is_ordered = match column.field.data_type() {
        _ if column.meaning != Meaning::Plain => false,
        // The clock of another zone goes back once a year.
        ArrowType::Timestamp(_, Some(zone)) => matches!(&**zone, "UTC" | "+00:00" | "Z"),
        ty => !ty.is_nested(),
    };
    let found = StatisticsConverter::try_new(column.field.name(), metadata.schema(), metadata.parquet_schema()).ok();
    found.filter(|_| is_ordered).map(|found| found.with_missing_null_counts_as_zero(false))
}

fn bounds(min: ArrayRef, max: ArrayRef, nulls: Option<UInt64Array>) -> Option<Bounds> {
    let plain = |array: ArrayRef| match array.data_type() {
        ArrowType::Timestamp(_, Some(_)) => cast(&array, &ArrowType::Timestamp(TimeUnit::Microsecond, None)).ok(),
        _ => Some(array),
    };
    Some(Bounds { min: plain(min)?, max: plain(max)?, nulls })
}

/// The bounds of a column in all row groups.
pub(super) fn groups(metadata: &ArrowReaderMetadata, stored: &[Stored], name: &str) -> Option<Bounds> {
    let converter = converter(metadata, stored, name)?;
    let (at, groups) = (converter.parquet_column_index()?, metadata.metadata().row_groups());
    let ty = converter.arrow_field().data_type();
    // Old files have the order of signed numbers, whatever the values are.
    let is_signed = ty.is_signed_integer() || ty.is_floating() || ty.is_temporal();
    let is_old = || groups.iter().any(|group| group.column(at).statistics().is_some_and(Statistics::is_min_max_deprecated));
    if !is_signed && is_old() {
        return None;
    }
    let nulls = converter.row_group_null_counts(groups).ok();
    bounds(converter.row_group_mins(groups).ok()?, converter.row_group_maxes(groups).ok()?, nulls)
}

/// The rows of a row group that its pages do not exclude; `None`: all.
pub(super) fn rows(
    metadata: &ArrowReaderMetadata,
    stored: &[Stored],
    group: usize,
    filters: &Filters,
    columns: &[&str],
) -> Option<RowSelection> {
    let mut all: Option<RowSelection> = None;
    for name in columns {
        let Some((rows, bounds)) = pages(metadata, stored, group, name) else { continue };
        let kept = filters.keep(rows.len(), &|other| (other == *name).then(|| bounds.clone()));
        if kept.iter().all(|kept| *kept) {
            continue;
        }
        let select = |(rows, kept): (&u64, bool)| {
            if kept { RowSelector::select(*rows as usize) } else { RowSelector::skip(*rows as usize) }
        };
        let found = RowSelection::from(rows.values().iter().zip(kept).map(select).collect::<Vec<_>>());
        all = Some(all.map_or_else(|| found.clone(), |all| all.intersection(&found)));
    }
    all
}

/// How many rows the pages of a column have, and their bounds.
fn pages(metadata: &ArrowReaderMetadata, stored: &[Stored], group: usize, name: &str) -> Option<(UInt64Array, Bounds)> {
    let (converter, about) = (converter(metadata, stored, name)?, metadata.metadata());
    let (columns, offsets) = (about.column_index()?, about.offset_index()?);
    if offsets.get(group)?.get(converter.parquet_column_index()?)?.page_locations().is_empty() {
        return None;
    }
    let rows = converter.data_page_row_counts(offsets, about.row_groups(), [&group]).ok()??;
    let (min, max) =
        (converter.data_page_mins(columns, offsets, [&group]), converter.data_page_maxes(columns, offsets, [&group]));
    Some((rows, bounds(min.ok()?, max.ok()?, None)?))
}
