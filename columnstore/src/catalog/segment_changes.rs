//! The segment files that changes add to a state or remove from it.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::{Catalog, Files};
use crate::log::{Change, FileEntry, SegmentEntry};
use crate::segment::{FileFingerprint, Segment};
use crate::table::{Partition, Stored};

/// The segments that changes add.
pub(crate) fn added_segments(changes: &[Change]) -> impl Iterator<Item = &Arc<crate::segment::Segment>> {
    changes.iter().flat_map(within).flat_map(entries).filter_map(|entry| entry.segment.as_ref())
}

/// A part for each file that changes add. One may be listed twice.
pub(crate) fn added_files(changes: &[Change]) -> impl Iterator<Item = &Arc<Segment>> {
    let parts = changes
        .iter()
        .flat_map(within)
        .flat_map(entries)
        .flat_map(|entry| entry.files().zip(entry.segment.iter().flat_map(Segment::parts)));
    parts.filter_map(|(file, part)| file.is_new.then_some(part))
}

/// The changes that a change consists of.
fn within(change: &Change) -> &[Change] {
    if let Change::Prepare { changes, .. } = change { changes } else { std::slice::from_ref(change) }
}

pub(super) fn entries(change: &Change) -> &[crate::log::SegmentEntry] {
    if let Change::Attach { segments, .. } | Change::Rewrite { segments, .. } = change { segments } else { &[] }
}

/// The files that changes add, each with its table and partition.
pub(crate) fn added_entries(changes: &[Change]) -> impl Iterator<Item = ((u64, usize), &FileEntry)> {
    let placed = changes.iter().flat_map(within).filter_map(|change| match change {
        Change::Attach { table, partition, segments } | Change::Rewrite { table, partition, segments, .. } => {
            Some(((*table, *partition), segments))
        }
        _ => None,
    });
    let files = placed.flat_map(|(place, segments)| segments.iter().flat_map(SegmentEntry::files).map(move |file| (place, file)));
    files.filter(|(_, file)| file.is_new)
}

/// Their paths and fingerprints.
pub(crate) fn added_paths(files: &Files, changes: &[Change]) -> Vec<(PathBuf, FileFingerprint)> {
    added_entries(changes)
        .map(|((table, partition), file)| (files.segment_path(table, partition, file.id), file.written))
        .collect()
}

/// The segments that a change removes from a state.
pub(crate) fn removed_segments(before: &Catalog, change: &Change) -> Vec<Arc<Segment>> {
    let of_table = |id: &u64| before.table_of(*id).map(|table| table.segments().cloned().collect()).unwrap_or_default();
    match change {
        Change::DropTable(id) | Change::TruncateTable(id) => of_table(id),
        Change::Rewrite { table, removed, .. } => {
            let mut segments: Vec<Arc<Segment>> = of_table(table);
            segments.retain(|segment| removed.contains(&segment.id()));
            segments
        }
        Change::Resolve { transaction, commit, .. } => {
            let prepared = before.prepared.get(transaction).map(|prepared| &prepared.changes[..]).unwrap_or_default();
            if *commit {
                prepared.iter().flat_map(|change| removed_segments(before, change)).collect()
            } else {
                added_segments(prepared).cloned().collect()
            }
        }
        _ => vec![],
    }
}

/// Has the files of removed segments deleted with their last reader, except those that a durable `state` after the removal still uses.
pub(crate) fn retire<'a>(state: &Catalog, removed: impl IntoIterator<Item = &'a Arc<Segment>>) {
    let used = LazyCell::new(|| BTreeSet::from_iter(state.segment_parts().map(|part| part.id())));
    for segment in removed {
        for part in segment.parts().filter(|part| !part.file().is_shared() || !used.contains(&part.id())) {
            part.set_delete_on_drop(true);
        }
        if segment.file().is_shared() {
            segment.retain_states(&[]);
        }
    }
}

/// Whether a segment has no rows, and no flush can bring any back.
pub(crate) fn is_empty(part: &Partition, stored: &Stored) -> bool {
    // Testing one row is cheaper than counting.
    stored.is_deleted(0) && stored.rows() == 0 && part.versions_in_memory(stored.segment.id()) == 0
}

/// The changes that remove the segments whose last rows `changes` deleted, on the way from one state to the next.
pub(crate) fn drop_empty_segments(before: &Catalog, changes: &[Change], after: &Catalog) -> Vec<Change> {
    let applied = changes.iter().flat_map(|change| match change {
        Change::Resolve { transaction, commit: true, .. } => before.prepared.get(transaction).map_or(&[][..], |p| &p.changes),
        change => std::slice::from_ref(change),
    });
    let removal = |change: &Change| {
        let Change::Delete { table, partition, .. } = *change else { return None };
        let part = after.table_of(table)?.partitions.get(partition)?;
        let removed: Vec<u64> = part.segments.iter().filter(|s| is_empty(part, s)).map(|s| s.segment.id()).collect();
        (!removed.is_empty()).then(|| Change::Rewrite { table, partition, through: 0, removed, segments: vec![] })
    };
    applied.filter_map(removal).collect()
}
