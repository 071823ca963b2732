//! The bit-packed integers of a column, for operators that compute on them without decoding values.

use arrow::array::ArrayRef;

use super::EncodedColumn;
use super::body::Body;
use super::packed::PackedBlocks;
use crate::BLOCK_ROWS;

/// An unsigned code per row. The codes of NULL rows are arbitrary.
#[derive(Clone, Copy, Debug)]
pub struct PackedCodes<'a> {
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
    /// The low 32 bits of the codes of a block, which must exist.
    pub fn unpack(&self, block: usize, out: &mut [i32; BLOCK_ROWS]) {
        self.blocks.decode_i32(block, 0, out);
    }
}

impl EncodedColumn {
    /// The codes of a bit-packed or dictionary column.
    #[must_use]
    pub fn codes(&self) -> Option<PackedCodes<'_>> {
        match &self.body {
            Body::BitPacked(body) => {
                let mapping = CodeMapping::Linear { base: body.frame.base, step: body.frame.divisor };
                Some(PackedCodes { blocks: &body.blocks, mapping })
            }
            Body::Dictionary(body) => Some(PackedCodes { blocks: &body.codes, mapping: CodeMapping::Entries(body.entries()) }),
            _ => None,
        }
    }

    /// The rows of a block that are not NULL. Bits past the last row are arbitrary.
    pub fn validity(&self, block: usize, out: &mut [u64; BLOCK_ROWS / 64]) {
        out.fill(u64::MAX);
        self.nulls.retain(true, block * BLOCK_ROWS, BLOCK_ROWS, out);
    }
}
