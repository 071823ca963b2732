//! Conversion of decimals and their averages to floats.

/// 10^22 is the largest power of ten that a double holds exactly.
const MAX_EXACT_SCALE: i32 = 22;
const MAX_SCALE: i32 = 38;
/// A double holds every integer up to this one.
const MAX_EXACT_INTEGER: u128 = 1 << f64::MANTISSA_DIGITS;
/// The powers of ten below [`MAX_EXACT_INTEGER`].
const UNITS: [f64; 16] = powers_of_ten();
/// The odd factors of the powers of ten. They have at most 89 bits, and only they need a division.
const POWERS_OF_FIVE: [u128; MAX_SCALE as usize + 1] = {
    let (mut powers, mut scale) = ([1; MAX_SCALE as usize + 1], 1);
    while scale < powers.len() {
        powers[scale] = 5 * powers[scale - 1];
        scale += 1;
    }
    powers
};

/// The first powers of ten, from 1 on. Up to 23 of them are exact.
#[must_use]
pub const fn powers_of_ten<const N: usize>() -> [f64; N] {
    let (mut powers, mut at) = ([1.0; N], 1);
    while at < N {
        powers[at] = powers[at - 1] * 10.0;
        at += 1;
    }
    powers
}

/// Whether dividing doubles rounds only once, for decimals up to this magnitude.
#[must_use]
#[inline]
pub fn divides_exactly(magnitude: u128, scale: i32) -> bool {
    scale == 0 || (magnitude <= MAX_EXACT_INTEGER && (0..=MAX_EXACT_SCALE).contains(&scale))
}

/// The double nearest to `value / 10^scale`. Inlining moves the power out of a loop over a column.
#[must_use]
#[inline]
pub fn decimal_to_f64(value: i128, scale: i32) -> f64 {
    if value == 0 || divides_exactly(value.unsigned_abs(), scale) {
        return value as f64 / 10f64.powi(scale);
    }
    wide_to_f64(value, scale)
}

fn wide_to_f64(value: i128, scale: i32) -> f64 {
    if !(0..=MAX_SCALE).contains(&scale) {
        return format!("{value}e{}", -i64::from(scale)).parse().unwrap_or(f64::NAN);
    }
    nearest_quotient(value, scale, 1)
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
    nearest_quotient(sum, scale, count.unsigned_abs())
}

/// The double nearest to `value / 10^scale / count`, for a nonzero value. Inlining removes the work for a count of 1.
#[inline(always)]
fn nearest_quotient(value: i128, scale: i32, count: u64) -> f64 {
    let (power, magnitude) = (POWERS_OF_FIVE[scale as usize], value.unsigned_abs());
    let (quotient, shift) = match u64::try_from(power).ok().and_then(|power| power.checked_mul(count)) {
        Some(divisor) => short_division(magnitude, divisor),
        None => long_division(magnitude, power, count.into()),
    };
    // The bits of 2^-(shift + scale), with the sign of the value.
    quotient * f64::from_bits((u64::from(value < 0) << 63) | (((1023 - shift - scale) as u64) << 52))
}

/// The rounded quotient times `2^shift`, and `shift`. The quotient has 62 or 63 bits, so one machine division yields it.
#[inline(always)]
fn short_division(magnitude: u128, divisor: u64) -> (f64, i32) {
    let (up, down) = (magnitude.leading_zeros(), divisor.leading_zeros());
    let (dividend, divisor) = (magnitude << up, u128::from(divisor << down));
    let quotient = (dividend >> 2) / divisor;
    // The lowest bit keeps an inexact quotient from looking like a tie.
    let is_inexact = (quotient * divisor) << 2 != dividend;
    ((quotient as i64 | i64::from(is_inexact)) as f64, up.cast_signed() - down.cast_signed() - 2)
}

/// As [`short_division`], by `power` and then by `count`, because their product may exceed 128 bits.
#[inline(always)]
fn long_division(magnitude: u128, power: u128, count: u128) -> (f64, i32) {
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
    ((quotient | u128::from(remainders != (0, 0))) as f64, shift.cast_signed())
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
        for (count, shift) in [(3, 0), (1, 73), (count, 10)] {
            let tie = ((even + 1) << shift) * i128::from(count);
            assert_eq!([-1, 0, 1].map(|more| (decimal_average(tie + more, 0, count) as i128 >> shift) - even), [0, 0, 2]);
        }
    }
}
