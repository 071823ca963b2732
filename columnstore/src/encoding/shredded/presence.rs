//! Sparse children store only the rows that have a value. A presence child maps the rows of the parent to theirs.
//!
//! That child is a constant column whose NULL rows are the *present* ones, since few NULLs are stored as a Roaring bitmap.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, UInt32Array, new_null_array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::take;
use arrow::datatypes::DataType;

use super::schema::expect;
use crate::encoding::EncodedColumn;
use crate::encoding::values::damaged;
use crate::{BLOCK_ROWS, Result};

/// The rows of a segment to read.
#[derive(Clone, Copy, Debug)]
pub struct RowSpan<'a> {
    /// The start of a range of rows.
    pub first: usize,
    /// Its length.
    pub rows: usize,
    /// The selected rows, ascending and relative to `first`; `None` selects all.
    pub selection: Option<&'a [u32]>,
}

impl RowSpan<'_> {
    /// The number of selected rows.
    #[must_use]
    pub fn count(self) -> usize {
        self.selection.map_or(self.rows, <[u32]>::len)
    }

    pub(super) fn read(self, column: &EncodedColumn) -> Result<ArrayRef> {
        if self.count() == 0 { Ok(new_null_array(&column.ty, 0)) } else { column.read(self.first, self.rows, self.selection) }
    }
}

#[derive(Debug)]
pub(super) struct Presence {
    absent: BooleanBuffer,
    /// The number of present rows before each block.
    ranks: Vec<u32>,
}

impl Presence {
    pub fn to_array(present: &BooleanBuffer) -> ArrayRef {
        Arc::new(BooleanArray::new(BooleanBuffer::new_unset(present.len()), Some(NullBuffer::new(!present))))
    }

    pub fn open(child: Arc<EncodedColumn>, rows: usize) -> Result<Presence> {
        let nulls = expect(child, &DataType::Boolean, rows)?.nulls()?.read(0, rows, None);
        let absent = nulls.ok_or_else(|| damaged("empty sparse column"))?.into_inner();
        let mut presence = Presence { absent, ranks: vec![0] };
        for block in 0..rows / BLOCK_ROWS {
            presence.ranks.push(presence.ranks[block] + presence.count(block * BLOCK_ROWS, BLOCK_ROWS) as u32);
        }
        Ok(presence)
    }

    fn count(&self, first: usize, rows: usize) -> usize {
        rows - self.absent.inner().count_set_bits_offset(self.absent.offset() + first, rows)
    }

    /// The number of present rows before a row.
    pub fn rank(&self, row: usize) -> usize {
        self.ranks[row / BLOCK_ROWS] as usize + self.count(row - row % BLOCK_ROWS, row % BLOCK_ROWS)
    }

    /// The present rows of a range, as a mask.
    pub fn words(&self, first: usize, rows: usize) -> Vec<u64> {
        let absent = self.absent.slice(first, rows);
        let mut words: Vec<u64> = absent.bit_chunks().iter_padded().take(rows.div_ceil(64)).map(|word| !word).collect();
        stoa_kernels::mask::clear_tail(&mut words, rows);
        words
    }

    /// Calls `read` with the rows of the sparse child that belong to a span of the parent.
    pub fn compact<T>(&self, span: RowSpan<'_>, read: impl FnOnce(RowSpan<'_>) -> Result<T>) -> Result<T> {
        let first = self.rank(span.first);
        let selection = span.selection.map(|selection| {
            let words = self.words(span.first, span.rows);
            let (mut rows, mut count, mut word, mut before) = (vec![0; selection.len()], 0, 0, 0);
            for &row in selection {
                while word < row as usize / 64 {
                    before += words[word].count_ones();
                    word += 1;
                }
                rows[count] = before + (words[word] & !(u64::MAX << (row % 64))).count_ones();
                count += (words[word] >> (row % 64) & 1) as usize;
            }
            rows.truncate(count);
            rows
        });
        read(RowSpan { first, rows: self.rank(span.first + span.rows) - first, selection: selection.as_deref() })
    }

    /// The same, with NULLs inserted for the absent rows.
    pub fn read(&self, span: RowSpan<'_>, read: impl FnOnce(RowSpan<'_>) -> Result<ArrayRef>) -> Result<ArrayRef> {
        let present = match span.selection {
            None => !&self.absent.slice(span.first, span.rows),
            Some(rows) => BooleanBuffer::collect_bool(rows.len(), |at| !self.absent.value(span.first + rows[at] as usize)),
        };
        expand(&self.compact(span, read)?, present)
    }
}

/// Spreads values over the rows that are set. The others are NULL.
pub(super) fn expand(values: &ArrayRef, present: BooleanBuffer) -> Result<ArrayRef> {
    if values.len() == present.len() {
        return Ok(Arc::clone(values));
    }
    if values.is_empty() {
        return Ok(new_null_array(values.data_type(), present.len()));
    }
    let mut indices = vec![0; present.len()];
    present.set_indices().zip(0..).for_each(|(row, index)| indices[row] = index);
    Ok(take(values, &UInt32Array::new(indices.into(), Some(NullBuffer::new(present))), None)?)
}
