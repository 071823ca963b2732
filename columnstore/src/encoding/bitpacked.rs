//! Frame of reference and bit-packing.
//!
//! ```text
//! bitpacked = base:i128 divisor:u64 packed        value = base + divisor * (block base + packed value)
//! ```
//! The base is the column's smallest value, the divisor the greatest common divisor of all differences to it.

use super::condition::IntCondition;
use super::layout::Reader;
use super::packed::{self, PackedBlocks};
use super::residual::{Frame, Integer, ResidualCondition, Residuals, value};
use super::width::{PACKED, WORDS};

/// A bit-packed column.
#[derive(Debug)]
pub(super) struct BitPacked {
    pub(super) frame: Frame,
    pub(super) blocks: PackedBlocks,
}

/// Bytes that [`write`] takes.
pub(super) fn size(residuals: &Residuals) -> usize {
    24 + packed::size(&residuals.values, true)
}

/// Writes the payload.
pub(super) fn write(residuals: &Residuals, out: &mut Vec<u8>) {
    residuals.frame.write(out);
    packed::write(&residuals.values, true, out);
}

impl BitPacked {
    /// Reads and checks the payload.
    pub(super) fn open(reader: &mut Reader, rows: usize) -> Result<Self, String> {
        Ok(BitPacked { frame: Frame::open(reader)?, blocks: PackedBlocks::open(reader, rows)? })
    }

    /// Its parameters, for EXPLAIN and `stoa inspect`.
    pub(super) fn describe(&self) -> String {
        format!("{}{}", self.blocks.describe(), self.frame.describe())
    }

    /// Reads rows.
    pub(super) fn read<T: Integer>(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Vec<T> {
        T::read(&self.blocks, &self.frame, first_row, rows, selection)
    }

    /// The value of a row.
    pub(super) fn value(&self, row: usize) -> i128 {
        value(&self.frame, self.blocks.get(row / PACKED, row % PACKED))
    }

    /// No value of these blocks is further from zero.
    pub(super) fn magnitude(&self, blocks: std::ops::Range<usize>) -> i128 {
        let Frame { base, divisor } = self.frame;
        let highest = |block| base.saturating_add(i128::from(self.blocks.max(block)).saturating_mul(divisor.into()));
        blocks.map(highest).fold(base.saturating_abs(), i128::max)
    }

    /// A condition in this column's domain.
    pub(super) fn condition(&self, condition: &IntCondition) -> ResidualCondition {
        self.frame.condition(condition)
    }

    /// Which rows of a block pass.
    pub(super) fn mask(&self, condition: &ResidualCondition, block: usize, current: &[u64], out: &mut [u64; WORDS]) {
        condition.packed(&self.frame, &self.blocks, block, current, out);
    }
}
