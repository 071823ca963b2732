//! Units of time, as `date_trunc` has them.

use stoa_kernels::divide::Divisor;

use crate::calendar::{DAY, civil, days_of};
use crate::{Result, refused};

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;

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
            "second" => Unit::Fixed(SECOND, 0),
            "minute" => Unit::Fixed(MINUTE, 0),
            "hour" => Unit::Fixed(HOUR, 0),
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
                    "unknown time unit '{name}': use year, quarter, month, week, day, hour, minute or second"
                ));
            }
        })
    }

    /// The number of the span that contains a timestamp.
    #[inline(always)]
    #[must_use]
    pub fn number(self, micros: i64) -> i64 {
        match self {
            // A division by a constant is a multiplication.
            Unit::Fixed(DAY, 0) => micros.div_euclid(DAY),
            Unit::Fixed(HOUR, 0) => micros.div_euclid(HOUR),
            Unit::Fixed(MINUTE, 0) => micros.div_euclid(MINUTE),
            Unit::Fixed(SECOND, 0) => micros.div_euclid(SECOND),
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

    /// The numbers of many timestamps. Units of months use a table by day, if the timestamps are few days apart.
    pub(crate) fn numbers(self, micros: &[i64]) -> Vec<i64> {
        if let Unit::Fixed(length, 0) = self
            && let Some(divisor) = Divisor::new(length)
        {
            return divisor.floors(micros);
        }
        let (low, high) = stoa_kernels::elementwise::extremes(micros).unwrap_or_default();
        let (first, last) = (low.div_euclid(DAY), high.div_euclid(DAY));
        let (Unit::Months(length, origin), true) = (self, last - first < 4 * micros.len() as i64) else {
            return micros.iter().map(|micros| self.number(*micros)).collect();
        };
        let mut by_day = Vec::new();
        for number in self.number(low)..=self.number(high) {
            let next = first_of((number + 1) * length + origin).map_or(last + 1, |next| next.min(last + 1));
            by_day.resize((next - first) as usize, number);
        }
        micros.iter().map(|micros| by_day[(micros.div_euclid(DAY) - first) as usize]).collect()
    }

    /// The start of a span; `None` if that is beyond the range of a TIMESTAMP.
    #[inline]
    #[must_use]
    pub fn start(self, number: i64) -> Option<i64> {
        match self {
            Unit::Fixed(length, origin) => number.checked_mul(length)?.checked_add(origin),
            Unit::Months(length, origin) => first_of(number * length + origin)?.checked_mul(DAY),
        }
    }
}

/// Months since January of the year 0.
#[inline]
pub(crate) fn month_number(micros: i64) -> i64 {
    let (year, month, _) = civil(micros.div_euclid(DAY));
    year * 12 + month - 1
}

/// The first day of a month.
pub(crate) fn first_of(month: i64) -> Option<i64> {
    Some(days_of(month.div_euclid(12), month.rem_euclid(12) + 1, 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_gives_the_numbers_of_single_timestamps() {
        for name in ["millisecond", "second", "hour", "day", "week", "month", "quarter", "year", "century"] {
            let unit = Unit::parse(name).unwrap();
            for first in [-400 * DAY, 11_000 * DAY, i64::MIN, i64::MAX - 999 * DAY] {
                let micros: Vec<i64> = (0..2000).map(|at| first + at * 7 % 1999 * (DAY / 2 - 1)).collect();
                assert!(unit.numbers(&micros).into_iter().eq(micros.iter().map(|micros| unit.number(*micros))), "{name}");
            }
        }
    }
}
