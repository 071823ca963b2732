//! A bitmap index: for each distinct value of a segment's column, the Roaring bitmap of the rows that have it.
//!
//! ```text
//! 0   u32  distinct values
//! 4   u8   encoding of the values
//! 5        zeros to 8
//! 8   u32  bytes of the encoded values
//! 12  u32  zero
//! 16       per value: u32 rows, u32 bytes of its bitmap
//!          zeros to a multiple of 64
//!          the values, encoded as a column
//!          the bitmaps one after the other (portable Roaring format)
//! ```
//! All numbers are little-endian. NULLs are in no bitmap.

use std::sync::OnceLock;

use arrow::array::{Array, ArrayRef, UInt32Array};
use arrow::datatypes::DataType;
use roaring::RoaringBitmap;

use super::distinct::{Codes, NULL_CODE};
use crate::cache::Charged;
use crate::disk::paged::Section;
use crate::encoding::{Encoded, EncodedColumn, Encoding, encode};
use crate::values::widening::{widen, widens};
use crate::{Error, Predicate, Result};

/// Distinct values up to which the writer considers an index that was not declared.
pub(crate) const AUTO_VALUES: usize = 64;
/// Distinct values up to which a declared index is built.
pub(crate) const DECLARED_VALUES: usize = 4096;
/// Rows below which a segment gets no index of the writer's own accord.
pub(crate) const AUTO_ROWS: usize = 16 * 1024;
/// A filter uses the index if at most one in this many rows passes; otherwise comparing packed values is faster.
const SELECTIVITY: u64 = 32;

const HEADER: usize = 16;
const ENTRY: usize = 8;
const INDEX_MISMATCH: &str = "its bitmap index does not match its checksum";

/// Whether the index of these codes has at most `limit` bytes, without building it. A Roaring container of 2^16 rows holds a value's rows
/// as an array (2 bytes a row), as runs (4 bytes a run) or as bits (8 KiB).
pub(crate) fn fits(codes: &Codes, limit: usize) -> bool {
    let values = codes.representatives.len();
    let mut total = HEADER + values * ENTRY;
    // For each value, its runs in the high half and its rows in the low half.
    let mut counts = vec![0u64; values];
    let mut containers = codes.codes.chunks(1 << 16);
    while total <= limit
        && let Some(container) = containers.next()
    {
        counts.fill(0);
        let mut last = NULL_CODE;
        for &code in container {
            if let Some(count) = counts.get_mut(usize::from(code)) {
                *count += u64::from(code != last) << 32 | 1;
            }
            last = code;
        }
        let bytes = |count: &u64| 12 + (2 * (count & 0xffff_ffff)).min(4 * (count >> 32)).min(8192) as usize;
        total += counts.iter().filter(|count| **count > 0).map(bytes).sum::<usize>();
    }
    total <= limit
}

/// Builds the index of a column from its codes; `None` if two values share a code (their hashes met), or there is nothing to index.
pub(crate) fn build(array: &ArrayRef, codes: &Codes) -> Result<Option<Vec<u8>>> {
    let representatives = UInt32Array::from(codes.representatives.clone());
    let values = arrow::compute::take(array, &representatives, None)?;
    if values.is_empty() || !codes_are_true(array, &values, codes)? {
        return Ok(None);
    }
    let mut rows_of: Vec<Vec<u32>> = vec![Vec::new(); values.len()];
    for (row, &code) in codes.codes.iter().enumerate() {
        if let Some(rows) = rows_of.get_mut(usize::from(code)) {
            rows.push(row as u32);
        }
    }
    let Encoded { encoding, bytes: encoded } = encode(&values)?;
    let (mut entries, mut bitmaps) = (Vec::new(), Vec::new());
    for rows in rows_of {
        let mut bitmap = RoaringBitmap::new();
        let count = bitmap.append(rows.iter().copied()).unwrap_or(0);
        bitmap.optimize();
        let before = bitmaps.len();
        // Writing to a Vec does not fail.
        let _ = bitmap.serialize_into(&mut bitmaps);
        entries.extend((count as u32).to_le_bytes());
        entries.extend(((bitmaps.len() - before) as u32).to_le_bytes());
    }
    let mut out = (values.len() as u32).to_le_bytes().to_vec();
    out.extend([encoding as u8, 0, 0, 0]);
    out.extend((encoded.len() as u32).to_le_bytes());
    out.extend([0; 4]);
    out.extend(entries);
    out.resize(out.len().next_multiple_of(64), 0);
    out.extend(encoded);
    out.extend(bitmaps);
    Ok(Some(out))
}

/// Codes were given by hash; an index must be right even if hashes met.
fn codes_are_true(array: &ArrayRef, values: &ArrayRef, codes: &Codes) -> Result<bool> {
    let decoded: UInt32Array = codes.codes.iter().map(|c| (*c != NULL_CODE).then_some(u32::from(*c))).collect();
    let decoded = arrow::compute::take(values, &decoded, None)?;
    let differs = arrow::compute::kernels::cmp::distinct(&decoded, array)?;
    Ok(differs.true_count() == 0)
}

/// `None` if the bitmap is invalid: the index then declines, and the column itself answers.
type LazyBitmap = OnceLock<Option<Charged<RoaringBitmap>>>;

/// An index, read in place; bitmaps are decoded on first use.
pub struct ValueIndex {
    values: EncodedColumn,
    rows: Vec<u32>,
    bytes: Section,
    /// Where each bitmap starts and ends.
    places: Vec<(usize, usize)>,
    bitmaps: Charged<Vec<LazyBitmap>>,
}

/// The values that pass a predicate.
#[derive(Clone, Debug)]
pub(crate) struct PassingValues(Vec<usize>);

impl ValueIndex {
    /// Checks the bytes of an index over `column_rows` rows of type `ty`.
    pub(crate) fn open(bytes: Section, ty: &DataType, column_rows: usize) -> std::result::Result<ValueIndex, String> {
        let damaged = || "bitmap index is truncated".to_string();
        let number = |at: usize| -> Option<usize> {
            let bytes = bytes.get(at..at.checked_add(4)?)?;
            Some(u32::from_le_bytes(bytes.try_into().ok()?) as usize)
        };
        let load = |end: usize| bytes.load(bytes.get(..end).ok_or_else(damaged)?).map_err(|_| INDEX_MISMATCH.to_string());
        load(HEADER)?;
        let count = number(0).ok_or_else(damaged)?;
        let encoded_bytes = number(8).ok_or_else(damaged)?;
        if count == 0 || count > column_rows || bytes.len() < HEADER + count * ENTRY {
            return Err("bitmap index has a wrong number of values".into());
        }
        let encoding = bytes.get(4).and_then(|tag| Encoding::from_tag(*tag)).ok_or("bitmap index has an unknown encoding")?;
        let values_at = (HEADER + count * ENTRY).next_multiple_of(64);
        let mut at = values_at + encoded_bytes;
        load(at)?;
        let (mut rows, mut places) = (Vec::with_capacity(count), Vec::with_capacity(count));
        let mut total = 0u64;
        for i in 0..count {
            let entry = HEADER + i * ENTRY;
            let (n, length) = (number(entry).ok_or_else(damaged)?, number(entry + 4).ok_or_else(damaged)?);
            rows.push(n as u32);
            places.push((at, at + length));
            at += length;
            total += n as u64;
        }
        if at != bytes.len() || total > column_rows as u64 {
            return Err("bitmap index has a wrong length".into());
        }
        let values = EncodedColumn::open(encoding, ty, count, bytes.slice_with_length(values_at, encoded_bytes))?;
        let bitmaps = Charged::new((0..count).map(|_| OnceLock::new()).collect(), count * size_of::<LazyBitmap>());
        Ok(ValueIndex { values, rows, bytes, places, bitmaps })
    }

    /// Number of distinct values.
    #[must_use]
    pub fn values(&self) -> usize {
        self.rows.len()
    }

    /// How many rows pass a predicate on values. NULLs are not counted: of no use for [`Predicate::IsNull`], nor for a
    /// [`Predicate::Function`] that accepts NULL.
    ///
    /// # Errors
    /// As [`EncodedColumn::filter`].
    pub fn count(&self, predicate: &Predicate) -> Result<u64> {
        Ok(self.passing_values(predicate)?.map(|i| u64::from(self.rows[i])).sum())
    }

    fn passing_values(&self, predicate: &Predicate) -> Result<impl Iterator<Item = usize> + use<>> {
        let mut mask = vec![u64::MAX; self.rows.len().div_ceil(64)];
        if !self.rows.len().is_multiple_of(64) {
            mask[self.rows.len() / 64] = (1 << (self.rows.len() % 64)) - 1;
        }
        self.values.filter(predicate, 0, self.rows.len(), &mut mask)?;
        let rows = self.rows.len();
        Ok((0..rows).filter(move |i| mask[i / 64] >> (i % 64) & 1 == 1))
    }

    /// The values that pass, if their rows are so few among `column_rows` that the index is the fastest way to them.
    pub(crate) fn passing(&self, predicate: &Predicate, column_rows: usize) -> Result<Option<PassingValues>> {
        let passing: Vec<usize> = self.passing_values(predicate)?.collect();
        let count: u64 = passing.iter().map(|i| u64::from(self.rows[*i])).sum();
        let few = count * SELECTIVITY <= column_rows as u64;
        Ok((few && self.bitmaps(passing.iter().copied())?.is_some()).then_some(PassingValues(passing)))
    }

    fn bitmaps(&self, values: impl Iterator<Item = usize>) -> Result<Option<Vec<&RoaringBitmap>>> {
        values.map(|value| self.bitmap(value)).collect()
    }

    /// `mask` keeps the rows of `first_row..first_row + rows` that have one of the values.
    pub(crate) fn filter(&self, values: &PassingValues, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<()> {
        let mut passing = vec![0u64; mask.len()];
        for value in &values.0 {
            let bitmap = self.bitmap(*value)?.ok_or_else(|| Error::Invalid("a bitmap index changed while it was read".into()))?;
            for row in bitmap.range(first_row as u32..(first_row + rows) as u32) {
                let i = row as usize - first_row;
                passing[i / 64] |= 1 << (i % 64);
            }
        }
        mask.iter_mut().zip(passing).for_each(|(word, passing)| *word &= passing);
        Ok(())
    }

    /// Refuses an index that is not that of the column's values.
    pub(crate) fn check(&self, column: &ArrayRef) -> Result<()> {
        let differs = || Error::Invalid("the bitmap index differs from the values".into());
        let bitmaps = self.bitmaps(0..self.values())?.ok_or_else(differs)?;
        let mut codes: Vec<Option<u32>> = vec![None; column.len()];
        for (code, bitmap) in (0u32..).zip(bitmaps) {
            for row in bitmap {
                if codes.get_mut(row as usize).ok_or_else(differs)?.replace(code).is_some() {
                    return Err(differs());
                }
            }
        }
        let values = self.values.read(0, self.rows.len(), None)?;
        let indexed = arrow::compute::take(&values, &UInt32Array::from(codes), None)?;
        let indexed =
            if widens(indexed.data_type(), column.data_type()) { widen(&indexed, column.data_type())? } else { indexed };
        let different = arrow::compute::kernels::cmp::distinct(&indexed, column)?;
        if different.true_count() == 0 { Ok(()) } else { Err(differs()) }
    }

    fn bitmap(&self, value: usize) -> Result<Option<&RoaringBitmap>> {
        if let Some(known) = self.bitmaps[value].get() {
            return Ok(known.as_deref());
        }
        let (start, end) = self.places[value];
        let part = self.bytes.part(start, end - start);
        let bytes = if part.load(&part).is_ok() { part.slice(0) } else { part.repair(INDEX_MISMATCH)? };
        let bitmap =
            RoaringBitmap::deserialize_from(bytes.as_slice()).ok().filter(|own| own.len() == u64::from(self.rows[value]));
        Ok(self.bitmaps[value].get_or_init(|| bitmap.map(|bitmap| Charged::new(bitmap, bytes.len()))).as_deref())
    }
}
