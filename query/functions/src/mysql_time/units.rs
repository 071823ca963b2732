//! The units of EXTRACT and INTERVAL, and week numbers.

use arrow::array::ArrayRef;
use arrow::datatypes::{Int32Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, TimestampMicrosecondType};

use super::SECOND;
use super::read::Scanner;
use super::value::{Column, Fields, Temporal};
use crate::arguments::{Arguments, Last};
use crate::calendar::{DAY, civil};
use crate::time::fields;
use crate::{Result, refused};

/// The names of [`Fields`].
const NAMES: [&str; 7] = ["year", "month", "day", "hour", "minute", "second", "microsecond"];
const MONTHS: usize = 1;
const DAYS: usize = 2;
const SECONDS: usize = 5;
const MICROSECONDS: usize = 6;

/// A unit such as `WEEK` or `DAY_MINUTE`: a range of fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntervalUnit {
    first: usize,
    last: usize,
    factor: i64,
}

impl IntervalUnit {
    /// `SECOND`, the only unit whose count has a fraction.
    pub const SECOND: IntervalUnit = IntervalUnit { first: SECONDS, last: SECONDS, factor: 1 };
    const QUARTER: IntervalUnit = IntervalUnit { first: MONTHS, last: MONTHS, factor: 3 };
    const WEEK: IntervalUnit = IntervalUnit { first: DAYS, last: DAYS, factor: 7 };

    /// The unit of a name in lower case.
    #[must_use]
    pub fn named(name: &str) -> Option<IntervalUnit> {
        let position = |name: &str| NAMES.iter().position(|known| *known == name);
        match name {
            "quarter" => Some(IntervalUnit::QUARTER),
            "week" => Some(IntervalUnit::WEEK),
            _ => {
                let (first, last) = name.split_once('_').unwrap_or((name, name));
                let (first, last) = (position(first)?, position(last)?);
                (first <= last && (first < DAYS) == (last < DAYS)).then_some(IntervalUnit { first, last, factor: 1 })
            }
        }
    }

    fn parse(name: &str) -> Result<IntervalUnit> {
        IntervalUnit::named(name).map_or_else(|| refused(format!("unknown time unit '{name}'")), Ok)
    }

    /// Whether it has a field shorter than a day.
    #[must_use]
    pub fn has_time(self) -> bool {
        self.last > DAYS
    }

    /// Whether it ends with microseconds.
    #[must_use]
    pub fn has_microseconds(self) -> bool {
        self.last == MICROSECONDS
    }

    /// Whether it has several fields.
    #[must_use]
    pub fn is_compound(self) -> bool {
        self.first != self.last
    }

    fn extract(self, time: Temporal) -> Option<i64> {
        let fields = time.fields();
        let append =
            |all: i64, at: usize| all.checked_mul(if at == MICROSECONDS { SECOND } else { 100 })?.checked_add(fields[at]);
        match self {
            IntervalUnit::QUARTER => Some((fields[MONTHS] + 2) / 3),
            IntervalUnit::WEEK => Some(week_number(time.day()?, 0)),
            _ => Some(time.sign() * (self.first..=self.last).try_fold(0, append)?),
        }
    }

    /// A string with too few numbers has the last fields.
    fn fields_of_text(self, text: &str) -> Option<Fields> {
        let (mut scanner, mut fields) = (Scanner(text.trim().as_bytes()), [0; 7]);
        let sign = if scanner.take(b'-') { -1 } else { 1 };
        if !self.is_compound() {
            scanner.take(b'+');
            fields[self.last] = sign * scanner.number(usize::MAX).unwrap_or(0);
            if self == IntervalUnit::SECOND {
                fields[MICROSECONDS] = sign * scanner.fraction();
            }
            return Some(fields);
        }
        let mut numbers = text.rsplit(|c: char| !c.is_ascii_digit()).filter(|digits| !digits.is_empty());
        for (at, digits) in (self.first..=self.last).rev().zip(&mut numbers) {
            let is_fraction = at == MICROSECONDS && digits.len() < 6;
            fields[at] = sign * if is_fraction { Scanner(digits.as_bytes()).micros()? } else { digits.parse::<i64>().ok()? };
        }
        numbers.next().is_none().then_some(fields)
    }

    fn fields_of_number(self, millionths: i128) -> Option<Fields> {
        let rounded = (millionths + millionths.signum() * 500_000) / 1_000_000;
        let (at, count) = if self == IntervalUnit::SECOND { (MICROSECONDS, millionths) } else { (self.last, rounded) };
        let mut fields = [0; 7];
        fields[at] = i64::try_from(count).ok()?;
        Some(fields)
    }

    /// `None` beyond 10,000 years, which no date survives.
    fn interval(self, fields: Fields) -> Option<IntervalMonthDayNano> {
        let [years, months, days, hours, minutes, seconds, micros] =
            fields.map(|field| i128::from(field) * i128::from(self.factor));
        let micros = i64::try_from(((hours * 60 + minutes) * 60 + seconds) * 1_000_000 + micros).ok()?;
        let (carry, nanos) = micros.checked_mul(1000).map_or((micros / DAY, micros % DAY * 1000), |nanos| (0, nanos));
        let (months, days) = (years * 12 + months, days + i128::from(carry));
        (months.abs() <= 120_000 && days.abs() <= 3_652_425).then(|| IntervalMonthDayNano::new(months as i32, days as i32, nanos))
    }
}

/// In modes 0, 1, 4 and 5, days that belong to a week of another year are in week 0 or 53.
pub(super) fn week_number(day: i64, mode: i64) -> i64 {
    let (year, week) = fields::week(day, mode);
    match year - civil(day).0 {
        -1 if mode & 2 == 0 => 0,
        1 if mode & 2 == 0 => 53,
        _ => week,
    }
}

pub(super) fn week(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (times, modes) = (arguments.values::<TimestampMicrosecondType>(0), arguments.values::<Int64Type>(1));
    arguments.compute::<Int32Type>(|row| week_number(times.at(row).div_euclid(DAY), modes.at(row)) as i32)
}

pub(super) fn extract(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (units, times, mut last) = (arguments.texts(0), Column::of(arguments, 1)?, Last::default());
    arguments.compute_some::<Int64Type>(|row| {
        let unit = *last.get(units.view(row), |_| IntervalUnit::parse(units.at(row)))?;
        Ok(times.at(row).and_then(|time| unit.extract(time)))
    })
}

pub(super) fn interval(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (values, units, mut last) = (Column::of(arguments, 0)?, arguments.texts(1), Last::default());
    arguments.compute_some::<IntervalMonthDayNanoType>(|row| {
        let unit = *last.get(units.view(row), |_| IntervalUnit::parse(units.at(row)))?;
        let fields = match &values {
            Column::Strings(texts) => unit.fields_of_text(texts.at(row)),
            _ => values.millionths(row).and_then(|number| unit.fields_of_number(number)),
        };
        Ok(fields.and_then(|fields| unit.interval(fields)))
    })
}
