//! Casts of arrays. Where Arrow's would shift a clock, lose digits or write another text than results show, there are own ones.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Date32Array, Decimal128Array, NullBufferBuilder, StringViewArray, StringViewBuilder,
    Time64MicrosecondArray, TimestampMicrosecondArray, new_null_array,
};
use arrow::compute::{CastOptions, can_cast_types};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Decimal64Type, Decimal128Type, Float32Type, Float64Type, Int64Type,
    Time64MicrosecondType, TimeUnit, TimestampMicrosecondType,
};
use arrow::error::ArrowError;
use arrow::util::display::FormatOptions;
use stoa_nested::internal::cast_with_options;
use stoa_plan::types::decimal_to_f64;

use crate::calendar::DAY;
use crate::convert::{convert, logical_type, target_type};
use crate::digits::Number;
use crate::integer_texts::{short_integers, short_texts};
use crate::interval::in_words;
use crate::{CLOCK, overflow, timestamp};

const MICROS: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// The beginnings of days, if all have one: the extremes are checked, not each.
fn midnights(days: &Date32Array) -> Option<TimestampMicrosecondArray> {
    let (low, high) = stoa_kernels::elementwise::extremes(days.values())?;
    i64::from(low).checked_mul(DAY).and(i64::from(high).checked_mul(DAY))?;
    Some(days.unary(|day| i64::from(day) * DAY))
}

/// `array` as one of the type `to`. What cannot be a value of it is an error or, with `safe`, NULL.
///
/// # Errors
/// The first value that is none of the type, and casts that do not exist. Neither is an error with `safe`, unless a type is nested.
pub fn cast(array: &ArrayRef, to: &DataType, safe: bool) -> Result<ArrayRef, ArrowError> {
    let from = array.data_type();
    if from == to {
        return Ok(Arc::clone(array));
    }
    if matches!(to, DataType::Binary | DataType::Interval(_))
        && let Some(texts) = array.as_string_view_opt()
    {
        // These casts copy the bytes of every row, including those that rows share.
        crate::budget::reserve(texts.total_buffer_bytes_used())?;
    }
    match (from, to) {
        (DataType::Null, _) => Ok(new_null_array(to, array.len())),
        _ if from.is_nested() || to.is_nested() => {
            by_arrow(&convert(array, logical_type(from)?, target_type(to)?, safe, None)?, to, safe)
        }
        _ if let Some(same) = in_another_width(array, to) => Ok(same),
        (DataType::Dictionary(_, values), _) if values.as_ref() != to => cast(&by_arrow(array, values, safe)?, to, safe),
        (DataType::Boolean, DataType::Decimal64(precision, scale) | DataType::Decimal128(precision, scale)) => {
            let one = u32::try_from(*scale).map_or(0, |scale| 10i128.saturating_pow(scale));
            let scaled = |value| Some(one * i128::from(value));
            cast(&decimals(array.as_boolean().iter(), scaled, (*precision, *scale), safe)?, to, safe)
        }
        (DataType::Decimal64(..), DataType::Boolean) => Ok(is_nonzero::<Decimal64Type>(array)),
        (DataType::Decimal128(..), DataType::Boolean) => Ok(is_nonzero::<Decimal128Type>(array)),
        (DataType::Decimal64(precision, scale) | DataType::Decimal128(precision, scale), DataType::Float64) => {
            let wide = cast(array, &DataType::Decimal128(*precision, *scale), safe)?;
            let nearest = |value| decimal_to_f64(value, (*scale).into());
            Ok(Arc::new(wide.as_primitive::<Decimal128Type>().unary::<_, Float64Type>(nearest)))
        }
        (DataType::Decimal64(..) | DataType::Decimal128(..), DataType::Float32) => {
            cast(&cast(array, &DataType::Float64, safe)?, to, safe)
        }
        (DataType::Date32, _) if to.is_integer() => by_arrow(&by_arrow(array, &DataType::Int32, safe)?, to, safe),
        (text, DataType::Date32) if is_text(text) => Ok(Arc::new(days(array, safe)?)),
        (text, DataType::Time64(_)) if is_text(text) => by_arrow(&(Arc::new(clocks(array, safe)?) as ArrayRef), to, safe),
        (DataType::Timestamp(..) | DataType::Time32(_) | DataType::Time64(_), _) => of_times(array, to, safe),
        (text, DataType::Timestamp(..)) if is_text(text) => by_arrow(&(Arc::new(timestamps(array, safe)?) as ArrayRef), to, safe),
        (text, DataType::Float32 | DataType::Float64) if is_text(text) => floats(array, to, safe),
        (text, DataType::Interval(_)) if is_text(text) => to_intervals(array, to, safe),
        (from, DataType::Decimal128(precision, scale))
            if is_text(from) || matches!(from, DataType::Float32 | DataType::Float64) =>
        {
            to_decimals(array, (*precision, *scale), safe)
        }
        (text, DataType::Decimal32(precision, scale) | DataType::Decimal64(precision, scale))
            if is_text(text) || text.is_floating() =>
        {
            by_arrow(&cast(array, &DataType::Decimal128(*precision, *scale), safe)?, to, safe)
        }
        (DataType::Date32, DataType::Timestamp(TimeUnit::Microsecond, None))
            if let Some(times) = midnights(array.as_primitive()) =>
        {
            Ok(Arc::new(times))
        }
        (DataType::Utf8View, DataType::Int32 | DataType::Int64)
            if let Some(integers) = short_integers(array.as_string_view()) =>
        {
            Ok(if *to == DataType::Int32 {
                Arc::new(integers)
            } else {
                Arc::new(integers.unary::<_, arrow::datatypes::Int64Type>(i64::from))
            })
        }
        _ if is_text(to) => to_strings(array, to, safe),
        _ => by_arrow(array, to, safe),
    }
}

fn to_intervals(array: &ArrayRef, to: &DataType, safe: bool) -> Result<ArrayRef, ArrowError> {
    texts(array)?.as_string_view().iter().flatten().try_for_each(crate::budget::check_pattern)?;
    let words: StringViewArray = texts(array)?.as_string_view().iter().map(|text| text.map(in_words)).collect();
    by_arrow(&(Arc::new(words) as ArrayRef), to, safe)
}

fn to_strings(array: &ArrayRef, to: &DataType, safe: bool) -> Result<ArrayRef, ArrowError> {
    match (array.data_type(), to) {
        (from, DataType::Utf8View)
            if from.is_signed_integer()
                && let Some(texts) = short_texts(by_arrow(array, &DataType::Int64, safe)?.as_primitive()) =>
        {
            Ok(Arc::new(texts))
        }
        (DataType::Date32, text) => {
            written(array.as_primitive::<Date32Type>().iter().map(|day| day.map(i64::from)), timestamp::write_date, text, safe)
        }
        (DataType::Decimal64(_, scale @ 0..=18), text) => {
            let write = |value, out: &mut String| timestamp::write_decimal(value, *scale as usize, out);
            written(array.as_primitive::<Decimal64Type>().iter(), write, text, safe)
        }
        // A column of larger decimals has all values that 64 bits hold; Arrow would cut their digits to the precision.
        (DataType::Decimal64(_, scale), _) => {
            let values = array.as_primitive::<Decimal64Type>().unary::<_, Decimal128Type>(i128::from);
            by_arrow(&(Arc::new(values.with_precision_and_scale(38, *scale)?) as ArrayRef), to, safe)
        }
        _ => by_arrow(array, to, safe),
    }
}

fn is_nonzero<T: ArrowPrimitiveType>(array: &ArrayRef) -> ArrayRef {
    Arc::new(BooleanArray::from_unary(array.as_primitive::<T>(), |value| value != T::default_value()))
}

/// DECIMALs as those of the same scale, if they all fit.
fn in_another_width(array: &ArrayRef, to: &DataType) -> Option<ArrayRef> {
    match (array.data_type(), to) {
        (DataType::Decimal64(digits, from), DataType::Decimal128(room, scale)) if from == scale && digits <= room => {
            let wide: Decimal128Array = array.as_primitive::<Decimal64Type>().unary(i128::from);
            Some(Arc::new(wide.with_data_type(to.clone())))
        }
        (DataType::Decimal128(_, from), DataType::Decimal64(room, scale) | DataType::Decimal128(room, scale))
            if from == scale =>
        {
            let (wide, limit) = (array.as_primitive::<Decimal128Type>(), 10u128.checked_pow((*room).into())?);
            wide.values().iter().all(|value| value.unsigned_abs() < limit).then(|| match to {
                DataType::Decimal128(..) => Arc::new(wide.clone().with_data_type(to.clone())) as ArrayRef,
                _ => Arc::new(wide.unary::<_, Decimal64Type>(|value| value as i64).with_data_type(to.clone())),
            })
        }
        _ => None,
    }
}

/// Dates and times as another type.
fn of_times(array: &ArrayRef, to: &DataType, safe: bool) -> Result<ArrayRef, ArrowError> {
    match (array.data_type(), to) {
        // A time of day is one of 1970-01-01 where it has to have a day.
        (DataType::Time32(_) | DataType::Time64(_), DataType::Timestamp(..)) => {
            let micros = by_arrow(&by_arrow(array, &CLOCK, safe)?, &DataType::Int64, safe)?;
            let times =
                TimestampMicrosecondArray::new(micros.as_primitive::<Int64Type>().values().clone(), micros.nulls().cloned());
            by_arrow(&(Arc::new(times) as ArrayRef), to, safe)
        }
        (DataType::Timestamp(TimeUnit::Microsecond, None), DataType::Date32) => {
            // Every TIMESTAMP has a day of 32 bits.
            let days = crate::unit::Unit::Fixed(DAY, 0).numbers(array.as_primitive::<TimestampMicrosecondType>().values());
            Ok(Arc::new(Date32Array::new(stoa_kernels::elementwise::map(&days, |day| day as i32).into(), array.nulls().cloned())))
        }
        (DataType::Timestamp(..), DataType::Time64(TimeUnit::Microsecond)) => {
            let micros = by_arrow(array, &MICROS, safe)?;
            let clocks: Time64MicrosecondArray =
                micros.as_primitive::<TimestampMicrosecondType>().unary(|micros| micros.rem_euclid(DAY));
            Ok(Arc::new(clocks))
        }
        (DataType::Timestamp(..), text) if is_text(text) => {
            let array = by_arrow(array, &MICROS, safe)?;
            written(array.as_primitive::<TimestampMicrosecondType>().iter(), timestamp::write, text, safe)
        }
        (DataType::Time32(_) | DataType::Time64(_), text) if is_text(text) => {
            let array = by_arrow(array, &CLOCK, safe)?;
            written(array.as_primitive::<Time64MicrosecondType>().iter(), timestamp::write_clock, text, safe)
        }
        _ => by_arrow(array, to, safe),
    }
}

/// Texts and floats as DECIMALs of this precision and scale.
fn to_decimals(array: &ArrayRef, size: (u8, i8), safe: bool) -> Result<ArrayRef, ArrowError> {
    let (mut number, mut digits, scale) = (Number::default(), Digits::default(), size.1);
    match array.data_type() {
        DataType::Float64 => {
            let unit = 10f64.powi(scale.into());
            decimals(array.as_primitive::<Float64Type>().iter(), |value| digits.scaled(value, scale, unit), size, safe)
        }
        DataType::Float32 => {
            decimals(array.as_primitive::<Float32Type>().iter(), |value| digits.written(value, scale), size, safe)
        }
        _ => {
            let read = |text: &str| number.read(text).then(|| number.scaled(scale)).flatten();
            decimals(texts(array)?.as_string_view().iter(), read, size, safe)
        }
    }
}

fn by_arrow(array: &ArrayRef, to: &DataType, safe: bool) -> Result<ArrayRef, ArrowError> {
    if array.data_type() == to {
        return Ok(Arc::clone(array));
    }
    let options = CastOptions { safe, format_options: FormatOptions::default() };
    match array.data_type() {
        // Arrow casts what stands where a value is NULL too, and panics if that is too large.
        DataType::Decimal128(..) if to.is_decimal() && array.null_count() > 0 => {
            let values: Decimal128Array = array.as_primitive::<Decimal128Type>().iter().collect();
            cast_with_options(&values.with_data_type(array.data_type().clone()), to, &options)
        }
        from => match cast_with_options(array, to, &options) {
            Err(ArrowError::InvalidArgumentError(_)) if *from == DataType::Binary && is_text(to) => {
                Err(ArrowError::CastError("a string is not valid UTF-8: check its character set".to_owned()))
            }
            // The optimizer relies on TRY_CAST never failing.
            Err(_) if safe && !can_cast_types(from, to) => Ok(new_null_array(to, array.len())),
            result => result,
        },
    }
}

/// Values as texts.
fn written(
    values: impl Iterator<Item = Option<i64>>,
    write: impl Fn(i64, &mut String),
    to: &DataType,
    safe: bool,
) -> Result<ArrayRef, ArrowError> {
    let (mut out, mut written) = (StringViewBuilder::with_capacity(values.size_hint().0), String::new());
    for value in values {
        written.clear();
        out.append_option(value.map(|value| {
            write(value, &mut written);
            written.as_str()
        }));
    }
    by_arrow(&(Arc::new(out.finish()) as ArrayRef), to, safe)
}

fn is_text(ty: &DataType) -> bool {
    matches!(ty, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
}

fn texts(array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    by_arrow(array, &DataType::Utf8View, false)
}

/// The parsed value of a text, or the error.
fn made<T>(value: Option<T>, text: &str, ty: &str, safe: bool) -> Result<Option<T>, ArrowError> {
    match value {
        None if !safe => Err(ArrowError::CastError(format!("cannot cast string '{text}' to {ty}"))),
        value => Ok(value),
    }
}

fn days(array: &ArrayRef, safe: bool) -> Result<Date32Array, ArrowError> {
    let day = |text: &str| made(timestamp::read(text).and_then(|(days, _)| i32::try_from(days).ok()), text, "DATE", safe);
    texts(array)?.as_string_view().iter().map(|text| text.map_or(Ok(None), day)).collect()
}

fn clocks(array: &ArrayRef, safe: bool) -> Result<Time64MicrosecondArray, ArrowError> {
    let micros = |text: &str| made(timestamp::read_clock(text), text, "TIME", safe);
    texts(array)?.as_string_view().iter().map(|text| text.map_or(Ok(None), micros)).collect()
}

fn timestamps(array: &ArrayRef, safe: bool) -> Result<TimestampMicrosecondArray, ArrowError> {
    let micros = |text: &str| made(timestamp::read_micros(text), text, "TIMESTAMP", safe);
    texts(array)?.as_string_view().iter().map(|text| text.map_or(Ok(None), micros)).collect()
}

/// Texts of numbers that are too large are no infinities.
fn floats(array: &ArrayRef, to: &DataType, safe: bool) -> Result<ArrayRef, ArrowError> {
    let floats = by_arrow(array, to, safe)?;
    let wide = by_arrow(&floats, &DataType::Float64, safe)?;
    let wide = wide.as_primitive::<Float64Type>();
    if !wide.values().iter().any(|value| value.is_infinite()) {
        return Ok(floats);
    }
    let texts = texts(array)?;
    let texts = texts.as_string_view();
    let beyond = |row: usize| {
        wide.is_valid(row) && wide.value(row).is_infinite() && texts.value(row).contains(|c: char| c.is_ascii_digit())
    };
    if let Some(row) = (0..wide.len()).find(|row| beyond(*row))
        && !safe
    {
        let name = if *to == DataType::Float32 { "FLOAT" } else { "DOUBLE" };
        return overflow(format!("'{}' is out of range for {name}", texts.value(row)));
    }
    arrow::compute::nullif(&floats, &(0..wide.len()).map(|row| Some(beyond(row))).collect::<BooleanArray>())
}

fn decimals<T: std::fmt::Display + Copy>(
    values: impl Iterator<Item = Option<T>>,
    mut read: impl FnMut(T) -> Option<i128>,
    (precision, scale): (u8, i8),
    safe: bool,
) -> Result<ArrayRef, ArrowError> {
    let limit = 10u128.pow(precision.into());
    let (mut out, mut nulls) = (Vec::with_capacity(values.size_hint().0), NullBufferBuilder::new(values.size_hint().0));
    for value in values {
        let read = if let Some(value) = value { read(value).filter(|read| read.unsigned_abs() < limit) } else { None };
        if let (Some(value), None, false) = (value, read, safe) {
            return Err(ArrowError::CastError(format!("'{value}' is not a DECIMAL({precision},{scale})")));
        }
        out.push(read.unwrap_or_default());
        nulls.append(read.is_some());
    }
    Ok(Arc::new(Decimal128Array::new(out.into(), nulls.finish()).with_precision_and_scale(precision, scale)?))
}

/// Floats by the digits that they are written with: 1.005 is 1.01 with two digits after the point, though its bits are a bit below.
#[derive(Default)]
struct Digits {
    text: String,
    number: Number,
}

impl Digits {
    /// `unit` is ten to the power of the scale.
    #[inline]
    fn scaled(&mut self, value: f64, scale: i8, unit: f64) -> Option<i128> {
        let scaled = value * unit;
        let whole = scaled as i64;
        let fraction = scaled - whole as f64;
        // Below this the product is off by less than a thousandth.
        if scaled.abs() < 1e12 && (fraction.abs() - 0.5).abs() > 1e-3 {
            return Some((whole + i64::from(fraction > 0.5) - i64::from(fraction < -0.5)).into());
        }
        self.written(value, scale)
    }

    fn written<T: std::fmt::LowerExp>(&mut self, value: T, scale: i8) -> Option<i128> {
        self.text.clear();
        write!(self.text, "{value:e}").ok()?;
        self.number.read(&self.text).then(|| self.number.scaled(scale)).flatten()
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{Float64Array, StringArray};

    use super::*;

    fn decimals_of(values: Vec<f64>) -> Vec<i128> {
        let array = cast(&(Arc::new(Float64Array::from(values)) as ArrayRef), &DataType::Decimal128(38, 2), false).unwrap();
        array.as_primitive::<Decimal128Type>().values().to_vec()
    }

    #[test]
    fn doubles_are_the_digits_that_they_are_written_with() {
        assert_eq!(decimals_of(vec![1.005, -1.005, 2.5, 1e22, 0.1 + 0.2, 0.0]), [101, -101, 250, 10i128.pow(24), 30, 0]);
    }

    #[test]
    fn days_and_decimals_are_written_as_results_show_them() {
        let numbers = [0, 1, -1, 9, -10, 99, 100, -12_345, 19_999, -800_000, 3_000_000];
        let days = numbers.into_iter().chain((0..40_000).step_by(101));
        let mut arrays: Vec<ArrayRef> = vec![Arc::new(Date32Array::from_iter_values(days))];
        for scale in [0, 1, 2, 17, 18] {
            let values = numbers.into_iter().map(i64::from).chain([-999_999_999_999_999_999]);
            arrays.push(Arc::new(
                arrow::array::Decimal64Array::from_iter_values(values).with_precision_and_scale(18, scale).unwrap(),
            ));
        }
        for array in arrays {
            assert_eq!(
                &cast(&array, &DataType::Utf8View, false).unwrap(),
                &by_arrow(&array, &DataType::Utf8View, false).unwrap()
            );
        }
    }

    #[test]
    fn what_stands_under_a_null_is_not_cast() {
        let nulls = arrow::buffer::NullBuffer::from(vec![true, false]);
        let wide = Decimal128Array::new(vec![1234, i128::MAX].into(), Some(nulls)).with_precision_and_scale(18, 4).unwrap();
        let narrow = cast(&(Arc::new(wide) as ArrayRef), &DataType::Decimal64(18, 4), false).unwrap();
        assert_eq!((narrow.null_count(), narrow.as_primitive::<Decimal64Type>().value(0)), (1, 1234));
    }

    #[test]
    fn what_cannot_be_cast_is_an_error_or_null() {
        let texts: ArrayRef = Arc::new(StringArray::from(vec![Some("2024-01-02"), None, Some("x")]));
        for ty in [DataType::Date32, MICROS, DataType::Decimal128(10, 2)] {
            assert!(cast(&texts, &ty, false).is_err(), "{ty}");
        }
        assert_eq!(cast(&texts, &DataType::Date32, true).unwrap().null_count(), 2);
        let nan: ArrayRef = Arc::new(Float64Array::from(vec![f64::NAN, f64::INFINITY, 1e300]));
        assert!(cast(&nan, &DataType::Decimal128(38, 2), false).is_err());
        assert_eq!(cast(&nan, &DataType::Decimal128(38, 2), true).unwrap().null_count(), 3);
    }
}
