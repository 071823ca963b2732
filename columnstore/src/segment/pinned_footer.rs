//! Access to the footer entries of a segment's columns, which are evictable.

use std::ops::Deref;

use super::column::footer_verdict;
use super::footer::ColumnFooter;
use super::opened::{Opened, PinnedEntry};
use super::stored::StoredSegment;
use super::{Segment, StoredColumn};
use crate::disk::waiting::ensure_may_wait;
use crate::{Error, Predicate, Result, Verdict, Zone};

/// The footer entry of a top-level column.
pub(super) enum FooterRef<'a> {
    Heap(&'a ColumnFooter),
    File(PinnedEntry<'a>),
}

impl Deref for FooterRef<'_> {
    type Target = ColumnFooter;

    fn deref(&self) -> &ColumnFooter {
        match self {
            FooterRef::Heap(footer) => footer,
            FooterRef::File(entry) => &entry.footer,
        }
    }
}

/// The footer entry of a column or child column, which is not evicted from the cache while this exists.
pub struct PinnedFooter<'a> {
    top: FooterRef<'a>,
    /// It exists.
    path: Vec<usize>,
}

impl<'a> PinnedFooter<'a> {
    pub(super) fn get(&self) -> &ColumnFooter {
        self.path.iter().fold(&self.top, |parent, at| &parent.children[*at])
    }

    /// Pins it for the life of the segment.
    pub(super) fn keep(self) -> &'a ColumnFooter {
        let top = match self.top {
            FooterRef::Heap(footer) => footer,
            FooterRef::File(entry) => &entry.keep().footer,
        };
        self.path.iter().fold(top, |parent, at| &parent.children[*at])
    }

    /// The zone map of the segment.
    #[must_use]
    pub fn zone(&self) -> &Zone {
        &self.get().zone
    }

    /// The verdict of that zone map about a predicate.
    #[must_use]
    pub fn verdict(&self, predicate: &Predicate) -> Verdict {
        footer_verdict(self.get(), predicate)
    }

    /// Its encoding, sizes and statistics.
    #[must_use]
    pub fn stored(&self) -> StoredColumn<'_> {
        self.get().stored()
    }
}

impl ColumnFooter {
    pub(super) fn stored(&self) -> StoredColumn<'_> {
        let (ColumnFooter { encoding, raw_bytes, zone, distinct, .. }, [data, block_zones, index_bytes]) = (self, self.sizes());
        StoredColumn {
            encoding: *encoding,
            raw_bytes: *raw_bytes,
            bytes: data + block_zones,
            index_bytes,
            zone,
            distinct: *distinct,
        }
    }
}

impl StoredSegment {
    /// The entry of the column at a place of the file, which is repaired if necessary.
    fn entry(&self, at: usize) -> Result<PinnedEntry<'_>> {
        let opened = self.current().map_or_else(|| ensure_may_wait().and_then(|()| self.opened()), Ok)?;
        opened.entry(&self.path, at, &self.cached).or_else(|error| self.repaired_entry(opened, at, error))
    }

    /// The same after a read error.
    pub(super) fn repaired_entry(&self, failed: &Opened, at: usize, error: Error) -> Result<PinnedEntry<'_>> {
        ensure_may_wait()?;
        self.recover(Some(failed), error)?.entry(&self.path, at, &self.cached)
    }
}

impl Segment {
    /// The footer entry of the column at a path; see [`Segment::child`].
    ///
    /// # Errors
    /// If the footer cannot be read, or there is no such column.
    #[doc(hidden)]
    pub fn pin_footer(&self, ordinal: usize, path: &[usize]) -> Result<PinnedFooter<'_>> {
        let top = self.footer(ordinal)?;
        path.iter().try_fold(&*top, |parent, at| parent.children.get(*at)).ok_or_else(|| self.no_column(ordinal))?;
        Ok(PinnedFooter { top, path: path.to_vec() })
    }

    pub(super) fn footer(&self, ordinal: usize) -> Result<FooterRef<'_>> {
        let part = self.owner(ordinal);
        Ok(match part.place(ordinal) {
            Ok(at) => FooterRef::File(part.entry(ordinal, at)?),
            Err(slot) => FooterRef::Heap(&self.on_heap(ordinal, slot)?.footer),
        })
    }

    /// The entry of a column that is at this place of the file.
    pub(super) fn entry(&self, ordinal: usize, at: usize) -> Result<PinnedEntry<'_>> {
        let column = self.def.columns.get(ordinal).ok_or_else(|| self.no_column(ordinal))?;
        let entry = self.stored.entry(at)?;
        if !self.def.layout.can_read(&entry.footer.ty, &column.ty) {
            return Err(self.column_error(ordinal, &format!("it has type {} instead of {}", entry.footer.ty, column.ty)));
        }
        Ok(entry)
    }
}
