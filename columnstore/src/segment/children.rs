//! Child columns: parts of a column with their own encoding, zone maps and bitmap index, which can be read alone.
//!
//! A path lists child numbers from a column of the table downwards. The children of a struct are its fields, which are NULL wherever
//! the struct is. A column that was added after the segment was written has no children.

use std::sync::Arc;

use super::Segment;
use super::blobs::BlobReader;
use super::column::Column;
use super::opened::PinnedEntry;
use crate::cache::Hold;
use crate::disk::waiting::ensure_may_wait;
use crate::{Predicate, Result, Verdict};

/// An open column and its owner.
enum Shared<'a> {
    Heap(&'a Arc<Column>),
    Cached(Arc<Column>, PinnedEntry<'a>),
}

impl Segment {
    /// The column at a path. Its first use verifies only its own bytes and those of its descendants.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn child(&self, ordinal: usize, path: &[usize]) -> Result<&Column> {
        Ok(match self.shared(ordinal, path)? {
            Shared::Heap(column) => column.as_ref(),
            Shared::Cached(column, entry) => {
                column.encoded().load_all()?;
                let (slot, _) = entry.keep().at(path, &self.def.columns[ordinal].ty).ok_or_else(|| self.no_column(ordinal))?;
                slot.borrowed.get_or_init(|| column).as_ref()
            }
        })
    }

    /// A column, which is not evicted from the cache while the result exists.
    ///
    /// # Errors
    /// As [`Segment::column`].
    #[doc(hidden)]
    pub fn pin(&self, ordinal: usize) -> Result<Arc<Column>> {
        self.pin_child(ordinal, &[])
    }

    /// The same for the column at a path.
    ///
    /// # Errors
    /// As [`Segment::column`].
    #[doc(hidden)]
    pub fn pin_child(&self, ordinal: usize, path: &[usize]) -> Result<Arc<Column>> {
        Ok(match self.shared(ordinal, path)? {
            Shared::Heap(column) => Arc::clone(column),
            Shared::Cached(column, _) => column,
        })
    }

    /// Keeps all of its columns in the cache, for a reader that pins them repeatedly.
    #[doc(hidden)]
    pub fn hold(&self) -> Hold {
        self.stored.cached.hold()
    }

    fn shared(&self, ordinal: usize, path: &[usize]) -> Result<Shared<'_>> {
        let part = self.owner(ordinal);
        let at = match part.place(ordinal) {
            Ok(at) => at,
            Err(slot) => {
                let child = path.iter().try_fold(self.on_heap(ordinal, slot)?, |parent, at| parent.children.get(*at));
                return child.map(|child| Shared::Heap(&child.column)).ok_or_else(|| self.no_column(ordinal));
            }
        };
        let entry = part.entry(ordinal, at)?;
        match part.column_of(&entry, ordinal, path) {
            Ok(column) => Ok(Shared::Cached(column, entry)),
            Err(error) => {
                let entry = part.stored.repaired_entry(entry.opened, at, error)?;
                Ok(Shared::Cached(part.column_of(&entry, ordinal, path)?, entry))
            }
        }
    }

    fn column_of(&self, entry: &PinnedEntry<'_>, ordinal: usize, path: &[usize]) -> Result<Arc<Column>> {
        let opened = entry.opened;
        self.stored.compare_stamp_if_needed(opened);
        let (slot, footer) = entry.at(path, &self.def.columns[ordinal].ty).ok_or_else(|| self.no_column(ordinal))?;
        let column = if let Some(column) = slot.column.get() {
            Ok(column)
        } else {
            ensure_may_wait()?;
            let file = opened.file.pin(self.path())?;
            entry.note_read();
            let repairs = |blob| self.page_repair(opened, ordinal, blob);
            slot.open(&BlobReader { file: &file, used: &entry.blobs, repairs: Some(&repairs) }, footer, &self.stored.cached)
        };
        opened.file.check(self.path(), &footer.extent())?;
        if opened.is_changed(entry.at) {
            return Err(self.column_error(ordinal, "its data does not match its checksum"));
        }
        column.map_err(|what| self.column_error(ordinal, &what))
    }

    /// The number of children at a path.
    ///
    /// # Errors
    /// If the footer cannot be read, or there is no such column.
    pub fn child_count(&self, ordinal: usize, path: &[usize]) -> Result<usize> {
        Ok(self.pin_footer(ordinal, path)?.get().children.len())
    }

    /// As [`Segment::verdict`], for the column at a path.
    ///
    /// # Errors
    /// As [`Segment::child_count`].
    pub fn child_verdict(&self, ordinal: usize, path: &[usize], predicate: &Predicate) -> Result<Verdict> {
        Ok(self.pin_footer(ordinal, path)?.verdict(predicate))
    }
}
