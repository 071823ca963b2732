//! Functions of integers.

use arrow::array::ArrayRef;
use arrow::datatypes::{Int64Type, i256};

use crate::arguments::Arguments;
use crate::{Result, overflow, refused};

pub(super) fn pairs(arguments: &Arguments<'_>, name: &str, compute: fn(u64, u64) -> Option<u64>) -> Result<ArrayRef> {
    let (left, right) = (arguments.values::<Int64Type>(0), arguments.values::<Int64Type>(1));
    arguments.try_compute::<Int64Type>(|row| {
        let (a, b) = (left.at(row), right.at(row));
        match compute(a.unsigned_abs(), b.unsigned_abs()).and_then(|result| i64::try_from(result).ok()) {
            Some(result) => Ok(result),
            None => overflow(format!("integer overflow in {name}({a}, {b})")),
        }
    })
}

/// `dividend * factor / divisor`, truncated. The product may exceed 128 bits; `None` if the quotient does, or is undefined.
#[must_use]
#[inline]
pub fn scaled_quotient(dividend: i128, factor: i128, divisor: i128) -> Option<i128> {
    match dividend.checked_mul(factor) {
        Some(product) => product.checked_div(divisor),
        None => i256::from_i128(dividend).checked_mul(i256::from_i128(factor))?.checked_div(i256::from_i128(divisor))?.to_i128(),
    }
}

pub(super) fn gcd(mut a: u64, mut b: u64) -> Option<u64> {
    while b > 0 {
        (a, b) = (b, a % b);
    }
    Some(a)
}

pub(super) fn lcm(a: u64, b: u64) -> Option<u64> {
    if a == 0 || b == 0 { Some(0) } else { (a / gcd(a, b)?).checked_mul(b) }
}

pub(super) fn factorial(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let numbers = arguments.values::<Int64Type>(0);
    arguments.try_compute::<Int64Type>(|row| match numbers.at(row) {
        n if n < 0 => refused(format!("factorial({n}): the argument cannot be negative")),
        n if n > 20 => overflow(format!("integer overflow in factorial({n})")),
        n => Ok((1..=n).product()),
    })
}
