//! Size-tiered merge policy: which segments of a partition to merge.
//!
//! [`FAN_IN`] segments of one size class are merged into one, so that a row is copied about log(rows) times to that base (O'Neil
//! et al., "The Log-Structured Merge-Tree", 1996). Segments with many deleted rows are rewritten without them. A merge takes only
//! as many segments as fit into memory; later ones take the rest.

use std::collections::BTreeMap;

use crate::Result;
use crate::options::Options;
use crate::table::{Partition, Stored};

/// Number of segments of a size class that are merged into one.
const FAN_IN: usize = 8;
/// Rows of the smallest size class; each next class has [`FAN_IN`] times as many.
const MIN_CLASS_ROWS: u64 = 1 << 13;

/// The next merge of a partition.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DueMerge {
    /// The ids of the segments to merge.
    pub segments: Vec<u64>,
    /// How many segments have to be merged, by this merge and later ones.
    pub pending: usize,
}

/// The next merge of a partition: segments with a quarter or more of their rows deleted, and size classes with [`FAN_IN`] or more
/// segments.
///
/// # Errors
/// If the footer of a segment cannot be read.
pub(super) fn due_merge(part: &Partition, options: &Options) -> Result<DueMerge> {
    let (most_rows, most_bytes) = (options.segment_rows as u64, options.merge_bytes);
    let mut all: Vec<&Stored> = Vec::new();
    let mut classes: Classes<'_> = BTreeMap::new();
    for stored in &part.segments {
        let rows = stored.rows();
        if stored.deleted_rows() * 4 >= stored.segment.rows() as u64 {
            all.push(stored);
        } else if rows < most_rows / 2 {
            let class = (rows / MIN_CLASS_ROWS + 1).ilog(FAN_IN as u64);
            classes.entry(class).or_default().push(stored);
        }
    }
    // Sizes need the footers: files are opened only if there may be a merge.
    if largest_full_class(&classes).is_some() {
        for of in classes.values_mut() {
            // With this limit two remaining segments always fit into one merge.
            let sizes = of.iter().map(|stored| decoded_bytes(stored)).collect::<Result<Vec<_>>>()?;
            let mut sizes = sizes.into_iter();
            of.retain(|_| sizes.next().is_some_and(|bytes| bytes < most_bytes / 2));
        }
    }
    // A merge of a larger class includes the smaller ones.
    if let Some(largest) = largest_full_class(&classes) {
        classes.range(..=largest).for_each(|(_, of)| all.extend(of));
    }
    let (mut segments, mut budget) = (Vec::new(), most_bytes);
    for stored in &all {
        let bytes = decoded_bytes(stored)?;
        if bytes > budget && !segments.is_empty() {
            break;
        }
        budget = budget.saturating_sub(bytes);
        segments.push(stored.segment.id());
    }
    Ok(DueMerge { segments, pending: all.len() })
}

/// Small segments, by size class.
type Classes<'a> = BTreeMap<u32, Vec<&'a Stored>>;

/// The largest class with enough segments for a merge.
fn largest_full_class(classes: &Classes<'_>) -> Option<u32> {
    classes.iter().rev().find(|(_, of)| of.len() >= FAN_IN).map(|(class, _)| *class)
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
