//! Conversion of decimals to floats.

/// 10^22 is the largest power of ten that a double holds exactly.
const MAX_EXACT_SCALE: i32 = 22;
const MAX_SCALE: i32 = 38;

/// Whether dividing doubles rounds only once, for decimals up to this magnitude.
#[must_use]
#[inline]
pub fn divides_exactly(magnitude: u128, scale: i32) -> bool {
    scale == 0 || (magnitude <= 1 << f64::MANTISSA_DIGITS && (0..=MAX_EXACT_SCALE).contains(&scale))
}

/// The double nearest to `value / 10^scale`.
#[must_use]
pub fn decimal_to_f64(value: i128, scale: i32) -> f64 {
    let magnitude = value.unsigned_abs();
    if value == 0 || divides_exactly(magnitude, scale) {
        return value as f64 / 10f64.powi(scale);
    }
    if !(0..=MAX_SCALE).contains(&scale) {
        return format!("{value}e{}", -i64::from(scale)).parse().unwrap_or(f64::NAN);
    }
    // Only the odd factor of the power needs a division. It has at most 89 bits.
    let (divisor, mut shift) = (5u128.pow(scale.unsigned_abs()), magnitude.leading_zeros());
    let (mut quotient, mut remainder) = ((magnitude << shift) / divisor, (magnitude << shift) % divisor);
    if quotient < 1 << 64 {
        (quotient, remainder) = ((quotient << 32) | ((remainder << 32) / divisor), (remainder << 32) % divisor);
        shift += 32;
    }
    // The lowest bit keeps an inexact quotient from looking like a tie.
    let rounded = (quotient | u128::from(remainder != 0)) as f64 / 2f64.powi(shift.cast_signed() + scale);
    if value < 0 { -rounded } else { rounded }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_equals_the_parsed_literal() {
        let mut bits = 1i128;
        for round in 0..20_000 {
            bits = bits.wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645).wrapping_add(1);
            let (value, scale) = (bits >> (round % 128), round % 39);
            let parsed: f64 = format!("{value}e-{scale}").parse().unwrap();
            assert_eq!(decimal_to_f64(value, scale).to_bits(), parsed.to_bits(), "{value}e-{scale}");
        }
    }
}
