//! Numbers and dates as texts, without memory of their own.

use std::fmt::{Display, LowerExp};
use std::io::Write;

use stoa_kernels::calendar::{self, ZERO_DAY};

/// Writes an integer.
pub(crate) fn put_integer(out: &mut Vec<u8>, negative: bool, magnitude: u128) {
    let (mut digits, mut at, mut rest) = ([0u8; 40], 40, magnitude);
    // 64 bits are divided several times as fast as 128.
    while rest > u64::MAX.into() {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    let mut rest = rest as u64;
    loop {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    if negative {
        out.push(b'-');
    }
    out.extend_from_slice(&digits[at..]);
}

/// Writes an integer of which `scale` digits are behind the point.
pub(crate) fn put_decimal(out: &mut Vec<u8>, value: i128, scale: i8) {
    let magnitude = value.unsigned_abs();
    let Some(scale) = u32::try_from(scale).ok().filter(|scale| (1..39).contains(scale)) else {
        put_integer(out, value < 0, magnitude);
        // A negative scale has zeros before the point.
        out.extend((scale..0).filter(|_| value != 0).map(|_| b'0'));
        return;
    };
    let unit = 10u128.pow(scale);
    put_integer(out, value < 0, magnitude / unit);
    out.push(b'.');
    let start = out.len();
    put_integer(out, false, magnitude % unit + unit);
    out.remove(start);
}

/// Writes a float as the shortest text that reads as the same.
pub(crate) fn put_float<T: Copy + Into<f64> + Display + LowerExp>(out: &mut Vec<u8>, value: T) {
    let wide: f64 = value.into();
    let plain = wide == 0.0 || !wide.is_finite() || (1e-15..1e15).contains(&wide.abs());
    // Writing to memory does not fail.
    let _ = if plain { write!(out, "{value}") } else { write!(out, "{value:e}") };
}

/// Year, month and day, all 0 for the zero date.
pub(crate) fn civil(days: i64) -> (i64, i64, i64) {
    if days == ZERO_DAY { (0, 0, 0) } else { calendar::civil(days) }
}

/// Writes `2024-02-29`.
pub(crate) fn put_date(out: &mut Vec<u8>, days: i64) {
    let (year, month, day) = civil(days);
    if (0..=9999).contains(&year) {
        let digits = |number: i64| [b'0' + (number / 10) as u8, b'0' + (number % 10) as u8];
        out.extend_from_slice(&digits(year / 100));
        out.extend_from_slice(&digits(year % 100));
        out.push(b'-');
        out.extend_from_slice(&digits(month));
        out.push(b'-');
        out.extend_from_slice(&digits(day));
    } else {
        // Writing to memory does not fail.
        let _ = write!(out, "{year}-{month:02}-{day:02}");
    }
}

/// Writes `2024-02-29 13:14:15`, with six more digits if any of them is not zero.
pub(crate) fn put_date_time(out: &mut Vec<u8>, micros: i64) {
    put_date(out, micros.div_euclid(86_400_000_000));
    out.push(b' ');
    put_clock(out, micros.rem_euclid(86_400_000_000));
}

/// Writes `13:14:15`, with six more digits if any of them is not zero.
pub(crate) fn put_clock(out: &mut Vec<u8>, micros: i64) {
    let (seconds, fraction) = ((micros / 1_000_000).abs(), (micros % 1_000_000).abs());
    out.extend((micros < 0).then_some(b'-'));
    if seconds >= 100 * 3600 {
        put_integer(out, false, (seconds / (100 * 3600)) as u128);
    }
    for (at, part) in [seconds / 3600 % 100, seconds / 60 % 60, seconds % 60].into_iter().enumerate() {
        out.extend_from_slice(if at > 0 { b":" } else { b"" });
        out.extend_from_slice(&[b'0' + (part / 10) as u8, b'0' + (part % 10) as u8]);
    }
    if fraction != 0 {
        out.push(b'.');
        let start = out.len();
        put_integer(out, false, (fraction + 1_000_000) as u128);
        out.remove(start);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(write: impl FnOnce(&mut Vec<u8>)) -> String {
        let mut out = Vec::new();
        write(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn integers_and_decimals() {
        assert_eq!(written(|out| put_integer(out, false, 0)), "0");
        assert_eq!(written(|out| put_integer(out, true, i64::MIN.unsigned_abs().into())), i64::MIN.to_string());
        assert_eq!(written(|out| put_integer(out, false, u128::MAX)), u128::MAX.to_string());
        for (value, scale, text) in [
            (1250, 2, "12.50"),
            (-5, 2, "-0.05"),
            (7, 0, "7"),
            (7, -2, "700"),
            (0, 3, "0.000"),
            (i128::MIN, 38, "-1.70141183460469231731687303715884105728"),
        ] {
            assert_eq!(written(|out| put_decimal(out, value, scale)), text);
        }
    }

    #[test]
    fn floats_are_short() {
        for (value, text) in [
            (0.1, "0.1"),
            (1e300, "1e300"),
            (-2.5e-9, "-0.0000000025"),
            (1e-16, "1e-16"),
            (3.0, "3"),
            (0.0, "0"),
            (123_456.75, "123456.75"),
        ] {
            assert_eq!(written(|out| put_float(out, value)), text);
        }
        assert_eq!([written(|out| put_float(out, 0.1f32)), written(|out| put_float(out, 1e-30f32))], ["0.1", "1e-30"]);
    }

    #[test]
    fn dates_are_written_in_iso_format() {
        for (day, text) in [(0, "1970-01-01"), (19_782, "2024-02-29"), (-719_528, "0000-01-01"), (2_932_896, "9999-12-31")] {
            assert_eq!(written(|out| put_date(out, day)), text);
        }
        assert_eq!(written(|out| put_date_time(out, -1)), "1969-12-31 23:59:59.999999");
        assert_eq!(written(|out| put_date_time(out, 3_723_000_000)), "1970-01-01 01:02:03");
    }
}
