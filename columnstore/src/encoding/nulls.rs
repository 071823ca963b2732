//! Which rows are NULL: the first section of every blob that a column has.
//!
//! ```text
//! nulls = form:u8 body          form 0: no row is NULL, no body
//!                               form 1: bit per row, 1 = not NULL, LSB first, ceil(rows/8) bytes
//!                               form 2: length:u32, a Roaring bitmap (portable format) of the rows that are NULL
//!                               form 3: every row is NULL, no body
//!                               form 4: length:u32, the body of form 1 as a zstd frame; only in cascaded blobs
//! ```
//! The writer takes the smaller of forms 1 and 2. Values of NULL rows are present in the payload, as whatever compresses best.

use arrow::buffer::{BooleanBuffer, Buffer, MutableBuffer, NullBuffer};
use roaring::RoaringBitmap;

use super::compressed::{compress, decompress_into};
use super::layout::Reader;
use super::selection::Selection;

/// The NULL rows of a column.
#[derive(Debug)]
pub(super) enum Nulls {
    /// No row.
    None,
    /// Every row.
    All,
    /// The rows whose bit is 0.
    Some(NullBuffer),
}

impl Nulls {
    /// Writes the section.
    pub(super) fn write(nulls: Option<&NullBuffer>, out: &mut Vec<u8>) {
        let Some(nulls) = nulls.filter(|n| n.null_count() > 0) else { return out.push(0) };
        if nulls.null_count() == nulls.len() {
            return out.push(3);
        }
        if let Some(roaring) = smaller_roaring(nulls) {
            out.push(2);
            out.extend((roaring.serialized_size() as u32).to_le_bytes());
            // Writing to memory does not fail.
            let _ = roaring.serialize_into(&mut *out);
            return;
        }
        out.push(1);
        out.extend(nulls.inner().bit_chunks().iter_padded().flat_map(u64::to_le_bytes).take(nulls.len().div_ceil(8)));
    }

    /// The section in form 4, if it has a bitmap.
    pub(super) fn compressed(&self) -> Result<Option<Vec<u8>>, String> {
        let Nulls::Some(nulls) = self else { return Ok(None) };
        let frame = compress(&nulls.validity()[..nulls.len().div_ceil(8)])?;
        Ok(Some([&[4][..], &(frame.len() as u32).to_le_bytes(), &frame].concat()))
    }

    /// Reads the section.
    pub(super) fn open(reader: &mut Reader, rows: usize) -> Result<Nulls, String> {
        match reader.u8()? {
            0 => Ok(Nulls::None),
            1 => {
                let bits = reader.take(rows.div_ceil(8))?;
                Ok(Nulls::Some(NullBuffer::new(BooleanBuffer::new(bits, 0, rows))))
            }
            2 => {
                let length = reader.u32()? as usize;
                let bytes = reader.take(length)?;
                let nulls = RoaringBitmap::deserialize_from(bytes.as_slice()).map_err(|e| format!("NULL bitmap: {e}"))?;
                if nulls.max().is_some_and(|row| row as usize >= rows) {
                    return Err("NULL bitmap: row out of range".into());
                }
                let mut bits = MutableBuffer::from_len_zeroed(rows.div_ceil(8));
                bits.as_slice_mut().fill(0xFF);
                for row in nulls {
                    bits.as_slice_mut()[row as usize / 8] &= !(1 << (row % 8));
                }
                Ok(Nulls::Some(NullBuffer::new(BooleanBuffer::new(bits.into(), 0, rows))))
            }
            3 => Ok(Nulls::All),
            4 => {
                let (length, mut bits) = (reader.u32()? as usize, MutableBuffer::from_len_zeroed(rows.div_ceil(8)));
                decompress_into(&reader.take(length)?, bits.as_slice_mut())?;
                Ok(Nulls::Some(NullBuffer::new(BooleanBuffer::new(bits.into(), 0, rows))))
            }
            form => Err(format!("unknown NULL encoding {form}")),
        }
    }

    /// NULL rows of a column of `rows`.
    pub(super) fn count(&self, rows: usize) -> usize {
        match self {
            Nulls::None => 0,
            Nulls::All => rows,
            Nulls::Some(nulls) => nulls.null_count(),
        }
    }

    /// Whether a row is NULL.
    pub(super) fn is_null(&self, row: usize) -> bool {
        match self {
            Nulls::None => false,
            Nulls::All => true,
            Nulls::Some(nulls) => nulls.is_null(row),
        }
    }

    /// The rows of a range, or of a selection in it.
    pub(super) fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Option<NullBuffer> {
        let count = selection.map_or(rows, <[u32]>::len);
        match self {
            Nulls::None => None,
            Nulls::All => Some(NullBuffer::new_null(count)),
            Nulls::Some(nulls) => {
                let read = match selection {
                    None => nulls.slice(first_row, rows),
                    Some(selection) if count * 64 >= rows => {
                        let valid: Vec<u64> = nulls.inner().slice(first_row, rows).bit_chunks().iter_padded().collect();
                        let mut words = vec![u64::MAX; count.div_ceil(64)];
                        stoa_kernels::probe::bitset_probe(selection, 0, &valid, &mut words);
                        NullBuffer::new(BooleanBuffer::new(words.into(), 0, count))
                    }
                    Some(selection) => {
                        NullBuffer::new(BooleanBuffer::collect_bool(count, |i| nulls.is_valid(first_row + selection[i] as usize)))
                    }
                };
                (read.null_count() > 0).then_some(read)
            }
        }
    }

    /// The same a word at a time, where that is faster. `first_row` is a multiple of 64.
    pub(super) fn read_selected(&self, first_row: usize, rows: usize, selection: &Selection) -> Option<NullBuffer> {
        let (count, mask) = (selection.rows().len(), selection.mask());
        if !matches!(self, Nulls::Some(_)) || count * 64 < rows {
            return self.read(first_row, rows, Some(selection.rows()));
        }
        let mut valid = mask.to_vec();
        self.retain(true, first_row, rows, &mut valid);
        (valid != mask)
            .then(|| NullBuffer::new(BooleanBuffer::new(stoa_kernels::scatter::compress(&valid, mask).into(), 0, count)))
    }

    /// Clears the bits of NULL rows (`valid`), or of those that are not NULL. `first_row` is a multiple of 8.
    pub(super) fn retain(&self, valid: bool, first_row: usize, rows: usize, mask: &mut [u64]) {
        match self {
            Nulls::None if valid => {}
            Nulls::All if !valid => {}
            Nulls::None | Nulls::All => mask.fill(0),
            Nulls::Some(nulls) => {
                let bits: &Buffer = nulls.buffer();
                let first = (nulls.offset() + first_row) / 8;
                let bytes = bits.as_slice().get(first..).unwrap_or_default();
                let flip = if valid { 0 } else { u64::MAX };
                let whole = (bytes.len() / 8).min(rows / 64).min(mask.len());
                let words = &bytes.as_chunks().0[..whole];
                stoa_kernels::elementwise::update_by(&mut mask[..whole], words, move |word, bits| {
                    word & (u64::from_le_bytes(bits) ^ flip)
                });
                for (i, word) in mask.iter_mut().take(rows.div_ceil(64)).enumerate().skip(whole) {
                    *word &= word_at(bytes, i * 8) ^ flip;
                }
            }
        }
    }
}

/// The NULL rows as a Roaring bitmap, if that is smaller than a bit per row.
fn smaller_roaring(nulls: &NullBuffer) -> Option<RoaringBitmap> {
    /// A container takes two bytes per member or a bit per row.
    const CONTAINER: usize = 1 << 16;
    let rows = nulls.len();
    let bytes = |first| (2 * nulls.slice(first, CONTAINER.min(rows - first)).null_count()).min(CONTAINER / 8);
    if (0..rows).step_by(CONTAINER).map(bytes).sum::<usize>() >= rows / 8 {
        return None;
    }
    let roaring = RoaringBitmap::from_sorted_iter((!nulls.inner()).set_indices().map(|row| row as u32)).ok()?;
    (roaring.serialized_size() + 4 < rows / 8).then_some(roaring)
}

/// Eight bytes as a word; bytes past the end are 0.
fn word_at(bytes: &[u8], at: usize) -> u64 {
    let tail = bytes.get(at..).unwrap_or_default();
    match tail.first_chunk() {
        Some(word) => u64::from_le_bytes(*word),
        None => tail.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    }
}
