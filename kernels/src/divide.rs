//! Division by an invariant integer using multiplication (Granlund and Montgomery, 1994): a few cycles where the instruction takes
//! up to ninety. Slices of moderate values are divided as doubles instead, which vectorizes.

use crate::elementwise;

/// Adding it rounds a double to an integer, which is then in the low bits.
const ROUNDER: f64 = (3u64 << 51) as f64;
/// Bits of dividends and divisors, after their common shift, up to which [`Reciprocal`] is exact.
const EXACT_BITS: u32 = 48;

/// Floor division by `odd << shift`, as `((value >> shift) - (odd - 1) / 2) / odd` rounded to the nearest integer.
/// That quotient is at least `1 / (2 * odd)` away from a tie, and the rounding errors stay below half of this.
#[derive(Clone, Copy)]
struct Reciprocal {
    shift: u32,
    bias: i64,
    inverse: f64,
}

impl Reciprocal {
    #[inline(always)]
    fn floor(self, value: i64) -> i64 {
        // AVX2 shifts only unsigned lanes. The bias undoes the flipped sign.
        let shifted = (value ^ i64::MIN).cast_unsigned() >> (self.shift % 64);
        let dividend = f64::from_bits(shifted.wrapping_add_signed(self.bias)) - ROUNDER;
        (dividend * self.inverse + ROUNDER).to_bits().wrapping_sub(ROUNDER.to_bits()).cast_signed()
    }

    /// Divides the magnitude plus `extra`, and keeps the sign.
    #[inline(always)]
    fn symmetric(self, value: i64, extra: i64) -> i64 {
        let sign = value >> 63;
        (self.floor((value ^ sign) - sign + extra) ^ sign) - sign
    }
}

/// A divisor for many values.
#[derive(Clone, Copy, Debug)]
pub struct Divisor {
    divisor: i64,
    /// 2^(63 + shift) over the divisor's magnitude, rounded up.
    multiplier: u64,
    shift: u32,
}

impl Divisor {
    /// `None` of 0.
    pub fn new(divisor: i64) -> Option<Divisor> {
        let magnitude = divisor.unsigned_abs();
        let shift = 64 - magnitude.checked_sub(1)?.leading_zeros();
        Some(Divisor { divisor, multiplier: (1u128 << (63 + shift)).div_ceil(magnitude.into()) as u64, shift })
    }

    /// The quotient of magnitudes; `value` is at most 2^63.
    #[inline(always)]
    fn unsigned(self, value: u64) -> i64 {
        (((u128::from(value) * u128::from(self.multiplier)) >> 63) as u64 >> self.shift).cast_signed()
    }

    /// As `value.wrapping_div(divisor)`.
    #[inline(always)]
    pub fn quotient(self, value: i64) -> i64 {
        let sign = (value ^ self.divisor) >> 63;
        (self.unsigned(value.unsigned_abs()) ^ sign).wrapping_sub(sign)
    }

    /// As `value.wrapping_rem(divisor)`.
    #[inline(always)]
    pub fn remainder(self, value: i64) -> i64 {
        value.wrapping_sub(self.quotient(value).wrapping_mul(self.divisor))
    }

    /// The quotient by a positive divisor, rounded down.
    #[inline(always)]
    pub fn floor(self, value: i64) -> i64 {
        let sign = value >> 63;
        self.unsigned((value ^ sign).cast_unsigned()) ^ sign
    }

    /// The quotient by a positive divisor, halves rounded away from zero.
    #[inline(always)]
    pub fn nearest(self, value: i64) -> i64 {
        let rest = self.remainder(value).abs();
        self.quotient(value) + i64::from(rest >= self.divisor - rest) * value.signum()
    }

    /// `None` unless it is exact for all these values.
    fn reciprocal(self, values: &[i64]) -> Option<Reciprocal> {
        let shift = self.divisor.trailing_zeros();
        let (odd, limit) = (self.divisor >> shift, 1i64 << (EXACT_BITS + shift).min(61));
        let bits = elementwise::fold(values, 0, move |bits, value| bits | value.wrapping_add(limit));
        ((1..limit).contains(&self.divisor) && (0..2 * limit).contains(&bits)).then(|| Reciprocal {
            shift,
            bias: ROUNDER.to_bits().wrapping_sub(1 << (63 - shift)).cast_signed().wrapping_sub(odd / 2),
            inverse: 1.0 / odd as f64,
        })
    }

    /// [`Divisor::floor`] of each value.
    pub fn floors(self, values: &[i64]) -> Vec<i64> {
        match self.reciprocal(values) {
            Some(by) => elementwise::map(values, move |value| by.floor(value)),
            None => values.iter().map(|value| self.floor(*value)).collect(),
        }
    }

    /// [`Divisor::nearest`] of each value if `round` is set, and otherwise [`Divisor::quotient`].
    pub fn quotients(self, values: &[i64], round: bool) -> Vec<i64> {
        let extra = if round { self.divisor / 2 } else { 0 };
        match self.reciprocal(values) {
            Some(by) => elementwise::map(values, move |value| by.symmetric(value, extra)),
            None if round => values.iter().map(|value| self.nearest(*value)).collect(),
            None => values.iter().map(|value| self.quotient(*value)).collect(),
        }
    }

    /// [`Divisor::remainder`] of each value.
    pub fn remainders(self, values: &[i64]) -> Vec<i64> {
        let divisor = self.divisor;
        if divisor > 0 && divisor.count_ones() == 1 {
            return elementwise::map(values, move |value| {
                let bias = (value >> 63) & (divisor - 1);
                ((value + bias) & (divisor - 1)) - bias
            });
        }
        match self.reciprocal(values) {
            Some(by) => elementwise::map(values, move |value| value - by.symmetric(value, 0) * divisor),
            None => values.iter().map(|value| self.remainder(*value)).collect(),
        }
    }
}
