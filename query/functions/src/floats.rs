//! The SQL order of floats: all NaNs are equal, and greater than any other value.
//!
//! Arrow and `total_cmp` use the IEEE 754 total order, which places a NaN by its sign and payload. The two orders agree on the values
//! that these functions return. Comparisons, sorts and groups also treat both zeros as equal.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, PrimitiveArray};
use arrow::datatypes::{ArrowNativeTypeOp, ArrowPrimitiveType, DataType, Float32Type, Float64Type};
use stoa_kernels::elementwise;

/// The value, or the canonical NaN for any NaN.
#[inline]
#[must_use]
pub fn one_nan(value: f64) -> f64 {
    if value.is_nan() { f64::NAN } else { value }
}

/// The same, with 0.0 for -0.0: equal values have equal bits.
#[inline]
#[must_use]
pub fn normal(value: f64) -> f64 {
    one_nan(value + 0.0)
}

/// As [`comparison_key`], but -0.0 precedes 0.0, as it does in storage.
#[inline]
#[must_use]
pub fn sort_key(value: f64) -> i64 {
    let bits = one_nan(value).to_bits().cast_signed();
    bits ^ ((bits >> 63) & i64::MAX)
}

/// An integer that compares as the value does.
#[inline]
#[must_use]
pub fn comparison_key(value: f64) -> i64 {
    sort_key(value + 0.0)
}

/// Applies [`one_nan`] to an array of floats. Other arrays are unchanged.
#[must_use]
pub fn with_one_nan(array: &ArrayRef) -> ArrayRef {
    mapped(array, |value| if value.is_nan() { f32::NAN } else { value }, one_nan)
}

/// Applies [`normal`] to an array of floats. Other arrays are unchanged.
#[must_use]
pub fn normalized(array: &ArrayRef) -> ArrayRef {
    mapped(array, |value| if value.is_nan() { f32::NAN } else { value + 0.0 }, normal)
}

fn mapped(array: &ArrayRef, single: impl Fn(f32) -> f32, double: impl Fn(f64) -> f64) -> ArrayRef {
    match array.data_type() {
        DataType::Float32 => copy_if_changed::<Float32Type>(array, single),
        DataType::Float64 => copy_if_changed::<Float64Type>(array, double),
        _ => array.clone(),
    }
}

fn copy_if_changed<T: ArrowPrimitiveType>(array: &ArrayRef, function: impl Fn(T::Native) -> T::Native) -> ArrayRef {
    let values: &[T::Native] = array.as_primitive::<T>().values();
    // `is_eq` compares bits.
    if elementwise::fold(values, true, |same, value| same & function(value).is_eq(value)) {
        return array.clone();
    }
    Arc::new(PrimitiveArray::<T>::new(elementwise::map(values, function).into(), array.nulls().cloned()))
}

#[cfg(test)]
mod tests {
    use arrow::array::Float64Array;

    use super::*;

    #[test]
    fn nans_of_any_sign_and_payload_are_one_value() {
        for nan in [0x7ff0_0000_0000_0001, 0x7ff8_0000_0000_0005, 0xfff8 << 48, u64::MAX].map(f64::from_bits) {
            assert_eq!(comparison_key(nan), comparison_key(f64::NAN));
            assert!(sort_key(nan) > sort_key(f64::INFINITY));
            let array: ArrayRef = Arc::new(Float64Array::from(vec![Some(nan), None, Some(-0.0)]));
            for (found, zero) in [(with_one_nan(&array), 1u64 << 63), (normalized(&array), 0)] {
                let bits: Vec<_> = found.as_primitive::<Float64Type>().iter().map(|value| value.map(f64::to_bits)).collect();
                assert_eq!(bits, [Some(f64::NAN.to_bits()), None, Some(zero)]);
            }
        }
    }
}
