//! Time zones: what the clocks of a zone show at a point in time, and at which point in time they show something.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use arrow::array::{Array, ArrayRef, AsArray, TimestampMicrosecondArray};
use arrow::datatypes::{IntervalMonthDayNano, TimestampMicrosecondType};
use chrono::{DateTime, Duration, LocalResult, NaiveDateTime, Offset, TimeZone};
use chrono_tz::{TZ_VARIANTS, Tz};
use stoa_error::Cause;
use stoa_kernels::calendar::ZERO_TIMESTAMP;

use crate::arguments::{Arguments, Last};
use crate::calendar::{DAY, civil, days_of, moved, weekday};
use crate::{Result, refused, refused_for, timestamp};

const SECOND: i64 = 1_000_000;

/// A time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zone {
    /// So many seconds before UTC, all year.
    Offset(i32),
    /// One of the tz database.
    Named(Tz),
}

impl Default for Zone {
    fn default() -> Zone {
        Zone::UTC
    }
}

/// Names of offsets that are not in the tz database, as PostgreSQL has them, with their hours.
const SHORT: [(&str, i32); 22] = [
    ("utc", 0),
    ("gmt", 0),
    ("z", 0),
    ("zulu", 0),
    ("system", 0),
    ("default", 0),
    ("local", 0),
    ("wet", 0),
    ("west", 1),
    ("bst", 1),
    ("cest", 2),
    ("eest", 3),
    ("msk", 3),
    ("jst", 9),
    ("edt", -4),
    ("cdt", -5),
    ("cst", -6),
    ("mdt", -6),
    ("pdt", -7),
    ("pst", -8),
    ("akst", -9),
    ("akdt", -8),
];

impl Zone {
    /// That of a session which has not chosen another one.
    pub const UTC: Zone = Zone::Offset(0);

    /// The zone of a name or an offset: `Europe/Berlin`, `+02:00`, `CEST`.
    ///
    /// # Errors
    /// If there is none.
    pub fn parse(text: &str) -> Result<Zone> {
        static NAMES: LazyLock<HashMap<String, Tz>> =
            LazyLock::new(|| TZ_VARIANTS.iter().map(|zone| (zone.name().to_ascii_lowercase(), *zone)).collect());
        let name = text.trim().to_ascii_lowercase();
        if let Some((_, hours)) = SHORT.iter().find(|(short, _)| *short == name) {
            return Ok(Zone::Offset(hours * 3600));
        }
        let offset = name.strip_prefix("utc").or_else(|| name.strip_prefix("gmt")).unwrap_or(&name);
        match offset_of(offset).map(Zone::Offset).or_else(|| NAMES.get(&name).copied().map(Zone::Named)) {
            Some(zone) => Ok(zone),
            None => refused(format!("unknown time zone '{text}': use a name such as 'Europe/Berlin', or '+02:00'")),
        }
    }

    /// Its name, by which it is found again.
    #[must_use]
    pub fn name(self) -> String {
        match self {
            Zone::UTC => "UTC".to_owned(),
            Zone::Offset(seconds) => {
                let (sign, all) = (if seconds < 0 { '-' } else { '+' }, seconds.abs());
                let end = if all % 60 == 0 { String::new() } else { format!(":{:02}", all % 60) };
                format!("{sign}{:02}:{:02}{end}", all / 3600, all / 60 % 60)
            }
            Zone::Named(zone) => zone.name().to_owned(),
        }
    }

    /// Its abbreviation at an instant, such as `CEST`.
    pub(crate) fn abbreviation(self, instant: i64) -> String {
        match (self, date_time(instant)) {
            (Zone::Named(zone), Some(instant)) => zone.offset_from_utc_datetime(&instant).to_string(),
            _ => self.name(),
        }
    }

    /// What its clocks show at a point in time; both are microseconds, as clocks of UTC count them.
    #[must_use]
    pub fn clock(self, instant: i64) -> i64 {
        let offset = match self {
            // MySQL's zero date is the same in every zone.
            _ if instant == ZERO_TIMESTAMP => 0,
            Zone::Offset(seconds) => seconds,
            Zone::Named(zone) => date_time(instant).map_or(0, |instant| seconds(&zone.offset_from_utc_datetime(&instant))),
        };
        instant.saturating_add(i64::from(offset) * SECOND)
    }

    /// The point in time at which its clocks show something. What they leave out in spring is taken as if they had not been changed yet, and
    /// of what they show twice in autumn the later, as in PostgreSQL.
    #[must_use]
    pub fn instant(self, clock: i64) -> i64 {
        let offset = match self {
            _ if clock == ZERO_TIMESTAMP => 0,
            Zone::Offset(seconds) => seconds,
            Zone::Named(zone) => date_time(clock).map_or(0, |clock| match zone.offset_from_local_datetime(&clock) {
                LocalResult::Single(offset) | LocalResult::Ambiguous(_, offset) => seconds(&offset),
                LocalResult::None => {
                    zone.offset_from_local_datetime(&(clock - Duration::days(1))).latest().map_or(0, |offset| seconds(&offset))
                }
            }),
        };
        clock.saturating_sub(i64::from(offset) * SECOND)
    }

    /// An instant plus a multiple of an interval, as in PostgreSQL: months, then days, each in local time, and then the elapsed time.
    #[doc(hidden)]
    #[must_use]
    pub fn moved(self, mut instant: i64, span: IntervalMonthDayNano, times: i64) -> Option<i64> {
        if self == Zone::UTC {
            return moved(instant, span, times);
        }
        for step in [IntervalMonthDayNano::new(span.months, 0, 0), IntervalMonthDayNano::new(0, span.days, 0)] {
            if step != IntervalMonthDayNano::ZERO {
                instant = self.instant(moved(self.clock(instant), step, times)?);
            }
        }
        moved(instant, IntervalMonthDayNano::new(0, 0, span.nanoseconds), times)
    }
}

/// The time at which to look up an offset. The tables end with 2099, so a later year uses one whose days from March on fall on the
/// same weekdays.
fn date_time(mut micros: i64) -> Option<NaiveDateTime> {
    const YEAR_2100: i64 = 47_482 * DAY;
    if micros >= YEAR_2100 {
        let march = days_of(civil(micros / DAY).0, 3, 1);
        let alike = (2088..2100).rev().map(|year| days_of(year, 3, 1)).find(|day| weekday(*day) == weekday(march))?;
        micros -= (march - alike) * DAY;
    }
    DateTime::from_timestamp_micros(micros).map(|time| time.naive_utc())
}

fn seconds(offset: &impl Offset) -> i32 {
    offset.fix().local_minus_utc()
}

/// The seconds of `+02:00`, `-0330`, `+2`.
fn offset_of(text: &str) -> Option<i32> {
    let digits = text.strip_prefix(['+', '-'])?;
    let number = |part: &str| part.parse::<i32>().ok().filter(|_| part.len() <= 2 && part.bytes().all(|b| b.is_ascii_digit()));
    let parts: Vec<&str> = match digits.len() {
        4 if !digits.contains(':') => vec![digits.get(..2)?, digits.get(2..)?],
        _ => digits.split(':').collect(),
    };
    let (hours, minutes, seconds) = match parts[..] {
        [hours] => (number(hours)?, 0, 0),
        [hours, minutes] => (number(hours)?, number(minutes)?, 0),
        [hours, minutes, seconds] => (number(hours)?, number(minutes)?, number(seconds)?),
        _ => return None,
    };
    let all = hours * 3600 + minutes * 60 + seconds;
    (hours <= 15 && minutes < 60 && seconds < 60).then_some(if text.starts_with('-') { -all } else { all })
}

/// Times that are turned by a zone, which the last argument names.
pub(crate) fn turned(arguments: &Arguments<'_>, turn: fn(Zone, i64) -> i64) -> Result<ArrayRef> {
    let (times, zones) = (arguments.values::<TimestampMicrosecondType>(0), arguments.texts(arguments.len() - 1));
    let mut last = Last::default();
    arguments.try_compute::<TimestampMicrosecondType>(|row| {
        let zone = *last.get(zones.at(row), Zone::parse)?;
        Ok(turn(zone, times.at(row)))
    })
}

/// What clocks of one zone show when those of another show something.
pub(crate) fn converted(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let times = arguments.values::<TimestampMicrosecondType>(0);
    let (from, to) = (arguments.texts(1), arguments.texts(2));
    let (mut last_from, mut last_to) = (Last::default(), Last::default());
    arguments.try_compute::<TimestampMicrosecondType>(|row| {
        let instant = last_from.get(from.at(row), Zone::parse)?.instant(times.at(row));
        Ok(last_to.get(to.at(row), Zone::parse)?.clock(instant))
    })
}

/// The points in time that texts name, by their own zone or else by that of the second argument.
pub(crate) fn read(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let expanded = arguments.expanded()?;
    let (texts, zones) = (expanded[0].as_string_view(), arguments.texts(1));
    let (mut out, mut last) = (Vec::with_capacity(texts.len()), Last::default());
    for (row, text) in texts.iter().enumerate() {
        let Some(text) = text.filter(|_| arguments.is_valid(row)) else {
            out.push(None);
            continue;
        };
        let Some((clock, zone)) = timestamp::read_zoned(text) else {
            return refused_for(Cause::WrongValue, format!("cannot cast string '{text}' to TIMESTAMPTZ"));
        };
        let zone = *last.get(if zone.is_empty() { zones.at(row) } else { zone }, Zone::parse)?;
        out.push(Some(zone.instant(clock)));
    }
    Ok(Arc::new(TimestampMicrosecondArray::from(out)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn micros(text: &str) -> i64 {
        timestamp::read_micros(text).unwrap()
    }

    #[test]
    fn zones_have_names_and_offsets() {
        for (text, name) in [
            ("europe/berlin", "Europe/Berlin"),
            ("+02:00", "+02:00"),
            ("-0330", "-03:30"),
            ("+2", "+02:00"),
            ("UTC+1", "+01:00"),
            ("SYSTEM", "UTC"),
            ("CEST", "+02:00"),
            ("America/New_York", "America/New_York"),
        ] {
            let zone = Zone::parse(text).unwrap();
            assert_eq!(zone.name(), name, "{text}");
            assert_eq!(Zone::parse(&zone.name()).unwrap(), zone);
        }
        for wrong in ["", "x", "+25:00", "+1:60", "Europe/Nowhere", "+", "+02:", "+0x", "+é1x", "+0é1"] {
            assert!(Zone::parse(wrong).is_err(), "{wrong}");
        }
    }

    /// PostgreSQL's answers.
    #[test]
    fn clocks_are_changed_in_spring_and_autumn() {
        let berlin = Zone::parse("Europe/Berlin").unwrap();
        for (clock, instant) in [
            ("2024-01-15 12:00", "2024-01-15 11:00"),
            ("2024-07-15 12:00", "2024-07-15 10:00"),
            ("2024-03-31 02:30", "2024-03-31 01:30"),
            ("2024-10-27 02:30", "2024-10-27 01:30"),
            ("2024-10-27 01:59", "2024-10-26 23:59"),
        ] {
            assert_eq!(berlin.instant(micros(clock)), micros(instant), "{clock}");
        }
        assert_eq!(berlin.clock(micros("2024-03-31 01:30")), micros("2024-03-31 03:30"));
        assert_eq!(berlin.clock(micros("2024-10-27 00:30")), micros("2024-10-27 02:30"));
    }

    proptest! {
        #[test]
        fn clocks_show_their_instant(zone in 0..TZ_VARIANTS.len(), instant in -3_000_000_000i64..4_000_000_000) {
            let (zone, instant) = (Zone::Named(TZ_VARIANTS[zone]), instant * SECOND);
            let again = zone.instant(zone.clock(instant));
            // A clock that shows something twice means the later.
            prop_assert!(again == instant || (again > instant && zone.clock(again) == zone.clock(instant)));
        }
    }
}
