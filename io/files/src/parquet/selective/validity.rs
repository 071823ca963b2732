//! The definition levels of a page. NULLs have no stored value, so they map rows to value indexes.

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use stoa_kernels::hybrid::{Cursor, Run};
use stoa_kernels::mask;
use stoa_kernels::scatter::compress;

use super::Rows;
use super::vectors::words;

/// The non-NULL rows of a page.
pub(super) struct Validity {
    bits: BooleanBuffer,
    /// The same in words, each with the number of values before it.
    words: Vec<(u64, usize)>,
}

/// Decodes the levels of a flat optional column.
pub(super) fn decode_levels(levels: &[u8], rows: usize) -> Option<BooleanBuffer> {
    let (mut cursor, mut bits) = (Cursor::new(1)?, BooleanBufferBuilder::new(rows));
    while bits.len() < rows {
        let (run, count) = cursor.next_run(levels)?;
        let count = count.min(rows - bits.len());
        match run {
            Run::Repeated(level @ (0 | 1)) => bits.append_n(count, level == 1),
            Run::Repeated(_) => return None,
            Run::Packed(at) => bits.append_packed_range(0..count, &levels[at..]),
        }
    }
    Some(bits.finish())
}

impl Validity {
    /// `None` if no row is NULL.
    pub fn new(bits: BooleanBuffer) -> Option<Validity> {
        if bits.count_set_bits() == bits.len() {
            return None;
        }
        let (chunks, mut words, mut before) = (bits.bit_chunks(), Vec::with_capacity(bits.len() / 64 + 1), 0);
        for word in chunks.iter().chain([chunks.remainder_bits()]) {
            words.push((word, before));
            before += word.count_ones() as usize;
        }
        Some(Validity { bits, words })
    }

    fn values_before(&self, row: usize) -> usize {
        let (word, before) = self.words[row / 64];
        before + (word & ((1 << (row % 64)) - 1)).count_ones() as usize
    }

    /// The values of some rows. Appends a bit for each row to `valid`.
    pub fn values(&self, rows: &Rows<'_>, valid: &mut BooleanBufferBuilder) -> Rows<'static> {
        let (first, range) = (rows.range.start, self.values_before(rows.range.start)..self.values_before(rows.range.end));
        let Some(selection) = rows.selection.as_deref() else {
            valid.append_buffer(&self.bits.slice(first, rows.range.len()));
            return Rows::all(range);
        };
        let selected = rows.mask.clone().unwrap_or_else(|| {
            let mut selected = vec![0; mask::words(rows.range.len())];
            for row in selection {
                selected[*row as usize / 64] |= 1 << (row % 64);
            }
            selected
        });
        let present = words(&self.bits.slice(first, rows.range.len()));
        valid.append_buffer(&BooleanBuffer::new(compress(&present, &selected).into(), 0, selection.len()));
        let (mut values, mut indexes) = (compress(&selected, &present), vec![]);
        values.resize(mask::words(range.len()), 0);
        mask::to_selection(&values, &mut indexes);
        Rows { range, selection: Some(indexes.into()), mask: Some(values) }
    }
}
