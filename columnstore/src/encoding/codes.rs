//! The bit-packed integers of a column, for operators that compute on them without decoding values.

use arrow::array::ArrayRef;

use super::EncodedColumn;
use super::body::Body;
use super::loading::Used;
use super::packed::PackedBlocks;
use crate::BLOCK_ROWS;

/// An unsigned code per row. The codes of NULL rows are arbitrary.
#[derive(Clone, Copy, Debug)]
pub struct PackedCodes<'a> {
    column: &'a EncodedColumn,
    blocks: &'a PackedBlocks,
    /// How codes map to values.
    pub mapping: CodeMapping<'a>,
}

/// How [`PackedCodes`] map to values.
#[derive(Clone, Copy, Debug)]
pub enum CodeMapping<'a> {
    /// Frame of reference: `base + step * code`.
    Linear {
        /// The value of code 0.
        base: i128,
        /// At least 1.
        step: u64,
    },
    /// Positions in a dictionary.
    Entries(&'a ArrayRef),
}

impl PackedCodes<'_> {
    /// Loads some rows of [`EncodedColumn::lazy_codes`]. Returns false if they are damaged, and must be read from the column.
    #[doc(hidden)]
    #[must_use]
    pub fn load(&self, first_row: usize, rows: usize) -> bool {
        self.column.load(first_row..first_row + rows, Used::All).is_ok_and(|loaded| std::ptr::eq(loaded, self.column))
    }

    /// The low 32 bits of the codes of a block, which must exist.
    pub fn unpack(&self, block: usize, out: &mut [i32; BLOCK_ROWS]) {
        self.blocks.decode_i32(block, 0, out);
    }
}

impl EncodedColumn {
    /// The codes of a bit-packed or dictionary column.
    #[must_use]
    pub fn codes(&self) -> Option<PackedCodes<'_>> {
        self.lazy_codes().and_then(|_| self.load_all().ok()?.lazy_codes())
    }

    /// The same, for a caller that calls [`PackedCodes::load`] before it unpacks a block.
    #[doc(hidden)]
    #[must_use]
    pub fn lazy_codes(&self) -> Option<PackedCodes<'_>> {
        let column = self.with_dictionary()?;
        match &column.body {
            Body::BitPacked(body) => {
                let mapping = CodeMapping::Linear { base: body.frame.base, step: body.frame.divisor };
                Some(PackedCodes { column, blocks: &body.blocks, mapping })
            }
            // The entries have the stored type.
            _ if self.wide.is_some() => None,
            Body::Dictionary(body) => {
                Some(PackedCodes { column, blocks: &body.codes, mapping: CodeMapping::Entries(body.entries()) })
            }
            _ => None,
        }
    }

    /// The rows of a block that are not NULL. Bits past the last row are arbitrary.
    pub fn validity(&self, block: usize, out: &mut [u64; BLOCK_ROWS / 64]) {
        out.fill(u64::MAX);
        // Callers have the codes of the column, so it is open.
        if let Ok(nulls) = self.nulls() {
            nulls.retain(true, block * BLOCK_ROWS, BLOCK_ROWS, out);
        }
    }
}
