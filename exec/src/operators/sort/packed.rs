//! Packs sort keys into one or two words per row, column by column and without the row format.
//!
//! A key takes the bits of its range in the rows at hand, so words compare only with those of the same call. Dictionary-encoded strings
//! are replaced with the ranks of their entries.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, AsArray, Int64Array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::SortOptions;
use arrow::datatypes::{ArrowNativeType, DataType as Arrow, IntervalMonthDayNano, IntervalUnit, UInt32Type};
use rayon::iter::{IntoParallelIterator, ParallelIterator};
use stoa_functions::floats::comparison_key;
use stoa_functions::masks::{extremes, fill_nulls, flags_of};
use stoa_kernels::elementwise;

use crate::batch::columns::gather;
use crate::context::PIECE;
use crate::{CancelToken, Result};

/// A dictionary is ranked if it has this many rows per entry.
const ROWS_PER_ENTRY: usize = 8;
/// Ranking runs on one thread and cannot be cancelled.
const MAX_ENTRIES: usize = 64 * 1024;

/// One word per row, in pieces of [`PIECE`] rows.
pub(super) struct Words(pub Vec<Vec<u64>>);

impl Words {
    /// Each word with its row.
    pub fn numbered(&self) -> Vec<(u64, u32)> {
        let rows: usize = self.0.iter().map(Vec::len).sum();
        if rows > 16 * PIECE {
            return (0..rows as u32).into_par_iter().map(|row| (self.get(row), row)).collect();
        }
        let mut all = Vec::with_capacity(rows);
        for words in &self.0 {
            let start = all.len();
            all.extend(words.iter().enumerate().map(|(at, word)| (*word, (start + at) as u32)));
        }
        all
    }

    #[inline]
    pub fn get(&self, row: u32) -> u64 {
        self.0[row as usize / PIECE][row as usize % PIECE]
    }
}

/// The result of `make` for each piece of the rows, given its first row and its length.
pub(super) fn per_piece<T: Send>(
    rows: usize,
    cancel: &CancelToken,
    make: &(dyn Fn(usize, usize) -> Result<T> + Sync),
) -> Result<Vec<T>> {
    let piece = |piece: usize| {
        cancel.check()?;
        make(piece * PIECE, PIECE.min(rows - piece * PIECE))
    };
    match rows.div_ceil(PIECE) {
        pieces @ (0 | 1) => (0..pieces).map(piece).collect(),
        pieces => (0..pieces).into_par_iter().map(piece).collect(),
    }
}

/// The highest 64 bits of the keys, and the lowest 64 if there are more. `None` for unsupported types and for more than 128 bits.
pub(super) fn pack(
    columns: &[ArrayRef],
    options: &[SortOptions],
    rows: usize,
    cancel: &CancelToken,
) -> Result<Option<(Words, Option<Words>)>> {
    let Some(columns) = columns.iter().map(numeric).collect::<Option<Vec<_>>>() else { return Ok(None) };
    let (mut keys, mut bits) = (vec![], 0);
    for (column, options) in columns.into_iter().zip(options) {
        let Some(key) = Key::new(column, *options, cancel)?.filter(|key| bits + key.bits <= 128) else { return Ok(None) };
        bits += key.bits;
        keys.extend((key.bits > 0).then_some(key));
    }
    let words = |lowest: u32| per_piece(rows, cancel, &|start, rows| words_from(lowest, &keys, start, rows)).map(Words);
    Ok(Some((words(bits.saturating_sub(64))?, (bits > 64).then(|| words(0)).transpose()?)))
}

/// The 64 bits from bit `lowest` of the concatenated keys of some rows.
fn words_from(lowest: u32, keys: &[Key], start: usize, rows: usize) -> Result<Vec<u64>> {
    let (mut words, mut shift) = (None::<Vec<u64>>, 0);
    for key in keys.iter().rev() {
        if shift + key.bits > lowest && shift < lowest + 64 {
            let own = key.codes(start, rows, shift.saturating_sub(lowest), lowest.saturating_sub(shift))?;
            match &mut words {
                Some(words) => elementwise::update_by(words, &own, |word, own| word | own),
                None => words = Some(own),
            }
        }
        shift += key.bits;
    }
    Ok(words.unwrap_or_else(|| vec![0; rows]))
}

/// A column whose code is `(ordinal ^ flip) - base`.
struct Key {
    column: ArrayRef,
    flip: i64,
    base: i64,
    null_code: u64,
    bits: u32,
}

impl Key {
    /// `None` if the values and NULL need more than 64 bits.
    fn new(column: ArrayRef, options: SortOptions, cancel: &CancelToken) -> Result<Option<Key>> {
        let pieces = per_piece(column.len(), cancel, &|start, rows| {
            let data = decoded(&column, start, rows)?;
            Ok(ordinals(&data).map(|values| (extremes(&values, data.nulls()), data.null_count() > 0)))
        })?;
        let Some(pieces) = pieces.into_iter().collect::<Option<Vec<_>>>() else { return Ok(None) };
        let has_nulls = pieces.iter().any(|piece| piece.1);
        let (low, high) = pieces.iter().filter_map(|piece| piece.0).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).unwrap_or((0, 0));
        let (flip, first) = if options.descending { (-1, !high) } else { (0, low) };
        Ok(high.abs_diff(low).checked_add(u64::from(has_nulls)).map(|last| Key {
            column,
            flip,
            base: first.wrapping_sub(i64::from(has_nulls && options.nulls_first)),
            null_code: if options.nulls_first { 0 } else { last },
            bits: 64 - last.leading_zeros(),
        }))
    }

    /// The shifted codes of some rows.
    fn codes(&self, start: usize, rows: usize, left: u32, right: u32) -> Result<Vec<u64>> {
        let (data, flip, base) = (decoded(&self.column, start, rows)?, self.flip, self.base);
        let code = move |value: i64| (value ^ flip).wrapping_sub(base).cast_unsigned() << left >> right;
        // `Key::new` has converted the same piece.
        let mut codes = elementwise::map(&ordinals(&data).unwrap_or_default(), code);
        fill_nulls(&mut codes, data.nulls(), self.null_code << left >> right);
        Ok(codes)
    }
}

fn decoded(column: &ArrayRef, start: usize, rows: usize) -> Result<ArrayData> {
    Ok(match column.as_dictionary_opt::<UInt32Type>() {
        Some(coded) => gather(coded.values(), &coded.keys().slice(start, rows))?.to_data(),
        None => column.slice(start, rows).to_data(),
    })
}

/// A column that sorts like this one and whose values have [`ordinals`].
fn numeric(column: &ArrayRef) -> Option<ArrayRef> {
    let coded = column.as_dictionary_opt::<UInt32Type>();
    let values = coded.map_or(column, |coded| coded.values());
    let Some(strings) = values.as_string_view_opt() else {
        return ordinals(&values.slice(0, 0).to_data()).map(|_| column.clone());
    };
    let coded = coded.filter(|_| strings.len() <= MAX_ENTRIES.min(column.len() / ROWS_PER_ENTRY))?;
    let mut entries: Vec<(Option<&str>, usize)> = strings.iter().zip(0..).collect();
    entries.sort_unstable();
    let mut ranks = vec![0i64; entries.len()];
    for (equal, rank) in entries.chunk_by(|a, b| a.0 == b.0).zip(0..) {
        equal.iter().for_each(|(_, entry)| ranks[*entry] = rank);
    }
    Some(Arc::new(coded.with_values(Arc::new(Int64Array::new(ranks.into(), strings.nulls().cloned())))))
}

/// Integers that sort as the values do.
pub(crate) fn ordinals(data: &ArrayData) -> Option<Cow<'_, [i64]>> {
    fn values<T: ArrowNativeType>(data: &ArrayData) -> &[T] {
        &data.buffer::<T>(0)[..data.len()]
    }
    let widen_bytes = |bytes: &[u8]| elementwise::map(bytes, i64::from);
    Some(Cow::Owned(match data.data_type() {
        Arrow::Int64 | Arrow::Decimal64(..) | Arrow::Timestamp(..) | Arrow::Time64(_) => {
            return Some(Cow::Borrowed(values(data)));
        }
        Arrow::Int32 | Arrow::Date32 => elementwise::map(values::<i32>(data), i64::from),
        Arrow::Int16 => elementwise::map(values::<i16>(data), i64::from),
        Arrow::Int8 => elementwise::map(values::<i8>(data), i64::from),
        Arrow::UInt64 => elementwise::map(values::<u64>(data), |value| value.cast_signed() ^ i64::MIN),
        Arrow::UInt32 => elementwise::map(values::<u32>(data), i64::from),
        Arrow::UInt16 => elementwise::map(values::<u16>(data), i64::from),
        Arrow::UInt8 => widen_bytes(values(data)),
        Arrow::Boolean => widen_bytes(&flags_of(&BooleanBuffer::new(data.buffers()[0].clone(), data.offset(), data.len()))),
        Arrow::Float64 => elementwise::map(values::<f64>(data), comparison_key),
        // Widening appends 29 zero bits to the mantissa.
        Arrow::Float32 => elementwise::map(values::<f32>(data), |value| comparison_key(value.into()) >> 29),
        Arrow::Decimal128(..) if values::<i128>(data).iter().all(|value| i64::try_from(*value).is_ok()) => {
            elementwise::map(values::<i128>(data), |value| value as i64)
        }
        Arrow::Interval(IntervalUnit::MonthDayNano) => nanoseconds(values(data))?,
        _ => return None,
    }))
}

/// The lengths of intervals, with 30 days per month. `None` if one may overflow.
fn nanoseconds(intervals: &[IntervalMonthDayNano]) -> Option<Vec<i64>> {
    const DAY: i64 = 86_400_000_000_000;
    let days = |interval: IntervalMonthDayNano| i64::from(interval.months) * 30 + i64::from(interval.days);
    // Zero for up to 2^15 days and 2^62 nanoseconds in either direction.
    let excess = elementwise::fold(intervals, 0, move |excess: i64, interval| {
        excess | ((days(interval) + (1 << 15)) & !0xffff) | (interval.nanoseconds.wrapping_add(1 << 62) & i64::MIN)
    });
    (excess == 0).then(|| elementwise::map(intervals, move |interval| days(interval) * DAY + interval.nanoseconds))
}

#[cfg(test)]
mod tests {
    use arrow::array::{
        BooleanArray, Decimal128Array, DictionaryArray, Float32Array, Float64Array, Int8Array, IntervalMonthDayNanoArray,
        StringViewArray, UInt32Array, UInt64Array,
    };
    use arrow::row::{RowConverter, SortField};

    use super::*;
    use crate::operators::sort::order::OrderKeys;

    fn columns(rows: usize) -> Vec<ArrayRef> {
        let random = |seed: usize| (0..rows + 3).map(move |row| (row + seed) * (row + 7 * seed) % 1009);
        let nullable = |seed: usize| random(seed).map(|n| (n % 9 > 0).then_some(n));
        let floats = [f64::NAN, -f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 0.0, -0.0, 0.1, -0.1, 1e-45, -1e-45, 3.0];
        let entries = StringViewArray::from(vec![Some("b"), None, Some(""), Some("b"), Some("a string in a buffer")]);
        let codes: UInt32Array = nullable(8).map(|n| Some(n? as u32 % 5)).collect();
        let interval =
            |n: usize| IntervalMonthDayNano::new(n as i32 % 3 - 1, n as i32 % 61 - 30, (n as i64 % 7 - 3) * 43_200_000_000_000);
        let columns: [ArrayRef; 10] = [
            Arc::new(nullable(9).map(|n| n.map(interval)).collect::<IntervalMonthDayNanoArray>()),
            Arc::new(nullable(1).map(|n| Some(n? as i8)).collect::<Int8Array>()),
            Arc::new(nullable(2).map(|n| Some([i64::MIN, -1, i64::MAX - 1][n? % 3])).collect::<Int64Array>()),
            Arc::new(UInt64Array::from_iter_values(random(3).map(|n| [0, 1, 1 << 63, u64::MAX][n % 4]))),
            Arc::new(nullable(4).map(|n| Some(floats[n? % 11])).collect::<Float64Array>()),
            Arc::new(nullable(5).map(|n| Some(floats[n? % 11] as f32)).collect::<Float32Array>()),
            Arc::new(nullable(6).map(|n| Some(n? > 500)).collect::<BooleanArray>()),
            Arc::new(nullable(7).map(|n| Some(n? as i128 - 500)).collect::<Decimal128Array>()),
            Arc::new(DictionaryArray::new(codes, Arc::new(entries))),
            Arc::new(Int64Array::from(vec![7; rows + 3])),
        ];
        columns.iter().map(|column| column.slice(3, rows)).collect()
    }

    #[test]
    fn packed_keys_sort_as_the_row_format_does() {
        let (small, large, cancel) = (columns(200), columns(PIECE + 9), CancelToken::default());
        for case in 0..400 {
            let all = if case % 200 == 48 { &large } else { &small };
            let (columns, rows) = ([all[case % 10].clone(), all[case / 10 % 10].clone()], all[0].len());
            let options = [case / 100, case / 3].map(|n| SortOptions { descending: n & 1 > 0, nulls_first: n & 2 > 0 });
            let plain = columns.each_ref().map(|column| arrow::array::make_array(decoded(column, 0, rows).unwrap()));
            let fields = [0, 1].map(|at| SortField::new_with_options(plain[at].data_type().clone(), options[at]));
            let sorted = |keys: OrderKeys| {
                let mut rows = keys.all();
                keys.sort(&mut rows, &cancel).unwrap();
                rows.array_windows().map(|[a, b]| (a.1, keys.same(a, b), keys.compare(a, b))).collect::<Vec<_>>()
            };
            let expected = OrderKeys::new(&RowConverter::new(fields.to_vec()).unwrap(), &plain, rows, &cancel).unwrap();
            let packed = OrderKeys::packed(&columns, &options, rows, &cancel).unwrap().expect("two keys fit");
            assert!(sorted(packed) == sorted(expected), "case {case}");
        }
    }

    #[test]
    fn wide_keys_are_declined() {
        let declines =
            |columns: &[ArrayRef]| pack(columns, &[SortOptions::default(); 3], 3, &CancelToken::default()).unwrap().is_none();
        let wide: ArrayRef = Arc::new(Int64Array::from(vec![0, 1, 1 << 42]));
        assert!(declines(&[wide.clone(), wide.clone(), wide]));
        assert!(declines(&[Arc::new(Int64Array::from(vec![Some(i64::MIN), None, Some(i64::MAX)]))]));
        assert!(declines(&[Arc::new(Decimal128Array::from(vec![0, 1, 1 << 63]))]));
    }
}
