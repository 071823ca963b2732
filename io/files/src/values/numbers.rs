//! Numbers, truth values and bytes as text. Short paths take what is written as nearly all are; those behind them take all that a cast
//! does, and numbers with an exponent.

use stoa_functions::internal::POWERS_OF_TEN;

/// Digits that an `i64` holds whatever they are.
const SHORT: usize = 18;

/// A number of at most [`SHORT`] characters after an optional minus sign: digits, and at most one point.
struct Short {
    is_negative: bool,
    /// All digits as one integer.
    digits: i64,
    /// How many of them follow the point.
    scale: usize,
}

impl Short {
    #[inline(always)]
    fn read(text: &[u8]) -> Option<Short> {
        let (is_negative, text) = if let [b'-', rest @ ..] = text { (true, rest) } else { (false, text) };
        if text.len() > SHORT || matches!(text, [] | [b'.']) {
            return None;
        }
        let (mut digits, mut point) = (0, None);
        for (at, byte) in text.iter().enumerate() {
            match byte.wrapping_sub(b'0') {
                digit @ 0..10 => digits = digits * 10 + i64::from(digit),
                _ if *byte == b'.' && point.is_none() => point = Some(at),
                _ => return None,
            }
        }
        Some(Short { is_negative, digits, scale: point.map_or(0, |at| text.len() - 1 - at) })
    }
}

/// An integer; a fraction of zeros is none.
#[inline(always)]
pub(crate) fn integer<T: TryFrom<i64> + TryFrom<i128>>(text: &[u8]) -> Option<T> {
    match short(text, 0) {
        Some(value) => value.try_into().ok(),
        None => scaled(text, 0).filter(|(_, exact)| *exact).and_then(|(value, _)| value.try_into().ok()),
    }
}

/// A decimal of at most so many digits, and so many of them behind the point, rounded half away from zero, or none if that changes it.
#[inline(always)]
pub(crate) fn decimal(text: &[u8], (precision, scale): (u8, i8), exact: bool) -> Option<i128> {
    let value = match u8::try_from(scale).ok().and_then(|scale| short(text, usize::from(scale))) {
        Some(value) => value.into(),
        None => scaled(text, scale.into()).filter(|(_, is_same)| *is_same || !exact)?.0,
    };
    (value.unsigned_abs() < POWERS_OF_TEN.get(usize::from(precision))?.unsigned_abs()).then_some(value)
}

/// A [`Short`] number with at most `scale` digits after the point, times `10^scale`.
#[inline(always)]
fn short(text: &[u8], scale: usize) -> Option<i64> {
    let number = Short::read(text)?;
    let value = number.digits.checked_mul(*POWERS_OF_TEN[..=SHORT].get(scale.checked_sub(number.scale)?)? as i64)?;
    Some(if number.is_negative { -value } else { value })
}

/// A number with a sign, a point and an exponent, or without, times `10^scale`, rounded half away from zero; and whether that is exact.
fn scaled(text: &[u8], scale: i64) -> Option<(i128, bool)> {
    let text = text.trim_ascii();
    let digits = text.strip_prefix(b"-").or_else(|| text.strip_prefix(b"+")).unwrap_or(text);
    let end = digits.iter().position(|byte| matches!(byte, b'e' | b'E')).unwrap_or(digits.len());
    let (mantissa, exponent) = digits.split_at(end);
    let exponent: i32 = match exponent.split_first() {
        Some((_, exponent)) => std::str::from_utf8(exponent).ok()?.parse().ok()?,
        None => 0,
    };
    let point = mantissa.iter().position(|byte| *byte == b'.').unwrap_or(mantissa.len());
    // Of the digits so many are in front of the point of the result; the next one decides on rounding.
    let whole = i64::try_from(point).ok()? + i64::from(exponent) + scale;
    let (mut value, mut seen, mut up, mut exact) = (0i128, 0i64, false, true);
    for (_, byte) in mantissa.iter().enumerate().filter(|(at, _)| *at != point) {
        let digit = byte.is_ascii_digit().then(|| byte - b'0')?;
        if seen < whole {
            value = value.checked_mul(10)?.checked_add(digit.into())?;
        } else {
            up |= seen == whole && digit >= 5;
            exact &= digit == 0;
        }
        seen += 1;
    }
    if seen == 0 {
        return None;
    }
    while seen < whole && value != 0 {
        value = value.checked_mul(10)?;
        seen += 1;
    }
    let value = value.checked_add(up.into())?;
    Some((if text.starts_with(b"-") { -value } else { value }, exact))
}

/// A number with a binary fraction. One that is too large for its type is none.
pub(crate) fn float<T: std::str::FromStr>(text: &[u8], is_infinite: impl Fn(&T) -> bool) -> Option<T> {
    let text = std::str::from_utf8(text.trim_ascii()).ok()?;
    let value = text.parse().ok()?;
    (!is_infinite(&value) || !text.bytes().any(|byte| byte.is_ascii_digit())).then_some(value)
}

/// From there on not all integers are a DOUBLE.
pub(crate) const EXACT: f64 = (1u64 << f64::MANTISSA_DIGITS) as f64;

/// Whether a number that was read of a text has all of its digits. Those behind the digits that a DOUBLE has are no loss if they are its own.
pub(crate) fn keeps_digits(text: &[u8], value: f64) -> bool {
    let digits = text.trim_ascii();
    let digits = digits.strip_prefix(b"-").or_else(|| digits.strip_prefix(b"+")).unwrap_or(digits);
    let point = digits.iter().position(|byte| *byte == b'.');
    // So many digits are always kept, and an exponent says that others were left out.
    if digits.len() <= 15 + usize::from(point.is_some()) || !digits.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'.')) {
        return true;
    }
    let behind = point.map_or(0, |at| digits.len() - at - 1);
    let own = format!("{:.behind$}", value.abs());
    let significant = |text: &[u8]| text.iter().copied().skip_while(|byte| *byte == b'0').collect::<Vec<u8>>();
    significant(own.as_bytes()) == significant(digits.strip_suffix(b".").unwrap_or(digits))
}

/// The same for the most usual type.
#[inline(always)]
pub(crate) fn double(text: &[u8]) -> Option<f64> {
    short_double(text).or_else(|| float(text, |value: &f64| value.is_infinite()))
}

/// Few digits with a point or none. They are exact as an integer, as the power of ten is by which it is divided, so that one rounding is left.
#[inline(always)]
fn short_double(text: &[u8]) -> Option<f64> {
    let number = Short::read(text).filter(|number| number.digits < 1 << f64::MANTISSA_DIGITS)?;
    let value = number.digits as f64 / POWERS_OF_TEN[number.scale] as i64 as f64;
    Some(if number.is_negative { -value } else { value })
}

/// A truth value in any of the words of a cast.
pub(crate) fn boolean(text: &[u8]) -> Option<bool> {
    let word = text.trim_ascii().to_ascii_lowercase();
    match &word[..] {
        b"t" | b"tr" | b"tru" | b"true" | b"y" | b"ye" | b"yes" | b"on" | b"1" => Some(true),
        b"f" | b"fa" | b"fal" | b"fals" | b"false" | b"n" | b"no" | b"of" | b"off" | b"0" => Some(false),
        _ => None,
    }
}

/// Bytes as hexadecimal digits, as Stoa writes them; with `\x` before them, as PostgreSQL does.
pub(crate) fn bytes(text: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let digits = text.strip_prefix(b"\\x").unwrap_or(text);
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
    if !digits.len().is_multiple_of(2) {
        return None;
    }
    for pair in digits.as_chunks::<2>().0 {
        out.push(digit(pair[0])? << 4 | digit(pair[1])?);
    }
    Some(())
}

/// Whether a number begins with a zero that it would not keep: a code rather than a number.
#[inline(always)]
pub(crate) fn is_code(text: &[u8]) -> bool {
    matches!(text, [b'0', b'0'..=b'9', ..] | [b'-', b'0', b'0'..=b'9', ..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_as_they_are_written() {
        let cases: [(&str, Option<i128>); 18] = [
            ("12.345", Some(1235)),
            ("-12.345", Some(-1235)),
            ("12", Some(1200)),
            (".5", Some(50)),
            ("5.", Some(500)),
            ("1e3", Some(100_000)),
            ("1e-05", Some(0)),
            ("1.25E+1", Some(1250)),
            ("+7", Some(700)),
            (" 7 ", Some(700)),
            ("0.005", Some(1)),
            ("999999999999999999999999999999999999.99", Some(10i128.pow(38) - 1)),
            ("999999999999999999999999999999999999.995", None),
            ("0.00000000000000000000000000000000000000000000005", Some(0)),
            ("1e400", None),
            (".", None),
            ("1.2.3", None),
            ("", None),
        ];
        for (text, expected) in cases {
            assert_eq!(decimal(text.as_bytes(), (38, 2), false), expected, "{text}");
        }
        assert_eq!(decimal(b"123.4", (3, 1), false), None);
        assert_eq!((decimal(b"1.250", (9, 2), true), decimal(b"1.255", (9, 2), true)), (Some(125), None));
    }

    #[test]
    fn integers_are_exact_or_none() {
        assert_eq!(integer::<u64>(b"18446744073709551615"), Some(u64::MAX));
        assert_eq!(integer::<i64>(b"-9223372036854775808"), Some(i64::MIN));
        assert_eq!(integer::<i64>(b"9223372036854775808"), None);
        assert_eq!(integer::<i8>(b"128"), None);
        assert_eq!(integer::<i32>(b"12.0"), Some(12));
        assert_eq!(integer::<i32>(b"12.5"), None);
        assert_eq!(integer::<i32>(b"12x"), None);
        assert_eq!(integer::<i32>(b"-"), None);
    }

    #[test]
    fn floats_do_not_become_infinite() {
        assert_eq!(float::<f64>(b"1e308", |v| v.is_infinite()), Some(1e308));
        assert_eq!(float::<f64>(b"1e309", |v| v.is_infinite()), None);
        assert_eq!(float::<f64>(b"-inf", |v| v.is_infinite()), Some(f64::NEG_INFINITY));
        assert!(float::<f64>(b"NaN", |v| v.is_infinite()).is_some_and(f64::is_nan));
        assert_eq!(float::<f64>(b"1,5", |v| v.is_infinite()), None);
    }

    #[test]
    fn short_numbers_are_the_nearest_ones() {
        for text in
            ["0.1", "-0.3", "38.00", "43898.74", "9007199254740993", "123456789012.345", ".5", "5.", "-0", "0.00000000000001"]
        {
            let nearest: f64 = text.parse().unwrap();
            assert_eq!(double(text.as_bytes()).map(f64::to_bits), Some(nearest.to_bits()), "{text}");
        }
        assert_eq!((double(b"."), double(b"1.2.3"), double(b""), double(b"1e400")), (None, None, None, None));
    }

    #[test]
    fn random_numbers_are_those_of_the_library() {
        for seed in 0..50_000 {
            let draw = |number: u64| stoa_kernels::hash::hash_one(number, seed) as usize;
            let mut text: String = (0..draw(0) % 21).map(|at| char::from(b"0123456789"[draw(at as u64 + 9) % 10])).collect();
            for (number, extra) in [(1, '.'), (2, '.'), (3, ':')] {
                if draw(number) % (2 << (2 * number - 2)) == 0 {
                    text.insert(draw(number + 3) % (text.len() + 1), extra);
                }
            }
            let text = ["", "-"][draw(7) % 2].to_owned() + &text;
            assert_eq!(double(text.as_bytes()).map(f64::to_bits), text.parse().ok().map(f64::to_bits), "{text}");
            let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
            if fraction.len() <= 4 && text.parse::<f64>().is_ok() {
                assert_eq!(decimal(text.as_bytes(), (38, 4), true), format!("{whole}{fraction:0<4}").parse().ok(), "{text}");
            }
            if !text.contains('.') {
                assert_eq!(integer::<i64>(text.as_bytes()), text.parse().ok(), "{text}");
            }
        }
    }

    #[test]
    fn bytes_are_hexadecimal() {
        let read = |text: &str| {
            let mut out = vec![];
            bytes(text.as_bytes(), &mut out).map(|()| out)
        };
        assert_eq!(read("616263"), Some(b"abc".to_vec()));
        assert_eq!(read(r"\x00fF"), Some(vec![0, 255]));
        assert_eq!(read(""), Some(vec![]));
        assert_eq!((read("abc"), read("xy")), (None, None));
    }
}
