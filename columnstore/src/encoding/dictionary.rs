//! Dictionary encoding: sorted distinct values, and a bit-packed code for each row.
//!
//! ```text
//! dictionary = entries:child codes:packed        every base of the codes is 0
//! child      = tag:u8 rows:u32 length:u32 padding to a multiple of 16, a blob without NULLs
//! ```
//! Entries are sorted, so that a range of values is a range of codes. The code of a NULL row is its predecessor's.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::hash::{BuildHasher, Hasher};
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, DictionaryArray, StringViewArray, UInt32Array};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::datatypes::{DataType, UInt32Type};
use hashbrown::{DefaultHashBuilder, HashTable};
use stoa_kernels::bitpack::Affine;
use stoa_kernels::elementwise;
use stoa_kernels::internal::bytes::same;
use stoa_kernels::internal::views::bytes_of;
use stoa_kernels::views::INLINE;

use super::condition::Kind;
use super::entries;
use super::layout::{self, Reader};
use super::packed::{self, PackedBlocks};
use super::values::{Keys, filled};
use super::width::{PACKED, WORDS};
use super::{Encoded, estimate};
use crate::Result;
use crate::cache::Charged;
use crate::disk::paged::Section;

/// After this many equal values, the next one is expected to be equal too.
const LONG_RUN: usize = 8;

/// A dictionary column.
#[derive(Debug)]
pub(super) struct Dictionary {
    entries: Charged<ArrayRef>,
    how: String,
    pub(super) codes: PackedBlocks,
}

/// Distinct values of a column, sorted, and the code of every row.
pub(super) struct Distinct {
    /// A row that has the value, for each value.
    pub(super) rows: Vec<u32>,
    /// The values' order among each other is the codes'.
    pub(super) codes: Vec<u64>,
}

/// Finds the distinct values; `None` if there are more than `limit`.
pub(super) fn distinct(keys: &Keys<'_>, limit: usize) -> Option<Distinct> {
    let state = DefaultHashBuilder::default();
    match keys {
        Keys::Narrow(values) => match elementwise::extremes(values) {
            Some((min, max)) if max - min < values.len() as u64 => distinct_in_range(values, min, max, limit),
            _ => distinct_of(values, limit, |value| hash_integer(&state, (*value).into()), |a, b| a == b, Ord::cmp),
        },
        Keys::Wide(values) => distinct_of(values, limit, |value| hash_integer(&state, *value as u128), |a, b| a == b, Ord::cmp),
        Keys::Bytes(values) => distinct_of(values, limit, |value| hash_bytes(&state, value), |a, b| same(a, b), Ord::cmp),
    }
}

/// [`distinct`] for an array of strings. It works on the views, which hold short strings.
pub(super) fn distinct_strings(strings: &StringViewArray, limit: usize) -> Option<Distinct> {
    let (state, buffers) = (DefaultHashBuilder::default(), strings.data_buffers());
    let is_inline = |view: &u128| *view as u32 <= INLINE;
    distinct_of(
        &filled(Cow::Borrowed(&strings.views()[..]), strings.nulls()),
        limit,
        #[inline(always)]
        |view| if is_inline(view) { hash_integer(&state, *view) } else { hash_bytes(&state, bytes_of(view, buffers)) },
        #[inline(always)]
        |a, b| a == b || *a as u64 == *b as u64 && same(bytes_of(a, buffers), bytes_of(b, buffers)),
        |a, b| bytes_of(a, buffers).cmp(bytes_of(b, buffers)),
    )
}

#[inline(always)]
fn hash_integer(state: &DefaultHashBuilder, value: u128) -> u64 {
    let mut hasher = state.build_hasher();
    hasher.write_u128(value);
    hasher.finish()
}

#[inline(always)]
fn hash_bytes(state: &DefaultHashBuilder, value: &[u8]) -> u64 {
    let mut hasher = state.build_hasher();
    hasher.write(value);
    hasher.finish()
}

/// [`distinct`] by an array with a slot for each value from `min` to `max`, which needs neither hashing nor sorting.
fn distinct_in_range(values: &[u64], min: u64, max: u64, limit: usize) -> Option<Distinct> {
    const ABSENT: u32 = u32::MAX;
    let mut slots = vec![ABSENT; (max - min) as usize + 1];
    for (row, value) in values.iter().enumerate().rev() {
        slots[(value - min) as usize] = row as u32;
    }
    // Each slot trades its first row for its code.
    let present = slots.iter_mut().filter(|slot| **slot != ABSENT);
    let rows: Vec<u32> = present.zip(0..).map(|(slot, code)| std::mem::replace(slot, code)).collect();
    (rows.len() <= limit)
        .then(|| Distinct { rows, codes: elementwise::map(values, |value| slots[(value - min) as usize].into()) })
}

fn distinct_of<T: Copy>(
    values: &[T],
    limit: usize,
    hash: impl Fn(&T) -> u64,
    equal: impl Fn(&T, &T) -> bool,
    order: impl Fn(&T, &T) -> Ordering,
) -> Option<Distinct> {
    let mut table: HashTable<(T, u32)> = HashTable::new();
    let mut rows = Vec::new();
    let mut codes: Vec<u64> = Vec::with_capacity(values.len());
    // Comparing with the previous value pays in long runs. Elsewhere its branch is mispredicted.
    let (mut code, mut run) = (0, 0);
    for (row, value) in values.iter().enumerate() {
        if run < LONG_RUN || !equal(&values[row - 1], value) {
            let (previous, own_hash) = (code, hash(value));
            if let Some((_, known)) = table.find(own_hash, |(known, _)| equal(known, value)) {
                code = *known;
            } else if rows.len() < limit {
                code = rows.len() as u32;
                rows.push(row as u32);
                table.insert_unique(own_hash, (*value, code), |(known, _)| hash(known));
            } else {
                return None;
            }
            run = std::hint::select_unpredictable(code == previous, run + 1, 0);
        }
        codes.push(u64::from(code));
    }
    let mut entries: Vec<(T, u32)> = rows.iter().map(|row| values[*row as usize]).zip(0..).collect();
    entries.sort_unstable_by(|(a, _), (b, _)| order(a, b));
    let order: Vec<u32> = entries.iter().map(|(_, code)| *code).collect();
    let mut rank = vec![0u64; rows.len()];
    order.iter().enumerate().for_each(|(new, &old)| rank[old as usize] = new as u64);
    codes.iter_mut().for_each(|code| *code = rank[*code as usize]);
    Some(Distinct { rows: order.iter().map(|&old| rows[old as usize]).collect(), codes })
}

/// The entries of a column as a blob.
pub(super) fn encode_entries(array: &ArrayRef, rows: &[u32]) -> Result<Encoded> {
    // NULL rows before the first value stand for it.
    let first = array.nulls().and_then(|nulls| nulls.valid_indices().next()).map_or(0, |row| row as u32);
    let rows: Vec<u32> = rows.iter().map(|&row| if array.is_null(row as usize) { first } else { row }).collect();
    estimate::encode_entries(&arrow::compute::take(array, &UInt32Array::from(rows), None)?)
}

/// Bytes that [`write`] takes.
pub(super) fn size(entries: &Encoded, distinct: &Distinct) -> usize {
    24 + entries.bytes.len() + packed::size(&distinct.codes, false)
}

/// Writes the payload.
pub(super) fn write(entries: &Encoded, distinct: &Distinct, out: &mut Vec<u8>) -> Result<()> {
    layout::child(out, entries.encoding, distinct.rows.len(), &entries.bytes)?;
    packed::write(&distinct.codes, false, out);
    Ok(())
}

impl Dictionary {
    /// Reads and checks the payload, except for the codes.
    pub(super) fn open(reader: &mut Reader, ty: &DataType, rows: usize) -> std::result::Result<Self, String> {
        let (entries, how) = entries::open(reader, ty)?;
        let codes = PackedBlocks::open(reader, rows)?;
        Ok(Dictionary { entries: Charged::array(entries), how, codes })
    }

    /// Loads and checks the codes of some rows.
    pub(super) fn load(&self, source: &Section, rows: Range<usize>) -> std::result::Result<(), String> {
        let (Dictionary { entries, codes, .. }, mut within) = (self, [0; WORDS]);
        codes.load(source, rows.clone())?;
        for block in rows.start / PACKED..rows.end.div_ceil(PACKED) {
            if codes.base(block) != 0 {
                return Err("unexpected base for dictionary codes".into());
            }
            let rows = (rows.end - block * PACKED).min(PACKED);
            let last = (entries.len() as u64).checked_sub(1).ok_or("no entries")?;
            codes.range(block, 0, last, &mut within);
            stoa_kernels::mask::clear_tail(&mut within[..rows.div_ceil(64)], rows);
            if !stoa_kernels::mask::all(&within[..rows.div_ceil(64)], rows) {
                return Err("dictionary code out of range".into());
            }
        }
        Ok(())
    }

    /// Its parameters, for EXPLAIN and `stoa inspect`.
    pub(super) fn describe(&self) -> String {
        format!("{} entries {}, codes {}", self.entries.len(), self.how, self.codes.describe())
    }

    /// The entries.
    pub(super) fn entries(&self) -> &ArrayRef {
        &self.entries
    }

    /// The code of a row.
    pub(super) fn code(&self, row: usize) -> usize {
        self.codes.get(row / PACKED, row % PACKED) as usize
    }

    /// Reads rows.
    pub(super) fn read(
        &self,
        kind: Kind,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let codes: Vec<u32> = self.codes.read(first_row, rows, selection, Affine::IDENTITY);
        if kind == Kind::Utf8 {
            return Ok(dictionary_array(codes, &self.entries, nulls));
        }
        entries::gather(&self.entries, kind, &codes, nulls)
    }
}

/// A dictionary array over shared entries. Every code is below their number.
pub(super) fn dictionary_array(codes: Vec<u32>, entries: &ArrayRef, nulls: Option<NullBuffer>) -> ArrayRef {
    let keys = UInt32Array::new(ScalarBuffer::from(codes), nulls);
    // SAFETY: `load` checked that every code of these rows is below the number of entries; a constant column has code 0 and one entry.
    Arc::new(unsafe { DictionaryArray::<UInt32Type>::new_unchecked(keys, entries.clone()) })
}
