//! Child columns: parts of a column with their own encoding, zone maps and bitmap index, which can be read alone.
//!
//! A path lists child numbers from a column of the table downwards. The children of a struct are its fields, which are NULL wherever
//! the struct is. A column that was added after the segment was written has no children.

use std::sync::Arc;

use super::Segment;
use super::column::{Column, footer_verdict};
use super::footer::ColumnFooter;
use super::opened::ColumnSlot;
use crate::cache::Hold;
use crate::{Predicate, Result, Verdict};

/// An open column and its owner.
enum Shared<'a> {
    Heap(&'a Arc<Column>),
    Cached(Arc<Column>, &'a ColumnSlot),
}

impl Segment {
    /// The column at a path. Its first use verifies only its own bytes and those of its descendants.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn child(&self, ordinal: usize, path: &[usize]) -> Result<&Column> {
        Ok(match self.shared(ordinal, path)? {
            Shared::Heap(column) => column.as_ref(),
            Shared::Cached(column, slot) => {
                column.encoded().load_all()?;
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
        let footer = self.child_footer(ordinal, path)?;
        let opened = part.stored.opened()?;
        let read = |opened| part.column_of(opened, footer, at, ordinal, path).map(|(column, slot)| Shared::Cached(column, slot));
        read(opened).or_else(|error| read(part.stored.recover(Some(opened), error)?))
    }

    /// The number of children at a path.
    ///
    /// # Errors
    /// If the footer cannot be read, or there is no such column.
    pub fn child_count(&self, ordinal: usize, path: &[usize]) -> Result<usize> {
        Ok(self.child_footer(ordinal, path)?.children.len())
    }

    /// As [`Segment::verdict`], for the column at a path.
    ///
    /// # Errors
    /// As [`Segment::child_count`].
    pub fn child_verdict(&self, ordinal: usize, path: &[usize], predicate: &Predicate) -> Result<Verdict> {
        Ok(footer_verdict(self.child_footer(ordinal, path)?, predicate))
    }

    pub(super) fn child_footer(&self, ordinal: usize, path: &[usize]) -> Result<&ColumnFooter> {
        path.iter().try_fold(self.footer(ordinal)?, |parent, at| parent.children.get(*at)).ok_or_else(|| self.no_column(ordinal))
    }
}
