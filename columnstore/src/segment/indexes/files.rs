//! Keeps the index files of a segment in line with its definition.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use arrow::array::Array;

use crate::Result;
use crate::definition::indexes::table_indexes;
use crate::error::corrupt;
use crate::index::segment_index::{HashIndex, IndexKind};
use crate::segment::ColumnSource;
use crate::segment::Segment;

/// The index files of a segment. Those of its bases belong to the bases.
#[derive(Clone, Copy)]
pub(crate) struct IndexFiles<'a>(pub(super) &'a Segment);

impl<'a> IndexFiles<'a> {
    /// The indexes that the definition calls for, each after its owner.
    fn defined(self) -> impl Iterator<Item = (u64, (IndexKind, &'a [u32]))> {
        let def = &self.0.def;
        let unique = def.unique_keys.iter().map(|key| (IndexKind::Equality, &key.columns[..]));
        let ordered = table_indexes(def).map(move |index| (IndexKind::Ordered, index.ordered(def)));
        let all = unique.chain(ordered).filter(|(_, columns)| !columns.is_empty());
        all.map(move |(kind, columns)| (self.0.owner_of(kind, columns), (kind, columns)))
    }

    /// Those that are files.
    fn expected(self) -> BTreeMap<u64, (IndexKind, &'a [u32])> {
        let own = self.defined().filter(|(_, (_, columns))| self.0.stores_index_on(columns));
        if self.0.stored.stores_indexes() { own.collect() } else { BTreeMap::new() }
    }

    /// The owners of those that exist.
    pub(super) fn present(self) -> impl Iterator<Item = u64> {
        self.expected().into_keys().filter(move |owner| self.0.stored.has_index(*owner))
    }

    /// The owners of the legacy files that the segment may have.
    fn legacy_owners(self) -> Vec<u64> {
        let prefixes = self.0.def.index_keys().filter(|(_, columns)| !self.0.def.is_unique_key(columns));
        prefixes.map(|(_, columns)| self.0.index_owner(columns)).collect()
    }

    /// The files to build. The ordered indexes come first, because they show which hash indexes are needless.
    fn needed(self) -> impl Iterator<Item = (u64, IndexKind, &'a [u32])> {
        let mut all = Vec::from_iter(self.expected().into_iter().map(|(owner, (kind, columns))| (owner, kind, columns)));
        all.sort_by_key(|(_, kind, _)| *kind == IndexKind::Equality);
        all.into_iter().filter(move |(owner, kind, columns)| {
            let is_needless = *kind == IndexKind::Equality && self.0.is_sorted_by(columns);
            if is_needless {
                self.0.stored.indexes.needless.write().insert(*owner);
                self.0.stored.remove_indexes(|other| other == *owner);
            }
            !is_needless
        })
    }

    /// Writes the files of a new segment from its rows. After a failure the background build tries again.
    pub(crate) fn write(self, column: ColumnSource<'_>) {
        let read = |at: usize, rows: Range<usize>| Ok(column(at)?.slice(rows.start, rows.len()));
        for (owner, kind, columns) in self.needed() {
            let built = self.0.index_of(kind, columns, stoa_scheduler::checkpoint, &read);
            let _ = built.and_then(|bytes| self.0.stored.write_index(owner, &bytes));
        }
    }

    /// Removes the indexes that the definition does not have.
    pub(crate) fn remove_dropped(self) {
        let kept = Vec::from_iter(self.defined().map(|(owner, _)| owner).chain(self.legacy_owners()));
        self.0.stored.remove_indexes(|owner| !kept.contains(&owner));
    }

    /// Builds the files that are missing, and then removes the legacy ones.
    pub(crate) fn build(self) -> Result<()> {
        let stored = &self.0.stored;
        for (owner, kind, columns) in self.needed() {
            let _building = stored.indexes.building.lock();
            if stored.has_index(owner) {
                continue;
            }
            let bytes = self.0.build_index(kind, columns, stoa_scheduler::checkpoint)?;
            let _writing = stored.indexes.writing.lock();
            if !stored.has_index(owner) {
                stored.write_index(owner, &bytes)?;
            }
        }
        let legacy = self.legacy_owners();
        stored.remove_indexes(|owner| legacy.contains(&owner));
        Ok(())
    }

    pub(crate) fn are_incomplete(self) -> bool {
        self.expected().into_keys().any(|owner| self.0.stored.lacks_index(owner))
    }

    /// Takes over the files that an earlier process left, and returns their paths.
    pub(crate) fn adopt(self) -> Vec<PathBuf> {
        let (files, smallest) = (self.expected(), HashIndex::min_bytes(self.0.rows()));
        // Earlier releases stored a small sparse index in place of the hash index of a sorted key.
        let is_ordered = |owner: &u64| files.get(owner).is_some_and(|(kind, _)| *kind == IndexKind::Ordered);
        let exists = |owner: &u64| self.length(*owner).is_some_and(|length| length >= smallest || is_ordered(owner));
        let (mut found, missing): (Vec<u64>, Vec<u64>) = files.keys().copied().partition(exists);
        if !missing.is_empty() {
            found.extend(self.legacy_owners().into_iter().filter(exists));
        }
        self.0.stored.indexes.known.write().extend(&found);
        found.into_iter().map(|owner| self.0.stored.index_path(owner)).collect()
    }

    fn length(self, owner: u64) -> Option<u64> {
        self.0.stored.index_home()?.disk.length(&self.0.stored.index_path(owner)).ok()
    }

    /// The size of the files that begin with a column, including those of the bases.
    pub(crate) fn bytes(self, ordinal: usize) -> u64 {
        let files = self.expected().into_iter().filter(|(_, (_, columns))| columns.first() == Some(&(ordinal as u32)));
        let of_bases = self.0.bases().iter().map(|base| base.index_files().bytes(ordinal));
        files.filter_map(|(owner, _)| self.length(owner)).chain(of_bases).sum()
    }

    /// Verifies the files and rebuilds the damaged ones. Returns what was wrong.
    pub(crate) fn check(self) -> Vec<String> {
        let stored = &self.0.stored;
        let is_damaged = |owner: &u64| stored.map_index_with(*owner, |_| ()).is_none_or(|index| index.verify().is_err());
        let damaged: Vec<u64> = self.present().filter(is_damaged).collect();
        if !damaged.is_empty() {
            stored.remove_indexes(|owner| damaged.contains(&owner));
            // The copy is healthy without them.
            let _ = self.build();
        }
        damaged
            .into_iter()
            .map(|owner| corrupt(&stored.index_path(owner), "the index is missing or invalid").to_string())
            .collect()
    }
}
