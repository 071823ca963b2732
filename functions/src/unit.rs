//! Units of time, as `date_trunc` has them.

use crate::calendar::{DAY, civil, days_of};
use crate::{Result, refused};

/// Consecutive spans of time, each with a number.
#[derive(Clone, Copy, Debug)]
pub enum Unit {
    /// Length in microseconds, and an origin.
    Fixed(i64, i64),
    /// Length in months, and a first month.
    Months(i64, i64),
}

impl Unit {
    /// The unit of a name.
    ///
    /// # Errors
    /// If there is none.
    pub fn parse(name: &str) -> Result<Unit> {
        let name = name.trim().to_lowercase();
        Ok(match name.strip_suffix('s').unwrap_or(&name) {
            "microsecond" => Unit::Fixed(1, 0),
            "millisecond" => Unit::Fixed(1000, 0),
            "second" => Unit::Fixed(1_000_000, 0),
            "minute" => Unit::Fixed(60_000_000, 0),
            "hour" => Unit::Fixed(3_600_000_000, 0),
            "day" => Unit::Fixed(DAY, 0),
            // 1970-01-01 was a Thursday.
            "week" => Unit::Fixed(7 * DAY, -3 * DAY),
            "month" => Unit::Months(1, 0),
            "quarter" => Unit::Months(3, 0),
            "year" => Unit::Months(12, 0),
            "decade" => Unit::Months(120, 0),
            // The 21st century began in 2001.
            "century" | "centurie" => Unit::Months(1200, 12),
            "millennium" | "millennia" => Unit::Months(12_000, 12),
            _ => {
                return refused(format!(
                    "there is no unit of time '{name}': write year, quarter, month, week, day, hour, minute or second"
                ));
            }
        })
    }

    /// The number of the span that contains a timestamp.
    #[must_use]
    pub fn number(self, micros: i64) -> i64 {
        match self {
            // A division by a constant is a multiplication.
            Unit::Fixed(DAY, 0) => micros.div_euclid(DAY),
            Unit::Fixed(length, origin) => match micros.checked_sub(origin) {
                Some(since) => since.div_euclid(length),
                None => (i128::from(micros) - i128::from(origin)).div_euclid(length.into()) as i64,
            },
            Unit::Months(1, 0) => month_number(micros),
            Unit::Months(3, 0) => month_number(micros).div_euclid(3),
            Unit::Months(12, 0) => month_number(micros).div_euclid(12),
            Unit::Months(length, origin) => (month_number(micros) - origin).div_euclid(length),
        }
    }

    /// The start of a span; `None` if that is beyond the range of a TIMESTAMP.
    #[must_use]
    pub fn start(self, number: i64) -> Option<i64> {
        match self {
            Unit::Fixed(length, origin) => number.checked_mul(length)?.checked_add(origin),
            Unit::Months(length, origin) => first_of(number * length + origin)?.checked_mul(DAY),
        }
    }
}

/// Months since January of the year 0.
pub(crate) fn month_number(micros: i64) -> i64 {
    let (year, month, _) = civil(micros.div_euclid(DAY));
    year * 12 + month - 1
}

/// The first day of a month.
pub(crate) fn first_of(month: i64) -> Option<i64> {
    Some(days_of(month.div_euclid(12), month.rem_euclid(12) + 1, 1))
}
