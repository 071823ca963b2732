//! Join keys as dense codes, by which an index finds their rows.
//!
//! Keys that are integers at heart (integers, dates, timestamps, decimals of 64 bits, booleans, floats by their bits) are packed into
//! one `u64` code a row: each key's distance from the build side's minimum, side by side. A probe row whose key is outside the build
//! side's range has no code, nor has one with a NULL unless NULLs are equal. Packed codes that are too sparse are replaced with
//! their positions in buckets. Skewed ones, and all other keys, get their codes from a hash table.

use std::borrow::Cow;

use arrow::array::{Array, ArrayRef, AsArray, new_null_array};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{
    DataType as Arrow, Date32Type, Decimal64Type, Decimal128Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type,
    Int64Type, Time64MicrosecondType, TimestampMicrosecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use rayon::prelude::*;
use stoa_functions::masks::{fill_nulls, nulls_of, or_else, passing};
use stoa_kernels::buckets::{self, Buckets};
use stoa_kernels::elementwise;
use stoa_kernels::probe::Key;
use stoa_plan::DataType;

use super::build::PARALLEL_ROWS;
use super::hashed::KeyTable;
use super::outliers::Outliers;
use crate::context::fast_paths::FastPath;
use crate::expression::same;
use crate::operators::aggregate::{KeyFormat, KeyRows};
use crate::{Bounds, Error, QueryContext, Result};

/// The code of a row that matches nothing.
pub(crate) const NO_CODE: u64 = buckets::ABSENT;

/// The type in which two key expressions are compared.
pub(crate) fn common_type(a: DataType, b: DataType) -> DataType {
    match (a, b) {
        (DataType::Decimal { scale: x, .. }, DataType::Decimal { scale: y, .. }) if x != y => {
            DataType::Decimal { precision: 38, scale: x.max(y) }
        }
        // One scale: the unscaled values compare, whatever the precision.
        (DataType::Decimal { precision: p, scale }, DataType::Decimal { precision: q, .. }) => {
            DataType::Decimal { precision: p.max(q), scale }
        }
        (DataType::Null, other) => other,
        (own, _) => own,
    }
}

/// Packed codes are dense if there are at most so many for each build row: as bits with ranks they take what a hash table does;
const DENSE_CODES_PER_ROW: u64 = 256;
/// or so many in any case: a megabyte of bits,
const DENSE_CODES_ANYWAY: u64 = 1 << 23;
/// unless the probes are too few to pay for clearing it.
const DENSE_CODES_FOR_FEW_PROBES: u64 = 1 << 12;
/// Beyond so many rows, scattered codes get a hash table, which all threads can build;
const SCATTERED_BUCKET_ROWS: usize = 1 << 19;
/// and beyond so many in any case.
const MOST_BUCKET_ROWS: usize = 1 << 24;

/// How many rows may be looked up in a table or a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probes {
    /// No more than the budget of a small query allows.
    Few,
    Many,
}

impl Probes {
    /// The largest range of keys for which a run-time filter is a bitmap.
    pub(super) fn most_filter_bits(self, rows: u32) -> u64 {
        let worthwhile = if self == Probes::Few { self.most_dense_codes(rows) } else { u64::MAX };
        worthwhile.min(super::runtime_filter::MOST_BITS)
    }

    /// The largest range of packed codes that counts as dense.
    pub(super) fn most_dense_codes(self, rows: u32) -> u64 {
        let anyway = if self == Probes::Few { DENSE_CODES_FOR_FEW_PROBES } else { DENSE_CODES_ANYWAY };
        (u64::from(rows) * DENSE_CODES_PER_ROW).clamp(anyway, u32::MAX.into())
    }
}

/// How keys get their codes, chosen by the build side.
pub(crate) enum KeyForm {
    /// Packed integers are the codes. Without keys, all rows have the code 0.
    Dense(Vec<KeyCode>),
    /// The same, but a few far ones are moved next to the others.
    Stretched(Vec<KeyCode>, Outliers),
    /// The positions of packed integers are the codes.
    Bucketed(Vec<KeyCode>, Buckets),
    /// A hash table has them.
    Hashed(HashedKeys, KeyTable),
}

/// The form of keys in a hash table.
pub(crate) enum HashedKeys {
    /// Integers in one word.
    Packed(Vec<KeyCode>),
    /// Words and strings.
    Wide { format: KeyFormat, null_equals_null: bool },
}

/// The codes of the entries of the dictionary that a worker has probed with last.
#[derive(Default)]
pub(crate) struct EntryCodes {
    entries: Option<ArrayRef>,
    /// Rows that have come with it.
    rows: usize,
    /// One for each entry, then that of NULL; empty until enough rows have come.
    codes: Vec<u64>,
}

/// One key of a packed code.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyCode {
    /// Smallest value of the build side.
    pub min: i64,
    /// Largest value of the build side less the smallest.
    pub range: u64,
    /// Position in the code.
    pub shift: u32,
    /// The code of NULL, where NULLs are equal and the build side has one.
    pub null: Option<u64>,
}

/// Integer values of an array, and which of them are there.
pub(crate) struct Integers<'a> {
    pub values: Cow<'a, [i64]>,
    pub valid: Option<NullBuffer>,
}

/// The integers at the heart of an array, if it has such. With `wrap`, decimals that fit no `i64` are cut instead of declining.
pub(crate) fn integers(array: &ArrayRef, wrap: bool) -> Option<Integers<'_>> {
    macro_rules! widen {
        ($ty:ty) => {
            Cow::Owned(elementwise::map(array.as_primitive::<$ty>().values(), |v| v as i64))
        };
    }
    let mut valid = array.nulls().filter(|n| n.null_count() > 0).cloned();
    let values: Cow<'_, [i64]> = match array.data_type() {
        Arrow::Int64 => Cow::Borrowed(array.as_primitive::<Int64Type>().values()),
        Arrow::Decimal64(..) => Cow::Borrowed(array.as_primitive::<Decimal64Type>().values()),
        Arrow::Timestamp(..) => Cow::Borrowed(array.as_primitive_opt::<TimestampMicrosecondType>()?.values()),
        Arrow::Time64(_) => Cow::Borrowed(array.as_primitive_opt::<Time64MicrosecondType>()?.values()),
        Arrow::Int32 => widen!(Int32Type),
        Arrow::Date32 => widen!(Date32Type),
        Arrow::Int16 => widen!(Int16Type),
        Arrow::Int8 => widen!(Int8Type),
        Arrow::UInt64 => widen!(UInt64Type),
        Arrow::UInt32 => widen!(UInt32Type),
        Arrow::UInt16 => widen!(UInt16Type),
        Arrow::UInt8 => widen!(UInt8Type),
        Arrow::Boolean => Cow::Owned(array.as_boolean().values().iter().map(i64::from).collect()),
        Arrow::Float64 => Cow::Owned(array.as_primitive::<Float64Type>().values().iter().map(|v| float_bits(*v)).collect()),
        Arrow::Float32 => {
            Cow::Owned(array.as_primitive::<Float32Type>().values().iter().map(|v| float_bits(f64::from(*v))).collect())
        }
        Arrow::Decimal128(..) => {
            let wide = array.as_primitive::<Decimal128Type>().values();
            let fits = |v: &i128| i64::try_from(*v).is_ok();
            if !wrap && !wide.iter().all(fits) {
                return None;
            }
            Cow::Owned(wide.iter().map(|v| *v as i64).collect())
        }
        _ => return None,
    };
    if values.is_empty() {
        valid = None;
    }
    Some(Integers { values, valid })
}

/// The bits of a float, the same for equal floats.
fn float_bits(v: f64) -> i64 {
    stoa_functions::floats::normal(v).to_bits() as i64
}

/// Rows of wide decimals that fit no `i64`: they cannot be among the keys of a packed build side.
fn too_wide(array: &ArrayRef) -> Vec<usize> {
    let Arrow::Decimal128(..) = array.data_type() else { return vec![] };
    let values = array.as_primitive::<Decimal128Type>().values();
    values.iter().enumerate().filter(|(_, v)| i64::try_from(**v).is_err()).map(|(i, _)| i).collect()
}

impl KeyForm {
    /// The form for the build side's key columns, the code of each of its rows, and the number that all codes are below.
    pub fn new(
        columns: &[ArrayRef],
        types: &[DataType],
        (rows, probes): (u32, Probes),
        null_equals_null: bool,
        ctx: &QueryContext,
    ) -> Result<(KeyForm, Vec<u64>, usize)> {
        let hash_zero = ctx.settings.hash_zero;
        let most = probes.most_dense_codes(rows);
        let count = |parts: &[KeyCode]| parts.iter().map(|part| (part.largest() + 1) << part.shift).max().unwrap_or(1);
        let uses = |path| !hash_zero && ctx.settings.uses(path);
        let ((keys, valid), form) = match packed_parts(columns, null_equals_null) {
            Some(parts) if parts.is_empty() || count(&parts) <= most && uses(FastPath::DenseJoinKeys) => {
                let (codes, count) = (packed(&parts, columns, rows as usize)?, count(&parts) as usize);
                return Ok((KeyForm::Dense(parts), codes, count));
            }
            Some(mut parts) => {
                put_widest_highest(&mut parts);
                let (mut codes, limit) = (packed(&parts, columns, rows as usize)?, count(&parts));
                let span = most.min(u64::from(rows) * DENSE_CODES_PER_ROW);
                if let Some(outliers) = Outliers::find(&codes, span).filter(|_| uses(FastPath::DenseJoinKeys)) {
                    let (codes, slots) = (outliers.codes(&codes), outliers.slots());
                    return Ok((KeyForm::Stretched(parts, outliers), codes, slots));
                }
                if suit_buckets(&codes, limit)
                    && uses(FastPath::BucketedJoinKeys)
                    && let Some(buckets) = super::bucketing::buckets(&codes, limit, &ctx.cancel)?
                {
                    codes
                        .par_chunks_mut(PARALLEL_ROWS / 4)
                        .try_for_each(|codes| ctx.cancel.check().map(|()| buckets.locate(codes)))?;
                    let entries = buckets.entries();
                    return Ok((KeyForm::Bucketed(parts, buckets), codes, entries));
                }
                (packed_rows(codes), HashedKeys::Packed(parts))
            }
            None => {
                let types: Vec<_> = types.iter().map(|ty| (*ty, Bounds::default())).collect();
                let form = HashedKeys::Wide { format: KeyFormat::new(&types, hash_zero), null_equals_null };
                (form.encode(columns, rows as usize)?, form)
            }
        };
        let (table, codes) = KeyTable::new(keys, rows, valid.as_ref(), ctx)?;
        Ok((KeyForm::Hashed(form, table), codes, rows as usize))
    }

    /// The code of each row of a probing batch, or [`NO_CODE`]. The entries of a dictionary are looked up once, when its rows have
    /// cost a good part of that.
    pub fn codes(&self, columns: &[ArrayRef], rows: usize, known: &mut EntryCodes) -> Result<Vec<u64>> {
        let [column] = columns else { return self.look_up(columns, rows) };
        let Some(dictionary) = column.as_dictionary_opt::<UInt32Type>() else { return self.look_up(columns, rows) };
        let entries = dictionary.values();
        if !known.entries.as_ref().is_some_and(|known| same(known, entries)) {
            *known = EntryCodes { entries: Some(entries.clone()), rows: 0, codes: vec![] };
        }
        known.rows += rows;
        if known.rows * 2 < entries.len() {
            return self.look_up(columns, rows);
        }
        if known.codes.is_empty() {
            known.codes = self.look_up(std::slice::from_ref(entries), entries.len())?;
            known.codes.extend(self.look_up(&[new_null_array(entries.data_type(), 1)], 1)?);
        }
        let keys = or_else(dictionary.keys().values(), dictionary.nulls(), entries.len() as u32);
        Ok(keys.iter().map(|key| known.codes[*key as usize]).collect())
    }

    fn look_up(&self, columns: &[ArrayRef], rows: usize) -> Result<Vec<u64>> {
        match self {
            KeyForm::Dense(parts) => packed(parts, columns, rows),
            KeyForm::Stretched(parts, outliers) => Ok(outliers.codes(&packed(parts, columns, rows)?)),
            KeyForm::Bucketed(parts, buckets) => {
                let mut codes = packed(parts, columns, rows)?;
                buckets.locate(&mut codes);
                Ok(codes)
            }
            KeyForm::Hashed(form, table) => {
                let (keys, valid) = form.encode(columns, rows)?;
                table.codes(&keys, rows, valid.as_ref())
            }
        }
    }

    /// Bytes that it holds.
    pub fn memory(&self) -> usize {
        match self {
            KeyForm::Dense(_) | KeyForm::Stretched(..) => 0,
            KeyForm::Bucketed(_, buckets) => buckets.memory(),
            KeyForm::Hashed(_, table) => table.memory(),
        }
    }
}

impl HashedKeys {
    /// The keys of rows, and which of them may have a match.
    fn encode(&self, columns: &[ArrayRef], rows: usize) -> Result<(KeyRows, Option<NullBuffer>)> {
        Ok(match self {
            HashedKeys::Packed(parts) => packed_rows(packed(parts, columns, rows)?),
            HashedKeys::Wide { format, null_equals_null } => {
                (format.encode(columns, rows)?, nulls_of(columns).filter(|valid| !null_equals_null && valid.null_count() > 0))
            }
        })
    }
}

/// Packed codes as the keys of a hash table, and which rows have one.
fn packed_rows(codes: Vec<u64>) -> (KeyRows, Option<NullBuffer>) {
    let valid = NullBuffer::new(passing(&codes, |code| code != NO_CODE));
    (KeyRows { words: vec![codes.into()], texts: vec![] }, Some(valid).filter(|valid| valid.null_count() > 0))
}

/// Lets the key with the largest range choose the bucket. It tends to have the most values, and to be the one that tables are sorted by.
fn put_widest_highest(parts: &mut [KeyCode]) {
    let mut ascending: Vec<&mut KeyCode> = parts.iter_mut().collect();
    ascending.sort_by_key(|part| part.range);
    let mut shift = 0;
    for part in ascending {
        part.shift = shift;
        shift += u64::BITS - part.largest().leading_zeros();
    }
}

/// Whether buckets can be filled quickly. A sample tells whether neighbouring rows have close codes.
fn suit_buckets(codes: &[u64], limit: u64) -> bool {
    const SAMPLE: usize = 256;
    let close = || codes.array_windows().step_by(codes.len() / SAMPLE).filter(|[a, b]| a.abs_diff(*b) < limit / 1024).count();
    codes.len() <= SCATTERED_BUCKET_ROWS || codes.len() <= MOST_BUCKET_ROWS && close() > SAMPLE * 3 / 4
}

/// Integer keys side by side, or [`NO_CODE`].
fn packed(parts: &[KeyCode], columns: &[ArrayRef], rows: usize) -> Result<Vec<u64>> {
    let mut codes: Option<Vec<u64>> = None;
    for (part, column) in parts.iter().zip(columns) {
        codes = Some(part.codes(column, codes)?);
    }
    Ok(codes.unwrap_or_else(|| vec![0; rows]))
}

impl KeyCode {
    /// Its largest code, before the shift.
    fn largest(self) -> u64 {
        self.null.unwrap_or(self.range)
    }

    /// Adds the part of this key to the codes of the keys before it. All bits of [`NO_CODE`] are set, and stay so.
    fn codes(self, column: &ArrayRef, before: Option<Vec<u64>>) -> Result<Vec<u64>> {
        // The code of NULL replaces only this part.
        let (before, apart) = if self.null.is_some() { (None, before) } else { (before, None) };
        let mut codes = if let Some(narrow) = column.as_primitive_opt::<Int32Type>() {
            self.add(&narrow.values()[..], before)
        } else {
            let wrong = || Error::Internal(format!("a join key of type {}", column.data_type()));
            self.add(&integers(column, true).ok_or_else(wrong)?.values[..], before)
        };
        too_wide(column).into_iter().for_each(|row| codes[row] = NO_CODE);
        fill_nulls(&mut codes, column.nulls(), self.null.map_or(NO_CODE, |null| null << self.shift));
        if let Some(before) = apart {
            elementwise::update_by(&mut codes, &before, |own, before| own | before);
        }
        Ok(codes)
    }

    fn add<K: Key>(self, values: &[K], before: Option<Vec<u64>>) -> Vec<u64> {
        let code = move |value: K| {
            let distance = value.distance(self.min);
            if distance <= self.range { distance << self.shift } else { NO_CODE }
        };
        let Some(mut codes) = before else { return elementwise::map(values, code) };
        elementwise::update_by(&mut codes, values, move |before, value| before | code(value));
        codes
    }
}

/// The parts of a packed code, if all keys are integers and fit one `u64`.
fn packed_parts(columns: &[ArrayRef], null_equals_null: bool) -> Option<Vec<KeyCode>> {
    let mut parts = Vec::with_capacity(columns.len());
    let mut shift = 0;
    for column in columns {
        let integers = integers(column, false)?;
        let (min, max) = extremes(&integers).unwrap_or((0, 0));
        let range = (max as u64).wrapping_sub(min as u64);
        let null = (null_equals_null && integers.valid.is_some()).then(|| range.checked_add(1)).flatten();
        if null_equals_null && integers.valid.is_some() && null.is_none() {
            return None;
        }
        let largest = null.unwrap_or(range);
        let bits = 64 - largest.leading_zeros();
        if shift + bits > 63 {
            return None;
        }
        parts.push(KeyCode { min, range, shift, null });
        shift += bits;
    }
    Some(parts)
}

/// Smallest and largest value that is there.
pub(crate) fn extremes(integers: &Integers<'_>) -> Option<(i64, i64)> {
    stoa_functions::masks::extremes(&integers.values, integers.valid.as_ref())
}
