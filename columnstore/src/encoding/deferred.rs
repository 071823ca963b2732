//! Reads a few rows of a dictionary or run-length column without decoding all of its entries.
//!
//! The entries stay an encoded column, and filters compare decoded rows. The column is decoded once such reads have cost about as much.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::{ArrayRef, UInt32Array};
use arrow::buffer::NullBuffer;
use arrow::datatypes::DataType;
use stoa_kernels::bitpack::Affine;

use super::layout::Reader;
use super::packed::PackedBlocks;
use super::run_ends::RunEnds;
use super::values::damaged;
use super::width::PACKED;
use super::{EncodedColumn, Encoding};
use crate::disk::paged::{PAGE_BYTES, Section};
use crate::{Datum, Result};

/// Entries that are both smaller and fewer are decoded at once.
const MIN_BYTES: usize = 2 * PAGE_BYTES;
const MIN_ENTRIES: usize = 16 * PACKED;
/// Reading a row costs about as much as decoding this many entries.
const ROW_COST: usize = 4;
/// The same for the setup of a read.
const READ_COST: usize = 64;

/// A payload whose entries are not decoded.
#[derive(Debug)]
pub(super) struct Deferred {
    entries: Box<EncodedColumn>,
    positions: Positions,
    spent: AtomicUsize,
}

/// Maps rows to entries.
#[derive(Debug)]
enum Positions {
    Codes(PackedBlocks),
    RunEnds(RunEnds),
}

impl Deferred {
    /// Declines other encodings and small entries.
    pub(super) fn open(
        encoding: Encoding,
        mut reader: Reader,
        ty: &DataType,
        rows: usize,
    ) -> std::result::Result<Option<Self>, String> {
        if !matches!(encoding, Encoding::Dictionary | Encoding::RunLength) {
            return Ok(None);
        }
        let (inner, count, bytes) = reader.child_section()?;
        if (bytes.len() < MIN_BYTES && count < MIN_ENTRIES) || !(1..=rows).contains(&count) || !super::entries::may_be(inner) {
            return Ok(None);
        }
        let positions = match encoding {
            Encoding::Dictionary => Positions::Codes(PackedBlocks::open(&mut reader, rows)?),
            _ => Positions::RunEnds(RunEnds::open(&mut reader, count, rows)?),
        };
        let entries = Box::new(EncodedColumn::open_parent(inner, ty, count, bytes, Vec::new())?);
        Ok(Some(Deferred { entries, positions, spent: AtomicUsize::new(0) }))
    }

    /// Counts a read of this many rows.
    pub(super) fn should_decode(&self, rows: usize) -> bool {
        // Compressed entries decode by block.
        let cost = READ_COST + rows * if self.entries.encoding() == Encoding::Zstd { PACKED } else { ROW_COST };
        self.spent.fetch_add(cost, Ordering::Relaxed) + cost > self.entries.rows()
    }

    /// Loads the positions of some rows. Their entries load themselves.
    pub(super) fn load(&self, source: &Section, rows: Range<usize>) -> std::result::Result<(), String> {
        match &self.positions {
            Positions::Codes(codes) => codes.load(source, rows),
            Positions::RunEnds(ends) => ends.load(source, rows),
        }
    }

    fn positions(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Result<Vec<u32>> {
        let row = |at: usize| first_row + selection.map_or(at, |rows| rows[at] as usize);
        match &self.positions {
            Positions::Codes(codes) => Ok(codes.read(first_row, rows, selection, Affine::IDENTITY)),
            Positions::RunEnds(ends) => ends.runs_of((0..selection.map_or(rows, <[u32]>::len)).map(row)).map_err(damaged),
        }
    }

    /// Reads rows. The result is not a dictionary array.
    pub(super) fn read(
        &self,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let positions = self.positions(first_row, rows, selection)?;
        let mut distinct = positions.clone();
        distinct.sort_unstable();
        distinct.dedup();
        let values = self.entries.read(0, self.entries.rows(), Some(&distinct))?;
        let ranks = positions.iter().map(|position| distinct.partition_point(|other| other < position) as u32);
        Ok(arrow::compute::take(&values, &UInt32Array::new(ranks.collect(), nulls), None)?)
    }

    /// The value of a row that is not NULL.
    pub(super) fn value(&self, row: usize) -> Result<Option<Datum>> {
        self.entries.value(self.positions(row, 1, Some(&[0]))?[0] as usize)
    }
}
