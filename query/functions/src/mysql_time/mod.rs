//! Dates and times as MySQL reads, prints and computes them.
//!
//! They use the ordinary types. A TIME may be negative or longer than a day, and the zero date is [`ZERO_DAY`].

mod arithmetic;
mod conversions;
mod format;
mod parse;
mod read;
mod units;
mod value;

use arrow::array::ArrayRef;
use stoa_plan::functions::MySqlTimeFunction;

use crate::Result;
use crate::arguments::Arguments;
use crate::calendar::DAY;

pub use parse::pattern_type;
pub use read::{date_or_time, rules};
pub use stoa_kernels::calendar::{MAX_TIME, ZERO_DAY, ZERO_TIMESTAMP};
pub use units::IntervalUnit;
pub use value::{Temporal, VARYING_DIGITS};

/// In microseconds.
const SECOND: i64 = 1_000_000;
/// The timestamps of the years 1 to 9999.
const YEARS: std::ops::Range<i64> = -719_162 * DAY..2_932_897 * DAY;

pub(crate) fn evaluate(function: MySqlTimeFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    use MySqlTimeFunction as F;
    match function {
        F::ToDateTime => conversions::to_date_time(arguments),
        F::ToTime => conversions::to_time(arguments),
        F::ToText => conversions::to_text(arguments),
        F::ToNumber => conversions::to_number(arguments),
        F::Precision => arguments.argument(0).expanded(arguments.rows),
        F::Round => conversions::round(arguments),
        F::NonZero => conversions::null_unless(arguments, |time| !value::is_zero(time)),
        F::InRange => conversions::null_unless(arguments, |time| YEARS.contains(&time)),
        F::FromUnixTime => conversions::from_unix_time(arguments),
        F::ToUnixTime => conversions::to_unix_time(arguments),
        F::ConvertZone => conversions::convert_zone(arguments),
        F::Extract => units::extract(arguments),
        F::Week => units::week(arguments),
        F::Interval => units::interval(arguments),
        F::Format => format::format(arguments),
        F::GetFormat => format::get_format(arguments),
        F::ParseDateTime => parse::date_times(arguments),
        F::ParseTime => parse::times(arguments),
        F::AddInterval => arithmetic::add_interval(arguments),
        F::AddTime => arithmetic::add_time(arguments),
        F::TimeDiff => arithmetic::time_diff(arguments),
        F::SecondsToTime => arithmetic::seconds_to_time(arguments),
        F::MakeTime => arithmetic::make_time(arguments),
        F::MakeDate => arithmetic::make_date(arguments),
        F::FromDays => arithmetic::from_days(arguments),
        F::ToSeconds => arithmetic::to_seconds(arguments),
        F::PeriodAdd => arithmetic::period_add(arguments),
        F::PeriodDiff => arithmetic::period_diff(arguments),
    }
}
