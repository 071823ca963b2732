//! Days and points in time as text.

use arrow::compute::kernels::cast_utils::Parser;
use arrow::datatypes::Date32Type;
use stoa_functions::internal::CastRules;
use stoa_kernels::calendar::checked_days_of;

use super::{Forms, dates};
use crate::DateOrder;

const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;

/// A point in time as written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Clock {
    /// Microseconds since 1970 by that clock.
    pub micros: i64,
    /// The clock is not that of UTC.
    pub zoned: bool,
    /// Microseconds that it is before UTC, if the text has a zone.
    pub offset: Option<i64>,
    /// See [`TimeOfDay::is_unusual`].
    is_unusual: bool,
}

/// A time of day as written.
#[derive(Clone, Copy, Default)]
pub(super) struct TimeOfDay {
    pub micros: i64,
    /// As [`Clock::offset`].
    pub offset: Option<i64>,
    /// It has a leap second, or something after its minutes that MySQL takes for seconds.
    is_unusual: bool,
}

/// The value of a TIMESTAMP, or with `is_instant` of a TIMESTAMPTZ. `None` leaves the text to the cast.
#[inline]
pub(super) fn stored_timestamp(text: &[u8], forms: &Forms, is_instant: bool, inferred: bool) -> Option<i64> {
    let (clock, casts) = (timestamp(text, forms.dates).filter(|clock| !(inferred && clock.zoned))?, forms.casts);
    if casts.dialect.is_mysql() && has_other_meaning(text.trim_ascii(), clock, forms.dates) {
        return None;
    }
    Some(match clock.offset {
        None if is_instant => casts.zone.instant(clock.micros),
        Some(offset) if is_instant => clock.micros - offset,
        Some(offset) if text.trim_ascii().last().is_some_and(u8::is_ascii_digit) => casts.time_with_offset(clock.micros, offset),
        _ => clock.micros,
    })
}

/// Whether a TIMESTAMP column drops the offset of one of these values, other than that of UTC.
pub fn discards_offset(texts: &[Option<&[u8]>], casts: CastRules) -> bool {
    // Most values need no second parse: they do not end with a sign and digits other than zeros.
    let may_have_offset = |text: &[u8]| {
        let time = text.get("YYYY-M-D H:M".len()..).unwrap_or_default();
        let sign = time.iter().position(|byte| matches!(byte, b'+' | b'-'));
        sign.is_some_and(|at| time[at..].iter().any(|byte| matches!(byte, b'1'..=b'9')))
    };
    casts.time_with_offset(0, SECOND) == casts.time_with_offset(0, 0)
        && texts.iter().flatten().any(|text| may_have_offset(text) && timestamp(text, None).is_some_and(|clock| clock.zoned))
}

/// Whether MySQL may refuse a time or read it differently. Its two-digit years begin with 1970, not 1969.
fn has_other_meaning(text: &[u8], clock: Clock, order: Option<DateOrder>) -> bool {
    match text {
        [b'+', ..] => true,
        [b'6', b'9', ..] if order == Some(DateOrder::YearFirst) => true,
        _ => clock.is_unusual && starts_with_year(text),
    }
}

/// Whether the order of day, month and year is certain.
pub(super) fn starts_with_year(text: &[u8]) -> bool {
    matches!(text, [b'+' | b'-', ..]) || text.get(..4).is_some_and(|year| year.iter().all(u8::is_ascii_digit))
}

/// As [`stored_timestamp`], for a DATE.
#[inline(always)]
pub(super) fn stored_date(text: &[u8], forms: &Forms) -> Option<i32> {
    plain_date(text).or_else(|| i32::try_from(stored_timestamp(text, forms, false, false)?.div_euclid(DAY)).ok())
}

/// As [`stored_timestamp`], for a TIME.
pub(super) fn stored_time(text: &[u8], casts: CastRules) -> Option<i64> {
    clock(text).filter(|time| time.micros < DAY && !(time.is_unusual && casts.dialect.is_mysql())).map(|time| time.micros)
}

/// The days since 1970 of a date, or of the date in front of a time. `order`: that of day, month and year where it is not `YYYY-MM-DD`.
pub(crate) fn date(text: &[u8], order: Option<DateOrder>) -> Option<i32> {
    if let Some(day) = plain_date(text) {
        return Some(day);
    }
    i32::try_from(timestamp(text, order)?.micros.div_euclid(DAY)).ok()
}

/// Whether a time is behind a date.
pub(super) fn has_time(text: &[u8], order: Option<DateOrder>) -> bool {
    timestamp(text, order).is_some_and(|clock| clock.micros.rem_euclid(DAY) != 0 || clock.zoned)
}

/// A date with a time or without.
pub(crate) fn timestamp(text: &[u8], order: Option<DateOrder>) -> Option<Clock> {
    let text = text.trim_ascii();
    let (date, time) = split(text);
    let day = plain_date(date).or_else(|| any_date(date)).map(|day| (day, time));
    let (day, time) = day.or_else(|| dates::read(text, order?))?;
    let TimeOfDay { micros, offset, is_unusual } = time.map_or(Some(TimeOfDay::default()), clock)?;
    let micros = i64::from(day).checked_mul(DAY)?.checked_add(micros)?;
    Some(Clock { micros, zoned: offset.unwrap_or(0) != 0, offset, is_unusual })
}

/// The date and what is behind the blank or the T that follows it.
fn split(text: &[u8]) -> (&[u8], Option<&[u8]>) {
    match text.iter().position(|byte| matches!(byte, b' ' | b'T' | b't')) {
        Some(at) => (&text[..at], Some(&text[at + 1..])),
        None => (text, None),
    }
}

/// `YYYY-MM-DD`.
#[inline(always)]
fn plain_date(text: &[u8]) -> Option<i32> {
    let [y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2] = text else { return None };
    checked_days_of(pair(*y1, *y2)? * 100 + pair(*y3, *y4)?, pair(*m1, *m2)?, pair(*d1, *d2)?)
}

/// Any other form that a cast takes: years of more digits with a sign, months and days of one digit, eight digits.
fn any_date(text: &[u8]) -> Option<i32> {
    Date32Type::parse(std::str::from_utf8(text).ok()?)
}

#[inline(always)]
fn pair(tens: u8, ones: u8) -> Option<i32> {
    (tens.is_ascii_digit() && ones.is_ascii_digit()).then(|| i32::from(tens - b'0') * 10 + i32::from(ones - b'0'))
}

/// The microseconds of `HH:MM`, `HH:MM:SS`, `HH:MM:SS.ffffff` or `HHMMSS`, rounded, `AM` or `PM` behind them or not, and how far the
/// zone behind them is before UTC.
pub(super) fn clock(text: &[u8]) -> Option<TimeOfDay> {
    let (mut hour, minute, mut second, mut fraction, mut rest) = match text {
        [h1, h2, b':', m1, m2, b':', s1, s2, rest @ ..] => (pair(*h1, *h2)?, pair(*m1, *m2)?, pair(*s1, *s2)?, 0, rest),
        [h1, h2, b':', m1, m2, rest @ ..] => (pair(*h1, *h2)?, pair(*m1, *m2)?, 0, 0, rest),
        [h, b':', m1, m2, rest @ ..] => return clock(&[&[b'0', *h, b':', *m1, *m2][..], rest].concat()),
        [h1, h2, m1, m2, s1, s2, rest @ ..] => (pair(*h1, *h2)?, pair(*m1, *m2)?, pair(*s1, *s2)?, 0, rest),
        _ => return None,
    };
    if let [b'.', digits @ ..] = rest {
        let length = digits.iter().position(|byte| !byte.is_ascii_digit()).unwrap_or(digits.len());
        if length == 0 {
            return None;
        }
        let digit = |at: usize| digits[..length].get(at).map_or(0, |digit| i64::from(digit - b'0'));
        fraction = (0..6).fold(0, |all, at| all * 10 + digit(at)) + i64::from(digit(6) >= 5);
        rest = &digits[length..];
    }
    rest = rest.trim_ascii_start();
    if let [half @ (b'A' | b'a' | b'P' | b'p'), b'M' | b'm', behind @ ..] = rest {
        if !(1..=12).contains(&hour) {
            return None;
        }
        hour = hour % 12 + if half.eq_ignore_ascii_case(&b'p') { 12 } else { 0 };
        rest = behind.trim_ascii_start();
    }
    if hour > 23 || minute > 59 || second > 60 {
        return None;
    }
    let offset = if rest.is_empty() { None } else { Some(zone(rest)?) };
    let lacks_seconds = text[2] == b':' && text.get(5) != Some(&b':');
    let is_unusual = second == 60 || lacks_seconds && (offset.is_some() || fraction > 0);
    // A leap second is the first one of the next minute.
    second += hour * 3600 + minute * 60;
    Some(TimeOfDay { micros: i64::from(second) * SECOND + fraction, offset, is_unusual })
}

/// The microseconds that a zone is before UTC; `None` if it is no zone.
fn zone(text: &[u8]) -> Option<i64> {
    let (hours, minutes, seconds) = match text {
        b"Z" | b"z" | b"UTC" => return Some(0),
        [b'+' | b'-', h1, h2] => (pair(*h1, *h2)?, 0, 0),
        [b'+' | b'-', h1, h2, m1, m2] | [b'+' | b'-', h1, h2, b':', m1, m2] => (pair(*h1, *h2)?, pair(*m1, *m2)?, 0),
        [b'+' | b'-', h1, h2, b':', m1, m2, b':', s1, s2] => (pair(*h1, *h2)?, pair(*m1, *m2)?, pair(*s1, *s2)?),
        _ => return None,
    };
    let offset = i64::from(hours * 3600 + minutes * 60 + seconds) * SECOND;
    (hours <= 15 && minutes < 60 && seconds < 60).then_some(if text.starts_with(b"-") { -offset } else { offset })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_those_of_the_calendar() {
        for year in [1, 4, 100, 400, 1600, 1899, 1900, 1969, 1970, 2000, 2024, 9999] {
            for (month, day) in [(1, 1), (2, 28), (2, 29), (3, 1), (12, 31), (13, 1), (4, 31), (6, 0)] {
                let text = format!("{year:04}-{month:02}-{day:02}");
                assert_eq!(plain_date(text.as_bytes()), Date32Type::parse(&text), "{text}");
            }
        }
        assert_eq!(date(b"2024-1-5", None), date(b"2024-01-05", None));
        assert_eq!(date(b"2024-01-31 23:30:00-05", None), date(b"2024-01-31", None));
        assert_eq!((date(b"31/01/2024", None), date(b"2024-01-31 x", None), date(b"", None)), (None, None, None));
    }

    #[test]
    fn the_clock_that_is_written_stays() {
        let hour = 3600 * SECOND;
        for (text, micros, zoned) in [
            ("1970-01-01 10:30", 10 * hour + hour / 2, false),
            ("1970-01-01T10:30:00Z", 10 * hour + hour / 2, false),
            ("1970-01-01 10:30:00+02:00", 10 * hour + hour / 2, true),
            ("1970-01-01 10:30:00.5 -0330", 10 * hour + hour / 2 + SECOND / 2, true),
            ("1970-01-01 103000", 10 * hour + hour / 2, false),
            ("1970-01-01 9:30", 9 * hour + hour / 2, false),
            ("1970-01-02", 24 * hour, false),
            ("1969-12-31 23:59:59.9999994", -1, false),
            ("1969-12-31 23:59:59.9999995", 0, false),
            ("1969-12-31 23:59:60", 0, false),
            ("1970-01-01 12:30 AM", hour / 2, false),
            ("1970-01-01 2:30:00 pm", 14 * hour + hour / 2, false),
        ] {
            let clock = timestamp(text.as_bytes(), None).unwrap();
            assert_eq!((clock.micros, clock.zoned), (micros, zoned), "{text}");
        }
        for text in
            ["1970-01-01 10", "1970-01-01 25:00", "1970-01-01 13:30 PM", "1970-01-01 10:30:00+2x", "1970-01-01 10:30:00.", ""]
        {
            assert_eq!(timestamp(text.as_bytes(), None), None, "{text}");
        }
    }
}
