//! The order of INTERVALs: a month is 30 days, a day 24 hours, as in PostgreSQL.

use std::borrow::Cow;
use std::fmt::{self, Write as _};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, IntervalMonthDayNanoArray};
use arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit};

const DAY: i64 = 86_400_000_000_000;

/// INTERVALs in the form whose parts compare as the lengths do and are equal where those are; other arrays as they are.
#[must_use]
pub fn by_length(array: ArrayRef) -> ArrayRef {
    if *array.data_type() != DataType::Interval(IntervalUnit::MonthDayNano) {
        return array;
    }
    let spans: &IntervalMonthDayNanoArray = array.as_primitive();
    if spans.values().iter().all(is_normalized) { array } else { Arc::new(spans.unary::<_, IntervalMonthDayNanoType>(whole)) }
}

#[inline]
fn is_normalized(span: &IntervalMonthDayNano) -> bool {
    span.months == 0 && (0..30).contains(&span.days) && (0..DAY).contains(&span.nanoseconds)
}

fn whole(span: IntervalMonthDayNano) -> IntervalMonthDayNano {
    if is_normalized(&span) {
        return span;
    }
    let (days, nanos) = (i64::from(span.months) * 30 + i64::from(span.days) + span.nanoseconds / DAY, span.nanoseconds % DAY);
    // All parts get one sign.
    let borrowed = if days.signum() * nanos.signum() < 0 { days.signum() } else { 0 };
    let (days, nanos) = (days - borrowed, nanos + borrowed * DAY);
    // Only the longest intervals have more months than fit; their days then hold the rest.
    let months = (days / 30).clamp(i32::MIN.into(), i32::MAX.into());
    IntervalMonthDayNano::new(months as i32, (days - months * 30) as i32, nanos)
}

/// The text of an INTERVAL as Arrow reads it: clock times in words and signs at their numbers. `1 day - 02:30` is `1 day -02 hours -30 minutes`.
/// A number without a unit at the end has seconds. `P1DT2H` is the form of ISO 8601. A final `ago` negates all fields, and a leading `@`
/// has no meaning.
#[must_use]
pub fn in_words(text: &str) -> Cow<'_, str> {
    let text = text.trim_start().strip_prefix('@').map_or(text, str::trim_start);
    match text.trim_end().rsplit_once(char::is_whitespace) {
        Some((fields, last)) if last.eq_ignore_ascii_case("ago") => Cow::Owned(negated(&fields_in_words(fields))),
        _ => fields_in_words(text),
    }
}

/// Reverses the sign of every number.
fn negated(fields: &str) -> String {
    let (mut out, mut in_number) = (String::new(), false);
    for character in fields.chars() {
        let is_numeric = matches!(character, '0'..='9' | '.' | '-');
        match (is_numeric && !in_number, character) {
            (true, '-') => {}
            (true, _) => out.extend(['-', character]),
            (false, _) => out.push(character),
        }
        in_number = is_numeric;
    }
    out
}

fn fields_in_words(text: &str) -> Cow<'_, str> {
    if let Some(words) = of_iso(text) {
        return Cow::Owned(words);
    }
    // `1h30m`.
    let ends_unit = |at: usize| matches!(text.as_bytes().get(at..at + 2), Some([b'd' | b'h' | b'm' | b's' | b'w', b'0'..=b'9']));
    if (0..text.len()).any(ends_unit) {
        let spaced: String =
            text.char_indices().flat_map(|(at, c)| std::iter::once(c).chain(ends_unit(at).then_some(' '))).collect();
        return Cow::Owned(fields_in_words(&spaced).into_owned());
    }
    let is_sign = |word: &str| matches!(word, "-" | "+");
    let ends_in_number = text.split_whitespace().next_back().is_some_and(|last| last.parse::<f64>().is_ok());
    if !ends_in_number && !text.contains([':', '+']) && !text.split_whitespace().any(is_sign) {
        return Cow::Borrowed(text);
    }
    let word = |word: &str| {
        let (sign, clock) =
            if let Some(clock) = word.strip_prefix('-') { ("-", clock) } else { ("", word.trim_start_matches('+')) };
        let parts: Vec<&str> = clock.split(':').collect();
        match parts[..] {
            [hours, minutes] => format!("{sign}{hours} hours {sign}{minutes} minutes"),
            [hours, minutes, seconds] => format!("{sign}{hours} hours {sign}{minutes} minutes {sign}{seconds} seconds"),
            _ => format!("{sign}{clock}"),
        }
    };
    let (mut words, mut sign) = (vec![], "");
    for part in text.split_whitespace() {
        if is_sign(part) && sign.is_empty() {
            sign = part;
        } else {
            words.push(word(&[std::mem::take(&mut sign).trim_start_matches('+'), part].concat()));
        }
    }
    // Without a number it is an error, which Arrow finds.
    words.extend((!sign.is_empty()).then(|| sign.to_owned()));
    words.extend(ends_in_number.then(|| "seconds".to_owned()));
    Cow::Owned(words.join(" "))
}

/// The words for a duration of ISO 8601, whose sign may stand in front of all of it.
fn of_iso(text: &str) -> Option<String> {
    let (sign, rest) = text.strip_prefix('-').map_or(("", text), |rest| ("-", rest));
    let (mut words, mut is_time) = (String::new(), false);
    for part in rest.strip_prefix('P')?.split_inclusive(|character: char| character.is_ascii_alphabetic()) {
        let (number, unit) = part.split_at_checked(part.len() - 1)?;
        let unit = match (unit, is_time) {
            ("T", false) if number.is_empty() => {
                is_time = true;
                continue;
            }
            _ if number.is_empty() => return None,
            ("Y", false) => "years",
            ("M", false) => "months",
            ("W", false) => "weeks",
            ("D", false) => "days",
            ("H", true) => "hours",
            ("M", true) => "minutes",
            ("S", true) => "seconds",
            _ => return None,
        };
        words.extend([if words.is_empty() { "" } else { " " }, sign, number, " ", unit]);
    }
    (!words.is_empty()).then_some(words)
}

/// Prints an interval as PostgreSQL does. A positive field gets a plus sign if it follows a negative one.
///
/// # Errors
/// Those of formatting.
pub fn write_interval(interval: IntervalMonthDayNano, out: &mut String) -> fmt::Result {
    let IntervalMonthDayNano { months, days, nanoseconds } = interval;
    let (mut space, mut plus) = ("", "");
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            write!(out, "{space}{}{count} {unit}{}", if count > 0 { plus } else { "" }, if count == 1 { "" } else { "s" })?;
            (space, plus) = (" ", if count < 0 { "+" } else { "" });
        }
    }
    if nanoseconds == 0 && !space.is_empty() {
        return Ok(());
    }
    out.extend([space, if nanoseconds < 0 { "-" } else { plus }]);
    write_time(nanoseconds.unsigned_abs(), out)
}

/// Prints a duration as hours, minutes and seconds, without trailing zeros in the fraction.
///
/// # Errors
/// Those of formatting.
pub fn write_time(nanos: u64, out: &mut String) -> fmt::Result {
    let (seconds, fraction) = (nanos / 1_000_000_000, nanos % 1_000_000_000);
    write!(out, "{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)?;
    if fraction > 0 {
        write!(out, ".{fraction:09}")?;
        out.truncate(out.trim_end_matches('0').len());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signs_belong_to_the_number_behind_them() {
        for (text, words) in [
            ("1 month - 1 day", "1 month -1 day"),
            ("1 day + 2 hours", "1 day 2 hours"),
            ("1 day - 02:30", "1 day -02 hours -30 minutes"),
            ("1 day -", "1 day -"),
            ("1 day", "1 day"),
            ("42", "42 seconds"),
            ("P1Y2MT3M4.5S", "1 years 2 months 3 minutes 4.5 seconds"),
            ("-PT90S", "-90 seconds"),
            ("P1H", "P1H"),
            ("Pé", "Pé"),
            ("1 day -1.5", "1 day -1.5 seconds"),
        ] {
            assert_eq!(in_words(text), words, "{text}");
        }
    }

    #[test]
    fn equal_lengths_are_equal() {
        let hours = |hours: i64| whole(IntervalMonthDayNano::new(0, 0, hours * 3_600_000_000_000));
        assert_eq!(hours(24), whole(IntervalMonthDayNano::new(0, 1, 0)));
        assert_eq!(hours(720), whole(IntervalMonthDayNano::new(1, 0, 0)));
        assert_eq!(whole(IntervalMonthDayNano::new(0, 2, -3_600_000_000_000)), hours(47));
        assert_eq!(whole(IntervalMonthDayNano::new(-1, 1, 3_600_000_000_000)), hours(-695));
        assert!(hours(25) < hours(36) && hours(-25) < hours(-24) && hours(-1) < hours(1));
        assert!(whole(IntervalMonthDayNano::new(0, 60, 0)) > whole(IntervalMonthDayNano::new(1, 0, 0)));
    }
}
