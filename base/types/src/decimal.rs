//! Conversion of decimals and their averages to floats.

/// 10^22 is the largest power of ten that a double holds exactly.
const MAX_EXACT_SCALE: i32 = 22;
const MAX_SCALE: i32 = 38;
/// A double holds every integer up to this one.
const MAX_EXACT_INTEGER: u128 = 1 << f64::MANTISSA_DIGITS;
/// The powers of ten below [`MAX_EXACT_INTEGER`].
const UNITS: [f64; 16] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15];

/// Whether dividing doubles rounds only once, for decimals up to this magnitude.
#[must_use]
#[inline]
pub fn divides_exactly(magnitude: u128, scale: i32) -> bool {
    scale == 0 || (magnitude <= MAX_EXACT_INTEGER && (0..=MAX_EXACT_SCALE).contains(&scale))
}

/// The double nearest to `value / 10^scale`.
#[must_use]
pub fn decimal_to_f64(value: i128, scale: i32) -> f64 {
    if value == 0 || divides_exactly(value.unsigned_abs(), scale) {
        return value as f64 / 10f64.powi(scale);
    }
    if !(0..=MAX_SCALE).contains(&scale) {
        return format!("{value}e{}", -i64::from(scale)).parse().unwrap_or(f64::NAN);
    }
    long_division(value, scale, 1)
}

/// The double nearest to `sum / 10^scale / count`, for scales from 0 to 38. A count below 1, whose average is NULL, is taken as 1.
#[must_use]
#[inline]
pub fn decimal_average(sum: i128, scale: i32, count: i64) -> f64 {
    let count = count.max(1);
    match UNITS.get(scale as usize).map(|unit| unit * count as f64) {
        Some(divisor) if divisor < MAX_EXACT_INTEGER as f64 && sum.unsigned_abs() <= MAX_EXACT_INTEGER => {
            sum as i64 as f64 / divisor
        }
        _ => wide_average(sum, scale, count),
    }
}

fn wide_average(sum: i128, scale: i32, count: i64) -> f64 {
    if sum == 0 || !(0..=MAX_SCALE).contains(&scale) {
        return decimal_to_f64(sum, scale) / count as f64;
    }
    long_division(sum, scale, count.unsigned_abs())
}

/// Divides a nonzero value by `10^scale` and then by `count`, because their product may exceed 128 bits.
/// Inlining removes the second division for a count of 1.
#[inline(always)]
fn long_division(value: i128, scale: i32, count: u64) -> f64 {
    // Only the odd factor of the power needs a division. It has at most 89 bits.
    let (power, count, magnitude) = (5u128.pow(scale.unsigned_abs()), u128::from(count), value.unsigned_abs());
    let mut remainders = (0u128, 0u128);
    let mut divide = |digits: u128| {
        let first = (remainders.0 << 32) | digits;
        let second = (remainders.1 << 32) | (first / power);
        remainders = (first % power, second % count);
        second / count
    };
    let mut shift = magnitude.leading_zeros();
    let mut quotient = divide(magnitude << shift);
    while quotient < 1 << 64 {
        quotient = (quotient << 32) | divide(0);
        shift += 32;
    }
    // The lowest bit keeps an inexact quotient from looking like a tie.
    let rounded = (quotient | u128::from(remainders != (0, 0))) as f64 / 2f64.powi(shift.cast_signed() + scale);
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

    #[test]
    fn an_average_equals_its_parsed_decimal_expansion() {
        let mut bits = 1i128;
        for round in 0..20_000 {
            bits = bits.wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645).wrapping_add(1);
            let (sum, scale, count) = (bits >> (round % 128), round % 39, ((bits as i64 & i64::MAX) >> (round % 61)).max(1));
            let (mut rest, divisor) = (sum.unsigned_abs(), count as u128);
            let mut digits = format!("{}{}.", if sum < 0 { "-" } else { "" }, rest / divisor);
            for _ in 0..150 {
                rest = rest % divisor * 10;
                digits.push(char::from(b'0' + (rest / divisor) as u8));
            }
            let parsed: f64 = format!("{digits}e-{scale}").parse().unwrap();
            assert_eq!(decimal_average(sum, scale, count).to_bits(), parsed.to_bits(), "{sum}e-{scale} / {count}");
        }
    }

    #[test]
    fn only_an_exact_tie_rounds_to_even() {
        let (even, count) = (1i128 << 53, i64::MAX);
        let tie = (even + 1) * i128::from(count) * 1000;
        assert_eq!([0, 1, 1000].map(|more| decimal_average(tie + more, 3, count) as i128 - even), [0, 2, 2]);
    }
}
