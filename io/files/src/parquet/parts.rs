//! Chooses the row groups and pages that a scan reads: by statistics, then by Bloom filters, then by the page index.

use std::ops::Range;

use arrow::compute::{SortOptions, rank};
use parquet::arrow::arrow_reader::RowSelection;
use parquet::basic::{Encoding, Type};
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};

use super::{File, Part, Projected, Scanner, bloom, pruning, validate};
use crate::error::catch_panic;
use crate::filter::Bounds;
use crate::remote::Bytes;

/// Blocks of a remote file that are requested before their row group begins.
const MAX_READ_AHEAD: u64 = 8;
/// A larger part would evict those blocks from the cache before they are used.
const SMALL_PART_BYTES: u64 = 8 << 20;
/// A row group is not split into smaller parts, since each part decodes the dictionaries again.
const MIN_SPLIT_ROWS: u64 = 32 << 10;
/// A row group with larger pages is not split, since several workers would decompress and hold the same page.
const MAX_SPLIT_PAGE_BYTES: i64 = 4 << 20;

impl Part {
    /// Consecutive parts of about equal size.
    pub(super) fn split(self, count: u64) -> Vec<Part> {
        let (all, size) = (self.rows as usize, self.rows.div_ceil(count) as usize);
        let piece = |start: usize| {
            let rows = size.min(all - start);
            let own = RowSelection::from_consecutive_ranges(std::iter::once(start..start + rows), all);
            let selection = self.selection.as_ref().map(|pages| pages.and_then(&own)).or(Some(own));
            Part { group: self.group, selection, rows: rows as u64, rows_before: start as u64 }
        };
        (0..all).step_by(size).map(piece).collect()
    }
}

/// The uncompressed size of a chunk's dictionary or of its first data page, whichever is larger.
fn page_size(file: &Bytes, chunk: &ColumnChunkMetaData) -> Option<i64> {
    let size = |offset| validate::header_field(file, offset, validate::UNCOMPRESSED_SIZE);
    Some(size(chunk.byte_range().0)?.max(size(chunk.data_page_offset().unsigned_abs())?))
}

impl File {
    /// The parts that the filters do not exclude. `leaves` are the columns that will be read.
    pub(super) fn parts(&mut self, leaves: &[usize]) -> Vec<Part> {
        let groups = self.metadata.metadata().row_groups();
        let kept = self.filters.keep(groups.len(), &|name| pruning::groups(&self.metadata, &self.stored, name, groups));
        let whole = |group: usize| Part { group, selection: None, rows: groups[group].num_rows().unsigned_abs(), rows_before: 0 };
        let mut parts: Vec<Part> = self.own_groups().into_iter().map(whole).collect();
        let all = parts.len();
        parts.retain(|part| kept[part.group]);
        let within_bounds = parts.len();
        self.check_bloom_filters(&mut parts, leaves);
        let by_bloom_filters = within_bounds - parts.len();
        let rows_by_page_index = self.select_pages(&mut parts);
        let mut counters = self.filters.counters.lock();
        counters.files += 1;
        counters.cached_footers += usize::from(self.is_cached);
        counters.row_groups += all;
        counters.by_statistics += all - within_bounds;
        counters.by_bloom_filters += by_bloom_filters;
        counters.rows_by_page_index += rows_by_page_index;
        parts
    }

    /// The row groups of this reader's share.
    fn own_groups(&self) -> Vec<usize> {
        let sizes = self.metadata.metadata().row_groups().iter().map(|group| group.compressed_size().unsigned_abs());
        let (all, mut before) = (sizes.clone().fold(0, u64::saturating_add), 0u64);
        let mut found = vec![];
        for (group, size) in sizes.enumerate() {
            if self.part.as_ref().is_none_or(|part| part.has_group(before, size, all)) {
                found.push(group);
            }
            before = before.saturating_add(size);
        }
        found
    }

    fn group_of(&self, part: &Part) -> &RowGroupMetaData {
        self.metadata.metadata().row_group(part.group)
    }

    fn check_bloom_filters(&self, parts: &mut Vec<Part>, leaves: &[usize]) {
        for (name, values) in self.filters.equalities() {
            let Some(column) = pruning::converter(&self.metadata, &self.stored, name) else { continue };
            let Some(leaf) = column.parquet_column_index() else { continue };
            let (ty, physical) = (column.arrow_field().data_type(), self.metadata.parquet_schema().column(leaf).physical_type());
            let Some(hashes) = values.iter().map(|value| bloom::hash(value, ty, physical)).collect::<Option<Vec<_>>>() else {
                continue;
            };
            let excludes = |part: &Part| bloom::excludes(&self.bytes, self.group_of(part).column(leaf), &hashes);
            let Bytes::Remote(blocks) = &self.bytes else {
                parts.retain(|part| !excludes(part));
                continue;
            };
            // A remote filter is fetched whole, which pays only if it is smaller than the data.
            let fetched = |part: &Part| {
                let data: u64 = leaves.iter().map(|leaf| self.group_of(part).column(*leaf).byte_range().1).sum();
                bloom::range(self.group_of(part).column(leaf)).filter(|range| range.end - range.start <= data / 2)
            };
            blocks.announce(parts.iter().filter_map(fetched), 1);
            blocks.prefetch(parts.iter().filter_map(fetched).map(|range| range.start), 0);
            parts.retain(|part| fetched(part).is_none() || !excludes(part));
        }
    }

    /// Restricts the parts to the pages that may match, and returns the number of rows that this excludes.
    fn select_pages(&mut self, parts: &mut Vec<Part>) -> u64 {
        let (columns, mut excluded) = (self.filters.columns(), 0);
        if !parts.is_empty()
            && !columns.is_empty()
            && let Some(indexed) = self.footer.with_page_index(&self.path, &self.bytes)
        {
            for name in columns {
                pruning::select_pages(&indexed, &self.stored, name, &self.filters, parts);
            }
            for part in &mut *parts {
                let rows = part.selection.as_ref().map_or(part.rows, |rows| rows.row_count() as u64);
                excluded += std::mem::replace(&mut part.rows, rows).saturating_sub(rows);
            }
            parts.retain(|part| part.rows > 0);
            self.metadata = indexed;
        }
        excluded
    }

    /// The bytes of a column chunk that a part needs: the dictionary and the selected pages.
    pub(super) fn byte_ranges(&self, part: &Part, leaf: usize) -> Vec<Range<u64>> {
        let (start, length) = self.group_of(part).column(leaf).byte_range();
        let index = self.metadata.metadata().offset_index().and_then(|index| index.get(part.group)?.get(leaf));
        let pages = index.map(|index| &index.page_locations()[..]);
        let (end, selected) = match (&part.selection, pages) {
            (Some(selection), Some(pages @ [first, ..])) => (first.offset.unsigned_abs(), selection.scan_ranges(pages)),
            _ => (start + length, vec![]),
        };
        std::iter::once(start..end).chain(selected).filter(|range| !range.is_empty()).collect()
    }

    /// The bounds of the top-N key in some row groups.
    fn top_bounds(&self, groups: &[RowGroupMetaData]) -> Option<Bounds> {
        let (key, _) = self.filters.top.as_ref()?;
        let of_column = |name: &str| pruning::groups(&self.metadata, &self.stored, name, groups);
        catch_panic(&self.path, || Ok(self.filters.bounds(&key.column, &of_column))).ok()?
    }
}

impl Projected {
    /// Puts first the parts that are likely to have the first rows of a top-N, so that its threshold excludes the others.
    pub fn sort_for_top(&self, parts: &mut [Part]) {
        let file = &self.file;
        if let Some((_, Some(descending))) = file.filters.top
            && let Some(bounds) = file.top_bounds(file.metadata.metadata().row_groups())
            && let Ok(ranks) = rank(if descending { &bounds.max } else { &bounds.min }, Some(SortOptions::new(descending, false)))
        {
            parts.sort_by_key(|part| ranks.get(part.group).copied());
        }
    }

    /// Splits the parts that exceed one worker's share. In a remote file, each worker would fetch all pages before its own.
    pub fn split(&self, parts: Vec<Part>, workers: usize) -> Vec<Part> {
        let workers = if matches!(self.file.bytes, Bytes::Remote(_)) { 1 } else { workers.max(1) as u64 };
        let share = (parts.iter().map(|part| part.rows).fold(0, u64::saturating_add) / workers).max(1);
        let split = |part: Part| {
            let count = (part.rows.saturating_add(share / 2) / share).min(part.rows / MIN_SPLIT_ROWS);
            if count > 1 && self.can_split(&part) { part.split(count) } else { vec![part] }
        };
        parts.into_iter().flat_map(split).collect()
    }

    fn can_split(&self, part: &Part) -> bool {
        let is_small = |bytes: i64| bytes <= MAX_SPLIT_PAGE_BYTES;
        let is_seekable = |chunk: &ColumnChunkMetaData| {
            // Pages of 32-bit deltas are expanded whole, and a small one can have all rows.
            let is_expanded =
                chunk.column_type() == Type::INT32 && chunk.encodings().any(|used| used == Encoding::DELTA_BINARY_PACKED);
            !is_expanded && (is_small(chunk.uncompressed_size()) || page_size(&self.file.bytes, chunk).is_some_and(is_small))
        };
        // Given a selection, the library does not notice rows beyond the declared count. A column reader does.
        Scanner::has_column_reader(self, part.group)
            && self.leaves.iter().all(|leaf| self.file.group_of(part).columns().get(*leaf).is_some_and(is_seekable))
    }

    /// Whether the threshold of a top-N has come to exclude a part.
    pub fn skips(&self, part: &Part) -> bool {
        let file = &self.file;
        if let Some((key, _)) = &file.filters.top
            && let Some(bounds) = file.top_bounds(std::slice::from_ref(file.group_of(part)))
            && key.may_pass(&bounds).is_some_and(|kept| kept == [false])
        {
            file.filters.counters.lock().by_statistics += usize::from(part.rows_before == 0);
            return true;
        }
        false
    }

    /// Prepares to read a part.
    pub fn begin(&self, part: &Part) {
        let file = &self.file;
        let mut counters = file.filters.counters.lock();
        let earlier_parts = counters.rows / part.rows.max(1);
        counters.rows = counters.rows.saturating_add(part.rows);
        drop(counters);
        if let Bytes::Remote(blocks) = &file.bytes {
            let ranges: Vec<_> = self.leaves.iter().flat_map(|leaf| file.byte_ranges(part, *leaf)).collect();
            let is_small = ranges.iter().map(|range| range.end - range.start).fold(0, u64::saturating_add) <= SMALL_PART_BYTES;
            // Read-ahead starts slowly, since a LIMIT may end the scan.
            let ahead = if is_small && file.filters.top.is_none() { (earlier_parts / 2).min(MAX_READ_AHEAD) } else { 0 };
            blocks.prefetch(ranges.iter().map(|range| range.start), ahead as usize);
        }
    }
}
