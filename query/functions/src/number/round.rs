//! Functions that keep the type of their number: integers, DECIMALs and DOUBLEs each have a way of their own.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, Decimal128Array, PrimitiveArray};
use arrow::datatypes::{DataType, Decimal128Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type};

use super::float::mapped;
use crate::arguments::{Argument, Arguments, Values};
use crate::{Result, cast, overflow};

pub(super) fn abs(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    fn checked<P: ArrowPrimitiveType>(array: &ArrayRef, abs: impl Fn(P::Native) -> Option<P::Native>) -> Result<ArrayRef> {
        let absolute = array.as_primitive::<P>().try_unary(|x| match abs(x) {
            Some(x) => Ok(x),
            None => overflow(format!("integer overflow in abs({x:?})")),
        });
        let absolute: PrimitiveArray<P> = absolute?;
        Ok(Arc::new(absolute))
    }
    let array = arguments.array(0);
    match array.data_type() {
        DataType::Int8 => checked::<Int8Type>(array, i8::checked_abs),
        DataType::Int16 => checked::<Int16Type>(array, i16::checked_abs),
        DataType::Int32 => checked::<Int32Type>(array, i32::checked_abs),
        DataType::Int64 => checked::<Int64Type>(array, i64::checked_abs),
        DataType::Float32 => Ok(Arc::new(array.as_primitive::<Float32Type>().unary::<_, Float32Type>(f32::abs))),
        DataType::Float64 => Ok(Arc::new(array.as_primitive::<Float64Type>().unary::<_, Float64Type>(f64::abs))),
        DataType::Decimal128(..) => {
            let absolute: Decimal128Array = array.as_primitive::<Decimal128Type>().unary(i128::wrapping_abs);
            Ok(Arc::new(absolute.with_data_type(array.data_type().clone())))
        }
        // Unsigned.
        _ => Ok(array.clone()),
    }
}

pub(super) fn round(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    digits(arguments, f64::round, |x, unit| x.saturating_add(if x < 0 { -unit / 2 } else { unit / 2 }), false)
}

/// Rounds DOUBLEs with ties to even.
pub(crate) fn round_even(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    digits(arguments, f64::round_ties_even, |x, _| x, false)
}

pub(super) fn truncate(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    digits(arguments, f64::trunc, |x, _| x, true)
}

/// A number to a number of digits behind the point. `prepare` is what is done to a DECIMAL before the digits behind it, below the unit, are
/// cut off; its scale stays or is that of the digits, if they are the same for all rows.
fn digits(
    arguments: &Arguments<'_>,
    float: impl Fn(f64) -> f64 + Copy,
    prepare: impl Fn(i128, i128) -> i128 + Copy,
    keeps_scale: bool,
) -> Result<ArrayRef> {
    let array = arguments.array(0);
    let digits = (arguments.len() > 1).then(|| arguments.values::<Int64Type>(1));
    let digits = |row| digits.map_or(0, |digits| digits.at(row));
    match array.data_type() {
        DataType::Float32 | DataType::Float64 => {
            let wide = cast(array, &DataType::Float64, false)?;
            if (arguments.len() == 1 || !arguments.is_column(1)) && digits(0) >= 0 {
                let unit = unit_of(digits(0));
                return Ok(mapped(&wide, move |value| to_fraction(value, unit, float)));
            }
            let numbers = Values::of(wide.as_primitive::<Float64Type>(), arguments.is_column(0));
            arguments.compute::<Float64Type>(|row| to_digits(numbers.at(row), digits(row), float))
        }
        DataType::Decimal128(_, scale) => {
            let constant = arguments.len() == 1 || !arguments.is_column(1);
            let kept = if constant && !keeps_scale { digits(0).clamp(0, (*scale).into()) as i8 } else { *scale };
            let numbers = Values::of(array.as_primitive::<Decimal128Type>(), arguments.is_column(0));
            let (dropped, scale) = ((*scale - kept) as usize, i64::from(*scale));
            let rounded = arguments.compute::<Decimal128Type>(|row| {
                let (number, cut) = (numbers.at(row), usize::try_from(scale.saturating_sub(digits(row))).unwrap_or(0));
                match POWERS_OF_TEN.get(cut) {
                    // Of a unit beyond all DECIMALs nothing is left.
                    None => 0,
                    Some(1) => number,
                    Some(unit) => quotient(prepare(number, *unit), *unit).wrapping_mul(POWERS_OF_TEN[cut - dropped]),
                }
            })?;
            Ok(Arc::new(rounded.as_primitive::<Decimal128Type>().clone().with_precision_and_scale(38, kept)?))
        }
        // An integer is a DECIMAL without digits behind the point.
        _ if arguments.len() == 1 || (!arguments.is_column(1) && digits(0) >= 0) => Ok(array.clone()),
        _ => {
            let number = cast(array, &DataType::Decimal128(38, 0), false)?;
            let number = if arguments.is_column(0) { Argument::Column(number) } else { Argument::Constant(number) };
            let parts = [number, arguments.argument(1).clone()];
            self::digits(&Arguments::new(&parts, arguments.rows, true), float, prepare, keeps_scale)
        }
    }
}

/// A quotient, rounded toward zero. Most numbers fit 64 bits, in which a division is several times as fast.
#[inline]
fn quotient(x: i128, unit: i128) -> i128 {
    match (i64::try_from(x), i64::try_from(unit)) {
        (Ok(x), Ok(unit)) => i128::from(x / unit),
        _ => x / unit,
    }
}

/// The powers of ten up to the largest precision of a decimal.
pub const POWERS_OF_TEN: [i128; 39] = {
    let mut powers = [1; 39];
    let mut at = 1;
    while at < 39 {
        powers[at] = powers[at - 1] * 10;
        at += 1;
    }
    powers
};

fn unit_of(digits: i64) -> f64 {
    10f64.powi(digits.unsigned_abs().min(400) as i32)
}

fn to_digits(value: f64, digits: i64, run: impl Fn(f64) -> f64) -> f64 {
    let unit = unit_of(digits);
    if digits < 0 {
        return if unit.is_finite() { run(value / unit) * unit } else { 0.0 };
    }
    to_fraction(value, unit, run)
}

#[inline]
fn to_fraction(value: f64, unit: f64, run: impl Fn(f64) -> f64) -> f64 {
    // From 2^52 on there is no fraction to round.
    let scaled = value * unit;
    if scaled.abs() < 4_503_599_627_370_496.0 { run(scaled) / unit } else { value }
}

/// The next whole number below or above: `float` for floating-point numbers, and for DECIMALs what is added before the division by their
/// unit, which rounds down.
pub(super) fn whole(arguments: &Arguments<'_>, float: impl Fn(f64) -> f64 + Copy, added: fn(i128) -> i128) -> Result<ArrayRef> {
    let array = arguments.array(0);
    match array.data_type() {
        DataType::Decimal128(_, scale) => {
            let unit = POWERS_OF_TEN[*scale as usize];
            let added = added(unit);
            let whole = |x: i128| {
                let x = x.saturating_add(added);
                let toward_zero = quotient(x, unit) * unit;
                if toward_zero > x { toward_zero.wrapping_sub(unit) } else { toward_zero }
            };
            let result: Decimal128Array = array.as_primitive::<Decimal128Type>().unary(whole);
            Ok(Arc::new(result.with_precision_and_scale(38, *scale)?))
        }
        ty => cast(&mapped(&cast(array, &DataType::Float64, false)?, float), ty, false),
    }
}
