//! The values that only MySQL has: the zero date, and TIME values that are not a time of day. Arrow and Parquet forbid the latter.

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::{Date32Type, Time64MicrosecondType, TimestampMicrosecondType};
use arrow::error::ArrowError;
use stoa_functions::calendar::DAY;
use stoa_functions::mysql_time::{Temporal, VARYING_DIGITS, ZERO_DAY, ZERO_TIMESTAMP, date_or_time, rules};

/// Whether it has a TIME that is negative, or 24 hours or more.
#[must_use]
pub fn has_long_times(array: &dyn Array) -> bool {
    array
        .as_primitive_opt::<Time64MicrosecondType>()
        .is_some_and(|times| times.iter().flatten().any(|time| !(0..DAY).contains(&time)))
}

/// Checks rows that other Arrow or Parquet libraries will read.
///
/// # Errors
/// If a column [`has_long_times`].
pub fn check_times_of_day(batch: &RecordBatch) -> Result<(), ArrowError> {
    let Some(at) = batch.columns().iter().position(|column| has_long_times(column)) else { return Ok(()) };
    let name = batch.schema_ref().field(at).name();
    Err(ArrowError::CastError(format!(
        "column '{name}' has a TIME that is not a time of day: cast it to TEXT, or use time_to_sec"
    )))
}

/// The text of the first value, if only the MySQL dialect can read it.
#[must_use]
pub fn mysql_time_text(array: &dyn Array) -> Option<String> {
    let value = if let Some(days) = array.as_primitive_opt::<Date32Type>() {
        (i64::from(days.iter().next()??) == ZERO_DAY).then_some(Temporal::Date(ZERO_TIMESTAMP))
    } else if let Some(times) = array.as_primitive_opt::<TimestampMicrosecondType>() {
        times.iter().next()?.filter(|time| *time == ZERO_TIMESTAMP).map(Temporal::DateTime)
    } else {
        array
            .as_primitive_opt::<Time64MicrosecondType>()?
            .iter()
            .next()?
            .filter(|time| !(0..DAY).contains(time))
            .map(Temporal::Time)
    };
    let mut text = String::new();
    value?.write(VARYING_DIGITS, &mut text);
    Some(text)
}

/// `[-]hhh:mm:ss` in a file.
pub(crate) fn long_time(text: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(text).ok().filter(|text| text.matches(':').count() == 2)?;
    if let Temporal::Time(time) = date_or_time(text, rules::STRICT)? { Some(time) } else { None }
}

/// Whether a value in a file is the zero date.
pub(crate) fn is_zero_date(text: &[u8]) -> bool {
    text.len() >= "0000-00-00".len() && b"0000-00-00 00:00:00.000000".starts_with(text)
}
