//! Domain checks, wide quotients, shifts and `INTERVAL()`.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{Decimal128Type, Float64Type, Int64Type, UInt64Type, i256};
use stoa_error::Cause;

use crate::arguments::Arguments;
use crate::{Result, overflow, refused, refused_for};

/// Scans without branches, including the slots of NULLs, so that the usual batch is passed on as it is.
fn holds_for_all(arguments: &Arguments<'_>, holds: impl Fn(f64) -> bool) -> bool {
    let values = arguments.values::<Float64Type>(0);
    (0..arguments.rows).fold(true, |all, row| all & holds(values.at(row)))
}

pub(super) fn null_unless(arguments: &Arguments<'_>, holds: impl Fn(f64) -> bool + Copy) -> Result<ArrayRef> {
    if holds_for_all(arguments, holds) {
        return Ok(arguments.array(0).clone());
    }
    let values = arguments.values::<Float64Type>(0);
    arguments.compute_some::<Float64Type>(|row| Ok(holds(values.at(row)).then_some(values.at(row))))
}

pub(super) fn finite(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.values::<Float64Type>(0);
    if (0..arguments.rows).any(|row| !values.at(row).is_finite() && arguments.is_valid(row)) {
        return overflow("DOUBLE value is out of range");
    }
    Ok(arguments.array(0).clone())
}

pub(super) fn rounded_quotient(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let decimals = |at: usize| arguments.array(at).as_primitive_opt::<Decimal128Type>();
    let scale = arguments.array(2).as_primitive::<Int64Type>().values().first().copied();
    let (Some(left), Some(right), Some(scale @ 0..=38), false) = (decimals(0), decimals(1), scale, arguments.is_column(2)) else {
        return refused("a rounded quotient needs two decimals and a constant scale");
    };
    let shift = scale - i64::from(left.scale()) + i64::from(right.scale());
    let [up, down] = [shift, -shift].map(|digits| i256::from_i128(10).wrapping_pow(digits.max(0) as u32));
    let divide = |dividend: i128, divisor: i128| {
        let doubled = i256::from_i128(dividend).checked_mul(up)?.checked_mul(i256::from_i128(2))?;
        let halves = doubled.checked_div(i256::from_i128(divisor).checked_mul(down)?)?;
        let size = (halves.checked_abs()?.checked_add(i256::ONE)? >> 1_u8).to_i128().filter(|size| *size < 10_i128.pow(38))?;
        Some(if halves < i256::ZERO { -size } else { size })
    };
    let (dividends, divisors) = (arguments.values::<Decimal128Type>(0), arguments.values::<Decimal128Type>(1));
    let quotients = arguments.try_compute::<Decimal128Type>(|row| match divide(dividends.at(row), divisors.at(row)) {
        Some(quotient) => Ok(quotient),
        None if divisors.at(row) == 0 => refused_for(Cause::DivisionByZero, "division by zero"),
        None => overflow(format!("overflow in division of DECIMAL(38,{scale})")),
    })?;
    Ok(Arc::new(quotients.as_primitive::<Decimal128Type>().clone().with_precision_and_scale(38, scale as i8)?))
}

pub(super) fn shift(arguments: &Arguments<'_>, shift: impl Fn(u64, u32) -> Option<u64>) -> Result<ArrayRef> {
    let (bits, counts) = (arguments.values::<Int64Type>(0), arguments.values::<Int64Type>(1));
    arguments
        .compute::<UInt64Type>(|row| shift(bits.at(row) as u64, u32::try_from(counts.at(row)).unwrap_or(u32::MAX)).unwrap_or(0))
}

pub(super) fn interval(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values: Vec<_> = (0..arguments.len()).map(|at| arguments.values::<Float64Type>(at)).collect();
    arguments.compute::<Int64Type>(|row| {
        let is_reached = |at: &usize| !arguments.is_present(*at, row) || values[*at].at(row) <= values[0].at(row);
        if arguments.is_present(0, row) { (1..values.len()).take_while(is_reached).count() as i64 } else { -1 }
    })
}
