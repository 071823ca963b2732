//! Division by an invariant integer using multiplication (Granlund and Montgomery, 1994): a few cycles where the instruction takes
//! up to ninety.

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
}
