//! Dictionary encoding: sorted distinct values, and a bit-packed code for each row.
//!
//! ```text
//! dictionary = entries:child codes:packed        every base of the codes is 0
//! child      = tag:u8 rows:u32 length:u32 padding to a multiple of 16, a blob without NULLs
//! ```
//! Entries are sorted, so that a range of values is a range of codes. The code of a NULL row is its predecessor's.

use std::hash::{BuildHasher, Hasher};
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, DictionaryArray, UInt32Array};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::datatypes::{DataType, UInt32Type};
use hashbrown::{DefaultHashBuilder, HashTable};
use stoa_kernels::bitpack::Affine;

use super::condition::Kind;
use super::entries;
use super::layout::{self, Reader};
use super::packed::{self, PackedBlocks};
use super::values::Keys;
use super::width::{PACKED, WORDS};
use super::{Encoded, estimate};
use crate::Result;
use crate::cache::Charged;
use crate::disk::paged::Section;
use crate::values::bytes::equal;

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
        Keys::Narrow(values) => distinct_of(values, limit, |value| state.hash_one(value), |a, b| a == b),
        Keys::Wide(values) => distinct_of(values, limit, |value| state.hash_one(value), |a, b| a == b),
        Keys::Bytes(values) => distinct_strings(values, limit),
    }
}

/// [`distinct`] for strings.
pub(super) fn distinct_strings(values: &[&[u8]], limit: usize) -> Option<Distinct> {
    let state = DefaultHashBuilder::default();
    let hash = |value: &[u8]| {
        let mut hasher = state.build_hasher();
        hasher.write(value);
        hasher.finish()
    };
    distinct_of(values, limit, hash, equal)
}

fn distinct_of<T: Copy + Ord>(
    values: &[T],
    limit: usize,
    hash: impl Fn(T) -> u64,
    equal: impl Fn(T, T) -> bool,
) -> Option<Distinct> {
    let mut table: HashTable<(T, u32)> = HashTable::new();
    let mut rows = Vec::new();
    let mut codes: Vec<u64> = Vec::with_capacity(values.len());
    // Comparing with the previous value pays in long runs. Elsewhere its branch is mispredicted.
    let (mut code, mut run) = (0, 0);
    for (row, &value) in values.iter().enumerate() {
        if run < LONG_RUN || !equal(values[row - 1], value) {
            let (previous, own_hash) = (code, hash(value));
            if let Some((_, known)) = table.find(own_hash, |(known, _)| equal(*known, value)) {
                code = *known;
            } else if rows.len() < limit {
                code = rows.len() as u32;
                rows.push(row as u32);
                table.insert_unique(own_hash, (value, code), |(known, _)| hash(*known));
            } else {
                return None;
            }
            run = std::hint::select_unpredictable(code == previous, run + 1, 0);
        }
        codes.push(u64::from(code));
    }
    let mut entries: Vec<(T, u32)> = rows.iter().map(|row| values[*row as usize]).zip(0..).collect();
    entries.sort_unstable_by_key(|(value, _)| *value);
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
