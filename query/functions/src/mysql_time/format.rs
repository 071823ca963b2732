//! `DATE_FORMAT`, `TIME_FORMAT` and `GET_FORMAT`.

use arrow::array::ArrayRef;

use super::units::week_number;
use super::value::{Column, Temporal};
use crate::Result;
use crate::arguments::Arguments;
use crate::calendar::{days_of, weekday};
use crate::pattern::{month_name, weekday_name};
use crate::time::fields::week;
use crate::timestamp::padded;

pub(super) fn format(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (times, patterns) = (Column::of(arguments, 0)?, arguments.texts(1));
    arguments.write_some_texts(|row, out| {
        let pattern = patterns.at(row);
        crate::budget::check_pattern(pattern)?;
        let Some(time) = times.at(row).filter(|_| !pattern.is_empty()) else { return Ok(false) };
        out.extend((time.sign() < 0).then_some('-'));
        Ok(write(time, pattern, out).is_some())
    })
}

/// `None` if the pattern needs a calendar day that the value lacks.
fn write(time: Temporal, pattern: &str, out: &mut String) -> Option<()> {
    let ([year, month, day, hour, minute, second, micros], days) = (time.fields(), time.day());
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        if character != '%' {
            out.push(character);
            continue;
        }
        match characters.next().unwrap_or('%') {
            'Y' => padded(year, 4, out),
            'y' => padded(year.rem_euclid(100), 2, out),
            'm' => padded(month, 2, out),
            'c' => padded(month, 1, out),
            'M' => out.push_str(days.map(|_| month_name(month))?),
            'b' => out.push_str(days.and_then(|_| month_name(month).get(..3))?),
            'd' => padded(day, 2, out),
            'e' => padded(day, 1, out),
            'D' if time.is_time() => return None,
            'D' => ordinal(day, out),
            'j' => padded(days? - days_of(year, 1, 1) + 1, 3, out),
            'W' => out.push_str(weekday_name(weekday(days?))),
            'a' => out.push_str(weekday_name(weekday(days?)).get(..3)?),
            'w' => padded(weekday(days?) % 7, 1, out),
            'U' => padded(week_number(days?, 0), 2, out),
            'u' => padded(week_number(days?, 1), 2, out),
            'V' => padded(week_number(days?, 2), 2, out),
            'v' => padded(week_number(days?, 3), 2, out),
            'X' => padded(week(days?, 2).0, 4, out),
            'x' => padded(week(days?, 3).0, 4, out),
            'H' => padded(hour, 2, out),
            'k' => padded(hour, 1, out),
            'h' | 'I' => padded((hour + 11) % 12 + 1, 2, out),
            'l' => padded((hour + 11) % 12 + 1, 1, out),
            'p' => out.push_str(if hour % 24 < 12 { "AM" } else { "PM" }),
            'i' => padded(minute, 2, out),
            's' | 'S' => padded(second, 2, out),
            'f' => padded(micros, 6, out),
            'r' => write(time, "%h:%i:%s %p", out)?,
            'T' => write(time, "%H:%i:%s", out)?,
            other => out.push(other),
        }
    }
    Some(())
}

fn ordinal(day: i64, out: &mut String) {
    padded(day, 1, out);
    out.push_str(match day {
        1 | 21 | 31 => "st",
        2 | 22 => "nd",
        3 | 23 => "rd",
        _ => "th",
    });
}

/// The patterns for DATE, TIME and DATETIME.
const STANDARDS: [(&str, [&str; 3]); 5] = [
    ("USA", ["%m.%d.%Y", "%h:%i:%s %p", "%Y-%m-%d %H.%i.%s"]),
    ("JIS", ["%Y-%m-%d", "%H:%i:%s", "%Y-%m-%d %H:%i:%s"]),
    ("ISO", ["%Y-%m-%d", "%H:%i:%s", "%Y-%m-%d %H:%i:%s"]),
    ("EUR", ["%d.%m.%Y", "%H.%i.%s", "%Y-%m-%d %H.%i.%s"]),
    ("INTERNAL", ["%Y%m%d", "%H%i%s", "%Y%m%d%H%i%s"]),
];

pub(super) fn get_format(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (kinds, standards) = (arguments.texts(0), arguments.texts(1));
    arguments.write_some_texts(|row, out| {
        let kind = ["date", "time"].iter().position(|kind| *kind == kinds.at(row)).unwrap_or(2);
        let found = STANDARDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(standards.at(row)));
        Ok(found.inspect(|(_, patterns)| out.push_str(patterns[kind])).is_some())
    })
}
