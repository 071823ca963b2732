//! The `ends` of a [run-length](super::runlength) column. The base of each block is the end of its first run, so a row is found
//! without decoding other blocks.

use std::ops::Range;

use super::layout::Reader;
use super::packed::PackedBlocks;
use super::width::PACKED;
use crate::disk::paged::Section;

/// The packed row after each run. A block is checked when it is decoded.
#[derive(Debug)]
pub(super) struct RunEnds {
    packed: PackedBlocks,
    runs: usize,
    rows: usize,
}

impl RunEnds {
    pub(super) fn open(reader: &mut Reader, runs: usize, rows: usize) -> Result<RunEnds, String> {
        if runs == 0 && rows > 0 {
            return Err(NOT_COVERED.into());
        }
        Ok(RunEnds { packed: PackedBlocks::open(reader, runs)?, runs, rows })
    }

    /// The block with the last run that ends at or before a row. The run of the row is in it, or is the first of the next.
    fn block_of(&self, row: usize) -> usize {
        self.packed.frames().partition_point(|block| block.base <= row as u64).saturating_sub(1)
    }

    /// Loads the ends that [`RunEnds::runs_of`] needs for a non-empty range of rows.
    pub(super) fn load(&self, source: &Section, rows: Range<usize>) -> Result<(), String> {
        let [first, last] = [rows.start, rows.end - 1].map(|row| self.block_of(row));
        self.packed.load(source, first * PACKED..(last.max(first) + 1) * PACKED)
    }

    /// Decodes a block, and returns the number of its runs.
    fn decode(&self, block: usize, out: &mut [u64; PACKED]) -> Result<usize, String> {
        self.packed.decode(block, out);
        let ends = &out[..PACKED.min(self.runs - block * PACKED)];
        let (last, rows) = (ends[ends.len() - 1], self.rows as u64);
        let continues = self.packed.frames().get(block + 1).map_or(last == rows, |next| last < next.base && last < rows);
        // Without an early exit, the loop vectorizes. Ends have 32 bits, so a wrapped difference has higher ones.
        let steps = ends.iter().zip(&ends[1..]).fold(ends[0], |all, (a, b)| all | b.wrapping_sub(*a).wrapping_sub(1));
        let is_valid = continues && ends[0] == self.packed.base(block) && steps >> 32 == 0;
        if is_valid { Ok(ends.len()) } else { Err(NOT_COVERED.into()) }
    }

    /// All ends.
    pub(super) fn all(&self) -> Result<Vec<u32>, String> {
        let (mut ends, mut decoded) = (Vec::with_capacity(self.runs), [0; PACKED]);
        for block in 0..self.packed.blocks() {
            let runs = self.decode(block, &mut decoded)?;
            ends.extend(decoded[..runs].iter().map(|end| *end as u32));
        }
        Ok(ends)
    }

    /// The run of each of some ascending rows.
    pub(super) fn runs_of(&self, rows: impl Iterator<Item = usize>) -> Result<Vec<u32>, String> {
        let (mut known, mut runs, mut decoded) = (None, 0, [0; PACKED]);
        let run_of = |row: usize| {
            let block = self.block_of(row);
            if known.replace(block) != Some(block) {
                runs = self.decode(block, &mut decoded)?;
            }
            Ok((block * PACKED + decoded[..runs].partition_point(|end| *end <= row as u64)) as u32)
        };
        rows.map(run_of).collect()
    }
}

const NOT_COVERED: &str = "runs do not cover the rows";
