//! `generate_series` and `range`: from a first value to a last one by equal steps.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType as Arrow, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, TimestampMicrosecondType};
use stoa_functions::Zone;
use stoa_functions::calendar::DAY;

use crate::{Error, Result};

/// The most steps that are taken at once to get past a change of the clocks.
const MAX_STEPS: i64 = 100;

/// What is left of a series of integers or of times in microseconds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Series {
    /// As many values from `next` on, `step` apart.
    Even { next: i64, step: i64, left: u128 },
    /// Times by months, or by the days of a zone, which vary in length. The day of a month moves once a month is too short for it, as
    /// PostgreSQL has it: the 31st of January, the 29th of February, the 29th of March.
    Calendar { next: Option<i64>, step: IntervalMonthDayNano, zone: Zone, ascends: bool, last: i64, whole: bool },
}

impl Series {
    /// That of a row; without values if an argument is NULL.
    pub fn of_row(start: &ArrayRef, stop: &ArrayRef, step: &ArrayRef, zone: Zone, row: usize, whole: bool) -> Result<Series> {
        if [start, stop, step].iter().any(|array| array.is_null(row)) {
            return Ok(Series::Even { next: 0, step: 1, left: 0 });
        }
        if *start.data_type() == Arrow::Int64 {
            let value = |array: &ArrayRef| array.as_primitive::<Int64Type>().value(row);
            return Series::even(value(start), value(stop), value(step), whole);
        }
        let value = |array: &ArrayRef| array.as_primitive::<TimestampMicrosecondType>().value(row);
        Series::of_times(value(start), value(stop), step.as_primitive::<IntervalMonthDayNanoType>().value(row), zone, whole)
    }

    fn even(start: i64, stop: i64, step: i64, whole: bool) -> Result<Series> {
        if step == 0 {
            return Err(Error::User("the step of a series cannot be 0".into()));
        }
        let (distance, length) = (i128::from(stop) - i128::from(start), i128::from(step));
        let forward = distance * length.signum();
        let steps = forward.unsigned_abs() / length.unsigned_abs();
        let is_last = !whole && forward.unsigned_abs() % length.unsigned_abs() == 0;
        let left = if forward < 0 { 0 } else { steps + 1 - u128::from(is_last) };
        Ok(Series::Even { next: start, step, left })
    }

    fn of_times(start: i64, stop: i64, step: IntervalMonthDayNano, zone: Zone, whole: bool) -> Result<Series> {
        let micros = i128::from(step.days) * i128::from(DAY) + i128::from(step.nanoseconds / 1000);
        if step.months == 0 && (step.days == 0 || micros == 0 || matches!(zone, Zone::Offset(_))) {
            let micros = i64::try_from(micros).map_err(|_| Error::User("the step of a series is too large".into()))?;
            return Series::even(start, stop, micros, whole);
        }
        if micros.signum() * i128::from(step.months) < 0 {
            return Err(Error::User("the step of a series cannot mix positive and negative months and days".into()));
        }
        Ok(Series::Calendar { next: Some(start), step, zone, ascends: step.months > 0 || micros > 0, last: stop, whole })
    }

    /// Appends the next values, at most `most`; returns how many.
    pub fn take(&mut self, out: &mut Vec<i64>, most: usize) -> usize {
        match self {
            Series::Even { next, step, left } => {
                let count = usize::try_from(*left).unwrap_or(usize::MAX).min(most);
                out.extend((0..count as i64).map(|i| next.wrapping_add(i.wrapping_mul(*step))));
                *next = next.wrapping_add((count as i64).wrapping_mul(*step));
                *left -= count as u128;
                count
            }
            Series::Calendar { next, step, zone, ascends, last, whole } => {
                let before = out.len();
                while out.len() - before < most
                    && let Some(value) = *next
                {
                    let over = if *ascends { value > *last } else { value < *last };
                    if over || (value == *last && !*whole) {
                        *next = None;
                        break;
                    }
                    out.push(value);
                    // Beyond the last time that there is, nothing is left. A step onto a day that the zone skipped may not advance.
                    let advances = |next: &i64| if *ascends { *next > value } else { *next < value };
                    *next = (1..=MAX_STEPS).map_while(|times| zone.moved(value, *step, times)).find(advances);
                }
                out.len() - before
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(mut series: Series) -> Vec<i64> {
        let mut out = vec![];
        while series.take(&mut out, 2) > 0 {}
        out
    }

    #[test]
    fn steps_end_at_the_last_value_or_before_it() {
        let of = |start, stop, step, whole| all(Series::even(start, stop, step, whole).expect("a step"));
        assert_eq!(of(1, 5, 2, true), [1, 3, 5]);
        assert_eq!(of(1, 5, 2, false), [1, 3]);
        assert_eq!(of(1, 6, 2, false), [1, 3, 5]);
        assert_eq!(of(5, 1, -3, true), [5, 2]);
        assert_eq!(of(5, 5, -3, true), [5]);
        assert_eq!(of(5, 5, 1, false), [0i64; 0]);
        assert_eq!(of(5, 1, 1, true), [0i64; 0]);
        assert_eq!(of(i64::MAX - 1, i64::MAX, 1, true), [i64::MAX - 1, i64::MAX]);
        assert_eq!(of(i64::MIN, i64::MAX, i64::MAX, true), [i64::MIN, -1, i64::MAX - 1]);
        assert!(Series::even(1, 2, 0, true).is_err());
        let Ok(Series::Even { left, .. }) = Series::even(i64::MIN, i64::MAX, 1, true) else { panic!("an even series") };
        assert_eq!(left, 1 << 64);
    }
}
