//! Multiplication, `date_trunc` and `to_char` of intervals, with PostgreSQL's rules.

use arrow::array::ArrayRef;
use arrow::datatypes::{Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType};

use crate::arguments::{Arguments, Last};
use crate::calendar::DAY;
use crate::pattern::{Dialect, Field, Item, Ordinal, Pattern};
use crate::timestamp::padded;
use crate::unit::Unit;
use crate::{Result, overflow, refused};

/// Multiplies intervals by numbers. Fractions of a month become days, and fractions of a day become time.
pub(crate) fn multiply(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (spans, factors) = (arguments.values::<IntervalMonthDayNanoType>(0), arguments.values::<Float64Type>(1));
    arguments.try_compute::<IntervalMonthDayNanoType>(|row| {
        times(spans.at(row), factors.at(row)).map_or_else(|| overflow("interval overflow"), Ok)
    })
}

fn times(span: IntervalMonthDayNano, factor: f64) -> Option<IntervalMonthDayNano> {
    // A whole number multiplies exactly: a DOUBLE has too few digits for the nanoseconds of years.
    let whole = factor as i64;
    if whole as f64 == factor && whole != i64::MAX {
        let small = |part: i32| i32::try_from(i64::from(part).checked_mul(whole)?).ok();
        return Some(IntervalMonthDayNano::new(small(span.months)?, small(span.days)?, span.nanoseconds.checked_mul(whole)?));
    }
    // Division multiplies by the reciprocal, and 49 * (1 / 49) is slightly less than 1.
    let scaled = |part: i32| {
        let product = f64::from(part) * factor;
        if (product - product.round()).abs() <= product.abs() * f64::EPSILON { product.round() } else { product }
    };
    let (months, days) = (scaled(span.months), scaled(span.days));
    // PostgreSQL rounds the remainder of the months, and only that, to a millionth of a day.
    let days_of_months = (months.fract() * 30e6).round() / 1e6;
    let rest = ((days.fract() + days_of_months.fract()) * DAY as f64).round() as i64;
    let days = days.trunc() + days_of_months.trunc() + (rest / DAY) as f64;
    let resolution = if span.nanoseconds % 1000 == 0 { 1000 } else { 1 };
    let time = ((span.nanoseconds / resolution) as f64 * factor).round_ties_even();
    let time = (time.abs() < i64::MAX as f64).then_some(time as i64)?;
    let nanos = time.checked_mul(resolution)?.checked_add(rest % DAY * 1000)?;
    let small = |value: f64| (value.abs() < f64::from(i32::MAX)).then_some(value as i32);
    Some(IntervalMonthDayNano::new(small(months)?, small(days)?, nanos))
}

/// Sets the fields below a unit to zero.
pub(crate) fn truncate(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (units, spans, mut last) = (arguments.texts(0), arguments.values::<IntervalMonthDayNanoType>(1), Last::default());
    arguments.try_compute::<IntervalMonthDayNanoType>(|row| {
        let IntervalMonthDayNano { months, days, nanoseconds } = spans.at(row);
        Ok(match *last.get(units.at(row), Unit::parse)? {
            Unit::Months(length, _) => IntervalMonthDayNano::new(months - months % length as i32, 0, 0),
            Unit::Fixed(DAY, _) => IntervalMonthDayNano::new(months, days, 0),
            Unit::Fixed(length @ ..DAY, _) => {
                IntervalMonthDayNano::new(months, days, nanoseconds - nanoseconds % (length * 1000))
            }
            Unit::Fixed(..) => return refused("date_trunc: unit 'week' is not supported for an INTERVAL"),
        })
    })
}

/// Prints intervals as PostgreSQL does.
pub(crate) fn to_text(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let spans = arguments.values::<IntervalMonthDayNanoType>(0);
    arguments.write_texts(|row, out| crate::write_interval(spans.at(row), out).or_else(|_| refused("cannot print an INTERVAL")))
}

/// Formats intervals. `HH24` prints all hours, including those beyond a day.
pub(crate) fn to_char(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (spans, patterns, mut last) = (arguments.values::<IntervalMonthDayNanoType>(0), arguments.texts(1), Last::default());
    arguments.write_texts(|row, out| {
        let invalid = || refused(format!("to_char: the pattern '{}' is not valid for an INTERVAL", patterns.at(row)));
        let pattern = last.get(patterns.at(row), |text| Pattern::new(text, Dialect::Postgres))?;
        let Pattern::Items(items) = &*pattern else { return invalid() };
        for item in items {
            match item {
                Item::Text(text) => out.push_str(text),
                Item::Number { field, width, ordinal: Ordinal::None } => {
                    let Some(value) = field_value(spans.at(row), *field, *width) else { return invalid() };
                    padded(value, *width, out);
                }
                Item::Half { .. } => Pattern::Items(vec![item.clone()]).write(spans.at(row).nanoseconds.max(0) / 1000, out)?,
                _ => return invalid(),
            }
        }
        Ok(())
    })
}

/// `None` for the fields that need a calendar date.
fn field_value(span: IntervalMonthDayNano, field: Field, width: usize) -> Option<i64> {
    let (months, days, seconds) = (i64::from(span.months), i64::from(span.days), span.nanoseconds / 1_000_000_000);
    Some(match field {
        Field::Year => months / 12,
        Field::YearEnd => months / 12 % 10i64.pow(width as u32),
        Field::Century => months / 1200,
        Field::Month => months % 12,
        Field::Day => days,
        Field::DayOfYear => months * 30 + days,
        Field::Hour => seconds / 3600,
        Field::Hour12 if seconds / 3600 % 12 == 0 => 12,
        Field::Hour12 => seconds / 3600 % 12,
        Field::Minute => seconds / 60 % 60,
        Field::Second => seconds % 60,
        Field::SecondOfDay => seconds,
        Field::Fraction => span.nanoseconds % 1_000_000_000 / 10i64.pow(9 - width as u32),
        _ => return None,
    })
}
