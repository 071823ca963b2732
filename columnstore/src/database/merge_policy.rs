//! Size-tiered merge policy: which segments of a partition to merge.
//!
//! [`FAN_IN`] segments of one size class are merged into one, so that a row is copied about log(rows) times to that base (O'Neil
//! et al., "The Log-Structured Merge-Tree", 1996). Segments with many deleted rows are rewritten without them. A merge takes only
//! as many segments as fit into memory; later ones take the rest.

use std::collections::BTreeMap;

use arrow::datatypes::DataType;

use super::time_windows::TimeWindows;
use crate::catalog::segment_changes::is_empty;
use crate::definition::TableDef;
use crate::options::Options;
use crate::table::{Partition, Stored};
use crate::{MAX_SEGMENT_ROWS, Result};

/// Number of segments of a size class that are merged into one.
const FAN_IN: usize = 8;
/// Rows of the smallest size class; each next class has [`FAN_IN`] times as many.
const MIN_CLASS_ROWS: u64 = 1 << 13;
/// One merge takes no more rows of small segments than fill a segment. More would cost memory without making a larger one.
const MERGE_ROWS: u64 = MAX_SEGMENT_ROWS as u64;
/// Above this many small segments to merge in a partition, queries suffer more from the segments than from merges.
const URGENT_SEGMENTS: usize = 64;
/// A segment is tiny up to this fraction of a full one's rows, and up to this size.
const TINY_FRACTION: usize = 4096;
const TINY_BYTES: u64 = 64 << 10;
/// A merge holds its rows as read, as sorted and as encoded.
const COPIES: u64 = 3;
/// The size of a string view.
const VIEW_BYTES: u64 = 16;
/// Per row: its position in the sort, its index entry, and the scratch space of the encoders.
const SCRATCH_BYTES: u64 = 48;

/// The next merge of a partition.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DueMerge {
    /// The ids of the segments to merge.
    pub segments: Vec<u64>,
    /// How many segments have to be merged, by this merge and later ones.
    pub pending: usize,
    /// Whether it bypasses the throttle. Rewrites for deleted rows do not: a split makes them due in all partitions at once, and each
    /// may take half of the memory limit.
    pub is_urgent: bool,
}

/// The next merge of a partition: segments that are due for their deleted rows, and size classes with [`FAN_IN`] or more segments in
/// one time window.
///
/// # Errors
/// If the footer of a segment cannot be read.
pub(super) fn due_merge(def: &TableDef, part: &Partition, options: &Options) -> Result<DueMerge> {
    forced_merge(def, part, options, 0)
}

/// As [`due_merge`], and any deleted row or replaced value makes a segment with an ID below `before` due.
pub(super) fn forced_merge(def: &TableDef, part: &Partition, options: &Options, before: u64) -> Result<DueMerge> {
    // Empty segments go first and alone, because that needs no disk space.
    let empty: Vec<u64> =
        part.segments.iter().filter(|stored| is_empty(part, stored)).map(|stored| stored.segment.id()).collect();
    if !empty.is_empty() {
        return Ok(DueMerge { pending: empty.len(), is_urgent: empty.len() > URGENT_SEGMENTS, segments: empty });
    }
    let windows = TimeWindows::of(def, part)?;
    let (mut all, mut small) = (Vec::new(), BTreeMap::<Option<i64>, Classes<'_>>::new());
    for stored in &part.segments {
        let has_garbage = stored.deleted_rows() > 0 || !stored.segment.bases().is_empty();
        if is_reclaim_due(part, stored, options) || (stored.segment.id() < before && has_garbage) {
            all.push(stored);
        } else if stored.rows() < options.segment_rows as u64 / 2 {
            let window = windows.as_ref().map(|windows| windows.of_segment(stored)).transpose()?;
            let class = (stored.rows() / MIN_CLASS_ROWS + 1).ilog(FAN_IN as u64);
            small.entry(window).or_default().entry(class).or_default().push(stored);
        }
    }
    let reclaimed = all.len();
    for classes in small.into_values() {
        all.extend(full_classes(def, classes, options)?);
    }
    let is_urgent = all.len() - reclaimed > URGENT_SEGMENTS;
    let (mut segments, mut total, mut rows) = (Vec::new(), 0.0, 0);
    for (at, stored) in all.iter().enumerate().skip(if is_urgent { reclaimed } else { 0 }) {
        total += merge_share(def, stored, options)?;
        rows += if at < reclaimed { 0 } else { stored.rows() };
        if (total > 1.0 && !segments.is_empty()) || (rows > MERGE_ROWS && segments.len() > 1) {
            break;
        }
        segments.push(stored.segment.id());
    }
    Ok(DueMerge { segments, pending: all.len(), is_urgent })
}

/// Reduces a merge that needs more than the `available` disk space to its cheapest segment with deleted rows, if it has one.
pub(super) fn fit_to_disk(part: &Partition, merge: Vec<u64>, available: u64) -> Vec<u64> {
    let inputs = || part.segments.iter().filter(|stored| merge.contains(&stored.segment.id()));
    let live_bytes = |stored: &Stored| stored.segment.bytes_on_disk() * stored.rows() / stored.segment.rows().max(1) as u64;
    // Other partitions merge at the same time.
    let fits = inputs().map(live_bytes).sum::<u64>() <= available / 4;
    let cheapest = inputs().filter(|stored| !fits && stored.deleted_rows() > 0).min_by_key(|stored| live_bytes(stored));
    cheapest.map(|stored| vec![stored.segment.id()]).unwrap_or(merge)
}

/// Whether a quarter of a segment's rows are deleted, or any row of an old one. Deleted data thus leaves the disk within
/// [`Options::reclaim_age`], across restarts, at the cost of one rewrite in that time. So do the values that patches have replaced.
/// Rows that the next flush may fold back do not count as deleted.
pub(super) fn is_reclaim_due(part: &Partition, stored: &Stored, options: &Options) -> bool {
    let (segment, deleted) = (&stored.segment, stored.deleted_rows());
    let is_due = |deleted: u64| {
        (deleted * 4 >= segment.rows() as u64 && !is_draining(part, stored, options))
            || (deleted > 0 && segment.root().file().age() >= options.reclaim_age)
    };
    (is_due(deleted) && is_due(deleted.saturating_sub(part.versions_in_memory(segment.id()))))
        || segment.patch_age().is_some_and(|age| age >= options.reclaim_age)
}

/// Whether updates seem to be moving the rows of a tiny, new segment back to memory. It would be rewritten every few commits, only to
/// end up empty.
fn is_draining(part: &Partition, stored: &Stored, options: &Options) -> bool {
    stored.rows() > 0
        && stored.segment.rows() <= options.segment_rows / TINY_FRACTION
        && stored.segment.bytes_on_disk() <= TINY_BYTES
        && part.memory.rows() >= stored.deleted_rows()
        && stored.segment.file().age() / 2 < options.flush_age
}

/// The small segments of a window that are due for a merge.
fn full_classes<'a>(def: &TableDef, mut classes: Classes<'a>, options: &Options) -> Result<Vec<&'a Stored>> {
    // Sizes need the footers: files are opened only if there may be a merge.
    if largest_full_class(&classes).is_some() {
        for of in classes.values_mut() {
            // With this limit two remaining segments always fit into one merge.
            let sizes = of.iter().map(|stored| merge_share(def, stored, options)).collect::<Result<Vec<_>>>()?;
            let mut sizes = sizes.into_iter();
            of.retain(|_| sizes.next().is_some_and(|share| share < 0.5));
        }
    }
    // A merge of a larger class includes the smaller ones.
    let largest = largest_full_class(&classes);
    Ok(classes.into_iter().filter(|(class, _)| Some(*class) <= largest).flat_map(|(_, of)| of).collect())
}

/// Small segments, by size class.
type Classes<'a> = BTreeMap<u32, Vec<&'a Stored>>;

/// The largest class with enough segments for a merge.
fn largest_full_class(classes: &Classes<'_>) -> Option<u32> {
    classes.iter().rev().find(|(_, of)| of.len() >= FAN_IN).map(|(class, _)| *class)
}

/// The fraction of one merge's capacity that a segment takes.
fn merge_share(def: &TableDef, stored: &Stored, options: &Options) -> Result<f64> {
    let of_input = decoded_bytes(stored)? as f64 / options.merge_bytes as f64;
    Ok(of_input.max(peak_bytes(def, stored)? as f64 / options.merge_memory as f64))
}

/// Estimated peak memory for rewriting a segment at once.
pub(super) fn peak_bytes(def: &TableDef, stored: &Stored) -> Result<u64> {
    let views = def.columns.iter().filter(|column| column.ty == DataType::Utf8View).count() as u64;
    let overhead = stored.rows() * (views * VIEW_BYTES * COPIES + SCRATCH_BYTES);
    // Shredding holds the values of documents once more.
    let copies = COPIES + u64::from(def.columns.iter().any(crate::ColumnDef::is_json));
    Ok(decoded_bytes(stored)?.saturating_mul(copies).saturating_add(overhead))
}

/// Estimated size of a segment's live rows in memory.
fn decoded_bytes(stored: &Stored) -> Result<u64> {
    let segment = &stored.segment;
    let mut bytes = 0u64;
    for ordinal in 0..segment.ordinals() {
        bytes = bytes.saturating_add(segment.sizes(ordinal)?.0);
    }
    let share = stored.rows() as f64 / segment.rows().max(1) as f64;
    Ok((bytes as f64 * share) as u64)
}
