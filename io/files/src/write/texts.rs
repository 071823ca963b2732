//! Values as they look in every textual format. Whole columns are cast to strings, which the writers then copy.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch, StringViewArray, StringViewBuilder};
use arrow::buffer::{Buffer, NullBuffer};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Date32Type, TimeUnit, TimestampMicrosecondType};
use arrow::error::ArrowError;
use arrow::util::display::FormatOptions;
use stoa_kernels::internal::bytes::{self, Chunk};
use stoa_kernels::internal::views::bytes_of;
use stoa_kernels::views::INLINE;
use stoa_plan::types::internal::push_hex;

use crate::printable;

const FORMAT: FormatOptions<'static> = FormatOptions::new().with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"));
/// The days that can be read back: the years -262,143 to 262,142.
const DAYS: RangeInclusive<i64> = -96_465_292..=95_026_236;
const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The values of a batch as texts.
pub struct Texts<'a> {
    batch: &'a RecordBatch,
    columns: Vec<StringViewArray>,
    /// For each column that has dates beyond [`DAYS`], their rows.
    out_of_range: Vec<Option<BooleanArray>>,
}

impl<'a> Texts<'a> {
    /// The texts of a batch.
    ///
    /// # Errors
    /// If a type has no text.
    pub fn new(batch: &'a RecordBatch) -> io::Result<Texts<'a>> {
        let printed = printable(batch).map_err(io::Error::other)?;
        let columns = printed.columns().iter().map(|column| Ok(strings(column)?.as_string_view().clone()));
        let columns = columns.collect::<Result<_, ArrowError>>().map_err(io::Error::other)?;
        Ok(Texts { batch, columns, out_of_range: printed.columns().iter().map(out_of_range).collect() })
    }

    /// Writes a value behind what `out` has; false if it is NULL.
    ///
    /// # Errors
    /// If it has no text.
    pub fn write(&self, row: usize, column: usize, out: &mut String) -> io::Result<bool> {
        let strings = &self.columns[column];
        if strings.is_null(row) {
            return Ok(false);
        }
        if self.out_of_range[column].as_ref().is_some_and(|rows| rows.value(row)) {
            return Err(self.range_error(column));
        }
        out.push_str(strings.value(row));
        Ok(true)
    }

    /// All columns, for a writer of all rows.
    pub(super) fn columns(&self) -> io::Result<Vec<TextColumn<'_>>> {
        if let Some(column) = self.out_of_range.iter().position(Option::is_some) {
            return Err(self.range_error(column));
        }
        let columns = self.columns.iter();
        Ok(columns.map(|own| TextColumn { views: own.views(), buffers: own.data_buffers(), nulls: own.nulls() }).collect())
    }

    fn range_error(&self, column: usize) -> io::Error {
        let name = self.batch.schema_ref().field(column).name();
        io::Error::other(format!("column '{name}' has a date out of range: the limit is 262,142 years from year 0"))
    }
}

fn strings(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    use DataType as T;
    match column.data_type() {
        T::Binary | T::LargeBinary | T::BinaryView | T::FixedSizeBinary(_) => Ok(hexadecimal(&cast(column, &T::BinaryView)?)),
        T::Dictionary(_, values) => strings(&cast(column, values)?),
        // SQL has no such units, so its cast would drop digits.
        T::Timestamp(unit, _) | T::Time64(unit) if *unit != TimeUnit::Microsecond => {
            cast_with_options(column, &T::Utf8View, &CastOptions { safe: false, format_options: FORMAT })
        }
        _ => stoa_functions::cast(column, &T::Utf8View, false),
    }
}

fn hexadecimal(column: &ArrayRef) -> ArrayRef {
    let (mut strings, mut text) = (StringViewBuilder::with_capacity(column.len()), String::new());
    for value in column.as_binary_view() {
        text.clear();
        push_hex(value.unwrap_or_default(), false, &mut text);
        strings.append_option(value.map(|_| &text));
    }
    Arc::new(strings.finish())
}

fn out_of_range(column: &ArrayRef) -> Option<BooleanArray> {
    let rows = match column.data_type() {
        DataType::Date32 => BooleanArray::from_unary(column.as_primitive::<Date32Type>(), |day| !DAYS.contains(&day.into())),
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            let micros = DAYS.start() * MICROS_PER_DAY..(DAYS.end() + 1) * MICROS_PER_DAY;
            BooleanArray::from_unary(column.as_primitive::<TimestampMicrosecondType>(), |time| !micros.contains(&time))
        }
        _ => return None,
    };
    (rows.true_count() > 0).then_some(rows)
}

/// The texts of one column.
pub(super) struct TextColumn<'a> {
    views: &'a [u128],
    buffers: &'a [Buffer],
    nulls: Option<&'a NullBuffer>,
}

impl<'a> TextColumn<'a> {
    /// The text of a row; `None` if it is NULL.
    #[inline(always)]
    pub fn get(&self, row: usize) -> Option<Text<'a>> {
        let view = &self.views[row];
        self.nulls.is_none_or(|nulls| nulls.is_valid(row)).then(|| Text { bytes: bytes_of(view, self.buffers), view })
    }
}

/// A string with its view. A short one is tested and copied as the one chunk that the view holds.
#[derive(Clone, Copy)]
pub(super) struct Text<'a> {
    pub bytes: &'a [u8],
    view: &'a u128,
}

impl Text<'_> {
    #[inline(always)]
    fn chunk(self) -> Option<Chunk> {
        (self.bytes.len() <= INLINE as usize).then(|| (*self.view >> 32).to_le_bytes())
    }

    /// Whether any byte passes `test`.
    #[inline(always)]
    pub fn has_any(self, test: impl Fn(&Chunk) -> u16) -> bool {
        match self.chunk() {
            Some(chunk) => test(&chunk) & !(u16::MAX << self.bytes.len()) != 0,
            None => bytes::find(self.bytes, test).is_some(),
        }
    }

    #[inline(always)]
    pub fn append_to(self, out: &mut Vec<u8>) {
        let Some(chunk) = self.chunk() else { return out.extend_from_slice(self.bytes) };
        let end = out.len() + self.bytes.len();
        out.extend_from_slice(&chunk);
        out.truncate(end);
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{BinaryArray, Float64Array, Int64Array, NullArray};
    use arrow::util::display::ArrayFormatter;
    use stoa_kernels::hash::hash_one;

    use super::*;

    #[test]
    fn texts_are_those_of_arrows_formatter() {
        use DataType as T;
        let limits = [DAYS.start() - 1, *DAYS.start(), *DAYS.end(), DAYS.end() + 1];
        let edges = limits.into_iter().flat_map(|day| [day, day * MICROS_PER_DAY - 1, day * MICROS_PER_DAY]);
        let random = (0..640).map(|number| hash_one(number, 1).cast_signed() >> (number % 64));
        let numbers: Vec<Option<i64>> = edges.chain(random).chain([1000, 1_500_000]).map(Some).chain([None]).collect();
        let to = |array: &ArrayRef, ty: T| cast(array, &ty).unwrap();
        let wide: ArrayRef = Arc::new(Int64Array::from(numbers.clone()));
        let times: ArrayRef = Arc::new(Int64Array::from_iter(numbers.iter().map(|n| n.map(|n| n.rem_euclid(MICROS_PER_DAY)))));
        let types = [T::Boolean, T::Int8, T::UInt64, T::Float32, T::Decimal64(18, 4), T::Decimal128(38, 10), T::Utf8];
        let units = [TimeUnit::Microsecond, TimeUnit::Nanosecond];
        let mut columns =
            Vec::from_iter(types.into_iter().chain(units.map(|unit| T::Timestamp(unit, None))).map(|ty| to(&wide, ty)));
        columns.extend(units.map(|unit| to(&times, T::Time64(unit))));
        columns.extend([
            to(&to(&wide, T::Int32), T::Date32),
            to(&to(&wide, T::Utf8), T::Dictionary(T::Int32.into(), T::Utf8.into())),
            Arc::new(Float64Array::from_iter(numbers.iter().map(|n| n.map(|n| f64::from_bits(n.cast_unsigned()))))),
            Arc::new(BinaryArray::from_iter(numbers.iter().map(|n| n.map(i64::to_le_bytes)))),
            Arc::new(NullArray::new(2)),
            wide,
        ]);
        for column in columns {
            let batch = RecordBatch::try_from_iter([("x", column.clone())]).unwrap();
            let (texts, formatter) = (Texts::new(&batch).unwrap(), ArrayFormatter::try_new(&column, &FORMAT).unwrap());
            for row in 0..column.len() {
                let is_valid = column.logical_nulls().is_none_or(|nulls| nulls.is_valid(row));
                let (expected, mut text) = (is_valid.then(|| formatter.value(row).try_to_string()).transpose(), String::new());
                let found = texts.write(row, 0, &mut text).map(|is_valid| is_valid.then_some(text));
                assert_eq!(found.ok(), expected.ok(), "row {row} of {}", column.data_type());
            }
        }
    }
}
