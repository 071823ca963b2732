//! What the statistics of row groups and pages say of the values in them.

use arrow::array::{ArrayRef, UInt64Array};
use arrow::datatypes::{DataType as ArrowType, TimeUnit};
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, RowSelection, RowSelector};
use parquet::basic::SortOrder;
use parquet::file::metadata::RowGroupMetaData;
use parquet::file::page_index::column_index::ColumnIndexMetaData;
use parquet::file::statistics::Statistics;

use super::Part;
use crate::arrays::{Meaning, Stored};
use crate::filter::{Bounds, Filters, fitted};

/// The column of a name, and its statistics, if these are of the values that queries see.
pub(super) fn converter<'a>(metadata: &'a ArrowReaderMetadata, stored: &[Stored], name: &str) -> Option<StatisticsConverter<'a>> {
    let root = stored.iter().position(|column| column.field.name().eq_ignore_ascii_case(name))?;
    let (column, schema) = (&stored[root], metadata.parquet_schema());
    let is_ordered = match column.field.data_type() {
        _ if column.meaning != Meaning::Plain => false,
        // The clock of another zone goes back once a year.
        ArrowType::Timestamp(_, Some(zone)) => matches!(&**zone, "UTC" | "+00:00" | "Z"),
        ty => !ty.is_nested(),
    };
    let found = StatisticsConverter::try_new(metadata.schema().field(root).name(), metadata.schema(), schema).ok()?;
    // The library finds the first column of that name.
    let leaf = found.parquet_column_index().filter(|leaf| schema.get_column_root_idx(*leaf) == root)?;
    let order = schema.column(leaf).sort_order();
    (is_ordered && order != SortOrder::UNDEFINED).then(|| found.with_missing_null_counts_as_zero(false))
}

fn bounds(min: ArrayRef, max: ArrayRef, nulls: Option<UInt64Array>) -> Option<Bounds> {
    let plain = |array: ArrayRef| match array.data_type() {
        ArrowType::Timestamp(_, Some(_)) => fitted(&array, &ArrowType::Timestamp(TimeUnit::Microsecond, None)).ok(),
        _ => Some(array),
    };
    Some(Bounds { min: plain(min)?, max: plain(max)?, nulls })
}

/// The bounds of a column in some row groups.
pub(super) fn groups(
    metadata: &ArrowReaderMetadata,
    stored: &[Stored],
    name: &str,
    groups: &[RowGroupMetaData],
) -> Option<Bounds> {
    let converter = converter(metadata, stored, name)?;
    let at = converter.parquet_column_index()?;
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

/// Removes from the parts the pages that the bounds of a column exclude; `None`: it has no bounds.
pub(super) fn select_pages(
    metadata: &ArrowReaderMetadata,
    stored: &[Stored],
    name: &str,
    filters: &Filters,
    parts: &mut [Part],
) -> Option<()> {
    let (converter, about) = (converter(metadata, stored, name)?, metadata.metadata());
    let (leaf, columns, offsets) = (converter.parquet_column_index()?, about.column_index()?, about.offset_index()?);
    // The first row of each page, and the end of the last one.
    let edges = |part: &Part| {
        let index = columns.get(part.group)?.get(leaf).filter(|index| !matches!(index, ColumnIndexMetaData::NONE))?;
        let pages = offsets.get(part.group)?.get(leaf)?.page_locations();
        let edges: Vec<u64> = pages.iter().map(|page| page.first_row_index as u64).chain([part.rows]).collect();
        (index.num_pages() == pages.len() as u64 && edges[0] == 0 && edges.is_sorted_by(|a, b| a < b)).then_some(edges)
    };
    let indexed: Vec<_> = parts.iter_mut().filter_map(|part| Some((edges(&*part)?, part))).collect();
    let groups: Vec<usize> = indexed.iter().map(|(_, part)| part.group).collect();
    let (min, max) = (converter.data_page_mins(columns, offsets, &groups), converter.data_page_maxes(columns, offsets, &groups));
    let pages: usize = indexed.iter().map(|(edges, _)| edges.len() - 1).sum();
    let bounds = bounds(min.ok()?, max.ok()?, None).filter(|bounds| bounds.min.len() == pages && bounds.max.len() == pages)?;
    let mut kept = filters.keep(pages, &|other| (other == name).then(|| bounds.clone())).into_iter();
    for (edges, part) in indexed {
        let select = |(page, kept): (&[u64], bool)| RowSelector { row_count: (page[1] - page[0]) as usize, skip: !kept };
        let selectors: Vec<RowSelector> = edges.windows(2).zip(&mut kept).map(select).collect();
        if selectors.iter().any(|selector| selector.skip) {
            let found = RowSelection::from(selectors);
            part.selection = Some(part.selection.as_ref().map(|known| known.intersection(&found)).unwrap_or(found));
        }
    }
    Some(())
}
