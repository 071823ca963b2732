//! Rows in memory as a segment. Each column is encoded, and each index built, on first use.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use arrow::array::ArrayRef;
use roaring::RoaringBitmap;
use stoa_types::KeyColumn;

use super::stored::{SegmentSource, StoredSegment};
use super::{ColumnPlace, FileFingerprint, Segment};
use crate::definition::TableDef;
use crate::definition::collation::comparison_key;
use crate::index::key_index::KeyIndex;

/// Columns of canonical types, and the indexes that were built on them.
pub(crate) struct IndexedRows {
    pub(super) columns: Arc<[ArrayRef]>,
    /// An append-only list, so that readers take no lock.
    indexes: OnceLock<Box<Entry>>,
}

struct Entry {
    key: Vec<KeyColumn>,
    index: KeyIndex,
    next: OnceLock<Box<Entry>>,
}

impl IndexedRows {
    pub(crate) fn new(columns: Arc<[ArrayRef]>) -> IndexedRows {
        IndexedRows { columns, indexes: OnceLock::new() }
    }

    /// The index on these columns.
    pub(crate) fn index(&self, key: impl Iterator<Item = KeyColumn> + Clone) -> &KeyIndex {
        self.index_or(key.clone(), move || {
            KeyIndex::of(&key.clone().map(|c| comparison_key(c, &self.columns[c.ordinal as usize])).collect::<Vec<_>>())
        })
    }

    /// The same, made by `build` if it is missing.
    pub(crate) fn index_or(
        &self,
        key: impl IntoIterator<Item = KeyColumn, IntoIter: Clone>,
        build: impl Fn() -> KeyIndex,
    ) -> &KeyIndex {
        let key = key.into_iter();
        let mut slot = &self.indexes;
        loop {
            let entry =
                slot.get_or_init(|| Box::new(Entry { key: key.clone().collect(), index: build(), next: OnceLock::new() }));
            if entry.key.iter().copied().eq(key.clone()) {
                return &entry.index;
            }
            slot = &entry.next;
        }
    }

    /// The columns of each index that was built.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &[KeyColumn]> {
        std::iter::successors(self.indexes.get(), |entry| entry.next.get()).map(|entry| &entry.key[..])
    }
}

impl Segment {
    /// A segment without a file and a number.
    pub(crate) fn in_memory(def: &Arc<TableDef>, memory: &Arc<IndexedRows>) -> Segment {
        let path = PathBuf::from(["rows of table '", &def.name, "' in memory"].concat());
        let rows = memory.columns.first().map_or(0, |column| column.len());
        let stored = StoredSegment::new(0, rows, 0, path, SegmentSource::Memory, FileFingerprint::default());
        let mut segment = Segment::through(Arc::new(stored), def, None);
        segment.places = memory.columns.iter().map(|_| ColumnPlace::Heap(OnceLock::new())).collect();
        segment.memory = Some(Arc::clone(memory));
        segment
    }

    /// Whether its rows are not in a file yet.
    #[doc(hidden)]
    #[must_use]
    pub fn is_in_memory(&self) -> bool {
        self.memory.is_some()
    }

    /// A flat column of rows in memory. Runs are soon joined with others, so encoding one to read a few rows does not pay.
    #[doc(hidden)]
    #[must_use]
    pub fn unencoded(&self, ordinal: usize) -> Option<&ArrayRef> {
        self.memory.as_ref()?.columns.get(ordinal).filter(|column| !column.data_type().is_nested())
    }

    /// As [`Segment::index_rows`], for rows in memory too. The hashes are distinct.
    #[must_use]
    pub fn candidates(&self, key: &[u32], hashes: &[u64], most: usize) -> Option<Vec<u32>> {
        if self.is_in_memory() { self.live_candidates(key, hashes, most, None) } else { self.index_rows(key, hashes, most) }
    }

    /// The same without deleted rows. In memory, where a row that is often updated has many versions, they do not count toward `most`.
    /// A stored segment may have no hash index but those of its unique keys.
    #[doc(hidden)]
    #[must_use]
    pub fn live_candidates(&self, key: &[u32], hashes: &[u64], most: usize, deleted: Option<&RoaringBitmap>) -> Option<Vec<u32>> {
        let is_live = |row: &u32| deleted.is_none_or(|deleted| !deleted.contains(*row));
        let Some(memory) = &self.memory else {
            let mut rows = self.hashed_rows(key, hashes, most, !self.stored.stores_indexes() && self.def.is_unique_key(key))?;
            rows.retain(is_live);
            return Some(rows);
        };
        let index = memory.index(self.def.key_columns(key));
        let mut rows: Vec<u32> =
            hashes.iter().flat_map(|hash| index.rows(*hash)).copied().filter(is_live).take(most.saturating_add(1)).collect();
        rows.sort_unstable();
        (rows.len() <= most).then_some(rows)
    }
}
