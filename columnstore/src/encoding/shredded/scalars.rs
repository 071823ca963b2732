//! JSON scalars as a typed value and a format. A parser accepts a text only if the printer restores it exactly.

use stoa_kernels::calendar::{checked_days_of, civil};

/// The format of JSON `null`, in a slot of any type.
pub(super) const NULL: u8 = 63;

/// Formats of text: a string without escapes, another JSON value, or a string with escapes.
pub(super) const QUOTED: u8 = 0;
pub(super) const BARE: u8 = 1;
const ESCAPED: u8 = 8;
/// Flags of [`ESCAPED`] for the optional escapes of common serializers: all non-ASCII characters, `/`, and `<>&`.
const ESCAPES_UNICODE: u8 = 1;
const ESCAPES_SLASH: u8 = 2;
const ESCAPES_HTML: u8 = 4;

/// The format of a timestamp is its fractional digits, plus 8 times the index of its zone, plus this if a space precedes the time.
const SPACE: u8 = 32;
const ZONES: [&[u8]; 3] = [b"", b"Z", b"+00:00"];
const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;

/// The format of a double is its number of fractional digits. Powers of ten up to this one are exact doubles.
const MAX_FRACTION: usize = 22;
/// Distinct decimals whose digits are below this have distinct doubles.
const SHORT: u64 = 10u64.pow(15);
const POWERS: [f64; MAX_FRACTION + 1] = stoa_types::internal::powers_of_ten();

#[inline]
fn parse_digits(before: u64, digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(before, |value, byte| {
        let digit = Some(byte.wrapping_sub(b'0')).filter(|digit| *digit < 10)?;
        value.checked_mul(10)?.checked_add(digit.into())
    })
}

/// The sign and the magnitude of an integer without leading zeros.
#[inline]
fn parse_whole(text: &[u8]) -> Option<(bool, u64)> {
    match text.strip_prefix(b"-").unwrap_or(text) {
        [] | [b'0', _, ..] => None,
        digits => Some((digits.len() < text.len(), parse_digits(0, digits)?)),
    }
}

#[inline]
pub(super) fn parse_integer(text: &str) -> Option<i64> {
    match parse_whole(text.as_bytes())? {
        (false, magnitude) => i64::try_from(magnitude).ok(),
        (true, 0) => None,
        (true, magnitude) => 0i64.checked_sub_unsigned(magnitude),
    }
}

/// The value, its format, and whether it has more than 15 digits.
#[inline]
pub(super) fn parse_double(text: &str) -> Option<(f64, u8, bool)> {
    let bytes = text.as_bytes();
    let (whole, fraction) = match bytes.iter().position(|byte| *byte == b'.') {
        Some(point) if point + 1 < bytes.len() => (&bytes[..point], &bytes[point + 1..]),
        _ => (bytes, &[][..]),
    };
    let (negative, whole) = parse_whole(whole)?;
    let (digits, power) = (parse_digits(whole, fraction)?, POWERS.get(fraction.len())?);
    if digits < SHORT {
        let magnitude = digits as f64 / power;
        return Some((if negative { -magnitude } else { magnitude }, fraction.len() as u8, false));
    }
    let value = text.parse().ok()?;
    let is_exact = digits_of(value, fraction.len()) == digits && !has_shorter_twin(value, digits, fraction.len());
    is_exact.then_some((value, fraction.len() as u8, true))
}

/// Whether a different decimal of up to 15 digits has the same double, as 0.1 has for 0.10000000000000001. Such values are not typed,
/// so that comparing doubles with such constants is exact.
fn has_shorter_twin(value: f64, digits: u64, fraction: usize) -> bool {
    let dropped = (digits.ilog10() + 1 - f64::DIGITS) as usize;
    let unit = POWERS[dropped] as u64;
    let short = (digits / unit + u64::from(digits % unit * 2 >= unit)) as f64;
    let twin = if fraction >= dropped { short / POWERS[fraction - dropped] } else { short * POWERS[dropped - fraction] };
    twin == value.abs() && !digits.is_multiple_of(unit)
}

/// `|value| * 10^fraction`, rounded.
#[inline]
fn digits_of(value: f64, fraction: usize) -> u64 {
    let scaled = value.abs() * POWERS[fraction];
    if scaled < SHORT as f64 {
        return (scaled + 0.5) as i64 as u64;
    }
    let bits = value.abs().to_bits();
    let exact = u128::from(bits & ((1 << 52) - 1) | 1 << 52) * 10u128.pow(fraction as u32);
    match 1075 - (bits >> 52) as i32 {
        shift @ 1..128 => ((exact + (1 << (shift - 1))) >> shift) as u64,
        shift => exact.wrapping_shl(shift.unsigned_abs()) as u64,
    }
}

pub(super) fn parse_boolean(text: &str) -> Option<bool> {
    text.parse().ok()
}

/// Microseconds and format of a quoted timestamp.
pub(super) fn parse_timestamp(text: &str) -> Option<(i64, u8)> {
    let (head, rest) = text.as_bytes().strip_prefix(b"\"")?.strip_suffix(b"\"")?.split_first_chunk::<19>()?;
    if [head[4], head[7], head[13], head[16]] != *b"--::" || !matches!(head[10], b'T' | b' ') {
        return None;
    }
    let field =
        |at: usize, limit: u64| parse_digits(0, &head[at..at + 2]).filter(|value| *value < limit).map(|value| value as i32);
    let year = Some(field(0, 100)? * 100 + field(2, 100)?).filter(|year| *year > 0)?;
    let days = checked_days_of(year, field(5, 13)?, field(8, 32)?)?;
    let seconds = field(11, 24)? * 3600 + field(14, 60)? * 60 + field(17, 60)?;
    let (fraction, zone) = match rest {
        [b'.', b'0'..=b'9', ..] => rest[1..].split_at(rest[1..].iter().take_while(|byte| byte.is_ascii_digit()).count()),
        _ => (&[][..], rest),
    };
    let unit = 10u64.pow(6usize.checked_sub(fraction.len())? as u32);
    let zone = ZONES.iter().position(|known| *known == zone)?;
    let format = (fraction.len() + 8 * zone) as u8 + if head[10] == b' ' { SPACE } else { 0 };
    Some((i64::from(days) * DAY + i64::from(seconds) * SECOND + (parse_digits(0, fraction)? * unit) as i64, format))
}

/// The only format that may restore a string with escapes. The caller verifies it.
pub(super) fn escape_format(json: &str) -> u8 {
    let mut format = ESCAPED;
    for at in memchr::memchr_iter(b'\\', json.as_bytes()) {
        format |= match json.as_bytes()[at + 1..] {
            [b'/', ..] => ESCAPES_SLASH,
            [b'u', b'0', b'0', b'0' | b'1', ..] => 0,
            [b'u', b'0', b'0', b'2' | b'3', ..] => ESCAPES_HTML,
            [b'u', ..] => ESCAPES_UNICODE,
            _ => 0,
        };
    }
    format
}

/// The eight decimal digits of a number below 10^8, one per byte, the most significant in the lowest.
#[inline(always)]
fn eight_digits(value: u64) -> u64 {
    let fours = (value / 10_000) | (value % 10_000) << 32;
    let hundreds = ((fours * 10_486) >> 20) & 0x7f_0000_007f;
    let pairs = hundreds | (fours - 100 * hundreds) << 16;
    let tens = ((pairs * 103) >> 10) & 0x000f_000f_000f_000f;
    tens | (pairs - 10 * tens) << 8
}

const ZEROS: u64 = u64::from_le_bytes([b'0'; 8]);
const EIGHT_DIGITS: u64 = 100_000_000;

/// Prints a number, padded with zeros to `width` digits.
#[inline(always)]
fn print_digits(value: u64, width: usize, out: &mut Vec<u8>) {
    if value >= EIGHT_DIGITS || width > 8 {
        return print_many_digits(value, width, out);
    }
    let digits = eight_digits(value);
    let skipped = (digits.trailing_zeros() as usize / 8).min(8 - width.max(1));
    out.extend_from_slice(&((digits | ZEROS) >> (8 * skipped)).to_le_bytes());
    out.truncate(out.len() - skipped);
}

#[inline(never)]
fn print_many_digits(value: u64, width: usize, out: &mut Vec<u8>) {
    print_digits(value / EIGHT_DIGITS, width.saturating_sub(8), out);
    out.extend_from_slice(&(eight_digits(value % EIGHT_DIGITS) | ZEROS).to_le_bytes());
}

#[inline(always)]
fn print_sign(negative: bool, out: &mut Vec<u8>) {
    out.push(b'-');
    out.truncate(out.len() - usize::from(!negative));
}

#[inline(always)]
pub(super) fn print_integer(value: i64, out: &mut Vec<u8>) {
    print_sign(value < 0, out);
    print_digits(value.unsigned_abs(), 1, out);
}

#[inline]
pub(super) fn print_double(value: f64, format: u8, out: &mut Vec<u8>) {
    let fraction = usize::from(format).min(MAX_FRACTION);
    let (digits, unit) = (digits_of(value, fraction), POWERS[fraction] as u64);
    let whole = if unit == u64::MAX { 0 } else { digits / unit };
    print_sign(value.is_sign_negative(), out);
    print_digits(whole, 1, out);
    if fraction > 0 {
        out.push(b'.');
        print_digits(digits - whole * unit, fraction, out);
    }
}

#[inline(always)]
pub(super) fn print_boolean(value: bool, out: &mut Vec<u8>) {
    out.extend_from_slice(&[*b"false", *b"true "][usize::from(value)]);
    out.truncate(out.len() - usize::from(value));
}

/// Prints a timestamp without quotes.
#[inline]
pub(super) fn print_timestamp(micros: i64, format: u8, out: &mut Vec<u8>) {
    let ((year, month, day), time) = (civil(micros.div_euclid(DAY)), micros.rem_euclid(DAY));
    let digits = |value: i64| (eight_digits(value as u64) | ZEROS).to_le_bytes();
    let seconds = time / SECOND;
    let d = digits(year.clamp(0, 9999) * 10_000 + month * 100 + day);
    let t = digits(seconds / 3600 * 10_000 + seconds / 60 % 60 * 100 + seconds % 60);
    out.extend_from_slice(&[d[0], d[1], d[2], d[3], b'-', d[4], d[5], b'-', d[6], d[7]]);
    out.extend_from_slice(&[if format & SPACE == 0 { b'T' } else { b' ' }, t[2], t[3], b':', t[4], t[5], b':', t[6], t[7]]);
    if format & 7 != 0 {
        out.push(b'.');
        out.extend_from_slice(&digits(time % SECOND * 100));
        out.truncate(out.len() - 8 + usize::from(format & 7));
    }
    out.extend_from_slice(ZONES.get(usize::from(format >> 3 & 3)).copied().unwrap_or_default());
}

/// Prints the value of a text slot as JSON.
#[inline]
pub(super) fn print_text(text: &str, format: u8, out: &mut Vec<u8>) {
    if format == BARE {
        return out.extend_from_slice(text.as_bytes());
    }
    out.push(b'"');
    if format == QUOTED {
        out.extend_from_slice(text.as_bytes());
    } else {
        print_escaped(text, format, out);
    }
    out.push(b'"');
}

fn print_escaped(text: &str, format: u8, out: &mut Vec<u8>) {
    let mut copied = 0;
    for (at, character) in text.char_indices() {
        let letter = match character {
            '"' | '\\' => character as u8,
            '\n' => b'n',
            '\t' => b't',
            '\r' => b'r',
            '\u{8}' => b'b',
            '\u{c}' => b'f',
            '/' if format & ESCAPES_SLASH != 0 => b'/',
            '<' | '>' | '&' if format & ESCAPES_HTML != 0 => b'u',
            _ if character < ' ' || !character.is_ascii() && format & ESCAPES_UNICODE != 0 => b'u',
            _ => continue,
        };
        out.extend_from_slice(&text.as_bytes()[copied..at]);
        copied = at + character.len_utf8();
        for unit in character.encode_utf16(&mut [0; 2]) {
            out.extend_from_slice(&[b'\\', letter]);
            if letter == b'u' {
                out.extend([12, 8, 4, 0].map(|shift| b"0123456789abcdef"[usize::from(*unit >> shift & 15)]));
            }
        }
    }
    out.extend_from_slice(&text.as_bytes()[copied..]);
}
