//! Functions of dates and times. TIMESTAMPs are microseconds, so that all years work.

pub(crate) mod fields;
pub(crate) mod intervals;
mod months;
pub(crate) mod zoned;

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, Date32Array, Float64Array, Int64Array, TimestampMicrosecondArray, UInt32Array,
    new_null_array,
};
use arrow::compute::take;
use arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Float64Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
    Time64MicrosecondType, TimestampMicrosecondType,
};
use stoa_error::Cause;
use stoa_plan::functions::TimeFunction;

use crate::arguments::{Arguments, Last, Values};
use crate::calendar::{DAY, civil, days_of, iso_week, month_days, weekday};
use crate::masks::nulls_of;
use crate::pattern::{Dialect, Pattern};
use crate::unit::{Unit, first_of, month_number};
use crate::{CLOCK, TIME};
use crate::{Result, Zone, cast, overflow, refused, refused_for};

pub(crate) fn evaluate(function: TimeFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let args = &arguments.expanded()?;
    match function {
        TimeFunction::Now
        | TimeFunction::LocalTimestamp
        | TimeFunction::CurrentDate
        | TimeFunction::CurrentTime
        | TimeFunction::UtcTimestamp
        | TimeFunction::UtcDate
        | TimeFunction::UtcTime => {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as i64);
            let value = at(function, now).unwrap_or_else(|| new_null_array(&DataType::Null, 1));
            take(&value, &UInt32Array::from(vec![0; arguments.rows]), None)
        }
        TimeFunction::ConvertZone => crate::zone::converted(arguments),
        TimeFunction::TimeOf => Ok(args[0].clone()),
        TimeFunction::MakeTime => make_time(arguments),
        TimeFunction::SecondsToTime => {
            let seconds = arguments.values::<Float64Type>(0);
            arguments.try_compute::<Time64MicrosecondType>(|row| of_seconds(seconds.at(row)))
        }
        TimeFunction::TimeToSeconds => {
            let times = arguments.values::<Time64MicrosecondType>(0);
            arguments.compute::<Int64Type>(|row| times.at(row) / 1_000_000)
        }
        TimeFunction::ToChar => written(arguments, Dialect::Postgres),
        TimeFunction::DateFormat => written(arguments, Dialect::Mysql),
        TimeFunction::ToDate => to_date(args),
        TimeFunction::StrToDate => read(args, Dialect::Mysql, false),
        TimeFunction::ToTimestamp | TimeFunction::FromUnixtime => to_timestamp(args, SECOND),
        TimeFunction::ToTimestampMillis => to_timestamp(args, SECOND / 1000),
        TimeFunction::ToTimestampMicros => to_timestamp(args, SECOND / 1_000_000),
        TimeFunction::ToTimestampNanos => to_timestamp(args, 1),
        TimeFunction::ToUnixtime => to_unixtime(args),
        TimeFunction::DateTrunc => date_trunc(arguments),
        TimeFunction::DateBin => date_bin(args),
        TimeFunction::DateDiff => date_diff(arguments),
        TimeFunction::LastDay => last_day(args),
        TimeFunction::LocalTime => Ok(args[0].clone()),
        TimeFunction::Date => cast(&args[0], &DataType::Date32, false),
        TimeFunction::MakeDate => make_date(arguments),
        TimeFunction::DatePart => fields::part(arguments),
        TimeFunction::DayOfWeek => fields::of_day(arguments, |day| weekday(day) % 7 + 1),
        TimeFunction::Weekday => fields::of_day(arguments, |day| weekday(day) - 1),
        TimeFunction::WeekOfYear => fields::of_day(arguments, |day| iso_week(day).1),
        TimeFunction::DayName => fields::name(arguments, false),
        TimeFunction::MonthName => fields::name(arguments, true),
        TimeFunction::YearWeek => fields::year_week(arguments),
        TimeFunction::UnixTimestamp => to_unixtime(args),
        TimeFunction::TimestampDiff => months::difference(arguments),
        TimeFunction::AddMonths => months::add_months(arguments),
        TimeFunction::MonthsBetween => months::months_between(arguments),
        TimeFunction::Age => months::age(arguments),
        TimeFunction::Strftime => written(arguments, Dialect::Strftime),
        TimeFunction::Strptime => read(args, Dialect::Strftime, false),
        TimeFunction::TryStrptime => read(args, Dialect::Strftime, true),
    }
}

/// The value that a stable function has in a statement that began at a time; `None` for other functions.
#[must_use]
pub fn at(function: TimeFunction, micros: i64) -> Option<ArrayRef> {
    let time: ArrayRef = Arc::new(TimestampMicrosecondArray::from(vec![micros]));
    match function {
        TimeFunction::Now | TimeFunction::LocalTimestamp | TimeFunction::UtcTimestamp => Some(time),
        TimeFunction::CurrentDate | TimeFunction::UtcDate => cast(&time, &DataType::Date32, false).ok(),
        TimeFunction::CurrentTime | TimeFunction::UtcTime => cast(&time, &CLOCK, false).ok(),
        _ => None,
    }
}

/// The pattern that was used last: most calls have one for all rows.
struct Patterns {
    dialect: Dialect,
    last: Option<(String, Pattern)>,
}

impl Patterns {
    fn new(dialect: Dialect) -> Patterns {
        Patterns { dialect, last: None }
    }

    fn get(&mut self, text: &str) -> Result<&Pattern> {
        let last = match self.last.take() {
            Some(last) if last.0 == text => last,
            _ if self.dialect == Dialect::Postgres && !text.contains('%') && zoned::has_zone_field(text) => {
                return refused(format!("the time zone fields of the pattern '{text}' are only supported in to_char"));
            }
            _ => (text.to_owned(), Pattern::new(text, self.dialect)?),
        };
        Ok(&self.last.insert(last).1)
    }
}

/// Texts of times that were written last, by the number of the unit that all of them are the same in.
const KNOWN: usize = 1024;

fn written(arguments: &Arguments<'_>, dialect: Dialect) -> Result<ArrayRef> {
    let (times, patterns) = (arguments.values::<TimestampMicrosecondType>(0), arguments.texts(1));
    let mut known: Vec<(i64, String)> = vec![];
    let (mut last, mut pattern, mut unit) = (None, Pattern::new("", dialect)?, 1);
    arguments.write_texts(|row, out| {
        let (time, text) = (times.at(row), patterns.at(row));
        if last != Some(text) {
            (last, pattern) = (Some(text), Pattern::new(text, dialect)?);
            unit = pattern.unit();
            known = vec![(i64::MAX, String::new()); KNOWN];
        }
        let number = time.div_euclid(unit);
        let (of, text) = &mut known[number as usize % KNOWN];
        if *of != number {
            text.clear();
            pattern.write(time, text)?;
            *of = number;
        }
        out.push_str(text);
        Ok(())
    })
}

/// The times that texts have by patterns, the first that one fits. With `safe`, a text that fits none has none. A time with a zone is
/// converted to UTC.
fn read(args: &[ArrayRef], dialect: Dialect, safe: bool) -> Result<ArrayRef> {
    read_with(args, dialect, safe, Zone::instant)
}

fn read_with(args: &[ArrayRef], dialect: Dialect, safe: bool, convert: fn(Zone, i64) -> i64) -> Result<ArrayRef> {
    let mut of_place: Vec<Patterns> = args[1..].iter().map(|_| Patterns::new(dialect)).collect();
    let texts = args[0].as_string_view();
    let (mut out, nulls) = (Vec::with_capacity(texts.len()), nulls_of(args));
    for (row, text) in texts.iter().enumerate() {
        let Some(text) = text.filter(|_| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row))) else {
            out.push(None);
            continue;
        };
        let mut timestamp = None;
        for (patterns, texts) in of_place.iter_mut().zip(&args[1..]) {
            timestamp = patterns.get(texts.as_string_view().value(row))?.read(text);
            if timestamp.is_some() {
                break;
            }
        }
        if timestamp.is_none() && !safe {
            return refused_for(
                Cause::WrongValue,
                format!("'{text}' does not match date format '{}'", args[1].as_string_view().value(row)),
            );
        }
        out.push(timestamp.map(|(time, zone)| convert(zone, time)));
    }
    Ok(Arc::new(TimestampMicrosecondArray::from(out)))
}

/// Nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// The times of BIGINTs or INTs, if a unit has whole microseconds and the extremes are in range.
fn of_whole_units(numbers: &ArrayRef, unit: i64) -> Option<TimestampMicrosecondArray> {
    let (micros, is_whole) = (unit / 1000, matches!(numbers.data_type(), DataType::Int32 | DataType::Int64));
    let numbers = (is_whole && micros > 0).then(|| cast(numbers, &DataType::Int64, false))?.ok()?;
    let numbers = numbers.as_primitive::<Int64Type>();
    let (low, high) = stoa_kernels::elementwise::extremes(numbers.values())?;
    low.checked_mul(micros).and(high.checked_mul(micros))?;
    Some(numbers.unary(|number| number * micros))
}

/// A number of units since 1970, a text, or what is a time already; `unit` is in nanoseconds.
fn to_timestamp(args: &[ArrayRef], unit: i64) -> Result<ArrayRef> {
    let first = &args[0];
    if args.len() > 1 && *first.data_type() == DataType::Utf8View {
        return read(args, Dialect::Postgres, false);
    }
    let out_of_range = |value: String| overflow(format!("{value} is out of range for TIMESTAMP"));
    match first.data_type() {
        ty if ty.is_floating() => {
            let numbers = cast(first, &DataType::Float64, false)?;
            let mut out = Vec::with_capacity(numbers.len());
            for number in numbers.as_primitive::<Float64Type>() {
                let micros = number.map(|number| (number * (unit as f64 / 1000.0)).round());
                if let Some(number) = number.filter(|_| !micros.is_some_and(|micros| micros.abs() < i64::MAX as f64)) {
                    return out_of_range(number.to_string());
                }
                out.push(micros.map(|micros| micros as i64));
            }
            Ok(Arc::new(TimestampMicrosecondArray::from(out)))
        }
        _ if let Some(times) = of_whole_units(first, unit) => Ok(Arc::new(times)),
        ty if ty.is_numeric() => {
            let numbers = cast(first, &DataType::Decimal128(38, 6), false)?;
            let mut out = Vec::with_capacity(numbers.len());
            for number in numbers.as_primitive::<Decimal128Type>() {
                let micros = number.map(|number| i64::try_from(number * i128::from(unit) / i128::from(SECOND)));
                match micros.transpose() {
                    Ok(micros) => out.push(micros),
                    Err(_) => return out_of_range((number.unwrap_or_default() / 1_000_000).to_string()),
                }
            }
            Ok(Arc::new(TimestampMicrosecondArray::from(out)))
        }
        _ => cast(first, &TIME, false),
    }
}

fn to_date(args: &[ArrayRef]) -> Result<ArrayRef> {
    if args[0].data_type().is_numeric() {
        return refused("to_date requires a string: add a number of days to a DATE, or use to_timestamp for seconds");
    }
    if args.len() == 1 {
        return cast(&args[0], &DataType::Date32, false);
    }
    let timestamps = match args[0].data_type() {
        DataType::Utf8View => read_with(args, Dialect::Postgres, false, |_, written| written)?,
        _ => to_timestamp(args, SECOND)?,
    };
    cast(&timestamps, &DataType::Date32, false)
}

fn to_unixtime(args: &[ArrayRef]) -> Result<ArrayRef> {
    let timestamps = to_timestamp(args, SECOND)?;
    let seconds: Int64Array = timestamps.as_primitive::<TimestampMicrosecondType>().unary(|micros| micros.div_euclid(1_000_000));
    Ok(Arc::new(seconds))
}

const OUT_OF_RANGE: &str = "overflow: the time is out of range";

/// Calls `run` for each row where nothing is NULL, with the unit that the first argument names.
fn by_unit<P: ArrowPrimitiveType>(arguments: &Arguments<'_>, run: impl Fn(Unit, usize) -> Option<P::Native>) -> Result<ArrayRef> {
    let (names, mut last) = (arguments.texts(0), Last::default());
    if !arguments.is_column(0) && arguments.nulls.is_none() && arguments.rows > 0 {
        let (unit, mut fits) = (Unit::parse(names.at(0))?, true);
        let values = arguments.compute::<P>(|row| {
            let value = run(unit, row);
            fits &= value.is_some();
            value.unwrap_or_default()
        });
        return if fits { values } else { overflow(OUT_OF_RANGE) };
    }
    arguments.try_compute::<P>(|row| {
        let unit = *last.get(names.view(row), |_| Unit::parse(names.at(row)))?;
        run(unit, row).map_or_else(|| overflow(OUT_OF_RANGE), Ok)
    })
}

fn date_trunc(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let timestamps = arguments.values::<TimestampMicrosecondType>(1);
    by_unit::<TimestampMicrosecondType>(arguments, |unit, row| unit.start(unit.number(timestamps.at(row))))
}

/// How many borders of the unit lie between two times.
fn date_diff(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if !arguments.is_column(0)
        && arguments.nulls.as_ref().is_none_or(|nulls| nulls.null_count() < nulls.len())
        && let unit @ (Unit::Months(..) | Unit::Fixed(1000.., _)) = Unit::parse(arguments.texts(0).at(0))?
    {
        let times = |at: usize| arguments.array(at).as_primitive::<TimestampMicrosecondType>().values();
        let numbers = [1, 2].map(|at| Int64Array::from(unit.numbers(times(at))));
        if arguments.is_column(1) && arguments.is_column(2) {
            let spans = stoa_kernels::elementwise::zip(numbers[0].values(), numbers[1].values(), |from: i64, to: i64| to - from);
            return Ok(Arc::new(Int64Array::new(spans.into(), arguments.nulls.clone())));
        }
        let [from, to] = [1, 2].map(|at| Values::of(&numbers[at - 1], arguments.is_column(at)));
        return arguments.compute::<Int64Type>(|row| to.at(row) - from.at(row));
    }
    let [from, to] = [1, 2].map(|at| arguments.values::<TimestampMicrosecondType>(at));
    by_unit::<Int64Type>(arguments, |unit, row| unit.number(to.at(row)).checked_sub(unit.number(from.at(row))))
}

fn date_bin(args: &[ArrayRef]) -> Result<ArrayRef> {
    let (spans, timestamps) =
        (args[0].as_primitive::<IntervalMonthDayNanoType>(), args[1].as_primitive::<TimestampMicrosecondType>());
    let origins = args.get(2).map(AsArray::as_primitive::<TimestampMicrosecondType>);
    let (mut out, nulls) = (Vec::with_capacity(timestamps.len()), nulls_of(args));
    for row in 0..timestamps.len() {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            out.push(None);
            continue;
        }
        let (span, timestamp, origin) =
            (spans.value(row), timestamps.value(row), origins.map_or(0, |origins| origins.value(row)));
        let Some(bin) = bin(span, timestamp, origin)? else { return overflow(OUT_OF_RANGE) };
        out.push(Some(bin));
    }
    Ok(Arc::new(TimestampMicrosecondArray::from(out)))
}

fn bin(span: IntervalMonthDayNano, timestamp: i64, origin: i64) -> Result<Option<i64>> {
    let length = i128::from(span.days) * i128::from(DAY) + i128::from(span.nanoseconds / 1000);
    if span.months == 0 && length > 0 {
        if let (Some(since), Ok(length)) = (timestamp.checked_sub(origin), i64::try_from(length)) {
            return Ok(timestamp.checked_sub(since.rem_euclid(length)));
        }
        let (timestamp, origin) = (i128::from(timestamp), i128::from(origin));
        return Ok(i64::try_from(origin + (timestamp - origin).div_euclid(length) * length).ok());
    }
    let (year, month, day) = civil(origin.div_euclid(DAY));
    if span.months <= 0 || length != 0 || day != 1 {
        return refused(
            "date_bin requires a positive INTERVAL of days and time, or of months with an origin on the first of a month",
        );
    }
    let (first, months) = (year * 12 + month - 1, i64::from(span.months));
    // The time of day of the origin belongs to the month before.
    let of_timestamp = month_number(timestamp.saturating_sub(origin.rem_euclid(DAY)));
    let start = first_of(first + (of_timestamp - first).div_euclid(months) * months);
    Ok(start.and_then(|days| days.checked_mul(DAY)?.checked_add(origin.rem_euclid(DAY))))
}

fn make_date(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [years, months, days] = [0, 1, 2].map(|at| arguments.values::<Int64Type>(at));
    arguments.try_compute::<Date32Type>(|row| {
        let (year, month, day) = (years.at(row), months.at(row), days.at(row));
        let exists = year.abs() < 1_000_000 && (1..=12).contains(&month) && (1..=month_days(year, month)).contains(&day);
        if exists {
            Ok(days_of(year, month, day) as i32)
        } else {
            refused(format!("make_date: invalid date {year}-{month}-{day}"))
        }
    })
}

/// The time of day so many seconds after midnight.
fn of_seconds(seconds: f64) -> Result<i64> {
    let micros = (seconds * 1e6).round();
    if (0.0..DAY as f64).contains(&micros) {
        return Ok(micros as i64);
    }
    refused(format!("{seconds} seconds after midnight is out of range for TIME"))
}

fn make_time(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let [hours, minutes] = [0, 1].map(|at| arguments.values::<Int64Type>(at));
    let seconds = arguments.values::<Float64Type>(2);
    arguments.try_compute::<Time64MicrosecondType>(|row| {
        let (hour, minute, second) = (hours.at(row), minutes.at(row), seconds.at(row));
        if !(0..24).contains(&hour) || !(0..60).contains(&minute) || !(0.0..60.0).contains(&second) {
            return refused(format!("make_time: invalid time {hour}:{minute}:{second}"));
        }
        of_seconds((hour * 3600 + minute * 60) as f64 + second)
    })
}

fn last_day(args: &[ArrayRef]) -> Result<ArrayRef> {
    let last = |micros: i64| {
        let (year, month, _) = civil(micros.div_euclid(DAY));
        days_of(year, month, month_days(year, month)) as i32
    };
    let days: Date32Array = args[0].as_primitive::<TimestampMicrosecondType>().unary(last);
    Ok(Arc::new(days))
}

/// Seconds or milliseconds of the minute, with their fraction.
pub(crate) fn seconds_part(args: &[ArrayRef]) -> Result<ArrayRef> {
    const MINUTE: i64 = 60_000_000;
    let milliseconds =
        args[0].as_string_view().iter().flatten().next().is_some_and(|name| name.to_lowercase().starts_with("mil"));
    let unit = if milliseconds { 1e3 } else { 1e6 };
    if matches!(args[1].data_type(), DataType::Interval(_)) {
        let spans = cast(&args[1], &DataType::Interval(arrow::datatypes::IntervalUnit::MonthDayNano), false)?;
        let part = |span: IntervalMonthDayNano| (span.nanoseconds / 1000 % MINUTE) as f64 / unit;
        let parts: Float64Array = spans.as_primitive::<IntervalMonthDayNanoType>().unary(part);
        return Ok(Arc::new(parts));
    }
    let timestamps = cast(&args[1], &TIME, false)?;
    let parts: Float64Array =
        timestamps.as_primitive::<TimestampMicrosecondType>().unary(|micros| micros.rem_euclid(MINUTE) as f64 / unit);
    Ok(Arc::new(parts))
}

/// Decade, century, millennium.
pub(crate) fn years_part(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let timestamps = arguments.values::<TimestampMicrosecondType>(1);
    by_unit::<arrow::datatypes::Int32Type>(arguments, |unit, row| match unit {
        // Decades begin with 0, centuries with 1.
        Unit::Months(1200.., _) => i32::try_from(unit.number(timestamps.at(row)) + 1).ok(),
        unit => i32::try_from(unit.number(timestamps.at(row))).ok(),
    })
}

/// Rounds half up to a number of digits of a second.
pub(crate) fn round(args: &[ArrayRef]) -> Result<ArrayRef> {
    let digits = args[1].as_primitive::<Int64Type>();
    let Some(digits) = digits.iter().flatten().next().and_then(|digits| u32::try_from(digits).ok()) else {
        return refused("precision must be from 0 to 6");
    };
    let unit = 10i64.pow(6u32.saturating_sub(digits));
    let rounded = |micros: i64| micros.saturating_add(unit / 2).div_euclid(unit) * unit;
    let timestamps: TimestampMicrosecondArray = args[0].as_primitive::<TimestampMicrosecondType>().unary(rounded);
    Ok(Arc::new(timestamps))
}
