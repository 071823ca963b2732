//! The distinct or repeated values of a column that stores each once: conditions are evaluated once per entry.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, new_null_array};
use arrow::buffer::{Buffer, NullBuffer};
use arrow::datatypes::DataType;
use stoa_kernels::compare::{self, Element};
use stoa_kernels::filter::Fixed;
use stoa_kernels::mask;
use stoa_kernels::probe::{self, Key};

use super::condition::{Condition, IntCondition, Kind};
use super::layout::Reader;
use super::values::{damaged, evaluate, fixed_array};
use super::{EncodedColumn, Encoding, TESTED_TOGETHER};
use crate::Result;
use crate::predicate::KeyMembers;

/// Entries that pass, and whether NULLs do.
#[derive(Clone, Debug)]
pub(super) struct EntrySet {
    /// Bit per entry, filled up to a power of two of bits.
    pub(super) bits: Vec<u64>,
    /// What the bits look like.
    pub(super) shape: Shape,
    /// Whether a NULL passes; only functions can accept it.
    pub(super) null_passes: bool,
}

/// What a set of entries looks like.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// Empty.
    Nothing,
    /// Every entry.
    Everything,
    /// Consecutive entries, inclusive.
    Range(u64, u64),
    /// All but consecutive entries, inclusive.
    Outside(u64, u64),
    /// Else.
    Scattered,
}

impl EntrySet {
    /// Evaluates a condition on every entry.
    pub(super) fn evaluate(condition: &Condition, entries: &ArrayRef, nulls: bool) -> Result<EntrySet> {
        let mut bits = vec![0u64; entries.len().next_power_of_two().div_ceil(64)];
        if !test_integers(condition, entries, &mut bits) {
            // A slice of strings keeps all their buffers, which some functions process whole.
            let step = if entries.data_type().is_primitive() { TESTED_TOGETHER } else { 64 * bits.len() };
            for (at, bits) in (0..entries.len()).step_by(step).zip(bits.chunks_mut(step / 64)) {
                let passes = evaluate(condition, &entries.slice(at, step.min(entries.len() - at)))?;
                stoa_kernels::elementwise::test(&passes, bits, |pass| pass);
            }
        }
        let null_passes = nulls
            && matches!(condition, Condition::Function(_))
            && evaluate(condition, &new_null_array(entries.data_type(), 1))?[0];
        Ok(EntrySet { shape: shape(&bits, entries.len()), bits, null_passes })
    }

    /// Which of 64 entries pass.
    pub(super) fn word_from(&self, first: usize) -> u64 {
        stoa_kernels::mask::window(&self.bits, first as i64)
    }
}

/// Evaluates ranges and key bitmaps on 32-bit and 64-bit entries in place. Returns false for anything else.
fn test_integers(condition: &Condition, entries: &ArrayRef, bits: &mut [u64]) -> bool {
    fn test<T: Element + Key + TryFrom<i128>>(condition: &IntCondition, values: &[T], bits: &mut [u64]) -> bool {
        match condition {
            IntCondition::Range(low, high) => {
                let limit = 1i128 << (8 * size_of::<T>() - 1);
                if let (Ok(low), Ok(high)) = (T::try_from((*low).max(-limit)), T::try_from((*high).min(limit - 1))) {
                    compare::range(values, low, high, bits);
                }
            }
            IntCondition::Keys(keys) => {
                let (KeyMembers::Bits(set), false) = (&keys.members, keys.is_empty()) else { return false };
                test(&IntCondition::Range(keys.min.into(), keys.max.into()), values, bits);
                probe::bitset_probe(values, keys.min, set, bits);
            }
            IntCondition::NotEqual(_) | IntCondition::In(_) => return false,
        }
        true
    }
    let Condition::Int(condition) = condition else { return false };
    let (data, count) = (entries.to_data(), entries.len());
    let is_tested = match Kind::of(entries.data_type()) {
        Some(Kind::Int { bytes: 4, signed: true }) => test(condition, &data.buffer::<i32>(0)[..count], bits),
        Some(Kind::Int { bytes: 8, signed: true }) => test(condition, &data.buffer::<i64>(0)[..count], bits),
        _ => false,
    };
    if let Some(nulls) = entries.nulls() {
        bits.iter_mut().zip(nulls.inner().bit_chunks().iter_padded()).for_each(|(word, valid)| *word &= valid);
    }
    is_tested
}

fn shape(bits: &[u64], entries: usize) -> Shape {
    let (words, passing) = (mask::words(entries), mask::popcount(bits));
    let bounds = |of: bool| {
        let used = |at: usize| if at + 1 == words { mask::tail(entries) } else { u64::MAX };
        let word = |at: usize| if of { bits[at] } else { !bits[at] & used(at) };
        let (first, last) = ((0..words).find(|at| word(*at) != 0)?, (0..words).rfind(|at| word(*at) != 0)?);
        let (first, last) = (64 * first + word(first).trailing_zeros() as usize, 64 * last + word(last).ilog2() as usize);
        Some((first, last, last - first + 1 == if of { passing } else { entries - passing }))
    };
    match (bounds(true), bounds(false)) {
        (None, _) => Shape::Nothing,
        (_, None) => Shape::Everything,
        (Some((first, last, true)), _) => Shape::Range(first as u64, last as u64),
        (_, Some((first, last, true))) => Shape::Outside(first as u64, last as u64),
        _ => Shape::Scattered,
    }
}

/// Whether entries can have this encoding.
pub(super) fn may_be(encoding: Encoding) -> bool {
    matches!(encoding, Encoding::Plain | Encoding::BitPacked | Encoding::Fsst | Encoding::Zstd | Encoding::Nested)
}

/// Opens a blob of entries within a blob, and decodes it.
pub(super) fn open(reader: &mut Reader, ty: &DataType) -> std::result::Result<(ArrayRef, String), String> {
    let (encoding, count, bytes) = reader.child()?;
    if !may_be(encoding) {
        return Err(format!("entries cannot be {}", encoding.name()));
    }
    if count > 1 << 20 {
        return Err(format!("{count} entries"));
    }
    let column = EncodedColumn::open(encoding, ty, count, bytes)?;
    // They are used for as long as the column is, and not checked again.
    let values = column.read(0, count, None).and_then(|values| crate::in_memory(&values)).map_err(|e| e.to_string())?;
    Ok((values, column.describe()))
}

/// Which entry each of some rows has.
pub(super) trait EntryOfRows {
    /// The value of each row, of those of the entries.
    fn values<T: Fixed>(&self, entries: &[T]) -> Vec<T>;
}

impl EntryOfRows for [u32] {
    fn values<T: Fixed>(&self, entries: &[T]) -> Vec<T> {
        let Some(last) = entries.len().checked_sub(1) else { return vec![] };
        // No code is above it, but without a branch for each the loop is unrolled.
        self.iter().map(|&code| entries[last.min(code as usize)]).collect()
    }
}

/// The array of `entries[code]` for each code, for types other than strings. Every code is below the number of entries.
pub(super) fn gather(entries: &ArrayRef, kind: Kind, codes: &[u32], nulls: Option<NullBuffer>) -> Result<ArrayRef> {
    match kind {
        Kind::Binary | Kind::Utf8 | Kind::Bool | Kind::Nested => gather_other(entries, codes, nulls.as_ref()),
        Kind::Int { .. } | Kind::Float32 | Kind::Float64 => fixed(entries, kind, codes, codes.len(), nulls),
    }
}

/// The values of `count` rows, of numbers.
pub(super) fn fixed(
    entries: &ArrayRef,
    kind: Kind,
    rows: &(impl EntryOfRows + ?Sized),
    count: usize,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    let data = entries.to_data();
    let buffer = match kind {
        Kind::Int { bytes: 1, .. } => Buffer::from_vec(rows.values(data.buffer::<i8>(0))),
        Kind::Int { bytes: 2, .. } => Buffer::from_vec(rows.values(data.buffer::<i16>(0))),
        Kind::Int { bytes: 4, .. } | Kind::Float32 => Buffer::from_vec(rows.values(data.buffer::<i32>(0))),
        Kind::Int { bytes: 8, .. } | Kind::Float64 => Buffer::from_vec(rows.values(data.buffer::<i64>(0))),
        Kind::Int { .. } => Buffer::from_vec(rows.values(data.buffer::<i128>(0))),
        Kind::Binary | Kind::Utf8 | Kind::Bool | Kind::Nested => return Err(damaged("missing value width")),
    };
    fixed_array(entries.data_type(), buffer, count, nulls)
}

fn gather_other(entries: &ArrayRef, codes: &[u32], nulls: Option<&NullBuffer>) -> Result<ArrayRef> {
    let valid = |i: usize| nulls.is_none_or(|n| n.is_valid(i));
    if let Some(entries) = entries.as_binary_opt::<i32>() {
        let values = codes.iter().enumerate().map(|(i, &code)| valid(i).then(|| entries.value(code as usize)));
        return Ok(Arc::new(BinaryArray::from_iter(values)));
    }
    let rows = arrow::array::UInt32Array::new(codes.to_vec().into(), nulls.cloned());
    Ok(arrow::compute::take(entries, &rows, None)?)
}
