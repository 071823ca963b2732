//! Dates as people and spreadsheets write them: day, month and year in any order, or the month by its name.

use stoa_kernels::calendar::checked_days_of;

use super::temporal::clock;
use crate::DateOrder;

const MONTHS: [&[u8]; 12] = [
    b"january",
    b"february",
    b"march",
    b"april",
    b"may",
    b"june",
    b"july",
    b"august",
    b"september",
    b"october",
    b"november",
    b"december",
];

/// The first year of two digits that belongs to the last century, as in POSIX.
const PIVOT: i32 = 69;

/// What a text is as a date.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Dated {
    /// In which orders it is one.
    pub orders: Vec<DateOrder>,
    /// A time is behind it.
    pub timed: bool,
}

/// The orders in which a text is a date, with a time or without. One of another zone than UTC is none: the zone would be lost.
pub(crate) fn orders(text: &[u8]) -> Dated {
    let text = text.trim_ascii();
    let fits = |order: &DateOrder| {
        read(text, *order)
            .is_some_and(|(_, time)| time.is_none_or(|time| clock(time).is_some_and(|time| time.offset.unwrap_or(0) == 0)))
    };
    let orders: Vec<DateOrder> = DateOrder::READ.into_iter().filter(fits).collect();
    let timed = orders.first().and_then(|order| read(text, *order)).is_some_and(|(_, time)| time.is_some());
    Dated { orders, timed }
}

/// The days since 1970 of the date that a text begins with, and the time behind it.
pub(super) fn read(text: &[u8], order: DateOrder) -> Option<(i32, Option<&[u8]>)> {
    let (mut parts, mut marks, mut at) = ([&text[..0]; 3], [&text[..0]; 2], 0);
    for number in 0..3 {
        if number > 0 {
            let length = text[at..].iter().take_while(|byte| matches!(byte, b'-' | b'/' | b'.' | b',' | b' ')).count();
            marks[number - 1] = &text[at..at + length];
            at += length;
        }
        let letters = text.get(at)?.is_ascii_alphabetic();
        let same = |byte: &&u8| if letters { byte.is_ascii_alphabetic() } else { byte.is_ascii_digit() };
        let length = text[at..].iter().take_while(same).count();
        parts[number] = &text[at..at + length];
        at += length;
    }
    let (year, month, day) = arranged(parts, marks, order)?;
    let day = checked_days_of(year, month, day)?;
    match &text[at..] {
        [] => Some((day, None)),
        [b' ' | b'T' | b',', time @ ..] => Some((day, Some(time.trim_ascii_start()))),
        _ => None,
    }
}

/// Year, month and day of the parts of a date.
fn arranged(parts: [&[u8]; 3], marks: [&[u8]; 2], order: DateOrder) -> Option<(i32, i32, i32)> {
    let [first, second, third] = parts;
    if marks.iter().any(|mark| mark.is_empty()) {
        return None;
    }
    // 31 Jan 2024, 31-Jan-24, Jan 31, 2024, 2024-Jan-31
    if let Some(month) = named(second) {
        let (day, year) = if first.len() == 4 { (third, first) } else { (first, third) };
        return Some((year_of(year)?, month, small(day)?));
    }
    if let Some(month) = named(first) {
        return Some((year_of(third)?, month, small(second)?));
    }
    let (year, month, day) = match order {
        DateOrder::YearFirst => (first, second, third),
        DateOrder::DayFirst => (third, second, first),
        DateOrder::MonthFirst => (third, first, second),
        DateOrder::Text => return None,
    };
    // Versions and numbers of chapters have points too.
    let short = year.len() == 2 && (month.len() != 2 || day.len() != 2);
    let mark = marks[0];
    if mark != marks[1] || mark.len() != 1 || matches!(mark, b" " | b",") || (mark == b"." && short) {
        return None;
    }
    Some((year_of(year)?, small(month)?, small(day)?))
}

/// The number of a month by its name or the first letters of it.
fn named(text: &[u8]) -> Option<i32> {
    let is = |month: &&[u8]| month.get(..text.len()).is_some_and(|begin| begin.eq_ignore_ascii_case(text));
    let at = if text.len() >= 3 { MONTHS.iter().position(is) } else { None };
    at.map(|at| at as i32 + 1)
}

fn year_of(text: &[u8]) -> Option<i32> {
    let year = number(text)?;
    match text.len() {
        4 => Some(year),
        2 => Some(year + if year < PIVOT { 2000 } else { 1900 }),
        _ => None,
    }
}

/// A day or a month.
fn small(text: &[u8]) -> Option<i32> {
    number(text).filter(|_| text.len() <= 2)
}

fn number(text: &[u8]) -> Option<i32> {
    let digits = !text.is_empty() && text.len() <= 4 && text.iter().all(u8::is_ascii_digit);
    digits.then(|| text.iter().fold(0, |value, byte| value * 10 + i32::from(byte - b'0')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_fits_or_does_not() {
        use DateOrder::{DayFirst, MonthFirst, YearFirst};
        let all = vec![YearFirst, DayFirst, MonthFirst];
        for (text, expected, timed) in [
            ("31/01/2024", vec![DayFirst], false),
            ("1/31/2024 10:30 PM", vec![MonthFirst], true),
            ("01-02-2024", vec![DayFirst, MonthFirst], false),
            ("2024.12.01", vec![YearFirst], false),
            ("90.01.01 00:12:00", vec![YearFirst], true),
            ("31 Jan 2024", all.clone(), false),
            ("Sept 1, 2024", all.clone(), false),
            ("31-JAN-24", all, false),
        ] {
            assert_eq!(orders(text.as_bytes()), Dated { orders: expected, timed }, "{text}");
        }
        for text in ["1.2.34", "10.0.0.1", "1/2", "30/02/2024", "1 2 2024", "31/01-2024", "5/May", "31/01/2024x", "may be so", ""]
        {
            assert_eq!(orders(text.as_bytes()).orders, [], "{text}");
        }
    }

    #[test]
    fn the_day_is_the_one_that_is_written() {
        let day = checked_days_of(1969, 12, 31);
        for (text, order) in
            [("31.12.1969", DateOrder::DayFirst), ("12/31/69", DateOrder::MonthFirst), ("31 December 1969", DateOrder::YearFirst)]
        {
            assert_eq!(read(text.as_bytes(), order).map(|(day, _)| day), day, "{text}");
        }
        assert_eq!(read(b"1/1/68", DateOrder::DayFirst).map(|(day, _)| day), checked_days_of(2068, 1, 1));
    }
}
