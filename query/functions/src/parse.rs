//! Parsing of dates and times by a pattern: `to_date('05 Mar 2024', 'DD Mon YYYY')`.

use chrono::format::{Fixed, Item as Specifier, Numeric, Parsed, StrftimeItems, parse_and_remainder};

use crate::Zone;
use crate::calendar::{DAY, days_of};
use crate::pattern::{Field, Item, exists, names};

/// A pattern with `%`, taken apart once for all texts; `None` if it is none.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StrftimeReader(Option<Vec<Specifier<'static>>>);

impl StrftimeReader {
    pub(crate) fn new(format: &str) -> StrftimeReader {
        // A fraction has as many digits as there are.
        let mut items = StrftimeItems::new(&format.replace(".%6f", "%.f")).parse_to_owned().ok();
        for item in items.iter_mut().flatten() {
            if let Specifier::Fixed(
                Fixed::TimezoneOffset
                | Fixed::TimezoneOffsetColon
                | Fixed::TimezoneOffsetDoubleColon
                | Fixed::TimezoneOffsetTripleColon,
            ) = item
            {
                *item = any_offset();
            }
        }
        StrftimeReader(items)
    }

    /// Whether the pattern has an offset, a zone or the seconds since the epoch.
    pub(crate) fn names_instant(&self) -> bool {
        self.0.iter().flatten().any(|item| {
            matches!(item, Specifier::Fixed(Fixed::TimezoneName | Fixed::RFC3339) | Specifier::Numeric(Numeric::Timestamp, _))
                || *item == any_offset()
        })
    }

    /// The local time of a text and its zone. What the pattern lacks is that of 1900-01-01 00:00:00 UTC, as in C and Python.
    pub(crate) fn read(&self, mut text: &str) -> Option<(i64, Zone)> {
        let (mut parts, mut name) = (Parsed::new(), None);
        // The library would skip the name of a zone.
        for (at, items) in self.0.as_ref()?.split(|item| matches!(item, Specifier::Fixed(Fixed::TimezoneName))).enumerate() {
            if at > 0 {
                let (word, rest) = text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()));
                (name, text) = (Some(word), rest);
            }
            text = parse_and_remainder(&mut parts, text, items.iter()).ok()?;
        }
        let zone = match (parts.offset(), name) {
            _ if !text.is_empty() => return None,
            (Some(seconds), _) => Zone::Offset(seconds),
            (None, Some(name)) if parts.timestamp().is_none() => Zone::parse(name).ok()?,
            _ => Zone::UTC,
        };
        if parts.timestamp().is_none() {
            let has_weeks = parts.isoweek().or(parts.week_from_mon()).or(parts.week_from_sun()).is_some();
            if parts.ordinal().is_none() && !has_weeks {
                // Setting a field that has another value fails, and leaves that.
                let _ = (parts.set_month(1), parts.set_day(1));
            }
            if parts.year().or(parts.year_mod_100()).or(parts.isoyear()).or(parts.isoyear_mod_100()).is_none() {
                parts.set_year(1900).ok()?;
            }
            let _ = (parts.set_ampm(false), parts.set_hour12(12), parts.set_minute(0), parts.set_second(0));
        }
        Some((parts.to_naive_datetime_with_offset(parts.offset().unwrap_or(0)).ok()?.and_utc().timestamp_micros(), zone))
    }
}

/// Reads `Z`, `+02`, `+0200` or `+02:00`.
fn any_offset() -> Specifier<'static> {
    StrftimeItems::new("%#z").next().unwrap_or(Specifier::Error)
}

/// The fields that were parsed so far.
#[derive(Default)]
struct ParsedFields {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    julian_day: Option<i64>,
    hour: i64,
    /// From 1 to 12.
    half_day_hour: Option<i64>,
    afternoon: Option<bool>,
    minute: i64,
    second: i64,
    micros: i64,
}

/// The timestamp of a text. As in PostgreSQL, blanks and signs between the parts need not agree, and what follows the pattern is
/// ignored.
pub(crate) fn read(items: &[Item], text: &str) -> Option<i64> {
    let mut parts = ParsedFields::default();
    let mut rest = text;
    for (at, item) in items.iter().enumerate() {
        match item {
            Item::Text(literal) => literal.chars().try_for_each(|c| skip(c, &mut rest))?,
            Item::Number { field, width, .. } => {
                rest = rest.trim_start();
                // Without a separator, the width decides where this number ends.
                let glued = matches!(items.get(at + 1), Some(Item::Number { .. }));
                let most = if glued { (*width).max(usize::from(*width == 1) * 2) } else { 9 };
                parts.number(*field, *width, digits(&mut rest, most)?)?;
            }
            Item::Name { month, .. } => {
                rest = rest.trim_start();
                let place = name(names(*month), &mut rest)?;
                if *month {
                    parts.month = Some(place);
                }
            }
            Item::Zone(_) => return None,
            Item::Half { .. } => {
                rest = rest.trim_start();
                let halves = [("a.m.", false), ("p.m.", true), ("am", false), ("pm", true)];
                parts.afternoon = Some(halves.into_iter().find(|(word, _)| takes(&mut rest, word))?.1);
            }
        }
    }
    parts.micros()
}

/// Goes past a character of the pattern: a letter must be there, a sign may be another one or none.
fn skip(c: char, rest: &mut &str) -> Option<()> {
    if c.is_alphanumeric() {
        *rest = rest.strip_prefix(c)?;
        return Some(());
    }
    let trimmed = rest.trim_start();
    *rest = match trimmed.chars().next() {
        Some(sign) if !sign.is_alphanumeric() => &trimmed[sign.len_utf8()..],
        _ => trimmed,
    };
    Some(())
}

fn takes(rest: &mut &str, word: &str) -> bool {
    let found = rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    if found {
        *rest = &rest[word.len()..];
    }
    found
}

/// A number of up to `most` digits, and how many it has.
fn digits(rest: &mut &str, most: usize) -> Option<(i64, usize)> {
    let count = rest.bytes().take(most).take_while(u8::is_ascii_digit).count();
    let (number, after) = rest.split_at(count);
    *rest = after;
    Some((number.parse().ok()?, count))
}

/// The place from 1 of the name that is next, be it whole or its first three letters.
fn name(names: &[&str], rest: &mut &str) -> Option<i64> {
    let whole = names.iter().position(|name| takes(rest, name));
    let place = whole.or_else(|| names.iter().position(|name| takes(rest, &name[..3])))?;
    i64::try_from(place + 1).ok()
}

impl ParsedFields {
    /// `None` for a field that does not determine a timestamp by itself.
    fn number(&mut self, field: Field, width: usize, (value, count): (i64, usize)) -> Option<()> {
        match field {
            Field::Year => self.year = Some(value),
            // The one nearest to 2020, as in PostgreSQL.
            Field::YearEnd if count <= 2 && width <= 2 => self.year = Some(value + if value < 70 { 2000 } else { 1900 }),
            Field::YearEnd => self.year = Some(if count < 4 { value + 2000 } else { value }),
            Field::Month => self.month = Some(value),
            Field::Day => self.day = Some(value),
            Field::DayOfYear => self.day_of_year = Some(value),
            Field::JulianDay => self.julian_day = Some(value),
            Field::Hour => self.hour = value,
            Field::Hour12 => self.half_day_hour = Some(value),
            Field::Minute => self.minute = value,
            Field::Second => self.second = value,
            Field::SecondOfDay => (self.hour, self.minute, self.second) = (value / 3600, value / 60 % 60, value % 60),
            Field::Fraction => self.micros = value.checked_mul(10i64.pow(6u32.checked_sub(u32::try_from(count).ok()?)?))?,
            Field::Quarter | Field::Weekday0 | Field::Weekday1 | Field::IsoWeekday => {}
            Field::IsoYear | Field::Century | Field::Week | Field::SundayWeek | Field::IsoWeek | Field::WeekOfMonth => {
                return None;
            }
        }
        Some(())
    }

    fn micros(&self) -> Option<i64> {
        let days = match (self.julian_day, self.year, self.day_of_year) {
            (Some(day), ..) => day - 2_440_588,
            (None, Some(year), Some(day)) => (1..=366).contains(&day).then(|| days_of(year, 1, 1) + day - 1)?,
            (None, Some(year), None) => {
                let (month, day) = (self.month.unwrap_or(1), self.day.unwrap_or(1));
                exists(year, month, day).then(|| days_of(year, month, day))?
            }
            (None, None, _) => return None,
        };
        let hour = match self.half_day_hour {
            Some(hour) if !(1..=12).contains(&hour) => return None,
            Some(hour) => hour % 12 + if self.afternoon == Some(true) { 12 } else { 0 },
            None => self.hour,
        };
        if hour > 23 || self.minute > 59 || self.second > 59 {
            return None;
        }
        days.checked_mul(DAY)?.checked_add(((hour * 60 + self.minute) * 60 + self.second) * 1_000_000 + self.micros)
    }
}
