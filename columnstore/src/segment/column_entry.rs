//! What is known of one column of an open file: its footer entry, its verified pages, and the column itself while it is cached.
//!
//! An entry is decoded from the mapped footer on first use. It is evicted after its column, so a file of any width leaves only a few
//! bytes per column on the heap.

use std::sync::{Arc, OnceLock};

use arrow::datatypes::DataType;

use super::Column;
use super::blobs::{BlobReader, UsedBlobs};
use super::footer::ColumnFooter;
use crate::cache::{Cached, Evictable, Group};

/// See the module.
pub(super) struct ColumnEntry {
    pub footer: ColumnFooter,
    slot: ColumnSlot,
    pub blobs: UsedBlobs,
    /// Whether no earlier entry has read the column, so that `blobs` has all pages that were ever used. Set by the first read.
    pub has_all_pages: OnceLock<bool>,
}

impl ColumnEntry {
    pub fn new(footer: ColumnFooter) -> ColumnEntry {
        ColumnEntry { slot: ColumnSlot::new(&footer), footer, blobs: UsedBlobs::default(), has_all_pages: OnceLock::new() }
    }

    /// The slot and the footer entry of the column at a path, which is read in the type `ty` if it is at the top.
    pub fn at(&self, path: &[usize], ty: &DataType) -> Option<(&ColumnSlot, &ColumnFooter)> {
        let top = (self.slot.of_type(&self.footer, ty), &self.footer);
        path.iter().try_fold(top, |(slot, footer), at| slot.children.get(*at).zip(footer.children.get(*at)))
    }
}

impl Evictable for Column {}

impl Evictable for ColumnEntry {
    fn is_in_use(&self) -> bool {
        self.slot.has_columns()
    }
}

/// A column and its children, each opened on first use and after an eviction.
pub(super) struct ColumnSlot {
    pub column: Cached<Column>,
    /// The pin of a column that was borrowed from the segment.
    pub borrowed: OnceLock<Arc<Column>>,
    children: Vec<ColumnSlot>,
    /// The type in which it is read, if that is wider than the stored one.
    wide: Option<DataType>,
    /// The same column in another type. Snapshots from before and after a widening share the file.
    next: OnceLock<Box<ColumnSlot>>,
}

impl ColumnSlot {
    pub fn new(footer: &ColumnFooter) -> ColumnSlot {
        ColumnSlot {
            column: Cached::default(),
            borrowed: OnceLock::new(),
            wide: None,
            next: OnceLock::new(),
            children: footer.children.iter().map(ColumnSlot::new).collect(),
        }
    }

    /// The slot that reads a top-level column in the type of its table.
    fn of_type(&self, footer: &ColumnFooter, ty: &DataType) -> &ColumnSlot {
        if !ty.is_numeric() || self.wide.as_ref().unwrap_or(&footer.ty) == ty {
            return self;
        }
        self.next.get_or_init(|| Box::new(ColumnSlot { wide: Some(ty.clone()), ..ColumnSlot::new(footer) })).of_type(footer, ty)
    }

    /// Opens the column with its descendants; `Err` describes the damage.
    pub fn open(&self, blobs: &BlobReader<'_>, footer: &ColumnFooter, group: &Group) -> Result<Arc<Column>, String> {
        if let Some(column) = self.column.get() {
            return Ok(column);
        }
        let children = self.children.iter().zip(&footer.children).map(|(slot, footer)| slot.open(blobs, footer, group));
        let children = children.collect::<Result<Vec<_>, _>>()?;
        let mut column = Column::open(blobs, footer, &children.iter().map(Arc::as_ref).collect::<Vec<_>>())?;
        if let Some(ty) = &self.wide {
            Arc::get_mut(&mut column.encoded).ok_or("it cannot be widened")?.widen_to(ty);
        }
        Ok(self.column.insert(column, open_bytes(footer), group))
    }

    fn has_columns(&self) -> bool {
        self.column.is_present() || self.children.iter().chain(self.next.get().map(Box::as_ref)).any(ColumnSlot::has_columns)
    }
}

/// Estimates the heap memory of an open column: its block directories and NULL bitmap. Decoded values are charged separately.
fn open_bytes(footer: &ColumnFooter) -> usize {
    const COLUMN_BYTES: usize = 2 << 10;
    const BLOCK_BYTES: usize = 24;
    let rows = footer.zone.rows as usize;
    let nulls = if (1..footer.zone.rows).contains(&footer.zone.nulls) { rows / 8 } else { 0 };
    COLUMN_BYTES + BLOCK_BYTES * (rows / crate::BLOCK_ROWS) + nulls
}
