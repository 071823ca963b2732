//! Folds updated rows back into the segment that they came from, by writing only the columns that differ.
//!
//! An update deletes rows from a segment, and leaves their newer versions in memory or in a sibling of that segment. A flush or merge that
//! folds them gives each row its old position in a patched segment, so the rows stay sorted and the indexes of other columns valid.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::take;
use roaring::RoaringBitmap;

use super::Database;
use super::patch::{self, Overlay};
use crate::Result;
use crate::cache::Charged;
use crate::definition::TableDef;
use crate::options::Options;
use crate::table::address::RowLocation;
use crate::table::{Partition, Stored, Table};

/// A flush writes one more file to save this fraction of [`Options::segment_rows`], in bytes: 8 KiB by default.
const MARGIN_FRACTION: usize = 128;
/// The size of a forwarding address.
const FORWARD_BYTES: usize = size_of::<u32>();

/// The bytes that the running folds of this process have reserved.
static RESERVED: AtomicU64 = AtomicU64::new(0);

/// Live rows in memory: their numbers, ascending, and their positions in a segment.
type Versions = Vec<(u64, u32)>;

/// The sources of one patched segment.
pub(super) struct Fold<'a> {
    /// Siblings whose live rows are disjoint. The first is patched.
    pub segments: Vec<&'a Stored>,
    pub versions: Versions,
    /// The ordinals in which the sources differ.
    changed: Vec<u32>,
    peak_bytes: u64,
}

/// The memory of some folds, which are written one at a time. It counts toward the column cache, as that of an index build does.
pub(super) struct FoldMemory(Charged<u64>);

impl FoldMemory {
    /// `None` if there are no folds, or they are of a flush and other folds leave no room. A leaf flushes all of its partitions at
    /// once, and a plain flush needs far less. Merges are throttled, and would need more without their fold.
    pub fn reserve(folds: &[Fold<'_>], options: &Options) -> Option<FoldMemory> {
        let bytes = folds.iter().map(|fold| fold.peak_bytes).max()?;
        let limit = if folds.iter().all(|fold| fold.versions.is_empty()) { u64::MAX } else { options.merge_memory };
        let add = |reserved: u64| reserved.checked_add(bytes).filter(|all| *all <= limit);
        RESERVED.try_update(Ordering::Relaxed, Ordering::Relaxed, add).ok()?;
        Some(FoldMemory(Charged::new(bytes, bytes as usize)))
    }
}

impl Drop for FoldMemory {
    fn drop(&mut self) {
        RESERVED.fetch_sub(*self.0, Ordering::Relaxed);
    }
}

/// The first group of siblings in a partition that can be folded into one.
pub(super) fn of_siblings<'a>(part: &'a Partition, options: &Options) -> Result<Option<Fold<'a>>> {
    let patched = part.segments.iter().filter(|stored| !stored.segment.bases().is_empty());
    let mut groups = BTreeMap::from_iter(patched.map(|stored| (stored.segment.root().id(), Vec::new())));
    for stored in part.segments.iter().filter(|stored| stored.rows() > 0) {
        groups.get_mut(&stored.segment.root().id()).into_iter().for_each(|group| group.push(stored));
    }
    for mut segments in groups.into_values().filter(|group| group.len() > 1) {
        segments.sort_by_key(|stored| std::cmp::Reverse(stored.rows()));
        let first = &segments[0].segment;
        let differs = |at: &u32| segments.iter().any(|other| other.segment.file_of(*at as usize) != first.file_of(*at as usize));
        let changed = Vec::from_iter((0..first.ordinals() as u32).filter(differs));
        let live = segments.iter().fold(RoaringBitmap::new(), |all, stored| all | stored.live());
        let are_disjoint = live.len() == segments.iter().map(|stored| stored.rows()).sum::<u64>();
        if are_disjoint
            && !changed.is_empty()
            && let Some(peak_bytes) = fitting_peak(&segments, &changed, options)?
        {
            return Ok(Some(Fold { segments, versions: vec![], changed, peak_bytes }));
        }
    }
    Ok(None)
}

/// The peak memory of a fold, unless that is too much. Rows in memory need not be counted: their plain flush would copy them too.
fn fitting_peak(segments: &[&Stored], changed: &[u32], options: &Options) -> Result<Option<u64>> {
    let peak = segments.iter().map(|stored| patch::peak_bytes(&stored.segment, changed)).sum::<Result<u64>>()?;
    Ok((peak <= options.merge_memory.min(options.segment_bytes as u64)).then_some(peak))
}

/// The folds that write less than a plain flush of the rows below `through` does.
pub(super) fn of_memory<'a>(database: &Database, def: &TableDef, part: &'a Partition, through: u64) -> Vec<Fold<'a>> {
    let mut by_segment = BTreeMap::<u64, (Versions, BTreeSet<u32>)>::new();
    for (number, base) in part.memory.bases().filter(|(number, _)| *number < through && part.memory.is_live(*number)) {
        let RowLocation::Segment { id, row } = base.place else { continue };
        let (versions, changed) = by_segment.entry(id).or_default();
        versions.push((*number, row));
        changed.extend(base.changed.iter());
    }
    let numbers = def.column_numbers();
    let fold = |(id, (versions, changed)): (u64, (Versions, BTreeSet<u32>))| {
        let (stored, options) = (part.stored(id)?, database.options());
        let changed = Vec::from_iter((0..).zip(&numbers).filter_map(|(at, number)| changed.contains(number).then_some(at)));
        let rows = RoaringBitmap::from_iter(versions.iter().map(|(_, row)| *row));
        let has_room = rows.len() == versions.len() as u64 && stored.deleted.as_ref().is_some_and(|free| rows.is_subset(free));
        let margin = (options.segment_rows / MARGIN_FRACTION + stored.segment.rows() * FORWARD_BYTES) as u64;
        // The rows are complete, so a damaged segment need not stop their flush.
        let pays = has_room
            && stored.segment.files().all(|file| !file.is_damaged())
            && patch::pays(database, def, &stored.segment, &changed, rows.len(), margin).ok()?;
        let peak_bytes = pays.then(|| fitting_peak(&[stored], &changed, options).ok()?)??;
        Some(Fold { segments: vec![stored], versions, changed, peak_bytes })
    };
    by_segment.into_iter().filter_map(fold).collect()
}

impl Fold<'_> {
    /// Writes the patched segment. `memory` has the columns of some rows, among which its versions are at `positions`.
    pub fn write(
        &self,
        database: &Database,
        place: (&Table, usize),
        memory: &[ArrayRef],
        positions: &UInt32Array,
    ) -> Result<Stored> {
        let (first, others) = (&self.segments[0].segment, &self.segments[1..]);
        let rows_of_others = Vec::from_iter(others.iter().map(|stored| Vec::from_iter(stored.live())));
        let rows_of_versions = Vec::from_iter(self.versions.iter().map(|(_, row)| *row));
        let overlays = |at: u32| {
            let mut overlays = Vec::new();
            for (Stored { segment, .. }, rows) in others.iter().zip(&rows_of_others).filter(|(_, rows)| !rows.is_empty()) {
                overlays.push(Overlay { rows, values: segment.values(at as usize, 0, segment.rows(), Some(rows))? });
            }
            if !rows_of_versions.is_empty() {
                overlays.push(Overlay { rows: &rows_of_versions, values: take(&memory[at as usize], positions, None)? });
            }
            Ok(overlays)
        };
        let segment: Arc<_> = patch::write(database, place, first, &self.changed, &overlays)?;
        let live = self.segments.iter().fold(RoaringBitmap::from_iter(&rows_of_versions), |all, stored| all | stored.live());
        Ok(Stored::with_live(segment, live))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folds_of_all_flushes_share_the_memory_of_one_merge() {
        let options = Options { merge_memory: 1 << 20, ..Options::default() };
        let fold = |versions: Versions| Fold { segments: vec![], versions, changed: vec![], peak_bytes: 600 << 10 };
        let (of_flush, of_merge) = ([fold(vec![(0, 0)]), fold(vec![(1, 0)])], [fold(vec![])]);
        let running = FoldMemory::reserve(&of_flush, &options).unwrap();
        assert!(FoldMemory::reserve(&of_flush, &options).is_none() && FoldMemory::reserve(&of_merge, &options).is_some());
        drop(running);
        assert!(FoldMemory::reserve(&of_flush, &options).is_some());
    }
}
