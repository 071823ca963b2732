//! MySQL's relaxed notations: any punctuation as a delimiter, no delimiters, two-digit years, and numbers.

use super::value::{Fields, Temporal, is_zero};
use super::{MAX_TIME, SECOND, ZERO_DAY};
use crate::calendar::{DAY, days_of, month_days};
use crate::timestamp;

/// The bits of the `rules` argument of conversions. They are part of encoded plans.
pub mod rules {
    /// An invalid, truncated or out-of-range value is an error.
    pub const STRICT: i64 = 1;
    /// The zero date is invalid.
    pub const NO_ZERO_DATE: i64 = 2;
    /// Hour 24, second 60 and years after 9999 are invalid.
    pub const MYSQL_RANGES: i64 = 4;
    /// An offset in the string converts the time to the session's zone.
    pub const OFFSETS: i64 = 8;
    /// The result is in UTC.
    pub const INSTANT: i64 = 16;
}

/// The unread part of a string.
pub(super) struct Scanner<'a>(pub(super) &'a [u8]);

impl<'a> Scanner<'a> {
    pub(super) fn take_while(&mut self, most: usize, wanted: impl Fn(&u8) -> bool) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(self.0.iter().take(most).take_while(|byte| wanted(byte)).count());
        self.0 = rest;
        taken
    }

    pub(super) fn skip(&mut self, wanted: impl Fn(&u8) -> bool) -> &'a [u8] {
        self.take_while(usize::MAX, wanted)
    }

    pub(super) fn take(&mut self, byte: u8) -> bool {
        !self.take_while(1, |next| *next == byte).is_empty()
    }

    /// A number of up to `most` digits, saturated.
    pub(super) fn number(&mut self, most: usize) -> Option<i64> {
        let digits = self.take_while(most, u8::is_ascii_digit);
        let append = |all: i64, digit: &u8| all.saturating_mul(10).saturating_add(i64::from(digit - b'0'));
        (!digits.is_empty()).then(|| digits.iter().fold(0, append))
    }

    /// How many digits are next.
    pub(super) fn digits(&self) -> usize {
        Scanner(self.0).skip(u8::is_ascii_digit).len()
    }

    /// The microseconds of up to six digits after a decimal point.
    pub(super) fn micros(&mut self) -> Option<i64> {
        let missing = 6 - self.digits().min(6) as u32;
        Some(self.number(6)? * 10i64.pow(missing))
    }

    /// An optional decimal point and its digits, rounded to microseconds.
    pub(super) fn fraction(&mut self) -> i64 {
        if !self.take(b'.') {
            return 0;
        }
        self.micros().unwrap_or(0) + i64::from(self.skip(u8::is_ascii_digit).first().is_some_and(|digit| *digit >= b'5'))
    }
}

/// Two-digit years are 1970 to 2069.
pub(super) fn full_year(year: i64) -> i64 {
    match year {
        0..70 => year + 2000,
        70..100 => year + 1900,
        _ => year,
    }
}

/// The timestamp of non-negative fields, if they are valid.
pub(super) fn timestamp_of([year, month, day, hour, minute, second, micros]: Fields) -> Option<i64> {
    let days = match (year, month, day) {
        (0, 0, 0) => ZERO_DAY,
        (0..=9999, 1..=12, 1..) if day <= month_days(year, month) => days_of(year, month, day),
        _ => return None,
    };
    Some(days * DAY + duration(hour, minute, second, micros).filter(|_| hour < 24)?)
}

/// The microseconds of non-negative fields. The result may exceed [`MAX_TIME`], but does not overflow.
pub(super) fn duration(hours: i64, minute: i64, second: i64, micros: i64) -> Option<i64> {
    (minute < 60 && second < 60).then(|| ((hours.min(1000) * 60 + minute) * 60 + second) * SECOND + micros)
}

/// A date with or without a time, and the zone that follows it.
pub(super) fn date_time(text: &str, flags: i64) -> Option<(Temporal, &str)> {
    let mut scanner = Scanner(text.trim().as_bytes());
    let relaxed = scan_date_time(&mut scanner);
    if relaxed.is_some_and(|time| is_zero(time.micros())) && flags & rules::NO_ZERO_DATE != 0 {
        return None;
    }
    if let Some(time) = relaxed.filter(|_| scanner.0.is_empty()) {
        return Some((time, ""));
    }
    // The notations of the default dialect: zones, AM and PM, and negative years.
    let is_allowed = relaxed.is_some() || flags & rules::MYSQL_RANGES == 0 || text.starts_with('-');
    match timestamp::read_zoned(text).filter(|_| is_allowed) {
        Some((micros, _)) if is_zero(micros) && flags & rules::NO_ZERO_DATE != 0 => None,
        Some((micros, zone)) => Some((Temporal::DateTime(micros), zone)),
        None => relaxed.filter(|_| flags & rules::STRICT == 0).map(|time| (time, "")),
    }
}

fn scan_date_time(scanner: &mut Scanner<'_>) -> Option<Temporal> {
    let leading = scanner.digits();
    let is_compact = leading > 4 && !matches!(scanner.0.get(leading), Some(b'-' | b'/' | b':'));
    let year_digits = match leading {
        _ if !is_compact => leading,
        8 | 14.. => 4,
        _ => 2,
    };
    let mut fields: Fields = [scanner.number(year_digits)?, 0, 0, 0, 0, 0, 0];
    let mut count = 1;
    while count < 6 {
        let mut ahead = Scanner(scanner.0);
        if !(count == 3 && ahead.take(b'T')) {
            ahead.skip(|byte| (!is_compact && byte.is_ascii_punctuation()) || (count == 3 && byte.is_ascii_whitespace()));
        }
        // `10:20+02` has an offset, not seconds.
        let is_offset = count == 5 && matches!(scanner.0, [b'+', ..] | [b'-', _, _, b':', ..]);
        let Some(field) = ahead.number(if is_compact { 2 } else { usize::MAX }).filter(|_| !is_offset) else { break };
        (fields[count], scanner.0) = (field, ahead.0);
        count += 1;
    }
    if count == 6 {
        fields[6] = scanner.fraction();
    }
    if year_digits == 2 && fields != [0; 7] {
        fields[0] = full_year(fields[0]);
    }
    let micros = timestamp_of(fields).filter(|_| count >= 3)?;
    Some(if count == 3 { Temporal::Date(micros) } else { Temporal::DateTime(micros) })
}

/// Reads a string where a time is expected: `[-][days ]hh:mm[:ss]`, `[[hh]mm]ss`, or a date with or without a time.
#[must_use]
pub fn date_or_time(text: &str, flags: i64) -> Option<Temporal> {
    let text = text.trim();
    let mut scanner = Scanner(text.as_bytes());
    let is_long_number = scanner.digits() >= 12;
    let time = scan_time(&mut scanner).filter(|_| !is_long_number);
    let is_lenient = flags & rules::STRICT == 0;
    let in_range = time.filter(|time| is_lenient || time.abs() <= MAX_TIME).map(|time| time.clamp(-MAX_TIME, MAX_TIME));
    if scanner.0.is_empty() && !is_long_number && (time.is_some() || flags & rules::MYSQL_RANGES != 0) {
        return in_range.map(Temporal::Time);
    }
    let has_colon = text.trim_start_matches(|c: char| c.is_ascii_digit()).starts_with(':');
    if has_colon && let Some(time) = timestamp::read_clock(text) {
        return Some(Temporal::Time(time));
    }
    match date_time(text, flags & !rules::NO_ZERO_DATE) {
        Some((date, _)) if !has_colon || matches!(date, Temporal::DateTime(_)) => Some(date),
        _ => in_range.filter(|_| is_lenient && (has_colon || text.len() < 12)).map(Temporal::Time),
    }
}

fn scan_time(scanner: &mut Scanner<'_>) -> Option<i64> {
    let sign = if scanner.take(b'-') { -1 } else { 1 };
    let first = if scanner.0.starts_with(b".") { 0 } else { scanner.number(usize::MAX)? };
    let mut after =
        |delimiter: u8| (Scanner(scanner.0.get(1..)?).digits() > 0 && scanner.take(delimiter)).then(|| scanner.number(9))?;
    let hour = if first < 10_000 { after(b' ') } else { None };
    let (hours, minute, second) = match (hour, after(b':'), after(b':')) {
        (None, None, _) => (first / 10_000, first / 100 % 100, first % 100),
        (hour, minute, second) => (hour.map_or(first, |hour| first * 24 + hour), minute.unwrap_or(0), second.unwrap_or(0)),
    };
    Some(sign * duration(hours, minute, second, scanner.fraction())?)
}

fn split(millionths: i128) -> Option<(i64, i64)> {
    Some((i64::try_from(millionths / i128::from(SECOND)).ok()?, (millionths % i128::from(SECOND)) as i64))
}

/// `[YY]YYMMDD` or `[YY]YYMMDDhhmmss`.
pub(super) fn date_time_of_number(millionths: i128) -> Option<Temporal> {
    let (number, micros) = split(millionths).filter(|_| millionths >= 0)?;
    let has_time = number > 99_991_231;
    let (date, time, micros) = if has_time { (number / 1_000_000, number % 1_000_000, micros) } else { (number, 0, 0) };
    let year = if date == 0 { 0 } else { full_year(date / 10_000) };
    let micros = timestamp_of([year, date / 100 % 100, date % 100, time / 10_000, time / 100 % 100, time % 100, micros])?;
    Some(if has_time { Temporal::DateTime(micros) } else { Temporal::Date(micros) })
}

/// `hhmmss`, or a date and time.
pub(super) fn time_of_number(millionths: i128) -> Option<Temporal> {
    let (number, micros) = split(millionths.saturating_abs())?;
    if number >= 10_000_000_000 {
        return date_time_of_number(millionths);
    }
    let time = duration(number / 10_000, number / 100 % 100, number % 100, micros).filter(|time| *time <= MAX_TIME)?;
    Some(Temporal::Time(if millionths < 0 { -time } else { time }))
}
