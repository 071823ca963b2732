//! Dates and times as texts.
//!
//! A text may have a time zone, which changes nothing: a TIMESTAMP is the clock that is written.

use crate::calendar::{DAY, civil, days_of, month_days};

/// Formats a timestamp as in results: `2024-01-31 10:20:30.500`.
pub(crate) fn write(micros: i64, out: &mut String) {
    write_date(micros.div_euclid(DAY), out);
    out.push(' ');
    write_clock(micros.rem_euclid(DAY), out);
}

/// Formats a day: `2024-01-31`.
pub(crate) fn write_date(days: i64, out: &mut String) {
    let (year, month, day) = civil(days);
    if !(0..=9999).contains(&year) {
        out.push(if year < 0 { '-' } else { '+' });
    }
    padded(year.abs(), 4, out);
    for value in [month, day] {
        out.push('-');
        padded(value, 2, out);
    }
}

/// Formats a time of day: `10:20:30.500`.
pub(crate) fn write_clock(micros: i64, out: &mut String) {
    out.extend((micros < 0).then_some('-'));
    let rest = micros.saturating_abs();
    padded(rest / 3_600_000_000, 2, out);
    for value in [rest / 60_000_000 % 60, rest / 1_000_000 % 60] {
        out.push(':');
        padded(value, 2, out);
    }
    let fraction = rest % 1_000_000;
    if fraction != 0 {
        out.push('.');
        if fraction % 1000 == 0 { padded(fraction / 1000, 3, out) } else { padded(fraction, 6, out) }
    }
}

/// Formats a decimal that has so many digits behind the point, 18 at most.
pub(crate) fn write_decimal(value: i64, scale: usize, out: &mut String) {
    if value < 0 {
        out.push('-');
    }
    write_digits(value.unsigned_abs(), scale + 1, out);
    if scale > 0 {
        out.insert(out.len() - scale, '.');
    }
}

/// Appends a number with zeros before it.
#[inline]
pub(crate) fn padded(value: i64, width: usize, out: &mut String) {
    const PAIRS: &str = "00010203040506070809101112131415161718192021222324252627282930313233343536373839404142434445464748495051525354\
                         555657585960616263646566676869707172737475767778798081828384858687888990919293949596979899";
    let pair = |value: i64| &PAIRS[2 * value as usize..][..2];
    match (value, width) {
        (0..100, 2) => out.push_str(pair(value)),
        (0..10_000, 4) => {
            out.push_str(pair(value / 100));
            out.push_str(pair(value % 100));
        }
        _ => {
            out.extend((value < 0).then_some('-'));
            write_digits(value.unsigned_abs(), width, out);
        }
    }
}

fn write_digits(value: u64, width: usize, out: &mut String) {
    let mut digits = [b'0'; 20];
    let (mut rest, mut at) = (value, digits.len());
    while rest > 0 {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    let from = at.min(digits.len().saturating_sub(width));
    digits[from..].iter().for_each(|digit| out.push(char::from(digit & 0x7f)));
}

/// Parses a date or timestamp: the day number, and the microseconds since midnight.
pub(crate) fn read(text: &str) -> Option<(i64, i64)> {
    read_parts(text).map(|(days, time, _)| (days, time))
}

/// As [`read`], with the time zone, which may be empty.
#[inline]
fn read_parts(text: &str) -> Option<(i64, i64, &[u8])> {
    let mut reader = Reader { rest: text.trim().as_bytes() };
    let days = reader.date()?;
    if reader.rest.is_empty() {
        return Some((days, 0, &[]));
    }
    let mark = reader.takes(b'T') || reader.takes(b't');
    let blank = reader.blanks();
    if !mark && !blank {
        return None;
    }
    let time = reader.time()?;
    let zone = reader.rest;
    (zone.is_empty() || is_zone(zone)).then_some((days + time / DAY, time % DAY, zone))
}

/// The microseconds since 1970 that a text names.
pub(crate) fn read_micros(text: &str) -> Option<i64> {
    let (days, rest) = read(text)?;
    days.checked_mul(DAY)?.checked_add(rest)
}

/// What a clock shows by a text, and the zone that stands behind it, if one does.
pub(crate) fn read_zoned(text: &str) -> Option<(i64, &str)> {
    let (days, time, zone) = read_parts(text)?;
    Some((days.checked_mul(DAY)?.checked_add(time)?, std::str::from_utf8(zone).ok()?))
}

/// The microseconds since midnight that a text names: `10:20`, `10:20:30.5`, or the time of a TIMESTAMP.
pub(crate) fn read_clock(text: &str) -> Option<i64> {
    let mut reader = Reader { rest: text.trim().as_bytes() };
    let time = reader.time().filter(|_| reader.rest.is_empty() || is_zone(reader.rest));
    match time {
        // 24:00 is on the next day.
        Some(time) => (time < DAY).then_some(time),
        None => read(text).map(|(_, time)| time),
    }
}

struct Reader<'a> {
    rest: &'a [u8],
}

impl Reader<'_> {
    fn takes(&mut self, byte: u8) -> bool {
        let taken = self.rest.first() == Some(&byte);
        if taken {
            self.rest = &self.rest[1..];
        }
        taken
    }

    fn blanks(&mut self) -> bool {
        let before = self.rest.len();
        self.rest = self.rest.trim_ascii_start();
        self.rest.len() < before
    }

    /// A number of up to `most` digits, and how many it has.
    fn digits(&mut self, most: usize) -> Option<(i64, usize)> {
        let count = self.rest.iter().take(most).take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.rest.split_at(count);
        self.rest = rest;
        (count > 0).then(|| (digits.iter().fold(0, |all, digit| all * 10 + i64::from(digit - b'0')), count))
    }

    /// `2024-01-31`, `2024/1/31`, `20240131`, `+12024-01-31`.
    fn date(&mut self) -> Option<i64> {
        let negative = self.takes(b'-');
        let signed = negative || self.takes(b'+');
        let (number, count) = self.digits(8)?;
        let (year, month, day) = if count == 8 && !signed {
            (number / 10_000, number / 100 % 100, number % 100)
        } else {
            let mark = *self.rest.first().filter(|mark| matches!(mark, b'-' | b'/'))?;
            self.takes(mark);
            let month = self.digits(2)?.0;
            if count < 4 || !self.takes(mark) {
                return None;
            }
            (if negative { -number } else { number }, month, self.digits(2)?.0)
        };
        let exists = (1..=12).contains(&month) && (1..=month_days(year, month)).contains(&day);
        exists.then(|| days_of(year, month, day))
    }

    /// `10:20`, `10:20:30.5`, `102030`, each also with AM or PM.
    fn time(&mut self) -> Option<i64> {
        let (number, count) = self.digits(6)?;
        let (mut hour, minute, second) = match count {
            6 => (number / 10_000, number / 100 % 100, number % 100),
            1 | 2 if self.takes(b':') => {
                let minute = self.digits(2)?.0;
                (number, minute, if self.takes(b':') { self.digits(2)?.0 } else { 0 })
            }
            _ => return None,
        };
        let fraction = if self.takes(b'.') { self.fraction()? } else { 0 };
        self.blanks();
        if let Some(afternoon) = self.half() {
            if !(1..=12).contains(&hour) {
                return None;
            }
            hour = hour % 12 + if afternoon { 12 } else { 0 };
        }
        let time = ((hour * 60 + minute) * 60 + second) * 1_000_000 + fraction;
        (hour <= 24 && minute < 60 && second <= 60 && (hour < 24 || time == DAY)).then_some(time)
    }

    /// The microseconds that the digits after the point make, rounded.
    fn fraction(&mut self) -> Option<i64> {
        let count = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.rest.split_at(count);
        self.rest = rest;
        let digit = |at: usize| digits.get(at).map_or(0, |digit| i64::from(digit - b'0'));
        (count > 0).then(|| (0..6).fold(0, |all, at| all * 10 + digit(at)) + i64::from(digit(6) >= 5))
    }

    /// `AM` or `PM`, if one is next: whether it is the latter.
    fn half(&mut self) -> Option<bool> {
        let word = self.rest.iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
        let (half, rest) = self.rest.split_at(word);
        let afternoon = half.eq_ignore_ascii_case(b"PM");
        if !afternoon && !half.eq_ignore_ascii_case(b"AM") {
            return None;
        }
        self.rest = rest.trim_ascii_start();
        Some(afternoon)
    }
}

/// `Z`, `+02`, `+02:00`, `+0200`, `UTC`, `CEST`, `Europe/Berlin`.
fn is_zone(text: &[u8]) -> bool {
    if let [b'+' | b'-', offset @ ..] = text {
        let plain = |part: &[u8]| matches!(part.len(), 1 | 2) && part.iter().all(u8::is_ascii_digit);
        let all_digits = offset.len() == 4 && offset.iter().all(u8::is_ascii_digit);
        return all_digits || offset.split(|byte| *byte == b':').all(plain);
    }
    let letters = |part: &[u8]| {
        part.first().is_some_and(u8::is_ascii_alphabetic)
            && part.iter().all(|byte| byte.is_ascii_alphanumeric() || b"_-+".contains(byte))
    };
    let name = text.contains(&b'/') && text.split(|byte| *byte == b'/').all(letters);
    let short = (3..=5).contains(&text.len()) && text.iter().all(u8::is_ascii_uppercase);
    name || short || text.eq_ignore_ascii_case(b"Z") || text.eq_ignore_ascii_case(b"UTC")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn again(text: &str) -> Option<String> {
        let mut out = String::new();
        write(read_micros(text)?, &mut out);
        Some(out)
    }

    #[test]
    fn the_clock_that_is_written_stays() {
        for zone in ["", "Z", "+02", "+02:00", " -0830", " UTC", " CEST", " Europe/Berlin", "+05:30:15"] {
            assert_eq!(again(&format!("2024-03-10T10:30:00{zone}")).as_deref(), Some("2024-03-10 10:30:00"), "{zone}");
        }
    }

    #[test]
    fn accepted_timestamps() {
        let cases = [
            ("2024-01-31 09:05", "2024-01-31 09:05:00"),
            ("2024-1-2 3:4", "2024-01-02 03:04:00"),
            ("2024/01/02", "2024-01-02 00:00:00"),
            ("20240102 103000", "2024-01-02 10:30:00"),
            (" 2024-01-02 10:30 PM ", "2024-01-02 22:30:00"),
            ("2024-01-02 12:00 am", "2024-01-02 00:00:00"),
            ("2024-01-02 24:00:00", "2024-01-03 00:00:00"),
            ("2024-12-31 23:59:60", "2025-01-01 00:00:00"),
            ("2024-01-02 10:30:00.1234567", "2024-01-02 10:30:00.123457"),
            ("2024-01-02 10:30:00.5", "2024-01-02 10:30:00.500"),
            ("9999-12-31 23:59:59", "9999-12-31 23:59:59"),
            ("0001-01-01", "0001-01-01 00:00:00"),
            ("+12024-01-02", "+12024-01-02 00:00:00"),
            ("12024-01-02", "+12024-01-02 00:00:00"),
            ("-0044-03-15", "-0044-03-15 00:00:00"),
        ];
        for (text, expected) in cases {
            assert_eq!(again(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn zones_stand_behind_the_time() {
        for (text, zone) in [
            ("2024-03-10 10:30", ""),
            ("2024-03-10", ""),
            ("2024-03-10T10:30:00.5Z", "Z"),
            ("2024-03-10 10:30:00+02:00", "+02:00"),
            ("2024-03-10 10:30 PM -08", "-08"),
            ("2024-03-10 10:30:00 Europe/Berlin", "Europe/Berlin"),
        ] {
            assert_eq!(read_zoned(text).map(|(_, zone)| zone), Some(zone), "{text}");
        }
    }

    #[test]
    fn times_of_day() {
        let hour = 3_600_000_000;
        let cases = [
            ("10:30", Some(10 * hour + hour / 2)),
            ("10:30:00.5", Some(10 * hour + hour / 2 + 500_000)),
            (" 1:30 PM ", Some(13 * hour + hour / 2)),
            ("103000", Some(10 * hour + hour / 2)),
            ("10:30:00+02", Some(10 * hour + hour / 2)),
            ("2024-01-02 10:30", Some(10 * hour + hour / 2)),
            ("24:00", None),
            ("10", None),
            ("", None),
            ("10:60", None),
            ("10:30 x", None),
        ];
        for (text, expected) in cases {
            assert_eq!(read_clock(text), expected, "{text}");
        }
    }

    #[test]
    fn rejected_timestamps() {
        let texts = [
            "",
            "x",
            "2024",
            "2024-13-01",
            "2023-02-29",
            "24-01-02",
            "2024-01-02x",
            "2024-01-02 10",
            "2024-01-02 25:00",
            "2024-01-02 10:60",
            "2024-01-02 13:00 PM",
            "2024-01-02 10:30 garbage",
            "2024-01-02 10:30:00.",
            "2024-01-0210:30",
            "2024-01/02",
            "2024-01-02 24:00:01",
            "9999999-01-01 é",
        ];
        for text in texts {
            assert_eq!(read(text), None, "{text}");
        }
        assert_eq!(read_micros("999999-01-01"), None);
    }
}
