//! `STR_TO_DATE`.

use arrow::array::{ArrayRef, ArrowPrimitiveType};
use arrow::datatypes::{Int64Type, Time64MicrosecondType, TimestampMicrosecondType};
use stoa_plan::DataType;

use super::conversions::checked;
use super::read::{Scanner, duration, full_year, timestamp_of};
use super::rules;
use super::value::is_zero;
use crate::Result;
use crate::arguments::Arguments;
use crate::calendar::{civil, days_of, weekday};
use crate::pattern::{month_name, weekday_name};

/// The type and the fractional digits of the values that a pattern describes.
#[must_use]
pub fn pattern_type(pattern: &str) -> (DataType, u8) {
    let has = |wanted: &str| {
        pattern.split("%%").flat_map(|part| part.split('%').skip(1)).any(|rest| rest.starts_with(|c: char| wanted.contains(c)))
    };
    let ty = match (has("MVUXYWabcjmvuxyw"), has("HISThiklrsf")) {
        (true, true) => DataType::Timestamp,
        (false, true) => DataType::Time,
        (_, false) => DataType::Date,
    };
    (ty, if has("f") { 6 } else { 0 })
}

pub(super) fn date_times(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    parsed::<TimestampMicrosecondType>(arguments, |parts, flags| {
        let (year, month, day) = parts.date()?;
        let time = timestamp_of([year, month, day, parts.hour_of_day()?, parts.minute, parts.second, parts.micros])?;
        (flags & rules::NO_ZERO_DATE == 0 || !is_zero(time)).then_some(time)
    })
}

pub(super) fn times(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    parsed::<Time64MicrosecondType>(arguments, |parts, _| {
        duration(parts.day * 24 + parts.hour_of_day()?, parts.minute, parts.second, parts.micros).filter(|_| parts.day <= 31)
    })
}

fn parsed<P: ArrowPrimitiveType<Native = i64>>(
    arguments: &Arguments<'_>,
    value: fn(&Parts, i64) -> Option<i64>,
) -> Result<ArrayRef> {
    let (texts, patterns, flags) = (arguments.texts(0), arguments.texts(1), arguments.values::<Int64Type>(2));
    arguments.compute_some::<P>(|row| {
        let (mut parts, mut text, flags) = (Parts::default(), Scanner(texts.at(row).trim().as_bytes()), flags.at(row));
        let read = parts.read(&mut text, patterns.at(row)).filter(|()| text.0.is_empty() || flags & rules::STRICT == 0);
        checked(read.and_then(|()| value(&parts, flags)), flags, "value for str_to_date", || texts.at(row).to_owned())
    })
}

#[derive(Default)]
struct Parts {
    year: i64,
    month: i64,
    day: i64,
    hour: i64,
    minute: i64,
    second: i64,
    micros: i64,
    /// Set for a 12-hour clock.
    is_afternoon: Option<bool>,
    day_of_year: i64,
    /// From 1 for Monday.
    weekday: Option<i64>,
    /// These two come with their specifier.
    week: Option<(u8, i64)>,
    week_year: Option<(u8, i64)>,
}

impl Parts {
    /// The text may end before the pattern does.
    fn read(&mut self, text: &mut Scanner<'_>, pattern: &str) -> Option<()> {
        let mut pattern = pattern.bytes();
        while let Some(byte) = pattern.next() {
            text.skip(u8::is_ascii_whitespace);
            match byte {
                _ if text.0.is_empty() => break,
                b'%' => self.field(text, pattern.next().unwrap_or(b'%'))?,
                _ => (byte.is_ascii_whitespace() || text.take(byte)).then_some(())?,
            }
        }
        Some(())
    }

    fn field(&mut self, text: &mut Scanner<'_>, specifier: u8) -> Option<()> {
        match specifier {
            b'Y' if text.digits() > 2 => self.year = text.number(4)?,
            b'Y' | b'y' => self.year = full_year(text.number(2)?),
            b'm' | b'c' => self.month = text.number(2)?,
            b'M' | b'b' => self.month = named(text, 12, month_name, specifier == b'b')?,
            b'd' | b'e' => self.day = text.number(2)?,
            b'D' => {
                self.day = text.number(2)?;
                text.take_while(2, |_| true);
            }
            b'j' => self.day_of_year = text.number(3)?,
            b'W' | b'a' => self.weekday = Some(named(text, 7, weekday_name, specifier == b'a')?),
            b'w' => self.weekday = Some((text.number(1).filter(|day| *day < 7)? + 6) % 7 + 1),
            b'U' | b'u' | b'V' | b'v' => self.week = Some((specifier, text.number(2).filter(|week| *week <= 53)?)),
            b'X' | b'x' => self.week_year = Some((specifier, text.number(4)?)),
            b'H' | b'k' => self.hour = text.number(2)?,
            b'h' | b'I' | b'l' => (self.hour, self.is_afternoon) = (text.number(2)?, Some(false)),
            b'p' => {
                *self.is_afternoon.as_mut()? = match text.take_while(2, |_| true) {
                    [b'A' | b'a', b'M' | b'm'] => false,
                    [b'P' | b'p', b'M' | b'm'] => true,
                    _ => return None,
                };
            }
            b'i' => self.minute = text.number(2)?,
            b's' | b'S' => self.second = text.number(2)?,
            b'f' => self.micros = text.micros()?,
            b'r' => self.read(text, "%I:%i:%S %p")?,
            b'T' => self.read(text, "%H:%i:%S")?,
            b'.' => _ = text.skip(u8::is_ascii_punctuation),
            b'@' => _ = text.skip(u8::is_ascii_alphabetic),
            b'#' => _ = text.skip(u8::is_ascii_digit),
            b'%' => text.take(b'%').then_some(())?,
            _ => return None,
        }
        Some(())
    }

    fn hour_of_day(&self) -> Option<i64> {
        match (self.is_afternoon, self.hour) {
            (None, hour @ 0..24) => Some(hour),
            (Some(is_afternoon), hour @ 1..=12) => Some(hour % 12 + 12 * i64::from(is_afternoon)),
            _ => None,
        }
    }

    fn date(&self) -> Option<(i64, i64, i64)> {
        let Some(((specifier, week), day)) = self.week.zip(self.weekday) else {
            return Some(match self.day_of_year {
                0 => (self.year, self.month, self.day),
                day => civil(days_of(self.year, 1, 1) + day - 1),
            });
        };
        let year = match (specifier, self.week_year) {
            (b'V', Some((b'X', year))) | (b'v', Some((b'x', year))) if week > 0 => year,
            (b'U' | b'u', None) => self.year,
            _ => return None,
        };
        // Week 1 contains January 7 if weeks start on Sunday, and January 4 if they start on Monday.
        let from_sunday = specifier.is_ascii_uppercase();
        let position = |day: i64| if from_sunday { day % 7 } else { day - 1 };
        let anchor = days_of(year, 1, if from_sunday { 7 } else { 4 });
        Some(civil(anchor - position(weekday(anchor)) + (week - 1) * 7 + position(day)))
    }
}

/// The number of the only name that starts with the next word.
fn named(text: &mut Scanner<'_>, count: i64, name: fn(i64) -> &'static str, is_short: bool) -> Option<i64> {
    let word = text.skip(u8::is_ascii_alphabetic);
    let mut found =
        (1..=count).filter(|at| name(*at).as_bytes().get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word)));
    found.next().filter(|_| found.next().is_none() && (!is_short || word.len() <= 3))
}
