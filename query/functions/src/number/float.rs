//! Functions of DOUBLEs.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array};
use arrow::datatypes::{Float64Type, Int32Type, Int64Type};

use crate::arguments::Arguments;
use crate::{Result, refused};

pub(super) fn singles(arguments: &Arguments<'_>, compute: impl Fn(f64) -> f64) -> Result<ArrayRef> {
    let result: Float64Array = arguments.array(0).as_primitive::<Float64Type>().unary(compute);
    Ok(Arc::new(result))
}

/// A function of DOUBLEs for which newer processors have an instruction.
pub(super) fn mapped(numbers: &ArrayRef, compute: impl Fn(f64) -> f64) -> ArrayRef {
    let values = stoa_kernels::elementwise::map(numbers.as_primitive::<Float64Type>().values(), compute);
    Arc::new(Float64Array::new(values.into(), numbers.nulls().cloned()))
}

pub(super) fn sqrt(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let numbers = arguments.values::<Float64Type>(0);
    if let Some(row) = (0..arguments.rows).find(|row| numbers.at(*row) < 0.0 && arguments.is_valid(*row)) {
        return refused(format!("cannot take the square root of a negative number: {}", numbers.at(row)));
    }
    Ok(mapped(arguments.array(0), f64::sqrt))
}

pub(super) fn pairs(arguments: &Arguments<'_>, compute: impl Fn(f64, f64) -> f64) -> Result<ArrayRef> {
    let (left, right) = (arguments.values::<Float64Type>(0), arguments.values::<Float64Type>(1));
    arguments.compute::<Float64Type>(|row| compute(left.at(row), right.at(row)))
}

/// The second number counts only where the first is NaN, a NULL too.
pub(super) fn nan_or(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let numbers = [0, 1].map(|at| arguments.values::<Float64Type>(at));
    arguments.compute_some::<Float64Type>(|row| {
        let at = usize::from(arguments.is_present(0, row) && numbers[0].at(row).is_nan());
        Ok(arguments.is_present(at, row).then(|| numbers[at].at(row)))
    })
}

pub(super) fn test(arguments: &Arguments<'_>, holds: impl Fn(f64) -> bool) -> Result<ArrayRef> {
    let numbers = arguments.values::<Float64Type>(0);
    arguments.test(|row| Ok(holds(numbers.at(row))))
}

/// Buckets of a falling range count from its high end, as in PostgreSQL.
pub(super) fn width_bucket(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [numbers, lows, highs] = [0, 1, 2].map(|at| arguments.values::<Float64Type>(at));
    let counts = arguments.values::<Int64Type>(3);
    arguments.try_compute::<Int32Type>(|row| {
        let (x, low, high, count) = (numbers.at(row), lows.at(row), highs.at(row), counts.at(row));
        if count < 1 || count >= i64::from(i32::MAX) {
            return refused(format!("width_bucket: count {count} must be between 1 and {}", i32::MAX - 1));
        }
        if x.is_nan() || low == high || !low.is_finite() || !high.is_finite() {
            return refused("width_bucket: the operand is NaN or the bounds are invalid");
        }
        let part = (x - low) / (high - low);
        Ok(if part < 0.0 {
            0
        } else if part >= 1.0 {
            count as i32 + 1
        } else {
            (part * count as f64) as i32 + 1
        })
    })
}
