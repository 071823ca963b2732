//! Comparisons of flat integers, giving masks.
//!
//! Every comparison with a constant is a range of values, or the complement of one; a range of integers is one unsigned
//! comparison (`value - low <= high - low`), so that there is one loop for each byte width, not for each type and operator.

pub(crate) mod bits;
mod element;
#[cfg(target_arch = "aarch64")]
mod neon;

pub use element::Element;

use crate::isa::{Isa, isa};
use crate::mask::words;

/// Sets the bits of the values from `low` to `high`, both included; none if `low` is above `high`.
pub fn range<T: Element>(values: &[T], low: T, high: T, mask: &mut [u64]) {
    range_with(isa(), values, low, high, mask);
}

/// [`range`] at a given level.
pub fn range_with<T: Element>(isa: Isa, values: &[T], low: T, high: T, mask: &mut [u64]) {
    assert!(mask.len() >= words(values.len()), "mask too short");
    if low <= high {
        T::range(isa, values, low, high, mask);
    } else {
        mask.fill(0);
    }
}
